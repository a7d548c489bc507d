/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The stages `look`, `begin` and `finish` of a keyspace (upgrade/upgrade.h). Only in a build with Cassandra.
 *
 * KEYSPACE is what the configuration says; its is_encrypted tells whether that names a key. While an upgrade is due, each call needs a
 * quorum in every datacenter, and returns PH_EBUSY if another process has the keyspace open. That includes another upgrade.
 */
#ifndef PH_UPGRADE_CASSANDRA_H
#define PH_UPGRADE_CASSANDRA_H

#include "db/cassandra/keyspace.h"
#include "upgrade/upgrade.h"

/* PH_UPGRADE_NO_STORE: Posthouse has never used the keyspace, which may be that of James or may not exist. Sets has_unbound_values in
 * ORIGIN, and also its level if the upgrade has begun. With ALLOWS_USE, other processes may have the keyspace open, as they may
 * during a dry run of `begin`. */
int ph_upgrade_cassandra_look(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                              bool allows_use, enum ph_upgrade_state *out_state,
                              struct ph_upgrade_origin *origin, struct ph_error *err) PH_MUST_USE;

/* Takes several seconds, and one more for each missing table. */
int ph_upgrade_cassandra_begin(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                               const struct ph_upgrade_origin *origin, const struct ph_upgrade_report *report,
                               struct ph_error *err) PH_MUST_USE;

int ph_upgrade_cassandra_finish(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                                struct ph_error *err) PH_MUST_USE;

#endif
