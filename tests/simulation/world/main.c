/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One run of the simulator. tools/simulate calls it, and docs/internals/simulation.md describes it.
 *
 *     posthouse-simulator actions                  lists the actions with their words
 *     posthouse-simulator faults | paths           lists the names of the faults, or of the rare paths
 *     posthouse-simulator draw SEED [PROFILE [THEME]]   prints the plan of a seed; an empty PROFILE is drawn
 *     posthouse-simulator run DIRECTORY [TOPICS]   runs the plan on standard input; the servers' files go into DIRECTORY
 *
 * A run prints a line for each violation and each command that succeeded, and ends with its figures.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sysexits.h>

#include "simulation/world/faults.h"

enum { CPU_SECONDS_MAX = 120, STALL_ONE_IN = 200, STREAM = 3000, CLOCK_ERROR_MAX_US = 500 };

/* The bugs of docs/internals/testing.md. judge_problems.c and sweep.c inject their own. */
static void inject_bug(const char *bug)
{
    if (strcmp(bug, "local-uids") == 0) {
        sim_cassandra.ignores_other_datacenters = true;
    } else if (strcmp(bug, "no-change-records") == 0) {
        sim_cassandra.replace = "TTL 2592000 AND TIMESTAMP";
        sim_cassandra.replacement = "TTL 1 AND TIMESTAMP";
    } else if (strcmp(bug, "no-maildrop-lock") == 0) {
        sim_cassandra.replace = "maildroplock WHERE mailboxId = ?";
        sim_cassandra.replacement =
            "maildroplock WHERE mailboxId = ? AND node = 00000000-0000-1000-8000-000000000000";
    } else if (strcmp(bug, "competing-batch") == 0) {
        sim_cassandra.ignores_conditions = true;
    } else if (!ph_bytes_has_word(PH_BYTES("none silent-problems stuck-problems unheld-shares reused-ids"),
                                  ph_bytes_str(bug))) {
        sim_refuse_plan("unknown bug: %s", bug);
    }
}

static void show_statement(const struct sim_process *client, const char *line)
{
    sim_show(SIM_SHOW_CQL, "%s %s", client->host, line);
}

static void build_site(const char *directory)
{
    sim_set_seed(sim_settings.schedule);
    struct sim_random random = sim_stream(STREAM);
    sim_set_preemption((unsigned)sim_settings.preemption, STALL_ONE_IN);
    sim_network.delay = (int64_t)sim_settings.delay_ms * SIM_MS;
    sim_cassandra.datacenters = SIM_DATACENTERS;
    sim_cassandra.nodes_per_datacenter = (unsigned)sim_settings.nodes;
    sim_cassandra.clock_offsets[1] = sim_between(&random, -CLOCK_ERROR_MAX_US, CLOCK_ERROR_MAX_US);
    sim_cassandra.trace = sim_is_shown(SIM_SHOW_CQL) ? show_statement : NULL;
    inject_bug(sim_settings.bug);
    sim_prepare_store();
    sim_relay_start();
    sim_servers_start(directory);
    sim_history.is_auditing = true; /* these commands are not drawn */
    const struct sim_answer domain = sim_admin(0, "domain add " SIM_DOMAIN, NULL);
    const struct sim_event *users[] = {sim_user_add(0, "ann"), sim_user_add(0, "bob"),
                                       sim_user_add(0, "cat")};
    for (size_t i = 0; i < sizeof users / sizeof users[0]; i++) {
        if (users[i]->outcome != SIM_DONE) {
            sim_abort("cannot set up the site: %s %s", domain.error, users[i]->reply);
        }
    }
    for (const struct sim_area *const *area = sim_areas; *area != NULL; area++) {
        if ((*area)->set_up != NULL) {
            (*area)->set_up();
        }
    }
    sim_history.is_auditing = false;
    sim_sleep(SIM_GRACE);
    if (!sim_has_datacenter(1)) {
        sim_pass(SIM_HOUR); /* a new server would find the users of a younger site in the change feed */
    }
}

static unsigned parse_topics(const char *list)
{
    static const char *const names[] = {"steps", "wire", "log", "cql"};
    unsigned topics = 0;
    for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++) {
        topics |= strstr(list, names[i]) != NULL ? 1U << i : 0;
    }
    return topics;
}

int main(int argc, char **argv)
{
    if (argc == 2 && ph_bytes_has_word(PH_BYTES("actions faults paths"), ph_bytes_str(argv[1]))) {
        sim_output_open(0);
        (argv[1][0] == 'a' ? sim_actions_print : argv[1][0] == 'f' ? sim_faults_print : sim_paths_print)();
        _Exit(EX_OK);
    }
    sim_plan plan = {0};
    uint64_t seed = 0;
    const bool draws =
        argc >= 3 && strcmp(argv[1], "draw") == 0 && ph_bytes_to_u64(ph_bytes_str(argv[2]), &seed);
    if (!draws && (argc < 3 || strcmp(argv[1], "run") != 0)) {
        fputs(
            "usage: posthouse-simulator actions | faults | paths | draw SEED [PROFILE [THEME]] | run DIRECTORY [TOPICS] < PLAN\n",
            stderr);
        return EX_USAGE;
    }
    sim_output_open(!draws && argc > 3 ? parse_topics(argv[3]) : 0);
    if (draws) {
        sim_plan_draw(seed, argc > 3 && argv[3][0] != '\0' ? argv[3] : NULL, argc > 4 ? argv[4] : NULL,
                      &plan);
        sim_plan_print(&plan);
        _Exit(EX_OK);
    }
    (void)setrlimit(RLIMIT_CPU, &(struct rlimit){CPU_SECONDS_MAX, CPU_SECONDS_MAX});
    const int64_t start = sim_now();
    sim_plan_read(stdin, &plan);
    build_site(argv[2]);
    sim_run_plan(&plan);
    for (const struct sim_area *const *area = sim_areas; *area != NULL; area++) {
        if ((*area)->before_audit != NULL) {
            (*area)->before_audit();
        }
    }
    sim_audit();
    for (const struct sim_area *const *area = sim_areas; *area != NULL; area++) {
        if ((*area)->after_audit != NULL) {
            (*area)->after_audit();
        }
    }
    sim_counts_print();
    sim_report("end\t%016" PRIx64 "\t%" PRId64 "\t%" PRIu64, sim_digest(), (sim_now() - start) / SIM_SECOND,
               sim_cassandra.requests);
    _Exit(EX_OK); /* the servers are still running */
}
