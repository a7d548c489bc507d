/* SPDX-License-Identifier: Apache-2.0 */
/* Turns results into an action. The enhanced status codes are those of RFC 7372. */
#include "base/metric_ids.h"
#include "base/problems.h"
#include "smtp/sender_auth/checks.h"

enum { FIELD_BYTES_MAX = 1024 * 1024 };

/* The strictest action so far. Of equal ones, the first stays. */
struct decision {
    enum ph_sender_action action;
    const char *status; /* an enhanced status code without its class, such as "7.23" */
    const char *text;
};

static enum ph_sender_action at_most_defer(enum ph_sender_action action, bool is_temporary)
{
    return is_temporary && action == PH_SENDER_REJECT ? PH_SENDER_DEFER : action;
}

static void weigh_blocklists(const struct ph_sender_checks *checks, struct ph_arena *arena,
                             struct decision *decision)
{
    const struct ph_sender_auth *auth = checks->auth;
    for (size_t i = 0; i < checks->blocklist_count && auth->actions.listed > decision->action; i++) {
        const struct ph_dnsbl_answer *answer = &checks->blocklists[i];
        if (answer->result == PH_DNSBL_LISTED) {
            char client[PH_ADDRESS_TEXT_MAX];
            ph_address_format_ip(&checks->client, client);
            /* A paid list has its key in the zone name, so the client gets only the list's own text. */
            *decision =
                (struct decision){auth->actions.listed, "7.1",
                                  ph_arena_printf(arena, "Client address %s is on a blocklist%s%s", client,
                                                  answer->reason[0] != '\0' ? ": " : "", answer->reason)};
        }
    }
}

static void weigh_spf(const struct ph_sender_checks *checks, struct ph_arena *arena,
                      struct decision *decision)
{
    const struct ph_spf_outcome *spf = &checks->message.spf;
    const enum ph_sender_action action =
        at_most_defer(checks->auth->actions.spf[spf->result], ph_sender_spf_is_uncertain(spf));
    if (!checks->auth->checks_spf || action <= decision->action) {
        return;
    }
    const bool is_error = spf->result == PH_SPF_TEMPERROR || spf->result == PH_SPF_PERMERROR;
    const char *status = is_error ? "7.24" : "7.23";
    const char *text =
        ph_arena_printf(arena, "The SPF result for %s is %s",
                        spf->domain[0] != '\0' ? spf->domain : "the sender", ph_spf_result_name(spf->result));
    if (spf->explanation[0] != '\0') {
        text = ph_arena_printf(arena, "%s\r\n%c.%s The domain explains: %s", text,
                               action == PH_SENDER_REJECT ? '5' : '4', status, spf->explanation);
    } else if (is_error) {
        text = ph_arena_printf(arena, "%s: %s", text, spf->reason);
    }
    *decision = (struct decision){action, status, text};
}

static enum ph_dkim_status dkim_status(const struct ph_sender_message *message)
{
    return ph_dkim_results_summary(ph_dkim_check_results(message->dkim));
}

static void weigh_dkim(const struct ph_sender_checks *checks, struct ph_arena *arena,
                       struct decision *decision)
{
    const enum ph_dkim_status status = dkim_status(&checks->message);
    const enum ph_sender_action action =
        at_most_defer(checks->auth->actions.dkim[status], status == PH_DKIM_TEMPERROR);
    if (action > decision->action) {
        *decision = (struct decision){action, "7.20",
                                      ph_arena_printf(arena, "No passing DKIM signature: the result is %s",
                                                      ph_dkim_status_name(status))};
    }
}

static enum ph_sender_action dmarc_action(const struct ph_sender_actions *actions,
                                          const struct ph_dmarc_outcome *dmarc)
{
    return dmarc->result == PH_DMARC_FAIL
               ? actions->dmarc_fail[dmarc->disposition]
               : at_most_defer(actions->dmarc[dmarc->result], dmarc->result == PH_DMARC_TEMPERROR);
}

static void weigh_dmarc(const struct ph_sender_checks *checks, struct ph_arena *arena,
                        struct decision *decision)
{
    const struct ph_sender_actions *actions = &checks->auth->actions;
    const struct ph_sender_message *message = &checks->message;
    for (unsigned i = 0; i < message->dmarc_count; i++) {
        const struct ph_dmarc_outcome *dmarc = &message->dmarc[i];
        if (dmarc_action(actions, dmarc) > decision->action) {
            *decision = (struct decision){
                dmarc_action(actions, dmarc), "7.1",
                ph_arena_printf(arena, "The DMARC result for %s is %s",
                                dmarc->author_domain[0] != '\0' ? dmarc->author_domain : "the author",
                                ph_dmarc_result_name(dmarc->result))};
        }
    }
    if (message->dmarc_count == 0 && actions->dmarc[PH_DMARC_PERMERROR] > decision->action) {
        *decision = (struct decision){actions->dmarc[PH_DMARC_PERMERROR], "7.1",
                                      "DMARC cannot be checked: the message has no From address"};
    }
    /* An unchecked domain may have p=reject. */
    if (message->has_unchecked_authors && actions->dmarc_fail[PH_DMARC_POLICY_REJECT] > decision->action) {
        *decision = (struct decision){actions->dmarc_fail[PH_DMARC_POLICY_REJECT], "7.1",
                                      "DMARC cannot be checked: the message has too many From domains"};
    }
}

/* Returns whether the decision refuses the command. */
static bool refuse(struct ph_arena *arena, const struct decision *decision, struct ph_smtp_filter_call *call)
{
    if (decision->action < PH_SENDER_DEFER) {
        return false;
    }
    const bool is_permanent = decision->action == PH_SENDER_REJECT;
    call->verdict = is_permanent ? PH_SMTP_REJECT : PH_SMTP_TEMPFAIL;
    call->reply = ph_arena_printf(arena, "%s.%s %s", is_permanent ? "550 5" : "451 4", decision->status,
                                  decision->text);
    return true;
}

/* ---- Metrics, log and reports ---- */

static void count_envelope(const struct ph_sender_checks *checks, struct ph_conn *conn)
{
    if (checks->auth->checks_spf) {
        ph_conn_count(conn, PH_COUNT_SPF_RESULTS + (unsigned)checks->message.spf.result, 1);
    }
    for (size_t i = 0; i < checks->blocklist_count; i++) {
        const struct ph_dnsbl_answer *answer = &checks->blocklists[i];
        ph_conn_count(conn, PH_COUNT_BLOCKLIST_RESULTS + (unsigned)answer->result, 1);
        if (answer->result != PH_DNSBL_FAILED) {
            ph_problem_clear(ph_conn_logger(conn), PH_PROBLEM_BLOCKLIST, answer->zone);
        }
        if (answer->result != PH_DNSBL_NOT_LISTED) {
            const bool is_listed = answer->result == PH_DNSBL_LISTED;
            struct ph_log_line line;
            ph_conn_log(conn, &line, is_listed ? PH_LOG_INFO : PH_LOG_WARNING, "blocklist");
            ph_log_str(&line, "zone", answer->zone);
            ph_log_str(&line, "result", is_listed ? "listed" : "failed");
            ph_log_str(&line, "reason", answer->reason);
            ph_log_end(&line);
        }
    }
}

static void count_message(const struct ph_sender_checks *checks, const struct ph_smtp_filter_call *call,
                          enum ph_sender_action action)
{
    static const char *const actions[] = {"mark", "junk", "defer", "reject"};
    const struct ph_sender_message *message = &checks->message;
    struct ph_log_line line;
    ph_conn_log(call->conn, &line, PH_LOG_INFO, "sender-auth");
    ph_log_str(&line, "id", ph_delivery_id(call->delivery));
    ph_log_str(&line, "sender", call->sender);
    if (checks->auth->checks_spf) {
        ph_log_str(&line, "spf", ph_spf_result_name(message->spf.result));
    }
    if (message->dkim != NULL) {
        ph_log_str(&line, "dkim", ph_dkim_status_name(dkim_status(message)));
        ph_conn_count(call->conn, PH_COUNT_DKIM_RESULTS + (unsigned)dkim_status(message), 1);
    }
    if (checks->auth->checks_dmarc) {
        const struct ph_dmarc_outcome *first = message->dmarc_count > 0 ? &message->dmarc[0] : NULL;
        const enum ph_dmarc_result result = first != NULL ? first->result : PH_DMARC_PERMERROR;
        ph_log_str(&line, "dmarc", ph_dmarc_result_name(result));
        ph_log_str(&line, "from", first != NULL ? first->author_domain : "");
        ph_conn_count(call->conn, PH_COUNT_DMARC_RESULTS + (unsigned)result, 1);
    }
    ph_log_str(&line, "action", actions[action]);
    ph_log_end(&line);
}

static void report_dmarc(const struct ph_sender_checks *checks, const struct ph_smtp_filter_call *call)
{
    const struct ph_sender_message *message = &checks->message;
    for (unsigned i = 0; checks->auth->reports != NULL && i < message->dmarc_count; i++) {
        const enum ph_sender_action action = dmarc_action(&checks->auth->actions, &message->dmarc[i]);
        const struct ph_dmarc_observation observation = {
            .client = checks->client,
            .dmarc = &message->dmarc[i],
            .applied = action == PH_SENDER_REJECT ? PH_DMARC_POLICY_REJECT
                       : action == PH_SENDER_JUNK ? PH_DMARC_POLICY_QUARANTINE
                                                  : PH_DMARC_POLICY_NONE,
            .spf_domain = message->spf.domain,
            .spf = message->spf.result,
            .has_null_sender = call->sender[0] == '\0',
            .dkim = ph_dkim_check_results(message->dkim),
        };
        ph_dmarc_reports_count(checks->auth->reports, &observation);
    }
}

/* ---- The two stages ---- */

/* A domain without a DMARC record counts too, if it has signed the message itself. */
static bool is_author_verified(const struct ph_sender_message *message)
{
    if (message->dkim == NULL || message->author_count != 1 || message->has_unchecked_authors) {
        return false;
    }
    const struct ph_dkim_results dkim = ph_dkim_check_results(message->dkim);
    bool is_verified = message->dmarc_count == 1 && message->dmarc[0].result == PH_DMARC_PASS;
    for (unsigned i = 0; i < dkim.count && !is_verified; i++) {
        is_verified = dkim.items[i].status == PH_DKIM_PASS &&
                      ph_bytes_ieq(ph_bytes_str(dkim.items[i].domain), ph_bytes_str(message->authors[0]));
    }
    return is_verified;
}

/* Mail that a recipient from FIRST on allows is not refused. It is spam for the other recipients. */
static void apply_allow_list(const struct ph_sender_checks *checks, struct ph_delivery *delivery,
                             unsigned first, struct decision *decision)
{
    if (checks->message.spf.result == PH_SPF_PASS) {
        ph_delivery_set_sender_verified(delivery);
    }
    if (decision->action >= PH_SENDER_DEFER && ph_delivery_is_allowed(delivery, first)) {
        decision->action = PH_SENDER_JUNK;
    }
}

void ph_sender_judge_envelope(struct ph_sender_checks *checks, struct ph_smtp_filter_call *call)
{
    struct ph_arena *arena = ph_conn_arena(call->conn); /* the reply is sent before the worker moves on */
    struct decision decision = {0};
    if (!checks->message.has_envelope_counted) {
        checks->message.has_envelope_counted = true;
        count_envelope(checks, call->conn);
    }
    weigh_blocklists(checks, arena, &decision);
    weigh_spf(checks, arena, &decision);
    apply_allow_list(checks, call->delivery, ph_delivery_recipient_count(call->delivery) - 1, &decision);
    (void)refuse(arena, &decision, call);
}

void ph_sender_judge_message(struct ph_sender_checks *checks, struct ph_smtp_filter_call *call)
{
    struct ph_arena *arena = ph_conn_arena(call->conn);
    struct decision decision = {0};
    weigh_blocklists(checks, arena, &decision);
    weigh_spf(checks, arena, &decision);
    if (checks->auth->checks_dmarc) {
        weigh_dmarc(checks, arena, &decision);
    }
    if (checks->message.dkim != NULL) {
        weigh_dkim(checks, arena, &decision);
    }
    if (is_author_verified(&checks->message)) {
        ph_delivery_set_author_verified(call->delivery);
    }
    apply_allow_list(checks, call->delivery, 0, &decision);
    count_message(checks, call, decision.action);
    if (decision.action != PH_SENDER_DEFER) {
        report_dmarc(checks, call);
    }
    if (refuse(arena, &decision, call)) {
        return;
    }
    struct ph_buf fields = PH_BUF(FIELD_BYTES_MAX);
    ph_sender_put_fields(checks, call->helo, &fields);
    ph_delivery_add_trace_field(call->delivery, ph_buf_view(&fields));
    ph_buf_fini(&fields);
    ph_delivery_set_spam(call->delivery,
                         &(struct ph_spam_verdict){.is_spam = decision.action == PH_SENDER_JUNK});
}
