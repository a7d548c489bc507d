/* SPDX-License-Identifier: Apache-2.0 */
/* Root runs this with a list from the primary. So only this machine's own configuration decides which paths are written. */
#include "app/mirror/install.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "app/command/call.h"
#include "app/mirror/site.h"
#include "app/storage/layers.h"
#include "app/storage/site_files-private.h"
#include "base/local.h"

static void warn(json_t *result, const char *what, const char *text)
{
    PH_LOCAL_BUF(line, SIZE_MAX);
    ph_buf_printf(&line, "%s: %s", what, text);
    json_array_append_new(json_object_get(result, "warnings"), ph_cli_text(ph_buf_cstr(&line)));
}

static void unpack(const struct ph_config *config, const json_t *site, json_t *result)
{
    struct ph_error err = {0};
    PH_LOCAL_HEAP char *root = ph_layers_path(config, "primary-files");
    (void)mkdir(root, 0700); /* the next call reports a failure */
    if (ph_site_files_restore(site, &(struct ph_site_restore_options){.root = root, .replaces = true},
                              &err) == PH_OK) {
        json_object_set_new(result, "files_directory", ph_cli_text(root));
    } else {
        warn(result, "cannot unpack site.json", err.text);
    }
}

static bool has_path(const json_t *list, const char *path)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *entry = json_array_get(list, i);
        if (strcmp(ph_mirror_site_text(entry, "path"), path) == 0 &&
            ph_mirror_site_text(entry, "key")[0] != '\0') {
            return true;
        }
    }
    return false;
}

static bool is_in_directory(const char *directory, const char *path)
{
    const size_t len = strlen(directory);
    return len > 0 && strncmp(path, directory, len) == 0 && strrchr(path, '/') == path + len;
}

/* Returns a new site with the part of SITE that CONFIG names. */
static json_t *select_named(const struct ph_config *config, const json_t *site)
{
    const char *configured = config->root->sieve.global_directory;
    char *scripts = ph_site_plain_path(configured[0] == '\0' ? "/" : configured);
    json_t *own = ph_site_files_collect(config);
    json_t *files = json_array();
    const json_t *offered = json_object_get(site, "files");
    for (size_t i = 0; i < json_array_size(offered); i++) {
        const char *path = ph_mirror_site_text(json_array_get(offered, i), "path");
        if (has_path(json_object_get(own, "files"), path) ||
            has_path(json_object_get(own, "omitted"), path) || is_in_directory(scripts, path)) {
            json_array_append(files, json_array_get(offered, i));
        }
    }
    /* A directory with a key would be created even if it has no file. */
    json_t *directories = json_deep_copy(json_object_get(site, "directories"));
    const char *path = NULL;
    json_t *entry = NULL;
    json_object_foreach(directories, path, entry)
    {
        if (strcmp(path, scripts) != 0) {
            json_object_del(entry, "key");
        }
    }
    json_decref(own);
    free(scripts);
    return json_pack("{s:o, s:o*}", "files", files, "directories", directories);
}

static void note_file(void *ctx, const char *path, enum ph_site_file_outcome outcome)
{
    if (outcome != PH_SITE_FILE_SAME) {
        json_array_append_new(json_object_get(ctx, outcome == PH_SITE_FILE_KEPT ? "different" : "installed"),
                              ph_cli_text(path));
    }
}

void ph_mirror_install(const struct ph_config *config, const struct ph_channel *channel, json_t *result)
{
    struct ph_error err = {0};
    json_object_update_new(result,
                           json_pack("{s:n, s:[], s:[]}", "files_directory", "installed", "different"));
    ph_channel_enter(channel);
    json_t *site = ph_mirror_site_load(ph_channel_admin(channel));
    if (site != NULL) {
        unpack(config, site, result);
    }
    ph_channel_leave(channel);
    if (site == NULL) {
        warn(result, "site.json", "the primary's configuration and files were not copied");
        return;
    }
    json_t *named = select_named(config, site);
    const struct ph_site_restore_options options = {.skips_config = true, .report = note_file, .ctx = result};
    if (ph_site_files_restore(named, &options, &err) != PH_OK) {
        warn(result, "cannot install the primary's files", err.text);
    }
    struct ph_buf omitted = PH_BUF(SIZE_MAX);
    ph_mirror_site_unreadable(site, &omitted);
    if (omitted.len > 0) {
        warn(result, "site.json", ph_buf_cstr(&omitted));
    }
    ph_buf_fini(&omitted);
    json_decref(named);
    json_decref(site);
}
