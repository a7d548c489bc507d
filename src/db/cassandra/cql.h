/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The CQL of every statement of the program, and how it is read.
 *
 * The list is cql_*.def: CQL(ID, STMT, where, role, level, "text"). One named statement (db/statement.h) may need
 * several texts: those of the keyspace's variant (`where`) run together, each as its role says. A text has no keyspace
 * in front of its tables; that is put in.
 *
 * Parameters stand as ?1, ?2, ... and are the statement's. A letter behind the number derives a value of it:
 *   ?3p, ?3r   of a mapping, "alias:bob@example.org": "alias:", and what is behind it
 *   ?1a        an address: the parameter, "@", and the next parameter
 *   ?1m        of an address, an id or a mapping: its domain (that of an id's first address)
 *   ?2c        of what follows the "@" of an id: the same
 *   ?3w        of a token's scopes: ph_token_owner
 *   ?2n        of a boolean: 1 if it is false, else 0
 *   ?2u        as it is; null leaves its column alone in an UPDATE too
 *   ?2d        of a message id: a timestamp in microseconds, that of now, but behind its delivery, and as ph_plan_date_behind says
 *   ?4s        of a time: a TTL that ends a day after it
 * ?0t is the time of the plan, the same for all of it; ?0e is an hour earlier, behind which is whatever else has a time of these
 * days, by whatever clock; ?0o is older than any ?0e of now; and ?0 is a timestamp in microseconds that is the smaller the later it is: with it the first write wins.
 * In EACH_WRITE and EACH_LOOSE the parameters are the columns of a row of EACH_READ. The same goes for INDEX_REMOVE if its statement has
 * an EACH_READ. Its ?0t follows Cassandra's clock, like the timestamps of the writes that it competes with.
 * The two INDEX roles are left out while the keyspace lacks the account index (db/account_index.h).
 *
 * A TTL of more than 90 days must be a parameter, so that it can be shortened if Cassandra refuses it (db/cassandra/request.c).
 *
 * "key > ?2l AND key <= ?3h" in a read is a range that may be read in slices (db/cassandra/slices.h). ?0l and ?0h are the lowest and
 * the highest there is; ?2f, of a number, is one less, so that the range begins with it. Rows ascend by the key, and it is among
 * their columns, unless all there is is one row. A sum then has a row for each slice, and a LIMIT is that of each.
 *
 * A SELECT may name a column twice, and NULL for one that its reader does not want. Cassandra is asked for each once: it has a slower way
 * with every row of a selection that repeats itself.
 *
 * A write that begins with "?3+ " is left out where parameter 3 is null or false, one that begins with "?3- " where it is not false.
 *
 * A null parameter leaves its column alone in an INSERT (no tombstone) and empties it in an UPDATE.
 */
#ifndef PH_DB_CASSANDRA_CQL_H
#define PH_DB_CASSANDRA_CQL_H

#include "base/error.h"
#include "db/cassandra/keyspace.h"
#include "db/statement.h"

/* X(NAME, what it does) */
#define PH_CQL_ROLES(X)                                                                                     \
    X(READ, "a read; several reads run in sequence")                                                        \
    X(READ_WHOLE, "a read that skips rows whose last column is null (remnants of a late update)")           \
    X(READ_PATIENT, "a read that no client waits for: its range is sliced after a timeout too")             \
    X(READ_WHOLE_PATIENT, "both READ_WHOLE and READ_PATIENT")                                               \
    X(READ_PAGE, "like READ_WHOLE, for a caller that reads a few hundred rows")                             \
    X(READ_AFTER, "a read that is skipped if ?1 is empty")                                                  \
    X(READ_DOMAIN, "a read of names that skips those outside the domain given as the last parameter")       \
    X(WRITE, "a write")                                                                                     \
    X(CONDITIONAL, "a write that needs consensus; before the others where the plan requires it to apply")   \
    X(ABSENT, "guards the plan: fails it where there is a row")                                             \
    X(ABSENT_OTHER, "guards the plan: fails it where there is a row whose first column is not ?3")          \
    X(PRESENT, "guards the plan: fails it where there is no row")                                           \
    X(UNLESS, "reads before the stage; if a row exists and does not belong to ?2, WRITE_UNLESS is skipped") \
    X(WRITE_UNLESS, "a write that UNLESS may leave out")                                                    \
    X(EACH_READ, "reads before the stage")                                                                  \
    X(EACH_WRITE, "a write for every row of EACH_READ, with its columns as parameters")                     \
    X(EACH_LOOSE, "as EACH_WRITE, as LOOSE")                                                                \
    X(LOOSE, "an asynchronous write whose failure is ignored (counters)")                                   \
    X(INDEX_PUT, "adds an index entry before the plan's first write, and again after its last")             \
    X(INDEX_REMOVE, "removes an index entry after the plan's last write; a failure is ignored")             \
    X(NOTHING, "nothing is read, nothing is written")

enum ph_cql_role {
#define PH_CQL_ROLE_ENUM(name, text) PH_CQL_ROLE_##name,
    PH_CQL_ROLES(PH_CQL_ROLE_ENUM)
#undef PH_CQL_ROLE_ENUM
};

/* REGULAR: LOCAL_QUORUM, QUORUM in profile lwt. SERIAL: lwt's reads of what is written conditionally, else REGULAR.
 * EVERYWHERE: sees what any datacenter has acknowledged: SERIAL in lwt, else EACH; a write that looks so may be put off (db/cassandra/removals.h). */
enum ph_cql_level {
    PH_CQL_LEVEL_REGULAR,
    PH_CQL_LEVEL_ONE,
    PH_CQL_LEVEL_SERIAL,
    PH_CQL_LEVEL_EACH,
    PH_CQL_LEVEL_EVERYWHERE
};

enum ph_cql_id {
#define CQL(id, stmt, where, role, level, text) PH_CQL_ID_##id,
#include "db/cassandra/cql.def"
#undef CQL
    PH_CQL_ID_COUNT
};

struct ph_cql_info {
    const char *name;
    ph_stmt_id stmt;
    unsigned where; /* of enum ph_cassandra_variant */
    enum ph_cql_role role;
    enum ph_cql_level level;
    const char *text;
};

const struct ph_cql_info *ph_cql_info(enum ph_cql_id id);
const char *ph_cql_role_name(enum ph_cql_role role);
/* "LOCAL_QUORUM" and the like, of a variant. */
const char *ph_cql_level_name(enum ph_cql_level level, unsigned variant);

/* ---- A text made ready for the driver ---- */

enum { PH_CQL_PARAMS_MAX = 32, PH_CQL_RANGES_MAX = 2, PH_CQL_COLUMNS_MAX = 32, PH_CQL_NO_COLUMN = UINT8_MAX };

struct ph_cql_param {
    uint8_t number; /* from 1; 0: the falling timestamp */
    char form;      /* 0: as it is; else the letter */
};

struct ph_cql_range {
    unsigned param; /* its lower bound, of `params`; the upper one is the next */
    int column;     /* of its key; -1: none */
};

struct ph_cql_ready {
    char *text; /* with "?" alone, tables with their keyspace; the caller's to free */
    unsigned param_count;
    struct ph_cql_param params[PH_CQL_PARAMS_MAX];
    struct ph_cql_param when; /* form '+' or '-'; 0: it is never left out */
    unsigned ttl_param;       /* the place of its TTL in `params`, from 1; 0: none */
    unsigned range_count;
    struct ph_cql_range ranges[PH_CQL_RANGES_MAX];
    unsigned column_count;               /* that a SELECT names; 0: it is none */
    uint8_t columns[PH_CQL_COLUMNS_MAX]; /* where each is in the answer, or PH_CQL_NO_COLUMN */
};

/* PH_EBUG for a text that is not as above. */
int ph_cql_make_ready(const char *text, const char *keyspace, struct ph_cql_ready *out_ready,
                      struct ph_error *err) PH_MUST_USE;

#endif
