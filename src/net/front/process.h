/* SPDX-License-Identifier: Apache-2.0 */
/* The front process itself: it takes settings and connections from the core, and serves each connection on one of a few threads. */
#ifndef PH_NET_FRONT_PROCESS_H
#define PH_NET_FRONT_PROCESS_H

#include "net/reader.h"

struct ph_front_process {
    int control_fd;
    const struct ph_reader *const *readers; /* ends with NULL */
    unsigned threads;
    /* Installs the sandbox. It is called when the threads run and the libraries are ready, before anything is received. */
    int (*confine)(void *ctx, struct ph_error *err);
    void *ctx;
};

/* Returns PH_OK once the core has closed the control socket. The threads are still running then, so the caller must call _exit. */
int ph_front_serve(const struct ph_front_process *process, struct ph_error *err) PH_MUST_USE;

#endif
