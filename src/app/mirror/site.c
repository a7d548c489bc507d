/* SPDX-License-Identifier: Apache-2.0 */
#include "app/mirror/site.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "admin/health/mirrors.h"
#include "app/storage/encryption.h"
#include "app/storage/site_files.h"
#include "base/local.h"
#include "task/backup/encrypted_site.h"

enum { SITE_BYTES_MAX = 64 << 20 };

const char *ph_mirror_site_text(const json_t *entry, const char *name)
{
    const char *text = json_string_value(json_object_get(entry, name));
    return text == NULL ? "" : text;
}

/* ---- On the primary ---- */

/* Moves the entries whose key starts with PREFIX from LIST to TO, which may be NULL. "" means the configuration file. */
static size_t move_entries(json_t *list, const char *prefix, json_t *to)
{
    size_t moved = 0;
    for (size_t i = 0; i < json_array_size(list);) {
        const char *key = ph_mirror_site_text(json_array_get(list, i), "key");
        if (prefix[0] == '\0' ? key[0] == '\0' : strncmp(key, prefix, strlen(prefix)) == 0) {
            json_array_append(to, json_array_get(list, i));
            json_array_remove(list, i);
            moved++;
        } else {
            i++;
        }
    }
    return moved;
}

/* Certificates and keys are replaced together, so that they always match. */
static const char *const remembered_keys[] = {"", "tls."};
enum { REMEMBERED_KEY_COUNT = sizeof remembered_keys / sizeof remembered_keys[0] };

json_t *ph_mirror_site_remember(const struct ph_config *config)
{
    /* Other secrets are not read with the privileges that the process still has. */
    struct ph_config narrowed = *config;
    PH_LOCAL_HEAP PH_ARRAY(struct ph_config_setting) paths = {0};
    for (size_t i = 0; i < config->path_count; i++) {
        if (ph_bytes_starts(ph_bytes_str(config->paths[i].path), PH_BYTES("tls."))) {
            ph_array_push(&paths, config->paths[i]);
        }
    }
    narrowed.paths = paths.items;
    narrowed.path_count = paths.count;
    return ph_site_files_collect(&narrowed);
}

/* The other omissions, such as an LDAP directory, are no fault. */
static void mark_unreadable(const struct ph_config *config, json_t *entry)
{
    const char *key = ph_mirror_site_text(entry, "key");
    bool is_file = key[0] == '\0';
    for (size_t i = 0; i < config->path_count; i++) {
        is_file = is_file || strcmp(config->paths[i].path, key) == 0;
    }
    if (is_file && strcmp(key, "data_dir") != 0 && strcmp(key, "sendmail.spool") != 0 &&
        strcmp(key, PH_APP_KEY_SETTING) != 0) {
        json_object_set_new(entry, "unreadable", json_true());
    }
}

json_t *ph_mirror_site_collect(const struct ph_config *config, const json_t *remembered)
{
    json_t *site = ph_site_files_collect(config);
    json_t *files = json_object_get(site, "files");
    json_t *omitted = json_object_get(site, "omitted");
    json_auto_t *spare = json_deep_copy(json_object_get(remembered, "files"));
    json_auto_t *directories = json_deep_copy(json_object_get(remembered, "directories"));
    json_object_update_missing(json_object_get(site, "directories"), directories);
    for (size_t i = 0; i < REMEMBERED_KEY_COUNT; i++) {
        json_auto_t *replacements = json_array();
        if (move_entries(spare, remembered_keys[i], replacements) > 0 &&
            move_entries(omitted, remembered_keys[i], NULL) > 0) {
            move_entries(files, remembered_keys[i], NULL);
            json_array_extend(files, replacements);
        }
    }
    /* These belong to this machine's own role as a mirror. */
    move_entries(files, "mirror.", NULL);
    move_entries(omitted, "mirror.", NULL);
    for (size_t i = 0; i < json_array_size(omitted); i++) {
        mark_unreadable(config, json_array_get(omitted, i));
    }
    return site;
}

void ph_mirror_site_unreadable(const json_t *site, struct ph_buf *out)
{
    enum { TEXT_BYTES = 4096 };
    const json_t *omitted = json_object_get(site, "omitted");
    for (size_t i = 0; i < json_array_size(omitted) && out->len < TEXT_BYTES; i++) {
        const json_t *entry = json_array_get(omitted, i);
        if (json_is_true(json_object_get(entry, "unreadable"))) {
            ph_buf_str(out, out->len == 0 ? "the mirror lacks files that the primary cannot read: " : ", ");
            ph_buf_printf(out, "%.200s (%.100s)", ph_mirror_site_text(entry, "path"),
                          ph_mirror_site_text(entry, "reason"));
        }
    }
}

void ph_mirror_site_report(const struct ph_admin *admin, const json_t *site)
{
    PH_LOCAL_BUF(text, SIZE_MAX);
    ph_mirror_site_unreadable(site, &text);
    ph_mirrors_set(admin, "omitted", ph_buf_cstr(&text));
}

/* ---- On the mirror ---- */

json_t *ph_mirror_site_load(const struct ph_admin *admin)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/site.json", admin->data_dir);
    FILE *file = fopen(path, "re");
    json_t *site = file == NULL ? NULL : json_loadf(file, 0, NULL);
    if (file != NULL) {
        (void)fclose(file);
    }
    return ph_site_decrypt(ph_db_cipher(admin->db), site);
}

bool ph_mirror_site_is_encrypted(const json_t *site)
{
    const json_t *omitted = json_object_get(site, "omitted");
    for (size_t i = 0; i < json_array_size(omitted); i++) {
        if (strcmp(ph_mirror_site_text(json_array_get(omitted, i), "key"), PH_APP_KEY_SETTING) == 0) {
            return true;
        }
    }
    return false;
}

static int store(const char *data_dir, const json_t *site, struct ph_error *err)
{
    const int directory = open(data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const int fd =
        openat(directory, "site.json.new", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
    FILE *file = fd < 0 ? NULL : fdopen(fd, "w");
    const bool is_stored =
        file != NULL && json_dumpf(site, file, JSON_INDENT(1)) == 0 && fflush(file) == 0 && fsync(fd) == 0 &&
        renameat(directory, "site.json.new", directory, "site.json") == 0 && fsync(directory) == 0;
    const int result =
        is_stored ? PH_OK
                  : ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%.180s/site.json", data_dir);
    if (file != NULL) {
        (void)fclose(file);
    } else if (fd >= 0) {
        close(fd);
    }
    if (directory >= 0) {
        close(directory);
    }
    return result;
}

int ph_mirror_site_copy(const struct ph_admin *admin, struct ph_mirror_link *link, json_t **out_site,
                        struct ph_error *err)
{
    PH_LOCAL(ph_buf_wipe) struct ph_buf answer = PH_BUF(SITE_BYTES_MAX);
    int result = ph_mirror_link_ask(link, PH_MIRROR_SITE, 0, PH_BYTES(""), &answer, err);
    json_auto_t *site = result == PH_OK ? json_loadb((const char *)answer.ptr, answer.len, 0, NULL) : NULL;
    json_auto_t *old = ph_mirror_site_load(admin);
    if (result == PH_OK && (!json_is_array(json_object_get(site, "files")) ||
                            !json_is_array(json_object_get(site, "omitted")))) {
        result = ph_fail(err, PH_ECORRUPT, "the primary's list of files is malformed");
    }
    if (result == PH_OK && !json_equal(old, site)) {
        json_auto_t *stored = ph_site_encrypt(ph_db_cipher(admin->db), site);
        result = store(admin->data_dir, stored, err);
    }
    *out_site = result == PH_OK ? json_incref(site) : NULL;
    return result;
}
