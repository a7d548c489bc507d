/* SPDX-License-Identifier: Apache-2.0 */
#include "store/mailbox/status.h"

#include <endian.h>

#include "db/statement_ids.h"

/* One value, so that of two that are written in the same microsecond nothing is mixed. */
enum {
    UID_VALIDITY,
    UID_NEXT,
    MODSEQ,
    SINCE,
    MESSAGES,
    UNSEEN,
    DELETED,
    UNSIZED,
    OCTETS,
    DELETED_OCTETS,
    NUMBERS
};

static struct ph_status_row decode(struct ph_bytes stored)
{
    int64_t numbers[NUMBERS];
    memcpy(numbers, stored.ptr, sizeof numbers);
    for (unsigned i = 0; i < NUMBERS; i++) {
        numbers[i] = (int64_t)be64toh((uint64_t)numbers[i]);
    }
    return (struct ph_status_row){
        .counts = {numbers[MESSAGES], numbers[UNSEEN], numbers[DELETED], numbers[UNSIZED], numbers[OCTETS],
                   numbers[DELETED_OCTETS]},
        .uid_validity = (uint32_t)numbers[UID_VALIDITY],
        .uid_next = (uint32_t)numbers[UID_NEXT],
        .modseq = (uint64_t)numbers[MODSEQ],
        .since_ms = (uint64_t)numbers[SINCE],
    };
}

struct ph_db_read ph_store_status_read(const struct ph_uuid *mailbox_id, struct ph_value out_params[1])
{
    out_params[0] = ph_uuid_value(mailbox_id);
    return (struct ph_db_read){PH_STMT_MAILBOX_STATUS_GET, 1, out_params};
}

int ph_store_status_take(struct ph_rows *rows, struct ph_status_row *out_row, struct ph_error *err)
{
    struct ph_bytes stored;
    int result = ph_rows_next(rows, err);
    bool is_there = result == 1 && ph_row_bytes(rows, 0, &stored) && stored.len == NUMBERS * sizeof(int64_t);
    *out_row = is_there ? decode(stored) : (struct ph_status_row){.modseq = 0};
    return result < 0 ? result : PH_OK;
}

void ph_store_status_put(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                         const struct ph_status_row *row)
{
    int64_t numbers[NUMBERS] = {
        [UID_VALIDITY] = row->uid_validity, [UID_NEXT] = row->uid_next,
        [MODSEQ] = (int64_t)row->modseq,    [SINCE] = (int64_t)row->since_ms,
        [MESSAGES] = row->counts.messages,  [UNSEEN] = row->counts.unseen,
        [DELETED] = row->counts.deleted,    [UNSIZED] = row->counts.unsized,
        [OCTETS] = row->counts.octets,      [DELETED_OCTETS] = row->counts.deleted_octets,
    };
    for (unsigned i = 0; i < NUMBERS; i++) {
        numbers[i] = (int64_t)htobe64((uint64_t)numbers[i]);
    }
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_MAILBOX_STATUS_PUT, ph_uuid_value(mailbox_id),
                ph_blob(ph_bytes_of(numbers, sizeof numbers)));
}

void ph_store_status_remove(struct ph_plan *plan, const struct ph_uuid *mailbox_id)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_MAILBOX_STATUS_DELETE, ph_uuid_value(mailbox_id));
}
