/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/store/source_check.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "db/statement_ids.h"

enum { STEP_MS = 5000, VALID_MS = 600000 };

struct ph_source_check {
    pthread_mutex_t running; /* guards the next two */
    int64_t next_table;
    uint64_t valid_until_ms; /* monotonic */
    pthread_mutex_t lock;
    struct ph_error damage;
};

struct ph_source_check *ph_source_check_new(void)
{
    struct ph_source_check *check = ph_zalloc(sizeof *check);
    pthread_mutex_init(&check->running, NULL);
    pthread_mutex_init(&check->lock, NULL);
    return check;
}

void ph_source_check_free(struct ph_source_check **check)
{
    if (*check != NULL) {
        pthread_mutex_destroy(&(*check)->running);
        pthread_mutex_destroy(&(*check)->lock);
        free(*check);
        *check = NULL;
    }
}

struct ph_error ph_source_check_damage(struct ph_source_check *check)
{
    pthread_mutex_lock(&check->lock);
    const struct ph_error damage = check->damage;
    pthread_mutex_unlock(&check->lock);
    return damage;
}

static void set_damage(struct ph_source_check *check, const struct ph_error *damage)
{
    pthread_mutex_lock(&check->lock);
    check->damage = *damage;
    pthread_mutex_unlock(&check->lock);
}

static bool is_checked(const struct ph_migration_store *store)
{
    return store->check != NULL && ph_db_traits(store->db)->is_local;
}

/* Copies the first cell of the first row. *OUT_TEXT stays NULL without a row. */
static int read_text(struct ph_db *db, ph_stmt_id stmt, struct ph_value param, struct ph_arena *arena,
                     const char **out_text, struct ph_error *err)
{
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    struct ph_bytes text = PH_BYTES("");
    int result = ph_db_query_values(db, stmt, &param, 1, &rows, err);
    result = result == PH_OK ? ph_rows_next(rows, err) : result;
    if (result == 1) {
        (void)ph_row_bytes(rows, 0, &text);
        *out_text = ph_arena_strdup(arena, text);
    }
    return result < 0 ? result : PH_OK;
}

int ph_source_check_table(const struct ph_migration_store *store, const char *table, struct ph_error *err)
{
    if (!is_checked(store)) {
        return PH_OK;
    }
    const char *verdict = NULL;
    struct ph_error cause = {0};
    PH_LOCAL_ARENA(arena);
    int result =
        read_text(store->db, PH_STMT_CHECK_TABLE_QUICKLY, ph_text_str(table), &arena, &verdict, &cause);
    if (result == PH_ECORRUPT || (verdict != NULL && strcmp(verdict, "ok") != 0)) {
        result = ph_fail(
            &cause, PH_ECORRUPT,
            "the primary's database is damaged (table %.40s), so no mirror follows it: run `posthouse "
            "check` there, and promote the mirror or restore a backup",
            table);
        set_damage(store->check, &cause);
    }
    return result == PH_OK ? PH_OK : ph_fail(err, result, "%s", cause.text);
}

/* Needs the lock `running`. */
static int check_next(const struct ph_migration_store *store, bool *out_is_done, struct ph_error *err)
{
    struct ph_source_check *check = store->check;
    const char *table = NULL;
    PH_LOCAL_ARENA(arena);
    int result =
        read_text(store->db, PH_STMT_CHECK_TABLE_NAME, ph_i64(check->next_table), &arena, &table, err);
    *out_is_done = result == PH_OK && table == NULL;
    result = table != NULL ? ph_source_check_table(store, table, err) : result;
    check->next_table = result == PH_OK && !*out_is_done ? check->next_table + 1 : 0;
    if (*out_is_done) {
        set_damage(check, &(struct ph_error){0});
    }
    if (*out_is_done || result == PH_ECORRUPT) {
        check->valid_until_ms = ph_mono_ms(store->clock) + VALID_MS;
    }
    return result;
}

int ph_source_check_continue(const struct ph_migration_store *store, bool *out_is_done, struct ph_error *err)
{
    *out_is_done = !is_checked(store);
    if (*out_is_done) {
        return PH_OK;
    }
    int result = PH_OK;
    pthread_mutex_lock(&store->check->running);
    const uint64_t begun_ms = ph_mono_ms(store->clock);
    *out_is_done = begun_ms < store->check->valid_until_ms;
    while (result == PH_OK && !*out_is_done && ph_mono_ms(store->clock) < begun_ms + STEP_MS) {
        result = check_next(store, out_is_done, err);
    }
    pthread_mutex_unlock(&store->check->running);
    const struct ph_error damage = ph_source_check_damage(store->check);
    return *out_is_done && damage.code != PH_OK ? ph_fail(err, damage.code, "%s", damage.text) : result;
}
