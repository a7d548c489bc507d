/* SPDX-License-Identifier: Apache-2.0 */
#include "store/mailbox/counter.h"

#include "base/local.h"
#include "db/james_tables.h"
#include "db/statement_ids.h"
#include "store/cluster/walk.h"
#include "store/mailbox/path.h"

static const struct {
    ph_stmt_id get;
    ph_stmt_id insert;
    ph_stmt_id advance;
} counters[] = {
    [PH_COUNTER_UID] = {PH_STMT_MESSAGE_COUNTER_GET, PH_STMT_MESSAGE_COUNTER_INSERT,
                        PH_STMT_MESSAGE_COUNTER_ADVANCE},
    [PH_COUNTER_MODSEQ] = {PH_STMT_MODSEQ_GET, PH_STMT_MODSEQ_INSERT, PH_STMT_MODSEQ_ADVANCE},
};

int ph_store_counter_get(struct ph_db *db, enum ph_counter counter, const struct ph_uuid *mailbox,
                         uint64_t *out_number, bool *out_exists, struct ph_error *err)
{
    ph_stmt_id stmt = counters[counter].get;
    struct ph_rows *rows;
    *out_number = 0;
    *out_exists = false;
    int result = ph_db_query(db, &rows, err, stmt, ph_uuid_value(mailbox));
    if (result != PH_OK) {
        return result;
    }
    int64_t number = 0;
    result = ph_rows_next(rows, err);
    if (result == 1) {
        *out_exists = true;
        result = ph_row_i64(rows, 0, &number) && number >= 0
                     ? PH_OK
                     : ph_fail(err, PH_ECORRUPT, "%s: not a number", ph_stmt_info(stmt)->name);
    }
    *out_number = (uint64_t)number + ph_db_james_increment(db);
    ph_rows_end(&rows);
    return result;
}

static int read_uid_above(struct ph_db *db, const struct ph_uuid *mailbox, uint64_t uid,
                          uint64_t *out_highest, struct ph_error *err)
{
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    int64_t highest = 0;
    PH_TRY(ph_db_query(db, &rows, err, PH_STMT_MESSAGE_ID_ABOVE_COUNTER, ph_uuid_value(mailbox),
                       ph_i64((int64_t)uid), ph_i64(UINT32_MAX)));
    const int result = ph_rows_next(rows, err);
    *out_highest = result == 1 && ph_row_i64(rows, 0, &highest) ? (uint64_t)highest : 0;
    return result < 0 ? result : PH_OK;
}

int ph_store_uid_excess(struct ph_db *db, const struct ph_uuid *mailbox, uint64_t counter,
                        uint64_t *out_excess, struct ph_error *err)
{
    uint64_t highest = 0;
    bool exists;
    *out_excess = 0;
    PH_TRY(read_uid_above(db, mailbox, counter, &highest, err));
    if (highest != 0) { /* another server may just have advanced it */
        PH_TRY(ph_store_counter_get(db, PH_COUNTER_UID, mailbox, &counter, &exists, err));
    }
    *out_excess = highest > counter ? highest - counter : 0;
    return PH_OK;
}

struct sample {
    struct ph_db *db;
    unsigned mailboxes;
    unsigned too_low;
    uint64_t excess; /* the largest */
};

static int take_sample(const struct ph_mailbox_row *row, int64_t token, void *ctx, struct ph_error *err)
{
    enum { MAILBOXES_MAX = 100 };
    struct sample *sample = ctx;
    uint64_t counter = 0;
    uint64_t excess = 0;
    bool exists;
    (void)token;
    PH_TRY(ph_store_counter_get(sample->db, PH_COUNTER_UID, &row->id, &counter, &exists, err));
    PH_TRY(ph_store_uid_excess(sample->db, &row->id, counter, &excess, err));
    sample->too_low += excess > 0 ? 1 : 0;
    sample->excess = excess > sample->excess ? excess : sample->excess;
    return ++sample->mailboxes == MAILBOXES_MAX ? 1 : PH_OK;
}

int ph_store_increment_check(struct ph_db *db, struct ph_error *err)
{
    struct sample sample = {db};
    (void)!ph_store_mailbox_walk(db, PH_WALK_START, take_sample, &sample, &(struct ph_error){0});
    return sample.too_low < 2 /* one damaged counter must not stop all mail */
               ? PH_OK
               : ph_fail(
                     err, PH_EINVALID,
                     "James's UIDs are up to %llu above their counters: set cassandra.james_uid_increment "
                     "to its uid.modseq.increment. If they are equal already, raise both to that number",
                     (unsigned long long)sample.excess + ph_db_james_increment(db));
}

int ph_store_counters_get(struct ph_db *db, const struct ph_uuid *mailbox, uint64_t *out_uid,
                          uint64_t *out_modseq, struct ph_error *err)
{
    bool exists;
    int result = ph_store_counter_get(db, PH_COUNTER_UID, mailbox, out_uid, &exists, err);
    return result != PH_OK ? result
                           : ph_store_counter_get(db, PH_COUNTER_MODSEQ, mailbox, out_modseq, &exists, err);
}

static int take_number(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    int64_t *numbers = ctx;
    int result = ph_rows_next(rows, err);
    if (result == 1) {
        (void)ph_row_i64(rows, 0, &numbers[index]);
    }
    return result < 0 ? result : PH_OK;
}

int ph_store_counters_look(struct ph_db *db, const struct ph_uuid *mailbox, uint64_t *out_uid,
                           uint64_t *out_modseq, struct ph_error *err)
{
    const struct ph_value key = ph_uuid_value(mailbox);
    const struct ph_db_read reads[] = {{PH_STMT_MESSAGE_COUNTER_LOOK, 1, &key},
                                       {PH_STMT_MODSEQ_LOOK, 1, &key}};
    int64_t numbers[2] = {0};
    int result = ph_db_query_each(db, reads, 2, NULL, take_number, numbers, err);
    *out_uid = (uint64_t)numbers[0];
    *out_modseq = (uint64_t)numbers[1];
    return result;
}

struct ph_db_read ph_store_modseq_look_read(const struct ph_uuid *mailbox, struct ph_value out_params[1])
{
    out_params[0] = ph_uuid_value(mailbox);
    return (struct ph_db_read){PH_STMT_MODSEQ_LOOK, 1, out_params};
}

int ph_store_modseq_look_take(const struct ph_db *db, struct ph_rows *rows, uint64_t *out_modseq,
                              uint64_t *out_given_us, struct ph_error *err)
{
    int64_t modseq = 0;
    int64_t given_us = 0;
    int result = ph_rows_next(rows, err);
    if (result == 1) {
        (void)ph_row_i64(rows, 0, &modseq);
        (void)ph_row_i64(rows, 1, &given_us);
    }
    *out_modseq = (uint64_t)modseq + ph_db_james_increment(db);
    *out_given_us = (uint64_t)given_us;
    return result < 0 ? result : PH_OK;
}

int ph_store_modseq_look(struct ph_db *db, const struct ph_uuid *mailbox, uint64_t *out_modseq,
                         uint64_t *out_given_us, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_MODSEQ_LOOK, ph_uuid_value(mailbox));
    if (result == PH_OK) {
        result = ph_store_modseq_look_take(db, rows, out_modseq, out_given_us, err);
        ph_rows_end(&rows);
    }
    return result;
}

void ph_store_counter_advance(const struct ph_db *db, struct ph_plan *plan, enum ph_counter counter,
                              const struct ph_uuid *mailbox, uint64_t from, uint64_t to)
{
    from -= ph_db_james_increment(db);
    to -= ph_db_james_increment(db);
    if (from == 0) {
        ph_plan_require(plan, PH_ECONFLICT, PH_STAGE_TRUTH, counters[counter].insert, ph_uuid_value(mailbox),
                        ph_i64((int64_t)to));
    } else {
        ph_plan_require(plan, PH_ECONFLICT, PH_STAGE_TRUTH, counters[counter].advance, ph_uuid_value(mailbox),
                        ph_i64((int64_t)from), ph_i64((int64_t)to));
    }
}

void ph_store_uid_raise(struct ph_plan *plan, const struct ph_uuid *mailbox, uint64_t uid)
{
    ph_plan_add(plan, PH_STAGE_CONTENT, PH_STMT_MESSAGE_COUNTER_RAISE, ph_uuid_value(mailbox),
                ph_i64((int64_t)uid));
}

void ph_store_modseq_raise(struct ph_plan *plan, const struct ph_uuid *mailbox, uint64_t modseq)
{
    ph_plan_add(plan, PH_STAGE_CONTENT, PH_STMT_MODSEQ_RAISE, ph_uuid_value(mailbox),
                ph_i64((int64_t)modseq));
}

void ph_store_counters_remove(struct ph_plan *plan, const struct ph_uuid *mailbox)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_CONTENT, PH_STMT_MESSAGE_COUNTER_DELETE, ph_uuid_value(mailbox));
    ph_plan_add(plan, PH_STAGE_REMOVE_CONTENT, PH_STMT_MODSEQ_DELETE, ph_uuid_value(mailbox));
}

/* Read the one number in ROWS, 0 if there is none, and end them. */
static int take_u32(struct ph_rows *rows, uint32_t *out_number, struct ph_error *err)
{
    int64_t number = 0;
    int result = take_number(rows, 0, &number, err);
    ph_rows_end(&rows);
    *out_number = number < 0 ? 0 : number < UINT32_MAX ? (uint32_t)number : UINT32_MAX - 1;
    return result;
}

int ph_store_recent_uid_get(struct ph_db *db, const struct ph_uuid *mailbox, uint32_t *out_uid,
                            struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_RECENT_UID_GET, ph_uuid_value(mailbox));
    return result == PH_OK ? take_u32(rows, out_uid, err) : result;
}

void ph_store_recent_uid_put(struct ph_plan *plan, const struct ph_uuid *mailbox, uint32_t uid)
{
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_RECENT_UID_PUT, ph_uuid_value(mailbox), ph_i64(uid));
}

void ph_store_recent_uid_remove(struct ph_plan *plan, const struct ph_uuid *mailbox)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_RECENT_UID_DELETE, ph_uuid_value(mailbox));
}

int ph_store_recent_count(struct ph_db *db, const struct ph_uuid *mailbox, uint32_t uid, uint32_t *out_count,
                          struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_RECENT_COUNT, ph_uuid_value(mailbox), ph_i64(uid));
    return result == PH_OK ? take_u32(rows, out_count, err) : result;
}

int ph_store_uid_validity_get(struct ph_db *db, uint32_t *out_number, struct ph_error *err)
{
    struct ph_rows *rows;
    *out_number = 0;
    int result = ph_db_query(db, &rows, err, PH_STMT_UID_VALIDITY_GET);
    if (result != PH_OK) {
        return result;
    }
    int64_t unix_ms = 0;
    result = ph_rows_next(rows, err);
    if (result == 1 && ph_row_i64(rows, 0, &unix_ms)) {
        *out_number = (uint32_t)(unix_ms / 1000);
    }
    ph_rows_end(&rows);
    return result < 0 ? result : PH_OK;
}

void ph_store_uid_validity_raise(struct ph_plan *plan, uint32_t number)
{
    ph_plan_add(plan, PH_STAGE_CONTENT, PH_STMT_UID_VALIDITY_RAISE, ph_time_ms((int64_t)number * 1000),
                ph_i64(number));
}

int ph_store_james_counters_get(struct ph_db *db, const struct ph_uuid *mailbox,
                                struct ph_james_counters *out_counters, struct ph_error *err)
{
    struct ph_rows *rows;
    *out_counters = (struct ph_james_counters){0};
    int result = ph_db_query(db, &rows, err, PH_STMT_JAMES_COUNTERS_GET, ph_uuid_value(mailbox));
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1) {
        (void)ph_row_i64(rows, 0, &out_counters->messages);
        (void)ph_row_i64(rows, 1, &out_counters->unseen);
    }
    ph_rows_end(&rows);
    return result < 0 ? result : PH_OK;
}

void ph_store_james_counters_add(struct ph_plan *plan, const struct ph_uuid *mailbox,
                                 const struct ph_james_counters *difference)
{
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_JAMES_COUNTERS_ADD, ph_uuid_value(mailbox),
                ph_i64(difference->messages), ph_i64(difference->unseen));
}
