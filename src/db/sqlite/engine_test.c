/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What is SQLite's own: the table of statements against the schema, a full disk, the companion, the log, kill -9.
 */
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "db/sqlite/engine.h"
#include "db/statement_ids.h"
#include "db/test_store.h"

struct fixture {
    struct ph_test_store store;
    struct ph_arena arena;
    struct ph_uuid mailbox;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);
    ph_test_store_init(&f->store, &ph_test_engines[0]);
    ph_arena_init(&f->arena, 0);
    f->mailbox = ph_uuid_gen_next(&f->store.ids);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    ph_test_store_fini(&f->store);
    ph_arena_fini(&f->arena);
    free(f);
    return 0;
}

static void quiet(struct fixture *f)
{
    f->store.log.level = PH_LOG_ERROR + 1;
}

static int write_row(struct fixture *f, int64_t size, struct ph_uuid *out_id)
{
    struct ph_error err = {0};
    struct ph_plan plan;
    *out_id = ph_uuid_gen_next(&f->store.ids);
    ph_arena_reset(&f->arena);
    ph_plan_init(&plan, &f->arena);
    ph_plan_add(&plan, PH_STAGE_PROJECTION, PH_STMT_POP3_METADATA_INSERT, ph_uuid_value(&f->mailbox),
                ph_uuid_value(out_id), ph_i64(size));
    return ph_db_apply(f->store.db, &plan, &err);
}

static int delete_row(struct fixture *f, const struct ph_uuid *id)
{
    struct ph_error err = {0};
    struct ph_plan plan;
    ph_arena_reset(&f->arena);
    ph_plan_init(&plan, &f->arena);
    ph_plan_add(&plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_POP3_METADATA_DELETE, ph_uuid_value(&f->mailbox),
                ph_uuid_value(id));
    return ph_db_apply(f->store.db, &plan, &err);
}

static unsigned count_rows(struct fixture *f)
{
    struct ph_error err = {0};
    struct ph_rows *rows;
    unsigned count = 0;
    int result =
        ph_db_query(f->store.db, &rows, &err, PH_STMT_POP3_METADATA_LIST, ph_uuid_value(&f->mailbox));
    assert_int_equal(result, PH_OK);
    while ((result = ph_rows_next(rows, &err)) == 1) {
        count++;
    }
    assert_int_equal(result, 0);
    ph_rows_end(&rows);
    return count;
}

/* ---- Statements and schema ---- */

static void every_statement_fits_the_schema(void **state)
{
    struct fixture *f = *state;
    sqlite3 *handle = ((struct ph_sqlite *)f->store.db)->writer.connection.handle;
    for (unsigned i = 0; i < PH_STMT_COUNT; i++) {
        const struct ph_stmt_info *info = ph_stmt_info((ph_stmt_id)i);
        sqlite3_stmt *stmt = NULL;
        if (info->sql == NULL) {
            struct ph_rows *rows = NULL;
            struct ph_error err = {0};
            assert_true(info->kind == PH_STMT_WRITE ||
                        ph_db_query_values(f->store.db, (ph_stmt_id)i, NULL, 0, &rows, &err) == PH_EINVALID);
            continue;
        }
        if (info->sql[0] == '\0') {
            assert_int_equal(info->kind, PH_STMT_WRITE);
            continue;
        }
        if (sqlite3_prepare_v2(handle, info->sql, -1, &stmt, NULL) != SQLITE_OK) {
            fail_msg("%s: %s", info->name, sqlite3_errmsg(handle));
        }
        if ((sqlite3_stmt_readonly(stmt) != 0) !=
            (info->kind == PH_STMT_READ || i == PH_STMT_MESSAGE_ID_REQUIRE)) {
            fail_msg("%s is not the kind that it says", info->name);
        }
        assert_true(sqlite3_bind_parameter_count(stmt) <= PH_SQLITE_PARAMS_MAX);
        sqlite3_finalize(stmt);
    }
}

static void settings_are_those_that_durability_needs(void **state)
{
    struct fixture *f = *state;
    sqlite3 *handle = ((struct ph_sqlite *)f->store.db)->writer.connection.handle;
    static const struct {
        const char *sql;
        const char *value;
    } expected[] = {
        {"PRAGMA journal_mode", "wal"},     {"PRAGMA synchronous", "2"},      {"PRAGMA foreign_keys", "0"},
        {"PRAGMA wal_autocheckpoint", "0"}, {"PRAGMA integrity_check", "ok"},
    };
    for (unsigned i = 0; i < sizeof expected / sizeof expected[0]; i++) {
        sqlite3_stmt *stmt = NULL;
        assert_int_equal(sqlite3_prepare_v2(handle, expected[i].sql, -1, &stmt, NULL), SQLITE_OK);
        assert_int_equal(sqlite3_step(stmt), SQLITE_ROW);
        assert_string_equal((const char *)sqlite3_column_text(stmt, 0), expected[i].value);
        sqlite3_finalize(stmt);
    }
}

/* ---- A full disk ---- */

static void a_full_database_says_so_and_service_resumes(void **state)
{
    struct fixture *f = *state;
    quiet(f);
    f->store.bytes_max = 160U << 10;
    ph_test_store_reopen(&f->store);
    enum { MOST = 10000 };
    struct ph_uuid *ids = calloc(MOST, sizeof *ids);
    unsigned count = 0;
    int result = PH_OK;
    while (count < MOST && (result = write_row(f, 1, &ids[count])) == PH_OK) {
        count++;
    }
    assert_int_equal(result, PH_EFULL);
    assert_true(count > 100);
    assert_int_equal(count_rows(f), count);
    for (unsigned i = 0; i < count; i++) {
        assert_int_equal(delete_row(f, &ids[i]), PH_OK);
    }
    for (unsigned i = 0; i < count / 2; i++) {
        assert_int_equal(write_row(f, 1, &ids[i]), PH_OK);
    }
    assert_int_equal(count_rows(f), count / 2);
    free(ids);
}

static void a_write_without_room_says_so_and_service_resumes(void **state)
{
    struct fixture *f = *state;
    quiet(f);
    struct ph_uuid id;
    struct rlimit old;
    struct stat log;
    char path[128];
    snprintf(path, sizeof path, "%s/posthouse.db-wal", f->store.directory);
    assert_int_equal(write_row(f, 1, &id), PH_OK);
    assert_int_equal(stat(path, &log), 0);
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &old), 0);
    void (*handler)(int) = signal(SIGXFSZ, SIG_IGN);
    /* In the middle of the next frame: a torn one is left behind. */
    const struct rlimit tight = {(rlim_t)log.st_size + 700, old.rlim_max};
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &tight), 0);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(write_row(f, 1, &id), PH_EFULL);
    }
    assert_int_equal(count_rows(f), 1);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &old), 0);
    signal(SIGXFSZ, handler);
    assert_int_equal(write_row(f, 1, &id), PH_OK);
    assert_int_equal(count_rows(f), 2);
    ph_test_store_reopen(&f->store);
    assert_int_equal(count_rows(f), 2);
}

/* ---- The companion ---- */

struct companion {
    struct fixture *f;
    struct ph_uuid id;
    unsigned begun;
    unsigned finished;
    int begin_result;
    int finish_result;
};

static int companion_begin(void *ctx, struct ph_plan *plan)
{
    struct companion *companion = ctx;
    companion->begun++;
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_POP3_METADATA_INSERT,
                ph_uuid_value(&companion->f->mailbox), ph_uuid_value(&companion->id), ph_i64(7));
    return companion->begin_result;
}

static int companion_finish(void *ctx, struct ph_error *err)
{
    struct companion *companion = ctx;
    companion->finished++;
    return companion->finish_result == PH_OK ? PH_OK : ph_fail(err, companion->finish_result, "no sync");
}

static void the_companion_joins_each_commit_and_can_fail_it(void **state)
{
    struct fixture *f = *state;
    quiet(f);
    struct companion companion = {.f = f, .id = ph_uuid_gen_next(&f->store.ids)};
    const struct ph_db_companion functions = {&companion, companion_begin, companion_finish};
    struct ph_uuid id;
    ph_db_set_companion(f->store.db, &functions);

    assert_int_equal(write_row(f, 1, &id), PH_OK);
    assert_int_equal(companion.begun, 1);
    assert_int_equal(companion.finished, 1);
    assert_int_equal(count_rows(f), 2); /* with the companion's own */

    companion.finish_result = PH_EUNAVAILABLE;
    assert_int_equal(write_row(f, 1, &id), PH_EUNKNOWN_OUTCOME);

    companion.finish_result = PH_OK;
    companion.begin_result = PH_EFULL;
    companion.id = ph_uuid_gen_next(&f->store.ids);
    assert_int_equal(write_row(f, 1, &id), PH_EFULL);
    assert_int_equal(count_rows(f), 3); /* of the failed transaction nothing */

    ph_db_set_companion(f->store.db, NULL);
    assert_int_equal(write_row(f, 1, &id), PH_OK);
    assert_int_equal(companion.begun, 3);
    assert_int_equal(companion.finished, 2);
}

/* ---- Batches ---- */

static void count_done(struct ph_plan *plan, int result, void *ctx)
{
    (void)plan;
    atomic_fetch_add((atomic_uint *)ctx, result == PH_OK ? 1 : 0);
}

/* As many write at once, and wait for each other's sync; and then again one alone, who waits for nobody for ever. */
static void who_comes_alone_behind_many_is_applied(void **state)
{
    struct fixture *f = *state;
    enum { ROUNDS = 20, TOGETHER = 16 };
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct ph_plan plans[TOGETHER];
        struct ph_arena arenas[TOGETHER];
        atomic_uint done = 0;
        for (unsigned i = 0; i < TOGETHER; i++) {
            struct ph_uuid id = ph_uuid_gen_next(&f->store.ids);
            ph_arena_init(&arenas[i], 0);
            ph_plan_init(&plans[i], &arenas[i]);
            ph_plan_add(&plans[i], PH_STAGE_PROJECTION, PH_STMT_POP3_METADATA_INSERT,
                        ph_uuid_value(&f->mailbox), ph_uuid_value(&id), ph_i64(i));
            ph_db_submit(f->store.db, &plans[i], count_done, &done);
        }
        struct ph_uuid id;
        assert_int_equal(write_row(f, 1, &id), PH_OK);
        assert_int_equal(atomic_load(&done), TOGETHER); /* in the order of being submitted */
        assert_int_equal(write_row(f, 1, &id), PH_OK);
        for (unsigned i = 0; i < TOGETHER; i++) {
            ph_arena_fini(&arenas[i]);
        }
    }
    assert_int_equal(count_rows(f), ROUNDS * (TOGETHER + 2));
}

/* ---- The log ---- */

static void the_log_starts_anew_under_constant_writing(void **state)
{
    struct fixture *f = *state;
    f->store.checkpoint_bytes = 24U << 10;
    ph_test_store_reopen(&f->store);
    struct ph_sqlite_writer *writer = &((struct ph_sqlite *)f->store.db)->writer;
    unsigned restarts = 0;
    unsigned written = 0;
    unsigned last = 0;
    while (restarts < 3 && written < 20000) {
        struct ph_uuid id;
        assert_int_equal(write_row(f, 1, &id), PH_OK);
        written++;
        /* The completion came after the hook that sets it. */
        unsigned frames = writer->log_frames;
        restarts += frames < last ? 1 : 0;
        last = frames;
    }
    assert_int_equal(restarts, 3);
    assert_int_equal(count_rows(f), written);
    ph_test_store_reopen(&f->store);
    assert_int_equal(count_rows(f), written);
}

static void a_reader_that_stays_does_not_stop_the_writer(void **state)
{
    struct fixture *f = *state;
    f->store.checkpoint_bytes = 24U << 10;
    ph_test_store_reopen(&f->store);
    struct ph_uuid id;
    struct ph_error err = {0};
    struct ph_rows *rows;
    assert_int_equal(write_row(f, 1, &id), PH_OK);
    assert_int_equal(write_row(f, 1, &id), PH_OK);
    assert_int_equal(
        ph_db_query(f->store.db, &rows, &err, PH_STMT_POP3_METADATA_LIST, ph_uuid_value(&f->mailbox)), PH_OK);
    assert_int_equal(ph_rows_next(rows, &err), 1);
    for (int i = 0; i < 150; i++) {
        assert_int_equal(write_row(f, 1, &id), PH_OK);
    }
    assert_int_equal(ph_rows_next(rows, &err), 1);
    assert_int_equal(ph_rows_next(rows, &err), 0);
    ph_rows_end(&rows);
    assert_int_equal(count_rows(f), 152);
}

/* 16 MiB in one plan: far below the threshold, but readers would feel it. */
enum { LONG_NAME = 200 << 10, NAMES = 80 };
static char *write_long_names(struct fixture *f)
{
    char *name = malloc(LONG_NAME);
    struct ph_error err = {0};
    struct ph_plan plan;
    memset(name, 'n', LONG_NAME);
    ph_arena_reset(&f->arena);
    ph_plan_init(&plan, &f->arena);
    for (unsigned i = 0; i < NAMES; i++) {
        ph_plan_add(&plan, PH_STAGE_TRUTH, PH_STMT_MAILBOX_PATH_INSERT, ph_text_str("u@example.org"),
                    ph_text(ph_bytes_of(name, LONG_NAME - i)), ph_uuid_value(&f->mailbox), ph_i64(1));
    }
    assert_int_equal(ph_db_apply(f->store.db, &plan, &err), PH_OK);
    return name;
}

static void a_long_log_is_moved_when_nobody_writes(void **state)
{
    struct fixture *f = *state;
    const struct ph_sqlite *engine = (const struct ph_sqlite *)f->store.db;
    struct ph_uuid id;
    free(write_long_names(f));
    assert_int_equal(write_row(f, 1, &id), PH_OK);
    unsigned frames = atomic_load(&engine->checkpointer.frames);
    assert_true(frames > 4096);
    for (unsigned i = 0; i < 2000 && atomic_load(&engine->checkpointer.moved) < frames; i++) {
        usleep(10000);
    }
    assert_true(atomic_load(&engine->checkpointer.moved) >= frames);
    assert_int_equal(write_row(f, 1, &id), PH_OK);
    assert_int_equal(write_row(f, 1, &id), PH_OK);
    assert_true(engine->writer.log_frames < 100);
}

/* Around the sizes at which the log is written out, and past what the writer's cache holds. */
static void transactions_of_any_size_come_back(void **state)
{
    struct fixture *f = *state;
    unsigned total = 0;
    for (unsigned rows = 1; rows < 3000; rows += 1 + rows / 3) {
        struct ph_error err = {0};
        struct ph_plan plan;
        ph_arena_reset(&f->arena);
        ph_plan_init(&plan, &f->arena);
        for (unsigned i = 0; i < rows; i++) {
            struct ph_uuid id = ph_uuid_gen_next(&f->store.ids);
            ph_plan_add(&plan, PH_STAGE_PROJECTION, PH_STMT_POP3_METADATA_INSERT, ph_uuid_value(&f->mailbox),
                        ph_uuid_value(&id), ph_i64(i));
        }
        assert_int_equal(ph_db_apply(f->store.db, &plan, &err), PH_OK);
        total += rows;
        assert_int_equal(count_rows(f), total);
    }
    char *name = write_long_names(f);
    struct ph_error err = {0};
    ph_test_store_reopen(&f->store);
    assert_int_equal(count_rows(f), total);
    struct ph_rows *rows;
    unsigned names = 0;
    assert_int_equal(
        ph_db_query(f->store.db, &rows, &err, PH_STMT_MAILBOX_PATH_LIST, ph_text_str("u@example.org")),
        PH_OK);
    struct ph_bytes stored;
    while (ph_rows_next(rows, &err) == 1 && ph_row_bytes(rows, 0, &stored)) {
        assert_memory_equal(stored.ptr, name, stored.len);
        names++;
    }
    ph_rows_end(&rows);
    assert_int_equal(names, NAMES);
    free(name);
}

/* ---- kill -9 ---- */

/* The child writes row after row and says each that was reported done, until it is killed. */
static void child_main(struct ph_test_store *store, const struct ph_uuid *mailbox, int pipe_fd)
{
    struct fixture child = {.store = *store, .mailbox = *mailbox};
    struct ph_error err = {0};
    ph_arena_init(&child.arena, 0);
    if (store->engine->open(&child.store, &err) != PH_OK) {
        _exit(1);
    }
    for (;;) {
        struct ph_uuid id;
        if (write_row(&child, 1, &id) != PH_OK || write(pipe_fd, id.b, sizeof id.b) != (ssize_t)sizeof id.b) {
            _exit(1);
        }
    }
}

static void what_was_reported_done_survives_a_kill(void **state)
{
    struct fixture *f = *state;
    for (unsigned round = 0; round < 4; round++) {
        int fds[2];
        ph_db_close(&f->store.db);
        unsigned before_kill = 0;
        assert_int_equal(pipe(fds), 0);
        pid_t child = fork();
        assert_true(child >= 0);
        if (child == 0) {
            close(fds[0]);
            child_main(&f->store, &f->mailbox, fds[1]);
        }
        close(fds[1]);
        f->mailbox.b[0]++; /* the next round has a mailbox of its own */
        struct ph_uuid id;
        while (before_kill < 20 + round * 13 && read(fds[0], id.b, sizeof id.b) == (ssize_t)sizeof id.b) {
            before_kill++;
        }
        kill(child, SIGKILL);
        int status;
        assert_int_equal(waitpid(child, &status, 0), child);
        assert_true(WIFSIGNALED(status));
        while (read(fds[0], id.b, sizeof id.b) == (ssize_t)sizeof id.b) {
            before_kill++;
        }
        close(fds[0]);
        ph_test_store_reopen(&f->store);
        f->mailbox.b[0]--;
        unsigned count = count_rows(f);
        f->mailbox.b[0]++;
        assert_in_range(count, before_kill, before_kill + 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        TEST(every_statement_fits_the_schema),
        TEST(settings_are_those_that_durability_needs),
        TEST(a_full_database_says_so_and_service_resumes),
        TEST(a_write_without_room_says_so_and_service_resumes),
        TEST(the_companion_joins_each_commit_and_can_fail_it),
        TEST(who_comes_alone_behind_many_is_applied),
        TEST(the_log_starts_anew_under_constant_writing),
        TEST(a_long_log_is_moved_when_nobody_writes),
        TEST(a_reader_that_stays_does_not_stop_the_writer),
        TEST(transactions_of_any_size_come_back),
        TEST(what_was_reported_done_survives_a_kill),
#undef TEST
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
