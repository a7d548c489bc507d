/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Work that is tried again in the background until it succeeds. Each kind of work has its own queue, so that none delays another.
 * A queue is in memory and bounded, so each kind needs a slower fallback for a crash: a TTL, or a repair task. Threads start when
 * they are needed.
 *
 * Threads: any. Blocking: only ph_retries_stop and ph_retries_free.
 */
#ifndef PH_BASE_WORK_RETRIES_H
#define PH_BASE_WORK_RETRIES_H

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
    unsigned pause_ms; /* after its last attempt; 0: that did not fail */
    uint64_t due_us;
    uint64_t serial;
};

/* A member that is 0 has the default in its comment. */
struct ph_retries_options {
    const struct ph_log *log;
    const char *name;      /* of the background job (base/periodic.h): "retries" */
    unsigned threads;      /* at most: 1 */
    size_t bytes_max;      /* of all entries: 16 MiB */
    unsigned pause_ms;     /* after a first failure: a second */
    unsigned pause_max_ms; /* it doubles up to this: it stays */
    /* Reports an entry that is given up, under the queue's lock: the event `cleanup-abandoned`, which raises a problem. */
    void (*drop)(const struct ph_retry *retry, const struct ph_error *cause);
};

struct ph_retries *ph_retries_new(const struct ph_retries_options *options);
/* Waits for what is expected, and tries what is queued once more, until one attempt fails or the process's time for that is up
 * (base/periodic.h). Later entries are dropped. */
void ph_retries_stop(struct ph_retries *retries);
void ph_retries_free(struct ph_retries **retries);

void ph_retries_add(struct ph_retries *retries, struct ph_retry *retry, unsigned delay_ms);
/* Returns how many entries wait for an attempt. */
size_t ph_retries_waiting(struct ph_retries *retries);

/* For a first attempt that nobody waits for: call the first before it is submitted, and the second with its result. */
void ph_retries_expect(struct ph_retries *retries);
void ph_retries_report(struct ph_retries *retries, struct ph_retry *retry, int result);

#endif
