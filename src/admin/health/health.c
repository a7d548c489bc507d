/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One look at a time for each component. Whoever asks begins it where the last result is too old, then waits for it with
 * all others that ask.
 */
#include "admin/health/health.h"

#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "admin/core/operations.h"
#include "admin/health/health-private.h"
#include "admin/health/held_mail.h"
#include "base/jobs.h"
#include "base/mem.h"
#include "base/problems.h"
#include "base/thread.h"

enum { KEEP_MS = 1000, PATIENCE_MS = 5000 };

struct look {
    struct ph_job job; /* first: a job is its look */
    struct ph_health *health;
    const struct ph_health_check *check;
    bool is_running;
    bool is_known;
    uint64_t began_ms;
    struct ph_health_finding last;
    enum ph_health_status logged;
};

struct ph_health {
    struct ph_health_options options;
    struct ph_jobs *jobs; /* a thread for each check that may block: none waits for another */
    pthread_mutex_t lock;
    struct ph_cond changed;
    unsigned count;
    struct look looks[PH_HEALTH_MAX];
    struct ph_held_mail_cache held_mail;
};

struct ph_held_mail_cache *ph_health_held_mail(struct ph_health *health)
{
    return &health->held_mail;
}

const char *ph_health_status_name(enum ph_health_status status)
{
    static const char *const names[] = {
        [PH_HEALTHY] = "healthy", [PH_DEGRADED] = "degraded", [PH_UNHEALTHY] = "unhealthy"};
    return names[status];
}

static const char *component_of(const struct look *look)
{
    return ph_problem_kinds[look->check->problem].name;
}

static void record(const struct look *look, const struct ph_health_finding *finding)
{
    const struct ph_admin *admin = look->health->options.admin;
    char text[sizeof finding->cause + 32];
    if (finding->status == PH_HEALTHY) {
        ph_problem_clear(admin->log, look->check->problem, NULL);
        return;
    }
    (void)snprintf(text, sizeof text, "%s: %s", finding->component, finding->cause);
    struct ph_problem problem = {look->check->problem, text,
                                 .severity = finding->status == PH_UNHEALTHY ? PH_SEVERITY_CRITICAL
                                                                             : PH_SEVERITY_WARNING};
    if (problem.id == PH_PROBLEM_CERTIFICATES && admin->acme != NULL) {
        problem.command = "posthouse certificate list";
        problem.page = "#/certificates";
    }
    char command[PATH_MAX + 64];
    if (problem.id == PH_PROBLEM_DISK) { /* the largest directories of the whole file system */
        (void)snprintf(command, sizeof command, "du -xh -d 4 $(stat -L -c %%m %s) | sort -h | tail -20",
                       admin->data_dir);
        problem.command = command;
    }
    ph_problem_raise(admin->log, &problem);
}

/* Degrades the healthy FINDINGS by the problems that other code has reported for their components. */
static void add_reported(const struct ph_log *log, struct ph_health_finding *findings, unsigned count)
{
    struct ph_arena arena;
    size_t problem_count = 0;
    ph_arena_init(&arena, 0);
    const struct ph_problem *problems = ph_problems_list(log, &arena, &problem_count);
    for (size_t i = 0; i < problem_count; i++) {
        const char *component = ph_problem_kinds[problems[i].id].component;
        for (unsigned k = 0; component != NULL && k < count; k++) {
            if (findings[k].status == PH_HEALTHY && strcmp(findings[k].component, component) == 0) {
                findings[k].status = problems[i].id == PH_PROBLEM_FRONT_DOWN ? PH_UNHEALTHY : PH_DEGRADED;
                (void)snprintf(findings[k].cause, sizeof findings[k].cause, "%s", problems[i].text);
            }
        }
    }
    ph_arena_fini(&arena);
}

/* The log has each change once, however often it is asked. */
static void log_change(struct look *look, const struct ph_health_finding *finding)
{
    record(look, finding);
    if (finding->status == look->logged) {
        return;
    }
    look->logged = finding->status;
    struct ph_log_line line;
    ph_log_begin(&line, look->health->options.admin->log,
                 finding->status == PH_HEALTHY ? PH_LOG_INFO : PH_LOG_WARNING, "health");
    ph_log_str(&line, "component", finding->component);
    ph_log_str(&line, "status", ph_health_status_name(finding->status));
    ph_log_str(&line, "reason", finding->cause);
    ph_log_end(&line);
}

static void run(struct ph_job *job)
{
    struct look *look = (struct look *)(void *)job;
    struct ph_health *health = look->health;
    struct ph_health_finding finding = {.component = component_of(look)};
    look->check->run(&health->options, &finding);
    pthread_mutex_lock(&health->lock);
    look->last = finding;
    look->is_known = true;
    look->is_running = false;
    log_change(look, &finding);
    ph_cond_broadcast(&health->changed);
    pthread_mutex_unlock(&health->lock);
}

static uint64_t now_ms(const struct ph_health *health)
{
    return ph_mono_ms(health->options.admin->clock);
}

/* With the lock, which is given back while a quick check runs. */
static void begin_locked(struct look *look)
{
    struct ph_health *health = look->health;
    if (look->is_running || (look->is_known && now_ms(health) < look->began_ms + KEEP_MS)) {
        return;
    }
    look->is_running = true;
    look->began_ms = now_ms(health);
    if (look->check->may_block && ph_jobs_submit(health->jobs, &look->job) == PH_OK) {
        return;
    }
    pthread_mutex_unlock(&health->lock);
    run(&look->job);
    pthread_mutex_lock(&health->lock);
}

static void wait_locked(struct look *look)
{
    struct ph_health *health = look->health;
    while (look->is_running && now_ms(health) < look->began_ms + PATIENCE_MS) {
        uint64_t left_ms = look->began_ms + PATIENCE_MS - now_ms(health);
        (void)ph_cond_wait_until(&health->changed, &health->lock, ph_after_ms(left_ms));
    }
}

static struct ph_health_finding finding_of_locked(struct look *look)
{
    if (!look->is_running) {
        return look->last;
    }
    if (look->check->is_optional && (!look->is_known || look->last.is_absent)) {
        return (struct ph_health_finding){.is_absent = true};
    }
    struct ph_health_finding finding = {.component = component_of(look), .status = PH_UNHEALTHY};
    snprintf(finding.cause, sizeof finding.cause, "no response for %llu s",
             (unsigned long long)(now_ms(look->health) - look->began_ms) / 1000U);
    log_change(look, &finding);
    return finding;
}

unsigned ph_health_look(struct ph_health *health, const char *component,
                        struct ph_health_finding out_findings[PH_HEALTH_MAX])
{
    struct look *wanted[PH_HEALTH_MAX];
    unsigned count = 0;
    for (unsigned i = 0; i < health->count; i++) {
        if (component == NULL || strcmp(component, component_of(&health->looks[i])) == 0) {
            wanted[count++] = &health->looks[i];
        }
    }
    pthread_mutex_lock(&health->lock);
    for (unsigned i = 0; i < count; i++) {
        begin_locked(wanted[i]);
    }
    unsigned found = 0;
    for (unsigned i = 0; i < count; i++) {
        wait_locked(wanted[i]);
        out_findings[found] = finding_of_locked(wanted[i]);
        found += out_findings[found].is_absent ? 0 : 1;
    }
    pthread_mutex_unlock(&health->lock);
    add_reported(health->options.admin->log, out_findings, found);
    return found;
}

int ph_health_new(const struct ph_health_options *options, struct ph_health **out_health,
                  struct ph_error *err)
{
    struct ph_health *health = ph_zalloc(sizeof *health);
    health->options = *options;
    pthread_mutex_init(&health->lock, NULL);
    pthread_mutex_init(&health->held_mail.lock, NULL);
    ph_cond_init(&health->changed);
    unsigned threads = 0;
    for (unsigned i = 0; i < ph_health_check_count; i++) {
        const struct ph_health_check *check = &ph_health_checks[i];
        if (check->is_for == NULL || check->is_for(options)) {
            health->looks[health->count++] = (struct look){.job.run = run, .health = health, .check = check};
            threads += check->may_block ? 1 : 0;
        }
    }
    int result = ph_jobs_new(threads, PH_HEALTH_MAX, "health", &health->jobs, err);
    if (result != PH_OK) {
        ph_health_free(&health);
    }
    *out_health = health;
    return result;
}

void ph_health_free(struct ph_health **health_ptr)
{
    struct ph_health *health = *health_ptr;
    *health_ptr = NULL;
    if (health != NULL) {
        ph_jobs_free(&health->jobs);
        ph_cond_fini(&health->changed);
        pthread_mutex_destroy(&health->held_mail.lock);
        pthread_mutex_destroy(&health->lock);
        free(health);
    }
}
