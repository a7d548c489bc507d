/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An mbox file, a message file, or a directory tree of both (migrate/file_layout.h).
 *
 * All mailbox names must be known before the first message is imported, and Gmail labels can name any. So each mbox of a tree is
 * scanned once when the source is opened, and again when its turn comes. A source that is one mbox stays open in between.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "base/mem.h"
#include "migrate/format/dovecot_keywords.h"
#include "migrate/mbox_file.h"
#include "migrate/saved_message.h"

struct files {
    struct ph_layout_source base;
    bool is_one_file;
    size_t next;               /* in the layout's files */
    size_t end;                /* of the current folder's files */
    struct ph_mbox_file *mbox; /* of the current folder, or NULL */
    const struct ph_layout_file *mbox_entry;
    size_t next_group;
    struct ph_buf path; /* of the current folder */
    struct ph_buf name;
    struct ph_buf keywords;
};

/* Opens the directory that holds the file at PATH. The caller closes *OUT_FD. */
static int open_parent(const struct files *files, const char *path, int *out_fd, const char **out_name,
                       struct ph_error *err)
{
    const char *slash = strrchr(path, '/');
    char *directory = ph_bytes_dup(ph_bytes_of(path, slash == NULL ? 0 : (size_t)(slash - path)));
    int result = ph_tree_open(&files->base.layout.tree, directory, out_fd, err);
    free(directory);
    *out_name = slash == NULL ? path : slash + 1;
    return result;
}

/* ---- Folders ---- */

/* Opens an mbox of the tree. Returns false, and reports it, if that fails. */
static bool open_mbox(struct files *files, const struct ph_layout_file *file)
{
    struct ph_error err = {0};
    struct stat info;
    const char *name;
    int directory = -1;
    int fd = -1;
    int result = open_parent(files, file->path, &directory, &name, &err);
    if (result == PH_OK) {
        result = ph_files_open(directory, name, &fd, &info, &err);
        close(directory);
    }
    if (result == PH_OK) {
        result =
            ph_mbox_file_open(&files->base.source, fd, file->path, file->ignores_labels, &files->mbox, &err);
    }
    if (result != PH_OK) {
        ph_source_leave_out(&files->base.source, file->path, err.text);
    }
    return result == PH_OK;
}

/* Describes the folder of FILE, or that of GROUP in it. The result lives until the next call. */
static struct ph_source_folder describe(struct files *files, const struct ph_layout_file *file,
                                        const struct ph_mbox_group *group)
{
    struct ph_source_folder folder = {.ignores_deletions = true};
    ph_buf_clear(&files->path);
    /* In a source of one file, the label Inbox and messages without labels share a folder. */
    if (group != NULL && group->mailbox[0] != '\0' &&
        !(files->is_one_file && strcmp(group->mailbox, "INBOX") == 0)) {
        /* All files of a Takeout share these folders. No relative path begins with a slash. */
        ph_buf_printf(&files->path, "/labels/%s", group->mailbox);
        ph_buf_clear(&files->name);
        ph_buf_str(&files->name, group->mailbox);
    } else {
        ph_buf_str(&files->path, file->folder);
        ph_layout_name(&files->base.layout, file, &files->name);
        folder.origin =
            files->is_one_file ? 0 : ph_tree_origin(&files->base.source, "eml folder", file->folder);
    }
    if (group != NULL) {
        folder.messages = group->messages;
        folder.uid_validity = group->uid_validity;
        folder.uid_next = group->uid_next;
    }
    folder.path = ph_buf_cstr(&files->path);
    folder.name = ph_buf_view(&files->name);
    return folder;
}

static bool is_registered(const struct files *files, const char *path)
{
    const struct ph_folder_names *names = &files->base.source.names;
    for (size_t i = 0; i < names->count; i++) {
        if (strcmp(names->list[i].path, path) == 0) {
            return true;
        }
    }
    return false;
}

static void register_folder(struct files *files, struct ph_source_folder folder)
{
    const bool may_be_shared = folder.path[0] == '/' || files->is_one_file;
    if (!may_be_shared || !is_registered(files, folder.path)) {
        ph_tree_add_name(&files->base.source, folder.path, folder.name, folder.origin);
    }
    files->base.source.count += ph_source_excludes(&files->base.source, folder.name) ? 0 : folder.messages;
}

/* The mail of readpst's FOLDER/mbox may be in a mailbox "mbox" below FOLDER. A repeated import continues there. */
static void set_former_name(struct files *files, const struct ph_layout_file *file)
{
    if (file->is_readpst) {
        struct ph_layout_file former = *file;
        former.is_readpst = false;
        ph_layout_name(&files->base.layout, &former, &files->name);
        ph_folder_names_set_former(&files->base.source.names, ph_buf_cstr(&files->name));
    }
}

/* Counts the messages, registers the folders, and drops the mbox files that cannot be read. */
static void survey(struct files *files)
{
    struct ph_layout *layout = &files->base.layout;
    const struct ph_folder_names *names = &files->base.source.names;
    size_t kept = 0;
    for (size_t i = 0; i < layout->files.count; i++) {
        const struct ph_layout_file file = layout->files.items[i];
        if (file.kind != PH_LAYOUT_MBOX) {
            if (kept == 0 || strcmp(file.folder, layout->files.items[kept - 1].folder) != 0) {
                register_folder(files, describe(files, &file, NULL));
            }
            files->base.source.count +=
                file.kind != PH_LAYOUT_FOLDER && !names->list[names->count - 1].is_excluded ? 1 : 0;
        } else if (files->is_one_file || open_mbox(files, &file)) {
            const struct ph_mbox_group *group;
            for (size_t k = 0; (group = ph_mbox_file_select(files->mbox, k)) != NULL; k++) {
                register_folder(files, describe(files, &file, group));
                set_former_name(files, &file);
            }
            if (!files->is_one_file) {
                ph_mbox_file_close(&files->mbox);
            }
        } else {
            free(file.path);
            free(file.folder);
            continue;
        }
        layout->files.items[kept++] = file;
    }
    layout->files.count = kept;
}

/* Selects the next group of the open mbox. Returns false after the last. */
static bool next_group(struct files *files, struct ph_source_folder *out_folder)
{
    const struct ph_mbox_group *group;
    while ((group = ph_mbox_file_select(files->mbox, files->next_group++)) != NULL) {
        *out_folder = describe(files, files->mbox_entry, group);
        if (is_registered(files, out_folder->path)) {
            return true;
        }
        ph_source_leave_out(
            &files->base.source, files->mbox_entry->path,
            "the file changed while it was read: import it again to get the remaining messages");
    }
    if (!files->is_one_file) {
        ph_mbox_file_close(&files->mbox);
    }
    files->mbox_entry = NULL;
    return false;
}

static void rewind_folders(struct ph_source *source)
{
    ((struct files *)source)->end = 0;
}

static int next_folder(struct ph_source *source, struct ph_source_folder *out_folder, struct ph_error *err)
{
    (void)err;
    struct files *files = (struct files *)source;
    const struct ph_layout *layout = &files->base.layout;
    while (files->mbox_entry == NULL || !next_group(files, out_folder)) {
        if (files->end == layout->files.count) {
            return 0;
        }
        files->next = files->end;
        const struct ph_layout_file *first = &layout->files.items[files->next];
        uint64_t messages = 0;
        for (; files->end < layout->files.count &&
               strcmp(layout->files.items[files->end].folder, first->folder) == 0;
             files->end++) {
            messages += layout->files.items[files->end].kind != PH_LAYOUT_FOLDER ? 1 : 0;
        }
        if (first->kind != PH_LAYOUT_MBOX) {
            *out_folder = describe(files, first, NULL);
            out_folder->messages = messages;
            return 1;
        }
        files->mbox_entry = files->is_one_file || open_mbox(files, first) ? first : NULL;
        files->next_group = 0;
    }
    return 1;
}

/* ---- Messages ---- */

static int next_message(struct ph_source *source, struct ph_source_message *out_message, struct ph_error *err)
{
    struct files *files = (struct files *)source;
    if (files->mbox != NULL) {
        return ph_mbox_file_next_message(files->mbox, out_message, err);
    }
    while (files->next < files->end) {
        const struct ph_layout_file *file = &files->base.layout.files.items[files->next++];
        if (file->kind == PH_LAYOUT_FOLDER) {
            continue;
        }
        struct ph_saved_message saved = {.kind = file->kind, .where = file->path};
        struct ph_error trouble = {0};
        int result = open_parent(files, file->path, &saved.directory, &saved.name, &trouble);
        if (result == PH_OK) {
            result = ph_saved_message_read(source, &saved, &files->keywords, out_message, &trouble);
            close(saved.directory);
        }
        if (result == PH_OK) {
            return 1;
        }
        if (result == PH_EUNAVAILABLE) {
            *err = trouble;
            return result;
        }
        ph_source_problem(source, file->path, &trouble);
    }
    return 0;
}

/* ---- Life ---- */

static void free_files(struct ph_source *source)
{
    struct files *files = (struct files *)source;
    ph_mbox_file_close(&files->mbox);
    ph_layout_fini(&files->base.layout);
    ph_buf_fini(&files->path);
    ph_buf_fini(&files->name);
    ph_buf_fini(&files->keywords);
    free(files);
}

static const struct ph_source_kind eml_kind = {"eml", next_folder, next_message, free_files,
                                               .rewind = rewind_folders};
static const struct ph_source_kind mbox_kind = {"mbox", next_folder, next_message, free_files,
                                                .rewind = rewind_folders};

/* Tests whether the file FD begins with a From line. Such a file is an mbox, whatever its name. */
static bool has_from_line(int fd)
{
    char start[5];
    return pread(fd, start, sizeof start, 0) == sizeof start && memcmp(start, "From ", sizeof start) == 0;
}

/* Makes the one file of the source its layout. Takes over FD. */
static int add_only_file(struct files *files, int fd, struct ph_error *err)
{
    const struct ph_source_options *options = &files->base.source.options;
    struct ph_layout *layout = &files->base.layout;
    const struct ph_bytes name = ph_bytes_str(options->path);
    const bool is_emlx = ph_name_has_suffix(name, ".emlx");
    const bool is_message =
        is_emlx || (ph_name_has_suffix(ph_name_without_compression(name), ".eml") && !has_from_line(fd));
    files->is_one_file = true;
    layout->is_plain = true;
    if (options->format == PH_SOURCE_AUTO ? !is_message : options->format == PH_SOURCE_MBOX) {
        (void)ph_layout_add(layout, PH_LAYOUT_MBOX, "", PH_BYTES(""));
        return ph_mbox_file_open(&files->base.source, fd, "", false, &files->mbox, err);
    }
    close(fd);
    char path[PATH_MAX];
    if (realpath(options->path, path) != NULL) {
        char *slash = strrchr(path, '/');
        (void)ph_layout_add(layout, is_emlx ? PH_LAYOUT_EMLX : PH_LAYOUT_EML, slash + 1, PH_BYTES(""));
        slash[1] = '\0';
        layout->tree.root = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    }
    return layout->tree.root >= 0
               ? PH_OK
               : ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%.180s", options->path);
}

int ph_source_files_new(const struct ph_source_options *options, int fd, bool is_directory,
                        struct ph_source **out_source, struct ph_error *err)
{
    struct files *files = ph_zalloc(sizeof *files);
    struct ph_layout *layout = &files->base.layout;
    ph_source_init(&files->base.source, &eml_kind, options);
    layout->tree.root = is_directory ? fd : -1;
    files->path = PH_BUF(SIZE_MAX);
    files->name = PH_BUF(SIZE_MAX);
    files->keywords = PH_BUF(PH_KEYWORDS_BYTES_MAX);
    int result = is_directory ? ph_layout_scan(&files->base, err) : add_only_file(files, fd, err);
    if (result == PH_OK) {
        survey(files);
    }
    for (size_t i = 0; i < layout->files.count; i++) {
        if (layout->files.items[i].kind == PH_LAYOUT_MBOX) {
            files->base.source.kind = &mbox_kind;
        }
    }
    *out_source = &files->base.source;
    if (result != PH_OK) {
        ph_source_close(out_source);
    }
    return result;
}
