/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `search --export`: ACCOUNT/ID.eml for each match, manifest.csv, search.json and SHA256SUMS.
 *
 * A file gets its name only when it is complete and synced, so a resumed export keeps the messages that it finds. The lists are
 * written from the start by each run, and SHA256SUMS is renamed last. Digests are computed from the files.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "admin/operations/mail/search.h"
#include "app/cli/search/search.h"
#include "app/command/terminal.h"
#include "base/local.h"
#include "base/mem.h"
#include "migrate/format/csv.h"

enum { ACCOUNT_BYTES_MAX = 100, PATH_BYTES = 200, CELL_BYTES_MAX = 16 * 1024 };

static const char *const columns[] = {"file",    "sha256",     "id",   "date", "bytes",   "vault", "user",
                                      "mailbox", "message_id", "from", "to",   "subject", "error"};
enum {
    COLUMN_COUNT = sizeof columns / sizeof columns[0],
    PLAIN_COLUMNS = 6, /* the first ones have no text that a user or a sender chose */
};

static const char MESSAGE_PARTIAL[] = "message.partial";
static const char MANIFEST_PARTIAL[] = "manifest.partial";
static const char SUMS_PARTIAL[] = "sums.partial";

struct ph_search_export {
    const char *path;
    int fd;
    FILE *manifest;
    FILE *sums;
    FILE *message;                        /* the one that is being received */
    char account[ACCOUNT_BYTES_MAX + 20]; /* the directory that is being filled; empty: none */
    json_t *digests;                      /* of its listed files, by id */
    json_t *errors;                       /* of one request, by id */
};

/* ---- Files ---- */

static int fail(const struct ph_search_export *export, const char *name, struct ph_error *err)
{
    const int errnum = errno;
    const int class = ph_error_class_of_errno(errnum);
    return ph_fail_errno(err, class == PH_ENOTFOUND ? PH_EINVALID : class, errnum,
                         "cannot write %.100s/%.100s", export->path, name);
}

static int create(const struct ph_search_export *export, const char *name, FILE **out_file,
                  struct ph_error *err)
{
    (void)unlinkat(export->fd, name, 0);
    const int fd = openat(export->fd, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    *out_file = fd < 0 ? NULL : fdopen(fd, "w");
    const int result = *out_file == NULL ? fail(export, name, err) : PH_OK;
    if (fd >= 0 && *out_file == NULL) {
        close(fd);
    }
    return result;
}

static void discard(const struct ph_search_export *export, FILE **file, const char *partial)
{
    if (*file != NULL) {
        (void)fclose(*file);
        (void)unlinkat(export->fd, partial, 0);
        *file = NULL;
    }
}

static int commit(const struct ph_search_export *export, FILE **file, const char *partial, const char *name,
                  struct ph_error *err)
{
    const int result = fflush(*file) == 0 && ferror(*file) == 0 && fsync(fileno(*file)) == 0 &&
                               renameat(export->fd, partial, export->fd, name) == 0
                           ? PH_OK
                           : fail(export, name, err);
    discard(export, file, partial);
    return result;
}

/* Adds the file NAME to SHA256SUMS. */
static int add_sum(const struct ph_search_export *export, const char *name,
                   char out_digest[PH_SEARCH_DIGEST_LEN + 1], struct ph_error *err)
{
    const int fd = openat(export->fd, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    const int result = fd >= 0 && ph_search_digest_file(fd, out_digest) &&
                               fprintf(export->sums, "%s  %s\n", out_digest, name) > 0
                           ? PH_OK
                           : fail(export, name, err);
    if (fd >= 0) {
        close(fd);
    }
    return result;
}

/* ---- Accounts ---- */

static int sync_account(const struct ph_search_export *export, struct ph_error *err)
{
    const int fd =
        export->account[0] == '\0' ? -1 : openat(export->fd, export->account, O_RDONLY | O_CLOEXEC);
    const int result = fd < 0 || fsync(fd) == 0 ? PH_OK : fail(export, export->account, err);
    if (fd >= 0) {
        close(fd);
    }
    return result;
}

/* Selects the directory of USER. An address with unusual characters gets underscores for them, and a digest that keeps it
 * distinct. The name starts with a letter, a digit or an underscore, so it is no option, hidden file or formula. */
static int enter_account(struct ph_search_export *export, const char *user, struct ph_error *err)
{
    char name[sizeof export->account] = "";
    size_t len = 0;
    for (; user[len] != '\0' && len < ACCOUNT_BYTES_MAX; len++) {
        const char c = user[len];
        const bool is_safe =
            (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || (len > 0 && strchr("@.-_+", c) != NULL);
        name[len] = is_safe ? c : '_';
    }
    if (strcmp(name, user) != 0) {
        char digest[PH_SEARCH_DIGEST_LEN + 1];
        ph_search_digest(user, digest);
        (void)snprintf(name + len, sizeof name - len, "~%.16s", digest);
    }
    if (strcmp(name, export->account) == 0) {
        return PH_OK;
    }
    const int result = sync_account(export, err);
    memcpy(export->account, name, sizeof name);
    json_object_clear(export->digests);
    return result;
}

/* Writes the path of the message ID in the selected account, and returns whether that file exists. */
static bool find_file(const struct ph_search_export *export, const char *id, char out_path[PATH_BYTES])
{
    struct ph_uuid parsed;
    const bool is_id = ph_uuid_parse(ph_bytes_str(id), &parsed) == PH_OK;
    (void)snprintf(out_path, PATH_BYTES, "%s/%.36s.eml", export->account, is_id ? id : "invalid");
    return faccessat(export->fd, out_path, F_OK, 0) == 0;
}

/* ---- The manifest ---- */

static void put_cell(FILE *out, const json_t *value, bool is_plain)
{
    if (json_is_integer(value)) {
        fprintf(out, "%lld", (long long)json_integer_value(value));
    } else if (json_is_boolean(value)) {
        fputs(json_is_true(value) ? "yes" : "no", out);
    } else if (is_plain && json_is_string(value)) {
        fputs(json_string_value(value), out);
    } else if (json_string_length(value) > 0) {
        /* Control characters are replaced first, because a spreadsheet skips some of them before a formula. */
        PH_LOCAL_BUF(safe, SIZE_MAX / 2);
        ph_terminal_escape(ph_bytes_str(json_string_value(value)), &safe);
        PH_LOCAL_BUF(cell, CELL_BYTES_MAX);
        ph_csv_put_text(ph_buf_view(&safe), &cell);
        (void)fwrite(cell.ptr, 1, cell.len, out);
    }
}

/* Adds "file" and "sha256" to ITEM. A message that is in several mailboxes of an account has one file. */
static int attach_file(struct ph_search_export *export, json_t *item, const char *path, struct ph_error *err)
{
    const char *id = ph_search_text(item, "id");
    if (json_object_get(export->digests, id) == NULL) {
        char digest[PH_SEARCH_DIGEST_LEN + 1];
        PH_TRY(add_sum(export, path, digest, err));
        json_object_set_new(export->digests, id, json_string(digest));
    }
    json_object_set_new(item, "file", json_string(path));
    json_object_set(item, "sha256", json_object_get(export->digests, id));
    return PH_OK;
}

static int add_row(const struct ph_search_export *export, const json_t *item, struct ph_error *err)
{
    for (size_t i = 0; i < COLUMN_COUNT; i++) {
        put_cell(export->manifest, json_object_get(item, columns[i]), i < PLAIN_COLUMNS);
        fputc(i + 1 < COLUMN_COUNT ? ',' : '\n', export->manifest);
    }
    return ferror(export->manifest) == 0 ? PH_OK : fail(export, MANIFEST_PARTIAL, err);
}

/* ---- Messages ---- */

static int take_item(void *ctx, json_t *item, struct ph_error *err)
{
    struct ph_search_export *export = ctx;
    const char *id = ph_search_text(item, "id");
    if (json_object_get(item, "end") != NULL && export->message != NULL) {
        char path[PATH_BYTES];
        (void)find_file(export, id, path);
        return mkdirat(export->fd, export->account, 0700) != 0 && errno != EEXIST
                   ? fail(export, export->account, err)
                   : commit(export, &export->message, MESSAGE_PARTIAL, path, err);
    }
    discard(export, &export->message, MESSAGE_PARTIAL);
    if (json_object_get(item, "begin") != NULL) {
        return create(export, MESSAGE_PARTIAL, &export->message, err);
    }
    json_object_set_new(export->errors, id, json_sprintf("not exported: %s", ph_search_text(item, "error")));
    return PH_OK;
}

static int take_bytes(void *ctx, struct ph_bytes bytes, struct ph_error *err)
{
    const struct ph_search_export *export = ctx;
    if (export->message == NULL) {
        return ph_fail(err, PH_EBUG, "the response has unexpected content");
    }
    return fwrite(bytes.ptr, 1, bytes.len, export->message) == bytes.len ? PH_OK
                                                                         : fail(export, MESSAGE_PARTIAL, err);
}

static int fetch_missing(struct ph_search_run *run, const json_t *items, struct ph_error *err)
{
    const struct ph_admin_sink sink = {run->export, take_item, take_bytes};
    json_auto_t *missing = json_array();
    for (size_t i = 0; i < json_array_size(items); i++) {
        char path[PATH_BYTES];
        if (!find_file(run->export, ph_search_text(json_array_get(items, i), "id"), path)) {
            json_array_append(missing, json_array_get(items, i));
        }
    }
    json_auto_t *batches = ph_search_batches(missing, PH_SEARCH_BATCH_MAX);
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < json_array_size(batches); i++) {
        result = ph_search_ask_sink(run, "search export", json_array_get(batches, i), &sink, NULL, err);
        ph_search_print_progress(run);
    }
    return result;
}

int ph_search_export_add(struct ph_search_run *run, json_t *items, struct ph_error *err)
{
    struct ph_search_export *export = run->export;
    if (json_array_size(items) == 0) {
        return PH_OK;
    }
    json_object_clear(export->errors);
    PH_TRY(enter_account(export, ph_search_text(json_array_get(items, 0), "user"), err));
    PH_TRY(fetch_missing(run, items, err));
    for (size_t i = 0; i < json_array_size(items); i++) {
        json_t *item = json_array_get(items, i);
        const char *id = ph_search_text(item, "id");
        const bool is_match = json_object_get(item, "error") == NULL;
        char path[PATH_BYTES];
        if (is_match && !find_file(export, id, path) && json_object_get(export->errors, id) != NULL) {
            json_object_set(item, "error", json_object_get(export->errors, id));
            run->not_exported++;
        } else if (is_match) {
            PH_TRY(attach_file(export, item, path, err));
        }
        PH_TRY(add_row(export, item, err));
    }
    return PH_OK;
}

int ph_search_export_keep(struct ph_search_export *export, json_t *item, struct ph_error *err)
{
    char path[PATH_BYTES];
    PH_TRY(enter_account(export, ph_search_text(item, "user"), err));
    if (!find_file(export, ph_search_text(item, "id"), path)) {
        return PH_OK;
    }
    PH_TRY(attach_file(export, item, path, err));
    return add_row(export, item, err);
}

/* ---- The directory ---- */

static bool is_empty(const char *path)
{
    DIR *directory = opendir(path);
    bool has_entry = directory == NULL;
    for (const struct dirent *entry; !has_entry && (entry = readdir(directory)) != NULL;) {
        has_entry = strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0;
    }
    if (directory != NULL) {
        closedir(directory);
    }
    return !has_entry;
}

int ph_search_export_open(const char *directory, bool is_resumed, struct ph_search_export **out_export,
                          struct ph_error *err)
{
    const int fd = mkdir(directory, 0700) == 0 || errno == EEXIST
                       ? open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
                       : -1;
    if (fd < 0) {
        return ph_fail_errno(err, errno == EACCES ? PH_EDENIED : PH_EINVALID, errno,
                             "--export: cannot create %.160s", directory);
    }
    struct ph_search_export *export = ph_alloc(sizeof *export);
    *export = (struct ph_search_export){
        .path = directory, .fd = fd, .digests = json_object(), .errors = json_object()};
    *out_export = export;
    if (!is_resumed && !is_empty(directory)) {
        return ph_fail(err, PH_ECONFLICT, "--export: %.160s is not empty; name a new directory", directory);
    }
    PH_TRY(create(export, MANIFEST_PARTIAL, &export->manifest, err));
    PH_TRY(create(export, SUMS_PARTIAL, &export->sums, err));
    for (size_t i = 0; i < COLUMN_COUNT; i++) {
        /* Excel reads a file as UTF-8 only if it has a byte order mark. */
        fprintf(export->manifest, "%s%s%c", i == 0 ? "\xEF\xBB\xBF" : "", columns[i],
                i + 1 < COLUMN_COUNT ? ',' : '\n');
    }
    return PH_OK;
}

int ph_search_export_finish(struct ph_search_export *export, const json_t *description, struct ph_error *err)
{
    char digest[PH_SEARCH_DIGEST_LEN + 1];
    PH_TRY(sync_account(export, err));
    PH_TRY(create(export, MESSAGE_PARTIAL, &export->message, err));
    json_dumpf(description, export->message, JSON_INDENT(2) | JSON_ENSURE_ASCII);
    fputc('\n', export->message);
    PH_TRY(commit(export, &export->message, MESSAGE_PARTIAL, "search.json", err));
    PH_TRY(commit(export, &export->manifest, MANIFEST_PARTIAL, "manifest.csv", err));
    PH_TRY(add_sum(export, "manifest.csv", digest, err));
    PH_TRY(add_sum(export, "search.json", digest, err));
    PH_TRY(commit(export, &export->sums, SUMS_PARTIAL, "SHA256SUMS", err));
    return fsync(export->fd) != 0 ? fail(export, "SHA256SUMS", err) : PH_OK;
}

void ph_search_export_free(struct ph_search_export **export)
{
    if (*export == NULL) {
        return;
    }
    discard(*export, &(*export)->message, MESSAGE_PARTIAL);
    discard(*export, &(*export)->manifest, MANIFEST_PARTIAL);
    discard(*export, &(*export)->sums, SUMS_PARTIAL);
    json_decref((*export)->digests);
    json_decref((*export)->errors);
    close((*export)->fd);
    free(*export);
    *export = NULL;
}
