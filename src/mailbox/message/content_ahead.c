/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/message/content_ahead.h"

#include "store/message/message.h"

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

int ph_content_ahead_fill(struct ph_content_ahead *ahead, struct ph_mailboxes *mailboxes,
                          struct ph_message_row *const *rows, unsigned count, struct ph_error *err)
{
    struct ph_message_row *lacking[PH_MESSAGES_AT_ONCE];
    unsigned lacking_count = 0;
    struct ph_error trouble = {0};
    for (unsigned i = 0; i < count; i++) {
        lacking[lacking_count] = rows[i];
        lacking_count += ph_message_row_is_complete(rows[i]) ? 0 : 1;
    }
    int result = PH_OK;
    if (lacking_count > 0 && lacking[0] == rows[0] && mailboxes->caps.has_partial_rows) {
        result = ph_store_message_complete_all(mailboxes->db, lacking, lacking_count, &trouble);
    }
    unsigned fitting = 0;
    for (uint64_t total = 0;
         fitting < count && ph_content_ahead_fits(rows[fitting], PH_MESSAGE_WHOLE, &total);) {
        fitting++;
    }
    if (result == PH_OK && fitting > 1) {
        result = ph_content_ahead_fetch(ahead, mailboxes, (const struct ph_message_row *const *)rows, fitting,
                                        PH_MESSAGE_WHOLE, &trouble);
    }
    return result == PH_EUNAVAILABLE ? ph_fail(err, result, "%s", trouble.text) : PH_OK;
}

struct ph_message_reader *ph_content_ahead_peek(struct ph_content_ahead *ahead, const struct ph_uuid *id)
{
    for (unsigned i = ahead->at; i < ahead->count; i++) {
        if (ph_uuid_eq(&ahead->ids[i], id)) {
            return &ahead->readers[i];
        }
    }
    return NULL;
}

bool ph_content_ahead_take(struct ph_content_ahead *ahead, const struct ph_uuid *id,
                           struct ph_message_reader *out_reader)
{
    const struct ph_message_reader *found = ph_content_ahead_peek(ahead, id);
    if (found == NULL) {
        return false;
    }
    while (&ahead->readers[ahead->at] != found) {
        ph_message_close(&ahead->readers[ahead->at++]);
    }
    *out_reader = ahead->readers[ahead->at++];
    return true;
}

void ph_content_ahead_fini(struct ph_content_ahead *ahead)
{
    while (ahead->at < ahead->count) {
        ph_message_close(&ahead->readers[ahead->at++]);
    }
    ahead->count = 0;
    ahead->at = 0;
}
