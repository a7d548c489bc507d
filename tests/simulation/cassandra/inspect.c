/* SPDX-License-Identifier: Apache-2.0 */
/* Finds and deletes rows without a statement. It looks at the first node, so the replicas must agree. */
#include "simulation/cassandra/cluster-private.h"
#include "simulation/cassandra/schema.h"

struct live_row {
    const struct cql_partition *partition;
    const struct cql_row *row;
    int64_t written;
};

typedef PH_ARRAY(struct live_row) live_rows;

static void add_if_live(live_rows *rows, const struct cql_partition *partition, const struct cql_row *row)
{
    const int64_t shadow = cql_row_shadow(partition, row);
    int64_t written = shadow;
    for (size_t i = 0; i < row->cells.count; i++) {
        const struct cql_cell *cell = &row->cells.items[i];
        if (cql_cell_is_live(cell, (SIM_EPOCH + sim_now()) / SIM_SECOND) && cell->timestamp > written) {
            written = cell->timestamp;
        }
    }
    if (written > shadow) {
        ph_array_push(rows, (struct live_row){partition, row, written});
    }
}

static live_rows find_rows(const char *name)
{
    const struct cql_table *table;
    for (size_t i = 0; (table = cql_table_at(i)) != NULL && strcmp(table->name, name) != 0; i++) {
    }
    if (table == NULL) {
        sim_abort("there is no table %s", name);
    }
    live_rows rows = {0};
    for (size_t i = 0; i < table->replicas[0].count; i++) {
        const struct cql_partition *partition = table->replicas[0].items[i];
        for (size_t k = 0; k < partition->rows.count; k++) {
            add_if_live(&rows, partition, partition->rows.items[k]);
        }
    }
    return rows;
}

static bool names_message(const struct live_row *found)
{
    const struct cql_table *table = found->partition->table;
    bool does = strcmp(table->columns.items[table->clustering[0]].name, "messageid") == 0;
    for (size_t i = 0; i < found->row->cells.count; i++) {
        const struct cql_cell *cell = &found->row->cells.items[i];
        does |= cell->column != CQL_ROW_MARKER && !cell->is_tombstone &&
                strcmp(table->columns.items[cell->column].name, "messageid") == 0;
    }
    return does;
}

bool sim_cassandra_delete_row(const char *table, uint64_t choice)
{
    live_rows rows = find_rows(table);
    size_t kept = 0;
    for (size_t i = 0; i < rows.count; i++) {
        rows.items[kept] = rows.items[i];
        kept += names_message(&rows.items[i]) ? 1 : 0;
    }
    rows.count = kept;
    if (rows.count == 0) {
        ph_array_fini(&rows);
        return false;
    }
    const struct live_row *chosen = &rows.items[choice % rows.count];
    struct cql_partition *update = cql_partition_new(chosen->partition->table, &chosen->partition->key);
    const int64_t now = SIM_EPOCH + sim_now();
    cql_row_get(update, chosen->row->key)->deletion = (struct cql_deletion){now, now / SIM_SECOND};
    for (unsigned node = 0; node < cql_node_count(); node++) {
        cql_apply(node, update);
    }
    cql_partition_free(update);
    ph_array_fini(&rows);
    return true;
}

static void describe(const struct live_row *found, struct ph_buf *out)
{
    const struct cql_table *table = found->partition->table;
    ph_buf_printf(out, "from second %lld with", (long long)((found->written - SIM_EPOCH) / SIM_SECOND));
    for (size_t i = 0; i < found->row->cells.count; i++) {
        const struct cql_cell *cell = &found->row->cells.items[i];
        if (!cell->is_tombstone && cell->column != CQL_ROW_MARKER) {
            ph_buf_printf(out, " %s", table->columns.items[cell->column].name);
        }
    }
}

static bool has_value(const struct live_row *found)
{
    for (size_t i = 0; i < found->row->cells.count; i++) {
        const struct cql_cell *cell = &found->row->cells.items[i];
        if (!cell->is_tombstone && cell->column != CQL_ROW_MARKER) {
            return true;
        }
    }
    return false;
}

bool sim_cassandra_find_row_before(const char *table, int64_t time, bool needs_value, struct ph_buf *out)
{
    live_rows rows = find_rows(table);
    size_t at = 0;
    while (at < rows.count &&
           (rows.items[at].written >= SIM_EPOCH + time || (needs_value && !has_value(&rows.items[at])))) {
        at++;
    }
    const bool is_found = at < rows.count;
    if (is_found) {
        describe(&rows.items[at], out);
    }
    ph_array_fini(&rows);
    return is_found;
}
