/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Renews the index of a mailbox (store/mailbox/index.h) behind whoever had to read many of its rows: on a thread of its own, so that nobody
 * waits. A mailbox that POP3 alone reads never has one.
 *
 * Threads: any.
 */
#ifndef PH_MAILBOX_INDEXER_H
#define PH_MAILBOX_INDEXER_H

#include "db/db.h"

struct ph_indexer;

int ph_indexer_new(struct ph_db *db, const struct ph_clock *clock, const struct ph_log *log,
                   struct ph_indexer **out_indexer, struct ph_error *err) PH_MUST_USE;
/* What is not done by then is left. NULL inside is allowed. */
void ph_indexer_free(struct ph_indexer **indexer);

/* LOOSE messages of MAILBOX were not in its index. Never blocks: where too many wait it is forgotten, and the next reader says it again. */
void ph_indexer_note(struct ph_indexer *indexer, const struct ph_uuid *mailbox, size_t loose);

/* Until everything noted is done: for tests. */
void ph_indexer_wait(struct ph_indexer *indexer);

#endif
