/* SPDX-License-Identifier: Apache-2.0 */
#include "app/storage/cassandra_reader.h"

#include <stdio.h>
#include <stdlib.h>

#include "app/storage/cassandra.h"
#include "base/mem.h"
#include "db/cassandra/schema.h"

enum { PAGE_ROWS = 500, REQUEST_MS = 60000, TEXT_MAX = 1024 };

struct ph_app_reader {
    struct ph_cql_session *session;
    const char *keyspace;
    json_t *tables; /* {table: {column: true}} */
};

/* Passes the rows of PAGE to EACH, and counts *LEFT down. It is 0 when no more rows are wanted. */
static int take_page(const struct ph_cql_result *page, const char *table, size_t *left,
                     ph_app_reader_each *each, void *ctx, struct ph_error *err)
{
    for (size_t i = 0; *left > 0 && i < ph_cql_result_row_count(page); i++) {
        const uint8_t *ptr = NULL;
        size_t len = 0;
        json_t *row = ph_cql_result_cell(page, i, 0, &ptr, &len)
                          ? json_loadb((const char *)ptr, len, JSON_ALLOW_NUL, NULL)
                          : NULL;
        if (row == NULL) {
            return ph_fail(err, PH_ECORRUPT, "%.60s: Cassandra returned a row that is not valid JSON", table);
        }
        *left = each(row, ctx) ? *left - 1 : 0;
        json_decref(row);
    }
    return PH_OK;
}

static int read_pages(struct ph_app_reader *reader, const struct ph_cql_statement *statement,
                      const struct ph_app_select *select, ph_app_reader_each *each, void *ctx,
                      struct ph_error *err)
{
    struct ph_cql_value values[sizeof select->values / sizeof select->values[0]];
    size_t count = 0;
    for (; count < sizeof values / sizeof values[0] && select->values[count] != NULL; count++) {
        const char *text = select->values[count];
        values[count] = (struct ph_cql_value){(const uint8_t *)text, (int32_t)strlen(text)};
    }
    size_t left = select->rows_max == 0 ? SIZE_MAX : select->rows_max;
    struct ph_cql_result *page = NULL;
    const uint8_t *paging = NULL;
    size_t paging_len = 0;
    int result;
    do {
        struct ph_cql_result *next = NULL;
        result =
            ph_cassandra_await(reader->session, statement, values, count, page, select->table, &next, err);
        if (page != NULL) {
            ph_cql_result_free(page);
        }
        page = next;
        if (result == PH_OK) {
            result = take_page(page, select->table, &left, each, ctx, err);
        }
    } while (result == PH_OK && left > 0 && ph_cql_result_paging(page, &paging, &paging_len));
    if (page != NULL) {
        ph_cql_result_free(page);
    }
    return result;
}

static int select_from(struct ph_app_reader *reader, const char *keyspace, const struct ph_app_select *select,
                       ph_app_reader_each *each, void *ctx, struct ph_error *err)
{
    char text[TEXT_MAX];
    int len =
        snprintf(text, sizeof text, "SELECT JSON %s FROM %s.%s%s%s", select->columns, keyspace, select->table,
                 select->where == NULL ? "" : " WHERE ", select->where == NULL ? "" : select->where);
    if (len < 0 || (size_t)len >= sizeof text) {
        return ph_fail(err, PH_EBUG, "%.60s: the statement is too long", select->table);
    }
    const bool is_small = select->rows_max > 0 && select->rows_max < PAGE_ROWS;
    const struct ph_cql_settings settings = {
        .consistency = select->wants_quorum ? PH_CQL_LOCAL_QUORUM : PH_CQL_LOCAL_ONE,
        .is_idempotent = true,
        .page_rows = is_small ? (unsigned)select->rows_max : PAGE_ROWS,
    };
    struct ph_cql_statement *statement = NULL;
    char error[PH_CQL_ERROR_MAX];
    enum ph_cql_status status = ph_cql_prepare(reader->session, text, &settings, &statement, error);
    if (status != PH_CQL_OK) {
        return ph_cassandra_fail(err, status, false, select->table, error);
    }
    int result = read_pages(reader, statement, select, each, ctx, err);
    ph_cql_statement_free(statement);
    return result;
}

int ph_app_reader_select(struct ph_app_reader *reader, const struct ph_app_select *select,
                         ph_app_reader_each *each, void *ctx, struct ph_error *err)
{
    return select_from(reader, reader->keyspace, select, each, ctx, err);
}

int ph_app_reader_settings(struct ph_app_reader *reader, ph_app_reader_each *each, void *ctx,
                           struct ph_error *err)
{
    const struct ph_app_select settings = {.table = "settings", .columns = "name, value"};
    return select_from(reader, "system_views", &settings, each, ctx, err);
}

json_t *ph_app_reader_foreign_tables(const struct ph_app_reader *reader)
{
    json_t *names = json_array();
    for (void *at = json_object_iter(reader->tables); at != NULL;
         at = json_object_iter_next(reader->tables, at)) {
        if (!ph_cassandra_schema_has_table(json_object_iter_key(at))) {
            json_array_append_new(names, json_string(json_object_iter_key(at)));
        }
    }
    return names;
}

static bool take_comment(json_t *row, void *ctx)
{
    *(bool *)ctx = json_string_length(json_object_get(row, "comment")) > 0;
    return false;
}

int ph_app_reader_has_comment(struct ph_app_reader *reader, const char *table, bool *out_has,
                              struct ph_error *err)
{
    const struct ph_app_select comment = {
        .table = "tables",
        .columns = "comment",
        .where = "keyspace_name = ? AND table_name = ?",
        .values = {reader->keyspace, table},
    };
    *out_has = false;
    return select_from(reader, "system_schema", &comment, take_comment, out_has, err);
}

static bool take_column(json_t *row, void *ctx)
{
    json_t *tables = ctx;
    const char *table = json_string_value(json_object_get(row, "table_name"));
    const char *column = json_string_value(json_object_get(row, "column_name"));
    if (table != NULL && column != NULL) {
        if (json_object_get(tables, table) == NULL) {
            json_object_set_new(tables, table, json_object());
        }
        json_object_set_new(json_object_get(tables, table), column, json_true());
    }
    return true;
}

int ph_app_reader_open(const struct ph_config *config, struct ph_app_reader **out_reader,
                       struct ph_error *err)
{
    struct ph_app_reader *reader = ph_zalloc(sizeof *reader);
    reader->keyspace = config->root->cassandra.keyspace;
    reader->tables = json_object();
    const struct ph_app_select columns = {
        .table = "columns",
        .columns = "table_name, column_name",
        .where = "keyspace_name = ?",
        .values = {reader->keyspace},
    };
    int result = ph_app_cassandra_connect(config, REQUEST_MS, &reader->session, err);
    if (result == PH_OK) {
        result = select_from(reader, "system_schema", &columns, take_column, reader->tables, err);
    }
    if (result != PH_OK) {
        ph_app_reader_close(&reader);
    }
    *out_reader = reader;
    return result;
}

void ph_app_reader_close(struct ph_app_reader **reader)
{
    if (*reader == NULL) {
        return;
    }
    if ((*reader)->session != NULL) {
        ph_cql_close((*reader)->session);
    }
    json_decref((*reader)->tables);
    free(*reader);
    *reader = NULL;
}

bool ph_app_reader_has(const struct ph_app_reader *reader, const char *table, const char *column)
{
    const json_t *columns = json_object_get(reader->tables, table);
    return columns != NULL && (column == NULL || json_object_get(columns, column) != NULL);
}
