/* SPDX-License-Identifier: Apache-2.0 */
#include "upgrade/config.h"

#include <stdio.h>

#include "base/local.h"
#include "base/mem.h"
#include "base/text/small_file.h"
#include "db/format.h"
#include "upgrade/config/changes.h"

#define LEVEL_KEY "compatibility_level"
#define MARK_START "# Converted by `posthouse schema upgrade` from level "
#define MARK_END ". Keep this line."
/* `init` and the package wrote this above compatibility_level. */
#define LEVEL_COMMENT "# Selects the defaults of all other keys. An upgrade never raises it."

enum { KEY_PATH_MAX = 64 };

struct key_path {
    char text[KEY_PATH_MAX];
};

static struct key_path path_of(const char *section, const char *key)
{
    struct key_path path;
    (void)snprintf(path.text, sizeof path.text, "%s%s%s", section == NULL ? "" : section,
                   section == NULL ? "" : ".", key);
    return path;
}

/* ---- Removed keys ---- */

static bool is_path_of(const struct ph_removed_key *removed, const char *path)
{
    const size_t len = removed->section == NULL ? 0 : strlen(removed->section);
    if (len > 0 && (strncmp(path, removed->section, len) != 0 || path[len] != '.')) {
        return false;
    }
    const char *rest = len == 0 ? path : path + len + 1;
    return strcmp(removed->is_in_list ? rest + strspn(rest, "0123456789.") : rest, removed->key) == 0;
}

bool ph_upgrade_config_explain_key(const char *path, bool is_in_file, struct ph_buf *out)
{
    for (const struct ph_removed_key *removed = ph_removed_keys;
         removed < ph_removed_keys + ph_removed_key_count; removed++) {
        if (!is_path_of(removed, path)) {
            continue;
        }
        if (removed->new_key != NULL) {
            ph_buf_printf(out, "the key is now `%s`", path_of(removed->section, removed->new_key).text);
        } else {
            ph_buf_printf(out, "the key is gone: %s", removed->behaviour);
        }
        if (is_in_file && strcmp(path, LEVEL_KEY) == 0) {
            ph_buf_str(out, "; do not remove it by hand, because the upgrade needs its value");
        }
        ph_buf_str(out, is_in_file ? "; " PH_DB_UPGRADE_ADVICE
                                   : "; change the command line, and " PH_DB_UPGRADE_ADVICE " for the file");
        return true;
    }
    return false;
}

/* Returns the mapping after PREVIOUS, or the first, in which the key could be. */
static size_t next_mapping(const struct ph_yaml_text *yaml, const struct ph_removed_key *removed,
                           size_t previous)
{
    const size_t section =
        removed->section == NULL ? PH_YAML_ROOT : ph_yaml_get(yaml, PH_YAML_ROOT, removed->section);
    if (removed->is_in_list) {
        return ph_yaml_next_item(yaml, section, previous);
    }
    return previous == 0 ? section : 0;
}

static size_t find_removed(const struct ph_yaml_text *yaml, const struct ph_removed_key *removed)
{
    size_t value = 0;
    for (size_t mapping = 0; value == 0 && (mapping = next_mapping(yaml, removed, mapping)) != 0;) {
        value = ph_yaml_get(yaml, mapping, removed->key);
    }
    return value;
}

static bool has_removed_key(const struct ph_yaml_text *yaml)
{
    for (size_t i = 0; i < ph_removed_key_count; i++) {
        if (find_removed(yaml, &ph_removed_keys[i]) != 0) {
            return true;
        }
    }
    return false;
}

static bool had_other_behaviour(const struct ph_old_file *file, const struct ph_removed_key *removed,
                                size_t mapping)
{
    const size_t value = ph_yaml_get(file->yaml, mapping, removed->key);
    if (value != 0) {
        return !ph_bytes_ieq(ph_bytes_str(ph_yaml_scalar(file->yaml, value)), ph_bytes_str(removed->value));
    }
    return file->level < removed->since ||
           (removed->unless != NULL && ph_yaml_get(file->yaml, mapping, removed->unless) != 0);
}

static bool changes_behaviour(const struct ph_old_file *file, const struct ph_removed_key *removed)
{
    if (!removed->is_in_list) {
        return had_other_behaviour(file, removed, next_mapping(file->yaml, removed, 0));
    }
    for (size_t item = 0; (item = next_mapping(file->yaml, removed, item)) != 0;) {
        if (had_other_behaviour(file, removed, item)) {
            return true;
        }
    }
    return false;
}

/* ---- Converting ---- */

struct conversion {
    struct ph_upgrade_config *config;
    struct ph_old_file old;
    struct ph_yaml_text *yaml; /* that is edited */
    struct ph_error *err;
};

static int refuse(const struct conversion *c, const char *action, const char *what,
                  const struct ph_error *cause)
{
    return ph_fail(c->err, PH_EINVALID, "%.80s: cannot %s %s, because %s; edit that by hand, and try again",
                   c->config->path, action, what, cause->text);
}

static int remove_key(const struct conversion *c, const struct ph_removed_key *removed)
{
    const struct key_path path = path_of(removed->section, removed->key);
    if (find_removed(c->yaml, removed) == 0) {
        return PH_OK;
    }
    for (size_t value = 0; (value = find_removed(c->yaml, removed)) != 0;) {
        struct ph_error cause = {0};
        if (removed->new_key != NULL ? ph_yaml_rename(c->yaml, value, removed->new_key, &cause) != PH_OK
                                     : ph_yaml_remove(c->yaml, value, &cause) != PH_OK) {
            return refuse(c, removed->new_key != NULL ? "rename" : "remove", path.text, &cause);
        }
    }
    if (removed->new_key != NULL) {
        ph_buf_printf(&c->config->changes, "rename %s to %s\n", path.text, removed->new_key);
    } else {
        ph_buf_printf(&c->config->changes, "remove %s\n", path.text);
    }
    return PH_OK;
}

static bool is_affected(const struct ph_old_file *file, const struct ph_changed_default *change)
{
    const bool had_old_default =
        file->level < change->since ||
        (change->unless != NULL && ph_old_file_get(file, change->section, change->unless) != 0);
    return had_old_default && (change->applies == NULL || change->applies(file)) &&
           (change->section == NULL || ph_old_file_get(file, change->section, change->key) == 0);
}

static int keep_old_defaults(const struct conversion *c)
{
    for (size_t i = 0; i < ph_changed_default_count; i++) {
        const struct ph_changed_default *change = &ph_changed_defaults[i];
        if (change->old_value == NULL || !is_affected(&c->old, change)) {
            continue;
        }
        const struct key_path path = path_of(change->section, change->key);
        struct ph_error cause = {0};
        if (ph_yaml_add(c->yaml, change->section, change->key, change->old_value, "the former default",
                        &cause) != PH_OK) {
            char pair[2 * KEY_PATH_MAX];
            (void)snprintf(pair, sizeof pair, "%s: %s", path.text, change->old_value);
            return refuse(c, "add", pair, &cause);
        }
        ph_buf_printf(&c->config->changes, "keep %s: %s (%s)\n", path.text, change->old_value, change->text);
    }
    return PH_OK;
}

/* With ONLY_SET, lists only the behaviours that a key in the file had turned off. */
static void list_behaviours(const struct conversion *c, bool only_set)
{
    struct ph_buf *out = &c->config->changes;
    for (size_t i = 0; i < ph_removed_key_count; i++) {
        const struct ph_removed_key *removed = &ph_removed_keys[i];
        if (removed->value != NULL && (!only_set || find_removed(c->old.yaml, removed) != 0) &&
            changes_behaviour(&c->old, removed)) {
            ph_buf_printf(out, "change: %s\n", removed->behaviour);
        }
    }
    for (size_t i = 0; !only_set && i < ph_changed_default_count; i++) {
        const struct ph_changed_default *change = &ph_changed_defaults[i];
        if (change->old_value != NULL || !is_affected(&c->old, change)) {
            continue;
        }
        ph_buf_printf(out, "change: %s", change->text);
        if (change->section != NULL) {
            ph_buf_printf(out, " (%s)", path_of(change->section, change->key).text);
        }
        ph_buf_byte(out, '\n');
    }
}

static bool parse_level(struct ph_bytes text, unsigned *out_level)
{
    uint64_t level = 0;
    if (!ph_bytes_to_u64(text, &level) || level > PH_UPGRADE_NEWEST_LEVEL) {
        return false;
    }
    *out_level = (unsigned)level;
    return true;
}

static bool read_mark(struct ph_bytes text, unsigned *out_level)
{
    const struct ph_bytes rest =
        ph_bytes_from(text, ph_yaml_find_line(text, MARK_START) + strlen(MARK_START));
    return parse_level(ph_bytes_first(rest, 1), out_level);
}

static int convert(struct conversion *c, bool is_old_site)
{
    const struct ph_yaml_text *old = c->old.yaml;
    const bool has_mark = read_mark(ph_buf_view(&old->text), &c->old.level);
    const size_t level = ph_yaml_get(old, PH_YAML_ROOT, LEVEL_KEY);
    if (level != 0 && !parse_level(ph_bytes_str(ph_yaml_scalar(old, level)), &c->old.level)) {
        return ph_fail(c->err, PH_EINVALID, "%.120s: compatibility_level: expected a number from 0 to %d",
                       c->config->path, PH_UPGRADE_NEWEST_LEVEL);
    }
    if (!has_mark && !is_old_site && !has_removed_key(old)) {
        return PH_OK;
    }
    c->config->level = c->old.level;
    c->config->lacks_level = !has_mark && level == 0;
    c->old.may_be_new = c->config->lacks_level && !is_old_site;
    /* A converted file has had the new defaults, and its operator may have deleted the old values. */
    PH_TRY(has_mark ? PH_OK : keep_old_defaults(c));
    for (size_t i = 0; i < ph_removed_key_count; i++) {
        PH_TRY(remove_key(c, &ph_removed_keys[i]));
    }
    list_behaviours(c, has_mark && !is_old_site);
    if (has_mark) {
        return PH_OK;
    }
    char mark[sizeof MARK_START MARK_END + 16];
    (void)snprintf(mark, sizeof mark, MARK_START "%u" MARK_END, c->old.level);
    struct ph_error cause = {0};
    return ph_yaml_remove_comment(c->yaml, LEVEL_COMMENT, &cause) == PH_OK &&
                   ph_yaml_add_comment(c->yaml, mark, &cause) == PH_OK
               ? PH_OK
               : refuse(c, "change", "the comments", &cause);
}

int ph_upgrade_config_convert(const char *path, struct ph_bytes text, bool is_old_site,
                              struct ph_upgrade_config *out_config, struct ph_error *err)
{
    *out_config = (struct ph_upgrade_config){.path = ph_strdup(path),
                                             .level = PH_UPGRADE_NEWEST_LEVEL,
                                             .text = PH_BUF(SIZE_MAX),
                                             .old_text = PH_BUF(SIZE_MAX),
                                             .changes = PH_BUF(SIZE_MAX)};
    if (text.len > PH_UPGRADE_CONFIG_MAX_BYTES) {
        return ph_fail(err, PH_EINVALID, "%.160s: the file is too large (more than %d bytes)", path,
                       PH_UPGRADE_CONFIG_MAX_BYTES);
    }
    ph_buf_bytes(&out_config->old_text, text);
    PH_LOCAL_BUF(utf8, SIZE_MAX);
    ph_buf_bytes(&utf8, text);
    if (ph_bytes_starts(text, PH_BYTES("\xFF\xFE")) || ph_bytes_starts(text, PH_BYTES("\xFE\xFF"))) {
        ph_text_normalize(&utf8, PH_TEXT_KEEP_CRLF);
    }
    PH_LOCAL(ph_yaml_text_fini) struct ph_yaml_text old = {0};
    PH_LOCAL(ph_yaml_text_fini) struct ph_yaml_text edited = {0};
    if (ph_yaml_text_init(&old, ph_buf_view(&utf8)) && ph_yaml_text_init(&edited, ph_buf_view(&utf8))) {
        struct conversion c = {out_config, {.yaml = &old}, &edited, err};
        PH_TRY(convert(&c, is_old_site));
    } else if (old.is_too_complex) {
        return ph_fail(err, PH_EINVALID, "%.160s: too deeply nested, or too many anchors", path);
    }
    out_config->differs = edited.edits > 0;
    ph_buf_bytes(&out_config->text, out_config->differs ? ph_buf_view(&edited.text) : text);
    /* The report passes it as a string, and an empty text needs a pointer too. */
    ph_buf_byte(&out_config->text, '\0');
    out_config->text.len--;
    return PH_OK;
}

int ph_upgrade_config_read(const char *path, bool is_old_site, struct ph_upgrade_config *out_config,
                           struct ph_error *err)
{
    const struct ph_small_file file = {.path = path,
                                       .key = "configuration file",
                                       .max_bytes = PH_UPGRADE_CONFIG_MAX_BYTES,
                                       .form = PH_TEXT_RAW};
    PH_LOCAL_BUF(text, SIZE_MAX);
    PH_TRY(ph_small_file_read(&file, &text, err));
    return ph_upgrade_config_convert(path, ph_buf_view(&text), is_old_site, out_config, err);
}

void ph_upgrade_config_fini(struct ph_upgrade_config *config)
{
    free(config->path);
    ph_buf_fini(&config->text);
    ph_buf_fini(&config->old_text);
    ph_buf_fini(&config->changes);
    *config = (struct ph_upgrade_config){0};
}

void ph_upgrade_config_report_level(const struct ph_upgrade_config *config,
                                    const struct ph_upgrade_report *report)
{
    if (config->lacks_level) {
        ph_upgrade_say(
            report, "%s has no " LEVEL_KEY ", so it counts as level 0; if you removed that key, %s",
            config->path,
            report->is_dry_run ? "put it back before the upgrade"
                               : "put the old file back with the key, and " PH_DB_UPGRADE_ADVICE " again");
    }
}

void ph_upgrade_config_report(const struct ph_upgrade_config *config, const struct ph_upgrade_report *report)
{
    for (struct ph_bytes rest = ph_buf_view(&config->changes); rest.len > 0;) {
        const size_t len = ph_bytes_find(rest, '\n');
        ph_upgrade_say(report, "%.*s", (int)len, (const char *)rest.ptr);
        rest = ph_bytes_from(rest, len + 1);
    }
    if (report->is_dry_run && config->differs) {
        report->each("the converted configuration file", (const char *)config->text.ptr, report->ctx);
    }
}
