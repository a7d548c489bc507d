/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/email/scan.h"

#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "mailbox/fts/message_text.h"
#include "mailbox/message/content_ahead.h"
#include "mailbox/message/summary.h"
#include "mime/raw_text.h"
#include "store/message/listing.h"
#include "store/message/state.h"

enum { READ_BYTES = 64 * 1024 };

struct ph_mail_scan {
    struct ph_mailboxes *mailboxes;
    enum ph_mail_scan_depth depth;

    /* The page. */
    struct ph_arena page_arena;
    struct ph_message_state states[PH_MAIL_SCAN_PAGE];
    size_t count;
    struct ph_content_ahead ahead;

    /* The selected message. */
    size_t index;
    struct ph_arena arena;
    struct ph_message_reader reader;
    bool is_open;
    bool needs_body;            /* even at PH_MAIL_SCAN_FIELDS */
    const struct ph_part *root; /* NULL: not read yet */
    struct ph_bytes header;     /* ptr NULL: not read yet */

    struct ph_buf buffer;
    struct ph_summary summary; /* for the structure that a row lacks */
    struct ph_message_text text;
};

struct ph_mail_scan *ph_mail_scan_new(struct ph_mailboxes *mailboxes, enum ph_mail_scan_depth depth)
{
    struct ph_mail_scan *scan = ph_zalloc(sizeof *scan);
    scan->mailboxes = mailboxes;
    scan->depth = depth;
    ph_arena_init(&scan->page_arena, 64U << 10);
    ph_arena_init(&scan->arena, 0);
    ph_buf_init(&scan->buffer, PH_MESSAGE_TEXT_HEADER_MAX + (size_t)4 * READ_BYTES);
    ph_summary_init_large(&scan->summary);
    ph_message_text_init(&scan->text, mailboxes);
    scan->text.attached.read_max = PH_ATTACHED_BYTES_MAX;
    return scan;
}

static void deselect(struct ph_mail_scan *scan)
{
    if (scan->is_open) {
        ph_message_close(&scan->reader);
    }
    scan->is_open = false;
    scan->needs_body = false;
    scan->root = NULL;
    scan->header = (struct ph_bytes){0};
    ph_arena_reset(&scan->arena);
}

void ph_mail_scan_free(struct ph_mail_scan **scan)
{
    if (*scan == NULL) {
        return;
    }
    deselect(*scan);
    ph_content_ahead_fini(&(*scan)->ahead);
    ph_message_text_fini(&(*scan)->text);
    ph_summary_fini(&(*scan)->summary);
    ph_buf_fini(&(*scan)->buffer);
    ph_arena_fini(&(*scan)->arena);
    ph_arena_fini(&(*scan)->page_arena);
    free(*scan);
    *scan = NULL;
}

/* ---- Pages ---- */

static void begin_page(struct ph_mail_scan *scan, size_t count)
{
    deselect(scan);
    ph_content_ahead_fini(&scan->ahead);
    ph_arena_reset(&scan->page_arena);
    scan->count = count;
    scan->index = 0;
}

/* Completes the rows that are not denormalized, in parallel. */
static void complete_page(struct ph_mail_scan *scan)
{
    struct ph_message_row *rows[PH_MAIL_SCAN_PAGE];
    size_t count = 0;
    for (size_t i = 0; i < scan->count; i++) {
        if (scan->states[i].exists) {
            rows[count++] = &scan->states[i].row;
        }
    }
    PH_LOCAL(ph_summary_fini) struct ph_summary summary;
    ph_summary_init(&summary);
    ph_messages_complete(scan->mailboxes, rows, count, &summary, &scan->page_arena);
}

/* Rows arrive in the order of the page, so the search for a row's place starts at the previous place. */
static int take_row(const struct ph_message_row *row, void *ctx, struct ph_error *err)
{
    struct ph_mail_scan *scan = ctx;
    (void)err;
    for (size_t i = 0; i < scan->count; i++) {
        const size_t at = (scan->index + i) % scan->count;
        struct ph_message_state *state = &scan->states[at];
        if (!state->exists && ph_uuid_eq(&state->row.message_id, &row->message_id)) {
            *state = (struct ph_message_state){.exists = true, .row = *row};
            if (row->envelope.len > 0) {
                state->row.envelope = ph_arena_bytes(&scan->page_arena, row->envelope);
            }
            if (row->bodystructure.len > 0) {
                state->row.bodystructure = ph_arena_bytes(&scan->page_arena, row->bodystructure);
            }
            scan->index = at;
            break;
        }
    }
    return PH_OK;
}

int ph_mail_scan_load(struct ph_mail_scan *scan, const struct ph_uuid *mailbox, const struct ph_roll *roll,
                      const size_t *positions, size_t count, struct ph_error *err)
{
    struct ph_db *db = scan->mailboxes->db;
    struct ph_listing_run runs[PH_MAIL_SCAN_PAGE];
    size_t run_count = 0;
    begin_page(scan, count);
    for (size_t i = 0; i < count; i++) {
        const struct ph_roll_message *message = &roll->list[positions[i]];
        scan->states[i] = (struct ph_message_state){.row.message_id = message->id};
        if (i > 0 && positions[i] == positions[i - 1] + 1 && !scan->mailboxes->caps.reads_by_key) {
            runs[run_count - 1].last = message->uid;
        } else {
            runs[run_count++] = (struct ph_listing_run){message->uid, message->uid};
        }
    }
    const unsigned wants =
        PH_LISTING_ENVELOPE | (scan->depth == PH_MAIL_SCAN_FIELDS ? 0U : PH_LISTING_STRUCTURE);
    PH_TRY(ph_store_message_listing(db, mailbox, runs, run_count, wants, take_row, scan, err));
    for (size_t i = 0; i < count; i++) {
        if (!scan->states[i].exists) { /* it was deleted, or has another key now */
            PH_TRY(ph_store_message_state_get(db, mailbox, &roll->list[positions[i]].id, 1, &scan->page_arena,
                                              &scan->states[i], err));
        }
    }
    complete_page(scan);
    return PH_OK;
}

int ph_mail_scan_load_ids(struct ph_mail_scan *scan, const struct ph_uuid *mailbox, const struct ph_uuid *ids,
                          size_t count, struct ph_error *err)
{
    begin_page(scan, count);
    PH_TRY(ph_store_message_state_get(scan->mailboxes->db, mailbox, ids, count, &scan->page_arena,
                                      scan->states, err));
    complete_page(scan);
    return PH_OK;
}

int ph_mail_scan_select(struct ph_mail_scan *scan, size_t index, const struct ph_message_row **out_row,
                        struct ph_error *err)
{
    struct ph_message_row *row = &scan->states[index].row;
    deselect(scan);
    scan->index = index;
    *out_row = row;
    if (!scan->states[index].exists) {
        return ph_fail(err, PH_ENOTFOUND, "the message is no longer in this mailbox");
    }
    return ph_message_row_has_header(row) ? PH_OK : ph_message_places_complete(scan->mailboxes, row, err);
}

/* ---- Content ---- */

/* Returns whether the content of the selected message was fetched together with that of the next ones. */
static bool take_prefetched(struct ph_mail_scan *scan)
{
    const struct ph_uuid *id = &scan->states[scan->index].row.message_id;
    if (scan->depth != PH_MAIL_SCAN_ALL_TEXT || !scan->mailboxes->caps.has_remote_reads) {
        return false;
    }
    if (ph_content_ahead_take(&scan->ahead, id, &scan->reader)) {
        return true;
    }
    struct ph_message_row *rows[PH_MESSAGES_AT_ONCE];
    unsigned count = 0;
    for (size_t i = scan->index; i < scan->count && count < PH_MESSAGES_AT_ONCE; i++) {
        if (scan->states[i].exists) {
            rows[count++] = &scan->states[i].row;
        }
    }
    struct ph_error ignored = {0}; /* it may be about another message */
    return ph_content_ahead_fill(&scan->ahead, scan->mailboxes, rows, count, &ignored) == PH_OK &&
           ph_content_ahead_take(&scan->ahead, id, &scan->reader);
}

/* Leaves the reader at the start of the message. */
static int open_content(struct ph_mail_scan *scan, struct ph_error *err)
{
    struct ph_message_row *row = &scan->states[scan->index].row;
    int result = PH_OK;
    if (!scan->is_open && !take_prefetched(scan)) {
        const enum ph_message_part part =
            scan->depth == PH_MAIL_SCAN_FIELDS && !scan->needs_body ? PH_MESSAGE_HEADER : PH_MESSAGE_WHOLE;
        result = ph_message_places_complete(scan->mailboxes, row, err);
        result =
            result == PH_OK ? ph_message_row_open(scan->mailboxes, row, part, &scan->reader, err) : result;
    }
    scan->is_open = result == PH_OK;
    if (scan->is_open) {
        ph_message_seek(&scan->reader, 0);
    }
    return result;
}

static int parse_structure(struct ph_mail_scan *scan, struct ph_error *err)
{
    int result = open_content(scan, err);
    ph_summary_clear(&scan->summary);
    for (bool has_more = true; result == PH_OK && has_more; has_more = scan->buffer.len > 0) {
        const bool is_header = scan->reader.header.offset < scan->reader.header.size;
        ph_buf_clear(&scan->buffer);
        result = ph_message_read(scan->mailboxes, &scan->reader, READ_BYTES, &scan->buffer, err);
        if (is_header) {
            ph_summary_header(&scan->summary, ph_buf_view(&scan->buffer));
        } else {
            ph_summary_body(&scan->summary, ph_buf_view(&scan->buffer));
        }
    }
    scan->root = result == PH_OK ? ph_summary_finish_tree(&scan->summary) : NULL;
    return result == PH_OK && scan->root == NULL
               ? ph_fail(err, PH_ELIMIT, "the message has too many MIME parts to be searched")
               : result;
}

static int read_structure(struct ph_mail_scan *scan, struct ph_error *err)
{
    if (scan->root != NULL) {
        return PH_OK;
    }
    const struct ph_message_row *row = &scan->states[scan->index].row;
    struct ph_message_state state = {0};
    struct ph_error ignored = {0};
    if (scan->depth == PH_MAIL_SCAN_FIELDS && /* the page was loaded without structures */
        ph_store_message_state_get(scan->mailboxes->db, &row->mailbox_id, &row->message_id, 1, &scan->arena,
                                   &state, &ignored) == PH_OK &&
        state.exists) {
        row = &state.row;
    }
    struct ph_part *root = NULL;
    if (row->bodystructure.len > 0 &&
        ph_structure_load(row->bodystructure, &scan->arena, &root, &ignored) == PH_OK) {
        scan->root = root;
        return PH_OK;
    }
    return parse_structure(scan, err);
}

static int convert_to_utf8(struct ph_mail_scan *scan, struct ph_bytes *fields, struct ph_error *err)
{
    if (!ph_raw_text_is_in(*fields)) {
        return PH_OK;
    }
    const bool needs_structure = ph_raw_text_needs_structure(*fields, &scan->arena);
    PH_TRY(needs_structure ? read_structure(scan, err) : PH_OK);
    *fields = ph_raw_text_fields(*fields, needs_structure ? scan->root : NULL, &scan->arena);
    return PH_OK;
}

static int read_header(struct ph_mail_scan *scan, struct ph_error *err)
{
    int result = open_content(scan, err);
    if (result == PH_OK && scan->reader.header.size > PH_MESSAGE_TEXT_HEADER_MAX) {
        return ph_fail(err, PH_ELIMIT, "the header is too large to be searched");
    }
    ph_buf_clear(&scan->buffer);
    for (size_t before = SIZE_MAX; result == PH_OK && scan->buffer.len != before &&
                                   scan->reader.header.offset < scan->reader.header.size;) {
        before = scan->buffer.len;
        result = ph_message_read(scan->mailboxes, &scan->reader, READ_BYTES, &scan->buffer, err);
    }
    struct ph_bytes header =
        scan->buffer.len == 0 ? PH_BYTES("") : ph_arena_bytes(&scan->arena, ph_buf_view(&scan->buffer));
    result = result == PH_OK ? convert_to_utf8(scan, &header, err) : result;
    if (result == PH_OK) {
        scan->header = header;
    }
    return result;
}

int ph_mail_scan_header(struct ph_mail_scan *scan, struct ph_bytes *out_header, struct ph_error *err)
{
    const int result = scan->header.ptr == NULL ? read_header(scan, err) : PH_OK;
    *out_header = scan->header;
    return result;
}

int ph_mail_scan_fields(struct ph_mail_scan *scan, struct ph_bytes *out_fields, struct ph_error *err)
{
    return ph_summary_fields(scan->states[scan->index].row.envelope, out_fields)
               ? convert_to_utf8(scan, out_fields, err)
               : ph_mail_scan_header(scan, out_fields, err);
}

int ph_mail_scan_body(struct ph_mail_scan *scan, size_t min_bytes, struct ph_bytes *out_body,
                      struct ph_error *err)
{
    if (scan->is_open && scan->depth == PH_MAIL_SCAN_FIELDS && !scan->needs_body) {
        ph_message_close(&scan->reader);
        scan->is_open = false;
    }
    scan->needs_body = true;
    int result = open_content(scan, err);
    if (result == PH_OK) {
        ph_message_seek(&scan->reader, scan->reader.header.size);
    }
    ph_buf_clear(&scan->buffer);
    for (size_t before = SIZE_MAX;
         result == PH_OK && scan->buffer.len != before && scan->buffer.len < min_bytes;) {
        before = scan->buffer.len;
        result = ph_message_read(scan->mailboxes, &scan->reader, READ_BYTES, &scan->buffer, err);
    }
    *out_body =
        scan->buffer.len == 0 ? PH_BYTES("") : ph_arena_bytes(&scan->arena, ph_buf_view(&scan->buffer));
    return result;
}

int ph_mail_scan_find(struct ph_mail_scan *scan, struct ph_bytes folded, bool *out_is_found,
                      struct ph_error *err)
{
    *out_is_found = false;
    int result = read_structure(scan, err);
    result = result == PH_OK ? open_content(scan, err) : result;
    if (result != PH_OK) {
        return result;
    }
    struct ph_fold_search search;
    struct ph_message_piece piece;
    int more = 0;
    ph_fold_search_init(&search, folded);
    ph_message_text_begin(&scan->text, &scan->reader, scan->root);
    while (!search.is_found && (more = ph_message_text_next(&scan->text, &piece, err)) == 1) {
        ph_fold_search_feed(&search, piece.text);
        if (piece.is_last) {
            ph_fold_search_break(&search);
        }
    }
    *out_is_found = search.is_found;
    ph_fold_search_fini(&search);
    if (more == 0 && (scan->text.unread != NULL || scan->text.attached.is_incomplete)) {
        return ph_fail(err, PH_ELIMIT, "the message has %s, which cannot be searched",
                       scan->text.unread != NULL
                           ? scan->text.unread
                           : "content beyond the limits on MIME nesting, parts and size");
    }
    return more < 0 ? more : PH_OK;
}
