/* SPDX-License-Identifier: Apache-2.0 */
/* The job `store-files` of a server on SQLite. It compares the store's open files with their paths, and records the store's identity and age. */
#ifndef PH_APP_SERVER_STORE_WATCH_H
#define PH_APP_SERVER_STORE_WATCH_H

#include "base/error.h"

struct ph_server;

struct ph_store_watch {
    struct ph_store_record *record; /* NULL: the store's identity is not checked */
    struct ph_periodic *job;
    unsigned runs_until_record;
};

/* Opens the record. Call it before privileges are lowered. A failure is a problem, and does not prevent the start. */
void ph_store_watch_prepare(struct ph_server *server);
/* Starts the job, after the layers were opened. */
int ph_store_watch_start(struct ph_server *server, struct ph_error *err) PH_MUST_USE;
/* Call it before the layers are closed. */
void ph_store_watch_fini(struct ph_store_watch *watch);

#endif
