/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tasks(id; what was asked for, who does it, how far it is, how it ended): long work that servers do by themselves
 * (admin/operations/scheduler/tasks.h). Whoever runs a task writes its row; who cancels one writes canceledFrom alone, so neither undoes what
 * the other says. On Cassandra all rows are one partition, which is read as a whole: there are to be some hundred.
 */
#ifndef PH_STORE_TASK_ROW_H
#define PH_STORE_TASK_ROW_H

#include "base/arena.h"
#include "db/db.h"

/* X(NAME, "as stored") */
#define PH_TASK_STATES(X)        \
    X(WAITING, "waiting")        \
    X(IN_PROGRESS, "inProgress") \
    X(COMPLETED, "completed")    \
    X(CANCELED, "canceled")      \
    X(FAILED, "failed")

enum ph_task_state {
#define PH_TASK_STATE_ENUM(name, text) PH_TASK_##name,
    PH_TASK_STATES(PH_TASK_STATE_ENUM)
#undef PH_TASK_STATE_ENUM
};

const char *ph_task_state_name(enum ph_task_state state);

/* Times are milliseconds of Unix time, 0 for never. Texts may be empty. */
struct ph_task_row {
    struct ph_uuid id; /* its time: when it was submitted */
    struct ph_bytes operation;
    struct ph_bytes arguments; /* JSON */
    struct ph_bytes submitted_from;
    enum ph_task_state state;
    struct ph_uuid node; /* the process that has it; all zero: none */
    struct ph_bytes executed_on;
    int64_t started_ms;
    int64_t heartbeat_ms; /* when its process last said that it lives */
    int64_t ended_ms;
    struct ph_bytes information;   /* JSON: progress, findings, result, error */
    struct ph_bytes canceled_from; /* not empty: it is to end */
    struct ph_task_row *next;      /* in a list */
};

static inline bool ph_task_row_has_ended(const struct ph_task_row *row)
{
    return row->state != PH_TASK_WAITING && row->state != PH_TASK_IN_PROGRESS;
}

/* All there are, the oldest first; NULL where there are none. Everything is the arena's. */
int ph_store_task_list(struct ph_db *db, struct ph_arena *arena, struct ph_task_row **out_rows,
                       struct ph_error *err) PH_MUST_USE;
int ph_store_task_get(struct ph_db *db, const struct ph_uuid *id, struct ph_arena *arena,
                      struct ph_task_row *out_row, struct ph_error *err) PH_MUST_USE;

/* All but canceled_from. */
void ph_store_task_put(struct ph_plan *plan, const struct ph_task_row *row);
void ph_store_task_cancel(struct ph_plan *plan, const struct ph_uuid *id, struct ph_bytes from);
void ph_store_task_remove(struct ph_plan *plan, const struct ph_uuid *id);

#endif
