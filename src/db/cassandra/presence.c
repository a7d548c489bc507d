/* SPDX-License-Identifier: Apache-2.0 */
#include "db/cassandra/presence.h"

#include <stdio.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/local.h"
#include "base/thread.h"
#include "db/cassandra/profile_text.h"
#include "db/format.h"

/* In the column `state`. */
#define WRITES_DERIVED "writes-derived"

enum {
    TEXT_BYTES = 256,
    PUT_VALUES = 3,
    OFFER_SECONDS = 10,
    RENEW_US = 40 * 1000 * 1000,
    BRIEF_US = PH_CASSANDRA_BRIEF_SECONDS * 1000 * 1000
};

static int prepare(struct ph_cassandra_presence *presence, const char *text,
                   struct ph_cql_statement **out_statement, struct ph_error *err)
{
    const struct ph_cql_settings settings = {.consistency = PH_CQL_LOCAL_QUORUM, .is_idempotent = true};
    char error[PH_CQL_ERROR_MAX];
    enum ph_cql_status status = ph_cql_prepare(presence->session, text, &settings, out_statement, error);
    return status == PH_CQL_OK ? PH_OK : ph_cassandra_fail(err, status, false, text, error);
}

static int prepare_all(struct ph_cassandra_presence *presence, const char *keyspace, struct ph_error *err)
{
    char text[TEXT_BYTES];
    snprintf(text, sizeof text,
             "INSERT INTO %s.tasks (kind, id, executedOn, state) "
             "VALUES ('presence', ?, ?, ?) USING TTL %d",
             keyspace, PH_CASSANDRA_PRESENCE_SECONDS);
    int result = prepare(presence, text, &presence->put, err);
    if (result == PH_OK) {
        snprintf(text, sizeof text, "SELECT value FROM %s.settings WHERE name = ?", keyspace);
        result = prepare(presence, text, &presence->get_setting, err);
    }
    if (result == PH_OK) {
        snprintf(text, sizeof text,
                 "INSERT INTO %s.tasks (kind, id, operation) VALUES ('presence', ?, ?) USING TTL %d",
                 keyspace, OFFER_SECONDS);
        result = prepare(presence, text, &presence->offer, err);
    }
    if (result == PH_OK) {
        snprintf(text, sizeof text, "DELETE FROM %s.tasks WHERE kind = 'presence' AND id = ?", keyspace);
        result = prepare(presence, text, &presence->remove, err);
    }
    return result;
}

static void free_statements(struct ph_cassandra_presence *presence)
{
    ph_cql_statement_free(presence->put);
    ph_cql_statement_free(presence->get_setting);
    ph_cql_statement_free(presence->offer);
    ph_cql_statement_free(presence->remove);
}

static struct ph_cql_value text_value(const char *text)
{
    return (struct ph_cql_value){(const uint8_t *)text, (int32_t)strlen(text)};
}

/* ID, name and state. */
static void fill_values(const struct ph_cassandra_presence *presence, struct ph_cql_value values[PUT_VALUES])
{
    values[0] = (struct ph_cql_value){presence->id.b, PH_UUID_BYTES};
    values[1] = text_value(presence->name);
    values[2] = text_value(atomic_load(&presence->writes_derived) ? WRITES_DERIVED : "open");
}

int ph_cassandra_presence_begin(struct ph_cassandra_presence *presence, struct ph_cql_session *session,
                                const struct ph_cassandra_keyspace *keyspace, bool is_brief,
                                const struct ph_log *log, struct ph_error *err)
{
    char host[64] = "";
    struct ph_uuid_gen ids;
    *presence = (struct ph_cassandra_presence){.session = session,
                                               .log = log,
                                               .profile = keyspace->profile,
                                               .is_upgrading = keyspace->is_upgrading,
                                               .has_row = !is_brief};
    (void)gethostname(host, sizeof host - 1);
    snprintf(presence->name, sizeof presence->name, "%s (%ld)", host, (long)getpid());
    ph_uuid_gen_init(&ids, &ph_clock_system, &ph_rand_system);
    presence->id = ph_uuid_gen_next(&ids);
    ph_uuid_gen_fini(&ids);
    int result = prepare_all(presence, keyspace->name, err);
    if (result == PH_OK && !is_brief) {
        struct ph_cql_value values[PUT_VALUES];
        struct ph_cql_result *done = NULL;
        fill_values(presence, values);
        result = ph_cassandra_await(session, presence->put, values, PUT_VALUES, NULL, "presence", &done, err);
        ph_cql_result_free(done);
    }
    if (result != PH_OK) {
        free_statements(presence);
        presence->session = NULL;
        return result == PH_EINVALID ? PH_OK : result; /* who looks at the schema says what it lacks */
    }
    pthread_mutex_init(&presence->lock, NULL);
    ph_cond_init(&presence->is_answered);
    atomic_store(&presence->due_us, ph_mono_us(&ph_clock_system) + (is_brief ? BRIEF_US : RENEW_US));
    return PH_OK;
}

/* ---- Renewing ---- */

static void answered(struct ph_cassandra_presence *presence, struct ph_cql_result *result)
{
    ph_cql_result_free(result);
    pthread_mutex_lock(&presence->lock);
    presence->under_way--;
    ph_cond_signal(&presence->is_answered);
    pthread_mutex_unlock(&presence->lock);
}

static void on_put(void *ctx, struct ph_cql_result *result)
{
    answered(ctx, result);
}

static bool is_own_profile(struct ph_bytes value, const char *own)
{
    const struct ph_cassandra_profile_text text = ph_cassandra_profile_parse(value);
    return text.format == PH_DB_FORMAT && ph_bytes_eq(text.name, ph_bytes_str(own));
}

static void on_profile(void *ctx, struct ph_cql_result *result)
{
    struct ph_cassandra_presence *presence = ctx;
    const char *own = ph_cassandra_profile_name(presence->profile);
    const uint8_t *ptr;
    size_t len;
    if (ph_cql_result_status(result) == PH_CQL_OK && ph_cql_result_row_count(result) == 1 &&
        ph_cql_result_cell(result, 0, 0, &ptr, &len) && !is_own_profile(ph_bytes_of(ptr, len), own) &&
        !atomic_exchange(&presence->is_outdated, true)) {
        ph_log_event(presence->log, PH_LOG_ERROR, "profile-changed",
                     "the keyspace now uses profile %.*s instead of %s: this process has stopped using it",
                     (int)len, (const char *)ptr, own);
    }
    answered(presence, result);
}

/* Servers may be running once the row is gone. */
static void on_upgrade(void *ctx, struct ph_cql_result *result)
{
    struct ph_cassandra_presence *presence = ctx;
    if (ph_cql_result_status(result) == PH_CQL_OK && ph_cql_result_row_count(result) == 0) {
        atomic_store(&presence->is_outdated, true);
    }
    answered(presence, result);
}

bool ph_cassandra_presence_renew(struct ph_cassandra_presence *presence)
{
    if (presence->session == NULL) {
        return true;
    }
    uint64_t now_us = ph_mono_us(&ph_clock_system);
    uint64_t due_us = atomic_load_explicit(&presence->due_us, memory_order_relaxed);
    if (now_us >= due_us && atomic_compare_exchange_strong(&presence->due_us, &due_us, now_us + RENEW_US)) {
        struct ph_cql_value values[PUT_VALUES];
        fill_values(presence, values);
        const struct ph_cql_value name =
            text_value(presence->is_upgrading ? PH_DB_UPGRADE_SETTING : PH_CASSANDRA_PROFILE);
        pthread_mutex_lock(&presence->lock);
        presence->under_way += 2;
        presence->has_row = true;
        pthread_mutex_unlock(&presence->lock);
        ph_cql_execute(presence->session, presence->put, values, PUT_VALUES, NULL, 0, on_put, presence);
        ph_cql_execute(presence->session, presence->get_setting, &name, 1, NULL, 0,
                       presence->is_upgrading ? on_upgrade : on_profile, presence);
    }
    return !atomic_load_explicit(&presence->is_outdated, memory_order_relaxed);
}

void ph_cassandra_presence_set_writes_derived(struct ph_cassandra_presence *presence, bool writes_derived)
{
    if (presence->session == NULL ||
        atomic_exchange(&presence->writes_derived, writes_derived) == writes_derived) {
        return;
    }
    pthread_mutex_lock(&presence->lock);
    const bool has_row = presence->has_row;
    pthread_mutex_unlock(&presence->lock);
    if (has_row) {
        atomic_store(&presence->due_us, 0);
        (void)ph_cassandra_presence_renew(presence);
    }
}

bool ph_cassandra_presence_offer(struct ph_cassandra_presence *presence, enum ph_cassandra_profile profile)
{
    const char *name = ph_cassandra_profile_name(profile);
    const struct ph_cql_value values[] = {{presence->id.b, PH_UUID_BYTES}, text_value(name)};
    const struct ph_cql_value change = text_value(PH_CASSANDRA_CHANGE);
    struct ph_cql_result *done = NULL;
    struct ph_cql_result *found = NULL;
    struct ph_error ignored = {0};
    if (presence->session == NULL || !ph_cassandra_presence_renew(presence)) {
        return presence->session != NULL; /* it was changed without us */
    }
    bool has_begun = ph_cassandra_await(presence->session, presence->offer, values, 2, NULL, "presence",
                                        &done, &ignored) == PH_OK &&
                     ph_cassandra_await(presence->session, presence->get_setting, &change, 1, NULL,
                                        "settings", &found, &ignored) == PH_OK &&
                     ph_cql_result_row_count(found) == 1 && ph_cassandra_cell_is(found, 0, 0, name);
    ph_cql_result_free(done);
    ph_cql_result_free(found);
    return has_begun;
}

void ph_cassandra_presence_end(struct ph_cassandra_presence *presence)
{
    if (presence->session == NULL) {
        return;
    }
    pthread_mutex_lock(&presence->lock);
    while (presence->under_way > 0) {
        ph_cond_wait(&presence->is_answered, &presence->lock);
    }
    pthread_mutex_unlock(&presence->lock);
    if (presence->has_row) {
        struct ph_cql_value values[PUT_VALUES];
        struct ph_cql_result *done = NULL;
        struct ph_error ignored = {0}; /* it dies by itself */
        fill_values(presence, values);
        if (ph_cassandra_await(presence->session, presence->remove, values, 1, NULL, "presence", &done,
                               &ignored) == PH_OK) {
            ph_cql_result_free(done);
        }
    }
    free_statements(presence);
    ph_cond_fini(&presence->is_answered);
    pthread_mutex_destroy(&presence->lock);
    presence->session = NULL;
}

/* ---- Who is there ---- */

int ph_cassandra_presence_list(struct ph_cql_session *session, const char *keyspace,
                               const struct ph_uuid *own, const char *but_for, char *out_names, size_t size,
                               size_t *out_count, struct ph_error *err)
{
    char text[TEXT_BYTES];
    struct ph_cql_result *found = NULL;
    size_t at = 0;
    *out_count = 0;
    out_names[0] = '\0';
    snprintf(text, sizeof text, "SELECT executedOn, operation, id FROM %s.tasks WHERE kind = 'presence'",
             keyspace);
    int result = ph_cassandra_ask(session, text, PH_CQL_EACH_QUORUM, NULL, 0, &found, err);
    if (result != PH_OK) {
        return result;
    }
    for (size_t row = 0; row < ph_cql_result_row_count(found); row++) {
        const uint8_t *ptr;
        size_t len;
        bool is_own = own != NULL && ph_cql_result_cell(found, row, 2, &ptr, &len) &&
                      ph_bytes_eq(ph_bytes_of(ptr, len), ph_bytes_of(own->b, PH_UUID_BYTES));
        if (ph_cql_result_cell(found, row, 0, &ptr, &len) && !is_own &&
            (but_for == NULL || !ph_cassandra_cell_is(found, row, 1, but_for))) {
            int wrote = snprintf(out_names + at, size - at, "%s%.*s", *out_count == 0 ? "" : ", ", (int)len,
                                 (const char *)ptr);
            at = at + (size_t)wrote < size ? at + (size_t)wrote : size - 1;
            *out_count += 1;
        }
    }
    ph_cql_result_free(found);
    return PH_OK;
}

int ph_cassandra_presence_check_alone(struct ph_cql_session *session, const char *keyspace,
                                      const struct ph_uuid *own, struct ph_error *err)
{
    char names[128];
    size_t count = 0;
    PH_TRY(ph_cassandra_presence_list(session, keyspace, own, NULL, names, sizeof names, &count, err));
    return count == 0
               ? PH_OK
               : ph_fail(
                     err, PH_EBUSY,
                     "keyspace %s is in use by %.80s: stop all servers and try again. A killed process stays listed "
                     "for two minutes.",
                     keyspace, names);
}

int ph_cassandra_presence_all_write_derived(struct ph_cql_session *session, const char *keyspace,
                                            bool *out_do_all, struct ph_error *err)
{
    char text[TEXT_BYTES];
    struct ph_cql_result *found = NULL;
    snprintf(text, sizeof text, "SELECT executedOn, state FROM %s.tasks WHERE kind = 'presence'", keyspace);
    const int result = ph_cassandra_ask(session, text, PH_CQL_EACH_QUORUM, NULL, 0, &found, err);
    *out_do_all = result == PH_OK;
    for (size_t row = 0; result == PH_OK && row < ph_cql_result_row_count(found); row++) {
        const uint8_t *ptr;
        size_t len;
        if (ph_cql_result_cell(found, row, 0, &ptr, &len) &&
            !ph_cassandra_cell_is(found, row, 1, WRITES_DERIVED)) {
            *out_do_all = false;
        }
    }
    ph_cql_result_free(found);
    return result;
}
