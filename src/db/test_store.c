/* SPDX-License-Identifier: Apache-2.0 */
#include "db/test_store.h"

#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "db/cassandra/test_keyspace.h"
#include "db/encryption.h"
#include "db/sqlite/sqlite.h"
#include "db/statement_ids.h"

static int open_sqlite(struct ph_test_store *store, struct ph_error *err)
{
    const struct ph_sqlite_options options = {
        .directory = store->directory,
        .page_bytes = store->page_bytes,
        .database_bytes_max = store->bytes_max,
        .checkpoint_bytes = store->checkpoint_bytes,
        .clock = &ph_clock_system,
        .log = &store->log,
    };
    return ph_sqlite_open(&options, &store->db, err);
}

struct ph_test_engine ph_test_engines[] = {
    {"sqlite", open_sqlite, NULL},
#ifdef PH_WITH_CASSANDRA
    PH_TEST_KEYSPACE_ENGINE("cassandra", PH_CASSANDRA_LWT_FREE, false),
    PH_TEST_KEYSPACE_ENGINE("cassandra-lwt-james", PH_CASSANDRA_LWT, true),
    PH_TEST_KEYSPACE_ENGINE("cassandra-lwt", PH_CASSANDRA_LWT, false),
    PH_TEST_KEYSPACE_ENGINE("cassandra-deferred", PH_CASSANDRA_DEFERRED, false),
    PH_TEST_KEYSPACE_ENGINE("cassandra-james", PH_CASSANDRA_LWT_FREE, true),
#endif
};
unsigned ph_test_engine_count = 1;
unsigned ph_test_imap_engine_count = 1;

/* Only for programs that never take the first engine for SQLite. */
static void remove_sqlite(void)
{
    memmove(ph_test_engines, ph_test_engines + 1, sizeof ph_test_engines - sizeof ph_test_engines[0]);
    ph_test_engine_count--;
    ph_test_imap_engine_count--;
}

static __attribute__((constructor)) void look_for_cassandra(void)
{
    const unsigned all = sizeof ph_test_engines / sizeof ph_test_engines[0];
    if (all > 1 && getenv("POSTHOUSE_TEST_CASSANDRA") != NULL) {
        const bool wants_all = getenv("POSTHOUSE_TEST_LONG") != NULL;
        if (wants_all || getenv("POSTHOUSE_TEST_ENCRYPTED") == NULL) {
            ph_test_engine_count = wants_all ? all : 3;
            ph_test_imap_engine_count = wants_all ? all : 5;
        }
        if (getenv("POSTHOUSE_TEST_ONLY_CASSANDRA") != NULL) {
            remove_sqlite();
        }
    }
}

static void open_store(struct ph_test_store *store)
{
    struct ph_error err = {0};
    if (store->engine->open(store, &err) != PH_OK) {
        fail_msg("%s: %s", store->engine->name, err.text);
    }
    ph_db_set_cipher(store->db, store->cipher);
}

static struct ph_cipher *new_cipher(void)
{
    static const uint8_t key[PH_CIPHER_KEY_BYTES] = {1};
    return ph_cipher_new(key, &ph_rand_system);
}

struct ph_cipher *ph_test_cipher_if_wanted(void)
{
    return getenv("POSTHOUSE_TEST_ENCRYPTED") != NULL ? new_cipher() : NULL;
}

void ph_test_store_encrypt(struct ph_test_store *store)
{
    if (store->cipher == NULL) {
        store->cipher = new_cipher();
    }
    ph_db_set_cipher(store->db, store->cipher);
}

void ph_test_store_init(struct ph_test_store *store, const struct ph_test_engine *engine)
{
    *store = (struct ph_test_store){.engine = engine};
    snprintf(store->directory, sizeof store->directory, "/tmp/posthouse-test-XXXXXX");
    assert_non_null(mkdtemp(store->directory));
    ph_log_init(&store->log, STDERR_FILENO, PH_LOG_KV, PH_LOG_ERROR, &ph_clock_system);
    ph_uuid_gen_init(&store->ids, &ph_clock_system, &ph_rand_system);
    struct ph_error err = {0};
    if (engine->clear != NULL && engine->clear(store, &err) != PH_OK) {
        fail_msg("%s: %s", engine->name, err.text);
    }
    store->cipher = engine->is_shared ? NULL : ph_test_cipher_if_wanted();
    open_store(store);
}

void ph_test_store_reopen(struct ph_test_store *store)
{
    ph_db_close(&store->db);
    open_store(store);
}

static int remove_one(const char *path, const struct stat *status, int type, struct FTW *walk)
{
    (void)status;
    (void)type;
    (void)walk;
    return remove(path);
}

void ph_test_remove_tree(const char *directory)
{
    assert_int_equal(nftw(directory, remove_one, 16, FTW_DEPTH | FTW_PHYS), 0);
}

void ph_test_store_fini(struct ph_test_store *store)
{
    ph_db_close(&store->db);
    ph_cipher_free(&store->cipher);
    ph_uuid_gen_fini(&store->ids);
    ph_test_remove_tree(store->directory);
}

struct ph_db_traits ph_test_traits(const struct ph_test_engine *engine)
{
    struct ph_test_store store;
    ph_test_store_init(&store, engine);
    const struct ph_db_traits traits = *ph_db_traits(store.db);
    ph_test_store_fini(&store);
    return traits;
}

uint64_t ph_test_count(struct ph_db *db, ph_stmt_id stmt)
{
    struct ph_stmt_stats stats;
    ph_db_stats(db, stmt, &stats);
    return stats.count;
}

struct ph_test_cost ph_test_cost(struct ph_db *db)
{
    struct ph_test_cost cost = {0};
    struct ph_db_remote_stats remote;
    for (ph_db_remote_stats(db, &remote); remote.under_way > 0; ph_db_remote_stats(db, &remote)) {
        usleep(1000); /* what nobody waits for, as James's counters, is counted when it is answered */
    }
    for (unsigned i = 0; i < PH_STMT_COUNT; i++) {
        const struct ph_stmt_info *info = ph_stmt_info((ph_stmt_id)i);
        struct ph_stmt_stats stats;
        if (ph_bytes_starts(ph_bytes_str(info->name), PH_BYTES("CHANGE_LOG_"))) {
            continue; /* some depend on timing; tests/cassandra/test_change_log.py bounds the others */
        }
        ph_db_stats(db, (ph_stmt_id)i, &stats);
        *(info->kind == PH_STMT_READ ? &cost.reads : &cost.writes) += stats.count;
        cost.conditional += stats.conditional;
    }
    return cost;
}
