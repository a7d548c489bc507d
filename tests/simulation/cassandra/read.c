/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs SELECT, and the conditions of writes, on a set of replicas. All of them are read at one instant. Where they differ, the
 * rows that were read are merged and written back, as by a blocking read repair.
 */
#include <stdlib.h>

#include "simulation/cassandra/statement.h"

enum { COLUMNS_MAX = 64 };

/* ---- One partition, from several replicas ---- */

struct view {
    struct cql_partition *partition; /* NULL: no replica has it */
    bool is_merged;
};

static struct view open_view(struct cql_table *table, const struct cql_key *key,
                             const struct cql_target *target, unsigned nodes)
{
    struct cql_partition *copies[CQL_NODES_MAX] = {0};
    size_t count = 0;
    for (unsigned left = table->is_system ? 1 : nodes; left != 0; left &= left - 1) {
        copies[count++] = cql_partitions_find(&table->replicas[__builtin_ctz(left)], key);
    }
    struct view view = {copies[0], false};
    for (size_t i = 1; i < count; i++) {
        for (size_t k = 0; !view.is_merged && k < target->slice_count; k++) {
            view.is_merged = !cql_partitions_agree(copies[0], copies[i], &target->slices[k]);
        }
    }
    view.partition = view.is_merged ? NULL : view.partition;
    for (size_t i = 0; view.is_merged && i < count; i++) {
        if (copies[i] == NULL) {
            continue;
        }
        view.partition = view.partition != NULL ? view.partition : cql_partition_new(table, &copies[i]->key);
        for (size_t k = 0; k < target->slice_count; k++) {
            cql_partition_merge(view.partition, copies[i], &target->slices[k]);
        }
    }
    return view;
}

static bool is_queried(const struct cql_statement *statement, unsigned column)
{
    bool is_named = column == CQL_ROW_MARKER || statement->kind != CQL_SELECT;
    for (size_t i = 0; i < statement->selectors.count; i++) {
        is_named |= statement->selectors.items[i].column == column ||
                    statement->selectors.items[i].function == CQL_ROW;
    }
    for (size_t i = 0; i < statement->where.count; i++) {
        is_named |= statement->where.items[i].columns[0] == column;
    }
    return is_named;
}

static void keep_queried(const struct cql_statement *statement, struct cql_row *row)
{
    size_t kept = 0;
    for (size_t i = 0; i < row->cells.count; i++) {
        if (is_queried(statement, row->cells.items[i].column)) {
            row->cells.items[kept++] = row->cells.items[i];
        }
    }
    row->cells.count = kept;
}

/* A range tombstone that was cut to the slice has values of the request, which is freed. */
static void keep_bound(struct cql_bound *bound)
{
    for (unsigned i = 0; i < bound->count; i++) {
        const struct ph_bytes bytes = cql_bytes(bound->prefix[i]);
        bound->prefix[i].ptr = (const uint8_t *)ph_bytes_dup(bytes);
    }
}

/* Read repair writes only the rows that were read, and of those only the columns that the statement names. */
static void close_view(struct view *view, const struct cql_statement *statement, unsigned nodes)
{
    if (view->is_merged) {
        cql_partition_keep_read(view->partition);
        keep_queried(statement, &view->partition->statics);
        for (size_t i = 0; i < view->partition->rows.count; i++) {
            keep_queried(statement, view->partition->rows.items[i]);
        }
        for (size_t i = 0; i < view->partition->ranges.count; i++) {
            keep_bound(&view->partition->ranges.items[i].slice.start);
            keep_bound(&view->partition->ranges.items[i].slice.end);
        }
        for (unsigned left = nodes; left != 0; left &= left - 1) {
            cql_apply((unsigned)__builtin_ctz(left), view->partition);
        }
        cql_partition_free(view->partition);
    }
}

/* ---- The visible values of a row ---- */

struct reader {
    const struct cql_call *call;
    const struct cql_table *table;
    int64_t now_s;
    size_t tombstones;
    const struct cql_partition *partition;
    cql_value values[COLUMNS_MAX];
    const struct cql_cell *cells[COLUMNS_MAX]; /* the last live one of each column */
};

/* Sets the value of the column whose cells are from CELL to END, and returns whether it has one. */
static bool read_column(struct reader *r, const struct cql_cell *cell, const struct cql_cell *end,
                        int64_t shadow)
{
    const unsigned column = cell->column;
    const struct cql_type *type = column == CQL_ROW_MARKER ? NULL : r->table->columns.items[column].type;
    const bool is_collection = type != NULL && type->is_multi_cell;
    const struct cql_cell *live = NULL;
    struct ph_buf elements = PH_BUF(SIZE_MAX);
    uint64_t sum = 0;
    for (; cell < end; cell++) {
        if (cell->timestamp <= shadow) {
            continue;
        }
        if (!cql_cell_is_live(cell, r->now_s)) {
            const bool is_counted = type != NULL && !(is_collection && cell->path.len < 0);
            r->tombstones += is_counted && cell->ends_s + r->table->grace_s >= r->now_s;
            shadow = cell->path.len < 0 ? cell->timestamp : shadow;
            continue;
        }
        if (is_collection && live == NULL) {
            cql_put_int(&elements, 0);
        }
        live = cell;
        sum += is_collection ? 1 : cell->path.len < 0 ? 0 : (uint64_t)cql_to_number(cell->value);
        if (is_collection) {
            cql_put_value(&elements, cell->path);
        }
        if (is_collection && type->value != NULL) {
            cql_put_value(&elements, cell->value);
        }
    }
    if (live != NULL && type != NULL) {
        r->cells[column] = live;
        r->values[column] = live->path.len < 0
                                ? live->value
                                : cql_number(r->call->arena, (int64_t)sum, is_collection ? 4 : 8);
        if (is_collection) {
            memcpy(elements.ptr, r->values[column].ptr, 4);
            r->values[column] = cql_finish(r->call->arena, &elements);
        }
    }
    return live != NULL;
}

static void clear_columns(struct reader *r, bool is_static)
{
    for (size_t i = 0; i < r->table->columns.count; i++) {
        const struct cql_column *column = &r->table->columns.items[i];
        if (is_static || (column->kind != CQL_STATIC && column->kind != CQL_PARTITION_KEY)) {
            r->values[i] =
                column->kind == CQL_PARTITION_KEY ? r->partition->key.parts[column->position] : CQL_NULL;
            r->cells[i] = NULL;
        }
    }
}

/* Returns whether ROW is live. Read a partition's static row first. */
static bool read_row(struct reader *r, struct cql_row *row)
{
    const bool is_static = row == &r->partition->statics;
    const int64_t shadow = cql_row_shadow(r->partition, row);
    const size_t tombstones = r->tombstones;
    bool is_live = false;
    row->was_read = true;
    clear_columns(r, is_static);
    for (unsigned i = 0; !is_static && i < r->table->clustering_count; i++) {
        r->values[r->table->clustering[i]] = row->key[i];
    }
    for (size_t i = 0, end = 0; i < row->cells.count; i = end) {
        const unsigned column = row->cells.items[i].column;
        while (end < row->cells.count && row->cells.items[end].column == column) {
            end++;
        }
        if (column == CQL_ROW_MARKER || r->table->columns.items[column].kind != CQL_DROPPED) {
            is_live |= read_column(r, &row->cells.items[i], &row->cells.items[end], shadow);
        }
    }
    r->tombstones += !is_live && r->tombstones == tombstones && row->deletion.timestamp != CQL_NO_TIMESTAMP &&
                     row->deletion.timestamp == shadow && row->deletion.at_s + r->table->grace_s >= r->now_s;
    return is_live;
}

static struct reader reader_for(const struct cql_call *call)
{
    if (call->statement->table->columns.count > COLUMNS_MAX) {
        cql_invalid("the simulation reads at most %d columns", COLUMNS_MAX);
    }
    return (struct reader){call, call->statement->table, call->now_us / 1000000};
}

/* ---- Relations ---- */

static bool holds(const struct reader *r, const struct cql_relation *relation)
{
    int order = 0;
    for (unsigned i = 0; order == 0 && i < relation->count; i++) {
        const struct cql_type *type = r->table->columns.items[relation->columns[i]].type;
        const cql_value value = r->values[relation->columns[i]];
        if (relation->comparison == CQL_IN) {
            size_t count;
            const cql_value *choices = cql_in_values(r->call, relation->terms[0], &count);
            while (count > 0 && cql_compare(type, value, choices[count - 1]) != 0) {
                count--;
            }
            return count > 0;
        }
        const cql_value wanted = cql_evaluate(r->call, relation->terms[i]);
        const bool is_ordering = relation->comparison != CQL_EQ && relation->comparison != CQL_NE;
        if (wanted.len == PH_CQL_UNSET || (wanted.len < 0 && is_ordering)) {
            cql_invalid("invalid comparison with null or unset");
        }
        if (value.len < 0 && is_ordering) {
            return false;
        }
        order = cql_compare(type, value, wanted);
    }
    return cql_satisfies(relation->comparison, order);
}

static void add_to_verdict(const struct reader *r, struct ph_cql_result *verdict)
{
    const struct cql_statement *statement = r->call->statement;
    const char **names = ph_arena_alloc(&verdict->arena, (statement->selectors.count + 1) * sizeof *names);
    names[0] = verdict->names[0];
    verdict->names = names;
    for (size_t i = 0; i < statement->selectors.count; i++) {
        const cql_value value = r->values[statement->selectors.items[i].column];
        names[verdict->column_count++] = statement->selectors.items[i].name;
        ph_array_push(&verdict->cells,
                      value.len < 0 ? CQL_NULL : cql_copy(&verdict->arena, cql_bytes(value)));
    }
}

bool cql_condition_holds(const struct cql_call *call, unsigned nodes, struct ph_cql_result *verdict)
{
    const struct cql_statement *statement = call->statement;
    const struct cql_target target = cql_find_target(call);
    if (statement->condition != CQL_ALWAYS && target.slice_count != 1) {
        cql_invalid("IN is not supported with conditional updates");
    }
    if (statement->condition == CQL_ALWAYS) {
        return true;
    }
    struct view view = open_view(statement->table, &target.keys[0], &target, nodes);
    struct cql_partition empty = {statement->table, target.keys[0],
                                  .statics.deletion.timestamp = CQL_NO_TIMESTAMP};
    struct cql_partition *partition = view.partition != NULL ? view.partition : &empty;
    struct reader r = reader_for(call);
    r.partition = partition;
    bool exists = read_row(&r, &partition->statics);
    if (target.names_rows) {
        const size_t at = cql_rows_seek(partition, &target.slices[0].start);
        exists =
            at < cql_rows_seek(partition, &target.slices[0].end) && read_row(&r, partition->rows.items[at]);
    }
    bool is_met = statement->condition == CQL_IF_COLUMNS || exists == (statement->condition == CQL_IF_EXISTS);
    for (size_t i = 0; is_met && i < statement->conditions.count; i++) {
        is_met = holds(&r, &statement->conditions.items[i]);
    }
    if (!is_met && verdict != NULL && exists) {
        add_to_verdict(&r, verdict);
    }
    close_view(&view, statement, nodes);
    return is_met;
}

/* ---- SELECT ---- */

struct scan {
    struct reader reader;
    const struct cql_statement *select;
    const struct cql_read *read;
    struct cql_target target;
    struct ph_cql_result *result;
    int64_t rows_left; /* of the LIMIT */
    size_t rows;
    bool is_done;
    int64_t lowest_token, highest_token;
    bool resumes;
    struct cql_key resume_key;
    struct cql_slice resume_row; /* the last row of the previous page */
    cql_value totals[COLUMNS_MAX];
};

static cql_value json_of(struct ph_arena *arena, const struct cql_type *type, cql_value value)
{
    struct ph_buf json = PH_BUF(SIZE_MAX);
    cql_to_json(type, value, &json);
    return cql_finish(arena, &json);
}

static cql_value select_value(const struct reader *r, const struct cql_selector *selector)
{
    struct ph_arena *arena = r->call->arena;
    const struct cql_cell *cell = r->cells[selector->column];
    cql_value value = r->values[selector->column];
    struct ph_bytes fields = cql_bytes(value);
    switch (selector->function) {
    case CQL_VALUE: break;
    case CQL_FIELD:
        for (unsigned i = 0; i <= selector->field; i++) {
            value = fields.len > 0 ? cql_take_value(&fields) : CQL_NULL;
        }
        break;
    case CQL_WRITETIME: return cell == NULL ? CQL_NULL : cql_number(arena, cell->timestamp, 8);
    case CQL_TTL:
        return cell == NULL || cell->ends_s == 0 ? CQL_NULL : cql_number(arena, cell->ends_s - r->now_s, 4);
    case CQL_TOKEN: return r->partition == NULL ? CQL_NULL : cql_number(arena, r->partition->key.token, 8);
    case CQL_JSON: return json_of(arena, r->table->columns.items[selector->column].type, value);
    case CQL_NOW: return cql_number(arena, r->call->now_us / 1000, 8);
    case CQL_ROW: return (cql_value){0};
    }
    return value;
}

static cql_value aggregate(struct scan *s, const struct cql_selector *selector, cql_value total,
                           cql_value value)
{
    const uint64_t addend = selector->aggregate == CQL_COUNT ? 1 : (uint64_t)cql_to_number(value);
    switch (selector->aggregate) {
    case CQL_EACH_ROW: return s->rows == 0 ? value : total;
    case CQL_COUNT:
    case CQL_SUM:
        return value.len < 0
                   ? total
                   : cql_number(s->reader.call->arena, (int64_t)((uint64_t)cql_to_number(total) + addend),
                                (size_t)total.len);
    case CQL_MIN:
        return value.len >= 0 && (total.len < 0 || cql_compare(selector->type, value, total) < 0) ? value
                                                                                                  : total;
    case CQL_MAX: return cql_compare(selector->type, value, total) > 0 ? value : total;
    }
    return total;
}

static void put_row(struct scan *s, const cql_value *values)
{
    struct ph_cql_result *result = s->result;
    struct ph_buf json = PH_BUF(SIZE_MAX);
    for (size_t i = 0; i < s->select->selectors.count; i++) {
        if (s->select->is_json) {
            ph_buf_printf(&json, "%s\"%s\": ", i == 0 ? "{" : ", ", s->select->selectors.items[i].name);
            cql_to_json(s->select->selectors.items[i].type, values[i], &json);
        } else {
            ph_array_push(&result->cells,
                          values[i].len < 0 ? CQL_NULL : cql_copy(&result->arena, cql_bytes(values[i])));
        }
    }
    if (s->select->is_json) {
        ph_buf_str(&json, "}");
        ph_array_push(&result->cells, cql_finish(&result->arena, &json));
    }
}

/* A paging state has the rest of the LIMIT, the partition key, and the key of the row unless the partition is finished. */
static void end_page(struct scan *s, const struct cql_row *row)
{
    const struct cql_table *table = s->select->table;
    struct ph_buf state = PH_BUF(SIZE_MAX);
    cql_put_int(&state, (int32_t)s->rows_left);
    for (unsigned i = 0; i < table->partition_key_count; i++) {
        cql_put_value(&state, s->reader.partition->key.parts[i]);
    }
    for (unsigned i = 0; row != NULL && i < table->clustering_count; i++) {
        cql_put_value(&state, row->key[i]);
    }
    s->result->paging = cql_finish(&s->result->arena, &state);
}

static void resume(struct scan *s, struct ph_bytes state)
{
    const struct cql_table *table = s->select->table;
    cql_value parts[CQL_KEY_MAX] = {{0}};
    s->resumes = true;
    s->rows_left = cql_take_int(&state);
    for (unsigned i = 0; i < table->partition_key_count; i++) {
        parts[i] = cql_take_value(&state);
    }
    s->resume_key = cql_key_of(table, parts, s->reader.call->arena);
    s->resume_row = (struct cql_slice){.end.is_after = true};
    for (unsigned i = 0; state.len > 0 && i < table->clustering_count; i++) {
        parts[i] = cql_take_value(&state);
        s->resume_row = cql_slice_of_row(table, parts);
    }
}

/* ROW is NULL if the partition has only this one to give. */
static void emit(struct scan *s, const struct cql_row *row)
{
    cql_value values[COLUMNS_MAX];
    for (size_t i = 0; i < s->select->selectors.count; i++) {
        const struct cql_selector *selector = &s->select->selectors.items[i];
        values[i] = select_value(&s->reader, selector);
        s->totals[i] = s->select->has_aggregate ? aggregate(s, selector, s->totals[i], values[i]) : CQL_NULL;
    }
    const bool is_page_full = ++s->rows % s->read->page_rows == 0;
    if (s->select->has_aggregate) {
        s->reader.tombstones = is_page_full ? 0 : s->reader.tombstones; /* it reads page by page */
        return;
    }
    put_row(s, values);
    s->is_done = --s->rows_left == 0 || is_page_full;
    const bool ends_last_partition =
        !s->target.is_scan && (row == NULL || s->select->table->clustering_count == 0) &&
        cql_key_compare(&s->reader.partition->key, &s->target.keys[s->target.key_count - 1]) == 0;
    if (is_page_full && s->rows_left > 0 && !ends_last_partition) {
        end_page(s, row);
    }
}

/* Checks the relations that the target does not cover. Without a row, only those on the partition can hold. */
static bool passes_filter(const struct scan *s, bool has_row)
{
    for (size_t i = 0; i < s->select->where.count; i++) {
        const struct cql_relation *relation = &s->select->where.items[i];
        const struct cql_column *column = &s->select->table->columns.items[relation->columns[0]];
        if (!has_row && column->kind != CQL_PARTITION_KEY && column->kind != CQL_STATIC) {
            return false;
        }
        const bool is_covered = relation->is_token ||
                                (column->kind == CQL_PARTITION_KEY && !s->target.is_scan) ||
                                (column->kind == CQL_CLUSTERING && relation->comparison == CQL_IN &&
                                 column->position < s->target.slices[0].start.count);
        if (!is_covered && !holds(&s->reader, relation)) {
            return false;
        }
    }
    return true;
}

/* Returns whether it found a row. */
static bool scan_slice(struct scan *s, struct cql_partition *partition, const struct cql_slice *slice,
                       bool resumes)
{
    const bool is_reversed = s->select->is_reversed;
    size_t low = cql_rows_seek(partition, &slice->start);
    size_t high = cql_rows_seek(partition, &slice->end);
    bool has_found = false;
    struct cql_slice covered = *slice; /* the part that this page reads */
    if (s->is_done) {
        return false;
    }
    if (resumes) {
        const size_t at = cql_rows_seek(partition, is_reversed ? &s->resume_row.start : &s->resume_row.end);
        low = !is_reversed && at > low ? at : low;
        high = is_reversed && at < high ? at : high;
        *(is_reversed ? &covered.end : &covered.start) =
            is_reversed ? s->resume_row.start : s->resume_row.end;
    }
    while (low < high && !s->is_done && !(has_found && s->select->is_distinct) &&
           s->reader.tombstones <= s->read->tombstones_max) {
        struct cql_row *row = partition->rows.items[is_reversed ? --high : low++];
        if (read_row(&s->reader, row) && s->reader.tombstones <= s->read->tombstones_max &&
            passes_filter(s, true)) {
            has_found = true;
            emit(s, s->select->is_distinct ? NULL : row);
        }
        if (s->is_done || (has_found && s->select->is_distinct)) {
            const struct cql_slice last = cql_slice_of_row(partition->table, row->key);
            *(is_reversed ? &covered.start : &covered.end) = is_reversed ? last.start : last.end;
        }
    }
    s->reader.tombstones += cql_range_markers_in(partition, &covered, s->reader.now_s);
    return has_found;
}

static void scan_partition(struct scan *s, const struct cql_key *key)
{
    const bool resumes = s->resumes && cql_key_compare(key, &s->resume_key) == 0;
    struct view view = open_view(s->select->table, key, &s->target, s->read->nodes);
    if (view.partition == NULL) {
        return;
    }
    s->reader.partition = view.partition;
    const bool has_statics = read_row(&s->reader, &view.partition->statics);
    bool has_found = resumes;
    for (size_t i = 0; i < s->target.slice_count; i++) {
        const size_t at = s->select->is_reversed ? s->target.slice_count - 1 - i : i;
        has_found |= scan_slice(s, view.partition, &s->target.slices[at], resumes);
    }
    clear_columns(&s->reader, false);
    if (!has_found && has_statics && passes_filter(s, false)) {
        emit(s, NULL);
    }
    s->reader.partition = NULL;
    if (s->reader.tombstones > s->read->tombstones_max) {
        cql_refuse(PH_CQL_TOMBSTONES, "READ_TOO_MANY_TOMBSTONES");
    }
    close_view(&view, s->select, s->read->nodes);
}

static void find_token_range(struct scan *s)
{
    const struct cql_call *call = s->reader.call;
    s->lowest_token = INT64_MIN;
    s->highest_token = INT64_MAX;
    for (size_t i = 0; i < s->select->where.count; i++) {
        const struct cql_relation *relation = &s->select->where.items[i];
        cql_value parts[CQL_KEY_MAX] = {{0}};
        if (!relation->is_token) {
            continue;
        }
        for (unsigned k = 0; k < (relation->is_token_of_key ? relation->count : 1); k++) {
            parts[k] = cql_evaluate(call, relation->terms[k]);
            if (parts[k].len < 0) {
                cql_invalid("invalid null value for the token");
            }
        }
        const int64_t token = relation->is_token_of_key
                                  ? cql_key_of(s->select->table, parts, call->arena).token
                                  : cql_to_number(parts[0]);
        if ((relation->comparison & CQL_LT) == 0) {
            s->is_done |= relation->comparison == CQL_GT && token == INT64_MAX;
            s->lowest_token = relation->comparison == CQL_GT && token < INT64_MAX ? token + 1 : token;
        }
        /* As an upper bound, the lowest token means the end of the ring. */
        if ((relation->comparison & CQL_GT) == 0 && token != INT64_MIN) {
            s->highest_token = relation->comparison == CQL_LT ? token - 1 : token;
        }
    }
}

static void scan_ring(struct scan *s)
{
    struct cql_table *table = s->select->table;
    find_token_range(s);
    struct cql_key key = s->resumes ? s->resume_key : (struct cql_key){.token = s->lowest_token};
    for (bool is_first = true; !s->is_done; is_first = false) {
        const struct cql_key *next = NULL;
        for (unsigned left = table->is_system ? 1 : s->read->nodes; left != 0; left &= left - 1) {
            const cql_partitions *replica = &table->replicas[__builtin_ctz(left)];
            size_t at = cql_partitions_seek(replica, &key);
            at += !is_first && at < replica->count && cql_key_compare(&replica->items[at]->key, &key) == 0;
            if (at < replica->count &&
                (next == NULL || cql_key_compare(&replica->items[at]->key, next) < 0)) {
                next = &replica->items[at]->key;
            }
        }
        if (next == NULL || next->token > s->highest_token) {
            return;
        }
        key = *next;
        scan_partition(s, &key);
    }
}

static void begin_result(struct scan *s)
{
    const struct cql_statement *select = s->select;
    const cql_value limit =
        select->limit == NULL ? (cql_value){NULL, PH_CQL_UNSET} : cql_evaluate(s->reader.call, select->limit);
    s->rows_left = limit.len == PH_CQL_UNSET ? INT32_MAX : cql_to_number(limit);
    if (s->rows_left <= 0 || select->selectors.count > COLUMNS_MAX) {
        cql_invalid("LIMIT must be strictly positive");
    }
    for (size_t i = 0; i < select->where.count; i++) {
        const struct cql_relation *relation = &select->where.items[i];
        if (select->table->columns.items[relation->columns[0]].kind > CQL_CLUSTERING &&
            cql_evaluate(s->reader.call, relation->terms[0]).len < 0) {
            cql_invalid("invalid null or unset value in a condition");
        }
    }
    s->result->column_count = select->is_json ? 1 : select->selectors.count;
    s->result->names = ph_arena_alloc(&s->result->arena, select->selectors.count * sizeof(const char *));
    for (size_t i = 0; i < select->selectors.count; i++) {
        const struct cql_selector *selector = &select->selectors.items[i];
        const bool is_sum = selector->aggregate == CQL_COUNT || selector->aggregate == CQL_SUM;
        s->result->names[i] = select->is_json ? "[json]" : selector->name;
        s->totals[i] =
            is_sum ? cql_number(s->reader.call->arena, 0, selector->type->code == PH_CQL_TYPE_INT ? 4 : 8)
            : selector->function == CQL_NOW ? select_value(&s->reader, selector)
                                            : CQL_NULL;
    }
}

void cql_select(const struct cql_call *call, const struct cql_read *read, struct ph_cql_result *result)
{
    struct scan s = {reader_for(call), call->statement, read, cql_find_target(call), result};
    begin_result(&s);
    if (read->paging.len > 0) {
        resume(&s, read->paging);
    }
    if (s.target.is_scan) {
        scan_ring(&s);
    }
    bool is_skipping = s.resumes;
    for (size_t i = 0; i < s.target.key_count && !s.is_done; i++) {
        is_skipping = is_skipping && cql_key_compare(&s.target.keys[i], &s.resume_key) != 0;
        if (!is_skipping) {
            s.reader.tombstones = 0; /* each partition is a read of its own */
            scan_partition(&s, &s.target.keys[i]);
        }
    }
    if (s.select->has_aggregate) {
        put_row(&s, s.totals);
    }
}
