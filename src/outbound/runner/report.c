/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What an operator sees of the runner: log events, the message history, and counters.
 */
#include "account/domain_settings.h"
#include "account/ids.h"
#include "base/local.h"
#include "base/problems.h"
#include "delivery/counting.h"
#include "mailbox/history.h"
#include "outbound/runner/runner-private.h"

static const char *const result_names[] = {
    [PH_RUNNER_SENT] = "sent",
    [PH_RUNNER_DEFERRED] = "deferred",
    [PH_RUNNER_FAILED] = "failed",
    [PH_RUNNER_EXPIRED] = "expired",
};

static const char *const notice_names[] = {
    [PH_RUNNER_NOTICE_FAILURE] = "failure",
    [PH_RUNNER_NOTICE_DELAY] = "delay",
    [PH_RUNNER_NOTICE_RELAYED] = "relayed",
};

uint32_t ph_report_hash_reply(const struct ph_queue_result *result)
{
    return ph_hash_bytes(ph_bytes_str(result->reply));
}

static void count(struct ph_runner *runner, uint64_t *counter)
{
    ph_runner_lock(runner);
    (*counter)++;
    ph_runner_unlock(runner);
}

static void begin_line(struct ph_log_line *line, const struct ph_attempt *attempt, enum ph_log_level level,
                       const char *event)
{
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&attempt->message->id, id);
    ph_log_begin(line, attempt->runner->options.log, level, event);
    ph_log_str(line, "id", id);
    ph_log_str(line, "sender", attempt->message->sender);
}

static void log_outcome(const struct ph_attempt *attempt, const struct ph_queue_outcome *outcome,
                        enum ph_runner_result result, const char *tls)
{
    const struct ph_queue_message *message = attempt->message;
    const uint64_t now_us = ph_real_us(attempt->runner->options.clock);
    struct ph_log_line line;
    begin_line(&line, attempt, PH_LOG_INFO, "outbound");
    ph_log_str(&line, "recipient", message->recipients[outcome->recipient].address);
    ph_log_str(&line, "result", result_names[result]);
    ph_log_str(&line, "status", outcome->result.status);
    if (outcome->result.remote_host[0] != '\0') {
        ph_log_str(&line, "host", outcome->result.remote_host);
    }
    if (tls != NULL) {
        ph_log_str(&line, "tls", tls[0] == '\0' ? "none" : tls);
    }
    ph_log_u64(&line, "attempt", message->attempts + 1ULL);
    ph_log_u64(&line, "delay_ms", now_us > message->queued_us ? (now_us - message->queued_us) / 1000 : 0);
    ph_log_str(&line, "reply", outcome->result.reply);
    ph_log_end(&line);
}

/* A deferral that repeats the previous reply is left out, or a dead destination would fill the disk. */
static void add_to_history(const struct ph_attempt *attempt, const struct ph_queue_outcome *outcome,
                           enum ph_runner_result result)
{
    const struct ph_queue_message *message = attempt->message;
    struct ph_by by = {.protocol = "server",
                       .trace = message->origin.trace[0] == '\0' ? NULL : message->origin.trace,
                       .message_id = message->origin.message_id};
    const struct ph_access server = {.is_administrator = true, .by = &by};
    /* The sender's history must not show where another customer's address leads. */
    const bool is_senders =
        message->user[0] == '\0' && ph_queue_account(message)[0] == '\0' &&
        !ph_domains_are_apart(attempt->runner->options.accounts, ph_bytes_str(ph_queue_owner(message)),
                              ph_bytes_str(message->sender));
    const struct ph_bytes sender = ph_bytes_str(message->sender);
    const struct ph_id user = !is_senders                            ? ph_queue_account_id(message)
                              : ph_id_is_set(message->sender_holder) ? message->sender_holder
                                                                     : ph_id_stored(sender);
    const bool is_repeated =
        result == PH_RUNNER_DEFERRED &&
        attempt->recipients[outcome->recipient].last_reply == ph_report_hash_reply(&outcome->result);
    if (is_repeated) {
        return;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_account_states *states = ph_accounts_states(attempt->runner->options.accounts);
    by.from = message->origin.from.len == 0 ? NULL : ph_arena_strdup(&arena, message->origin.from);
    const bool exists = ph_id_survives(states, user, message->queued_us);
    const struct ph_history_event event = {
        .name = result_names[result],
        .user = exists ? user : PH_NO_ID, /* the address and its domain may be another's now */
        .address = exists && is_senders && !ph_id_is_renamed(states, user) ? sender : PH_BYTES(""),
        .has_sender = true,
        .sender = ph_bytes_str(message->sender),
        .recipient = message->recipients[outcome->recipient].address,
        .remote_host = outcome->result.remote_host,
        .reason = outcome->result.reply,
        .ids = {&message->id, sizeof message->id, 1},
    };
    ph_history_tell(attempt->runner->options.mailboxes, &server, &event, NULL);
}

/* A digest of problems causes no bounce. Its first deferrals are usual with greylisting. */
static void note_digest(const struct ph_attempt *attempt, const struct ph_queue_outcome *outcome,
                        enum ph_runner_result result)
{
    enum { DEFERRALS_IGNORED = 3 };
    const struct ph_log *log = attempt->runner->options.log;
    const char *address = attempt->message->recipients[outcome->recipient].address;
    char text[640];
    if (result == PH_RUNNER_SENT) {
        ph_problem_clear(log, PH_PROBLEM_MAIL_UNSENT, address);
    } else if (result != PH_RUNNER_DEFERRED || attempt->message->attempts >= DEFERRALS_IGNORED) {
        (void)snprintf(text, sizeof text, "problems are mailed to %.254s, which takes no mail: %.300s",
                       address, outcome->result.reply);
        ph_problem_raise(log, &(struct ph_problem){PH_PROBLEM_MAIL_UNSENT, text, address});
    }
}

void ph_report_outcome(struct ph_attempt *attempt, const struct ph_queue_outcome *outcome, bool is_expired,
                       const char *tls)
{
    const enum ph_queue_state state = outcome->result.state;
    const enum ph_runner_result result = is_expired                  ? PH_RUNNER_EXPIRED
                                         : state == PH_QUEUE_SENT    ? PH_RUNNER_SENT
                                         : state == PH_QUEUE_PENDING ? PH_RUNNER_DEFERRED
                                                                     : PH_RUNNER_FAILED;
    count(attempt->runner, &attempt->runner->stats.results[result]);
    add_to_history(attempt, outcome, result);
    log_outcome(attempt, outcome, result, tls);
    const bool has_bounced = result >= PH_RUNNER_FAILED && attempt->message->origin.entry != PH_ENTRY_JOURNAL;
    if (has_bounced && !attempt->runner->is_ended) {
        ph_counting_bounced(attempt->runner->options.deliveries, attempt->message);
    }
    if (attempt->message->origin.entry == PH_ENTRY_PROBLEM) {
        note_digest(attempt, outcome, result);
    } else if (has_bounced && attempt->message->sender[0] == '\0') {
        ph_report_notice(attempt, PH_RUNNER_NOTICE_DROPPED, NULL,
                         "the undeliverable message has an empty sender, so no bounce is sent");
    }
    if (result >= PH_RUNNER_FAILED && attempt->message->origin.has_held_copy) {
        ph_undeliverable_report(attempt, outcome);
    }
}

void ph_report_notice(struct ph_attempt *attempt, enum ph_runner_notice notice, const char *id,
                      const char *reason)
{
    count(attempt->runner, &attempt->runner->stats.notices[notice]);
    struct ph_log_line line;
    if (notice == PH_RUNNER_NOTICE_DROPPED) {
        begin_line(&line, attempt, PH_LOG_WARNING, "dsn-dropped");
        ph_log_str(&line, "reason", reason);
    } else if (notice == PH_RUNNER_NOTICE_UNHELD) {
        begin_line(&line, attempt, PH_LOG_ERROR, "undeliverable-not-held");
        ph_log_str(&line, "reason", reason);
    } else {
        begin_line(&line, attempt, PH_LOG_INFO, "dsn");
        ph_log_str(&line, "type", notice_names[notice]);
        ph_log_str(&line, "dsn_id", id);
    }
    ph_log_end(&line);
}

void ph_report_error(const struct ph_attempt *attempt, const char *event, const struct ph_error *err)
{
    struct ph_log_line line;
    begin_line(&line, attempt, PH_LOG_WARNING, event);
    ph_log_error(&line, err);
    ph_log_end(&line);
}

void ph_report_connect_failure(const struct ph_runner *runner, const struct ph_route_host *host,
                               const struct ph_queue_result *failure)
{
    char address[PH_ADDRESS_TEXT_MAX];
    ph_address_format(&host->address, address);
    struct ph_log_line line;
    ph_log_begin(&line, runner->options.log, PH_LOG_INFO, "outbound-connect-failed");
    ph_log_str(&line, "host", host->name);
    ph_log_str(&line, "remote", address);
    ph_log_str(&line, "status", failure->status);
    ph_log_str(&line, "reason", failure->reply);
    ph_log_end(&line);
}
