/* SPDX-License-Identifier: Apache-2.0 */
#include "store/account/james_limit.h"

#include "base/local.h"
#include "db/james_tables.h"
#include "db/statement_ids.h"
#include "store/account/quota_limit-private.h"

/* The columns of James's reads. The first two kinds have one column for each enum ph_quota_type. */
enum { COLUMN_MAX = 0, COLUMN_WRITTEN = PH_QUOTA_TYPE_COUNT, COLUMN_KEY = 2 * PH_QUOTA_TYPE_COUNT };
enum { READS_PER_NAME_MAX = 2 }; /* quotaLimit, then the table of James 3.8 */

static const struct {
    ph_stmt_id get, list, set;
} statements[PH_QUOTA_SCOPE_COUNT] = {
    {PH_STMT_QUOTA_JAMES_USER_GET, PH_STMT_QUOTA_JAMES_USER_LIST, PH_STMT_QUOTA_JAMES_USER_SET},
    {PH_STMT_QUOTA_JAMES_DOMAIN_GET, PH_STMT_QUOTA_JAMES_DOMAIN_LIST, PH_STMT_QUOTA_JAMES_DOMAIN_SET},
    {PH_STMT_QUOTA_JAMES_GLOBAL_GET, PH_STMT_QUOTA_JAMES_GLOBAL_LIST, PH_STMT_QUOTA_JAMES_GLOBAL_SET},
};

/* The newest limits of one name. */
struct merged {
    const struct ph_db *db;
    struct ph_quota_limits limits;
    int64_t written_us[PH_QUOTA_TYPE_COUNT];
    bool is_in_james; /* the table of James 3.8 has at least one of them */
};

bool ph_store_james_limits_apply(const struct ph_db *db)
{
    return ph_db_has_james_tables(db, PH_JAMES_LIMITS_3_8 | PH_JAMES_USAGE_3_9);
}

static size_t reads_per_name(const struct ph_db *db)
{
    return ph_db_has_james_tables(db, PH_JAMES_READS_LIMITS_3_8) ? READS_PER_NAME_MAX : 1;
}

static struct ph_bytes key_of(struct ph_arena *arena, enum ph_quota_scope scope, struct ph_bytes name)
{
    return scope == PH_QUOTA_GLOBAL ? PH_BYTES("value") : ph_quota_identifier(arena, scope, name);
}

/* ---- Reading ---- */

/* Takes the limit in COLUMN if it is the newest so far. James reads -1 as unlimited and a lower value as 0. */
static void merge(struct merged *merged, unsigned type, const struct ph_rows *rows, unsigned column,
                  unsigned written_column)
{
    int64_t value;
    int64_t written_us = 0;
    (void)ph_row_i64(rows, written_column, &written_us);
    if (ph_row_i64(rows, column, &value) &&
        (!merged->limits.is_set[type] || written_us > merged->written_us[type])) {
        merged->limits.is_set[type] = true;
        merged->limits.max[type] = value == -1 ? PH_QUOTA_UNLIMITED : value < 0 ? 0 : (uint64_t)value;
        merged->written_us[type] = written_us;
    }
}

static void take_james_row(struct merged *merged, const struct ph_rows *rows)
{
    for (unsigned type = 0; type < PH_QUOTA_TYPE_COUNT; type++) {
        int64_t value = 0;
        if (ph_row_i64(rows, COLUMN_MAX + type, &value)) {
            merge(merged, type, rows, COLUMN_MAX + type, COLUMN_WRITTEN + type);
            merged->is_in_james = true;
        }
    }
}

/* Reports whether the row of QUOTA_LIMIT_GET_DATED is for COMPONENT and TYPE. */
static bool is_limit_of(const struct ph_rows *rows, const char *component, enum ph_quota_type type)
{
    struct ph_bytes words[2] = {0};
    return ph_row_bytes(rows, 3, &words[0]) && ph_bytes_eq(words[0], ph_bytes_str(component)) &&
           ph_row_bytes(rows, 0, &words[1]) && ph_bytes_eq(words[1], ph_bytes_str(ph_quota_type_word(type)));
}

static int take_rows(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct merged *all = ctx;
    struct merged *merged = all + index / reads_per_name(all->db);
    int result;
    while ((result = ph_rows_next(rows, err)) == 1) {
        if (index % reads_per_name(all->db) == 1) {
            take_james_row(merged, rows);
            continue;
        }
        for (unsigned type = 0; type < PH_QUOTA_TYPE_COUNT; type++) {
            if (ph_db_has_james_tables(all->db, PH_JAMES_READS_LIMITS_3_9) &&
                is_limit_of(rows, "MAILBOX", type)) {
                merge(merged, type, rows, 1, 2);
            }
        }
    }
    return result;
}

/* Sets READS_PER_NAME_MAX reads, of which the caller uses reads_per_name. */
static void build_reads(struct ph_arena *arena, enum ph_quota_scope scope, struct ph_bytes name,
                        struct ph_db_read *out_reads)
{
    struct ph_value *params = ph_arena_alloc(arena, 3 * sizeof *params);
    /* Cassandra refuses an empty key. No domain is named "@". */
    params[0] = ph_text(key_of(arena, scope, name.len == 0 ? PH_BYTES("@") : name));
    params[1] = ph_text_str(ph_quota_scope_word(scope));
    params[2] = ph_text(ph_quota_identifier(arena, scope, name));
    out_reads[0] = (struct ph_db_read){PH_STMT_QUOTA_LIMIT_GET_DATED, 2, params + 1};
    out_reads[1] = (struct ph_db_read){statements[scope].get, 1, params};
}

static int read_name(struct ph_db *db, enum ph_quota_scope scope, struct ph_bytes name,
                     struct merged *out_merged, struct ph_error *err)
{
    PH_LOCAL(ph_arena_fini) struct ph_arena arena = {.chunk_bytes = 512};
    struct ph_db_read reads[READS_PER_NAME_MAX];
    *out_merged = (struct merged){db};
    build_reads(&arena, scope, name, reads);
    return ph_db_query_each(db, reads, reads_per_name(db), NULL, take_rows, out_merged, err);
}

int ph_james_limits_get(struct ph_db *db, struct ph_id user, struct ph_bytes domain,
                        struct ph_quota_limits out_limits[PH_QUOTA_SCOPE_COUNT], struct ph_error *err)
{
    PH_LOCAL(ph_arena_fini) struct ph_arena arena = {.chunk_bytes = 1024};
    struct ph_db_read reads[PH_QUOTA_SCOPE_COUNT * READS_PER_NAME_MAX];
    struct merged merged[PH_QUOTA_SCOPE_COUNT];
    for (unsigned scope = 0; scope < PH_QUOTA_SCOPE_COUNT; scope++) {
        merged[scope] = (struct merged){db};
        build_reads(&arena, scope, scope == PH_QUOTA_DOMAIN ? domain : user.text,
                    &reads[scope * reads_per_name(db)]);
    }
    const int result =
        ph_db_query_each(db, reads, PH_QUOTA_SCOPE_COUNT * reads_per_name(db), NULL, take_rows, merged, err);
    for (unsigned scope = 0; scope < PH_QUOTA_SCOPE_COUNT; scope++) {
        out_limits[scope] = merged[scope].limits;
    }
    return result;
}

int ph_store_james_sieve_limit(struct ph_db *db, struct ph_id user, uint64_t *bytes, struct ph_error *err)
{
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    struct merged merged = {db};
    PH_TRY(ph_db_query(db, &rows, err, PH_STMT_QUOTA_LIMIT_GET_DATED,
                       ph_text_str(ph_quota_scope_word(ph_id_is_set(user) ? PH_QUOTA_USER : PH_QUOTA_GLOBAL)),
                       ph_text(ph_id_is_set(user) ? user.text : PH_BYTES("GLOBAL"))));
    int result;
    while ((result = ph_rows_next(rows, err)) == 1) {
        if (is_limit_of(rows, "SIEVE", PH_QUOTA_OCTETS)) {
            merge(&merged, PH_QUOTA_OCTETS, rows, 1, 2);
        }
    }
    *bytes = merged.limits.is_set[PH_QUOTA_OCTETS] ? merged.limits.max[PH_QUOTA_OCTETS] : *bytes;
    return result;
}

/* ---- Listing ---- */

struct listing {
    struct ph_db *db;
    int (*each)(const struct ph_quota_limit_row *row, void *ctx);
    void *ctx;
    struct ph_error *err;
    bool has_rows; /* quotaLimit is not empty */
    enum ph_quota_scope last_scope;
    struct ph_buf last_name;
};

static int list_merged(const struct listing *listing, enum ph_quota_scope scope, struct ph_bytes name,
                       const struct merged *merged)
{
    for (unsigned type = 0; type < PH_QUOTA_TYPE_COUNT; type++) {
        const struct ph_quota_limit_row row = {scope, name, type, merged->limits.max[type]};
        PH_TRY(merged->limits.is_set[type] ? listing->each(&row, listing->ctx) : PH_OK);
    }
    return PH_OK;
}

/* Reports the limits of a name at its first row in quotaLimit, unless they are reported with the table of James 3.8. */
static int list_row(const struct ph_quota_limit_row *row, void *ctx)
{
    struct listing *listing = ctx;
    struct merged merged;
    if (listing->has_rows && row->scope == listing->last_scope &&
        ph_bytes_eq(row->name, ph_buf_view(&listing->last_name))) {
        return PH_OK;
    }
    listing->has_rows = true;
    listing->last_scope = row->scope;
    ph_buf_clear(&listing->last_name);
    ph_buf_bytes(&listing->last_name, row->name);
    PH_TRY(read_name(listing->db, row->scope, row->name, &merged, listing->err));
    return merged.is_in_james ? PH_OK : list_merged(listing, row->scope, row->name, &merged);
}

static int list_james_row(const struct listing *listing, enum ph_quota_scope scope,
                          const struct ph_rows *rows)
{
    const struct ph_bytes prefix = PH_BYTES(PH_QUOTA_ROOT_PREFIX);
    struct ph_bytes name = {0};
    struct merged merged = {listing->db};
    (void)ph_row_bytes(rows, COLUMN_KEY, &name);
    take_james_row(&merged, rows);
    if (!merged.is_in_james || (scope == PH_QUOTA_USER && !ph_bytes_starts(name, prefix))) {
        return PH_OK;
    }
    name = ph_bytes_from(name, scope == PH_QUOTA_USER ? prefix.len : scope == PH_QUOTA_GLOBAL ? name.len : 0);
    PH_TRY(listing->has_rows ? read_name(listing->db, scope, name, &merged, listing->err) : PH_OK);
    return list_merged(listing, scope, name, &merged);
}

static int list_scope(const struct listing *listing, enum ph_quota_scope scope)
{
    struct ph_rows *rows;
    int result = ph_db_query_values(listing->db, statements[scope].list, NULL, 0, &rows, listing->err);
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, listing->err)) == 1) {
        result = list_james_row(listing, scope, rows);
        if (result != PH_OK) {
            break;
        }
    }
    ph_rows_end(&rows);
    return result;
}

int ph_james_limits_list(struct ph_db *db, int (*each)(const struct ph_quota_limit_row *row, void *ctx),
                         void *ctx, struct ph_error *err)
{
    struct listing listing = {.db = db, .each = each, .ctx = ctx, .err = err, .last_name = PH_BUF(SIZE_MAX)};
    int result = ph_store_quota_limit_rows(db, list_row, &listing, err);
    ph_buf_fini(&listing.last_name);
    for (unsigned scope = 0; result == PH_OK && reads_per_name(db) > 1 && scope < PH_QUOTA_SCOPE_COUNT;
         scope++) {
        result = list_scope(&listing, scope);
    }
    return result;
}

/* ---- Writing ---- */

void ph_store_limit_set(const struct ph_db *db, struct ph_plan *plan, enum ph_quota_scope scope,
                        struct ph_bytes name, enum ph_quota_type type, const uint64_t *max)
{
    const struct ph_value value =
        max == NULL ? ph_null() : ph_i64(*max == PH_QUOTA_UNLIMITED ? -1 : (int64_t)*max);
    if (ph_db_has_james_tables(db, PH_JAMES_LIMITS_3_8)) {
        ph_plan_add(plan, PH_STAGE_TRUTH, statements[scope].set, ph_text(key_of(plan->arena, scope, name)),
                    ph_bool(type == PH_QUOTA_MESSAGES), value);
    }
    if (ph_db_has_james_tables(db, PH_JAMES_READS_LIMITS_3_9)) {
        const struct ph_value params[] = {ph_text_str(ph_quota_scope_word(scope)),
                                          ph_text(ph_quota_identifier(plan->arena, scope, name)),
                                          ph_text_str(ph_quota_type_word(type)), value};
        (void)ph_plan_add_values(plan, PH_STAGE_TRUTH,
                                 max == NULL ? PH_STMT_QUOTA_JAMES_3_9_DELETE : PH_STMT_QUOTA_JAMES_3_9_PUT,
                                 0, params, max == NULL ? 3 : 4);
    }
    if (ph_store_james_limits_apply(db)) {
        return;
    }
    if (max == NULL) {
        ph_store_quota_limit_remove(plan, scope, name, type);
    } else {
        const struct ph_quota_limit_row row = {scope, name, type, *max};
        ph_store_quota_limit_put(plan, &row);
    }
}

int ph_store_james_limit_is_older(struct ph_db *db, const struct ph_quota_limit_row *row, bool *out_is_older,
                                  struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    struct ph_db_read reads[READS_PER_NAME_MAX];
    struct merged james;
    int64_t written_us = 0;
    PH_TRY(read_name(db, row->scope, row->name, &james, err));
    build_reads(&arena, row->scope, row->name, reads);
    PH_TRY(ph_db_query_values(db, reads[0].stmt, reads[0].params, reads[0].param_count, &rows, err));
    int result;
    while ((result = ph_rows_next(rows, err)) == 1) {
        if (is_limit_of(rows, "mailbox", row->type)) {
            (void)ph_row_i64(rows, 2, &written_us);
        }
    }
    *out_is_older = !james.limits.is_set[row->type] || james.written_us[row->type] < written_us;
    return result;
}
