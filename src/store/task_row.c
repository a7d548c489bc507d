/* SPDX-License-Identifier: Apache-2.0 */
#include "store/task_row.h"

#include "db/statement_ids.h"

static const char *const states[] = {
#define STATE(name, text) text,
    PH_TASK_STATES(STATE)
#undef STATE
};
enum { STATE_COUNT = sizeof states / sizeof states[0] };

const char *ph_task_state_name(enum ph_task_state state)
{
    return states[state];
}

static struct ph_bytes text_at(const struct ph_rows *rows, unsigned column, struct ph_arena *arena)
{
    struct ph_bytes text = {NULL, 0};
    return ph_row_bytes(rows, column, &text) ? ph_arena_bytes(arena, text) : text;
}

static int take_row(const struct ph_rows *rows, struct ph_arena *arena, struct ph_task_row *row,
                    struct ph_error *err)
{
    struct ph_bytes state = {NULL, 0};
    unsigned number = 0;
    *row = (struct ph_task_row){.state = PH_TASK_WAITING};
    if (!ph_row_uuid(rows, 0, &row->id) || !ph_row_bytes(rows, 3, &state)) {
        return ph_fail(err, PH_ECORRUPT, "tasks: a row has no id or state");
    }
    while (number < STATE_COUNT && !ph_bytes_eq(state, ph_bytes_str(states[number]))) {
        number++;
    }
    if (number == STATE_COUNT) {
        return ph_fail(err, PH_ECORRUPT, "tasks: a row has the unknown state \"%.*s\"", (int)state.len,
                       (const char *)state.ptr);
    }
    row->state = (enum ph_task_state)number;
    row->arguments = text_at(rows, 1, arena);
    row->submitted_from = text_at(rows, 2, arena);
    (void)ph_row_uuid(rows, 4, &row->node);
    row->executed_on = text_at(rows, 5, arena);
    (void)ph_row_i64(rows, 6, &row->started_ms);
    (void)ph_row_i64(rows, 7, &row->heartbeat_ms);
    (void)ph_row_i64(rows, 8, &row->ended_ms);
    row->information = text_at(rows, 9, arena);
    row->canceled_from = text_at(rows, 10, arena);
    row->operation = text_at(rows, 11, arena);
    return PH_OK;
}

int ph_store_task_list(struct ph_db *db, struct ph_arena *arena, struct ph_task_row **out_rows,
                       struct ph_error *err)
{
    struct ph_rows *rows;
    *out_rows = NULL;
    int result = ph_db_query_values(db, PH_STMT_TASK_LIST, NULL, 0, &rows, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_task_row **last = out_rows;
    while ((result = ph_rows_next(rows, err)) == 1) {
        *last = ph_arena_alloc(arena, sizeof **last);
        result = take_row(rows, arena, *last, err);
        if (result != PH_OK) {
            break;
        }
        last = &(*last)->next;
    }
    ph_rows_end(&rows);
    return result;
}

int ph_store_task_get(struct ph_db *db, const struct ph_uuid *id, struct ph_arena *arena,
                      struct ph_task_row *out_row, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_TASK_GET, ph_uuid_value(id));
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1) {
        result = take_row(rows, arena, out_row, err);
    } else if (result == 0) {
        char text[PH_UUID_TEXT_LEN + 1];
        ph_uuid_format(id, text);
        result = ph_fail(err, PH_ENOTFOUND, "no such task: %s", text);
    }
    ph_rows_end(&rows);
    return result;
}

void ph_store_task_put(struct ph_plan *plan, const struct ph_task_row *row)
{
    static const struct ph_uuid nobody = {{0}};
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_TASK_PUT, ph_uuid_value(&row->id), ph_text(row->operation),
                ph_text(row->arguments), ph_text(row->submitted_from), ph_text_str(states[row->state]),
                ph_uuid_eq(&row->node, &nobody) ? ph_null() : ph_uuid_value(&row->node),
                ph_text(row->executed_on), ph_time_ms(row->started_ms), ph_time_ms(row->heartbeat_ms),
                ph_time_ms(row->ended_ms), ph_text(row->information));
}

void ph_store_task_cancel(struct ph_plan *plan, const struct ph_uuid *id, struct ph_bytes from)
{
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_TASK_CANCEL, ph_uuid_value(id), ph_text(from));
}

void ph_store_task_remove(struct ph_plan *plan, const struct ph_uuid *id)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_TASK_DELETE, ph_uuid_value(id));
}
