/* SPDX-License-Identifier: Apache-2.0 */
#include "store/cluster/allotment.h"

#include <endian.h>
#include <stdlib.h>

#include "db/statement_ids.h"

enum { ITEM_BYTES = 13, IS_NEW = 1, IS_GONE = 2 };

/* ---- What a batch or a mark is about: a flag, the key and the UID of each, big-endian ---- */

struct ph_bytes ph_allotted_encode(struct ph_arena *arena, const struct ph_allotted *list, size_t count)
{
    uint8_t *octets = ph_arena_alloc(arena, count * ITEM_BYTES + 1);
    for (size_t i = 0; i < count; i++) {
        uint8_t *at = octets + i * ITEM_BYTES;
        uint64_t key = htobe64(list[i].key);
        uint32_t uid = htobe32(list[i].uid);
        at[0] = (list[i].is_new ? IS_NEW : 0) | (list[i].is_gone ? IS_GONE : 0);
        memcpy(at + 1, &key, sizeof key);
        memcpy(at + 9, &uid, sizeof uid);
    }
    return ph_bytes_of(octets, count * ITEM_BYTES);
}

size_t ph_allotted_decode(struct ph_bytes changes, struct ph_arena *arena, struct ph_allotted **out_list)
{
    size_t count = changes.len / ITEM_BYTES;
    *out_list = ph_arena_alloc(arena, (count + 1) * sizeof **out_list);
    for (size_t i = 0; i < count; i++) {
        const uint8_t *at = changes.ptr + i * ITEM_BYTES;
        uint64_t key;
        uint32_t uid;
        memcpy(&key, at + 1, sizeof key);
        memcpy(&uid, at + 9, sizeof uid);
        (*out_list)[i] =
            (struct ph_allotted){be64toh(key), be32toh(uid), (at[0] & IS_NEW) != 0, (at[0] & IS_GONE) != 0};
    }
    return count;
}

const struct ph_allotted *ph_allotted_find(const struct ph_allotted *list, size_t count, uint64_t key)
{
    size_t low = 0;
    size_t high = count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (list[middle].key < key) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low < count && list[low].key == key ? &list[low] : NULL;
}

/* ---- The mailbox's own row, and batches ---- */

struct ph_db_read ph_store_allotment_read(const struct ph_uuid *mailbox, uint64_t modseq, bool is_everywhere,
                                          struct ph_value out_params[2])
{
    out_params[0] = ph_uuid_value(mailbox);
    out_params[1] = ph_i64(-(int64_t)modseq);
    return (struct ph_db_read){is_everywhere ? PH_STMT_ALLOTMENT_GET_EVERYWHERE : PH_STMT_ALLOTMENT_GET, 2,
                               out_params};
}

struct ph_db_read ph_store_allotment_read_last(const struct ph_uuid *mailbox, bool is_everywhere,
                                               struct ph_value out_params[2])
{
    struct ph_db_read read = ph_store_allotment_read(mailbox, 0, is_everywhere, out_params);
    read.stmt = is_everywhere ? PH_STMT_ALLOTMENT_LAST_EVERYWHERE : PH_STMT_ALLOTMENT_LAST;
    return read;
}

static uint64_t number_at(const struct ph_rows *rows, unsigned column)
{
    int64_t number;
    return ph_row_i64(rows, column, &number) && number > 0 ? (uint64_t)number : 0;
}

int ph_store_allotment_take(struct ph_rows *rows, struct ph_arena *arena, struct ph_allotment *out_allotment,
                            struct ph_error *err)
{
    int result;
    out_allotment->modseq = 0;
    out_allotment->uid_next = 1;
    out_allotment->since_ms = 0;
    out_allotment->made_ms = 0;
    out_allotment->batch_count = 0;
    while ((result = ph_rows_next(rows, err)) == 1) {
        int64_t key;
        struct ph_bytes changes = {NULL, 0};
        if (!ph_row_i64(rows, 0, &key)) {
            return ph_fail(err, PH_ECORRUPT, "messageIdTable: a row has no uid");
        }
        if (key == INT64_MIN) {
            out_allotment->modseq = number_at(rows, 1);
            out_allotment->uid_next = number_at(rows, 2);
            out_allotment->since_ms = number_at(rows, 3);
            out_allotment->made_ms = number_at(rows, 4);
        } else if (ph_row_bytes(rows, 5, &changes) && out_allotment->batch_count < PH_ALLOTMENT_BATCHES) {
            struct ph_allotment_batch *batch = &out_allotment->batches[out_allotment->batch_count++];
            batch->modseq = (uint64_t)-key;
            batch->count = ph_allotted_decode(changes, arena, &batch->list);
        }
    }
    return result;
}

int ph_store_allotment_get(struct ph_db *db, const struct ph_uuid *mailbox, struct ph_arena *arena,
                           struct ph_allotment *out_allotment, struct ph_error *err)
{
    struct ph_rows *rows;
    int result =
        ph_db_query(db, &rows, err, PH_STMT_ALLOTMENT_GET_EVERYWHERE, ph_uuid_value(mailbox), ph_i64(0));
    if (result == PH_OK) {
        result = ph_store_allotment_take(rows, arena, out_allotment, err);
        ph_rows_end(&rows);
    }
    return result;
}

int ph_store_allotment_history(struct ph_db *db, const struct ph_uuid *mailbox, uint64_t modseq,
                               bool (*each)(const struct ph_allotment_batch *batch, void *ctx), void *ctx,
                               uint64_t *out_modseq, struct ph_error *err)
{
    struct ph_rows *rows;
    struct ph_arena arena;
    *out_modseq = 0;
    int result = ph_db_query(db, &rows, err, PH_STMT_ALLOTMENT_HISTORY, ph_uuid_value(mailbox),
                             ph_i64(-(int64_t)modseq));
    if (result != PH_OK) {
        return result;
    }
    ph_arena_init(&arena, 0);
    bool goes_on = true;
    while (goes_on && (result = ph_rows_next(rows, err)) == 1) {
        int64_t key = 0;
        struct ph_bytes changes = {NULL, 0};
        ph_arena_reset(&arena);
        if (ph_row_i64(rows, 0, &key) && key == INT64_MIN) {
            *out_modseq = number_at(rows, 1);
        } else if (ph_row_bytes(rows, 5, &changes)) {
            struct ph_allotment_batch batch = {.modseq = (uint64_t)-key};
            batch.count = ph_allotted_decode(changes, &arena, &batch.list);
            goes_on = each(&batch, ctx);
        }
    }
    ph_arena_fini(&arena);
    ph_rows_end(&rows);
    return result < 0 ? result : PH_OK;
}

void ph_store_allotment_advance(struct ph_plan *plan, const struct ph_uuid *mailbox,
                                const struct ph_allotment *before, const struct ph_allotment *after)
{
    ph_plan_require(plan, PH_ECONFLICT, PH_STAGE_TRUTH, PH_STMT_ALLOTMENT_ADVANCE, ph_uuid_value(mailbox),
                    ph_i64(INT64_MIN), ph_i64((int64_t)after->modseq), ph_i64((int64_t)after->uid_next),
                    ph_time_ms((int64_t)after->since_ms), ph_time_ms((int64_t)after->made_ms),
                    before->modseq == 0 ? ph_null() : ph_i64((int64_t)before->modseq));
}

void ph_store_allotment_add_batch(struct ph_plan *plan, const struct ph_uuid *mailbox, uint64_t modseq,
                                  const struct ph_allotted *list, size_t count)
{
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_ALLOTMENT_BATCH_INSERT, ph_uuid_value(mailbox),
                ph_i64(-(int64_t)modseq), ph_blob(ph_allotted_encode(plan->arena, list, count)));
}

void ph_store_allotment_number(struct ph_plan *plan, const struct ph_uuid *mailbox, uint64_t key,
                               uint32_t uid, uint64_t modseq)
{
    if (uid == 0) {
        ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_ALLOTMENT_MODSEQ_SET, ph_uuid_value(mailbox),
                    ph_i64((int64_t)key), ph_i64((int64_t)modseq));
    } else {
        ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_ALLOTMENT_UID_SET, ph_uuid_value(mailbox),
                    ph_i64((int64_t)key), ph_i64(uid), ph_i64((int64_t)modseq));
    }
}

int ph_store_allotment_begun(struct ph_db *db, uint64_t *out_ms, struct ph_error *err)
{
    struct ph_rows *rows;
    struct ph_bytes value;
    char text[24] = "";
    int result = ph_db_query(db, &rows, err, PH_STMT_SETTING_GET, ph_text_str(PH_ALLOTMENT_BEGUN));
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1 && ph_row_bytes(rows, 0, &value) && value.len > 0 && value.len < sizeof text) {
        memcpy(text, value.ptr, value.len);
    }
    ph_rows_end(&rows);
    *out_ms = strtoull(text, NULL, 10);
    return result < 0 ? result : PH_OK;
}

/* ---- Messages and marks ---- */

struct ph_db_read ph_store_allotment_list(const struct ph_uuid *mailbox, uint64_t first, uint64_t last,
                                          bool is_everywhere, struct ph_value out_params[3])
{
    out_params[0] = ph_uuid_value(mailbox);
    out_params[1] = ph_i64((int64_t)first);
    out_params[2] = ph_i64((int64_t)last);
    return (struct ph_db_read){is_everywhere ? PH_STMT_ALLOTMENT_LIST_EVERYWHERE : PH_STMT_ALLOTMENT_LIST, 3,
                               out_params};
}

/* A list<bigint> in the form of the protocol. */
struct ph_db_read ph_store_allotment_list_of(const struct ph_uuid *mailbox, const uint64_t *keys,
                                             size_t count, bool is_everywhere, struct ph_arena *arena)
{
    uint64_t *octets = ph_arena_alloc(arena, (count + 1) * sizeof *octets);
    struct ph_value *params = ph_arena_alloc(arena, 2 * sizeof *params);
    for (size_t i = 0; i < count; i++) {
        octets[i] = htobe64(keys[i]);
    }
    params[0] = ph_uuid_value(mailbox);
    params[1] = ph_list(octets, sizeof octets[0], count, arena);
    return (struct ph_db_read){
        is_everywhere ? PH_STMT_ALLOTMENT_LIST_OF_EVERYWHERE : PH_STMT_ALLOTMENT_LIST_OF, 2, params};
}

/* False: what a late change left of a row that was deleted. */
static bool take_row(const struct ph_rows *rows, struct ph_allotment_row *out_row)
{
    *out_row = (struct ph_allotment_row){0};
    if (ph_store_message_view_row(rows, &out_row->message)) {
        uint64_t uid = number_at(rows, 13);
        uint64_t key = out_row->message.uid;
        uid = uid == 0 && key < UINT32_MAX ? key : uid;
        out_row->uid = uid < UINT32_MAX ? (uint32_t)uid : 0;
        return true;
    }
    int64_t number;
    out_row->is_mark = ph_row_i64(rows, 0, &number) && ph_row_bytes(rows, 14, &out_row->changes);
    out_row->message.uid = (uint64_t)number;
    out_row->is_over = ph_row_i64(rows, 2, &number);
    out_row->message.modseq = number_at(rows, 2);
    out_row->is_counted = out_row->message.modseq > 0;
    return out_row->is_mark;
}

int ph_store_allotment_list_take(struct ph_rows *rows,
                                 int (*each)(const struct ph_allotment_row *row, void *ctx,
                                             struct ph_error *err),
                                 void *ctx, struct ph_error *err)
{
    int result;
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_allotment_row row;
        result = take_row(rows, &row) ? each(&row, ctx, err) : PH_OK;
        if (result != PH_OK) {
            break;
        }
    }
    return result;
}

void ph_store_allotment_mark(struct ph_plan *plan, const struct ph_uuid *mailbox, uint64_t key,
                             const struct ph_allotted *list, size_t count)
{
    ph_plan_add(plan, PH_STAGE_CONTENT, PH_STMT_ALLOTMENT_MARK_INSERT, ph_uuid_value(mailbox),
                ph_i64((int64_t)key), ph_blob(ph_allotted_encode(plan->arena, list, count)));
    ph_plan_add(plan, PH_STAGE_END, PH_STMT_ALLOTMENT_MARK_END, ph_uuid_value(mailbox), ph_i64((int64_t)key));
}

void ph_store_allotment_count_mark(struct ph_plan *plan, const struct ph_uuid *mailbox, uint64_t key,
                                   uint64_t modseq)
{
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_ALLOTMENT_MARK_COUNT, ph_uuid_value(mailbox),
                ph_i64((int64_t)key), ph_i64((int64_t)modseq));
}
