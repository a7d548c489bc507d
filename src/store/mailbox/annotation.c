/* SPDX-License-Identifier: Apache-2.0 */
#include "store/mailbox/annotation.h"

#include "base/utf8.h"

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

void ph_store_annotation_put(struct ph_plan *plan, const struct ph_uuid *id,
                             const struct ph_annotation *annotation)
{
    bool is_text = ph_utf8_is_valid(annotation->value);
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_ANNOTATION_PUT, ph_uuid_value(id), ph_text(annotation->key),
                is_text ? ph_text(annotation->value) : ph_null(),
                is_text ? ph_null() : ph_blob(annotation->value));
}

void ph_store_annotation_remove(struct ph_plan *plan, const struct ph_uuid *id, struct ph_bytes key)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_ANNOTATION_DELETE, ph_uuid_value(id), ph_text(key));
}

void ph_store_annotation_remove_all(struct ph_plan *plan, const struct ph_uuid *id)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_ANNOTATION_DELETE_ALL, ph_uuid_value(id));
}
