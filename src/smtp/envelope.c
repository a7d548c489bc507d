/* SPDX-License-Identifier: Apache-2.0 */
/*
 * MAIL, RCPT and RSET: RFC 5321 sections 4.1.1.2, 4.1.1.3, 4.1.1.5; SIZE by RFC 1870, SMTPUTF8 by RFC 6531
 * section 3.5, the sender of a submission by RFC 6409 section 6.1.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "base/utf8.h"
#include "delivery/outgoing/sending.h"
#include "smtp/local.h"
#include "smtp/session.h"

void ph_smtp_end_transaction(struct ph_smtp_session *session)
{
    struct ph_smtp_transaction *transaction = session->transaction;
    session->transaction = NULL;
    session->state = session->hello != NULL ? PH_SMTP_READY : PH_SMTP_START;
    if (transaction != NULL) {
        ph_smtp_filters_reset(session);
        ph_delivery_free(&transaction->delivery);
        free(transaction->sender);
        free(transaction);
    }
}

static enum ph_smtp_reply reply_to_bad_parameter(enum ph_smtp_fault fault)
{
    return fault == PH_SMTP_FAULT_UNKNOWN_PARAMETER ? PH_SMTP_REPLY_UNKNOWN_PARAMETER
                                                    : PH_SMTP_REPLY_BAD_PARAMETER;
}

enum ph_entry ph_smtp_entry_of(struct ph_conn *conn, const struct ph_smtp_session *session)
{
    const struct ph_smtp_context *context = ph_smtp_context_of(conn);
    if (context->local != NULL) {
        return PH_ENTRY_SENDMAIL;
    }
    if (session->user != NULL) {
        return PH_ENTRY_SUBMISSION;
    }
    if (session->protocol == PH_SMTP_LMTP) {
        return PH_ENTRY_LMTP;
    }
    const bool is_trusted =
        session->protocol == PH_SMTP_SMTP && ph_networks_include(context->relay_networks, ph_conn_peer(conn));
    return is_trusted ? PH_ENTRY_NETWORK : PH_ENTRY_SMTP;
}

struct ph_delivery *ph_smtp_new_delivery(struct ph_conn *conn, const struct ph_smtp_session *session,
                                         struct ph_bytes sender)
{
    const struct ph_smtp_context *context = ph_smtp_context_of(conn);
    const struct ph_origin origin = {
        .entry = ph_smtp_entry_of(conn, session),
        .account = context->local != NULL
                       ? ph_smtp_local_account(ph_smtp_local_uid(conn), ph_conn_arena(conn))
                       : ph_id_stored(ph_bytes_str(session->user_id)),
        .by = {session->protocol == PH_SMTP_LMTP ? "LMTP" : "ESMTP", ph_conn_id(conn), ph_conn_peer(conn)},
    };
    return ph_delivery_new(context->deliveries, &origin, sender);
}

static void begin_transaction(struct ph_conn *conn, struct ph_smtp_session *session, struct ph_bytes sender,
                              bool is_utf8)
{
    struct ph_smtp_transaction *transaction = ph_zalloc(sizeof *transaction);
    transaction->delivery = ph_smtp_new_delivery(conn, session, sender);
    transaction->sender = ph_bytes_dup(sender);
    transaction->is_utf8 = is_utf8;
    transaction->begun_us = ph_mono_us(ph_conn_clock(conn));
    session->transaction = transaction;
    session->state = PH_SMTP_MAIL;
}

static enum ph_step answer_mail(struct ph_conn *conn, struct ph_smtp_session *session)
{
    if (!ph_smtp_filters_refused(session)) {
        return ph_smtp_respond(conn, PH_SMTP_REPLY_SENDER_OK);
    }
    const enum ph_step step = ph_smtp_filters_refuse(conn, session, 1);
    ph_smtp_end_transaction(session);
    return step;
}

enum ph_step ph_smtp_mail(struct ph_conn *conn, struct ph_smtp_session *session,
                          const struct ph_smtp_request *request)
{
    const struct ph_smtp_context *context = ph_smtp_context_of(conn);
    const struct ph_bytes address = request->address;
    struct ph_error err = {0};
    if (session->protocol == PH_SMTP_SUBMISSION && session->user == NULL) {
        return ph_smtp_refuse_mail(conn, session, address, PH_SMTP_REPLY_LOGIN_REQUIRED);
    }
    if (request->fault == PH_SMTP_FAULT_SYNTAX) {
        const enum ph_step step = ph_smtp_refuse_syntax(conn);
        ph_smtp_record_mail(conn, session, address, "Syntax error in MAIL");
        return step;
    }
    if (request->fault == PH_SMTP_FAULT_PATH) {
        return ph_smtp_refuse_mail(conn, session, address, PH_SMTP_REPLY_BAD_SENDER);
    }
    if (request->fault != PH_SMTP_FAULT_NONE) {
        return ph_smtp_refuse_mail(conn, session, address, reply_to_bad_parameter(request->fault));
    }
    if (!ph_utf8_is_ascii(address) && !request->is_utf8) {
        return ph_smtp_refuse_mail(conn, session, address, PH_SMTP_REPLY_UTF8_SENDER);
    }
    if (request->size > context->message_max_bytes) {
        const enum ph_step step = ph_smtp_refuse(conn, PH_SMTP_REPLY_TOO_LARGE);
        ph_smtp_record_mail(
            conn, session, address,
            ph_arena_printf(
                ph_conn_arena(conn), "The message is too large: SIZE=%llu, and limits.message_bytes is %llu",
                (unsigned long long)request->size, (unsigned long long)context->message_max_bytes));
        return step;
    }
    begin_transaction(conn, session, address, request->is_utf8);
    if (ph_delivery_check_sender(session->transaction->delivery, &err) != PH_OK) {
        ph_smtp_end_transaction(session);
        const enum ph_step step = ph_smtp_fail(conn, PH_SMTP_AT_SENDER, &err);
        ph_smtp_log_sender(conn, session, address, err.text);
        return step;
    }
    ph_delivery_expect(session->transaction->delivery, request->size);
    ph_delivery_set_dsn(session->transaction->delivery, request->ret, request->dsn_text);
    ph_smtp_filters_set_command(session, PH_BYTES(""), request->argument);
    return ph_smtp_filters_run(conn, session, PH_SMTP_STAGE_MAIL, answer_mail);
}

static enum ph_step answer_rcpt(struct ph_conn *conn, struct ph_smtp_session *session)
{
    if (ph_smtp_filters_refused(session)) {
        ph_delivery_drop_last_recipient(session->transaction->delivery);
        return ph_smtp_filters_refuse(conn, session, 1);
    }
    session->transaction->accepted++;
    session->state = PH_SMTP_RCPT;
    return ph_smtp_respond(conn, PH_SMTP_REPLY_RECIPIENT_OK);
}

enum ph_smtp_reply ph_smtp_recipient_reply(const struct ph_delivery *delivery, int class)
{
    static const enum ph_smtp_reply replies[] = {[PH_REFUSAL_SENDING_OFF] = PH_SMTP_REPLY_SENDING_OFF,
                                                 [PH_REFUSAL_SENDER] = PH_SMTP_REPLY_NOT_YOUR_ADDRESS,
                                                 [PH_REFUSAL_BLOCKED] = PH_SMTP_REPLY_BLOCKED,
                                                 [PH_REFUSAL_POSTER] = PH_SMTP_REPLY_NO_POSTER,
                                                 [PH_REFUSAL_QUEUE_SHARE] = PH_SMTP_REPLY_QUEUE_SHARE};
    const enum ph_refusal refusal = ph_delivery_refusal(delivery);
    return refusal == PH_REFUSAL_NONE ? ph_smtp_reply_of(PH_SMTP_AT_RECIPIENT, class) : replies[refusal];
}

enum ph_step ph_smtp_rcpt(struct ph_conn *conn, struct ph_smtp_session *session,
                          const struct ph_smtp_request *request)
{
    struct ph_smtp_transaction *transaction = session->transaction;
    const struct ph_bytes address = request->address;
    struct ph_error err = {0};
    unsigned index;
    if (request->fault == PH_SMTP_FAULT_SYNTAX) {
        const enum ph_step step = ph_smtp_refuse_syntax(conn);
        ph_smtp_record_rcpt(conn, session, address, "Syntax error in RCPT");
        return step;
    }
    if (request->fault == PH_SMTP_FAULT_PATH || address.len == 0) {
        return ph_smtp_refuse_rcpt(conn, session, address, PH_SMTP_REPLY_BAD_RECIPIENT);
    }
    if (request->is_utf8 && !transaction->is_utf8) {
        return ph_smtp_refuse_rcpt(conn, session, address, PH_SMTP_REPLY_BAD_PARAMETER);
    }
    if (request->fault != PH_SMTP_FAULT_NONE) {
        return ph_smtp_refuse_rcpt(conn, session, address, reply_to_bad_parameter(request->fault));
    }
    if (!ph_utf8_is_ascii(address) && !transaction->is_utf8) {
        return ph_smtp_refuse_rcpt(conn, session, address, PH_SMTP_REPLY_UTF8_RECIPIENT);
    }
    if (ph_delivery_recipient_count(transaction->delivery) >= session->limits.recipients_max) {
        const bool is_recorded = session->limits.may_try_recipients || !transaction->has_too_many;
        transaction->has_too_many = true;
        return is_recorded ? ph_smtp_refuse_rcpt(conn, session, address, PH_SMTP_REPLY_TOO_MANY_RECIPIENTS)
                           : ph_smtp_refuse(conn, PH_SMTP_REPLY_TOO_MANY_RECIPIENTS);
    }
    const int rc = ph_delivery_add_recipient(transaction->delivery, address, &index, &err);
    if (rc != PH_OK && ph_delivery_refusal(transaction->delivery) != PH_REFUSAL_NONE) {
        const enum ph_smtp_reply reply = ph_smtp_recipient_reply(transaction->delivery, rc);
        ph_smtp_log_trouble(conn, &err);
        enum ph_step step = ph_smtp_refuse(conn, reply);
        ph_smtp_log_recipient(conn, session, address, ph_error_name(err.code));
        return step;
    }
    if (rc == PH_EOVERQUOTA) {
        ph_smtp_count_useless(conn); /* no error, but nobody may fill the log by it */
    }
    if (rc != PH_OK) {
        enum ph_step step = ph_smtp_fail(conn, PH_SMTP_AT_RECIPIENT, &err);
        ph_smtp_log_recipient(conn, session, address, ph_error_name(err.code));
        return step;
    }
    ph_delivery_set_recipient_dsn(transaction->delivery, index, request->notify, request->dsn_text);
    ph_smtp_filters_set_command(session, address, request->argument);
    return ph_smtp_filters_run(conn, session, PH_SMTP_STAGE_RCPT, answer_rcpt);
}

enum ph_step ph_smtp_rset(struct ph_conn *conn, struct ph_smtp_session *session,
                          const struct ph_smtp_request *request)
{
    (void)request;
    ph_smtp_end_transaction(session);
    return ph_smtp_respond_useless(conn, PH_SMTP_REPLY_OK);
}
