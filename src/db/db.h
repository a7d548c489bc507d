/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The statement layer: named reads, and plans for writing, on whichever engine is open.
 *
 * Threads: any, at once. Reads block the calling thread for as long as the engine takes (a page fault; a round
 * trip) and hand a worker's place on meanwhile where that is worth it. ph_db_submit never blocks.
 *
 * What is promised: a plan whose completion says PH_OK is durable (SQLite: on disk; Cassandra: on the replicas that
 * the profile's consistency level asks for), and a read started after the completion sees it. On Cassandra that holds
 * inside one datacenter; another one sees it when replication comes there. What else differs between engines is in
 * struct ph_db_traits.
 */
#ifndef PH_DB_DB_H
#define PH_DB_DB_H

#include "base/log.h"
#include "base/metrics.h"
#include "db/plan.h"

struct ph_db;
struct ph_rows;

/* What an engine has beyond what every engine has. */
struct ph_db_traits {
    const char *name;       /* "sqlite", "cassandra" */
    bool is_all_or_nothing; /* a plan that fails has changed nothing; else see plan.h */
    bool is_in_order;       /* plans are applied, and completions called, in the order they were submitted */
    bool is_in_name_order;  /* pages of names come in their order; else in one that stays the same */
    bool is_local;       /* the data is this process's alone and lies in a directory: segments, copy, check */
    bool has_conditions; /* of two that make the same name at once, one is told */
    bool is_shared;      /* an Apache James works on the same tables */
    bool
        is_deferred; /* UIDs and MODSEQs are given to messages later, by who looks: mailbox/deferred/allot.h */
    bool has_old_keys; /* rows of a former profile still have keys that are no UIDs: mailbox/lwt/rekey.h */
};
const struct ph_db_traits *ph_db_traits(const struct ph_db *db);

/* Marks what the calling thread reads and submits from now on as bulk work, which gives way to deliveries and interactive commands
 * when Cassandra is busy. Returns the previous mark. */
bool ph_db_set_bulk(bool is_bulk);
bool ph_db_is_bulk(void);

/* Reports whether another datacenter can acknowledge a write that a read here does not see yet. */
bool ph_db_may_lag(struct ph_db *db);
/* Makes the calling thread's reads ask a quorum of every datacenter, which also copies the columns that they read to this one.
 * They fail while a datacenter does not respond. Returns the previous setting. */
bool ph_db_set_everywhere(bool is_everywhere);
bool ph_db_reads_everywhere(void);

/* Makes the calling thread's plans expire (ph_plan_expire) at the monotonic time in *DEADLINE_US, which another thread may extend.
 * NULL ends that. Returns the previous one. */
const _Atomic uint64_t *ph_db_set_lease(const _Atomic uint64_t *deadline_us);

/* ---- Reading ---- */

/* Starts a read. *OUT_ROWS holds a connection of the engine: be done with it soon, and always call ph_rows_end. Params are copied. */
int ph_db_query_values(struct ph_db *db, ph_stmt_id stmt, const struct ph_value *params, unsigned param_count,
                       struct ph_rows **out_rows, struct ph_error *err) PH_MUST_USE;
#define ph_db_query(db, out_rows, err, stmt, ...)                                                            \
    ph_db_query_values((db), (stmt), (const struct ph_value[]){__VA_ARGS__},                                 \
                       (unsigned)(sizeof((const struct ph_value[]){__VA_ARGS__}) / sizeof(struct ph_value)), \
                       (out_rows), (err))

/* 1: a row stands; 0: no more; negative: failed. */
int ph_rows_next(struct ph_rows *rows, struct ph_error *err) PH_MUST_USE;
/* Whether so many deleted rows lay among those so far that they could not be read at once. That is slow. */
bool ph_rows_were_sliced(const struct ph_rows *rows);
void ph_rows_end(struct ph_rows **rows);

/* Cells of the row that stands, by column from 0. False for NULL (or a value of another type), and the output is
 * then untouched. Views live until the next ph_rows_next or ph_rows_end. */
bool ph_row_i64(const struct ph_rows *rows, unsigned column, int64_t *out_value);
bool ph_row_bool(const struct ph_rows *rows, unsigned column, bool *out_value);
bool ph_row_bytes(const struct ph_rows *rows, unsigned column, struct ph_bytes *out_value); /* text or blob */
bool ph_row_uuid(const struct ph_rows *rows, unsigned column, struct ph_uuid *out_value);

/* ---- Reading side by side ---- */

struct ph_db_read {
    ph_stmt_id stmt;
    unsigned param_count;
    const struct ph_value *params;
};

/* Runs COUNT reads, and BESIDE (a plan; NULL: none) with them: at the same time and in one round where the engine can
 * (a bounded number under way), else one behind the other. Calls EACH for every read in the order given, on this
 * thread, with rows that stand before the first; what EACH returns that is not PH_OK ends it and is returned, once
 * everything that was sent has come back. A read sees BESIDE or does not. EACH does not end ROWS. */
int ph_db_query_each(struct ph_db *db, const struct ph_db_read *reads, size_t count, struct ph_plan *beside,
                     int (*each)(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err),
                     void *ctx, struct ph_error *err) PH_MUST_USE;

/* Runs COUNT reads in every datacenter, only to copy what they find to the replicas that lack it. */
int ph_db_replicate(struct ph_db *db, const struct ph_db_read *reads, size_t count,
                    struct ph_error *err) PH_MUST_USE;

/* The same as ph_db_query_each in two halves, for a session that would rather park than hold a thread while another machine answers. */
enum { PH_DB_ASKED_MAX = 32 };
struct ph_db_asking {
    const struct ph_db_read *reads; /* they, and the plan, live until ph_db_take has returned */
    size_t count;                   /* up to PH_DB_ASKED_MAX */
    struct ph_plan *beside;
    void *sent; /* the engine's; NULL at first */
};
/* True: DONE is called once, as a plan's completion is, when all is answered. False: nothing was sent, for the store is local, DONE
 * is NULL, or a read is not ready for its first use. Without a plan it never blocks, so a completion may call it.
 * Either way ph_db_take is owed. It blocks for what has not come: further pages, or all. DONE itself may take reads of one row each. */
bool ph_db_ask(struct ph_db *db, struct ph_db_asking *asking, void (*done)(void *ctx), void *ctx);
int ph_db_take(struct ph_db *db, struct ph_db_asking *asking,
               int (*each)(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err), void *ctx,
               struct ph_error *err) PH_MUST_USE;

/* ---- Writing ---- */

/* Hands PLAN to the writer. DONE is called once, on a thread of the engine or, where nothing could be sent, on this
 * one before the call returns; it must be short and not block (resume a session, signal a waiter). PLAN and its arena belong to the engine until then. */
void ph_db_submit(struct ph_db *db, struct ph_plan *plan,
                  void (*done)(struct ph_plan *plan, int result, void *ctx), void *ctx);
/* Submits and waits. The result as in plan.h; the text is put into ERR. */
int ph_db_apply(struct ph_db *db, struct ph_plan *plan, struct ph_error *err) PH_MUST_USE;

/* For who will submit STMT from a completion, which must not block: an engine may have to get ready for its first use, and does so
 * now. A failure shows when it is submitted. Blocking. */
void ph_db_make_ready(struct ph_db *db, ph_stmt_id stmt);

/* As ph_db_apply, of statements that are all of one partition: all or nothing, also where the engine has no transactions. Every
 * datacenter has it on a quorum then. PH_ECONFLICT: a condition is not met, and nothing was changed. Hooks are not run. */
int ph_db_apply_whole(struct ph_db *db, struct ph_plan *plan, struct ph_error *err) PH_MUST_USE;

/* COUNT plans side by side, and waits for all. *OUT_RESULTS: of each; its text is in the plan. */
void ph_db_apply_each(struct ph_db *db, struct ph_plan *plans, size_t count, int *out_results);

/* ---- Content that lies beside the database ---- */

/* What a commit waits for besides the database's own sync. begin() is called on the writer thread before a
 * transaction commits and starts making everything appended so far durable; it may add statements to PLAN (run in the same
 * transaction). finish() waits for it. If finish() fails, no plan of that transaction is reported as done. Only of an engine that
 * is local; another one never calls it. */
struct ph_db_companion {
    void *ctx;
    int (*begin)(void *ctx, struct ph_plan *plan);
    int (*finish)(void *ctx, struct ph_error *err);
};
void ph_db_set_companion(struct ph_db *db, const struct ph_db_companion *companion);

/* ---- Life and figures ---- */

void ph_db_close(struct ph_db **db);

/* Of what was really sent: on Cassandra a statement of ours may be several of its own, reads that guard a write and
 * further pages among them. */
struct ph_stmt_stats {
    uint64_t count;
    uint64_t failures;
    uint64_t total_us;
    uint64_t buckets[PH_METRICS_BUCKETS]; /* of count: by how long they took (base/metrics.h) */
    uint64_t
        conditional; /* of count: those that needed consensus (Cassandra), or may apply or not (SQLite) */
    uint64_t rounds; /* the share of ph_db_rounds of the reads and plans that start with this statement */
};
/* Plans that were submitted and are in no transaction yet; on Cassandra, those under way. */
unsigned ph_db_waiting(struct ph_db *db);
/* How often a caller waited for the engine: a read is one, reads side by side are one, a plan is as many as it has
 * steps one behind the other. */
uint64_t ph_db_rounds(const struct ph_db *db);

/* Of an engine that speaks to other machines; all 0 elsewhere. */
struct ph_db_remote_stats {
    uint64_t requests;
    uint64_t under_way; /* sent and not answered */
    uint64_t queued;    /* not sent yet */
    uint64_t put_off;   /* removals of content that wait for every datacenter */
    uint64_t refused;   /* never sent: too many waited, or for too long */
    uint64_t retries;
    uint64_t timeouts;
    uint64_t serial_timeouts; /* of these: of consensus */
    uint64_t connections;
};
void ph_db_remote_stats(struct ph_db *db, struct ph_db_remote_stats *out_stats);
/* To be called now and then: asks the machines of such an engine how large their part is, every few minutes. Does not wait. */
void ph_db_measure(struct ph_db *db);
void ph_db_stats(struct ph_db *db, ph_stmt_id stmt, struct ph_stmt_stats *out_stats);

#endif
