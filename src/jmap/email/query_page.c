/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Email/query and Email/queryChanges from the email index, for queries that are sorted by receivedAt alone. Only the results up to
 * the last one in the response are read. A response that needs more than RESULTS_MAX of them, or a total that is not stored, comes
 * from the full scan, with the same order and state.
 *
 * The index decides inMailbox, before and after. With only these, the state needs no digest of the results (query_changes.c): a
 * message enters or leaves them only when it appears in or disappears from the mailbox, which the changes report.
 * Other conditions are applied to each message that the index yields. If few match, the full scan takes over.
 */
#include <stdlib.h>

#include "base/rfc3339.h"
#include "jmap/email/query-private.h"
#include "jmap/mailbox/state.h"
#include "jmap/state/changes.h"
#include "jmap/state/comparison.h"
#include "mailbox/email/email_index.h"
#include "mailbox/email/rows.h"

enum { RESULTS_MAX = 5000, FIRST_STEP = 32 };
/* A filtered page gives up after this many messages, plus so many for each result. */
enum { JUDGED_MAX = 48, JUDGED_PER_RESULT = 5 };

/* Ends the state if the results are those of the Email state, or if mail changed while they were read. */
static const char exact_suffix[] = "~d";
static const char racing_suffix[] = "~r";

struct page {
    struct querying *querying;
    struct ph_jmap_call *call;
    struct ph_date_order order;
    const char *mailbox_id; /* NULL: the whole account */
    const json_t *excluded; /* the value of an inMailboxOtherThan that every result must meet, or NULL */
    bool is_filtered;       /* by more than the index decides */
    size_t judged;
    size_t matched;
    const struct ph_jmap_folders *folders;
    const struct ph_mailbox *mailboxes;
    size_t mailbox_count;
    struct ph_date_scan *scan;
    struct ph_jmap_results found;
    bool has_all; /* FOUND holds every result */
};

/* ---- Which queries ---- */

static void take_condition(struct page *page, const char *name, const json_t *value)
{
    const char *text = json_string_value(value);
    int64_t date = 0;
    if (strcmp(name, "inMailbox") == 0 && page->mailbox_id == NULL) {
        page->mailbox_id = text;
    } else if (strcmp(name, "after") == 0 && ph_rfc3339_parse(text, &date, NULL)) {
        page->order.after_ms = date > page->order.after_ms ? date : page->order.after_ms;
    } else if (strcmp(name, "before") == 0 && ph_rfc3339_parse(text, &date, NULL)) {
        page->order.before_ms = date < page->order.before_ms ? date : page->order.before_ms;
    } else {
        page->excluded = strcmp(name, "inMailboxOtherThan") == 0 ? value : page->excluded;
        page->is_filtered = true;
    }
}

/* FILTER has been validated, which also limits its depth. */
static void take_filter(struct page *page, const json_t *filter)
{
    const char *kind = json_string_value(json_object_get(filter, "operator"));
    const char *name;
    size_t index;
    json_t *value;
    if (kind == NULL) {
        json_object_foreach((json_t *)(uintptr_t)filter, name, value)
        {
            take_condition(page, name, value);
        }
    } else if (strcmp(kind, "AND") == 0) {
        json_array_foreach(json_object_get(filter, "conditions"), index, value)
        {
            take_filter(page, value);
        }
    } else {
        page->is_filtered = true;
    }
}

static void leave_out_excluded(struct page *page)
{
    struct ph_mailbox *kept = ph_arena_alloc(&page->call->arena, (page->folders->count + 1) * sizeof *kept);
    bool *is_excluded = ph_arena_zalloc(&page->call->arena, page->folders->count + 1);
    for (size_t i = 0; i < json_array_size(page->excluded); i++) {
        const char *text = json_string_value(json_array_get(page->excluded, i));
        const char *id = text == NULL ? NULL : ph_jmap_real_id(page->call, text);
        const struct ph_jmap_folder *folder = id == NULL ? NULL : ph_jmap_find_folder(page->folders, id);
        is_excluded[folder == NULL ? page->folders->count : (size_t)(folder - page->folders->list)] = true;
    }
    page->mailbox_count = 0;
    for (size_t i = 0; i < page->folders->count; i++) {
        kept[page->mailbox_count] = page->folders->mailboxes[i];
        page->mailbox_count += is_excluded[i] ? 0 : 1;
    }
    page->mailboxes = kept;
}

static int open_index(struct page *page, bool *out_is_usable)
{
    struct ph_jmap_call *call = page->call;
    int result = ph_jmap_read_folders(call, &page->folders);
    if (result != PH_OK) {
        return result;
    }
    page->mailboxes = page->folders->mailboxes;
    page->mailbox_count = page->folders->count;
    if (page->mailbox_id != NULL) {
        const char *id = ph_jmap_real_id(call, page->mailbox_id);
        const struct ph_jmap_folder *folder = id == NULL ? NULL : ph_jmap_find_folder(page->folders, id);
        if (folder == NULL) {
            *out_is_usable = false;
            return PH_OK;
        }
        page->mailboxes += folder - page->folders->list;
        page->mailbox_count = 1;
    } else if (page->excluded != NULL) {
        leave_out_excluded(page);
    }
    return ph_email_index_open(call->request->jmap->mailboxes, &call->request->access, page->mailboxes,
                               page->mailbox_count, out_is_usable, call->err);
}

/* ---- Reading results ---- */

static int compare_ids(const void *a, const void *b)
{
    return memcmp(a, b, PH_UUID_BYTES);
}

static int read_all(struct page *page)
{
    struct ph_jmap_email_results results;
    if (page->is_filtered && !page->has_all) {
        return PH_JMAP_NEEDS_SCAN;
    }
    int result = page->has_all ? PH_OK : ph_jmap_query_scan(page->querying, &results);
    if (result == PH_OK && !page->has_all) {
        page->found = results.found;
        page->has_all = true;
    }
    return result;
}

/* Reads at least the first WANTED results. */
static int read_first(struct page *page, size_t wanted)
{
    if (page->has_all || wanted > RESULTS_MAX) {
        return read_all(page);
    }
    int result = ph_date_scan_read(page->scan, wanted, &page->found.ids, &page->found.count, page->call->err);
    page->has_all = page->found.count < wanted;
    return result;
}

/* Reads results until they include all of IDS, which are sorted by memcmp, or there are no more. *OUT_END: after the last of them. */
static int read_through(struct page *page, const struct ph_uuid *ids, size_t count, size_t *out_end)
{
    int result = PH_OK;
    *out_end = 0;
    for (size_t wanted = FIRST_STEP, found = 0; result == PH_OK && found < count; wanted *= 2) {
        result = read_first(page, wanted);
        found = 0;
        for (size_t i = 0; result == PH_OK && i < page->found.count; i++) {
            if (bsearch(&page->found.ids[i], ids, count, sizeof *ids, compare_ids) != NULL) {
                found++;
                *out_end = i + 1;
            }
        }
        found = page->has_all ? count : found;
    }
    return result;
}

/* Reads the results that position, anchor and limit select. ph_jmap_answer_query applies them, and refuses a missing anchor. */
static int read_window(struct page *page)
{
    struct ph_jmap_call *call = page->call;
    const char *anchor;
    json_int_t start = 0;
    json_int_t limit = 0;
    int result = ph_jmap_string(call, "anchor", &anchor);
    if (result == PH_OK) {
        result = ph_jmap_int(call, anchor == NULL ? "position" : "anchorOffset", INT32_MIN, 0, &start);
    }
    result = result == PH_OK ? ph_jmap_int(call, "limit", 0, INT32_MAX, &limit) : result;
    if (result != PH_OK) {
        return result;
    }
    if (start > RESULTS_MAX || limit > RESULTS_MAX || (anchor == NULL && start < 0)) {
        return read_all(page);
    }
    const char *real = anchor == NULL ? NULL : ph_jmap_real_id(call, anchor);
    struct ph_uuid id;
    if (real != NULL && ph_jmap_uuid_parse(real, &id)) {
        size_t end;
        result = read_through(page, &id, 1, &end);
        start += (json_int_t)end - 1;
    }
    return result == PH_OK ? read_first(page, (size_t)((start < 0 ? 0 : start) + limit)) : result;
}

/* The stored counts give the total, except of a range of dates. */
static int count_omitted(struct page *page)
{
    const struct ph_mailbox_counts *counts;
    bool wants_total = false;
    int result = ph_jmap_bool(page->call, "calculateTotal", &wants_total);
    if (result != PH_OK || !wants_total || page->has_all) {
        return result;
    }
    if (page->order.after_ms != INT64_MIN || page->order.before_ms != INT64_MAX) {
        return read_all(page);
    }
    result = ph_jmap_read_counts(page->call, &counts);
    if (result == PH_OK) {
        counts += page->mailbox_id == NULL ? page->folders->count
                                           : (size_t)(page->mailboxes - page->folders->mailboxes);
        const size_t total = (size_t)(page->order.collapses ? counts->threads : counts->emails);
        page->found.omitted = total > page->found.count ? total - page->found.count : 0;
    }
    return result;
}

/* ---- States and changes ---- */

/* Sets the query state. BEFORE is the Email state from before anything else was read. */
static int set_state(struct page *page, const char *before)
{
    const char *after = before;
    int result = PH_OK;
    if (!page->order.collapses) {
        ph_jmap_forget_mail(page->call->request); /* and the state that is cached with it */
        result = ph_jmap_email_state(page->call, &after);
    }
    if (result == PH_OK) {
        struct ph_buf text = PH_BUF(SIZE_MAX);
        ph_buf_printf(&text, "%s%s", before, strcmp(before, after) == 0 ? exact_suffix : racing_suffix);
        page->found.state = ph_arena_strdup(&page->call->arena, ph_buf_view(&text));
        page->found.is_state_only = page->order.collapses;
        ph_buf_fini(&text);
    }
    return result;
}

static int answer_query(struct page *page, const char *state)
{
    int result = read_window(page);
    result = result == PH_OK ? count_omitted(page) : result;
    result = result == PH_OK ? set_state(page, state) : result;
    return result == PH_OK ? ph_jmap_answer_query(page->call, &page->found) : result;
}

/* Without IS_EXACT the client may hold any changed message, so each is listed as removed. */
static int answer_changes(struct page *page, const char *state, const struct ph_jmap_changes *changes,
                          bool is_exact)
{
    struct ph_arena *arena = &page->call->arena;
    struct ph_uuid *ids = ph_arena_alloc(arena, (changes->count + 1) * sizeof *ids);
    struct ph_uuid *added = ph_arena_alloc(arena, (changes->count + 1) * sizeof *added);
    bool *is_new = ph_arena_alloc(arena, (changes->count + 1) * sizeof *is_new);
    size_t count = 0;
    size_t added_count = 0;
    size_t end;
    for (size_t i = 0; i < changes->count; i++) {
        const struct ph_jmap_change *change = &changes->list[i];
        if (is_exact && change->exists && change->surely_existed) {
            continue;
        }
        ids[count] = change->id;
        is_new[count++] = is_exact && !change->existed;
        if (change->exists) {
            added[added_count++] = change->id;
        }
    }
    int result = read_through(page, added, added_count, &end);
    result = result == PH_OK ? count_omitted(page) : result;
    result = result == PH_OK ? set_state(page, state) : result;
    return result == PH_OK ? ph_jmap_answer_query_changes(page->call, &page->found, ids, is_new, count)
                           : result;
}

static int find_changes(struct page *page, const char *state, const char *since)
{
    struct ph_jmap_call *call = page->call;
    struct ph_jmap_changes changes = {.call = call,
                                      .max = PH_JMAP_CHANGES_MAX,
                                      .only_mailbox = page->mailbox_id == NULL ? NULL : &page->mailboxes->id};
    const size_t end = strcspn(since, "~");
    int result = ph_jmap_changes_find(&changes, ph_arena_strdup(&call->arena, ph_bytes_of(since, end)));
    if (result == PH_OK && changes.has_more) {
        result = ph_jmap_refuse(call, "tooManyChanges", "cannot calculate the changes: run the query again");
    }
    if (result == PH_OK) {
        const bool knows_mailboxes = changes.is_logged || ph_jmap_has_log(call->request->jmap);
        result =
            answer_changes(page, state, &changes, knows_mailboxes && strcmp(since + end, exact_suffix) == 0);
    }
    ph_jmap_changes_fini(&changes);
    return result;
}

/* ---- Filtered pages ---- */

static bool is_sparse(const struct page *page)
{
    return page->judged > JUDGED_MAX + (JUDGED_PER_RESULT * page->matched);
}

static int judge_entries(const struct ph_uuid *ids, size_t count, bool *is_kept, void *ctx)
{
    struct page *page = ctx;
    const size_t matched = page->matched;
    if (is_sparse(page)) {
        return PH_JMAP_NEEDS_SCAN;
    }
    const int result = ph_jmap_query_judge_ids(page->querying, page->folders, ids, count, is_kept);
    for (size_t i = 0; i < count; i++) {
        page->judged++;
        page->matched += is_kept[i] ? 1 : 0;
    }
    /* A batch without a match has not filled the page, and the next one would be read before it is refused. */
    return result == PH_OK && page->matched == matched && is_sparse(page) ? PH_JMAP_NEEDS_SCAN : result;
}

static struct ph_jmap_email_results results_of(const struct page *page)
{
    return (struct ph_jmap_email_results){.found = page->found,
                                          .dates = ph_date_scan_dates(page->scan),
                                          .is_descending = page->order.is_descending};
}

/* Reads through BOUNDARY, and through the changed messages that are results. */
static int read_for_changes(struct page *page, const struct ph_jmap_changes *changes,
                            const struct ph_query_boundary *boundary)
{
    if (changes->count > PH_QUERY_HEAD) {
        return PH_JMAP_NEEDS_SCAN;
    }
    struct ph_uuid ids[PH_QUERY_HEAD];
    bool is_result[PH_QUERY_HEAD];
    size_t count = 0;
    size_t end;
    for (size_t i = 0; i < changes->count; i++) {
        ids[i] = changes->list[i].id;
        is_result[i] = changes->list[i].exists;
    }
    int result = ph_jmap_query_judge_ids(page->querying, page->folders, ids, changes->count, is_result);
    for (size_t i = 0; i < changes->count; i++) {
        ids[count] = ids[i];
        count += is_result[i] ? 1 : 0;
    }
    result = result == PH_OK ? read_through(page, ids, count, &end) : result;
    while (result == PH_OK && !page->has_all) {
        const struct ph_jmap_email_results results = results_of(page);
        if (ph_jmap_query_is_past(&results, page->found.count - 1, boundary)) {
            break;
        }
        result = read_first(page, page->found.count + FIRST_STEP);
    }
    return result;
}

static int answer_filtered(struct page *page, const char *state, const char *since)
{
    struct ph_jmap_call *call = page->call;
    struct ph_jmap_changes changes = {.call = call};
    struct ph_query_boundary boundary;
    bool wants_total = false;
    int result = ph_jmap_bool(call, "calculateTotal", &wants_total);
    if (result == PH_OK && (wants_total || page->mailbox_count == 0 ||
                            (since != NULL && !ph_jmap_query_state_boundary(since, &boundary)))) {
        return PH_JMAP_NEEDS_SCAN;
    }
    ph_date_scan_filter(page->scan, judge_entries, page);
    if (result == PH_OK) {
        result = since == NULL ? read_window(page) : ph_jmap_email_query_changes_find(call, since, &changes);
    }
    result = result == PH_OK ? read_first(page, PH_QUERY_HEAD + 1) : result;
    result = result == PH_OK && since != NULL ? read_for_changes(page, &changes, &boundary) : result;
    if (result == PH_OK) {
        struct ph_jmap_email_results results = results_of(page);
        results.found.state = ph_jmap_email_query_state(call, state, &results);
        results.found.is_state_only = page->order.collapses;
        result = since == NULL
                     ? ph_jmap_answer_query(call, &results.found)
                     : ph_jmap_answer_email_query_changes(&changes, since, page->querying->filter, &results);
    }
    ph_jmap_changes_fini(&changes);
    return result;
}

int ph_jmap_query_by_date(struct querying *querying, const char *since, bool *out_is_answered)
{
    struct page page = {.querying = querying,
                        .call = querying->call,
                        .order = {.is_descending = querying->sorts[0].is_descending,
                                  .collapses = querying->collapses,
                                  .after_ms = INT64_MIN,
                                  .before_ms = INT64_MAX}};
    const char *state = NULL;
    *out_is_answered = false;
    if (querying->sort_count != 1 || querying->sorts[0].by != BY_RECEIVED ||
        querying->thread_keywords.count > 0) {
        return PH_OK;
    }
    take_filter(&page, querying->filter);
    int result = open_index(&page, out_is_answered);
    if (result != PH_OK || !*out_is_answered) {
        return result;
    }
    result = ph_jmap_email_state(page.call, &state);
    if (result != PH_OK) {
        return result;
    }
    struct ph_jmap_request *request = page.call->request;
    ph_email_rows_free(&request->rows);
    request->rows = ph_email_rows_new();
    request->rows_state = ph_arena_strdup(&request->arena, ph_bytes_str(state));
    page.scan = ph_date_scan_new(request->jmap->mailboxes, page.mailboxes, page.mailbox_count, &page.order,
                                 request->rows);
    querying->has_head_state = page.is_filtered;
    if (page.is_filtered) {
        result = answer_filtered(&page, state, since);
    } else {
        result = since == NULL ? answer_query(&page, state) : find_changes(&page, state, since);
    }
    ph_date_scan_free(&page.scan);
    *out_is_answered = result != PH_JMAP_NEEDS_SCAN;
    return *out_is_answered ? result : PH_OK;
}
