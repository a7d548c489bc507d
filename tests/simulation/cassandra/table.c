/* SPDX-License-Identifier: Apache-2.0 */
#include "simulation/cassandra/table.h"

#include <stdlib.h>

#include "base/mem.h"

static const struct cql_deletion no_deletion = {CQL_NO_TIMESTAMP, 0};
static const struct cql_slice all_rows = {.end.is_after = true};

/* ---- Keys ---- */

struct cql_key cql_key_of(const struct cql_table *table, const cql_value *parts, struct ph_arena *arena)
{
    struct cql_key key = {.serialized = parts[0]};
    memcpy(key.parts, parts, table->partition_key_count * sizeof parts[0]);
    if (table->partition_key_count > 1) {
        struct ph_buf composite = PH_BUF(SIZE_MAX);
        for (unsigned i = 0; i < table->partition_key_count; i++) {
            ph_buf_byte(&composite, (uint8_t)(parts[i].len >> 8));
            ph_buf_byte(&composite, (uint8_t)parts[i].len);
            ph_buf_bytes(&composite, cql_bytes(parts[i]));
            ph_buf_byte(&composite, 0);
        }
        key.serialized = cql_finish(arena, &composite);
    }
    key.token = cql_token(cql_bytes(key.serialized));
    return key;
}

int cql_key_compare(const struct cql_key *a, const struct cql_key *b)
{
    if (a->token != b->token) {
        return a->token < b->token ? -1 : 1;
    }
    return ph_bytes_compare(cql_bytes(a->serialized), cql_bytes(b->serialized));
}

size_t cql_partitions_seek(const cql_partitions *partitions, const struct cql_key *key)
{
    size_t low = 0;
    for (size_t high = partitions->count; low < high;) {
        const size_t middle = (low + high) / 2;
        if (cql_key_compare(&partitions->items[middle]->key, key) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct cql_partition *cql_partitions_find(const cql_partitions *partitions, const struct cql_key *key)
{
    const size_t at = cql_partitions_seek(partitions, key);
    return at < partitions->count && cql_key_compare(&partitions->items[at]->key, key) == 0
               ? partitions->items[at]
               : NULL;
}

static int compare_prefixes(const struct cql_table *table, const cql_value *a, const cql_value *b,
                            unsigned count)
{
    int order = 0;
    for (unsigned i = 0; order == 0 && i < count; i++) {
        order = cql_compare(table->columns.items[table->clustering[i]].type, a[i], b[i]);
    }
    return order;
}

static bool is_row_after(const struct cql_table *table, const struct cql_row *row,
                         const struct cql_bound *bound)
{
    const int order = compare_prefixes(table, row->key, bound->prefix, bound->count);
    return order != 0 ? order > 0 : !bound->is_after;
}

static int compare_bounds(const struct cql_table *table, const struct cql_bound *a, const struct cql_bound *b)
{
    const int order =
        compare_prefixes(table, a->prefix, b->prefix, a->count < b->count ? a->count : b->count);
    if (order != 0 || a->count == b->count) {
        return order != 0 ? order : a->is_after - b->is_after;
    }
    return (a->count < b->count ? a->is_after : !b->is_after) ? 1 : -1;
}

size_t cql_rows_seek(const struct cql_partition *partition, const struct cql_bound *bound)
{
    size_t low = 0;
    for (size_t high = partition->rows.count; low < high;) {
        const size_t middle = (low + high) / 2;
        if (is_row_after(partition->table, partition->rows.items[middle], bound)) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    return low;
}

struct cql_slice cql_slice_of_row(const struct cql_table *table, const cql_value *key)
{
    struct cql_slice slice = {.start.count = table->clustering_count};
    memcpy(slice.start.prefix, key, table->clustering_count * sizeof key[0]);
    slice.end = slice.start;
    slice.end.is_after = true;
    return slice;
}

/* ---- Building ---- */

struct cql_partition *cql_partition_new(struct cql_table *table, const struct cql_key *key)
{
    struct cql_partition *partition = ph_zalloc(sizeof *partition);
    partition->table = table;
    partition->key = *key;
    partition->deletion = partition->statics.deletion = no_deletion;
    return partition;
}

static void free_row(struct cql_row *row)
{
    ph_array_fini(&row->cells);
    free(row);
}

void cql_partition_free(struct cql_partition *partition)
{
    for (size_t i = 0; i < partition->rows.count; i++) {
        free_row(partition->rows.items[i]);
    }
    ph_array_fini(&partition->rows);
    ph_array_fini(&partition->ranges);
    ph_array_fini(&partition->statics.cells);
    free(partition);
}

struct cql_row *cql_row_get(struct cql_partition *partition, const cql_value *key)
{
    const struct cql_slice slice = cql_slice_of_row(partition->table, key);
    const size_t at = cql_rows_seek(partition, &slice.start);
    if (at == partition->rows.count ||
        is_row_after(partition->table, partition->rows.items[at], &slice.end)) {
        struct cql_row *row = ph_zalloc(sizeof *row);
        memcpy(row->key, slice.start.prefix, sizeof row->key);
        row->deletion = no_deletion;
        ph_array_insert(&partition->rows, at, row);
    }
    return partition->rows.items[at];
}

static int compare_cells(const struct cql_table *table, const struct cql_cell *a, const struct cql_cell *b)
{
    if (a->column != b->column || a->column == CQL_ROW_MARKER) {
        return a->column - b->column;
    }
    const struct cql_type *type = table->columns.items[a->column].type;
    return cql_compare(type->is_multi_cell ? type->element : type, a->path, b->path);
}

/* With equal timestamps a tombstone wins, then a cell that expires, then the later expiry, and then the greater value. */
static bool supersedes(const struct cql_cell *a, const struct cql_cell *b)
{
    if (a->timestamp != b->timestamp) {
        return a->timestamp > b->timestamp;
    }
    if (a->is_tombstone != b->is_tombstone) {
        return a->is_tombstone;
    }
    return a->ends_s != b->ends_s ? a->ends_s > b->ends_s
                                  : ph_bytes_compare(cql_bytes(a->value), cql_bytes(b->value)) > 0;
}

void cql_row_put(const struct cql_table *table, struct cql_row *row, const struct cql_cell *cell)
{
    size_t low = 0;
    for (size_t high = row->cells.count; low < high;) {
        const size_t middle = (low + high) / 2;
        const int order = compare_cells(table, &row->cells.items[middle], cell);
        if (order == 0) {
            row->cells.items[middle] =
                supersedes(cell, &row->cells.items[middle]) ? *cell : row->cells.items[middle];
            return;
        }
        low = order < 0 ? middle + 1 : low;
        high = order < 0 ? high : middle;
    }
    ph_array_insert(&row->cells, low, *cell);
}

/* ---- Merging ---- */

void cql_deletion_merge(struct cql_deletion *into, struct cql_deletion from)
{
    if (from.timestamp > into->timestamp || (from.timestamp == into->timestamp && from.at_s > into->at_s)) {
        *into = from;
    }
}

static void merge_row(const struct cql_table *table, struct cql_row *into, const struct cql_row *from)
{
    cql_deletion_merge(&into->deletion, from->deletion);
    ph_array_reserve(&into->cells, from->cells.count);
    for (size_t i = 0; i < from->cells.count; i++) {
        cql_row_put(table, into, &from->cells.items[i]);
    }
}

/* Returns the position of the first range tombstone that ends after BOUND. */
static size_t seek_range(const struct cql_partition *partition, const struct cql_bound *bound)
{
    size_t low = 0;
    for (size_t high = partition->ranges.count; low < high;) {
        const size_t middle = (low + high) / 2;
        if (compare_bounds(partition->table, &partition->ranges.items[middle].slice.end, bound) > 0) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    return low;
}

static struct cql_bound earlier(const struct cql_table *table, struct cql_bound a, struct cql_bound b)
{
    return compare_bounds(table, &a, &b) < 0 ? a : b;
}

static struct cql_bound later(const struct cql_table *table, struct cql_bound a, struct cql_bound b)
{
    return compare_bounds(table, &a, &b) > 0 ? a : b;
}

/* Sets OUT_RANGE to the part of the range tombstone number AT that is in SLICE. Returns false if there is none. */
static bool range_in(const struct cql_partition *partition, size_t at, const struct cql_slice *slice,
                     struct cql_range_tombstone *out_range)
{
    if (at >= partition->ranges.count) {
        return false;
    }
    *out_range = partition->ranges.items[at];
    out_range->slice.start = later(partition->table, out_range->slice.start, slice->start);
    out_range->slice.end = earlier(partition->table, out_range->slice.end, slice->end);
    return compare_bounds(partition->table, &out_range->slice.start, &out_range->slice.end) < 0;
}

/* Inserts a range tombstone at *AT and advances that, unless the range is empty or continues the one before it. */
static void insert_range(struct cql_partition *partition, size_t *at, struct cql_slice slice,
                         struct cql_deletion deletion)
{
    struct cql_range_tombstone *before = *at > 0 ? &partition->ranges.items[*at - 1] : NULL;
    if (compare_bounds(partition->table, &slice.start, &slice.end) >= 0) {
        return;
    }
    if (before != NULL && before->deletion.timestamp == deletion.timestamp &&
        before->deletion.at_s == deletion.at_s &&
        compare_bounds(partition->table, &before->slice.end, &slice.start) == 0) {
        before->slice.end = slice.end;
    } else {
        ph_array_insert(&partition->ranges, *at, (struct cql_range_tombstone){slice, deletion});
        ++*at;
    }
}

void cql_delete_range(struct cql_partition *partition, struct cql_slice slice, struct cql_deletion deletion)
{
    const struct cql_table *table = partition->table;
    size_t at = seek_range(partition, &slice.start);
    for (struct cql_range_tombstone shared; range_in(partition, at, &slice, &shared);
         slice.start = shared.slice.end) {
        const struct cql_range_tombstone old = partition->ranges.items[at];
        ph_array_remove(&partition->ranges, at, at + 1);
        cql_deletion_merge(&shared.deletion, deletion);
        insert_range(partition, &at, (struct cql_slice){old.slice.start, shared.slice.start}, old.deletion);
        insert_range(partition, &at, (struct cql_slice){slice.start, shared.slice.start}, deletion);
        insert_range(partition, &at, shared.slice, shared.deletion);
        insert_range(partition, &at,
                     (struct cql_slice){later(table, shared.slice.end, slice.end), old.slice.end},
                     old.deletion);
    }
    insert_range(partition, &at, slice, deletion);
}

void cql_partition_merge(struct cql_partition *into, const struct cql_partition *from,
                         const struct cql_slice *slice)
{
    slice = slice != NULL ? slice : &all_rows;
    cql_deletion_merge(&into->deletion, from->deletion);
    merge_row(into->table, &into->statics, &from->statics);
    struct cql_range_tombstone range;
    for (size_t i = seek_range(from, &slice->start); range_in(from, i, slice, &range); i++) {
        cql_delete_range(into, range.slice, range.deletion);
    }
    for (size_t i = cql_rows_seek(from, &slice->start), end = cql_rows_seek(from, &slice->end); i < end;
         i++) {
        merge_row(into->table, cql_row_get(into, from->rows.items[i]->key), from->rows.items[i]);
    }
}

static bool rows_agree(const struct cql_row *a, const struct cql_row *b)
{
    bool agree = a->deletion.timestamp == b->deletion.timestamp && a->cells.count == b->cells.count;
    for (size_t i = 0; agree && i < a->cells.count; i++) {
        const struct cql_cell *x = &a->cells.items[i];
        const struct cql_cell *y = &b->cells.items[i];
        agree = x->column == y->column && x->timestamp == y->timestamp && x->ends_s == y->ends_s &&
                x->value.ptr == y->value.ptr && x->path.ptr == y->path.ptr;
    }
    return agree;
}

static bool ranges_agree(const struct cql_partition *a, const struct cql_partition *b,
                         const struct cql_slice *slice)
{
    struct cql_range_tombstone x;
    struct cql_range_tombstone y;
    size_t b_at = seek_range(b, &slice->start);
    for (size_t a_at = seek_range(a, &slice->start); range_in(a, a_at, slice, &x); a_at++) {
        if (!range_in(b, b_at++, slice, &y) || x.deletion.timestamp != y.deletion.timestamp ||
            compare_bounds(a->table, &x.slice.start, &y.slice.start) != 0 ||
            compare_bounds(a->table, &x.slice.end, &y.slice.end) != 0) {
            return false;
        }
    }
    return !range_in(b, b_at, slice, &y);
}

bool cql_partitions_agree(const struct cql_partition *a, const struct cql_partition *b,
                          const struct cql_slice *slice)
{
    if (a == NULL || b == NULL) {
        return a == b;
    }
    const size_t a_at = cql_rows_seek(a, &slice->start);
    const size_t b_at = cql_rows_seek(b, &slice->start);
    const size_t a_end = cql_rows_seek(a, &slice->end);
    bool agree = a_end - a_at == cql_rows_seek(b, &slice->end) - b_at && ranges_agree(a, b, slice) &&
                 a->deletion.timestamp == b->deletion.timestamp && rows_agree(&a->statics, &b->statics);

    for (size_t i = 0; agree && a_at + i < a_end; i++) {
        const struct cql_row *x = a->rows.items[a_at + i];
        const struct cql_row *y = b->rows.items[b_at + i];
        agree =
            compare_prefixes(a->table, x->key, y->key, a->table->clustering_count) == 0 && rows_agree(x, y);
    }
    return agree;
}

void cql_partition_keep_read(struct cql_partition *partition)
{
    size_t kept = 0;
    for (size_t i = 0; i < partition->rows.count; i++) {
        if (partition->rows.items[i]->was_read) {
            partition->rows.items[kept++] = partition->rows.items[i];
        } else {
            free_row(partition->rows.items[i]);
        }
    }
    partition->rows.count = kept;
}

void cql_apply(unsigned node, const struct cql_partition *update)
{
    cql_partitions *replica = &update->table->replicas[node];
    const size_t at = cql_partitions_seek(replica, &update->key);
    if (at == replica->count || cql_key_compare(&replica->items[at]->key, &update->key) != 0) {
        ph_array_insert(replica, at, cql_partition_new(update->table, &update->key));
    }
    cql_partition_merge(replica->items[at], update, NULL);
}

/* ---- Deletions ---- */

int64_t cql_row_shadow(const struct cql_partition *partition, const struct cql_row *row)
{
    struct cql_deletion newest = partition->deletion;
    cql_deletion_merge(&newest, row->deletion);
    if (row != &partition->statics && partition->ranges.count > 0) {
        const struct cql_slice slice = cql_slice_of_row(partition->table, row->key);
        struct cql_range_tombstone range;
        if (range_in(partition, seek_range(partition, &slice.start), &slice, &range)) {
            cql_deletion_merge(&newest, range.deletion);
        }
    }
    return newest.timestamp;
}

size_t cql_range_markers_in(const struct cql_partition *partition, const struct cql_slice *slice,
                            int64_t now_s)
{
    size_t count = 0;
    struct cql_bound last_end = {0};
    struct cql_range_tombstone range;
    for (size_t i = seek_range(partition, &slice->start); range_in(partition, i, slice, &range); i++) {
        if (range.deletion.timestamp > partition->deletion.timestamp &&
            range.deletion.at_s + partition->table->grace_s >= now_s) {
            count +=
                count > 0 && compare_bounds(partition->table, &last_end, &range.slice.start) == 0 ? 1 : 2;
            last_end = range.slice.end;
        }
    }
    return count;
}

/* Drops the cells that are deleted, and those that ended before PURGE_S. */
static void drop_cells(struct cql_row *row, int64_t row_shadow, int64_t purge_s)
{
    int64_t shadow = row_shadow;
    size_t kept = 0;
    for (size_t i = 0, column = SIZE_MAX; i < row->cells.count; i++) {
        const struct cql_cell cell = row->cells.items[i];
        shadow = cell.column == column ? shadow : row_shadow;
        column = cell.column;
        if (cell.timestamp > shadow && (cell.ends_s == 0 || cell.ends_s >= purge_s)) {
            row->cells.items[kept++] = cell;
        }
        shadow = cell.is_tombstone && cell.path.len < 0 && cell.timestamp > shadow ? cell.timestamp : shadow;
    }
    row->cells.count = kept;
}

static void compact_row(const struct cql_partition *partition, struct cql_row *row, int64_t purge_s)
{
    const int64_t row_shadow = cql_row_shadow(partition, row);
    drop_cells(row, row_shadow, purge_s);
    if (row->deletion.at_s < purge_s || row->deletion.timestamp < row_shadow) {
        row->deletion = no_deletion;
    }
    row->was_read = row->cells.count > 0 || row->deletion.timestamp != CQL_NO_TIMESTAMP;
}

void cql_compact(struct cql_table *table, unsigned node, int64_t now_s)
{
    const int64_t purge_s = now_s - table->grace_s;
    for (size_t i = 0; i < table->replicas[node].count; i++) {
        struct cql_partition *partition = table->replicas[node].items[i];
        compact_row(partition, &partition->statics, purge_s);
        for (size_t k = 0; k < partition->rows.count; k++) {
            compact_row(partition, partition->rows.items[k], purge_s);
        }
        cql_partition_keep_read(partition);
        for (size_t k = partition->ranges.count; k > 0; k--) {
            if (partition->ranges.items[k - 1].deletion.at_s < purge_s) {
                ph_array_remove(&partition->ranges, k - 1, k);
            }
        }
        partition->deletion = partition->deletion.at_s < purge_s ? no_deletion : partition->deletion;
    }
}

static void stamp_deletion(struct cql_deletion *deletion, int64_t timestamp)
{
    deletion->timestamp = deletion->timestamp == CQL_NO_TIMESTAMP ? CQL_NO_TIMESTAMP : timestamp - 1;
}

static void stamp_row(const struct cql_table *table, struct cql_row *row, int64_t timestamp)
{
    drop_cells(row, row->deletion.timestamp, 0);
    stamp_deletion(&row->deletion, timestamp);
    for (size_t i = 0; i < row->cells.count; i++) {
        struct cql_cell *cell = &row->cells.items[i];
        const bool deletes_collection = cell->column != CQL_ROW_MARKER &&
                                        table->columns.items[cell->column].type->is_multi_cell &&
                                        cell->path.len < 0;
        cell->timestamp = deletes_collection ? timestamp - 1 : timestamp;
    }
}

void cql_partition_stamp(struct cql_partition *partition, int64_t timestamp)
{
    stamp_deletion(&partition->deletion, timestamp);
    stamp_row(partition->table, &partition->statics, timestamp);
    for (size_t i = 0; i < partition->ranges.count; i++) {
        stamp_deletion(&partition->ranges.items[i].deletion, timestamp);
    }
    for (size_t i = 0; i < partition->rows.count; i++) {
        stamp_row(partition->table, partition->rows.items[i], timestamp);
    }
}

void cql_empty_replica(struct cql_table *table, unsigned node)
{
    while (table->replicas[node].count > 0) {
        cql_partition_free(table->replicas[node].items[--table->replicas[node].count]);
    }
    table->accepted[node].count = 0;
}

void cql_truncate(struct cql_table *table)
{
    for (unsigned node = 0; node < CQL_NODES_MAX; node++) {
        cql_empty_replica(table, node);
    }
}
