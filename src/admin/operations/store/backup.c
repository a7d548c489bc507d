/* SPDX-License-Identifier: Apache-2.0 */
/* Supports a command that makes a backup, and makes one in this process for a mirror. */
#include "admin/operations/store/backup.h"
#include "admin/health/backup_state.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/metric_ids.h"
#include "db/encryption.h"
#include "mailbox/history.h"
#include "migrate/store/standby.h"
#include "task/backup/backup.h"
#include "task/backup/encrypted_site.h"

enum { SITE_BYTES_MAX = 32 << 20 };

static void log_backup(const struct ph_admin *admin, const char *directory, int result,
                       const struct ph_backup_counts *counts, const struct ph_error *err)
{
    struct ph_log_line line;
    ph_log_begin(&line, admin->log, result == PH_OK ? PH_LOG_INFO : PH_LOG_ERROR,
                 result == PH_OK ? "backup" : "backup-failed");
    ph_log_str(&line, "directory", directory);
    ph_log_str(&line, "generation", counts->generation);
    ph_log_u64(&line, "files", counts->files);
    ph_log_u64(&line, "new_octets", counts->new_octets);
    ph_log_u64(&line, "missing", counts->missing);
    if (result != PH_OK) {
        ph_log_error(&line, err);
    }
    ph_log_end(&line);
    if (counts->not_pruned[0] != '\0') {
        ph_log_event(admin->log, PH_LOG_WARNING, "backup-not-pruned", "%s", counts->not_pruned);
    }
}

/* Has the store read the damaged content itself, which makes it note the damage. */
static void verify_suspects(const struct ph_admin *admin, const struct ph_backup_counts *counts)
{
    for (size_t i = 0; i < counts->suspect_count && ph_db_traits(admin->db)->is_local; i++) {
        struct ph_segment_look look = {0};
        (void)!ph_segment_store_verify(admin->blobs, &counts->suspects[i], true, &look,
                                       &(struct ph_error){0});
    }
}

/* Appends the server's own --set overrides, which the command cannot know, to the list OMITTED. */
static void add_overrides(json_t *omitted, const json_t *own_site)
{
    const json_t *own = json_object_get(own_site, "omitted");
    for (size_t i = 0; i < json_array_size(own); i++) {
        json_t *entry = json_array_get(own, i);
        const char *key = json_string_value(json_object_get(entry, "key"));
        bool is_new = strcmp(key, "--set") == 0;
        for (size_t k = 0; is_new && k < json_array_size(omitted); k++) {
            is_new = !json_equal(entry, json_array_get(omitted, k));
        }
        if (is_new) {
            json_array_append(omitted, entry);
        }
    }
}

/* Returns the site's files from the request's content, or without one those that this process can read. */
static int read_site(struct ph_operation *op, json_t **out_site)
{
    const struct ph_admin *admin = op->admin;
    struct ph_spool *content = op->request->content;
    json_t *own = admin->collect_site == NULL ? NULL : admin->collect_site(admin->config);
    if (content == NULL || content->size == 0) {
        *out_site = own;
        return PH_OK;
    }
    int result = PH_OK;
    if (content->size <= SITE_BYTES_MAX) {
        const size_t len = (size_t)content->size;
        char *text = ph_arena_alloc(&op->arena, len);
        result = ph_spool_read(content, 0, text, len, op->err);
        *out_site = result == PH_OK ? json_loadb(text, len, 0, NULL) : NULL;
        ph_wipe(text, len);
    }
    json_t *omitted = json_object_get(*out_site, "omitted");
    if (result == PH_OK && (!json_is_array(omitted) || !json_is_array(json_object_get(*out_site, "files")))) {
        result = ph_fail(op->err, PH_EINVALID, "expected the site's files as JSON of up to %d bytes",
                         SITE_BYTES_MAX);
    }
    if (result == PH_OK) {
        add_overrides(omitted, own);
    }
    json_decref(own);
    return result;
}

/* A mirror's process can also run on a store that is no copy, which a restore could not release. */
static bool is_copy(const struct ph_admin *admin)
{
    struct ph_standby standby;
    return admin->is_mirror && (ph_standby_get(admin->db, &standby, &(struct ph_error){0}) != PH_OK ||
                                ph_standby_is_copy(&standby));
}

int ph_admin_back_up(const struct ph_admin *admin, const struct ph_admin_backup *backup,
                     struct ph_backup_counts *out_counts, struct ph_error *err)
{
    const char *path = backup->directory;
    char identity[PH_BACKUP_IDENTITY_BYTES];
    json_t *about = json_pack("{s:s}", "engine", admin->engine);
    json_t *stored_site =
        ph_site_encrypt(backup->site == NULL ? NULL : ph_db_cipher(admin->db), backup->site);
    json_auto_t *state = ph_backup_state_begin(admin);
    struct ph_backup_options options = {
        .past = ph_backup_state_past(state, path),
        .data_directory = admin->data_dir,
        .directory = path,
        .is_incremental = backup->is_incremental,
        .bytes_per_second = admin->pool == NULL ? 0 : PH_BACKUP_SERVING_BYTES_PER_SECOND,
        .clock = admin->clock,
        .version = admin->version,
        .keep = backup->keep,
        .is_copy = is_copy(admin),
        .has_history = true,
        .site = backup->site,
        .stored_site = stored_site,
        .about = about,
        .source = identity,
    };
    *out_counts = (struct ph_backup_counts){0};
    ph_history_flush(admin->mailboxes);
    ph_segment_store_hold(admin->blobs);
    int result = ph_backup_identify(admin->db, identity, err);
    result = result == PH_OK ? ph_key_row_read(admin->db, &options.key_row, err) : result;
    result = result == PH_OK ? ph_backup_make(&options, out_counts, err) : result;
    ph_segment_store_unhold(admin->blobs);
    json_decref(stored_site);
    json_decref(about);
    log_backup(admin, path, result, out_counts, err);
    verify_suspects(admin, out_counts);
    result = result == PH_OK ? ph_backup_evaluate(out_counts, err) : result;
    /* A store that cannot be written, for example on a full disk, does not invalidate the backup. */
    struct ph_error reason = {0};
    if (ph_backup_state_record(admin, path, out_counts, result == PH_OK ? NULL : err->text, &reason) !=
        PH_OK) {
        ph_log_event(admin->log, PH_LOG_WARNING, "backup-not-recorded", "%s", reason.text);
    }
    return result;
}

/* Holds the segments, and returns what a command needs to save the store. */
static int begin_snapshot(struct ph_operation *op, const json_t *site)
{
    const struct ph_admin *admin = op->admin;
    char identity[PH_BACKUP_IDENTITY_BYTES];
    struct ph_key_row row;
    int result = ph_backup_identify(admin->db, identity, op->err);
    result = result == PH_OK ? ph_key_row_read(admin->db, &row, op->err) : result;
    if (result != PH_OK) {
        return result;
    }
    json_t *snapshot = json_pack("{s:s, s:b, s:O*}", "store", identity, "copy", is_copy(admin), "omitted",
                                 json_object_get(site, "omitted"));
    if (row.count > 0 && site != NULL) {
        struct ph_db_key_row stored;
        ph_key_row_format(&row, &stored);
        json_object_set_new(snapshot, "key_row", json_string(stored.text));
        json_object_set_new(snapshot, "site", ph_site_encrypt(ph_db_cipher(admin->db), site));
    }
    json_object_set_new(snapshot, "state", ph_backup_state_begin(admin));
    json_object_set_new(op->result, "snapshot", snapshot);
    ph_history_flush(admin->mailboxes);
    bool *is_held = op->request->holds_segments;
    if (is_held == NULL || !*is_held) {
        ph_segment_store_hold(admin->blobs);
    }
    if (is_held != NULL) {
        *is_held = true;
    }
    return PH_OK;
}

int ph_op_backup(struct ph_operation *op)
{
    if (!ph_db_traits(op->admin->db)->is_local) {
        return ph_fail(op->err, PH_EINVALID,
                       "a keyspace is backed up by a command, not by the server: run "
                       "`posthouse backup DIRECTORY --keep NUMBER` on one server");
    }
    if (!ph_op_flag(op, "snapshot")) {
        return ph_fail(op->err, PH_EINVALID, "the server writes no backup: run `posthouse backup DIRECTORY`");
    }
    json_t *site = NULL;
    int result = read_site(op, &site);
    result = result == PH_OK ? begin_snapshot(op, site) : result;
    json_decref(site);
    return result;
}

int ph_op_backup_record(struct ph_operation *op)
{
    const char *directory = NULL;
    const char *failure = NULL;
    const char *generation = NULL;
    json_int_t files = 0;
    json_int_t size = 0;
    if (ph_op_flag(op, "verified")) {
        return ph_backup_state_record_verification(op->admin,
                                                   ph_json_text_or_empty(op->request->arguments, "directory"),
                                                   ph_json_text(op->request->arguments, "damage"), op->err);
    }
    json_t *arguments = json_deep_copy(op->request->arguments);
    int result = PH_OK;
    if (json_unpack(arguments, "{s:s, s?s, s?s, s?I, s?I}", "directory", &directory, "error", &failure,
                    "generation", &generation, "files", &files, "size", &size) != 0 ||
        (failure == NULL && generation == NULL) || files < 0 || size < 0) {
        result = ph_fail(op->err, PH_EINVALID, "expected a directory, and a generation or an error");
    } else {
        struct ph_backup_counts counts = {.files = (uint64_t)files,
                                          .octets = (uint64_t)size,
                                          .new_octets = (uint64_t)ph_json_number(arguments, "new_size"),
                                          .missing = (uint64_t)ph_json_number(arguments, "missing"),
                                          .disk_bytes = (uint64_t)ph_json_number(arguments, "disk_bytes")};
        snprintf(counts.not_pruned, sizeof counts.not_pruned, "%s",
                 ph_json_text_or_empty(arguments, "not_pruned"));
        (void)snprintf(counts.newer, sizeof counts.newer, "%s", ph_json_text_or_empty(arguments, "newer"));
        (void)snprintf(counts.gone, sizeof counts.gone, "%s", ph_json_text_or_empty(arguments, "gone"));
        struct ph_error reason = {0};
        snprintf(counts.generation, sizeof counts.generation, "%s", generation == NULL ? "" : generation);
        const json_t *damaged = json_object_get(arguments, "damaged");
        for (size_t i = 0; i < json_array_size(damaged) && i < PH_BACKUP_SUSPECTS_MAX; i++) {
            counts.suspect_count += ph_uuid_parse(ph_json_bytes_of(json_array_get(damaged, i)),
                                                  &counts.suspects[counts.suspect_count]) == PH_OK;
        }
        verify_suspects(op->admin, &counts);
        const int outcome = failure == NULL ? PH_OK : ph_fail(&reason, PH_EUNAVAILABLE, "%s", failure);
        log_backup(op->admin, directory, outcome, &counts, &reason);
        result = ph_backup_state_record(op->admin, directory, &counts, failure, op->err);
    }
    json_decref(arguments);
    return result;
}

int ph_op_backup_state(struct ph_operation *op)
{
    json_t *state = NULL;
    const int result = ph_backup_state_read(op->admin, &state, op->err);
    if (result == PH_OK) {
        json_object_update_new(op->result, state);
    }
    return result;
}

void ph_scrape_backup(struct ph_scrape *scrape, enum ph_metric metric)
{
    /* has_tasks: a store that did not answer the last query is not asked again. */
    const uint64_t time_us =
        scrape->has_tasks ? ph_backup_state_time_us(scrape->admin, metric == PH_METRIC_BACKUP_FAILURE) : 0;
    if (time_us > 0) {
        ph_scrape_number(scrape, metric, time_us);
    }
}
