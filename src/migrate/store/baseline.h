/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The baseline of a released copy: what it had of its source, and what has been recovered since. Whatever else the source has never
 * reached this store. Counters could not tell that: they run ahead of the messages, and a moved message gets a new UID.
 *
 * It is a set of 64-bit keys, stored in rows of taskprogress: 8 bytes for each message. Threads: one. Blocking.
 */
#ifndef PH_MIGRATE_STORE_BASELINE_H
#define PH_MIGRATE_STORE_BASELINE_H

#include "migrate/store/migration.h"
#include "migrate/store/records.h"

/* The values are stored. */
enum ph_baseline_kind {
    PH_BASELINE_MESSAGE,
    PH_BASELINE_QUEUED, /* moved or recovered */
    PH_BASELINE_QUEUED_COPY,
    PH_BASELINE_ROW,
    PH_BASELINE_ACCOUNT, /* by its id */
};

/* Keys are kept in a struct ph_buf, in their stored form. */
void ph_baseline_put(struct ph_buf *keys, enum ph_baseline_kind kind, struct ph_bytes name);
void ph_baseline_sort(struct ph_buf *keys);
/* KEYS are sorted. */
bool ph_baseline_has(const struct ph_buf *keys, enum ph_baseline_kind kind, struct ph_bytes name);

static inline struct ph_bytes ph_baseline_name(const struct ph_uuid *id)
{
    return ph_bytes_of(id->b, sizeof id->b);
}

struct ph_pop3_uidls;
/* A recovered message has a new id, and its first one as its UIDL. Finds that for the entry AT of a listing. */
bool ph_baseline_first_id(const struct ph_pop3_uidls *uidls, size_t at, struct ph_uuid *out_id);

/* ---- In the released store ---- */

/* Replaces the baseline. SOURCE is the identity of the source, and MAILBOXES are all those of STORE. *OUT_NEWEST_US gets the time
 * of the newest message id, or 0. */
int ph_baseline_record(const struct ph_migration_store *store, const uint8_t *source,
                       const struct ph_flat_rows *mailboxes, uint64_t *out_newest_us,
                       struct ph_error *err) PH_MUST_USE;
void ph_baseline_drop(struct ph_plan *plan);
/* Passes all keys to WRITE. SOURCE is an identity of migrate/store/source_info.h. PH_EINVALID: DB was not released, or not from
 * that store. */
int ph_baseline_read(struct ph_db *db, struct ph_bytes source, ph_migration_write *write, void *ctx,
                     struct ph_error *err) PH_MUST_USE;
int ph_baseline_add(struct ph_db *db, struct ph_bytes keys, struct ph_error *err) PH_MUST_USE;

/* ---- In a restored store ---- */

/* A restore records a second baseline, so that the first still serves the former primary. ph_baseline_read prefers it if SOURCE,
 * the identity of the replaced store, matches. ph_baseline_add extends both. */
int ph_baseline_record_restore(const struct ph_migration_store *store, const char *source,
                               struct ph_error *err) PH_MUST_USE;
bool ph_baseline_is_of_restore(struct ph_db *db, struct ph_bytes source);
/* Passes the keys of that baseline to WRITE, if DB has one. */
int ph_baseline_read_restore(struct ph_db *db, ph_migration_write *write, void *ctx,
                             struct ph_error *err) PH_MUST_USE;

/* ---- Accounts and settings: baseline_rows.c ---- */

int ph_baseline_put_rows(const struct ph_migration_store *store, struct ph_buf *keys,
                         struct ph_error *err) PH_MUST_USE;
/* Lists the rows of one of the tables that ph_baseline_compare asks for. */
int ph_baseline_read_table(const struct ph_migration_store *store, struct ph_bytes table, struct ph_buf *out,
                           struct ph_error *err) PH_MUST_USE;

struct ph_baseline_comparison {
    const struct ph_buf *keys; /* sorted */
    const struct ph_migration_store *source;
    /* Runs ph_baseline_read_table on the released store. */
    int (*read_table)(void *ctx, const char *table, struct ph_buf *out, struct ph_error *err);
    /* May be called several times for one thing. NAME may be empty. */
    void (*change)(void *ctx, const char *kind, const char *name, const char *text);
    /* Gets the changed rows of the tables user and rrt, and the account states in annotation, instead of CHANGE. */
    int (*describe)(void *ctx, const char *table, const struct ph_flat_row *source,
                    const struct ph_flat_row *released);
    /* Returns the address under which the operator finds USER. It lasts as long as the comparison. */
    struct ph_bytes (*address_of)(void *ctx, struct ph_id user);
    void *ctx;
};
/* Reports the accounts and settings that the source changed after the baseline, unless the released store has the same change. */
int ph_baseline_compare(const struct ph_baseline_comparison *comparison, struct ph_error *err) PH_MUST_USE;

#endif
