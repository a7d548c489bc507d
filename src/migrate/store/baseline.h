/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The baseline of a released copy: what it had of its source, and what has been recovered since. Whatever else the source has never
 * reached this store. Counters could not tell that: they run ahead of the messages, and a moved message gets a new UID.
 *
 * It is a set of 64-bit keys, stored in rows of taskprogress: 8 bytes for each message, and 16 for each row of settings. Threads: one. Blocking.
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
    PH_BASELINE_ROW,     /* by its name */
    PH_BASELINE_ACCOUNT, /* by its id */
    PH_BASELINE_KEY,     /* of a row. The empty one says that the baseline has these. */
    PH_BASELINE_APPLIED, /* a change of the source: the name of a row, or the key of one that it has removed */
    PH_BASELINE_DECLINED, /* the same, where this store's own change has won */
    PH_BASELINE_SKIPPED,  /* the id of a user whom a restore has left out */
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
/* Reports whether DB has a baseline from its release, and was a copy of the store with the identity SOURCE. */
bool ph_baseline_is_of_release(struct ph_db *db, const uint8_t *source);
/* Replaces both baselines of TO by the one from the release of FROM. */
int ph_baseline_copy(struct ph_db *from, struct ph_db *to, struct ph_error *err) PH_MUST_USE;

/* ---- In a restored store ---- */

/* A restore records a second baseline, so that the first still serves the former primary. ph_baseline_read prefers it if SOURCE,
 * the identity of the replaced store, matches. ph_baseline_add extends both. */
int ph_baseline_record_restore(const struct ph_migration_store *store, const char *source,
                               struct ph_error *err) PH_MUST_USE;
bool ph_baseline_is_of_restore(struct ph_db *db, struct ph_bytes source);
/* Passes the keys of that baseline to WRITE, or else those of the release, if DB has either. */
int ph_baseline_read_last(struct ph_db *db, ph_migration_write *write, void *ctx,
                          struct ph_error *err) PH_MUST_USE;

/* ---- Accounts and settings: baseline_rows.c ---- */

/* The key is the same for all versions of a row, and the name changes with its value. */
#define PH_BASELINE_ROW_TYPES "bbtb"
enum { PH_ROW_KEY, PH_ROW_NAME, PH_ROW_TABLE, PH_ROW_FIELDS };
/* Two tables besides those of a pass. A mailbox is its id, owner, name and UIDVALIDITY. A share adds an identifier and one right. */
#define PH_BASELINE_MAILBOXES "mailbox"
#define PH_BASELINE_SHARES "aclv2"

/* Returns the types of the fields of TABLE. */
const char *ph_baseline_row_types(struct ph_bytes table);
/* Appends a record of PH_BASELINE_ROW_TYPES for each row of STORE. */
int ph_baseline_list_rows(const struct ph_migration_store *store, bool has_audit, struct ph_buf *out,
                          struct ph_error *err) PH_MUST_USE;
int ph_baseline_put_rows(const struct ph_migration_store *store, struct ph_buf *keys,
                         struct ph_error *err) PH_MUST_USE;
/* Adds to PLAN what stores or removes ROW in the pass's table NAME. The plan borrows from ROW. */
int ph_baseline_plan_row(const struct ph_migration_store *store, struct ph_bytes name,
                         const struct ph_flat_row *row, bool is_put, unsigned audit_days,
                         struct ph_plan *plan, struct ph_error *err) PH_MUST_USE;

#endif
