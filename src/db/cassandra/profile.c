/* SPDX-License-Identifier: Apache-2.0 */
#include "db/cassandra/profile.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/local.h"
#include "base/thread.h"
#include "db/cassandra/agreement.h"
#include "db/cassandra/presence.h"

/* A table that is larger is estimated by its beginning: partitions lie in the order of their tokens, which are spread evenly. */
enum { TEXT_BYTES = 192, SAMPLE_ROWS = 100000 };

/* The second is how long servers wait for a command that has died before it changed anything. */
enum { LEAVE_SECONDS = 45, CALL_SECONDS = 60, LOOK_MS = 100 };

/* ---- Whether it can be ---- */

static int check_change(const struct ph_cassandra_keyspace *keyspace,
                        const struct ph_cassandra_remembered *remembered, struct ph_error *err)
{
    const char *name = keyspace->name;
    PH_TRY(ph_cassandra_check_format(remembered, keyspace, err));
    /* Content lies in other tables, in another form. */
    if (remembered->is_shared != keyspace->is_shared) {
        return ph_fail(err, PH_EINVALID,
                       "keyspace %s is %sshared with James; this cannot be changed, because it "
                       "determines the content format",
                       name, remembered->is_shared ? "" : "not ");
    }
    /* James would meet rows that it cannot read, and its lists and counters go by UIDs. */
    if (keyspace->is_shared && remembered->profile == PH_CASSANDRA_LWT_FREE &&
        keyspace->profile == PH_CASSANDRA_LWT) {
        return ph_fail(err, PH_EINVALID,
                       "keyspace %s uses profile lwt-free and is shared with James: its row keys are "
                       "not UIDs, so James cannot continue the UID sequence from them",
                       name);
    }
    if (remembered->has_old_keys && keyspace->profile != PH_CASSANDRA_LWT) {
        return ph_fail(err, PH_EINVALID,
                       "keyspace %s has an unfinished change to profile lwt: run `posthouse schema "
                       "upgrade --profile lwt` to complete it",
                       name);
    }
    return PH_OK;
}

/* What the keyspace is, where it can be what KEYSPACE says. */
static int look_up(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                   struct ph_cassandra_remembered *out_remembered, struct ph_error *err)
{
    int result = ph_cassandra_remembered_read(session, keyspace->name, out_remembered, err);
    return result == PH_OK ? check_change(keyspace, out_remembered, err) : result;
}

/* ---- Looking ---- */

static bool is_null(const struct ph_cql_result *page, size_t row, size_t column)
{
    const uint8_t *ptr;
    size_t len;
    return !ph_cql_result_cell(page, row, column, &ptr, &len);
}

static int64_t number_at(const struct ph_cql_result *page, size_t row, size_t column)
{
    const uint8_t *ptr;
    size_t len;
    uint64_t number = 0;
    if (ph_cql_result_cell(page, row, column, &ptr, &len)) {
        for (size_t i = 0; i < len; i++) {
            number = number << 8 | ptr[i];
        }
    }
    return (int64_t)number;
}

struct sample {
    int64_t token;
    size_t rows;
    struct ph_profile_outlook *outlook;
};

/* What is no message has no messageId: batches, marks, and the mailbox's own row. */
static void count_page(struct sample *sample, const struct ph_cql_result *page)
{
    for (size_t row = 0; row < ph_cql_result_row_count(page); row++) {
        int64_t token = number_at(page, row, 0);
        sample->outlook->mailboxes += sample->rows++ == 0 || token != sample->token ? 1 : 0;
        sample->token = token;
        if (!is_null(page, row, 2)) {
            sample->outlook->messages++;
            sample->outlook->keys += number_at(page, row, 1) >= INT64_C(1) << 32 ? 1 : 0;
        }
    }
}

static int count_rows(struct ph_cql_session *session, const char *keyspace,
                      struct ph_profile_outlook *outlook, struct ph_error *err)
{
    char text[TEXT_BYTES];
    char error[PH_CQL_ERROR_MAX];
    const struct ph_cql_settings settings = {.consistency = PH_CQL_LOCAL_QUORUM, .is_idempotent = true};
    struct ph_cql_statement *statement = NULL;
    struct ph_cql_result *page = NULL;
    struct sample sample = {.outlook = outlook};
    const uint8_t *paging;
    size_t paging_len;
    bool has_more = true;
    snprintf(text, sizeof text, "SELECT token(mailboxId), uid, messageId FROM %s.messageIdTable", keyspace);
    enum ph_cql_status status = ph_cql_prepare(session, text, &settings, &statement, error);
    int result = status == PH_CQL_OK ? PH_OK : ph_cassandra_fail(err, status, false, text, error);
    while (result == PH_OK && has_more && sample.rows < SAMPLE_ROWS) {
        struct ph_cql_result *next = NULL;
        result = ph_cassandra_await(session, statement, NULL, 0, page, "messageIdTable", &next, err);
        ph_cql_result_free(page);
        page = next;
        if (result == PH_OK) {
            count_page(&sample, page);
            has_more = ph_cql_result_paging(page, &paging, &paging_len);
        }
    }
    if (result == PH_OK && has_more) {
        double part = ((double)sample.token - (double)INT64_MIN) / 18446744073709551616.0;
        part = part < 1e-9 ? 1e-9 : part;
        outlook->is_estimated = true;
        outlook->mailboxes = (uint64_t)((double)outlook->mailboxes / part);
        outlook->messages = (uint64_t)((double)outlook->messages / part);
        outlook->keys = (uint64_t)((double)outlook->keys / part);
    }
    ph_cql_result_free(page);
    ph_cql_statement_free(statement);
    return result;
}

/* As it will be for some time after the change. */
static struct ph_cassandra_keyspace changed(const struct ph_cassandra_keyspace *keyspace,
                                            const struct ph_cassandra_remembered *remembered)
{
    struct ph_cassandra_keyspace after = *keyspace;
    after.has_old_keys = remembered->has_old_keys ||
                         (keyspace->profile == PH_CASSANDRA_LWT && remembered->profile != PH_CASSANDRA_LWT);
    return after;
}

int ph_cassandra_profile_look(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                              struct ph_profile_outlook *out_outlook, struct ph_error *err)
{
    struct ph_cassandra_remembered remembered;
    *out_outlook = (struct ph_profile_outlook){0};
    int result = look_up(session, keyspace, &remembered, err);
    if (result != PH_OK) {
        return result;
    }
    const struct ph_cassandra_keyspace after = changed(keyspace, &remembered);
    out_outlook->from = remembered.profile;
    out_outlook->is_change = remembered.is_changing || remembered.profile != keyspace->profile;
    out_outlook->has_old_keys = remembered.has_old_keys;
    result = ph_cassandra_schema_check(session, &after, &out_outlook->missing, err);
    if (result == PH_OK) {
        result = ph_cassandra_presence_list(
            session, keyspace->name, NULL, ph_cassandra_profile_name(keyspace->profile),
            out_outlook->processes, sizeof out_outlook->processes, &out_outlook->process_count, err);
    }
    return result == PH_OK ? count_rows(session, keyspace->name, out_outlook, err) : result;
}

/* ---- Changing ---- */

/* OWN: the row of who changes. */
static int refuse_company(const struct ph_cassandra_presence *own, const char *keyspace, const char *but_for,
                          struct ph_error *err)
{
    char names[96];
    size_t count;
    int result = ph_cassandra_presence_list(own->session, keyspace, &own->id, but_for, names, sizeof names,
                                            &count, err);
    return result != PH_OK || count == 0
               ? result
               : ph_fail(err, PH_EBUSY,
                         "%zu %s keyspace %s open and must first stop or reload with the new profile: %s. "
                         "(A killed process stays listed for two minutes.)",
                         count, count == 1 ? "process has" : "processes have", keyspace, names);
}

/* Servers that follow close the keyspace when they read this. SECONDS 0: it stays. */
static int call_away(const struct ph_cassandra_presence *own, const char *keyspace, const char *profile,
                     int seconds, struct ph_error *err)
{
    char text[TEXT_BYTES];
    struct ph_cql_result *done = NULL;
    const uint64_t end_ms = ph_mono_ms(&ph_clock_system) + LEAVE_SECONDS * 1000ULL;
    snprintf(text, sizeof text, "INSERT INTO %s.settings (name, value) VALUES ('%s', '%s') USING TTL %d",
             keyspace, PH_CASSANDRA_CHANGE, profile, seconds);
    int result = ph_cassandra_ask(own->session, text, PH_CQL_EACH_QUORUM, NULL, 0, &done, err);
    ph_cql_result_free(done);
    if (result != PH_OK) {
        return result;
    }
    if (seconds > 0) { /* until commands that began before have a row */
        ph_sleep_ms((PH_CASSANDRA_BRIEF_SECONDS + 1) * 1000);
    }
    while ((result = refuse_company(own, keyspace, NULL, err)) != PH_OK &&
           ph_mono_ms(&ph_clock_system) < end_ms) {
        ph_sleep_ms(LOOK_MS);
    }
    return result;
}

static int run(struct ph_cql_session *session, const char *text, struct ph_error *err)
{
    char error[PH_CQL_ERROR_MAX];
    struct ph_cql_result *done = NULL;
    enum ph_cql_status status = ph_cql_run(session, text, &done, error);
    ph_cql_result_free(done);
    return status == PH_CQL_OK ? PH_OK : ph_cassandra_fail(err, status, true, text, error);
}

/* What was noted of deletions ends where another profile began; who asks for more is told that it is not known (mailbox/message/expunge_log.c). */
static int empty_log(struct ph_cql_session *session, const char *keyspace, struct ph_error *err)
{
    char text[TEXT_BYTES];
    ph_cassandra_await_agreement(session); /* the table may have been made just now */
    snprintf(text, sizeof text, "TRUNCATE %s.expunged", keyspace);
    return run(session, text, err);
}

/* Floors of lists (store/cluster/list_floor.h) that are left of an earlier time as `deferred` would hide what came since under other keys. The column
 * is made again, and Cassandra shows nothing that was written to the one before. */
static int forget_floors(struct ph_cql_session *session, const char *keyspace, struct ph_error *err)
{
    char text[TEXT_BYTES];
    snprintf(text, sizeof text, "ALTER TABLE IF EXISTS %s.pop3floor DROP IF EXISTS listed", keyspace);
    return run(session, text, err);
}

/* Profile lwt neither reads nor completes deletion records (store/cluster/deletion.h). The table is read in slices, because it is mostly
 * tombstones. */
static int refuse_deletions(struct ph_cql_session *session, const char *keyspace, struct ph_error *err)
{
    enum { SLICE_BITS = 6, STATE_DONE = 2 };
    const uint64_t width = UINT64_C(1) << (64 - SLICE_BITS);
    int result = PH_OK;
    for (uint64_t i = 0; result == PH_OK && i < 1U << SLICE_BITS; i++) {
        const int64_t first = (int64_t)((uint64_t)INT64_MIN + (i * width));
        char text[TEXT_BYTES];
        struct ph_cql_result *found = NULL;
        snprintf(text, sizeof text,
                 "SELECT min(state) FROM %s.deletions WHERE token(mailboxId) >= %" PRId64
                 " AND token(mailboxId) <= %" PRId64,
                 keyspace, first, first + (int64_t)(width - 1));
        result = ph_cassandra_ask(session, text, PH_CQL_QUORUM, NULL, 0, &found, err);
        if (result == PH_OK && !is_null(found, 0, 0) && number_at(found, 0, 0) < STATE_DONE) {
            result = ph_fail(err, PH_EBUSY,
                             "keyspace %s has deletions that are not finished: let the servers run until "
                             "posthouse_deletion_backlog_messages is 0, and try again",
                             keyspace);
        }
        ph_cql_result_free(found);
    }
    return result;
}

/* Nobody has the keyspace open. None of this matters to the profile that it still has. */
static int prepare(struct ph_cql_session *session, const struct ph_cassandra_keyspace *after,
                   bool is_former_other, struct ph_schema_findings *out_done, struct ph_error *err)
{
    int result = after->profile == PH_CASSANDRA_DEFERRED && is_former_other
                     ? forget_floors(session, after->name, err)
                     : PH_OK;
    result = result == PH_OK ? ph_cassandra_schema_add(session, after, out_done, err) : result;
    if (result == PH_OK && after->has_old_keys && is_former_other) {
        char number[24];
        snprintf(number, sizeof number, "%" PRIu64, ph_real_us(&ph_clock_system));
        result = empty_log(session, after->name, err);
        result = result == PH_OK
                     ? ph_cassandra_setting_put(session, after->name, PH_CASSANDRA_REKEY, number, err)
                     : result;
    }
    return result;
}

static bool is_done(const struct ph_cassandra_keyspace *keyspace,
                    const struct ph_cassandra_remembered *remembered)
{
    return !remembered->is_changing && remembered->profile == keyspace->profile;
}

/* Of two who begin at once at least one sees the other's row, and gives up. */
static int change_alone(const struct ph_cassandra_presence *own, const struct ph_cassandra_keyspace *keyspace,
                        struct ph_schema_findings *out_done, struct ph_error *err)
{
    struct ph_cql_session *session = own->session;
    const char *profile = ph_cassandra_profile_name(keyspace->profile);
    struct ph_cassandra_remembered remembered;
    /* Nobody is to pause for nothing. */
    int result = refuse_company(own, keyspace->name, profile, err);
    if (result == PH_OK) {
        result = look_up(session, keyspace, &remembered, err);
    }
    if (result != PH_OK || is_done(keyspace, &remembered)) {
        return result;
    }
    const struct ph_cassandra_keyspace after = changed(keyspace, &remembered);
    if (!remembered.is_changing) {
        result = call_away(own, keyspace->name, profile, CALL_SECONDS, err);
    }
    if (result == PH_OK) {
        result = call_away(own, keyspace->name, profile, 0, err);
    }
    if (result == PH_OK && !keyspace->is_shared && remembered.profile != PH_CASSANDRA_LWT &&
        keyspace->profile == PH_CASSANDRA_LWT) {
        result = refuse_deletions(session, keyspace->name, err);
    }
    if (result == PH_OK) {
        result = prepare(session, &after, remembered.profile != keyspace->profile, out_done, err);
    }
    const bool is_as_before = result != PH_OK && !remembered.is_changing;
    if (result == PH_OK) {
        result = ph_cassandra_remembered_write(session, &after, err);
    }
    /* Where it is not known whether it has another profile now nobody starts until this was done again. */
    if (result == PH_OK || is_as_before) {
        struct ph_error trouble = {0};
        int ended = ph_cassandra_setting_put(session, keyspace->name, PH_CASSANDRA_CHANGE, NULL, &trouble);
        if (ended != PH_OK && result == PH_OK) {
            *err = trouble;
            result = ended;
        }
    }
    return result;
}

int ph_cassandra_profile_change(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                                struct ph_schema_findings *out_done, struct ph_error *err)
{
    struct ph_cassandra_remembered remembered;
    *out_done = (struct ph_schema_findings){0};
    int result = look_up(session, keyspace, &remembered, err);
    if (result != PH_OK) {
        return result;
    }
    if (is_done(keyspace, &remembered)) {
        const struct ph_cassandra_keyspace after = changed(keyspace, &remembered);
        return ph_cassandra_schema_add(session, &after, out_done, err);
    }
    struct ph_cassandra_presence own; /* never renewed, so it has no log */
    result = ph_cassandra_presence_begin(&own, session, keyspace, false, NULL, err);
    if (result == PH_OK) {
        result = own.session != NULL
                     ? change_alone(&own, keyspace, out_done, err)
                     : ph_fail(err, PH_EINVALID,
                               "keyspace %s is missing tables: run `posthouse schema upgrade` first",
                               keyspace->name);
    }
    ph_cassandra_presence_end(&own);
    return result;
}

int ph_cassandra_profile_settled(struct ph_cql_session *session, const char *keyspace, struct ph_error *err)
{
    return ph_cassandra_setting_put(session, keyspace, PH_CASSANDRA_REKEY, NULL, err);
}
