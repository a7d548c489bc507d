/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a table as a list of records, and makes the target's table equal to the source's. */
#include "base/local.h"
#include "db/trusted_date.h"
#include "migrate/store/selection.h"

/* Cassandra sends the writes of one partition as a batch, whose size is limited. */
enum { PLAN_ROWS_MAX = 128, PLAN_BYTES_MAX = 16 * 1024 };

static struct ph_value cell_of(const struct ph_rows *rows, unsigned column, char type)
{
    struct ph_bytes bytes = {0};
    struct ph_uuid id = {0};
    int64_t number = 0;
    if ((type == 't' || type == 'b') && ph_row_bytes(rows, column, &bytes)) {
        return type == 't' ? ph_text(bytes) : ph_blob(bytes);
    }
    if ((type == 'i' || type == 'm') && ph_row_i64(rows, column, &number)) {
        return type == 'i' ? ph_i64(number) : ph_time_ms(number);
    }
    if (type == 'u' && ph_row_uuid(rows, column, &id)) {
        return ph_uuid_value(&id);
    }
    return (struct ph_value){.type = PH_VALUE_NULL, .bytes = {NULL, 0}};
}

int ph_table_scan(const struct ph_table *table, const struct ph_table_reading *reading, ph_table_keep *keep,
                  const void *ctx)
{
    const struct ph_value key = reading->mailbox == NULL ? ph_null() : ph_uuid_value(reading->mailbox);
    const size_t count = strlen(table->types);
    struct ph_rows *rows = NULL;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    const struct ph_db_read read =
        reading->key != NULL
            ? (struct ph_db_read){table->scan_key, table->key == PH_KEY_ANNOTATIONS ? 3 : 1, reading->key->at}
            : (struct ph_db_read){table->scan, reading->mailbox == NULL ? 0 : 1, &key};
    int result =
        ph_db_query_values(reading->store->db, read.stmt, read.params, read.param_count, &rows, reading->err);
    while (result >= 0 && (result = ph_rows_next(rows, reading->err)) == 1) {
        struct ph_value row[PH_FLAT_ROW_FIELDS_MAX] = {0};
        for (unsigned i = 0; i < count; i++) {
            row[i] = cell_of(rows, i, table->types[i]);
        }
        if (keep == NULL || keep(ctx, row, &arena)) {
            ph_flat_row_put_values(reading->out, row, count);
        }
        ph_arena_reset(&arena);
    }
    ph_rows_end(&rows);
    ph_arena_fini(&arena);
    return result;
}

int ph_table_read(const struct ph_table *table, const struct ph_table_reading *reading)
{
    if (reading->key != NULL && table->read_key != NULL) {
        PH_TRY(table->read_key(reading));
    } else {
        PH_TRY(table->read != NULL ? table->read(table, reading) : ph_table_scan(table, reading, NULL, NULL));
    }
    return reading->out->has_overflowed
               ? ph_fail(reading->err, PH_ELIMIT, "table %s does not fit in memory", table->name)
               : PH_OK;
}

/* ---- Writing ---- */

struct syncing {
    struct ph_migration *m;
    const struct ph_table *table;
    const struct ph_uuid *mailbox;
    const struct ph_flat_row *key;
    struct ph_plan plan;
    size_t plan_bytes;
    uint64_t differences;
};

static void add_statement(struct ph_plan *plan, ph_stmt_id stmt, const char *fields,
                          const struct ph_flat_row *row)
{
    struct ph_value params[PH_FLAT_ROW_FIELDS_MAX];
    unsigned count = 0;
    for (; fields[count] != '\0'; count++) {
        params[count] = row->at[fields[count] - '0'];
    }
    ph_plan_add_values(plan, PH_STAGE_TRUTH, stmt, 0, params, count);
}

static int make_room(struct syncing *s, const struct ph_flat_row *row)
{
    size_t bytes = 0;
    for (size_t i = 0; i < PH_FLAT_ROW_FIELDS_MAX; i++) {
        bytes +=
            row->at[i].type == PH_VALUE_TEXT || row->at[i].type == PH_VALUE_BLOB ? row->at[i].bytes.len : 0;
    }
    const bool is_full = s->plan.count >= PLAN_ROWS_MAX || s->plan_bytes + bytes > PLAN_BYTES_MAX;
    s->plan_bytes = (is_full ? 0 : s->plan_bytes) + bytes;
    s->m->counts->rows++;
    return is_full ? ph_migration_flush(s->m, &s->plan) : PH_OK;
}

static int remove_row(void *ctx, const struct ph_flat_row *source, const struct ph_flat_row *target)
{
    struct syncing *s = ctx;
    if (source != NULL || s->table->only_adds) {
        return PH_OK;
    }
    const int result = make_room(s, target);
    if (s->table->remove != NULL) {
        s->table->remove(s->mailbox, target->at, &s->plan);
    } else {
        add_statement(&s->plan, s->table->remove_stmt, s->table->remove_fields, target);
    }
    return result;
}

static int put_row(void *ctx, const struct ph_flat_row *source, const struct ph_flat_row *target)
{
    struct syncing *s = ctx;
    if (source == NULL) {
        return PH_OK;
    }
    /* Fields that the source does not know keep their values. */
    struct ph_flat_row row = *source;
    for (size_t i = source->count; target != NULL && i < PH_FLAT_ROW_FIELDS_MAX; i++) {
        row.at[i] = target->at[i];
    }
    PH_TRY(make_room(s, &row));
    if (s->table->put != NULL) {
        return s->table->put(s->m, s->mailbox, row.at, &s->plan);
    }
    add_statement(&s->plan, s->table->put_stmt, s->table->put_fields, &row);
    return PH_OK;
}

static int count_difference(void *ctx, const struct ph_flat_row *source, const struct ph_flat_row *target)
{
    (void)target;
    struct syncing *s = ctx;
    s->differences += source != NULL || !s->table->only_adds ? 1 : 0;
    return PH_OK;
}

/* Counts the differences, and with WRITES also corrects them. */
static int compare(struct syncing *s, const struct ph_flat_rows *source, int64_t since_ms, bool writes)
{
    PH_LOCAL(ph_buf_wipe) struct ph_buf list = PH_BUF(SIZE_MAX);
    PH_LOCAL(ph_flat_rows_fini) struct ph_flat_rows target = {0};
    const struct ph_table_reading reading = {s->m->target, since_ms, s->mailbox, &list, s->m->err, s->key};
    s->differences = 0;
    PH_TRY(ph_table_read(s->table, &reading));
    PH_TRY(ph_flat_rows_index(&target, ph_buf_view(&list), source->types, source->key_count, s->m->err));
    PH_TRY(ph_flat_rows_compare(source, &target, false, count_difference, s));
    ph_flat_rows_pair *const steps[] = {remove_row, put_row};
    for (size_t i = 0; writes && i < 2; i++) {
        PH_TRY(ph_flat_rows_compare(source, &target, false, steps[i], s));
        PH_TRY(ph_migration_flush(s->m, &s->plan));
    }
    return PH_OK;
}

static int sync_rows(struct syncing s, int64_t since_ms, struct ph_bytes source)
{
    struct ph_migration *m = s.m;
    const struct ph_table *table = s.table;
    struct ph_flat_rows records;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    ph_plan_init(&s.plan, &arena);
    int result = ph_flat_rows_index(&records, source, table->types, table->key_count, m->err);
    result = result == PH_OK ? compare(&s, &records, since_ms, true) : result;
    s.differences = m->commit == NULL ? s.differences : 0;
    if (result == PH_OK && s.differences > 0) {
        result = compare(&s, &records, since_ms, false);
    }
    if (result == PH_OK && s.differences > 0) {
        ph_migration_report(m, NULL, s.mailbox,
                            ph_arena_printf(&arena, "%llu rows of table %s differ after they were copied",
                                            (unsigned long long)s.differences, table->name));
    }
    ph_flat_rows_fini(&records);
    ph_arena_fini(&arena);
    return result;
}

int ph_table_sync(struct ph_migration *m, const struct ph_table *table, const struct ph_uuid *mailbox,
                  int64_t since_ms, struct ph_bytes source)
{
    return sync_rows((struct syncing){.m = m, .table = table, .mailbox = mailbox}, since_ms, source);
}

int ph_table_sync_key(struct ph_migration *m, const struct ph_table *table, const struct ph_flat_row *key,
                      struct ph_bytes source)
{
    return sync_rows((struct syncing){.m = m, .table = table, .key = key}, 0, source);
}

int ph_audit_log_copy(struct ph_migration *m, const struct ph_table *table, int64_t changed_ms)
{
    const int64_t day_ms = 86400000;
    const int64_t kept_ms = ph_trusted_ms(m->target->db, m->target->clock) - m->options->audit_days * day_ms;
    const int64_t since_ms = changed_ms > kept_ms ? changed_ms : kept_ms;
    if (m->options->audit_days == 0) {
        return PH_OK;
    }
    PH_LOCAL(ph_buf_wipe) struct ph_buf list = PH_BUF(SIZE_MAX);
    PH_TRY(ph_selection_read_table(m, table, since_ms, &list));
    return ph_table_sync(m, table, NULL, since_ms, ph_buf_view(&list));
}
