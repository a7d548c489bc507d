/* SPDX-License-Identifier: Apache-2.0 */
/* The checks of the site that need no file of their own. */
#include "account/domain_settings.h"
#include "account/ids.h"
#include "admin/health/backup_state.h"
#include "admin/health/dns_watch.h"
#include "admin/health/erasure_state.h"
#include "admin/problems/survey.h"
#include "admin/tasks/recurring.h"
#include "admin/tasks/task_share.h"
#include "base/array.h"
#include "base/future.h"
#include "base/json.h"
#include "delivery/expand/postmaster.h"

/* ---- Backups and tasks ---- */

static void add_backup(struct ph_survey *survey)
{
    const struct ph_admin *admin = survey->op->admin;
    struct ph_error problem = {0};
    json_t *state = NULL;
    if (ph_backup_state_read(admin, &state, &problem) != PH_OK) {
        ph_survey_fail(survey, PH_PROBLEM_BACKUP, PH_PROBLEM_BACKUP_KEPT, "the state of backups", &problem);
        return;
    }
    const int result = ph_backup_state_check(state, ph_real_ms(admin->clock), &problem);
    if (result != PH_OK) {
        ph_survey_add(
            survey,
            (struct ph_problem){PH_PROBLEM_BACKUP, problem.text, result == PH_ENOTFOUND ? "none" : "",
                                .severity = result == PH_ENOTFOUND ? PH_SEVERITY_NOTICE : PH_SEVERITY_USUAL});
    }
    if (ph_backup_state_check_verification(admin->db, state, &problem) != PH_OK) {
        ph_survey_add(survey,
                      (struct ph_problem){PH_PROBLEM_BACKUP,
                                          ph_arena_strdup(&survey->op->arena, ph_bytes_str(problem.text)),
                                          "damaged", .command = "posthouse backup DIRECTORY --verify"});
    }
    const json_t *success = json_object_get(state, "lastSuccess");
    const char *went_back = ph_json_text(state, "wentBack");
    if (went_back != NULL) {
        ph_survey_add(survey, (struct ph_problem){PH_PROBLEM_BACKUP_NEWER, went_back});
    }
    if (ph_json_text(success, "gone") != NULL) {
        const char *text =
            ph_arena_printf(&survey->op->arena, PH_BACKUP_GONE " %s", ph_json_text(success, "gone"),
                            ph_json_text_or_empty(success, "directory"));
        ph_survey_add(survey, (struct ph_problem){PH_PROBLEM_BACKUP_GONE, text});
    }
    const char *cause = ph_json_text(success, "notPruned");
    if (cause != NULL && went_back == NULL) {
        const char *text =
            ph_arena_printf(&survey->op->arena, "the last backup to %s removed no old generations: %s",
                            ph_json_text_or_empty(success, "directory"), cause);
        ph_survey_add(survey, (struct ph_problem){PH_PROBLEM_BACKUP_KEPT, text});
    }
    json_decref(state);
}

/* After the deadline, the health check reports it. */
static void add_erasure(struct ph_survey *survey)
{
    const struct ph_admin *admin = survey->op->admin;
    struct ph_erasure_state state;
    struct ph_error err = {0};
    if (ph_erasure_state_get(admin->db, &state, &err) != PH_OK) {
        ph_survey_fail(survey, PH_PROBLEM_ERASURE_LEFT, PH_PROBLEM_ERASURE_LEFT, "the state of erasures",
                       &err);
    } else if (state.started_ms != state.complete_ms && !ph_erasure_is_overdue(admin)) {
        ph_survey_add(survey, (struct ph_problem){PH_PROBLEM_ERASURE_LEFT,
                                                  ph_problem_kinds[PH_PROBLEM_ERASURE_LEFT].what,
                                                  .since_us = state.started_ms * 1000});
    }
}

static bool is_of_customer(struct ph_survey *survey, const struct ph_task_row *row)
{
    return ph_task_submitter(survey->op->admin->accounts, row->arguments, &survey->op->arena).len > 0;
}

/* A customer's task neither raises nor ends the problem. A failed backup has its own. */
static void add_failed_task(struct ph_survey *survey, const struct ph_task_row *row)
{
    struct ph_arena *arena = &survey->op->arena;
    char id[PH_UUID_TEXT_LEN + 1];
    for (const struct ph_task_row *later = row->next; later != NULL; later = later->next) {
        if (ph_bytes_eq(later->operation, row->operation) &&
            (later->state == PH_TASK_COMPLETED || later->state == PH_TASK_FAILED) &&
            !is_of_customer(survey, later)) {
            return;
        }
    }
    if (is_of_customer(survey, row) || ph_bytes_eq(row->operation, PH_BYTES("backup"))) {
        return;
    }
    const char *operation = ph_arena_strdup(arena, row->operation);
    ph_uuid_format(&row->id, id);
    ph_survey_add(survey,
                  (struct ph_problem){
                      PH_PROBLEM_TASK, ph_arena_printf(arena, "the last task `%s` has failed", operation),
                      operation, .command = ph_arena_printf(arena, "posthouse task show %s", id),
                      .since_us = (uint64_t)row->ended_ms * 1000});
}

static void add_scrub(void *ctx, const char *operation, int64_t since_ms)
{
    struct ph_survey *survey = ctx;
    const struct ph_admin *admin = survey->op->admin;
    const long long days = (ph_real_ms(admin->clock) - since_ms) / INT64_C(86400000);
    if (admin->scrub_days > 0 && days >= 3LL * admin->scrub_days) {
        const char *text = ph_arena_printf(&survey->op->arena, "`%s` has not completed a scrub for %lld days",
                                           operation, days);
        ph_survey_add(survey, (struct ph_problem){PH_PROBLEM_SCRUB, text, operation});
    }
}

static void add_tasks(struct ph_survey *survey)
{
    struct ph_task_row *rows = NULL;
    struct ph_error err = {0};
    if (ph_store_task_list(survey->op->admin->db, &survey->op->arena, &rows, &err) != PH_OK) {
        ph_survey_fail(survey, PH_PROBLEM_TASK, PH_PROBLEM_SCRUB, "the tasks", &err);
        return;
    }
    for (const struct ph_task_row *row = rows; row != NULL; row = row->next) {
        if (row->state == PH_TASK_FAILED) {
            add_failed_task(survey, row);
        }
    }
    ph_schedule_looks(survey->op->admin, rows, add_scrub, survey);
}

/* ---- Accounts ---- */

struct account_states {
    struct ph_survey *survey;
    PH_ARRAY(struct ph_bytes) texts; /* a name, then its value */
};

static void copy_state(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    struct account_states *found = ctx;
    struct ph_arena *arena = &found->survey->op->arena;
    ph_array_push(&found->texts, ph_arena_bytes(arena, ph_bytes_first(name, ph_bytes_find(name, '\t'))));
    ph_array_push(&found->texts, ph_arena_bytes(arena, value));
}

/* OWNER is the text of an id, or an unclaimed name. */
static void add_account(struct ph_survey *survey, enum ph_account_state state, struct ph_bytes owner,
                        const char *value)
{
    struct ph_arena *arena = &survey->op->arena;
    struct ph_accounts *accounts = survey->op->admin->accounts;
    const struct ph_id user =
        state == PH_ACCOUNT_UNCLAIMED ? ph_user_id(accounts, owner) : ph_id_stored(owner);
    if ((state != PH_ACCOUNT_REMOVING && !ph_user_is_current(accounts, user)) ||
        (state == PH_ACCOUNT_CONTESTED && !ph_user_is_suspended(accounts, user))) {
        return;
    }
    const struct ph_bytes address = ph_user_name(accounts, user);
    const char *name = ph_arena_strdup(arena, address);
    struct ph_problem item = {.id = PH_PROBLEM_ACCOUNT,
                              .subject = ph_arena_printf(arena, "%c %s", state, name),
                              .domain = ph_arena_strdup(arena, ph_domain_of(address))};
    if (state == PH_ACCOUNT_REMOVING) {
        item.text = ph_arena_printf(arena, "the removal of %s has not ended", name);
        /* The command would remove a new holder of the address. */
        item.command = ph_user_is_current(accounts, user) ||
                               ph_user_check(accounts, ph_user_id(accounts, address), NULL) == PH_ENOTFOUND
                           ? ph_arena_printf(arena, "posthouse user remove %s", name)
                           : "posthouse status";
    } else if (state == PH_ACCOUNT_ACCESS_LEFT) {
        item.text = ph_arena_printf(
            arena, "`user %s` for %s did not reach every datacenter; forwards and credentials may be left",
            value, name);
        item.command = ph_arena_printf(arena, "posthouse user %s %s", value, name);
    } else if (state == PH_ACCOUNT_UNCLAIMED) {
        item.text = ph_arena_printf(
            arena, "%s was added while a datacenter was unreachable, and works only where it was added",
            name);
        item.command = "posthouse status";
    } else {
        item.text = ph_arena_printf(
            arena,
            "%s was given to two people, and is free again; %s has the mail of one: rename it, set its password and resume it",
            value, name);
        item.command = ph_arena_printf(arena, "posthouse user show %s", name);
    }
    if (json_object_get(survey->domains, item.domain) != NULL) {
        ph_survey_add(survey, item);
    }
}

static void add_accounts(struct ph_survey *survey)
{
    static const enum ph_account_state states[] = {PH_ACCOUNT_REMOVING, PH_ACCOUNT_UNCLAIMED,
                                                   PH_ACCOUNT_CONTESTED, PH_ACCOUNT_ACCESS_LEFT};
    for (size_t i = 0; i < sizeof states / sizeof states[0]; i++) {
        struct account_states found = {.survey = survey};
        ph_account_state_each(ph_accounts_states(survey->op->admin->accounts), states[i], PH_BYTES(""),
                              copy_state, &found);
        for (size_t at = 0; at < found.texts.count; at += 2) {
            add_account(survey, states[i], found.texts.items[at],
                        ph_arena_strdup(&survey->op->arena, found.texts.items[at + 1]));
        }
        ph_array_fini(&found.texts);
    }
}

/* ---- DNS ---- */

struct dns_progress {
    size_t checked; /* domains */
    int64_t oldest_ms;
    bool is_running;
    const char *failure;
};

/* Adds the problems of the domain NAME, or of the host for "". */
static void add_name(struct ph_survey *survey, const char *name, struct dns_progress *progress)
{
    struct ph_arena *arena = &survey->op->arena;
    json_auto_t *state = ph_dns_watch_get(survey->op->admin->dns_watch, name, &progress->is_running);
    json_t *problems = json_object_get(state, "problems");
    for (void *at = json_object_iter(problems); at != NULL; at = json_object_iter_next(problems, at)) {
        struct ph_problem problem = {PH_PROBLEM_DNS, json_string_value(json_object_iter_value(at)),
                                     json_object_iter_key(at)};
        if (name[0] != '\0') {
            problem.domain = name;
            problem.command = ph_arena_printf(arena, "posthouse doctor %s", name);
            problem.page = ph_arena_printf(arena, "#/domains/%s/dns", name);
        }
        ph_survey_add(survey, problem);
    }
    const json_t *failure = json_object_get(state, "failure");
    const int64_t time_ms = json_integer_value(json_object_get(state, "time_ms"));
    if (state == NULL || json_string_length(failure) > 0) {
        json_object_set_new(survey->dns_unknown, name, json_true());
    }
    if (json_string_length(failure) > 0) {
        progress->failure = progress->failure == NULL
                                ? ph_arena_printf(arena, "%s", json_string_value(failure))
                                : progress->failure;
    } else if (state != NULL && name[0] != '\0') {
        progress->oldest_ms =
            progress->checked++ == 0 || time_ms < progress->oldest_ms ? time_ms : progress->oldest_ms;
    }
}

/* Returns the member "dns" of the result. */
static json_t *add_dns(struct ph_survey *survey)
{
    const struct ph_admin *admin = survey->op->admin;
    json_t *domains = survey->domains;
    struct dns_progress progress = {0};
    if (admin->dns_watch != NULL) {
        if (survey->is_of_site) {
            add_name(survey, "", &progress);
        }
        for (void *at = json_object_iter(domains); at != NULL; at = json_object_iter_next(domains, at)) {
            add_name(survey, json_object_iter_key(at), &progress);
        }
    }
    if (progress.failure != NULL) {
        const char *text =
            ph_arena_printf(&survey->op->arena, "the DNS check is incomplete: %s", progress.failure);
        ph_survey_add(
            survey, (struct ph_problem){PH_PROBLEM_DNS, text, "incomplete", .severity = PH_SEVERITY_NOTICE});
    }
    return json_pack("{s:I, s:I, s:b, s:o}", "domains", (json_int_t)json_object_size(domains), "checked",
                     (json_int_t)progress.checked, "running", progress.is_running, "oldest",
                     progress.checked == 0 ? json_null() : ph_op_date(progress.oldest_ms));
}

/* ---- All ---- */

/* If the site has a domain of its own, the DNS check reports a missing postmaster there. */
static void add_postmaster(struct ph_survey *survey)
{
    struct ph_operation *op = survey->op;
    struct ph_bytes domain = {0};
    struct ph_error err = {0};
    if (json_object_size(survey->domains) > 0 && op->admin->deliveries != NULL &&
        ph_site_domain(op->admin->deliveries, &op->arena, &domain, &err) == PH_ENOTFOUND) {
        ph_survey_add(survey, (struct ph_problem){PH_PROBLEM_POSTMASTER, err.text});
    }
}

void ph_survey_site(struct ph_survey *survey)
{
    if (survey->is_of_site) {
        add_backup(survey);
        add_erasure(survey);
        add_postmaster(survey);
        ph_survey_mail_addresses(survey);
    }
    if (survey->is_of_site && survey->op->admin->tasks != NULL) {
        add_tasks(survey);
    }
    add_accounts(survey);
    if (survey->with_dns) {
        survey->dns = add_dns(survey);
    } else {
        survey->is_unknown[PH_PROBLEM_DNS] = true;
    }
}
