/* SPDX-License-Identifier: Apache-2.0 */
/* The key row (db/key_row.h). The named statements cannot reach the table `settings`. */
#include "base/local.h"
#include "db/sqlite/engine.h"

int ph_sqlite_key_row_get(struct ph_db *db, struct ph_db_key_row *out_row, struct ph_error *err)
{
    struct ph_sqlite_connection *connection = NULL;
    *out_row = (struct ph_db_key_row){0};
    if (!((struct ph_sqlite *)db)->is_encrypted) {
        return PH_OK;
    }
    int result = ph_sqlite_reader_take(db, &connection, err);
    if (result == PH_OK) {
        result = ph_sqlite_schema_key_row(connection, out_row, err);
        ph_sqlite_reader_give_back(connection);
    }
    return result;
}

/* The hook of an empty plan: it runs on the writer's thread, between two transactions. */
struct change {
    struct ph_plan_hook hook;
    struct ph_sqlite *engine;
    char *sql;
    bool is_applied;
    int result;
    struct ph_error *err;
};

static void run_change(struct ph_plan *plan, struct ph_plan_hook *hook, int plan_result)
{
    (void)plan;
    struct change *change = (struct change *)hook;
    struct ph_sqlite_connection *connection = &change->engine->writer.connection;
    if (plan_result == PH_OK) {
        change->result = ph_sqlite_exec(connection, change->sql, change->err);
        change->is_applied = change->result == PH_OK && sqlite3_changes(connection->handle) == 1;
    }
}

static int apply_change(struct ph_db *db, struct change *change)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    change->hook.done = run_change;
    change->engine = (struct ph_sqlite *)db;
    ph_plan_init(&plan, &arena);
    ph_plan_hook_add(&plan, &change->hook);
    PH_TRY(ph_db_apply(db, &plan, change->err));
    return change->result;
}

int ph_sqlite_key_row_replace(struct ph_db *db, const char *before, const char *after, bool *out_is_applied,
                              struct ph_error *err)
{
    struct change change = {
        .sql = sqlite3_mprintf("UPDATE settings SET value = %Q WHERE name = %Q AND value = %Q", after,
                               PH_DB_KEY_SETTING, before),
        .err = err,
    };
    const int result =
        change.sql == NULL ? ph_fail(err, PH_EUNAVAILABLE, "out of memory") : apply_change(db, &change);
    *out_is_applied = change.is_applied;
    sqlite3_free(change.sql);
    return result;
}
