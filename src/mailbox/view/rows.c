/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rows of messages that a client asks for, a page at a time: what lies together is read by one statement, gaps and all,
 * as long as a gap is shorter than what another statement would cost. Where the store is deferred they are read by name. Pages that are
 * asked for again and again come from memory (kept_rows.h).
 */
#include <stdlib.h>

#include "base/mem.h"
#include "mailbox/history.h"
#include "mailbox/message/content_ahead.h"
#include "mailbox/message/summary.h"
#include "mailbox/view/kept_rows.h"
#include "mailbox/view/session.h"
#include "store/message/listing.h"
#include "store/message/state.h"

/* Where a page is a round trip it is larger, unless it has structures, which may be four times as long as envelopes. */
enum { PAGE_ROWS = 64, FAR_PAGE_ROWS = 256, GAP_MAX = 8, KEPT_MIN = 8, FIELDS_MAX = 32 };

struct wanted {
    uint32_t number;
    const struct ph_view_message *message; /* the list's */
    bool is_there;
    const struct ph_kept_row *kept; /* the run's; where it is not NULL, ROW is set only for fetching ahead */
    struct ph_message_row row;      /* where is_there */
};

struct ph_view_rows {
    struct ph_view_session *session;
    struct ph_view_list *list; /* what the client knew when it asked */
    unsigned wants;
    struct ph_uid_range *ranges;
    size_t range_count;
    size_t range;          /* the one that the next message is in */
    bool is_inside;        /* index is where the range begins, or behind */
    uint32_t index;        /* of the next message to look at, in the list */
    struct ph_arena arena; /* of the page */
    struct wanted *page;
    unsigned page_max;
    unsigned page_count;
    unsigned page_at;
    unsigned filled;    /* while a page is read: those before it had their row */
    struct ph_run *run; /* of a page from memory */
    struct ph_summary summary;
    bool has_summary;
    struct ph_content_ahead whole;
    struct ph_content_ahead headers;
};

int ph_view_rows_begin(struct ph_view_session *session, const struct ph_uid_range *uids, size_t count,
                       unsigned wants, struct ph_view_rows **out_rows, struct ph_error *err)
{
    int result = ph_view_check_rights(session, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_view_rows *rows = ph_zalloc(sizeof *rows);
    rows->session = session;
    rows->list = ph_view_list_ref(session->seen);
    rows->wants = wants;
    rows->ranges = ph_alloc((count + 1) * sizeof rows->ranges[0]);
    memcpy(rows->ranges, uids, count * sizeof rows->ranges[0]);
    rows->range_count = count;
    rows->page_max =
        session->mailboxes->caps.has_remote_reads && (wants & ~(unsigned)PH_VIEW_WANT_ENVELOPE) == 0
            ? FAR_PAGE_ROWS
            : PAGE_ROWS;
    rows->page = ph_alloc(rows->page_max * sizeof *rows->page);
    ph_arena_init(&rows->arena, 64U << 10);
    *out_rows = rows;
    return PH_OK;
}

void ph_view_rows_end(struct ph_view_rows **rows)
{
    struct ph_view_rows *one = *rows;
    if (one == NULL) {
        return;
    }
    *rows = NULL;
    if (one->has_summary) {
        ph_summary_fini(&one->summary);
    }
    ph_content_ahead_fini(&one->whole);
    ph_content_ahead_fini(&one->headers);
    ph_run_release(&one->run);
    ph_arena_fini(&one->arena);
    ph_view_list_unref(&one->list);
    free(one->page);
    free(one->ranges);
    free(one);
}

/* ---- A page ---- */

/* The next message that is asked for; NULL: none. */
static const struct ph_view_message *next_wanted(struct ph_view_rows *rows, uint32_t *out_number)
{
    uint32_t count = ph_view_list_count(rows->list);
    while (rows->range < rows->range_count) {
        const struct ph_uid_range *range = &rows->ranges[rows->range];
        if (!rows->is_inside) {
            uint32_t first = ph_view_list_find(rows->list, range->first);
            rows->index = first > rows->index ? first : rows->index;
            rows->is_inside = true;
        }
        if (rows->index >= count) {
            return NULL;
        }
        const struct ph_view_message *message = ph_view_list_at(rows->list, rows->index);
        if (message->uid <= range->last) {
            *out_number = ++rows->index;
            return message;
        }
        rows->is_inside = false;
        rows->range++;
    }
    return NULL;
}

/* It is the next one again. */
static void put_back(struct ph_view_rows *rows, uint32_t number)
{
    rows->index = number - 1;
}

static void begin_page(struct ph_view_rows *rows)
{
    ph_arena_reset(&rows->arena);
    rows->page_count = 0;
    rows->page_at = 0;
    rows->filled = 0;
}

/* Of messages whose keys are below END. */
static size_t choose_page(struct ph_view_rows *rows, uint64_t end, struct ph_listing_run runs[FAR_PAGE_ROWS])
{
    const uint32_t gap_max = rows->session->mailboxes->caps.reads_by_key ? 0 : GAP_MAX;
    size_t run_count = 0;
    while (rows->page_count < rows->page_max) {
        uint32_t number = 0;
        const struct ph_view_message *message = next_wanted(rows, &number);
        if (message == NULL) {
            break;
        }
        if (message->key >= end) {
            put_back(rows, number);
            break;
        }
        const struct wanted *last = run_count == 0 ? NULL : &rows->page[rows->page_count - 1];
        if (last != NULL && number - last->number <= gap_max && message->key > last->message->key) {
            runs[run_count - 1].last = message->key;
        } else {
            runs[run_count++] = (struct ph_listing_run){message->key, message->key};
        }
        rows->page[rows->page_count++] = (struct wanted){.number = number, .message = message};
    }
    return run_count;
}

static void keep_blob(struct ph_arena *arena, struct ph_bytes *blob)
{
    if (blob->ptr != NULL) {
        *blob = ph_arena_bytes(arena, *blob);
    }
}

static int take_row(const struct ph_message_row *row, void *ctx, struct ph_error *err)
{
    (void)err;
    struct ph_view_rows *rows = ctx;
    unsigned at = rows->filled;
    while (at < rows->page_count && rows->page[at].message->key != row->uid) {
        at++;
    }
    if (at == rows->page_count) {
        return PH_OK; /* not asked for */
    }
    struct wanted *wanted = &rows->page[at];
    if (ph_uuid_eq(&wanted->message->id, &row->message_id)) {
        wanted->row = *row;
        wanted->is_there = true;
        keep_blob(&rows->arena, &wanted->row.envelope);
        keep_blob(&rows->arena, &wanted->row.bodystructure);
        keep_blob(&rows->arena, &wanted->row.preview);
    }
    while (rows->filled < rows->page_count && rows->page[rows->filled].is_there) {
        rows->filled++;
    }
    return PH_OK;
}

/* ---- Pages from memory ---- */

/* Those of the next messages that RUN has. What was expunged meanwhile has its row there all the same. */
static void take_run(struct ph_view_rows *rows)
{
    const struct ph_kept_rows *run = (const struct ph_kept_rows *)rows->run;
    struct ph_view *view = rows->session->view;
    pthread_mutex_lock(&view->lock);
    struct ph_view_list *now = ph_view_list_ref(view->list);
    pthread_mutex_unlock(&view->lock);
    unsigned at = 0;
    bool is_true = true;
    while (is_true && rows->page_count < rows->page_max) {
        uint32_t number = 0;
        const struct ph_view_message *message = next_wanted(rows, &number);
        while (message != NULL && at < run->count && run->rows[at].key < message->key) {
            at++;
        }
        if (message == NULL) {
            break;
        }
        const bool is_outside = at == run->count || message->key < run->run.first;
        is_true =
            is_outside || (run->rows[at].key == message->key && ph_uuid_eq(&run->rows[at].id, &message->id));
        if (is_outside || !is_true) {
            put_back(rows, number);
            break;
        }
        struct wanted *wanted = &rows->page[rows->page_count++];
        wanted->number = number;
        wanted->message = message;
        wanted->kept = &run->rows[at];
        wanted->is_there = now == rows->list || ph_view_list_get(now, message->uid) != NULL;
    }
    ph_view_list_unref(&now);
    if (!is_true) {
        ph_run_cache_drop(rows->session->mailboxes->rows, &view->mailbox, rows->run);
    }
}

/* A page from memory, if the next message has one; else *OUT_END is the key at which one begins. */
static void read_kept(struct ph_view_rows *rows, uint64_t *out_end)
{
    struct ph_run_cache *cache = rows->session->mailboxes->rows;
    uint32_t number = 0;
    *out_end = UINT64_MAX;
    if (cache == NULL || rows->wants == 0 || (rows->wants & PH_VIEW_WANT_PREVIEW) != 0) {
        return;
    }
    const struct ph_view_message *message = next_wanted(rows, &number);
    if (message != NULL) {
        put_back(rows, number);
        rows->run =
            ph_run_cache_find(cache, &rows->session->view->mailbox, message->key, rows->wants, out_end);
    }
    if (rows->run != NULL) {
        take_run(rows);
        *out_end = UINT64_MAX;
    }
}

/* Whether ph_blob_id_shared makes it. */
static bool is_ours(const struct ph_blob_id *id)
{
    return id->has_uuid && (id->text_len == 0 || id->copies > 1);
}

/* False where a row lacks something, or has names that are not ours. */
static bool keep_row(const struct ph_message_row *row, unsigned wants, struct ph_kept_row *out_kept)
{
    *out_kept = (struct ph_kept_row){
        .id = row->message_id,
        .header_blob = row->header_content.uuid,
        .body_blob = row->body_content.uuid,
        .key = row->uid,
        .size = row->full_content_octets,
        .header_bytes = row->body_start_octet,
        .internal_date_ms = row->internal_date_ms,
        .save_date_ms = row->save_date_ms,
        .envelope = row->envelope,
        .structure = row->bodystructure,
        .body_copies = row->body_content.copies,
        .has_save_date = row->has_save_date,
        .has_body = row->has_body_content,
    };
    return ph_message_row_has_header(row) && is_ours(&row->header_content) &&
           row->header_content.copies == 0 && (!row->has_body_content || is_ours(&row->body_content)) &&
           ((wants & PH_VIEW_WANT_ENVELOPE) == 0 || row->envelope.len > 0) &&
           ((wants & PH_VIEW_WANT_STRUCTURE) == 0 || row->bodystructure.len > 0);
}

/* Keeps the page that was read, if all of it was asked for before and is whole. */
static void keep_page(struct ph_view_rows *rows)
{
    struct ph_run_cache *cache = rows->session->mailboxes->rows;
    const struct ph_uuid *mailbox = &rows->session->view->mailbox;
    const struct wanted *first = &rows->page[0];
    bool is_dense = rows->page_count >= KEPT_MIN &&
                    rows->page[rows->page_count - 1].number - first->number == rows->page_count - 1;
    if (cache == NULL || rows->wants == 0 || (rows->wants & PH_VIEW_WANT_PREVIEW) != 0 || !is_dense ||
        !ph_run_cache_is_due(cache, mailbox, first->message->key, rows->wants)) {
        return;
    }
    struct ph_kept_row *kept = ph_arena_alloc(&rows->arena, rows->page_count * sizeof *kept);
    for (unsigned i = 0; i < rows->page_count; i++) {
        /* Where the store is deferred, what came late has a lower key than the message before it. */
        if (!rows->page[i].is_there || !keep_row(&rows->page[i].row, rows->wants, &kept[i]) ||
            (i > 0 && kept[i].key <= kept[i - 1].key)) {
            return;
        }
        struct ph_listed_field fields[FIELDS_MAX];
        kept[i].field_count = ph_summary_index(kept[i].envelope, fields, FIELDS_MAX);
        kept[i].index = ph_arena_copy(&rows->arena, fields, kept[i].field_count * sizeof fields[0]);
    }
    ph_run_cache_put(cache, mailbox, ph_kept_rows_new(rows->wants, kept, rows->page_count));
}

/* It may have more than this listing asked for. ROW is zeroed but for its number and id. */
static void fill_kept(const struct ph_kept_row *kept, unsigned wants, struct ph_view_row *row)
{
    struct ph_message *message = &row->message;
    message->size = kept->size;
    message->internal_date_ms = kept->internal_date_ms;
    message->header_blob.uuid = kept->header_blob;
    message->body_blob.uuid = kept->body_blob;
    message->header_blob.has_uuid = message->body_blob.has_uuid = true;
    if (kept->body_copies > 1) {
        message->body_blob = ph_blob_id_shared(&kept->body_blob, kept->body_copies);
    }
    message->header_bytes = kept->header_bytes;
    row->has_body = kept->has_body;
    row->save_date_ms = kept->save_date_ms;
    row->has_save_date = kept->has_save_date;
    row->envelope = kept->envelope;
    row->envelope_index = kept->index;
    row->envelope_fields = kept->field_count;
    row->has_envelope = (wants & PH_VIEW_WANT_ENVELOPE) != 0;
    row->structure = kept->structure;
    row->has_structure = (wants & PH_VIEW_WANT_STRUCTURE) != 0;
}

/* ---- What rows lack ---- */

static struct ph_summary *summary_of(struct ph_view_rows *rows)
{
    if (!rows->has_summary) {
        ph_summary_init(&rows->summary);
        rows->has_summary = true;
    }
    return &rows->summary;
}

/* Who wants the structure reads all of a message, when its turn comes. */
static void complete_page(struct ph_view_rows *rows)
{
    const bool wants_envelopes = rows->wants == PH_VIEW_WANT_ENVELOPE;
    struct ph_message_row *lacking[FAR_PAGE_ROWS];
    unsigned count = 0;
    for (unsigned i = 0; i < rows->page_count; i++) {
        struct ph_message_row *row = &rows->page[i].row;
        if (rows->page[i].is_there &&
            (!ph_message_row_has_header(row) || (wants_envelopes && row->envelope.ptr == NULL))) {
            lacking[count++] = row;
        }
    }
    if (count > 0) {
        ph_messages_complete(rows->session->mailboxes, lacking, count,
                             wants_envelopes ? summary_of(rows) : NULL, &rows->arena);
    }
}

static int read_page(struct ph_view_rows *rows, struct ph_error *err)
{
    struct ph_listing_run runs[FAR_PAGE_ROWS];
    uint64_t end;
    begin_page(rows);
    ph_run_release(&rows->run);
    read_kept(rows, &end);
    size_t count = rows->page_count > 0 ? 0 : choose_page(rows, end, runs);
    if (count == 0) {
        return PH_OK;
    }
    unsigned wants = ((rows->wants & PH_VIEW_WANT_ENVELOPE) != 0 ? PH_LISTING_ENVELOPE : 0U) |
                     ((rows->wants & PH_VIEW_WANT_STRUCTURE) != 0 ? PH_LISTING_STRUCTURE : 0U) |
                     ((rows->wants & PH_VIEW_WANT_PREVIEW) != 0 ? PH_LISTING_PREVIEW : 0U);
    int result = ph_store_message_listing(rows->session->mailboxes->db, &rows->session->view->mailbox, runs,
                                          count, wants, take_row, rows, err);
    if (result == PH_OK) {
        complete_page(rows);
        keep_page(rows);
    }
    return result;
}

/* Returns whether ROW's primary row is in this datacenter now. */
static bool fetch_late_row(struct ph_mailboxes *mailboxes, const struct ph_message_row *row)
{
    struct ph_arena arena;
    struct ph_message_state state = {0};
    struct ph_error ignored = {0};
    ph_arena_init(&arena, 0);
    const int result = ph_store_message_state_get_exact(mailboxes->db, &row->mailbox_id, &row->message_id,
                                                        &row->uid, 1, &arena, &state, &ignored);
    ph_arena_fini(&arena);
    return result == PH_OK && state.exists;
}

/* Who gave a message its UID brought the columns here that he read. The others, and its truth, come by replication: after a cut link
 * much later. A client that is told that it is gone never asks again. */
static int complete_places(struct ph_mailboxes *mailboxes, struct ph_message_row *row, struct ph_error *err)
{
    int result = ph_message_places_complete(mailboxes, row, err);
    if (result == PH_ENOTFOUND && mailboxes->caps.lists_before_arrival && fetch_late_row(mailboxes, row)) {
        result = ph_message_places_complete(mailboxes, row, err);
    }
    return result == PH_ENOTFOUND && mailboxes->caps.lists_before_arrival
               ? ph_fail(err, PH_EUNAVAILABLE, "a message has not been fully replicated here yet")
               : result;
}

/* Returns the content of the current message, if the next one lacks its structure too and they can be fetched together. */
static struct ph_message_reader *peek_content(struct ph_view_rows *rows, const struct ph_uuid *id)
{
    struct ph_message_row *list[PH_MESSAGES_AT_ONCE];
    unsigned count = 0;
    if (rows->session->mailboxes->caps.has_remote_reads && ph_content_ahead_peek(&rows->whole, id) == NULL) {
        for (const struct wanted *end = rows->page + rows->page_count; count < PH_MESSAGES_AT_ONCE; count++) {
            struct wanted *wanted = &rows->page[rows->page_at - 1 + count];
            if (wanted == end || !wanted->is_there || wanted->row.bodystructure.ptr != NULL) {
                break;
            }
            list[count] = &wanted->row;
        }
    }
    if (count > 1 && ph_content_ahead_fill(&rows->whole, rows->session->mailboxes, list, count,
                                           &(struct ph_error){0}) != PH_OK) {
        return NULL;
    }
    return ph_content_ahead_peek(&rows->whole, id);
}

/* One that a page could not complete, or whose structure is made from its content. */
static int complete(struct ph_view_rows *rows, struct ph_message_row *row, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = rows->session->mailboxes;
    bool lacks_envelope = (rows->wants & PH_VIEW_WANT_ENVELOPE) != 0 && row->envelope.ptr == NULL;
    bool lacks_structure = (rows->wants & PH_VIEW_WANT_STRUCTURE) != 0 && row->bodystructure.ptr == NULL;
    struct ph_message_reader *reader = lacks_structure ? peek_content(rows, &row->message_id) : NULL;
    int result = PH_OK;
    if (!ph_message_row_has_header(row) || lacks_structure) {
        result = complete_places(mailboxes, row, err);
    }
    if (result != PH_OK || (!lacks_envelope && !lacks_structure)) {
        return result;
    }
    struct ph_bytes envelope = {NULL, 0};
    struct ph_bytes structure = {NULL, 0};
    result = reader != NULL
                 ? ph_message_summary_read(mailboxes, reader, summary_of(rows), &envelope, &structure, err)
                 : ph_message_summary(mailboxes, row, lacks_structure, summary_of(rows), &envelope,
                                      &structure, err);
    if (result == PH_OK && lacks_envelope) {
        row->envelope = ph_arena_bytes(&rows->arena, ph_summary_column(envelope));
    }
    if (result == PH_OK && lacks_structure) {
        row->bodystructure = ph_arena_bytes(&rows->arena, ph_summary_column(structure));
    }
    return result;
}

/* Make the next sync reload the view. James expunges without a MODSEQ, so a missing row is the only sign of it. */
static void suspect_unlogged_expunge(struct ph_view_session *session, uint32_t uid)
{
    struct ph_view *view = session->view;
    if (!view->caps->has_unlogged_expunges) {
        return;
    }
    pthread_mutex_lock(&view->lock);
    if (ph_view_list_get(view->list, uid) != NULL) {
        view->is_doubtful = true;
        view->looked_us = 0;
    }
    pthread_mutex_unlock(&view->lock);
}

int ph_view_rows_next(struct ph_view_rows *rows, struct ph_view_row *out_row, struct ph_error *err)
{
    if (rows->page_at == rows->page_count) {
        int result = read_page(rows, err);
        if (result != PH_OK) {
            rows->page_count = 0;
            rows->page_at = 0;
            return result;
        }
        if (rows->page_count == 0) {
            return 0;
        }
    }
    struct wanted *wanted = &rows->page[rows->page_at++];
    struct ph_message_row *row = &wanted->row;
    *out_row = (struct ph_view_row){
        .number = wanted->number,
        .is_gone = !wanted->is_there,
        .message = {.id = wanted->message->id, .uid = wanted->message->uid, .has_uid = true},
    };
    if (!wanted->is_there) {
        suspect_unlogged_expunge(rows->session, wanted->message->uid);
        return 1;
    }
    if (wanted->kept != NULL) {
        fill_kept(wanted->kept, rows->wants, out_row);
        return 1;
    }
    struct ph_error trouble = {0};
    int result = complete(rows, row, &trouble);
    if (result == PH_ENOTFOUND) {
        out_row->is_gone = true;
        return 1;
    }
    if (result != PH_OK) {
        *err = trouble;
        return result;
    }
    out_row->message.size = row->full_content_octets;
    out_row->message.internal_date_ms = row->internal_date_ms;
    out_row->message.header_blob = row->header_content;
    out_row->message.body_blob = row->body_content;
    out_row->has_body = row->has_body_content;
    out_row->message.header_bytes = row->body_start_octet;
    out_row->save_date_ms = row->save_date_ms;
    out_row->has_save_date = row->has_save_date;
    out_row->envelope = row->envelope;
    out_row->has_envelope = (rows->wants & PH_VIEW_WANT_ENVELOPE) != 0 && row->envelope.len > 0;
    out_row->structure = row->bodystructure;
    out_row->has_structure = (rows->wants & PH_VIEW_WANT_STRUCTURE) != 0 && row->bodystructure.len > 0;
    out_row->preview = row->preview;
    out_row->has_preview = (rows->wants & PH_VIEW_WANT_PREVIEW) != 0 && row->preview.ptr != NULL;
    return 1;
}

static void tell_read(struct ph_view_session *session, const struct ph_view_row *row)
{
    const struct ph_history_event read = {
        .name = "read",
        .user = session->mailbox.user,
        .mailbox = session->mailbox.name,
        .ids = {&row->message.id, 0, 1},
    };
    ph_history_tell(session->mailboxes, &session->access, &read, NULL);
}

static struct ph_message_row places_of(const struct ph_view_session *session, const struct ph_view_row *row)
{
    return (struct ph_message_row){
        .message_id = row->message.id,
        .mailbox_id = session->view->mailbox,
        .header_content = row->message.header_blob,
        .body_content = row->message.body_blob,
        .internal_date_ms = row->message.internal_date_ms,
        .body_start_octet = row->message.header_bytes,
        .full_content_octets = row->message.size,
        .has_internal_date = true,
        .has_body_start_octet = true,
        .has_full_content_octets = true,
        .has_header_content = true,
        .has_body_content = row->has_body,
    };
}

int ph_view_content_open(struct ph_view_session *session, struct ph_view_row *row, enum ph_message_part part,
                         struct ph_message_reader *out_reader, struct ph_error *err)
{
    struct ph_message_row message = places_of(session, row);
    *out_reader = (struct ph_message_reader){.size = 0};
    if (row->is_gone) {
        return ph_fail(err, PH_ENOTFOUND, "the message has been expunged");
    }
    if (part == PH_MESSAGE_WHOLE && !row->has_body) {
        int result = complete_places(session->mailboxes, &message, err);
        if (result != PH_OK) {
            return result;
        }
        row->message.body_blob = message.body_content;
        row->has_body = true;
    }
    int result = ph_message_row_open(session->mailboxes, &message, part, out_reader, err);
    if (result == PH_OK && part == PH_MESSAGE_WHOLE) {
        tell_read(session, row);
    }
    return result;
}

/* A local store only looks up where content is, so its size does not matter. */
static bool can_open_ahead(const struct ph_view_rows *rows, const struct ph_message_row *row,
                           enum ph_message_part part, uint64_t *total)
{
    return rows->session->mailboxes->caps.has_remote_reads ? ph_content_ahead_fits(row, part, total)
                                                           : ph_message_row_is_complete(row);
}

/* A place that was looked up before an expunge may have been erased since. Remote content is already in memory. */
static bool may_be_erased(const struct ph_view_rows *rows, uint32_t uid)
{
    struct ph_view *view = rows->session->view;
    if (rows->session->mailboxes->caps.has_remote_reads) {
        return false;
    }
    pthread_mutex_lock(&view->lock);
    const bool is_gone = view->list != rows->list && ph_view_list_get(view->list, uid) == NULL;
    pthread_mutex_unlock(&view->lock);
    return is_gone;
}

/* The message that was given last, and those behind it. */
static void fetch_ahead(struct ph_view_rows *rows, enum ph_message_part part, struct ph_content_ahead *ahead)
{
    const struct ph_message_row *list[PH_MESSAGES_AT_ONCE];
    uint64_t total = 0;
    unsigned count = 0;
    for (unsigned at = rows->page_at - 1; at < rows->page_count && count < PH_MESSAGES_AT_ONCE; at++) {
        struct wanted *wanted = &rows->page[at];
        if (wanted->kept != NULL) {
            struct ph_view_row row = {.message.id = wanted->message->id};
            fill_kept(wanted->kept, rows->wants, &row);
            wanted->row = places_of(rows->session, &row);
        }
        if (wanted->is_there && !can_open_ahead(rows, &wanted->row, part, &total)) {
            break;
        }
        if (wanted->is_there) {
            list[count++] = &wanted->row;
        }
    }
    if (count > 1) {
        struct ph_error ignored = {0};
        (void)ph_content_ahead_fetch(ahead, rows->session->mailboxes, list, count, part, &ignored);
    }
}

int ph_view_rows_open(struct ph_view_rows *rows, struct ph_view_row *row, enum ph_message_part part,
                      struct ph_message_reader *out_reader, struct ph_error *err)
{
    struct ph_view_session *session = rows->session;
    struct ph_content_ahead *ahead = part == PH_MESSAGE_WHOLE ? &rows->whole : &rows->headers;
    bool is_here = ph_content_ahead_take(ahead, &row->message.id, out_reader);
    if (is_here && may_be_erased(rows, (uint32_t)row->message.uid)) {
        ph_message_close(out_reader);
        is_here = false;
    } else if (!is_here && !row->is_gone) {
        fetch_ahead(rows, part, ahead);
        is_here = ph_content_ahead_take(ahead, &row->message.id, out_reader);
    }
    if (!is_here) {
        return ph_view_content_open(session, row, part, out_reader, err);
    }
    if (part == PH_MESSAGE_WHOLE) {
        tell_read(session, row);
    }
    return PH_OK;
}
