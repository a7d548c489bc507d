/* SPDX-License-Identifier: Apache-2.0 */
#include "store/account/user.h"

#include "base/clock.h"
#include "base/local.h"
#include "db/statement_ids.h"
#include "store/account/account_index.h"

static struct ph_bytes column(const struct ph_rows *rows, unsigned at, struct ph_arena *arena)
{
    struct ph_bytes value;
    return ph_row_bytes(rows, at, &value) ? ph_arena_bytes(arena, value) : (struct ph_bytes){0};
}

struct ph_db_read ph_store_user_read(struct ph_id user, struct ph_value params[1])
{
    params[0] = ph_text(user.text);
    return (struct ph_db_read){PH_STMT_USER_GET, 1, params};
}

int ph_store_user_take(struct ph_rows *rows, struct ph_id user, struct ph_arena *arena,
                       struct ph_user_row *out_row, struct ph_error *err)
{
    int result = ph_rows_next(rows, err);
    if (result == 1) {
        int64_t iterations = 0;
        *out_row = (struct ph_user_row){
            .id = ph_id_copy(arena, user),
            .password = column(rows, 0, arena),
            .alg = column(rows, 1, arena),
            .scram_salt = column(rows, 2, arena),
            .scram_stored_key = column(rows, 4, arena),
            .scram_server_key = column(rows, 5, arena),
        };
        out_row->has_scram = ph_row_i64(rows, 3, &iterations) && iterations > 0 && iterations <= UINT32_MAX &&
                             out_row->scram_salt.len > 0 && out_row->scram_stored_key.len > 0 &&
                             out_row->scram_server_key.len > 0;
        out_row->scram_iterations = out_row->has_scram ? (uint32_t)iterations : 0;
        int64_t written_us;
        out_row->written_us = ph_row_i64(rows, 6, &written_us) ? (uint64_t)written_us : 0;
        result = PH_OK;
    } else if (result == 0) {
        const struct ph_bytes name = ph_id_first_address(user.text);
        result =
            ph_fail(err, PH_ENOTFOUND, "user %.*s does not exist", (int)name.len, (const char *)name.ptr);
    }
    return result;
}

int ph_store_user_get(struct ph_db *db, struct ph_id user, struct ph_arena *arena,
                      struct ph_user_row *out_row, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_USER_GET, ph_text(user.text));
    if (result == PH_OK) {
        result = ph_store_user_take(rows, user, arena, out_row, err);
        ph_rows_end(&rows);
    }
    return result;
}

int ph_store_user_check(struct ph_db *db, struct ph_id user, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_USER_CHECK, ph_text(user.text));
    return result == PH_OK ? ph_store_rows_check(&rows, "user", ph_id_first_address(user.text), err) : result;
}

struct ph_db_read ph_store_user_check_read(struct ph_id user, struct ph_value params[1])
{
    params[0] = ph_text(user.text);
    return (struct ph_db_read){PH_STMT_USER_CHECK, 1, params};
}

static int note_found(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    bool *exist = ctx;
    const int found = ph_rows_next(rows, err);
    exist[index] = found == 1;
    return found < 0 ? found : PH_OK;
}

int ph_store_users_check(struct ph_db *db, const struct ph_id *users, size_t count, bool *out_exist,
                         struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_db_read *reads = ph_arena_alloc(&arena, count * sizeof *reads);
    struct ph_value *params = ph_arena_alloc(&arena, count * sizeof *params);
    for (size_t i = 0; i < count; i++) {
        reads[i] = ph_store_user_check_read(users[i], &params[i]);
    }
    return ph_db_query_each(db, reads, count, NULL, note_found, out_exist, err);
}

static struct ph_db_read check_entry(const struct ph_index_entry *entry, struct ph_value *params)
{
    return ph_store_user_check_read(ph_id_stored(entry->name), params);
}

/* A page that is not full is the last, so entries without a user are made up for. */
static int page_from_index(struct ph_db *db, struct ph_bytes domain, struct ph_bytes after,
                           struct ph_arena *arena, struct ph_store_names *out_names, struct ph_error *err)
{
    struct ph_index_range range = {PH_INDEX_USERS, domain, .after = after, .limit = PH_STORE_PAGE_ROWS};
    struct ph_index_entries entries = {0};
    bool has_more = true;
    int result = PH_OK;
    while (result == PH_OK && has_more && out_names->count < PH_STORE_PAGE_ROWS) {
        entries.list.count = 0;
        result = ph_store_index_read(db, &range, arena, &entries, err);
        has_more = entries.list.count == range.limit;
        range.after = has_more ? entries.list.items[range.limit - 1].name : range.after;
        result = result == PH_OK ? ph_store_index_verify(db, check_entry, &entries, err) : result;
        for (size_t i = 0; i < entries.list.count && out_names->count < PH_STORE_PAGE_ROWS; i++) {
            out_names->list[out_names->count++] = entries.list.items[i].name;
        }
    }
    ph_array_fini(&entries.list);
    return result;
}

int ph_store_user_page(struct ph_db *db, struct ph_bytes domain, struct ph_bytes after,
                       struct ph_arena *arena, struct ph_store_names *out_names, struct ph_error *err)
{
    bool has_index = false;
    out_names->count = 0;
    int result = domain.len == 0 ? PH_OK : ph_store_index_is_complete(db, &has_index, err);
    if (result != PH_OK || has_index) {
        return result == PH_OK ? page_from_index(db, domain, after, arena, out_names, err) : result;
    }
    struct ph_rows *rows;
    result = domain.len == 0
                 ? ph_db_query(db, &rows, err, PH_STMT_USER_PAGE, ph_text(after), ph_i64(PH_STORE_PAGE_ROWS))
                 : ph_db_query(db, &rows, err, PH_STMT_USER_PAGE_OF_DOMAIN, ph_text(after),
                               ph_i64(PH_STORE_PAGE_ROWS), ph_text(domain));
    return result == PH_OK ? ph_store_names_take(&rows, arena, "user", out_names, err) : result;
}

static struct ph_value scram_value(const struct ph_user_row *row, struct ph_bytes value)
{
    return row->has_scram ? ph_blob(value) : ph_null();
}

void ph_store_user_add(struct ph_plan *plan, const struct ph_user_row *row, struct ph_bytes domain)
{
    const struct ph_bytes first = ph_id_first_address(row->id.text);
    const uint8_t *at = first.len == 0 ? NULL : memrchr(first.ptr, '@', first.len);
    const struct ph_bytes first_domain =
        at == NULL ? domain : ph_bytes_from(first, (size_t)(at - first.ptr) + 1);
    ph_plan_require(
        plan, PH_ECONFLICT, PH_STAGE_TRUTH, PH_STMT_USER_INSERT, ph_text(row->id.text), ph_text(first_domain),
        ph_text(row->password), ph_text(row->alg), scram_value(row, row->scram_salt),
        row->has_scram ? ph_i64(row->scram_iterations) : ph_null(), scram_value(row, row->scram_stored_key),
        scram_value(row, row->scram_server_key), ph_text(domain));
}

/* Sets the password once. With REPLACED, fails with PH_ECONFLICT unless that is the stored hash. */
static int update_password(struct ph_db *db, const struct ph_user_row *row, const struct ph_bytes *replaced,
                           struct ph_arena *arena, struct ph_error *err)
{
    const struct ph_value values[] = {
        ph_text(row->id.text),
        ph_text(row->password),
        ph_text(row->alg),
        scram_value(row, row->scram_salt),
        row->has_scram ? ph_i64(row->scram_iterations) : ph_null(),
        scram_value(row, row->scram_stored_key),
        scram_value(row, row->scram_server_key),
        replaced == NULL ? ph_null() : ph_text(*replaced),
    };
    const unsigned count = sizeof values / sizeof values[0];
    struct ph_plan plan;
    ph_plan_init(&plan, arena);
    ph_plan_add_values(&plan, PH_STAGE_TRUTH, PH_STMT_USER_UPDATE_PASSWORD,
                       replaced == NULL ? PH_ENOTFOUND : PH_ECONFLICT, values,
                       replaced == NULL ? count - 1 : count);
    if (ph_db_traits(db)->is_local || ph_db_traits(db)->has_conditions) {
        return ph_db_apply(db, &plan, err);
    }
    /* Without a condition, the write follows a read. A process that froze in between would bring back the row of a removed user,
     * which counts in a keyspace shared with James. */
    enum { VALID_US = 2 * 1000 * 1000 };
    const uint64_t expires_us = ph_real_us(&ph_clock_system) + VALID_US;
    ph_plan_expire(&plan, expires_us);
    const int result = ph_db_apply(db, &plan, err);
    /* A plan also fails if its write was sent in time, but acknowledged late. */
    struct ph_user_row stored;
    const bool is_applied = result == PH_EUNKNOWN_OUTCOME && ph_real_us(&ph_clock_system) >= expires_us &&
                            ph_store_user_get(db, row->id, arena, &stored, &(struct ph_error){0}) == PH_OK &&
                            ph_bytes_eq(stored.password, row->password);
    return is_applied ? PH_OK : result;
}

/* In profile lwt, Paxos dates a write when it arrives. The condition on the replaced hash keeps a request that timed
 * out and arrives late from undoing a newer password. */
int ph_store_user_set_password(struct ph_db *db, const struct ph_user_row *row, struct ph_arena *arena,
                               struct ph_error *err)
{
    enum { TRIES_MAX = 16 };
    const struct ph_db_traits *traits = ph_db_traits(db);
    if (traits->is_local || !traits->has_conditions) {
        return update_password(db, row, NULL, arena, err);
    }
    for (unsigned i = 0; i < TRIES_MAX; i++) {
        struct ph_user_row stored;
        int result = ph_store_user_get(db, row->id, arena, &stored, err);
        if (result == PH_OK) {
            result = update_password(db, row, &stored.password, arena, err);
        }
        if (result != PH_ECONFLICT) {
            return result;
        }
    }
    return ph_fail(err, PH_EBUSY, "the password is being changed concurrently: try again");
}

void ph_store_user_renew(struct ph_plan *plan, const struct ph_user_row *row, struct ph_bytes seen,
                         uint64_t seen_us)
{
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_USER_RENEW, ph_text(row->id.text), ph_text(row->password),
                ph_text(row->alg), scram_value(row, row->scram_salt),
                row->has_scram ? ph_i64(row->scram_iterations) : ph_null(),
                scram_value(row, row->scram_stored_key), scram_value(row, row->scram_server_key),
                ph_text(seen), ph_i64((int64_t)seen_us));
}

void ph_store_user_remove(struct ph_plan *plan, struct ph_id user)
{
    ph_plan_require(plan, PH_ENOTFOUND, PH_STAGE_REMOVE_TRUTH, PH_STMT_USER_DELETE, ph_text(user.text));
}

int ph_store_user_each(struct ph_db *db, struct ph_bytes domain, struct ph_bytes after,
                       int (*each)(struct ph_id user, void *ctx), void *ctx, struct ph_error *err)
{
    struct ph_store_names page = {.count = PH_STORE_PAGE_ROWS};
    struct ph_arena arenas[2]; /* of this page, and of the previous one, which holds AFTER */
    int result = PH_OK;
    ph_arena_init(&arenas[0], 0);
    ph_arena_init(&arenas[1], 0);
    for (unsigned turn = 0; result == PH_OK && page.count == PH_STORE_PAGE_ROWS; turn = 1 - turn) {
        ph_arena_reset(&arenas[turn]);
        result = ph_store_user_page(db, domain, after, &arenas[turn], &page, err);
        for (size_t i = 0; result == PH_OK && i < page.count; i++) {
            after = page.list[i];
            result = each(ph_id_stored(after), ctx);
        }
    }
    ph_arena_fini(&arenas[0]);
    ph_arena_fini(&arenas[1]);
    return result;
}
