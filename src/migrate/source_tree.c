/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/source_tree.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/local.h"
#include "base/mem.h"

enum { FOLDERS_MAX = 100000, PATH_BYTES = 512, DEPTH_MAX = 20 };

/* A directory that is being listed. */
struct level {
    struct ph_tree *tree;
    struct ph_source *source;
    enum ph_tree_step (*visit)(struct ph_source *source, const struct ph_tree_entry *entry);
    int fd;
    const char *path;
    unsigned depth;
};

static int add_folder(struct ph_tree *tree, const char *path)
{
    if (tree->count > FOLDERS_MAX) {
        return PH_ELIMIT;
    }
    if (tree->count == tree->capacity) {
        tree->capacity = tree->capacity == 0 ? 16 : tree->capacity * 2;
        tree->folders = ph_realloc(tree->folders, tree->capacity * sizeof *tree->folders);
    }
    tree->folders[tree->count++] = ph_strdup(path);
    return PH_OK;
}

static int visit_entry(void *ctx, const char *name);

static int descend(const struct level *level, const struct ph_tree_entry *entry, bool is_folder)
{
    struct level below = {level->tree, level->source, level->visit, -1, entry->path, level->depth + 1};
    struct ph_error err = {0};
    int result = below.depth == DEPTH_MAX || strlen(entry->path) >= PATH_BYTES
                     ? ph_fail(&err, PH_EINVALID, "not imported: the directory is nested too deeply")
                     : ph_files_open_directory(level->fd, entry->name, &below.fd, &err);
    if (result == PH_OK) {
        result = ph_files_list(below.fd, visit_entry, &below, &err);
        close(below.fd);
    }
    if (result == PH_OK) {
        return is_folder ? add_folder(level->tree, entry->path) : PH_OK;
    }
    if (result == PH_ELIMIT) {
        return result;
    }
    ph_source_leave_out(level->source, entry->path, err.text);
    return PH_OK;
}

static int visit_entry(void *ctx, const char *name)
{
    const struct level *level = ctx;
    char path[PATH_BYTES + NAME_MAX + 2];
    struct stat info;
    snprintf(path, sizeof path, "%s%s%s", level->path, level->depth == 0 ? "" : "/", name);
    if (fstatat(level->fd, name, &info, AT_SYMLINK_NOFOLLOW) != 0) {
        /* A running server creates and removes lock files all the time. */
        if (errno != ENOENT) {
            struct ph_error err = {0};
            (void)ph_fail_errno(&err, PH_EDENIED, errno, "not imported");
            ph_source_leave_out(level->source, path, err.text);
        }
        return PH_OK;
    }
    const struct ph_tree_entry entry = {level->fd, name, path, info.st_mode};
    enum ph_tree_step step = level->visit(level->source, &entry);
    if (step != PH_TREE_SKIP && S_ISLNK(info.st_mode)) {
        ph_source_leave_out(level->source, path, "not imported: symbolic links are not followed");
    }
    return step != PH_TREE_SKIP && S_ISDIR(info.st_mode) ? descend(level, &entry, step == PH_TREE_FOLDER)
                                                         : PH_OK;
}

static int by_path(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

int ph_tree_walk(struct ph_tree *tree, struct ph_source *source,
                 enum ph_tree_step (*visit)(struct ph_source *source, const struct ph_tree_entry *entry),
                 struct ph_error *err)
{
    struct level root = {tree, source, visit, tree->root, "", 0};
    int result = add_folder(tree, "");
    if (result == PH_OK) {
        result = ph_files_list(tree->root, visit_entry, &root, err);
        qsort(tree->folders, tree->count, sizeof *tree->folders, by_path);
    }
    return result == PH_ELIMIT
               ? ph_fail(err, result, "%.180s: more than %d folders", source->options.path, FOLDERS_MAX)
               : result;
}

void ph_tree_fini(struct ph_tree *tree)
{
    for (size_t i = 0; i < tree->count; i++) {
        free(tree->folders[i]);
    }
    free(tree->folders);
    close(tree->root);
    *tree = (struct ph_tree){.root = -1};
}

int ph_tree_open(const struct ph_tree *tree, const char *path, int *out_fd, struct ph_error *err)
{
    int fd = fcntl(tree->root, F_DUPFD_CLOEXEC, 0);
    int result = fd < 0 ? ph_fail(err, PH_EUNAVAILABLE, "out of file descriptors") : PH_OK;
    for (struct ph_bytes rest = ph_bytes_str(path); result == PH_OK && rest.len > 0;) {
        size_t len = ph_bytes_find(rest, '/');
        char *part = ph_bytes_dup(ph_bytes_first(rest, len));
        int next = -1;
        result = ph_files_open_directory(fd, part, &next, err);
        free(part);
        close(fd);
        fd = next;
        rest = ph_bytes_from(rest, len + 1);
    }
    *out_fd = fd;
    return result;
}

void ph_tree_add_name(struct ph_source *source, const char *path, struct ph_bytes name, int64_t origin)
{
    /* The folder's imported mail may be in a mailbox with '_' for each dot. */
    const struct ph_bytes escaped_dot = PH_BYTES("\xe2\x80\xa4");
    PH_LOCAL_BUF(former, SIZE_MAX);
    for (struct ph_bytes rest = name; rest.len > 0;) {
        const bool is_dot = ph_bytes_starts(rest, escaped_dot);
        ph_buf_byte(&former, is_dot ? '_' : rest.ptr[0]);
        rest = ph_bytes_from(rest, is_dot ? escaped_dot.len : 1);
    }
    ph_folder_names_add(&source->names, path, name, origin);
    ph_folder_names_set_former(&source->names, ph_buf_cstr(&former));
    source->names.list[source->names.count - 1].is_excluded = ph_source_excludes(source, name);
}

int64_t ph_tree_origin(const struct ph_source *source, const char *kind, const char *path)
{
    PH_LOCAL_HEAP char *root = realpath(source->options.path, NULL);
    char name[8192];
    int len = snprintf(name, sizeof name, "%s%c%s", root == NULL ? "" : root, '\0', path);
    bool is_whole = root != NULL && len > 0 && (size_t)len < sizeof name;
    return is_whole ? ph_import_origin(kind, ph_bytes_of(name, (size_t)len)) : 0;
}
