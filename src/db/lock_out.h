/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps older releases away from a store whose guards they would ignore (account/guards.h), or whose values they cannot read.
 * SQLite records the lock-out in the schema version, and Cassandra in the profile. It cannot be undone. Threads: any.
 */
#ifndef PH_DB_LOCK_OUT_H
#define PH_DB_LOCK_OUT_H

#include "db/db.h"

enum ph_release {
    PH_RELEASE_ANY,
    PH_RELEASE_0_2,
    PH_RELEASE_AFTER_0_2,
};

/* Returns the oldest release that can open the store, as far as this process knows. Never blocks. */
enum ph_release ph_db_oldest_release(const struct ph_db *db);

/* Locks out the releases before OLDEST. Blocks unless that is done already.
 * PH_EDENIED: the store needs `schema finalize`, or is shared with James. PH_EBUSY: such a release has the keyspace open. */
int ph_db_lock_out(struct ph_db *db, enum ph_release oldest, struct ph_error *err) PH_MUST_USE;

#endif
