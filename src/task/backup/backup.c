/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a generation under a temporary name, and gives it its own name when all of it is on disk. */
#include "task/backup/backup.h"

#include <errno.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "base/json.h"
#include "base/mem.h"
#include "base/plural.h"
#include "db/format.h"
#include "store/account/secret.h"
#include "task/backup/backup-private.h"

struct backup {
    const struct ph_backup_options *options;
    struct ph_backup_counts *counts;
    struct ph_error *err;
    struct ph_backup_path generations; /* DIRECTORY/generations */
    struct ph_backup_path shared;      /* DIRECTORY/segments */
    struct ph_backup_path unfinished;  /* DIRECTORY/generations/new */
    json_t *before;                    /* the manifest of the newest generation, or NULL */
    json_t *manifest;
    int lock_fd;
    bool is_begun; /* this run has made the unfinished generation */
};

/* ---- Beginning ---- */

static void make_name(const struct ph_clock *clock, char out_name[PH_BACKUP_NAME_BYTES])
{
    uint64_t now_us = ph_real_us(clock);
    time_t seconds = (time_t)(now_us / 1000000);
    struct tm parts = {0};
    gmtime_r(&seconds, &parts);
    size_t len = strftime(out_name, PH_BACKUP_NAME_BYTES, "%Y%m%dT%H%M%S", &parts);
    snprintf(out_name + len, PH_BACKUP_NAME_BYTES - len, ".%06uZ", (unsigned)(now_us % 1000000));
}

static int make_directories(struct backup *b)
{
    const char *directory = b->options->directory;
    int result = ph_backup_join(&b->generations, b->err, directory, "generations");
    if (result == PH_OK) {
        result = ph_backup_join(&b->shared, b->err, directory, "segments");
    }
    if (result == PH_OK) {
        result = ph_backup_join(&b->unfinished, b->err, directory, "generations", "new");
    }
    const char *const paths[] = {directory, b->generations.text, b->shared.text};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0] && result == PH_OK; i++) {
        result = ph_backup_make_directory(paths[i], b->err);
    }
    return result;
}

/* A digest of what the database has had from the beginning: so a store that is restored has the name of the one that was
 * copied, however old the backup is, and nothing has to be written for it. */
int ph_backup_identify(struct ph_db *db, char out_identity[PH_BACKUP_IDENTITY_BYTES], struct ph_error *err)
{
    uint8_t secret[PH_STORE_FIRST_SECRET_BYTES];
    unsigned char digest[EVP_MAX_MD_SIZE];
    int result = ph_store_secret_get(db, &ph_rand_system, PH_STORE_FIRST_SECRET, secret, sizeof secret, err);
    if (result == PH_OK && EVP_Digest(secret, sizeof secret, digest, NULL, EVP_sha256(), NULL) != 1) {
        result = ph_fail(err, PH_EUNAVAILABLE, "cannot compute the SHA-256 of the store identity");
    }
    for (size_t i = 0; i < PH_BACKUP_IDENTITY_BYTES / 2 && result == PH_OK; i++) {
        snprintf(out_identity + 2 * i, 3, "%02x", digest[i]);
    }
    explicit_bzero(secret, sizeof secret);
    return result;
}

/* A manifest need not name its store. */
static int check_store(struct backup *b, const char *newest)
{
    const char *store = json_string_value(json_object_get(b->before, "store"));
    const json_t *recorded = json_object_get(b->before, "selection");
    const json_t *wanted = json_object_get(b->options->about, "selection");
    const bool is_other_store =
        store != NULL && strncmp(store, b->options->source, PH_BACKUP_IDENTITY_BYTES - 1) != 0;
    if (!is_other_store && (recorded == wanted || json_equal(recorded, wanted))) {
        return PH_OK;
    }
    return ph_fail(b->err, PH_ECONFLICT, "backup %s in %.120s %s: use a separate directory", newest,
                   b->options->directory,
                   is_other_store ? "belongs to another store" : "was made for other domains or users");
}

/* Reads the manifest of GENERATION. With `keep` it falls back on earlier ones, so that one damaged file does not end all
 * scheduled backups. */
static int read_intact(struct backup *b, char generation[PH_BACKUP_NAME_BYTES])
{
    const char *directory = b->options->directory;
    struct ph_error reason = {0};
    int result = ph_backup_read_manifest(directory, generation, &b->before, &reason);
    while (result != PH_OK && b->options->keep > 0 &&
           ph_backup_choose(directory, ph_backup_time_us(generation), generation, NULL) == PH_OK) {
        result = ph_backup_read_manifest(directory, generation, &b->before, &reason);
    }
    return result == PH_OK ? check_store(b, generation) : ph_fail(b->err, result, "%s", reason.text);
}

/* Whether there are generations, as the options say, and what the newest has. */
static int read_before(struct backup *b)
{
    const bool has_keep = b->options->keep > 0;
    char newest[PH_BACKUP_NAME_BYTES] = "";
    struct ph_error reason = {0};
    int result = ph_backup_newest(b->options->directory, newest, &reason);
    result = result == PH_ENOTFOUND ? ph_backup_latest(b->options->directory, newest, &reason) : result;
    if (result == PH_ENOTFOUND && (has_keep || !b->options->is_incremental)) {
        return PH_OK;
    }
    if (result != PH_OK) {
        return ph_fail(b->err, result, "%s", reason.text);
    }
    if (!has_keep && !b->options->is_incremental) {
        return ph_fail(b->err, PH_ECONFLICT,
                       "%.160s already contains backups: use --incremental or --keep to add one",
                       b->options->directory);
    }
    return read_intact(b, newest);
}

int ph_backup_admit(const struct ph_backup_options *options, struct ph_error *err)
{
    struct backup b = {.options = options, .err = err};
    const int result = read_before(&b);
    json_decref(b.before);
    return result;
}

/* Returns the generation that shows that the store went back without skipping its numbers, or "". Each later manifest repeats it. */
static const char *find_newer(const struct ph_backup_past *past, const json_t *before)
{
    if (past->serial == 0 || (past->restored != 0 && past->restored != ph_json_number(before, "restored"))) {
        return "";
    }
    const int64_t serial = ph_json_number(before, "serial");
    const bool is_concurrent = past->serial > past->last_serial && serial > past->serial;
    return ph_json_text_or_empty(before,
                                 serial > past->last_serial && !is_concurrent ? "generation" : "newer");
}

/* Compares the directory with what the store knows. A doubt goes into the manifest, where every form of pruning finds it. */
static void compare_past(struct backup *b)
{
    const struct ph_backup_past *past = &b->options->past;
    struct ph_backup_counts *counts = b->counts;
    char latest[PH_BACKUP_NAME_BYTES] = "";
    if (ph_backup_latest(b->options->directory, latest, NULL) != PH_OK ||
        strcmp(latest, past->recorded) < 0) {
        memcpy(counts->gone, past->recorded, sizeof counts->gone);
    }
    (void)snprintf(counts->newer, sizeof counts->newer, "%s", find_newer(past, b->before));
    if (past->serial != 0) {
        json_object_update_new(b->manifest, json_pack("{s:I, s:I}", "serial", (json_int_t)past->serial,
                                                      "restored", (json_int_t)past->restored));
    }
    if (counts->newer[0] != '\0') {
        json_object_set_new(b->manifest, "newer", json_string(counts->newer));
        json_object_set_new(b->manifest, "doubt", json_sprintf(PH_BACKUP_WENT_BACK, counts->newer));
    } else if (past->doubt[0] != '\0') {
        json_object_set_new(b->manifest, "doubt", ph_json_cstring(past->doubt));
    }
}

static int begin(struct backup *b)
{
    int result = make_directories(b);
    if (result == PH_OK) {
        result = ph_backup_lock(b->options->directory, &b->lock_fd, b->err);
    }
    if (result == PH_OK) {
        result = read_before(b);
    }
    if (result == PH_OK) {
        result = ph_backup_remove_tree(b->unfinished.text, b->err);
    }
    if (result == PH_OK) {
        result = ph_backup_make_directory(b->unfinished.text, b->err);
    }
    b->is_begun = result == PH_OK;
    make_name(b->options->clock, b->counts->generation);
    char store
        [PH_BACKUP_IDENTITY_BYTES]; /* a working copy's source has a longer identity, with the same start */
    (void)snprintf(store, sizeof store, "%s", b->options->source);
    b->manifest = json_pack("{s:i, s:s, s:s, s:s, s:[], s:[], s:[]}", "format", PH_DB_FORMAT, "store", store,
                            "generation", b->counts->generation, "version", b->options->version, "files",
                            "missing", "extra");
    if (b->options->is_copy) {
        json_object_set_new(b->manifest, "copy", json_true());
    }
    if (b->options->missing != NULL) {
        json_object_set_new(b->manifest, "missing", json_deep_copy(b->options->missing));
        b->counts->missing = json_array_size(b->options->missing);
    }
    json_t *about = json_deep_copy(b->options->about);
    json_object_update_missing(b->manifest, about);
    json_decref(about);
    return result;
}

/* ---- Ending ---- */

static int finish(struct backup *b)
{
    struct ph_backup_path path;
    int result = ph_backup_join(&path, b->err, b->unfinished.text, "manifest.json");
    if (result == PH_OK) {
        result = ph_backup_write_manifest(b->manifest, path.text, b->err);
    }
    if (result == PH_OK) {
        result = ph_backup_sync_directory(b->shared.text, b->err);
    }
    if (result == PH_OK) {
        result = ph_backup_sync_directory(b->unfinished.text, b->err);
    }
    if (result == PH_OK) {
        result = ph_backup_join(&path, b->err, b->generations.text, b->counts->generation);
    }
    if (result == PH_OK && rename(b->unfinished.text, path.text) != 0) {
        result = ph_fail_errno(b->err, ph_error_class_of_errno(errno), errno, "%.180s", path.text);
    }
    if (result == PH_OK) {
        result = ph_backup_sync_directory(b->generations.text, b->err);
    }
    return result == PH_OK ? ph_backup_sync_directory(b->options->directory, b->err) : result;
}

int ph_backup_make(const struct ph_backup_options *options, struct ph_backup_counts *out_counts,
                   struct ph_error *err)
{
    *out_counts = (struct ph_backup_counts){0};
    struct backup *b = ph_zalloc(sizeof *b);
    *b = (struct backup){.options = options, .counts = out_counts, .err = err, .lock_fd = -1};
    int result = begin(b);
    if (result == PH_OK) {
        compare_past(b);
        /* Before the database: a history that is newer than it indicates lost commits (blob/segment/rollback.h). */
        result = ph_backup_add_extra(options, b->before, b->manifest, out_counts, err);
    }
    if (result == PH_OK) {
        result = ph_backup_add_store(options, b->before, b->manifest, out_counts, err);
    }
    if (result == PH_OK) {
        result = finish(b);
    }
    out_counts->is_made = result == PH_OK;
    if (result == PH_OK && options->keep > 0) {
        ph_backup_prune_after(options, out_counts);
    }
    if (result != PH_OK && b->is_begun) {
        (void)!ph_backup_remove_tree(b->unfinished.text, NULL);
    }
    if (ph_backup_shares_disk(options->directory, options->data_directory)) {
        out_counts->disk_bytes = ph_backup_tree_bytes(options->directory);
    }
    json_decref(b->before);
    json_decref(b->manifest);
    if (b->lock_fd >= 0) {
        close(b->lock_fd);
    }
    free(b);
    return result;
}

int ph_backup_evaluate(const struct ph_backup_counts *counts, struct ph_error *err)
{
    if (counts->missing > 0) {
        return ph_fail(
            err, PH_ECORRUPT,
            "backup %s lacks %llu segments that are missing from the store: keep the earlier backups",
            counts->generation, (unsigned long long)counts->missing);
    }
    if (counts->damaged > 0) {
        return ph_fail(err, PH_EINVALID,
                       "backup %s was made, but the store has %s with damaged content, so no generation was "
                       "removed: run posthouse check --repair --from with the backup directory",
                       counts->generation, PH_PLURAL(counts->damaged, "message"));
    }
    return counts->has_rotted ? ph_fail(err, PH_EINVALID, "no generation was removed: %s", counts->not_pruned)
                              : PH_OK;
}
