/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/email/email.h"

#include "jmap/blob/blobs.h"
#include "jmap/core/budget.h"
#include "jmap/email/header.h"
#include "jmap/email/mail.h"
#include "jmap/mailbox/folders.h"
#include "mailbox/email/threads.h"

static const char *const properties[] = {
    "id",       "blobId",      "threadId",      "mailboxIds", "keywords",
    "size",     "receivedAt",  "headers",       "textBody",   "bodyValues",
    "htmlBody", "attachments", "hasAttachment", "preview",    "bodyStructure",
};

int ph_jmap_email_properties(struct ph_jmap_call *call, const char *usual, json_t **out_names)
{
    json_t *given;
    int result = ph_jmap_array(call, "properties", &given);
    *out_names = NULL;
    if (result != PH_OK) {
        return result;
    }
    if (json_array_size(given) > PH_JMAP_PROPERTIES_MAX) {
        return ph_jmap_refuse(call, "requestTooLarge", "more than %d properties", PH_JMAP_PROPERTIES_MAX);
    }
    json_t *names = json_array();
    json_t *seen = json_object();
    struct ph_bytes rest = ph_bytes_str(given == NULL ? usual : "");
    for (struct ph_bytes word; (word = ph_bytes_next_word(&rest)).len > 0;) {
        json_array_append_new(names, ph_jmap_text(word));
    }
    size_t index;
    json_t *name;
    json_array_foreach(given, index, name)
    {
        struct ph_jmap_header_property header;
        const char *text = json_string_value(name);
        bool is_known = false;
        for (size_t i = 0; text != NULL && i < sizeof properties / sizeof properties[0]; i++) {
            is_known |= strcmp(text, properties[i]) == 0;
        }
        if (!is_known && (text == NULL || ph_jmap_header_parse(text, &header) != PH_OK)) {
            result = ph_jmap_refuse(call, "invalidArguments", "properties: Email has no %.60s property",
                                    text == NULL ? "such" : text);
            break;
        }
        if (json_object_get(seen, text) == NULL) {
            json_object_set_new(seen, text, json_true());
            json_array_append(names, name);
        }
    }
    json_decref(seen);
    if (result != PH_OK) {
        json_decref(names);
        return result;
    }
    *out_names = names;
    return PH_OK;
}

static int read_emails(struct ph_jmap_call *call, const struct ph_uuid *ids, size_t count,
                       const struct ph_email_rows *rows, struct ph_email **out_emails)
{
    const struct ph_jmap_folders *folders;
    const struct ph_jmap_mail *mail = call->request->mail;
    int result = ph_jmap_read_folders(call, &folders);
    *out_emails = ph_arena_zalloc(&call->arena, (count + 1) * sizeof **out_emails);
    if (result == PH_OK && mail != NULL && count > 1) {
        return ph_emails_read_listed(call->request->jmap->mailboxes, &call->request->access,
                                     folders->mailboxes, mail->rolls, folders->count, ids, count, true,
                                     &call->arena, *out_emails, call->err);
    }
    const struct ph_emails_options options = {.rows = rows, .is_for_write = call->is_write};
    return result == PH_OK
               ? ph_emails_read(call->request->jmap->mailboxes, &call->request->access, folders->mailboxes,
                                folders->count, ids, count, &options, &call->arena, *out_emails, call->err)
               : result;
}

int ph_jmap_read_emails(struct ph_jmap_call *call, const struct ph_uuid *ids, size_t count,
                        struct ph_email **out_emails)
{
    return read_emails(call, ids, count, NULL, out_emails);
}

int ph_jmap_read_emails_at(struct ph_jmap_call *call, const char *state, const struct ph_uuid *ids,
                           size_t count, struct ph_email **out_emails)
{
    const struct ph_jmap_request *request = call->request;
    const bool is_current = request->rows != NULL && strcmp(request->rows_state, state) == 0;
    return read_emails(call, ids, count, is_current ? request->rows : NULL, out_emails);
}

/* ---- One object ---- */

struct telling {
    struct ph_jmap_message *message;
    const char *blob;
    const struct ph_jmap_body_request *request;
    const struct ph_part *root; /* NULL until it is needed */
    struct ph_jmap_body body;
};

static int need_body(struct telling *telling)
{
    if (telling->root != NULL) {
        return PH_OK;
    }
    int result = ph_jmap_message_tree(telling->message, &telling->root);
    if (result == PH_OK) {
        ph_jmap_divide_body(telling->root, &telling->message->call->arena, &telling->body);
    }
    return result;
}

static json_t *mailbox_ids(const struct ph_email *email)
{
    json_t *ids = json_object();
    for (unsigned i = 0; i < email->mailbox_count; i++) {
        char id[PH_UUID_TEXT_LEN + 1];
        ph_jmap_uuid(&email->mailboxes[i]->id, id);
        json_object_set_new(ids, id, json_true());
    }
    return ids;
}

static json_t *thread_id(const struct ph_jmap_message *message)
{
    /* Without listed fields, as mailbox/email/threads.c does it: the header is enormous. */
    struct ph_uuid thread = ph_thread_id(message->listed, &message->email->id);
    ph_thread_learn(message->call->request->jmap->mailboxes, message->call->request->owner,
                    &message->email->id, &thread);
    char id[PH_UUID_TEXT_LEN + 1];
    ph_jmap_uuid(&thread, id);
    return json_string(id);
}

/* What is known of a message in a mailbox; of a blob it is null. False: another property. */
static bool metadata_property(const struct telling *telling, const char *name, json_t **out_value)
{
    const struct ph_email *email = telling->message->email;
    char id[PH_UUID_TEXT_LEN + 1];
    if (strcmp(name, "blobId") == 0) {
        *out_value = json_string(telling->blob);
    } else if (strcmp(name, "size") == 0) {
        *out_value = json_integer((json_int_t)telling->message->size);
    } else if (strcmp(name, "id") != 0 && strcmp(name, "threadId") != 0 && strcmp(name, "mailboxIds") != 0 &&
               strcmp(name, "keywords") != 0 && strcmp(name, "receivedAt") != 0) {
        return false;
    } else if (email == NULL) {
        *out_value = json_null();
    } else if (strcmp(name, "id") == 0) {
        ph_jmap_uuid(&email->id, id);
        *out_value = json_string(id);
    } else if (strcmp(name, "threadId") == 0) {
        *out_value = thread_id(telling->message);
    } else if (strcmp(name, "mailboxIds") == 0) {
        *out_value = mailbox_ids(email);
    } else if (strcmp(name, "keywords") == 0) {
        *out_value = ph_jmap_keywords(email->flags, email->keywords);
    } else {
        *out_value = ph_jmap_date(email->row.internal_date_ms);
    }
    return true;
}

static int body_property(struct telling *telling, const char *name, json_t **out_value)
{
    struct ph_jmap_message *message = telling->message;
    int result = need_body(telling);
    if (result != PH_OK) {
        return result;
    }
    if (strcmp(name, "hasAttachment") == 0) {
        *out_value = json_boolean(ph_jmap_has_attachment(&telling->body));
        return PH_OK;
    }
    if (strcmp(name, "preview") == 0) {
        return ph_jmap_preview(message, telling->root, out_value);
    }
    if (strcmp(name, "bodyStructure") == 0) {
        return ph_jmap_part_object(message, telling->root, telling->blob, telling->request, true, out_value);
    }
    if (strcmp(name, "bodyValues") == 0) {
        return ph_jmap_body_values(message, telling->root, &telling->body, telling->request, out_value);
    }
    const struct ph_jmap_parts *parts = strcmp(name, "textBody") == 0   ? &telling->body.text
                                        : strcmp(name, "htmlBody") == 0 ? &telling->body.html
                                                                        : &telling->body.attachments;
    return ph_jmap_part_objects(message, parts, telling->blob, telling->request, out_value);
}

static int property(struct telling *telling, const char *name, json_t **out_value)
{
    struct ph_jmap_message *message = telling->message;
    struct ph_jmap_header_property header;
    struct ph_bytes fields;
    int result = PH_OK;
    if (metadata_property(telling, name, out_value)) {
        return PH_OK;
    }
    if (strcmp(name, "headers") == 0) {
        result = ph_jmap_message_fields(message, PH_BYTES(""), &fields);
        *out_value = result == PH_OK ? ph_jmap_headers(fields) : NULL;
        return result == PH_OK ? ph_jmap_expect(message->call, *out_value) : result;
    }
    if (ph_jmap_header_parse(name, &header) != PH_OK) {
        return body_property(telling, name, out_value);
    }
    result = header.form == PH_JMAP_RAW ? ph_jmap_message_fields(message, header.name, &fields)
                                        : ph_jmap_message_text_fields(message, header.name, &fields);
    *out_value = result == PH_OK ? ph_jmap_header_value(fields, &header) : NULL;
    return result == PH_OK ? ph_jmap_expect(message->call, *out_value) : result;
}

int ph_jmap_email_object(struct ph_jmap_message *message, const char *blob, const json_t *names,
                         const struct ph_jmap_body_request *request, json_t **out_object)
{
    struct telling telling = {.message = message, .blob = blob, .request = request};
    json_t *object = json_object();
    size_t index;
    json_t *name;
    int result = PH_OK;
    json_array_foreach(names, index, name)
    {
        json_t *value = NULL;
        result = property(&telling, json_string_value(name), &value);
        if (result != PH_OK) {
            json_decref(value);
            break;
        }
        json_object_set_new(object, json_string_value(name), value);
    }
    if (result != PH_OK) {
        json_decref(object);
        object = NULL;
    }
    *out_object = object;
    return result;
}

int ph_jmap_created_email(struct ph_jmap_call *call, const struct ph_uuid *id, json_t **out_object)
{
    struct ph_email *email;
    int result = ph_jmap_read_emails(call, id, 1, &email);
    *out_object = NULL;
    if (result == PH_OK && email->mailbox_count == 0) {
        result = ph_fail(call->err, PH_ENOTFOUND, "the new message has already been deleted");
    }
    if (result != PH_OK) {
        return result;
    }
    struct ph_jmap_message message;
    const struct ph_jmap_body_request request = {0};
    char blob[PH_JMAP_BLOB_ID_BYTES];
    json_t *names = json_pack("[s, s, s, s]", "id", "blobId", "threadId", "size");
    ph_jmap_message_blob_id(id, blob);
    ph_jmap_message_init(&message, call, email, NULL);
    result = ph_jmap_email_object(&message, blob, names, &request, out_object);
    ph_jmap_message_fini(&message);
    json_decref(names);
    return result;
}
