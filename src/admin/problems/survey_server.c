/* SPDX-License-Identifier: Apache-2.0 */
/* The checks whose result differs between the servers of a cluster. */

#include "account/account_state.h"
#include "account/lost_writes.h"
#include "admin/health/backup_state.h"
#include "admin/health/disk_holders.h"
#include "admin/health/health.h"
#include "admin/health/held_mail.h"
#include "admin/problems/survey.h"
#include "base/json.h"
#include "base/local.h"
#include "base/periodic.h"
#include "delivery/policy/rules.h"
#include "outbound/route/hop.h"
#include "outbound/runner.h"

static const uint64_t HOUR_US = UINT64_C(3600) * 1000 * 1000;
static const uint64_t DATACENTER_PATIENCE_US = UINT64_C(20) * 1000 * 1000;

/* The checks record their findings themselves, and may answer from their cache. So the survey must not end any.
 * Returns whether the store fails its check. */
static bool check_health(struct ph_survey *survey)
{
    struct ph_health_finding findings[PH_HEALTH_MAX];
    const unsigned count = ph_health_look(survey->op->admin->health, NULL, findings);
    for (unsigned id = PH_PROBLEM_STORE; id <= PH_PROBLEM_CRL; id++) {
        survey->is_unknown[id] = true;
    }
    bool is_down = false;
    for (unsigned i = 0; i < count; i++) {
        is_down |= findings[i].status == PH_UNHEALTHY &&
                   strcmp(findings[i].component, ph_problem_kinds[PH_PROBLEM_STORE].name) == 0;
    }
    return is_down;
}

/* The health check names no user, because monitoring may not know who is held. */
static void check_held_mail(struct ph_survey *survey)
{
    const struct ph_held_mail held = ph_held_mail_get(survey->op->admin);
    if (held.fills_disk) {
        const char *text =
            ph_arena_printf(&survey->op->arena, "%s has the most deleted mail under a legal hold: %llu MiB",
                            held.largest, (unsigned long long)((held.largest_bytes + (1 << 20) - 1) >> 20));
        ph_survey_add(survey, (struct ph_problem){PH_PROBLEM_DISK_HOLDS, text, "legal holds"});
    }
}

static void check_disk_holders(struct ph_survey *survey)
{
    const struct ph_admin *admin = survey->op->admin;
    struct ph_health_finding disk = {0};
    json_auto_t *state = NULL;
    ph_health_disk(admin->data_dir, admin->message_max_bytes, &disk);
    if (disk.status == PH_HEALTHY) {
        return;
    }
    (void)!ph_backup_state_read(admin, &state, NULL);
    json_auto_t *holders = ph_disk_holders(admin->data_dir, state);
    for (size_t i = 0; i < json_array_size(holders); i++) {
        const json_t *holder = json_array_get(holders, i);
        const char *command = ph_json_text_or_empty(holder, "command");
        ph_survey_add(survey, (struct ph_problem){PH_PROBLEM_DISK_HELD, ph_json_text_or_empty(holder, "text"),
                                                  command, .command = command});
    }
}

static bool fails_by_outage(const struct ph_periodic_status *job)
{
    const int code = job->last_error.code;
    return job->is_failing &&
           (code == PH_EUNAVAILABLE || code == PH_EUNKNOWN_OUTCOME || code == PH_EBUSY || code == PH_EFULL);
}

static bool needs_every_datacenter(const struct ph_periodic_status *job)
{
    return ph_bytes_has_word(
        PH_BYTES("account-feed account-resume change-retries content deleter queue-lanes"),
        ph_bytes_str(job->name));
}

/* The feed's position outlasts a restart. No repair is needed while Cassandra keeps hints. */
static void report_datacenter(struct ph_survey *survey, const struct ph_periodic_status *job)
{
    const struct ph_admin *admin = survey->op->admin;
    struct ph_arena *arena = &survey->op->arena;
    const uint64_t now_us = ph_real_us(admin->clock);
    const uint64_t confirmed_us = ph_account_states_confirmed_us(ph_accounts_states(admin->accounts));
    const struct ph_problem problem = {
        PH_PROBLEM_DATACENTER,
        ph_arena_printf(arena, "a datacenter does not respond: %s", job->last_error.text),
        .since_us = job->last_success_us};
    struct ph_problem dated = problem;
    dated.since_us = confirmed_us < now_us ? confirmed_us : now_us;
    dated = ph_lost_writes_add_deadline(admin->db, dated, now_us, arena);
    const bool needs_repair = dated.severity == PH_SEVERITY_CRITICAL ||
                              dated.since_us + (PH_HINT_WINDOW_SECONDS * UINT64_C(1000000)) < now_us;
    ph_survey_add(survey, needs_repair ? dated : problem);
}

/* The driver knows only the local nodes, but the job account-feed reads from every datacenter every ten seconds.
 * Returns whether it fails. One failed read is not reported. */
static bool check_datacenters(struct ph_survey *survey, const struct ph_periodic_status *jobs, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const struct ph_periodic_status *job = &jobs[i];
        if (strcmp(job->name, "account-feed") != 0 || !fails_by_outage(job)) {
            continue;
        }
        if (ph_real_us(survey->op->admin->clock) - job->last_success_us >= DATACENTER_PATIENCE_US) {
            report_datacenter(survey, job);
        }
        return true;
    }
    return false;
}

/* An outage of the store or of a datacenter is one problem, however many jobs it stops.
 * A job stays failing while it has nothing to do, so an error that it has not repeated is left out. A mirror's runs may last for days. */
static void check_jobs(struct ph_survey *survey, bool is_store_down)
{
    const struct ph_admin *admin = survey->op->admin;
    struct ph_arena *arena = &survey->op->arena;
    size_t count = 0;
    PH_LOCAL_HEAP struct ph_periodic_status *jobs = ph_periodics_list(admin->log->jobs, &count);
    const bool is_cut_off = !is_store_down && check_datacenters(survey, jobs, count);
    for (const struct ph_periodic_status *job = jobs; count > 0 && job < jobs + count; job++) {
        if (fails_by_outage(job) && (is_store_down || (is_cut_off && needs_every_datacenter(job)))) {
            continue;
        }
        struct ph_problem problem = {PH_PROBLEM_JOB, .subject = job->name};
        if (job->is_failing &&
            ph_real_us(admin->clock) < job->last_error_us + HOUR_US + (job->interval_ms * UINT64_C(2000))) {
            problem.text = ph_arena_printf(arena, "the job %s fails: %s", job->name, job->last_error.text);
        } else if (job->running_us >= 6 * HOUR_US && !admin->is_mirror) {
            problem.text = ph_arena_printf(arena, "the job %s has not completed a run for %llu hours",
                                           job->name, (unsigned long long)(job->running_us / HOUR_US));
        }
        if (problem.text != NULL) {
            ph_survey_add(survey, problem);
        }
    }
}

static void check_route_ports(struct ph_survey *survey)
{
    struct ph_arena *arena = &survey->op->arena;
    const struct ph_admin *admin = survey->op->admin;
    for (const struct ph_rule *rule =
             admin->runner == NULL ? NULL : ph_rules_of(admin->accounts, PH_RULE_ROUTE, PH_BYTES(""), arena);
         rule != NULL; rule = rule->next) {
        struct ph_hop hop;
        if (ph_hop_parse(rule->value, &hop, NULL) == PH_OK && ph_hop_check_port(&hop, NULL) != PH_OK) {
            const char *pattern = ph_arena_strdup(arena, rule->subject);
            ph_survey_add(survey,
                          (struct ph_problem){
                              PH_PROBLEM_ROUTE_PORT,
                              ph_arena_printf(arena, "the route %s uses port %u, which the sandbox blocks",
                                              pattern, hop.endpoint.port),
                              pattern});
        }
    }
}

void ph_survey_server(struct ph_survey *survey)
{
    struct ph_runner *runner = survey->op->admin->runner;
    const bool is_store_down = check_health(survey);
    check_held_mail(survey);
    check_disk_holders(survey);
    check_jobs(survey, is_store_down);
    check_route_ports(survey);
    if (runner != NULL && ph_runner_is_hold_full(runner)) {
        ph_survey_add(
            survey,
            (struct ph_problem){
                PH_PROBLEM_UNDELIVERABLE_LIMIT,
                "held mail has reached outbound.undeliverable_bytes, so incoming mail for outside addresses is deferred, unless its customer has little of it"});
    }
}
