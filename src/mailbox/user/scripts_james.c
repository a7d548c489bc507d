/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores scripts in Apache James's tables: sieve, sieve_active, and the counter that James checks its quota against (sieve_space in 3.8,
 * quotaCurrentValue in 3.9).
 *
 * sieve_active decides which script runs, as in James; sieve.is_active is kept for James's LISTSCRIPTS. A script's version is
 * the write time of its content. James has no script ids: those of scripts that Posthouse wrote are records (PH_RECORD_SCRIPT_IDS),
 * and the others are derived from the name.
 */
#include "account/records.h"
#include "base/local.h"
#include "db/james_tables.h"
#include "db/statement_ids.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/user/script_layout.h"
#include "store/account/james_limit.h"

enum { USAGE_CHECK_SECONDS = 5 };

/* ---- Reading ---- */

static int is_in_use(struct ph_db *db, bool *out_is_in_use, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query_values(db, PH_STMT_SCRIPT_JAMES_ANY, NULL, 0, &rows, err);
    if (result == PH_OK) {
        result = ph_rows_next(rows, err);
        ph_rows_end(&rows);
    }
    *out_is_in_use = result == 1;
    return result < 0 ? result : PH_OK;
}

/* Reads the first column of the only row. PH_ENOTFOUND. */
static int read_text(struct ph_script_catalog *catalog, ph_stmt_id stmt, const struct ph_value *params,
                     unsigned count, struct ph_bytes *out_text, struct ph_error *err)
{
    struct ph_rows *rows;
    struct ph_bytes text;
    int result = ph_db_query_values(catalog->mailboxes->db, stmt, params, count, &rows, err);
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1 && ph_row_bytes(rows, 0, &text)) {
        *out_text = ph_arena_bytes(catalog->arena, text);
        result = PH_OK;
    } else if (result >= 0) {
        result = PH_ENOTFOUND;
    }
    ph_rows_end(&rows);
    return result;
}

static int read_scripts(struct ph_script_catalog *catalog, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(catalog->mailboxes->db, &rows, err, PH_STMT_SCRIPT_JAMES_LIST,
                             ph_text(catalog->user.text));
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_bytes name;
        int64_t size = 0;
        int64_t written_us;
        (void)ph_row_i64(rows, 1, &size);
        /* A row without content is left by an activation that raced with a deletion. */
        if (ph_row_bytes(rows, 0, &name) && ph_row_i64(rows, 2, &written_us)) {
            ph_array_push(&catalog->scripts, (struct ph_script_info){
                                                 .name = ph_arena_bytes(catalog->arena, name),
                                                 .version = (uint64_t)written_us,
                                                 .stored_us = (uint64_t)written_us,
                                                 .size_bytes = size > 0 ? (uint64_t)size : 0,
                                             });
        }
    }
    ph_rows_end(&rows);
    return result;
}

static int take_id(const struct ph_record_entry *entry, void *ctx)
{
    const struct ph_script_catalog *catalog = ctx;
    for (size_t i = 0; i < catalog->scripts.count; i++) {
        struct ph_script_info *script = &catalog->scripts.items[i];
        struct ph_uuid id;
        if (ph_bytes_eq(script->name, entry->key) && ph_uuid_parse(entry->value, &id) == PH_OK) {
            script->id = id;
        }
    }
    return 0;
}

/* A renamed script keeps the id derived from its old name. If James reuses that name, the id is hashed again. */
static void derive_ids(struct ph_script_catalog *catalog)
{
    const struct ph_script_list list = {catalog->scripts.items, catalog->scripts.count, 0};
    for (size_t i = 0; i < list.count; i++) {
        if (ph_uuid_eq(&list.items[i].id, &(struct ph_uuid){{0}})) {
            struct ph_uuid id =
                ph_uuid_from_name(PH_BYTES("#sieve-id"), catalog->user.text, list.items[i].name);
            while (ph_script_list_find_id(&list, &id) != NULL) {
                id = ph_uuid_from_name(PH_BYTES("#sieve-id"), catalog->user.text,
                                       ph_bytes_of(id.b, sizeof id.b));
            }
            list.items[i].id = id;
        }
    }
}

static int read_catalog(struct ph_script_catalog *catalog, struct ph_error *err)
{
    PH_TRY(read_scripts(catalog, err));
    if (catalog->scripts.count == 0) {
        return PH_OK;
    }
    const struct ph_value user = ph_text(catalog->user.text);
    int result = read_text(catalog, PH_STMT_SCRIPT_JAMES_ACTIVE_GET, &user, 1, &catalog->active, err);
    if (result == PH_OK || result == PH_ENOTFOUND) {
        result = ph_records_list(catalog->mailboxes->db, PH_RECORD_SCRIPT_IDS, catalog->user, PH_BYTES(""),
                                 take_id, catalog, err);
    }
    derive_ids(catalog);
    return result;
}

static int get(struct ph_script_catalog *catalog, struct ph_bytes name, struct ph_script_text *out_text,
               struct ph_error *err)
{
    const struct ph_value params[] = {ph_text(catalog->user.text), ph_text(name)};
    *out_text = (struct ph_script_text){0};
    return read_text(catalog, PH_STMT_SCRIPT_JAMES_GET, params, 2, &out_text->content, err);
}

/* Leaves *BYTES unchanged if there is no row. */
static int read_quota(struct ph_db *db, ph_stmt_id stmt, struct ph_bytes key, uint64_t *bytes,
                      struct ph_error *err)
{
    struct ph_rows *rows;
    int64_t value;
    int result = ph_db_query(db, &rows, err, stmt, ph_text(key));
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1 && ph_row_i64(rows, 0, &value)) {
        *bytes = value < 0 ? UINT64_MAX : (uint64_t)value;
    }
    ph_rows_end(&rows);
    return result < 0 ? result : PH_OK;
}

static int quota(struct ph_script_catalog *catalog, uint64_t *out_bytes, struct ph_error *err)
{
    struct ph_db *db = catalog->mailboxes->db;
    *out_bytes = UINT64_MAX;
    if (ph_db_has_james_tables(db, PH_JAMES_READS_LIMITS_3_9)) {
        PH_TRY(ph_store_james_sieve_limit(db, PH_NO_ID, out_bytes, err));
        return ph_store_james_sieve_limit(db, catalog->user, out_bytes, err);
    }
    if (!ph_db_has_james_tables(db, PH_JAMES_SIEVE_QUOTA_3_8)) {
        return PH_OK;
    }
    PH_TRY(read_quota(db, PH_STMT_SCRIPT_JAMES_DEFAULT_QUOTA_GET, PH_BYTES("cluster_quota"), out_bytes, err));
    return read_quota(db, PH_STMT_SCRIPT_JAMES_QUOTA_GET, catalog->user.text, out_bytes, err);
}

/* ---- Writing: a script is written before it is activated, and removed afterwards ---- */

static void add_space(struct ph_script_catalog *catalog, int64_t bytes)
{
    if (bytes != 0 && ph_db_has_james_tables(catalog->mailboxes->db, PH_JAMES_SIEVE_QUOTA_3_8)) {
        ph_plan_add(&catalog->plan, PH_STAGE_END, PH_STMT_SCRIPT_JAMES_SPACE_ADD, ph_text(catalog->user.text),
                    ph_i64(bytes));
    }
    if (bytes != 0 && ph_db_has_james_tables(catalog->mailboxes->db, PH_JAMES_USAGE_3_9)) {
        ph_plan_add(&catalog->plan, PH_STAGE_END, PH_STMT_SCRIPT_JAMES_3_9_SPACE_ADD,
                    ph_text(catalog->user.text), ph_i64(bytes));
    }
}

static void put(struct ph_script_catalog *catalog, const struct ph_script_info *script,
                struct ph_script_text text, uint64_t old_bytes)
{
    const struct ph_bytes content = text.content;
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&script->id, id);
    ph_plan_add(&catalog->plan, PH_STAGE_CONTENT, PH_STMT_SCRIPT_JAMES_PUT, ph_text(catalog->user.text),
                ph_text(script->name), ph_text(content.len > 0 ? content : PH_BYTES("")),
                ph_bool(script->is_active), ph_i64((int64_t)content.len));
    ph_record_put(&catalog->plan, PH_RECORD_SCRIPT_IDS, catalog->user, script->name, ph_bytes_str(id));
    add_space(catalog, (int64_t)content.len - (int64_t)old_bytes);
}

static void remove_script(struct ph_script_catalog *catalog, const struct ph_script_info *script)
{
    ph_plan_add(&catalog->plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_SCRIPT_JAMES_DELETE,
                ph_text(catalog->user.text), ph_text(script->name));
    ph_record_remove(&catalog->plan, PH_RECORD_SCRIPT_IDS, catalog->user, script->name);
    add_space(catalog, -(int64_t)script->size_bytes);
}

static void activate(struct ph_script_catalog *catalog, const struct ph_script_info *old,
                     const struct ph_script_info *script)
{
    struct ph_plan *plan = &catalog->plan;
    const struct ph_value user = ph_text(catalog->user.text);
    if (old != NULL && old != script) {
        ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_SCRIPT_JAMES_MARK, user, ph_text(old->name),
                    ph_bool(false));
    }
    if (script == NULL) {
        ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_SCRIPT_JAMES_ACTIVE_DELETE, user);
        return;
    }
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_SCRIPT_JAMES_MARK, user, ph_text(script->name),
                ph_bool(true));
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_SCRIPT_JAMES_ACTIVE_PUT, user, ph_text(script->name),
                ph_time_ms((int64_t)(ph_real_us(catalog->mailboxes->clock) / 1000)));
}

static void remove_all(struct ph_script_catalog *catalog)
{
    int64_t bytes = 0;
    for (size_t i = 0; i < catalog->scripts.count; i++) {
        bytes += (int64_t)catalog->scripts.items[i].size_bytes;
    }
    activate(catalog, NULL, NULL);
    ph_plan_add(&catalog->plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_SCRIPT_JAMES_DELETE_ALL,
                ph_text(catalog->user.text));
    ph_records_remove(&catalog->plan, PH_RECORD_SCRIPT_IDS, catalog->user);
    add_space(catalog, -bytes);
}

const struct ph_script_layout ph_script_layout_james = {
    .usage_check_seconds = USAGE_CHECK_SECONDS,
    .needs_utf8 = true,
    .is_in_use = is_in_use,
    .read = read_catalog,
    .get = get,
    .quota = quota,
    .put = put,
    .remove = remove_script,
    .activate = activate,
    .remove_all = remove_all,
};
