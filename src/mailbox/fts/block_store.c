/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The last three bytes of a block's id are a mark, the format and the kind, so the list says which blocks to read. The stored
 * bytes start with a checksum that also covers the ids of the block and of its messages. A block with another mark or
 * format is removed and built again, like a damaged one.
 */
#include "mailbox/fts/block_store.h"

#include <endian.h>
#include <xxhash.h>
#if defined(__x86_64__) && __has_include(<xxh_x86dispatch.h>)
#include <xxh_x86dispatch.h> /* the same sums, with the processor's widest vectors */
#endif

#include "base/local.h"
#include "mailbox/mailbox-private.h"
#include "store/cluster/text_block.h"

enum {
    MARK = 0x57,
    FORMAT = 1, /* raise it when block.h changes, or a message gives other words */
    SUM_BYTES = 8,
    BLOCK_CACHE_BYTES = 64 << 20,
    ID_CACHE_BYTES = 32 << 20,
};

struct cached {
    struct ph_run run;
    size_t len;
    uint8_t bytes[];
};

void ph_block_store_init(struct ph_block_store *store, struct ph_mailboxes *mailboxes)
{
    *store = (struct ph_block_store){mailboxes, NULL, ph_run_cache_new(BLOCK_CACHE_BYTES),
                                     ph_run_cache_new(ID_CACHE_BYTES)};
}

void ph_block_store_fini(struct ph_block_store *store)
{
    ph_text_file_close(&store->file);
    ph_run_cache_free(&store->blocks);
    ph_run_cache_free(&store->ids);
}

enum ph_block_kind ph_block_row_kind(const struct ph_text_block_row *row)
{
    const uint8_t *tail = row->id.b + PH_UUID_BYTES - 3;
    return tail[0] == MARK && tail[1] == FORMAT && tail[2] < PH_BLOCK_KINDS ? (enum ph_block_kind)tail[2]
                                                                            : PH_BLOCK_KINDS;
}

static uint64_t checksum(const struct ph_uuid *block, struct ph_bytes ids, struct ph_bytes bytes)
{
    const uint64_t seed = XXH3_64bits(block->b, sizeof block->b) ^ XXH3_64bits(ids.ptr, ids.len);
    return htole64(XXH3_64bits_withSeed(bytes.ptr, bytes.len, seed));
}

/* ---- The cache ---- */

static struct ph_run *find_cached(struct ph_run_cache *cache, const struct ph_uuid *block)
{
    uint64_t next;
    return ph_run_cache_find(cache, block, 0, 0, &next);
}

static struct ph_bytes cached_bytes(const struct ph_run *run)
{
    const struct cached *cached = (const struct cached *)run;
    return ph_bytes_of(cached->bytes, cached->len);
}

static void put_cached(struct ph_run_cache *cache, const struct ph_uuid *block, struct ph_bytes bytes)
{
    if (bytes.len == 0) {
        return;
    }
    struct cached *cached = ph_run_new(sizeof *cached + bytes.len, 0, 0, 0);
    cached->len = bytes.len;
    memcpy(cached->bytes, bytes.ptr, bytes.len);
    ph_run_cache_put(cache, block, &cached->run);
}

/* ---- Lists ---- */

/* Returns false if the ids of a block of KINDS are not in the cache. */
static bool add_cached_ids(struct ph_block_store *store, unsigned kinds, struct ph_arena *arena,
                           struct ph_text_block_row *rows, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if ((kinds & 1U << ph_block_row_kind(&rows[i])) != 0) {
            PH_LOCAL(ph_run_release) struct ph_run *run = find_cached(store->ids, &rows[i].id);
            if (run == NULL) {
                return false;
            }
            rows[i].ids = ph_arena_bytes(arena, cached_bytes(run));
        }
    }
    return true;
}

static int list(struct ph_block_store *store, const struct ph_uuid *mailbox, bool wants_ids,
                struct ph_arena *arena, struct ph_text_block_row **out_rows, size_t *out_count,
                struct ph_error *err)
{
    return store->file != NULL
               ? ph_text_file_list(store->file, mailbox, wants_ids, arena, out_rows, out_count, err)
               : ph_store_text_blocks_list(store->mailboxes->db, mailbox, wants_ids, arena, out_rows,
                                           out_count, err);
}

int ph_block_store_list(struct ph_block_store *store, const struct ph_uuid *mailbox, unsigned kinds,
                        struct ph_arena *arena, struct ph_text_block_row **out_rows, size_t *out_count,
                        struct ph_error *err)
{
    PH_TRY(list(store, mailbox, false, arena, out_rows, out_count, err));
    if (add_cached_ids(store, kinds, arena, *out_rows, *out_count)) {
        return PH_OK;
    }
    PH_TRY(list(store, mailbox, true, arena, out_rows, out_count, err));
    for (size_t i = 0; i < *out_count; i++) {
        put_cached(store->ids, &(*out_rows)[i].id, (*out_rows)[i].ids);
    }
    return PH_OK;
}

/* ---- Reading blocks ---- */

struct reading {
    struct ph_block_store *store;
    const struct ph_text_block_row *rows;
    bool uses_cache;
    ph_block_use *use;
    void *ctx;
    size_t positions[PH_BLOCKS_AT_ONCE]; /* in `rows`, of each read */
    size_t current;                      /* the read from the file */
};

/* STORED has no pointer if the block is missing. */
static int take_stored(const struct reading *reading, size_t read, struct ph_bytes stored)
{
    const size_t at = reading->positions[read];
    const struct ph_text_block_row *row = &reading->rows[at];
    const struct ph_bytes bytes = ph_bytes_from(stored, SUM_BYTES);
    const uint64_t sum = checksum(&row->id, row->ids, bytes);
    struct ph_block block;
    if (!ph_bytes_starts(stored, ph_bytes_of(&sum, SUM_BYTES)) || !ph_block_open(bytes, &block)) {
        return reading->use(at, NULL, stored.ptr != NULL, reading->ctx);
    }
    if (reading->uses_cache) {
        put_cached(reading->store->blocks, &row->id, bytes);
    }
    return reading->use(at, &block, false, reading->ctx);
}

static int take_from_file(struct ph_bytes stored, void *ctx)
{
    const struct reading *reading = ctx;
    return take_stored(reading, reading->current, stored);
}

static int take_from_table(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct ph_bytes stored = {NULL, 0};
    const int more = ph_rows_next(rows, err);
    if (more == 1 && (!ph_row_bytes(rows, 0, &stored) || stored.len == 0)) {
        stored = PH_BYTES("");
    }
    return more < 0 ? more : take_stored(ctx, index, stored);
}

int ph_block_store_read(struct ph_block_store *store, const struct ph_uuid *mailbox,
                        const struct ph_text_block_row *rows, size_t count, bool uses_cache,
                        ph_block_use *use, void *ctx, struct ph_error *err)
{
    uses_cache &= store->file == NULL; /* the file is in the page cache */
    struct reading reading = {.store = store, .rows = rows, .uses_cache = uses_cache, .use = use, .ctx = ctx};
    struct ph_value params[PH_BLOCKS_AT_ONCE];
    struct ph_db_read reads[PH_BLOCKS_AT_ONCE];
    size_t missing = 0;
    for (size_t i = 0; i < count; i++) {
        PH_LOCAL(ph_run_release)
        struct ph_run *run = uses_cache ? find_cached(store->blocks, &rows[i].id) : NULL;
        struct ph_block block;
        if (run != NULL && ph_block_open(cached_bytes(run), &block)) {
            PH_TRY(use(i, &block, false, ctx));
        } else {
            reading.positions[missing] = i;
            reads[missing] = ph_store_text_block_read(&rows[i].id, &params[missing]);
            missing++;
        }
    }
    if (store->file == NULL && missing > 0) {
        return ph_db_query_each(store->mailboxes->db, reads, missing, NULL, take_from_table, &reading, err);
    }
    for (; reading.current < missing; reading.current++) {
        const struct ph_uuid *block = &rows[reading.positions[reading.current]].id;
        PH_TRY(ph_text_file_read(store->file, mailbox, block, take_from_file, &reading, err));
    }
    return PH_OK;
}

/* ---- Writing ---- */

static int replace_in_tables(struct ph_db *db, const struct ph_uuid *mailbox,
                             const struct ph_text_block *added, const struct ph_uuid *removed, size_t count,
                             struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    if (added != NULL) {
        ph_store_text_block_put(&plan, mailbox, added);
    }
    for (size_t i = 0; i < count; i++) {
        ph_store_text_block_remove(&plan, mailbox, &removed[i]);
    }
    return ph_db_apply(db, &plan, err);
}

int ph_block_store_replace(struct ph_block_store *store, const struct ph_uuid *mailbox,
                           enum ph_block_kind kind, const struct ph_block_builder *builder,
                           const struct ph_uuid *removed, size_t count, struct ph_error *err)
{
    PH_LOCAL_BUF(stored, SIZE_MAX);
    struct ph_text_block block = {.ids = ph_bytes_of(builder->ids.items, builder->ids.count * PH_UUID_BYTES),
                                  .messages = kind == PH_BLOCK_BODY ? builder->ids.count : 0};
    const struct ph_text_block *added = builder->ids.count > 0 ? &block : NULL;
    if (added == NULL && count == 0) {
        return PH_OK;
    }
    if (added != NULL) {
        uint64_t sum = 0;
        block.id = ph_uuid_gen_next(store->mailboxes->ids);
        memcpy(block.id.b + PH_UUID_BYTES - 3, (const uint8_t[]){MARK, FORMAT, (uint8_t)kind}, 3);
        ph_buf_append(&stored, &sum, SUM_BYTES);
        ph_block_write(builder, &stored);
        block.data = ph_buf_view(&stored);
        sum = checksum(&block.id, block.ids, ph_bytes_from(block.data, SUM_BYTES));
        memcpy(stored.ptr, &sum, SUM_BYTES);
    }
    for (size_t i = 0; i < count; i++) {
        ph_run_cache_forget(store->blocks, &removed[i]);
        ph_run_cache_forget(store->ids, &removed[i]);
    }
    return store->file != NULL ? ph_text_file_replace(store->file, mailbox, added, removed, count, err)
                               : replace_in_tables(store->mailboxes->db, mailbox, added, removed, count, err);
}
