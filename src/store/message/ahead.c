/* SPDX-License-Identifier: Apache-2.0 */
#include "store/message/ahead.h"

#include "blob/segment/store.h"
#include "db/statement_ids.h"

static int take(const struct ph_rows *rows, struct ph_message_ahead *out_one, struct ph_error *err)
{
    enum { START = 1, HEADER = 2, BODY = 8 };
    int64_t start;
    if (!ph_row_uuid(rows, 0, &out_one->message_id)) {
        return ph_fail(err, PH_ECORRUPT, "pop3metadata: a row has no message id");
    }
    int result = ph_segment_note_of_row(rows, HEADER, &out_one->header, err);
    if (result != PH_OK || !ph_row_i64(rows, START, &start)) {
        return result == PH_OK ? ph_segment_note_of_row(rows, BODY, &out_one->body, err) : result;
    }
    if (start < 0 || start > out_one->header.size) {
        return ph_fail(err, PH_ECORRUPT, "imapUidTable: the body offset is past the end of the message");
    }
    out_one->body = out_one->header;
    out_one->header.size = out_one->body.start = (uint32_t)start;
    out_one->body.size -= (uint32_t)start;
    return PH_OK;
}

int ph_store_message_ahead_get(struct ph_db *db, const struct ph_uuid *mailbox_id,
                               const struct ph_uuid *first, const struct ph_uuid *last, size_t max,
                               struct ph_message_ahead *out_list, size_t *out_count, struct ph_error *err)
{
    struct ph_rows *rows = NULL;
    int next = 0;
    *out_count = 0;
    int result = ph_db_query(db, &rows, err, PH_STMT_MESSAGE_AHEAD, ph_uuid_value(mailbox_id),
                             ph_uuid_value(first), ph_uuid_value(last));
    while (result == PH_OK && *out_count < max && (next = ph_rows_next(rows, err)) == 1) {
        result = take(rows, &out_list[*out_count], err);
        *out_count += result == PH_OK ? 1 : 0;
    }
    ph_rows_end(&rows);
    return result == PH_OK && next < 0 ? next : result;
}
