/* SPDX-License-Identifier: Apache-2.0 */
/* The store's tables and, on Cassandra, whether its copies can keep what is promised. */
#include <stdio.h>
#include <string.h>

#include "app/setup/doctor.h"
#include "app/storage/cassandra_reader.h"
#include "app/storage/layers.h"
#include "app/storage/schema.h"
#include "base/mem.h"
#include "base/problems.h"
#include "db/format.h"

enum { CLOCK_MS_MANY = 500 };

static bool is_cassandra(const struct ph_doctor *doctor)
{
    return doctor->config->root->store.engine == PH_CONFIG_ENGINE_CASSANDRA;
}

/* ---- Tables ---- */

static void take_finding(const char *text, const char *statement, void *ctx)
{
    ph_doctor_wrong(ctx, "The server will not start until this is fixed.",
                    !is_cassandra(ctx)  ? "restore a backup"
                    : statement == NULL ? "no command can fix this; see docs/cluster/tables.md"
                                        : "run posthouse schema upgrade",
                    "%s", text);
}

static void take_advice(const char *text, void *ctx)
{
    ph_doctor_note(ctx, "%s", text);
}

static void check_separator(struct ph_doctor *doctor)
{
    const bool wants_slash = doctor->config->root->mailboxes.separator == PH_CONFIG_SEPARATOR_SLASH;
    bool is_slash = false;
    struct ph_error err = {0};
    if (ph_app_store_separator(doctor->config, &is_slash, &err) != PH_OK) {
        ph_doctor_note(doctor, "cannot read the store's hierarchy separator: %s", err.text);
    } else if (is_slash != wants_slash) {
        ph_doctor_note(
            doctor,
            "mailboxes.separator is \"%c\", but the store was created with \"%c\" and keeps that separator",
            wants_slash ? '/' : '.', is_slash ? '/' : '.');
    }
}

void ph_doctor_schema(struct ph_doctor *doctor)
{
    const struct ph_app_schema_request request = {
        .work = PH_APP_SCHEMA_CHECK,
        .keyspace = ph_app_cassandra_keyspace(doctor->config),
        .advise = take_advice,
    };
    struct ph_error err = {0};
    if (ph_layers_require_store(doctor->config, &err) != PH_OK) {
        ph_doctor_wrong(doctor, "A server that starts without its store has no accounts and no mail.",
                        "mount the volume or run posthouse restore; on a new site, start the server", "%s",
                        err.text);
    } else if (ph_app_schema(doctor->config, &request, take_finding, doctor, &err) != PH_OK) {
        ph_doctor_wrong(
            doctor, "The server cannot work without its store.",
            strstr(err.text, PH_DB_UPGRADE_ADVICE) != NULL ? "run posthouse schema upgrade"
            : is_cassandra(doctor)
                ? "check nodetool status; if the keyspace does not exist, run posthouse schema create"
                : "run posthouse check for details",
            "%s", err.text);
    } else {
        check_separator(doctor);
    }
}

/* ---- Copies ---- */

static void check_datacenter(struct ph_doctor *doctor, const struct ph_app_datacenter *one)
{
    const char *keyspace = doctor->config->root->cassandra.keyspace;
    char remedy[256];
    snprintf(
        remedy, sizeof remedy,
        "add one replica at a time: ALTER KEYSPACE %.48s with '%.40s': %u in its replication, nodetool repair -full "
        "on each node, then posthouse schema confirm-replication",
        keyspace, one->name, one->copies + 1);
    if (one->copies < 3) {
        ph_doctor_wrong(
            doctor,
            one->copies == 1
                ? "While a node is down, the mail on it cannot be read or written."
                : "With two replicas, LOCAL_QUORUM needs both: while a node is down, mail is refused.",
            remedy, "datacenter %.60s has replication factor %u", one->name, one->copies);
    }
    if (one->nodes < one->copies) {
        ph_doctor_wrong(doctor, "There are fewer replicas than the replication factor requires.",
                        "add nodes to that datacenter", "datacenter %.60s has %u nodes for %u replicas",
                        one->name, one->nodes, one->copies);
    }
    if (one->down > 0 && !doctor->is_served) { /* a server says so itself */
        ph_doctor_wrong(doctor, "Another node failure may cause the loss of quorum.",
                        "check nodetool status, and start those nodes",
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
            ph_doctor_note(doctor,
                           "profile lwt: if datacenter %.60s is down, writes fail everywhere; a third "
                           "datacenter or profile lwt-free avoids this",
                           topology->list[i].name);
        }
    }
}

/* ---- Guardrails ---- */

#define LEVELS "LOCAL_ONE LOCAL_QUORUM QUORUM EACH_QUORUM SERIAL"

/* docs/cluster/setup.md has the same list. */
static const struct guardrail {
    const char *name;
    const char *words; /* that its value must not have */
    const char *remedy;
    const char *why;
} guardrails[] = {
    {"user_timestamps_enabled", "false", "set it to true", "Every delivery fails."},
    {"allow_filtering_enabled", "false", "set it to true", "The server does not start."},
    {"drop_truncate_table_enabled", "false", "set it to true",
     "`schema restored` and other schema commands fail."},
    {"read_consistency_levels_disallowed", LEVELS, "allow " LEVELS, "Reads at these levels fail."},
    {"write_consistency_levels_disallowed", LEVELS, "allow " LEVELS, "Writes at these levels fail."},
};

/* A set has the form "[ONE, ALL]". */
static bool has_word_of(const char *value, const char *words)
{
    for (size_t len = 0; *value != '\0'; value += len + strspn(value + len, "[], ")) {
        len = strcspn(value, "[], ");
        if (len > 0 && ph_bytes_has_word(ph_bytes_str(words), ph_bytes_of(value, len))) {
            return true;
        }
    }
    return false;
}

static bool check_setting(json_t *row, void *ctx)
{
    const char *name = json_string_value(json_object_get(row, "name"));
    const char *value = json_string_value(json_object_get(row, "value"));
    for (size_t i = 0; name != NULL && value != NULL && i < sizeof guardrails / sizeof guardrails[0]; i++) {
        const struct guardrail *guardrail = &guardrails[i];
        if (strcmp(name, guardrail->name) == 0 && has_word_of(value, guardrail->words)) {
            char remedy[192];
            snprintf(remedy, sizeof remedy, "%s in cassandra.yaml on every node; see docs/cluster/setup.md",
                     guardrail->remedy);
            ph_doctor_wrong(ctx, guardrail->why, remedy, "Cassandra has %s: %.120s", name, value);
        }
    }
    return true;
}

/* Finds the guardrail that prevents a start, for a role that may not read the settings. */
static void try_filtering(struct ph_doctor *doctor, struct ph_app_reader *reader)
{
    const struct ph_app_select select = {
        .table = "domains", .columns = "domain", .where = "domain = 'invalid' ALLOW FILTERING"};
    struct ph_error err = {0};
    if (ph_app_reader_select(reader, &select, check_setting, doctor, &err) == PH_EINVALID &&
        strstr(err.text, "Guardrail allow_filtering") != NULL) {
        json_auto_t *row = json_pack("{s:s, s:s}", "name", "allow_filtering_enabled", "value", "false");
        (void)check_setting(row, doctor);
    }
}

static void check_guardrails(struct ph_doctor *doctor)
{
    struct ph_app_reader *reader = NULL;
    struct ph_error err = {0};
    if (ph_app_reader_open(doctor->config, &reader, &err) != PH_OK ||
        ph_app_reader_settings(reader, check_setting, doctor, &err) != PH_OK) {
        ph_doctor_note(doctor, "cannot check Cassandra's guardrails: %s", err.text);
        if (reader != NULL) {
            try_filtering(doctor, reader);
        }
    }
    ph_app_reader_close(&reader);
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
        ph_doctor_note(doctor, "cannot query Cassandra: %s", err.text);
        return;
    }
    if (topology.is_simple) {
        ph_doctor_wrong(
            doctor, "Replicas would be placed in a second datacenter at random.",
            "use ALTER KEYSPACE to switch to NetworkTopologyStrategy; see docs/cluster/datacenters.md",
            "keyspace %.48s uses SimpleStrategy", section->keyspace);
    }
    if (topology.change[0] != '\0' && !doctor->is_served) { /* a server says so itself */
        ph_doctor_wrong(doctor, "New replicas lack older data.",
                        ph_problem_kinds[PH_PROBLEM_REPLICATION].remedy, "%s", topology.change);
    } else if (!topology.is_recorded) {
        ph_doctor_note(doctor,
                       "the keyspace has not recorded its replication: run posthouse schema upgrade before "
                       "you add replicas or a datacenter");
    }
    for (size_t i = 0; i < topology.count; i++) {
        is_here = is_here || strcmp(topology.list[i].name, section->local_datacenter) == 0;
        check_datacenter(doctor, &topology.list[i]);
    }
    if (!is_here) {
        ph_doctor_wrong(doctor, "LOCAL_QUORUM cannot be reached: all mail is refused.",
                        "correct cassandra.local_datacenter, or the keyspace's replication",
                        "keyspace %.48s has no replicas in datacenter %.60s", section->keyspace,
                        section->local_datacenter);
    }
    if (section->profile == PH_CONFIG_PROFILE_LWT) {
        check_majority(doctor, &topology);
    }
    check_guardrails(doctor);
    if (topology.ahead_ms > CLOCK_MS_MANY || topology.ahead_ms < -CLOCK_MS_MANY) {
        ph_doctor_wrong(doctor, "Cassandra resolves conflicts by timestamp, so changes may be lost.",
                        "run chrony or systemd-timesyncd on every machine",
                        "this clock is %lld ms %s Cassandra's",
                        (long long)(topology.ahead_ms > 0 ? topology.ahead_ms : -topology.ahead_ms),
                        topology.ahead_ms > 0 ? "ahead of" : "behind");
    }
}

void ph_doctor_residency(struct ph_doctor *doctor)
{
    struct ph_app_topology topology;
    struct ph_error err = {0};
    if (!ph_app_has_residency(doctor->config->root)) {
        doctor->is_irrelevant = true;
        return;
    }
    int result = ph_app_cassandra_residency(doctor->config, NULL, &err);
    result = result == PH_OK ? ph_app_cassandra_topology(doctor->config, &topology, &err) : result;
    if (result == PH_EINVALID) {
        ph_doctor_wrong(
            doctor, "Mail may be stored outside the region. The server will not start.",
            "correct the keyspace's replication or the section cassandra; see docs/cluster/datacenters.md",
            "%s", err.text);
    } else if (result != PH_OK) {
        ph_doctor_note(doctor, "cannot compare the cluster with cassandra.allowed_datacenters: %s", err.text);
    } else if (topology.other_datacenter[0] != '\0') {
        ph_doctor_note(
            doctor,
            "the cluster also has datacenter %.64s: it holds no replicas of the keyspace, but its nodes can read them",
            topology.other_datacenter);
    }
}
