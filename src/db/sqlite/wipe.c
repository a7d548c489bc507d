/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A step holds the write lock while the WAL is empty. The file is then the only version of the database, and nothing else writes to it.
 * The step writes only zeros, and only to bytes that no reader interprets, so it needs no journal.
 *
 * SQLite can give a page image another page number, stale bytes included. So the steps also repeat the pages written in between.
 *
 * All I/O uses SQLite's own file object, because closing a second descriptor would release the process's POSIX locks.
 */
#include "db/sqlite/wipe.h"

#include <errno.h>
#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "db/sqlite/page_layout.h"

enum { READER_WAIT_MS = 20, POINTER_BYTES = 4, TRUNK_HEADER_BYTES = 8 };
/* Offsets in the file header. */
enum {
    PAGE_SIZE_AT = 16,
    RESERVED_AT = 20,
    PAGE_COUNT_AT = 28,
    TRUNK_AT = 32,
    FREE_COUNT_AT = 36,
    VACUUM_AT = 52
};

struct ph_page_wipe {
    struct ph_sqlite_connection *writer;
    uint32_t next;      /* the first page that no step has reached */
    uint32_t last;      /* the end of the file at the first step; 0 before it */
    uint8_t *written;   /* a bit for each page */
    uint32_t backlog;   /* written pages that the last step left */
    unsigned doublings; /* of the budget for written pages */

    /* Valid during a step. */
    sqlite3_file *file;
    size_t page_bytes;
    uint32_t page_count;
    uint8_t *free_leaves; /* a bit for each page, as the next */
    uint8_t *trunks;
    struct ph_page_wipe_step *step;
    struct ph_error *err;
    uint8_t page[PH_PAGE_BYTES_MAX];
    struct ph_page_layout layout;
};

static bool has_bit(const uint8_t *bits, uint32_t page)
{
    return (bits[page / 8] & 1U << page % 8) != 0;
}

static void set_bit(uint8_t *bits, uint32_t page)
{
    bits[page / 8] |= (uint8_t)(1U << page % 8);
}

struct ph_page_wipe *ph_page_wipe_new(struct ph_sqlite_connection *writer)
{
    struct ph_page_wipe *wipe = ph_zalloc(sizeof *wipe);
    wipe->writer = writer;
    wipe->next = 1;
    wipe->written = ph_zalloc(PH_PAGE_NUMBER_LIMIT / 8);
    return wipe;
}

void ph_page_wipe_free(struct ph_page_wipe **wipe)
{
    if (*wipe != NULL) {
        free((*wipe)->written);
        free(*wipe);
        *wipe = NULL;
    }
}

void ph_page_wipe_note_write(void *ctx, uint32_t page)
{
    const struct ph_page_wipe *wipe = ctx;
    if (page < PH_PAGE_NUMBER_LIMIT) {
        set_bit(wipe->written, page);
    }
}

/* ---- The file ---- */

static const char *path_of(const struct ph_page_wipe *w)
{
    return sqlite3_db_filename(w->writer->handle, "main");
}

static int check_io(const struct ph_page_wipe *w, int rc)
{
    return rc == SQLITE_OK ? PH_OK
                           : ph_fail(w->err, rc == SQLITE_FULL ? PH_EFULL : PH_EUNAVAILABLE,
                                     "cannot erase in %.150s: %s", path_of(w), sqlite3_errstr(rc));
}

static int fail_damaged(const struct ph_page_wipe *w, uint32_t page)
{
    return ph_fail(w->err, PH_ECORRUPT, "page %u of %.150s is damaged: run `posthouse check`", page,
                   path_of(w));
}

static sqlite3_int64 offset_of(const struct ph_page_wipe *w, uint32_t page)
{
    return (sqlite3_int64)(page - 1) * (sqlite3_int64)w->page_bytes;
}

static int read_page(struct ph_page_wipe *w, uint32_t page)
{
    return check_io(w, w->file->pMethods->xRead(w->file, w->page, (int)w->page_bytes, offset_of(w, page)));
}

/* Zeroes what the layout calls unused in the page that was read last, unless it is zero already. */
static int zero_unused(struct ph_page_wipe *w, uint32_t page)
{
    const uint8_t *is_used = w->layout.is_used;
    int result = PH_OK;
    for (size_t at = 0; result == PH_OK && at < w->page_bytes; at++) {
        if (is_used[at] == 0 && w->page[at] != 0) {
            const uint8_t *end = memchr(is_used + at, 1, w->page_bytes - at);
            const size_t len = end == NULL ? w->page_bytes - at : (size_t)(end - is_used) - at;
            memset(w->page + at, 0, len);
            result = check_io(w, w->file->pMethods->xWrite(w->file, w->page + at, (int)len,
                                                           offset_of(w, page) + (sqlite3_int64)at));
            w->step->wiped_bytes += len;
        }
    }
    return result;
}

static int zero_from(struct ph_page_wipe *w, uint32_t page, size_t used_bytes)
{
    memset(w->layout.is_used, 1, used_bytes);
    memset(w->layout.is_used + used_bytes, 0, w->page_bytes - used_bytes);
    return zero_unused(w, page);
}

/* ---- Pages ---- */

/* Reports whether PAGE exists, is not the first, and is not known to be on the freelist. */
static bool is_allocated(const struct ph_page_wipe *w, uint32_t page)
{
    return page > 1 && page <= w->page_count && !has_bit(w->free_leaves, page) && !has_bit(w->trunks, page);
}

/* Only the last page of a chain has unused bytes. */
static int wipe_chain(struct ph_page_wipe *w, uint32_t owner, struct ph_page_chain chain)
{
    const size_t capacity = w->page_bytes - POINTER_BYTES;
    uint32_t page = chain.first;
    uint64_t left = chain.payload_bytes;
    while (left / capacity < w->page_count && is_allocated(w, page)) {
        const int result = read_page(w, page);
        w->step->read_bytes += w->page_bytes;
        PH_TRY(result);
        const uint32_t next = ph_page_u32(w->page);
        if (left <= capacity) {
            return next == 0 ? zero_from(w, page, POINTER_BYTES + (size_t)left) : fail_damaged(w, page);
        }
        left -= capacity;
        page = next;
    }
    return fail_damaged(w, owner);
}

static int wipe_btree_page(struct ph_page_wipe *w, uint32_t page)
{
    if (ph_page_layout_parse(ph_bytes_of(w->page, w->page_bytes), page == 1, &w->layout) != PH_OK) {
        return fail_damaged(w, page);
    }
    int result = zero_unused(w, page);
    for (unsigned i = 0; result == PH_OK && i < w->layout.chain_count; i++) {
        result = wipe_chain(w, page, w->layout.chains[i]);
    }
    return result;
}

static size_t leaf_count(const struct ph_page_wipe *w)
{
    return ph_page_u32(w->page + POINTER_BYTES);
}

/* Leaves an overflow page to the b-tree page that owns it. */
static int wipe_page(struct ph_page_wipe *w, uint32_t page)
{
    const int result = read_page(w, page);
    w->step->read_bytes += w->page_bytes;
    if (result != PH_OK) {
        return result;
    }
    if (has_bit(w->free_leaves, page)) {
        return zero_from(w, page, 0);
    }
    if (has_bit(w->trunks, page)) {
        return zero_from(w, page, TRUNK_HEADER_BYTES + (leaf_count(w) * POINTER_BYTES));
    }
    return ph_page_is_btree(ph_bytes_of(w->page, w->page_bytes), page == 1) ? wipe_btree_page(w, page)
                                                                            : PH_OK;
}

/* SQLite frees a page by writing only its trunk, so the leaves of a written trunk count as written. */
static int read_trunk(struct ph_page_wipe *w, uint32_t trunk)
{
    if (!is_allocated(w, trunk)) {
        return fail_damaged(w, trunk);
    }
    PH_TRY(read_page(w, trunk));
    if (leaf_count(w) > (w->page_bytes - TRUNK_HEADER_BYTES) / POINTER_BYTES) {
        return fail_damaged(w, trunk);
    }
    set_bit(w->trunks, trunk);
    for (size_t i = 0; i < leaf_count(w); i++) {
        const uint32_t leaf = ph_page_u32(w->page + TRUNK_HEADER_BYTES + (i * POINTER_BYTES));
        if (!is_allocated(w, leaf)) {
            return fail_damaged(w, trunk);
        }
        set_bit(w->free_leaves, leaf);
        if (has_bit(w->written, trunk)) {
            set_bit(w->written, leaf);
        }
    }
    return PH_OK;
}

static int read_freelist(struct ph_page_wipe *w, const uint8_t *header)
{
    uint64_t count = 0;
    for (uint32_t trunk = ph_page_u32(header + TRUNK_AT); trunk != 0; trunk = ph_page_u32(w->page)) {
        PH_TRY(read_trunk(w, trunk));
        count += 1 + leaf_count(w);
    }
    return count == ph_page_u32(header + FREE_COUNT_AT) ? PH_OK : fail_damaged(w, 1);
}

static int read_header(struct ph_page_wipe *w, uint8_t header[PH_PAGE_FILE_HEADER_BYTES])
{
    PH_TRY(check_io(w, w->file->pMethods->xRead(w->file, header, PH_PAGE_FILE_HEADER_BYTES, 0)));
    const size_t size = (size_t)header[PAGE_SIZE_AT] << 8 | header[PAGE_SIZE_AT + 1];
    w->page_bytes = size == 1 ? PH_PAGE_BYTES_MAX : size;
    w->page_count = ph_page_u32(header + PAGE_COUNT_AT);
    if (w->page_bytes < PH_PAGE_BYTES_MIN || w->page_count == 0) {
        return fail_damaged(w, 1);
    }
    if (w->page_count >= PH_PAGE_NUMBER_LIMIT || header[RESERVED_AT] != 0 ||
        ph_page_u32(header + VACUUM_AT) != 0) {
        return ph_fail(
            w->err, PH_ELIMIT,
            "cannot erase in %.100s: it has %d pages or more, auto_vacuum or reserved bytes; copy the "
            "store with `posthouse store migrate`",
            path_of(w), PH_PAGE_NUMBER_LIMIT);
    }
    w->last = w->last == 0 ? w->page_count : w->last;
    return PH_OK;
}

/* ---- A step ---- */

/* The budget doubles whenever the backlog does not shrink, so the wipe ends under any load. */
static int wipe_written(struct ph_page_wipe *w, uint64_t budget_bytes)
{
    uint32_t backlog = 0;
    for (uint32_t page = 1; page <= w->page_count; page++) {
        if (w->written[page / 8] == 0) {
            page |= 7;
            continue;
        }
        const bool is_due = has_bit(w->written, page) && (page < w->next || page > w->last);
        if (is_due && w->step->read_bytes >> w->doublings > budget_bytes) {
            backlog++;
            continue;
        }
        const int result = is_due ? wipe_page(w, page) : PH_OK;
        if (result != PH_OK) {
            return result;
        }
        w->written[page / 8] &= (uint8_t) ~(1U << page % 8);
    }
    w->doublings = backlog == 0 ? 0 : w->doublings + (backlog >= w->backlog ? 1 : 0);
    w->backlog = backlog;
    return PH_OK;
}

static int wipe_pages(struct ph_page_wipe *w, uint64_t budget_bytes)
{
    int result = wipe_written(w, budget_bytes);
    const uint64_t limit = w->step->read_bytes + budget_bytes;
    const uint32_t end = w->last < w->page_count ? w->last : w->page_count;
    for (; result == PH_OK && w->next <= end && w->step->read_bytes <= limit; w->next++) {
        result = wipe_page(w, w->next);
    }
    w->step->is_done = result == PH_OK && w->next > end && w->backlog == 0;
    return result;
}

/* Makes the zeros and the truncation of the WAL durable. */
static int sync_files(const struct ph_page_wipe *w)
{
    sqlite3_file *log = NULL;
    (void)sqlite3_file_control(w->writer->handle, "main", SQLITE_FCNTL_JOURNAL_POINTER, (void *)&log);
    PH_TRY(check_io(w, w->file->pMethods->xSync(w->file, SQLITE_SYNC_NORMAL)));
    return check_io(w, log->pMethods->xSync(log, SQLITE_SYNC_NORMAL));
}

static int wipe_locked(struct ph_page_wipe *w, uint64_t budget_bytes)
{
    uint8_t header[PH_PAGE_FILE_HEADER_BYTES];
    int result = read_header(w, header);
    if (result != PH_OK) {
        return result;
    }
    w->free_leaves = ph_zalloc((w->page_count / 8) + 1);
    w->trunks = ph_zalloc((w->page_count / 8) + 1);
    result = read_freelist(w, header);
    result = result == PH_OK ? wipe_pages(w, budget_bytes) : result;
    free(w->free_leaves);
    free(w->trunks);
    return result == PH_OK && w->step->is_done ? sync_files(w) : result;
}

/* Another program may have committed between the checkpoint and the lock. */
static bool is_log_empty(const struct ph_page_wipe *w)
{
    sqlite3_file *log = NULL;
    sqlite3_int64 size = -1;
    return sqlite3_file_control(w->writer->handle, "main", SQLITE_FCNTL_JOURNAL_POINTER, (void *)&log) ==
               SQLITE_OK &&
           log->pMethods != NULL && log->pMethods->xFileSize(log, &size) == SQLITE_OK && size == 0;
}

int ph_page_wipe_step(struct ph_page_wipe *wipe, uint64_t budget_bytes, struct ph_page_wipe_step *out_step,
                      struct ph_error *err)
{
    sqlite3 *handle = wipe->writer->handle;
    *out_step = (struct ph_page_wipe_step){.is_blocked = true};
    wipe->step = out_step;
    wipe->err = err;
    (void)sqlite3_file_control(handle, "main", SQLITE_FCNTL_FILE_POINTER, (void *)&wipe->file);
    sqlite3_busy_timeout(handle, READER_WAIT_MS);
    errno = 0;
    int rc = sqlite3_wal_checkpoint_v2(handle, NULL, SQLITE_CHECKPOINT_TRUNCATE, NULL, NULL);
    rc = rc == SQLITE_OK ? sqlite3_exec(handle, "BEGIN IMMEDIATE", NULL, NULL, NULL) : rc;
    int result = rc == SQLITE_OK || (rc & 0xFF) == SQLITE_BUSY
                     ? PH_OK
                     : ph_sqlite_fail(wipe->writer, err, "checkpoint before an erasure");
    sqlite3_busy_timeout(handle, PH_SQLITE_BUSY_MS);
    if (rc != SQLITE_OK) {
        return result;
    }
    out_step->is_blocked = !is_log_empty(wipe);
    result = out_step->is_blocked ? PH_OK : wipe_locked(wipe, budget_bytes);
    (void)sqlite3_exec(handle, "ROLLBACK", NULL, NULL, NULL);
    /* The writer's cache has the old bytes, and would write them back. */
    (void)sqlite3_db_release_memory(handle);
    return result;
}

int ph_page_wipe_pace(const struct ph_page_wipe_step *step, const struct ph_erase_pace *pace,
                      struct ph_error *err)
{
    return step->is_blocked ? pace->wait(pace->ctx, "a backup or another reader of the database", err)
                            : pace->worked(pace->ctx, step->read_bytes, err);
}
