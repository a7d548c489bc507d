/* SPDX-License-Identifier: Apache-2.0 */
/* Each outcome is a JSON object in a row of taskprogress. */
#include "admin/health/backup_state.h"

#include <stdlib.h>

#include "admin/core/operations-private.h"
#include "base/future.h"
#include "base/local.h"
#include "base/problems.h"
#include "base/rfc3339.h"
#include "db/restored.h"
#include "store/task_progress.h"

static const char SUCCESS_ROW[] = "backup succeeded";
static const char FAILURE_ROW[] = PH_RESTORED_BACKUP_FAILURE;

static json_t *describe(const char *directory, const struct ph_backup_counts *counts, const char *failure)
{
    json_t *outcome = json_pack("{s:o}", "directory", ph_op_string(ph_bytes_str(directory)));
    json_object_update_new(
        outcome, failure != NULL ? json_pack("{s:o}", "error", ph_op_string(ph_bytes_str(failure)))
                                 : json_pack("{s:s, s:I, s:I}", "generation", counts->generation, "files",
                                             (json_int_t)counts->files, "size", (json_int_t)counts->octets));
    return outcome;
}

json_t *ph_backup_state_arguments(const char *directory, const struct ph_backup_counts *counts,
                                  const char *failure)
{
    json_t *arguments = describe(directory, counts, failure);
    if (counts->is_made) {
        json_object_update_new(arguments, describe(directory, counts, NULL));
    }
    json_object_update_new(arguments, json_pack("{s:I, s:I, s:I}", "new_size", (json_int_t)counts->new_octets,
                                                "missing", (json_int_t)counts->missing, "disk_bytes",
                                                (json_int_t)counts->disk_bytes));
    if (counts->not_pruned[0] != '\0') {
        json_object_set_new(arguments, "not_pruned", ph_op_string(ph_bytes_str(counts->not_pruned)));
    }
    json_t *suspects = json_array();
    for (size_t i = 0; i < counts->suspect_count; i++) {
        char text[PH_UUID_TEXT_LEN + 1];
        ph_uuid_format(&counts->suspects[i], text);
        json_array_append_new(suspects, json_string(text));
    }
    json_object_set_new(arguments, "damaged", suspects);
    return arguments;
}

json_t *ph_backup_state_result(const struct ph_backup_counts *counts, const json_t *site)
{
    json_t *result =
        json_pack("{s:s, s:I, s:I, s:I, s:I, s:I, s:I}", "generation", counts->generation, "files",
                  (json_int_t)counts->files, "octets", (json_int_t)counts->octets, "new_files",
                  (json_int_t)counts->new_files, "new_octets", (json_int_t)counts->new_octets, "missing",
                  (json_int_t)counts->missing, "removed", (json_int_t)counts->removed);
    json_object_update_new(result, json_pack("{s:I, s:I, s:I}", "records", (json_int_t)counts->records,
                                             "damaged", (json_int_t)counts->damaged, "linked_bytes",
                                             (json_int_t)counts->linked_bytes));
    const json_t *omitted = json_object_get(site, "omitted");
    json_object_set_new(result, "omitted", json_is_array(omitted) ? json_deep_copy(omitted) : json_array());
    if (counts->not_pruned[0] != '\0') {
        json_object_set_new(result, "not_pruned", ph_op_string(ph_bytes_str(counts->not_pruned)));
    }
    return result;
}

int ph_backup_state_record(const struct ph_admin *admin, const char *directory,
                           const struct ph_backup_counts *counts, const char *failure, struct ph_error *err)
{
    const int64_t now_ms = (int64_t)(ph_real_us(admin->clock) / 1000U);
    json_t *outcome = describe(directory, counts, failure);
    json_object_set_new(outcome, "diskBytes", json_integer((json_int_t)counts->disk_bytes));
    json_object_set_new(outcome, "time", ph_op_date(now_ms));
    if (counts->not_pruned[0] != '\0') {
        json_object_set_new(outcome, "notPruned", ph_op_string(ph_bytes_str(counts->not_pruned)));
    }
    char *text = json_dumps(outcome, JSON_COMPACT);
    json_decref(outcome);
    if (text == NULL) {
        return ph_fail(err, PH_EBUG, "cannot encode the state of the backup as JSON");
    }
    const struct ph_task_progress row = {.position = PH_BYTES(""), .state = ph_bytes_str(text)};
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    ph_store_task_progress_put(&plan, ph_bytes_str(failure == NULL ? SUCCESS_ROW : FAILURE_ROW), &row,
                               now_ms);
    if (failure == NULL) {
        ph_store_task_progress_remove(&plan, ph_bytes_str(FAILURE_ROW));
    }
    const int result = ph_db_apply(admin->db, &plan, err);
    if (result != PH_OK && failure != NULL) {
        ph_problem_raise(admin->log,
                         &(struct ph_problem){PH_PROBLEM_BACKUP_UNRECORDED,
                                              ph_arena_printf(&arena, "the last backup failed: %s", failure),
                                              "unrecorded"});
    } else {
        ph_problem_clear(admin->log, PH_PROBLEM_BACKUP_UNRECORDED, NULL);
    }
    ph_arena_fini(&arena);
    free(text);
    return result;
}

/* Sets the member KEY of STATE to the outcome in the row NAME, if that row exists. */
static int read_outcome(struct ph_db *db, const char *name, json_t *state, const char *key,
                        struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_task_progress row = {0};
    struct ph_error reason = {0};
    int result = ph_store_task_progress_get(db, ph_bytes_str(name), &arena, &row, &reason);
    if (result == PH_OK) {
        json_t *outcome = json_loadb((const char *)row.state.ptr, row.state.len, 0, NULL);
        if (json_object_set_new(state, key, outcome) != 0) {
            result = ph_fail(&reason, PH_ECORRUPT, "taskprogress: the row \"%s\" is not JSON", name);
        }
    }
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK : ph_fail(err, result, "%s", reason.text);
}

int ph_backup_state_read(const struct ph_admin *admin, json_t **out_state, struct ph_error *err)
{
    json_t *state = json_pack("{s:b, s:n, s:n}", "supported", true, "lastSuccess", "lastFailure");
    int result = read_outcome(admin->db, SUCCESS_ROW, state, "lastSuccess", err);
    result = result == PH_OK ? read_outcome(admin->db, FAILURE_ROW, state, "lastFailure", err) : result;
    if (result != PH_OK) {
        json_decref(state);
        state = NULL;
    }
    *out_state = state;
    return result;
}

int ph_backup_state_check(const json_t *state, int64_t now_ms, struct ph_error *err)
{
    enum { OLD_HOURS = 48, HOUR_MS = 3600000 };
    const json_t *failure = json_object_get(state, "lastFailure");
    const char *failed = json_string_value(json_object_get(failure, "time"));
    const char *error = json_string_value(json_object_get(failure, "error"));
    const char *succeeded = json_string_value(json_object_get(json_object_get(state, "lastSuccess"), "time"));
    int64_t then_ms = 0;
    if (failed != NULL && error != NULL) {
        return ph_fail(err, PH_EUNAVAILABLE, "the backup of %s failed: %s", failed, error);
    }
    if (succeeded == NULL) {
        return ph_fail(err, PH_ENOTFOUND, "no backup is recorded");
    }
    const bool is_dated = ph_rfc3339_parse(succeeded, &then_ms, NULL);
    if (is_dated && ph_is_future(then_ms, now_ms)) {
        return ph_fail(err, PH_EUNAVAILABLE, "the last successful backup is dated %s, which is in the future",
                       succeeded);
    }
    return is_dated && (now_ms - then_ms) / HOUR_MS >= OLD_HOURS
               ? ph_fail(err, PH_EUNAVAILABLE, "the last successful backup ended at %s", succeeded)
               : PH_OK;
}

uint64_t ph_backup_state_time_us(const struct ph_admin *admin, bool is_of_failure)
{
    json_auto_t *state = json_object();
    const char *time = NULL;
    int64_t unix_ms = 0;
    const bool is_known =
        read_outcome(admin->db, is_of_failure ? FAILURE_ROW : SUCCESS_ROW, state, "last", NULL) == PH_OK &&
        json_unpack(state, "{s:{s:s}}", "last", "time", &time) == 0 && ph_rfc3339_parse(time, &unix_ms, NULL);
    return is_known && unix_ms > 0 && !ph_is_future(unix_ms, ph_real_ms(admin->clock))
               ? (uint64_t)unix_ms * 1000U
               : 0;
}
