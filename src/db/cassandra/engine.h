/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The parts of the Cassandra engine, for its own files.
 */
#ifndef PH_DB_CASSANDRA_ENGINE_H
#define PH_DB_CASSANDRA_ENGINE_H

#include <pthread.h>

#include "base/thread.h"
#include "db/cassandra/admission.h"
#include "db/cassandra/cassandra.h"
#include "db/cassandra/cell.h"
#include "db/cassandra/cql.h"
#include "db/cassandra/derived.h"
#include "db/cassandra/presence.h"
#include "db/cassandra/replication.h"
#include "db/db-private.h"
#include "db/statement_ids.h"

/* ---- prepared.c: the statements of the keyspace's variant ---- */

struct ph_cassandra_statement {
    const struct ph_cql_info *info;
    struct ph_cql_statement *handle;
    struct ph_cql_settings settings;
    struct ph_cql_ready ready;
    bool leaves_null_alone; /* an INSERT */
    bool is_conditional;    /* needs consensus */
    bool has_timestamp;     /* USING TIMESTAMP */
    int key_param;          /* of `ready`: the whole key of its partition; -1: no single one is */
    uint8_t types[PH_CQL_PARAMS_MAX];
    uint8_t column_types[PH_CQL_COLUMNS_MAX]; /* of the answer */
};

/* The texts of one name, in the order of the list. */
struct ph_cassandra_texts {
    const uint16_t *ids; /* enum ph_cql_id */
    unsigned count;
    unsigned roles;       /* bit N: one has role N */
    bool asks_everywhere; /* one has that level */
    bool is_derived;      /* derived.h */
};

struct ph_cassandra_prepared {
    const struct ph_db *db;
    struct ph_cql_session *session;
    const char *keyspace;
    unsigned variant;
    pthread_mutex_t lock; /* of preparing */
    _Atomic(struct ph_cassandra_statement *) statements[PH_CQL_ID_COUNT];
    _Atomic(struct ph_cassandra_statement *) everywhere[PH_CQL_ID_COUNT]; /* the same at EACH_QUORUM */
    uint16_t ids[PH_CQL_ID_COUNT];
    struct ph_cassandra_texts texts[PH_STMT_COUNT];
};

void ph_cassandra_prepared_init(struct ph_cassandra_prepared *prepared, const struct ph_db *db,
                                struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace);
void ph_cassandra_prepared_fini(struct ph_cassandra_prepared *prepared);
int ph_cassandra_prepare_all(struct ph_cassandra_prepared *prepared, struct ph_error *err) PH_MUST_USE;
/* Sees to it that all texts of STMT are prepared; blocks the first time. PH_EINVALID: it has none here. */
int ph_cassandra_prepare(struct ph_cassandra_prepared *prepared, ph_stmt_id stmt,
                         struct ph_error *err) PH_MUST_USE;
/* Whether that is done. */
bool ph_cassandra_is_prepared(const struct ph_cassandra_prepared *prepared, ph_stmt_id stmt);
/* Replaces *STATEMENT, a read at LOCAL_QUORUM, with the same at EACH_QUORUM. Leaves any other alone. Blocks at the first use. */
int ph_cassandra_widen(struct ph_cassandra_prepared *prepared, enum ph_cql_id id,
                       const struct ph_cassandra_statement **statement, struct ph_error *err) PH_MUST_USE;
/* Of a text that is prepared. */
const struct ph_cassandra_statement *ph_cassandra_statement(const struct ph_cassandra_prepared *prepared,
                                                            enum ph_cql_id id);

/* ---- request.c: one CQL statement under way, and how many may be ---- */

struct ph_cassandra;

struct ph_cassandra_request {
    struct ph_admission_item
        item; /* the first member. Its operation is a monotonic time; 0: when it is sent */
    struct ph_cassandra *engine;
    const struct ph_cassandra_statement *statement;
    /* Called once; takes *ANSWER by setting it NULL. RESULT is PH_OK or a class: PH_EUNAVAILABLE and PH_EBUSY say that
     * nothing was changed. The request is gone after it. */
    void (*done)(struct ph_cassandra_request *request, int result, struct ph_cql_result **answer,
                 struct ph_error *err);
    void *ctx;
    unsigned index;        /* the caller's */
    bool is_admitted;      /* part of something that has begun: it may wait however many do */
    bool is_flushed_later; /* by who sends it, who has more: ph_cql_queue */
    bool is_bulk;
    bool
        is_everywhere; /* a write that waits for a quorum of every datacenter, whatever its statement's level */
    bool may_repeat;   /* after a timeout of a congested cluster, with a new default timestamp */
    unsigned repeats;
    int64_t ttl_seconds; /* the value of its TTL parameter, until that is shortened; otherwise 0 */
    uint64_t expires_us; /* see ph_plan_expire */
    uint64_t started_us;
    struct ph_span span; /* of whoever made it */
    struct ph_arena arena;
    struct ph_bytes paging;
    struct ph_cassandra_request *also; /* goes with it, as one batch, and has no life of its own */
    unsigned value_count;
    struct ph_cql_value values[PH_CQL_PARAMS_MAX];
};

struct ph_cassandra_requests {
    pthread_mutex_t lock;
    struct ph_cond is_idle;
    struct ph_admission admission;
    unsigned accepted; /* waiting, in flight, or in their completion */
    atomic_uint_fast64_t refused;
};

void ph_cassandra_requests_init(struct ph_cassandra_requests *requests, unsigned max, unsigned queue_max,
                                unsigned timeout_ms);
/* Waits until none is under way or queued. */
void ph_cassandra_requests_drain(struct ph_cassandra_requests *requests);
void ph_cassandra_requests_fini(struct ph_cassandra_requests *requests);

/* What the timestamps of a request go by. */
struct ph_cassandra_time {
    uint64_t now_us;
    uint64_t behind_us; /* ph_plan_date_behind */
};

/* Makes a request of PARAMS, which are borrowed until it is done, or with IS_COPIED not at all. */
int ph_cassandra_request_new(struct ph_cassandra *engine, const struct ph_cassandra_statement *statement,
                             const struct ph_value *params, unsigned param_count, bool is_copied,
                             struct ph_cassandra_time time, struct ph_cassandra_request **out_request,
                             struct ph_error *err) PH_MUST_USE;
/* One that is not to be sent, and what was to go with it. */
void ph_cassandra_request_drop(struct ph_cassandra_request *request);
/* Sends it now or when its turn comes; may call done() before it returns, where it cannot wait. Returns whether it
 * was sent now. */
bool ph_cassandra_request_send(struct ph_cassandra_request *request);
/* Sends it now, with all that is to go with it, as one batch. DONE gets the answer, and REQUEST stays the caller's. */
void ph_cassandra_request_execute_batch(const struct ph_cassandra_request *request,
                                        const struct ph_cql_settings *settings, ph_cql_completion done,
                                        void *ctx);

/* A cell of an answer to STATEMENT, a SELECT. COLUMN: as its text names them. */
struct ph_cassandra_cell ph_cassandra_answer_cell(const struct ph_cassandra_statement *statement,
                                                  const struct ph_cql_result *answer, size_t row,
                                                  unsigned column);
/* Whether ROW counts, of a statement whose role passes over some. DOMAIN: the last parameter's text. */
bool ph_cassandra_row_counts(const struct ph_cassandra_statement *statement,
                             const struct ph_cql_result *answer, size_t row, struct ph_bytes domain);

/* ---- rows.c: reading ---- */

int ph_cassandra_query(struct ph_db *db, ph_stmt_id stmt, const struct ph_value *params, unsigned param_count,
                       struct ph_rows **out_rows, struct ph_error *err) PH_MUST_USE;
bool ph_cassandra_reads_ask(struct ph_db *db, struct ph_db_asking *asking, void (*done)(void *ctx),
                            void *ctx);
int ph_cassandra_reads_take(struct ph_db_asking *asking,
                            int (*each)(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err),
                            void *ctx, struct ph_error *err);
int ph_cassandra_query_each(struct ph_db *db, const struct ph_db_read *reads, size_t count,
                            struct ph_plan *beside,
                            int (*each)(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err),
                            void *ctx, struct ph_error *err) PH_MUST_USE;
struct ph_rows *ph_cassandra_query_send(struct ph_db *db, struct ph_db_read *read);
int ph_cassandra_query_receive(struct ph_rows **rows, struct ph_error *err) PH_MUST_USE;
int ph_cassandra_next(struct ph_rows *rows, struct ph_error *err) PH_MUST_USE;
void ph_cassandra_end(struct ph_rows *rows);
bool ph_cassandra_row_i64(const struct ph_rows *rows, unsigned column, int64_t *out_value);
bool ph_cassandra_row_bytes(const struct ph_rows *rows, unsigned column, struct ph_bytes *out_value);
bool ph_cassandra_row_uuid(const struct ph_rows *rows, unsigned column, struct ph_uuid *out_value);

/* ---- run.c and steps.c: plans ---- */

void ph_cassandra_submit(struct ph_db *db, struct ph_plan *plan);

/* ---- whole.c ---- */

int ph_cassandra_apply_whole(struct ph_db *db, struct ph_plan *plan, struct ph_error *err) PH_MUST_USE;

/* ---- disk.c ---- */

struct ph_cassandra_disk {
    pthread_mutex_t lock;
    uint64_t asked_us; /* 0: never */
    struct ph_cassandra_node_disk *nodes;
    atomic_bool has_complained;
};
void ph_cassandra_disk_init(struct ph_cassandra_disk *disk);
/* No question is under way. */
void ph_cassandra_disk_fini(struct ph_cassandra_disk *disk);
void ph_cassandra_measure(struct ph_db *db);

/* ---- grace.c ---- */

int ph_cassandra_grace_seconds(struct ph_db *db, uint64_t *out_seconds, struct ph_error *err) PH_MUST_USE;

/* ---- cluster.c ---- */

/* Returns how far the clock of Cassandra is ahead of this machine. */
int64_t ph_cassandra_clock_offset_us(struct ph_db *db);
size_t ph_cassandra_datacenters(struct ph_db *db, uint32_t *out_ids, size_t max);
int ph_cassandra_poll_replication(struct ph_db *db, uint64_t *out_unsafe_us,
                                  struct ph_error *err) PH_MUST_USE;
int ph_cassandra_check_source(struct ph_db *db, struct ph_error *err) PH_MUST_USE;

/* ---- open.c ---- */

struct ph_cassandra {
    struct ph_db db;
    struct ph_cql_session *session;
    struct ph_cassandra_keyspace keyspace; /* its name is a copy */
    const struct ph_log *log;
    struct ph_cassandra_prepared prepared;
    struct ph_cassandra_requests requests;
    struct ph_cassandra_disk disk;
    struct ph_cassandra_presence presence;
    struct ph_replication_watch replication;
    struct ph_cassandra_derived derived;
    struct ph_cassandra_removals *removals;
    pthread_mutex_t lock; /* of plans */
    struct ph_cond is_idle;
    unsigned plans; /* under way */
    atomic_uint_fast64_t logged_ms;
    atomic_uint_fast64_t unlogged; /* failures since then */
};

#endif
