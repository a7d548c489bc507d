/* SPDX-License-Identifier: Apache-2.0 */
/* RFC 8621 section 5: where the words of a search stand, in <mark>; everything else of the text is escaped. */
#include "base/array.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "jmap/core/budget.h"
#include "jmap/email/filter.h"
#include "jmap/email/text_match.h"
#include "jmap/methods.h"
#include "mailbox/fts/message_text.h"

enum {
    DEPTH_MAX = 16,
    BEFORE_BYTES = 60,   /* shown before the first match */
    PREVIEW_BYTES = 255, /* RFC 8621 section 5 */
    OVERLAP_BYTES = 1024,
    READ_BYTES_MAX = 4 * 1024 * 1024,
};

struct words {
    struct ph_arena *arena;
    struct ph_bytes list[PH_JMAP_WORDS_MAX];
    size_t count;
};

static void add_words(struct words *words, const char *text)
{
    struct ph_bytes list[PH_JMAP_WORDS_MAX];
    const size_t count = text == NULL ? 0 : ph_jmap_words(text, words->arena, list);
    for (size_t i = 0; i < count && words->count < PH_JMAP_WORDS_MAX; i++) {
        words->list[words->count++] = list[i];
    }
}

/* Of conditions on texts, wherever they stand in the filter. */
static void collect(const json_t *filter, struct words *subject, struct words *body, unsigned depth)
{
    const char *name;
    json_t *value;
    size_t index;
    json_array_foreach(json_object_get(filter, "conditions"), index, value)
    {
        if (depth > 0) {
            collect(value, subject, body, depth - 1);
        }
    }
    json_object_foreach((json_t *)(uintptr_t)filter, name, value)
    {
        bool is_text = strcmp(name, "text") == 0;
        if (is_text || strcmp(name, "subject") == 0) {
            add_words(subject, json_string_value(value));
        }
        if (is_text || strcmp(name, "body") == 0) {
            add_words(body, json_string_value(value));
        }
    }
}

static const uint8_t *find(struct ph_bytes form, size_t from, struct ph_bytes word)
{
    return from < form.len ? memmem(form.ptr + from, form.len - from, word.ptr, word.len) : NULL;
}

static bool has_word(struct ph_bytes text, const struct words *words)
{
    struct ph_buf form = PH_BUF(SIZE_MAX);
    bool has = false;
    ph_search_form(text, &form);
    for (size_t i = 0; i < words->count && !has; i++) {
        has = find(ph_buf_view(&form), 0, words->list[i]) != NULL;
    }
    ph_buf_fini(&form);
    return has;
}

static size_t character_len(struct ph_bytes text)
{
    struct ph_bytes rest = text;
    uint32_t code = 0;
    (void)ph_utf8_next(&rest, &code);
    return text.len - rest.len;
}

/* Sets IS_MARKED for each byte of TEXT that belongs to a match. */
static void find_marks(struct ph_bytes text, const struct words *words, bool *is_marked)
{
    struct span {
        size_t from, to;
    };
    PH_ARRAY(struct span)
    sources = {0}; /* for each byte of the form: its character, with the accents after it */
    struct ph_search_former former = {0};
    struct ph_buf form = PH_BUF(SIZE_MAX);
    for (size_t at = 0, len = 0; at < text.len; at += len) {
        len = character_len(ph_bytes_from(text, at));
        ph_search_form_feed(&former, ph_bytes_of(text.ptr + at, len), false, &form);
        if (sources.count == form.len && form.len > 0 && len > 1 && !former.has_space) {
            sources.items[form.len - 1].to = at + len;
        }
        while (sources.count < form.len) {
            ph_array_push(&sources, (struct span){at, form.ptr[sources.count] == ' ' ? at : at + len});
        }
    }
    for (size_t i = 0; i < words->count && sources.count > 0; i++) {
        size_t end = 0;
        for (const uint8_t *match; (match = find(ph_buf_view(&form), end, words->list[i])) != NULL;) {
            const size_t from = sources.items[match - form.ptr].from;
            end = (size_t)(match - form.ptr) + words->list[i].len;
            memset(is_marked + from, true, sources.items[end - 1].to - from);
        }
    }
    ph_array_fini(&sources);
    ph_buf_fini(&form);
}

/* Returns where a preview begins: at a word shortly before the first mark. */
static size_t preview_start(struct ph_bytes text, const bool *is_marked)
{
    size_t first = 0;
    while (first < text.len && !is_marked[first]) {
        first++;
    }
    size_t start = first > BEFORE_BYTES ? first - BEFORE_BYTES : 0;
    size_t word = start;
    while (word > 0 && word < first && text.ptr[word - 1] > ' ') {
        word++;
    }
    start = word < first ? word : start;
    while (start < first && (text.ptr[start] <= ' ' || (text.ptr[start] & 0xC0) == 0x80)) {
        start++;
    }
    return start;
}

static struct ph_bytes escaped(struct ph_bytes character)
{
    switch (character.ptr[0]) {
    case '&': return PH_BYTES("&amp;");
    case '<': return PH_BYTES("&lt;");
    case '>': return PH_BYTES("&gt;");
    default: return character.ptr[0] < ' ' ? PH_BYTES(" ") : character;
    }
}

/* Returns TEXT with its matches marked, or null if it has none. */
static json_t *marked(struct ph_bytes text, const struct words *words, bool is_preview)
{
    const struct ph_bytes closing = PH_BYTES("</mark>");
    if (!has_word(text, words)) {
        return json_null();
    }
    bool *is_marked = ph_zalloc(text.len + 1);
    struct ph_buf out = PH_BUF(SIZE_MAX);
    bool is_open = false;
    find_marks(text, words, is_marked);
    for (size_t at = is_preview ? preview_start(text, is_marked) : 0, len = 0; at < text.len; at += len) {
        const size_t before = out.len;
        len = character_len(ph_bytes_from(text, at));
        if (is_preview && text.ptr[at] <= ' ' && (at + 1 == text.len || text.ptr[at + 1] <= ' ')) {
            continue;
        }
        if (is_marked[at] != is_open) {
            ph_buf_bytes(&out, is_open ? closing : PH_BYTES("<mark>"));
        }
        ph_buf_bytes(&out, escaped(ph_bytes_of(text.ptr + at, len)));
        if (is_preview && out.len + (is_marked[at] ? closing.len : 0) > PREVIEW_BYTES) {
            out.len = before;
            break;
        }
        is_open = is_marked[at];
    }
    ph_buf_append(&out, closing.ptr, is_open ? closing.len : 0);
    json_t *value = ph_jmap_text(ph_buf_view(&out));
    ph_buf_fini(&out);
    free(is_marked);
    return value;
}

/* Sets *OUT_PREVIEW from the first visible text that has a match. */
static int find_preview(struct ph_jmap_message *message, const struct words *words, json_t **out_preview)
{
    const struct ph_part *root = NULL;
    struct ph_message_reader *reader = NULL;
    int result = ph_jmap_message_tree(message, &root);
    result = result == PH_OK ? ph_jmap_message_reader(message, &reader) : result;
    if (result != PH_OK) {
        return result;
    }
    struct ph_message_text text;
    struct ph_message_piece piece = {0};
    struct ph_buf window = PH_BUF(SIZE_MAX);
    ph_message_text_init(&text, message->call->request->jmap->mailboxes);
    ph_message_text_begin(&text, reader, root);
    for (uint64_t read = 0; read < READ_BYTES_MAX && json_is_null(*out_preview) &&
                            (result = ph_message_text_next(&text, &piece, message->call->err)) == 1;
         read += piece.read) {
        ph_buf_bytes(&window, piece.visible);
        *out_preview = marked(ph_buf_view(&window), words, true);
        const size_t kept = piece.is_last ? 0 : OVERLAP_BYTES;
        if (window.len > kept) {
            memmove(window.ptr, window.ptr + window.len - kept, kept);
            window.len = kept;
        }
    }
    ph_buf_fini(&window);
    ph_message_text_fini(&text);
    return result < 0 ? result : PH_OK;
}

static int snippet_of(struct ph_jmap_call *call, struct ph_email *email, const struct words *subject,
                      const struct words *body, json_t **out_snippet)
{
    struct ph_jmap_message message;
    json_t *names = json_pack("[s]", "subject");
    json_t *object = NULL;
    json_t *preview = json_null();
    char id[PH_UUID_TEXT_LEN + 1];
    ph_jmap_uuid(&email->id, id);
    ph_jmap_message_init(&message, call, email, NULL);
    int result = ph_jmap_email_object(&message, "", names, &(struct ph_jmap_body_request){0}, &object);
    if (result == PH_OK && body->count > 0) {
        result = find_preview(&message, body, &preview);
    }
    ph_jmap_message_fini(&message);
    *out_snippet =
        json_pack("{s:s, s:o, s:o}", "emailId", id, "subject",
                  marked(ph_bytes_str(json_string_value(json_object_get(object, "subject"))), subject, false),
                  "preview", preview);
    json_decref(object);
    json_decref(names);
    return result;
}

int ph_jmap_snippet_get(struct ph_jmap_call *call)
{
    json_t *filter;
    json_t *ids;
    struct words subject = {.arena = &call->arena};
    struct words body = {.arena = &call->arena};
    struct ph_email *emails = NULL;
    struct ph_jmap_thread_keywords ignored;
    int result = ph_jmap_object(call, "filter", &filter);
    if (result == PH_OK) {
        result = ph_jmap_email_filter_check(call, filter, &ignored);
    }
    if (result == PH_OK) {
        result = ph_jmap_array(call, "emailIds", &ids);
    }
    if (result == PH_OK && json_array_size(ids) > PH_JMAP_GET_MAX) {
        result = ph_jmap_refuse(call, "requestTooLarge", "more than %d messages", PH_JMAP_GET_MAX);
    }
    if (result != PH_OK) {
        return result;
    }
    json_t *list = json_array();
    json_t *missing = json_array();
    struct ph_uuid *wanted = ph_arena_alloc(&call->arena, (json_array_size(ids) + 1) * sizeof *wanted);
    size_t count = 0;
    size_t index;
    json_t *id;
    collect(filter, &subject, &body, DEPTH_MAX);
    json_array_foreach(ids, index, id)
    {
        if (json_is_string(id) && ph_jmap_uuid_parse(json_string_value(id), &wanted[count])) {
            count++;
        } else {
            json_array_append(missing, id);
        }
    }
    result = ph_jmap_read_emails(call, wanted, count, &emails);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        json_t *snippet = NULL;
        if (ph_jmap_must_stop_reading(call->request)) {
            result = ph_jmap_refuse(call, "requestTooLarge",
                                    "the request took too long: request less data per call");
        } else if (emails[i].mailbox_count == 0) {
            char text[PH_UUID_TEXT_LEN + 1];
            ph_jmap_uuid(&emails[i].id, text);
            json_array_append_new(missing, json_string(text));
        } else {
            size_t before = call->expected_bytes;
            result = snippet_of(call, &emails[i], &subject, &body, &snippet);
            call->expected_bytes = before; /* the texts are gone again */
            result = result == PH_OK ? ph_jmap_expect(call, snippet) : result;
            json_array_append_new(list, snippet);
        }
    }
    json_object_set_new(call->answer, "list", list);
    json_object_set_new(call->answer, "notFound",
                        json_array_size(missing) > 0 ? json_incref(missing) : json_null());
    json_decref(missing);
    return result;
}
