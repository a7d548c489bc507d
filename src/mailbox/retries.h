/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Clean-up after a failed write, repeated in the background until it works. The queue is in memory and bounded, so each kind of
 * work needs a slower fallback for a crash: a TTL, or a repair task. The thread starts with the first entry.
 *
 * Threads: any. Blocking: only ph_retries_stop.
 */
#ifndef PH_MAILBOX_RETRIES_H
#define PH_MAILBOX_RETRIES_H

#include "base/log.h"

struct ph_retries;

/* The first member of one allocation, which the queue frees. */
struct ph_retry {
    /* May block. It is called again after PH_EUNAVAILABLE, PH_EUNKNOWN_OUTCOME or PH_EBUSY. */
    int (*attempt)(struct ph_retry *retry, struct ph_error *err);
    const char *what;  /* for the log; a constant */
    size_t bytes;      /* of the allocation */
    unsigned again_ms; /* 0, or when to run it once more after its first success */
    /* The queue's: */
    uint64_t due_us;
    struct ph_retry *next;
};

struct ph_retries *ph_retries_new(const struct ph_log *log);
/* Waits for what is expected, and tries what is queued once more, until one attempt fails or the job is overdue (base/periodic.h).
 * Later entries are dropped. */
void ph_retries_stop(struct ph_retries *retries);
void ph_retries_free(struct ph_retries **retries);

void ph_retries_add(struct ph_retries *retries, struct ph_retry *retry, unsigned delay_ms);

/* For a first attempt that nobody waits for: call the first before it is submitted, and the second with its result. */
void ph_retries_expect(struct ph_retries *retries);
void ph_retries_report(struct ph_retries *retries, struct ph_retry *retry, int result);

#endif
