/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Each duplicate is a plan of its own, like a delivery. Small ones are applied in parallel. A group is bounded in bytes because a
 * plan takes its UID when it is built, and must be applied soon after.
 */
#include "mailbox/cluster/copy_duplicate.h"

#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "mailbox/cluster/backend.h"
#include "mailbox/message/expunge-private.h"
#include "mailbox/message/properties.h"
#include "mailbox/news.h"
#include "mailbox/user/james_usage.h"
#include "mailbox/user/quota.h"

enum { GROUP_MAX = 16, GROUP_BYTES_MAX = 1 << 20, READ_BYTES = 64 << 10 };

struct group {
    struct ph_plan plans[GROUP_MAX];
    struct ph_arena arenas[GROUP_MAX]; /* one each: completions run on several threads */
    size_t count;
    uint64_t bytes;
};

/* PH_ENOTFOUND: the message was expunged after its row was read. */
static int read_content(struct ph_mailboxes *mailboxes, struct ph_message_row *row, struct ph_spool *spool,
                        struct ph_error *err)
{
    struct ph_message_reader reader = {0};
    struct ph_buf piece = PH_BUF(READ_BYTES);
    int result = ph_message_row_complete(mailboxes, row, err);
    if (result == PH_OK) {
        result = ph_message_row_open(mailboxes, row, PH_MESSAGE_WHOLE, &reader, err);
    }
    while (result == PH_OK && spool->size < row->full_content_octets) {
        ph_buf_clear(&piece);
        result = ph_message_read(mailboxes, &reader, READ_BYTES, &piece, err);
        if (result == PH_OK && piece.len == 0) {
            result = ph_fail(err, PH_ECORRUPT, "the content of a message is shorter than its recorded size");
        }
        if (result == PH_OK) {
            result = ph_spool_write(spool, ph_buf_view(&piece), err);
        }
    }
    ph_message_close(&reader);
    ph_buf_fini(&piece);
    return result;
}

/* Give ROW a new id, and store SPOOL as its content. */
static int put_content(struct ph_mailboxes *mailboxes, struct ph_spool *spool, struct ph_message_row *row,
                       struct ph_plan *plan, struct ph_error *err)
{
    const uint64_t header_bytes = row->body_start_octet;
    row->message_id = ph_uuid_gen_like(mailboxes->ids, &row->message_id);
    struct ph_blob_item items[2] = {
        {.kind = PH_BLOB_HEADER,
         .content = {.spool = spool, .length = header_bytes},
         .references = 1,
         .message = &row->message_id},
        {.kind = PH_BLOB_BODY,
         .content = {.spool = spool, .offset = header_bytes, .length = spool->size - header_bytes},
         .references = 1},
    };
    int result = ph_blob_put_all(mailboxes->blobs, plan, items, 2, err);
    row->header_content = items[0].id;
    row->body_content = items[1].id;
    return result;
}

static int build_plan(struct ph_transfer *transfer, size_t index, const struct ph_message_state *source,
                      struct ph_plan *plan, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = transfer->mailboxes;
    const struct ph_message_kept kept = ph_rights_kept(transfer->to_rights, &source->kept);
    const bool needs_quota = !transfer->is_move || !ph_id_eq(transfer->from->user, transfer->to->user);
    struct ph_message_row row = source->row;
    PH_LOCAL(ph_spool_fini) struct ph_spool spool;
    ph_spool_init(&spool, mailboxes->spool_directory, GROUP_BYTES_MAX, UINT64_MAX);
    PH_TRY(read_content(mailboxes, &row, &spool, err));
    const struct ph_blob_content whole = {.spool = &spool, .length = spool.size};
    PH_TRY(ph_message_properties(mailboxes, &whole, plan->arena, &row.properties, err));
    if (needs_quota) {
        const struct ph_usage usage = {1, row.full_content_octets};
        PH_TRY(ph_quota_take(mailboxes, transfer->to->user, &usage, PH_QUOTA_KEEP, plan, err));
    }
    PH_TRY(put_content(mailboxes, &spool, &row, plan, err));
    ph_james_usage_add(mailboxes, transfer->to->user, &(struct ph_usage){1, row.full_content_octets}, plan);
    transfer->copy_ids[index] = row.message_id;
    return ph_append_duplicate(mailboxes, &row, &kept, &transfer->to->id, &transfer->numbers[index], plan,
                               err);
}

static int add_to_group(struct group *group, struct ph_transfer *transfer, size_t index,
                        const struct ph_message_state *source, struct ph_error *err)
{
    struct ph_plan *plan = &group->plans[group->count];
    ph_arena_init(&group->arenas[group->count], 0);
    ph_plan_init(plan, &group->arenas[group->count]);
    int result = build_plan(transfer, index, source, plan, err);
    if (result != PH_OK) {
        ph_quota_give_back(plan);
        ph_arena_fini(plan->arena);
        return result == PH_ENOTFOUND ? PH_OK : result;
    }
    group->count++;
    group->bytes += source->row.full_content_octets;
    return PH_OK;
}

/* Apply and empty the group. Return EARLIER if that is a failure, else the first failure of a plan. */
static int apply_group(struct group *group, struct ph_db *db, int earlier, struct ph_error *err)
{
    int results[GROUP_MAX];
    int result = earlier;
    ph_db_apply_each(db, group->plans, group->count, results);
    for (size_t i = 0; i < group->count; i++) {
        if (result == PH_OK && results[i] != PH_OK) {
            result = results[i];
            *err = group->plans[i].error;
        }
        ph_arena_fini(&group->arenas[i]);
    }
    group->count = 0;
    group->bytes = 0;
    return result;
}

static int add_duplicates(struct ph_transfer *transfer, const struct ph_message_state *sources,
                          struct ph_error *err)
{
    struct ph_db *db = transfer->mailboxes->db;
    PH_LOCAL_HEAP struct group *group = ph_zalloc(sizeof *group);
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < transfer->count; i++) {
        const struct ph_message_row *row = &sources[i].row;
        const bool fits = row->has_full_content_octets && group->count < GROUP_MAX &&
                          group->bytes + row->full_content_octets <= GROUP_BYTES_MAX;
        if (sources[i].exists && !fits) {
            result = apply_group(group, db, result, err);
        }
        if (sources[i].exists && result == PH_OK) {
            result = add_to_group(group, transfer, i, &sources[i], err);
        }
    }
    return apply_group(group, db, result, err);
}

static int remove_sources(const struct ph_transfer *transfer, struct ph_arena *arena, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = transfer->mailboxes;
    struct ph_news_item *items = ph_arena_alloc(arena, transfer->count * sizeof *items);
    size_t count = 0;
    for (size_t i = 0; i < transfer->count; i++) {
        if (transfer->numbers[i].uid != 0) {
            items[count++] = (struct ph_news_item){.id = transfer->ids[i], .uid = transfer->keys[i]};
        }
    }
    struct ph_plan plan;
    size_t found;
    const struct ph_value *modseq;
    ph_plan_init(&plan, arena);
    ph_quota_free_up(mailboxes, transfer->from->user, &plan);
    PH_TRY(
        ph_expunge_listed(mailboxes, &transfer->from->id, items, count, false, &plan, &found, &modseq, err));
    return plan.count > 0 ? ph_db_apply(mailboxes->db, &plan, err) : PH_OK;
}

int ph_transfer_duplicate(struct ph_transfer *transfer, struct ph_error *err)
{
    PH_LOCAL(ph_arena_fini) struct ph_arena arena = {.chunk_bytes = 16U << 10};
    struct ph_message_state *sources = ph_arena_alloc(&arena, transfer->count * sizeof *sources);
    int result = ph_store_message_state_get_exact(transfer->mailboxes->db, &transfer->from->id, transfer->ids,
                                                  transfer->keys, transfer->count, &arena, sources, err);
    if (result == PH_OK) {
        result = add_duplicates(transfer, sources, err);
    }
    for (size_t i = 0; i < transfer->count; i++) {
        transfer->done_count += transfer->numbers[i].uid != 0 ? 1 : 0;
    }
    PH_TRY(result);
    if (transfer->done_count > 0) {
        PH_TRY(ph_transfer_keep_target(transfer->mailboxes, transfer->to, &arena, err));
    }
    return transfer->done_count > 0 && transfer->is_move ? remove_sources(transfer, &arena, err) : PH_OK;
}
