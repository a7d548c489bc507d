/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Each table is copied into a new database. A scan ends at a bad page, so a second scan reads the table from its other end. Rows that
 * neither reaches are derived from other tables, or taken from the reference. Indexes are rebuilt, and opening the store adds the triggers.
 */
#include "db/sqlite/salvage.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "base/local.h"
#include "db/sqlite/engine.h"

enum loss {
    LOSES_SETTINGS, /* also for a table without a rule */
    LOSES_PLACES,
    LOSES_OTHER,
};

#define MESSAGE_COLUMNS                                                                                       \
    "messageId, mailboxId, uid, modSeq, threadId, flagAnswered, flagDeleted, flagDraft, flagFlagged, "        \
    "flagRecent, flagSeen, flagUser, userFlags, internalDate, save_date, bodyStartOctet, fullContentOctets, " \
    "headerContent, bodyContent"
/* The ids that have the state PH_ACCOUNT_NAME (account/records.def). Their first domain may be gone. */
#define RENAMED_IDS "(SELECT substr(key, 3) FROM annotation WHERE key GLOB 'o/*')"
#define FROM_LIST(table) "(" MESSAGE_COLUMNS ") SELECT " MESSAGE_COLUMNS " FROM " table

/* A rule may use the tables of the rules above it. */
static const struct rule {
    const char *table;
    enum loss loss;
    bool uses_reference; /* the store does not open, or its mail is not found, without these rows */
    const char *twin;    /* which has the same rows; the reference is used only if that is damaged too */
    const char *derive;  /* follows "INSERT OR IGNORE INTO table" */
} rules[] = {
    {"settings", LOSES_OTHER, true},
    {"secret", LOSES_OTHER, true},
    {"annotation", LOSES_SETTINGS, true},
    {"domains", LOSES_SETTINGS, true, NULL, "SELECT domain FROM user WHERE name NOT IN " RENAMED_IDS},
    {"mailbox", LOSES_SETTINGS, true, "mailboxPathV3",
     "SELECT mailboxId, namespace, user, mailboxName, uidvalidity FROM mailboxPathV3"},
    {"mailboxPathV3", LOSES_SETTINGS, true, "mailbox",
     "SELECT mailboxbase_namespace, mailboxbase_user, name, id, uidvalidity FROM mailbox"},
    {"user", LOSES_SETTINGS, true, NULL,
     "(name, domain) SELECT user, home FROM (SELECT user, substr(rest, 1, instr(rest, '#') - 1) AS home FROM "
     "(SELECT user, substr(user, instr(user, '@') + 1) || '#' AS rest FROM mailboxPathV3 WHERE instr(user, '@') > 1) "
     "WHERE rest NOT GLOB '*#[a-z]*') " /* not a hidden user */
     "WHERE home IN (SELECT domain FROM domains) OR user IN " RENAMED_IDS},
    {"aclv2", LOSES_SETTINGS, false, NULL, "SELECT mailboxid, userName, rights FROM UserMailboxACL"},
    {"UserMailboxACL", LOSES_SETTINGS, false, NULL, "SELECT key, id, rights FROM aclv2"},
    {"imapUidTable", LOSES_OTHER, false, NULL, FROM_LIST("messageIdTable")},
    {"messageIdTable", LOSES_OTHER, false, NULL, FROM_LIST("imapUidTable")},
    {"pop3metadata", LOSES_OTHER, false, NULL,
     "(mailboxId, messageId, size) SELECT mailboxId, messageId, coalesce(fullContentOctets, 0) FROM imapUidTable"},
    {"messageCounter", LOSES_OTHER, false, NULL, "SELECT mailboxId, max(uid) FROM messageIdTable GROUP BY 1"},
    {"modseq", LOSES_OTHER, false, NULL, "SELECT mailboxId, max(modSeq) FROM messageIdTable GROUP BY 1"},
    {"blobs", LOSES_PLACES},
    {"segments", LOSES_PLACES},
    {"messageV3", LOSES_OTHER},
    {"messageSummary", LOSES_OTHER},
    {"mailboxindex", LOSES_OTHER},
    {"subscription", LOSES_OTHER},
    {"expunged", LOSES_OTHER},
    {"outboundQueue", LOSES_OTHER},
    {"tasks", LOSES_OTHER},
    {"auditLog", LOSES_OTHER},
    {"auditBuckets", LOSES_OTHER},
};
enum { RULE_COUNT = sizeof rules / sizeof rules[0] };

struct job {
    struct ph_sqlite_connection old;
    struct ph_sqlite_connection new;
    struct ph_sqlite_connection reference; /* no handle: there is none */
    bool is_incomplete[RULE_COUNT];
    struct ph_sqlite_salvage *salvage;
    struct ph_arena *arena;
    struct ph_error *err;
};

static void finalize(sqlite3_stmt **stmt)
{
    sqlite3_finalize(*stmt);
}

static int prepare(struct ph_sqlite_connection *from, const char *sql, sqlite3_stmt **out_stmt,
                   struct ph_error *err)
{
    errno = 0;
    return sqlite3_prepare_v2(from->handle, sql, -1, out_stmt, NULL) == SQLITE_OK
               ? PH_OK
               : ph_sqlite_fail(from, err, sql);
}

/* Returns 1 for a row, 0 at the end, or an error. */
static int step(struct ph_sqlite_connection *from, sqlite3_stmt *stmt, struct ph_error *err)
{
    errno = 0;
    const int rc = sqlite3_step(stmt);
    return rc == SQLITE_ROW || rc == SQLITE_DONE ? rc == SQLITE_ROW
                                                 : ph_sqlite_fail(from, err, sqlite3_sql(stmt));
}

static const char *text_at(struct job *j, sqlite3_stmt *stmt, int column)
{
    const char *text = (const char *)sqlite3_column_text(stmt, column);
    return ph_arena_printf(j->arena, "%s", text == NULL ? "" : text);
}

/* Reads the first value of SQL. It is empty if there is none. */
static int read_text(struct job *j, struct ph_sqlite_connection *from, const char *sql, const char **out_text)
{
    PH_LOCAL(finalize) sqlite3_stmt *stmt = NULL;
    PH_TRY(prepare(from, sql, &stmt, j->err));
    const int result = step(from, stmt, j->err);
    *out_text = result == 1 ? text_at(j, stmt, 0) : "";
    return result < 0 ? result : PH_OK;
}

static int open_file(struct ph_sqlite_connection *connection, const char *path, int flags,
                     struct ph_error *err)
{
    if (sqlite3_open_v2(path, &connection->handle, flags | SQLITE_OPEN_EXRESCODE, NULL) != SQLITE_OK) {
        return ph_sqlite_fail(connection, err, path);
    }
    sqlite3_busy_timeout(connection->handle, PH_SQLITE_BUSY_MS);
    return ph_sqlite_exec(connection, "PRAGMA trusted_schema = OFF; PRAGMA cell_size_check = ON", err);
}

/* ---- Copying ---- */

static int insert_row(struct job *j, sqlite3_stmt *read, sqlite3_stmt *write)
{
    sqlite3_reset(write);
    for (int i = 0; i < sqlite3_column_count(read); i++) {
        sqlite3_bind_value(write, i + 1, sqlite3_column_value(read, i));
    }
    return step(&j->new, write, j->err);
}

/* Inserts the rows of TABLE that the new database lacks. *OUT_IS_WHOLE is false if the scan has met damage. */
static int copy_rows(struct job *j, struct ph_sqlite_connection *from, const char *table, const char *order,
                     bool *out_is_whole)
{
    PH_LOCAL(finalize) sqlite3_stmt *read = NULL;
    PH_LOCAL(finalize) sqlite3_stmt *write = NULL;
    PH_LOCAL_BUF(sql, SIZE_MAX);
    PH_TRY(prepare(from, ph_arena_printf(j->arena, "SELECT * FROM \"%s\" NOT INDEXED %s", table, order),
                   &read, j->err));
    const int count = sqlite3_column_count(read);
    ph_buf_printf(&sql, "INSERT OR IGNORE INTO \"%s\" VALUES (?", table);
    for (int i = 1; i < count; i++) {
        ph_buf_str(&sql, ", ?");
    }
    ph_buf_str(&sql, ")");
    PH_TRY(prepare(&j->new, ph_buf_cstr(&sql), &write, j->err));
    int result = PH_OK;
    while ((result = step(from, read, j->err)) == 1) {
        PH_TRY(insert_row(j, read, write));
    }
    *out_is_whole = result == 0;
    return result == PH_ECORRUPT ? PH_OK : result;
}

static unsigned rule_of(const char *table)
{
    unsigned at = 0;
    while (at < RULE_COUNT && strcmp(rules[at].table, table) != 0) {
        at++;
    }
    return at;
}

static void note_loss(struct job *j, const char *table)
{
    struct ph_sqlite_salvage *salvage = j->salvage;
    const unsigned at = rule_of(table);
    const enum loss loss = at < RULE_COUNT ? rules[at].loss : LOSES_SETTINGS;
    const size_t len = strlen(salvage->tables);
    (void)snprintf(salvage->tables + len, sizeof salvage->tables - len, "%s%s", len > 0 ? ", " : "", table);
    salvage->lacks_places |= loss == LOSES_PLACES;
    salvage->lacks_settings |= loss == LOSES_SETTINGS;
    if (at < RULE_COUNT) {
        j->is_incomplete[at] = true;
    }
}

static int copy_table(struct job *j, const char *table)
{
    bool is_whole = false;
    const char *key = NULL;
    PH_TRY(copy_rows(j, &j->old, table, "", &is_whole));
    if (is_whole) {
        return PH_OK;
    }
    note_loss(j, table);
    PH_TRY(read_text(j, &j->new,
                     ph_arena_printf(j->arena,
                                     "SELECT group_concat('\"' || name || '\" DESC') FROM (SELECT name FROM "
                                     "pragma_table_info('%s') WHERE pk > 0 AND "
                                     "(SELECT wr FROM pragma_table_list('%s')) ORDER BY pk)",
                                     table, table),
                     &key));
    return copy_rows(j, &j->old, table,
                     ph_arena_printf(j->arena, "ORDER BY %s", key[0] != '\0' ? key : "rowid DESC"),
                     &is_whole);
}

/* Creates the tables and indexes, or with HAS_TABLES fills the tables. The mailbox index would list lost rows, so it stays empty. */
static int copy_objects(struct job *j, bool has_tables)
{
    PH_LOCAL(finalize) sqlite3_stmt *objects = NULL;
    PH_TRY(prepare(
        &j->old,
        "SELECT name, sql, type = 'table' AND name <> 'mailboxindex' FROM sqlite_master WHERE type IN ('table', 'index') "
        "AND name NOT LIKE 'sqlite%' AND name NOT GLOB '*[^A-Za-z0-9_]*' ORDER BY type DESC",
        &objects, j->err));
    int result = PH_OK;
    while ((result = step(&j->old, objects, j->err)) == 1) {
        PH_LOCAL(finalize) sqlite3_stmt *create = NULL;
        if (!has_tables) {
            PH_TRY(prepare(&j->new, text_at(j, objects, 1), &create, j->err));
            PH_TRY(step(&j->new, create, j->err));
        } else if (sqlite3_column_int(objects, 2) != 0) {
            PH_TRY(copy_table(j, text_at(j, objects, 0)));
        }
    }
    return result;
}

/* Comes last, because the copied rows must fire no trigger. Without its triggers, the change journal counts as broken. */
static int copy_triggers_and_views(struct job *j)
{
    PH_LOCAL(finalize) sqlite3_stmt *objects = NULL;
    PH_TRY(prepare(
        &j->old,
        "SELECT sql FROM sqlite_master WHERE type IN ('trigger', 'view') AND name NOT GLOB 'changeJournal*'",
        &objects, j->err));
    int result = PH_OK;
    while ((result = step(&j->old, objects, j->err)) == 1) {
        PH_LOCAL(finalize) sqlite3_stmt *create = NULL;
        PH_TRY(prepare(&j->new, text_at(j, objects, 0), &create, j->err));
        PH_TRY(step(&j->new, create, j->err));
    }
    return result;
}

static int copy_database(struct job *j)
{
    static const char *const pragmas[] = {"page_size", "application_id", "user_version"};
    for (size_t i = 0; i < sizeof pragmas / sizeof pragmas[0]; i++) {
        const char *value = NULL;
        PH_TRY(read_text(j, &j->old, ph_arena_printf(j->arena, "PRAGMA %s", pragmas[i]), &value));
        PH_TRY(
            ph_sqlite_exec(&j->new, ph_arena_printf(j->arena, "PRAGMA %s = %s", pragmas[i], value), j->err));
    }
    PH_TRY(ph_sqlite_exec(&j->new, "PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; BEGIN", j->err));
    PH_TRY(copy_objects(j, false));
    return copy_objects(j, true);
}

/* ---- Replacing lost rows ---- */

/* Reports whether one of the values that LIST selects in the reference satisfies TEST in the new database. */
static bool has_match(struct job *j, const char *list, const char *test)
{
    PH_LOCAL(finalize) sqlite3_stmt *values = NULL;
    PH_LOCAL(finalize) sqlite3_stmt *lookup = NULL;
    bool is_found = false;
    if (prepare(&j->reference, list, &values, NULL) == PH_OK &&
        prepare(&j->new, test, &lookup, NULL) == PH_OK) {
        while (!is_found && sqlite3_step(values) == SQLITE_ROW) {
            sqlite3_bind_value(lookup, 1, sqlite3_column_value(values, 0));
            is_found = sqlite3_step(lookup) == SQLITE_ROW;
            sqlite3_reset(lookup);
        }
    }
    return is_found;
}

/* The first secret identifies a store. If that is lost, a common mailbox id or salted hash shows at least the same site. */
static bool is_same_store(struct job *j)
{
    static const char secret[] = "SELECT value FROM secret WHERE name = 'scram-nobody'";
    if (has_match(j, "SELECT 1", secret)) {
        return has_match(j, secret, "SELECT 1 FROM secret WHERE value = ?1");
    }
    return has_match(j, "SELECT id FROM mailbox", "SELECT 1 FROM mailbox WHERE id = ?1") ||
           has_match(j, "SELECT password FROM user WHERE password LIKE '$argon2%' LIMIT 100",
                     "SELECT 1 FROM user WHERE password = ?1");
}

static int replace_rows(struct job *j, const char *reference)
{
    const bool has_reference =
        reference != NULL &&
        open_file(&j->reference, ph_arena_printf(j->arena, "%s/posthouse.db", reference),
                  SQLITE_OPEN_READONLY, NULL) == PH_OK &&
        is_same_store(j);
    for (unsigned i = 0; i < RULE_COUNT; i++) {
        const struct rule *rule = &rules[i];
        bool is_whole = false;
        if (!j->is_incomplete[i]) {
            continue;
        }
        if (has_reference && rule->uses_reference &&
            (rule->twin == NULL || j->is_incomplete[rule_of(rule->twin)])) {
            PH_TRY(copy_rows(j, &j->reference, rule->table, "", &is_whole));
        }
        if (rule->derive != NULL) {
            PH_TRY(ph_sqlite_exec(
                &j->new, ph_arena_printf(j->arena, "INSERT OR IGNORE INTO %s %s", rule->table, rule->derive),
                j->err));
        }
    }
    return PH_OK;
}

/* ---- The whole ---- */

static int rebuild(struct job *j, const char *path, const char *new_path, const char *reference)
{
    const char *verdict = "";
    PH_TRY(open_file(&j->old, path, SQLITE_OPEN_READWRITE, j->err));
    const int result = read_text(j, &j->old, "PRAGMA quick_check(1)", &verdict);
    PH_TRY(result == PH_ECORRUPT ? PH_OK : result);
    j->salvage->is_damaged = strcmp(verdict, "ok") != 0;
    if (!j->salvage->is_damaged) {
        return PH_OK;
    }
    PH_TRY(open_file(&j->new, new_path, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE, j->err));
    PH_TRY(copy_database(j));
    PH_TRY(replace_rows(j, reference));
    PH_TRY(copy_triggers_and_views(j));
    return ph_sqlite_exec(&j->new, "COMMIT; PRAGMA journal_mode = WAL", j->err);
}

int ph_sqlite_salvage(const char *directory, const char *reference, struct ph_sqlite_salvage *out_salvage,
                      struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const char *path = ph_arena_printf(&arena, "%s/posthouse.db", directory);
    const char *new_path = ph_arena_printf(&arena, "%s/salvaged.db", directory);
    struct job j = {.salvage = out_salvage, .arena = &arena, .err = err};
    *out_salvage = (struct ph_sqlite_salvage){0};
    const int result = rebuild(&j, path, new_path, reference);
    ph_sqlite_disconnect(&j.reference);
    ph_sqlite_disconnect(&j.new);
    ph_sqlite_disconnect(&j.old);
    if (result != PH_OK || !out_salvage->is_damaged) {
        return result;
    }
    /* Closing leaves the write-ahead log if the checkpoint has failed. */
    if ((unlink(ph_arena_printf(&arena, "%s-wal", path)) != 0 && errno != ENOENT) ||
        rename(new_path, path) != 0) {
        return ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "cannot replace %.200s", path);
    }
    return PH_OK;
}
