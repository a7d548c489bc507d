/* SPDX-License-Identifier: Apache-2.0 */
/* Lost writes and empty replicas, the operator's repairs, and the site's options for Cassandra. */
#include "simulation/world/faults.h"
#include "simulation/world/tokens.h"

#define KEYSPACE "posthouse"
#define REPAIR_INTERVAL (168 * SIM_HOUR) /* as docs/cluster/repair.md says */
#define SPARE_TIME (24 * SIM_HOUR)
#define STEPS_END (30 * SIM_SECOND)
/* Nodes notice a change within 12 seconds, and servers ask every datacenter for changes of access every 10. */
#define CATCHING_UP (25 * SIM_SECOND)
#define DETECTION (150 * SIM_SECOND)    /* of lost writes, and of their repair */
#define NOTICING_MAX (200 * SIM_SECOND) /* longer than any freeze */

static struct {
    uint64_t page_rows, tombstones, node_skew_ms;
    uint64_t one_replica, one_datacenter; /* at first */
} site;

void sim_prepare_store(void)
{
    if (site.one_replica != 0 && site.one_datacenter != 0) {
        sim_refuse_plan("a site has either one_replica or one_datacenter");
    }
    sim_cassandra.datacenters = site.one_datacenter != 0 ? 1 : SIM_DATACENTERS;
    sim_cassandra.page_rows = (unsigned)site.page_rows;
    sim_cassandra.tombstones_max = (unsigned)site.tombstones;
    sim_cassandra.clock_offsets[1] +=
        (sim_cassandra.clock_offsets[1] < 0 ? -SIM_MS : SIM_MS) * (int64_t)site.node_skew_ms;
    sim_cassandra.reach = sim_reach;
}

const char *sim_first_replication(void)
{
    const unsigned count = site.one_replica != 0 ? 1 : (unsigned)sim_settings.nodes;
    return site.one_datacenter != 0 ? sim_printf("dc1=%u", count) : sim_printf("dc1=%u,dc2=%u", count, count);
}

bool sim_has_datacenter(unsigned server)
{
    return server % SIM_DATACENTERS < sim_cassandra.datacenters;
}

/* ---- Repairs ---- */

static bool is_incomplete(void)
{
    return sim_cassandra_incomplete_since() != SIM_NEVER;
}

/* Returns how long ago the first write was lost. */
static int64_t unrepaired_time(void)
{
    return is_incomplete() ? sim_now() - sim_cassandra_incomplete_since() : 0;
}

static bool is_altering, needs_confirming;
static bool needs_check;    /* tombstones were purged before the repair, or no probe shows what it brings */
static bool has_brief_loss; /* the link lost writes between two probes */

static void confirm_replication(void)
{
    const bool is_needed = needs_confirming;
    needs_confirming = false;
    for (bool is_done = !is_needed; !is_done; sim_sleep(is_done ? 0 : SIM_SECOND)) {
        sim_disturb(sim_now() + STEPS_END);
        is_done = sim_server_schema(1, "confirm-replication"); /* in the datacenter that may be new */
    }
}

static void check_after_purge(void)
{
    for (unsigned tries = 0; needs_check && tries < 5; tries++) {
        sim_disturb(sim_now() + DETECTION);
        needs_check = sim_admin(0, "check --repair", NULL).error[0] != '\0';
    }
    needs_check = false;
}

static void try_repair(void)
{
    if (is_incomplete() && !is_altering) {
        /* An operator repairs days later because `attention` has asked for it. Servers then need as long to notice the repair. */
        const bool is_late = unrepaired_time() > SPARE_TIME;
        sim_sleep(is_late ? DETECTION : 0);
        sim_disturb(0); /* puts in force what needs no repair */
        if (sim_cassandra_repair()) {
            sim_show(SIM_SHOW_STEPS, "the replicas are repaired");
            sim_reach("repair");
            confirm_replication();
            needs_check |= is_late && has_brief_loss;
            has_brief_loss = false;
            check_after_purge();
            sim_disturb(is_late ? sim_now() + DETECTION : 0);
        }
    }
}

static void repair(const struct sim_step *step)
{
    (void)step;
    try_repair();
}

/* ---- Lost hints ---- */

static unsigned outages_without_hints;

/* Only one node loses its hints at a time, so a quorum of its datacenter has every write. */
static void begin_without_hints(const struct sim_step *step)
{
    sim_record_fault(step);
    sim_switch_fault((enum sim_fault)step->action->variant, sim_node_of(step), true);
    if (step->action->variant == SIM_CUT) {
        sim_cassandra_drop_link_hints();
    } else if (outages_without_hints == 0 && !is_incomplete()) {
        sim_cassandra_drop_node_hints(sim_node_of(step));
    }
    outages_without_hints++;
}

static void end_without_hints(const struct sim_step *step)
{
    outages_without_hints--;
    sim_switch_fault((enum sim_fault)step->action->variant, sim_node_of(step), false);
    sim_disturb(sim_now() + CATCHING_UP);
}

static void run_without_hints(const struct sim_step *step)
{
    has_brief_loss |=
        step->action->variant == SIM_CUT && sim_number(step->words[0]) * SIM_SECOND < SIM_MINUTE;
    begin_without_hints(step);
    sim_sleep(sim_number(step->words[0]) * SIM_SECOND);
    end_without_hints(step);
}

/* The outage that lasts until the end of the next wait. */
static struct {
    const struct sim_step *step; /* NULL: none */
    int64_t start;
    bool exceeds_grace;
} outage;

static void begin_outage(const struct sim_step *step, bool exceeds_grace)
{
    if (outage.step == NULL && sim_cassandra.datacenters > 1) {
        outage.step = step;
        outage.start = sim_now();
        outage.exceeds_grace = exceeds_grace;
        begin_without_hints(step);
    }
}

static void last_through_wait(const struct sim_step *step)
{
    begin_outage(step, false);
}

static void last_beyond_grace(const struct sim_step *step)
{
    begin_outage(step, true);
}

/* Cassandra undoes a deletion whose tombstone was purged before it reached every replica. So a deletion of mail since START may or
 * may not last, like one that got no reply. Access has no such excuse. */
static void unsettle_deletions(int64_t start)
{
    for (size_t i = 0; i < sim_history.events.count; i++) {
        struct sim_event *event = sim_history.events.items[i];
        const bool deletes =
            event->kind == SIM_DELETION || event->kind == SIM_FOLDER_DELETION || event->kind == SIM_COPY;
        if (deletes && event->outcome == SIM_DONE && event->in_force > start) {
            event->outcome = SIM_UNKNOWN;
            event->is_complete = false;
            event->may_be_undone = true;
        }
    }
}

static void end_outage(int64_t wanted)
{
    const int64_t allowed = SIM_GC_GRACE - SPARE_TIME - unrepaired_time();
    const int64_t duration = outage.exceeds_grace ? SIM_GC_GRACE + SPARE_TIME
                             : wanted < allowed   ? wanted
                             : allowed > SIM_HOUR ? allowed
                                                  : SIM_HOUR;
    sim_sleep(STEPS_END);
    if (outage.exceeds_grace) {
        sim_cassandra_repair_each_datacenter(); /* as the manual asks during a long outage */
    }
    sim_pass(duration);
    if (outage.exceeds_grace) {
        unsettle_deletions(outage.start);
        needs_check = true;
        sim_reach("beyond-grace");
    }
    end_without_hints(outage.step);
    outage.step = NULL;
    sim_await_calm();
}

/* ---- Empty replicas ---- */

static void replace_node(const struct sim_step *step)
{
    sim_disturb(0);
    if (site.one_replica == 0 && outages_without_hints == 0 &&
        sim_cassandra_replace_node(sim_node_of(step))) {
        sim_reach("empty-replica");
        sim_run_fault(step);
    }
}

/* A server's poll notices the change within a second. Reads in that second are a documented limit, so the replicas are emptied after it. */
static void raise_replication(const struct sim_step *step)
{
    if (site.one_replica != 0 && sim_settings.nodes > 1) {
        site.one_replica = 0;
        sim_record_fault(step);
        sim_cassandra_alter_replication(KEYSPACE);
        is_altering = needs_confirming = true;
        const int64_t deadline = sim_now() + NOTICING_MAX;
        while (sim_cassandra_has_unaware_session() && sim_now() < deadline) {
            sim_sleep(100 * SIM_MS);
        }
        sim_cassandra_empty_new_replicas();
        is_altering = false;
        sim_reach("more-replicas");
    }
}

/* Runs the scrub's commands, as an operator does after a change of the cluster. */
static void scrub(const struct sim_step *step)
{
    static const char *const commands[] = {"fix-pop3-inconsistencies", "solve-message-inconsistencies"};
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        (void)sim_admin_event(sim_begin((struct sim_event){SIM_COMMAND, commands[i], .server = step->server}),
                              NULL);
    }
}

static void show_problems(const struct sim_step *step)
{
    const json_t *items = json_object_get(sim_admin(step->server, "attention", NULL).result, "items");
    for (size_t i = 0; i < json_array_size(items); i++) {
        sim_show(SIM_SHOW_STEPS, "problem %s", json_dumps(json_array_get(items, i), JSON_COMPACT));
    }
}

static void rebuild(void)
{
    for (try_repair(); is_incomplete(); try_repair()) {
        sim_sleep(SIM_SECOND);
    }
}

/* Its servers start, and `schema upgrade` runs there, before the rebuild, which follows after the seconds in the step's word. */
static void add_datacenter(const struct sim_step *step)
{
    if (sim_cassandra.datacenters > 1) {
        return;
    }
    const int64_t rebuilt = sim_now() + sim_number(step->words[0]) * SIM_SECOND;
    sim_record_fault(step);
    sim_cassandra_add_datacenter(KEYSPACE);
    sim_reach("new-datacenter");
    needs_confirming = true;
    if (sim_server_schema(1, "upgrade") && is_incomplete()) {
        sim_violation("refusal-had-effect", 0, "`schema upgrade` succeeds in a datacenter without data");
    }
    sim_sleep(rebuilt > sim_now() ? rebuilt - sim_now() : 0);
    rebuild();
}

/* A server without any domain defers all mail. This ends that protection in a new datacenter. */
static void add_domain(const struct sim_step *step)
{
    (void)sim_admin_event(
        sim_begin((struct sim_event){SIM_COMMAND, step->action->command, .server = step->server}), NULL);
}

/* If the plan has not added the datacenter, the operator does, and rebuilds it first as the manual says. */
static void complete_site(void)
{
    while (sim_cassandra.datacenters == 1) {
        if (sim_is_calm_since(sim_now())) {
            sim_disturb(sim_now());
            sim_cassandra_add_datacenter(KEYSPACE);
            needs_confirming = true;
            rebuild();
        }
        sim_sleep(SIM_SECOND);
    }
}

/* ---- Waits ---- */

bool sim_begin_wait(int64_t duration)
{
    sim_sleep(1); /* the previous step begins */
    complete_site();
    if (outage.step != NULL) {
        end_outage(duration);
        return true;
    }
    sim_await_calm();
    if (is_incomplete() && unrepaired_time() + duration > REPAIR_INTERVAL) {
        try_repair();
        sim_sleep(SIM_GRACE);
    }
    return false;
}

static void before_audit(void)
{
    sim_sleep(1); /* the last step begins */
    complete_site();
    if (outage.step != NULL) {
        end_outage(SPARE_TIME);
    }
    if (outages_without_hints > 0 || sim_cassandra_drops_hints() || is_incomplete()) {
        sim_await_calm();
        sim_history.is_auditing = true;
        sim_try_tokens(); /* a revocation must not need the repair */
        while (is_altering) {
            sim_sleep(SIM_SECOND);
        }
        try_repair();
    }
}

static const struct sim_action actions[] = {
    {"long-cut", "K", SIM_FAULTS, 0, run_without_hints, .variant = SIM_CUT},
    {"long-kill-node", "In", SIM_FAULTS, 0, run_without_hints, .variant = SIM_NODE_DOWN},
    {"lasting-cut", "", SIM_FAULTS, 0, last_through_wait, .variant = SIM_CUT},
    {"lasting-kill-node", "n", SIM_FAULTS, 0, last_through_wait, .variant = SIM_NODE_DOWN},
    {"cut-beyond-grace", "", SIM_FAULTS, 0, last_beyond_grace, .variant = SIM_CUT},
    {"replace-node", "In", SIM_FAULTS, 0, replace_node, .variant = SIM_NODE_DOWN},
    {"raise-replication", "", SIM_FAULTS, 0, raise_replication},
    {"add-datacenter", "J", SIM_FAULTS, 0, add_datacenter},
    {"add-domain", "", SIM_UPKEEP, 0, add_domain, "domain add second.example"},
    {"scrub", "", SIM_UPKEEP, 0, scrub},
    {"attention", "", SIM_UPKEEP, 0, show_problems},
    {"repair", "", SIM_FAULTS, 0, repair},
    {0},
};

static const struct sim_pool pools[] = {
    {'I', "3 5 10 20"}, /* seconds without hints */
    {'K', "75 90"},     /* the same for the link: long enough for a probe of each datacenter */
    {'J', "30 60"},     /* seconds until the rebuild */
    {0},
};

static const struct sim_option options[] = {
    {"page_rows", &site.page_rows, "0 0 0 0 0 0 1 2 3 5"},
    {"tombstones", &site.tombstones, "0"}, /* over a slow link, the many slices would time out */
    {"node_skew_ms", &site.node_skew_ms, "0 0 0 1 4"},
    {"one_replica", &site.one_replica, "0"},
    {"one_datacenter", &site.one_datacenter, "0"},
    {0},
};

static const struct sim_theme themes[] = {
    {"lost-mail", "long-cut long-cut lasting-cut repair deliver deliver deliver deliver deliver "
                  "deliver-burst read read read delete delete delete move flag maintain scrub submit"},
    {"lost-credentials",
     "lasting-cut long-cut long-cut long-cut create-app-password create-app-password create-app-password create-token "
     "create-token create-token remove-user remove-user lockdown revoke-tokens passwd resume resume add-user"},
    {"lost-revocations",
     "long-cut long-cut create-admin-token create-admin-token create-admin-token revoke-admin-token revoke-admin-token "
     "create-token create-token revoke-token revoke-token create-app-password revoke-app-password passwd suspend resume forward stop-forward deliver deliver"},
    {"beyond-grace",
     "cut-beyond-grace create-app-password create-app-password revoke-app-password revoke-app-password "
     "forward forward stop-forward stop-forward deliver deliver deliver delete read"},
    {"new-node",
     "replace-node replace-node long-kill-node lasting-kill-node kill-node repair deliver deliver deliver deliver "
     "read read delete delete move scrub passwd rename-user",
     "nodes=3"},
    {"more-replicas",
     "raise-replication kill-node deliver-burst deliver-burst deliver-burst deliver read read read "
     "scrub scrub",
     "nodes=3 one_replica=1"},
    {"tombstones", "deliver-burst deliver-burst deliver-burst admin-clear admin-clear delete read read",
     "tombstones=20 delay_ms=1"},
    {"new-datacenter", "add-datacenter add-datacenter add-domain deliver deliver deliver deliver read read",
     "one_datacenter=1"},
    {0},
};

const struct sim_area sim_replica_area = {
    .actions = actions,
    .pools = pools,
    .options = options,
    .themes = themes,
    .paths = "second-page tombstone-failure repair beyond-grace empty-replica more-replicas new-datacenter",
    .before_audit = before_audit,
};
