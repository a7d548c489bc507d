/* SPDX-License-Identifier: Apache-2.0 */
#include "store/mailbox/annotation.h"

#include "base/hash.h"
#include "base/utf8.h"
#include "db/statement_ids.h"
#include "db/trusted_date.h"

enum { MARK_SECONDS_MAX = 366 * 86400, MARKS_PER_PURGE = 64 };

int ph_store_annotation_take(struct ph_rows *rows, struct ph_bytes prefix,
                             int (*each)(const struct ph_annotation *annotation, void *ctx), void *ctx,
                             struct ph_error *err)
{
    int result;
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_annotation annotation;
        if (!ph_row_bytes(rows, 0, &annotation.key)) {
            return ph_fail(err, PH_ECORRUPT, "annotation: a row has no key");
        }
        if (!ph_bytes_starts(annotation.key, prefix)) {
            return PH_OK;
        }
        if (!ph_row_bytes(rows, 1, &annotation.value) && !ph_row_bytes(rows, 2, &annotation.value)) {
            continue; /* a key alone: nothing that anybody set */
        }
        result = each(&annotation, ctx);
        if (result != 0) {
            return result;
        }
    }
    return result;
}

int ph_store_annotation_list(struct ph_db *db, const struct ph_uuid *id, struct ph_bytes prefix,
                             int (*each)(const struct ph_annotation *annotation, void *ctx), void *ctx,
                             struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_ANNOTATION_LIST, ph_uuid_value(id), ph_text(prefix));
    if (result != PH_OK) {
        return result;
    }
    result = ph_store_annotation_take(rows, prefix, each, ctx, err);
    ph_rows_end(&rows);
    return result > 0 ? PH_OK : result;
}

void ph_store_annotation_change(struct ph_plan *plan, enum ph_plan_stage stage, const struct ph_uuid *id,
                                struct ph_bytes key, const struct ph_bytes *value)
{
    if (value == NULL) {
        ph_plan_add(plan, stage, PH_STMT_ANNOTATION_DELETE, ph_uuid_value(id), ph_text(key));
        return;
    }
    const bool is_text = ph_utf8_is_valid(*value);
    ph_plan_add(plan, stage, PH_STMT_ANNOTATION_PUT, ph_uuid_value(id), ph_text(key),
                is_text ? ph_text(value->len > 0 ? *value : PH_BYTES("")) : ph_null(),
                is_text ? ph_null() : ph_blob(*value));
}

void ph_store_annotation_put(struct ph_plan *plan, const struct ph_uuid *id,
                             const struct ph_annotation *annotation)
{
    ph_store_annotation_change(plan, PH_STAGE_TRUTH, id, annotation->key, &annotation->value);
}

void ph_store_annotation_put_expiring(struct ph_db *db, struct ph_plan *plan, const struct ph_uuid *id,
                                      const struct ph_annotation *annotation, unsigned seconds)
{
    if (ph_db_traits(db)->is_local) {
        ph_store_annotation_put(plan, id, annotation);
    } else {
        ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_ANNOTATION_PUT_EXPIRING, ph_uuid_value(id),
                    ph_text(annotation->key), ph_text(annotation->value), ph_i64(seconds));
    }
}

void ph_store_annotation_remove(struct ph_plan *plan, const struct ph_uuid *id, struct ph_bytes key)
{
    ph_store_annotation_change(plan, PH_STAGE_REMOVE_TRUTH, id, key, NULL);
}

void ph_store_annotation_remove_all(struct ph_plan *plan, const struct ph_uuid *id)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_ANNOTATION_DELETE_ALL, ph_uuid_value(id));
}

void ph_store_mark_set(struct ph_db *db, struct ph_plan *plan, const struct ph_uuid *id, struct ph_bytes key,
                       int64_t now_ms, uint64_t seconds)
{
    const int64_t ttl = seconds > MARK_SECONDS_MAX ? MARK_SECONDS_MAX : seconds == 0 ? 1 : (int64_t)seconds;
    const int64_t expires_ms = now_ms + ttl * 1000;
    const struct ph_bytes value = ph_bytes_str(ph_arena_printf(plan->arena, "%lld", (long long)expires_ms));
    if (!ph_db_traits(db)->is_local) {
        /* Cassandra rounds the start of a TTL down to a second. */
        ph_plan_add(plan, PH_STAGE_END, PH_STMT_ANNOTATION_PUT_EXPIRING, ph_uuid_value(id), ph_text(key),
                    ph_text(value), ph_i64(ttl + 1));
        return;
    }
    ph_store_annotation_put(plan, id, &(struct ph_annotation){key, value});
    if (ph_hash_bytes(key) % MARKS_PER_PURGE == 0) {
        ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_ANNOTATION_PURGE, ph_uuid_value(id),
                    ph_i64(ph_trusted_date(db, now_ms).now_ms));
    }
}
