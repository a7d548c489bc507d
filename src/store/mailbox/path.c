/* SPDX-License-Identifier: Apache-2.0 */
#include "store/mailbox/path.h"

#include "db/plan_notes.h"
#include "db/statement_ids.h"
#include "store/cluster/walk.h"

struct ph_db_read ph_store_mailbox_read(const struct ph_mailbox_row *row, struct ph_value params[2])
{
    params[0] = ph_text(row->user.text);
    params[1] = ph_text(row->name);
    return (struct ph_db_read){PH_STMT_MAILBOX_PATH_GET, 2, params};
}

int ph_store_mailbox_take(struct ph_rows *rows, struct ph_mailbox_row *row, struct ph_error *err)
{
    int result = ph_rows_next(rows, err);
    if (result == 1) {
        int64_t uid_validity = 0;
        bool is_whole = ph_row_uuid(rows, 0, &row->id);
        (void)ph_row_i64(rows, 1, &uid_validity);
        row->uid_validity = (uint32_t)uid_validity;
        result = is_whole ? PH_OK : ph_fail(err, PH_ECORRUPT, "mailboxPathV3: a row has no mailboxId");
    } else if (result == 0) {
        result = ph_fail(err, PH_ENOTFOUND, "mailbox %.*s does not exist", (int)row->name.len,
                         (const char *)row->name.ptr);
    }
    return result;
}

int ph_store_mailbox_get(struct ph_db *db, struct ph_mailbox_row *row, struct ph_error *err)
{
    struct ph_rows *rows;
    int result =
        ph_db_query(db, &rows, err, PH_STMT_MAILBOX_PATH_GET, ph_text(row->user.text), ph_text(row->name));
    if (result == PH_OK) {
        result = ph_store_mailbox_take(rows, row, err);
        ph_rows_end(&rows);
    }
    return result;
}

struct ph_db_read ph_store_mailbox_by_id_read(const struct ph_uuid *id, struct ph_value params[1])
{
    params[0] = ph_uuid_value(id);
    return (struct ph_db_read){PH_STMT_MAILBOX_GET, 1, params};
}

int ph_store_mailbox_by_id_take(struct ph_rows *rows, struct ph_arena *arena, struct ph_mailbox_row *row,
                                struct ph_error *err)
{
    int64_t uid_validity = 0;
    int result = ph_rows_next(rows, err);
    if (result != 1) {
        return result == 0 ? ph_fail(err, PH_ENOTFOUND, "no mailbox has this id") : result;
    }
    /* What a late change left of a row has no name. */
    if (!ph_row_bytes(rows, 0, &row->user.text) || !ph_row_bytes(rows, 1, &row->name)) {
        return ph_fail(err, PH_ENOTFOUND, "mailbox: a row has no name");
    }
    (void)ph_row_i64(rows, 2, &uid_validity);
    row->user = ph_id_copy(arena, row->user);
    row->name = ph_arena_bytes(arena, row->name);
    row->uid_validity = (uint32_t)uid_validity;
    return PH_OK;
}

int ph_store_mailbox_get_dated(struct ph_db *db, struct ph_arena *arena, struct ph_mailbox_row *row,
                               uint64_t *out_written_us, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_MAILBOX_GET, ph_uuid_value(&row->id));
    if (result == PH_OK) {
        int64_t written_us = 0;
        result = ph_store_mailbox_by_id_take(rows, arena, row, err);
        if (result == PH_OK && out_written_us != NULL && ph_row_i64(rows, 3, &written_us)) {
            *out_written_us = (uint64_t)written_us;
        }
        ph_rows_end(&rows);
    }
    return result;
}

int ph_store_mailbox_get_by_id(struct ph_db *db, struct ph_arena *arena, struct ph_mailbox_row *row,
                               struct ph_error *err)
{
    return ph_store_mailbox_get_dated(db, arena, row, NULL, err);
}

int ph_store_mailbox_list_take(struct ph_rows *rows, struct ph_id user,
                               int (*each)(const struct ph_mailbox_row *row, void *ctx), void *ctx,
                               struct ph_error *err)
{
    int result;
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_mailbox_row row = {.user = user};
        int64_t uid_validity = 0;
        (void)ph_row_i64(rows, 2, &uid_validity);
        row.uid_validity = (uint32_t)uid_validity;
        if (!ph_row_bytes(rows, 0, &row.name) || !ph_row_uuid(rows, 1, &row.id)) {
            return ph_fail(err, PH_ECORRUPT, "mailboxPathV3: a row has no mailboxId");
        }
        result = each(&row, ctx);
        if (result != 0) {
            return result;
        }
    }
    return result;
}

int ph_store_mailbox_list(struct ph_db *db, struct ph_id user,
                          int (*each)(const struct ph_mailbox_row *row, void *ctx), void *ctx,
                          struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_MAILBOX_PATH_LIST, ph_text(user.text));
    if (result != PH_OK) {
        return result;
    }
    result = ph_store_mailbox_list_take(rows, user, each, ctx, err);
    ph_rows_end(&rows);
    return result;
}

static int walk(struct ph_db *db, ph_stmt_id stmt, int64_t after, ph_mailbox_walk_each *each, void *ctx,
                struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, stmt, ph_i64(after));
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_mailbox_row row = {.uid_validity = 0};
        struct ph_bytes namespace;
        int64_t token = 0;
        int64_t uid_validity = 0;
        (void)ph_row_i64(rows, 0, &token);
        (void)ph_row_i64(rows, 5, &uid_validity);
        row.uid_validity = (uint32_t)uid_validity;
        if (!ph_row_bytes(rows, 1, &namespace) || !ph_bytes_eq(namespace, PH_BYTES("#private")) ||
            !ph_row_bytes(rows, 2, &row.user.text) || !ph_row_bytes(rows, 3, &row.name) ||
            !ph_row_uuid(rows, 4, &row.id)) {
            continue; /* not one of ours, or what a late change left of one */
        }
        result = each(&row, token, ctx, err);
        if (result != PH_OK) {
            break;
        }
    }
    ph_rows_end(&rows);
    return result;
}

int ph_store_mailbox_walk_names(struct ph_db *db, ph_mailbox_walk_each *each, void *ctx, struct ph_error *err)
{
    return walk(db, PH_STMT_MAILBOX_PATH_WALK, PH_WALK_START, each, ctx, err);
}

int ph_store_mailbox_walk(struct ph_db *db, int64_t after, ph_mailbox_walk_each *each, void *ctx,
                          struct ph_error *err)
{
    return walk(db, PH_STMT_MAILBOX_WALK, after, each, ctx, err);
}

static struct ph_bytes key_of(const struct ph_mailbox_row *row)
{
    return ph_bytes_of(&row->id, sizeof row->id);
}

static bool is_planned(const struct ph_plan *plan, ph_stmt_id path, const struct ph_mailbox_row *row)
{
    const struct ph_plan_entry *entry = ph_plan_note_get(plan, ph_stmt_info(path), key_of(row));
    return entry != NULL && ph_bytes_eq(entry->params[0].bytes, row->user.text) &&
           ph_bytes_eq(entry->params[1].bytes, row->name);
}

/* Writes a name once per plan. In profile lwt, the inserts for the messages of a batch would compete for one row.
 * WRITTEN_US, unless it is 0, is the timestamp of the own row. */
static void add(struct ph_plan *plan, ph_stmt_id path, const struct ph_mailbox_row *row, int if_exists,
                uint64_t written_us)
{
    if (if_exists != PH_ECONFLICT && is_planned(plan, path, row)) {
        return;
    }
    struct ph_plan_entry *entry =
        ph_plan_require(plan, if_exists, PH_STAGE_TRUTH, path, ph_text(row->user.text), ph_text(row->name),
                        ph_uuid_value(&row->id), ph_i64(row->uid_validity));
    ph_plan_note_set(plan, ph_stmt_info(path), key_of(row), entry);
    if (written_us == 0) {
        ph_store_mailbox_set_by_id(plan, row);
    } else {
        ph_store_mailbox_set_by_id_at(plan, row, written_us);
    }
}

void ph_store_mailbox_create(struct ph_plan *plan, const struct ph_mailbox_row *row, int if_exists,
                             bool is_unconditional, uint64_t written_us)
{
    add(plan, is_unconditional ? PH_STMT_MAILBOX_PATH_PUT : PH_STMT_MAILBOX_PATH_INSERT, row,
        is_unconditional ? 0 : if_exists, written_us);
}

void ph_store_mailbox_add_name(struct ph_plan *plan, const struct ph_mailbox_row *row)
{
    ph_plan_require(plan, PH_ECONFLICT, PH_STAGE_PROJECTION, PH_STMT_MAILBOX_PATH_INSERT,
                    ph_text(row->user.text), ph_text(row->name), ph_uuid_value(&row->id),
                    ph_i64(row->uid_validity));
}

void ph_store_mailbox_set_by_id_at(struct ph_plan *plan, const struct ph_mailbox_row *row,
                                   uint64_t written_us)
{
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_MAILBOX_INSERT_AT, ph_uuid_value(&row->id),
                ph_text(row->user.text), ph_text(row->name), ph_i64(row->uid_validity),
                ph_i64((int64_t)written_us));
}

void ph_store_mailbox_set_by_id(struct ph_plan *plan, const struct ph_mailbox_row *row)
{
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_MAILBOX_INSERT, ph_uuid_value(&row->id),
                ph_text(row->user.text), ph_text(row->name), ph_i64(row->uid_validity));
}

void ph_store_mailbox_add(struct ph_plan *plan, const struct ph_mailbox_row *row, int if_exists)
{
    add(plan, PH_STMT_MAILBOX_PATH_INSERT, row, if_exists, 0);
}

void ph_store_mailbox_keep(struct ph_plan *plan, const struct ph_mailbox_row *row)
{
    add(plan, PH_STMT_MAILBOX_PATH_KEEP, row, PH_EBUSY, 0);
}

void ph_store_mailbox_set_uid_validity(struct ph_plan *plan, const struct ph_mailbox_row *row)
{
    ph_plan_require(plan, PH_ECONFLICT, PH_STAGE_TRUTH, PH_STMT_MAILBOX_PATH_SET_UIDVALIDITY,
                    ph_text(row->user.text), ph_text(row->name), ph_i64(row->uid_validity),
                    ph_uuid_value(&row->id));
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_MAILBOX_SET_UIDVALIDITY, ph_uuid_value(&row->id),
                ph_i64(row->uid_validity));
}

void ph_store_mailbox_remove_by_id(struct ph_plan *plan, const struct ph_uuid *id)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_MAILBOX_DELETE, ph_uuid_value(id));
}

void ph_store_mailbox_remove_name(struct ph_plan *plan, const struct ph_mailbox_row *row)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_MAILBOX_PATH_DELETE, ph_text(row->user.text),
                ph_text(row->name));
}

void ph_store_mailbox_remove(struct ph_plan *plan, const struct ph_mailbox_row *row)
{
    ph_store_mailbox_remove_by_id(plan, &row->id);
    ph_store_mailbox_remove_name(plan, row);
}

void ph_store_mailbox_require_empty(struct ph_plan *plan, const struct ph_mailbox_row *row)
{
    ph_plan_require(plan, PH_ECONFLICT, PH_STAGE_TRUTH, PH_STMT_MAILBOX_PATH_REQUIRE_EMPTY,
                    ph_text(row->user.text), ph_text(row->name), ph_uuid_value(&row->id));
}

void ph_store_mailbox_require(struct ph_plan *plan, const struct ph_mailbox_row *row)
{
    ph_plan_require(plan, PH_EBUSY, PH_STAGE_TRUTH, PH_STMT_MAILBOX_PATH_REQUIRE, ph_text(row->user.text),
                    ph_text(row->name), ph_uuid_value(&row->id));
}

void ph_store_mailbox_rename(struct ph_plan *plan, const struct ph_mailbox_row *old,
                             const struct ph_mailbox_row *new, bool is_own_row_first)
{
    ph_plan_require(plan, PH_ECONFLICT, is_own_row_first ? PH_STAGE_PROJECTION : PH_STAGE_TRUTH,
                    PH_STMT_MAILBOX_PATH_INSERT, ph_text(new->user.text), ph_text(new->name),
                    ph_uuid_value(&new->id), ph_i64(new->uid_validity));
    ph_plan_add(plan, is_own_row_first ? PH_STAGE_TRUTH : PH_STAGE_PROJECTION, PH_STMT_MAILBOX_RENAME,
                ph_uuid_value(&new->id), ph_text(new->name))
        ->goes_first = is_own_row_first;
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_MAILBOX_PATH_DELETE, ph_text(old->user.text),
                ph_text(old->name));
}

int ph_store_mailbox_id_is_of_another(struct ph_db *db, const struct ph_mailbox_row *row, bool *out_is,
                                      struct ph_error *err)
{
    struct ph_rows *rows;
    struct ph_bytes name;
    *out_is = false;
    int result = ph_db_query(db, &rows, err, PH_STMT_MAILBOX_NAME_GET, ph_uuid_value(&row->id));
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1) {
        *out_is = ph_row_bytes(rows, 0, &name) && !ph_bytes_eq(name, row->name);
        result = PH_OK;
    }
    ph_rows_end(&rows);
    return result;
}

void ph_store_mailbox_set_owner(struct ph_plan *plan, const struct ph_mailbox_row *row, bool adds_path)
{
    if (adds_path) {
        ph_plan_require(plan, PH_ECONFLICT, PH_STAGE_TRUTH, PH_STMT_MAILBOX_PATH_INSERT,
                        ph_text(row->user.text), ph_text(row->name), ph_uuid_value(&row->id),
                        ph_i64(row->uid_validity));
    }
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_ACCOUNT_MOVE_MAILBOX, ph_uuid_value(&row->id),
                ph_text(row->user.text), ph_text(row->name), ph_i64(row->uid_validity));
}
