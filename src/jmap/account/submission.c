/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sending (RFC 8621 sections 6 and 7): to recipients on this server, at once. Mail for elsewhere is refused, as the submission port refuses it. A
 * submission is over when it is answered, so there is none to be found afterwards.
 */
#include "base/wait.h"
#include "jmap/account/identity.h"
#include "jmap/blob/blobs.h"
#include "jmap/core/budget.h"
#include "jmap/core/query.h"
#include "jmap/email/compose.h"
#include "jmap/email/email.h"
#include "jmap/email/mail.h"
#include "jmap/methods.h"

#define STATE "0" /* nothing of it changes */
#define FROM "header:From:asAddresses:all"
#define SENDER "header:Sender:asAddresses:all"

enum { FROM_MAX = 100 }; /* addresses of one field that are looked up */

int ph_jmap_submission_get(struct ph_jmap_call *call)
{
    return ph_jmap_answer_get(call, STATE, json_array());
}

static int check_state(struct ph_jmap_call *call, const char *name)
{
    const char *since;
    int result = ph_jmap_string(call, name, &since);
    return result != PH_OK || (since != NULL && strcmp(since, STATE) == 0)
               ? result
               : ph_jmap_refuse(call, "cannotCalculateChanges", "%s is not a valid EmailSubmission state",
                                name);
}

int ph_jmap_submission_changes(struct ph_jmap_call *call)
{
    json_object_update_new(call->answer,
                           json_pack("{s:s, s:s, s:b, s:[], s:[], s:[]}", "oldState", STATE, "newState",
                                     STATE, "hasMoreChanges", 0, "created", "updated", "destroyed"));
    return check_state(call, "sinceState");
}

static const struct ph_jmap_results none = {.state = STATE};

int ph_jmap_submission_query(struct ph_jmap_call *call)
{
    return ph_jmap_answer_query(call, &none);
}

int ph_jmap_submission_query_changes(struct ph_jmap_call *call)
{
    int result = check_state(call, "sinceQueryState");
    return result == PH_OK ? ph_jmap_answer_query_changes(call, &none, NULL, 0) : result;
}

/* ---- Recipients ---- */

/* Of the envelope, or of the message's To, Cc and Bcc: the names of an object, a new reference. */
static json_t *recipients_of(const json_t *record, const json_t *header)
{
    static const char *const fields[] = {"to", "cc", "bcc"};
    const json_t *envelope = json_object_get(record, "envelope");
    const json_t *given = json_object_get(envelope, "rcptTo");
    json_t *all = json_object();
    size_t index;
    json_t *address;
    json_array_foreach(given, index, address)
    {
        const char *email = json_string_value(json_object_get(address, "email"));
        if (email != NULL) {
            json_object_set_new(all, email, json_true());
        }
    }
    for (size_t i = 0; given == NULL && i < sizeof fields / sizeof fields[0]; i++) {
        json_array_foreach(json_object_get(header, fields[i]), index, address)
        {
            json_object_set_new(all, json_string_value(json_object_get(address, "email")), json_true());
        }
    }
    return all;
}

/* ---- One submission ---- */

static int refuse(struct ph_jmap_refusal *refusal, const char *type, const char *property, const char *text)
{
    *refusal = (struct ph_jmap_refusal){.type = type, .property = property, .text = text};
    return PH_EINVALID;
}

static void delivered(void *ctx, int result)
{
    ph_wait_done(ctx, result);
}

/* What goes out, and whether its lines end as lines do. */
struct outgoing {
    struct ph_delivery *delivery;
    bool is_behind_cr;
    bool has_bare;
};

/* A lone CR or LF ends a line for some programs and not for others, and would show them another sender than was checked. */
static int write_some(struct outgoing *outgoing, struct ph_bytes octets, struct ph_error *err)
{
    for (size_t i = 0; i < octets.len; i++) {
        outgoing->has_bare |= (octets.ptr[i] == '\n') != outgoing->is_behind_cr;
        outgoing->is_behind_cr = octets.ptr[i] == '\r';
    }
    return outgoing->has_bare ? PH_EINVALID : ph_delivery_write(outgoing->delivery, octets, err);
}

static int refuse_lines(struct ph_jmap_refusal *refusal, int result, const struct outgoing *outgoing)
{
    return outgoing->has_bare || (result == PH_OK && outgoing->is_behind_cr)
               ? refuse(refusal, "invalidEmail", NULL, "the message contains a bare CR or LF")
               : result;
}

/* Without Bcc (RFC 8621 section 7.5). */
static int write_message(struct ph_jmap_message *message, struct ph_delivery *delivery,
                         struct ph_jmap_refusal *refusal)
{
    struct outgoing outgoing = {.delivery = delivery};
    struct ph_error *err = message->call->err;
    struct ph_bytes fields;
    struct ph_header_field field;
    struct ph_buf piece = PH_BUF(256 * 1024);
    int result = ph_jmap_message_fields(message, PH_BYTES(""), &fields);
    if (result == PH_OK && fields.len < message->header_bytes) {
        return refuse(refusal, "invalidEmail", NULL,
                      "the message header is too long"); /* its body would go on with it, unchecked */
    }
    while (result == PH_OK && ph_header_next(&fields, &field)) {
        if (!ph_header_is(&field, PH_BYTES("Bcc"))) {
            result = write_some(&outgoing, field.whole, err);
        }
    }
    result = result == PH_OK ? write_some(&outgoing, PH_BYTES("\r\n"), err) : result;
    uint64_t size = message->size - message->header_bytes;
    for (uint64_t at = 0; result == PH_OK && at < size; at += piece.len) {
        uint64_t left = size - at;
        ph_buf_clear(&piece);
        result = ph_jmap_message_read(message, at, left < 64 * 1024 ? left : 64 * 1024, &piece);
        result = result == PH_OK ? write_some(&outgoing, ph_buf_view(&piece), err) : result;
    }
    ph_buf_fini(&piece);
    return refuse_lines(refusal, result, &outgoing);
}

static int add_recipients(struct ph_jmap_call *call, struct ph_delivery *delivery, const json_t *recipients,
                          struct ph_jmap_refusal *refusal)
{
    const char *email;
    json_t *ignored;
    if (json_object_size(recipients) == 0) {
        return refuse(refusal, "noRecipients", NULL, "the message has no recipients");
    }
    if (json_object_size(recipients) > call->request->jmap->recipients_max) {
        return refuse(refusal, "tooManyRecipients", NULL, "the message has too many recipients");
    }
    json_object_foreach((json_t *)(uintptr_t)recipients, email, ignored)
    {
        unsigned index;
        int result = ph_delivery_add_recipient(delivery, ph_bytes_str(email), &index, call->err);
        if (result == PH_EDENIED || result == PH_ENOTFOUND || result == PH_EINVALID) {
            (void)refuse(refusal, "invalidRecipients", NULL,
                         result == PH_EDENIED ? "this server delivers only to local users" : "no such user");
            refusal->missing_blobs = json_pack("[s]", email);
            return PH_EINVALID;
        }
        if (result != PH_OK) {
            return result;
        }
    }
    return PH_OK;
}

/* What fails here the user is told at once: nobody comes again by himself. */
static void count(const struct ph_jmap *jmap, const struct ph_delivery *delivery, int result)
{
    unsigned outcome = result == PH_OK ? PH_DELIVERY_STORED : PH_DELIVERY_REFUSED;
    ph_metrics_count(jmap->metrics, "jmap", PH_COUNT_DELIVERIES + outcome, 1);
    if (result == PH_OK) {
        ph_metrics_count(jmap->metrics, "jmap", PH_COUNT_DELIVERED, ph_delivery_size(delivery));
        ph_metrics_count(jmap->metrics, "jmap", PH_COUNT_RECIPIENTS, ph_delivery_recipient_count(delivery));
    }
}

static int deliver(struct ph_jmap_call *call, struct ph_jmap_message *message, const char *sender,
                   const json_t *recipients, struct ph_jmap_refusal *refusal)
{
    const struct ph_jmap *jmap = call->request->jmap;
    struct ph_delivery *delivery = ph_delivery_new(jmap->deliveries, ph_bytes_str(sender));
    const struct ph_trace trace = {.protocol = "JMAP",
                                   .helo = PH_BYTES("jmap"),
                                   .peer = call->request->by.peer,
                                   .tls = "",
                                   .is_submission = true};
    int result = add_recipients(call, delivery, recipients, refusal);
    if (result == PH_OK) {
        result = write_message(message, delivery, refusal);
    }
    if (result == PH_OK) {
        struct ph_wait wait;
        ph_wait_init(&wait);
        ph_delivery_submit(delivery, &trace, delivered, &wait);
        result = ph_wait_end(&wait);
        count(jmap, delivery, result);
        if (result != PH_OK) {
            (void)ph_fail(call->err, result, "%s", ph_delivery_error(delivery)->text);
        }
    }
    ph_delivery_free(&delivery);
    return result;
}

/* Every address in every field: programs differ in which one they show. PH_EDENIED: one is not the user's, or there is none and has to be. */
static int check_from(struct ph_jmap_call *call, const json_t *fields, bool may_be_none)
{
    size_t count = 0;
    size_t field;
    size_t index;
    json_t *addresses;
    json_t *address;
    int result =
        json_array_size(fields) > FROM_MAX ? PH_EDENIED : PH_OK; /* there may be more than are told */
    json_array_foreach(fields, field, addresses)
    {
        json_array_foreach(addresses, index, address)
        {
            const char *email = json_string_value(json_object_get(address, "email"));
            if (result == PH_OK) {
                result = ++count > FROM_MAX || email == NULL ? PH_EDENIED : ph_jmap_check_sender(call, email);
            }
        }
    }
    return result == PH_OK && count == 0 && !may_be_none ? PH_EDENIED : result;
}

static int refuse_sender(struct ph_jmap_call *call, int result, struct ph_jmap_refusal *refusal,
                         const char *type)
{
    if (result != PH_EDENIED) {
        return result;
    }
    *call->err = (struct ph_error){0};
    return refuse(refusal, type, NULL, "the sender address does not belong to this user");
}

static int submit(struct ph_jmap_call *call, const json_t *record, struct ph_jmap_refusal *refusal)
{
    const char *email_id = json_string_value(json_object_get(record, "emailId"));
    const char *identity = json_string_value(json_object_get(record, "identityId"));
    const char *real = email_id == NULL ? NULL : ph_jmap_real_id(call, email_id);
    const char *sender = json_string_value(
        json_object_get(json_object_get(json_object_get(record, "envelope"), "mailFrom"), "email"));
    struct ph_uuid id;
    struct ph_email *email;
    const char *own = NULL;
    identity = identity == NULL ? NULL : ph_jmap_real_id(call, identity);
    int result = identity == NULL ? PH_ENOTFOUND : ph_jmap_identity_address(call, identity, &own);
    if (result == PH_ENOTFOUND) {
        return refuse(refusal, "invalidProperties", "identityId", "no such identity");
    }
    if (result != PH_OK) {
        return result;
    }
    sender = sender == NULL ? own : sender;
    if (real == NULL || !ph_jmap_uuid_parse(real, &id)) {
        return refuse(refusal, "invalidProperties", "emailId", "no such message");
    }
    result = ph_jmap_read_emails(call, &id, 1, &email);
    if (result == PH_OK && email->mailbox_count == 0) {
        return refuse(refusal, "invalidProperties", "emailId", "no such message");
    }
    struct ph_jmap_message message;
    const struct ph_jmap_body_request request = {0};
    json_t *header = NULL;
    json_t *names = json_pack("[s, s, s, s, s]", FROM, SENDER, "to", "cc", "bcc");
    ph_jmap_message_init(&message, call, email, NULL);
    result = result == PH_OK ? ph_jmap_email_object(&message, "", names, &request, &header) : result;
    if (result == PH_OK) {
        result = refuse_sender(call, ph_jmap_check_sender(call, sender), refusal, "forbiddenMailFrom");
    }
    if (result == PH_OK) {
        result = refuse_sender(call, check_from(call, json_object_get(header, FROM), false), refusal,
                               "forbiddenFrom");
    }
    if (result == PH_OK) {
        result = refuse_sender(call, check_from(call, json_object_get(header, SENDER), true), refusal,
                               "forbiddenFrom");
    }
    json_t *recipients = recipients_of(record, header);
    result = result == PH_OK ? deliver(call, &message, sender, recipients, refusal) : result;
    ph_jmap_message_fini(&message);
    json_decref(recipients);
    json_decref(header);
    json_decref(names);
    return result;
}

/* ---- EmailSubmission/set ---- */

/* What was asked for in case that it went out: an Email/set of its own, behind this answer. */
static void follow_up(struct ph_jmap_call *call, const json_t *sent, json_t **out_update,
                      json_t **out_destroy)
{
    const json_t *updates = json_object_get(call->arguments, "onSuccessUpdateEmail");
    const json_t *destroys = json_object_get(call->arguments, "onSuccessDestroyEmail");
    const char *id;
    json_t *email_id;
    *out_update = json_object();
    *out_destroy = json_array();
    json_object_foreach((json_t *)(uintptr_t)sent, id, email_id)
    {
        json_t *patch = json_object_get(updates, id);
        size_t index;
        json_t *wanted;
        if (patch != NULL) {
            json_object_set(*out_update, json_string_value(email_id), patch);
        }
        json_array_foreach(destroys, index, wanted)
        {
            if (json_is_string(wanted) && strcmp(json_string_value(wanted), id) == 0) {
                json_array_append(*out_destroy, email_id);
            }
        }
    }
}

static int create_all(struct ph_jmap_call *call, json_t *sent)
{
    const char *id;
    json_t *record;
    json_object_foreach(json_object_get(call->arguments, "create"), id, record)
    {
        struct ph_jmap_refusal refusal = {0};
        /* Before the submission has a creation id, which may be the message's too. */
        const char *email_id = json_string_value(json_object_get(record, "emailId"));
        email_id = email_id == NULL ? NULL : ph_jmap_real_id(call, email_id);
        json_t *real_id = email_id == NULL ? NULL : json_string(email_id);
        int result =
            ph_jmap_is_late(call->request) ? ph_jmap_refuse_late(&refusal) : submit(call, record, &refusal);
        if (result != PH_OK) {
            ph_jmap_set_error(call, "notCreated", id,
                              refusal.type != NULL ? refusal.type : ph_jmap_set_error_type(call, result),
                              refusal.property,
                              refusal.type != NULL ? refusal.text : "cannot send the message");
            if (refusal.missing_blobs != NULL) {
                json_object_set_new(json_object_get(json_object_get(call->answer, "notCreated"), id),
                                    "invalidRecipients", refusal.missing_blobs);
            }
            if (refusal.type != NULL && strcmp(refusal.type, "tooManyRecipients") == 0) {
                json_object_set_new(json_object_get(json_object_get(call->answer, "notCreated"), id),
                                    "maxRecipients", json_integer(call->request->jmap->recipients_max));
            }
            *call->err = (struct ph_error){0};
            json_decref(real_id);
            continue;
        }
        struct ph_uuid made = ph_uuid_gen_next(ph_mailboxes_ids(call->request->jmap->mailboxes));
        char made_id[PH_UUID_TEXT_LEN + 1];
        ph_jmap_uuid(&made, made_id);
        ph_jmap_created(call, id, made_id);
        ph_jmap_set_done(call, "created", id,
                         json_pack("{s:s, s:s, s:o}", "id", made_id, "undoStatus", "final", "sendAt",
                                   ph_jmap_date((int64_t)(ph_real_us(call->request->jmap->clock) / 1000))));
        json_object_set_new(sent, ph_arena_printf(&call->arena, "#%s", id), real_id);
    }
    return PH_OK;
}

int ph_jmap_submission_set(struct ph_jmap_call *call)
{
    const char *id;
    json_t *ignored;
    size_t index;
    json_t *sent = json_object();
    int result = ph_jmap_set_begin(call, STATE);
    if (result == PH_OK) {
        result = create_all(call, sent);
    }
    json_object_foreach(json_object_get(call->arguments, "update"), id, ignored)
    {
        ph_jmap_set_error(call, "notUpdated", id, "notFound", NULL,
                          "no such submission: submissions are not kept after delivery");
    }
    json_array_foreach(json_object_get(call->arguments, "destroy"), index, ignored)
    {
        if (json_is_string(ignored)) {
            ph_jmap_set_error(call, "notDestroyed", json_string_value(ignored), "notFound", NULL,
                              "no such submission: submissions are not kept after delivery");
        }
    }
    json_object_set_new(call->answer, "newState", json_string(STATE));
    if (result == PH_OK && json_object_size(sent) > 0) {
        ph_jmap_forget_mail(call->request); /* some may be the user's own */
        json_t *update;
        json_t *destroy;
        follow_up(call, sent, &update, &destroy);
        if (json_object_size(update) > 0 || json_array_size(destroy) > 0) {
            call->next_name = "Email/set";
            call->next_arguments = json_pack("{s:s, s:O, s:O}", "accountId", call->request->account, "update",
                                             update, "destroy", destroy);
        }
        json_decref(update);
        json_decref(destroy);
    }
    json_decref(sent);
    return result;
}
