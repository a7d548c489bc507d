/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The full-text index on Cassandra (mailbox/fts/block_store.h).
 *
 *     textblock(id -> data)                                   one partition per block; a block never changes
 *     textindex(mailboxId / block -> messages, bytes, ids)    the blocks of a mailbox, and the message ids in each
 *
 * A block is listed before it is written and unlisted after it is deleted, so a listed block may be missing. All rows expire
 * after 90 days.
 */
#ifndef PH_STORE_TEXT_BLOCK_H
#define PH_STORE_TEXT_BLOCK_H

#include "db/db.h"
#include "db/text_index.h"

/* Lists the blocks of MAILBOX, oldest first. The result is allocated in ARENA. */
int ph_store_text_blocks_list(struct ph_db *db, const struct ph_uuid *mailbox, bool wants_ids,
                              struct ph_arena *arena, struct ph_text_block_row **out_list, size_t *out_count,
                              struct ph_error *err) PH_MUST_USE;

/* Scans the table. Calls EACH once per indexed mailbox, with its totals. */
int ph_store_text_mailboxes(struct ph_db *db,
                            void (*each)(const struct ph_uuid *mailbox, uint64_t messages, uint64_t bytes,
                                         void *ctx),
                            void *ctx, struct ph_error *err) PH_MUST_USE;

/* For ph_db_query_each. The row, if there is one, has the data in column 0. */
struct ph_db_read ph_store_text_block_read(const struct ph_uuid *block, struct ph_value *out_param);

void ph_store_text_block_put(struct ph_plan *plan, const struct ph_uuid *mailbox,
                             const struct ph_text_block *block);
void ph_store_text_block_remove(struct ph_plan *plan, const struct ph_uuid *mailbox,
                                const struct ph_uuid *block);
void ph_store_text_remove_mailbox(struct ph_plan *plan, const struct ph_uuid *mailbox);

#endif
