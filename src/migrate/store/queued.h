/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Queued messages as records (migrate/store/records.h), for moving, copying and recovering them. A queue that is NULL is empty.
 * Threads: any. Blocking.
 */
#ifndef PH_MIGRATE_STORE_QUEUED_H
#define PH_MIGRATE_STORE_QUEUED_H

#include "migrate/store/migration.h"
#include "migrate/store/records.h"
#include "queue/queue.h"

struct ph_migration;

/* The id and the state, which is a queue record without the time of the next attempt. */
#define PH_QUEUED_STATE_TYPES "ub"
/* The same with the content. Without a state, the message has left the queue, or the text says why it is unreadable. */
#define PH_QUEUED_TYPES "ubbt"

struct ph_queued_ids {
    PH_ARRAY(struct ph_uuid) list;
};

struct ph_queued {
    struct ph_queue_message message; /* the caller frees its recipients, also after an error */
    struct ph_bytes content;
};

int ph_queued_ids(struct ph_queue *queue, bool skips_held, struct ph_queued_ids *ids,
                  struct ph_error *err) PH_MUST_USE;
/* Appends the state of every message that has a pending recipient, on all servers. */
int ph_queued_list(struct ph_queue *queue, struct ph_buf *out, struct ph_error *err) PH_MUST_USE;
/* Appends one record of PH_QUEUED_TYPES. */
int ph_queued_read(struct ph_queue *queue, const struct ph_uuid *id, struct ph_buf *out,
                   struct ph_error *err) PH_MUST_USE;
/* The same for a message in memory. */
void ph_queued_encode(const struct ph_queued *queued, struct ph_buf *out);
/* The result borrows from RECORD. PH_ENOTFOUND: the message had left the queue. PH_ECORRUPT: it was unreadable. */
int ph_queued_decode(struct ph_bytes record, struct ph_queued *out_queued, struct ph_error *err) PH_MUST_USE;

/* PH_EINVALID: STORE cannot hold queued mail. */
int ph_queued_require(const struct ph_migration_store *store, struct ph_error *err) PH_MUST_USE;
/* Adds the message unless STORE has it, and verifies the content. PH_ECORRUPT: it differs. */
int ph_queued_add(const struct ph_migration_store *store, const struct ph_queued *queued,
                  struct ph_error *err) PH_MUST_USE;
/* Applies ACTION to those of IDS that are still queued. */
int ph_queued_act(struct ph_queue *queue, const struct ph_queued_ids *ids, enum ph_queue_action action,
                  struct ph_error *err) PH_MUST_USE;
/* Turns the error of M into a problem: the message was not VERB. Returns PH_OK. */
int ph_queued_report(struct ph_migration *m, const struct ph_uuid *id, const char *verb);

#endif
