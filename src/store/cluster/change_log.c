/* SPDX-License-Identifier: Apache-2.0 */
#include "store/cluster/change_log.h"

#include "base/local.h"
#include "base/mem.h"
#include "db/statement_ids.h"

void ph_store_change_log_put(struct ph_plan *plan, enum ph_plan_stage stage, const struct ph_uuid *account,
                             uint32_t lane, const struct ph_change_row *row)
{
    const struct ph_value time = ph_i64((int64_t)row->time_us);
    const struct ph_value writer = ph_i64((int64_t)row->writer);
    ph_plan_add(plan, stage, PH_STMT_CHANGE_LOG_PUT, ph_uuid_value(account), ph_i64(lane), time, writer,
                row->is_done ? ph_bool(true) : ph_null(), ph_i64((int64_t)row->item_count),
                ph_blob(row->items), row->adds_messages ? time : ph_null());
}

void ph_store_change_log_mark_done(struct ph_plan *plan, const struct ph_uuid *account, uint32_t lane,
                                   const struct ph_change_row *row)
{
    ph_plan_add(plan, PH_STAGE_END, PH_STMT_CHANGE_LOG_DONE, ph_uuid_value(account), ph_i64(lane),
                ph_i64((int64_t)row->time_us), ph_i64((int64_t)row->writer));
}

void ph_store_change_log_remove(struct ph_plan *plan, const struct ph_uuid *account)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_CHANGE_LOG_DELETE, ph_uuid_value(account));
}

static uint64_t number_at(const struct ph_rows *rows, unsigned column)
{
    int64_t value = 0;
    (void)ph_row_i64(rows, column, &value);
    return (uint64_t)value;
}

static struct ph_change_row current_row(const struct ph_rows *rows)
{
    struct ph_change_row row = {
        .time_us = number_at(rows, 0), .writer = number_at(rows, 1), .item_count = number_at(rows, 3)};
    (void)ph_row_bool(rows, 2, &row.is_done);
    return row;
}

static int take_window(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct ph_change_window *window = (struct ph_change_window *)ctx + index;
    int result = 0;
    window->count = 0;
    while (window->count < PH_CHANGE_LOG_WINDOW && (result = ph_rows_next(rows, err)) == 1) {
        window->rows[window->count++] = current_row(rows);
    }
    return result < 0 ? result : PH_OK;
}

int ph_store_change_log_newest(struct ph_db *db, const struct ph_uuid *account, uint64_t from_us,
                               struct ph_change_window *windows, size_t count, struct ph_error *err)
{
    enum { PARAMS = 3 };
    PH_LOCAL_HEAP struct ph_value *params = ph_alloc((count + 1) * PARAMS * sizeof *params);
    PH_LOCAL_HEAP struct ph_db_read *reads = ph_alloc((count + 1) * sizeof *reads);
    for (size_t i = 0; i < count; i++) {
        struct ph_value *own = params + (i * PARAMS);
        own[0] = ph_uuid_value(account);
        own[1] = ph_i64(windows[i].lane);
        own[2] = ph_i64((int64_t)from_us);
        reads[i] = (struct ph_db_read){PH_STMT_CHANGE_LOG_NEWEST, PARAMS, own};
    }
    return ph_db_query_each(db, reads, count, NULL, take_window, windows, err);
}

int ph_store_change_log_range(struct ph_db *db, const struct ph_uuid *account, uint32_t lane,
                              uint64_t from_us, uint64_t to_us,
                              bool (*each)(const struct ph_change_row *row, void *ctx), void *ctx,
                              struct ph_error *err)
{
    struct ph_rows *rows = NULL;
    int result = ph_db_query(db, &rows, err, PH_STMT_CHANGE_LOG_RANGE, ph_uuid_value(account), ph_i64(lane),
                             ph_i64((int64_t)from_us), ph_i64((int64_t)to_us));
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_change_row row = current_row(rows);
        (void)ph_row_bytes(rows, 4, &row.items);
        if (!each(&row, ctx)) {
            break;
        }
    }
    ph_rows_end(&rows);
    return result < 0 ? result : PH_OK;
}

static int find_incomplete(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    enum { FLAG_RECENT_COLUMN = 12 }; /* every complete row has it */
    bool *has_incomplete = ctx;
    bool is_recent = false;
    int result = 0;
    (void)index;
    while ((result = ph_rows_next(rows, err)) == 1) {
        if (has_incomplete != NULL && !ph_row_bool(rows, FLAG_RECENT_COLUMN, &is_recent)) {
            *has_incomplete = true;
        }
    }
    return result;
}

int ph_store_change_log_catch_up(struct ph_db *db, const struct ph_uuid *messages, size_t count,
                                 bool *has_incomplete, struct ph_error *err)
{
    PH_LOCAL_HEAP struct ph_value *params = ph_alloc((count + 1) * sizeof *params);
    PH_LOCAL_HEAP struct ph_db_read *reads = ph_alloc((count + 1) * sizeof *reads);
    for (size_t i = 0; i < count; i++) {
        params[i] = ph_uuid_value(&messages[i]);
        reads[i] = (struct ph_db_read){PH_STMT_CHANGE_LOG_CATCH_UP, 1, &params[i]};
    }
    if (count != 0) {
        return ph_db_query_each(db, reads, count, NULL, find_incomplete, has_incomplete, err);
    }
    return PH_OK;
}

/* Reads COLUMN of the only row of STMT; 0 if there is none. */
static int read_number(struct ph_db *db, ph_stmt_id stmt, struct ph_value param, unsigned column,
                       uint64_t *out_number, struct ph_error *err)
{
    struct ph_rows *rows = NULL;
    int result = ph_db_query(db, &rows, err, stmt, param);
    *out_number = 0;
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    *out_number = result == 1 ? number_at(rows, column) : 0;
    ph_rows_end(&rows);
    return result < 0 ? result : PH_OK;
}

int ph_store_change_log_last_added(struct ph_db *db, const struct ph_uuid *account, uint64_t *out_us,
                                   struct ph_error *err)
{
    return read_number(db, PH_STMT_CHANGE_LOG_ADDED, ph_uuid_value(account), 1, out_us, err);
}

int ph_store_change_log_clock(struct ph_db *db, uint64_t *out_us, struct ph_error *err)
{
    uint64_t ms = 0;
    const int result = read_number(db, PH_STMT_CHANGE_LOG_CLOCK, ph_text_str("profile"), 0, &ms, err);
    *out_us = ms * 1000;
    return result == PH_OK && ms == 0 ? ph_fail(err, PH_EUNAVAILABLE, "Cassandra did not return its time")
                                      : result;
}
