/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A thread pool for jobs that may block. It grows while jobs wait and no thread is free, so a slow job delays no other
 * until the maximum is reached; then the owners of the jobs take turns. It shrinks to one thread when idle. Threads: any.
 */
#ifndef PH_HTTP_WORKERS_H
#define PH_HTTP_WORKERS_H

#include "base/error.h"
#include "base/fair_queue.h"

struct ph_http_workers;

/* The submitter owns the memory. The pool does not touch it once RUN has started. */
struct ph_http_job {
    void (*run)(void *ctx);
    void *ctx;
    struct ph_owners owners;
};

/* NAME is static and names the threads. */
int ph_http_workers_new(const char *name, unsigned threads_max, struct ph_http_workers **out_workers,
                        struct ph_error *err) PH_MUST_USE;
/* Runs the remaining jobs first. */
void ph_http_workers_free(struct ph_http_workers **workers);
void ph_http_workers_submit(struct ph_http_workers *workers, struct ph_http_job *job);

#endif
