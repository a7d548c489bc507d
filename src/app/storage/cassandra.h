/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Cassandra as the configuration says it: the database of the layers, and the work on its schema. A build without
 * Cassandra has these functions too (cassandra_absent.c), and they say that.
 *
 * All block. PH_EUNAVAILABLE: no node of the local datacenter answers. PH_EDENIED: the login at Cassandra.
 */
#ifndef PH_APP_CASSANDRA_H
#define PH_APP_CASSANDRA_H

#include <jansson.h>

#include "app/config/config.h"
#include "base/log.h"
#include "db/cassandra/schema.h"
#include "db/db.h"
#include "upgrade/upgrade.h"

/* IS_BRIEF: for one command, that prepares only what it uses. */
int ph_app_cassandra_open(const struct ph_config *config, const struct ph_log *log, bool is_brief,
                          struct ph_db **out_db, struct ph_error *err) PH_MUST_USE;
/* For one command, of a keyspace that is not as the configuration says, or may not be. */
int ph_app_cassandra_open_as(const struct ph_config *config, const struct ph_cassandra_keyspace *keyspace,
                             const struct ph_log *log, struct ph_db **out_db,
                             struct ph_error *err) PH_MUST_USE;

/* Opens a session without a database, whose request timeout is at least TIMEOUT_MS. Only in a build with Cassandra. */
int ph_app_cassandra_connect(const struct ph_config *config, unsigned timeout_ms,
                             struct ph_cql_session **out_session, struct ph_error *err) PH_MUST_USE;

/* Keyspace, profile and nodes, for `status`. */
json_t *ph_app_cassandra_figures(struct ph_db *db);

enum ph_app_schema_work {
    PH_APP_SCHEMA_CREATE,
    PH_APP_SCHEMA_CHECK,
    PH_APP_SCHEMA_UPGRADE,
    PH_APP_SCHEMA_RESTORED, /* the tables came back from a copy */
    PH_APP_SCHEMA_STOP_DERIVED,
    PH_APP_SCHEMA_CONFIRM_REPLICATION,
};

struct ph_app_schema_request {
    enum ph_app_schema_work work;
    struct ph_cassandra_keyspace keyspace;
    bool is_change;  /* an upgrade gives the keyspace the profile that `keyspace` says */
    bool is_dry_run; /* of an upgrade */
    bool is_forced;  /* `restored` accepts empty tables */
    const struct ph_replication *replication;
    size_t replication_count;
    void (*advise)(const char *text, void *ctx); /* with the context of EACH; NULL: not wanted */
};

/* Calls EACH for everything that is missing (CHECK) or was (else); STATEMENT is NULL where none adds it. */
int ph_app_cassandra_schema(const struct ph_config *config, const struct ph_app_schema_request *request,
                            void (*each)(const char *text, const char *statement, void *ctx), void *ctx,
                            struct ph_error *err) PH_MUST_USE;

/* Its part about profiles; SESSION is one without a database. */
int ph_app_cassandra_profile(const struct ph_config *config, struct ph_cql_session *session,
                             const struct ph_app_schema_request *request,
                             void (*each)(const char *text, const char *statement, void *ctx), void *ctx,
                             struct ph_error *err) PH_MUST_USE;

/* The stages of upgrade/cassandra.h. */
int ph_app_cassandra_upgrade_look(const struct ph_config *config, bool allows_use,
                                  enum ph_upgrade_state *out_state, struct ph_upgrade_origin *origin,
                                  struct ph_error *err) PH_MUST_USE;
int ph_app_cassandra_upgrade_begin(const struct ph_config *config, const struct ph_upgrade_origin *origin,
                                   const struct ph_upgrade_report *report, struct ph_error *err) PH_MUST_USE;
int ph_app_cassandra_upgrade_finish(const struct ph_config *config, struct ph_error *err) PH_MUST_USE;

/* For a server that follows: as ph_cassandra_presence_offer. */
bool ph_app_cassandra_offer(struct ph_db *db, enum ph_cassandra_profile profile);
/* Without opening the keyspace. PH_EBUSY: it is being changed. */
int ph_app_cassandra_profile_now(const struct ph_config *config, enum ph_cassandra_profile *out_profile,
                                 struct ph_error *err) PH_MUST_USE;

/* Reads whether the keyspace was created with the separator '/'. */
int ph_app_cassandra_separator(const struct ph_config *config, bool *out_is_slash,
                               struct ph_error *err) PH_MUST_USE;

/* Reads the keyspace's key row. PH_ENOTFOUND: `schema create` has not got that far. */
int ph_app_cassandra_key_row(const struct ph_config *config, struct ph_db_key_row *out_row,
                             struct ph_error *err) PH_MUST_USE;

/* Where the keyspace's copies are, for `doctor`. */
enum { PH_APP_DATACENTERS_MAX = 16 };
struct ph_app_datacenter {
    char name[64];
    unsigned copies;
    unsigned nodes; /* that there are */
    unsigned down;  /* of them; of another datacenter than ours that is not known */
};
struct ph_app_topology {
    bool is_simple; /* SimpleStrategy: it knows no datacenters, and the one in the list is the local one */
    struct ph_app_datacenter list[PH_APP_DATACENTERS_MAX];
    size_t count;
    bool has_more;    /* the list is incomplete */
    bool is_recorded; /* the keyspace knows for which replication its data is complete */
    char change[256]; /* describes a change of that which was not confirmed; empty: none */
    char other_datacenter
        [64];         /* one of the cluster that is not in cassandra.allowed_datacenters; empty for none */
    int64_t ahead_ms; /* our clock, before that of the node that answered */
};
int ph_app_cassandra_topology(const struct ph_config *config, struct ph_app_topology *out_topology,
                              struct ph_error *err) PH_MUST_USE;

static inline bool ph_app_has_residency(const struct ph_config_root *root)
{
    return root->store.engine == PH_CONFIG_ENGINE_CASSANDRA && root->cassandra.allowed_datacenters_count > 0;
}
/* Compares the keyspace's replication and the contacted nodes with cassandra.allowed_datacenters, and returns PH_EINVALID if they
 * differ. Without DB it opens a session of its own. Opening a database includes this check. */
int ph_app_cassandra_residency(const struct ph_config *config, struct ph_db *db,
                               struct ph_error *err) PH_MUST_USE;

/* Whether the files that the section names can be read, and the local datacenter is allowed. */
int ph_app_cassandra_check(const struct ph_config *config, struct ph_error *err) PH_MUST_USE;

static inline enum ph_cassandra_profile ph_app_cassandra_profile_of(enum ph_config_cassandra_profile profile)
{
    static const enum ph_cassandra_profile profiles[] = {
        [PH_CONFIG_PROFILE_LWT] = PH_CASSANDRA_LWT,
        [PH_CONFIG_PROFILE_LWT_FREE] = PH_CASSANDRA_LWT_FREE,
        [PH_CONFIG_PROFILE_DEFERRED] = PH_CASSANDRA_DEFERRED,
    };
    return profiles[profile];
}

static inline bool ph_app_serves_jmap(const struct ph_config_root *root)
{
    for (unsigned i = 0; i < root->listeners_count; i++) {
        if (root->listeners[i].protocol == PH_CONFIG_PROTOCOL_JMAP) {
            return true;
        }
    }
    return false;
}

static inline struct ph_cassandra_keyspace ph_app_cassandra_keyspace(const struct ph_config *config)
{
    const struct ph_config_cassandra *section = &config->root->cassandra;
    return (struct ph_cassandra_keyspace){
        .name = section->keyspace,
        .profile = ph_app_cassandra_profile_of(section->profile),
        .is_shared = section->shared_with_james,
        .is_upgrading = config->is_upgrading,
        .has_slash_separator = config->root->mailboxes.separator == PH_CONFIG_SEPARATOR_SLASH,
        .derived = {.is_on_demand = !ph_app_serves_jmap(config->root)},
    };
}

#endif
