/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mail that was written with a data key is lost if another key replaces it. Two things could cause that:
 *
 * - Concurrent runs of `schema create`. They agree on one row with a conditional insert of a temporary proposal.
 * - Snapshots that are loaded into a new keyspace. The first row gets a timestamp that is the lower the later it is written, so the
 *   snapshot's row wins. A conditional statement cannot set a timestamp, which is why the proposal is a row of its own.
 */
#include "db/cassandra/key_row.h"

#include <stdio.h>

#include "db/cassandra/cassandra.h"

enum { STATEMENT_BYTES = 256, PROPOSAL_SECONDS = 3600 };

static struct ph_cql_value text_value(const char *text)
{
    return (struct ph_cql_value){(const uint8_t *)text, (int32_t)strlen(text)};
}

/* Runs the write TEXT in all datacenters. The caller frees *OUT_RESULT, unless the call fails. */
static int run(struct ph_cql_session *session, const char *text, const struct ph_cql_value *values,
               size_t count, struct ph_cql_result **out_result, struct ph_error *err)
{
    const struct ph_cql_settings settings = {.consistency = PH_CQL_EACH_QUORUM,
                                             .serial_consistency = PH_CQL_SERIAL};
    struct ph_cql_statement *statement = NULL;
    char error[PH_CQL_ERROR_MAX];
    const char *what = "cannot write the key row in every datacenter";
    const enum ph_cql_status status = ph_cql_prepare(session, text, &settings, &statement, error);
    if (status != PH_CQL_OK) {
        return ph_cassandra_fail(err, status, false, what, error);
    }
    const int result = ph_cassandra_await(session, statement, values, count, NULL, what, out_result, err);
    ph_cql_statement_free(statement);
    return result;
}

static bool is_applied(const struct ph_cql_result *result)
{
    return ph_cql_result_row_count(result) == 1 && ph_cassandra_cell_is(result, 0, 0, "\1");
}

static int put_first(struct ph_cql_session *session, const char *keyspace, struct ph_cql_value row,
                     struct ph_error *err)
{
    char text[STATEMENT_BYTES];
    struct ph_cql_result *done = NULL;
    (void)snprintf(text, sizeof text,
                   "INSERT INTO %s.settings (name, value) VALUES ('" PH_DB_KEY_SETTING
                   "', ?) USING TIMESTAMP %llu",
                   keyspace, (unsigned long long)ph_cassandra_first_timestamp());
    const int result = run(session, text, &row, 1, &done, err);
    if (result == PH_OK) {
        ph_cql_result_free(done);
    }
    return result;
}

int ph_cassandra_key_row_create(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                                struct ph_error *err)
{
    enum { VALUE_COLUMN = 2 }; /* after [applied] and name */
    char text[STATEMENT_BYTES];
    struct ph_cql_result *agreed = NULL;
    struct ph_cql_value row = text_value(keyspace->new_key_row);
    (void)snprintf(text, sizeof text,
                   "INSERT INTO %s.settings (name, value) VALUES ('" PH_DB_KEY_SETTING
                   "_proposal', ?) IF NOT EXISTS USING TTL %d",
                   keyspace->name, PROPOSAL_SECONDS);
    int result = run(session, text, &row, 1, &agreed, err);
    if (result != PH_OK) {
        return result;
    }
    const uint8_t *ptr = NULL;
    size_t len = 0;
    if (is_applied(agreed)) {
        result = put_first(session, keyspace->name, row, err);
    } else if (ph_cql_result_row_count(agreed) == 1 &&
               ph_cql_result_cell(agreed, 0, VALUE_COLUMN, &ptr, &len)) {
        result = put_first(session, keyspace->name, (struct ph_cql_value){ptr, (int32_t)len}, err);
    } else {
        result =
            ph_fail(err, PH_EBUSY, "the key row of keyspace %s was not agreed: try again", keyspace->name);
    }
    ph_cql_result_free(agreed);
    return result;
}

int ph_cassandra_key_row_get(struct ph_db *db, struct ph_db_key_row *out_row, struct ph_error *err)
{
    const struct ph_cassandra_keyspace *keyspace = ph_cassandra_keyspace_of(db);
    struct ph_cassandra_remembered remembered = {0};
    const int result = keyspace->is_encrypted ? ph_cassandra_remembered_read(ph_cassandra_session(db),
                                                                             keyspace->name, &remembered, err)
                                              : PH_OK;
    *out_row = remembered.key_row;
    out_row->is_encrypted = keyspace->is_encrypted;
    return result;
}

int ph_cassandra_key_row_replace(struct ph_db *db, const char *before, const char *after,
                                 bool *out_is_applied, struct ph_error *err)
{
    char text[STATEMENT_BYTES];
    struct ph_cql_result *done = NULL;
    const struct ph_cql_value values[] = {text_value(after), text_value(before)};
    (void)snprintf(text, sizeof text,
                   "UPDATE %s.settings SET value = ? WHERE name = '" PH_DB_KEY_SETTING "' IF value = ?",
                   ph_cassandra_keyspace_of(db)->name);
    const int result = run(ph_cassandra_session(db), text, values, 2, &done, err);
    *out_is_applied = result == PH_OK && is_applied(done);
    if (result == PH_OK) {
        ph_cql_result_free(done);
    }
    return result;
}
