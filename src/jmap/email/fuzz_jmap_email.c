/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Email/parse (RFC 8621 section 4.9) of whatever somebody uploaded: all that can be asked of a message has an answer that can be written as JSON, and
 * the same once more.
 */
#include <stdlib.h>

#include "jmap/email/body.h"
#include "jmap/email/email.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { CONTENT_MAX = 1 << 20 };

static const struct ph_jmap jmap = {.clock = &ph_clock_system, .url = "", .spool_directory = "/"};
static const char *const everything[] = {
    "id",
    "blobId",
    "threadId",
    "mailboxIds",
    "keywords",
    "size",
    "receivedAt",
    "messageId",
    "inReplyTo",
    "references",
    "sender",
    "from",
    "to",
    "cc",
    "bcc",
    "replyTo",
    "subject",
    "sentAt",
    "hasAttachment",
    "preview",
    "bodyValues",
    "textBody",
    "htmlBody",
    "attachments",
    "headers",
    "bodyStructure",
    "header:From",
    "header:List-Post:asURLs",
    "header:To:asGroupedAddresses:all",
    "header:Resent-Date:asDate",
    "header:X-Note:asText:all",
    "header:Message-ID:asMessageIds",
};

static void check(bool holds)
{
    if (!holds) {
        abort();
    }
}

static char *tell(struct ph_jmap_call *call, struct ph_spool *content, const json_t *names)
{
    const struct ph_jmap_body_request request = {
        .wants_text_values = true, .wants_html_values = true, .wants_all_values = true, .value_max = 1000};
    struct ph_jmap_message message;
    json_t *object = NULL;
    char *text = NULL;
    ph_jmap_message_init(&message, call, NULL, content);
    if (ph_jmap_email_object(&message, "m", names, &request, &object) == PH_OK) {
        check(json_object_size(object) == json_array_size(names));
        text = json_dumps(object, JSON_COMPACT | JSON_SORT_KEYS);
        check(text != NULL);
    }
    json_decref(object);
    ph_jmap_message_fini(&message);
    return text;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ph_error err = {0};
    struct ph_jmap_request request = {.jmap = &jmap};
    struct ph_jmap_call call = {.request = &request, .err = &err};
    struct ph_spool content;
    json_t *names = json_array();
    for (size_t i = 0; i < sizeof everything / sizeof everything[0]; i++) {
        json_array_append_new(names, json_string(everything[i]));
    }
    ph_arena_init(&call.arena, 0);
    ph_spool_init(&content, "/", CONTENT_MAX, CONTENT_MAX);
    if (size > 0 && ph_spool_write(&content, ph_bytes_of(data, size), &err) == PH_OK) {
        char *first = tell(&call, &content, names);
        char *second = tell(&call, &content, names);
        check((first == NULL) == (second == NULL) && (first == NULL || strcmp(first, second) == 0));
        free(first);
        free(second);
    }
    ph_spool_fini(&content);
    ph_arena_fini(&call.arena);
    json_decref(names);
    return 0;
}
