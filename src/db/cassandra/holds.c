/* SPDX-License-Identifier: Apache-2.0 */
/* As in finalize.c, the presence rows are checked before and after the lock-out, because an older process may start in between. */
#include "db/cassandra/holds.h"

#include "base/local.h"
#include "db/cassandra/engine.h"
#include "db/optional.h"
#include "net/pool.h"

enum { TEXT_BYTES = 256 };
/* Every datacenter has this setting before any hold is written. The profile cannot serve: an encrypted keyspace always admits holds. */
static const char USED_SETTING[] = "holds_used";

static int check_processes(const struct ph_cassandra *engine, struct ph_error *err)
{
    struct ph_cassandra_laggards laggards;
    PH_TRY(ph_cassandra_presence_laggards(engine->session, engine->keyspace.name, &laggards, err));
    return laggards.without_holds[0] != '\0'
               ? ph_fail(
                     err, PH_EBUSY,
                     "%.60s runs a release that ignores holds: upgrade or stop it first. A killed process "
                     "stays listed for two minutes.",
                     laggards.without_holds)
               : PH_OK;
}

/* Only `schema finalize` locks out 0.2.0, because the servers must first agree on the new tables. */
int ph_cassandra_lock_out(struct ph_db *db, enum ph_release oldest, struct ph_error *err)
{
    const struct ph_cassandra *engine = (const struct ph_cassandra *)db;
    struct ph_cassandra_remembered remembered;
    if (engine->keyspace.is_shared) {
        return ph_fail(err, PH_EDENIED,
                       "holds are not possible in a keyspace shared with James, which ignores them");
    }
    if (oldest > PH_RELEASE_0_2) {
        return ph_fail(err, PH_EDENIED, "0.2.0 can open the keyspace: run `posthouse schema finalize`");
    }
    PH_TRY(ph_cassandra_remembered_read(engine->session, engine->keyspace.name, &remembered, err));
    if (remembered.finalized_us == 0) {
        return ph_fail(err, PH_EDENIED, "holds need a finalized keyspace: run `posthouse schema finalize`");
    }
    if (remembered.profile != engine->keyspace.profile) {
        return ph_cassandra_fail_outdated(err);
    }
    if (!remembered.admits_holds) {
        PH_TRY(check_processes(engine, err));
        PH_TRY(ph_cassandra_profile_put(engine->session, &engine->keyspace, PH_CASSANDRA_HOLDS_SUFFIX, err));
    }
    PH_TRY(check_processes(engine, err));
    atomic_store(&db->oldest_release, oldest);
    return PH_OK;
}

int ph_cassandra_admit_holds(struct ph_db *db, struct ph_error *err)
{
    const struct ph_cassandra *engine = (const struct ph_cassandra *)db;
    return ph_cassandra_setting_put(engine->session, engine->keyspace.name, USED_SETTING, "true", err);
}

static int choose_consistency(const struct ph_cassandra *engine, enum ph_db_reach reach,
                              enum ph_cql_consistency *out_consistency, struct ph_error *err)
{
    *out_consistency = reach == PH_DB_EVERY_DATACENTER ? PH_CQL_EACH_QUORUM : PH_CQL_LOCAL_QUORUM;
    if (reach != PH_DB_EVERY_DATACENTER_IF_USED) {
        return PH_OK;
    }
    struct ph_cql_result *found = NULL;
    char text[TEXT_BYTES];
    (void)snprintf(text, sizeof text, "SELECT value FROM %s.settings WHERE name = '%s'",
                   engine->keyspace.name, USED_SETTING);
    const int result = ph_cassandra_ask(engine->session, text, PH_CQL_LOCAL_QUORUM, NULL, 0, &found, err);
    if (result == PH_OK && ph_cql_result_row_count(found) > 0) {
        *out_consistency = PH_CQL_EACH_QUORUM;
    }
    ph_cql_result_free(found);
    return result;
}

int ph_cassandra_find_annotation(struct ph_db *db, const struct ph_uuid *id, struct ph_bytes prefix,
                                 enum ph_db_reach reach, bool *out_is_found, struct ph_error *err)
{
    const struct ph_cassandra *engine = (const struct ph_cassandra *)db;
    struct ph_cql_result *found = NULL;
    struct ph_buf end = PH_BUF(SIZE_MAX);
    char text[TEXT_BYTES];
    (void)snprintf(text, sizeof text,
                   "SELECT key FROM %s.annotation WHERE mailboxId = ? AND key >= ? AND key < ? LIMIT 1",
                   engine->keyspace.name);
    ph_buf_bytes(&end, ph_bytes_first(prefix, prefix.len - 1));
    ph_buf_byte(&end, (uint8_t)(prefix.ptr[prefix.len - 1] + 1));
    const struct ph_cql_value values[] = {{id->b, PH_UUID_BYTES},
                                          {prefix.ptr, (int32_t)prefix.len},
                                          {ph_buf_view(&end).ptr, (int32_t)prefix.len}};
    ph_pool_blocking_begin();
    enum ph_cql_consistency consistency;
    int result = choose_consistency(engine, reach, &consistency, err);
    result = result == PH_OK ? ph_cassandra_ask(engine->session, text, consistency, values,
                                                sizeof values / sizeof values[0], &found, err)
                             : result;
    ph_pool_blocking_end();
    *out_is_found = result == PH_OK && ph_cql_result_row_count(found) > 0;
    ph_cql_result_free(found);
    ph_buf_fini(&end);
    /* ph_cassandra_ask takes every statement with values for a write. */
    return result == PH_EUNKNOWN_OUTCOME ? ph_fail(err, PH_EUNAVAILABLE, "a read of annotation timed out")
                                         : result;
}
