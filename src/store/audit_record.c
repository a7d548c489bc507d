/* SPDX-License-Identifier: Apache-2.0 */
#include "store/audit_record.h"

#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "db/statement_ids.h"
#include "db/trusted_date.h"

enum {
    BUCKET_SECONDS = 600,
    DAY_SECONDS = 86400,
    PERIOD_BUCKETS = 28 * DAY_SECONDS / BUCKET_SECONDS,
    PAGE_ROWS = 200, /* the LIMIT of AUDIT_PAGE */
    STOP = 1,
};

static int64_t bucket_of(uint64_t unix_us)
{
    return (int64_t)(unix_us / 1000000 / BUCKET_SECONDS);
}

void ph_store_audit_add(struct ph_plan *plan, const struct ph_uuid *id, struct ph_bytes record,
                        int64_t ttl_seconds)
{
    const int64_t bucket = bucket_of(ph_uuid_unix_us(id));
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_AUDIT_BUCKET_PUT, ph_i64(bucket / PERIOD_BUCKETS),
                ph_i64(bucket), ph_i64(ttl_seconds + BUCKET_SECONDS));
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_AUDIT_PUT, ph_i64(bucket), ph_uuid_value(id), ph_text(record),
                ph_i64(ttl_seconds));
}

void ph_store_audit_prune(struct ph_plan *plan, uint64_t now_us, unsigned days)
{
    const int64_t oldest = bucket_of(now_us) - (int64_t)days * DAY_SECONDS / BUCKET_SECONDS;
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_AUDIT_PRUNE, ph_i64(oldest));
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_AUDIT_BUCKET_PRUNE, ph_i64(oldest / PERIOD_BUCKETS));
}

int ph_store_audit_put(struct ph_db *db, const struct ph_uuid *id, const char *record, unsigned days,
                       struct ph_error *err)
{
    const int64_t ttl = (int64_t)days * DAY_SECONDS;
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    ph_store_audit_add(&plan, id, ph_bytes_str(record), ttl);
    ph_store_audit_prune(&plan, ph_trusted_us(db, ph_uuid_unix_us(id)), days);
    return ph_db_apply(db, &plan, err);
}

/* Passes on the page of BUCKET that precedes *CURSOR, and moves the cursor to its last row. */
static int walk_page(struct ph_db *db, const struct ph_audit_walk *walk, int64_t bucket,
                     struct ph_uuid *cursor, unsigned *out_count, struct ph_error *err)
{
    struct ph_rows *rows = NULL;
    *out_count = 0;
    int result = ph_db_query(db, &rows, err, PH_STMT_AUDIT_PAGE, ph_i64(bucket), ph_uuid_value(cursor));
    if (result != PH_OK) {
        return result;
    }
    while (result == PH_OK) {
        struct ph_bytes record = {0};
        const int has_row = ph_rows_next(rows, err);
        if (has_row != 1) {
            result = has_row;
            break;
        }
        (*out_count)++;
        if (!ph_row_uuid(rows, 0, cursor) || !ph_row_bytes(rows, 1, &record)) {
            result = ph_fail(err, PH_ECORRUPT, "a row of the audit log has no record");
        } else {
            if (walk->out_id != NULL) {
                *walk->out_id = *cursor;
            }
            result = ph_uuid_unix_us(cursor) < walk->since_us ? STOP : walk->each(record, walk->ctx);
        }
    }
    ph_rows_end(&rows);
    return result;
}

static int walk_bucket(struct ph_db *db, const struct ph_audit_walk *walk, int64_t bucket,
                       struct ph_error *err)
{
    struct ph_uuid cursor = walk->before;
    unsigned count = PAGE_ROWS;
    while (count == PAGE_ROWS) {
        PH_TRY(walk_page(db, walk, bucket, &cursor, &count, err));
    }
    return PH_OK;
}

static int walk_period(struct ph_db *db, const struct ph_audit_walk *walk, int64_t period,
                       struct ph_error *err)
{
    struct ph_rows *rows = NULL;
    int result =
        ph_db_query(db, &rows, err, PH_STMT_AUDIT_BUCKET_LIST, ph_i64(period),
                    ph_i64(bucket_of(walk->since_us)), ph_i64(bucket_of(ph_uuid_unix_us(&walk->before))));
    if (result != PH_OK) {
        return result;
    }
    int64_t *buckets = ph_alloc(PERIOD_BUCKETS * sizeof *buckets);
    size_t count = 0;
    while (count < PERIOD_BUCKETS && (result = ph_rows_next(rows, err)) == 1) {
        count += ph_row_i64(rows, 0, &buckets[count]) ? 1 : 0;
    }
    ph_rows_end(&rows);
    result = result < 0 ? result : PH_OK;
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        result = walk_bucket(db, walk, buckets[i], err);
    }
    free(buckets);
    return result;
}

int ph_store_audit_walk(struct ph_db *db, const struct ph_audit_walk *walk, struct ph_error *err)
{
    const int64_t first = bucket_of(walk->since_us) / PERIOD_BUCKETS;
    int result = PH_OK;
    for (int64_t period = bucket_of(ph_uuid_unix_us(&walk->before)) / PERIOD_BUCKETS;
         result == PH_OK && period >= first; period--) {
        result = walk_period(db, walk, period, err);
    }
    return result == STOP ? PH_OK : result;
}
