/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A user's mail into a folder of this server, and from one: what `posthouse export` and `import` do with files of whoever runs them, as tasks.
 * The folders lie in DATA_DIR/transfer, for the server reads and writes nowhere else.
 */
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "admin/account/account_import.h"
#include "admin/account/script_import.h"
#include "admin/operations/functions.h"
#include "admin/operations/run.h"
#include "base/path_error.h"
#include "migrate/files.h"
#include "migrate/script_mailboxes.h"

enum { PROBLEMS_MAX = 100 };

struct transfer {
    struct ph_operation *op;
    struct ph_request_account account; /* every step acts on it, also after a rename */
    uint64_t expected;                 /* messages */
    int result;                        /* of the last word to whoever asked: not PH_OK ends it */
    struct ph_error end;
    json_t *problems; /* the first of them */
};

static json_t *figures(uint64_t messages, uint64_t octets)
{
    return json_pack("{s:I, s:I}", "messages", (json_int_t)messages, "bytes", (json_int_t)octets);
}

/* Whoever asked sees how far it is, before the store is asked for more. */
static int ask(void *ctx, const char *operation, json_t *arguments, struct ph_spool *content,
               const struct ph_admin_sink *sink, json_t **out_result, struct ph_error *err)
{
    struct transfer *transfer = ctx;
    const struct ph_admin_request request = {operation, arguments, content, transfer->op->request->by,
                                             .account = transfer->account};
    const struct ph_admin_sink *own = sink == NULL ? transfer->op->sink : sink;
    /* What one operation says is for whoever asked for it: a folder may be left out, and the others go on. */
    int result = transfer->result == PH_OK ? ph_admin_run(transfer->op->admin, &request, own, out_result, err)
                                           : ph_fail(err, transfer->result, "%s", transfer->end.text);
    json_decref(arguments);
    return result != PH_OK || transfer->result == PH_OK
               ? result
               : ph_fail(err, transfer->result, "%s", transfer->end.text);
}

static void tell(struct transfer *transfer, uint64_t messages, uint64_t octets)
{
    if (transfer->result == PH_OK && ph_op_is_time_to_tell(transfer->op)) {
        const struct ph_op_progress progress = {
            .done = messages, .of = transfer->expected, .figures = figures(messages, octets)};
        transfer->result = ph_op_went_on(transfer->op, &progress);
        transfer->end = *transfer->op->err;
    }
}

static void arrive(const struct transfer *transfer, int result, uint64_t messages, uint64_t octets)
{
    const struct ph_op_progress progress = {
        .done = messages, .of = messages, .figures = figures(messages, octets)};
    if (result == PH_OK) {
        ph_op_arrived(transfer->op, &progress);
    } else {
        json_decref(progress.figures);
    }
}

static void say_problem(void *ctx, const char *where, const char *text)
{
    const struct transfer *transfer = ctx;
    if (json_array_size(transfer->problems) < PROBLEMS_MAX) {
        json_array_append_new(transfer->problems,
                              json_pack("{s:o, s:o}", "where", ph_op_string(ph_bytes_str(where)), "problem",
                                        ph_op_string(ph_bytes_str(text))));
    }
}

/* ---- Folders ---- */

static int open_place(struct ph_operation *op, const char **out_directory)
{
    *out_directory = ph_arena_printf(&op->arena, "%s/transfer", op->admin->data_dir);
    return mkdir(*out_directory, 0700) == 0 || errno == EEXIST
               ? PH_OK
               : ph_fail_errno(op->err, ph_error_class_of_errno(errno), errno, "%.200s", *out_directory);
}

static int remove_one(const char *path, const struct stat *info, int kind, struct FTW *place)
{
    (void)info;
    (void)kind;
    (void)place;
    return remove(path);
}

/* A user's name as a file may have it. */
static char *file_name(struct ph_arena *arena, struct ph_bytes user)
{
    char *name = ph_arena_strdup(arena, user);
    for (char *at = name; *at != '\0'; at++) {
        if (*at == '/' || (*at == '.' && at == name)) {
            *at = '_';
        }
    }
    return name;
}

/* ---- Out ---- */

static void export_went_on(void *ctx, const struct ph_account_export_counts *so_far)
{
    struct transfer *transfer = ctx;
    transfer->expected = so_far->expected;
    tell(transfer, so_far->messages, so_far->octets);
}

static void mailbox_done(void *ctx, const char *name, uint64_t messages, uint64_t octets)
{
    (void)ctx;
    (void)name;
    (void)messages;
    (void)octets;
}

/* Folders that are not whole begin with a dot, and are locked by whoever writes them. What nobody has locked was interrupted. */
static int remove_leftover(void *ctx, const char *name)
{
    const char *directory = ctx;
    char path[4096];
    int len = snprintf(path, sizeof path, "%s/%s", directory, name);
    if (name[0] != '.' || len < 0 || (size_t)len >= sizeof path) {
        return 0;
    }
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
    if (fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) == 0) {
        (void)nftw(path, remove_one, 16, FTW_DEPTH | FTW_PHYS);
    }
    if (fd >= 0) {
        close(fd);
    }
    return 0;
}

static int remove_leftovers(const char *directory, struct ph_error *err)
{
    int fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%.200s", directory);
    }
    int result = ph_files_list(fd, remove_leftover, (void *)(uintptr_t)directory, err);
    close(fd);
    return result;
}

/* A new one: *OUT_FD has its lock. */
static int make_partial(struct ph_operation *op, const char *directory, const char **out_path, int *out_fd)
{
    int result = PH_EBUSY;
    *out_fd = -1;
    for (unsigned tries = 0; result == PH_EBUSY && tries < 100; tries++) {
        struct stat locked;
        struct stat there;
        char *path = ph_arena_printf(&op->arena, "%s/.XXXXXX", directory);
        if (mkdtemp(path) == NULL || (*out_fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) < 0) {
            return ph_fail_errno(op->err, ph_error_class_of_errno(errno), errno, "%.200s", path);
        }
        /* Somebody who cleans up may have been quicker than the lock. */
        bool is_ours = flock(*out_fd, LOCK_EX | LOCK_NB) == 0 && fstat(*out_fd, &locked) == 0 &&
                       stat(path, &there) == 0 && locked.st_ino == there.st_ino;
        *out_path = path;
        result = is_ours ? PH_OK : PH_EBUSY;
        if (!is_ours) {
            close(*out_fd);
            *out_fd = -1;
        }
    }
    return result == PH_OK
               ? PH_OK
               : ph_fail(op->err, PH_EBUSY, "%.200s: locked by another import or export; try again later",
                         directory);
}

static int write_folder(struct transfer *transfer, const char *directory,
                        struct ph_account_export_counts *counts)
{
    const struct ph_bytes address = transfer->account.address;
    struct ph_operation *op = transfer->op;
    struct tm tm;
    char when[32];
    time_t now = (time_t)(ph_real_us(op->admin->clock) / 1000000);
    (void)strftime(when, sizeof when, "%Y%m%dT%H%M%SZ", gmtime_r(&now, &tm));
    const char *partial = NULL;
    int fd = -1;
    int result = make_partial(op, directory, &partial, &fd);
    if (result != PH_OK) {
        return result;
    }
    const struct ph_account_export_options options = {
        .user = ph_arena_strdup(&op->arena, address),
        .format = PH_EXPORT_MAILDIR,
        .path = partial,
        .ask = ask,
        .ask_ctx = transfer,
        .ctx = transfer,
        .went_on = export_went_on,
        .mailbox_done = mailbox_done,
        .problem = say_problem,
    };
    result = ph_account_export(&options, counts, op->err);
    const char *name = NULL;
    const char *path = NULL;
    bool is_named = false;
    for (unsigned number = 1; result == PH_OK && !is_named; number++) {
        name = ph_arena_printf(&op->arena, "%s-%s-%u", file_name(&op->arena, address), when, number);
        path = ph_arena_printf(&op->arena, "%s/%s", directory, name);
        is_named = rename(partial, path) == 0;
        if (!is_named && errno != ENOTEMPTY && errno != EEXIST) {
            result = ph_fail_errno(op->err, ph_error_class_of_errno(errno), errno, "%.200s", path);
        }
    }
    if (result != PH_OK) {
        (void)nftw(partial, remove_one, 16, FTW_DEPTH | FTW_PHYS);
    }
    close(fd);
    if (result != PH_OK) {
        return result;
    }
    json_object_set_new(op->result, "name", ph_op_string(ph_bytes_str(name)));
    json_object_set_new(op->result, "path", ph_op_string(ph_bytes_str(path)));
    return PH_OK;
}

int ph_op_account_export(struct ph_operation *op)
{
    struct ph_account_export_counts counts = {0};
    const char *directory;
    struct ph_id user;
    int result = ph_op_user(op, &user);
    if (result != PH_OK || op->is_rehearsal) {
        return result;
    }
    struct transfer transfer = {
        .op = op, .account = {ph_op_address(op, user), user}, .problems = json_array()};
    result = open_place(op, &directory);
    if (result == PH_OK) {
        result = remove_leftovers(directory, op->err);
    }
    if (result == PH_OK) {
        result = write_folder(&transfer, directory, &counts);
    }
    arrive(&transfer, result, counts.messages, counts.octets);
    json_object_update_new(op->result, figures(counts.messages, counts.octets));
    json_object_set_new(op->result, "problems", transfer.problems);
    return result;
}

/* ---- In ---- */

static void import_went_on(void *ctx, const struct ph_import_counts *so_far)
{
    tell(ctx, so_far->found, so_far->octets);
}

static void folder_done(void *ctx, const struct ph_import_folder *folder, bool keeps_uids,
                        const struct ph_import_counts *counts)
{
    (void)ctx;
    (void)folder;
    (void)keeps_uids;
    (void)counts;
}

static void nothing_removed(void *ctx, const struct ph_import_deletion *deletion)
{
    (void)ctx;
    (void)deletion;
}

static int read_scripts(struct transfer *transfer, const char *path, struct ph_source *source,
                        struct ph_account_import *store)
{
    struct ph_operation *op = transfer->op;
    struct ph_script_import scripts = {store, false, json_array(), say_problem, transfer};
    struct ph_script_mailboxes mailboxes = {ph_source_folder_names(source), ph_account_import_target(store),
                                            store->separator, ph_script_import_receiver(&scripts)};
    const struct ph_script_receiver receiver = ph_script_mailboxes_receiver(&mailboxes);
    const int result = ph_source_scripts_read(path, &receiver, &(bool){false}, op->err);
    json_object_set_new(op->result, "scripts", json_integer((json_int_t)json_array_size(scripts.scripts)));
    json_decref(scripts.scripts);
    return result;
}

static int read_folder(struct transfer *transfer, const char *path, struct ph_account_import *store,
                       struct ph_import_counts *counts)
{
    struct ph_operation *op = transfer->op;
    const char *spool = ph_arena_printf(&op->arena, "%s/spool", op->admin->data_dir);
    const struct ph_source_options source_options = {
        .path = path,
        .spool_directory = spool,
        .message_max_bytes = op->admin->message_max_bytes,
        .problem = say_problem,
        .ctx = transfer,
    };
    struct ph_source *source = NULL;
    int lock = -1;
    int result = ph_account_import_check(store, op->err);
    result = result == PH_OK ? ph_account_import_lock(store, op->admin->data_dir, &lock, op->err) : result;
    result = result == PH_OK ? ph_source_open(&source_options, &source, op->err) : result;
    if (result == PH_OK) {
        transfer->expected = ph_source_count(source);
        const struct ph_import_options options = {.is_dry = store->is_dry,
                                                  .spool_directory = spool,
                                                  .message_max_bytes = op->admin->message_max_bytes};
        const struct ph_import_target target = ph_account_import_target(store);
        const struct ph_import_listener listener = {transfer, import_went_on, folder_done, nothing_removed,
                                                    say_problem};
        result = ph_import_run(source, &options, &target, &listener, counts, op->err);
    }
    result = result == PH_OK ? read_scripts(transfer, path, source, store) : result;
    ph_source_close(&source);
    if (lock >= 0) {
        close(lock);
    }
    return result;
}

/* *OUT_PATH is there, whatever it is. */
static int find_folder(struct ph_operation *op, const char **out_path)
{
    const char *directory;
    struct ph_bytes name;
    int result = ph_op_text(op, "name", &name);
    if (result == PH_OK && (name.len == 0 || name.ptr[0] == '.' || ph_bytes_find(name, '/') < name.len ||
                            ph_bytes_find(name, '\0') < name.len)) {
        result = ph_fail(op->err, PH_EINVALID, "expected the name of a folder in %.200s/transfer",
                         op->admin->data_dir);
    }
    if (result == PH_OK) {
        result = open_place(op, &directory);
    }
    if (result == PH_OK) {
        *out_path = ph_arena_printf(&op->arena, "%s/%s", directory, ph_arena_strdup(&op->arena, name));
        const int fd = open(*out_path, O_RDONLY | O_NONBLOCK | O_CLOEXEC); /* a link may leave the sandbox */
        if (fd < 0) {
            return ph_fail_path(op->err, ph_error_class_of_errno(errno), errno, PH_PATH_READ_REQUESTED,
                                *out_path, "%.200s", *out_path);
        }
        close(fd);
    }
    return result;
}

int ph_op_account_import(struct ph_operation *op)
{
    struct ph_import_counts counts = {0};
    const char *path;
    struct ph_id user;
    int result = ph_op_user(op, &user);
    if (result == PH_OK) {
        result = find_folder(op, &path);
    }
    if (result != PH_OK || op->is_rehearsal) {
        return result;
    }
    struct transfer transfer = {
        .op = op, .account = {ph_op_address(op, user), user}, .problems = json_array()};
    struct ph_account_import store = {
        .user = ph_arena_strdup(&op->arena, transfer.account.address),
        .is_dry = json_is_true(json_object_get(op->request->arguments, "dry-run")),
        .ask = ask,
        .ask_ctx = &transfer,
    };
    result = read_folder(&transfer, path, &store, &counts);
    arrive(&transfer, result, counts.found, counts.octets);
    json_object_update_new(op->result, ph_account_import_counts(&counts));
    /* What a task has found is trouble elsewhere. */
    json_object_del(op->result, "found");
    json_object_set_new(op->result, "messages", json_integer((json_int_t)counts.found));
    json_object_set_new(op->result, "problems", transfer.problems);
    return result;
}
