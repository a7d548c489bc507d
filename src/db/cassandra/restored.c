/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The counters of a snapshot are those of its moment. How long ago that was, the time says at which a counter was last written; one that
 * is not there belongs to a mailbox that had no message yet, and may have had some since. Where who looks gives the numbers, they
 * stand in the mailbox's own row of messageIdTable (store/cluster/allotment.h), and who looks first counts on from the counters.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "db/cassandra/schema.h"
#include "db/restored.h"

enum { TEXT_BYTES = 256, UUID_BYTES = 16, NUMBER_BYTES = 8, TRIES_MAX = 10 };

struct counter {
    const char *table;
    const char *column;
    uint64_t (*next)(uint64_t own, uint64_t age_s, struct ph_issued floor);

    struct ph_cql_statement *get;
    struct ph_cql_statement *insert;
    struct ph_cql_statement *advance;
    uint64_t from; /* of the mailbox at hand */
    uint64_t to;
};

struct restoring {
    struct ph_cql_session *session;
    const char *keyspace;
    struct ph_cql_statement *log; /* NULL: there is none */
    struct ph_cql_statement *get_own;
    struct ph_cql_statement *advance_own; /* NULL: mailboxes have no own rows */
    struct ph_cql_statement *forget_floor;
    uint64_t now_us;
    struct ph_error *err;
};

static int prepare(const struct restoring *r, const char *text, enum ph_cql_consistency consistency,
                   struct ph_cql_statement **out_statement)
{
    const struct ph_cql_settings settings = {
        .consistency = consistency, .serial_consistency = PH_CQL_SERIAL, .is_idempotent = true};
    char error[PH_CQL_ERROR_MAX];
    enum ph_cql_status status = ph_cql_prepare(r->session, text, &settings, out_statement, error);
    return status == PH_CQL_OK ? PH_OK : ph_cassandra_fail(r->err, status, false, text, error);
}

static int prepare_counter(const struct restoring *r, struct counter *counter)
{
    const char *column = counter->column;
    char text[TEXT_BYTES];
    snprintf(text, sizeof text, "SELECT %s, writetime(%s) FROM %s.%s WHERE mailboxId = ?", column, column,
             r->keyspace, counter->table);
    int result = prepare(r, text, PH_CQL_SERIAL, &counter->get);
    if (result == PH_OK) {
        snprintf(text, sizeof text, "INSERT INTO %s.%s (mailboxId, %s) VALUES (?, ?) IF NOT EXISTS",
                 r->keyspace, counter->table, column);
        result = prepare(r, text, PH_CQL_QUORUM, &counter->insert);
    }
    if (result == PH_OK) {
        snprintf(text, sizeof text, "UPDATE %s.%s SET %s = ? WHERE mailboxId = ? IF %s = ?", r->keyspace,
                 counter->table, column, column);
        result = prepare(r, text, PH_CQL_QUORUM, &counter->advance);
    }
    return result;
}

static uint64_t number_of(const struct ph_cql_result *result, size_t column)
{
    const uint8_t *ptr;
    size_t len;
    uint64_t number = 0;
    if (ph_cql_result_row_count(result) > 0 && ph_cql_result_cell(result, 0, column, &ptr, &len)) {
        for (size_t i = 0; i < len && i < NUMBER_BYTES; i++) {
            number = number << 8 | ptr[i];
        }
    }
    return number;
}

static struct ph_cql_value number_value(uint64_t number, uint8_t octets[NUMBER_BYTES])
{
    for (unsigned i = 0; i < NUMBER_BYTES; i++) {
        octets[i] = (uint8_t)(number >> (56 - 8 * i));
    }
    return (struct ph_cql_value){octets, NUMBER_BYTES};
}

/* "[applied]" is the first column. */
static int raise_once(const struct restoring *r, struct counter *counter, struct ph_cql_value id,
                      bool *out_is_applied)
{
    struct ph_cql_result *answer = NULL;
    int result = ph_cassandra_await(r->session, counter->get, &id, 1, NULL, counter->table, &answer, r->err);
    if (result != PH_OK) {
        return result;
    }
    bool exists = ph_cql_result_row_count(answer) > 0;
    uint64_t number = number_of(answer, 0);
    uint64_t written_us = number_of(answer, 1);
    uint64_t age_s = r->now_us > written_us ? (r->now_us - written_us) / 1000000 : 0;
    const uint64_t to = counter->next(number, exists ? age_s : 0, ph_restored_floor(r->now_us / 1000000));
    uint8_t now_octets[NUMBER_BYTES];
    uint8_t to_octets[NUMBER_BYTES];
    counter->from = number;
    counter->to = to;
    ph_cql_result_free(answer);
    if (to <= number) {
        *out_is_applied = true;
        return PH_OK;
    }
    struct ph_cql_value to_value = number_value(to, to_octets);
    const struct ph_cql_value inserted[] = {id, to_value};
    const struct ph_cql_value advanced[] = {to_value, id, number_value(number, now_octets)};
    result = exists ? ph_cassandra_await(r->session, counter->advance, advanced, 3, NULL, counter->table,
                                         &answer, r->err)
                    : ph_cassandra_await(r->session, counter->insert, inserted, 2, NULL, counter->table,
                                         &answer, r->err);
    if (result == PH_OK) {
        *out_is_applied = number_of(answer, 0) != 0;
        ph_cql_result_free(answer);
    }
    return result;
}

static int raise_one(const struct restoring *r, struct counter *counter, struct ph_cql_value id)
{
    bool is_applied = false;
    int result = PH_OK;
    for (unsigned i = 0; i < TRIES_MAX && result == PH_OK && !is_applied; i++) {
        result = raise_once(r, counter, id, &is_applied);
    }
    return result == PH_OK && !is_applied
               ? ph_fail(r->err, PH_EBUSY, "%s keeps changing: stop all servers first", counter->table)
               : result;
}

#define OWN_ROW "mailboxId = ? AND uid = -9223372036854775808"

static int prepare_own(struct restoring *r)
{
    char text[TEXT_BYTES];
    snprintf(text, sizeof text,
             "SELECT modSeq, imapUid, writetime(modSeq) FROM %s.messageIdTable WHERE " OWN_ROW, r->keyspace);
    int result = prepare(r, text, PH_CQL_SERIAL, &r->get_own);
    if (result == PH_OK) {
        snprintf(text, sizeof text,
                 "UPDATE %s.messageIdTable SET modSeq = ?, imapUid = ?, internalDate = 0 "
                 "WHERE " OWN_ROW " IF modSeq = ?",
                 r->keyspace);
        result = prepare(r, text, PH_CQL_QUORUM, &r->advance_own);
    }
    if (result == PH_OK) {
        snprintf(text, sizeof text, "DELETE listed FROM %s.pop3floor USING TIMESTAMP ? WHERE mailboxId = ?",
                 r->keyspace);
        result = prepare(r, text, PH_CQL_QUORUM, &r->forget_floor);
    }
    return result;
}

/* The snapshots of two nodes are not of one moment: what was deleted between them may be back below a floor. */
static int forget_floor(const struct restoring *r, struct ph_cql_value id)
{
    uint8_t now[NUMBER_BYTES];
    struct ph_cql_result *done = NULL;
    const struct ph_cql_value values[] = {number_value(r->now_us, now), id};
    int result = ph_cassandra_await(r->session, r->forget_floor, values, 2, NULL, "pop3floor", &done, r->err);
    if (result == PH_OK) {
        ph_cql_result_free(done);
    }
    return result;
}

/* All messages are looked through once more for some without a UID. */
static int raise_own(const struct restoring *r, struct ph_cql_value id)
{
    struct ph_cql_result *answer = NULL;
    int result = forget_floor(r, id);
    result = result == PH_OK
                 ? ph_cassandra_await(r->session, r->get_own, &id, 1, NULL, "messageIdTable", &answer, r->err)
                 : result;
    if (result != PH_OK) {
        return result;
    }
    uint64_t modseq = number_of(answer, 0);
    uint64_t uid_next = number_of(answer, 1);
    uint64_t written_us = number_of(answer, 2);
    uint64_t age_s = r->now_us > written_us ? (r->now_us - written_us) / 1000000 : 0;
    const struct ph_issued floor = ph_restored_floor(r->now_us / 1000000);
    uint8_t octets[3][NUMBER_BYTES];
    ph_cql_result_free(answer);
    if (modseq == 0) {
        return PH_OK;
    }
    const struct ph_cql_value values[] = {
        number_value(ph_restored_next_modseq(modseq, age_s, floor), octets[0]),
        number_value(ph_restored_next_uid(uid_next, age_s, floor), octets[1]), id,
        number_value(modseq, octets[2])};
    result =
        ph_cassandra_await(r->session, r->advance_own, values, 4, NULL, "messageIdTable", &answer, r->err);
    if (result == PH_OK) {
        result = number_of(answer, 0) != 0
                     ? PH_OK
                     : ph_fail(r->err, PH_EBUSY, "a mailbox is still assigning UIDs: stop all servers first");
        ph_cql_result_free(answer);
    }
    return result;
}

/* Servers wait for a message whose UID was left out; nothing comes under these. */
static int log_leap(const struct restoring *r, const struct counter *uids, const struct counter *modseqs,
                    struct ph_cql_value id)
{
    char text[64];
    uint8_t modseq[NUMBER_BYTES];
    struct ph_cql_result *done = NULL;
    int len = snprintf(text, sizeof text, "%llu:%llu", (unsigned long long)uids->from + 1,
                       (unsigned long long)uids->to);
    const struct ph_cql_value values[] = {
        id, number_value(modseqs->to, modseq), {(const uint8_t *)text, (int32_t)len}};
    int result = ph_cassandra_await(r->session, r->log, values, 3, NULL, "expunged", &done, r->err);
    if (result == PH_OK) {
        ph_cql_result_free(done);
    }
    return result;
}

/* Of every mailbox that has a row. */
static int raise_all(const struct restoring *r, struct counter *counters, size_t counter_count,
                     size_t *out_mailboxes)
{
    struct ph_cql_statement *walk = NULL;
    struct ph_cql_result *page = NULL;
    char text[TEXT_BYTES];
    const uint8_t *paging;
    size_t paging_len;
    bool has_more = true;
    snprintf(text, sizeof text, "SELECT id FROM %s.mailbox", r->keyspace);
    int result = prepare(r, text, PH_CQL_QUORUM, &walk);
    while (result == PH_OK && has_more) {
        struct ph_cql_result *next = NULL;
        result = ph_cassandra_await(r->session, walk, NULL, 0, page, "mailbox", &next, r->err);
        ph_cql_result_free(page);
        page = next;
        for (size_t row = 0; result == PH_OK && row < ph_cql_result_row_count(page); row++) {
            const uint8_t *ptr;
            size_t len;
            if (!ph_cql_result_cell(page, row, 0, &ptr, &len) || len != UUID_BYTES) {
                continue;
            }
            for (size_t i = 0; result == PH_OK && i < counter_count; i++) {
                result = raise_one(r, &counters[i], (struct ph_cql_value){ptr, UUID_BYTES});
            }
            if (result == PH_OK && r->advance_own != NULL) {
                result = raise_own(r, (struct ph_cql_value){ptr, UUID_BYTES});
            }
            if (result == PH_OK && r->log != NULL && counters[0].to > counters[0].from) {
                result = log_leap(r, &counters[0], &counters[1], (struct ph_cql_value){ptr, UUID_BYTES});
            }
            *out_mailboxes += 1;
        }
        has_more = result == PH_OK && ph_cql_result_paging(page, &paging, &paging_len);
    }
    ph_cql_result_free(page);
    ph_cql_statement_free(walk);
    return result;
}

/* Makes the next query of each mailbox compare its email index with its messages. */
static int forget_index_states(const struct restoring *r)
{
    struct ph_cql_statement *walk = NULL;
    struct ph_cql_statement *forget = NULL;
    struct ph_cql_result *page = NULL;
    char text[TEXT_BYTES];
    uint8_t now[NUMBER_BYTES];
    const uint8_t *paging = NULL;
    size_t paging_len = 0;
    snprintf(text, sizeof text, "SELECT mailboxId FROM %s.emailindexstate", r->keyspace);
    int result = prepare(r, text, PH_CQL_QUORUM, &walk);
    snprintf(text, sizeof text, "DELETE FROM %s.emailindexstate USING TIMESTAMP ? WHERE mailboxId = ?",
             r->keyspace);
    result = result == PH_OK ? prepare(r, text, PH_CQL_EACH_QUORUM, &forget) : result;
    for (bool has_more = result == PH_OK; has_more;) {
        struct ph_cql_result *next = NULL;
        result = ph_cassandra_await(r->session, walk, NULL, 0, page, "emailindexstate", &next, r->err);
        ph_cql_result_free(page);
        page = next;
        for (size_t row = 0; result == PH_OK && row < ph_cql_result_row_count(page); row++) {
            struct ph_cql_result *done = NULL;
            const uint8_t *ptr = NULL;
            size_t len = 0;
            if (ph_cql_result_cell(page, row, 0, &ptr, &len) && len == UUID_BYTES) {
                const struct ph_cql_value values[] = {number_value(r->now_us, now), {ptr, UUID_BYTES}};
                result =
                    ph_cassandra_await(r->session, forget, values, 2, NULL, "emailindexstate", &done, r->err);
                ph_cql_result_free(done);
            }
        }
        has_more = result == PH_OK && ph_cql_result_paging(page, &paging, &paging_len);
    }
    ph_cql_result_free(page);
    ph_cql_statement_free(forget);
    ph_cql_statement_free(walk);
    return result;
}

/* Snapshots of different nodes are not simultaneous, so derived tables may disagree with the messages. A new time (db/derived.h)
 * invalidates every position in the change log, and with them the JMAP states and the stored counts. */
static int distrust_derived_tables(const struct restoring *r)
{
    const int result = forget_index_states(r);
    return result == PH_OK ? ph_cassandra_derived_since_put(r->session, r->keyspace, r->now_us, r->err)
                           : result;
}

static int leave_marker(const struct restoring *r)
{
    char text[TEXT_BYTES];
    uint8_t bytes[NUMBER_BYTES];
    const struct ph_cql_value value = number_value(r->now_us, bytes);
    struct ph_cql_statement *put = NULL;
    struct ph_cql_result *done = NULL;
    (void)snprintf(text, sizeof text,
                   "INSERT INTO %s.taskprogress (name, position) VALUES ('" PH_RESTORED_MARKER "', ?)",
                   r->keyspace);
    int result = prepare(r, text, PH_CQL_QUORUM, &put);
    if (result == PH_OK) {
        result = ph_cassandra_await(r->session, put, &value, 1, NULL, "taskprogress", &done, r->err);
    }
    ph_cql_result_free(done);
    ph_cql_statement_free(put);
    return result;
}

int ph_cassandra_schema_restored(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                                 uint64_t now_us, size_t *out_mailboxes, struct ph_error *err)
{
    struct restoring r = {.session = session, .keyspace = keyspace->name, .now_us = now_us, .err = err};
    const bool is_deferred = keyspace->profile == PH_CASSANDRA_DEFERRED;
    struct counter counters[] = {
        {.table = "messageCounter", .column = "nextUid", ph_restored_next_uid},
        {.table = "modseq", .column = "nextModseq", ph_restored_next_modseq},
    };
    size_t count = sizeof counters / sizeof counters[0];
    struct ph_cassandra_keyspace verified = *keyspace;
    struct ph_schema_findings findings;
    int result = ph_cassandra_schema_verify(session, &verified, &findings, err);
    ph_schema_findings_free(&findings);
    *out_mailboxes = 0;
    result = result == PH_OK ? leave_marker(&r) : result;
    if (result == PH_OK && !verified.is_shared) {
        result = distrust_derived_tables(&r);
    }
    if (result == PH_OK && keyspace->profile == PH_CASSANDRA_LWT_FREE) {
        return PH_OK; /* nothing is counted */
    }
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        result = prepare_counter(&r, &counters[i]);
    }
    if (result == PH_OK && is_deferred) {
        result = prepare_own(&r);
    }
    if (result == PH_OK && !keyspace->is_shared && !is_deferred) {
        char text[TEXT_BYTES];
        char error[PH_CQL_ERROR_MAX];
        struct ph_cql_result *done = NULL;
        snprintf(text, sizeof text, "TRUNCATE %s.expunged", keyspace->name);
        enum ph_cql_status status = ph_cql_run(session, text, &done, error);
        result = status == PH_CQL_OK ? PH_OK : ph_cassandra_fail(err, status, true, text, error);
        ph_cql_result_free(done);
        snprintf(text, sizeof text, "INSERT INTO %s.expunged (mailboxId, modseq, uids) VALUES (?, ?, ?)",
                 keyspace->name);
        result = result == PH_OK ? prepare(&r, text, PH_CQL_QUORUM, &r.log) : result;
    }
    if (result == PH_OK) {
        result = raise_all(&r, counters, count, out_mailboxes);
    }
    ph_cql_statement_free(r.log);
    ph_cql_statement_free(r.get_own);
    ph_cql_statement_free(r.advance_own);
    ph_cql_statement_free(r.forget_floor);
    for (size_t i = 0; i < count; i++) {
        ph_cql_statement_free(counters[i].get);
        ph_cql_statement_free(counters[i].insert);
        ph_cql_statement_free(counters[i].advance);
    }
    return result;
}
