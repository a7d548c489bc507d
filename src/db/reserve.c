/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The reserve is lent in small steps and taken back immediately, because a program that is filling the disk takes
 * whatever is left free. The file has no content and is never synced: its allocated size is its whole state.
 */
#include "db/reserve.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/mem.h"
#include "db/db-private.h"
#include "db/plan_notes.h"

enum {
    FILE_SYSTEM_SHARE = 8, /* the reserve is at most one part in this many */
    STEP_BYTES =
        256 << 10, /* the first step of a loan; also left free for the history and other small files */
    STEP_DOUBLINGS_MAX = 5,
    MARGIN_BYTES = 1 << 20, /* must be free beyond the reserve before deliveries resume */
    FIT_MIN_BYTES = 1 << 20,
    STAT_BLOCK_BYTES = 512,
};

struct ph_reserve {
    int fd;
    uint64_t size;   /* when complete */
    bool is_reduced; /* by the size of the file system */
    const struct ph_log *log;
    atomic_bool is_settled; /* complete, and not is_full */

    pthread_mutex_t lock; /* protects the rest, and the length of the file */
    uint64_t held;        /* allocated to the file */
    unsigned loans;
    bool can_allocate;
    bool is_full;
    uint64_t
        refused; /* the size of the first write that did not fit although the disk was not full; 0: none */
    void (*on_full)(void *ctx);
    void *ctx;
};

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t excess(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

/* ---- The file. The caller holds the lock. ---- */

/* Returns "plenty" where the file system reports no size: writes then find the limit. */
static uint64_t free_bytes(const struct ph_reserve *reserve)
{
    struct statvfs info;
    if (fstatvfs(reserve->fd, &info) != 0 || info.f_blocks == 0) {
        return INT64_MAX;
    }
    return (uint64_t)info.f_bavail * info.f_frsize;
}

static uint64_t allocated_bytes(const struct ph_reserve *reserve)
{
    struct stat info;
    if (fstat(reserve->fd, &info) != 0) {
        return 0;
    }
    return smaller((uint64_t)info.st_size, (uint64_t)info.st_blocks * STAT_BLOCK_BYTES);
}

static bool shrink_to(struct ph_reserve *reserve, uint64_t bytes)
{
    if (ftruncate(reserve->fd, (off_t)bytes) != 0) {
        return false;
    }
    reserve->held = bytes;
    return true;
}

static void refill(struct ph_reserve *reserve)
{
    if (reserve->loans > 0 || !reserve->can_allocate || reserve->held == reserve->size) {
        return;
    }
    uint64_t bytes = smaller(reserve->size - reserve->held, excess(free_bytes(reserve), STEP_BYTES));
    while (bytes > 0) {
        int errnum = fallocate(reserve->fd, 0, (off_t)reserve->held, (off_t)bytes) == 0 ? 0 : errno;
        if (errnum == 0 && allocated_bytes(reserve) > reserve->held) {
            reserve->held += bytes;
            return;
        }
        (void)shrink_to(reserve, reserve->held); /* a failed call may have allocated a part */
        if (errnum == 0 || errnum == EOPNOTSUPP || errnum == ENOSYS) {
            reserve->can_allocate = false;
            return;
        }
        /* A disk quota may allow less than the file system has. */
        bytes = bytes > STEP_BYTES ? bytes / 2 : 0;
    }
}

/* ---- Admission ---- */

/* REFUSED is the size of a write that does not fit although smaller ones do, or 0. */
static void log_change(const struct ph_reserve *reserve, bool refuses, uint64_t refused)
{
    struct ph_log_line line;
    ph_log_begin(&line, reserve->log, refuses ? PH_LOG_WARNING : PH_LOG_INFO,
                 refuses ? "disk-full" : "disk-has-space");
    ph_log_u64(&line, "reserve_bytes", reserve->held);
    if (refused > 0) {
        ph_log_u64(&line, "refused_bytes", refused);
    }
    ph_log_end(&line);
}

static void set_full(struct ph_reserve *reserve, bool is_full)
{
    atomic_store(&reserve->is_settled, !is_full && reserve->held == reserve->size);
    if (is_full == reserve->is_full) {
        return;
    }
    reserve->is_full = is_full;
    reserve->refused = 0;
    log_change(reserve, is_full, 0);
    if (is_full && reserve->on_full != NULL) {
        reserve->on_full(reserve->ctx);
    }
}

/* Updates the state for a write of WANTED bytes, which may be 0. Returns how many bytes of new content fit. */
static uint64_t measure(struct ph_reserve *reserve, uint64_t wanted)
{
    pthread_mutex_lock(&reserve->lock);
    refill(reserve);
    uint64_t usable = excess(free_bytes(reserve), reserve->size - reserve->held + MARGIN_BYTES);
    if (reserve->held < reserve->size && reserve->can_allocate && reserve->loans == 0) {
        usable = 0; /* a disk quota stopped the refill */
    }
    set_full(reserve, usable == 0);
    if (usable > 0 && usable <= wanted && reserve->refused == 0) {
        reserve->refused = wanted;
        log_change(reserve, true, wanted);
    } else if (reserve->refused > 0 && usable > reserve->refused && usable > wanted) {
        reserve->refused = 0;
        log_change(reserve, false, 0);
    }
    pthread_mutex_unlock(&reserve->lock);
    return usable;
}

int ph_reserve_admit(struct ph_reserve *reserve, uint64_t bytes, struct ph_error *err)
{
    /* A large write is measured first: if it failed halfway, its first part would occupy the remaining space. */
    if (reserve == NULL || (bytes < STEP_BYTES && atomic_load(&reserve->is_settled)) ||
        measure(reserve, bytes) > bytes) {
        return PH_OK;
    }
    return ph_fail_errno(err, PH_EFULL, ENOSPC,
                         "cannot store %llu bytes and keep the reserve for deleting mail",
                         (unsigned long long)bytes);
}

bool ph_reserve_is_settled(const struct ph_reserve *reserve)
{
    return reserve == NULL || atomic_load(&reserve->is_settled);
}

void ph_reserve_listen(struct ph_reserve *reserve, void (*on_full)(void *ctx), void *ctx)
{
    if (reserve != NULL) {
        pthread_mutex_lock(&reserve->lock);
        reserve->on_full = on_full;
        reserve->ctx = ctx;
        pthread_mutex_unlock(&reserve->lock);
    }
}

/* The kind of the note that gives a plan the permission. */
static const char permission = 0;

void ph_reserve_allow(struct ph_plan *plan)
{
    ph_plan_note_set(plan, &permission, PH_BYTES(""), plan);
}

bool ph_reserve_is_allowed(const struct ph_plan *plan)
{
    return ph_plan_note_get(plan, &permission, PH_BYTES("")) != NULL;
}

enum ph_space ph_reserve_space(struct ph_reserve *reserve)
{
    if (reserve == NULL) {
        return PH_SPACE_AMPLE;
    }
    uint64_t usable = measure(reserve, 0);
    if (usable == 0) {
        return PH_SPACE_FULL;
    }
    return usable < reserve->size ? PH_SPACE_LOW : PH_SPACE_AMPLE;
}

/* ---- Loans ---- */

/* Returns the part of the reserve that LOAN must leave. */
static uint64_t floor_of(const struct ph_loan *loan)
{
    static const unsigned eighths[] = {
        [PH_LOAN_NONE] = 8, [PH_LOAN_HALF] = 4, [PH_LOAN_MOST] = 1, [PH_LOAN_ALL] = 0};
    return loan->reserve->size * eighths[loan->limit] / 8;
}

/* Frees up to BYTES and returns whether it freed any. The caller holds the lock. */
static bool lend(struct ph_loan *loan, uint64_t bytes)
{
    struct ph_reserve *reserve = loan->reserve;
    reserve->loans += loan->is_open ? 0 : 1;
    loan->is_open = true;
    bytes = smaller(bytes, excess(reserve->held, floor_of(loan)));
    if (bytes == 0) {
        return false;
    }
    atomic_store(&reserve->is_settled, false);
    return shrink_to(reserve, reserve->held - bytes);
}

bool ph_loan_retry(struct ph_loan *loan, int result)
{
    if (loan->reserve == NULL || result != PH_EFULL) {
        return false;
    }
    pthread_mutex_lock(&loan->reserve->lock);
    bool has_freed = lend(loan, (uint64_t)STEP_BYTES << smaller(loan->steps++, STEP_DOUBLINGS_MAX));
    pthread_mutex_unlock(&loan->reserve->lock);
    return has_freed;
}

bool ph_loan_covers(const struct ph_loan *loan, uint64_t bytes)
{
    struct ph_reserve *reserve = loan->reserve;
    if (reserve == NULL) {
        return true;
    }
    pthread_mutex_lock(&reserve->lock);
    bool is_covered = free_bytes(reserve) + reserve->held >= bytes + floor_of(loan);
    pthread_mutex_unlock(&reserve->lock);
    return is_covered;
}

bool ph_loan_take(struct ph_loan *loan, uint64_t bytes)
{
    bool is_covered = ph_loan_covers(loan, bytes);
    if (is_covered && loan->reserve != NULL) {
        pthread_mutex_lock(&loan->reserve->lock);
        (void)lend(loan, excess(bytes + STEP_BYTES, free_bytes(loan->reserve)));
        pthread_mutex_unlock(&loan->reserve->lock);
    }
    return is_covered;
}

void ph_loan_end(struct ph_loan *loan)
{
    if (loan->is_open) {
        loan->is_open = false;
        pthread_mutex_lock(&loan->reserve->lock);
        loan->reserve->loans--;
        pthread_mutex_unlock(&loan->reserve->lock);
        (void)measure(loan->reserve, 0);
    }
}

/* ---- Life ---- */

static uint64_t size_for(int fd, uint64_t bytes)
{
    struct statvfs info;
    struct rlimit limit;
    if (fstatvfs(fd, &info) == 0 && info.f_blocks > 0) {
        bytes = smaller(bytes, (uint64_t)info.f_blocks / FILE_SYSTEM_SHARE * info.f_frsize);
    }
    /* Beyond this limit the kernel sends SIGXFSZ. */
    return getrlimit(RLIMIT_FSIZE, &limit) == 0 ? smaller(bytes, limit.rlim_cur) : bytes;
}

int ph_reserve_open(const char *path, uint64_t bytes, const struct ph_log *log,
                    struct ph_reserve **out_reserve, struct ph_error *err)
{
    *out_reserve = NULL;
    if (bytes == 0) {
        (void)unlink(path);
        return PH_OK;
    }
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0) {
        return ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%s", path);
    }
    struct ph_reserve *reserve = ph_zalloc(sizeof *reserve);
    reserve->fd = fd;
    reserve->size = size_for(fd, bytes);
    reserve->is_reduced = reserve->size < bytes;
    reserve->log = log;
    reserve->can_allocate = true;
    pthread_mutex_init(&reserve->lock, NULL);
    /* The file is too long if the setting was lowered, or if it is a sparse copy. */
    reserve->held = smaller(allocated_bytes(reserve), reserve->size);
    if (lseek(fd, 0, SEEK_END) > (off_t)reserve->held) {
        (void)shrink_to(reserve, reserve->held);
    }
    *out_reserve = reserve;
    return PH_OK;
}

void ph_reserve_close(struct ph_reserve **reserve)
{
    if (*reserve != NULL) {
        refill(*reserve); /* closing the database freed its WAL */
        close((*reserve)->fd);
        pthread_mutex_destroy(&(*reserve)->lock);
        free(*reserve);
        *reserve = NULL;
    }
}

struct ph_reserve *ph_reserve_of(const struct ph_db *db)
{
    return db->reserve;
}

uint64_t ph_reserve_fit(const struct ph_reserve *reserve, uint64_t bytes)
{
    if (reserve == NULL || !reserve->is_reduced) {
        return bytes;
    }
    return smaller(bytes, reserve->size / 2 > FIT_MIN_BYTES ? reserve->size / 2 : FIT_MIN_BYTES);
}
