/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/blob/blobs.h"
#include "jmap/core/budget.h"
#include "jmap/email/email.h"
#include "jmap/methods.h"
#include "mime/opening.h"

#define HEADER_PROPERTIES "messageId inReplyTo references sender from to cc bcc replyTo subject sentAt "
#define BODY_PROPERTIES "hasAttachment preview bodyValues textBody htmlBody attachments"

static int refuse_late(struct ph_jmap_call *call)
{
    return ph_jmap_refuse(call, "requestTooLarge", "the request took too long: request less data per call");
}

struct getting {
    struct ph_jmap_call *call;
    json_t *names;
    struct ph_jmap_body_request request;
    json_t *list;
    json_t *missing;
};

static int add(struct getting *getting, struct ph_email *email, struct ph_emails_ahead *ahead)
{
    struct ph_jmap_message message;
    char blob[PH_JMAP_BLOB_ID_BYTES];
    char id[PH_UUID_TEXT_LEN + 1];
    json_t *object = NULL;
    struct ph_error *err = getting->call->err;
    ph_jmap_uuid(&email->id, id);
    ph_jmap_message_blob_id(&email->id, blob);
    ph_jmap_message_init(&message, getting->call, email, NULL);
    message.ahead = ahead;
    int result = email->mailbox_count == 0
                     ? PH_ENOTFOUND
                     : ph_jmap_email_object(&message, blob, getting->names, &getting->request, &object);
    if (result == PH_OK && json_object_size(json_object_get(object, "bodyValues")) > 0) {
        ph_email_tell_read(getting->call->request->jmap->mailboxes, &getting->call->request->access, email);
    }
    ph_jmap_message_fini(&message);
    if (result == PH_ENOTFOUND) { /* perhaps since its row was read */
        *err = (struct ph_error){0};
        json_array_append_new(getting->missing, json_string(id));
        return PH_OK;
    }
    if (result == PH_OK) {
        json_object_set_new(object, "id", json_string(id));
        json_array_append_new(getting->list, object);
    }
    return result;
}

static int add_all(struct getting *getting, const json_t *ids, const char *state)
{
    struct ph_jmap_call *call = getting->call;
    struct ph_uuid *wanted = ph_arena_alloc(&call->arena, (json_array_size(ids) + 1) * sizeof *wanted);
    struct ph_email *emails = NULL;
    size_t count = 0;
    size_t index;
    json_t *id;
    json_array_foreach(ids, index, id)
    {
        if (ph_jmap_uuid_parse(json_string_value(id), &wanted[count])) {
            count++;
        } else {
            json_array_append(getting->missing, id);
        }
    }
    int result = ph_jmap_read_emails_at(call, state, wanted, count, &emails);
    if (result != PH_OK || count == 0) {
        return result;
    }
    struct ph_emails_ahead *ahead = ph_emails_ahead_new(call->request->jmap->mailboxes, emails, count);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        result =
            ph_jmap_must_stop_reading(call->request) ? refuse_late(call) : add(getting, &emails[i], ahead);
    }
    ph_emails_ahead_free(&ahead);
    return result;
}

int ph_jmap_email_get(struct ph_jmap_call *call)
{
    struct getting getting = {.call = call, .list = json_array(), .missing = json_array()};
    json_t *ids = NULL;
    const char *state = NULL;
    int result = ph_jmap_email_properties(
        call, "id blobId threadId mailboxIds keywords size receivedAt " HEADER_PROPERTIES BODY_PROPERTIES,
        &getting.names);
    if (result == PH_OK) {
        result = ph_jmap_take_body_request(call, &getting.request);
    }
    if (result == PH_OK) {
        result = ph_jmap_ids(call, &ids);
    }
    if (result == PH_OK && ids == NULL) {
        result = ph_jmap_refuse(call, "requestTooLarge", "ids must not be null: list the ids to fetch");
    }
    /* The state first: what changes meanwhile is told again. */
    if (result == PH_OK) {
        result = ph_jmap_email_state(call, &state);
    }
    if (result == PH_OK) {
        result = add_all(&getting, ids, state);
    }
    json_object_set_new(call->answer, "state", json_string(state == NULL ? "" : state));
    json_object_set_new(call->answer, "list", getting.list);
    json_object_set_new(call->answer, "notFound", getting.missing);
    json_decref(getting.names);
    json_decref(ids);
    return result;
}

/* ---- Email/parse ---- */

static bool is_field_line(struct ph_bytes line)
{
    size_t colon = ph_bytes_find(line, ':');
    struct ph_bytes name = ph_bytes_trim(ph_bytes_first(line, colon));
    for (size_t i = 0; i < name.len; i++) {
        char c = ph_ascii_lower((char)name.ptr[i]);
        if ((c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-' && c != '_' && c != '.') {
            return false;
        }
    }
    return colon < line.len && name.len > 0 && !ph_bytes_starts(ph_bytes_from(line, colon), PH_BYTES("://"));
}

static bool is_common_field_line(struct ph_bytes line)
{
    static const char *const names[] = {"From:", "To:", "Date:", "Subject:", "Message-ID:", "Received:"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (ph_bytes_istarts(line, ph_bytes_str(names[i]))) {
            return true;
        }
    }
    return false;
}

/* Reports whether START, the first bytes of a blob, looks like a message: it begins with a header field, or has a
 * common one before the first empty line, as after an mbox From line. */
static bool looks_like_mail(struct ph_bytes start)
{
    if (ph_bytes_starts(start, PH_BYTES("\xEF\xBB\xBF"))) {
        start = ph_bytes_from(start, 3);
    }
    for (bool is_first = true; start.len > 0; is_first = false) {
        struct ph_bytes line = ph_bytes_first(start, ph_bytes_find(start, '\n'));
        if ((is_first && is_field_line(line)) || is_common_field_line(line)) {
            return true;
        }
        if (line.len == 0 || ph_bytes_eq(line, PH_BYTES("\r")) || ph_bytes_find(line, '\0') < line.len) {
            return false;
        }
        start = ph_bytes_from(start, line.len + 1);
    }
    return false;
}

static int parse_one(struct getting *getting, const char *id, json_t *parsed, json_t *not_parsable)
{
    struct ph_jmap_call *call = getting->call;
    struct ph_spool content;
    json_t *object = NULL;
    ph_jmap_spool_init(call->request->jmap, &content);
    int result = ph_jmap_read_blob(call, id, &content);
    const json_int_t size = (json_int_t)content.size;
    result = result == PH_OK ? ph_message_open_in_place(&content, call->err) : result;
    uint8_t start[8192];
    size_t len = content.size < sizeof start ? (size_t)content.size : sizeof start;
    if (result == PH_OK && len > 0) {
        result = ph_spool_read(&content, 0, start, len, call->err);
    }
    if (result == PH_ENOTFOUND) {
        *call->err = (struct ph_error){0};
        json_array_append_new(getting->missing, json_string(id));
        result = PH_OK;
    } else if (result == PH_OK && !looks_like_mail(ph_bytes_of(start, len))) {
        json_array_append_new(not_parsable, json_string(id));
    } else if (result == PH_OK) {
        struct ph_jmap_message message;
        ph_jmap_message_init(&message, call, NULL, &content);
        result = ph_jmap_email_object(&message, ph_jmap_real_id(call, id), getting->names, &getting->request,
                                      &object);
        ph_jmap_message_fini(&message);
        if (result == PH_OK) {
            (void)json_integer_set(json_object_get(object, "size"), size);
            json_object_set_new(parsed, id, object);
        }
    }
    ph_spool_fini(&content);
    return result;
}

int ph_jmap_email_parse(struct ph_jmap_call *call)
{
    struct getting getting = {.call = call, .missing = json_array()};
    json_t *parsed = json_object();
    json_t *not_parsable = json_array();
    json_t *ids;
    int result = ph_jmap_email_properties(call, HEADER_PROPERTIES BODY_PROPERTIES, &getting.names);
    if (result == PH_OK) {
        result = ph_jmap_take_body_request(call, &getting.request);
    }
    if (result == PH_OK) {
        result = ph_jmap_array(call, "blobIds", &ids);
    }
    if (result == PH_OK && json_array_size(ids) > PH_JMAP_GET_MAX) {
        result = ph_jmap_refuse(call, "requestTooLarge", "more than %d blobs", PH_JMAP_GET_MAX);
    }
    for (size_t i = 0; result == PH_OK && i < json_array_size(ids); i++) {
        const char *id = json_string_value(json_array_get(ids, i));
        result = id == NULL ? ph_jmap_refuse(call, "invalidArguments", "blobIds: expected strings")
                 : ph_jmap_must_stop_reading(call->request) ? refuse_late(call)
                                                            : parse_one(&getting, id, parsed, not_parsable);
    }
    json_object_set_new(call->answer, "parsed", parsed);
    json_object_set_new(call->answer, "notParsable", not_parsable);
    json_object_set_new(call->answer, "notFound", getting.missing);
    json_decref(getting.names);
    return result;
}
