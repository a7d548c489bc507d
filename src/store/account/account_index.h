/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads and fills the account index (db/account_index.h). Where it is not complete, callers scan their table instead.
 *
 * Threads: any. Blocking: the store.
 */
#ifndef PH_STORE_ACCOUNT_INDEX_H
#define PH_STORE_ACCOUNT_INDEX_H

#include "base/array.h"
#include "db/account_index.h"
#include "db/db.h"

/* Reads whether the index can be used. It never can on SQLite, or in a keyspace that is shared with James. */
int ph_store_index_is_complete(struct ph_db *db, bool *out_is_complete, struct ph_error *err) PH_MUST_USE;

struct ph_index_range {
    const char *kind;
    struct ph_bytes scope;
    struct ph_bytes prefix; /* of the names */
    struct ph_bytes after;  /* a name; empty: from the first */
    size_t limit;           /* 0: none */
};

struct ph_index_entry {
    struct ph_bytes name;
    struct ph_bytes source;
    struct ph_bytes item;
};

struct ph_index_entries {
    PH_ARRAY(struct ph_index_entry) list;
};

/* Appends the entries of RANGE to ENTRIES, in the order of their names, with texts in ARENA. Their rows may be gone. */
int ph_store_index_read(struct ph_db *db, const struct ph_index_range *range, struct ph_arena *arena,
                        struct ph_index_entries *entries, struct ph_error *err) PH_MUST_USE;

/* Builds a read that returns a row if the row of ENTRY exists. PARAMS has room for three values. */
typedef struct ph_db_read ph_index_check(const struct ph_index_entry *entry, struct ph_value *params);
/* Drops the entries whose rows are gone. The reads run in parallel. */
int ph_store_index_verify(struct ph_db *db, ph_index_check *check, struct ph_index_entries *entries,
                          struct ph_error *err) PH_MUST_USE;

/* Adds the entries of all users, mappings and tokens, and then marks the index as complete. Does nothing on SQLite and in a keyspace
 * shared with James. It needs a quorum in every datacenter, and can be repeated. */
int ph_store_index_fill(struct ph_db *db, struct ph_error *err) PH_MUST_USE;

#endif
