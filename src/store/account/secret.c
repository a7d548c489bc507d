/* SPDX-License-Identifier: Apache-2.0 */
#include "store/account/secret.h"

#include "store/task_progress.h"

#include "db/restored.h"
#include "db/statement_ids.h"

enum { SECRET_MAX = 128 };

static int read_secret(struct ph_db *db, const char *name, uint8_t *out_value, size_t len,
                       struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_SECRET_GET, ph_text_str(name));
    if (result != PH_OK) {
        return result;
    }
    struct ph_bytes value;
    result = ph_rows_next(rows, err);
    if (result == 0) {
        result = PH_ENOTFOUND;
    } else if (result == 1) {
        if (ph_row_bytes(rows, 0, &value) && value.len == len) {
            memcpy(out_value, value.ptr, len);
            result = PH_OK;
        } else {
            result = ph_fail(err, PH_ECORRUPT, "secret %s: expected %zu bytes", name, len);
        }
    }
    ph_rows_end(&rows);
    return result;
}

int ph_store_secret_get(struct ph_db *db, const struct ph_rand *rand, const char *name, uint8_t *out_value,
                        size_t len, struct ph_error *err)
{
    uint8_t fresh[SECRET_MAX];
    if (len > sizeof fresh) {
        return ph_fail(err, PH_EBUG, "secret %s: longer than %d bytes", name, SECRET_MAX);
    }
    int result = read_secret(db, name, out_value, len, err);
    if (result != PH_ENOTFOUND) {
        return result;
    }
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    ph_rand_fill(rand, fresh, len);
    ph_plan_add(&plan, PH_STAGE_TRUTH, PH_STMT_SECRET_INSERT, ph_text_str(name),
                ph_blob(ph_bytes_of(fresh, len)));
    result = ph_db_apply(db, &plan, err);
    ph_arena_fini(&arena);
    if (result == PH_OK) {
        result = read_secret(db, name, out_value, len, err);
    }
    return result == PH_ENOTFOUND
               ? ph_fail(err, PH_ECORRUPT, "secret %s: not found after it was written", name)
               : result;
}

static const char EPOCH[] = "epoch";

static int renew_epoch_if_asked(struct ph_db *db, struct ph_error *err)
{
    const struct ph_bytes request = PH_BYTES(PH_RESTORED_NEW_EPOCH);
    struct ph_task_progress row;
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    int result = ph_store_task_progress_get(db, request, &arena, &row, err);
    if (result == PH_OK) {
        ph_plan_init(&plan, &arena);
        ph_store_epoch_renew(&plan, &ph_rand_system);
        ph_store_task_progress_remove(&plan, request);
        result = ph_db_apply(db, &plan, err);
    }
    ph_arena_fini(&arena);
    return result == PH_ENOTFOUND ? PH_OK : result;
}

int ph_store_epoch_get(struct ph_db *db, uint32_t *out_epoch, struct ph_error *err)
{
    uint8_t bytes[sizeof *out_epoch] = {0};
    int result = ph_db_traits(db)->is_local ? renew_epoch_if_asked(db, err) : PH_OK;
    result = result == PH_OK ? read_secret(db, EPOCH, bytes, sizeof bytes, err) : result;
    *out_epoch = 0;
    for (size_t i = 0; i < sizeof bytes; i++) {
        *out_epoch = *out_epoch << 8 | bytes[i];
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

void ph_store_epoch_renew(struct ph_plan *plan, const struct ph_rand *rand)
{
    uint8_t bytes[sizeof(uint32_t)];
    ph_rand_fill(rand, bytes, sizeof bytes);
    bytes[0] |= 1;
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_MIGRATE_SECRET_PUT, ph_text_str(EPOCH),
                ph_blob(ph_bytes_of(bytes, sizeof bytes)));
}
