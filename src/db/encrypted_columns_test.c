/* SPDX-License-Identifier: Apache-2.0 */
/* Forces a decision about encryption for every text or blob column, and for every statement that names an encrypted one. */
#include "db/encrypted_columns.h"

#include <ctype.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "db/cassandra/cql.h"
#include "db/sqlite/engine.h"
#include "db/statement_ids.h"
#include "db/test_store.h"

#define COUNT(array) (sizeof(array) / sizeof(array)[0])

/* The columns that stay readable, by table. docs/tasks/encryption.md tells operators what they reveal. */
static const char *const readable[][2] = {
    {"*", "id mailboxId messageId threadId user domain"},
    {"aclv2", "key rights"},
    {"acmeState", "kind name"},
    {"accountindex", "kind scope name source item"},
    {"admintoken", "hash name scopes"},
    {"annotation", "key"},
    {"appPassword", "name hash protocols"},
    {"arrivals", "origin digest"},
    {"changelog", "items"},
    {"clusternode", "kind name datacenter address"},
    {"content", "data"}, /* the blob layer encrypts it */
    {"countpages", "data"},
    {"directoryLink", "name"},
    {"expunged", "uids messages"},
    {"imapUidTable", "userFlags headerContent bodyContent"},
    {"imported", "source"},
    {"mailbox", "mailboxbase mailboxbase_namespace mailboxbase_user name"},
    {"mailboxindex", "entries"},
    {"mailboxPathV3", "namespace mailboxName"},
    {"mailboxstatus", "status"},
    {"mappings_sources", "mapping_type mapping_value source"},
    {"messageIdTable", "userFlags headerContent bodyContent changes"},
    {"messageV3", "headerContent bodyContent"},
    {"outboundDkimKey", "selector algorithm state public_key"},
    {"outboundLane", "kind datacenter host assignedTo"},
    {"outboundLog", "ids results"},
    {"outboundMessage", "data"}, /* the queue encrypts it */
    {"outboundQueue", "content"},
    {"outboundSentCount", "account run"},
    {"outboundStsPolicy", "policy"},
    {"outboundSubmissions", "topic event submission"},
    {"pop3floor", "kept listed"},
    {"pop3late", "uidl"},
    {"pop3metadata", "uidl"},
    {"pop3uidl", "uidl"},
    {"quotaLimit", "quotaScope identifier quotaComponent quotaType"},
    {"rrt", "mapping"},
    {"secret", "name"},
    {"settings", "name value"},
    {"subscription", "mailbox"},
    {"taskprogress", "name"},
    {"tasks", "kind operation submittedFrom state node executedOn canceledFrom"},
    {"textindex", "ids"},
    {"deletions", "owner name items"},
    {"user", "name password passwd alg algorithm scram_salt scram_stored_key scram_server_key"},
    {"UserMailboxACL", "userName rights"},
    {"viewsnapshot", "data"},
};

/* These name an encrypted column, but neither bind nor use its value. */
static const ph_stmt_id without_values[] = {
    /* They copy it between tables. */
    PH_STMT_CHECK_MESSAGE_ID_SET,
    PH_STMT_CHECK_TRUTH_FROM_MESSAGE_ID,
    /* They report whether or when it was written. */
    PH_STMT_ANNOTATION_WRITTEN,
    PH_STMT_METADATA_GET_PROJECTION,
    PH_STMT_METADATA_GET_TRUTH,
    PH_STMT_METADATA_WALK_PROJECTION,
    PH_STMT_METADATA_WALK_TRUTH,
    /* It only causes a read repair. */
    PH_STMT_CHANGE_LOG_CATCH_UP,
    /* It compares marks, which stay readable. */
    PH_STMT_ANNOTATION_PURGE,
};

static const struct ph_encrypted_column *columns[PH_STMT_COUNT * PH_ENCRYPTED_PLACES_MAX];
static size_t column_count;

static int collect_columns(void **state)
{
    (void)state;
    for (unsigned stmt = 0; stmt < PH_STMT_COUNT; stmt++) {
        const struct ph_encrypted_statement *statement = ph_encrypted_statement((ph_stmt_id)stmt);
        for (size_t i = 0; statement != NULL && i < PH_ENCRYPTED_PLACES_MAX; i++) {
            bool is_known = statement->places[i].column == NULL;
            for (size_t k = 0; k < column_count; k++) {
                is_known = is_known || columns[k] == statement->places[i].column;
            }
            if (!is_known) {
                columns[column_count++] = statement->places[i].column;
            }
        }
    }
    return 0;
}

/* ---- Words in SQL and CQL ---- */

static bool is_word_byte(uint8_t byte)
{
    return isalnum(byte) || byte == '_';
}

/* Returns what follows the first WORD in TEXT, or a view without a pointer. */
static struct ph_bytes after_word(struct ph_bytes text, struct ph_bytes word)
{
    for (size_t at = 0; at + word.len <= text.len; at++) {
        const size_t end = at + word.len;
        if (ph_bytes_ieq(ph_bytes_of(text.ptr + at, word.len), word) &&
            (at == 0 || !is_word_byte(text.ptr[at - 1])) &&
            (end == text.len || !is_word_byte(text.ptr[end]))) {
            return ph_bytes_of(text.ptr + end, text.len - end);
        }
    }
    return (struct ph_bytes){0};
}

static bool has_word(struct ph_bytes text, struct ph_bytes word)
{
    return after_word(text, word).ptr != NULL;
}

/* Takes the next item of a comma-separated list. *REST is empty after the last one. */
static struct ph_bytes next_item(struct ph_bytes *rest)
{
    const struct ph_bytes list = *rest;
    int depth = 0;
    *rest = (struct ph_bytes){0};
    for (size_t at = 0; at < list.len; at++) {
        const struct ph_bytes tail = ph_bytes_from(list, at);
        depth += (list.ptr[at] == '(') - (list.ptr[at] == ')');
        if (depth == 0 && list.ptr[at] == ',') {
            *rest = ph_bytes_from(tail, 1);
            return ph_bytes_first(list, at);
        }
        if (depth < 0 || (depth == 0 && (ph_bytes_starts(tail, PH_BYTES(" FROM ")) ||
                                         ph_bytes_starts(tail, PH_BYTES(" WHERE "))))) {
            return ph_bytes_first(list, at);
        }
    }
    return list;
}

static struct ph_bytes after_parenthesis(struct ph_bytes text)
{
    return ph_bytes_from(text, ph_bytes_find(text, '(') + 1);
}

/* Returns a bit for the first parameter in ITEM, or 0. ITEM is part of a C string. */
static uint32_t param_in(struct ph_bytes item)
{
    const size_t at = ph_bytes_find(item, '?');
    return at == item.len ? 0 : 1U << strtoul((const char *)item.ptr + at + 1, NULL, 10);
}

static struct ph_bytes name_of(const struct ph_encrypted_column *column)
{
    const char *dot = strchr(column->name, '.');
    return ph_bytes_str(dot == NULL ? column->name : dot + 1);
}

static bool is_named(const struct ph_encrypted_column *column, struct ph_bytes tables, struct ph_bytes names)
{
    const struct ph_bytes whole = ph_bytes_str(column->name);
    const size_t dot = ph_bytes_find(whole, '.');
    return has_word(names, name_of(column)) &&
           (dot == whole.len || has_word(tables, ph_bytes_first(whole, dot)));
}

/* ---- Columns ---- */

/* Returns the encrypted column, or NULL if the column is listed as readable. */
static const struct ph_encrypted_column *decision_for(const char *table, const char *name)
{
    const struct ph_encrypted_column *encrypted = NULL;
    bool is_readable = false;
    for (size_t i = 0; i < column_count; i++) {
        encrypted = is_named(columns[i], ph_bytes_str(table), ph_bytes_str(name)) ? columns[i] : encrypted;
    }
    for (size_t i = 0; i < COUNT(readable); i++) {
        is_readable = is_readable || ((i == 0 || strcasecmp(readable[i][0], table) == 0) &&
                                      has_word(ph_bytes_str(readable[i][1]), ph_bytes_str(name)));
    }
    if (is_readable == (encrypted != NULL)) {
        fail_msg("%s.%s must be either in encrypted_columns.c or listed as readable", table, name);
    }
    return encrypted;
}

static void every_sqlite_column_is_decided(void **state)
{
    static const char sql[] = "SELECT t.name, c.name FROM sqlite_master t, pragma_table_info(t.name) c "
                              "WHERE t.type = 'table' AND c.type NOT LIKE 'INT%'";
    struct ph_test_store store;
    struct ph_sqlite_connection *connection = NULL;
    struct ph_error err = {0};
    sqlite3_stmt *stmt = NULL;
    unsigned encrypted = 0;
    (void)state;
    ph_test_store_init(&store, &ph_test_engines[0]);
    assert_int_equal(ph_sqlite_reader_take(store.db, &connection, &err), PH_OK);
    assert_int_equal(sqlite3_prepare_v2(connection->handle, sql, -1, &stmt, NULL), SQLITE_OK);
    while (sqlite3_step(stmt) == SQLITE_ROW) {
        encrypted += decision_for((const char *)sqlite3_column_text(stmt, 0),
                                  (const char *)sqlite3_column_text(stmt, 1)) != NULL;
    }
    assert_true(encrypted > 0);
    sqlite3_finalize(stmt);
    ph_sqlite_reader_give_back(connection);
    ph_test_store_fini(&store);
}

static void every_cassandra_column_is_decided(void **state)
{
    /* An item with `where` begins a table. */
    static const struct {
        const char *name;
        const char *type;
        const char *where;
    } items[] = {
#define TABLE(name, where, options) {#name, "", #where},
#define ABOUT(holds, advice)
#define TYPE(name, where)
#define FIELD(name, type)
#define THEIRS(name, type)
#define COLUMN(name, type) {#name, type, NULL},
#define PARTITION COLUMN
#define CLUSTERING COLUMN
#define STATIC COLUMN
#define OURS COLUMN
#define DEFERRED COLUMN
#include "db/cassandra/schema_tables.def"
    };
    const struct ph_bytes numbers = PH_BYTES("timeuuid int bigint counter timestamp boolean");
    size_t table = 0;
    (void)state;
    for (size_t i = 0; i < COUNT(items); i++) {
        table = items[i].where != NULL ? i : table;
        /* A keyspace that is shared with James is never encrypted. */
        if (table == i || strcmp(items[table].where, "JAMES") == 0 ||
            has_word(numbers, ph_bytes_str(items[i].type))) {
            continue;
        }
        const struct ph_encrypted_column *column = decision_for(items[table].name, items[i].name);
        if (column != NULL) {
            assert_string_equal(items[i].type, column->is_text ? "text" : "blob");
        }
    }
}

/* ---- Statements. A set of positions has a bit for each ---- */

static uint32_t selected_at(struct ph_bytes text, struct ph_bytes name)
{
    uint32_t positions = 0;
    struct ph_bytes list = after_word(text, PH_BYTES("SELECT"));
    for (unsigned position = 1; list.len > 0; position++) {
        positions |= has_word(next_item(&list), name) ? 1U << position : 0;
    }
    return positions;
}

static uint32_t written_from(struct ph_bytes text, struct ph_bytes name)
{
    uint32_t positions = 0;
    struct ph_bytes names = after_parenthesis(after_word(text, PH_BYTES("INTO")));
    struct ph_bytes values = has_word(text, PH_BYTES("VALUES"))
                                 ? after_parenthesis(after_word(text, PH_BYTES("VALUES")))
                                 : after_word(text, PH_BYTES("SELECT"));
    while (names.len > 0) {
        const struct ph_bytes value = next_item(&values);
        positions |= has_word(next_item(&names), name) ? param_in(value) : 0;
    }
    for (struct ph_bytes list = after_word(text, PH_BYTES("SET")); list.len > 0;) {
        const struct ph_bytes assignment = next_item(&list);
        positions |= has_word(assignment, name) ? param_in(assignment) : 0;
    }
    return positions;
}

static struct ph_bytes last_condition(struct ph_bytes text)
{
    struct ph_bytes condition = {0};
    while ((text = after_word(text, PH_BYTES("WHERE"))).ptr != NULL) {
        condition = text;
    }
    return condition;
}

/* Reports whether TEXT has "NAME = ?NUMBER". */
static bool is_equated(struct ph_bytes text, struct ph_bytes name, unsigned number)
{
    while ((text = after_word(text, name)).ptr != NULL) {
        if (ph_bytes_starts(text, PH_BYTES(" = ?")) && param_in(text) == 1U << number) {
            return true;
        }
    }
    return false;
}

/* A wrong position would bind a value to something else than its row, and other statements could not read it. */
static void check_keys(ph_stmt_id stmt, struct ph_bytes text, const struct ph_encrypted_column *column)
{
    const struct ph_encrypted_statement *statement = ph_encrypted_statement(stmt);
    for (size_t i = 0; statement != NULL && i < PH_ROW_KEYS_MAX && column->keys[i].name != NULL; i++) {
        const struct ph_bytes name = ph_bytes_str(column->keys[i].name);
        const struct ph_key_place place = statement->keys[i];
        /* The message id is no key of messageIdTable or messageSummary, and these statements do not write it. */
        const bool is_implied =
            (stmt == PH_STMT_MESSAGE_SUMMARY_INSERT || stmt == PH_STMT_METADATA_FILL_PROJECTION ||
             stmt == PH_STMT_METADATA_PREVIEW_PROJECTION) &&
            !has_word(text, name);
        const bool is_there = place.param != 0 ? is_equated(text, name, place.param) ||
                                                     written_from(text, name) == 1U << place.param
                                               : (selected_at(text, name) & 1U << place.column) != 0;
        if (!is_there && !is_implied) {
            fail_msg("%s does not have the key %s where encrypted_columns.c says", ph_stmt_info(stmt)->name,
                     column->keys[i].name);
        }
    }
}

/* Returns the positions of COLUMN in SQL, a text of STMT. Bit 0 says that SQL names it. */
static uint32_t found_in(ph_stmt_id stmt, const char *sql, const struct ph_encrypted_column *column)
{
    const struct ph_bytes text = ph_bytes_str(sql);
    if (!is_named(column, text, text)) {
        return 0;
    }
    if (has_word(last_condition(text), name_of(column))) {
        fail_msg("%s compares the encrypted column %s", ph_stmt_info(stmt)->name, column->name);
    }
    check_keys(stmt, text, column);
    return 1U |
           (ph_stmt_info(stmt)->kind == PH_STMT_READ ? selected_at : written_from)(text, name_of(column));
}

static void check_statement(ph_stmt_id stmt, const struct ph_encrypted_column *column)
{
    const struct ph_encrypted_statement *statement = ph_encrypted_statement(stmt);
    uint32_t declared = 0;
    for (size_t i = 0; statement != NULL && i < PH_ENCRYPTED_PLACES_MAX; i++) {
        if (statement->places[i].column == column) {
            declared |= 1U | 1U << statement->places[i].position;
        }
    }
    uint32_t found = found_in(stmt, ph_stmt_info(stmt)->sql, column);
    for (unsigned id = 0; id < PH_CQL_ID_COUNT; id++) {
        const struct ph_cql_info *info = ph_cql_info((enum ph_cql_id)id);
        found |= info->stmt == stmt ? found_in(stmt, info->text, column) : 0;
    }
    if (found != declared) {
        fail_msg("%s has %s at the positions %#x, but encrypted_columns.c declares %#x",
                 ph_stmt_info(stmt)->name, column->name, found, declared);
    }
}

static void every_statement_declares_its_encrypted_columns(void **state)
{
    (void)state;
    for (unsigned stmt = 0; stmt < PH_STMT_COUNT; stmt++) {
        bool is_exempt = false;
        for (size_t i = 0; i < COUNT(without_values); i++) {
            is_exempt = is_exempt || without_values[i] == stmt;
        }
        for (size_t i = 0; !is_exempt && i < column_count; i++) {
            check_statement((ph_stmt_id)stmt, columns[i]);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_sqlite_column_is_decided),
        cmocka_unit_test(every_cassandra_column_is_decided),
        cmocka_unit_test(every_statement_declares_its_encrypted_columns),
    };
    return cmocka_run_group_tests(tests, collect_columns, NULL);
}
