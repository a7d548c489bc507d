/* SPDX-License-Identifier: Apache-2.0 */
/* The outbound queue: each record must decode, and its content must have a row. content.c verifies the content itself. */
#include <stdlib.h>

#include "base/local.h"
#include "db/statement_ids.h"
#include "queue/record.h"
#include "task/check/check-private.h"

enum { QUEUE_ID, QUEUE_CONTENT, QUEUE_HAS_CONTENT = 3, QUEUE_RECORD };

/* Fewer than usual, because a record can take megabytes. */
enum { PAGE_ROWS = 16 };

static const struct ph_check_pass pass = {
    .page = PH_STMT_CHECK_QUEUE_PAGE, .key_count = 1, .columns = "uuuit"};

static int check_row(struct ph_check *check, const struct ph_check_row *row)
{
    const struct ph_value *record = &row->cells[QUEUE_RECORD];
    struct ph_queue_snapshot snapshot;
    struct ph_error reason = {0};
    struct ph_check_finding finding = {.message = ph_check_uuid(row, QUEUE_ID),
                                       .content = ph_check_uuid(row, QUEUE_CONTENT)};
    int result = PH_OK;
    if (ph_queue_record_decode(record->type == PH_VALUE_TEXT ? record->bytes : PH_BYTES(""), &snapshot,
                               &reason) != PH_OK) {
        finding.kind = PH_CHECK_QUEUE_RECORD;
        finding.text = reason.text;
        result = ph_check_report(check, &finding);
    }
    free(snapshot.message.recipients);
    if (result == PH_OK && ph_check_number(row, QUEUE_HAS_CONTENT) == 0) {
        finding.kind = PH_CHECK_CONTENT_GONE;
        finding.text = "the content of a message in the outbound queue has no row";
        result = ph_check_report(check, &finding);
    }
    return result;
}

int ph_check_queue(struct ph_check *check)
{
    static const struct ph_uuid lowest_id;
    struct ph_check_row rows[PAGE_ROWS];
    struct ph_value key = ph_uuid_value(&lowest_id);
    struct ph_error reason = {0};
    PH_LOCAL_ARENA(arena);
    int read = PH_OK;
    size_t count = PAGE_ROWS;
    while (read == PH_OK && count == PAGE_ROWS) {
        ph_arena_reset(&arena);
        read = ph_check_page(check, &pass, &key, PAGE_ROWS, &arena, rows, &count, &reason);
        for (size_t i = 0; i < count; i++) {
            key = rows[i].cells[QUEUE_ID];
            PH_TRY(check_row(check, &rows[i]));
        }
        PH_TRY(ph_check_went_on(check));
    }
    return read != PH_OK ? ph_check_read_failed(check, &reason) : PH_OK;
}
