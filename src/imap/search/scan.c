/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Looks for words in the text of a message (mailbox/fts/message_text.h), which is made ready once for all of them.
 *
 * A step reads no more than STEP_BYTES, so that a worker serves others in between.
 */
#include "imap/search/search.h"

enum { STEP_BYTES = 256 * 1024 };

void ph_imap_scan_init(struct ph_imap_scan *scan, struct ph_mailboxes *mailboxes,
                       const struct ph_imap_search_needs *needs)
{
    *scan = (struct ph_imap_scan){.count = needs->text_count};
    ph_message_text_init(&scan->text, mailboxes);
    for (unsigned i = 0; i < scan->count; i++) {
        ph_fold_search_init(&scan->searches[i], needs->texts[i]);
    }
}

void ph_imap_scan_fini(struct ph_imap_scan *scan)
{
    for (unsigned i = 0; i < scan->count; i++) {
        ph_fold_search_fini(&scan->searches[i]);
    }
    ph_message_text_fini(&scan->text);
    scan->count = 0;
}

void ph_imap_scan_reset(struct ph_imap_scan *scan)
{
    scan->is_begun = false;
    for (unsigned i = 0; i < scan->count; i++) {
        ph_fold_search_break(&scan->searches[i]);
        scan->searches[i].is_found = scan->searches[i].needle.len == 0;
        scan->found[i] = scan->searches[i].is_found;
    }
}

/* True where every text was found. */
static bool look(struct ph_imap_scan *scan, const struct ph_message_piece *piece)
{
    bool has_all = true;
    for (unsigned i = 0; i < scan->count; i++) {
        struct ph_fold_search *search = &scan->searches[i];
        ph_fold_search_feed(search, piece->text);
        if (piece->is_last) {
            ph_fold_search_break(search);
        }
        scan->found[i] = search->is_found;
        has_all &= search->is_found;
    }
    return has_all;
}

int ph_imap_scan_step(struct ph_conn *conn, struct ph_imap_session *session, struct ph_imap_scan *scan,
                      struct ph_imap_fetching *fetching, struct ph_error *err)
{
    if (!scan->is_begun) {
        int result = ph_imap_fetch_tree(conn, session, fetching, err);
        if (result == PH_OK) {
            result = ph_imap_fetch_open(session, fetching, err);
        }
        if (result != PH_OK) {
            return result;
        }
        ph_message_text_begin(&scan->text, &fetching->reader, fetching->tree);
        scan->is_begun = true;
    }
    for (uint64_t read = 0; read < STEP_BYTES;) {
        struct ph_message_piece piece;
        int more = ph_message_text_next(&scan->text, &piece, err);
        if (more <= 0) {
            return more == 0 ? 1 : more;
        }
        if (look(scan, &piece)) {
            return 1;
        }
        read += piece.read;
    }
    return 0;
}
