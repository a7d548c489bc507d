/* SPDX-License-Identifier: Apache-2.0 */
/* The store's tables and, on Cassandra, whether its copies can keep what is promised. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "app/setup/doctor.h"
#include "app/storage/layers.h"
#include "app/storage/schema.h"
#include "base/mem.h"

enum { CLOCK_MS_MANY = 500 };

static bool is_cassandra(const struct ph_doctor *doctor)
{
    return doctor->config->root->store.engine == PH_CONFIG_ENGINE_CASSANDRA;
}

/* ---- Tables ---- */

static void take_finding(const char *text, const char *statement, void *ctx)
{
    ph_doctor_wrong(ctx, "The server does not start without it.",
                    statement == NULL ? "no command mends it: docs/cassandra.md"
                                      : "posthouse schema upgrade (on SQLite with the server stopped)",
                    "%s", text);
}

void ph_doctor_schema(struct ph_doctor *doctor)
{
    const struct ph_app_schema_request request = {
        .work = PH_APP_SCHEMA_CHECK,
        .keyspace = ph_app_cassandra_keyspace(doctor->config),
    };
    struct ph_error err = {0};
    char *database = ph_layers_path(doctor->config, "posthouse.db");
    bool is_new = !is_cassandra(doctor) && access(database, F_OK) != 0;
    free(database);
    if (is_new) {
        ph_doctor_note(doctor, "there is no store yet; the server makes it when it first starts");
    } else if (ph_app_schema(doctor->config, &request, take_finding, doctor, &err) != PH_OK) {
        ph_doctor_wrong(doctor, "Without its store the server does nothing.",
                        is_cassandra(doctor)
                            ? "look at nodetool status; is the keyspace made? posthouse schema create"
                            : "posthouse check says more",
                        "%s", err.text);
    }
}

/* ---- Copies ---- */

static void check_datacenter(struct ph_doctor *doctor, const struct ph_app_datacenter *one)
{
    const char *keyspace = doctor->config->root->cassandra.keyspace;
    char remedy[256];
    snprintf(
        remedy, sizeof remedy,
        "ALTER KEYSPACE %.48s with '%.40s': 3 in its replication, then nodetool repair -full on each node",
        keyspace, one->name);
    if (one->copies < 3) {
        ph_doctor_wrong(doctor,
                        one->copies == 1
                            ? "While a node is down, the mail on it can be neither read nor written."
                            : "LOCAL_QUORUM of two copies is both: while a node is down, mail is refused.",
                        remedy, "datacenter %.60s keeps %u of each row", one->name, one->copies);
    }
    if (one->nodes < one->copies) {
        ph_doctor_wrong(doctor, "There are fewer copies than the keyspace promises.", "add nodes there",
                        "datacenter %.60s has %u nodes for %u copies", one->name, one->nodes, one->copies);
    }
    if (one->down > 0 && !doctor->is_served) { /* a server says so itself */
        ph_doctor_wrong(doctor, "One more may be one too many.", "nodetool status; start them",
                        "%u of %u nodes of datacenter %.60s are down", one->down, one->nodes, one->name);
    }
}

/* Consensus needs more than half of all copies, wherever they are. */
static void check_majority(struct ph_doctor *doctor, const struct ph_app_topology *topology)
{
    unsigned all = 0;
    for (size_t i = 0; i < topology->count; i++) {
        all += topology->list[i].copies;
    }
    for (size_t i = 0; topology->count > 1 && i < topology->count; i++) {
        if ((all - topology->list[i].copies) * 2 <= all) {
            ph_doctor_note(
                doctor,
                "profile lwt: without datacenter %.60s nothing is written anywhere; a third one, or "
                "profile lwt-free, does without",
                topology->list[i].name);
        }
    }
}

void ph_doctor_cluster(struct ph_doctor *doctor)
{
    const struct ph_config_cassandra *section = &doctor->config->root->cassandra;
    struct ph_app_topology topology;
    struct ph_error err = {0};
    bool is_here = false;
    if (!is_cassandra(doctor)) {
        return;
    }
    if (ph_app_cassandra_topology(doctor->config, &topology, &err) != PH_OK) {
        ph_doctor_note(doctor, "Cassandra cannot be asked: %s", err.text);
        return;
    }
    if (topology.is_simple) {
        ph_doctor_wrong(doctor, "A second datacenter would get copies at random.",
                        "ALTER KEYSPACE with NetworkTopologyStrategy: docs/cassandra.md",
                        "keyspace %.48s has SimpleStrategy", section->keyspace);
    }
    for (size_t i = 0; i < topology.count; i++) {
        is_here = is_here || strcmp(topology.list[i].name, section->local_datacenter) == 0;
        check_datacenter(doctor, &topology.list[i]);
    }
    if (!is_here) {
        ph_doctor_wrong(doctor, "LOCAL_QUORUM finds nobody there: all mail is refused.",
                        "correct cassandra.local_datacenter, or the keyspace's replication",
                        "keyspace %.48s has no copies in datacenter %.60s", section->keyspace,
                        section->local_datacenter);
    }
    if (section->profile == PH_CONFIG_PROFILE_LWT) {
        check_majority(doctor, &topology);
    }
    if (topology.ahead_ms > CLOCK_MS_MANY || topology.ahead_ms < -CLOCK_MS_MANY) {
        ph_doctor_wrong(doctor, "The later write wins, by these clocks: changes may be lost.",
                        "let chrony or systemd-timesyncd run on every machine",
                        "this clock is %lld ms %s Cassandra's",
                        (long long)(topology.ahead_ms > 0 ? topology.ahead_ms : -topology.ahead_ms),
                        topology.ahead_ms > 0 ? "ahead of" : "behind");
    }
}
