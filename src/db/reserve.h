/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The disk reserve of the embedded store: a preallocated file that keeps deletion and compaction working on a full
 * file system, whichever program filled it.
 *
 * Deleting mail needs space before it frees any: the WAL grows, and compaction copies live content. Such work takes a
 * loan, which shrinks the file in steps. When the last loan ends, the file takes back the space that is free.
 * New content is admitted only while the reserve is complete, so freed space restores the reserve first.
 *
 * On a file system that cannot preallocate, the file stays empty and admission keeps the same amount of space free.
 *
 * Every function accepts NULL, which means no reserve: all content is admitted and nothing is lent.
 * Threads: any. Calls may block on the file system. A loan belongs to one thread.
 */
#ifndef PH_DB_RESERVE_H
#define PH_DB_RESERVE_H

#include <stdint.h>

#include "base/error.h"
#include "base/log.h"

struct ph_db;
struct ph_plan;
struct ph_reserve;

/* Opens or creates the file PATH, for a reserve of BYTES or an eighth of the file system, whichever is less. The end of
 * the first loan allocates it. With BYTES 0, removes the file and returns NULL. The caller holds the store's lock. */
int ph_reserve_open(const char *path, uint64_t bytes, const struct ph_log *log,
                    struct ph_reserve **out_reserve, struct ph_error *err) PH_MUST_USE;
/* The file stays. */
void ph_reserve_close(struct ph_reserve **reserve);

/* Returns NULL for an engine without a reserve. */
struct ph_reserve *ph_reserve_of(const struct ph_db *db);

/* Scales BYTES, the size of a WAL or a segment, down where a small file system made the reserve smaller. */
uint64_t ph_reserve_fit(const struct ph_reserve *reserve, uint64_t bytes);

/* ---- Admission ---- */

/* Decides whether BYTES of new content may be written. PH_EFULL. Makes no system call for a small write while the
 * reserve is complete. */
int ph_reserve_admit(struct ph_reserve *reserve, uint64_t bytes, struct ph_error *err) PH_MUST_USE;
/* Returns whether the reserve is complete and the disk was not full when last measured. Makes no system call. */
bool ph_reserve_is_settled(const struct ph_reserve *reserve);
/* Sets the function that is called when the disk is found to be full; NULL for none. It must not call the reserve. */
void ph_reserve_listen(struct ph_reserve *reserve, void (*on_full)(void *ctx), void *ctx);

/* Lets PLAN add content within PH_LOAN_HALF. It is for the small messages that report a full disk. */
void ph_reserve_allow(struct ph_plan *plan);
bool ph_reserve_is_allowed(const struct ph_plan *plan);

enum ph_space {
    PH_SPACE_AMPLE,
    PH_SPACE_LOW, /* less is free than the size of the reserve */
    PH_SPACE_FULL /* new content is refused */
};
/* Measures the file system, after returning free space to the reserve. Call it also after a write failed for
 * lack of space. */
enum ph_space ph_reserve_space(struct ph_reserve *reserve);

/* ---- Loans ---- */

/* How much of the reserve a loan may use. Each level leaves space for the more important ones. */
enum ph_loan_limit {
    PH_LOAN_NONE,
    PH_LOAN_HALF, /* work that frees nothing */
    PH_LOAN_MOST, /* compaction: seven eighths */
    PH_LOAN_ALL   /* deletion */
};

/* Initialize with reserve and limit, the rest zero. */
struct ph_loan {
    struct ph_reserve *reserve;
    enum ph_loan_limit limit;
    unsigned steps; /* taken so far; each is larger than the last */
    bool is_open;
};

/* If RESULT is PH_EFULL, frees another step of the reserve. Returns whether it did; the caller then repeats its write. */
bool ph_loan_retry(struct ph_loan *loan, int result);
/* Returns whether BYTES can be written, in free space and within the loan's limit. */
bool ph_loan_covers(const struct ph_loan *loan, uint64_t bytes);
/* Frees enough of the reserve to write BYTES. Returns false, and frees nothing, if the loan does not cover them. */
bool ph_loan_take(struct ph_loan *loan, uint64_t bytes);
void ph_loan_end(struct ph_loan *loan);

#endif
