/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/format/maildir_scan.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "migrate/files.h"
#include "migrate/format/courier_keywords.h"
#include "migrate/format/courier_sizelist.h"
#include "migrate/format/uidlist.h"
#include "migrate/message_file.h"
#include "migrate/uid_doubles.h"

static const size_t LIST_BYTES_MAX = (size_t)1 << 30;
enum { LISTINGS_MAX = 4 }; /* of a directory whose names change */

static void complain(const struct ph_maildir_scan *scan, const char *where, const char *text)
{
    scan->problem(scan->ctx, where, text);
}

/* ---- The files ---- */

static int add_file(void *ctx, const char *name)
{
    struct ph_maildir_scan *scan = ctx;
    struct ph_maildir_name parts;
    if (!ph_maildir_name_parse(ph_bytes_str(name), &parts)) {
        if (scan->is_first_listing && ph_message_file_may_be_mail(scan->listed_fd, name)) {
            char where[NAME_MAX + 8];
            snprintf(where, sizeof where, "%s/%s", scan->is_adding_new ? "new" : "cur", name);
            complain(scan, where,
                     "not imported: not a valid Maildir file name; rename it if it is a message");
            scan->has_left_out = true;
        }
        return PH_OK;
    }
    if (scan->count == scan->capacity) {
        scan->capacity = scan->capacity == 0 ? 64 : scan->capacity * 2;
        scan->files = ph_realloc(scan->files, scan->capacity * sizeof *scan->files);
    }
    struct ph_maildir_file *file = &scan->files[scan->count++];
    *file = (struct ph_maildir_file){.is_new = scan->is_adding_new};
    file->name = ph_arena_strdup(&scan->arena, ph_bytes_str(name));
    (void)ph_maildir_name_parse(ph_bytes_str(file->name), &file->parts);
    return PH_OK;
}

static int add_files(struct ph_maildir_scan *scan, int directory, const char *name, struct ph_error *err)
{
    int fd;
    int result = ph_files_open_directory(directory, name, &fd, err);
    if (result == PH_ENOTFOUND) {
        return PH_OK;
    }
    if (result != PH_OK) {
        return result;
    }
    scan->is_adding_new = strcmp(name, "new") == 0;
    scan->listed_fd = fd;
    result = ph_files_list(fd, add_file, scan, err);
    close(fd);
    return result;
}

static int compare_base(struct ph_bytes a, struct ph_bytes b)
{
    size_t len = a.len < b.len ? a.len : b.len;
    int order = memcmp(a.ptr, b.ptr, len);
    return order != 0 ? order : a.len < b.len ? -1 : a.len > b.len;
}

static int by_base(const void *a, const void *b)
{
    return compare_base(((const struct ph_maildir_file *)a)->parts.base,
                        ((const struct ph_maildir_file *)b)->parts.base);
}

/* Orders files of one base name too, so that repeated entries are adjacent and each run keeps the same file. */
static int by_name(const void *left, const void *right)
{
    const struct ph_maildir_file *a = left;
    const struct ph_maildir_file *b = right;
    int order = by_base(a, b);
    order = order != 0 ? order : (int)b->is_new - (int)a->is_new;
    return order != 0 ? order : strcmp(a->name, b->name);
}

/* Returns the serial number that mbsync puts in a name as ",U=5"; 0: none. */
static uint64_t serial_of(struct ph_bytes base)
{
    const uint8_t *at = memmem(base.ptr, base.len, ",U=", 3);
    uint64_t serial = 0;
    if (at != NULL) {
        const struct ph_bytes rest = ph_bytes_from(base, (size_t)(at - base.ptr) + 3);
        (void)ph_bytes_to_u64(ph_bytes_first(rest, ph_bytes_find(rest, ',')), &serial);
    }
    return serial;
}

static int by_uid(const void *left, const void *right)
{
    const struct ph_maildir_file *a = left;
    const struct ph_maildir_file *b = right;
    if (a->uid != b->uid) {
        /* 0, none, is behind all others. */
        return a->uid - 1 < b->uid - 1 ? -1 : 1;
    }
    if (a->parts.delivered_s != b->parts.delivered_s) {
        return a->parts.delivered_s < b->parts.delivered_s ? -1 : 1;
    }
    const uint64_t serials[] = {serial_of(a->parts.base), serial_of(b->parts.base)};
    if (serials[0] != serials[1]) {
        return serials[0] < serials[1] ? -1 : 1;
    }
    return compare_base(a->parts.base, b->parts.base);
}

/* Files are by base name. NULL: there is none (any more). */
static struct ph_maildir_file *find(struct ph_maildir_scan *scan, struct ph_bytes base)
{
    const struct ph_maildir_file wanted = {.parts = {.base = base}};
    return scan->count == 0 ? NULL : bsearch(&wanted, scan->files, scan->count, sizeof *scan->files, by_base);
}

/* ---- The lists ---- */

/* The text of a list, in the arena; empty where there is none. */
static struct ph_bytes read_list(struct ph_maildir_scan *scan, int directory, const char *name)
{
    struct ph_buf text = PH_BUF(LIST_BYTES_MAX);
    struct ph_error err = {0};
    int result = ph_files_read(directory, name, &text, &err);
    if (result != PH_OK && result != PH_ENOTFOUND) {
        complain(scan, name, err.text);
    }
    struct ph_bytes bytes = {0};
    if (result == PH_OK && text.len > 0) {
        bytes = ph_arena_bytes(&scan->arena, ph_buf_view(&text));
    }
    ph_buf_fini(&text);
    return bytes;
}

static void say_broken(const struct ph_maildir_scan *scan, const char *name, size_t lines)
{
    if (lines > 0) {
        char text[64];
        snprintf(text, sizeof text, "skipped %zu invalid lines", lines);
        complain(scan, name, text);
    }
}

/* What two claim is neither's: uid_doubles.h. */
static void drop_doubles(struct ph_maildir_scan *scan, const char *name, struct ph_uid_doubles *doubles)
{
    size_t dropped = 0;
    ph_uid_doubles_settle(doubles);
    for (size_t i = 0; doubles->count > 0 && i < scan->count; i++) {
        if (ph_uid_doubles_has(doubles, scan->files[i].uid)) {
            scan->files[i].uid = 0;
            dropped++;
        }
    }
    if (dropped > 0) {
        complain(scan, name, "has duplicate UIDs: the affected messages get new UIDs");
    }
}

static bool join_uidlist(struct ph_maildir_scan *scan, int directory, const char *name)
{
    struct ph_bytes text = read_list(scan, directory, name);
    struct ph_uidlist list;
    struct ph_error err = {0};
    if (text.len == 0) {
        return false;
    }
    if (ph_uidlist_begin(&list, text, &err) != PH_OK) {
        complain(scan, name, err.text);
        return false;
    }
    struct ph_uidlist_entry entry;
    struct ph_uid_doubles doubles = {0};
    while (ph_uidlist_next(&list, &entry)) {
        struct ph_maildir_file *file = find(scan, entry.base);
        if (file != NULL) {
            ph_uid_doubles_add(&doubles, entry.uid);
        }
        if (file != NULL && file->uid == 0 && !entry.is_late) {
            file->uid = entry.uid;
            file->guid = entry.guid;
            file->uidl = entry.has_uidl && entry.uidl.len == 0 ? file->parts.base : entry.uidl;
        }
    }
    drop_doubles(scan, name, &doubles);
    ph_uid_doubles_fini(&doubles);
    say_broken(scan, name, list.broken);
    scan->uid_validity = list.uid_validity;
    scan->uid_next = list.uid_next > list.last_uid ? list.uid_next : list.last_uid + 1;
    return true;
}

static void join_courier(struct ph_maildir_scan *scan, int directory)
{
    static const char name[] = "courierpop3dsizelist";
    struct ph_bytes text = read_list(scan, directory, name);
    struct ph_courier_sizelist list;
    struct ph_error err = {0};
    if (text.len == 0) {
        return;
    }
    if (ph_courier_sizelist_begin(&list, text, &err) != PH_OK) {
        complain(scan, name, err.text);
        return;
    }
    struct ph_courier_entry entry;
    while (ph_courier_sizelist_next(&list, &entry)) {
        struct ph_maildir_file *file = find(scan, entry.base);
        if (file != NULL && file->uidl.len == 0) {
            file->uidl = ph_arena_bytes(&scan->arena, ph_bytes_str(entry.uidl));
        }
    }
    say_broken(scan, name, list.broken);
}

static void join_keywords(struct ph_maildir_scan *scan, int directory)
{
    static const char name[] = "dovecot-keywords";
    ph_dovecot_keywords_parse(&scan->keywords, read_list(scan, directory, name));
    say_broken(scan, name, scan->keywords.broken);
}

/* ---- Courier's keywords ---- */

struct courier {
    struct ph_maildir_scan *scan;
    int directory;
    struct ph_buf text;
    struct ph_buf words;
    size_t lost;
};

static int join_newer(void *ctx, const char *name)
{
    struct courier *courier = ctx;
    struct ph_bytes base;
    uint64_t age;
    struct ph_maildir_file *file = ph_courier_keywords_name(ph_bytes_str(name), &base, &age)
                                       ? find(courier->scan, ph_bytes_first(base, ph_bytes_find(base, ':')))
                                       : NULL;
    ph_buf_clear(&courier->text);
    if (file != NULL && age > file->words_age &&
        ph_files_read(courier->directory, name, &courier->text, NULL) == PH_OK) {
        courier->lost += ph_courier_keywords_words(ph_buf_view(&courier->text), &courier->words);
        file->words = ph_arena_bytes(&courier->scan->arena, ph_buf_view(&courier->words));
        file->words_age = age;
    }
    return PH_OK;
}

static void join_courier_keywords(struct ph_maildir_scan *scan, int directory)
{
    struct courier courier = {
        .scan = scan, .text = PH_BUF((size_t)1 << 20), .words = PH_BUF(PH_KEYWORDS_BYTES_MAX)};
    if (ph_files_open_directory(directory, "courierimapkeywords", &courier.directory, NULL) != PH_OK) {
        return;
    }
    struct ph_courier_keywords *list = ph_alloc(sizeof *list);
    ph_courier_keywords_begin(list, read_list(scan, courier.directory, ":list"));
    struct ph_bytes base;
    while (ph_courier_keywords_next(list, &base, &courier.words)) {
        struct ph_maildir_file *file = find(scan, base);
        if (file != NULL) {
            file->words = ph_arena_bytes(&scan->arena, ph_buf_view(&courier.words));
        }
    }
    say_broken(scan, "courierimapkeywords/:list", list->broken);
    courier.lost = list->lost;
    free(list);
    int result = ph_files_list(courier.directory, join_newer, &courier, NULL);
    if (result != PH_OK) {
        complain(scan, "courierimapkeywords", "cannot be read");
    }
    if (courier.lost > 0) {
        complain(scan, "courierimapkeywords",
                 "some keywords are not imported: they are invalid, or a message has too many");
    }
    close(courier.directory);
    ph_buf_fini(&courier.text);
    ph_buf_fini(&courier.words);
}

static bool is_at_rest(int directory)
{
    return ph_files_at_rest(directory, "new") && ph_files_at_rest(directory, "cur");
}

static int open_listed(int directory, const struct ph_maildir_file *file, int *out_fd)
{
    int place;
    struct stat info;
    int result = ph_files_open_directory(directory, file->is_new ? "new" : "cur", &place, NULL);
    if (result == PH_OK) {
        result = ph_files_open(place, file->name, out_fd, &info, NULL);
        close(place);
    }
    return result;
}

static bool have_same_content(const int fds[2])
{
    enum { PIECE_BYTES = 8192 };
    uint8_t pieces[2][PIECE_BYTES];
    size_t lens[2] = {PIECE_BYTES, PIECE_BYTES};
    bool is_same = true;
    for (uint64_t at = 0; is_same && lens[0] == PIECE_BYTES; at += PIECE_BYTES) {
        is_same = ph_files_read_at(fds[0], at, pieces[0], PIECE_BYTES, &lens[0], NULL) == PH_OK &&
                  ph_files_read_at(fds[1], at, pieces[1], PIECE_BYTES, &lens[1], NULL) == PH_OK &&
                  ph_bytes_eq(ph_bytes_of(pieces[0], lens[0]), ph_bytes_of(pieces[1], lens[1]));
    }
    return is_same;
}

/* Handles OTHER, which has the base name of KEPT: it replaces KEPT if that is gone, and is reported if it is another message. */
static void compare_twins(struct ph_maildir_scan *scan, int directory, struct ph_maildir_file *kept,
                          const struct ph_maildir_file *other)
{
    int fds[2] = {-1, -1};
    const int results[] = {open_listed(directory, kept, &fds[0]), open_listed(directory, other, &fds[1])};
    if (results[0] == PH_ENOTFOUND) {
        *kept = *other;
    } else if (results[1] != PH_ENOTFOUND &&
               (results[0] != PH_OK || results[1] != PH_OK || !have_same_content(fds))) {
        complain(scan, other->name,
                 "not imported: another message has the same unique name; rename this file");
        scan->has_left_out = true;
    }
    for (size_t i = 0; i < 2; i++) {
        if (fds[i] >= 0) {
            close(fds[i]);
        }
    }
}

/* A file that was moved from new to cur while we read is in both lists, and one listed again in each listing; a copy of a Maildir may have both. */
static void drop_twins(struct ph_maildir_scan *scan, int directory)
{
    size_t kept = 0;
    struct ph_maildir_file previous = {0};
    for (size_t i = 0; i < scan->count; i++) {
        const struct ph_maildir_file file = scan->files[i];
        if (kept == 0 || by_base(&previous, &file) != 0) {
            scan->files[kept++] = file;
        } else if (by_name(&previous, &file) != 0) {
            compare_twins(scan, directory, &scan->files[kept - 1], &file);
        }
        previous = file;
    }
    scan->count = kept;
}

int ph_maildir_scan(struct ph_maildir_scan *scan, int directory, struct ph_error *err)
{
    ph_arena_init(&scan->arena, (size_t)1 << 16);
    bool was_at_rest;
    unsigned rounds = 0;
    int result;
    do {
        was_at_rest = is_at_rest(directory);
        scan->is_first_listing = rounds == 0;
        result = add_files(scan, directory, "new", err);
        if (result == PH_OK) {
            result = add_files(scan, directory, "cur", err);
        }
    } while (result == PH_OK && ++rounds < LISTINGS_MAX && !(was_at_rest && is_at_rest(directory)));
    if (result != PH_OK || scan->count == 0) {
        scan->count = 0;
    }
    if (scan->count > 0) {
        qsort(scan->files, scan->count, sizeof *scan->files, by_name);
        drop_twins(scan, directory);
    }
    if (result == PH_OK) {
        scan->is_dovecot = join_uidlist(scan, directory, "dovecot-uidlist");
        if (!scan->is_dovecot) {
            (void)join_uidlist(scan, directory, "courierimapuiddb");
            join_courier(scan, directory);
            join_courier_keywords(scan, directory);
        }
        join_keywords(scan, directory);
    }
    if (scan->count > 0) {
        qsort(scan->files, scan->count, sizeof *scan->files, by_uid);
    }
    return result;
}

void ph_maildir_scan_fini(struct ph_maildir_scan *scan)
{
    free(scan->files);
    scan->files = NULL;
    scan->count = scan->capacity = 0;
    ph_arena_fini(&scan->arena);
}
