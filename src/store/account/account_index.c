/* SPDX-License-Identifier: Apache-2.0 */
/* The mark of completeness is a row of the index itself, so a table that was truncated or not restored is never trusted. */
#include "store/account/account_index.h"

#include "base/local.h"
#include "db/statement_ids.h"

enum { PARAMS_MAX = 3, VERIFY_READS_MAX = 256, FILL_ROWS_MAX = 256 };

static bool is_maintained(const struct ph_db *db)
{
    return !ph_db_traits(db)->is_local && !ph_db_traits(db)->is_shared;
}

/* ---- Reading ---- */

static struct ph_value text_of(struct ph_bytes start, struct ph_bytes end, struct ph_arena *arena)
{
    return ph_text_str(
        ph_arena_printf(arena, "%s%s", ph_arena_strdup(arena, start), ph_arena_strdup(arena, end)));
}

static struct ph_bytes column(const struct ph_rows *rows, unsigned at, struct ph_arena *arena)
{
    struct ph_bytes value = {0};
    return ph_row_bytes(rows, at, &value) ? ph_arena_bytes(arena, value) : PH_BYTES("");
}

int ph_store_index_read(struct ph_db *db, const struct ph_index_range *range, struct ph_arena *arena,
                        struct ph_index_entries *entries, struct ph_error *err)
{
    /* No name has a NUL, and U+10FFFF sorts after every character of one. */
    const struct ph_value first = range->after.len > 0 ? text_of(range->after, PH_BYTES("\x01"), arena)
                                                       : text_of(range->prefix, PH_BYTES(""), arena);
    const struct ph_value last = text_of(range->prefix, PH_BYTES("\xf4\x8f\xbf\xbf"), arena);
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    int result = ph_db_query(db, &rows, err, PH_STMT_ACCOUNT_INDEX_GET, ph_text_str(range->kind),
                             ph_text(range->scope), first, last,
                             ph_i64(range->limit == 0 ? INT32_MAX : (int64_t)range->limit));
    while (result >= 0 && (result = ph_rows_next(rows, err)) == 1) {
        const struct ph_index_entry entry = {column(rows, 0, arena), column(rows, 1, arena),
                                             column(rows, 2, arena)};
        ph_array_push(&entries->list, entry);
    }
    return result;
}

int ph_store_index_is_complete(struct ph_db *db, bool *out_is_complete, struct ph_error *err)
{
    *out_is_complete = false;
    if (!is_maintained(db)) {
        return PH_OK;
    }
    struct ph_index_entries marks = {0};
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    const struct ph_index_range range = {PH_INDEX_COMPLETE, PH_BYTES("")};
    const int result = ph_store_index_read(db, &range, &arena, &marks, err);
    *out_is_complete = marks.list.count > 0;
    ph_array_fini(&marks.list);
    ph_arena_fini(&arena);
    return result;
}

struct verifying {
    struct ph_index_entry *entries;
    size_t first; /* the entry of the first read */
    size_t kept;
};

static int keep_if_found(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct verifying *v = ctx;
    const int found = ph_rows_next(rows, err);
    if (found == 1) {
        v->entries[v->kept++] = v->entries[v->first + index];
    }
    return found < 0 ? found : PH_OK;
}

int ph_store_index_verify(struct ph_db *db, ph_index_check *check, struct ph_index_entries *entries,
                          struct ph_error *err)
{
    struct verifying v = {.entries = entries->list.items};
    PH_LOCAL_ARENA(arena);
    struct ph_db_read *reads = ph_arena_alloc(&arena, VERIFY_READS_MAX * sizeof *reads);
    struct ph_value *params = ph_arena_alloc(&arena, (size_t)VERIFY_READS_MAX * PARAMS_MAX * sizeof *params);
    int result = PH_OK;
    for (; result == PH_OK && v.first < entries->list.count; v.first += VERIFY_READS_MAX) {
        size_t count = 0;
        for (; count < VERIFY_READS_MAX && v.first + count < entries->list.count; count++) {
            reads[count] = check(&v.entries[v.first + count], &params[count * PARAMS_MAX]);
        }
        result = ph_db_query_each(db, reads, count, NULL, keep_if_found, &v, err);
    }
    entries->list.count = v.kept;
    return result;
}

/* ---- Filling ---- */

/* The first columns of SCAN are the parameters of PUT. */
static const struct source {
    ph_stmt_id scan;
    ph_stmt_id put;
    unsigned columns;
} sources[] = {
    {PH_STMT_MIGRATE_USERS, PH_STMT_ACCOUNT_INDEX_FILL_USER, 1},
    {PH_STMT_MIGRATE_MAPPINGS, PH_STMT_ACCOUNT_INDEX_FILL_MAPPING, 3},
    {PH_STMT_ACCOUNT_INDEX_TOKENS, PH_STMT_ACCOUNT_INDEX_FILL_TOKEN, 3},
};

static int flush(struct ph_db *db, struct ph_plan *plan, struct ph_error *err)
{
    struct ph_arena *arena = plan->arena;
    const int result = plan->count == 0 ? PH_OK : ph_db_apply(db, plan, err);
    ph_arena_reset(arena);
    ph_plan_init(plan, arena);
    return result;
}

/* Skips a row with a null, which is the remnant of a late update. */
static void add_row(const struct source *source, const struct ph_rows *rows, struct ph_plan *plan)
{
    struct ph_value params[PARAMS_MAX];
    for (unsigned i = 0; i < source->columns; i++) {
        struct ph_bytes value = {0};
        if (!ph_row_bytes(rows, i, &value)) {
            return;
        }
        params[i] = ph_blob(value);
    }
    ph_plan_add_values(plan, PH_STAGE_TRUTH, source->put, 0, params, source->columns);
}

static int fill_from(struct ph_db *db, const struct source *source, struct ph_plan *plan,
                     struct ph_error *err)
{
    struct ph_rows *rows = NULL;
    int result = ph_db_query_values(db, source->scan, NULL, 0, &rows, err);
    while (result >= 0 && (result = ph_rows_next(rows, err)) == 1) {
        add_row(source, rows, plan);
        result = plan->count == FILL_ROWS_MAX ? flush(db, plan, err) : PH_OK;
    }
    ph_rows_end(&rows);
    return result == PH_OK ? flush(db, plan, err) : result;
}

int ph_store_index_fill(struct ph_db *db, struct ph_error *err)
{
    if (!is_maintained(db)) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    for (size_t i = 0; i < sizeof sources / sizeof sources[0]; i++) {
        PH_TRY(fill_from(db, &sources[i], &plan, err));
    }
    ph_plan_add_values(&plan, PH_STAGE_TRUTH, PH_STMT_ACCOUNT_INDEX_COMPLETE, 0, NULL, 0);
    return flush(db, &plan, err);
}
