/* SPDX-License-Identifier: Apache-2.0 */
/* The checks whose result differs between the servers of a cluster. */
#include <stdlib.h>

#include "admin/health/backup_state.h"
#include "admin/health/disk_holders.h"
#include "admin/health/health.h"
#include "admin/health/held_mail.h"
#include "admin/problems/survey.h"
#include "base/json.h"
#include "base/periodic.h"
#include "outbound/runner.h"

static const uint64_t HOUR_US = UINT64_C(3600) * 1000 * 1000;

/* The checks record their findings themselves, and may answer from their cache. So the survey must not end any. */
static void check_health(struct ph_survey *survey)
{
    struct ph_health_finding findings[PH_HEALTH_MAX];
    (void)ph_health_look(survey->op->admin->health, NULL, findings);
    for (unsigned id = PH_PROBLEM_STORE; id <= PH_PROBLEM_CRL; id++) {
        survey->is_unknown[id] = true;
    }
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
    json_t *state = NULL;
    ph_health_disk(admin->data_dir, admin->message_max_bytes, &disk);
    if (disk.status == PH_HEALTHY) {
        return;
    }
    (void)!ph_backup_state_read(admin, &state, NULL);
    json_t *holders = ph_disk_holders(admin->data_dir, state);
    for (size_t i = 0; i < json_array_size(holders); i++) {
        const json_t *holder = json_array_get(holders, i);
        const char *command = ph_json_text_or_empty(holder, "command");
        ph_survey_add(survey, (struct ph_problem){PH_PROBLEM_DISK_HELD, ph_json_text_or_empty(holder, "text"),
                                                  command, .command = command});
    }
    json_decref(holders);
    json_decref(state);
}

/* A job that runs on demand stays failing until its next run, so an old error is left out. A mirror's runs may last for days. */
static void check_jobs(struct ph_survey *survey)
{
    const struct ph_admin *admin = survey->op->admin;
    struct ph_arena *arena = &survey->op->arena;
    size_t count = 0;
    struct ph_periodic_status *jobs = ph_periodics_list(admin->log->jobs, &count);
    for (const struct ph_periodic_status *job = jobs; count > 0 && job < jobs + count; job++) {
        struct ph_problem problem = {PH_PROBLEM_JOB, .subject = job->name};
        if (job->is_failing &&
            (job->interval_ms > 0 || ph_real_us(admin->clock) < job->last_error_us + HOUR_US)) {
            problem.text = ph_arena_printf(arena, "the job %s fails: %s", job->name, job->last_error.text);
        } else if (job->running_us >= 6 * HOUR_US && !admin->is_mirror) {
            problem.text = ph_arena_printf(arena, "the job %s has not completed a run for %llu hours",
                                           job->name, (unsigned long long)(job->running_us / HOUR_US));
        }
        if (problem.text != NULL) {
            ph_survey_add(survey, problem);
        }
    }
    free(jobs);
}

void ph_survey_server(struct ph_survey *survey)
{
    struct ph_runner *runner = survey->op->admin->runner;
    check_health(survey);
    check_held_mail(survey);
    check_disk_holders(survey);
    check_jobs(survey);
    if (runner != NULL && ph_runner_is_hold_full(runner)) {
        ph_survey_add(survey,
                      (struct ph_problem){
                          PH_PROBLEM_UNDELIVERABLE_LIMIT,
                          "held mail has reached outbound.undeliverable_bytes, so further mail that can be "
                          "neither delivered nor returned is lost"});
    }
}
