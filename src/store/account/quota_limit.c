/* SPDX-License-Identifier: Apache-2.0 */
#include "store/account/quota_limit.h"

#include "db/james_tables.h"
#include "db/statement_ids.h"
#include "store/account/james_limit.h"
#include "store/account/quota_limit-private.h"

static const struct ph_bytes user_prefix = {(const uint8_t *)PH_QUOTA_ROOT_PREFIX,
                                            sizeof PH_QUOTA_ROOT_PREFIX - 1};

static const char *const scope_words[] = {
    [PH_QUOTA_USER] = "user",
    [PH_QUOTA_DOMAIN] = "domain",
    [PH_QUOTA_GLOBAL] = "global",
};
static const char *const type_words[] = {
    [PH_QUOTA_MESSAGES] = "count",
    [PH_QUOTA_OCTETS] = "size",
};

/* The index of WORD; COUNT where it is none. */
static unsigned find_word(const char *const *words, unsigned count, struct ph_bytes word)
{
    unsigned at = 0;
    while (at < count && !ph_bytes_eq(word, ph_bytes_str(words[at]))) {
        at++;
    }
    return at;
}

const char *ph_quota_scope_word(enum ph_quota_scope scope)
{
    return scope_words[scope];
}

const char *ph_quota_type_word(enum ph_quota_type type)
{
    return type_words[type];
}

struct ph_bytes ph_quota_identifier(struct ph_arena *arena, enum ph_quota_scope scope, struct ph_bytes name)
{
    if (scope == PH_QUOTA_GLOBAL) {
        return PH_BYTES("global");
    }
    if (scope == PH_QUOTA_DOMAIN) {
        return name;
    }
    uint8_t *text = ph_arena_alloc(arena, user_prefix.len + name.len);
    memcpy(text, user_prefix.ptr, user_prefix.len);
    if (name.len > 0) {
        memcpy(text + user_prefix.len, name.ptr, name.len);
    }
    return ph_bytes_of(text, user_prefix.len + name.len);
}

/* ---- Reading ---- */

/* A null is what James leaves of a limit that was taken back. */
static uint64_t max_of(int64_t value)
{
    return value < 0 ? PH_QUOTA_UNLIMITED : (uint64_t)value;
}

static int take_limits(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct ph_quota_limits *limits = (struct ph_quota_limits *)ctx + index;
    int result;
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_bytes type = {NULL, 0};
        int64_t value;
        (void)ph_row_bytes(rows, 0, &type);
        unsigned at = find_word(type_words, PH_QUOTA_TYPE_COUNT, type);
        if (at < PH_QUOTA_TYPE_COUNT && ph_row_i64(rows, 1, &value)) {
            limits->is_set[at] = true;
            limits->max[at] = max_of(value);
        }
    }
    return result;
}

int ph_store_quota_limits_get(struct ph_db *db, struct ph_id user, struct ph_bytes domain,
                              struct ph_quota_limits out_limits[PH_QUOTA_SCOPE_COUNT], struct ph_error *err)
{
    if (ph_store_james_limits_apply(db)) {
        return ph_james_limits_get(db, user, domain, out_limits, err);
    }
    struct ph_arena arena;
    struct ph_value params[PH_QUOTA_SCOPE_COUNT][2];
    struct ph_db_read reads[PH_QUOTA_SCOPE_COUNT];
    ph_arena_init(&arena, 512);
    memset(out_limits, 0, PH_QUOTA_SCOPE_COUNT * sizeof *out_limits);
    for (unsigned i = 0; i < PH_QUOTA_SCOPE_COUNT; i++) {
        struct ph_bytes name = i == PH_QUOTA_DOMAIN ? domain : user.text;
        params[i][0] = ph_text_str(scope_words[i]);
        params[i][1] = ph_text(ph_quota_identifier(&arena, i, name));
        reads[i] = (struct ph_db_read){PH_STMT_QUOTA_LIMIT_GET, 2, params[i]};
    }
    int result = ph_db_query_each(db, reads, PH_QUOTA_SCOPE_COUNT, NULL, take_limits, out_limits, err);
    ph_arena_fini(&arena);
    return result;
}

static int has_rows(struct ph_db *db, ph_stmt_id stmt, bool *out_any, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query_values(db, stmt, NULL, 0, &rows, err);
    if (result == PH_OK) {
        result = ph_rows_next(rows, err);
        *out_any = result == 1;
        ph_rows_end(&rows);
    }
    return result < 0 ? result : PH_OK;
}

int ph_store_quota_limits_any(struct ph_db *db, bool *out_any, struct ph_error *err)
{
    int result = has_rows(db, PH_STMT_QUOTA_LIMIT_ANY, out_any, err);
    return result == PH_OK && !*out_any && ph_db_has_james_tables(db, PH_JAMES_READS_LIMITS_3_8)
               ? has_rows(db, PH_STMT_QUOTA_JAMES_ANY, out_any, err)
               : result;
}

/* False for a row that is not of mailboxes, or says nothing. */
static bool read_row(const struct ph_rows *rows, struct ph_quota_limit_row *out_row)
{
    struct ph_bytes scope = {NULL, 0};
    struct ph_bytes component = {NULL, 0};
    struct ph_bytes type = {NULL, 0};
    int64_t value = 0;
    bool is_whole = ph_row_bytes(rows, 0, &scope) && ph_row_bytes(rows, 1, &out_row->name) &&
                    ph_row_bytes(rows, 2, &component) && ph_row_bytes(rows, 3, &type) &&
                    ph_row_i64(rows, 4, &value);
    unsigned scope_at = find_word(scope_words, PH_QUOTA_SCOPE_COUNT, scope);
    unsigned type_at = find_word(type_words, PH_QUOTA_TYPE_COUNT, type);
    if (!is_whole || !ph_bytes_ieq(component, PH_BYTES("mailbox")) || scope_at == PH_QUOTA_SCOPE_COUNT ||
        type_at == PH_QUOTA_TYPE_COUNT) {
        return false;
    }
    out_row->scope = scope_at;
    out_row->type = type_at;
    out_row->is_james = ph_bytes_eq(component, PH_BYTES("MAILBOX"));
    out_row->max = max_of(value);
    if (scope_at == PH_QUOTA_GLOBAL) {
        out_row->name.len = 0;
    } else if (scope_at == PH_QUOTA_USER && ph_bytes_starts(out_row->name, user_prefix)) {
        out_row->name = ph_bytes_from(out_row->name, user_prefix.len);
    }
    return true;
}

int ph_store_quota_limit_rows(struct ph_db *db, int (*each)(const struct ph_quota_limit_row *row, void *ctx),
                              void *ctx, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query_values(db, PH_STMT_QUOTA_LIMIT_LIST, NULL, 0, &rows, err);
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_quota_limit_row row;
        result = read_row(rows, &row) ? each(&row, ctx) : 0;
        if (result != 0) {
            break;
        }
    }
    ph_rows_end(&rows);
    return result;
}

int ph_store_quota_limits_list(struct ph_db *db, int (*each)(const struct ph_quota_limit_row *row, void *ctx),
                               void *ctx, struct ph_error *err)
{
    return ph_store_james_limits_apply(db) ? ph_james_limits_list(db, each, ctx, err)
                                           : ph_store_quota_limit_rows(db, each, ctx, err);
}

/* ---- Writing ---- */

void ph_store_quota_limit_put(struct ph_plan *plan, const struct ph_quota_limit_row *row)
{
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_QUOTA_LIMIT_PUT, ph_text_str(scope_words[row->scope]),
                ph_text(ph_quota_identifier(plan->arena, row->scope, row->name)),
                ph_text_str(type_words[row->type]),
                ph_i64(row->max == PH_QUOTA_UNLIMITED ? -1 : (int64_t)row->max));
}

void ph_store_quota_limit_remove(struct ph_plan *plan, enum ph_quota_scope scope, struct ph_bytes name,
                                 enum ph_quota_type type)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_QUOTA_LIMIT_DELETE, ph_text_str(scope_words[scope]),
                ph_text(ph_quota_identifier(plan->arena, scope, name)), ph_text_str(type_words[type]));
}
