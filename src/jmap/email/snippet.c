/* SPDX-License-Identifier: Apache-2.0 */
/* RFC 8621 section 5: where the words of a search stand, in <mark>; everything else of the text is escaped. */
#include "jmap/core/budget.h"
#include "jmap/email/filter.h"
#include "jmap/methods.h"

enum { WORDS_MAX = 32, DEPTH_MAX = 16, AROUND = 60, TEXT_MAX = 1024 * 1024 };

struct words {
    struct ph_bytes list[WORDS_MAX];
    size_t count;
};

/* Those of TEXT, without their quotes. */
static void add_words(struct words *words, const char *text)
{
    struct ph_bytes rest = ph_bytes_str(text);
    for (struct ph_bytes word; (word = ph_bytes_next_word(&rest)).len > 0;) {
        while (word.len > 0 && (word.ptr[0] == '"' || word.ptr[0] == '\'')) {
            word = ph_bytes_from(word, 1);
        }
        while (word.len > 0 && (word.ptr[word.len - 1] == '"' || word.ptr[word.len - 1] == '\'')) {
            word.len--;
        }
        if (word.len > 0 && words->count < WORDS_MAX) {
            words->list[words->count++] = word;
        }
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

static void put_escaped(struct ph_buf *out, struct ph_bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        switch (text.ptr[i]) {
        case '&': ph_buf_str(out, "&amp;"); break;
        case '<': ph_buf_str(out, "&lt;"); break;
        case '>': ph_buf_str(out, "&gt;"); break;
        default: ph_buf_byte(out, text.ptr[i]); break;
        }
    }
}

/* How long the word is that stands at TEXT's beginning; 0: none. */
static size_t word_at(struct ph_bytes text, const struct words *words)
{
    for (size_t i = 0; i < words->count; i++) {
        if (ph_bytes_istarts(text, words->list[i])) {
            return words->list[i].len;
        }
    }
    return 0;
}

/* NULL where no word is there. LIMIT: octets around the first one; 0: all of the text. */
static json_t *marked(struct ph_bytes text, const struct words *words, size_t limit)
{
    size_t first = 0;
    while (first < text.len && word_at(ph_bytes_from(text, first), words) == 0) {
        first++;
    }
    if (first == text.len) {
        return json_null();
    }
    if (limit > 0) {
        size_t from = first > limit ? first - limit : 0;
        while (from > 0 && (text.ptr[from] & 0xC0) == 0x80) {
            from--;
        }
        size_t end = from + 3 * limit < text.len ? from + 3 * limit : text.len;
        while (end < text.len && (text.ptr[end] & 0xC0) == 0x80) {
            end--;
        }
        text = ph_bytes_of(text.ptr + from, end - from);
    }
    struct ph_buf out = PH_BUF(TEXT_MAX);
    for (size_t at = 0; at < text.len;) {
        size_t len = word_at(ph_bytes_from(text, at), words);
        if (len > 0) {
            ph_buf_str(&out, "<mark>");
            put_escaped(&out, ph_bytes_of(text.ptr + at, len));
            ph_buf_str(&out, "</mark>");
        }
        put_escaped(&out, ph_bytes_of(text.ptr + at, len > 0 ? 0 : 1));
        at += len > 0 ? len : 1;
    }
    json_t *value = ph_jmap_text(ph_buf_view(&out));
    ph_buf_fini(&out);
    return value;
}

static int snippet_of(struct ph_jmap_call *call, struct ph_email *email, const struct words *subject,
                      const struct words *body, json_t **out_snippet)
{
    struct ph_jmap_message message;
    const struct ph_jmap_body_request request = {.wants_text_values = true, .value_max = 64 * 1024};
    json_t *names = json_pack("[s, s]", "subject", "bodyValues");
    json_t *object = NULL;
    char id[PH_UUID_TEXT_LEN + 1];
    ph_jmap_uuid(&email->id, id);
    ph_jmap_message_init(&message, call, email, NULL);
    int result = ph_jmap_email_object(&message, "", names, &request, &object);
    ph_jmap_message_fini(&message);
    json_t *preview = json_null();
    const char *part;
    json_t *value;
    json_object_foreach(json_object_get(object, "bodyValues"), part, value)
    {
        if (json_is_null(preview)) {
            preview = marked(ph_bytes_str(json_string_value(json_object_get(value, "value"))), body, AROUND);
        }
    }
    *out_snippet =
        json_pack("{s:s, s:o, s:o}", "emailId", id, "subject",
                  marked(ph_bytes_str(json_string_value(json_object_get(object, "subject"))), subject, 0),
                  "preview", preview);
    json_decref(object);
    json_decref(names);
    return result;
}

int ph_jmap_snippet_get(struct ph_jmap_call *call)
{
    json_t *filter;
    json_t *ids;
    struct words subject = {0};
    struct words body = {0};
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
