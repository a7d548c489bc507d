/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tables, and what each replica stores of them: timestamped cells and tombstones.
 *
 * An update is a partition too, and applying it is a merge. Merging is commutative and idempotent, so replicas converge in any
 * order. Keys and values are immutable and shared between replicas; they are never freed.
 */
#ifndef SIM_CASSANDRA_TABLE_H
#define SIM_CASSANDRA_TABLE_H

#include "simulation/cassandra/values.h"

enum { CQL_NODES_MAX = 6, CQL_KEY_MAX = 4, CQL_ROW_MARKER = UINT16_MAX };
#define CQL_NO_TIMESTAMP INT64_MIN

enum cql_column_kind { CQL_PARTITION_KEY, CQL_CLUSTERING, CQL_STATIC, CQL_REGULAR, CQL_DROPPED };

struct cql_column {
    const char *name;
    const struct cql_type *type;
    enum cql_column_kind kind;
    unsigned position; /* in its key */
};

struct cql_deletion {
    int64_t timestamp; /* CQL_NO_TIMESTAMP: none */
    int64_t at_s;
};

struct cql_cell {
    uint16_t column; /* or CQL_ROW_MARKER, which INSERT writes */
    bool is_tombstone;
    cql_value
        path; /* of an element of a collection, or of an increment; a tombstone without one covers the whole column */
    cql_value value;
    int64_t timestamp;
    int64_t ends_s; /* when it expires or was deleted; 0: never */
};

struct cql_row {
    cql_value key[CQL_KEY_MAX];
    struct cql_deletion deletion;
    PH_ARRAY(struct cql_cell) cells; /* by column and path */
    bool was_read;
};

/* A position before or after all rows whose key starts with PREFIX. */
struct cql_bound {
    cql_value prefix[CQL_KEY_MAX];
    unsigned count;
    bool is_after;
};

struct cql_slice {
    struct cql_bound start, end;
};

struct cql_range_tombstone {
    struct cql_slice slice;
    struct cql_deletion deletion;
};

struct cql_key {
    int64_t token;
    cql_value serialized;
    cql_value parts[CQL_KEY_MAX];
};

struct cql_partition {
    struct cql_table *table;
    struct cql_key key;
    struct cql_deletion deletion;
    PH_ARRAY(struct cql_range_tombstone) ranges; /* in order; they do not overlap */
    struct cql_row statics;
    PH_ARRAY(struct cql_row *) rows;
    /* Of an update that Paxos accepted: */
    int64_t ballot;
    unsigned committed_on; /* a bit for each node */
};

typedef PH_ARRAY(struct cql_partition *) cql_partitions;

struct cql_table {
    const char *keyspace;
    const char *name;
    PH_ARRAY(struct cql_column) columns;
    unsigned partition_key[CQL_KEY_MAX], partition_key_count;
    unsigned clustering[CQL_KEY_MAX], clustering_count;
    int64_t grace_s;
    cql_value comment;
    int64_t default_ttl_s;
    bool is_system;                         /* one copy, in the place of the first node's */
    cql_partitions replicas[CQL_NODES_MAX]; /* by token */
    cql_partitions accepted[CQL_NODES_MAX]; /* the last update that Paxos accepted for each key */
};

struct cql_key cql_key_of(const struct cql_table *table, const cql_value *parts, struct ph_arena *arena);
int cql_key_compare(const struct cql_key *a, const struct cql_key *b);
/* Returns the position of the first partition that is not before KEY. */
size_t cql_partitions_seek(const cql_partitions *partitions, const struct cql_key *key);
/* Returns NULL if there is none. */
struct cql_partition *cql_partitions_find(const cql_partitions *partitions, const struct cql_key *key);

struct cql_partition *cql_partition_new(struct cql_table *table, const struct cql_key *key);
void cql_partition_free(struct cql_partition *partition);
/* Returns the position of the first row after BOUND. */
size_t cql_rows_seek(const struct cql_partition *partition, const struct cql_bound *bound);
struct cql_slice cql_slice_of_row(const struct cql_table *table, const cql_value *key);
/* Returns the row, which is added if it is missing. */
struct cql_row *cql_row_get(struct cql_partition *partition, const cql_value *key);
void cql_row_put(const struct cql_table *table, struct cql_row *row, const struct cql_cell *cell);
void cql_delete_range(struct cql_partition *partition, struct cql_slice slice, struct cql_deletion deletion);
void cql_deletion_merge(struct cql_deletion *into, struct cql_deletion from);

/* Merges FROM into INTO: the rows in SLICE, or all if that is NULL, and everything that belongs to no row. */
void cql_partition_merge(struct cql_partition *into, const struct cql_partition *from,
                         const struct cql_slice *slice);
/* Reports whether that merge would change nothing in either direction. It may wrongly say no. Either may be NULL. */
bool cql_partitions_agree(const struct cql_partition *a, const struct cql_partition *b,
                          const struct cql_slice *slice);
/* Frees the rows that are not marked as read. */
void cql_partition_keep_read(struct cql_partition *partition);
/* Replaces all timestamps, as Paxos does. Deletions of more than a cell get the one before TIMESTAMP. */
void cql_partition_stamp(struct cql_partition *partition, int64_t timestamp);
/* Merges UPDATE into a replica. */
void cql_apply(unsigned node, const struct cql_partition *update);

/* Returns the timestamp up to which the cells of ROW are deleted. */
int64_t cql_row_shadow(const struct cql_partition *partition, const struct cql_row *row);
/* Returns how many tombstones the deleted ranges in SLICE count as: one for each bound. */
size_t cql_range_markers_in(const struct cql_partition *partition, const struct cql_slice *slice,
                            int64_t now_s);
/* Drops deleted cells from a replica, and tombstones that are older than gc_grace_seconds. */
void cql_compact(struct cql_table *table, unsigned node, int64_t now_s);
/* Drops a node's data and its state of Paxos. */
void cql_empty_replica(struct cql_table *table, unsigned node);
void cql_truncate(struct cql_table *table);

static inline bool cql_cell_is_live(const struct cql_cell *cell, int64_t now_s)
{
    return !cell->is_tombstone && (cell->ends_s == 0 || cell->ends_s > now_s);
}

#endif
