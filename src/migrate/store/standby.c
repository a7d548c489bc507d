/* SPDX-License-Identifier: Apache-2.0 */
/* The role and each report are a record of numbers in a row of taskprogress, which passes do not copy. */
#include "migrate/store/standby.h"

#include <openssl/sha.h>

#include "base/local.h"
#include "db/restored.h"
#include "migrate/store/pass.h"
#include "store/account/secret.h"
#include "store/task_progress.h"

_Static_assert((int)PH_STANDBY_IDENTITY_BYTES == (int)PH_DIGEST_BYTES, "a checkpoint holds an identity");

static const char ROLE_ROW[] = "standby";
static const char STOP_ROW[] = "standby stopped";
static const char WENT_BACK[] = "went back";
static const char REPORT_ROW[] = "mirror ";

/* The record of a missing row is all zero. */
static int get_row(struct ph_db *db, const char *prefix, const char *name, struct ph_flat_row *out_record,
                   struct ph_error *err)
{
    PH_LOCAL(ph_arena_fini) struct ph_arena arena = {.chunk_bytes = 256};
    struct ph_task_progress row = {0};
    struct ph_error cause = {0};
    *out_record = (struct ph_flat_row){0};
    int result = ph_store_task_progress_get(db, ph_bytes_str(ph_arena_printf(&arena, "%s%s", prefix, name)),
                                            &arena, &row, &cause);
    result = result == PH_OK ? ph_flat_row_decode(row.position, "iiiiiiii", out_record, &cause) : result;
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK : ph_fail(err, result, "%s", cause.text);
}

/* Frees RECORD. */
static int put_row(struct ph_db *db, const char *prefix, const char *name, struct ph_buf *record,
                   struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 1024);
    ph_plan_init(&plan, &arena);
    ph_store_task_progress_put(&plan, ph_bytes_str(ph_arena_printf(&arena, "%s%s", prefix, name)),
                               &(struct ph_task_progress){ph_buf_view(record), PH_BYTES("")},
                               (int64_t)(ph_real_us(&ph_clock_system) / 1000));
    const int result = ph_db_apply(db, &plan, err);
    ph_arena_fini(&arena);
    ph_buf_fini(record);
    return result;
}

int ph_standby_get(struct ph_db *db, struct ph_standby *out_standby, struct ph_error *err)
{
    struct ph_flat_row row;
    struct ph_checkpoint checkpoint = {PH_MIGRATION_NONE};
    int result = get_row(db, ROLE_ROW, "", &row, err);
    *out_standby = (struct ph_standby){.has_copy = row.at[1].i64 != 0, .current_ms = row.at[2].i64};
    if (result == PH_OK && out_standby->current_ms != 0) {
        result = ph_checkpoint_get(db, NULL, &checkpoint, err);
    }
    if (checkpoint.state == PH_MIGRATION_COPYING) {
        out_standby->role = row.at[0].i64 != 0 ? PH_STANDBY_RETIRED : PH_STANDBY_MIRROR;
    } else if (checkpoint.state != PH_MIGRATION_NONE) {
        out_standby->role = PH_STANDBY_PROMOTED;
    }
    memcpy(out_standby->primary, checkpoint.digest, sizeof out_standby->primary);
    return result;
}

int ph_standby_set(struct ph_db *db, const struct ph_standby *standby, struct ph_error *err)
{
    struct ph_buf record = PH_BUF(SIZE_MAX);
    ph_flat_row_put(&record, ph_i64(standby->role == PH_STANDBY_RETIRED), ph_i64(standby->has_copy),
                    ph_i64(standby->current_ms));
    return put_row(db, ROLE_ROW, "", &record, err);
}

int ph_standby_stop_get(struct ph_db *db, struct ph_standby_stop *out_stop, struct ph_error *err)
{
    struct ph_task_progress row = {0};
    struct ph_error cause = {0};
    PH_LOCAL(ph_arena_fini) struct ph_arena arena = {.chunk_bytes = 256};
    const int result = ph_store_task_progress_get(db, ph_bytes_str(STOP_ROW), &arena, &row, &cause);
    *out_stop = (struct ph_standby_stop){.went_back = ph_bytes_eq(row.state, ph_bytes_str(WENT_BACK))};
    if (result == PH_OK) {
        (void)ph_fail(&out_stop->reason, PH_ECONFLICT, "%s", ph_arena_strdup(&arena, row.position));
    }
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK : ph_fail(err, result, "%s", cause.text);
}

void ph_standby_stop_put(struct ph_plan *plan, const struct ph_standby_stop *stop)
{
    if (stop->reason.code == PH_OK) {
        ph_store_task_progress_remove(plan, ph_bytes_str(STOP_ROW));
        return;
    }
    const struct ph_task_progress row = {ph_bytes_str(stop->reason.text),
                                         ph_bytes_str(stop->went_back ? WENT_BACK : "refused")};
    ph_store_task_progress_put(plan, ph_bytes_str(STOP_ROW), &row,
                               (int64_t)(ph_real_us(&ph_clock_system) / 1000));
}

int ph_standby_admit_server(const struct ph_standby *standby, struct ph_error *err)
{
    if (standby->role == PH_STANDBY_RETIRED) {
        return ph_fail(err, PH_EINVALID,
                       "this store was handed over to its mirror: follow that one with `posthouse mirror`, "
                       "and return with `posthouse mirror promote --planned`");
    }
    return standby->role == PH_STANDBY_MIRROR
               ? ph_fail(err, PH_EINVALID,
                         "this store is a mirror's copy: run `posthouse mirror` to follow the primary, or "
                         "`posthouse mirror promote` to replace it")
               : PH_OK;
}

int ph_standby_identity(struct ph_db *db, uint8_t out_identity[PH_STANDBY_IDENTITY_BYTES],
                        struct ph_error *err)
{
    uint8_t secret[PH_STORE_FIRST_SECRET_BYTES] = {0};
    const int result =
        ph_store_secret_get(db, &ph_rand_system, PH_STORE_FIRST_SECRET, secret, sizeof secret, err);
    SHA256(secret, sizeof secret, out_identity);
    return result;
}

int ph_standby_marker(struct ph_db *db, struct ph_buf *out, struct ph_error *err)
{
    struct ph_task_progress row = {0};
    struct ph_error cause = {0};
    PH_LOCAL(ph_arena_fini) struct ph_arena arena = {.chunk_bytes = 256};
    const int result = ph_store_task_progress_get(db, PH_BYTES(PH_RESTORED_MARKER), &arena, &row, &cause);
    ph_buf_bytes(out, row.position);
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK : ph_fail(err, result, "%s", cause.text);
}

int64_t ph_standby_marker_digest(struct ph_bytes marker)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    int64_t number = 1;
    SHA256(marker.ptr, marker.len, digest);
    for (size_t i = 0; i < sizeof number - 1; i++) {
        number = number * 256 + digest[i];
    }
    return number;
}

int ph_standby_check_alone(struct ph_db *db, struct ph_error *err)
{
    char running[160];
    PH_TRY(ph_migration_processes(db, running, sizeof running, err));
    return running[0] != '\0'
               ? ph_fail(err, PH_EBUSY, "the primary's keyspace is in use by %s: stop all its servers",
                         running)
               : PH_OK;
}

int ph_standby_retire(struct ph_db *db, const uint8_t successor[PH_STANDBY_IDENTITY_BYTES],
                      struct ph_bytes marker, int64_t now_ms, struct ph_error *err)
{
    struct ph_checkpoint before;
    struct ph_checkpoint after = {PH_MIGRATION_COPYING};
    memcpy(after.digest, successor, sizeof after.digest);
    PH_TRY(ph_checkpoint_get(db, NULL, &before, err));
    if (before.state == PH_MIGRATION_COPYING) {
        return memcmp(before.digest, after.digest, sizeof after.digest) == 0
                   ? PH_OK
                   : ph_fail(err, PH_ECONFLICT, "the primary has already handed over to another mirror");
    }
    const struct ph_standby retired = {.role = PH_STANDBY_RETIRED, .current_ms = now_ms};
    PH_TRY(ph_standby_check_alone(db, err));
    /* The successor may be restored before the first pass from it. */
    PH_TRY(ph_position_reset(db, marker, err));
    PH_TRY(ph_standby_set(db, &retired, err));
    PH_TRY(ph_checkpoint_set(db, NULL, &after, err));
    /* A server announces itself before it reads the checkpoint, so it either is seen now or does not start. */
    const int result = ph_standby_check_alone(db, err);
    PH_TRY(result == PH_OK ? PH_OK : ph_checkpoint_set(db, NULL, &before, err));
    return result;
}

int ph_standby_complete(struct ph_db *db, struct ph_error *err)
{
    struct ph_checkpoint checkpoint;
    PH_TRY(ph_checkpoint_get(db, NULL, &checkpoint, err));
    checkpoint.state = PH_MIGRATION_COMPLETE;
    PH_TRY(ph_checkpoint_set(db, NULL, &checkpoint, err));
    return ph_migration_admit_server(db, err);
}

int ph_standby_report_get(struct ph_db *db, const char *token_name, struct ph_standby_report *out_report,
                          struct ph_error *err)
{
    struct ph_flat_row row;
    const int result = get_row(db, REPORT_ROW, token_name, &row, err);
    *out_report = (struct ph_standby_report){row.at[0].i64, row.at[1].i64};
    return result;
}

int ph_standby_report_set(struct ph_db *db, const char *token_name, const struct ph_standby_report *report,
                          struct ph_error *err)
{
    struct ph_buf record = PH_BUF(SIZE_MAX);
    ph_flat_row_put(&record, ph_i64(report->received_ms), ph_i64(report->current_ms));
    return put_row(db, REPORT_ROW, token_name, &record, err);
}
