/* SPDX-License-Identifier: Apache-2.0 */
/* Carries out a plan, and lets time pass. */
#include <stdlib.h>

#include "simulation/world/faults.h"

#define CALM_PATIENCE (30 * SIM_MINUTE)
#define ROUND (4 * SIM_SECOND)
#define LEAP_BETWEEN_ROUNDS (6 * SIM_MINUTE)
enum { ROUNDS = 4 };

static PH_ARRAY(const struct sim_step *) running;
static struct sim_waiters progress; /* a step has ended, or its server has sent the awaited write */

/* Returns the number of running steps if STEP is not among them. */
static size_t position_of(const struct sim_step *step)
{
    size_t at = 0;
    while (at < running.count && running.items[at] != step) {
        at++;
    }
    return at;
}

static void run_step(void *ctx)
{
    const struct sim_step *step = ctx;
    sim_current_action = step->action->name;
    step->action->run(step);
    const size_t at = position_of(step);
    ph_array_remove(&running, at, at + 1);
    sim_wake_all(&progress);
}

/* Returns what keeps the site from being calm, or NULL. */
static const char *find_unrest(void)
{
    for (unsigned i = 0; i < sim_settings.servers; i++) {
        if (!sim_server_is_ready(i)) {
            return "a server is not ready";
        }
    }
    return running.count > 0                          ? "a step does not end"
           : sim_is_calm_since(sim_now() - SIM_GRACE) ? NULL
                                                      : "a fault does not end";
}

void sim_await_calm(void)
{
    const int64_t deadline = sim_now() + CALM_PATIENCE;
    while (find_unrest() != NULL) {
        if (sim_now() > deadline) {
            sim_violation("hang", 0, "%s%s", find_unrest(),
                          running.count > 0 ? sim_printf(": %s", sim_step_text(running.items[0])) : "");
            _Exit(0);
        }
        sim_sleep(SIM_SECOND / 4);
    }
    sim_sleep(SIM_GRACE);
}

/* A request that is under way would time out, so a leap waits for a moment without one. */
static void leap(int64_t duration)
{
    const int64_t deadline = sim_now() + SIM_MINUTE;
    while (!sim_cassandra_is_idle() && sim_now() < deadline) {
        sim_sleep(7 * SIM_MS);
    }
    sim_disturb(sim_now() + duration);
    sim_leap(duration);
    sim_sleep(ROUND);
}

/* Running every second of a week would take minutes. Jobs that wait between their steps get the shorter leaps. */
void sim_pass(int64_t duration)
{
    sim_show(SIM_SHOW_STEPS, "%d minutes pass", (int)(duration / SIM_MINUTE));
    leap(duration - ROUNDS * LEAP_BETWEEN_ROUNDS);
    sim_cassandra_compact();
    for (int i = 0; i < ROUNDS; i++) {
        leap(LEAP_BETWEEN_ROUNDS);
    }
    sim_sleep(SIM_GRACE);
}

static void let_hours_pass(const struct sim_step *step)
{
    if (sim_begin_wait(sim_number(step->words[0]) * SIM_HOUR)) {
        return;
    }
    sim_current_action = step->action->name;
    (void)sim_end(sim_begin((struct sim_event){SIM_COMMAND, step->action->name}), SIM_DONE, "");
    sim_current_action = NULL;
    sim_pass(sim_number(step->words[0]) * SIM_HOUR);
}

const struct sim_action sim_wait_action = {"wait", "h", SIM_MAIL, 0, let_hours_pass};

/* STEP has just been started. If it hangs, the next wait for calm reports it. */
static void await_writes(const struct sim_step *step, unsigned count)
{
    const uint64_t awaited = sim_writes(step->server) + count;
    const int64_t deadline = sim_now() + CALM_PATIENCE;
    sim_wake_at_write(step->server, awaited, &progress);
    while (position_of(step) < running.count && sim_writes(step->server) < awaited && sim_now() < deadline) {
        (void)sim_wait(&progress, deadline);
    }
    if (sim_writes(step->server) >= awaited) {
        sim_reach("step-after-write");
    }
}

void sim_run_plan(const sim_plan *plan)
{
    for (size_t i = 0; i < plan->count; i++) {
        struct sim_step *step = &plan->items[i];
        if (step->after_write != 0 && i > 0) {
            await_writes(step - 1, step->after_write);
        } else {
            sim_sleep(step->delay);
        }
        sim_show(SIM_SHOW_STEPS, "%s", sim_step_text(step));
        if (step->action == &sim_wait_action) {
            let_hours_pass(step);
        } else {
            ph_array_push(&running, step);
            (void)sim_spawn(sim_current_process(), run_step, step);
        }
    }
}

/* Whatever the former holder has left behind now shows in the audit of the new one. */
void sim_give_freed_names(void)
{
    const char *given = "";
    const size_t count = sim_history.effects.count;
    sim_history_resolve();
    for (size_t i = 0; i < count; i++) {
        const struct sim_effect effect = sim_history.effects.items[i];
        const struct sim_event now = {.start = sim_now(), .end = sim_now()};
        if (effect.variable == SIM_HOLDER && effect.value == SIM_NOBODY && effect.event->people != 0 &&
            !ph_bytes_has_word(ph_bytes_str(given), ph_bytes_str(effect.key)) &&
            (sim_values(SIM_HOLDER, effect.key, 0, &now) & SIM_NOBODY) != 0) {
            const unsigned server = (unsigned)(i % sim_settings.servers);
            given = sim_printf("%s %s", given, effect.key);
            if (sim_user_add(server, effect.key)->outcome == SIM_DONE) {
                sim_sleep(SIM_GRACE);
                (void)sim_deliver(server, effect.key, false);
            }
        }
    }
    if (given[0] != '\0') {
        sim_sleep(SIM_GRACE);
    }
}
