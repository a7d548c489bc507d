/* SPDX-License-Identifier: Apache-2.0 */
/* Faults. Each ends by itself after the seconds in its first word. Two of one kind may overlap. */
#include <signal.h>
#include <stdlib.h>

#include "simulation/cassandra/table.h"
#include "simulation/world/plan.h"

#define LAG (3 * SIM_SECOND)
enum { TIMEOUT_PERCENT = 8 };

/* Records the fault, so that a violation can name it, and returns its duration. */
static int64_t begin(const struct sim_step *step)
{
    sim_disturb(sim_now());
    (void)sim_end(sim_begin((struct sim_event){SIM_COMMAND, step->action->name, .server = step->server}),
                  SIM_DONE, "");
    return sim_number(step->words[0]) * SIM_SECOND;
}

/* Calls SET with true, waits, and calls it with false unless another such fault is still running. PROBLEM is the kind that
 * must be reported in the meantime, or NULL. */
static void last(const struct sim_step *step, unsigned *running, void (*set)(unsigned node, bool is_on),
                 unsigned node, const char *problem)
{
    const int64_t duration = begin(step);
    ++*running;
    set(node, true);
    if (problem != NULL) {
        sim_expect_problem(step, problem, duration);
    }
    sim_sleep(duration);
    set(node, --*running > 0);
    sim_disturb(sim_now());
}

static void set_cut(unsigned node, bool is_on)
{
    (void)node;
    sim_cassandra_set_cut(is_on);
}

static void set_lag(unsigned node, bool is_on)
{
    (void)node;
    sim_cassandra.replication_lag = is_on ? LAG : 0;
}

static void set_timeouts(unsigned node, bool is_on)
{
    (void)node;
    sim_cassandra.timeout_percent = is_on ? TIMEOUT_PERCENT : 0;
}

static void set_node_down(unsigned node, bool is_on)
{
    sim_cassandra_set_node(node, !is_on);
}

static void disturb_cluster(const struct sim_step *step)
{
    static void (*const setters[])(unsigned, bool) = {set_cut, set_lag, set_timeouts};
    static unsigned running[sizeof setters / sizeof setters[0]];
    last(step, &running[step->action->variant], setters[step->action->variant], 0,
         setters[step->action->variant] == set_cut ? "datacenter" : NULL);
}

/* The node is in the datacenter of the step's server. */
static void kill_node(const struct sim_step *step)
{
    static unsigned running[CQL_NODES_MAX];
    const unsigned count = sim_cassandra.nodes_per_datacenter;
    const unsigned node = step->server % 2 * count + sim_number(step->words[1]) % count;
    last(step, &running[node], set_node_down, node, "cassandra");
}

static void stop_server(const struct sim_step *step)
{
    sim_server_stop(step->server, step->action->variant, begin(step));
}

static void pause_server(const struct sim_step *step)
{
    struct sim_process *process = sim_server(step->server);
    const int64_t until = sim_now() + begin(step);
    process->paused_until = until > process->paused_until ? until : process->paused_until;
    sim_disturb(until);
}

/* The clock stays wrong. */
static void set_clock(const struct sim_step *step)
{
    (void)begin(step);
    sim_server(step->server)->clock_offset = strtol(step->words[0], NULL, 10) * SIM_SECOND;
}

static const struct sim_action actions[] = {
    {"cut", "t", SIM_FAULTS, 10, disturb_cluster, .variant = 0},
    {"lag", "s", SIM_FAULTS, 3, disturb_cluster, .variant = 1},
    {"timeouts", "s", SIM_FAULTS, 3, disturb_cluster, .variant = 2},
    {"kill-node", "sn", SIM_FAULTS, 3, kill_node},
    {"kill", "s", SIM_FAULTS, 4, stop_server, .variant = SIGKILL},
    {"restart", "s", SIM_FAULTS, 1, stop_server, .variant = SIGTERM},
    {"pause", "s", SIM_FAULTS, 1, pause_server},
    {"clock", "c", SIM_FAULTS, 3, set_clock},
    {0},
};

const struct sim_area sim_fault_area = {.actions = actions};
