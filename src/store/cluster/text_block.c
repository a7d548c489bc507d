/* SPDX-License-Identifier: Apache-2.0 */
#include "store/cluster/text_block.h"

#include "base/array.h"
#include "db/statement_ids.h"

static uint64_t number_at(const struct ph_rows *rows, unsigned column)
{
    int64_t number = 0;
    return ph_row_i64(rows, column, &number) && number > 0 ? (uint64_t)number : 0;
}

int ph_store_text_blocks_list(struct ph_db *db, const struct ph_uuid *mailbox, bool wants_ids,
                              struct ph_arena *arena, struct ph_text_block_row **out_list, size_t *out_count,
                              struct ph_error *err)
{
    struct ph_rows *rows;
    *out_list = NULL;
    *out_count = 0;
    int result =
        ph_db_query(db, &rows, err, wants_ids ? PH_STMT_TEXT_INDEX_LIST_IDS : PH_STMT_TEXT_INDEX_LIST,
                    ph_uuid_value(mailbox));
    if (result != PH_OK) {
        return result;
    }
    PH_ARRAY(struct ph_text_block_row) list = {0};
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_text_block_row row = {.bytes = number_at(rows, 1)};
        if (wants_ids && ph_row_bytes(rows, 2, &row.ids)) {
            row.ids = ph_arena_bytes(arena, row.ids);
        }
        if (ph_row_uuid(rows, 0, &row.id)) {
            ph_array_push(&list, row);
        }
    }
    ph_rows_end(&rows);
    if (result == PH_OK && list.count > 0) {
        *out_list = ph_arena_copy(arena, list.items, list.count * sizeof *list.items);
        *out_count = list.count;
    }
    ph_array_fini(&list);
    return result;
}

int ph_store_text_mailboxes(struct ph_db *db,
                            void (*each)(const struct ph_uuid *mailbox, uint64_t messages, uint64_t bytes,
                                         void *ctx),
                            void *ctx, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query_values(db, PH_STMT_TEXT_INDEX_WALK, NULL, 0, &rows, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_uuid current = {0};
    uint64_t messages = 0;
    uint64_t bytes = 0;
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_uuid mailbox = current;
        (void)ph_row_uuid(rows, 0, &mailbox);
        if (bytes > 0 && !ph_uuid_eq(&mailbox, &current)) {
            each(&current, messages, bytes, ctx);
            messages = 0;
            bytes = 0;
        }
        current = mailbox;
        messages += number_at(rows, 1);
        bytes += number_at(rows, 2);
    }
    ph_rows_end(&rows);
    if (result == PH_OK && bytes > 0) {
        each(&current, messages, bytes, ctx);
    }
    return result;
}

struct ph_db_read ph_store_text_block_read(const struct ph_uuid *block, struct ph_value *out_param)
{
    *out_param = ph_uuid_value(block);
    return (struct ph_db_read){PH_STMT_TEXT_BLOCK_GET, 1, out_param};
}

void ph_store_text_block_put(struct ph_plan *plan, const struct ph_uuid *mailbox,
                             const struct ph_text_block *block)
{
    ph_plan_add(plan, PH_STAGE_CONTENT, PH_STMT_TEXT_INDEX_PUT, ph_uuid_value(mailbox),
                ph_uuid_value(&block->id), ph_i64((int64_t)block->messages), ph_i64((int64_t)block->data.len),
                ph_blob(block->ids));
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_TEXT_BLOCK_PUT, ph_uuid_value(&block->id),
                ph_blob(block->data));
}

void ph_store_text_block_remove(struct ph_plan *plan, const struct ph_uuid *mailbox,
                                const struct ph_uuid *block)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_TEXT_BLOCK_DELETE, ph_uuid_value(block));
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_TEXT_INDEX_DELETE, ph_uuid_value(mailbox),
                ph_uuid_value(block));
}

void ph_store_text_remove_mailbox(struct ph_plan *plan, const struct ph_uuid *mailbox)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_TEXT_INDEX_DELETE_MAILBOX, ph_uuid_value(mailbox));
}
