/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The writes that the change feed names exactly: those of credentials and mappings, and every removal of access
 * (docs/adr/0029-change-feed.md). They are found in the plans, so their callers need not announce them. Another datacenter fetches
 * the rows that they name. A removal is also repeated after a link failure, because Cassandra may have purged its tombstone.
 *
 * Only account/change_feed.c uses this. Threads: any. Nothing blocks.
 */
#ifndef PH_ACCOUNT_FEED_WRITES_H
#define PH_ACCOUNT_FEED_WRITES_H

#include "db/db.h"

/* Returns the description of ENTRY in ARENA, or NULL if the feed does not name it. A record counts if it grants access, and its removal
 * also in a plan that IS_ANNOUNCED. The description has DB's present time. */
const char *ph_feed_write_describe(struct ph_db *db, const struct ph_plan_entry *entry, bool is_announced,
                                   struct ph_arena *arena);

/* The next two ignore a DESCRIPTION that they do not understand. */

enum { PH_FEED_WRITE_READS_MAX = 3 };
/* Sets the reads, in ARENA, that find what the write has changed. Returns how many.
 * HAS_INDEX: the keyspace maintains the account index (db/account_index.h). */
size_t ph_feed_write_reads(bool has_index, struct ph_bytes description, struct ph_arena *arena,
                           struct ph_db_read out_reads[PH_FEED_WRITE_READS_MAX]);
/* Adds a removal to PLAN with its original time, so that it leaves what was written later. Adds nothing for another write. */
void ph_feed_write_repeat(struct ph_bytes description, struct ph_plan *plan);

#endif
