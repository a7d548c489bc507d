/* SPDX-License-Identifier: Apache-2.0 */
#include "simulation/cassandra/schema.h"

#include <stdlib.h>

#include "base/mem.h"

enum { DEFAULT_GRACE_S = 864000 };

struct keyspace {
    const char *name;
    cql_value replication; /* a map<text, text> */
};

struct user_type {
    const char *keyspace;
    struct cql_type *type;
};

static struct {
    struct ph_arena arena;
    PH_ARRAY(struct keyspace) keyspaces;
    PH_ARRAY(struct user_type) types;
    PH_ARRAY(struct cql_table *) tables;
    unsigned version, described_version;
    bool is_started;
} schema;

static void start(void)
{
    static const char *const definitions[] = {
        "CREATE KEYSPACE system",
        "CREATE KEYSPACE system_schema",
        "CREATE KEYSPACE system_views",
        "CREATE TABLE system.local (key text PRIMARY KEY, schema_version uuid)",
        "CREATE TABLE system.peers (peer text PRIMARY KEY, schema_version uuid)",
        "CREATE TABLE system_views.disk_usage (keyspace_name text PRIMARY KEY, mebibytes bigint)",
        "CREATE TABLE system_schema.keyspaces (keyspace_name text PRIMARY KEY, replication frozen<map<text, text>>)",
        "CREATE TABLE system_schema.tables (keyspace_name text, table_name text, gc_grace_seconds int, comment text, "
        "PRIMARY KEY (keyspace_name, table_name))",
        "CREATE TABLE system_schema.columns (keyspace_name text, table_name text, column_name text, type text, kind text, "
        "position int, PRIMARY KEY (keyspace_name, table_name, column_name))",
        "CREATE TABLE system_schema.types (keyspace_name text, type_name text, field_names frozen<list<text>>, "
        "field_types frozen<list<text>>, PRIMARY KEY (keyspace_name, type_name))",
    };
    if (!schema.is_started) {
        schema.is_started = true;
        ph_arena_init(&schema.arena, 0);
        for (size_t i = 0; i < sizeof definitions / sizeof definitions[0]; i++) {
            cql_define(definitions[i]);
        }
    }
}

/* ---- Names ---- */

struct name {
    const char *keyspace;
    const char *own;
};

static struct keyspace *find_keyspace(const char *name)
{
    for (size_t i = 0; i < schema.keyspaces.count; i++) {
        if (strcmp(schema.keyspaces.items[i].name, name) == 0) {
            return &schema.keyspaces.items[i];
        }
    }
    return NULL;
}

static struct name take_name(struct cql_lexer *lexer)
{
    start();
    struct name name = {.keyspace = cql_take(lexer, CQL_WORD)};
    if (find_keyspace(name.keyspace) == NULL) {
        cql_invalid("keyspace %s does not exist", name.keyspace);
    }
    cql_expect(lexer, ".");
    name.own = cql_take(lexer, CQL_WORD);
    return name;
}

static size_t find_table(struct name name)
{
    size_t i = 0;
    while (i < schema.tables.count && (strcmp(schema.tables.items[i]->name, name.own) != 0 ||
                                       strcmp(schema.tables.items[i]->keyspace, name.keyspace) != 0)) {
        i++;
    }
    return i;
}

struct cql_table *cql_table_at(size_t index)
{
    return index < schema.tables.count ? schema.tables.items[index] : NULL;
}

struct cql_table *cql_take_table(struct cql_lexer *lexer)
{
    const struct name name = take_name(lexer);
    struct cql_table *table = cql_table_at(find_table(name));
    if (table == NULL) {
        cql_invalid("table %s does not exist", name.own);
    }
    return table;
}

static struct cql_column *find_column(const struct cql_table *table, const char *name)
{
    for (size_t i = 0; i < table->columns.count; i++) {
        if (table->columns.items[i].kind != CQL_DROPPED && strcmp(table->columns.items[i].name, name) == 0) {
            return &table->columns.items[i];
        }
    }
    return NULL;
}

unsigned cql_take_column(struct cql_lexer *lexer, const struct cql_table *table)
{
    const char *name = cql_take(lexer, CQL_WORD);
    const struct cql_column *column = find_column(table, name);
    if (column == NULL) {
        cql_invalid("undefined column name %s in table %s.%s", name, table->keyspace, table->name);
    }
    return (unsigned)(column - table->columns.items);
}

static struct cql_type *find_user_type(struct name name)
{
    for (size_t i = 0; i < schema.types.count; i++) {
        const struct user_type *type = &schema.types.items[i];
        if (strcmp(type->keyspace, name.keyspace) == 0 && strcmp(type->type->name, name.own) == 0) {
            return type->type;
        }
    }
    return NULL;
}

/* ---- Definitions ---- */

/* Lists and user types are always stored as one cell. */
static const struct cql_type *take_type(struct cql_lexer *lexer, const char *keyspace)
{
    const char *name = cql_take(lexer, CQL_WORD);
    if (!cql_accept(lexer, "<")) {
        const struct cql_type *type = cql_simple_type(name);
        if (type == NULL && (type = find_user_type((struct name){keyspace, name})) == NULL) {
            cql_invalid("unknown type %s", name);
        }
        return type;
    }
    struct cql_type *type = ph_arena_zalloc(&schema.arena, sizeof *type);
    const struct cql_type *first = take_type(lexer, keyspace);
    const struct cql_type *second = cql_accept(lexer, ",") ? take_type(lexer, keyspace) : NULL;
    cql_expect(lexer, ">");
    if (strcmp(name, "frozen") == 0) {
        *type = *first;
        type->is_multi_cell = false;
    } else {
        type->code = second != NULL             ? PH_CQL_TYPE_MAP
                     : strcmp(name, "set") == 0 ? PH_CQL_TYPE_SET
                                                : PH_CQL_TYPE_LIST;
        type->is_multi_cell = type->code != PH_CQL_TYPE_LIST;
        type->element = first;
        type->value = second;
    }
    type->name = ph_arena_printf(&schema.arena, "%s<%s%s%s>", name, first->name, second != NULL ? ", " : "",
                                 second != NULL ? second->name : "");
    return type;
}

static void add_to_key(struct cql_table *table, unsigned number, enum cql_column_kind kind)
{
    unsigned *count = kind == CQL_PARTITION_KEY ? &table->partition_key_count : &table->clustering_count;
    if (*count == CQL_KEY_MAX || table->columns.items == NULL) {
        cql_invalid("the simulation allows %d columns in a key, after their definitions", CQL_KEY_MAX);
    }
    table->columns.items[number].kind = kind;
    table->columns.items[number].position = *count;
    (kind == CQL_PARTITION_KEY ? table->partition_key : table->clustering)[(*count)++] = number;
}

static void take_primary_key(struct cql_lexer *lexer, struct cql_table *table)
{
    const bool is_composite = cql_accept(lexer, "(");
    do {
        add_to_key(table, cql_take_column(lexer, table), CQL_PARTITION_KEY);
    } while (is_composite && cql_accept(lexer, ","));
    cql_expect(lexer, is_composite ? ")" : "");
    while (cql_accept(lexer, ",")) {
        add_to_key(table, cql_take_column(lexer, table), CQL_CLUSTERING);
    }
    cql_expect(lexer, ")");
}

static void take_column_definition(struct cql_lexer *lexer, struct cql_table *table)
{
    struct cql_column column = {.name = cql_take(lexer, CQL_WORD)};
    column.type = take_type(lexer, table->keyspace);
    column.kind = cql_accept(lexer, "static") ? CQL_STATIC : CQL_REGULAR;
    if (find_column(table, column.name) != NULL) {
        cql_invalid("column %s already exists", column.name);
    }
    ph_array_push(&table->columns, column);
    if (cql_accept(lexer, "primary key")) {
        add_to_key(table, (unsigned)table->columns.count - 1, CQL_PARTITION_KEY);
    }
}

/* Parses the value of an option. A map is returned as a map<text, text>, and anything else as its text. */
static cql_value take_option(struct cql_lexer *lexer)
{
    if (!cql_accept(lexer, "{")) {
        return cql_copy(&schema.arena, ph_bytes_str(cql_take(
                                           lexer, lexer->at->kind == CQL_END ? CQL_WORD : lexer->at->kind)));
    }
    struct ph_buf entries = PH_BUF(SIZE_MAX);
    struct ph_buf map = PH_BUF(SIZE_MAX);
    int32_t count = 0;
    do {
        cql_put_value(&entries, take_option(lexer));
        cql_expect(lexer, ":");
        cql_put_value(&entries, take_option(lexer));
        count++;
    } while (cql_accept(lexer, ","));
    cql_expect(lexer, "}");
    cql_put_int(&map, count);
    ph_buf_bytes(&map, ph_buf_view(&entries));
    ph_buf_fini(&entries);
    return cql_finish(&schema.arena, &map);
}

/* One of TABLE and KEYSPACE is NULL. */
static void take_options(struct cql_lexer *lexer, struct cql_table *table, struct keyspace *keyspace)
{
    for (bool has_more = cql_accept(lexer, "with"); has_more; has_more = cql_accept(lexer, "and")) {
        const char *name = cql_take(lexer, CQL_WORD);
        cql_expect(lexer, "=");
        const int64_t number = strtoll(lexer->at->text, NULL, 10);
        const cql_value value = take_option(lexer);
        if (table != NULL && strcmp(name, "gc_grace_seconds") == 0) {
            table->grace_s = number;
        } else if (table != NULL && strcmp(name, "default_time_to_live") == 0) {
            table->default_ttl_s = number;
        } else if (table != NULL && strcmp(name, "comment") == 0) {
            table->comment = value;
        } else if (keyspace != NULL && strcmp(name, "replication") == 0) {
            keyspace->replication = value;
        }
    }
}

/* Returns whether the object is to be created. */
static bool is_new(bool exists, bool may_exist, const char *name)
{
    if (exists && !may_exist) {
        cql_invalid("%s already exists", name);
    }
    return !exists;
}

static void create_keyspace(struct cql_lexer *lexer)
{
    const bool may_exist = cql_accept(lexer, "if not exists");
    struct keyspace keyspace = {cql_take(lexer, CQL_WORD), CQL_NULL};
    take_options(lexer, NULL, &keyspace);
    if (is_new(find_keyspace(keyspace.name) != NULL, may_exist, keyspace.name)) {
        ph_array_push(&schema.keyspaces, keyspace);
    }
}

static void create_table(struct cql_lexer *lexer)
{
    const bool may_exist = cql_accept(lexer, "if not exists");
    const struct name name = take_name(lexer);
    struct cql_table *table = ph_arena_zalloc(&schema.arena, sizeof *table);
    *table = (struct cql_table){name.keyspace, name.own, .grace_s = DEFAULT_GRACE_S,
                                .is_system = strncmp(name.keyspace, "system", strlen("system")) == 0};
    cql_expect(lexer, "(");
    do {
        if (cql_accept(lexer, "primary key (")) {
            take_primary_key(lexer, table);
        } else {
            take_column_definition(lexer, table);
        }
    } while (cql_accept(lexer, ","));
    cql_expect(lexer, ")");
    take_options(lexer, table, NULL);
    if (is_new(find_table(name) < schema.tables.count, may_exist, name.own)) {
        ph_array_push(&schema.tables, table);
    }
}

static void create_type(struct cql_lexer *lexer)
{
    const bool may_exist = cql_accept(lexer, "if not exists");
    const struct name name = take_name(lexer);
    struct cql_type *type = ph_arena_zalloc(&schema.arena, sizeof *type);
    *type = (struct cql_type){.name = name.own, .code = CQL_TYPE_USER};
    cql_expect(lexer, "(");
    do {
        struct cql_field field = {.name = cql_take(lexer, CQL_WORD)};
        field.type = take_type(lexer, name.keyspace);
        ph_array_push(&type->fields, field);
    } while (cql_accept(lexer, ","));
    cql_expect(lexer, ")");
    if (is_new(find_user_type(name) != NULL, may_exist, name.own)) {
        ph_array_push(&schema.types, (struct user_type){name.keyspace, type});
    }
}

/* Parses "[IF EXISTS] keyspace.table". Returns NULL, and skips the rest, if that allows it to be missing. */
static struct cql_table *take_existing_table(struct cql_lexer *lexer)
{
    const bool may_be_missing = cql_accept(lexer, "if exists");
    struct cql_lexer ahead = *lexer;
    if (!may_be_missing || find_table(take_name(&ahead)) < schema.tables.count) {
        return cql_take_table(lexer);
    }
    while (lexer->at->kind != CQL_END) {
        lexer->at++;
    }
    return NULL;
}

static void alter_table(struct cql_lexer *lexer, struct cql_table *table)
{
    if (cql_accept(lexer, "add")) {
        take_column_definition(lexer, table);
    } else if (cql_accept(lexer, "drop if exists") && find_column(table, lexer->at->text) == NULL) {
        (void)cql_take(lexer, CQL_WORD);
    } else if (strcmp(lexer->at->text, "with") != 0) {
        (void)cql_accept(lexer, "drop");
        table->columns.items[cql_take_column(lexer, table)].kind = CQL_DROPPED;
    } else {
        take_options(lexer, table, NULL);
    }
}

static void drop_table(const struct cql_table *table)
{
    const size_t at = find_table((struct name){table->keyspace, table->name});
    cql_truncate(schema.tables.items[at]);
    ph_array_remove(&schema.tables, at, at + 1);
}

static void drop_keyspace(struct cql_lexer *lexer)
{
    const bool may_be_missing = cql_accept(lexer, "if exists");
    const char *name = cql_take(lexer, CQL_WORD);
    const struct keyspace *keyspace = find_keyspace(name);
    if (keyspace == NULL && !may_be_missing) {
        cql_invalid("keyspace %s does not exist", name);
    }
    for (size_t i = schema.tables.count; i > 0; i--) {
        if (strcmp(schema.tables.items[i - 1]->keyspace, name) == 0) {
            drop_table(schema.tables.items[i - 1]);
        }
    }
    for (size_t i = schema.types.count; i > 0; i--) {
        if (strcmp(schema.types.items[i - 1].keyspace, name) == 0) {
            ph_array_remove(&schema.types, i - 1, i);
        }
    }
    if (keyspace != NULL) {
        const size_t at = (size_t)(keyspace - schema.keyspaces.items);
        ph_array_remove(&schema.keyspaces, at, at + 1);
    }
}

bool cql_is_definition(const char *text)
{
    struct ph_bytes rest = ph_bytes_str(text);
    return ph_bytes_has_word(PH_BYTES("create alter drop truncate"), ph_bytes_next_word(&rest));
}

void cql_define(const char *text)
{
    start();
    struct cql_lexer lexer = cql_lex(text, &schema.arena);
    struct cql_table *table = NULL;
    if (cql_accept(&lexer, "truncate")) {
        (void)cql_accept(&lexer, "table");
        cql_truncate(cql_take_table(&lexer));
        return;
    }
    schema.version++;
    if (cql_accept(&lexer, "create keyspace")) {
        create_keyspace(&lexer);
    } else if (cql_accept(&lexer, "create table")) {
        create_table(&lexer);
    } else if (cql_accept(&lexer, "create type")) {
        create_type(&lexer);
    } else if (cql_accept(&lexer, "alter keyspace")) {
        take_options(&lexer, NULL, find_keyspace(cql_take(&lexer, CQL_WORD)));
    } else if (cql_accept(&lexer, "alter table") && (table = take_existing_table(&lexer)) != NULL) {
        alter_table(&lexer, table);
    } else if (cql_accept(&lexer, "drop table") && (table = take_existing_table(&lexer)) != NULL) {
        drop_table(table);
    } else if (cql_accept(&lexer, "drop keyspace")) {
        drop_keyspace(&lexer);
    }
    (void)cql_take(&lexer, CQL_END);
}

unsigned cql_schema_version(void)
{
    return schema.version;
}

/* ---- System tables ---- */

static cql_value text_value(const char *text)
{
    return (cql_value){(const uint8_t *)text, (int32_t)strlen(text)};
}

/* VALUES are in the order of the table's definition, which starts with its key. */
static void put_system_row(const char *keyspace, const char *name, const cql_value *values)
{
    struct cql_table *table = cql_table_at(find_table((struct name){keyspace, name}));
    const struct cql_key key = cql_key_of(table, values, &schema.arena);
    struct cql_partition *mutation = cql_partition_new(table, &key);
    struct cql_row *row = cql_row_get(mutation, values + 1);
    cql_row_put(table, row, &(struct cql_cell){.column = CQL_ROW_MARKER, .path = CQL_NULL});
    for (size_t i = 1 + table->clustering_count; i < table->columns.count; i++) {
        cql_row_put(table, row,
                    &(struct cql_cell){.column = (uint16_t)i, .path = CQL_NULL, .value = values[i]});
    }
    cql_apply(0, mutation);
    cql_partition_free(mutation);
}

static void describe_table(const struct cql_table *table)
{
    static const char *const kinds[] = {"partition_key", "clustering", "static", "regular"};
    const cql_value keyspace = text_value(table->keyspace);
    const cql_value name = text_value(table->name);
    put_system_row(
        "system_schema", "tables",
        (cql_value[]){keyspace, name, cql_number(&schema.arena, table->grace_s, 4), table->comment});
    for (size_t i = 0; i < table->columns.count; i++) {
        const struct cql_column *column = &table->columns.items[i];
        const int64_t position = column->kind <= CQL_CLUSTERING ? (int64_t)column->position : -1;
        if (column->kind != CQL_DROPPED) {
            put_system_row("system_schema", "columns",
                           (cql_value[]){keyspace, name, text_value(column->name),
                                         text_value(column->type->name), text_value(kinds[column->kind]),
                                         cql_number(&schema.arena, position, 4)});
        }
    }
}

static void describe_type(const struct user_type *user)
{
    struct ph_buf names = PH_BUF(SIZE_MAX);
    struct ph_buf types = PH_BUF(SIZE_MAX);
    cql_put_int(&names, (int32_t)user->type->fields.count);
    cql_put_int(&types, (int32_t)user->type->fields.count);
    for (size_t i = 0; i < user->type->fields.count; i++) {
        cql_put_value(&names, text_value(user->type->fields.items[i].name));
        cql_put_value(&types, text_value(user->type->fields.items[i].type->name));
    }
    put_system_row("system_schema", "types",
                   (cql_value[]){text_value(user->keyspace), text_value(user->type->name),
                                 cql_finish(&schema.arena, &names), cql_finish(&schema.arena, &types)});
}

void cql_describe_schema(void)
{
    if (schema.described_version == schema.version) {
        return;
    }
    schema.described_version = schema.version;
    for (size_t i = 0; i < schema.tables.count && schema.tables.items[i]->is_system; i++) {
        cql_truncate(schema.tables.items[i]);
    }
    const char *version = ph_arena_printf(&schema.arena, "%016u", schema.version);
    put_system_row("system", "local", (cql_value[]){text_value("local"), text_value(version)});
    for (size_t i = 0; i < schema.keyspaces.count; i++) {
        const struct keyspace *keyspace = &schema.keyspaces.items[i];
        put_system_row("system_schema", "keyspaces",
                       (cql_value[]){text_value(keyspace->name), keyspace->replication});
    }
    for (size_t i = 0; i < schema.tables.count; i++) {
        describe_table(schema.tables.items[i]);
    }
    for (size_t i = 0; i < schema.types.count; i++) {
        describe_type(&schema.types.items[i]);
    }
}
