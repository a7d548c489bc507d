/* SPDX-License-Identifier: Apache-2.0 */
/* Who may open a store of SQLite, and which: its lock, files that are not ours, other formats, restored ones. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "db/sqlite/engine.h"
#include "db/statement_ids.h"
#include "db/test_store.h"

struct fixture {
    struct ph_test_store store;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);
    ph_test_store_init(&f->store, &ph_test_engines[0]);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    ph_test_store_fini(&f->store);
    free(f);
    return 0;
}

static void a_second_opening_is_told_who_has_it(void **state)
{
    struct fixture *f = *state;
    struct ph_error err = {0};
    struct ph_test_store second = f->store;
    assert_int_equal(second.engine->open(&second, &err), PH_EBUSY);
    char pid[32];
    snprintf(pid, sizeof pid, "process %ld ", (long)getpid());
    assert_non_null(strstr(err.text, pid));
}

static void spoil(const char *path, const char *sql, const char *octets)
{
    if (octets != NULL) {
        FILE *file = fopen(path, "w");
        assert_non_null(file);
        fputs(octets, file);
        fclose(file);
        return;
    }
    sqlite3 *handle = NULL;
    assert_int_equal(sqlite3_open(path, &handle), SQLITE_OK);
    assert_int_equal(sqlite3_exec(handle, sql, NULL, NULL, NULL), SQLITE_OK);
    sqlite3_close(handle);
}

static void a_file_that_is_not_ours_is_refused(void **state)
{
    struct fixture *f = *state;
    static const struct {
        const char *sql;
        const char *octets;
        int class;
        const char *words;
    } cases[] = {
        {"INSERT INTO settings VALUES ('upgrade', '0 bound')", NULL, PH_EINVALID,
         "is unfinished: run `posthouse schema upgrade`"},
        {"PRAGMA user_version = 11", NULL, PH_EINVALID, "run `posthouse schema upgrade`"},
        {"PRAGMA user_version = 1000", NULL, PH_EINVALID, "install a newer Posthouse"},
        {"PRAGMA application_id = 1", NULL, PH_EINVALID, "not a Posthouse database"},
        {NULL,
         "This is a letter, not a database. It is long enough to be looked at as one, though: more than a "
         "hundred octets long.\n",
         PH_ECORRUPT, "not a database"},
    };
    char path[128];
    snprintf(path, sizeof path, "%s/posthouse.db", f->store.directory);
    for (unsigned i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct ph_error err = {0};
        ph_db_close(&f->store.db);
        spoil(path, cases[i].sql, cases[i].octets);
        assert_int_equal(f->store.engine->open(&f->store, &err), cases[i].class);
        assert_non_null(strstr(err.text, cases[i].words));
        assert_null(f->store.db);
    }
    assert_int_equal(unlink(path), 0);
    struct ph_error err = {0};
    assert_int_equal(f->store.engine->open(&f->store, &err), PH_OK);
}

/* Of the mailbox whose id is the octet ID. */
static void read_numbers(const char *path, int id, int64_t *out_uid, int64_t *out_modseq)
{
    sqlite3 *handle = NULL;
    sqlite3_stmt *stmt = NULL;
    char sql[128];
    snprintf(
        sql, sizeof sql,
        "SELECT nextUid, nextModseq FROM messageCounter JOIN modseq USING (mailboxId) WHERE mailboxId = x'%02x'",
        (unsigned)id);
    assert_int_equal(sqlite3_open(path, &handle), SQLITE_OK);
    assert_int_equal(sqlite3_prepare_v2(handle, sql, -1, &stmt, NULL), SQLITE_OK);
    assert_int_equal(sqlite3_step(stmt), SQLITE_ROW);
    *out_uid = sqlite3_column_int64(stmt, 0);
    *out_modseq = sqlite3_column_int64(stmt, 1);
    sqlite3_finalize(stmt);
    sqlite3_close(handle);
}

/* A mailbox that was empty when the backup was made may have got messages since; and the backup may have been restored before. */
static void numbers_of_a_restored_store_were_never_given(void **state)
{
    struct fixture *f = *state;
    struct ph_error err = {0};
    char path[128];
    snprintf(path, sizeof path, "%s/posthouse.db", f->store.directory);
    ph_db_close(&f->store.db);
    int64_t last_uid[3] = {0, 1000000, 1000064};
    int64_t last_modseq[3] = {0, 1000000, 1000128};
    for (uint64_t age_s = 3600; age_s <= 7200; age_s += 3600) {
        spoil(
            path,
            "DELETE FROM mailbox; DELETE FROM messageCounter; DELETE FROM modseq;"
            "INSERT INTO mailbox VALUES (x'01', '#private', 'u', 'Empty', 7), (x'02', '#private', 'u', 'Full', 7);"
            "INSERT INTO messageCounter VALUES (x'02', 64), (x'03', 4294967290);"
            "INSERT INTO modseq VALUES (x'02', 128), (x'03', 1)",
            NULL);
        assert_int_equal(ph_sqlite_restored(path, f->store.directory, age_s, &err), PH_OK);
        for (int id = 1; id <= 2; id++) {
            int64_t uid;
            int64_t modseq;
            read_numbers(path, id, &uid, &modseq);
            assert_true(uid > last_uid[id] + 3600);
            assert_true(modseq > last_modseq[id] + 3600);
            last_uid[id] = uid;
            last_modseq[id] = modseq;
        }
        read_numbers(path, 3, &last_uid[0], &last_modseq[0]);
        assert_int_equal(last_uid[0], 4294967290);
    }
    assert_int_equal(f->store.engine->open(&f->store, &err), PH_OK);
}

static void a_directory_that_cannot_be_made_says_why(void **state)
{
    struct fixture *f = *state;
    struct ph_error err = {0};
    char below[128];
    snprintf(below, sizeof below, "%s/posthouse.db/below", f->store.directory);
    const struct ph_sqlite_options options = {
        .directory = below, .clock = &ph_clock_system, .log = &f->store.log};
    struct ph_db *db = NULL;
    assert_int_equal(ph_sqlite_open(&options, &db, &err), PH_EUNAVAILABLE);
    assert_non_null(strstr(err.text, "Not a directory"));
}

static void page_sizes_are_as_asked_and_stay(void **state)
{
    (void)state;
    static const unsigned sizes[] = {1024, 2048, 4096};
    for (unsigned i = 0; i < 3; i++) {
        struct ph_test_store store = {.engine = &ph_test_engines[0], .page_bytes = sizes[i]};
        snprintf(store.directory, sizeof store.directory, "/tmp/posthouse-test-XXXXXX");
        assert_non_null(mkdtemp(store.directory));
        ph_log_init(&store.log, STDERR_FILENO, PH_LOG_KV, PH_LOG_ERROR, &ph_clock_system);
        for (unsigned round = 0; round < 2; round++) {
            struct ph_error err = {0};
            assert_int_equal(store.engine->open(&store, &err), PH_OK);
            assert_int_equal(((struct ph_sqlite *)store.db)->checkpointer.frame_bytes, sizes[i] + 24);
            ph_db_close(&store.db);
            store.page_bytes = 4096;
        }
        ph_test_remove_tree(store.directory);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        TEST(a_second_opening_is_told_who_has_it),          TEST(a_file_that_is_not_ours_is_refused),
        TEST(numbers_of_a_restored_store_were_never_given), TEST(a_directory_that_cannot_be_made_says_why),
        cmocka_unit_test(page_sizes_are_as_asked_and_stay),
#undef TEST
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
