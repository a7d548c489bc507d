/* SPDX-License-Identifier: Apache-2.0 */
#include "store/account/mapping.h"

#include "base/id.h"
#include "base/local.h"
#include "db/statement_ids.h"
#include "store/account/account_index.h"

struct ph_db_read ph_store_mapping_read(struct ph_bytes user, struct ph_bytes domain,
                                        struct ph_value params[2])
{
    params[0] = ph_text(user);
    params[1] = ph_text(domain);
    return (struct ph_db_read){PH_STMT_MAPPING_GET, 2, params};
}

int ph_store_mapping_take(struct ph_rows *rows, int (*each)(struct ph_bytes mapping, void *ctx), void *ctx,
                          struct ph_error *err)
{
    int result;
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_bytes mapping;
        result = ph_row_bytes(rows, 0, &mapping) ? each(mapping, ctx)
                                                 : ph_fail(err, PH_ECORRUPT, "rrt: a row has no mapping");
        if (result != 0) {
            break;
        }
    }
    return result;
}

int ph_store_mapping_get(struct ph_db *db, struct ph_bytes user, struct ph_bytes domain,
                         int (*each)(struct ph_bytes mapping, void *ctx), void *ctx, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_MAPPING_GET, ph_text(user), ph_text(domain));
    if (result == PH_OK) {
        result = ph_store_mapping_take(rows, each, ctx, err);
        ph_rows_end(&rows);
    }
    return result;
}

int ph_store_mapping_page(struct ph_db *db, const struct ph_mapping_row *after, struct ph_arena *arena,
                          struct ph_mapping_rows *out_rows, struct ph_error *err)
{
    struct ph_rows *rows;
    out_rows->count = 0;
    int result = ph_db_query(db, &rows, err, PH_STMT_MAPPING_PAGE, ph_text(after->user),
                             ph_text(after->domain), ph_text(after->mapping), ph_i64(PH_STORE_PAGE_ROWS));
    if (result != PH_OK) {
        return result;
    }
    while (out_rows->count < PH_STORE_PAGE_ROWS && (result = ph_rows_next(rows, err)) == 1) {
        struct ph_mapping_row row;
        if (!ph_row_bytes(rows, 0, &row.user) || !ph_row_bytes(rows, 1, &row.domain) ||
            !ph_row_bytes(rows, 2, &row.mapping)) {
            result = ph_fail(err, PH_ECORRUPT, "rrt: a row has no key");
            break;
        }
        out_rows->list[out_rows->count++] =
            (struct ph_mapping_row){ph_arena_bytes(arena, row.user), ph_arena_bytes(arena, row.domain),
                                    ph_arena_bytes(arena, row.mapping)};
        result = PH_OK;
    }
    ph_rows_end(&rows);
    return result;
}

int ph_store_mapping_scan(struct ph_db *db, struct ph_mapping_row after, ph_mapping_row_each *each, void *ctx,
                          struct ph_error *err)
{
    struct ph_mapping_rows page;
    struct ph_arena arenas[2]; /* of this page, and of the previous one, which holds AFTER */
    unsigned turn = 0;
    int result;
    ph_arena_init(&arenas[0], 0);
    ph_arena_init(&arenas[1], 0);
    do {
        ph_arena_reset(&arenas[turn]);
        result = ph_store_mapping_page(db, &after, &arenas[turn], &page, err);
        for (size_t i = 0; result == PH_OK && i < page.count; i++) {
            after = page.list[i];
            result = each(&after, &arenas[turn], ctx);
        }
        turn = 1 - turn;
    } while (result == PH_OK && page.count == PH_STORE_PAGE_ROWS);
    ph_arena_fini(&arenas[0]);
    ph_arena_fini(&arenas[1]);
    return result;
}

/* ---- Searching ---- */

/* The domain is empty if ADDRESS has none. */
static struct ph_mapping_row row_of(struct ph_bytes address, struct ph_bytes mapping)
{
    const uint8_t *at = address.len == 0 ? NULL : memrchr(address.ptr, '@', address.len);
    const size_t len = at == NULL ? address.len : (size_t)(at - address.ptr);
    return (struct ph_mapping_row){ph_bytes_first(address, len), ph_bytes_from(address, len + 1), mapping};
}

struct texts {
    struct ph_arena arena;
    PH_ARRAY(struct ph_bytes) list;
};

static int keep_text(struct ph_bytes mapping, void *ctx)
{
    struct texts *texts = ctx;
    ph_array_push(&texts->list, ph_arena_bytes(&texts->arena, mapping));
    return PH_OK;
}

int ph_store_mapping_each(struct ph_db *db, struct ph_bytes source, ph_mapping_row_each *each, void *ctx,
                          struct ph_error *err)
{
    struct ph_mapping_row row = row_of(source, PH_BYTES(""));
    row.user = row.user.len == 0 ? PH_BYTES("*") : row.user;
    struct texts texts = {0};
    ph_arena_init(&texts.arena, 0);
    int result = ph_store_mapping_get(db, row.user, row.domain, keep_text, &texts, err);
    for (size_t i = 0; result == PH_OK && i < texts.list.count; i++) {
        row.mapping = texts.list.items[i];
        result = each(&row, &texts.arena, ctx);
    }
    ph_array_fini(&texts.list);
    ph_arena_fini(&texts.arena);
    return result;
}

static struct ph_db_read check_entry(const struct ph_index_entry *entry, struct ph_value *params)
{
    const struct ph_mapping_row row = row_of(entry->source, entry->item);
    params[0] = ph_text(row.user);
    params[1] = ph_text(row.domain);
    params[2] = ph_text(row.mapping);
    return (struct ph_db_read){PH_STMT_MAPPING_CHECK, 3, params};
}

static int read_entries(struct ph_db *db, const struct ph_mapping_search *search, struct ph_arena *arena,
                        struct ph_index_entries *entries, struct ph_error *err)
{
    const struct ph_mapping_row target = row_of(ph_id_first_address(search->to), PH_BYTES(""));
    const char ends[] = {'@', search->subaddress_separator, '\0'};
    int result = PH_OK;
    if (search->from_domain.len > 0) {
        result = ph_store_index_read(db, &(struct ph_index_range){PH_INDEX_SOURCES, search->from_domain},
                                     arena, entries, err);
    } else if (target.user.len == 0) {
        result = ph_store_index_read(db, &(struct ph_index_range){PH_INDEX_TARGETS, target.domain}, arena,
                                     entries, err);
    }
    for (const char *end = ends; result == PH_OK && target.user.len > 0 && *end != '\0'; end++) {
        const char *prefix = ph_arena_printf(arena, "%s%c", ph_arena_strdup(arena, target.user), *end);
        const struct ph_index_range range = {PH_INDEX_TARGETS, target.domain, ph_bytes_str(prefix)};
        result = ph_store_index_read(db, &range, arena, entries, err);
    }
    size_t count = 0;
    for (size_t i = 0; i < entries->list.count; i++) {
        if (search->from_prefix.len == 0 ||
            ph_bytes_starts(entries->list.items[i].source, search->from_prefix)) {
            entries->list.items[count++] = entries->list.items[i];
        }
    }
    entries->list.count = count;
    return result == PH_OK ? ph_store_index_verify(db, check_entry, entries, err) : result;
}

/* SQLite has an index of the column `mapping`. Appends the rows in which that starts with PREFIX. */
static int read_range(struct ph_db *db, const char *prefix, struct ph_arena *arena,
                      struct ph_index_entries *entries, struct ph_error *err)
{
    const char *end = ph_arena_printf(arena, "%s\xf4\x8f\xbf\xbf", prefix); /* U+10FFFF */
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    int result = ph_db_query(db, &rows, err, PH_STMT_MAPPING_TARGETS, ph_text_str(prefix), ph_text_str(end));
    while (result >= 0 && (result = ph_rows_next(rows, err)) == 1) {
        struct ph_mapping_row row;
        if (!ph_row_bytes(rows, 0, &row.user) || !ph_row_bytes(rows, 1, &row.domain) ||
            !ph_row_bytes(rows, 2, &row.mapping)) {
            return ph_fail(err, PH_ECORRUPT, "rrt: a row has no key");
        }
        const char *source = ph_arena_printf(arena, "%s@%s", ph_arena_strdup(arena, row.user),
                                             ph_arena_strdup(arena, row.domain));
        const struct ph_index_entry entry = {.source = ph_bytes_str(source),
                                             .item = ph_arena_bytes(arena, row.mapping)};
        ph_array_push(&entries->list, entry);
    }
    return result;
}

static int read_ranges(struct ph_db *db, const struct ph_mapping_search *search, struct ph_arena *arena,
                       struct ph_index_entries *entries, struct ph_error *err)
{
    static const char *const types[] = {"alias", "group", "forward"};
    const char *target = ph_arena_strdup(arena, search->to);
    const char *local = ph_arena_strdup(arena, row_of(search->to, PH_BYTES("")).user);
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        PH_TRY(read_range(db, ph_arena_printf(arena, "%s:%s", types[i], target), arena, entries, err));
        if (search->subaddress_separator != '\0') {
            const char *prefix =
                ph_arena_printf(arena, "%s:%s%c", types[i], local, search->subaddress_separator);
            PH_TRY(read_range(db, prefix, arena, entries, err));
        }
    }
    return PH_OK;
}

struct prefix_scan {
    struct ph_bytes prefix;
    ph_mapping_row_each *each;
    void *ctx;
    bool has_ended;
};

static int take_with_prefix(const struct ph_mapping_row *row, struct ph_arena *arena, void *ctx)
{
    struct prefix_scan *scan = ctx;
    scan->has_ended = !ph_bytes_starts(row->user, scan->prefix);
    return scan->has_ended ? PH_ENOTFOUND : scan->each(row, arena, scan->ctx);
}

int ph_store_mapping_search(struct ph_db *db, const struct ph_mapping_search *search,
                            ph_mapping_row_each *each, void *ctx, struct ph_error *err)
{
    if (search->from_prefix.len > 0 && ph_db_traits(db)->is_local) { /* its rows are sorted */
        struct prefix_scan scan = {search->from_prefix, each, ctx};
        const int scanned = ph_store_mapping_scan(db, (struct ph_mapping_row){.user = scan.prefix},
                                                  take_with_prefix, &scan, err);
        return scan.has_ended ? PH_OK : scanned;
    }
    const bool has_ranges = ph_db_traits(db)->is_local && row_of(search->to, PH_BYTES("")).user.len > 0;
    bool has_index = false;
    int result = ph_store_index_is_complete(db, &has_index, err);
    if (!has_index && !has_ranges) {
        return result == PH_OK ? ph_store_mapping_scan(db, (struct ph_mapping_row){0}, each, ctx, err)
                               : result;
    }
    struct ph_index_entries entries = {0};
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    result = (has_ranges ? read_ranges : read_entries)(db, search, &arena, &entries, err);
    for (size_t i = 0; result == PH_OK && i < entries.list.count; i++) {
        const struct ph_mapping_row row = row_of(entries.list.items[i].source, entries.list.items[i].item);
        result = each(&row, &arena, ctx);
    }
    ph_array_fini(&entries.list);
    ph_arena_fini(&arena);
    return result;
}

/* ---- Changing ---- */

void ph_store_mapping_add(struct ph_plan *plan, const struct ph_mapping_row *row)
{
    ph_plan_require(plan, PH_ECONFLICT, PH_STAGE_TRUTH, PH_STMT_MAPPING_INSERT, ph_text(row->user),
                    ph_text(row->domain), ph_text(row->mapping));
}

void ph_store_mapping_remove(struct ph_plan *plan, const struct ph_mapping_row *row)
{
    ph_plan_require(plan, PH_ENOTFOUND, PH_STAGE_REMOVE_TRUTH, PH_STMT_MAPPING_DELETE, ph_text(row->user),
                    ph_text(row->domain), ph_text(row->mapping));
}

void ph_store_mapping_remove_source(struct ph_plan *plan, struct ph_bytes user, struct ph_bytes domain)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_MAPPING_DELETE_SOURCE, ph_text(user), ph_text(domain));
}
