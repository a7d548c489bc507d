/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A walk goes by turns through blocks that follow each other and through the rows between them. One read is ended before the next
 * begins: each holds a connection.
 */
#include "store/mailbox/index.h"

#include "db/statement_ids.h"
#include "store/mailbox/index_entries.h"

enum { BLOCK_UIDS = 512 /* as the triggers have it */, BLOCKS_AT_ONCE = 32, ARENA_BYTES = 32 << 10 };
enum { COLUMN_BLOCK = PH_MESSAGE_COUNTS_VALUES, COLUMN_LAST_UID, COLUMN_ENTRIES };
enum { SUM_LOOSE_MAX = 4 * BLOCK_UIDS };
enum { IS_ENOUGH = 1 }; /* ends a walk, and is no error */

static const uint64_t UID_MAX = UINT32_MAX - 1;

/* ---- Walking ---- */

static int walk_rows(struct ph_db *db, const struct ph_uuid *mailbox_id, struct ph_index_walk *walk,
                     uint64_t until, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_MESSAGE_ID_VIEW, ph_uuid_value(mailbox_id),
                             ph_i64((int64_t)walk->after), ph_i64(INT64_MAX));
    while (result == PH_OK && (result = ph_rows_next(rows, err)) == 1) {
        struct ph_message_viewed message;
        result = ph_store_message_view_row(rows, &message)
                     ? PH_OK
                     : ph_fail(err, PH_ECORRUPT, "messageIdTable: a row has no uid or messageId");
        if (result != PH_OK || message.uid > until) {
            break;
        }
        walk->loose++;
        result = walk->each(&message, walk->ctx, err);
    }
    ph_rows_end(&rows);
    walk->after = until;
    return result;
}

static int walk_entries(struct ph_bytes entries, struct ph_index_walk *walk, struct ph_error *err)
{
    struct ph_message_viewed message;
    int result = PH_OK;
    while (result == PH_OK && ph_index_entry_next(&entries, &message)) {
        result = message.uid > walk->after ? walk->each(&message, walk->ctx, err) : PH_OK;
    }
    return result;
}

/* The block that stands. Where it is of no use here, *OUT_UNTIL says how far rows have to be read first. */
static int walk_block(const struct ph_rows *rows, struct ph_index_walk *walk, struct ph_message_counts *sum,
                      struct ph_arena *arena, uint64_t *out_until, struct ph_error *err)
{
    int64_t block;
    int64_t last;
    struct ph_message_counts counts;
    if (!ph_message_counts_take(rows, &counts) || !ph_row_i64(rows, COLUMN_BLOCK, &block) ||
        !ph_row_i64(rows, COLUMN_LAST_UID, &last) || last <= (int64_t)walk->after ||
        last / BLOCK_UIDS != block) {
        return PH_OK;
    }
    const uint64_t before = block == 0 ? 0 : (uint64_t)block * BLOCK_UIDS - 1;
    struct ph_bytes entries = {NULL, 0};
    if (before <= walk->after && sum == NULL && ph_row_bytes(rows, COLUMN_ENTRIES, &entries)) {
        ph_arena_reset(arena);
        entries = ph_index_entries_decompress(entries, arena);
    }
    if (sum == NULL ? entries.len == 0 : before != walk->after) {
        *out_until = before > walk->after ? before : (uint64_t)last;
        return PH_OK;
    }
    if (sum != NULL) {
        ph_message_counts_add(sum, &counts);
    }
    int result = walk_entries(entries, walk, err);
    walk->after = (uint64_t)last;
    return result;
}

/* An index that cannot be read is as none: the rows say what is wrong, if anything is with them. */
static int walk_blocks(struct ph_db *db, const struct ph_uuid *mailbox_id, struct ph_index_walk *walk,
                       struct ph_message_counts *sum, uint64_t *out_until, struct ph_error *err)
{
    struct ph_error ignored;
    struct ph_rows *rows;
    *out_until = UID_MAX;
    if (ph_db_query(db, &rows, &ignored,
                    sum == NULL ? PH_STMT_MAILBOX_INDEX_LIST : PH_STMT_MAILBOX_INDEX_COUNTS,
                    ph_uuid_value(mailbox_id), ph_i64((int64_t)(walk->after + 1) / BLOCK_UIDS)) != PH_OK) {
        return PH_OK;
    }
    struct ph_arena arena;
    ph_arena_init(&arena, ARENA_BYTES);
    int result = PH_OK;
    while (result == PH_OK && *out_until == UID_MAX && ph_rows_next(rows, &ignored) == 1) {
        result = walk_block(rows, walk, sum, &arena, out_until, err);
    }
    ph_arena_fini(&arena);
    ph_rows_end(&rows);
    return result;
}

/* With SUM, blocks are added to that, and the walk has loose messages alone. */
static int walk_all(struct ph_db *db, const struct ph_uuid *mailbox_id, struct ph_index_walk *walk,
                    struct ph_message_counts *sum, struct ph_error *err)
{
    int result = PH_OK;
    while (result == PH_OK && walk->after < UID_MAX) {
        uint64_t until;
        result = walk_blocks(db, mailbox_id, walk, sum, &until, err);
        if (result == PH_OK) {
            result = walk_rows(db, mailbox_id, walk, until, err);
        }
    }
    return result;
}

int ph_store_index_walk(struct ph_db *db, const struct ph_uuid *mailbox_id, struct ph_index_walk *walk,
                        struct ph_error *err)
{
    return walk_all(db, mailbox_id, walk, NULL, err);
}

static int count_loose(const struct ph_message_viewed *message, void *ctx, struct ph_error *err)
{
    struct ph_index_sum *sum = ctx;
    ph_message_counts_note(&sum->counts, message->flags, message->size, 1);
    sum->last_loose_uid = message->uid;
    return ++sum->loose <= SUM_LOOSE_MAX
               ? PH_OK
               : ph_fail(err, PH_ELIMIT, "too many messages are missing from the mailbox index");
}

int ph_store_index_sum(struct ph_db *db, const struct ph_uuid *mailbox_id, struct ph_index_sum *out_sum,
                       struct ph_error *err)
{
    struct ph_index_walk walk = {.each = count_loose, .ctx = out_sum};
    *out_sum = (struct ph_index_sum){.loose = 0};
    return walk_all(db, mailbox_id, &walk, &out_sum->counts, err);
}

/* ---- Renewing ---- */

/* The next blocks that have loose messages. */
struct wanted {
    struct ph_index_walk walk;
    size_t loose; /* of the walk, at the last message */
    uint64_t last_uids[BLOCKS_AT_ONCE];
    unsigned count;
};

static int note_wanted(const struct ph_message_viewed *message, void *ctx, struct ph_error *err)
{
    (void)err;
    struct wanted *wanted = ctx;
    const bool is_loose = wanted->walk.loose > wanted->loose;
    wanted->loose = wanted->walk.loose;
    if (wanted->count > 0) {
        uint64_t *last = &wanted->last_uids[wanted->count - 1];
        if (*last / BLOCK_UIDS == message->uid / BLOCK_UIDS) {
            *last = message->uid;
            return PH_OK;
        }
        *last |= BLOCK_UIDS - 1;
    }
    if (wanted->count == BLOCKS_AT_ONCE) {
        return IS_ENOUGH;
    }
    if (is_loose) {
        wanted->last_uids[wanted->count++] = message->uid;
    }
    return PH_OK;
}

struct block {
    struct ph_message_counts counts;
    struct ph_buf entries;
};

static int put_entry(const struct ph_message_viewed *message, void *ctx, struct ph_error *err)
{
    (void)err;
    struct block *block = ctx;
    ph_message_counts_note(&block->counts, message->flags, message->size, 1);
    ph_index_entry_put(&block->entries, message);
    return PH_OK;
}

static int plan_block(struct ph_db *db, const struct ph_uuid *mailbox_id, uint64_t last_uid,
                      struct ph_plan *plan, struct ph_error *err)
{
    const uint64_t number = last_uid / BLOCK_UIDS;
    struct block block = {.entries = PH_BUF(PH_INDEX_ENTRIES_BYTES_MAX)};
    struct ph_index_walk walk = {
        .each = put_entry, .ctx = &block, .after = number == 0 ? 0 : number * BLOCK_UIDS - 1};
    int result = walk_rows(db, mailbox_id, &walk, last_uid, err);
    if (result == PH_OK && !block.entries.has_overflowed) {
        struct ph_arena arena;
        ph_arena_init(&arena, 0);
        struct ph_value values[3 + PH_MESSAGE_COUNTS_VALUES] = {
            ph_uuid_value(mailbox_id), ph_i64((int64_t)number),
            ph_blob(ph_index_entries_compress(ph_buf_view(&block.entries), &arena))};
        ph_message_counts_values(&block.counts, values + 3);
        ph_plan_add_values(plan, PH_STAGE_PROJECTION, PH_STMT_MAILBOX_INDEX_FILL, 0, values,
                           sizeof values / sizeof values[0]);
        ph_arena_fini(&arena);
    }
    ph_buf_fini(&block.entries);
    return result;
}

static int make_blocks(struct ph_db *db, const struct ph_uuid *mailbox_id, const struct wanted *wanted,
                       struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    for (unsigned i = 0; i < wanted->count; i++) {
        const int64_t last_uid = (int64_t)wanted->last_uids[i];
        ph_plan_add(&plan, PH_STAGE_PROJECTION, PH_STMT_MAILBOX_INDEX_BEGIN, ph_uuid_value(mailbox_id),
                    ph_i64(last_uid / BLOCK_UIDS), ph_i64(last_uid - last_uid % BLOCK_UIDS),
                    ph_i64(last_uid));
    }
    int result = ph_db_apply(db, &plan, err);
    ph_plan_init(&plan, &arena);
    for (unsigned i = 0; result == PH_OK && i < wanted->count; i++) {
        result = plan_block(db, mailbox_id, wanted->last_uids[i], &plan, err);
    }
    if (result == PH_OK) {
        result = ph_db_apply(db, &plan, err);
    }
    ph_arena_fini(&arena);
    return result;
}

int ph_store_index_renew(struct ph_db *db, const struct ph_uuid *mailbox_id, const atomic_bool *is_stopping,
                         struct ph_error *err)
{
    uint64_t after = 0;
    while (!atomic_load(is_stopping)) {
        struct wanted wanted = {.walk = {.each = note_wanted, .ctx = &wanted, .after = after}};
        const int walked = ph_store_index_walk(db, mailbox_id, &wanted.walk, err);
        if (walked < 0 || wanted.count == 0) {
            return walked;
        }
        int result = make_blocks(db, mailbox_id, &wanted, err);
        if (result != PH_OK || walked != IS_ENOUGH) {
            return result;
        }
        after = wanted.last_uids[wanted.count - 1];
    }
    return PH_OK;
}
