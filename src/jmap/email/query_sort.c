/* SPDX-License-Identifier: Apache-2.0 */
/* The comparators of Email/query (RFC 8621 section 4.4.2), and collapseThreads. */
#include <stdlib.h>

#include "base/hash_index.h"
#include "base/local.h"
#include "jmap/email/header.h"
#include "jmap/email/query-private.h"
#include "mime/address.h"
#include "mime/base_subject.h"
#include "mime/encoded_word.h"
#include "mime/fold.h"
#include "mime/mail_date.h"

enum { TEXT_MAX = 64 * 1024, KEY_MAX = 256 /* longer keys compare equal beyond this */ };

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

int ph_jmap_query_take_sorts(struct querying *querying)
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
    PH_LOCAL_BUF(out, TEXT_MAX);
    ph_fold(text, &out);
    return ph_arena_bytes(arena, ph_bytes_first(ph_buf_view(&out), KEY_MAX));
}

/* The name, else the address, of the first. */
static struct ph_bytes address_key(struct ph_arena *arena, struct ph_bytes value)
{
    struct ph_mime_address_reader reader = ph_mime_addresses(value);
    struct ph_mime_address address;
    PH_LOCAL_ARENA(parsing);
    PH_LOCAL_BUF(text, TEXT_MAX);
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
    return folded(arena, ph_buf_view(&text));
}

static struct ph_bytes subject_key(struct ph_arena *arena, struct ph_bytes value)
{
    PH_LOCAL_BUF(text, TEXT_MAX);
    (void)ph_base_subject(value, &text);
    return folded(arena, ph_buf_view(&text));
}

/* What has to be read from the message. */
static int find_keys(struct querying *querying, size_t index, const struct ph_jmap_candidate *candidate,
                     struct ph_jmap_message *message)
{
    struct ph_arena *arena = &querying->call->arena;
    int result = PH_OK;
    (void)candidate;
    querying->results[index].was_read = true;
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
    /* Newest id first, except that a sort by ascending date has the order of the email index. */
    const int by_id = ph_uuid_compare(&left->candidate->id, &right->candidate->id);
    return querying->sorts[0].by == BY_RECEIVED && !querying->sorts[0].is_descending ? by_id : -by_id;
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

/* A message that has left its mailbox since the listing has no keys, and so no place. */
static void drop_unread(struct querying *querying)
{
    size_t kept = 0;
    for (size_t i = 0; i < querying->count; i++) {
        if (querying->results[i].was_read) {
            querying->results[kept++] = querying->results[i];
        }
    }
    querying->count = kept;
}

static int sort(struct querying *querying)
{
    struct ph_arena *arena = &querying->call->arena;
    const struct ph_jmap_candidate **list =
        ph_arena_alloc(arena, (querying->count + 1) * sizeof(struct ph_jmap_candidate *));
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
    int result = needs_messages ? ph_jmap_query_read_each(querying, list, querying->count, find_keys) : PH_OK;
    if (needs_messages) {
        drop_unread(querying);
    }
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
    querying->uncollapsed =
        ph_arena_copy(&querying->call->arena, querying->results, querying->count * sizeof *querying->results);
    querying->uncollapsed_count = querying->count;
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

int ph_jmap_query_sort(struct querying *querying)
{
    PH_TRY(sort(querying));
    if (querying->collapses) {
        collapse(querying);
    }
    return PH_OK;
}
