/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The parts of a generation besides the store: the message history and site.json.
 *
 * A day file is named by its digest, so generations share the days that no longer change. It is never linked, because the server
 * appends to it.
 */
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/local.h"
#include "task/backup/backup-private.h"

struct addition {
    const struct ph_backup_options *options;
    json_t *known; /* the previous generation's entries, by "as" */
    json_t *manifest;
    struct ph_backup_counts *counts;
    struct ph_error *err;
};

static json_t *add(const struct addition *a, const char *path, const char *as,
                   const struct ph_backup_file *file, bool is_new)
{
    ph_backup_count(a->counts, file, is_new);
    return ph_backup_manifest_add(a->manifest, path, as, file);
}

static int copy_day(const struct addition *a, const char *source, bool skips_bad_blocks,
                    struct ph_backup_file *out_file)
{
    struct ph_backup_path part;
    struct ph_backup_path target;
    PH_TRY(ph_backup_join(&part, a->err, a->options->directory, "files", "new"));
    PH_TRY(ph_backup_remove_tree(part.text, a->err));
    PH_TRY(ph_backup_take_file(a->options, a->options->owner, source, part.text, 0, skips_bad_blocks,
                               out_file, a->err));
    PH_TRY(ph_backup_join(&target, a->err, a->options->directory, "files", out_file->digest));
    if (rename(part.text, target.text) != 0) {
        return ph_fail_errno(a->err, ph_error_class_of_errno(errno), errno, "%.180s", target.text);
    }
    return PH_OK;
}

static int add_day(const struct addition *a, const char *as)
{
    struct ph_backup_path source;
    struct ph_backup_file file = {0};
    struct stat info;
    int result = ph_backup_join(&source, a->err, a->options->data_directory, as);
    if (result != PH_OK) {
        return result;
    }
    ph_backup_owner_enter(a->options->owner);
    const bool is_found = lstat(source.text, &info) == 0;
    ph_backup_owner_leave(a->options->owner);
    if (!is_found) {
        /* The server removes expired days at any time. */
        return errno == ENOENT
                   ? PH_OK
                   : ph_fail_errno(a->err, ph_error_class_of_errno(errno), errno, "%.180s", source.text);
    }
    const json_int_t modified_us = (json_int_t)info.st_mtim.tv_sec * 1000000 + info.st_mtim.tv_nsec / 1000;
    const json_t *known = json_object_get(a->known, as);
    const bool is_known = known != NULL &&
                          json_integer_value(json_object_get(known, "modified_us")) == modified_us &&
                          json_integer_value(json_object_get(known, "octets")) == info.st_size &&
                          ph_backup_is_present(a->options->directory, known);
    bool is_whole = true;
    if (is_known) {
        file.octets = (uint64_t)info.st_size;
        (void)snprintf(file.digest, sizeof file.digest, "%s", ph_backup_text(known, "sha256"));
    } else {
        result = copy_day(a, source.text, false, &file);
        /* An error of the target fails the second attempt too. */
        is_whole = result != PH_EUNAVAILABLE;
        result = is_whole ? result : copy_day(a, source.text, true, &file);
    }
    if (result == PH_OK) {
        char path[sizeof "files/" + PH_BACKUP_DIGEST_TEXT];
        (void)snprintf(path, sizeof path, "files/%s", file.digest);
        json_t *entry = add(a, path, as, &file, !is_known);
        if (is_whole) { /* otherwise the next backup reads it again */
            json_object_set_new(entry, "modified_us", json_integer(modified_us));
        } else if (a->counts->unreadable[0] == '\0') {
            (void)snprintf(a->counts->unreadable, sizeof a->counts->unreadable, "%.63s", as);
        }
    }
    return result == PH_ENOTFOUND && access(source.text, F_OK) != 0 ? PH_OK : result;
}

static int add_history(const struct addition *a)
{
    struct ph_backup_path history;
    struct ph_backup_path shared;
    int result = ph_backup_join(&history, a->err, a->options->data_directory, "history");
    result = result == PH_OK ? ph_backup_join(&shared, a->err, a->options->directory, "files") : result;
    if (result != PH_OK) {
        return result;
    }
    struct dirent **entries = NULL;
    ph_backup_owner_enter(a->options->owner);
    const int count = scandir(history.text, &entries, NULL, alphasort);
    ph_backup_owner_leave(a->options->owner);
    if (count < 0) {
        return errno == ENOENT
                   ? PH_OK
                   : ph_fail_errno(a->err, ph_error_class_of_errno(errno), errno, "%.180s", history.text);
    }
    result = ph_backup_make_directory(shared.text, a->err);
    for (int i = 0; i < count; i++) {
        char as[sizeof "history/" + NAME_MAX];
        (void)snprintf(as, sizeof as, "history/%s", entries[i]->d_name);
        if (result == PH_OK && ph_backup_is_history(as)) {
            result = add_day(a, as);
        }
        free(entries[i]);
    }
    free((void *)entries);
    return result == PH_OK ? ph_backup_sync_directory(shared.text, a->err) : result;
}

static int add_site(const struct addition *a)
{
    const json_t *site = a->options->site;
    struct ph_backup_path path;
    struct ph_backup_path listed;
    struct ph_backup_file file = {0};
    PH_TRY(ph_backup_join(&path, a->err, a->options->directory, "generations", "new", PH_BACKUP_SITE));
    PH_TRY(ph_backup_join(&listed, a->err, "generations", a->counts->generation, PH_BACKUP_SITE));
    PH_TRY(ph_backup_write_json(a->options->stored_site, path.text, a->err));
    PH_TRY(ph_backup_digest(path.text, 0, &file, a->err));
    (void)add(a, listed.text, PH_BACKUP_SITE, &file, true);
    const json_t *files = json_object_get(site, "files");
    json_t *paths = json_array();
    for (size_t i = 0; i < json_array_size(files); i++) {
        json_array_append_new(paths, json_deep_copy(json_object_get(json_array_get(files, i), "path")));
    }
    json_object_set_new(a->manifest, "site_files", paths);
    json_object_set_new(a->manifest, "omitted", json_deep_copy(json_object_get(site, "omitted")));
    return PH_OK;
}

/* A restore needs the data key for site.json before it has a store. */
static void add_key_row(const struct addition *a)
{
    const struct ph_key_row *row = &a->options->key_row;
    if (row->count == 0) {
        return;
    }
    struct ph_db_key_row stored;
    json_t *keys = json_array();
    for (unsigned i = 0; i < row->count; i++) {
        json_array_append_new(keys, json_string(row->slots[i].fingerprint));
    }
    ph_key_row_format(row, &stored);
    json_object_set_new(a->manifest, "encryption_keys", keys);
    json_object_set_new(a->manifest, "key_row", json_string(stored.text));
}

int ph_backup_add_extra(const struct ph_backup_options *options, const json_t *before, json_t *manifest,
                        struct ph_backup_counts *counts, struct ph_error *err)
{
    const struct addition a = {options, json_object(), manifest, counts, err};
    const json_t *earlier = json_object_get(before, "extra");
    for (size_t i = 0; i < json_array_size(earlier); i++) {
        json_t *entry = json_array_get(earlier, i);
        json_object_set(a.known, ph_backup_text(entry, "as"), entry);
    }
    int result = options->has_history ? add_history(&a) : PH_OK;
    if (result == PH_OK && options->site != NULL) {
        result = add_site(&a);
    }
    add_key_row(&a);
    json_decref(a.known);
    return result;
}
