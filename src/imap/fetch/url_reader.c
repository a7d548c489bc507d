/* SPDX-License-Identifier: Apache-2.0 */
#include "imap/fetch/url_reader.h"

#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "imap/fetch/fetch.h"

enum { PIECE_BYTES = 256 * 1024 };

struct ph_imap_url_reader {
    struct ph_view_session *view;
    struct ph_uid_range uid;
    struct ph_imap_fetching fetching;
    bool is_filtered; /* the bytes are header fields in fetching.scratch */
    uint64_t offset;
    uint64_t left;
};

static int find_row(struct ph_imap_url_reader *reader, const struct ph_imap_url *url, struct ph_error *err)
{
    struct ph_imap_fetching *fetching = &reader->fetching;
    const unsigned wants = url->section.part_count > 0 ? PH_VIEW_WANT_STRUCTURE : PH_VIEW_WANT_PLACES;
    reader->uid = (struct ph_uid_range){url->uid, url->uid};
    int result = ph_view_rows_begin(reader->view, &reader->uid, 1, wants, &fetching->rows, err);
    if (result == PH_OK) {
        result = ph_view_rows_next(fetching->rows, &fetching->row, err);
    }
    if (result < 0) {
        return result;
    }
    return result == 1 && !fetching->row.is_gone ? PH_OK
                                                 : ph_fail(err, PH_ENOTFOUND, "no message has this UID");
}

static int find_bytes(struct ph_conn *conn, struct ph_imap_session *session,
                      struct ph_imap_url_reader *reader, const struct ph_imap_url *url, struct ph_error *err)
{
    struct ph_imap_fetching *fetching = &reader->fetching;
    struct ph_imap_place place;
    PH_TRY(ph_imap_fetch_place(conn, session, fetching, &url->section, &place, err));
    if (!place.is_there) {
        return ph_fail(err, PH_ENOTFOUND, "the message has no such part");
    }
    reader->is_filtered = url->section.field_count > 0;
    int result = PH_OK;
    if (reader->is_filtered) {
        result = ph_imap_fetch_read(conn, session, fetching, place.offset, place.size, err);
        ph_buf_clear(&fetching->scratch);
        ph_imap_filter_fields(ph_buf_view(&fetching->memory), &url->section, &fetching->scratch);
        place = (struct ph_imap_place){.size = fetching->scratch.len};
    }
    const uint64_t skipped = url->offset < place.size ? url->offset : place.size;
    reader->offset = place.offset + skipped;
    reader->left = url->length < place.size - skipped ? url->length : place.size - skipped;
    return result;
}

int ph_imap_url_open(struct ph_conn *conn, struct ph_imap_session *session, const struct ph_mailbox *mailbox,
                     const struct ph_imap_url *url, struct ph_imap_url_reader **out_reader,
                     struct ph_error *err)
{
    if (url->uid_validity != 0 && url->uid_validity != mailbox->uid_validity) {
        return ph_fail(err, PH_ENOTFOUND, "the mailbox has another UIDVALIDITY");
    }
    const struct ph_access access = ph_imap_access(session);
    struct ph_imap_url_reader *reader = ph_zalloc(sizeof *reader);
    ph_imap_fetching_init(&reader->fetching);
    int result =
        ph_view_open(ph_imap_context_of(conn)->mailboxes, &access, mailbox, true, &reader->view, err);
    if (result == PH_OK) {
        result = find_row(reader, url, err);
    }
    if (result == PH_OK) {
        result = find_bytes(conn, session, reader, url, err);
    }
    if (result != PH_OK) {
        ph_imap_url_close(&reader);
    }
    *out_reader = reader;
    return result;
}

uint64_t ph_imap_url_left(const struct ph_imap_url_reader *reader)
{
    return reader->left;
}

int ph_imap_url_read(struct ph_conn *conn, struct ph_imap_session *session, struct ph_imap_url_reader *reader,
                     struct ph_bytes *out_piece, struct ph_error *err)
{
    struct ph_imap_fetching *fetching = &reader->fetching;
    const size_t size = reader->left < PIECE_BYTES ? (size_t)reader->left : PIECE_BYTES;
    int result = PH_OK;
    if (reader->is_filtered) {
        *out_piece =
            ph_bytes_first(ph_bytes_from(ph_buf_view(&fetching->scratch), (size_t)reader->offset), size);
    } else {
        result = ph_imap_fetch_read(conn, session, fetching, reader->offset, size, err);
        *out_piece = ph_buf_view(&fetching->memory);
    }
    reader->offset += size;
    reader->left -= size;
    return result;
}

void ph_imap_url_close(struct ph_imap_url_reader **reader)
{
    if (*reader != NULL) {
        ph_imap_fetching_fini(&(*reader)->fetching);
        ph_view_close(&(*reader)->view);
        free(*reader);
        *reader = NULL;
    }
}
