/* SPDX-License-Identifier: Apache-2.0 */
#include "db/cassandra/holds.h"

#include "db/cassandra/engine.h"
#include "net/pool.h"

enum { TEXT_BYTES = 256 };
/* Every datacenter has this setting before any hold is written. */
static const char USED_SETTING[] = "holds_used";

int ph_cassandra_admit_holds(struct ph_db *db, struct ph_error *err)
{
    const struct ph_cassandra *engine = (const struct ph_cassandra *)db;
    if (engine->keyspace.is_shared) {
        return ph_fail(err, PH_EDENIED,
                       "holds are not possible in a keyspace shared with James, which ignores them");
    }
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
