/* SPDX-License-Identifier: Apache-2.0 */
/* The files are found from the kinds of the keys in config.def, so a new key needs no change here. */
#include "app/storage/site_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "app/storage/encryption.h"
#include "app/storage/site_files-private.h"
#include "auth/auth.h"
#include "base/local.h"
#include "base/mem.h"

enum { PIECE_BYTES = 16384, SITE_BYTES_MAX = 16 << 20, SITE_BYTES_MIN = 768 << 10, ENTRY_BYTES = 256 };

/* These name working directories, a socket, and a file of the operating system. */
static const char other_keys[] =
    "data_dir sandbox.directories sendmail.socket sendmail.spool dns.trust_anchor_file mirror.backup_directory";

static const char MASTER_KEY_REASON[] = "a master key is never copied: keep it apart from backups";

struct collection {
    const struct ph_config *config;
    json_t *site;
    json_t *seen;      /* the set of paths */
    size_t bytes_left; /* of JSON; the site must fit into one request to the admin socket */
};

/* ---- Files and paths ---- */

int ph_site_read_file(const char *path, struct ph_buf *out)
{
    struct stat info;
    if (stat(path, &info) != 0) {
        return errno;
    }
    if (!S_ISREG(info.st_mode)) {
        return S_ISDIR(info.st_mode) ? EISDIR : EINVAL;
    }
    const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return errno;
    }
    uint8_t piece[PIECE_BYTES];
    ssize_t got = 0;
    while (!out->has_overflowed && (got = read(fd, piece, sizeof piece)) > 0) {
        ph_buf_append(out, piece, (size_t)got);
    }
    const int errnum = got < 0 ? errno : 0;
    explicit_bzero(piece, sizeof piece);
    close(fd);
    return out->has_overflowed ? EFBIG : errnum;
}

bool ph_site_is_plain_path(const char *path)
{
    for (const char *at = path; *at != '\0'; at++) {
        const size_t len = *at == '/' ? strcspn(at + 1, "/") : SIZE_MAX;
        if ((unsigned char)*at < ' ' || *at == 0x7f || (len <= 2 && strspn(at + 1, ".") == len)) {
            return false;
        }
    }
    return path[0] == '/' && strlen(path) < PATH_MAX;
}

char *ph_site_plain_path(const char *path)
{
    PH_LOCAL_BUF(plain, SIZE_MAX);
    PH_LOCAL_HEAP char *here = path[0] == '/' ? NULL : getcwd(NULL, 0);
    ph_buf_str(&plain, here == NULL || here[1] == '\0' ? "" : here);
    for (const char *at = path + strspn(path, "/"); *at != '\0'; at += strspn(at, "/")) {
        const size_t len = strcspn(at, "/");
        if (len > 1 || at[0] != '.') {
            ph_buf_printf(&plain, "/%.*s", (int)len, at);
        }
        PH_LOCAL_HEAP char *real =
            len == 2 && strncmp(at, "..", 2) == 0 ? realpath(ph_buf_cstr(&plain), NULL) : NULL;
        if (real != NULL) {
            ph_buf_clear(&plain);
            ph_buf_str(&plain, real[1] == '\0' ? "" : real);
        }
        at += len;
    }
    return ph_strdup(ph_buf_cstr(&plain));
}

/* ---- Collecting ---- */

/* Owners are recorded by name, because the numbers of system accounts differ between machines. */
static json_t *describe(const struct stat *info)
{
    char space[PH_SITE_ACCOUNT_BYTES];
    struct passwd user_entry;
    struct group group_entry;
    struct passwd *user = NULL;
    struct group *group = NULL;
    json_t *entry = json_pack("{s:i}", "mode", (int)(info->st_mode & 0777));
    (void)getpwuid_r(info->st_uid, &user_entry, space, sizeof space, &user);
    json_object_set_new(entry, "owner",
                        user != NULL ? json_string(user->pw_name) : json_integer(info->st_uid));
    (void)getgrgid_r(info->st_gid, &group_entry, space, sizeof space, &group);
    json_object_set_new(entry, "group",
                        group != NULL ? json_string(group->gr_name) : json_integer(info->st_gid));
    return entry;
}

/* Records the directories above PATH: a key may be protected only by the mode of one of them. */
static void add_parents(json_t *site, const char *path)
{
    for (const char *end = strchr(path + 1, '/'); end != NULL; end = strchr(end + 1, '/')) {
        json_t *directories = json_object_get(site, "directories");
        PH_LOCAL_HEAP char *parent = ph_bytes_dup(ph_bytes_of(path, (size_t)(end - path)));
        struct stat info;
        if (json_object_get(directories, parent) == NULL && stat(parent, &info) == 0) {
            json_object_set_new(directories, parent, describe(&info));
        }
    }
}

/* Also recognizes the configured file under another name, a copy of it, and the other keys of a rotation. */
static bool is_master_key(const struct ph_config *config, const struct stat *info, struct ph_bytes content)
{
    struct stat key;
    return (stat(config->root->store.encryption_key_file, &key) == 0 && key.st_dev == info->st_dev &&
            key.st_ino == info->st_ino) ||
           ph_master_key_is_in(config->master_key, content);
}

static void add_file(struct collection *c, const char *key, const char *path)
{
    if (json_object_get(c->seen, path) != NULL) {
        return;
    }
    if (!ph_site_is_plain_path(path) || json_object_set_new(c->seen, path, json_true()) != 0) {
        ph_site_omit(c->site, key, path, "its name is not valid UTF-8, or has a control character");
        return;
    }
    PH_LOCAL(ph_buf_wipe) struct ph_buf content = PH_BUF(PH_SITE_FILE_BYTES_MAX);
    PH_LOCAL(ph_buf_wipe) struct ph_buf text = PH_BUF(SIZE_MAX);
    struct stat info = {0};
    const int errnum = stat(path, &info) != 0 ? errno : ph_site_read_file(path, &content);
    ph_base64_encode(ph_buf_view(&content), &text);
    const size_t cost = text.len + strlen(path) + ENTRY_BYTES;
    if (errnum != 0) {
        ph_site_omit(c->site, key, path,
                     errnum == EINVAL ? "it is not a regular file" : strerrordesc_np(errnum));
    } else if (is_master_key(c->config, &info, ph_buf_view(&content))) {
        ph_site_omit(c->site, key, path, MASTER_KEY_REASON);
    } else if (cost > c->bytes_left) {
        ph_site_omit(c->site, key, path, "the site's files together are too large");
    } else {
        json_t *entry = json_pack("{s:s, s:s, s:s}", "key", key, "path", path, "content", ph_buf_cstr(&text));
        json_object_update_new(entry, describe(&info));
        json_array_append_new(json_object_get(c->site, "files"), entry);
        add_parents(c->site, path);
        c->bytes_left -= cost;
    }
}

static int is_visible(const struct dirent *entry)
{
    return entry->d_name[0] != '.';
}

static void add_directory(struct collection *c, const char *key, const char *path, const struct stat *info)
{
    struct dirent **entries = NULL;
    const int count = scandir(path, &entries, is_visible, alphasort);
    if (count < 0) {
        ph_site_omit(c->site, key, path, strerrordesc_np(errno));
        return;
    }
    json_t *entry = describe(info);
    json_object_set_new(entry, "key", json_string(key));
    json_object_set_new(json_object_get(c->site, "directories"), path, entry);
    add_parents(c->site, path);
    for (int i = 0; i < count; i++) {
        char inner[PATH_MAX + NAME_MAX + 2];
        (void)snprintf(inner, sizeof inner, "%s/%s", path, entries[i]->d_name);
        add_file(c, key, inner);
        free(entries[i]);
    }
    free((void *)entries);
}

static void add_path(struct collection *c, const char *key, const char *given)
{
    PH_LOCAL_HEAP char *path = ph_site_plain_path(given);
    struct stat info;
    if (ph_site_is_plain_path(path) && stat(path, &info) == 0 && S_ISDIR(info.st_mode)) {
        add_directory(c, key, path, &info);
    } else {
        add_file(c, key, path);
    }
}

json_t *ph_site_files_collect(const struct ph_config *config)
{
    const uint64_t budget = config->root->limits.message_bytes + SITE_BYTES_MIN;
    struct collection c = {
        .config = config,
        .site = json_pack("{s:[], s:{}, s:[]}", "files", "directories", "omitted"),
        .seen = json_object(),
        .bytes_left = budget < SITE_BYTES_MAX ? (size_t)budget : SITE_BYTES_MAX,
    };
    if (config->file != NULL) {
        add_path(&c, "", config->file);
    }
    for (size_t i = 0; i < config->path_count; i++) {
        const struct ph_config_setting *setting = &config->paths[i];
        if (setting->value[0] == '\0' ||
            ph_bytes_has_word(ph_bytes_str(other_keys), ph_bytes_str(setting->path))) {
            continue;
        }
        if (strcmp(setting->path, PH_APP_KEY_SETTING) == 0) {
            ph_site_omit(c.site, setting->path, setting->value, MASTER_KEY_REASON);
        } else {
            add_path(&c, setting->path, setting->value);
        }
    }
    ph_site_omit_others(c.site, config);
    json_decref(c.seen);
    return c.site;
}
