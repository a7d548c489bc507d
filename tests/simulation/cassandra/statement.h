/* SPDX-License-Identifier: Apache-2.0 */
/* SELECT, INSERT, UPDATE, DELETE and batches: their parsed form, and how they read and change replicas. Errors go to cql_refuse. */
#ifndef SIM_CASSANDRA_STATEMENT_H
#define SIM_CASSANDRA_STATEMENT_H

#include "simulation/cassandra/table.h"

/* ---- The parsed form ---- */

struct cql_term {
    enum { CQL_CONSTANT, CQL_PARAMETER, CQL_COMPOSITE } kind;
    const struct cql_type *type;
    cql_value constant;
    size_t parameter;
    PH_ARRAY(struct cql_term *)
    parts; /* elements, keys and values, or fields; a field that is left out is NULL */
};

/* The bits of the results of a comparison that satisfy it. */
enum cql_operator { CQL_LT = 1, CQL_EQ = 2, CQL_LE = 3, CQL_GT = 4, CQL_NE = 5, CQL_GE = 6, CQL_IN = 8 };

struct cql_relation {
    bool is_token; /* the terms are then one token, or with `is_token_of_key` a whole key */
    bool is_token_of_key;
    unsigned count; /* several for a tuple */
    unsigned columns[CQL_KEY_MAX];
    enum cql_operator comparison;
    struct cql_term *terms[CQL_KEY_MAX]; /* for IN, a list */
};

typedef PH_ARRAY(struct cql_relation) cql_relations;

struct cql_selector {
    enum { CQL_VALUE, CQL_FIELD, CQL_WRITETIME, CQL_TTL, CQL_TOKEN, CQL_JSON, CQL_NOW, CQL_ROW } function;
    enum { CQL_EACH_ROW, CQL_COUNT, CQL_SUM, CQL_MIN, CQL_MAX } aggregate;
    unsigned column;
    unsigned field;
    const char *name;
    const struct cql_type *type;
};

struct cql_assignment {
    enum { CQL_SET, CQL_ADD, CQL_SUBTRACT, CQL_REMOVE } kind;
    unsigned column;
    struct cql_term *term; /* NULL for CQL_REMOVE */
};

struct cql_statement {
    enum { CQL_SELECT, CQL_INSERT, CQL_UPDATE, CQL_DELETE, CQL_BATCH } kind;
    struct cql_table *table;
    cql_relations where; /* INSERT has its key here */

    PH_ARRAY(struct cql_selector)
    selectors; /* for a conditional write, what it returns if it is not applied */
    bool is_distinct, is_json, is_ordered, is_reversed, has_aggregate;
    struct cql_term *limit;

    PH_ARRAY(struct cql_assignment) assignments;
    struct cql_term *timestamp, *ttl;
    enum { CQL_ALWAYS, CQL_IF_EXISTS, CQL_IF_NOT_EXISTS, CQL_IF_COLUMNS } condition;
    cql_relations conditions;

    PH_ARRAY(struct cql_statement *) members; /* of a batch; they share its parameters */

    /* Of the outermost statement: */
    PH_ARRAY(const struct cql_type *) parameters;
    bool is_conditional;
};

/* The result is never freed. */
const struct cql_statement *cql_parse(const char *text);

/* These refuse what Cassandra does not allow. */
void cql_check_select(const struct cql_statement *select, bool allows_filtering);
void cql_check_write(const struct cql_statement *write);
bool cql_has_counters(const struct cql_table *table);

/* ---- Running ---- */

/* A statement with its values. */
struct cql_call {
    const struct cql_statement *statement;
    const cql_value *values;
    struct ph_arena *arena;
    int64_t now_us; /* Unix time at the coordinator */
    const char *text;
};

/* Returns a value, null or unset. */
cql_value cql_evaluate(const struct cql_call *call, const struct cql_term *term);

static inline bool cql_satisfies(enum cql_operator wanted, int order)
{
    return (wanted & (order < 0 ? CQL_LT : order == 0 ? CQL_EQ : CQL_GT)) != 0;
}

/* What the WHERE clause selects. The lists are in order, and in the call's arena. */
struct cql_target {
    bool is_scan; /* it names no partitions */
    struct cql_key *keys;
    size_t key_count;
    struct cql_slice *slices;
    size_t slice_count;
    bool names_rows; /* each slice is one row */
};

/* Returns the relation that gives the values of COLUMN, or NULL. */
const struct cql_relation *cql_find_equality(const struct cql_statement *statement, unsigned column);
/* Returns how many of the first COLUMNS have their values given. */
unsigned cql_count_given(const struct cql_statement *statement, const unsigned *columns, unsigned count);
struct cql_target cql_find_target(const struct cql_call *call);
/* Returns the elements of a list, sorted and without duplicates. */
cql_value *cql_in_values(const struct cql_call *call, const struct cql_term *list, size_t *out_count);

struct ph_cql_result {
    struct cql_error error;
    bool is_serial_timeout;
    struct ph_arena arena;
    const char **names;
    size_t column_count;
    cql_values cells; /* row by row */
    cql_value paging; /* empty after the last page */
};

struct cql_read {
    unsigned nodes; /* a bit for each replica to read; those that differ are repaired */
    size_t page_rows;
    struct ph_bytes paging;
    size_t tombstones_max;
};

void cql_select(const struct cql_call *call, const struct cql_read *read, struct ph_cql_result *result);
/* Reports whether the condition of a write holds on NODES. If not, it adds the columns that it found to VERDICT, which may be NULL. */
bool cql_condition_holds(const struct cql_call *call, unsigned nodes, struct ph_cql_result *verdict);
/* Adds a write to UPDATES, which has one for each table and key. They refer to the call's values and arena. */
void cql_mutate(const struct cql_call *call, int64_t default_timestamp, cql_partitions *updates);
/* Returns the bytes that UPDATE counts towards the size limit of a batch. */
size_t cql_update_size(const struct cql_partition *update);

#endif
