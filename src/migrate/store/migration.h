/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies a whole store into another one, on any two engines.
 *
 * A pass reads both stores in one form (migrate/store/records.h), writes the differences to the target, and reads the target
 * again to verify them. It can be interrupted at any point. The source is only read, and may be serving. A pass that finds no
 * server on the source is final: it also moves the outbound queue, and lets servers start on the target.
 *
 * Threads: one. Blocking.
 */
#ifndef PH_MIGRATE_STORE_MIGRATION_H
#define PH_MIGRATE_STORE_MIGRATION_H

#include <stdatomic.h>

#include "base/spool.h"
#include "mailbox/mailbox.h"

struct ph_queue;
struct ph_source_check;

/* The layers of a store that this process has open; all borrowed. */
struct ph_migration_store {
    struct ph_db *db;
    struct ph_blob_store *blobs;
    struct ph_mailboxes *mailboxes;
    struct ph_queue *queue; /* NULL: the store lacks its tables */
    const struct ph_clock *clock;
    const char *spool_directory;
    bool reads_all_datacenters;              /* listings are as complete as those of a final pass */
    struct ph_source_check *check;           /* of a source that answers mirrors; otherwise NULL */
    const struct ph_migration_store *backup; /* supplies the content that is damaged here; may be NULL */
};

/* ---- The source's side ---- */

typedef int ph_migration_write(void *ctx, struct ph_bytes bytes, struct ph_error *err);

/* Answers one REQUEST of a migration through WRITE. Threads: any. */
int ph_migration_answer(const struct ph_migration_store *store, struct ph_bytes request,
                        ph_migration_write *write, void *ctx, struct ph_error *err) PH_MUST_USE;

/* ---- A pass ---- */

/* The accounts that a copy holds. With no names it holds the whole store. */
struct ph_migration_selection {
    const char *const *domains;
    size_t domain_count;
    const char *const *users;
    size_t user_count;
};

struct ph_migration_counts {
    uint64_t rows; /* of accounts and settings: written or removed */
    uint64_t mailboxes_total;
    uint64_t mailboxes; /* done */
    uint64_t mailboxes_unchanged;
    uint64_t copied; /* messages, like the next three */
    uint64_t updated;
    uint64_t removed;
    uint64_t verified;
    uint64_t bytes;
    uint64_t queued;
    uint64_t problems;
    uint64_t
        current_us; /* monotonic; the target has all that the source had acknowledged by then. 0: unknown */
    bool is_complete;
    bool is_from_james;
    bool is_other_source; /* the pass was refused: earlier ones read another store */
    char running[160];    /* the processes that still use the source; empty: none */
};

struct ph_migration_options {
    struct ph_migration_store target;
    /* NULL if a server has the source open. */
    const struct ph_migration_store *source;
    /* Passes REQUEST to ph_migration_answer of the source. */
    int (*ask)(void *ctx, struct ph_bytes request, ph_migration_write *write, void *write_ctx,
               struct ph_error *err);
    /* Reports something that was not copied. The pass continues. */
    void (*problem)(void *ctx, const char *where, const char *text);
    void (*warning)(void *ctx, const char *text);
    void (*progress)(void *ctx, const struct ph_migration_counts *counts);
    /* Runs before a final pass from James completes, and adds to COUNTS the problems that it reports. May be NULL. */
    int (*check_james)(void *ctx, struct ph_migration_counts *counts, struct ph_error *err);
    void *ctx;
    unsigned audit_days; /* of the target */
    /* For a mirror or a backup: no pass is final, nothing is written to the source, and the queue is copied, not moved. */
    bool is_copy;
    /* The target is a restored backup of the source, and no server uses either. It stays a store of its own, the queue is copied, and
     * nothing is written to the source. The caller then skips the target's numbers (db/restored.h). */
    bool is_restore;
    bool compares_all; /* compare every listing, instead of trusting the source's record of changes */
    struct ph_migration_selection selection;
    const atomic_bool *is_canceled; /* may be NULL; the pass ends soon with PH_EUNAVAILABLE */
    bool verifies_all;              /* also compare the content that earlier passes copied */
    bool accepts_incomplete;        /* a final pass completes despite problems */
};

/* PH_ECONFLICT: the target is the source, holds other data, or has been served from. */
int ph_migration_run(const struct ph_migration_options *options, struct ph_migration_counts *out_counts,
                     struct ph_error *err) PH_MUST_USE;

/* Reports whether a stored MAPPING is of a kind that applies only in a keyspace shared with James. */
bool ph_migration_mapping_needs_james(struct ph_bytes mapping);

/* ---- The target's state ---- */

/* To be called before a server uses DB. PH_EINVALID: a migration into DB is unfinished. Otherwise no pass can follow. */
int ph_migration_admit_server(struct ph_db *db, struct ph_error *err) PH_MUST_USE;

/* Lets servers start on a target without a final pass. Its source may have issued more UIDs, MODSEQs and JMAP states, so the
 * target skips them. It also holds the queue, and records what the target has for `mirror recover`. It can be repeated after an
 * interruption. PH_ENOTFOUND: no migration into STORE is unfinished. */
int ph_migration_release(const struct ph_migration_store *store, struct ph_error *err) PH_MUST_USE;
/* The same for a SQLite store that is only the source of a pass into Cassandra. */
int ph_migration_release_for_cluster(const struct ph_migration_store *store,
                                     struct ph_error *err) PH_MUST_USE;

#endif
