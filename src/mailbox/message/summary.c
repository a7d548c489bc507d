/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/message/summary.h"

#include "store/message/message.h"

enum { PIECE_BYTES = 65536, ENVELOPES_AT_ONCE = 16 };

/* Goes through what READER has opened; SUMMARY has it then. */
static int read_into(struct ph_mailboxes *mailboxes, struct ph_message_reader *reader, bool wants_structure,
                     struct ph_summary *summary, struct ph_buf *piece, struct ph_error *err)
{
    int result = PH_OK;
    ph_summary_clear(summary);
    while (result == PH_OK) {
        bool is_header = reader->header.offset < reader->header.size;
        if (!is_header && !wants_structure) {
            break;
        }
        ph_buf_clear(piece);
        result = ph_message_read(mailboxes, reader, PIECE_BYTES, piece, err);
        if (result != PH_OK || piece->len == 0) {
            break;
        }
        if (is_header) {
            ph_summary_header(summary, ph_buf_view(piece));
        } else {
            ph_summary_body(summary, ph_buf_view(piece));
        }
    }
    return result;
}

int ph_message_summary(struct ph_mailboxes *mailboxes, struct ph_message_row *row, bool wants_structure,
                       struct ph_summary *summary, struct ph_bytes *out_envelope,
                       struct ph_bytes *out_structure, struct ph_error *err)
{
    struct ph_message_reader reader;
    struct ph_buf piece = PH_BUF((size_t)4 * PIECE_BYTES);
    int result = ph_message_row_open(mailboxes, row, wants_structure ? PH_MESSAGE_WHOLE : PH_MESSAGE_HEADER,
                                     &reader, err);
    if (result == PH_OK) {
        result = read_into(mailboxes, &reader, wants_structure, summary, &piece, err);
    }
    ph_message_close(&reader);
    ph_buf_fini(&piece);
    if (result == PH_OK) {
        ph_summary_finish(summary, (struct ph_bytes){NULL, 0}, out_envelope, out_structure);
    }
    return result;
}

int ph_message_summary_read(struct ph_mailboxes *mailboxes, struct ph_message_reader *reader,
                            struct ph_summary *summary, struct ph_bytes *out_envelope,
                            struct ph_bytes *out_structure, struct ph_error *err)
{
    struct ph_buf piece = PH_BUF((size_t)4 * PIECE_BYTES);
    const int result = read_into(mailboxes, reader, true, summary, &piece, err);
    ph_message_seek(reader, 0);
    ph_buf_fini(&piece);
    if (result == PH_OK) {
        ph_summary_finish(summary, (struct ph_bytes){NULL, 0}, out_envelope, out_structure);
    }
    return result;
}

/* One whose header cannot be read leaves all behind it without. */
static void read_envelopes(struct ph_mailboxes *mailboxes, struct ph_message_row *const *rows, unsigned count,
                           struct ph_summary *summary, struct ph_arena *arena)
{
    struct ph_message_reader readers[ENVELOPES_AT_ONCE] = {0};
    struct ph_blob_reader *headers[ENVELOPES_AT_ONCE] = {NULL};
    struct ph_buf piece = PH_BUF((size_t)4 * PIECE_BYTES);
    struct ph_error ignored = {0};
    for (unsigned i = 0; i < count; i++) {
        ph_blob_reader_init_part(&readers[i].header, &rows[i]->header_content,
                                 rows[i]->has_body_content ? &rows[i]->body_content : NULL, 0,
                                 rows[i]->body_start_octet);
        headers[i] = &readers[i].header;
    }
    int result = ph_blob_open_first(mailboxes->blobs, headers, count, &ignored);
    for (unsigned i = 0; i < count && result == PH_OK; i++) {
        struct ph_bytes envelope;
        struct ph_bytes structure;
        result = read_into(mailboxes, &readers[i], false, summary, &piece, &ignored);
        if (result == PH_OK) {
            ph_summary_finish(summary, (struct ph_bytes){NULL, 0}, &envelope, &structure);
            rows[i]->envelope = ph_arena_bytes(arena, ph_summary_column(envelope));
        }
    }
    for (unsigned i = 0; i < count; i++) {
        ph_message_close(&readers[i]);
    }
    ph_buf_fini(&piece);
}

void ph_messages_complete(struct ph_mailboxes *mailboxes, struct ph_message_row *const *rows, size_t count,
                          struct ph_summary *summary, struct ph_arena *arena)
{
    struct ph_message_row **lacking = ph_arena_alloc(arena, (count + 1) * sizeof(void *));
    unsigned found = 0;
    for (size_t i = 0; i < count; i++) {
        if (!ph_message_row_has_header(rows[i])) {
            lacking[found++] = rows[i];
        }
    }
    struct ph_error ignored = {0};
    bool has_table = mailboxes->caps.has_partial_rows;
    if (found > 0 &&
        (!has_table || ph_store_message_complete_all(mailboxes->db, lacking, found, &ignored) != PH_OK)) {
        return;
    }
    found = 0;
    for (size_t i = 0; summary != NULL && i < count; i++) {
        if (rows[i]->envelope.ptr == NULL && ph_message_row_has_header(rows[i])) {
            lacking[found++] = rows[i];
        }
        if (found == ENVELOPES_AT_ONCE || (found > 0 && i + 1 == count)) {
            read_envelopes(mailboxes, lacking, found, summary, arena);
            found = 0;
        }
    }
}

void ph_message_row_merge(struct ph_message_row *row, const struct ph_message_row *from)
{
    if (!row->has_internal_date && from->has_internal_date) {
        row->internal_date_ms = from->internal_date_ms;
        row->has_internal_date = true;
    }
    if (!row->has_body_start_octet && from->has_body_start_octet) {
        row->body_start_octet = from->body_start_octet;
        row->has_body_start_octet = true;
    }
    if (!row->has_full_content_octets && from->has_full_content_octets) {
        row->full_content_octets = from->full_content_octets;
        row->has_full_content_octets = true;
    }
    if (!row->has_header_content && from->has_header_content) {
        row->header_content = from->header_content;
        row->has_header_content = true;
    }
    if (!row->has_body_content && from->has_body_content) {
        row->body_content = from->body_content;
        row->has_body_content = true;
    }
    if (!row->has_save_date && from->has_save_date) {
        row->save_date_ms = from->save_date_ms;
        row->has_save_date = true;
    }
}

int ph_message_places_complete(struct ph_mailboxes *mailboxes, struct ph_message_row *row,
                               struct ph_error *err)
{
    if (ph_message_row_is_complete(row)) {
        return PH_OK;
    }
    struct ph_message_row truth;
    int result = ph_store_imap_uid_get(mailboxes->db, &row->message_id, &row->mailbox_id, &truth, err);
    if (result == PH_OK) {
        ph_message_row_merge(row, &truth);
        result = ph_message_row_complete(mailboxes, row, err);
    }
    return result;
}
