/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Giving a keyspace another profile.
 *
 * That takes moments, however much mail there is, and nobody may have the keyspace open meanwhile: the rows of presence.h say whether
 * somebody has, and who starts is told to wait. Servers that offer it are called away, and come back by themselves (app/server/profile_change.c).
 * What the new profile wants of the rows is done afterwards, while servers work: in
 * profile deferred by who looks (mailbox/deferred/allot.h), in profile lwt by who looks and by a command (mailbox/lwt/rekey.h, task/rekey.h).
 *
 * Interrupted anywhere it is done again from the start, which changes nothing of what was done. Until then no server starts.
 * All of it blocks.
 */
#ifndef PH_DB_CASSANDRA_PROFILE_H
#define PH_DB_CASSANDRA_PROFILE_H

#include "db/cassandra/schema.h"

/* What a change would meet. */
struct ph_profile_outlook {
    bool is_change; /* false: the keyspace is what it is to be */
    enum ph_cassandra_profile from;
    bool has_old_keys; /* now, and rows are being given others */
    struct ph_schema_findings missing;
    size_t process_count; /* that have it open, and would not follow */
    char processes[256];
    bool is_estimated; /* else all rows were counted */
    uint64_t mailboxes;
    uint64_t messages;
    uint64_t keys; /* of messages whose rows have keys that are no UIDs */
};

/* Changes nothing. The findings are the caller's to free, also where it fails. PH_EINVALID: the keyspace cannot become what KEYSPACE says. */
int ph_cassandra_profile_look(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                              struct ph_profile_outlook *out_outlook, struct ph_error *err) PH_MUST_USE;

/* Adds what is missing too. PH_EBUSY: somebody keeps the keyspace open, and nothing was changed. */
int ph_cassandra_profile_change(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                                struct ph_schema_findings *out_done, struct ph_error *err) PH_MUST_USE;

/* All rows have UIDs for keys. */
int ph_cassandra_profile_settled(struct ph_cql_session *session, const char *keyspace,
                                 struct ph_error *err) PH_MUST_USE;

#endif
