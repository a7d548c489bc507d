/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Manifests, and the generations that have one. A manifest comes from a directory that others may have written to:
 * every path in it is held against what this program would write before it is used.
 *
 * "format" is that of the store (db/format.h). "files" lists the store, and "extra" the history and site.json.
 * "checksum" covers all other members; a manifest without "extra" need not have one.
 * From format 2 on, the database is compressed. Its "octets" and "sha256" describe the stored file, and "expanded_bytes" the restored one.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/mem.h"
#include "db/format.h"
#include "task/backup/backup-private.h"
#include "task/backup/encrypted_site.h"

enum { JSON_BYTES_MAX = 256 << 20, CLOCK_TOLERANCE_SECONDS = 300 };

/* ---- Names that may stand in it ---- */

/* PATTERN: "9" a digit, "x" a hexadecimal digit in lower case, others themselves. */
static bool matches(const char *text, const char *pattern)
{
    for (; *pattern != '\0'; text++, pattern++) {
        bool is_digit = *text >= '0' && *text <= '9';
        bool is_right = *pattern == '9'   ? is_digit
                        : *pattern == 'x' ? is_digit || (*text >= 'a' && *text <= 'f')
                                          : *text == *pattern;
        if (!is_right) {
            return false;
        }
    }
    return *text == '\0';
}

static bool is_generation(const char *name)
{
    return matches(name, "99999999T999999.999999Z");
}

bool ph_backup_is_shared(const char *path)
{
    return matches(path, "segments/99999999-xxxxxxxxxxxxxxxx.seg") ||
           matches(path, "files/xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx");
}

bool ph_backup_is_history(const char *as)
{
    return matches(as, "history/9999-99-99.jsonl");
}

static bool is_path(const char *path, const char *generation)
{
    char prefix[64];
    const size_t len = (size_t)snprintf(prefix, sizeof prefix, "generations/%s/", generation);
    if (strncmp(path, prefix, len) != 0) {
        return ph_backup_is_shared(path);
    }
    path += len;
    return strcmp(path, PH_BACKUP_DATABASE) == 0 || strcmp(path, PH_BACKUP_COMPRESSED) == 0 ||
           strcmp(path, PH_BACKUP_SITE) == 0 || matches(path, "99999999.seg");
}

static bool is_of_store(const char *as)
{
    return strcmp(as, PH_BACKUP_DATABASE) == 0 || matches(as, "segments/99999999.seg");
}

static bool is_extra(const char *as)
{
    return strcmp(as, PH_BACKUP_SITE) == 0 || ph_backup_is_history(as);
}

/* ---- Entries ---- */

json_t *ph_backup_manifest_add(json_t *manifest, const char *path, const char *as,
                               const struct ph_backup_file *file)
{
    json_t *entry = json_pack("{s:s, s:s, s:I, s:s}", "path", path, "as", as, "octets",
                              (json_int_t)file->octets, "sha256", file->digest);
    json_array_append_new(json_object_get(manifest, is_of_store(as) ? "files" : "extra"), entry);
    return entry;
}

const json_t *ph_backup_manifest_entry(const json_t *manifest, size_t index)
{
    const json_t *files = json_object_get(manifest, "files");
    const size_t count = json_array_size(files);
    return index < count ? json_array_get(files, index)
                         : json_array_get(json_object_get(manifest, "extra"), index - count);
}

static const json_t *find_entry(const json_t *manifest, const char *as)
{
    const json_t *entry = ph_backup_manifest_entry(manifest, 0);
    for (size_t i = 1; entry != NULL && strcmp(ph_backup_text(entry, "as"), as) != 0; i++) {
        entry = ph_backup_manifest_entry(manifest, i);
    }
    return entry;
}

bool ph_backup_is_same(const json_t *entry, const struct ph_backup_file *found)
{
    return (uint64_t)json_integer_value(json_object_get(entry, "octets")) == found->octets &&
           strcmp(ph_backup_text(entry, "sha256"), found->digest) == 0;
}

uint64_t ph_backup_restored_bytes(const json_t *entry)
{
    return (uint64_t)ph_json_number(entry, ph_backup_is_compressed(entry) ? "expanded_bytes" : "octets");
}

bool ph_backup_is_present(const char *directory, const json_t *entry)
{
    struct ph_backup_path path;
    struct stat info;
    return ph_backup_join(&path, NULL, directory, ph_backup_text(entry, "path")) == PH_OK &&
           stat(path.text, &info) == 0 &&
           info.st_size == json_integer_value(json_object_get(entry, "octets"));
}

/* ---- Writing ---- */

static void sum_up(const json_t *manifest, struct ph_backup_file *out_sum)
{
    char *text = json_dumps(manifest, JSON_COMPACT | JSON_SORT_KEYS);
    ph_backup_digest_bytes(ph_bytes_str(text == NULL ? "" : text), out_sum);
    free(text);
}

int ph_backup_write_json(const json_t *value, const char *path, struct ph_error *err)
{
    FILE *file = NULL;
    const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    const bool is_written = fd >= 0 && (file = fdopen(fd, "w")) != NULL &&
                            json_dumpf(value, file, JSON_INDENT(1)) == 0 && fputc('\n', file) != EOF &&
                            fflush(file) == 0 && fsync(fd) == 0;
    const int errnum = errno;
    if (file != NULL) {
        (void)fclose(file);
    } else if (fd >= 0) {
        close(fd);
    }
    return is_written ? PH_OK : ph_fail_errno(err, ph_error_class_of_errno(errnum), errnum, "%.180s", path);
}

int ph_backup_write_manifest(json_t *manifest, const char *path, struct ph_error *err)
{
    struct ph_backup_file sum;
    sum_up(manifest, &sum);
    json_object_set_new(manifest, "checksum", json_string(sum.digest));
    return ph_backup_write_json(manifest, path, err);
}

/* ---- Reading ---- */

/* Only the database of format 2 is compressed. */
static bool has_valid_compression(const json_t *manifest, const json_t *entry)
{
    const bool is_expected = ph_json_number(manifest, "format") >= 2 &&
                             strcmp(ph_backup_text(entry, "as"), PH_BACKUP_DATABASE) == 0;
    return is_expected ? ph_json_number(entry, "expanded_bytes") > 0 : !ph_backup_is_compressed(entry);
}

static bool has_valid_entries(const json_t *manifest, const char *generation)
{
    const size_t store_count = json_array_size(json_object_get(manifest, "files"));
    const json_t *entry = NULL;
    for (size_t i = 0; (entry = ph_backup_manifest_entry(manifest, i)) != NULL; i++) {
        const char *path = ph_backup_text(entry, "path");
        const char *as = ph_backup_text(entry, "as");
        const char *digest = ph_backup_text(entry, "sha256");
        if (path == NULL || as == NULL || digest == NULL || !is_path(path, generation) ||
            !(i < store_count ? is_of_store(as) : is_extra(as)) ||
            strlen(digest) != PH_BACKUP_DIGEST_TEXT - 1 ||
            !json_is_integer(json_object_get(entry, "octets")) || !has_valid_compression(manifest, entry)) {
            return false;
        }
    }
    return find_entry(manifest, PH_BACKUP_DATABASE) != NULL;
}

/* Returns what is wrong with MANIFEST, or NULL. Removes its checksum. */
static const char *fault_of(json_t *manifest, const char *generation, bool has_site)
{
    const json_int_t format = ph_json_number(manifest, "format");
    if (format > PH_DB_FORMAT) {
        return "its format is above that of this program";
    }
    if (format < 1 || !has_valid_entries(manifest, generation)) {
        return "its fields are missing or invalid";
    }
    json_t *recorded = json_incref(json_object_get(manifest, "checksum"));
    if (recorded == NULL) {
        return has_site || json_object_get(manifest, "extra") != NULL ? "its checksum is missing" : NULL;
    }
    struct ph_backup_file sum;
    json_object_del(manifest, "checksum");
    sum_up(manifest, &sum);
    const bool is_intact = json_is_string(recorded) && strcmp(json_string_value(recorded), sum.digest) == 0;
    json_decref(recorded);
    return is_intact ? NULL : "it does not match its checksum";
}

static int check_size(const char *path, struct ph_error *err)
{
    struct stat info;
    if (access(path, R_OK) != 0 || stat(path, &info) != 0) {
        return ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%.180s", path);
    }
    return S_ISREG(info.st_mode) && info.st_size <= JSON_BYTES_MAX
               ? PH_OK
               : ph_fail(err, PH_ECORRUPT, "%.180s is too large or not a regular file", path);
}

int ph_backup_read_manifest(const char *directory, const char *generation, json_t **out_manifest,
                            struct ph_error *err)
{
    *out_manifest = NULL;
    struct ph_backup_path path;
    struct ph_backup_path site;
    if (!is_generation(generation)) {
        return ph_fail(err, PH_ENOTFOUND, "%.40s is not a valid generation name", generation);
    }
    int result = ph_backup_join(&path, err, directory, "generations", generation, "manifest.json");
    if (result == PH_OK) {
        result = ph_backup_join(&site, err, directory, "generations", generation, PH_BACKUP_SITE);
    }
    result = result == PH_OK ? check_size(path.text, err) : result;
    if (result != PH_OK) {
        return result;
    }
    json_error_t reason;
    json_t *manifest = json_load_file(path.text, JSON_REJECT_DUPLICATES, &reason);
    const char *fault =
        manifest == NULL ? reason.text : fault_of(manifest, generation, access(site.text, F_OK) == 0);
    if (fault != NULL) {
        json_decref(manifest);
        return ph_fail(err, PH_ECORRUPT, "%.160s is not a manifest: %.60s", path.text, fault);
    }
    *out_manifest = manifest;
    return PH_OK;
}

int ph_backup_read_key_row(const char *directory, const char *generation, struct ph_key_row *out_row,
                           struct ph_error *err)
{
    json_t *manifest = NULL;
    const int result = ph_backup_read_manifest(directory, generation, &manifest, err);
    const char *text = ph_backup_text(manifest, "key_row");
    struct ph_db_key_row stored = {.is_encrypted = text != NULL};
    (void)snprintf(stored.text, sizeof stored.text, "%s", text == NULL ? "" : text);
    json_decref(manifest);
    return result == PH_OK ? ph_key_row_parse(&stored, out_row, err) : result;
}

static int load_site(const char *directory, const json_t *entry, const struct ph_cipher *cipher,
                     json_t **out_site, struct ph_error *err)
{
    struct ph_backup_path path;
    struct ph_backup_file found = {0};
    int result = ph_backup_join(&path, err, directory, ph_backup_text(entry, "path"));
    result = result == PH_OK ? check_size(path.text, err) : result;
    result = result == PH_OK ? ph_backup_digest(path.text, 0, &found, err) : result;
    if (result != PH_OK) {
        return result;
    }
    *out_site =
        ph_backup_is_same(entry, &found) ? json_load_file(path.text, JSON_REJECT_DUPLICATES, NULL) : NULL;
    *out_site = ph_site_decrypt(cipher, *out_site);
    return *out_site != NULL ? PH_OK
                             : ph_fail(err, PH_ECORRUPT, "%.180s does not match its manifest", path.text);
}

int ph_backup_read_site(const char *directory, const char *generation, const struct ph_cipher *cipher,
                        json_t **out_site, struct ph_error *err)
{
    json_t *manifest = NULL;
    *out_site = NULL;
    int result = ph_backup_read_manifest(directory, generation, &manifest, err);
    const json_t *entry = find_entry(manifest, PH_BACKUP_SITE);
    if (entry != NULL) {
        result = load_site(directory, entry, cipher, out_site, err);
    }
    json_decref(manifest);
    return result;
}

/* ---- Generations ---- */

static int is_listed(const struct dirent *entry)
{
    return is_generation(entry->d_name);
}

int ph_backup_list(const char *directory, int (*each)(const char *generation, void *ctx), void *ctx,
                   struct ph_error *err)
{
    struct ph_backup_path path;
    int result = ph_backup_join(&path, err, directory, "generations");
    if (result != PH_OK) {
        return result;
    }
    struct dirent **list = NULL;
    int count = scandir(path.text, &list, is_listed, alphasort);
    if (count < 0) {
        return errno == ENOENT
                   ? ph_fail(err, PH_ENOTFOUND, "%.180s has no backups", directory)
                   : ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%.180s", path.text);
    }
    for (int i = 0; i < count; i++) {
        if (result == 0) {
            result = each(list[i]->d_name, ctx);
        }
        free(list[i]);
    }
    free(list);
    return result;
}

uint64_t ph_backup_time_us(const char *generation)
{
    struct tm parts = {0};
    const char *rest = is_generation(generation) ? strptime(generation, "%Y%m%dT%H%M%S.", &parts) : NULL;
    const time_t seconds = rest == NULL ? -1 : timegm(&parts);
    return seconds < 0 ? 0 : (uint64_t)seconds * 1000000 + strtoul(rest, NULL, 10);
}

bool ph_backup_is_future(const char *generation)
{
    return ph_backup_time_us(generation) >
           ph_real_us(&ph_clock_system) + CLOCK_TOLERANCE_SECONDS * UINT64_C(1000000);
}

struct choice {
    uint64_t before_us;
    char *generation;
    char oldest[PH_BACKUP_NAME_BYTES];
};

static int consider(const char *generation, void *ctx)
{
    struct choice *choice = ctx;
    if (choice->oldest[0] == '\0') {
        snprintf(choice->oldest, sizeof choice->oldest, "%s", generation);
    }
    if (ph_backup_time_us(generation) < choice->before_us && !ph_backup_is_future(generation)) {
        snprintf(choice->generation, PH_BACKUP_NAME_BYTES, "%s", generation);
    }
    return 0;
}

int ph_backup_choose(const char *directory, uint64_t before_us, char out_generation[PH_BACKUP_NAME_BYTES],
                     struct ph_error *err)
{
    struct choice choice = {.before_us = before_us, .generation = out_generation};
    out_generation[0] = '\0';
    const int result = ph_backup_list(directory, consider, &choice, err);
    if (result != PH_OK || out_generation[0] != '\0') {
        return result;
    }
    if (ph_backup_is_future(choice.oldest)) {
        return ph_fail(err, PH_ENOTFOUND,
                       "every generation in %.100s is dated in the future, from %s on: correct the clock, or "
                       "choose one with --generation",
                       directory, choice.oldest);
    }
    return choice.oldest[0] == '\0'
               ? ph_fail(err, PH_ENOTFOUND, "%.180s has no backups", directory)
               : ph_fail(err, PH_ENOTFOUND, "%.140s has no generation before that time: the oldest is %s",
                         directory, choice.oldest);
}

int ph_backup_newest(const char *directory, char out_generation[PH_BACKUP_NAME_BYTES], struct ph_error *err)
{
    return ph_backup_choose(directory, UINT64_MAX, out_generation, err);
}

static int take_latest(const char *generation, void *ctx)
{
    snprintf(ctx, PH_BACKUP_NAME_BYTES, "%s", generation);
    return 0;
}

int ph_backup_latest(const char *directory, char out_generation[PH_BACKUP_NAME_BYTES], struct ph_error *err)
{
    out_generation[0] = '\0';
    const int result = ph_backup_list(directory, take_latest, out_generation, err);
    return result == PH_OK && out_generation[0] == '\0'
               ? ph_fail(err, PH_ENOTFOUND, "%.180s has no backups", directory)
               : result;
}
