/* SPDX-License-Identifier: Apache-2.0 */
/* Each outcome is a JSON object in a row of taskprogress. */
#include "admin/health/backup_state.h"

#include <stdlib.h>

#include "admin/core/operations-private.h"
#include "base/future.h"
#include "base/json.h"
#include "base/local.h"
#include "base/problems.h"
#include "base/rfc3339.h"
#include "db/evidence.h"
#include "db/restored.h"
#include "migrate/store/standby.h"
#include "store/task_progress.h"

static const char SUCCESS_ROW[] = "backup succeeded";
static const char FAILURE_ROW[] = PH_RESTORED_BACKUP_FAILURE;
static const char BEGUN_ROW[] = "backup begun";
static const char DAMAGED_ROW[] = "backup damaged";
static const char WENT_BACK_ROW[] = "backup went back";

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

static void put_row(struct ph_plan *plan, struct ph_arena *arena, const char *name, const json_t *value,
                    int64_t now_ms)
{
    PH_LOCAL_HEAP char *text = json_dumps(value, JSON_COMPACT);
    const struct ph_task_progress row = {.position = PH_BYTES(""),
                                         .state = ph_bytes_str(ph_arena_strdup(arena, ph_bytes_str(text)))};
    ph_store_task_progress_put(plan, ph_bytes_str(name), &row, now_ms);
}

/* Reads the number that struct ph_backup_past calls `restored`. */
static int read_restored(struct ph_db *db, json_int_t *out_restored, struct ph_error *err)
{
    PH_LOCAL_BUF(marker, SIZE_MAX);
    PH_TRY(ph_standby_marker(db, &marker, err));
    /* Other programs read JSON numbers as doubles. */
    *out_restored = marker.len == 0 ? 0 : ph_standby_marker_digest(ph_buf_view(&marker)) >> 8;
    return PH_OK;
}

static void add_findings(json_t *object, const struct ph_backup_counts *counts)
{
    if (counts->newer[0] != '\0') {
        json_object_set_new(object, "newer", json_string(counts->newer));
    }
    if (counts->gone[0] != '\0') {
        json_object_set_new(object, "gone", json_string(counts->gone));
    }
}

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
    add_findings(arguments, counts);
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
                  (json_int_t)counts->files, "bytes", (json_int_t)counts->octets, "new_files",
                  (json_int_t)counts->new_files, "new_bytes", (json_int_t)counts->new_octets, "missing",
                  (json_int_t)counts->missing, "removed", (json_int_t)counts->removed);
    json_object_update_new(result, json_pack("{s:I, s:I}", "records", (json_int_t)counts->records, "damaged",
                                             (json_int_t)counts->damaged));
    const json_t *omitted = json_object_get(site, "omitted");
    json_object_set_new(result, "omitted", json_is_array(omitted) ? json_deep_copy(omitted) : json_array());
    if (counts->not_pruned[0] != '\0') {
        json_object_set_new(result, "not_pruned", ph_op_string(ph_bytes_str(counts->not_pruned)));
    }
    if (counts->unreadable[0] != '\0') {
        json_object_set_new(result, "unreadable", ph_op_string(ph_bytes_str(counts->unreadable)));
    }
    add_findings(result, counts);
    return result;
}

/* The next backup usually ends this finding. If the directory has fallen onto the store's file system, as it does when its own is
 * not mounted, the finding lasts until the directory has left it. */
static void note_gone(struct ph_db *db, const char *directory, const struct ph_backup_counts *counts,
                      json_t *outcome)
{
    json_auto_t *state = json_object();
    (void)!read_outcome(db, SUCCESS_ROW, state, "last", NULL);
    const json_t *last = json_object_get(state, "last");
    const bool is_on_store_disk =
        counts->disk_bytes > 0 && strcmp(ph_json_text_or_empty(last, "directory"), directory) == 0;
    const bool continues = is_on_store_disk && ph_json_flag(last, "fellBack");
    const char *gone = continues ? ph_json_text_or_empty(last, "gone") : counts->gone;
    if (gone[0] != '\0') {
        json_object_update_new(
            outcome, json_pack("{s:s, s:b}", "gone", gone, "fellBack",
                               continues || (is_on_store_disk && json_object_get(last, "diskBytes") != NULL &&
                                             ph_json_number(last, "diskBytes") == 0)));
    }
}

int ph_backup_state_record(const struct ph_admin *admin, const char *directory,
                           const struct ph_backup_counts *counts, const char *failure, struct ph_error *err)
{
    const int64_t now_ms = (int64_t)(ph_real_us(admin->clock) / 1000U);
    json_auto_t *outcome = describe(directory, counts, failure);
    note_gone(admin->db, directory, counts, outcome);
    json_object_set_new(outcome, "diskBytes", json_integer((json_int_t)counts->disk_bytes));
    json_object_set_new(outcome, "time", ph_op_date(now_ms));
    if (counts->not_pruned[0] != '\0') {
        json_object_set_new(outcome, "notPruned", ph_op_string(ph_bytes_str(counts->not_pruned)));
    }
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    put_row(&plan, &arena, failure == NULL ? SUCCESS_ROW : FAILURE_ROW, outcome, now_ms);
    json_int_t restored = 0;
    if (counts->newer[0] != '\0' && read_restored(admin->db, &restored, NULL) == PH_OK) {
        json_auto_t *finding = json_pack("{s:s, s:I}", "generation", counts->newer, "restored", restored);
        put_row(&plan, &arena, WENT_BACK_ROW, finding, now_ms);
    }
    if (failure == NULL) {
        ph_store_task_progress_remove(&plan, ph_bytes_str(FAILURE_ROW));
    }
    const int result = ph_db_apply(admin->db, &plan, err);
    if (counts->newer[0] != '\0') {
        ph_backup_state_doubt(admin->db);
    }
    if (result != PH_OK && failure != NULL) {
        ph_problem_raise(admin->log,
                         &(struct ph_problem){PH_PROBLEM_BACKUP_UNRECORDED,
                                              ph_arena_printf(&arena, "the last backup failed: %s", failure),
                                              "unrecorded"});
    } else {
        ph_problem_clear(admin->log, PH_PROBLEM_BACKUP_UNRECORDED, NULL);
    }
    return result;
}

int ph_backup_state_record_verification(const struct ph_admin *admin, const char *directory,
                                        const char *damage, struct ph_error *err)
{
    json_auto_t *rows = json_object();
    PH_TRY(read_outcome(admin->db, SUCCESS_ROW, rows, "last", err));
    if (strcmp(ph_json_text_or_empty(json_object_get(rows, "last"), "directory"), directory) != 0) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    if (damage == NULL) {
        ph_store_task_progress_remove(&plan, ph_bytes_str(DAMAGED_ROW));
    } else {
        json_auto_t *finding = describe(directory, NULL, damage);
        put_row(&plan, &arena, DAMAGED_ROW, finding, ph_real_ms(admin->clock));
    }
    return ph_db_apply(admin->db, &plan, err);
}

int ph_backup_state_check_verification(struct ph_db *db, const json_t *state, struct ph_error *err)
{
    json_auto_t *rows = json_object();
    PH_TRY(read_outcome(db, DAMAGED_ROW, rows, "finding", err));
    const json_t *finding = json_object_get(rows, "finding");
    return json_equal(json_object_get(finding, "directory"),
                      json_object_get(json_object_get(state, "lastSuccess"), "directory"))
               ? ph_fail(err, PH_ECORRUPT,
                         "the backup is damaged until `posthouse backup %.90s --verify` passes: %.110s",
                         ph_json_text_or_empty(finding, "directory"), ph_json_text_or_empty(finding, "error"))
               : PH_OK;
}

static int read_went_back(struct ph_db *db, json_t *state, struct ph_error *err)
{
    json_auto_t *rows = json_object();
    json_int_t restored = 0;
    /* Nothing would replace a damaged row, and the manifests have the finding too. */
    const int result = read_outcome(db, WENT_BACK_ROW, rows, "finding", err);
    PH_TRY(result == PH_ECORRUPT ? PH_OK : result);
    const json_t *finding = json_object_get(rows, "finding");
    PH_TRY(finding != NULL ? read_restored(db, &restored, err) : PH_OK);
    if (finding != NULL && ph_json_number(finding, "restored") == restored) {
        json_object_set_new(state, "wentBack",
                            json_sprintf(PH_BACKUP_WENT_BACK, ph_json_text_or_empty(finding, "generation")));
    }
    return PH_OK;
}

void ph_backup_state_doubt(struct ph_db *db)
{
    json_auto_t *state = json_object();
    if (read_went_back(db, state, NULL) == PH_OK && ph_json_text(state, "wentBack") != NULL) {
        ph_evidence_doubt(ph_db_evidence(db), PH_PROBLEM_BACKUP_NEWER, "%s", ph_json_text(state, "wentBack"));
    }
}

static int read_doubts(struct ph_db *db, json_t *state, struct ph_error *err)
{
    struct ph_error doubt = {0};
    if (ph_db_check_source(db, &doubt) != PH_OK || ph_evidence_check(ph_db_evidence(db), &doubt) != PH_OK) {
        json_object_set_new(state, "doubt", ph_op_string(ph_bytes_str(doubt.text)));
    }
    return read_went_back(db, state, err);
}

int ph_backup_state_read(const struct ph_admin *admin, json_t **out_state, struct ph_error *err)
{
    json_t *state = json_pack("{s:b, s:n, s:n}", "supported", true, "lastSuccess", "lastFailure");
    int result = read_outcome(admin->db, SUCCESS_ROW, state, "lastSuccess", err);
    result = result == PH_OK ? read_outcome(admin->db, FAILURE_ROW, state, "lastFailure", err) : result;
    result = result == PH_OK ? read_doubts(admin->db, state, err) : result;
    if (result != PH_OK) {
        json_decref(state);
        state = NULL;
    }
    *out_state = state;
    return result;
}

int ph_backup_state_serial(struct ph_db *db, int64_t *out_serial, struct ph_error *err)
{
    json_auto_t *rows = json_object();
    PH_TRY(read_outcome(db, BEGUN_ROW, rows, "last", err));
    *out_serial = ph_json_number(json_object_get(rows, "last"), "serial");
    return PH_OK;
}

/* Serials follow the date, so that a store that went back does not issue them again. */
static void add_serials(const struct ph_admin *admin, json_t *state)
{
    int64_t last = 0;
    json_int_t restored = 0;
    const bool is_known = ph_backup_state_serial(admin->db, &last, NULL) == PH_OK &&
                          read_restored(admin->db, &restored, NULL) == PH_OK;
    const int64_t now_ms = ph_real_ms(admin->clock);
    const json_int_t next = last < now_ms ? now_ms : last + 1;
    json_auto_t *row = json_pack("{s:I}", "serial", next);
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    put_row(&plan, &arena, BEGUN_ROW, row, now_ms);
    const bool is_committed = ph_db_apply(admin->db, &plan, &(struct ph_error){0}) == PH_OK;
    if (!is_known) { /* the write has replaced a damaged row */
        return;
    }
    json_object_update_new(state,
                           json_pack("{s:I, s:I, s:I}", "serial", is_committed ? next : (json_int_t)last,
                                     "lastSerial", (json_int_t)last, "restored", restored));
}

json_t *ph_backup_state_begin(const struct ph_admin *admin)
{
    json_t *state = NULL;
    struct ph_error cause = {0};
    if (ph_backup_state_read(admin, &state, &cause) != PH_OK) {
        state = json_pack("{s:o}", "doubt", ph_op_string(ph_bytes_str(cause.text)));
    }
    if (!admin->is_mirror) {
        add_serials(admin, state);
    }
    return state;
}

struct ph_backup_past ph_backup_state_past(const json_t *state, const char *directory)
{
    struct ph_backup_past past = {.serial = ph_json_number(state, "serial"),
                                  .last_serial = ph_json_number(state, "lastSerial"),
                                  .restored = ph_json_number(state, "restored")};
    const json_t *success = json_object_get(state, "lastSuccess");
    /* A series on the store's file system is expected to disappear when the right one is mounted again. */
    if (strcmp(ph_json_text_or_empty(success, "directory"), directory) == 0 &&
        !ph_json_flag(success, "fellBack")) {
        (void)snprintf(past.recorded, sizeof past.recorded, "%s",
                       ph_json_text_or_empty(success, "generation"));
    }
    (void)snprintf(
        past.doubt, sizeof past.doubt, "%s",
        ph_json_text_or_empty(state, json_object_get(state, "doubt") != NULL ? "doubt" : "wentBack"));
    return past;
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
