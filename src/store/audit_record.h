/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rows of the audit log (admin/audit/audit.h): opaque texts, keyed by a TimeUUID.
 *
 * auditLog has one partition for ten minutes, a bucket. auditBuckets lists the buckets that have rows, with one partition
 * for four weeks, so that a query skips quiet times. Cassandra expires rows by their TTL. On SQLite every write removes
 * some expired rows.
 *
 * Threads: any. Blocking: the store.
 */
#ifndef PH_STORE_AUDIT_RECORD_H
#define PH_STORE_AUDIT_RECORD_H

#include "db/db.h"

/* Stores RECORD for DAYS days, replacing an earlier one with the same ID. */
int ph_store_audit_put(struct ph_db *db, const struct ph_uuid *id, const char *record, unsigned days,
                       struct ph_error *err) PH_MUST_USE;

/* Adds RECORD to PLAN, without pruning. */
void ph_store_audit_add(struct ph_plan *plan, const struct ph_uuid *id, struct ph_bytes record,
                        int64_t ttl_seconds);

/* Adds to PLAN the removal of some records that are older than DAYS days. */
void ph_store_audit_prune(struct ph_plan *plan, uint64_t now_us, unsigned days);

struct ph_audit_walk {
    struct ph_uuid before; /* only older records */
    uint64_t since_us;     /* only records of this time or later */
    /* Returns PH_OK to continue, 1 to stop, or an error. RECORD is valid during the call. */
    int (*each)(struct ph_bytes record, void *ctx);
    void *ctx;
    struct ph_uuid *out_id; /* may be NULL; the id of the record, during each call */
};

/* Lists records, newest first. */
int ph_store_audit_walk(struct ph_db *db, const struct ph_audit_walk *walk, struct ph_error *err) PH_MUST_USE;

#endif
