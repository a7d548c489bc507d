/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a keyspace is: its name, its profile, and whether an Apache James works on it too. All nodes of a keyspace
 * agree on these, so it remembers them, in its table `settings`, by plain writes.
 *
 * Profile `lwt`: UIDs and MODSEQs by compare-and-set, conditional inserts, SERIAL reads, as James does by default.
 * Profile `lwt-free`: no conditional statement at all; LOCAL_QUORUM; random UIDs and MODSEQs.
 * Profile `deferred`: as lwt-free, and whoever looks at a mailbox through IMAP gives UIDs and MODSEQs to what came and
 * changed, by one conditional batch (mailbox/deferred/allot.h).
 *
 * What is written here is on a quorum of every datacenter before the call returns; a reader asks a quorum of its own.
 * All calls that take a session block.
 */
#ifndef PH_DB_CASSANDRA_KEYSPACE_H
#define PH_DB_CASSANDRA_KEYSPACE_H

#include <stdbool.h>
#include <string.h>

#include "base/bytes.h"
#include "base/error.h"
#include "db/cassandra-driver/driver.h"
#include "db/key_row.h"

enum ph_cassandra_profile {
    PH_CASSANDRA_LWT,
    PH_CASSANDRA_LWT_FREE,
    PH_CASSANDRA_DEFERRED,
    PH_CASSANDRA_PROFILE_COUNT
};

/* See derived.h. */
struct ph_cassandra_derived_state {
    uint64_t since_us; /* ph_db_derived_since_us (db/derived.h) */
    bool is_on_demand; /* the change log and the email index are not complete */
    bool is_wanted;
};

struct ph_cassandra_keyspace {
    const char *name; /* as ph_cassandra_keyspace_name_is_valid wants it */
    enum ph_cassandra_profile profile;
    bool is_shared; /* with James; never of profile deferred */
    /* Of profile lwt, and it was of another: some rows still have keys that are no UIDs (mailbox/lwt/rekey.h). Who opens the keyspace finds it
     * out. */
    bool has_old_keys;
    bool
        is_upgrading; /* this process runs the steps of an unfinished upgrade (db/format.h), and must be the only one */
    /* db/separator.h. Recorded for a new keyspace; opening a keyspace replaces it with the recorded value. */
    bool has_slash_separator;
    const char *new_key_row; /* db/key_row.h, for a keyspace that is created now; NULL: no encryption */
    bool is_encrypted;       /* set by opening the keyspace */
    /* Whether creating or upgrading it leaves the derived tables idle. Opening it replaces this with the recorded state. */
    struct ph_cassandra_derived_state derived;
};

/* Lower case letters, digits and _, a letter first, 48 at most: what needs no quotes. */
static inline bool ph_cassandra_keyspace_name_is_valid(const char *name)
{
    size_t len = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_");
    return len > 0 && len <= 48 && name[len] == '\0' && name[0] >= 'a' && name[0] <= 'z';
}
static inline const char *ph_cassandra_profile_name(enum ph_cassandra_profile profile)
{
    static const char *const names[] = {"lwt", "lwt-free", "deferred"};
    return names[profile];
}

/* Variants of a keyspace, as masks: a table or a statement says which it is for. */
enum ph_cassandra_variant {
    PH_CASSANDRA_LWT_OWN = 1,
    PH_CASSANDRA_FREE_OWN = 2,
    PH_CASSANDRA_LWT_JAMES = 4,
    PH_CASSANDRA_FREE_JAMES = 8,
    PH_CASSANDRA_DEFERRED_OWN = 16,
    PH_CASSANDRA_OLD_KEYS = 32, /* besides LWT_OWN */
};
static inline unsigned ph_cassandra_variant(const struct ph_cassandra_keyspace *keyspace)
{
    static const unsigned own[] = {PH_CASSANDRA_LWT_OWN, PH_CASSANDRA_FREE_OWN, PH_CASSANDRA_DEFERRED_OWN};
    return (keyspace->is_shared ? own[keyspace->profile] << 2 : own[keyspace->profile]) |
           (keyspace->has_old_keys ? PH_CASSANDRA_OLD_KEYS : 0);
}

/* The name in `settings` of the keyspace's identity, a text that no other keyspace of any cluster has: what lies elsewhere says
 * by it whose it is (blob/s3/owner.c). Given when the keyspace is made, or upgraded, and kept. */
#define PH_CASSANDRA_IDENTITY "identity"
/* There while the profile is being changed, which takes moments: its new one. Nobody starts meanwhile. */
#define PH_CASSANDRA_CHANGE "change"
/* There for as long as the keyspace has_old_keys: a number that no other change of its profile has. */
#define PH_CASSANDRA_REKEY "rekey"
/* The rows of struct ph_cassandra_derived_state. A keyspace that is shared with James has none. */
#define PH_CASSANDRA_DERIVED_SINCE "derived_since"
#define PH_CASSANDRA_DERIVED_WANTED "derived_wanted"
#define PH_CASSANDRA_DERIVED_COMPLETE "derived_complete"
/* The profile and the format (profile_text.h). */
#define PH_CASSANDRA_PROFILE "profile"

struct ph_cassandra_remembered {
    bool is_there; /* false: nothing was ever written; the rest is meaningless */
    bool has_identity;
    bool has_replication; /* the record of replication.h */
    enum ph_cassandra_profile profile;
    bool is_shared;
    bool is_changing;
    bool has_old_keys;
    bool has_slash_separator;
    uint64_t format;
    bool is_upgrading; /* it has the row PH_DB_UPGRADE_SETTING */
    struct ph_db_key_row key_row;
    struct ph_cassandra_derived_state derived;
};

/* PH_EINVALID: there is no keyspace NAME, or it has no table `settings`. PH_ECORRUPT: a profile that is none, or a newer format.
 * PH_EBUSY: the local datacenter has no data yet (replication.h). */
int ph_cassandra_remembered_read(struct ph_cql_session *session, const char *name,
                                 struct ph_cassandra_remembered *out_remembered,
                                 struct ph_error *err) PH_MUST_USE;
/* Reads whether a quorum of the local datacenter has the keyspace's settings. PH_EINVALID: the question is one for a new datacenter. */
int ph_cassandra_has_settings(struct ph_cql_session *session, const char *keyspace, bool *out_has,
                              struct ph_error *err) PH_MUST_USE;
/* Reads whether Posthouse has ever opened the keyspace, without relying on `settings`. */
int ph_cassandra_was_used(struct ph_cql_session *session, const char *keyspace, bool *out_was_used,
                          struct ph_error *err) PH_MUST_USE;
/* Adds the identity and the record of the replication if REMEMBERED lacks them, and records whether KEYSPACE is shared. */
int ph_cassandra_identify(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                          const struct ph_cassandra_remembered *remembered, struct ph_error *err) PH_MUST_USE;
/* Records all settings. The caller has checked that the keyspace is new, or has this format. */
int ph_cassandra_remembered_write(struct ph_cql_session *session,
                                  const struct ph_cassandra_keyspace *keyspace,
                                  struct ph_error *err) PH_MUST_USE;
/* One row of `settings`, on a quorum of every datacenter. VALUE NULL: it goes. */
int ph_cassandra_setting_put(struct ph_cql_session *session, const char *keyspace, const char *name,
                             const char *value, struct ph_error *err) PH_MUST_USE;
/* Record KEYSPACE's profile with this format, and the result of ph_db_derived_since_us, in the same way. */
int ph_cassandra_profile_put(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                             struct ph_error *err) PH_MUST_USE;
int ph_cassandra_derived_since_put(struct ph_cql_session *session, const char *keyspace, uint64_t since_us,
                                   struct ph_error *err) PH_MUST_USE;
/* Returns a timestamp that is lower than that of any ordinary write, and the lower the later it is taken. A row that is written with it
 * gives way to the row of a snapshot that is loaded into the keyspace. */
uint64_t ph_cassandra_first_timestamp(void);

/* Returns PH_EINVALID unless the keyspace has this format, and an unfinished upgrade exactly if KEYSPACE is_upgrading. */
int ph_cassandra_check_format(const struct ph_cassandra_remembered *remembered,
                              const struct ph_cassandra_keyspace *keyspace, struct ph_error *err) PH_MUST_USE;
/* PH_OK, or PH_EINVALID with what differs. PH_EUNAVAILABLE: its profile is being changed. */
int ph_cassandra_remembered_agree(const struct ph_cassandra_remembered *remembered,
                                  const struct ph_cassandra_keyspace *keyspace,
                                  struct ph_error *err) PH_MUST_USE;

/* Reads whether the account index is complete (db/account_index.h). PH_EINVALID: the keyspace lacks its table. */
int ph_cassandra_has_account_index(struct ph_cql_session *session, const char *keyspace, bool *out_has,
                                   struct ph_error *err) PH_MUST_USE;

/* Prepares TEXT, runs it and waits. *OUT_RESULT is the caller's to free. */
int ph_cassandra_ask(struct ph_cql_session *session, const char *text, enum ph_cql_consistency consistency,
                     const struct ph_cql_value *values, size_t value_count, struct ph_cql_result **out_result,
                     struct ph_error *err) PH_MUST_USE;
/* Runs STATEMENT and waits; AFTER: the page before, NULL for the first. WHAT names it in an error. *OUT_RESULT is the
 * caller's to free. */
int ph_cassandra_await(struct ph_cql_session *session, const struct ph_cql_statement *statement,
                       const struct ph_cql_value *values, size_t value_count,
                       const struct ph_cql_result *after, const char *what, struct ph_cql_result **out_result,
                       struct ph_error *err) PH_MUST_USE;

/* What the driver said, as an error: TEXT of STATUS, for what was being done. */
int ph_cassandra_fail(struct ph_error *err, enum ph_cql_status status, bool is_write, const char *what,
                      const char *text);

/* Whether a cell of RESULT is TEXT. */
bool ph_cassandra_cell_is(const struct ph_cql_result *result, size_t row, size_t column, const char *text);

#endif
