/* SPDX-License-Identifier: Apache-2.0 */
/* The row of taskprogress that tells a pass where the last one ended. Without it, a pass compares everything. */
#include "base/local.h"
#include "migrate/store/pass.h"
#include "migrate/store/standby.h"
#include "store/task_progress.h"

#define ROW_NAME "migrate position"
#define ROW_TYPES "bbbbiiii"
enum { SOURCE, RESTORED, RETRIES, FINGERPRINT, COMPARED, MAILBOX_COUNT, IS_UNFINISHED, SERIAL };

int ph_position_load(struct ph_migration *m)
{
    struct ph_position *p = &m->pass->position;
    struct ph_task_progress row = {0};
    struct ph_flat_row record;
    struct ph_error cause = {0};
    *p = (struct ph_position){.source = PH_BUF(SIZE_MAX),
                              .restored = PH_BUF(SIZE_MAX),
                              .retries = PH_BUF(SIZE_MAX),
                              .stored = PH_BUF(SIZE_MAX)};
    const int result =
        ph_store_task_progress_get(m->target->db, PH_BYTES(ROW_NAME), &m->pass->arena, &row, &cause);
    if (result == PH_OK && ph_flat_row_decode(row.position, ROW_TYPES, &record, NULL) == PH_OK &&
        record.at[FINGERPRINT].bytes.len == sizeof p->fingerprint) {
        ph_buf_bytes(&p->stored, row.position);
        ph_buf_bytes(&p->source, record.at[SOURCE].bytes);
        ph_buf_bytes(&p->restored, record.at[RESTORED].bytes);
        ph_buf_bytes(&p->retries, record.at[RETRIES].bytes);
        memcpy(p->fingerprint, record.at[FINGERPRINT].bytes.ptr, sizeof p->fingerprint);
        p->compared_ms = record.at[COMPARED].i64;
        p->mailbox_count = (uint64_t)record.at[MAILBOX_COUNT].i64;
        p->is_unfinished = record.at[IS_UNFINISHED].i64 != 0;
        p->serial = record.at[SERIAL].i64;
        p->exists = true;
    }
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK : ph_fail(m->err, result, "%s", cause.text);
}

static void put(struct ph_position *p, const struct ph_clock *clock, struct ph_plan *plan)
{
    struct ph_buf row = PH_BUF(SIZE_MAX);
    ph_flat_row_put(&row, ph_blob(ph_buf_view(&p->source)), ph_blob(ph_buf_view(&p->restored)),
                    ph_blob(ph_buf_view(&p->retries)),
                    ph_blob(ph_bytes_of(p->fingerprint, sizeof p->fingerprint)), ph_i64(p->compared_ms),
                    ph_i64((int64_t)p->mailbox_count), ph_i64(p->is_unfinished), ph_i64(p->serial));
    if (!ph_bytes_eq(ph_buf_view(&row), ph_buf_view(&p->stored))) {
        const struct ph_task_progress progress = {ph_buf_view(&row), PH_BYTES("position")};
        ph_store_task_progress_put(plan, PH_BYTES(ROW_NAME), &progress, (int64_t)(ph_real_us(clock) / 1000));
    }
    ph_buf_fini(&p->stored);
    p->stored = row;
    p->exists = true;
}

void ph_position_put(struct ph_migration *m, struct ph_plan *plan)
{
    if (!m->options->is_restore) {
        put(&m->pass->position, m->target->clock, plan);
    }
}

int ph_position_save(struct ph_migration *m)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    ph_position_put(m, &plan);
    return ph_migration_flush(m, &plan);
}

int ph_position_reset(struct ph_db *db, struct ph_bytes restored, struct ph_error *err)
{
    struct ph_position position = {.restored = PH_BUF(SIZE_MAX)};
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    ph_buf_bytes(&position.restored, restored);
    put(&position, &ph_clock_system, &plan);
    ph_standby_stop_put(&plan, &(struct ph_standby_stop){0});
    const int result = ph_db_apply(db, &plan, err);
    ph_position_fini(&position);
    ph_arena_fini(&arena);
    return result;
}

int ph_standby_serial_had(struct ph_db *copy, int64_t *out_serial, struct ph_error *err)
{
    struct ph_pass pass = {0};
    struct ph_migration m = {.target = &(struct ph_migration_store){.db = copy}, .pass = &pass, .err = err};
    ph_arena_init(&pass.arena, 0);
    const int result = ph_position_load(&m);
    *out_serial = pass.position.serial;
    ph_position_fini(&pass.position);
    ph_arena_fini(&pass.arena);
    return result;
}

void ph_position_fini(struct ph_position *position)
{
    ph_buf_fini(&position->source);
    ph_buf_fini(&position->restored);
    ph_buf_fini(&position->retries);
    ph_buf_fini(&position->stored);
}

/* What exceeds the limit is left to the next full comparison. */
bool ph_pass_retry(struct ph_migration *m, const struct ph_place *place)
{
    struct ph_places *retries = &m->pass->retries;
    for (size_t i = 0; i < retries->list.count; i++) {
        if (memcmp(&retries->list.items[i], place, sizeof *place) == 0) {
            return false;
        }
    }
    if (retries->list.count < PH_RETRIES_MAX) {
        ph_array_push(&retries->list, *place);
    }
    return true;
}
