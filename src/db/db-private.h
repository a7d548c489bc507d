/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What an engine implements; nobody else includes this.
 *
 * db.c is the front: it checks, counts and times, and hands on to the engine's functions. An engine embeds struct
 * ph_db and struct ph_rows as the first members of its own.
 */
#ifndef PH_DB_DB_PRIVATE_H
#define PH_DB_DB_PRIVATE_H

#include <stdatomic.h>

#include "db/cluster.h"
#include "db/db.h"
#include "db/erase.h"
#include "db/key_row.h"
#include "db/statement_ids.h"

struct ph_db_engine {
    struct ph_db_traits traits;
    /* Calls ph_db_rows_begin, ph_db_count, ph_db_count_conditional and ph_db_count_round itself; else the front does for reads and rounds
     * of reads, and the engine for writes. */
    bool counts_itself;
    int (*query)(struct ph_db *db, ph_stmt_id stmt, const struct ph_value *params, unsigned param_count,
                 struct ph_rows **out_rows, struct ph_error *err);
    /* A query in two halves, for db/ahead.h; NULL in a local engine. send points READ's parameters to a copy in the rows, or returns
     * NULL. receive waits, and on failure ends the rows. */
    struct ph_rows *(*send)(struct ph_db *db, struct ph_db_read *read);
    int (*receive)(struct ph_rows **rows, struct ph_error *err);
    /* As ph_db_query_each. NULL: the front
     * runs one read behind the other. Rows are given to ph_db_rows_begin before EACH sees them. */
    int (*query_each)(struct ph_db *db, const struct ph_db_read *reads, size_t count, struct ph_plan *beside,
                      int (*each)(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err),
                      void *ctx, struct ph_error *err);
    /* May be NULL. Between the two calls, this thread's reads may share one transaction. begin_reads reports whether to call end_reads. */
    bool (*begin_reads)(struct ph_db *db);
    void (*end_reads)(void);
    /* As ph_db_ask, which sets `sent`, and ph_db_take, which clears it. NULL: nobody waits for this engine. */
    bool (*ask)(struct ph_db *db, struct ph_db_asking *asking, void (*done)(void *ctx), void *ctx);
    int (*take)(struct ph_db_asking *asking,
                int (*each)(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err), void *ctx,
                struct ph_error *err);
    int (*next)(struct ph_rows *rows, struct ph_error *err);
    void (*end)(struct ph_rows *rows);
    bool (*cell_i64)(const struct ph_rows *rows, unsigned column, int64_t *out_value);
    bool (*cell_bytes)(const struct ph_rows *rows, unsigned column, struct ph_bytes *out_value);
    bool (*cell_uuid)(const struct ph_rows *rows, unsigned column, struct ph_uuid *out_value);
    /* Calls ph_plan_run_hooks in the order of applying, and ph_plan_finish once the outcome stands. */
    void (*submit)(struct ph_db *db, struct ph_plan *plan);
    void (*make_ready)(struct ph_db *db, ph_stmt_id stmt); /* NULL: it always is */
    int (*apply_whole)(struct ph_db *db, struct ph_plan *plan,
                       struct ph_error *err); /* NULL: all plans are whole */
    void (*set_companion)(struct ph_db *db, const struct ph_db_companion *companion);
    unsigned (*waiting)(struct ph_db *db);
    void (*remote_stats)(struct ph_db *db, struct ph_db_remote_stats *out_stats); /* NULL: local */
    int64_t (*clock_offset_us)(struct ph_db *db); /* of the engine's clock from this machine's; NULL: 0 */
    /* Finds the last sign of use up to UNTIL_MS, or 0. NULL: the engine has a clock of its own. */
    int (*last_activity)(struct ph_db *db, int64_t until_ms, int64_t *out_ms, struct ph_error *err);
    int (*check_source)(struct ph_db *db, struct ph_error *err); /* evidence.h; NULL: nothing to check */
    int (*poll_replication)(struct ph_db *db, uint64_t *out_unsafe_us,
                            struct ph_error *err);                               /* cluster.h; NULL: local */
    size_t (*datacenters)(struct ph_db *db, uint32_t *out_ids, size_t max);      /* NULL: local */
    void (*measure)(struct ph_db *db);                                           /* NULL: nobody is asked */
    int (*skip_numbers)(struct ph_db *db, uint64_t age_s, struct ph_error *err); /* restored.h */
    /* erase.h. A local engine has the first, and the others have the second. */
    int (*wipe)(struct ph_db *db, const struct ph_erase_pace *pace, uint64_t *wiped_bytes,
                struct ph_error *err);
    int (*grace_seconds)(struct ph_db *db, uint64_t *out_seconds, struct ph_error *err);
    int (*admit_holds)(struct ph_db *db, struct ph_error *err); /* cluster.h, as the next; NULL: local */
    int (*find_annotation)(struct ph_db *db, const struct ph_uuid *id, struct ph_bytes prefix,
                           enum ph_db_reach reach, bool *out_is_found,
                           struct ph_error *err); /* NULL: local */
    int (*key_row_get)(struct ph_db *db, struct ph_db_key_row *out_row, struct ph_error *err); /* key_row.h */
    int (*key_row_replace)(struct ph_db *db, const char *before, const char *after, bool *out_is_applied,
                           struct ph_error *err);
    /* Applies what was submitted, then frees. */
    void (*close)(struct ph_db *db);
};

struct ph_stmt_counters {
    atomic_uint_fast64_t total_us;
    atomic_uint_fast64_t buckets[PH_METRICS_BUCKETS];
    atomic_uint_fast64_t failures;
    atomic_uint_fast64_t conditional;
    atomic_uint_fast64_t rounds;
};

enum { PH_LIST_PLACES = 16384 };

struct ph_db {
    const struct ph_db_engine *engine;
    const struct ph_clock *clock;
    struct ph_evidence *evidence;               /* evidence.h */
    struct ph_reserve *reserve;                 /* reserve.h; NULL: none */
    const struct ph_cipher *cipher;             /* encryption.h */
    _Atomic(struct ph_date_guard *) date_guard; /* trusted_date.h; NULL: not loaded */
    unsigned request_timeout_ms;                /* cluster.h */
    unsigned james_tables;                      /* james_tables.h */
    uint64_t james_increment;                   /* james_tables.h */
    bool has_slash_separator;                   /* separator.h */
    atomic_uint_fast64_t derived_since_us;      /* derived.h, as the next three */
    atomic_bool is_derived_idle;
    atomic_bool is_derived_incomplete;
    atomic_bool wants_derived;
    void (*observer)(struct ph_plan *plan, void *ctx); /* plan_observer.h */
    void *_Atomic observer_ctx;                        /* NULL: there is none */
    atomic_uint_fast64_t rounds;
    atomic_uint all_lists_written; /* lists.h */
    atomic_uint lists_written[PH_LIST_PLACES];
    atomic_uint all_folders_written;
    atomic_uint folders_written[PH_LIST_PLACES];
    struct ph_stmt_counters counters[PH_STMT_COUNT + 1];
};

struct ph_rows {
    struct ph_db *db;
    ph_stmt_id stmt;
    uint64_t started_us;
    bool has_failed;
    bool was_sliced;
    struct ph_decrypted_row *decrypted; /* encrypted_values.h; NULL: no column is encrypted */
};

/* For engines: fills what the front keeps in ROWS, of a read that began at STARTED_US. */
void ph_db_rows_begin(struct ph_rows *rows, struct ph_db *db, const struct ph_db_read *read,
                      uint64_t started_us);
/* For engines: frees that again. */
void ph_db_rows_fini(struct ph_rows *rows);
/* For engines: one run of a writing statement (of any, where the engine counts itself), for SPAN. */
void ph_db_count(struct ph_db *db, ph_stmt_id stmt, const struct ph_span *span, uint64_t spent_us,
                 bool has_failed);
void ph_db_count_conditional(struct ph_db *db, ph_stmt_id stmt);
void ph_db_count_round(struct ph_db *db, ph_stmt_id stmt); /* the first statement of the read or plan */

void ph_date_guard_free(struct ph_date_guard *guard);

/* Whose lists (lists.h) a statement writes. */
enum ph_lists_of {
    PH_LISTS_OF_NONE,
    PH_LISTS_OF_FIRST, /* the mailbox's that is its first parameter */
    PH_LISTS_OF_ALL,   /* any */
};
enum ph_lists_of ph_stmt_lists(ph_stmt_id stmt);
/* The same for mailbox names, subscriptions and annotations. The first parameter is a user, or the id of the annotations. */
enum ph_lists_of ph_stmt_folders(ph_stmt_id stmt);
/* For the engine that is local: between the commit of PLAN and its end, whatever the outcome. */
void ph_db_lists_note(struct ph_db *db, const struct ph_plan *plan);

#endif
