/* SPDX-License-Identifier: Apache-2.0 */
/* The items of a record are 24 bytes each, sorted: the key in network byte order, then the message id. */
#include "store/cluster/deletion.h"

#include <endian.h>
#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "db/statement_ids.h"

enum { KEY_BYTES = 8, ITEM_BYTES = KEY_BYTES + PH_UUID_BYTES, DONE_TTL_SECONDS = 120 };

static _Thread_local const struct ph_uuid *revealed;

bool ph_store_has_deletions(const struct ph_db *db)
{
    const struct ph_db_traits *traits = ph_db_traits(db);
    return !traits->is_local && !traits->is_shared && !traits->has_conditions;
}

/* ---- Items ---- */

static void encode_item(const struct ph_uuid *message, uint64_t key, uint8_t out[ITEM_BYTES])
{
    const uint64_t ordered = htobe64(key);
    memcpy(out, &ordered, KEY_BYTES);
    memcpy(out + KEY_BYTES, message->b, PH_UUID_BYTES);
}

static int compare_items(const void *a, const void *b)
{
    return memcmp(a, b, ITEM_BYTES);
}

struct ph_bytes ph_deletion_encode(const struct ph_deletion_item *items, size_t count, struct ph_arena *arena)
{
    uint8_t *bytes = ph_arena_alloc(arena, count * ITEM_BYTES);
    for (size_t i = 0; i < count; i++) {
        encode_item(&items[i].message, items[i].key, bytes + (i * ITEM_BYTES));
    }
    qsort(bytes, count, ITEM_BYTES, compare_items);
    return ph_bytes_of(bytes, count * ITEM_BYTES);
}

struct ph_deletion_item ph_deletion_item_at(const struct ph_deletion *deletion, size_t index)
{
    const uint8_t *at = deletion->items.ptr + (index * ITEM_BYTES);
    struct ph_deletion_item item;
    memcpy(&item.key, at, KEY_BYTES);
    memcpy(item.message.b, at + KEY_BYTES, PH_UUID_BYTES);
    item.key = be64toh(item.key);
    return item;
}

bool ph_deletion_has(const struct ph_deletion *deletion, const struct ph_uuid *message, uint64_t key)
{
    uint8_t wanted[ITEM_BYTES];
    encode_item(message, key, wanted);
    return bsearch(wanted, deletion->items.ptr, deletion->count, ITEM_BYTES, compare_items) != NULL;
}

/* ---- Writing ---- */

/* The timestamp follows from the state, so a write that is repeated or arrives late cannot move the record back. */
void ph_store_deletion_put(struct ph_plan *plan, const struct ph_deletion *deletion)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_DELETION_PUT, ph_uuid_value(&deletion->mailbox),
                ph_uuid_value(&deletion->id), ph_i64(deletion->state), ph_i64((int64_t)deletion->count),
                ph_text(deletion->owner.text), ph_text(deletion->name), ph_blob(deletion->items),
                ph_i64((int64_t)(ph_uuid_unix_us(&deletion->id) + deletion->state)),
                ph_i64(deletion->state == PH_DELETION_DONE ? DONE_TTL_SECONDS : 0));
}

void ph_store_deletion_purge(struct ph_plan *plan, const struct ph_uuid *mailbox, uint64_t before_us)
{
    const struct ph_uuid bound = ph_uuid_first_of_us(before_us - 1);
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_DELETION_PURGE, ph_uuid_value(mailbox),
                ph_uuid_value(&bound), ph_i64((int64_t)(before_us + PH_DELETION_DONE)));
}

void ph_store_deletion_unlist(struct ph_plan *plan, const struct ph_uuid *mailbox,
                              const struct ph_deletion_item *items, size_t count, const struct ph_uuid *late,
                              size_t late_count, uint64_t time_us)
{
    uint64_t *keys = ph_arena_alloc(plan->arena, count * sizeof *keys);
    struct ph_uuid *ids = ph_arena_alloc(plan->arena, count * sizeof *ids);
    for (size_t i = 0; i < count; i++) {
        keys[i] = htobe64(items[i].key);
        ids[i] = items[i].message;
    }
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_DELETION_UNLIST, ph_uuid_value(mailbox),
                ph_list(keys, sizeof *keys, count, plan->arena),
                ph_list(ids, sizeof *ids, count, plan->arena), ph_i64((int64_t)time_us),
                late_count == 0 ? ph_null() : ph_list(late, sizeof *late, late_count, plan->arena));
}

/* ---- Reading records ---- */

void ph_deletions_fini(struct ph_deletions *deletions)
{
    if (deletions->list.count > 0) {
        ph_arena_fini(&deletions->arena);
    }
    ph_array_fini(&deletions->list);
}

static int take_records(struct ph_rows *rows, bool is_walk, struct ph_deletions *out, struct ph_error *err)
{
    int result;
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_deletion one = {0};
        struct ph_bytes *const columns[] = {&one.owner.text, &one.name, &one.items};
        int64_t state = -1;
        int64_t count = 0;
        bool is_valid = ph_row_uuid(rows, 0, &one.mailbox) && ph_row_uuid(rows, 1, &one.id) &&
                        ph_row_i64(rows, 2, &state) && ph_row_i64(rows, 3, &count);
        if (is_valid && !is_walk && !ph_row_bytes(rows, 6, &one.items) &&
            !ph_row_bytes(rows, 4, &one.owner.text)) {
            continue; /* it has not arrived: a read repair by the walk has copied only the columns that it reads */
        }
        for (unsigned i = 0; !is_walk && i < 3; i++) {
            is_valid = is_valid && ph_row_bytes(rows, 4 + i, columns[i]);
        }
        if (!is_valid || state < 0 || state > PH_DELETION_DONE || count <= 0 ||
            (!is_walk && one.items.len != (size_t)count * ITEM_BYTES)) {
            return ph_fail(err, PH_ECORRUPT, "a row of table deletions is damaged");
        }
        if (is_walk && state == PH_DELETION_DONE) {
            continue;
        }
        if (out->list.count == 0) {
            ph_arena_init(&out->arena, 0);
        }
        for (unsigned i = 0; !is_walk && i < 3; i++) {
            *columns[i] = ph_arena_bytes(&out->arena, *columns[i]);
        }
        one.state = (enum ph_deletion_state)state;
        one.count = (size_t)count;
        ph_array_push(&out->list, one);
    }
    return result;
}

static int take_list(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    (void)index;
    return take_records(rows, false, ctx, err);
}

int ph_store_deletion_get(struct ph_db *db, const struct ph_uuid *mailbox, const struct ph_uuid *id,
                          struct ph_deletions *out, struct ph_error *err)
{
    const struct ph_value params[] = {ph_uuid_value(mailbox), ph_uuid_value(id)};
    const struct ph_db_read read = {PH_STMT_DELETION_GET, 2, params};
    return ph_db_query_each(db, &read, 1, NULL, take_list, out, err);
}

static struct ph_db_read list_read(const struct ph_uuid *mailbox, bool is_sure, struct ph_value *out_param)
{
    *out_param = ph_uuid_value(mailbox);
    return (struct ph_db_read){is_sure ? PH_STMT_DELETION_LIST_SURE : PH_STMT_DELETION_LIST, 1, out_param};
}

int ph_store_deletion_list(struct ph_db *db, const struct ph_uuid *mailboxes, size_t count, bool is_sure,
                           struct ph_deletions *out, struct ph_error *err)
{
    if (count == 0 || !ph_store_has_deletions(db)) {
        return PH_OK;
    }
    PH_LOCAL_HEAP struct ph_value *params = ph_alloc(count * sizeof *params);
    PH_LOCAL_HEAP struct ph_db_read *reads = ph_alloc(count * sizeof *reads);
    for (size_t i = 0; i < count; i++) {
        reads[i] = list_read(&mailboxes[i], is_sure, &params[i]);
    }
    return ph_db_query_each(db, reads, count, NULL, take_list, out, err);
}

int ph_store_deletion_walk(struct ph_db *db, struct ph_deletions *out, struct ph_error *err)
{
    if (!ph_store_has_deletions(db)) {
        return PH_OK;
    }
    struct ph_rows *rows;
    int result = ph_db_query_values(db, PH_STMT_DELETION_WALK, NULL, 0, &rows, err);
    if (result == PH_OK) {
        result = take_records(rows, true, out, err);
        ph_rows_end(&rows);
    }
    return result;
}

/* ---- Skipping deleted rows ---- */

struct query {
    size_t mailbox_count;
    struct ph_deletions *deletions;
    int (*each)(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err);
    void *ctx;
};

static int take_query(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    const struct query *query = ctx;
    return index < query->mailbox_count ? take_records(rows, false, query->deletions, err)
                                        : query->each(rows, index - query->mailbox_count, query->ctx, err);
}

int ph_store_query_with_deletions(struct ph_db *db, const struct ph_uuid *mailboxes, size_t mailbox_count,
                                  bool is_sure, const struct ph_db_read *reads, size_t count,
                                  struct ph_deletions *out,
                                  int (*each)(struct ph_rows *rows, size_t index, void *ctx,
                                              struct ph_error *err),
                                  void *ctx, struct ph_error *err)
{
    if (count == 0 || mailbox_count == 0 || !ph_store_has_deletions(db) ||
        (mailbox_count == 1 && ph_store_deletions_are_revealed(mailboxes))) {
        return ph_db_query_each(db, reads, count, NULL, each, ctx, err);
    }
    struct query query = {mailbox_count, out, each, ctx};
    PH_LOCAL_HEAP struct ph_value *params = ph_alloc(mailbox_count * sizeof *params);
    PH_LOCAL_HEAP struct ph_db_read *all = ph_alloc((mailbox_count + count) * sizeof *all);
    for (size_t i = 0; i < mailbox_count; i++) {
        all[i] = list_read(&mailboxes[i], is_sure, &params[i]);
    }
    memcpy(all + mailbox_count, reads, count * sizeof *reads);
    return ph_db_query_each(db, all, mailbox_count + count, NULL, take_query, &query, err);
}

bool ph_deletions_hide(const struct ph_deletions *deletions, const struct ph_uuid *mailbox,
                       const struct ph_uuid *message, uint64_t key)
{
    for (size_t i = 0; i < deletions->list.count; i++) {
        const struct ph_deletion *one = &deletions->list.items[i];
        if (ph_uuid_eq(&one->mailbox, mailbox) && ph_deletion_has(one, message, key)) {
            return true;
        }
    }
    return false;
}

int ph_rows_next_undeleted(struct ph_rows *rows, const struct ph_deletions *deletions,
                           const struct ph_uuid *mailbox, const struct ph_uuid *message, struct ph_error *err)
{
    int64_t key;
    int result;
    do {
        result = ph_rows_next(rows, err);
    } while (result == 1 && deletions != NULL && deletions->list.count > 0 && ph_row_i64(rows, 0, &key) &&
             ph_deletions_hide(deletions, mailbox, message, (uint64_t)key));
    return result;
}

void ph_store_deletions_reveal(const struct ph_uuid *mailbox)
{
    revealed = mailbox;
}

bool ph_store_deletions_are_revealed(const struct ph_uuid *mailbox)
{
    return revealed != NULL && ph_uuid_eq(revealed, mailbox);
}

/* ---- Finding the listing rows to delete ---- */

static void take_listed(const struct ph_rows *rows, const struct ph_deletion_search *search)
{
    struct ph_message_row row = {.mailbox_id = *search->mailbox, .has_uid = true};
    int64_t key;
    int64_t written_us;
    bool is_marked = false;
    if (ph_row_i64(rows, 0, &key) && ph_row_i64(rows, 2, &written_us) &&
        ph_row_uuid(rows, 6, &row.message_id)) {
        row.uid = (uint64_t)key;
        row.written_us = (uint64_t)written_us;
        row.has_save_date = ph_row_i64(rows, 1, &row.save_date_ms);
        row.has_internal_date = ph_row_i64(rows, 5, &row.internal_date_ms);
        (void)ph_row_bool(rows, 3, &is_marked);
        if (ph_row_bytes(rows, 4, &row.envelope) && row.envelope.len == 0) {
            row.envelope = PH_BYTES("");
        }
        search->listed(&row, is_marked, search->ctx);
    }
}

static int take_found(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    const struct ph_deletion_search *search = ctx;
    int result;
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_uuid message;
        int64_t written_us;
        if (index == 0) {
            take_listed(rows, search);
        } else if (ph_row_uuid(rows, 0, &message) && ph_row_i64(rows, 1, &written_us)) {
            search->in_maildrop(&message, (uint64_t)written_us, search->ctx);
        }
    }
    return result;
}

int ph_store_deletion_find(struct ph_db *db, const struct ph_deletion_search *search, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_value listing[] = {ph_uuid_value(search->mailbox), ph_i64((int64_t)search->first),
                                 ph_i64((int64_t)search->last), ph_i64((int64_t)search->limit)};
    struct ph_value maildrop[] = {listing[0], ph_null()};
    struct ph_db_read reads[] = {{PH_STMT_DELETION_FIND_RANGE, 4, listing},
                                 {PH_STMT_DELETION_FIND_TIMES, 2, maildrop}};
    if (search->keys != NULL) {
        uint64_t *ordered = ph_arena_alloc(&arena, search->count * sizeof *ordered);
        for (size_t i = 0; i < search->count; i++) {
            ordered[i] = htobe64(search->keys[i]);
        }
        listing[1] = ph_list(ordered, sizeof *ordered, search->count, &arena);
        reads[0] = (struct ph_db_read){PH_STMT_DELETION_FIND_KEYS, 2, listing};
    }
    if (search->ids != NULL) {
        maildrop[1] = ph_list(search->ids, sizeof *search->ids, search->count, &arena);
    }
    struct ph_deletion_search context = *search;
    return ph_db_query_each(db, reads, search->ids != NULL ? 2 : 1, NULL, take_found, &context, err);
}
