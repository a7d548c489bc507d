/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A Maildir: the directory itself is INBOX, and each ".Sub.Folder" in it a folder (Maildir++), or each "Sub/Folder" below
 * it that is a Maildir (Dovecot's LAYOUT=fs, mbsync's Verbatim), or each "Sub/.Folder" (mbsync's Legacy). A directory that only
 * holds Maildirs is no folder itself. Nothing is locked: who
 * delivers or sets flags meanwhile renames files, and a file that is gone when its turn comes is looked for again.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/mutf7.h"
#include "mailbox/name.h"
#include "migrate/format/maildir_scan.h"
#include "migrate/format/subscriptions_file.h"
#include "migrate/format/uidl_format.h"
#include "migrate/message_file.h"
#include "migrate/source_tree.h"

enum { WHERE_BYTES = 1024, SEARCHES_MAX = 100, NAME_BYTES = 4096 };

struct maildir {
    struct ph_source source;
    struct ph_tree tree;
    char *path; /* of the Maildir, if the caller named the home directory above it; otherwise NULL */
    size_t next_folder;
    int folder_fd; /* -1: none stands */
    struct ph_maildir_scan scan;
    bool has_scan;
    size_t next_file;
    struct ph_buf name; /* of the folder, UTF-8 */
    struct ph_buf keywords;
    struct ph_buf uidl;
    struct ph_buf subscribed; /* the file */
    struct ph_subscriptions_file subscriptions;
    char where[WHERE_BYTES];
};

/* ---- Folders ---- */

/* Tests for an entry "cur" or "new" of any type in the directory NAME. */
static bool is_maildir(int parent, const char *name)
{
    int fd = -1;
    if (name != NULL && ph_files_open_directory(parent, name, &fd, NULL) != PH_OK) {
        return false;
    }
    struct stat info;
    bool has_one = fstatat(fd < 0 ? parent : fd, "cur", &info, AT_SYMLINK_NOFOLLOW) == 0 ||
                   fstatat(fd < 0 ? parent : fd, "new", &info, AT_SYMLINK_NOFOLLOW) == 0;
    if (fd >= 0) {
        close(fd);
    }
    return has_one;
}

/* Tests for the files that Dovecot and Courier keep alongside the messages, and for Sieve scripts. */
static bool is_control_file(const char *name)
{
    const char *extension = strrchr(name, '.');
    return strncmp(name, "dovecot-", 8) == 0 || strncmp(name, "dovecot.", 8) == 0 ||
           strncmp(name, ".dovecot.", 9) == 0 || strncmp(name, "courier", 7) == 0 ||
           strcmp(name, "subscriptions") == 0 || strcmp(name, "maildirsize") == 0 ||
           (extension != NULL && strcmp(extension, ".sieve") == 0);
}

static enum ph_tree_step visit(struct ph_source *source, const struct ph_tree_entry *entry)
{
    if (strcmp(entry->name, "cur") == 0 || strcmp(entry->name, "new") == 0) {
        return PH_TREE_SKIP; /* ph_maildir_scan reads these, and reports what is wrong with them */
    }
    if (!S_ISDIR(entry->mode)) {
        if (is_control_file(entry->name)) {
            return PH_TREE_SKIP;
        }
        if (S_ISREG(entry->mode) && ph_message_file_may_be_mail(entry->parent, entry->name)) {
            ph_source_leave_out(source, entry->path,
                                "not imported: the file may hold mail, but is outside cur and new; import it "
                                "separately");
        }
        return PH_TREE_DEFAULT;
    }
    if (!is_maildir(entry->parent, entry->name)) {
        /* The tmp of a Maildir holds unfinished deliveries. */
        bool is_tmp = strcmp(entry->name, "tmp") == 0 && is_maildir(entry->parent, NULL);
        return is_tmp || strcmp(entry->name, "courierimapkeywords") == 0 ? PH_TREE_SKIP : PH_TREE_DEFAULT;
    }
    return PH_TREE_FOLDER;
}

static int count_one(void *ctx, const char *name)
{
    *(uint64_t *)ctx += name[0] != '.' ? 1 : 0;
    return PH_OK;
}

/* Returns whether the folder has both directories. */
static bool count_files(int directory, uint64_t *count)
{
    unsigned found = 0;
    static const char *const names[] = {"new", "cur"};
    for (size_t i = 0; i < 2; i++) {
        int fd;
        if (ph_files_open_directory(directory, names[i], &fd, NULL) == PH_OK) {
            int result = ph_files_list(fd, count_one, count, NULL);
            (void)result; /* an estimate */
            close(fd);
            found++;
        }
    }
    return found == 2;
}

static void close_folder(struct maildir *maildir)
{
    if (maildir->has_scan) {
        ph_maildir_scan_fini(&maildir->scan);
        maildir->has_scan = false;
    }
    if (maildir->folder_fd >= 0) {
        close(maildir->folder_fd);
        maildir->folder_fd = -1;
    }
}

static void scan_problem(void *ctx, const char *where, const char *text)
{
    struct maildir *maildir = ctx;
    const char *folder = maildir->tree.folders[maildir->next_folder - 1];
    snprintf(maildir->where, sizeof maildir->where, "%s%s%s", folder, folder[0] == '\0' ? "" : "/", where);
    maildir->source.options.problem(maildir->source.options.ctx, maildir->where, text);
}

/* Tests whether mbsync keeps the folder at PATH. From version 1.5 on, it writes names in UTF-8. */
static bool is_of_mbsync(const struct maildir *maildir, const char *path)
{
    int fd;
    if (ph_tree_open(&maildir->tree, path, &fd, NULL) != PH_OK) {
        return false;
    }
    const bool is_found = faccessat(fd, ".uidvalidity", F_OK, 0) == 0 ||
                          faccessat(fd, ".mbsyncstate", F_OK, 0) == 0 ||
                          faccessat(fd, ".isyncuidmap.db", F_OK, 0) == 0;
    close(fd);
    return is_found;
}

/* Sets maildir->name for the folder at PATH. */
static int name_of_path(struct maildir *maildir, const char *path, struct ph_error *err)
{
    struct ph_buf level = PH_BUF(NAME_BYTES);
    int result = PH_OK;
    ph_buf_clear(&maildir->name);
    for (struct ph_bytes rest = ph_bytes_str(path[0] == '\0' ? "INBOX" : path);
         result == PH_OK && rest.len > 0;) {
        const size_t len = ph_bytes_find(rest, '/');
        const bool has_dot = rest.ptr[0] == '.';
        const struct ph_bytes coded = ph_bytes_from(ph_bytes_first(rest, len), has_dot ? 1 : 0);
        ph_buf_clear(&level);
        result = ph_mutf7_decode(coded, &level, err);
        if (result != PH_OK && is_of_mbsync(maildir, path)) {
            ph_buf_clear(&level);
            ph_buf_bytes(&level, coded);
            result = PH_OK;
        }
        if (has_dot && maildir->name.len == 0) {
            /* Maildir++ separates levels as the store does. mbsync writes "..Sub" for a child of INBOX. */
            if (ph_bytes_starts(coded, PH_BYTES(".")) && is_of_mbsync(maildir, path)) {
                ph_buf_str(&maildir->name, "INBOX");
            }
            ph_buf_bytes(&maildir->name, ph_buf_view(&level));
        } else {
            ph_mailbox_name_append(&maildir->name, ph_buf_view(&level));
        }
        rest = ph_bytes_from(rest, len + 1);
    }
    ph_buf_fini(&level);
    return result;
}

static bool is_excluded(struct maildir *maildir, const char *path)
{
    return maildir->source.options.exclusion_count > 0 && name_of_path(maildir, path, NULL) == PH_OK &&
           ph_source_excludes(&maildir->source, ph_buf_view(&maildir->name));
}

/* Counts the messages of the folder at PATH, and registers its name. enter_folder reports what fails here. */
static void survey_folder(struct maildir *maildir, const char *path)
{
    int fd;
    uint64_t count = 0;
    if (!is_excluded(maildir, path) && ph_tree_open(&maildir->tree, path, &fd, NULL) == PH_OK) {
        maildir->source.partial_folder = count_files(fd, &count) ? maildir->source.partial_folder : path;
        close(fd);
    }
    maildir->source.count += count;
    if (name_of_path(maildir, path, NULL) == PH_OK) {
        ph_tree_add_name(&maildir->source, path, ph_buf_view(&maildir->name),
                         ph_tree_origin(&maildir->source, "maildir folder", path));
        maildir->source.names.list[maildir->source.names.count - 1].arrivals = count;
        maildir->source.identity = ph_tree_origin(&maildir->source, "maildir", "");
    }
}

/* Returns 1 if the folder is open, 0 if it was reported as left out. */
static int enter_folder(struct maildir *maildir, const char *name)
{
    struct ph_error err = {0};
    int result = name_of_path(maildir, name, &err);
    if (result == PH_OK) {
        result = ph_tree_open(&maildir->tree, name, &maildir->folder_fd, &err);
    }
    if (result == PH_OK) {
        maildir->scan = (struct ph_maildir_scan){.problem = scan_problem, .ctx = maildir};
        maildir->has_scan = true;
        result = ph_maildir_scan(&maildir->scan, maildir->folder_fd, &err);
    }
    if (result == PH_OK) {
        maildir->source.has_left_out |= maildir->scan.has_left_out;
        return 1;
    }
    close_folder(maildir);
    ph_source_leave_out(&maildir->source, name, err.text);
    return 0;
}

static bool is_exported(const struct ph_maildir_file *file)
{
    return strstr(file->name, ".posthouse,S=") != NULL;
}

static bool is_export(const struct ph_maildir_scan *scan)
{
    for (size_t i = 0; i < scan->count; i++) {
        if (!is_exported(&scan->files[i])) {
            return false;
        }
    }
    return scan->count > 0;
}

static int next_folder(struct ph_source *source, struct ph_source_folder *out_folder, struct ph_error *err)
{
    (void)err;
    struct maildir *maildir = (struct maildir *)source;
    close_folder(maildir);
    while (maildir->next_folder < maildir->tree.count) {
        const char *path = maildir->tree.folders[maildir->next_folder++];
        if (!is_excluded(maildir, path) && enter_folder(maildir, path) == 1) {
            maildir->next_file = 0;
            *out_folder = (struct ph_source_folder){
                .path = path,
                .name = ph_buf_view(&maildir->name),
                .uid_validity = maildir->scan.uid_validity,
                .uid_next = maildir->scan.uid_next,
                .messages = maildir->scan.count,
                .origin = ph_tree_origin(source, "maildir folder", path),
                .counters = {.uid_next = maildir->scan.uid_next},
                .is_export = is_export(&maildir->scan),
            };
            return 1;
        }
    }
    return 0;
}

static void rewind_folders(struct ph_source *source)
{
    ((struct maildir *)source)->next_folder = 0;
}

struct wanted_folder {
    struct maildir *maildir;
    struct ph_bytes name;
};

static int compare_folder(void *ctx, const char *path)
{
    const struct wanted_folder *wanted = ctx;
    return path[0] == '.' && !is_maildir(wanted->maildir->tree.root, path) &&
           name_of_path(wanted->maildir, path, NULL) == PH_OK &&
           ph_bytes_eq(ph_buf_view(&wanted->maildir->name), wanted->name);
}

/* Only Maildir++ is checked: with LAYOUT=fs, the directory of a deleted folder stays for its children. */
static int confirm_gone(struct ph_source *source, struct ph_bytes name, struct ph_error *err)
{
    struct wanted_folder wanted = {(struct maildir *)source, name};
    const int result = ph_files_list(wanted.maildir->tree.root, compare_folder, &wanted, err);
    return result == 1 ? ph_fail(err, PH_EDENIED,
                                 "its directory has neither cur nor new: finish copying it, or remove it")
                       : result;
}

/* ---- Home directories ---- */

/* Returns the name of the user's Maildir if DIRECTORY is a home directory, or NULL. A store of folders has an inbox of its own. */
static const char *maildir_in_home(int directory)
{
    if (is_maildir(directory, NULL) || is_maildir(directory, "INBOX") || is_maildir(directory, "Inbox")) {
        return NULL;
    }
    static const char *const names[] = {"Maildir", ".maildir", "mail", NULL};
    const char *const *name = names;
    while (*name != NULL && !is_maildir(directory, *name)) {
        name++;
    }
    return *name;
}

static enum ph_tree_step visit_home(struct ph_source *source, const struct ph_tree_entry *entry)
{
    if (strcmp(entry->path, strrchr(((struct maildir *)source)->path, '/') + 1) == 0) {
        return PH_TREE_SKIP;
    }
    const enum ph_tree_step step = visit(source, entry);
    if (step != PH_TREE_FOLDER) {
        return step;
    }
    ph_source_leave_out(source, entry->path,
                        "not imported: it is outside the user's Maildir; import it separately");
    return PH_TREE_SKIP;
}

/* Makes the Maildir NAME the root of the source, and reports the other mail in the home directory. */
static int leave_home(struct maildir *maildir, const char *name, struct ph_error *err)
{
    struct ph_buf path = PH_BUF(SIZE_MAX);
    ph_buf_printf(&path, "%s/%s", maildir->source.options.path, name);
    maildir->path = ph_bytes_dup(ph_buf_view(&path));
    ph_buf_fini(&path);
    int fd = -1;
    int result = ph_tree_walk(&maildir->tree, &maildir->source, visit_home, err);
    result = result == PH_OK ? ph_files_open_directory(maildir->tree.root, name, &fd, err) : result;
    if (result == PH_OK) {
        ph_tree_fini(&maildir->tree);
        maildir->tree.root = fd;
        maildir->source.options.path = maildir->path; /* so that both paths give the same origins */
    }
    return result;
}

/* ---- Messages ---- */

struct search {
    struct ph_bytes base;
    char found[PH_MAILDIR_NAME_MAX + 1];
};

static int compare_name(void *ctx, const char *name)
{
    struct search *search = ctx;
    struct ph_maildir_name parts;
    if (ph_maildir_name_parse(ph_bytes_str(name), &parts) && ph_bytes_eq(parts.base, search->base)) {
        snprintf(search->found, sizeof search->found, "%s", name);
        return 1;
    }
    return 0;
}

/* Under its name of now in PLACE. PH_ENOTFOUND: no entry of the listing was it, or it was renamed since. */
static int find_file(struct maildir *maildir, const char *place, struct ph_bytes base, int *out_fd,
                     struct stat *out_info, struct ph_error *err)
{
    int directory;
    int result = ph_files_open_directory(maildir->folder_fd, place, &directory, err);
    if (result != PH_OK) {
        return result;
    }
    struct search search = {.base = base};
    result = ph_files_list(directory, compare_name, &search, err) == 1
                 ? ph_files_open(directory, search.found, out_fd, out_info, err)
                 : ph_fail(err, PH_ENOTFOUND, "the file no longer exists");
    close(directory);
    return result;
}

static bool is_at_rest(const struct maildir *maildir)
{
    return ph_files_at_rest(maildir->folder_fd, "cur") && ph_files_at_rest(maildir->folder_fd, "new");
}

/* Under whatever name and in whichever directory it is now. A listing may miss what is renamed meanwhile, so one that does
   not show the file is believed only when the directories were at rest. */
static int open_file(struct maildir *maildir, const struct ph_maildir_file *file, int *out_fd,
                     struct stat *out_info, struct ph_error *err)
{
    int directory;
    int result = ph_files_open_directory(maildir->folder_fd, file->is_new ? "new" : "cur", &directory, err);
    if (result == PH_OK) {
        result = ph_files_open(directory, file->name, out_fd, out_info, err);
        close(directory);
    }
    for (unsigned i = 0; result == PH_ENOTFOUND && i < SEARCHES_MAX; i++) {
        bool was_at_rest = is_at_rest(maildir);
        result = find_file(maildir, "cur", file->parts.base, out_fd, out_info, err);
        if (result == PH_ENOTFOUND) {
            result = find_file(maildir, "new", file->parts.base, out_fd, out_info, err);
        }
        if (was_at_rest && is_at_rest(maildir)) {
            break;
        }
    }
    return result;
}

static void find_uidl(struct maildir *maildir, const struct ph_maildir_file *file)
{
    const char *format = maildir->source.options.uidl_format;
    bool is_inbox = ph_bytes_eq(ph_buf_view(&maildir->name), PH_BYTES("INBOX"));
    ph_buf_clear(&maildir->uidl);
    if (format != NULL && strcmp(format, "none") == 0) {
        return;
    }
    if (file->uidl.len > 0) {
        if (ph_uidl_is_valid(file->uidl)) {
            ph_buf_bytes(&maildir->uidl, file->uidl);
        } else {
            maildir->source.options.problem(maildir->source.options.ctx, maildir->where,
                                            "its UIDL is not valid in POP3 and is not preserved");
        }
        return;
    }
    /* Only INBOX is served by POP3. */
    if (!is_inbox || (format == NULL && !maildir->scan.is_dovecot)) {
        return;
    }
    const struct ph_uidl_parts parts = {file->uid, maildir->scan.uid_validity, file->parts.base, file->guid};
    (void)ph_uidl_format_put(format == NULL ? PH_UIDL_FORMAT_DOVECOT : format, &parts, &maildir->uidl);
}

static void find_keywords(struct maildir *maildir, const struct ph_maildir_file *file)
{
    ph_buf_clear(&maildir->keywords);
    if (!ph_dovecot_keywords_put(&maildir->scan.keywords, file->parts.keywords, &maildir->keywords)) {
        maildir->source.options.problem(maildir->source.options.ctx, maildir->where,
                                        "it has a keyword that is not listed in dovecot-keywords");
    }
    struct ph_bytes words = file->words;
    while (words.len > 0) {
        ph_buf_str(&maildir->keywords, maildir->keywords.len > 0 ? " " : "");
        ph_buf_bytes(&maildir->keywords, ph_bytes_next_word(&words));
    }
    if (file->parts.is_passed &&
        !ph_bytes_has_word(ph_buf_view(&maildir->keywords), PH_BYTES("$Forwarded"))) {
        ph_buf_str(&maildir->keywords, maildir->keywords.len > 0 ? " $Forwarded" : "$Forwarded");
    }
    if (maildir->keywords.has_overflowed) {
        ph_source_report_keywords(&maildir->source, maildir->where);
    }
}

/* Tests whether the name of the file states another size (",S=1234") than the file has. */
static bool has_other_size(struct ph_bytes base, const struct stat *info)
{
    for (struct ph_bytes rest = base; rest.len > 0;) {
        rest = ph_bytes_from(rest, ph_bytes_find(rest, ',') + 1);
        struct ph_bytes field = ph_bytes_first(rest, ph_bytes_find(rest, ','));
        uint64_t size;
        if (ph_bytes_starts(field, PH_BYTES("S=")) && ph_bytes_to_u64(ph_bytes_from(field, 2), &size)) {
            return size != (uint64_t)info->st_size;
        }
    }
    return false;
}

static int read_message(struct maildir *maildir, const struct ph_maildir_file *file,
                        struct ph_source_message *out, struct ph_error *err)
{
    int fd = -1;
    struct stat info = {0};
    int result = open_file(maildir, file, &fd, &info, err);
    if (result != PH_OK) {
        return result;
    }
    *out = (struct ph_source_message){.where = maildir->where, .content = &maildir->source.sink.spool};
    const struct ph_message_file content = {.fd = fd,
                                            .has_other_size = has_other_size(file->parts.base, &info)};
    result = ph_message_file_read(&content, &maildir->source.sink, out->digest, err);
    close(fd);
    if (result != PH_OK) {
        return result;
    }
    ph_import_key("maildir", file->parts.base, out->digest, out->key);
    find_uidl(maildir, file);
    find_keywords(maildir, file);
    out->kept = (struct ph_message_kept){
        .flags = file->parts.flags | (file->is_new ? PH_FLAG_RECENT : 0U),
        .keywords = ph_buf_view(&maildir->keywords),
        .uidl = ph_buf_view(&maildir->uidl),
    };
    out->uid = file->uid;
    out->is_exported = is_exported(file);
    out->internal_date_ms = (int64_t)info.st_mtim.tv_sec * 1000 + info.st_mtim.tv_nsec / 1000000;
    out->save_date_ms = (int64_t)file->parts.delivered_s * 1000;
    return PH_OK;
}

static int next_message(struct ph_source *source, struct ph_source_message *out_message, struct ph_error *err)
{
    (void)err;
    struct maildir *maildir = (struct maildir *)source;
    while (maildir->next_file < maildir->scan.count) {
        const struct ph_maildir_file *file = &maildir->scan.files[maildir->next_file++];
        const char *folder = maildir->tree.folders[maildir->next_folder - 1];
        snprintf(maildir->where, sizeof maildir->where, "%s%s%s/%s", folder, folder[0] == '\0' ? "" : "/",
                 file->is_new ? "new" : "cur", file->name);
        struct ph_error trouble = {0};
        int result = read_message(maildir, file, out_message, &trouble);
        if (result == PH_OK) {
            return 1;
        }
        if (result == PH_EUNAVAILABLE) {
            *err = trouble;
            return result;
        }
        ph_source_problem(source, maildir->where, &trouble);
    }
    return 0;
}

/* ---- Subscriptions ---- */

static void read_subscriptions(struct maildir *maildir)
{
    static const char *const names[] = {"subscriptions", "courierimapsubscribed"};
    maildir->source.lacks_subscriptions = true;
    for (unsigned i = 0; i < 2 && maildir->subscribed.len == 0; i++) {
        struct ph_error trouble = {0};
        int result = ph_files_read(maildir->tree.root, names[i], &maildir->subscribed, &trouble);
        maildir->source.lacks_subscriptions &= result != PH_OK;
        if (result != PH_OK && result != PH_ENOTFOUND) {
            ph_source_problem(&maildir->source, names[i], &trouble);
            ph_buf_clear(&maildir->subscribed);
        }
        ph_subscriptions_begin(&maildir->subscriptions, ph_buf_view(&maildir->subscribed), i == 1);
    }
}

/* LAYOUT=fs: folders without a dot in front. */
static char separator_of(const struct maildir *maildir)
{
    for (size_t i = 1; i < maildir->tree.count; i++) {
        if (maildir->tree.folders[i][0] != '.') {
            return '/';
        }
    }
    return '.';
}

static int next_subscription(struct ph_source *source, struct ph_bytes *out_name, struct ph_error *err)
{
    (void)err;
    struct maildir *maildir = (struct maildir *)source;
    struct ph_buf coded = PH_BUF(4096);
    const char separator = separator_of(maildir);
    int found = 0;
    while (found == 0 && ph_subscriptions_next(&maildir->subscriptions, separator, &coded)) {
        struct ph_error trouble = {0};
        ph_buf_clear(&maildir->name);
        const int result = separator == '.' ? ph_mutf7_decode(ph_buf_view(&coded), &maildir->name, &trouble)
                                            : name_of_path(maildir, ph_buf_cstr(&coded), &trouble);
        if (result == PH_OK) {
            *out_name = ph_buf_view(&maildir->name);
            found = 1;
        } else {
            ph_source_problem(source, "subscriptions", &trouble);
        }
    }
    ph_buf_fini(&coded);
    return found;
}

/* ---- Life ---- */

static void free_maildir(struct ph_source *source)
{
    struct maildir *maildir = (struct maildir *)source;
    close_folder(maildir);
    ph_tree_fini(&maildir->tree);
    ph_buf_fini(&maildir->name);
    ph_buf_fini(&maildir->keywords);
    ph_buf_fini(&maildir->uidl);
    ph_buf_fini(&maildir->subscribed);
    free(maildir->path);
    free(maildir);
}

static const struct ph_source_kind kind = {
    .name = "maildir",
    .next_folder = next_folder,
    .rewind = rewind_folders,
    .confirm_gone = confirm_gone,
    .next_message = next_message,
    .free = free_maildir,
    .next_subscription = next_subscription,
};

int ph_source_maildir_new(const struct ph_source_options *options, int fd, struct ph_source **out_source,
                          struct ph_error *err)
{
    struct maildir *maildir = ph_zalloc(sizeof *maildir);
    ph_source_init(&maildir->source, &kind, options);
    maildir->tree.root = fd;
    maildir->folder_fd = -1;
    maildir->name = PH_BUF(NAME_BYTES);
    maildir->keywords = PH_BUF(PH_KEYWORDS_BYTES_MAX);
    maildir->uidl = PH_BUF(PH_UIDL_MAX);
    maildir->subscribed = PH_BUF((size_t)16 << 20);
    const char *inner = maildir_in_home(fd);
    int result = inner == NULL ? PH_OK : leave_home(maildir, inner, err);
    result = result == PH_OK ? ph_tree_walk(&maildir->tree, &maildir->source, visit, err) : result;
    if (result == PH_OK) {
        maildir->next_folder = maildir->tree.count > 1 && !is_maildir(maildir->tree.root, NULL) ? 1 : 0;
        for (size_t i = maildir->next_folder; i < maildir->tree.count; i++) {
            survey_folder(maildir, maildir->tree.folders[i]);
        }
        read_subscriptions(maildir);
    }
    *out_source = &maildir->source;
    if (result != PH_OK) {
        ph_source_close(out_source);
    }
    return result;
}
