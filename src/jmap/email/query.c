/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Email/query (RFC 8621 section 4.4). What messages are in which mailboxes, with their flags, sizes and dates, is in memory; only for those that are not
 * decided by that rows are read, and their content only where their text is asked for.
 */
#include <stdlib.h>

#include "base/hash_index.h"
#include "base/mem.h"
#include "jmap/core/budget.h"
#include "jmap/email/filter.h"
#include "jmap/email/header.h"
#include "jmap/email/query_changes.h"
#include "jmap/methods.h"
#include "jmap/state/state.h"
#include "mailbox/message/flag_words.h"
#include "mime/address.h"
#include "mime/base_subject.h"
#include "mime/encoded_word.h"
#include "mime/fold.h"
#include "mime/mail_date.h"

enum { BATCH = 128, TEXT_MAX = 64 * 1024, SORTS_MAX = 8, KEY_MAX = 256 /* beyond that they are alike */ };

enum by {
    BY_RECEIVED,
    BY_SIZE,
    BY_FROM,
    BY_TO,
    BY_SUBJECT,
    BY_SENT,
    BY_KEYWORD, /* this one and those behind it need one */
    BY_ALL_IN_THREAD,
    BY_SOME_IN_THREAD,
};

static const struct {
    const char *property;
    enum by by;
} sorts_known[] = {
    {"receivedAt", BY_RECEIVED},
    {"size", BY_SIZE},
    {"from", BY_FROM},
    {"to", BY_TO},
    {"subject", BY_SUBJECT},
    {"sentAt", BY_SENT},
    {"hasKeyword", BY_KEYWORD},
    {"allInThreadHaveKeyword", BY_ALL_IN_THREAD},
    {"someInThreadHaveKeyword", BY_SOME_IN_THREAD},
};

struct sort {
    enum by by;
    bool is_descending;
    const char *keyword;
    uint32_t thread_bit; /* of the keyword, where threads are asked for it */
};

struct key {
    int64_t number;
    struct ph_bytes text; /* folded */
};

struct result {
    const struct ph_jmap_candidate *candidate;
    struct key *keys; /* of each sort */
};

struct querying {
    struct ph_jmap_call *call;
    struct ph_jmap_mail *mail;
    const json_t *filter;
    struct sort sorts[SORTS_MAX];
    size_t sort_count;
    struct ph_jmap_thread_keywords thread_keywords;
    struct ph_jmap_absent *absent;
    bool collapses;
    struct ph_jmap_candidate *candidates; /* by id */
    size_t candidate_count;
    struct result *results;
    size_t count;
};

/* ---- Who may be meant ---- */

struct place {
    const struct ph_roll_message *message;
    const struct ph_uuid *thread;
    size_t folder;
};

static int by_id(const void *a, const void *b)
{
    const struct place *left = a;
    const struct place *right = b;
    int result = memcmp(left->message->id.b, right->message->id.b, PH_UUID_BYTES);
    return result != 0 ? result : left->folder < right->folder ? -1 : left->folder > right->folder;
}

/* The mailbox that every result has to be in; where nothing says so, all of them. */
static void find_folders(const struct querying *querying, size_t *out_first, size_t *out_end)
{
    const struct ph_jmap_folders *folders = querying->mail->folders;
    const char *id = json_string_value(json_object_get(querying->filter, "inMailbox"));
    const char *real = id == NULL ? NULL : ph_jmap_real_id(querying->call, id);
    const struct ph_jmap_folder *folder = real == NULL ? NULL : ph_jmap_find_folder(folders, real);
    *out_first = 0;
    *out_end = folders->count;
    /* With other conditions on mailboxes, or on threads, the others count too. */
    bool is_alone = json_object_get(querying->filter, "inMailboxOtherThan") == NULL &&
                    querying->thread_keywords.count == 0;
    if (id != NULL && is_alone && json_object_get(querying->filter, "operator") == NULL) {
        *out_first = folder == NULL ? 0 : (size_t)(folder - folders->list);
        *out_end = folder == NULL ? 0 : *out_first + 1;
    }
}

static void gather(struct querying *querying)
{
    const struct ph_jmap_mail *mail = querying->mail;
    struct ph_arena *arena = &querying->call->arena;
    size_t first;
    size_t end;
    size_t room = 1;
    find_folders(querying, &first, &end);
    for (size_t i = first; i < end; i++) {
        room += mail->rolls[i].count;
    }
    struct place *places = ph_alloc(room * sizeof *places);
    size_t count = 0;
    for (size_t i = first; i < end; i++) {
        for (size_t at = 0; at < mail->rolls[i].count; at++) {
            if (ph_jmap_is_visible(&mail->rolls[i].list[at])) {
                places[count++] = (struct place){&mail->rolls[i].list[at],
                                                 mail->threads == NULL ? NULL : &mail->threads[i][at], i};
            }
        }
    }
    qsort(places, count, sizeof *places, by_id);
    querying->candidates = ph_arena_alloc(arena, room * sizeof *querying->candidates);
    size_t *folders = ph_arena_alloc(arena, room * sizeof *folders);
    for (size_t i = 0; i < count; i++) {
        const struct ph_roll_message *message = places[i].message;
        folders[i] = places[i].folder;
        if (i > 0 && ph_uuid_eq(&places[i - 1].message->id, &message->id)) {
            struct ph_jmap_candidate *same = &querying->candidates[querying->candidate_count - 1];
            same->folder_count++;
            same->flags |= message->flags & ~(unsigned)PH_FLAG_SEEN;
            same->flags &= message->flags | ~(unsigned)PH_FLAG_SEEN;
            same->keywords = ph_keywords_merge(arena, same->keywords, message->keywords);
            continue;
        }
        querying->candidates[querying->candidate_count++] =
            (struct ph_jmap_candidate){.id = message->id,
                                       .thread = places[i].thread,
                                       .folders = &folders[i],
                                       .folder_count = 1,
                                       .flags = message->flags,
                                       .keywords = message->keywords,
                                       .size = message->size,
                                       .date_ms = message->internal_date_ms};
    }
    free(places);
}

/* ---- Judging ---- */

static void keep(struct querying *querying, const struct ph_jmap_candidate *candidate)
{
    querying->results[querying->count++] = (struct result){.candidate = candidate};
}

static int check_time(const struct querying *querying)
{
    return ph_jmap_is_late(querying->call->request)
               ? ph_jmap_refuse(querying->call, "unsupportedFilter",
                                "the request took too long: request less data")
               : PH_OK;
}

/* Reads messages BATCH at a time and calls USE for each that is still there. */
static int read_each(struct querying *querying, const struct ph_jmap_candidate *const *list, size_t count,
                     int (*use)(struct querying *querying, size_t index,
                                const struct ph_jmap_candidate *candidate, struct ph_jmap_message *message))
{
    struct ph_jmap_call *call = querying->call;
    int result = PH_OK;
    for (size_t at = 0; result == PH_OK && at < count; at += BATCH) {
        size_t size = count - at < BATCH ? count - at : BATCH;
        struct ph_uuid ids[BATCH];
        struct ph_email *emails;
        struct ph_jmap_call batch = {
            .request = call->request, .arguments = call->arguments, .err = call->err};
        ph_arena_init(&batch.arena, 64U << 10);
        for (size_t i = 0; i < size; i++) {
            ids[i] = list[at + i]->id;
        }
        result = ph_jmap_read_emails(&batch, ids, size, &emails);
        for (size_t i = 0; result == PH_OK && i < size; i++) {
            if (emails[i].mailbox_count > 0) {
                struct ph_jmap_message message;
                ph_jmap_message_init(&message, &batch, &emails[i], NULL);
                result = use(querying, at + i, list[at + i], &message);
                ph_jmap_message_fini(&message);
            }
            result = result == PH_OK ? check_time(querying) : result;
        }
        ph_arena_fini(&batch.arena);
    }
    return result;
}

static enum ph_jmap_match judge(struct querying *querying, const struct ph_jmap_candidate *candidate,
                                struct ph_jmap_message *message, int *out_result)
{
    struct ph_jmap_judging judging = {.call = querying->call,
                                      .mail = querying->mail,
                                      .candidate = candidate,
                                      .thread_keywords = &querying->thread_keywords,
                                      .absent = querying->absent,
                                      .message = message};
    enum ph_jmap_match match = ph_jmap_filter_judge(querying->filter, ph_jmap_email_judge, &judging);
    *out_result = judging.result;
    return match;
}

static int judge_message(struct querying *querying, size_t index, const struct ph_jmap_candidate *candidate,
                         struct ph_jmap_message *message)
{
    int result;
    (void)index;
    if (judge(querying, candidate, message, &result) == PH_JMAP_YES && result == PH_OK) {
        keep(querying, candidate);
    }
    return result == PH_ENOTFOUND ? PH_OK : result; /* it went meanwhile */
}

static int judge_all(struct querying *querying)
{
    struct ph_arena *arena = &querying->call->arena;
    const struct ph_jmap_candidate **open =
        ph_arena_alloc(arena, (querying->candidate_count + 1) * sizeof *open);
    size_t open_count = 0;
    size_t first;
    size_t end;
    find_folders(querying, &first, &end);
    int result =
        ph_jmap_find_absent(querying->call, querying->mail, first, end, querying->filter, &querying->absent);
    querying->results = ph_arena_alloc(arena, (querying->candidate_count + 1) * sizeof *querying->results);
    for (size_t i = 0; result == PH_OK && i < querying->candidate_count; i++) {
        int ignored;
        enum ph_jmap_match match = judge(querying, &querying->candidates[i], NULL, &ignored);
        if (match == PH_JMAP_YES) {
            keep(querying, &querying->candidates[i]);
        } else if (match == PH_JMAP_MAYBE) {
            open[open_count++] = &querying->candidates[i];
        }
        result = check_time(querying);
    }
    return result == PH_OK ? read_each(querying, open, open_count, judge_message) : result;
}

/* ---- Order ---- */

static int take_sort(struct querying *querying, const json_t *comparator, struct sort *out_sort)
{
    struct ph_jmap_call *call = querying->call;
    const char *property = json_string_value(json_object_get(comparator, "property"));
    const size_t count = sizeof sorts_known / sizeof sorts_known[0];
    size_t i = 0;
    while (i < count && property != NULL && strcmp(sorts_known[i].property, property) != 0) {
        i++;
    }
    if (property == NULL || i == count) {
        return ph_jmap_refuse(call, "unsupportedSort", "sort: unsupported property %.60s",
                              property == NULL ? "(none given)" : property);
    }
    *out_sort = (struct sort){.by = sorts_known[i].by,
                              .is_descending = json_is_false(json_object_get(comparator, "isAscending")),
                              .keyword = json_string_value(json_object_get(comparator, "keyword"))};
    if (out_sort->by >= BY_KEYWORD && out_sort->keyword == NULL) {
        return ph_jmap_refuse(call, "invalidArguments", "sort: %s needs a keyword", property);
    }
    if (out_sort->by > BY_KEYWORD) {
        unsigned number = ph_jmap_add_thread_keyword(&querying->thread_keywords, out_sort->keyword);
        if (number == PH_JMAP_THREAD_KEYWORDS_MAX) {
            return ph_jmap_refuse(call, "unsupportedSort", "sort: too many thread keyword comparators");
        }
        out_sort->thread_bit = UINT32_C(1) << number;
    }
    return PH_OK;
}

static int take_sorts(struct querying *querying)
{
    struct ph_jmap_call *call = querying->call;
    json_t *given;
    int result = ph_jmap_array(call, "sort", &given);
    size_t index;
    json_t *comparator;
    if (result == PH_OK && json_array_size(given) > SORTS_MAX) {
        result = ph_jmap_refuse(call, "unsupportedSort", "sort: too many comparators");
    }
    json_array_foreach(given, index, comparator)
    {
        if (result != PH_OK) {
            break;
        }
        result = take_sort(querying, comparator, &querying->sorts[querying->sort_count++]);
    }
    if (result == PH_OK && querying->sort_count == 0) {
        querying->sorts[querying->sort_count++] = (struct sort){.by = BY_RECEIVED, .is_descending = true};
    }
    return result;
}

static struct ph_bytes folded(struct ph_arena *arena, struct ph_bytes text)
{
    struct ph_buf out = PH_BUF(TEXT_MAX);
    ph_fold(text, &out);
    struct ph_bytes kept = ph_arena_bytes(arena, ph_bytes_first(ph_buf_view(&out), KEY_MAX));
    ph_buf_fini(&out);
    return kept;
}

/* The name, else the address, of the first. */
static struct ph_bytes address_key(struct ph_arena *arena, struct ph_bytes value)
{
    struct ph_mime_address_reader reader = ph_mime_addresses(value);
    struct ph_mime_address address;
    struct ph_arena parsing;
    struct ph_buf text = PH_BUF(TEXT_MAX);
    ph_arena_init(&parsing, 0);
    while (ph_mime_address_next(&reader, &parsing, &address)) {
        if (address.kind == PH_MIME_ADDRESS_MAILBOX) {
            ph_encoded_words_decode(address.name, &text);
            if (text.len == 0) {
                ph_buf_bytes(&text, address.mailbox);
                ph_buf_byte(&text, '@');
                ph_buf_bytes(&text, address.host);
            }
            break;
        }
    }
    struct ph_bytes key = folded(arena, ph_buf_view(&text));
    ph_buf_fini(&text);
    ph_arena_fini(&parsing);
    return key;
}

static struct ph_bytes subject_key(struct ph_arena *arena, struct ph_bytes value)
{
    struct ph_buf text = PH_BUF(TEXT_MAX);
    (void)ph_base_subject(value, &text);
    struct ph_bytes key = folded(arena, ph_buf_view(&text));
    ph_buf_fini(&text);
    return key;
}

/* What has to be read from the message. */
static int find_keys(struct querying *querying, size_t index, const struct ph_jmap_candidate *candidate,
                     struct ph_jmap_message *message)
{
    struct ph_arena *arena = &querying->call->arena;
    int result = PH_OK;
    (void)candidate;
    for (size_t i = 0; result == PH_OK && i < querying->sort_count; i++) {
        struct key *key = &querying->results[index].keys[i];
        enum by by = querying->sorts[i].by;
        const char *name = by == BY_FROM      ? "From"
                           : by == BY_TO      ? "To"
                           : by == BY_SUBJECT ? "Subject"
                                              : "Date";
        struct ph_bytes fields;
        struct ph_bytes value;
        if (by != BY_FROM && by != BY_TO && by != BY_SUBJECT && by != BY_SENT) {
            continue;
        }
        result = ph_jmap_message_text_fields(message, ph_bytes_str(name), &fields);
        if (result != PH_OK || !ph_header_find(fields, ph_bytes_str(name), &value)) {
            continue;
        }
        if (by == BY_SENT) {
            (void)ph_mail_date_parse(value, &key->number);
        } else {
            key->text = by == BY_SUBJECT ? subject_key(arena, value) : address_key(arena, value);
        }
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

static int compare(const void *a, const void *b, void *ctx)
{
    const struct querying *querying = ctx;
    const struct result *left = a;
    const struct result *right = b;
    for (size_t i = 0; i < querying->sort_count; i++) {
        const struct key *one = &left->keys[i];
        const struct key *other = &right->keys[i];
        size_t len = one->text.len < other->text.len ? one->text.len : other->text.len;
        int result = one->number < other->number ? -1 : one->number > other->number;
        result = result != 0 || len == 0 ? result : memcmp(one->text.ptr, other->text.ptr, len);
        result = result != 0                       ? result
                 : one->text.len < other->text.len ? -1
                                                   : one->text.len > other->text.len;
        if (result != 0) {
            return querying->sorts[i].is_descending ? -result : result;
        }
    }
    return ph_uuid_compare(&right->candidate->id, &left->candidate->id);
}

/* What is known of it without its row. */
static int64_t number_of(const struct ph_jmap_candidate *candidate, const struct sort *sort)
{
    switch (sort->by) {
    case BY_RECEIVED: return candidate->date_ms;
    case BY_SIZE: return (int64_t)candidate->size;
    case BY_KEYWORD: return ph_jmap_has_keyword(candidate->flags, candidate->keywords, sort->keyword);
    case BY_ALL_IN_THREAD: return (candidate->all_have & sort->thread_bit) != 0;
    case BY_SOME_IN_THREAD: return (candidate->some_have & sort->thread_bit) != 0;
    case BY_SENT: return INT64_MIN; /* a message without a Date field sorts before every date */
    case BY_FROM:
    case BY_TO:
    case BY_SUBJECT: break;
    }
    return 0;
}

static int sort(struct querying *querying)
{
    struct ph_arena *arena = &querying->call->arena;
    const struct ph_jmap_candidate **list = ph_arena_alloc(arena, (querying->count + 1) * sizeof *list);
    bool needs_messages = false;
    for (size_t i = 0; i < querying->count; i++) {
        struct result *one = &querying->results[i];
        list[i] = one->candidate;
        one->keys = ph_arena_zalloc(arena, querying->sort_count * sizeof *one->keys);
        for (size_t at = 0; at < querying->sort_count; at++) {
            const struct sort *by = &querying->sorts[at];
            needs_messages |= by->by >= BY_FROM && by->by <= BY_SENT;
            one->keys[at].number = number_of(one->candidate, by);
        }
    }
    int result = needs_messages ? read_each(querying, list, querying->count, find_keys) : PH_OK;
    if (result == PH_OK && querying->count > 0) {
        qsort_r(querying->results, querying->count, sizeof *querying->results, compare, querying);
    }
    return result;
}

/* ---- Threads, once each ---- */

/* Reports whether SEEN, an index of the results by thread, has THREAD. */
static bool has_thread(const struct querying *querying, const struct ph_hash_index *seen,
                       const struct ph_uuid *thread)
{
    struct ph_hash_probe probe = ph_hash_index_probe(seen, ph_hash_uuid(thread));
    for (const uint32_t *at; (at = ph_hash_probe_next(&probe)) != NULL;) {
        if (ph_uuid_eq(querying->results[*at].candidate->thread, thread)) {
            return true;
        }
    }
    return false;
}

static void collapse(struct querying *querying)
{
    struct ph_hash_index seen = {0};
    ph_hash_index_reserve(&seen, querying->count);
    size_t kept = 0;
    for (size_t i = 0; i < querying->count; i++) {
        const struct ph_uuid *thread = querying->results[i].candidate->thread;
        if (!has_thread(querying, &seen, thread)) {
            ph_hash_index_add(&seen, ph_hash_uuid(thread), (uint32_t)kept);
            querying->results[kept++] = querying->results[i];
        }
    }
    querying->count = kept;
    ph_hash_index_fini(&seen);
}

/* Changes of one message say nothing of where others stand, but where threads count. */
static int find_state(const struct querying *querying, const char **out_state)
{
    bool is_of_threads = querying->collapses || querying->thread_keywords.count > 0;
    *out_state = NULL;
    return is_of_threads ? PH_OK : ph_jmap_email_state(querying->call, out_state);
}

/* Fills OUT_RESULTS, whose state is the Email state or NULL, and turns that into the query state. */
static void list_results(const struct querying *querying, struct ph_jmap_email_results *out_results)
{
    struct ph_jmap_call *call = querying->call;
    struct ph_uuid *ids = ph_arena_alloc(&call->arena, (querying->count + 1) * sizeof *ids);
    uint8_t *sort_bits = ph_arena_zalloc(&call->arena, querying->count + 1);
    _Static_assert(SORTS_MAX <= 8, "one bit for each comparator");
    for (size_t i = 0; i < querying->count; i++) {
        ids[i] = querying->results[i].candidate->id;
    }
    out_results->sort_bit_count = 0;
    for (size_t at = 0; at < querying->sort_count; at++) {
        if (querying->sorts[at].by != BY_KEYWORD) {
            continue;
        }
        for (size_t i = 0; i < querying->count; i++) {
            sort_bits[i] =
                (uint8_t)((sort_bits[i] * 2) + (querying->results[i].keys[at].number != 0 ? 1 : 0));
        }
        out_results->sort_bit_count++;
    }
    out_results->sort_bits = sort_bits;
    out_results->found.ids = ids;
    out_results->found.count = querying->count;
    if (out_results->found.state != NULL) {
        out_results->found.state = ph_jmap_email_query_state(call, out_results->found.state, out_results);
    }
}

static int run(struct ph_jmap_call *call, struct ph_jmap_email_results *out_results)
{
    struct querying querying = {.call = call};
    json_t *filter;
    int result = ph_jmap_object(call, "filter", &filter);
    if (result == PH_OK) {
        result = ph_jmap_email_filter_check(call, filter, &querying.thread_keywords);
    }
    if (result == PH_OK) {
        result = take_sorts(&querying);
    }
    if (result == PH_OK) {
        result = ph_jmap_bool(call, "collapseThreads", &querying.collapses);
    }
    querying.filter = filter;
    if (result == PH_OK) {
        result = ph_jmap_read_mail(call, &querying.mail);
    }
    if (result == PH_OK) {
        result = find_state(&querying, &out_results->found.state); /* of the mail that was read */
    }
    if (result == PH_OK && (querying.collapses || querying.thread_keywords.count > 0)) {
        result = ph_jmap_read_threads(call, querying.mail);
    }
    if (result == PH_OK) {
        gather(&querying);
        if (querying.thread_keywords.count > 0) {
            ph_jmap_judge_threads(querying.candidates, querying.candidate_count, &querying.thread_keywords,
                                  &call->arena);
        }
        result = judge_all(&querying);
    }
    if (result == PH_OK) {
        result = sort(&querying);
    }
    if (result != PH_OK) {
        return result;
    }
    if (querying.collapses) {
        collapse(&querying);
    }
    list_results(&querying, out_results);
    return PH_OK;
}

int ph_jmap_email_query(struct ph_jmap_call *call)
{
    struct ph_jmap_email_results results;
    int result = run(call, &results);
    return result == PH_OK ? ph_jmap_answer_query(call, &results.found) : result;
}

int ph_jmap_email_query_changes(struct ph_jmap_call *call)
{
    struct ph_jmap_email_results results;
    const char *since;
    int result = ph_jmap_string(call, "sinceQueryState", &since);
    if (result == PH_OK && since == NULL) {
        result = ph_jmap_refuse(call, "invalidArguments", "sinceQueryState is missing");
    }
    if (result == PH_OK) {
        result = run(call, &results);
    }
    if (result == PH_OK && results.found.state == NULL) {
        result = ph_jmap_refuse(call, "cannotCalculateChanges",
                                "cannot calculate the changes: run the query again");
    }
    return result == PH_OK ? ph_jmap_answer_email_query_changes(call, since, &results) : result;
}
