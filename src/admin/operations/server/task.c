/* SPDX-License-Identifier: Apache-2.0 */
/* Tasks that servers do by themselves: what is asked of them, and what became of it. */
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "admin/operations/functions.h"
#include "admin/operations/permission.h"
#include "admin/operations/scheduler/tasks.h"
#include "admin/tasks/task_item.h"
#include "admin/tasks/task_share.h"
#include "base/thread.h"

enum { LOOK_MS = 250, SECONDS_MAX = 366 * 24 * 3600 };

static int no_server(struct ph_operation *op)
{
    return ph_fail(
        op->err, PH_EUNAVAILABLE,
        "tasks need a running server; start it, or run the command directly without `task submit`");
}

/* As its row is, or newer while it runs here. What has ended is told by its row alone, although its run may be there for another moment. */
static json_t *item_of(struct ph_operation *op, const struct ph_task_row *row)
{
    bool may_run = op->admin->tasks != NULL && !ph_task_row_has_ended(row);
    char *newest = may_run ? ph_tasks_information(op->admin->tasks, &row->id) : NULL;
    json_t *item = ph_task_item(row, newest);
    free(newest);
    return item;
}

/* A caller with limited domains sees the tasks that were submitted with rights in no other domain. */
static bool is_visible(const struct ph_operation *op, const struct ph_task_row *row)
{
    if (!ph_grant_is_limited(op->request->grant)) {
        return true;
    }
    json_t *arguments = json_loadb((const char *)row->arguments.ptr, row->arguments.len, 0, NULL);
    const char *domains = json_string_value(json_object_get(arguments, PH_TASK_DOMAINS));
    struct ph_bytes rest = ph_bytes_str(domains == NULL ? "" : domains);
    bool is_covered = rest.len > 0;
    while (is_covered && rest.len > 0) {
        is_covered = ph_grant_covers_at(op->request->grant, op->admin->accounts, ph_bytes_next_word(&rest),
                                        ph_uuid_unix_us(&row->id));
    }
    json_decref(arguments);
    return is_covered;
}

static int read_row(struct ph_operation *op, struct ph_task_row *out_row)
{
    struct ph_bytes text;
    struct ph_uuid id;
    int result = ph_op_text(op, "task", &text);
    if (result != PH_OK) {
        return result;
    }
    result = ph_uuid_parse(text, &id) == PH_OK
                 ? ph_store_task_get(op->admin->db, &id, &op->arena, out_row, op->err)
                 : PH_ENOTFOUND;
    if (result == PH_ENOTFOUND || (result == PH_OK && !is_visible(op, out_row))) {
        result = ph_fail(op->err, PH_ENOTFOUND, "no such task: %.*s", (int)(text.len < 60 ? text.len : 60),
                         (const char *)text.ptr);
    }
    return result;
}

static int show(struct ph_operation *op)
{
    struct ph_task_row row = {0};
    int result = read_row(op, &row);
    if (result == PH_OK) {
        json_object_update_new(op->result, item_of(op, &row));
    }
    return result;
}

int ph_op_task_submit(struct ph_operation *op)
{
    struct ph_bytes operation;
    struct ph_uuid id;
    struct ph_task_row row = {0};
    const json_t *arguments = json_object_get(op->request->arguments, "arguments");
    if (op->admin->tasks == NULL) {
        return no_server(op);
    }
    int result = ph_op_text(op, "operation", &operation);
    if (result == PH_OK && arguments != NULL && !json_is_object(arguments)) {
        result = ph_fail(op->err, PH_EINVALID, "task submit: expected an object as \"arguments\"");
    }
    if (result == PH_OK) {
        json_t *stored = arguments == NULL ? json_object() : json_deep_copy(arguments);
        if (ph_grant_is_limited(op->request->grant)) {
            json_object_set_new(stored, PH_TASK_DOMAINS, ph_op_string(op->request->grant->domains));
        }
        result =
            ph_tasks_submit(op->admin->tasks, ph_arena_strdup(&op->arena, operation), stored, &id, op->err);
        json_decref(stored);
    }
    if (result == PH_OK) {
        result = ph_store_task_get(op->admin->db, &id, &op->arena, &row, op->err);
    }
    if (result == PH_OK) {
        json_object_update_new(op->result, item_of(op, &row));
    }
    return result;
}

static struct ph_task_row *reversed(struct ph_task_row *row)
{
    struct ph_task_row *newest = NULL;
    while (row != NULL) {
        struct ph_task_row *next = row->next;
        row->next = newest;
        newest = row;
        row = next;
    }
    return newest;
}

int ph_op_task_list(struct ph_operation *op)
{
    struct ph_bytes status;
    struct ph_task_row *row = NULL;
    int result = ph_op_text_or(op, "status", PH_BYTES(""), &status);
    if (result == PH_OK) {
        result = ph_store_task_list(op->admin->db, &op->arena, &row, op->err);
    }
    for (row = reversed(row); result == PH_OK && row != NULL; row = row->next) {
        if ((status.len == 0 || ph_bytes_eq(status, ph_bytes_str(ph_task_status(row)))) &&
            is_visible(op, row)) {
            result = ph_op_item(op, item_of(op, row));
        }
    }
    return result;
}

int ph_op_task_show(struct ph_operation *op)
{
    return show(op);
}

int ph_op_task_await(struct ph_operation *op)
{
    unsigned seconds = 0;
    struct ph_task_row row = {0};
    int result = ph_op_number_or(op, "timeout", SECONDS_MAX, SECONDS_MAX, &seconds);
    uint64_t until_ms = ph_mono_ms(op->admin->clock) + seconds * UINT64_C(1000);
    while (result == PH_OK && (result = read_row(op, &row)) == PH_OK && !ph_task_row_has_ended(&row)) {
        if (op->admin->tasks == NULL) {
            return no_server(op);
        }
        if (ph_mono_ms(op->admin->clock) >= until_ms || ph_tasks_are_stopping(op->admin->tasks)) {
            break;
        }
        ph_sleep_ms(LOOK_MS);
        ph_arena_reset(&op->arena);
    }
    if (result == PH_OK) {
        json_object_update_new(op->result, item_of(op, &row));
    }
    return result;
}

int ph_op_task_forget(struct ph_operation *op)
{
    unsigned seconds = 0;
    uint64_t forgotten = 0;
    if (op->admin->tasks == NULL) {
        return no_server(op);
    }
    int result = ph_op_number_or(op, "seconds", 0, UINT_MAX, &seconds);
    if (result != PH_OK || op->is_rehearsal) {
        return result;
    }
    result = ph_tasks_forget(op->admin->tasks, seconds * INT64_C(1000), &forgotten, op->err);
    json_object_set_new(op->result, "forgotten", json_integer((json_int_t)forgotten));
    return result;
}

/* Whoever runs it sees that in its row. One that has ended stays as it is. */
int ph_op_task_cancel(struct ph_operation *op)
{
    struct ph_task_row row = {0};
    int result = read_row(op, &row);
    if (result == PH_OK && !ph_task_row_has_ended(&row)) {
        struct ph_plan plan;
        const char *from = op->admin->tasks == NULL ? "command" : ph_tasks_hostname(op->admin->tasks);
        ph_plan_init(&plan, &op->arena);
        ph_store_task_cancel(&plan, &row.id, ph_bytes_str(from));
        result = ph_db_apply(op->admin->db, &plan, op->err);
    }
    if (result == PH_OK && op->admin->tasks != NULL) {
        ph_tasks_look(op->admin->tasks);
    }
    return result == PH_OK ? show(op) : result;
}
