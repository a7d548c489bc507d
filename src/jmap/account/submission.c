/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks and sends the message of an EmailSubmission (RFC 8621 section 7.5). Local recipients get it immediately, unless it is
 * delayed. Other recipients go through the outbound queue, and are refused if sending is off.
 */
#include "jmap/account/submission.h"

#include "base/local.h"
#include "base/metric_ids.h"
#include "base/utf8.h"
#include "delivery/intake/auth_results.h"
#include "delivery/outgoing/sending.h"
#include "jmap/account/identity.h"
#include "jmap/account/submission_log.h"
#include "jmap/blob/blobs.h"
#include "jmap/email/email.h"
#include "jmap/email/mail.h"
#include "mime/newline.h"
#include "mime/recipients.h"

/* ---- Recipients ---- */

/* The properties "to", "cc" and "bcc" have only the last field of their name. */
static const char *const RECIPIENT_FIELDS[] = {"header:To:asAddresses:all", "header:Cc:asAddresses:all",
                                               "header:Bcc:asAddresses:all"};

static void add_listed(json_t *all, const json_t *addresses)
{
    size_t index;
    json_t *address;
    json_array_foreach(addresses, index, address)
    {
        /* A refused recipient is logged, and a malformed one may continue with any text of the message. */
        const char *email = json_string_value(json_object_get(address, "email"));
        const size_t len = strcspn(email, " ");
        json_auto_t *name = json_sprintf("%.*s%s", (int)len, email, email[len] == ' ' ? " ..." : "");
        json_object_set_new(all, json_string_value(name), json_null());
    }
}

/* Refuses a message without an envelope if not all of its recipients can be read. */
static int check_recipient_fields(struct ph_jmap_message *message, const json_t *record,
                                  struct ph_jmap_refusal *refusal)
{
    struct ph_bytes fields;
    struct ph_header_field field;
    if (json_object_get(json_object_get(record, "envelope"), "rcptTo") != NULL) {
        return PH_OK;
    }
    PH_TRY(ph_jmap_message_fields(message, PH_BYTES(""), &fields));
    for (bool is_list = false; ph_header_next(&fields, &field);) {
        const bool is_marked = ph_after_byte_order_mark(field.whole).len < field.whole.len;
        if (field.name.len == 0 && (is_list || is_marked) &&
            ph_bytes_find(field.whole, '@') < field.whole.len) {
            return ph_jmap_refusal_add(
                refusal, "invalidEmail", NULL,
                "a header line with an address is not indented, or starts with a byte order mark");
        }
        is_list = field.name.len == 0 ? is_list : ph_bytes_has_word(PH_BYTES("To Cc Bcc"), field.name);
        if (is_list && ph_mime_recipients_are_hidden(field.value)) {
            return ph_jmap_refusal_add(
                refusal, "invalidEmail", NULL,
                "To, Cc or Bcc lacks a comma between addresses, or has an unclosed comment or bracket");
        }
    }
    return PH_OK;
}

/* Returns {address: parameters} from the envelope, or else from To, Cc and Bcc, as a new reference. */
static json_t *recipients_of(const json_t *record, const json_t *header)
{
    const json_t *envelope = json_object_get(record, "envelope");
    const json_t *given = json_object_get(envelope, "rcptTo");
    json_t *all = json_object();
    size_t index;
    json_t *address;
    json_array_foreach(given, index, address)
    {
        const char *email = json_string_value(json_object_get(address, "email"));
        json_t *parameters = json_object_get(address, "parameters");
        if (email != NULL) {
            json_object_set(all, email, parameters == NULL ? json_null() : parameters);
        }
    }
    for (size_t i = 0; given == NULL && i < sizeof RECIPIENT_FIELDS / sizeof RECIPIENT_FIELDS[0]; i++) {
        json_t *field;
        json_array_foreach(json_object_get(header, RECIPIENT_FIELDS[i]), index, field)
        {
            add_listed(all, field);
        }
    }
    return all;
}

/* ---- One submission ---- */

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
               ? ph_jmap_refusal_add(refusal, "invalidEmail", NULL, "the message contains a bare CR or LF")
               : result;
}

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
        return ph_jmap_refusal_add(
            refusal, "invalidEmail", NULL,
            "the message header is too long"); /* its body would go on with it, unchecked */
    }
    while (result == PH_OK && ph_header_next(&fields, &field)) {
        result = write_some(&outgoing, field.whole, err);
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

/* Lists EMAIL among the invalid recipients. */
static void refuse_recipient(struct ph_jmap_call *call, const char *email, int result, enum ph_refusal rule,
                             struct ph_jmap_refusal *refusal)
{
    if (refusal->missing_blobs == NULL) {
        const char *text = rule != PH_REFUSAL_NONE ? "the recipient does not accept mail from this sender"
                           : result == PH_EDENIED  ? "this server delivers only to local users"
                                                   : "no such user";
        bool is_malformed = result == PH_EINVALID && ph_deliveries_can_send(call->request->jmap->deliveries);
        (void)ph_jmap_refusal_add(refusal, "invalidRecipients", NULL,
                                  is_malformed ? "invalid address" : text);
        refusal->missing_blobs = json_array();
    }
    json_array_append_new(refusal->missing_blobs, json_string(email));
}

/* The recipients get their indexes in the order of RECIPIENTS. */
static int add_recipients(struct ph_jmap_call *call, struct ph_delivery *delivery, const json_t *recipients,
                          struct ph_jmap_refusal *refusal)
{
    const char *email;
    json_t *parameters;
    if (json_object_size(recipients) == 0) {
        return ph_jmap_refusal_add(refusal, "noRecipients", NULL, "the message has no recipients");
    }
    if (json_object_size(recipients) > call->request->jmap->recipients_max) {
        return ph_jmap_refusal_add(refusal, "tooManyRecipients", NULL, "the message has too many recipients");
    }
    json_object_foreach((json_t *)(uintptr_t)recipients, email, parameters)
    {
        unsigned index;
        int result = ph_delivery_add_recipient(delivery, ph_bytes_str(email), &index, call->err);
        if (result == PH_EDENIED || result == PH_ENOTFOUND || result == PH_EINVALID) {
            refuse_recipient(call, email, result, ph_delivery_refusal(delivery), refusal);
        } else if (refusal->type == NULL && result != PH_OK) {
            return result;
        } else if (refusal->type == NULL && ph_deliveries_can_send(call->request->jmap->deliveries)) {
            const char *wrong = ph_submission_apply_recipient(parameters, delivery, index);
            if (wrong != NULL) {
                return ph_jmap_refuse_property(refusal, "envelope", wrong);
            }
        }
    }
    return refusal->type == NULL ? PH_OK : PH_EINVALID;
}

static bool needs_utf8(const char *sender, json_t *recipients)
{
    bool is_ascii = ph_utf8_is_ascii(ph_bytes_str(sender));
    const char *email;
    json_t *ignored;
    json_object_foreach(recipients, email, ignored)
    {
        is_ascii = is_ascii && ph_utf8_is_ascii(ph_bytes_str(email));
    }
    return !is_ascii;
}

/* Returns the first event of a submission whose DELIVERY succeeded. Its member "created" has only the envelope so far. */
static json_t *first_event(const struct ph_submission *submission, const struct ph_delivery *delivery,
                           const char *sender, json_t *recipients)
{
    json_t *outcomes = json_object();
    json_t *listed = json_array();
    unsigned index = 0;
    const char *email;
    json_t *parameters;
    json_object_foreach(recipients, email, parameters)
    {
        const char *queued = ph_delivery_queued_address(delivery, index);
        json_array_append_new(listed, json_pack("{s:s, s:O}", "email", email, "parameters", parameters));
        if (queued != NULL) {
            json_object_set_new(outcomes, email, json_string(queued));
        } else if (ph_delivery_recipient_result(delivery, index) == PH_OK) {
            json_object_set_new(outcomes, email, ph_submission_status("250 2.0.0 Delivered", "yes"));
        } else if (ph_delivery_rejection(delivery, index) != NULL) {
            json_object_set_new(
                outcomes, email,
                ph_submission_status("550 5.7.1 The recipient's filter rejected the message", "no"));
        } else {
            json_object_set_new(outcomes, email, ph_submission_status("554 5.4.6 Mail loop detected", "no"));
        }
        index++;
    }
    json_t *given = json_object_get(json_object_get(submission->given, "envelope"), "mailFrom");
    json_t *event = json_pack("{s:o, s:{s:{s:{s:s, s:O?}, s:o}}}", "recipients", outcomes, "created",
                              "envelope", "mailFrom", "email", sender, "parameters",
                              json_object_get(given, "parameters"), "rcptTo", listed);
    if (ph_delivery_queue_id(delivery) != NULL) {
        char id[PH_UUID_TEXT_LEN + 1];
        ph_uuid_format(ph_delivery_queue_id(delivery), id);
        json_object_set_new(event, "queueId", json_string(id));
    }
    return event;
}

static void log_message(const struct ph_jmap_call *call, const struct ph_delivery *delivery,
                        const char *sender, int result)
{
    struct ph_log_line line;
    ph_log_begin(&line, call->request->jmap->log, PH_LOG_INFO, "message");
    ph_log_str(&line, "protocol", "jmap");
    ph_log_str(&line, "id", ph_delivery_id(delivery));
    ph_log_bytes(&line, "user", ph_jmap_user_name(call->request));
    ph_log_str(&line, "sender", sender);
    ph_log_u64(&line, "recipients", ph_delivery_recipient_count(delivery));
    ph_log_u64(&line, "size", ph_delivery_size(delivery));
    ph_log_str(&line, "result", result == PH_OK ? "stored" : ph_error_name(result));
    ph_delivery_describe(delivery, &line);
    ph_log_end(&line);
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

static int refuse_sender(struct ph_jmap_call *call, int result, struct ph_jmap_refusal *refusal,
                         const char *type)
{
    if (result != PH_EDENIED) {
        return result;
    }
    *call->err = (struct ph_error){0};
    return ph_jmap_refusal_add(refusal, type, NULL, "the sender address does not belong to this user");
}

/* The sender goes into header fields, so it must be nothing but an address. */
static int check_sender(struct ph_jmap_call *call, struct ph_delivery *delivery, const char *sender)
{
    struct ph_bytes canonical;
    return strpbrk(sender, "<>\r\n\t\"") != NULL ||
                   ph_address_canonical(ph_bytes_str(sender), &call->arena, &canonical, NULL) != PH_OK
               ? PH_EDENIED
               : ph_delivery_check_sender(delivery, call->err);
}

static int deliver(struct ph_jmap_message *message, struct ph_submission *submission, const char *sender,
                   json_t *recipients, struct ph_jmap_refusal *refusal)
{
    struct ph_jmap_call *call = message->call;
    const struct ph_jmap *jmap = call->request->jmap;
    const bool can_send = ph_deliveries_can_send(jmap->deliveries);
    const struct ph_origin origin = {
        PH_ENTRY_JMAP, call->request->access.user, {.protocol = "JMAP", .peer = call->request->by.peer}};
    struct ph_delivery *delivery = ph_delivery_new(jmap->deliveries, &origin, ph_bytes_str(sender));
    const struct ph_trace trace = {.protocol = "JMAP",
                                   .helo = PH_BYTES("jmap"),
                                   .peer = call->request->by.peer,
                                   .tls = "",
                                   .is_utf8 = can_send && needs_utf8(sender, recipients)};
    int result = refuse_sender(call, check_sender(call, delivery, sender), refusal, "forbiddenMailFrom");
    if (result == PH_OK) {
        const char *wrong = can_send ? ph_submission_apply_sender(call, submission, delivery) : NULL;
        result = wrong != NULL ? ph_jmap_refuse_property(refusal, "envelope", wrong)
                               : add_recipients(call, delivery, recipients, refusal);
    }
    if (result == PH_OK) {
        result = write_message(message, delivery, refusal);
    }
    if (result == PH_OK) {
        (void)ph_delivery_strip_auth_results(delivery);
        result = ph_delivery_finish(delivery, &trace);
        count(jmap, delivery, result);
        log_message(call, delivery, sender, result);
        if (ph_delivery_is_rejected(delivery)) {
            result = ph_jmap_refusal_add(refusal, "forbiddenToSend", NULL,
                                         "the recipient's filter rejected the message");
        } else if (result == PH_EDENIED && ph_delivery_refusal(delivery) == PH_REFUSAL_FILTER) {
            result =
                ph_jmap_refusal_add(refusal, "forbiddenToSend", NULL,
                                    ph_arena_printf(&call->arena, "%s", ph_delivery_error(delivery)->text));
        } else if (result != PH_OK) {
            (void)ph_fail(call->err, result, "%s", ph_delivery_error(delivery)->text);
        }
    }
    if (result == PH_OK && can_send) {
        submission->event = first_event(submission, delivery, sender, recipients);
    }
    ph_delivery_free(&delivery);
    return result;
}

int ph_submission_send(struct ph_jmap_call *call, struct ph_submission *submission,
                       struct ph_jmap_refusal *refusal)
{
    const json_t *record = submission->given;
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
        (void)ph_jmap_refuse_property(refusal, "identityId", "no such identity");
    } else if (result != PH_OK) {
        return result;
    }
    sender = sender == NULL ? own : sender;
    if (real == NULL || !ph_jmap_uuid_parse(real, &id)) {
        return ph_jmap_refuse_property(refusal, "emailId", "no such message");
    }
    result = ph_jmap_read_emails(call, &id, 1, &email);
    if (result == PH_OK && email->mailbox_count == 0) {
        return ph_jmap_refuse_property(refusal, "emailId", "no such message");
    }
    if (refusal->type != NULL) {
        return PH_EINVALID;
    }
    struct ph_jmap_message message;
    const struct ph_jmap_body_request request = {0};
    json_t *header = NULL;
    json_t *names = json_pack("[s, s, s, s, s]", RECIPIENT_FIELDS[0], RECIPIENT_FIELDS[1],
                              RECIPIENT_FIELDS[2], "id", "threadId");
    ph_jmap_message_init(&message, call, email, NULL);
    result = result == PH_OK ? ph_jmap_email_object(&message, "", names, &request, &header) : result;
    result = result == PH_OK ? check_recipient_fields(&message, record, refusal) : result;
    json_t *recipients = recipients_of(record, header);
    if (result == PH_OK) {
        result = refuse_sender(call, deliver(&message, submission, sender, recipients, refusal), refusal,
                               "forbiddenFrom");
    }
    if (submission->event != NULL) {
        json_object_update_new(json_object_get(submission->event, "created"),
                               json_pack("{s:s, s:O, s:O, s:o}", "identityId", identity, "emailId",
                                         json_object_get(header, "id"), "threadId",
                                         json_object_get(header, "threadId"), "sendAt",
                                         ph_jmap_date((int64_t)(submission->send_at_us / 1000))));
    }
    ph_jmap_message_fini(&message);
    json_decref(recipients);
    json_decref(header);
    json_decref(names);
    return result;
}
