/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a client sends, as far as it needs no store: whatever it is, there is an answer, and it is JSON; arguments that refer to answers stay within
 * the budget; filters that were taken can be judged; and a property of a new message is the field that it says, and no other.
 */
#include <stdlib.h>

#include "jmap/core/budget.h"
#include "jmap/email/compose.h"
#include "jmap/email/filter.h"
#include "jmap/email/header.h"
#include "mime/header.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { CONTENT_MAX = 1 << 20, LINE_MAX = 998 };

static const struct ph_jmap jmap = {.clock = &ph_clock_system, .url = ""};

static void check(bool holds)
{
    if (!holds) {
        abort();
    }
}

/* Only of calls that need no store. */
static void run(struct ph_bytes text)
{
    struct ph_jmap_request request = {.jmap = &jmap, .account = "a"};
    struct ph_http_response response = {0};
    struct ph_spool content;
    struct ph_error err = {0};
    ph_spool_init(&content, "/", CONTENT_MAX, CONTENT_MAX);
    ph_spool_init(&response.content, "/", (size_t)1 << 30, (uint64_t)1 << 30);
    if (ph_spool_write(&content, text, &err) == PH_OK) {
        ph_jmap_run(&request, &content, &response);
        struct ph_bytes answer = ph_spool_view(&response.content);
        json_t *parsed = json_loadb((const char *)answer.ptr, answer.len, 0, NULL);
        check(response.status == 200 || response.status == 400);
        check(json_is_object(parsed));
        json_decref(parsed);
    }
    ph_spool_fini(&content);
    ph_spool_fini(&response.content);
}

static void judge(struct ph_jmap_call *call, const json_t *filter)
{
    const struct ph_jmap_folders folders = {.count = 0};
    const struct ph_jmap_mail mail = {.folders = &folders};
    const struct ph_uuid thread = {{1}};
    struct ph_jmap_thread_keywords keywords;
    struct ph_jmap_candidate candidates[] = {
        {.id = {{1}}, .thread = &thread, .flags = PH_FLAG_SEEN, .keywords = PH_BYTES("a b")},
        {.id = {{2}}, .thread = &thread, .keywords = PH_BYTES("a")},
    };
    if (ph_jmap_email_filter_check(call, filter, &keywords) != PH_OK) {
        check(call->refusal != NULL);
        return;
    }
    ph_jmap_judge_threads(candidates, 2, &keywords, &call->arena);
    struct ph_jmap_judging judging = {
        .call = call, .mail = &mail, .candidate = &candidates[0], .thread_keywords = &keywords};
    (void)ph_jmap_filter_judge(filter, ph_jmap_email_judge, &judging);
}

static void put(const char *property, const json_t *value)
{
    struct ph_jmap_header_property header;
    struct ph_header_field field;
    struct ph_buf out = PH_BUF(CONTENT_MAX * 4);
    if (ph_jmap_put_field(&out, property, value) && ph_jmap_header_parse(property, &header) == PH_OK) {
        struct ph_bytes fields = ph_buf_view(&out);
        struct ph_bytes lines = fields;
        while (lines.len > 0) {
            size_t len = ph_bytes_find(lines, '\n');
            check(len < lines.len && len > 1 && lines.ptr[len - 1] == '\r' && len - 1 <= LINE_MAX);
            check(ph_bytes_find(ph_bytes_first(lines, len - 1), '\r') == len - 1);
            lines = ph_bytes_from(lines, len + 1);
        }
        while (ph_header_next(&fields, &field)) {
            check(ph_bytes_ieq(field.name, header.name));
        }
        check(fields.len == 0);
    }
    ph_buf_fini(&out);
}

static void look_at(const json_t *parsed)
{
    struct ph_error err = {0};
    struct ph_jmap_request request = {.jmap = &jmap, .created_ids = json_object()};
    struct ph_jmap_call call = {.request = &request, .err = &err};
    const char *name;
    json_t *value;
    ph_arena_init(&call.arena, 0);
    json_object_foreach((json_t *)(uintptr_t)parsed, name, value)
    {
        put(name, value);
    }
    judge(&call, parsed);
    ph_arena_fini(&call.arena);
    json_decref(request.created_ids);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ph_bytes text = ph_bytes_of(data, size);
    json_t *parsed =
        ph_jmap_is_parsable(text) ? json_loadb((const char *)data, size, JSON_REJECT_DUPLICATES, NULL) : NULL;
    if (!json_is_object(parsed)) {
        run(text);
        json_decref(parsed);
        return 0;
    }
    look_at(parsed);
    json_object_set_new(parsed, "using", json_pack("[s]", "urn:ietf:params:jmap:core"));
    char *again = json_dumps(parsed, JSON_COMPACT);
    run(ph_bytes_str(again));
    free(again);
    json_decref(parsed);
    return 0;
}
