/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The change journal (db/change_journal.h). Its tables come and go, so its queries are not named statements.
 *
 * A position is the journal's random epoch, an entry's sequence number, and that entry's random tag. A store that was rolled back
 * uses the sequence numbers again, and the tag reveals that.
 *
 * The triggers call random(), so each statement that fires one needs a statement journal (see schema_message.def).
 */
#include "db/change_journal.h"

#include <endian.h>
#include <errno.h>

#include "base/buf.h"
#include "base/hash.h"
#include "base/local.h"
#include "db/sqlite/engine.h"
#include "db/trusted_date.h"

enum { EPOCH_BYTES = 16, RENEW_SECONDS = 86400, LIFE_SECONDS = 7 * 86400 };

#define OBJECTS "FROM sqlite_master WHERE name GLOB 'changeJournal*'"

/* ---- The definition ---- */

static const char tables_sql[] =
    "CREATE TABLE changeJournalState (epoch BLOB, definition INTEGER, objects INTEGER, asked INTEGER);"
    "CREATE TABLE changeJournal (seq INTEGER PRIMARY KEY, tag INTEGER, kind INTEGER, mailboxId BLOB, messageId BLOB, name TEXT);"
    "INSERT INTO changeJournal (tag) VALUES (random());"
    "CREATE TRIGGER changeJournal_bound AFTER INSERT ON changeJournal WHEN NEW.seq % 1024 = 0 BEGIN "
    "DELETE FROM changeJournal WHERE seq <= NEW.seq - 262144; END;";

/* In the expressions, @ is the row. */
struct watch {
    const char *table;
    enum ph_change_journal_kind kind;
    const char *mailbox;
    const char *message;
    const char *condition;
    const char *update_condition;
};

/* Every delivery outside INBOX rewrites its path with the same values. */
#define PATH_DIFFERS                                                      \
    "(OLD.user, OLD.mailboxName, OLD.mailboxId, OLD.uidvalidity) IS NOT " \
    "(NEW.user, NEW.mailboxName, NEW.mailboxId, NEW.uidvalidity)"

/* An arrival is recorded for any one mailbox of its account. It is deleted only with all of them. */
#define ANY_MAILBOX \
    "(SELECT mailboxId FROM mailboxPathV3 WHERE namespace = '#private' AND user >= @.user LIMIT 1)"

static const struct watch watches[] = {
    {"messageIdTable", PH_WRITTEN_MESSAGE, "@.mailboxId", "@.messageId", "1", "1"},
    {"pop3metadata", PH_WRITTEN_MESSAGE, "@.mailboxId", "@.messageId", "@.uidl IS NOT NULL", "1"},
    {"messageCounter", PH_WRITTEN_COUNTERS, "@.mailboxId", "NULL", "1", "OLD.nextUid <> NEW.nextUid"},
    {"modseq", PH_WRITTEN_COUNTERS, "@.mailboxId", "NULL", "1", "OLD.nextModseq <> NEW.nextModseq"},
    {"aclv2", PH_WRITTEN_MAILBOX, "@.id", "NULL", "1", "1"},
    {"imports", PH_WRITTEN_MAILBOX, "@.mailboxId", "NULL", "1", "1"},
    {"imported", PH_WRITTEN_MAILBOX, "@.mailboxId", "NULL", "1", "1"},
    {"arrivals", PH_WRITTEN_MAILBOX, ANY_MAILBOX, "NULL",
     "EXISTS (SELECT 1 FROM arrivals WHERE user = @.user AND messageId = @.messageId)", "1"},
    {"mailboxPathV3", PH_WRITTEN_NAMES, "NULL", "NULL", "1", PATH_DIFFERS},
    {"mailboxPathV3", PH_WRITTEN_MAILBOX, "@.mailboxId", "NULL",
     "EXISTS (SELECT 1 FROM messageIdTable WHERE mailboxId = @.mailboxId)", PATH_DIFFERS},
};

static void put_expression(struct ph_buf *sql, const char *expression, const char *row)
{
    for (; *expression != '\0'; expression++) {
        if (*expression == '@') {
            ph_buf_str(sql, row);
        } else {
            ph_buf_byte(sql, (uint8_t)*expression);
        }
    }
}

static void put_triggers(struct ph_buf *sql, const struct watch *watch)
{
    static const char *const events[] = {"INSERT", "DELETE", "UPDATE"};
    for (size_t i = 0; i < 3; i++) {
        const char *row = i == 1 ? "OLD" : "NEW";
        ph_buf_printf(sql, "CREATE TRIGGER changeJournal_%s_%d_%s AFTER %s ON %s WHEN %s AND ", watch->table,
                      (int)watch->kind, events[i], events[i], watch->table,
                      i == 2 ? watch->update_condition : "1");
        put_expression(sql, watch->condition, row);
        ph_buf_printf(sql, " BEGIN INSERT OR FAIL INTO changeJournal VALUES (NULL, random(), %d, ",
                      (int)watch->kind);
        put_expression(sql, watch->mailbox, row);
        ph_buf_str(sql, ", ");
        put_expression(sql, watch->message, row);
        if (watch->kind == PH_WRITTEN_TABLE) {
            ph_buf_printf(sql, ", '%s'); END;", watch->table);
        } else {
            ph_buf_str(sql, ", NULL); END;");
        }
    }
}

static void put_definition(struct ph_buf *sql, const char *const *tables, size_t count)
{
    ph_buf_str(sql, tables_sql);
    for (size_t i = 0; i < sizeof watches / sizeof watches[0]; i++) {
        put_triggers(sql, &watches[i]);
    }
    for (size_t i = 0; i < count; i++) {
        /* Copies expire audit records themselves, so a deletion needs no entry. */
        const bool is_audit = strcmp(tables[i], "auditLog") == 0;
        put_triggers(sql, &(struct watch){
                              tables[i], PH_WRITTEN_TABLE, "NULL", is_audit ? "@.id" : "NULL",
                              is_audit ? "EXISTS (SELECT 1 FROM auditLog WHERE rowid = @.rowid)" : "1", "1"});
    }
}

/* ---- Queries ---- */

/* Runs SQL up to its first row, with NUMBER as ?1. Returns 1 if there is one, 0 if not, or an error. Finalize *OUT_STMT in any case. */
static int first_row(struct ph_sqlite_connection *connection, const char *sql, int64_t number,
                     sqlite3_stmt **out_stmt, struct ph_error *err)
{
    errno = 0;
    int rc = sqlite3_prepare_v2(connection->handle, sql, -1, out_stmt, NULL);
    if (rc == SQLITE_OK && sqlite3_bind_parameter_count(*out_stmt) > 0) {
        rc = sqlite3_bind_int64(*out_stmt, 1, number);
    }
    rc = rc == SQLITE_OK ? sqlite3_step(*out_stmt) : rc;
    if (rc != SQLITE_ROW && rc != SQLITE_DONE) {
        return ph_sqlite_fail(connection, err, "change journal");
    }
    return rc == SQLITE_ROW ? 1 : 0;
}

struct state {
    bool is_intact; /* it exists, with all of its triggers */
    uint8_t epoch[EPOCH_BYTES];
    int64_t definition;
    int64_t asked_s; /* 0: there is no journal */
};

static int read_state(struct ph_sqlite_connection *connection, struct state *out_state, struct ph_error *err)
{
    sqlite3_stmt *objects = NULL;
    sqlite3_stmt *row = NULL;
    *out_state = (struct state){0};
    int result = first_row(connection, "SELECT count(*), sum(type = 'table') " OBJECTS, 0, &objects, err);
    if (result == 1 && sqlite3_column_int(objects, 1) == 2) {
        result = first_row(connection, "SELECT epoch, definition, objects, asked FROM changeJournalState", 0,
                           &row, err);
    }
    if (result == 1 && row != NULL && sqlite3_column_bytes(row, 0) == EPOCH_BYTES) {
        memcpy(out_state->epoch, sqlite3_column_blob(row, 0), EPOCH_BYTES);
        out_state->definition = sqlite3_column_int64(row, 1);
        out_state->is_intact = sqlite3_column_int(row, 2) == sqlite3_column_int(objects, 0);
        out_state->asked_s = sqlite3_column_int64(row, 3);
    }
    sqlite3_finalize(objects);
    sqlite3_finalize(row);
    return result < 0 ? result : PH_OK;
}

/* Ends the transaction according to RESULT. */
static int end_transaction(struct ph_sqlite_connection *connection, int result, struct ph_error *err)
{
    result = result == PH_OK ? ph_sqlite_exec(connection, "COMMIT", err) : result;
    if (sqlite3_get_autocommit(connection->handle) == 0) {
        (void)sqlite3_exec(connection->handle, "ROLLBACK", NULL, NULL, NULL);
    }
    return result;
}

/* ---- Creating and dropping ---- */

int ph_sqlite_change_journal_drop(struct ph_sqlite_connection *connection, struct ph_error *err)
{
    sqlite3_stmt *stmt = NULL;
    struct ph_buf sql = PH_BUF(SIZE_MAX);
    int result = first_row(
        connection,
        "SELECT ifnull(group_concat(printf('DROP %s IF EXISTS \"%w\"', type, name), ';'), '') " OBJECTS, 0,
        &stmt, err);
    if (result == 1) {
        ph_buf_str(&sql, (const char *)sqlite3_column_text(stmt, 0));
    }
    sqlite3_finalize(stmt);
    result = result < 0 ? result : ph_sqlite_exec(connection, ph_buf_cstr(&sql), err);
    ph_buf_fini(&sql);
    return result;
}

static int64_t now_s(const struct ph_db *db)
{
    return (int64_t)(ph_real_us(db->clock) / 1000000);
}

int ph_sqlite_change_journal_open(struct ph_sqlite_writer *writer, struct ph_error *err)
{
    struct state state;
    const int result = read_state(&writer->connection, &state, err);
    writer->journal_asked_s = state.asked_s;
    return result;
}

void ph_sqlite_change_journal_expire(struct ph_sqlite_writer *writer)
{
    if (writer->journal_asked_s == 0 ||
        ph_trusted_ms(writer->db, writer->db->clock) / 1000 - LIFE_SECONDS < writer->journal_asked_s) {
        return;
    }
    struct ph_error err = {0};
    int result = ph_sqlite_exec(&writer->connection, "BEGIN IMMEDIATE", &err);
    result = result == PH_OK ? ph_sqlite_change_journal_drop(&writer->connection, &err) : result;
    /* After a failure, such as a full disk, the journal stays valid and gets another week. */
    writer->journal_asked_s =
        end_transaction(&writer->connection, result, &err) == PH_OK ? 0 : now_s(writer->db);
}

/* The hook of an empty plan: it runs on the writer's thread, between two transactions. */
struct keeping {
    struct ph_plan_hook hook;
    struct ph_sqlite_writer *writer;
    const char *sql;
    int64_t definition;
    int result;
    struct ph_error *err;
};

static void create_or_renew(struct ph_plan *plan, struct ph_plan_hook *hook, int plan_result)
{
    (void)plan_result;
    struct keeping *k = (struct keeping *)hook;
    struct ph_sqlite_connection *connection = &k->writer->connection;
    const long long asked_s = now_s(k->writer->db);
    struct state state = {0};
    int result = ph_sqlite_exec(connection, "BEGIN IMMEDIATE", k->err);
    result = result == PH_OK ? read_state(connection, &state, k->err) : result;
    const char *sql = ph_arena_printf(plan->arena, "UPDATE changeJournalState SET asked = %lld", asked_s);
    if (result == PH_OK && (!state.is_intact || state.definition != k->definition)) {
        result = ph_sqlite_change_journal_drop(connection, k->err);
        sql = ph_arena_printf(
            plan->arena,
            "%s INSERT INTO changeJournalState SELECT randomblob(16), %lld, count(*), %lld " OBJECTS, k->sql,
            (long long)k->definition, asked_s);
    }
    errno = 0;
    if (result == PH_OK && sqlite3_exec(connection->handle, sql, NULL, NULL, NULL) != SQLITE_OK) {
        result = ph_sqlite_fail(connection, k->err, "cannot create the change journal");
    }
    k->result = end_transaction(connection, result, k->err);
    if (k->result == PH_OK) {
        k->writer->journal_asked_s = asked_s;
    }
}

static int read_state_of(struct ph_db *db, struct state *out_state, struct ph_error *err)
{
    struct ph_sqlite_connection *connection = NULL;
    int result = ph_sqlite_reader_take(db, &connection, err);
    if (result == PH_OK) {
        result = read_state(connection, out_state, err);
        ph_sqlite_reader_give_back(connection);
    }
    return result;
}

int ph_change_journal_keep(struct ph_db *db, const char *const *tables, size_t count, struct ph_error *err)
{
    PH_LOCAL_BUF(sql, SIZE_MAX);
    struct state state = {0};
    put_definition(&sql, tables, count);
    struct keeping keeping = {.hook.done = create_or_renew,
                              .writer = &((struct ph_sqlite *)db)->writer,
                              .sql = ph_buf_cstr(&sql),
                              .definition = ph_hash_bytes(ph_buf_view(&sql)),
                              .err = err};
    PH_TRY(read_state_of(db, &state, err));
    if (!state.is_intact || state.definition != keeping.definition ||
        !ph_is_recent(state.asked_s * 1000, now_s(db) * 1000, RENEW_SECONDS * INT64_C(1000))) {
        PH_LOCAL_ARENA(arena);
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        ph_plan_hook_add(&plan, &keeping.hook);
        PH_TRY(ph_db_apply(db, &plan, err));
        PH_TRY(keeping.result);
    }
    return PH_OK;
}

/* ---- Reading ---- */

/* The first two columns of ROW are the sequence number and the tag. */
static void set_position(uint8_t position[PH_CHANGE_JOURNAL_POSITION_BYTES], sqlite3_stmt *row)
{
    const uint64_t numbers[] = {htobe64((uint64_t)sqlite3_column_int64(row, 0)),
                                htobe64((uint64_t)sqlite3_column_int64(row, 1))};
    memcpy(position + EPOCH_BYTES, numbers, sizeof numbers);
}

static struct ph_uuid uuid_of(sqlite3_stmt *row, int column)
{
    struct ph_uuid id = {0};
    if (sqlite3_column_bytes(row, column) == PH_UUID_BYTES) {
        ph_uuid_from_sortable(sqlite3_column_blob(row, column), &id);
    }
    return id;
}

struct reading {
    struct ph_sqlite_connection *connection;
    struct ph_bytes since;
    size_t max;
    ph_change_journal_each *each;
    void *ctx;
    struct ph_change_journal_page *page;
    struct ph_error *err;
};

/* ROW is at the entry of the position. */
static int read_entries(const struct reading *r, sqlite3_stmt *row)
{
    int rc = sqlite3_step(row);
    for (size_t count = 0; rc == SQLITE_ROW && count < r->max; count++) {
        const void *table = sqlite3_column_blob(row, 5);
        r->each(&(struct ph_change_journal_entry){(enum ph_change_journal_kind)sqlite3_column_int(row, 2),
                                                  uuid_of(row, 3), uuid_of(row, 4),
                                                  ph_bytes_of(table, (size_t)sqlite3_column_bytes(row, 5))},
                r->ctx);
        set_position(r->page->position, row);
        rc = sqlite3_step(row);
    }
    r->page->is_complete = true;
    r->page->has_more = rc == SQLITE_ROW;
    return rc == SQLITE_ROW || rc == SQLITE_DONE ? PH_OK
                                                 : ph_sqlite_fail(r->connection, r->err, "change journal");
}

/* The position is of this journal. */
static int read_since(const struct reading *r)
{
    sqlite3_stmt *row = NULL;
    uint64_t numbers[2];
    memcpy(numbers, r->since.ptr + EPOCH_BYTES, sizeof numbers);
    const int64_t seq = (int64_t)be64toh(numbers[0]);
    int result = first_row(
        r->connection,
        "SELECT seq, tag, kind, mailboxId, messageId, name FROM changeJournal WHERE seq >= ?1 ORDER BY seq",
        seq, &row, r->err);
    const bool is_pruned = result == 1 && sqlite3_column_int64(row, 0) != seq;
    if (result >= 0 && !is_pruned) {
        r->page->went_back = result == 0 || (uint64_t)sqlite3_column_int64(row, 1) != be64toh(numbers[1]);
        result = r->page->went_back || r->max == 0 ? PH_OK : read_entries(r, row);
    }
    sqlite3_finalize(row);
    return result < 0 ? result : PH_OK;
}

static int read_page(const struct reading *r)
{
    struct state state;
    sqlite3_stmt *last = NULL;
    int result = read_state(r->connection, &state, r->err);
    if (result != PH_OK || !state.is_intact) {
        return result;
    }
    result = first_row(r->connection, "SELECT seq, tag FROM changeJournal ORDER BY seq DESC LIMIT 1", 0,
                       &last, r->err);
    if (result == 1) {
        r->page->exists = true;
        memcpy(r->page->position, state.epoch, EPOCH_BYTES);
        set_position(r->page->position, last);
    }
    sqlite3_finalize(last);
    if (result == 1 && r->since.len == PH_CHANGE_JOURNAL_POSITION_BYTES &&
        memcmp(r->since.ptr, state.epoch, EPOCH_BYTES) == 0) {
        return read_since(r);
    }
    return result < 0 ? result : PH_OK;
}

int ph_change_journal_read(struct ph_db *db, struct ph_bytes since, size_t max, ph_change_journal_each *each,
                           void *ctx, struct ph_change_journal_page *out_page, struct ph_error *err)
{
    struct reading r = {NULL, since, max, each, ctx, out_page, err};
    *out_page = (struct ph_change_journal_page){0};
    int result = ph_sqlite_reader_take(db, &r.connection, err);
    if (result != PH_OK) {
        return result;
    }
    result = ph_sqlite_exec(r.connection, "BEGIN", err);
    result = end_transaction(r.connection, result == PH_OK ? read_page(&r) : result, err);
    ph_sqlite_reader_give_back(r.connection);
    return result;
}
