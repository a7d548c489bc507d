/* SPDX-License-Identifier: Apache-2.0 */
#include "db/cassandra/restored_tables.h"

#include <stdio.h>

#include "base/local.h"

enum { TEXT_BYTES = 160 };

enum condition { ALWAYS, LOCAL_USERS, OWN_CONTENT, JAMES_CONTENT, UID_COUNTERS };

/* TABLE has rows whenever WITNESS has. */
static const struct rule {
    const char *table;
    const char *witness;
    enum condition condition;
} rules[] = {
    {"domains", "user", LOCAL_USERS},           {"user", "mailboxPathV3", LOCAL_USERS},
    {"mailbox", "mailboxPathV3", ALWAYS},       {"mailboxPathV3", "mailbox", ALWAYS},
    {"imapUidTable", "pop3metadata", ALWAYS}, /* messageIdTable can have rows that are no messages */
    {"messageIdTable", "imapUidTable", ALWAYS}, {"messageCounter", "imapUidTable", UID_COUNTERS},
    {"modseq", "imapUidTable", UID_COUNTERS},   {"content", "imapUidTable", OWN_CONTENT},
    {"blobs", "imapUidTable", JAMES_CONTENT},   {"blobParts", "imapUidTable", JAMES_CONTENT},
};

static bool applies(const struct rule *rule, const struct ph_restored_tables *tables)
{
    const struct ph_cassandra_keyspace *keyspace = tables->keyspace;
    switch (rule->condition) {
    case LOCAL_USERS: return tables->has_users && !keyspace->is_shared; /* James may have its own directory */
    case OWN_CONTENT: return tables->has_content && !keyspace->is_shared;
    case JAMES_CONTENT: return tables->has_content && keyspace->is_shared;
    case UID_COUNTERS: return keyspace->profile == PH_CASSANDRA_LWT;
    case ALWAYS: break;
    }
    return true;
}

static int has_rows(struct ph_cql_session *session, const char *keyspace, const char *table, bool *out_has,
                    struct ph_error *err)
{
    char text[TEXT_BYTES];
    struct ph_cql_result *found = NULL;
    snprintf(text, sizeof text, "SELECT * FROM %s.%s LIMIT 1", keyspace, table);
    char error[PH_CQL_ERROR_MAX];
    const enum ph_cql_status status = ph_cql_run(session, text, &found, error);
    /* A table with too many tombstones to read was not left out. */
    *out_has = status == PH_CQL_TOMBSTONES || (status == PH_CQL_OK && ph_cql_result_row_count(found) > 0);
    ph_cql_result_free(found);
    return status == PH_CQL_OK || *out_has ? PH_OK : ph_cassandra_fail(err, status, false, text, error);
}

static int is_broken(struct ph_cql_session *session, const char *keyspace, const struct rule *rule,
                     bool *out_is_broken, struct ph_error *err)
{
    bool is_filled = false;
    const int result = has_rows(session, keyspace, rule->table, &is_filled, err);
    *out_is_broken = false;
    return result == PH_OK && !is_filled ? has_rows(session, keyspace, rule->witness, out_is_broken, err)
                                         : result;
}

int ph_cassandra_restored_tables_check(struct ph_cql_session *session,
                                       const struct ph_restored_tables *tables, struct ph_error *err)
{
    bool is_complete = true;
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++) {
        bool is_missing = false;
        if (applies(&rules[i], tables)) {
            PH_TRY(is_broken(session, tables->keyspace->name, &rules[i], &is_missing, err));
        }
        if (is_missing) {
            char text[TEXT_BYTES];
            snprintf(text, sizeof text, "table %s is empty, but %s has rows", rules[i].table,
                     rules[i].witness);
            tables->each(text, NULL, tables->ctx);
            is_complete = false;
        }
    }
    return is_complete
               ? PH_OK
               : ph_fail(
                     err, PH_EINVALID,
                     "keyspace %s is incomplete, and was not changed: load the empty tables and run "
                     "this command again, or add --force if no backup has them; see docs/cluster/backup.md",
                     tables->keyspace->name);
}
