/* SPDX-License-Identifier: Apache-2.0 */
#include "db/cassandra/keyspace.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/local.h"
#include "base/thread.h"
#include "db/account_index.h"
#include "db/cassandra/agreement.h"
#include "db/cassandra/cql.h"
#include "db/cassandra/key_row.h"
#include "db/cassandra/profile_text.h"
#include "db/cassandra/replication.h"
#include "db/derived.h"
#include "db/format.h"
#include "db/separator.h"

enum { WHAT_BYTES_MIN = 40, WHAT_BYTES_MAX = 100 };

int ph_cassandra_fail(struct ph_error *err, enum ph_cql_status status, bool is_write, const char *what,
                      const char *text)
{
    static const int classes[] = {
        [PH_CQL_OK] = PH_EBUG,
        [PH_CQL_UNAVAILABLE] = PH_EUNAVAILABLE,
        [PH_CQL_OVERLOADED] = PH_EUNAVAILABLE, /* busy is what somebody else holds */
        [PH_CQL_TIMEOUT] = PH_EUNAVAILABLE,
        [PH_CQL_INVALID] = PH_EINVALID,
        [PH_CQL_DENIED] = PH_EDENIED,
        [PH_CQL_FAILED] = PH_EUNAVAILABLE,
        [PH_CQL_TOMBSTONES] = PH_EUNAVAILABLE,
    };
    int class = is_write && (status == PH_CQL_TIMEOUT || status == PH_CQL_FAILED) ? PH_EUNKNOWN_OUTCOME
                                                                                  : classes[status];
    /* The driver reports the level only in its text. */
    if ((status == PH_CQL_UNAVAILABLE || status == PH_CQL_TIMEOUT) &&
        strstr(text, "consistency: EachQuorum") != NULL) {
        const char *name = strstr(text, " in DC ");
        return ph_fail(err, class, "%s%.60s %s: try again when every datacenter responds (%.40s)",
                       name != NULL ? "datacenter " : "a datacenter",
                       name != NULL ? name + strlen(" in DC ") : "",
                       status == PH_CQL_TIMEOUT ? "timed out" : "is unreachable or has no quorum", what);
    }
    /* Cassandra's message says what to do, so WHAT is cut first. */
    const int room = (int)sizeof err->text - (int)sizeof ": " - (int)strnlen(text, sizeof err->text);
    const int what_len = room < WHAT_BYTES_MIN ? WHAT_BYTES_MIN : room;
    return ph_fail(err, class, "%.*s: %s", what_len < WHAT_BYTES_MAX ? what_len : WHAT_BYTES_MAX, what, text);
}

/* ---- One request, awaited ---- */

struct wait {
    pthread_mutex_t mutex;
    struct ph_cond cond;
    struct ph_cql_result *result;
};

static void wake(void *ctx, struct ph_cql_result *result)
{
    struct wait *wait = ctx;
    pthread_mutex_lock(&wait->mutex);
    wait->result = result;
    ph_cond_signal(&wait->cond);
    pthread_mutex_unlock(&wait->mutex);
}

int ph_cassandra_await(struct ph_cql_session *session, const struct ph_cql_statement *statement,
                       const struct ph_cql_value *values, size_t value_count,
                       const struct ph_cql_result *after, const char *what, struct ph_cql_result **out_result,
                       struct ph_error *err)
{
    struct wait wait = {.mutex = PTHREAD_MUTEX_INITIALIZER, .cond = PH_COND_INIT};
    const uint8_t *paging = NULL;
    size_t paging_len = 0;
    if (after != NULL) {
        (void)ph_cql_result_paging(after, &paging, &paging_len);
    }
    ph_cql_execute(session, statement, values, value_count, paging, paging_len, wake, &wait);
    pthread_mutex_lock(&wait.mutex);
    while (wait.result == NULL) {
        ph_cond_wait(&wait.cond, &wait.mutex);
    }
    pthread_mutex_unlock(&wait.mutex);
    enum ph_cql_status status = ph_cql_result_status(wait.result);
    if (status != PH_CQL_OK) {
        int result = ph_cassandra_fail(err, status, value_count > 0, what, ph_cql_result_error(wait.result));
        ph_cql_result_free(wait.result);
        return result;
    }
    *out_result = wait.result;
    return PH_OK;
}

int ph_cassandra_ask(struct ph_cql_session *session, const char *text, enum ph_cql_consistency consistency,
                     const struct ph_cql_value *values, size_t value_count, struct ph_cql_result **out_result,
                     struct ph_error *err)
{
    const struct ph_cql_settings settings = {.consistency = consistency, .is_idempotent = true};
    struct ph_cql_statement *statement = NULL;
    char error[PH_CQL_ERROR_MAX];
    enum ph_cql_status status = ph_cql_prepare(session, text, &settings, &statement, error);
    if (status != PH_CQL_OK) {
        return ph_cassandra_fail(err, status, false, text, error);
    }
    int result = ph_cassandra_await(session, statement, values, value_count, NULL, text, out_result, err);
    ph_cql_statement_free(statement);
    return result;
}

/* ---- What is remembered ---- */

bool ph_cassandra_cell_is(const struct ph_cql_result *result, size_t row, size_t column, const char *text)
{
    const uint8_t *ptr;
    size_t len;
    return ph_cql_result_cell(result, row, column, &ptr, &len) &&
           ph_bytes_eq(ph_bytes_of(ptr, len), ph_bytes_str(text));
}

static struct ph_bytes value_in(const struct ph_cql_result *settings, size_t row)
{
    const uint8_t *ptr;
    size_t len;
    return ph_cql_result_cell(settings, row, 1, &ptr, &len) ? ph_bytes_of(ptr, len) : PH_BYTES("");
}

static int take_profile(struct ph_bytes value, const char *keyspace,
                        struct ph_cassandra_remembered *remembered, struct ph_error *err)
{
    const struct ph_cassandra_profile_text text = ph_cassandra_profile_parse(value);
    remembered->is_there = true;
    remembered->format = text.format;
    remembered->key_row.is_encrypted |= text.is_encrypted;
    if (text.format > PH_DB_FORMAT) {
        return ph_fail(
            err, PH_ECORRUPT,
            "keyspace %s has format %llu, which is newer than this program's format %d: install the version that upgraded it",
            keyspace, (unsigned long long)text.format, PH_DB_FORMAT);
    }
    for (unsigned profile = 0; profile < PH_CASSANDRA_PROFILE_COUNT; profile++) {
        if (ph_bytes_eq(text.name,
                        ph_bytes_str(ph_cassandra_profile_name((enum ph_cassandra_profile)profile)))) {
            remembered->profile = (enum ph_cassandra_profile)profile;
            return PH_OK;
        }
    }
    return ph_fail(err, PH_ECORRUPT, "keyspace %s has a profile that this version does not support",
                   keyspace);
}

static int read_settings(struct ph_cql_session *session, const char *name,
                         struct ph_cassandra_remembered *out_remembered, struct ph_error *err)
{
    bool is_derived_complete = false;
    char text[320];
    snprintf(
        text, sizeof text,
        "SELECT name, value FROM %s.settings WHERE name IN ('profile', 'shared_with_james', '%s', '%s', '%s', '%s', '%s', '%s', '%s', '%s', '%s')",
        name, PH_CASSANDRA_IDENTITY, PH_CASSANDRA_CHANGE, PH_CASSANDRA_REKEY, PH_CASSANDRA_DERIVED_SINCE,
        PH_DB_SEPARATOR_SETTING, PH_CASSANDRA_DERIVED_COMPLETE, PH_CASSANDRA_DERIVED_WANTED,
        PH_DB_KEY_SETTING, PH_DB_UPGRADE_SETTING);
    struct ph_cql_result *found = NULL;
    int result = ph_cassandra_ask(session, text, PH_CQL_LOCAL_QUORUM, NULL, 0, &found, err);
    if (result != PH_OK) {
        return result;
    }
    for (size_t row = 0; row < ph_cql_result_row_count(found); row++) {
        if (ph_cassandra_cell_is(found, row, 0, PH_CASSANDRA_PROFILE)) {
            result = take_profile(value_in(found, row), name, out_remembered, err);
        } else if (ph_cassandra_cell_is(found, row, 0, PH_CASSANDRA_DERIVED_SINCE)) {
            (void)!ph_bytes_to_u64(value_in(found, row), &out_remembered->derived.since_us);
        } else if (ph_cassandra_cell_is(found, row, 0, PH_CASSANDRA_DERIVED_COMPLETE)) {
            is_derived_complete = true;
        } else if (ph_cassandra_cell_is(found, row, 0, PH_CASSANDRA_DERIVED_WANTED)) {
            out_remembered->derived.is_wanted = true;
        } else if (ph_cassandra_cell_is(found, row, 0, PH_DB_UPGRADE_SETTING)) {
            out_remembered->is_upgrading = true;
        } else if (ph_cassandra_cell_is(found, row, 0, "shared_with_james")) {
            out_remembered->is_shared = ph_cassandra_cell_is(found, row, 1, "true");
        } else if (ph_cassandra_cell_is(found, row, 0, PH_CASSANDRA_IDENTITY)) {
            out_remembered->has_identity = true;
        } else if (ph_cassandra_cell_is(found, row, 0, PH_CASSANDRA_CHANGE)) {
            out_remembered->is_changing = true;
        } else if (ph_cassandra_cell_is(found, row, 0, PH_DB_KEY_SETTING)) {
            const struct ph_bytes value = value_in(found, row);
            struct ph_db_key_row *key_row = &out_remembered->key_row;
            key_row->is_encrypted = true;
            snprintf(key_row->text, sizeof key_row->text, "%.*s", (int)value.len, (const char *)value.ptr);
        } else if (ph_cassandra_cell_is(found, row, 0, PH_CASSANDRA_REKEY)) {
            out_remembered->has_old_keys = true;
        } else if (ph_cassandra_cell_is(found, row, 0, PH_DB_SEPARATOR_SETTING)) {
            out_remembered->has_slash_separator = ph_cassandra_cell_is(found, row, 1, "/");
        }
    }
    out_remembered->has_old_keys =
        out_remembered->has_old_keys && out_remembered->profile == PH_CASSANDRA_LWT;
    out_remembered->has_slash_separator = out_remembered->has_slash_separator && !out_remembered->is_shared;
    out_remembered->derived.is_on_demand = out_remembered->derived.since_us != 0 && !is_derived_complete;
    ph_cql_result_free(found);
    return result;
}

/* ROWS is a table, with a WHERE clause or without. */
static int find_row(struct ph_cql_session *session, const char *keyspace, const char *rows,
                    enum ph_cql_consistency level, bool *out_is_found, struct ph_error *err)
{
    char text[192];
    struct ph_cql_result *found = NULL;
    snprintf(text, sizeof text, "SELECT * FROM %s.%s LIMIT 1", keyspace, rows);
    const int result = ph_cassandra_ask(session, text, level, NULL, 0, &found, err);
    *out_is_found = result == PH_OK && ph_cql_result_row_count(found) > 0;
    ph_cql_result_free(found);
    return result;
}

int ph_cassandra_remembered_read(struct ph_cql_session *session, const char *name,
                                 struct ph_cassandra_remembered *out_remembered, struct ph_error *err)
{
    struct ph_replication_report replication;
    bool is_elsewhere = false;
    *out_remembered = (struct ph_cassandra_remembered){0};
    PH_TRY(ph_cassandra_replication_check(session, name, &replication, err));
    out_remembered->has_replication = replication.is_recorded;
    PH_TRY(read_settings(session, name, out_remembered, err));
    if (!out_remembered->is_there) {
        /* A recorded keyspace may be in the middle of its creation, which needs only a quorum of each datacenter. */
        const enum ph_cql_consistency level = replication.is_recorded ? PH_CQL_EACH_QUORUM : PH_CQL_ALL;
        /* Not the row "profile": the read would repair it, and the next process would take the datacenter for complete. */
        PH_TRY(
            find_row(session, name, "settings WHERE name = 'shared_with_james'", level, &is_elsewhere, err));
        /* An interrupted creation has that row too, but no server has stored a secret there. */
        PH_TRY(is_elsewhere && replication.is_recorded
                   ? find_row(session, name, "secret", level, &is_elsewhere, err)
                   : PH_OK);
    }
    return is_elsewhere ? ph_cassandra_fail_without_data(session, err) : PH_OK;
}

int ph_cassandra_has_settings(struct ph_cql_session *session, const char *keyspace, bool *out_has,
                              struct ph_error *err)
{
    bool is_new = false;
    PH_TRY(ph_cassandra_replication_find_new(session, keyspace, &is_new, err));
    /* `schema upgrade` writes the profile again in every datacenter, but the identity only with the first record. */
    const char *row =
        is_new ? "settings WHERE name = '" PH_CASSANDRA_IDENTITY "'" : "settings WHERE name = 'profile'";
    return find_row(session, keyspace, row, PH_CQL_LOCAL_QUORUM, out_has, err);
}

int ph_cassandra_was_used(struct ph_cql_session *session, const char *keyspace, bool *out_was_used,
                          struct ph_error *err)
{
    struct ph_error cause = {0};
    const int result = find_row(session, keyspace, "secret", PH_CQL_LOCAL_QUORUM, out_was_used, &cause);
    return result == PH_OK || result == PH_EINVALID ? PH_OK : ph_fail(err, result, "%s", cause.text);
}

int ph_cassandra_setting_put(struct ph_cql_session *session, const char *keyspace, const char *name,
                             const char *value, struct ph_error *err)
{
    char text[128];
    snprintf(text, sizeof text,
             value == NULL ? "DELETE FROM %s.settings WHERE name = ?"
                           : "INSERT INTO %s.settings (name, value) VALUES (?, ?)",
             keyspace);
    const struct ph_cql_value values[] = {
        {(const uint8_t *)name, (int32_t)strlen(name)},
        {(const uint8_t *)value, value == NULL ? PH_CQL_NULL : (int32_t)strlen(value)},
    };
    struct ph_cql_result *done = NULL;
    int result =
        ph_cassandra_ask(session, text, PH_CQL_EACH_QUORUM, values, value == NULL ? 1 : 2, &done, err);
    if (result == PH_OK) {
        ph_cql_result_free(done);
    }
    return result;
}

/* The name is for who reads it, the number for who compares. */
static int put_identity(struct ph_cql_session *session, const char *keyspace, struct ph_error *err)
{
    char text[80];
    uint64_t number;
    ph_rand_fill(&ph_rand_system, &number, sizeof number);
    snprintf(text, sizeof text, "%s/%016llx", keyspace, (unsigned long long)number);
    return ph_cassandra_setting_put(session, keyspace, PH_CASSANDRA_IDENTITY, text, err);
}

int ph_cassandra_profile_put(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                             struct ph_error *err)
{
    char value[PH_CASSANDRA_PROFILE_TEXT_MAX];
    ph_cassandra_profile_format(ph_cassandra_profile_name(keyspace->profile), keyspace->is_encrypted, value);
    return ph_cassandra_setting_put(session, keyspace->name, PH_CASSANDRA_PROFILE, value, err);
}

uint64_t ph_cassandra_first_timestamp(void)
{
    return (UINT64_C(1) << 44) - (ph_real_us(&ph_clock_system) / 1000);
}

/* A snapshot that is loaded into a new keyspace must keep its own format, so this row gives way to any other. */
static int put_first_profile(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                             struct ph_error *err)
{
    char value[PH_CASSANDRA_PROFILE_TEXT_MAX];
    char text[192];
    struct ph_cql_result *done = NULL;
    bool is_there = false;
    ph_cassandra_profile_format(ph_cassandra_profile_name(keyspace->profile), keyspace->is_encrypted, value);
    snprintf(text, sizeof text,
             "INSERT INTO %s.settings (name, value) VALUES ('" PH_CASSANDRA_PROFILE
             "', ?) USING TIMESTAMP %llu",
             keyspace->name, (unsigned long long)ph_cassandra_first_timestamp());
    int result = ph_cassandra_ask(session, text, PH_CQL_EACH_QUORUM,
                                  &(struct ph_cql_value){(const uint8_t *)value, (int32_t)strlen(value)}, 1,
                                  &done, err);
    ph_cql_result_free(done);
    if (result == PH_OK) { /* it gives way to a tombstone too */
        result = find_row(session, keyspace->name, "settings WHERE name = 'profile'", PH_CQL_LOCAL_QUORUM,
                          &is_there, err);
    }
    return result != PH_OK || is_there ? result : ph_cassandra_profile_put(session, keyspace, err);
}

int ph_cassandra_derived_since_put(struct ph_cql_session *session, const char *keyspace, uint64_t since_us,
                                   struct ph_error *err)
{
    char value[24];
    snprintf(value, sizeof value, "%llu", (unsigned long long)since_us);
    return ph_cassandra_setting_put(session, keyspace, PH_CASSANDRA_DERIVED_SINCE, value, err);
}

/* Records the key row, the separator and the state of the derived tables. A keyspace that is taken over from James keeps '.', and its
 * mail has no derived rows. */
static int put_new_settings(struct ph_cql_session *session, struct ph_cassandra_keyspace *keyspace,
                            struct ph_error *err)
{
    bool has_mailboxes = false;
    PH_TRY(find_row(session, keyspace->name, "mailbox", PH_CQL_LOCAL_QUORUM, &has_mailboxes, err));
    if (keyspace->new_key_row != NULL && !keyspace->is_encrypted) {
        if (has_mailboxes) {
            return ph_fail(err, PH_EINVALID,
                           "keyspace %s already has mail, so it cannot be encrypted: remove "
                           "store.encryption_key_file, or use `posthouse store migrate`",
                           keyspace->name);
        }
        PH_TRY(ph_cassandra_key_row_create(session, keyspace, err));
        keyspace->is_encrypted = true;
    }
    if (keyspace->has_slash_separator && !has_mailboxes) {
        PH_TRY(ph_cassandra_setting_put(session, keyspace->name, PH_DB_SEPARATOR_SETTING, "/", err));
    }
    const bool is_on_demand = keyspace->derived.is_on_demand;
    const uint64_t since_us =
        is_on_demand || has_mailboxes ? ph_real_us(&ph_clock_system) : PH_DB_DERIVED_SINCE_CREATION;
    PH_TRY(ph_cassandra_derived_since_put(session, keyspace->name, since_us, err));
    return is_on_demand ? PH_OK
                        : ph_cassandra_setting_put(session, keyspace->name, PH_CASSANDRA_DERIVED_COMPLETE,
                                                   "true", err);
}

int ph_cassandra_has_account_index(struct ph_cql_session *session, const char *keyspace, bool *out_has,
                                   struct ph_error *err)
{
    return find_row(session, keyspace,
                    PH_DB_ACCOUNT_INDEX_TABLE " WHERE kind = '" PH_INDEX_COMPLETE "' AND scope = ''",
                    PH_CQL_LOCAL_QUORUM, out_has, err);
}

/* Marks the account index as complete if there is nothing to put into it. */
static int begin_account_index(struct ph_cql_session *session, const char *keyspace, struct ph_error *err)
{
    static const char *const tables[] = {"user", "rrt", "admintoken"};
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++) {
        bool has_rows = false;
        const int result = find_row(session, keyspace, tables[i], PH_CQL_LOCAL_QUORUM, &has_rows, err);
        if (result != PH_OK || has_rows) {
            return result;
        }
    }
    struct ph_cql_ready ready;
    struct ph_cql_result *done = NULL;
    int result =
        ph_cql_make_ready(ph_cql_info(PH_CQL_ID_ACCOUNT_INDEX_COMPLETE)->text, keyspace, &ready, err);
    result = result == PH_OK ? ph_cassandra_ask(session, ready.text, PH_CQL_EACH_QUORUM, NULL, 0, &done, err)
                             : result;
    ph_cql_result_free(done);
    free(ready.text);
    return result;
}

int ph_cassandra_identify(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                          const struct ph_cassandra_remembered *remembered, struct ph_error *err)
{
    PH_TRY(remembered->has_replication ? PH_OK
                                       : ph_cassandra_replication_record(session, keyspace->name, NULL, err));
    PH_TRY(remembered->has_identity ? PH_OK : put_identity(session, keyspace->name, err));
    return ph_cassandra_setting_put(session, keyspace->name, "shared_with_james",
                                    keyspace->is_shared ? "true" : "false", err);
}

int ph_cassandra_remembered_write(struct ph_cql_session *session,
                                  const struct ph_cassandra_keyspace *keyspace, struct ph_error *err)
{
    struct ph_cassandra_remembered remembered;
    ph_cassandra_await_agreement(session);
    PH_TRY(ph_cassandra_remembered_read(session, keyspace->name, &remembered, err));
    struct ph_cassandra_keyspace recorded = *keyspace;
    recorded.is_encrypted = remembered.key_row.is_encrypted;
    PH_TRY(ph_cassandra_identify(session, keyspace, &remembered, err));
    if (!remembered.is_there && !keyspace->is_shared) {
        PH_TRY(put_new_settings(session, &recorded, err));
        PH_TRY(begin_account_index(session, keyspace->name, err));
    } else if (!keyspace->is_shared && remembered.derived.since_us == 0) { /* the row is lost */
        PH_TRY(ph_cassandra_derived_since_put(session, keyspace->name, ph_real_us(&ph_clock_system), err));
    }
    /* The profile last: without it the rest counts for nothing. */
    return remembered.is_changing ? ph_cassandra_profile_put(session, &recorded, err)
                                  : put_first_profile(session, &recorded, err);
}

int ph_cassandra_check_format(const struct ph_cassandra_remembered *remembered,
                              const struct ph_cassandra_keyspace *keyspace, struct ph_error *err)
{
    const char *name = keyspace->name;
    if (!remembered->is_there) {
        return ph_fail(err, PH_EINVALID,
                       "keyspace %s has no recorded profile yet: " PH_DB_UPGRADE_ADVICE " once", name);
    }
    if (remembered->format != PH_DB_FORMAT) {
        return ph_fail(err, PH_EINVALID,
                       "keyspace %s has an older format: stop all servers and " PH_DB_UPGRADE_ADVICE, name);
    }
    if (remembered->is_upgrading && !keyspace->is_upgrading) {
        return ph_fail(err, PH_EINVALID, "keyspace %s has an unfinished upgrade: " PH_DB_UPGRADE_ADVICE,
                       name);
    }
    return remembered->is_upgrading == keyspace->is_upgrading
               ? PH_OK
               : ph_fail(err, PH_EINVALID, "another command has finished the upgrade of keyspace %s", name);
}

int ph_cassandra_remembered_agree(const struct ph_cassandra_remembered *remembered,
                                  const struct ph_cassandra_keyspace *keyspace, struct ph_error *err)
{
    PH_TRY(ph_cassandra_check_format(remembered, keyspace, err));
    if (remembered->is_changing) {
        return ph_fail(err, PH_EUNAVAILABLE,
                       "keyspace %s has an unfinished profile change: let `posthouse schema upgrade "
                       "--profile` finish, or run it again",
                       keyspace->name);
    }
    if (remembered->profile != keyspace->profile) {
        return ph_fail(
            err, PH_EINVALID,
            "keyspace %s uses profile %s, but this node is configured for %s: set cassandra.profile",
            keyspace->name, ph_cassandra_profile_name(remembered->profile),
            ph_cassandra_profile_name(keyspace->profile));
    }
    if (remembered->is_shared != keyspace->is_shared) {
        return ph_fail(err, PH_EINVALID,
                       "keyspace %s is %sshared with James, but this node's configuration differs: set "
                       "cassandra.shared_with_james",
                       keyspace->name, remembered->is_shared ? "" : "not ");
    }
    return PH_OK;
}
