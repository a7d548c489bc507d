/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/message/content_ahead.h"

bool ph_content_ahead_fits(const struct ph_message_row *row, enum ph_message_part part, uint64_t *total)
{
    const bool is_whole = part == PH_MESSAGE_WHOLE;
    const bool is_one_blob = row->has_body_content && ph_blob_id_eq(&row->header_content, &row->body_content);
    *total += is_whole || is_one_blob ? row->full_content_octets : row->body_start_octet;
    return (is_whole ? ph_message_row_is_complete(row) : ph_message_row_has_header(row)) &&
           *total <= PH_CONTENT_AHEAD_OCTETS;
}

int ph_content_ahead_fetch(struct ph_content_ahead *ahead, struct ph_mailboxes *mailboxes,
                           const struct ph_message_row *const *rows, unsigned count,
                           enum ph_message_part part, struct ph_error *err)
{
    ph_content_ahead_fini(ahead);
    if (ahead->alone > 0) {
        ahead->alone--;
        return PH_OK;
    }
    int result = ph_message_rows_open(mailboxes, rows, count, part, ahead->readers, err);
    if (result != PH_OK) {
        ahead->alone = count - 1;
        return result;
    }
    for (unsigned i = 0; i < count; i++) {
        ahead->ids[i] = rows[i]->message_id;
    }
    ahead->count = count;
    return PH_OK;
}

bool ph_content_ahead_take(struct ph_content_ahead *ahead, const struct ph_uuid *id,
                           struct ph_message_reader *out_reader)
{
    for (unsigned i = ahead->at; i < ahead->count; i++) {
        if (ph_uuid_eq(&ahead->ids[i], id)) {
            while (ahead->at < i) {
                ph_message_close(&ahead->readers[ahead->at++]);
            }
            *out_reader = ahead->readers[ahead->at++];
            return true;
        }
    }
    return false;
}

void ph_content_ahead_fini(struct ph_content_ahead *ahead)
{
    while (ahead->at < ahead->count) {
        ph_message_close(&ahead->readers[ahead->at++]);
    }
    ahead->count = 0;
    ahead->at = 0;
}
