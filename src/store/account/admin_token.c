/* SPDX-License-Identifier: Apache-2.0 */
#include "store/account/admin_token.h"

#include "db/statement_ids.h"
#include "store/account/account_index.h"

struct ph_id ph_token_user(struct ph_bytes scopes)
{
    const struct ph_bytes prefix = PH_BYTES(PH_TOKEN_OF_USER);
    return ph_bytes_starts(scopes, prefix) ? ph_id_stored(ph_bytes_from(scopes, prefix.len)) : PH_NO_ID;
}

/* False for a row that says too little, which no token is then taken for. */
static bool read_row(const struct ph_rows *rows, struct ph_admin_token_row *out_row)
{
    out_row->expires_ms = 0;
    (void)ph_row_i64(rows, 3, &out_row->expires_ms);
    return ph_row_bytes(rows, 0, &out_row->name) && ph_row_bytes(rows, 1, &out_row->scopes) &&
           ph_row_i64(rows, 2, &out_row->created_ms);
}

int ph_store_admin_token_get(struct ph_db *db, struct ph_bytes hash, struct ph_arena *arena,
                             struct ph_admin_token_row *out_row, struct ph_error *err)
{
    struct ph_rows *rows;
    *out_row = (struct ph_admin_token_row){.hash = hash};
    int result = ph_db_query(db, &rows, err, PH_STMT_ADMIN_TOKEN_GET, ph_blob(hash));
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1 && read_row(rows, out_row)) {
        out_row->name = ph_arena_bytes(arena, out_row->name);
        out_row->scopes = ph_arena_bytes(arena, out_row->scopes);
        result = PH_OK;
    } else if (result >= 0) {
        result = ph_fail(err, PH_ENOTFOUND, "no such token");
    }
    ph_rows_end(&rows);
    return result;
}

int ph_store_admin_token_list(struct ph_db *db, int (*each)(const struct ph_admin_token_row *row, void *ctx),
                              void *ctx, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query_values(db, PH_STMT_ADMIN_TOKEN_LIST, NULL, 0, &rows, err);
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_admin_token_row row = {0};
        result = read_row(rows, &row) && ph_row_bytes(rows, 4, &row.hash) ? each(&row, ctx) : 0;
        if (result != 0) {
            break;
        }
    }
    ph_rows_end(&rows);
    return result;
}

struct search {
    enum ph_token_key key;
    struct ph_bytes value;
    int (*each)(const struct ph_admin_token_row *row, void *ctx);
    void *ctx;
};

static int pass_if_match(const struct ph_admin_token_row *row, void *ctx)
{
    const struct search *search = ctx;
    const struct ph_bytes value = search->key == PH_TOKEN_BY_NAME ? row->name : ph_token_owner(row->scopes);
    return ph_bytes_eq(value, search->value) ? search->each(row, search->ctx) : PH_OK;
}

static int search_index(struct ph_db *db, struct search *search, struct ph_error *err)
{
    const struct ph_index_range range = {
        search->key == PH_TOKEN_BY_NAME ? PH_INDEX_TOKEN_NAMES : PH_INDEX_TOKEN_OWNERS, search->value};
    struct ph_index_entries entries = {0};
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    int result = ph_store_index_read(db, &range, &arena, &entries, err);
    for (size_t i = 0; result == PH_OK && i < entries.list.count; i++) {
        struct ph_admin_token_row row;
        struct ph_error cause = {0};
        const int found = ph_store_admin_token_get(db, entries.list.items[i].item, &arena, &row, &cause);
        if (found != PH_ENOTFOUND) {
            result = found == PH_OK ? pass_if_match(&row, search) : ph_fail(err, found, "%s", cause.text);
        }
    }
    ph_array_fini(&entries.list);
    ph_arena_fini(&arena);
    return result;
}

int ph_store_admin_token_find(struct ph_db *db, enum ph_token_key key, struct ph_bytes value,
                              int (*each)(const struct ph_admin_token_row *row, void *ctx), void *ctx,
                              struct ph_error *err)
{
    struct search search = {key, value, each, ctx};
    bool has_index = false;
    const int result = ph_store_index_is_complete(db, &has_index, err);
    if (result != PH_OK) {
        return result;
    }
    return has_index ? search_index(db, &search, err)
                     : ph_store_admin_token_list(db, pass_if_match, &search, err);
}

void ph_store_admin_token_put(struct ph_plan *plan, const struct ph_admin_token_row *row)
{
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_ADMIN_TOKEN_PUT, ph_blob(row->hash), ph_text(row->name),
                ph_text(row->scopes), ph_time_ms(row->created_ms),
                row->expires_ms == 0 ? ph_null() : ph_time_ms(row->expires_ms));
}

void ph_store_admin_token_remove(struct ph_plan *plan, struct ph_bytes hash)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_ADMIN_TOKEN_DELETE, ph_blob(hash));
}

void ph_store_admin_token_set_scopes(struct ph_plan *plan, struct ph_bytes hash, struct ph_bytes scopes)
{
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_ACCOUNT_MOVE_TOKEN, ph_blob(hash), ph_text(scopes));
}
