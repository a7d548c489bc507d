/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/tasks/task_item.h"

#include "admin/tasks/task_share.h"
#include "base/json.h"

#include <stdlib.h>
#include <time.h>

void ph_task_time(uint64_t unix_ms, char out[PH_TASK_TIME_BYTES])
{
    time_t seconds = (time_t)(unix_ms / 1000);
    struct tm tm;
    char text[PH_TASK_TIME_BYTES];
    gmtime_r(&seconds, &tm);
    strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &tm);
    snprintf(out, PH_TASK_TIME_BYTES, "%.24s.%03uZ", text, (unsigned)(unix_ms % 1000));
}

const char *ph_task_status(const struct ph_task_row *row)
{
    bool is_canceled = row->canceled_from.len > 0 && !ph_task_row_has_ended(row);
    return is_canceled ? "cancelRequested" : ph_task_state_name(row->state);
}

static void put_time(json_t *item, const char *key, int64_t unix_ms)
{
    char text[PH_TASK_TIME_BYTES];
    if (unix_ms > 0) {
        ph_task_time((uint64_t)unix_ms, text);
        json_object_set_new(item, key, json_string(text));
    }
}

static void put_text(json_t *item, const char *key, struct ph_bytes text)
{
    if (text.len > 0) {
        json_object_set_new(item, key, ph_json_string(text));
    }
}

static json_t *information_of(const struct ph_task_row *row, const char *newer)
{
    struct ph_bytes text = newer == NULL ? row->information : ph_bytes_str(newer);
    json_t *information = json_object();
    put_text(information, "type", row->operation);
    json_t *arguments = json_loadb((const char *)row->arguments.ptr, row->arguments.len, 0, NULL);
    json_object_del(arguments, PH_TASK_ACCOUNT);
    json_object_set_new(information, "arguments", arguments);
    if (text.len > 0) {
        json_object_update_new(information, json_loadb((const char *)text.ptr, text.len, 0, NULL));
    }
    return information;
}

json_t *ph_task_item(const struct ph_task_row *row, const char *information)
{
    static const char *const end_keys[] = {
        [PH_TASK_COMPLETED] = "completedDate",
        [PH_TASK_CANCELED] = "canceledDate",
        [PH_TASK_FAILED] = "failedDate",
    };
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&row->id, id);
    json_t *item = json_pack("{s:s}", "taskId", id);
    put_text(item, "type", row->operation);
    json_object_set_new(item, "status", json_string(ph_task_status(row)));
    put_time(item, "submitDate", (int64_t)(ph_uuid_unix_us(&row->id) / 1000));
    put_text(item, "submittedFrom", row->submitted_from);
    put_time(item, "startedDate", row->started_ms);
    put_text(item, "executedOn", row->executed_on);
    put_text(item, "cancelledFrom", row->canceled_from);
    if (ph_task_row_has_ended(row)) {
        put_time(item, end_keys[row->state], row->ended_ms);
    }
    json_object_set_new(item, "additionalInformation", information_of(row, information));
    return item;
}

json_t *ph_task_error(const struct ph_error *err)
{
    return json_pack("{s:s, s:o}", "class", ph_error_name(err->code), "text", ph_json_cstring(err->text));
}
