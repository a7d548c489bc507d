/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the query plan of every named statement, of every statement in a trigger, and of every statement that the full-text index runs.
 * A plan may scan a whole table or build a temporary b-tree only if it is listed here with a reason.
 *
 * The stores are never analyzed, so an empty database has the same plans as a full one.
 */
#include <ctype.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/buf.h"
#include "base/mem.h"
#include "db/sqlite/engine.h"
#include "db/statement_ids.h"
#include "db/test_store.h"
#include "db/text_index.h"

enum cost { SCANS = 1, SORTS = 2 };

static const struct allowance {
    const char *name; /* of a statement; for the full-text index, the start of its SQL */
    unsigned costs;
    const char *reason;
} allowed[] = {
    {"ADMIN_TOKEN_LIST", SCANS | SORTS, "returns the whole table"},
    {"APP_PASSWORD_ALL", SCANS, "returns the whole table"},
    {"MIGRATE_ACME_STATES", SCANS, "returns the whole table"},
    {"MIGRATE_ANNOTATIONS", SCANS, "returns the whole table"},
    {"MIGRATE_AUDIT_RECORDS", SCANS, "returns the whole table"},
    {"MIGRATE_DIRECTORY_LINKS", SCANS, "returns the whole table"},
    {"MIGRATE_DKIM_KEYS", SCANS, "returns the whole table"},
    {"MIGRATE_DOMAINS", SCANS, "returns the whole table"},
    {"MIGRATE_MAILBOXES", SCANS, "returns the whole table"},
    {"MIGRATE_MAPPINGS", SCANS, "returns the whole table"},
    {"MIGRATE_SECRETS", SCANS, "returns the whole table"},
    {"MIGRATE_SUBMISSIONS", SCANS, "returns the whole table"},
    {"MIGRATE_SUBSCRIPTIONS", SCANS, "returns the whole table"},
    {"MIGRATE_USERS", SCANS, "returns the whole table"},
    {"QUOTA_LIMIT_LIST", SCANS | SORTS, "returns the whole table"},
    {"SEGMENT_LIST", SCANS, "returns the whole table, one row per segment file"},
    {"TASK_LIST", SCANS, "returns the whole table"},
    {"QUOTA_LIMIT_ANY", SCANS, "stops at the first match"},
    {"BLOB_NEWEST_FIRST", SCANS, "recovery stops at the first row that was durable"},
    {"BLOB_LAST_BEFORE", SCANS, "only for a segment whose verified part ends in zeros"},
    {"BLOB_MESSAGES", SCANS, "once per start, and only after a power cut tore a record"},
    {"EXPUNGED_INSERT_OF", SORTS, "sorts only the UIDs of the request"},
    {"METADATA_COUNT_TRUTH", SCANS, "once per task that reads the whole table anyway"},
    {"METADATA_COUNT_PROJECTION", SCANS, "once per task that reads the whole table anyway"},
    {"METADATA_FIRST_ID", SCANS, "reads only the first row"},
    {"CHECK_TABLE_NAME", SCANS, "reads only the schema"},
    {"CHECK_SIZE", SCANS, "once per check"},
    {"CHECK_SEGMENT_SNAPSHOT", SCANS, "once per check"},
    {"CHECK_CONTENT_LISTED", SCANS, "once per 262,144 suspect blobs, before a repair removes content"},
    {"CHECK_PATH_RESTORE", SCANS, "only to repair a mailbox that lost its name"},
    {"SELECT id, kinds FROM mailbox", SCANS, "returns the whole table"},
    {"SELECT (SELECT sum(messages) FROM block)", SCANS, "statistics, on an administrator's request"},
};
enum { ALLOWED_COUNT = sizeof allowed / sizeof allowed[0], TRACED_MAX = 64 };

static unsigned costs_seen[ALLOWED_COUNT];

/* ---- Plans ---- */

static bool starts(const char *text, const char *start)
{
    return ph_bytes_starts(ph_bytes_str(text), ph_bytes_str(start));
}

/* Tests whether STEP reads a result that the statement built itself. PLAN holds the earlier steps, one per line. */
static bool reads_own_result(const char *step, const char *plan)
{
    const char *name = strchr(step, ' ') + 1;
    int len = (int)strcspn(name, " ");
    char materialized[96];
    char coroutine[96];
    snprintf(materialized, sizeof materialized, "MATERIALIZE %.*s\n", len, name);
    snprintf(coroutine, sizeof coroutine, "CO-ROUTINE %.*s\n", len, name);
    return strstr(plan, materialized) != NULL || strstr(plan, coroutine) != NULL ||
           strstr(step, "CONSTANT ROW") != NULL || strstr(step, "-ROW VALUES CLAUSE") != NULL ||
           starts(name, "pragma_");
}

static unsigned cost_of_step(const char *step, const char *plan)
{
    if (strstr(step, "TEMP B-TREE") != NULL) {
        return SORTS;
    }
    if ((!starts(step, "SCAN ") && !starts(step, "SEARCH ")) || reads_own_result(step, plan)) {
        return 0;
    }
    /* A search is a scan too if it has no constraint, builds its own index, or names only the namespace that all mailboxes share. */
    return starts(step, "SCAN ") || strchr(step, '(') == NULL || strstr(step, "AUTOMATIC") != NULL ||
                   strstr(step, "ANY(") != NULL || strstr(step, "(namespace=?)") != NULL
               ? SCANS
               : 0;
}

static unsigned costs_of(sqlite3 *db, const char *sql, struct ph_buf *plan)
{
    char *explain = sqlite3_mprintf("EXPLAIN QUERY PLAN %s", sql);
    sqlite3_stmt *stmt = NULL;
    unsigned costs = 0;
    if (sqlite3_prepare_v2(db, explain, -1, &stmt, NULL) != SQLITE_OK) {
        fail_msg("%s: %s", sql, sqlite3_errmsg(db));
    }
    while (sqlite3_step(stmt) == SQLITE_ROW) {
        const char *step = (const char *)sqlite3_column_text(stmt, 3);
        costs |= cost_of_step(step, ph_buf_cstr(plan));
        ph_buf_printf(plan, "%s\n", step);
    }
    assert_int_equal(sqlite3_finalize(stmt), SQLITE_OK);
    sqlite3_free(explain);
    return costs;
}

/* Returns 1 and prints the plan if SQL costs more than NAME is allowed to. */
static unsigned count_violation(sqlite3 *db, const char *name, const char *sql)
{
    struct ph_buf plan = PH_BUF(SIZE_MAX);
    unsigned costs = costs_of(db, sql, &plan);
    for (size_t i = 0; i < ALLOWED_COUNT; i++) {
        if (strcmp(name, allowed[i].name) == 0 || (name == sql && starts(sql, allowed[i].name))) {
            costs_seen[i] |= costs;
            costs &= ~allowed[i].costs;
        }
    }
    if (costs != 0) {
        print_error("%s %s:\n%s", name, (costs & SCANS) != 0 ? "scans a table" : "sorts", ph_buf_cstr(&plan));
    }
    ph_buf_fini(&plan);
    return costs != 0;
}

/* ---- The store ---- */

struct fixture {
    struct ph_test_store store;
    sqlite3 *db;
};

static int set_up(void **state)
{
    struct fixture *f = ph_zalloc(sizeof *f);
    char path[128];
    ph_test_store_init(&f->store, &ph_test_engines[0]);
    snprintf(path, sizeof path, "%s/posthouse.db", f->store.directory);
    *state = f;
    return sqlite3_open_v2(path, &f->db, SQLITE_OPEN_READWRITE, NULL);
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    int rc = sqlite3_close(f->db);
    ph_test_store_fini(&f->store);
    free(f);
    return rc;
}

static void scans_and_sorts_are_recognized(void **state)
{
    static const struct {
        const char *sql;
        unsigned costs;
    } cases[] = {
        {"SELECT size FROM blobs WHERE id > ?1 ORDER BY id", 0},
        {"SELECT size FROM blobs b WHERE segment = ?1", SCANS},
        {"SELECT max(offset) FROM blobs WHERE segment = ?1", SCANS},
        {"SELECT user FROM mailboxPathV3 WHERE namespace = ?1 AND mailboxId = ?2", SCANS},
        {"DELETE FROM pop3metadata WHERE size = ?1", SCANS},
        {"SELECT id FROM blobs WHERE id > ?1 ORDER BY size LIMIT 1", SORTS},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct ph_buf plan = PH_BUF(SIZE_MAX);
        assert_int_equal(costs_of(((struct fixture *)*state)->db, cases[i].sql, &plan), cases[i].costs);
        ph_buf_fini(&plan);
    }
}

static void named_statements_use_keys(void **state)
{
    unsigned violations = 0;
    unsigned count = 0;
    for (ph_stmt_id stmt = 0; stmt < PH_STMT_COUNT; stmt++) {
        const struct ph_stmt_info *info = ph_stmt_info(stmt);
        if (info->sql != NULL && info->sql[0] != '\0') {
            violations += count_violation(((struct fixture *)*state)->db, info->name, info->sql);
            count++;
        }
    }
    assert_int_equal(violations, 0);
    assert_true(count > 150);
}

/* Appends TEXT with each OLD.column and NEW.column replaced by a parameter. */
static void append_with_parameters(struct ph_buf *sql, const char *text, const char *end)
{
    while (text < end) {
        if (starts(text, "OLD.") || starts(text, "NEW.")) {
            for (text += 4; isalnum((unsigned char)*text) || *text == '_'; text++) {
            }
            ph_buf_byte(sql, '?');
        } else {
            ph_buf_byte(sql, (uint8_t)*text++);
        }
    }
}

/* A statement's plan leaves out its triggers, so their conditions and statements are explained one by one. */
static unsigned count_trigger_violations(sqlite3 *db, const char *name, const char *text, unsigned *count)
{
    const char *body = strstr(text, " BEGIN ");
    const char *condition = strstr(text, " WHEN ");
    struct ph_buf sql = PH_BUF(SIZE_MAX);
    unsigned violations = 0;
    assert_non_null(body);
    if (condition != NULL && condition < body) {
        ph_buf_str(&sql, "SELECT ");
        append_with_parameters(&sql, condition + strlen(" WHEN "), body);
        violations += count_violation(db, name, ph_buf_cstr(&sql));
    }
    body += strlen(" BEGIN ");
    for (const char *end = strchr(body, ';'); end != NULL; body = end + 1, end = strchr(body, ';')) {
        ph_buf_clear(&sql);
        append_with_parameters(&sql, body, end);
        violations += count_violation(db, name, ph_buf_cstr(&sql));
        (*count)++;
    }
    ph_buf_fini(&sql);
    return violations;
}

static void triggers_use_keys(void **state)
{
    sqlite3 *db = ((struct fixture *)*state)->db;
    sqlite3_stmt *triggers = NULL;
    unsigned violations = 0;
    unsigned count = 0;
    assert_int_equal(sqlite3_prepare_v2(db, "SELECT name, sql FROM sqlite_master WHERE type = 'trigger'", -1,
                                        &triggers, NULL),
                     SQLITE_OK);
    while (sqlite3_step(triggers) == SQLITE_ROW) {
        violations += count_trigger_violations(db, (const char *)sqlite3_column_text(triggers, 0),
                                               (const char *)sqlite3_column_text(triggers, 1), &count);
    }
    assert_int_equal(sqlite3_finalize(triggers), SQLITE_OK);
    assert_int_equal(violations, 0);
    assert_true(count >= 15);
}

/* Whether SQLite keeps a statement journal for SQL: it fires a trigger, and a function or a constraint can abort it. */
static bool needs_journal(sqlite3 *db, const char *sql)
{
    enum { OPCODE = 1, P2 = 3, ON_ERROR_ABORT = 2 };
    char *explain = sqlite3_mprintf("EXPLAIN %s", sql);
    sqlite3_stmt *stmt = NULL;
    bool has_trigger = false;
    bool can_abort = false;
    assert_int_equal(sqlite3_prepare_v2(db, explain, -1, &stmt, NULL), SQLITE_OK);
    while (sqlite3_step(stmt) == SQLITE_ROW) {
        const char *opcode = (const char *)sqlite3_column_text(stmt, OPCODE);
        has_trigger = has_trigger || starts(opcode, "Program");
        can_abort = can_abort || starts(opcode, "Function") ||
                    (starts(opcode, "Halt") && sqlite3_column_int(stmt, P2) == ON_ERROR_ABORT);
    }
    assert_int_equal(sqlite3_finalize(stmt), SQLITE_OK);
    sqlite3_free(explain);
    return has_trigger && can_abort;
}

static void common_writes_need_no_statement_journal(void **state)
{
    static const ph_stmt_id common[] = {
        PH_STMT_MESSAGE_ID_INSERT,        PH_STMT_MESSAGE_ID_INSERT_KEPT,
        PH_STMT_IMAP_UID_SET_FLAGS,       PH_STMT_MESSAGE_ID_DELETE,
        PH_STMT_MESSAGE_ID_DELETE_MARKED, PH_STMT_MESSAGE_ID_DELETE_OF,
        PH_STMT_IMAP_UID_DELETE,          PH_STMT_QUEUE_CONTENT_DELETE,
        PH_STMT_EXPUNGED_INSERT,          PH_STMT_MESSAGE_ID_SET_FLAGS_RANGE,
    };
    sqlite3 *db = ((struct fixture *)*state)->db;
    assert_true(needs_journal(db, "DELETE FROM messageIdTable WHERE uid = random()"));
    for (size_t i = 0; i < sizeof common / sizeof common[0]; i++) {
        if (needs_journal(db, ph_stmt_info(common[i])->sql)) {
            fail_msg("%s needs a statement journal", ph_stmt_info(common[i])->name);
        }
    }
}

/* listing_writes.c switches the triggers off, and does the work of this one itself. */
static void only_one_trigger_watches_updates_of_the_listing(void **state)
{
    static const char sql[] =
        "SELECT group_concat(name) FROM sqlite_master "
        "WHERE type = 'trigger' AND tbl_name = 'messageIdTable' AND sql LIKE '% UPDATE %ON messageIdTable%'";
    sqlite3_stmt *stmt = NULL;
    assert_int_equal(sqlite3_prepare_v2(((struct fixture *)*state)->db, sql, -1, &stmt, NULL), SQLITE_OK);
    assert_int_equal(sqlite3_step(stmt), SQLITE_ROW);
    assert_string_equal((const char *)sqlite3_column_text(stmt, 0), "mailboxindex_changed");
    assert_int_equal(sqlite3_finalize(stmt), SQLITE_OK);
}

/* ---- The full-text index: its statements are private, so they are traced while each of its functions runs ---- */

static char *traced[TRACED_MAX];
static size_t traced_count;

static int trace(unsigned event, void *ctx, void *stmt, void *text)
{
    (void)event;
    (void)ctx;
    (void)text;
    const char *sql = sqlite3_sql(stmt);
    if (starts(sql, "SELECT") || starts(sql, "INSERT") || starts(sql, "UPDATE") || starts(sql, "DELETE") ||
        starts(sql, "WITH")) {
        assert_true(traced_count < TRACED_MAX);
        traced[traced_count++] = ph_strdup(sql);
    }
    return 0;
}

static int trace_connection(sqlite3 *db, const char **error, const struct sqlite3_api_routines *api)
{
    (void)error;
    (void)api;
    return sqlite3_trace_v2(db, SQLITE_TRACE_STMT, trace, NULL);
}

static int ignore_block(struct ph_bytes data, void *ctx)
{
    (void)data;
    (void)ctx;
    return PH_OK;
}

static void ignore_mailbox(const struct ph_uuid *mailbox, unsigned kinds, void *ctx)
{
    (void)mailbox;
    (void)kinds;
    (void)ctx;
}

static void use_text_index(const char *path)
{
    static const struct ph_uuid id = {{1}};
    const struct ph_text_block block = {id, 1, ph_bytes_of(&id, sizeof id), PH_BYTES("words")};
    struct ph_text_file *file = NULL;
    struct ph_text_block_row *rows;
    struct ph_error err = {0};
    struct ph_arena arena;
    size_t count;
    uint64_t total;
    bool was_damaged = false;
    ph_arena_init(&arena, 0);
    assert_int_equal(ph_text_file_open(path, NULL, &file, &was_damaged, &err), PH_OK);
    assert_int_equal(ph_text_file_put_mailbox(file, &id, 1, &err), PH_OK);
    assert_int_equal(ph_text_file_put_mailbox(file, &id, 0, &err), PH_OK);
    assert_int_equal(ph_text_file_replace(file, &id, &block, &id, 1, &err), PH_OK);
    assert_int_equal(ph_text_file_list(file, &id, false, &arena, &rows, &count, &err), PH_OK);
    assert_int_equal(ph_text_file_list(file, &id, true, &arena, &rows, &count, &err), PH_OK);
    assert_int_equal(ph_text_file_read(file, &id, &id, ignore_block, NULL, &err), PH_OK);
    assert_int_equal(ph_text_file_mailboxes(file, ignore_mailbox, NULL, &err), PH_OK);
    assert_int_equal(ph_text_file_totals(file, &total, &total, &err), PH_OK);
    ph_text_file_close(&file);
    ph_arena_fini(&arena);
}

static void the_full_text_index_uses_keys(void **state)
{
    char path[128];
    sqlite3 *db = NULL;
    unsigned violations = 0;
    snprintf(path, sizeof path, "%s/text-index.db", ((struct fixture *)*state)->store.directory);
    assert_int_equal(sqlite3_auto_extension((void (*)(void))trace_connection), SQLITE_OK);
    use_text_index(path);
    sqlite3_reset_auto_extension();
    assert_int_equal(sqlite3_open_v2(path, &db, SQLITE_OPEN_READWRITE, NULL), SQLITE_OK);
    for (size_t i = 0; i < traced_count; i++) {
        violations += count_violation(db, traced[i], traced[i]);
        free(traced[i]);
    }
    assert_int_equal(sqlite3_close(db), SQLITE_OK);
    assert_int_equal(violations, 0);
    assert_true(traced_count >= 9);
}

/* Runs last. A newer SQLite may avoid one of an entry's two costs, but an entry without any is stale. */
static void every_allowance_is_needed(void **state)
{
    (void)state;
    for (size_t i = 0; i < ALLOWED_COUNT; i++) {
        if ((costs_seen[i] & allowed[i].costs) == 0) {
            fail_msg("%s is allowed (%s), but neither scans nor sorts", allowed[i].name, allowed[i].reason);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(scans_and_sorts_are_recognized),
        cmocka_unit_test(named_statements_use_keys),
        cmocka_unit_test(triggers_use_keys),
        cmocka_unit_test(common_writes_need_no_statement_journal),
        cmocka_unit_test(only_one_trigger_watches_updates_of_the_listing),
        cmocka_unit_test(the_full_text_index_uses_keys),
        cmocka_unit_test(every_allowance_is_needed),
    };
    print_message("SQLite %s\n", sqlite3_libversion());
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
