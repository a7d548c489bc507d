/* SPDX-License-Identifier: Apache-2.0 */
/* Each recipient gets a message of their own, so that one who takes no mail does not delay or repeat that of the others. */
#include "admin/problems/mail.h"

#include <stdlib.h>

#include "account/domain_settings.h"
#include "admin/core/rights.h"
#include "admin/problems/mail_ledger.h"
#include "admin/problems/rows.h"
#include "admin/problems/survey.h"
#include "auth/roles.h"
#include "base/future.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/periodic.h"
#include "delivery/notice/problem_digest.h"

enum { COMMAND_MS = 60 * 1000 };

struct ph_problem_mail {
    const struct ph_problem_watch_options *options;
    json_t *ledgers;      /* by their keys */
    json_t *stored;       /* the same, as this server has last read or written them */
    uint64_t settling_us; /* a deadline, before which nothing counts as resolved; 0 before the first run */
};

struct recipient {
    const char *address;
    const struct ph_grant *grant; /* NULL for an address of the site */
};

/* ---- What a recipient gets ---- */

static bool is_of_kind(const json_t *item, enum ph_problem_id id)
{
    return strcmp(ph_json_text_or_empty(item, "kind"), ph_problem_kinds[id].name) == 0;
}

/* Mail about this mail could cause itself again. `connections` is critical only during a drain, which an operator has asked for. */
static bool is_mailed(const struct ph_admin *admin, const json_t *item)
{
    const enum ph_severity severity = ph_problem_item_severity(item);
    /* A command that is still running looks like one that was interrupted. */
    if (is_of_kind(item, PH_PROBLEM_ACCOUNT) &&
        ph_is_recent(ph_json_number(item, "since_s") * 1000, ph_real_seconds(admin->clock) * 1000,
                     COMMAND_MS)) {
        return false;
    }
    return severity > PH_SEVERITY_NOTICE && ph_json_text(item, "needs") == NULL &&
           !is_of_kind(item, PH_PROBLEM_MAIL_ADDRESS) &&
           !(is_of_kind(item, PH_PROBLEM_CONNECTIONS) && severity == PH_SEVERITY_CRITICAL);
}

static json_t *items_for(const struct ph_admin *admin, const struct ph_grant *grant, const json_t *all)
{
    json_t *items = json_object();
    for (size_t i = 0; i < json_array_size(all); i++) {
        const json_t *item = json_array_get(all, i);
        const struct ph_bytes domain = ph_json_bytes(item, "domain");
        const bool is_covered = grant == NULL || (domain.len > 0 && ph_grant_covers(grant, domain));
        json_t *shown = is_covered && is_mailed(admin, item) ? ph_problem_item_for(admin, grant, item) : NULL;
        if (shown != NULL) {
            json_object_set(shown, "last_us", json_object_get(item, "last_us"));
            json_object_set_new(items, ph_json_text_or_empty(item, "id"), shown);
        }
    }
    return items;
}

/* A domain may have left the role, or have got another customer. Its problems must not appear as resolved. */
static void drop_foreign(const struct ph_admin *admin, const struct ph_grant *grant, json_t *ledger)
{
    json_t *entries = json_object_get(ledger, "problems");
    for (void *at = json_object_iter(entries), *next; at != NULL; at = next) {
        const json_t *entry = json_object_iter_value(at);
        next = json_object_iter_next(entries, at);
        if (!ph_grant_covers_at(grant, admin->accounts, ph_json_bytes(entry, "domain"),
                                (uint64_t)ph_json_number(entry, "seen_us"))) {
            json_object_del(entries, json_object_iter_key(at));
        }
    }
}

/* ---- One recipient ---- */

static void send_digest(const struct ph_problem_mail *mail, struct recipient to,
                        const struct ph_ledger *ledger)
{
    const struct ph_admin *admin = mail->options->admin;
    struct ph_buf counts = PH_BUF(128);
    struct ph_buf text = PH_BUF(SIZE_MAX / 2);
    struct ph_error err = {0};
    struct ph_log_line line;
    char subject[512];
    ph_ledger_put_digest(ledger, to.grant != NULL, &counts, &text);
    (void)snprintf(subject, sizeof subject, "Problems of %.255s: %.*s",
                   to.grant != NULL ? "your mail domains" : mail->options->hostname, (int)counts.len,
                   (const char *)counts.ptr);
    const int result =
        ph_problem_digest_send(admin->deliveries, to.address, subject, ph_buf_view(&text), &err);
    ph_ledger_note_attempt(ledger, result == PH_OK);
    ph_log_begin(&line, admin->log, result == PH_OK ? PH_LOG_INFO : PH_LOG_WARNING,
                 result == PH_OK ? "problems-mailed" : "problems-not-mailed");
    ph_log_str(&line, "to", to.address);
    ph_log_bytes(&line, "changes", ph_buf_view(&counts));
    if (result != PH_OK) {
        ph_log_error(&line, &err);
    }
    ph_log_end(&line);
    ph_buf_fini(&counts);
    ph_buf_fini(&text);
}

/* Stores LEDGER, or removes the row for NULL. After a failure, the next run tries again. */
static void store(struct ph_problem_mail *mail, const char *key, const json_t *ledger)
{
    const json_t *stored = json_object_get(mail->stored, key);
    if ((ledger == NULL ? stored == NULL : json_equal(ledger, stored)) ||
        ph_problem_ledger_write(mail->options->admin->db, key, ledger, &(struct ph_error){0}) != PH_OK) {
        return;
    }
    if (ledger == NULL) {
        json_object_del(mail->stored, key);
    } else {
        json_object_set_new(mail->stored, key, json_deep_copy(ledger));
    }
}

/* Adds the recipient's ledger to KEPT. */
static void serve(struct ph_problem_mail *mail, const struct ph_problem_mail_run *run, struct recipient to,
                  json_t *kept, struct ph_arena *arena)
{
    const struct ph_problem_watch_options *options = mail->options;
    const char *key = ph_problem_ledger_key(to.address, to.grant != NULL, arena);
    if (json_object_get(kept, key) != NULL) {
        return;
    }
    json_t *known = json_object_get(mail->ledgers, key);
    const struct ph_ledger ledger = {.json = known != NULL ? json_incref(known) : ph_ledger_new(),
                                     .items = items_for(options->admin, to.grant, run->items),
                                     .now_us = ph_real_us(options->admin->clock),
                                     .check_seconds = options->check_seconds,
                                     .per_day = options->mail_per_day,
                                     .can_settle = ph_now_us() >= mail->settling_us};
    drop_foreign(options->admin, to.grant, ledger.json);
    for (size_t i = 0; i < json_array_size(run->items);
         i++) { /* an accepted problem is not resolved either */
        const json_t *item = json_array_get(run->items, i);
        if (ph_json_flag(item, "accepted")) {
            json_object_del(json_object_get(ledger.json, "problems"), ph_json_text_or_empty(item, "id"));
        }
    }
    ph_ledger_update(&ledger, run->is_partial);
    if (run->may_send && !ph_periodic_is_stopping(run->job) && ph_ledger_is_due(&ledger)) {
        send_digest(mail, to, &ledger);
    }
    if (!run->is_partial) {
        store(mail, key, ph_ledger_is_empty(ledger.json) ? NULL : ledger.json);
    }
    json_object_set_new(kept, key, ledger.json);
    json_decref(ledger.items);
}

/* ---- All recipients ---- */

/* If the rows are not as this server has left them, another reporter has written them, and they replace the ledgers in memory. */
static bool read_ledgers(struct ph_problem_mail *mail)
{
    json_t *rows = json_object();
    const bool is_read =
        ph_problem_ledgers_read(mail->options->admin->db, rows, &(struct ph_error){0}) == PH_OK;
    if (is_read && !json_equal(rows, mail->stored)) {
        json_decref(mail->ledgers);
        json_decref(mail->stored);
        mail->ledgers = json_deep_copy(rows);
        mail->stored = json_incref(rows);
    }
    json_decref(rows);
    return is_read;
}

/* The other roles could not carry out the remedies. */
static bool is_customer(const struct ph_admin *admin, const struct ph_administrator *one)
{
    return ph_grant_is_limited(&one->role.grant) && strcmp(one->role.name, "administrator") == 0 &&
           !ph_user_is_blocked(admin->accounts, one->user);
}

void ph_problem_mail_run(struct ph_problem_mail *mail, const struct ph_problem_mail_run *given)
{
    const struct ph_problem_watch_options *options = mail->options;
    struct ph_problem_mail_run run = *given;
    struct ph_arena arena;
    json_t *kept = json_object();
    ph_arena_init(&arena, 0);
    run.is_partial = run.is_partial || !read_ledgers(mail);
    if (mail->settling_us == 0) {
        mail->settling_us = ph_after_ms((uint64_t)ph_ledger_settle_seconds(options->check_seconds) * 1000);
    }
    for (unsigned i = 0; i < options->mail_to_count; i++) {
        serve(mail, &run, (struct recipient){options->mail_to[i]}, kept, &arena);
    }
    for (const struct ph_administrator *one =
             options->mails_customers ? ph_roles_list(options->admin->accounts, &arena) : NULL;
         one != NULL; one = one->next) {
        if (is_customer(options->admin, one)) {
            serve(mail, &run, (struct recipient){ph_arena_strdup(&arena, one->address), &one->role.grant},
                  kept, &arena);
        }
    }
    for (void *at = json_object_iter(mail->stored), *next; at != NULL && !run.is_partial; at = next) {
        next = json_object_iter_next(mail->stored, at);
        if (json_object_get(kept, json_object_iter_key(at)) == NULL) {
            store(mail, json_object_iter_key(at), NULL);
        }
    }
    json_decref(mail->ledgers);
    mail->ledgers = kept;
    ph_arena_fini(&arena);
}

void ph_problem_mail_forget(struct ph_problem_mail *mail)
{
    json_object_clear(mail->ledgers);
    json_object_clear(mail->stored);
    mail->settling_us = 0;
}

struct ph_problem_mail *ph_problem_mail_new(const struct ph_problem_watch_options *options)
{
    if (options->mail_to_count == 0 && !options->mails_customers) {
        return NULL;
    }
    struct ph_problem_mail *mail = ph_zalloc(sizeof *mail);
    *mail = (struct ph_problem_mail){options, json_object(), json_object()};
    return mail;
}

void ph_problem_mail_free(struct ph_problem_mail **mail)
{
    if (*mail != NULL) {
        json_decref((*mail)->ledgers);
        json_decref((*mail)->stored);
        free(*mail);
        *mail = NULL;
    }
}

/* ---- The check of the addresses ---- */

/* A site without a domain is still being set up. */
void ph_survey_mail_addresses(struct ph_survey *survey)
{
    struct ph_operation *op = survey->op;
    if (op->admin->problem_watch == NULL || op->admin->deliveries == NULL ||
        json_object_size(survey->domains) == 0) {
        return;
    }
    const struct ph_problem_watch_options *options = ph_problem_watch_options(op->admin->problem_watch);
    for (unsigned i = 0; i < options->mail_to_count; i++) {
        const char *address = options->mail_to[i];
        struct ph_error err = {0};
        const int result = ph_problem_digest_check(op->admin->deliveries, address, &err);
        if (ph_error_is_trouble(result)) {
            ph_survey_fail(survey, PH_PROBLEM_MAIL_ADDRESS, PH_PROBLEM_MAIL_ADDRESS,
                           "the recipients of problems.mail_to", &err);
        } else if (result != PH_OK) {
            const char *text = ph_arena_printf(
                &op->arena, "problems are mailed to %s, which takes no mail: %s", address, err.text);
            ph_survey_add(survey, (struct ph_problem){PH_PROBLEM_MAIL_ADDRESS, text, address});
        }
    }
}
