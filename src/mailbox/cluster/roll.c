/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lists the messages of mailboxes from their rows, because profile lwt-free has no views.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "mailbox/cluster/backend.h"
#include "mailbox/email/roll-private.h"

static int take_rows(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct ph_roll_reading *reading = (struct ph_roll_reading *)ctx + index;
    int result = ph_store_message_view_take(rows, ph_roll_add_row, reading, err);
    reading->mark.modseq = result == PH_OK ? ph_roll_hash(reading) : 0;
    return result;
}

int ph_cluster_read_rolls(struct ph_mailboxes *mailboxes, const struct ph_mailbox *list, size_t count,
                          struct ph_roll_reading *readings, struct ph_error *err)
{
    struct ph_value(*params)[3] = ph_alloc((count + 1) * sizeof *params);
    struct ph_db_read *reads = ph_alloc((count + 1) * sizeof *reads);
    for (size_t i = 0; i < count; i++) {
        reads[i] = ph_store_message_view_read(&list[i].id, params[i]);
    }
    int result = ph_db_query_each(mailboxes->db, reads, count, NULL, take_rows, readings, err);
    free(reads);
    free(params);
    return result;
}
