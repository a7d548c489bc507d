/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides when a milter is asked, and what its answer means for the session. As in Postfix, a failure lasts for the rest of
 * the session, and a refusal before MAIL is the reply to MAIL, because many clients treat an error after EHLO as a lack of
 * ESMTP. The exceptions are replies that close the connection, and a rejection of the connection itself.
 */
#include "base/mem.h"
#include "base/problems.h"
#include "delivery/filter/milter-private.h"

enum { ARGUMENTS_MAX = 65536 };

static void forget(struct ph_milter_decision *decision)
{
    free(decision->reply);
    *decision = (struct ph_milter_decision){0};
}

static void decide(struct ph_milter_decision *decision, enum ph_smtp_verdict verdict, const char *reply)
{
    forget(decision);
    *decision = (struct ph_milter_decision){true, verdict, reply == NULL ? NULL : ph_strdup(reply)};
}

static void decide_session(struct ph_milter_session *session, enum ph_smtp_verdict verdict, const char *reply)
{
    decide(&session->for_session, verdict, reply);
    ph_milter_close(&session->client);
}

static bool is_before_mail(enum ph_smtp_stage stage)
{
    return stage == PH_SMTP_STAGE_CONNECT || stage == PH_SMTP_STAGE_HELO;
}

/* ---- Asking ---- */

static void answered(void *ctx)
{
    const struct ph_milter_session *session = ctx;
    ph_smtp_filter_done(session->call);
}

static void ask(void *ctx)
{
    struct ph_milter_session *session = ctx;
    ph_milter_session_add_peer(session);
    if (session->client == NULL) {
        session->client = ph_milter_open(&session->config->client);
    }
    ph_milter_ask(session->client, &session->request, answered, session);
}

static bool run_stage(void *state, struct ph_smtp_filter_call *call)
{
    struct ph_milter_session *session = state;
    ph_milter_session_clear(session);
    session->call = call;
    session->has_asked = !session->for_session.is_made && !session->for_message.is_made;
    if (!session->has_asked) {
        return true;
    }
    ph_milter_session_prepare(session);
    if (session->request.error.code != PH_OK) {
        return true;
    }
    if (call->stage == PH_SMTP_STAGE_CONNECT) {
        ph_peer_name_find(&session->peer);
    } else {
        ask(session);
    }
    return false;
}

/* ---- The answer ---- */

static void log_failure(const struct ph_milter_session *session, const struct ph_error *err,
                        const char *action)
{
    struct ph_log_line line;
    ph_filter_log_begin(session->call->client, &line, PH_LOG_WARNING, "milter-failed");
    ph_log_str(&line, "milter", session->config->filter.name);
    ph_log_str(&line, "action", action);
    ph_log_str(&line, "reason", err->text);
    ph_log_end(&line);
}

/* Only a final answer shows that the milter works: it may answer the early stages, and fail on every message. */
static void note_success(const struct ph_milter_session *session)
{
    ph_problem_clear(session->call->client->log, PH_PROBLEM_MILTER, session->config->filter.name);
}

/* A fault of this server is always temporary, whatever the default action is. */
static void take_failure(struct ph_milter_session *session, const struct ph_error *err)
{
    static const struct {
        const char *name;
        enum ph_smtp_verdict verdict;
    } actions[] = {
        [PH_MILTER_ACTION_TEMPFAIL] = {"tempfail", PH_SMTP_TEMPFAIL},
        [PH_MILTER_ACTION_ACCEPT] = {"accept", PH_SMTP_CONTINUE},
        [PH_MILTER_ACTION_REJECT] = {"reject", PH_SMTP_REJECT},
        [PH_MILTER_ACTION_QUARANTINE] = {"quarantine", PH_SMTP_CONTINUE},
    };
    const enum ph_milter_action action =
        err->code == PH_EBUSY ? PH_MILTER_ACTION_TEMPFAIL : session->config->default_action;
    log_failure(session, err, actions[action].name);
    session->quarantines_session = action == PH_MILTER_ACTION_QUARANTINE;
    decide_session(session, actions[action].verdict, NULL);
}

static void take_acceptance(struct ph_milter_session *session, struct ph_smtp_filter_call *call)
{
    const struct ph_milter_request *request = &session->request;
    struct ph_error err = {0};
    for (size_t i = 0; call->delivery != NULL && i < request->changes.list.count; i++) {
        if (request->changes.list.items[i].kind == PH_MILTER_QUARANTINE &&
            session->quarantine_reason == NULL) {
            session->quarantine_reason = ph_bytes_dup(request->changes.list.items[i].text);
        }
    }
    if (call->stage == PH_SMTP_STAGE_MESSAGE) {
        if (ph_milter_session_apply(session, &err) != PH_OK) {
            log_failure(session, &err, "tempfail");
            call->verdict = PH_SMTP_TEMPFAIL;
        } else {
            note_success(session);
        }
    } else if (request->verdict == PH_MILTER_ACCEPT && is_before_mail(call->stage)) {
        decide_session(session, PH_SMTP_CONTINUE, NULL);
    } else if (request->verdict == PH_MILTER_ACCEPT && call->stage != PH_SMTP_STAGE_UNKNOWN) {
        decide(&session->for_message, PH_SMTP_CONTINUE, NULL);
    }
}

static void take_refusal(struct ph_milter_session *session, struct ph_smtp_filter_call *call,
                         enum ph_smtp_verdict verdict)
{
    const char *reply = session->request.reply;
    const struct ph_bytes code = ph_bytes_first(ph_bytes_str(reply), 3);
    const bool closes = ph_bytes_eq(code, PH_BYTES("421")) || ph_bytes_eq(code, PH_BYTES("521")) ||
                        (call->stage == PH_SMTP_STAGE_CONNECT && verdict == PH_SMTP_REJECT);
    if (is_before_mail(call->stage) && !closes) {
        decide_session(session, verdict, reply);
        return;
    }
    call->verdict = verdict;
    call->reply = reply;
    if (call->stage == PH_SMTP_STAGE_DATA) {
        decide(&session->for_message, verdict, reply);
    }
}

static void take_answer(struct ph_milter_session *session, struct ph_smtp_filter_call *call)
{
    if (session->request.error.code != PH_OK) {
        take_failure(session, &session->request.error);
        return;
    }
    const enum ph_milter_verdict verdict = session->request.verdict;
    if (verdict != PH_MILTER_CONTINUE &&
        (verdict != PH_MILTER_ACCEPT || call->stage != PH_SMTP_STAGE_MESSAGE)) {
        note_success(session);
    }
    switch (verdict) {
    case PH_MILTER_CONTINUE:
    case PH_MILTER_ACCEPT: take_acceptance(session, call); break;
    case PH_MILTER_REJECT: take_refusal(session, call, PH_SMTP_REJECT); break;
    case PH_MILTER_TEMPFAIL: take_refusal(session, call, PH_SMTP_TEMPFAIL); break;
    case PH_MILTER_DISCARD:
        call->verdict = call->delivery != NULL ? PH_SMTP_DISCARD : PH_SMTP_CONTINUE;
        break;
    }
}

static void quarantine(const struct ph_milter_session *session, struct ph_smtp_filter_call *call)
{
    const char *reason =
        session->quarantine_reason != NULL ? session->quarantine_reason : "the milter failed";
    ph_delivery_quarantine(call->delivery, reason);
    struct ph_log_line line;
    ph_filter_log_begin(call->client, &line, PH_LOG_INFO, "quarantined");
    ph_log_str(&line, "milter", session->config->filter.name);
    ph_log_str(&line, "id", ph_delivery_id(call->delivery));
    ph_log_str(&line, "reason", reason);
    ph_log_end(&line);
}

static void finish_stage(void *state, struct ph_smtp_filter_call *call)
{
    struct ph_milter_session *session = state;
    if (session->has_asked) {
        take_answer(session, call);
    }
    const struct ph_milter_decision *decision =
        session->for_session.is_made ? &session->for_session : &session->for_message;
    if (decision->is_made && !is_before_mail(call->stage) && call->stage != PH_SMTP_STAGE_UNKNOWN) {
        call->verdict = decision->verdict;
        call->reply = decision->reply;
    }
    if (call->stage == PH_SMTP_STAGE_MESSAGE && call->verdict == PH_SMTP_CONTINUE &&
        (session->quarantines_session || session->quarantine_reason != NULL)) {
        quarantine(session, call);
    }
}

/* ---- Life ---- */

static void *open_session(const struct ph_smtp_filter *filter, const struct ph_filter_client *client)
{
    const struct ph_smtp_milter *config = (const struct ph_smtp_milter *)(const void *)filter;
    if ((config->entries & (1U << client->entry)) == 0) {
        return NULL;
    }
    struct ph_milter_session *session = ph_zalloc(sizeof *session);
    session->config = config;
    session->peer = (struct ph_peer_name){
        .resolver = config->resolver, .address = client->peer, .done = ask, .ctx = session};
    ph_arena_init(&session->arena, 0);
    ph_buf_init(&session->arguments, ARGUMENTS_MAX);
    return session;
}

static void reset_message(void *state)
{
    struct ph_milter_session *session = state;
    ph_milter_session_clear(session);
    forget(&session->for_message);
    free(session->quarantine_reason);
    session->quarantine_reason = NULL;
    if (session->client != NULL) {
        ph_milter_abort(session->client);
    }
}

static void close_session(void *state)
{
    struct ph_milter_session *session = state;
    ph_milter_close(&session->client);
    reset_message(session);
    forget(&session->for_session);
    ph_buf_fini(&session->arguments);
    ph_arena_fini(&session->arena);
    free(session);
}

void ph_smtp_milter_init(struct ph_smtp_milter *milter, const char *name)
{
    milter->filter = (struct ph_smtp_filter){
        .name = ph_strdup(name),
        .open = open_session,
        .run = run_stage,
        .finish = finish_stage,
        .reset = reset_message,
        .close = close_session,
    };
}

void ph_smtp_milter_fini(struct ph_smtp_milter *milter)
{
    free((void *)(uintptr_t)milter->filter.name);
}

void ph_smtp_milter_add_protocol(struct ph_smtp_milter *milter, const char *protocol)
{
    for (unsigned entry = 0; entry < PH_ENTRY_COUNT; entry++) {
        const char *name = ph_entry_info(entry)->milter_protocol;
        milter->entries |= name != NULL && strcmp(name, protocol) == 0 ? 1U << entry : 0;
    }
}
