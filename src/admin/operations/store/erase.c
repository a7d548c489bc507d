/* SPDX-License-Identifier: Apache-2.0 */
/* Runs an erasure: its lock, pace and report, and the places that both engines have. Every step can be repeated, so an interrupted
 * erasure simply starts again. */
#include "admin/operations/store/erase.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <sys/file.h>
#include <unistd.h>

#include "account/holds.h"
#include "admin/account/account_data.h"
#include "admin/core/time_range.h"
#include "admin/health/erasure_state.h"
#include "base/local.h"
#include "db/restored.h"
#include "db/trusted_date.h"
#include "mailbox/user/uploads.h"
#include "net/stopping.h"
#include "task/backup/backup.h"

enum { ROWS_PER_SECOND = 500, RATE_MAX = 10000000, AGE_HOURS = 24, AGE_HOURS_MAX = 24 * 366 };
enum { KIB = 1024, STEP_BYTES_MAX = 2 << 20, STEPS_PER_SECOND = 8, USER_BYTES = 16 * KIB };
enum { RETRY_MS = 100, REPORT_WAIT_MS = 2500 }; /* a shorter wait is part of ordinary work */

int ph_erasure_report(struct ph_erasure *erasure, enum ph_erase_state state, const char *format, ...)
{
    static const char *const names[] = {[PH_ERASE_DONE] = "erased",
                                        [PH_ERASE_DELAYED] = "delayed",
                                        [PH_ERASE_KEPT] = "kept",
                                        [PH_ERASE_LEFT] = "left"};
    const struct ph_log *log = erasure->op->admin->log;
    char detail[400];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(detail, sizeof detail, format, arguments);
    va_end(arguments);
    if (state == PH_ERASE_DELAYED) {
        ph_log_event(log, PH_LOG_INFO, "erasure-delayed", "%s: %s", erasure->place, detail);
    } else if (state == PH_ERASE_LEFT && !erasure->is_dry_run) {
        ph_log_event(log, PH_LOG_WARNING, "erasure-left", "%s: %s", erasure->place, detail);
    }
    erasure->left += state == PH_ERASE_LEFT ? 1 : 0;
    const char *name = state == PH_ERASE_DONE && erasure->is_dry_run ? "pending" : names[state];
    return ph_op_item(erasure->op, json_pack("{s:s, s:s, s:o}", "place", erasure->place, "state", name,
                                             "detail", ph_op_string(ph_bytes_str(detail))));
}

bool ph_erasure_is_of_copy(const struct ph_erasure *erasure)
{
    return erasure->op->admin->is_mirror || erasure->source_ms != 0;
}

/* ---- Pace ---- */

static struct ph_op_progress progress_of(const struct ph_erasure *erasure)
{
    const uint64_t since_ms = erasure->waiting_since_ms;
    const uint64_t waited_ms = since_ms == 0 ? 0 : ph_mono_ms(erasure->op->admin->clock) - since_ms;
    return (struct ph_op_progress){.done = erasure->read_bytes,
                                   .figures =
                                       json_pack("{s:I, s:I}", "read_bytes", (json_int_t)erasure->read_bytes,
                                                 "waiting_seconds", (json_int_t)(waited_ms / 1000))};
}

static int tell(void *ctx, struct ph_error *err)
{
    const struct ph_erasure *erasure = ctx;
    struct ph_operation *op = erasure->op;
    const struct ph_op_progress progress = progress_of(erasure);
    int result = ph_op_went_on(op, &progress);
    /* A task learns of a stop from its sink, and then continues after the restart. */
    const bool is_task =
        op->request->actor != NULL && ph_bytes_starts(ph_bytes_str(op->request->actor), PH_BYTES("task:"));
    if (result == PH_OK && !is_task && op->admin->pool != NULL && ph_pool_is_stopping(op->admin->pool)) {
        result =
            ph_fail(op->err, PH_ECONFLICT, "the erasure was interrupted, because the process is stopping");
    }
    return result == PH_OK ? PH_OK : ph_fail(err, result, "%s", op->err->text);
}

static int on_worked(void *ctx, uint64_t bytes, struct ph_error *err)
{
    struct ph_erasure *erasure = ctx;
    const uint64_t kib = ((erasure->read_bytes + bytes) / KIB) - (erasure->read_bytes / KIB);
    erasure->read_bytes += bytes;
    erasure->waiting_since_ms = 0;
    return ph_long_walk_pace(&erasure->walk, kib, err);
}

static int on_wait(void *ctx, const char *obstacle, struct ph_error *err)
{
    struct ph_erasure *erasure = ctx;
    const uint64_t now_ms = ph_mono_ms(erasure->op->admin->clock);
    if (erasure->waiting_since_ms == 0) {
        erasure->waiting_since_ms = now_ms;
        erasure->has_reported_wait = false;
    }
    if (!erasure->has_reported_wait && now_ms - erasure->waiting_since_ms >= REPORT_WAIT_MS) {
        erasure->has_reported_wait = true;
        const int result = ph_erasure_report(erasure, PH_ERASE_DELAYED, "waiting for %s", obstacle);
        if (result != PH_OK) {
            return ph_fail(err, result, "%s", erasure->op->err->text);
        }
    }
    return ph_long_walk_wait(&erasure->walk, now_ms + RETRY_MS, err);
}

/* Without a server, no other work needs the disk. */
static void start_pace(struct ph_erasure *erasure)
{
    const struct ph_admin *admin = erasure->op->admin;
    const uint64_t rate = admin->pool == NULL ? 0 : admin->erasure.bytes_per_second;
    const bool is_slow = rate > 0 && rate / STEPS_PER_SECOND < STEP_BYTES_MAX;
    erasure->pace = (struct ph_erase_pace){on_worked, on_wait, erasure,
                                           is_slow ? rate / STEPS_PER_SECOND : STEP_BYTES_MAX};
    erasure->walk = (struct ph_long_walk){
        .clock = admin->clock, .rows_per_second = (unsigned)(rate / KIB), .tell = tell, .ctx = erasure};
    ph_long_walk_begin(&erasure->walk);
}

/* ---- Uploads and directories ---- */

struct expiring {
    struct ph_erasure *erasure;
    int64_t before_ms;
    struct ph_uploads totals;
};

static int expire_uploads_of(struct ph_id user, void *ctx)
{
    struct expiring *expiring = ctx;
    struct ph_operation *op = expiring->erasure->op;
    PH_TRY(ph_uploads_expire(op->admin->mailboxes, user, expiring->before_ms, &expiring->totals, op->err));
    return on_worked(expiring->erasure, USER_BYTES, op->err);
}

/* An expired upload otherwise stays until its user's next one. */
static int erase_uploads(struct ph_erasure *erasure)
{
    struct ph_operation *op = erasure->op;
    if (erasure->is_dry_run || ph_erasure_is_of_copy(erasure)) {
        return PH_OK;
    }
    const int64_t before_ms =
        erasure->is_forced ? INT64_MAX : ph_trusted_ms(op->admin->db, op->admin->clock) - PH_UPLOAD_LIFE_MS;
    struct expiring expiring = {erasure, before_ms, {0}};
    ph_op_warn_of_clock(op);
    erasure->place = "uploads";
    PH_TRY(ph_user_list(op->admin->accounts, PH_BYTES(""), expire_uploads_of, &expiring, op->err));
    if (expiring.totals.removed > 0) {
        PH_TRY(ph_erasure_report(erasure, PH_ERASE_DONE, "%llu JMAP uploads",
                                 (unsigned long long)expiring.totals.removed));
    }
    if (expiring.totals.kept > 0) {
        return ph_erasure_report(erasure, PH_ERASE_KEPT,
                                 "%llu JMAP uploads are less than a day old; --force removes them",
                                 (unsigned long long)expiring.totals.kept);
    }
    return PH_OK;
}

static bool has_entries(const char *path)
{
    enum { DOT_ENTRIES = 2 };
    DIR *directory = opendir(path);
    if (directory == NULL) {
        return errno != ENOENT;
    }
    unsigned count = 0;
    while (count <= DOT_ENTRIES &&
           readdir(directory) != NULL) { /* NOLINT(concurrency-mt-unsafe): a private stream */
        count++;
    }
    closedir(directory);
    return count > DOT_ENTRIES;
}

/* NEEDS_FORCE: the files may be the only copy of some mail, so they are removed only on request. */
static int erase_directory(struct ph_erasure *erasure, const char *name, const char *contents,
                           bool needs_force)
{
    struct ph_operation *op = erasure->op;
    const char *path = ph_arena_printf(&op->arena, "%s/%s", op->admin->data_dir, name);
    erasure->place = name;
    if (!has_entries(path)) {
        return PH_OK;
    }
    if (erasure->has_holds) {
        return ph_erasure_report(erasure, PH_ERASE_LEFT,
                                 "%s has %s, which may be under a legal hold: review them and move them away",
                                 path, contents);
    }
    if (needs_force && !erasure->is_forced) {
        return ph_erasure_report(erasure, PH_ERASE_LEFT,
                                 "%s has %s: move them away, or remove them with --force", path, contents);
    }
    PH_TRY(erasure->is_dry_run ? PH_OK : ph_backup_remove_tree(path, op->err));
    PH_TRY(ph_backup_sync_directory(op->admin->data_dir, op->err));
    return ph_erasure_report(erasure, PH_ERASE_DONE, "%s", path);
}

static int is_replaced_store(const struct dirent *entry)
{
    const struct ph_bytes name = ph_bytes_str(entry->d_name);
    return ph_bytes_starts(name, PH_BYTES(PH_RESTORED_ASIDE_PREFIX)) ||
           ph_bytes_eq(name, PH_BYTES(PH_RESTORED_MOVING));
}

/* Even --force does not remove these: later restores read them, and they may have the only copy of mail under a legal hold. */
static int report_other_stores(struct ph_erasure *erasure)
{
    struct ph_operation *op = erasure->op;
    const char *data_dir = op->admin->data_dir;
    struct dirent **entries = NULL;
    const int count = scandir(data_dir, &entries, is_replaced_store, alphasort);
    int result =
        count >= 0 ? PH_OK : ph_fail_errno(op->err, PH_EUNAVAILABLE, errno, "cannot list %.180s", data_dir);
    erasure->place = "old-store";
    for (int i = 0; i < count; i++) {
        const char *path = ph_arena_printf(&op->arena, "%s/%s", data_dir, entries[i]->d_name);
        if (result == PH_OK && has_entries(path)) {
            result = ph_erasure_report(
                erasure, PH_ERASE_LEFT,
                "%s has a store that was replaced: remove it once you need none of its mail", path);
        }
        free(entries[i]);
    }
    free((void *)entries);
    if (result == PH_OK && !ph_db_traits(op->admin->db)->is_local &&
        access(ph_arena_printf(&op->arena, "%s/posthouse.db", data_dir), F_OK) == 0) {
        result = ph_erasure_report(
            erasure, PH_ERASE_LEFT,
            "%s has an unused SQLite store: remove posthouse.db*, text-index.db* and segments once you need none of its mail",
            data_dir);
    }
    return result;
}

static int report_kept(struct ph_erasure *erasure)
{
    const struct ph_admin *admin = erasure->op->admin;
    int result = PH_OK;
    if (admin->vault_days > 0) {
        erasure->place = "vault";
        result = ph_erasure_report(erasure, PH_ERASE_KEPT,
                                   "deleted mail, for %u days or until `posthouse deleted purge`",
                                   admin->vault_days);
    }
    if (result == PH_OK && erasure->has_holds) {
        erasure->place = "holds";
        result =
            ph_erasure_report(erasure, PH_ERASE_KEPT, "all mail of the accounts in `posthouse hold list`");
    }
    if (result == PH_OK && admin->history_days > 0) {
        erasure->place = "history";
        result = ph_erasure_report(erasure, PH_ERASE_KEPT, "addresses and Message-IDs, for %u days",
                                   admin->history_days);
    }
    erasure->place = "elsewhere";
    return result == PH_OK
               ? ph_erasure_report(erasure, PH_ERASE_KEPT,
                                   "earlier backups, mirrors, logs and the audit log expire on their own")
               : result;
}

/* ---- The operation ---- */

static int read_arguments(struct ph_erasure *erasure)
{
    struct ph_operation *op = erasure->op;
    erasure->is_dry_run = ph_op_flag(op, "dry-run");
    erasure->is_forced = ph_op_flag(op, "force");
    erasure->source_ms = (uint64_t)json_integer_value(json_object_get(op->request->arguments, "source_ms"));
    PH_TRY(ph_op_number_or(op, "rate", ROWS_PER_SECOND, RATE_MAX, &erasure->rows_per_second));
    PH_TRY(ph_op_age_or(op, "hours", AGE_HOURS, AGE_HOURS_MAX, &erasure->age_hours));
    if (erasure->age_hours == 0) {
        return ph_fail(op->err, PH_EINVALID,
                       "--age: expected at least 1 hour; newer content may belong to a delivery in progress");
    }
    return PH_OK;
}

/* An erasure that is running may have passed what was deleted since, so this one follows it. */
static int lock(struct ph_erasure *erasure, int *out_fd)
{
    struct ph_operation *op = erasure->op;
    int result = PH_OK;
    erasure->place = "store";
    *out_fd = open(op->admin->data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    while (result == PH_OK && (*out_fd < 0 || flock(*out_fd, LOCK_EX | LOCK_NB) != 0)) {
        result = errno == EWOULDBLOCK ? on_wait(erasure, "another erasure", op->err)
                                      : ph_fail_errno(op->err, PH_EUNAVAILABLE, errno, "cannot lock %.180s",
                                                      op->admin->data_dir);
    }
    return result;
}

static int record(const struct ph_erasure *erasure, uint64_t started_ms)
{
    struct ph_operation *op = erasure->op;
    struct ph_erasure_state state;
    PH_TRY(ph_erasure_state_get(op->admin->db, &state, op->err));
    state = (struct ph_erasure_state){started_ms, erasure->source_ms,
                                      erasure->left == 0 ? started_ms : state.complete_ms,
                                      state.wanted_ms != 0 ? state.wanted_ms : started_ms};
    return ph_erasure_state_set(op->admin->db, &state, op->err);
}

static int erase_all(struct ph_erasure *erasure)
{
    struct ph_operation *op = erasure->op;
    const struct ph_admin *admin = op->admin;
    const uint64_t started_ms = ph_real_us(admin->clock) / 1000;
    int result = ph_account_learn_changes(admin, op->err);
    erasure->has_holds = ph_holds_of(admin->accounts, PH_NO_ID, &op->arena) != NULL;
    PH_TRY(result);
    PH_TRY(erase_directory(erasure, "lost", "mail that was saved after lost commits", true));
    PH_TRY(erase_directory(erasure, "unconfirmed", "mail that was being stored at a crash", false));
    PH_TRY(erase_directory(erasure, "transfer", "account exports", true));
    PH_TRY(report_other_stores(erasure));
    PH_TRY(ph_erasure_report_queue(erasure));
    PH_TRY(erase_uploads(erasure));
    PH_TRY(ph_db_traits(admin->db)->is_local ? ph_erasure_run_local(erasure)
                                             : ph_erasure_run_cluster(erasure));
    if (!erasure->is_dry_run && !erasure->is_incomplete) {
        result = record(erasure, started_ms);
        ph_log_event(admin->log, PH_LOG_INFO, "erased", "read %llu bytes",
                     (unsigned long long)erasure->read_bytes);
    }
    return result == PH_OK ? report_kept(erasure) : result;
}

static int summarize(const struct ph_erasure *erasure)
{
    struct ph_operation *op = erasure->op;
    struct ph_erasure_state state;
    const int result = ph_erasure_state_get(op->admin->db, &state, op->err);
    json_t *last = state.complete_ms == 0 ? json_string("never") : ph_op_date((int64_t)state.complete_ms);
    json_t *summary =
        json_sprintf("%u left; last complete erasure: %s", erasure->left, json_string_value(last));
    json_object_update_new(op->result,
                           json_pack("{s:i, s:i, s:I, s:o}", "found", (int)erasure->left, "repaired", 0,
                                     "erased_ms", (json_int_t)state.started_ms, "summary", summary));
    json_decref(last);
    const struct ph_op_progress progress = progress_of(erasure);
    ph_op_arrived(op, &progress);
    return result;
}

int ph_op_erase(struct ph_operation *op)
{
    struct ph_erasure erasure = {.op = op};
    int lock_fd = -1;
    int result = read_arguments(&erasure);
    if (result != PH_OK || op->is_rehearsal) {
        return result;
    }
    if (erasure.is_dry_run && ph_op_flag(op, "state_only")) { /* a backup needs only `erased_ms` */
        return summarize(&erasure);
    }
    start_pace(&erasure);
    result = erasure.is_dry_run ? PH_OK : lock(&erasure, &lock_fd);
    result = result == PH_OK ? erase_all(&erasure) : result;
    if (lock_fd >= 0) {
        close(lock_fd);
    }
    return result == PH_OK ? summarize(&erasure) : result;
}
