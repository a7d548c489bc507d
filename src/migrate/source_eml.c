/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A directory of .eml files, one message each, in the order of their names. The directory itself is INBOX, and each
 * directory below it is a folder. Every other file is reported as left out.
 */
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "migrate/message_file.h"
#include "migrate/source_tree.h"

struct eml {
    struct ph_source source;
    struct ph_tree tree;
    bool has_root_messages;
    size_t next_folder;
    const char *path; /* of the current folder */
    int folder_fd;    /* -1: no current folder */
    char **names;     /* its .eml files */
    size_t count;
    size_t capacity;
    size_t next;
    struct ph_buf name;
    char where[1024];
};

static bool is_eml(const char *name)
{
    struct ph_bytes bytes = ph_bytes_str(name);
    return bytes.len >= 4 && ph_bytes_ieq(ph_bytes_from(bytes, bytes.len - 4), PH_BYTES(".eml"));
}

static const char *where_is(struct eml *eml, const char *name)
{
    snprintf(eml->where, sizeof eml->where, "%s%s%s", eml->path, eml->path[0] == '\0' ? "" : "/", name);
    return eml->where;
}

/* ---- Folders ---- */

static enum ph_tree_step visit(struct ph_source *source, const struct ph_tree_entry *entry)
{
    if (S_ISDIR(entry->mode)) {
        return PH_TREE_FOLDER;
    }
    if (is_eml(entry->name)) {
        source->count++;
        ((struct eml *)source)->has_root_messages |= strchr(entry->path, '/') == NULL;
    }
    return PH_TREE_SKIP; /* add_name reports the other files */
}

/* Sets eml->name for the folder at PATH. Returns whether a dot was replaced. */
static bool name_folder(struct eml *eml, const char *path)
{
    ph_buf_clear(&eml->name);
    return ph_tree_put_name(path[0] == '\0' ? "INBOX" : path, &eml->name);
}

static int add_name(void *ctx, const char *name)
{
    struct eml *eml = ctx;
    struct stat info;
    if (fstatat(eml->folder_fd, name, &info, AT_SYMLINK_NOFOLLOW) == 0 && S_ISDIR(info.st_mode)) {
        return PH_OK;
    }
    if (!is_eml(name) || (eml->path[0] == '\0' && !eml->has_root_messages)) {
        ph_source_leave_out(&eml->source, where_is(eml, name),
                            is_eml(name) ? "not imported: the file appeared during the import; import again"
                                         : "not imported: the file name does not end with .eml");
        return PH_OK;
    }
    if (eml->count == eml->capacity) {
        eml->capacity = eml->capacity == 0 ? 64 : eml->capacity * 2;
        eml->names = ph_realloc(eml->names, eml->capacity * sizeof *eml->names);
    }
    eml->names[eml->count++] = ph_strdup(name);
    return PH_OK;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

static void close_folder(struct eml *eml)
{
    for (size_t i = 0; i < eml->count; i++) {
        free(eml->names[i]);
    }
    eml->count = 0;
    eml->next = 0;
    if (eml->folder_fd >= 0) {
        close(eml->folder_fd);
        eml->folder_fd = -1;
    }
}

static int next_folder(struct ph_source *source, struct ph_source_folder *out_folder, struct ph_error *err)
{
    (void)err;
    struct eml *eml = (struct eml *)source;
    while (eml->next_folder < eml->tree.count) {
        close_folder(eml);
        eml->path = eml->tree.folders[eml->next_folder++];
        struct ph_error trouble = {0};
        if (ph_tree_open(&eml->tree, eml->path, &eml->folder_fd, &trouble) != PH_OK ||
            ph_files_list(eml->folder_fd, add_name, eml, &trouble) != PH_OK) {
            ph_source_leave_out(source, eml->path, trouble.text);
            continue;
        }
        if (eml->path[0] == '\0' && !eml->has_root_messages) {
            continue;
        }
        if (eml->count > 0) {
            qsort(eml->names, eml->count, sizeof *eml->names, by_name);
        }
        if (name_folder(eml, eml->path)) {
            ph_source_report_dot(source, eml->path);
        }
        *out_folder = (struct ph_source_folder){.path = eml->path,
                                                .name = ph_buf_view(&eml->name),
                                                .messages = eml->count,
                                                .origin = ph_tree_origin(source, "eml folder", eml->path),
                                                .ignores_deletions = true};
        return 1;
    }
    return 0;
}

/* ---- Messages ---- */

static int read_message(struct eml *eml, const char *name, struct ph_source_message *out,
                        struct ph_error *err)
{
    struct ph_message_file file = {.fd = -1, .is_saved_text = true};
    struct stat info = {0};
    int result = ph_files_open(eml->folder_fd, name, &file.fd, &info, err);
    if (result != PH_OK) {
        return result;
    }
    *out = (struct ph_source_message){.where = where_is(eml, name), .content = &eml->source.sink.spool};
    result = ph_message_file_read(&file, &eml->source.sink, out->digest, err);
    close(file.fd);
    if (result == PH_OK) {
        ph_import_key("eml", ph_bytes_str(name), out->digest, out->key);
        /* The time of the file is only that of the export. */
        out->internal_date_ms = ph_source_sent_date(out->content, (int64_t)info.st_mtim.tv_sec * 1000);
    }
    return result;
}

static int next_message(struct ph_source *source, struct ph_source_message *out_message, struct ph_error *err)
{
    struct eml *eml = (struct eml *)source;
    while (eml->next < eml->count) {
        const char *name = eml->names[eml->next++];
        struct ph_error trouble = {0};
        int result = read_message(eml, name, out_message, &trouble);
        if (result == PH_OK) {
            return 1;
        }
        if (result == PH_EUNAVAILABLE) {
            *err = trouble;
            return result;
        }
        ph_source_problem(source, where_is(eml, name), &trouble);
    }
    return 0;
}

/* ---- Life ---- */

static void free_eml(struct ph_source *source)
{
    struct eml *eml = (struct eml *)source;
    close_folder(eml);
    free(eml->names);
    ph_tree_fini(&eml->tree);
    ph_buf_fini(&eml->name);
    free(eml);
}

static const struct ph_source_kind kind = {"eml", next_folder, next_message, free_eml};

int ph_source_eml_new(const struct ph_source_options *options, int fd, struct ph_source **out_source,
                      struct ph_error *err)
{
    struct eml *eml = ph_zalloc(sizeof *eml);
    ph_source_init(&eml->source, &kind, options);
    eml->tree.root = fd;
    eml->folder_fd = -1;
    eml->name = PH_BUF(PATH_MAX);
    int result = ph_tree_walk(&eml->tree, &eml->source, visit, err);
    if (result == PH_OK && eml->source.count == 0) {
        result = ph_fail(err, PH_EINVALID, "%.180s: neither a Maildir nor a directory with .eml files",
                         options->path);
    }
    /* A root without messages leaves the name INBOX to a subdirectory. */
    for (size_t i = eml->has_root_messages ? 0 : 1; result == PH_OK && i < eml->tree.count; i++) {
        const char *path = eml->tree.folders[i];
        bool has_dot = name_folder(eml, path);
        ph_folder_names_add(&eml->source.names, path, ph_buf_view(&eml->name), has_dot,
                            ph_tree_origin(&eml->source, "eml folder", path));
    }
    *out_source = &eml->source;
    if (result != PH_OK) {
        ph_source_close(out_source);
    }
    return result;
}
