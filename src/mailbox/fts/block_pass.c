/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Updates the blocks of one mailbox. A block with an unwanted entry is replaced: its other entries go into a new block, and it
 * is deleted once that is stored. Two servers that do this concurrently leave duplicates, which the next pass removes.
 */
#include <stdlib.h>

#include "base/array.h"
#include "base/hash_index.h"
#include "base/local.h"
#include "mailbox/email/roll.h"
#include "mailbox/fts/block_index-private.h"
#include "store/message/listing.h"

enum {
    BLOCK_BYTES = 64 * 1024, /* a block is stored when it reaches this size */
    SMALL_BYTES = BLOCK_BYTES / 4,
    ROWS_AT_ONCE = 32,
};
/* A listed block that is younger than this may still be on its way. */
static const uint64_t IN_FLIGHT_US = 120ULL * 1000 * 1000;

struct pass {
    struct ph_block_worker *worker;
    const struct ph_uuid *mailbox;
    struct ph_arena arena;
    /* Decides whether an entry stays. Called once for each entry of a block. */
    bool (*keeps)(struct pass *pass, const struct ph_uuid *message);
    struct ph_buf entries; /* of the block that is being built */
    struct ph_buf ids;
    PH_ARRAY(struct ph_uuid) replaced; /* blocks to delete when that one is stored */

    const struct ph_uuid *expunged; /* of a removal; sorted */
    size_t expunged_count;

    struct ph_roll roll; /* of an update */
    struct ph_hash_index by_id;
    bool *has_entry; /* by position in the roll */
};

static void pass_init(struct pass *pass, struct ph_block_worker *worker, const struct ph_uuid *mailbox)
{
    *pass = (struct pass){.worker = worker, .mailbox = mailbox};
    ph_arena_init(&pass->arena, 0);
    ph_buf_init(&pass->entries, (size_t)2 * BLOCK_BYTES);
    ph_buf_init(&pass->ids, (size_t)2 * BLOCK_BYTES);
}

static void pass_fini(struct pass *pass)
{
    ph_hash_index_fini(&pass->by_id);
    ph_array_fini(&pass->replaced);
    ph_buf_fini(&pass->ids);
    ph_buf_fini(&pass->entries);
    ph_arena_fini(&pass->arena);
}

static int report(const struct pass *pass, unsigned made, struct ph_error *err)
{
    return pass->worker->report(pass->worker->ctx, made)
               ? PH_OK
               : ph_fail(err, PH_EBUSY, "the index is being closed");
}

/* ---- Writing ---- */

static int flush(struct pass *pass, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = pass->worker->mailboxes;
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    if (pass->entries.len > 0) {
        const struct ph_uuid block = ph_uuid_gen_next(mailboxes->ids);
        ph_store_text_block_put(&plan, pass->mailbox, &block, ph_buf_view(&pass->ids),
                                ph_buf_view(&pass->entries));
    }
    for (size_t i = 0; i < pass->replaced.count; i++) {
        ph_store_text_block_remove(&plan, pass->mailbox, &pass->replaced.items[i]);
        ph_run_cache_forget(pass->worker->cache, &pass->replaced.items[i]);
    }
    const int result = plan.count == 0 ? PH_OK : ph_db_apply(mailboxes->db, &plan, err);
    ph_buf_clear(&pass->entries);
    ph_buf_clear(&pass->ids);
    pass->replaced.count = 0;
    return result;
}

/* Completes the record of MESSAGE that was just appended to the entries. */
static int end_record(struct pass *pass, const struct ph_uuid *message, struct ph_error *err)
{
    ph_buf_append(&pass->ids, message->b, PH_UUID_BYTES);
    return pass->entries.len >= BLOCK_BYTES ? flush(pass, err) : PH_OK;
}

/* ---- Stored blocks ---- */

/* Replaces BLOCK if it has an unwanted entry, or in any case if IS_MERGED. */
static int filter_block(struct pass *pass, const struct ph_uuid *id, const struct ph_text_block *block,
                        bool is_merged, struct ph_error *err)
{
    struct record {
        struct ph_uuid message;
        struct ph_bytes bytes;
    };
    PH_ARRAY(struct record) kept = {0};
    struct ph_text_known known;
    struct ph_bytes rest = ph_bytes_of(block->entries, block->len);
    bool is_replaced = is_merged;
    for (const uint8_t *start = rest.ptr; ph_text_block_next(&rest, &known); start = rest.ptr) {
        if (pass->keeps(pass, &known.message)) {
            const size_t len = (size_t)(block->entries + block->len - start) - rest.len;
            ph_array_push(&kept, (struct record){known.message, ph_bytes_of(start, len)});
        } else {
            is_replaced = true;
        }
    }
    int result = PH_OK;
    for (size_t i = 0; is_replaced && result == PH_OK && i < kept.count; i++) {
        ph_buf_bytes(&pass->entries, kept.items[i].bytes);
        result = end_record(pass, &kept.items[i].message, err);
    }
    if (is_replaced) {
        ph_array_push(&pass->replaced, *id);
    }
    ph_array_fini(&kept);
    return result;
}

static int filter_blocks(struct pass *pass, const struct ph_text_block_row *rows, size_t count,
                         bool is_merged, struct ph_error *err)
{
    const struct ph_mailboxes *mailboxes = pass->worker->mailboxes;
    int result = PH_OK;
    for (size_t first = 0; result == PH_OK && first < count; first += PH_TEXT_BLOCKS_AT_ONCE) {
        struct ph_text_block *blocks[PH_TEXT_BLOCKS_AT_ONCE];
        const size_t size = count - first < PH_TEXT_BLOCKS_AT_ONCE ? count - first : PH_TEXT_BLOCKS_AT_ONCE;
        result = ph_text_blocks_get(mailboxes->db, pass->worker->cache, rows + first, size, blocks, err);
        for (size_t i = 0; result == PH_OK && i < size; i++) {
            const struct ph_uuid *id = &rows[first + i].id;
            if (blocks[i] != NULL) {
                result = filter_block(pass, id, blocks[i], is_merged, err);
            } else if (ph_uuid_unix_us(id) + IN_FLIGHT_US < ph_real_us(mailboxes->clock)) {
                ph_array_push(&pass->replaced, *id);
            }
        }
        ph_text_blocks_release(blocks, size);
        result = result == PH_OK ? report(pass, 0, err) : result;
    }
    return result;
}

/* Moves the rows that MATCH to the front, in their order, and returns their number. */
static size_t move_to_front(const struct pass *pass, struct ph_text_block_row *rows, size_t count,
                            bool (*match)(const struct pass *pass, const struct ph_text_block_row *row))
{
    size_t front = 0;
    for (size_t i = 0; i < count; i++) {
        if (match(pass, &rows[i])) {
            const struct ph_text_block_row row = rows[i];
            rows[i] = rows[front];
            rows[front++] = row;
        }
    }
    return front;
}

/* ---- Removing entries ---- */

static bool is_expunged(const struct pass *pass, const void *id)
{
    return bsearch(id, pass->expunged, pass->expunged_count, sizeof *pass->expunged, ph_compare_ids) != NULL;
}

static bool keeps_unless_expunged(struct pass *pass, const struct ph_uuid *message)
{
    return !is_expunged(pass, message);
}

static bool has_expunged(const struct pass *pass, const struct ph_text_block_row *row)
{
    for (size_t at = 0; at + PH_UUID_BYTES <= row->ids.len; at += PH_UUID_BYTES) {
        if (is_expunged(pass, row->ids.ptr + at)) {
            return true;
        }
    }
    return false;
}

int ph_block_pass_remove(struct ph_block_worker *worker, const struct ph_uuid *mailbox, struct ph_uuid *ids,
                         size_t count, struct ph_error *err)
{
    if (count == 0) {
        return PH_OK;
    }
    struct pass pass;
    struct ph_text_block_row *rows;
    size_t row_count;
    qsort(ids, count, sizeof *ids, ph_compare_ids);
    pass_init(&pass, worker, mailbox);
    pass.keeps = keeps_unless_expunged;
    pass.expunged = ids;
    pass.expunged_count = count;
    int result =
        ph_store_text_blocks_list(worker->mailboxes->db, mailbox, true, &pass.arena, &rows, &row_count, err);
    if (result == PH_OK) {
        result = filter_blocks(&pass, rows, move_to_front(&pass, rows, row_count, has_expunged), false, err);
    }
    result = result == PH_OK ? flush(&pass, err) : result;
    pass_fini(&pass);
    return result;
}

/* ---- Updating ---- */

/* Keeps the first entry of each message that is in the mailbox. */
static bool keeps_if_listed(struct pass *pass, const struct ph_uuid *message)
{
    bool is_first = false;
    struct ph_hash_probe probe = ph_hash_index_probe(&pass->by_id, ph_hash_uuid(message));
    for (const uint32_t *at; (at = ph_hash_probe_next(&probe)) != NULL;) {
        if (ph_uuid_eq(&pass->roll.list[*at].id, message)) {
            is_first |= !pass->has_entry[*at];
            pass->has_entry[*at] = true;
        }
    }
    return is_first;
}

static int read_roll(struct pass *pass, struct ph_error *err)
{
    static const struct ph_access administrator = {.is_administrator = true};
    const struct ph_mailbox mailbox = {.id = *pass->mailbox};
    int result =
        ph_rolls_read(pass->worker->mailboxes, &administrator, &mailbox, 1, &pass->arena, &pass->roll, err);
    for (size_t i = 0; result == PH_OK && i < pass->roll.count; i++) {
        ph_hash_index_add(&pass->by_id, ph_hash_uuid(&pass->roll.list[i].id), (uint32_t)i);
    }
    pass->has_entry = ph_arena_zalloc(&pass->arena, (pass->roll.count + 1) * sizeof *pass->has_entry);
    return result;
}

struct batch {
    struct ph_arena arena;
    struct ph_message_row rows[ROWS_AT_ONCE];
    unsigned count;
};

static int take_row(const struct ph_message_row *row, void *ctx, struct ph_error *err)
{
    (void)err;
    struct batch *batch = ctx;
    if (batch->count < ROWS_AT_ONCE) {
        struct ph_message_row *copy = &batch->rows[batch->count++];
        *copy = *row;
        if (row->bodystructure.ptr != NULL) {
            copy->bodystructure = ph_arena_bytes(&batch->arena, row->bodystructure);
        }
    }
    return PH_OK;
}

static int read_ahead(struct ph_text_entry_maker *maker, struct ph_message_row *first, unsigned left,
                      struct ph_error *err)
{
    if (ph_content_ahead_peek(&maker->ahead, &first->message_id) != NULL) {
        return PH_OK;
    }
    struct ph_message_row *rows[PH_MESSAGES_AT_ONCE];
    unsigned count = 0;
    for (; count < left && count < PH_MESSAGES_AT_ONCE; count++) {
        rows[count] = &first[count];
    }
    return ph_content_ahead_fill(&maker->ahead, maker->mailboxes, rows, count, err);
}

static int add_entries(struct pass *pass, const struct ph_listing_run *runs, size_t count,
                       struct ph_error *err)
{
    struct ph_text_entry_maker *maker = &pass->worker->maker;
    struct batch batch = {.count = 0};
    ph_arena_init(&batch.arena, 0);
    int result = ph_store_message_listing(pass->worker->mailboxes->db, pass->mailbox, runs, count,
                                          PH_LISTING_STRUCTURE, take_row, &batch, err);
    for (unsigned i = 0; result == PH_OK && i < batch.count; i++) {
        struct ph_message_row *row = &batch.rows[i];
        result = read_ahead(maker, row, batch.count - i, err);
        result = result == PH_OK ? ph_text_entry_make(maker, row, err) : result;
        if (result == PH_OK && keeps_if_listed(pass, &row->message_id)) {
            ph_text_block_append(&pass->entries, (uint32_t)row->uid, ph_buf_view(&maker->entry));
            result = end_record(pass, &row->message_id, err);
            result = result == PH_OK ? report(pass, 1, err) : result;
        } else if (result == PH_ENOTFOUND) {
            result = report(pass, 0, err);
        }
    }
    ph_content_ahead_fini(&maker->ahead);
    ph_arena_fini(&batch.arena);
    return result;
}

static int add_missing(struct pass *pass, struct ph_error *err)
{
    const bool has_ranges = !pass->worker->mailboxes->caps.reads_by_key;
    for (size_t at = 0; at < pass->roll.count;) {
        struct ph_listing_run runs[ROWS_AT_ONCE];
        size_t count = 0;
        for (unsigned wanted = 0; at < pass->roll.count && wanted < ROWS_AT_ONCE; at++) {
            const uint64_t key = pass->roll.list[at].uid;
            if (pass->has_entry[at]) {
                continue;
            }
            if (has_ranges && count > 0 && runs[count - 1].last + 1 == key) {
                runs[count - 1].last = key;
            } else {
                runs[count++] = (struct ph_listing_run){key, key};
            }
            wanted++;
        }
        PH_TRY(count == 0 ? PH_OK : add_entries(pass, runs, count, err));
    }
    return PH_OK;
}

static bool is_large(const struct pass *pass, const struct ph_text_block_row *row)
{
    (void)pass;
    return row->bytes >= SMALL_BYTES;
}

/* Lists the blocks before the messages, so that an entry that another server adds in between is not taken for stale. */
int ph_block_pass_update(struct ph_block_worker *worker, const struct ph_uuid *mailbox, struct ph_error *err)
{
    struct ph_text_block_row *rows;
    size_t count;
    PH_LOCAL(pass_fini) struct pass pass;
    pass_init(&pass, worker, mailbox);
    pass.keeps = keeps_if_listed;
    PH_TRY(ph_store_text_blocks_list(worker->mailboxes->db, mailbox, false, &pass.arena, &rows, &count, err));
    PH_TRY(read_roll(&pass, err));
    const size_t large = move_to_front(&pass, rows, count, is_large);
    PH_TRY(filter_blocks(&pass, rows, large, false, err));
    if (large < count) {
        PH_TRY(filter_blocks(&pass, rows + large, count - large, count - large > 1, err));
    }
    PH_TRY(add_missing(&pass, err));
    return flush(&pass, err);
}
