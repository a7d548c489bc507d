/* SPDX-License-Identifier: Apache-2.0 */
/* The progress of a migration, which is stored in its target, and the processes that use a store. */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "base/local.h"
#include "db/statement_ids.h"
#include "migrate/store/baseline.h"
#include "migrate/store/migration-private.h"
#include "store/task_progress.h"

static const char *const state_names[] = {
    [PH_MIGRATION_COPYING] = "copying",
    [PH_MIGRATION_COMPLETE] = "complete",
    [PH_MIGRATION_SERVED] = "served",
};

static struct ph_bytes name_of(const struct ph_uuid *id, struct ph_arena *arena)
{
    char text[PH_UUID_TEXT_LEN + 1] = "store";
    if (id != NULL) {
        ph_uuid_format(id, text);
    }
    return ph_bytes_str(ph_arena_printf(arena, "migrate %s", text));
}

int ph_checkpoint_get(struct ph_db *db, const struct ph_uuid *id, struct ph_checkpoint *out_checkpoint,
                      struct ph_error *err)
{
    PH_LOCAL(ph_arena_fini) struct ph_arena arena = {.chunk_bytes = 256};
    struct ph_task_progress row = {0};
    struct ph_error cause = {0};
    *out_checkpoint = (struct ph_checkpoint){PH_MIGRATION_NONE};
    const int result = ph_store_task_progress_get(db, name_of(id, &arena), &arena, &row, &cause);
    for (unsigned state = PH_MIGRATION_COPYING; result == PH_OK && state <= PH_MIGRATION_SERVED; state++) {
        if (ph_bytes_eq(row.state, ph_bytes_str(state_names[state])) && row.position.len == PH_DIGEST_BYTES) {
            out_checkpoint->state = (enum ph_migration_state)state;
            memcpy(out_checkpoint->digest, row.position.ptr, PH_DIGEST_BYTES);
        }
    }
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK : ph_fail(err, result, "%s", cause.text);
}

void ph_checkpoint_put(struct ph_plan *plan, const struct ph_uuid *id, const struct ph_checkpoint *checkpoint)
{
    if (checkpoint->state == PH_MIGRATION_NONE) {
        ph_store_task_progress_remove(plan, name_of(id, plan->arena));
    } else {
        const struct ph_task_progress row = {ph_bytes_of(checkpoint->digest, PH_DIGEST_BYTES),
                                             ph_bytes_str(state_names[checkpoint->state])};
        ph_store_task_progress_put(plan, name_of(id, plan->arena), &row,
                                   (int64_t)(ph_real_us(&ph_clock_system) / 1000));
    }
}

int ph_checkpoint_set(struct ph_db *db, const struct ph_uuid *id, const struct ph_checkpoint *checkpoint,
                      struct ph_error *err)
{
    PH_LOCAL(ph_arena_fini) struct ph_arena arena = {.chunk_bytes = 1024};
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    if (id == NULL && checkpoint->state == PH_MIGRATION_COMPLETE) {
        ph_baseline_drop(&plan);
    }
    if (id == NULL && checkpoint->state == PH_MIGRATION_SERVED) {
        const struct ph_uuid queue = ph_queue_checkpoint_id();
        ph_checkpoint_put(&plan, &queue, &(struct ph_checkpoint){PH_MIGRATION_NONE});
    }
    ph_checkpoint_put(&plan, id, checkpoint);
    return ph_db_apply(db, &plan, err);
}

int ph_migration_admit_server(struct ph_db *db, struct ph_error *err)
{
    struct ph_checkpoint checkpoint;
    PH_TRY(ph_checkpoint_get(db, NULL, &checkpoint, err));
    if (checkpoint.state == PH_MIGRATION_COPYING) {
        return ph_fail(err, PH_EINVALID,
                       "the migration into this store is unfinished: stop the old servers, and run "
                       "`posthouse store migrate` once more");
    }
    if (checkpoint.state != PH_MIGRATION_COMPLETE) {
        return PH_OK;
    }
    checkpoint.state = PH_MIGRATION_SERVED;
    return ph_checkpoint_set(db, NULL, &checkpoint, err);
}

/* NAME is "HOST (PID)". The row of a killed process stays for two minutes, so processes of this host are checked. */
static bool is_another_process(struct ph_bytes name)
{
    char host[64] = "";
    char prefix[sizeof host + 2];
    uint64_t pid = 0;
    (void)gethostname(host, sizeof host - 1);
    const size_t len = (size_t)snprintf(prefix, sizeof prefix, "%s (", host);
    if (name.len <= len || !ph_bytes_starts(name, ph_bytes_str(prefix)) ||
        !ph_bytes_to_u64(ph_bytes_of(name.ptr + len, name.len - len - 1), &pid) || pid == 0 ||
        pid > INT32_MAX) {
        return true;
    }
    return (pid_t)pid != getpid() && (kill((pid_t)pid, 0) == 0 || errno != ESRCH);
}

int ph_migration_processes(struct ph_db *db, char *out_names, size_t size, struct ph_error *err)
{
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    out_names[0] = '\0';
    if (ph_db_traits(db)->is_local) {
        return PH_OK;
    }
    int result = ph_db_query_values(db, PH_STMT_MIGRATE_PROCESSES, NULL, 0, &rows, err);
    while (result >= 0 && (result = ph_rows_next(rows, err)) == 1) {
        struct ph_bytes name = {0};
        const size_t used = strlen(out_names);
        if (ph_row_bytes(rows, 0, &name) && is_another_process(name)) {
            (void)snprintf(out_names + used, size - used, "%s%.*s", used == 0 ? "" : ", ", (int)name.len,
                           (const char *)name.ptr);
        }
    }
    return result;
}
