/* SPDX-License-Identifier: Apache-2.0 */
/* Faults. Each ends by itself after the seconds in its first word. Two of one kind may overlap. */
#include <signal.h>
#include <stdlib.h>

#include "simulation/cassandra/table.h"
#include "simulation/world/faults.h"

#define LAG (3 * SIM_SECOND)
#define LONG_LAG (150 * SIM_SECOND)
enum { TIMEOUT_PERCENT = 8 };

void sim_record_fault(const struct sim_step *step)
{
    sim_disturb(sim_now());
    struct sim_event *event =
        sim_begin((struct sim_event){SIM_COMMAND, step->action->name, .server = step->server});
    event->action = step->action->name;
    (void)sim_end(event, SIM_DONE, "");
}

/* Returns the fault's duration. */
static int64_t begin(const struct sim_step *step)
{
    sim_record_fault(step);
    return sim_number(step->words[0]) * SIM_SECOND;
}

/* The node is in the datacenter of the step's server. */
unsigned sim_node_of(const struct sim_step *step)
{
    const char *word = strchr(step->action->words, 'n');
    const unsigned count = sim_cassandra.nodes_per_datacenter;
    return word == NULL ? 0
                        : step->server % sim_cassandra.datacenters * count +
                              sim_number(step->words[word - step->action->words]) % count;
}

void sim_switch_fault(enum sim_fault fault, unsigned node, bool begins)
{
    static unsigned running[SIM_FAULT_COUNT][CQL_NODES_MAX];
    running[fault][node] += begins ? 1 : -1U;
    const bool is_on = running[fault][node] > 0;
    switch (fault) {
    case SIM_CUT: sim_cassandra_set_cut(is_on); break;
    case SIM_LAG:
    case SIM_LONG_LAG:
        sim_cassandra.replication_lag = running[SIM_LONG_LAG][0] > 0 ? LONG_LAG
                                        : running[SIM_LAG][0] > 0    ? LAG
                                                                     : 0;
        break;
    case SIM_TIMEOUTS:
    case SIM_STALL:
        sim_cassandra.timeout_percent = running[SIM_STALL][0] > 0      ? 100
                                        : running[SIM_TIMEOUTS][0] > 0 ? TIMEOUT_PERCENT
                                                                       : 0;
        break;
    case SIM_NODE_DOWN: sim_cassandra_set_node(node, !is_on); break;
    case SIM_NODE_SLOW:
        sim_cassandra.slow_nodes = (sim_cassandra.slow_nodes & ~(1U << node)) | (unsigned)is_on << node;
        break;
    case SIM_FAULT_COUNT: break;
    }
    sim_disturb(sim_now());
}

void sim_run_fault(const struct sim_step *step)
{
    const enum sim_fault fault = (enum sim_fault)step->action->variant;
    const unsigned node = sim_node_of(step);
    const int64_t duration = begin(step);
    sim_switch_fault(fault, node, true);
    if (fault == SIM_NODE_DOWN || (fault == SIM_CUT && sim_cassandra.datacenters > 1)) {
        sim_expect_problem(step, fault == SIM_CUT ? "datacenter" : "cassandra", duration);
    }
    sim_sleep(duration);
    sim_switch_fault(fault, node, false);
}

static void stall(const struct sim_step *step)
{
    sim_record_fault(step);
    sim_switch_fault(SIM_STALL, 0, true);
    sim_sleep(sim_number(step->words[0]) * SIM_MS);
    sim_switch_fault(SIM_STALL, 0, false);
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
    {"cut", "t", SIM_FAULTS, 10, sim_run_fault, .variant = SIM_CUT},
    {"lag", "s", SIM_FAULTS, 3, sim_run_fault, .variant = SIM_LAG},
    {"timeouts", "s", SIM_FAULTS, 3, sim_run_fault, .variant = SIM_TIMEOUTS},
    {"stall", "K", SIM_FAULTS, 1, stall},
    {"kill-node", "sn", SIM_FAULTS, 3, sim_run_fault, .variant = SIM_NODE_DOWN},
    {"kill", "s", SIM_FAULTS, 4, stop_server, .variant = SIGKILL},
    {"restart", "s", SIM_FAULTS, 1, stop_server, .variant = SIGTERM},
    {"pause", "s", SIM_FAULTS, 1, pause_server},
    {"clock", "c", SIM_FAULTS, 3, set_clock},
    {"far-clock", "G", SIM_FAULTS, 0, set_clock},
    {"long-lag", "s", SIM_FAULTS, 0, sim_run_fault, .variant = SIM_LONG_LAG},
    {"long-pause", "H", SIM_FAULTS, 0, pause_server},
    {"slow-node", "sn", SIM_FAULTS, 0, sim_run_fault, .variant = SIM_NODE_SLOW},
    {0},
};

static const struct sim_pool pools[] = {
    {'G', "-27 -27 -12 12 27 27"}, /* two servers stay less than 55 seconds apart */
    {'H', "65 100 150"},
    {'K', "1 1 2 5 20"}, /* milliseconds in which every request times out */
    {0},
};

static const struct sim_theme themes[] = {
    {"delays",
     "far-clock far-clock long-lag long-pause slow-node deliver deliver deliver deliver read read delete "
     "delete flag move append passwd forward stop-forward"},
    {0},
};

const struct sim_area sim_fault_area = {.actions = actions, .pools = pools, .themes = themes};
