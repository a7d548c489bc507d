/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Content that is, or may be, of no more use, on its way out: what cannot be part of the plan that made it so.
 *
 * It has a queue of its own (base/work/retries.h). What is dropped from that stays as garbage, and raises the problem `content-left`.
 *
 * Threads: any.
 */
#ifndef PH_BLOB_LEFTOVERS_H
#define PH_BLOB_LEFTOVERS_H

#include "base/log.h"
#include "blob/blob_id.h"

struct ph_leftovers;

enum { PH_LEFTOVER_BLOBS_MAX = 8 };

struct ph_leftover {
    bool is_discarded;      /* the blobs were put for a plan that failed: nobody can know their names */
    struct ph_uuid message; /* else: it gave up the blobs, in some mailbox */
    unsigned count;
    struct ph_blob_id blobs[PH_LEFTOVER_BLOBS_MAX];
};

struct ph_leftovers_options {
    /* On a thread of the queue; may block. PH_EUNAVAILABLE, PH_EBUSY, PH_EUNKNOWN_OUTCOME: to be tried again. */
    int (*clear)(void *ctx, const struct ph_leftover *leftover, struct ph_error *err);
    void *ctx;
    const struct ph_log *log;
};

struct ph_leftovers *ph_leftovers_new(const struct ph_leftovers_options *options);
/* Clears what waits, each once, until one cannot be; then ends. */
void ph_leftovers_free(struct ph_leftovers **leftovers);

/* When PLAN is done. */
void ph_leftovers_after(struct ph_leftovers *leftovers, struct ph_plan *plan,
                        const struct ph_leftover *leftover);
/* When PLAN has failed and that is sure. */
void ph_leftovers_unless(struct ph_leftovers *leftovers, struct ph_plan *plan,
                         const struct ph_leftover *leftover);
/* Removes the content that was uploaded for PLAN, unless that was submitted. Its message ids must never be used again. */
void ph_leftovers_give_back(struct ph_plan *plan);
/* Now. */
void ph_leftovers_now(struct ph_leftovers *leftovers, const struct ph_leftover *leftover);

#endif
