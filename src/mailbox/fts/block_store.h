/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores the blocks of the search index: in a file of their own for a local store (db/text_index.h), and in two tables of a
 * shared one (store/cluster/text_block.h). A mailbox has a list of blocks, with the ids of their messages.
 *
 * A block never changes, and a message id always has the same content, so neither a block nor its cached copy is ever wrong.
 * Threads: any may read, and one writes. Blocking: yes.
 */
#ifndef PH_MAILBOX_FTS_BLOCK_STORE_H
#define PH_MAILBOX_FTS_BLOCK_STORE_H

#include "db/text_index.h"
#include "mailbox/fts/block.h"
#include "mailbox/mailbox.h"
#include "mailbox/view/run_cache.h"

struct ph_block_store {
    struct ph_mailboxes *mailboxes;
    struct ph_text_file *file;   /* NULL: the store is shared */
    struct ph_run_cache *blocks; /* of a shared store */
    struct ph_run_cache *ids;
};

/* The caller then opens `file`, if the store is local. */
void ph_block_store_init(struct ph_block_store *store, struct ph_mailboxes *mailboxes);
void ph_block_store_fini(struct ph_block_store *store);

/* Returns the kind of a listed block, or PH_BLOCK_KINDS if its id has another mark or format. */
enum ph_block_kind ph_block_row_kind(const struct ph_text_block_row *row);
static inline size_t ph_block_row_count(const struct ph_text_block_row *row)
{
    const size_t count = row->ids.len / PH_UUID_BYTES;
    return count < PH_BLOCK_SLOTS ? count : PH_BLOCK_SLOTS;
}
static inline const struct ph_uuid *ph_block_row_id(const struct ph_text_block_row *row, size_t slot)
{
    return (const struct ph_uuid *)row->ids.ptr + slot;
}

/* Lists the blocks of MAILBOX in ARENA, oldest first. At least those of KINDS have their ids. */
int ph_block_store_list(struct ph_block_store *store, const struct ph_uuid *mailbox, unsigned kinds,
                        struct ph_arena *arena, struct ph_text_block_row **out_rows, size_t *out_count,
                        struct ph_error *err) PH_MUST_USE;

enum { PH_BLOCKS_AT_ONCE = 16 };

/* BLOCK is that of ROWS[INDEX], and valid during the call. Without one, IS_DAMAGED is false if it is missing. */
typedef int ph_block_use(size_t index, const struct ph_block *block, bool is_damaged, void *ctx);
/* Calls USE for COUNT blocks, at most PH_BLOCKS_AT_ONCE, which it reads in one round trip. Only a search USES_CACHE. */
int ph_block_store_read(struct ph_block_store *store, const struct ph_uuid *mailbox,
                        const struct ph_text_block_row *rows, size_t count, bool uses_cache,
                        ph_block_use *use, void *ctx, struct ph_error *err) PH_MUST_USE;

/* Stores the block of BUILDER unless that is empty, and then removes COUNT others. */
int ph_block_store_replace(struct ph_block_store *store, const struct ph_uuid *mailbox,
                           enum ph_block_kind kind, const struct ph_block_builder *builder,
                           const struct ph_uuid *removed, size_t count, struct ph_error *err) PH_MUST_USE;

#endif
