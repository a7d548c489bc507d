/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/message/copy.h"

#include <stdlib.h>

#include "base/hash_index.h"
#include "base/mem.h"
#include "mailbox/history.h"
#include "mailbox/message/copy-private.h"
#include "mailbox/message/observer.h"
#include "mailbox/message/removal.h"
#include "mailbox/name.h"
#include "mailbox/tree/manage.h"
#include "mailbox/user/james_usage.h"
#include "mailbox/user/quota.h"
#include "store/message/state.h"

enum { TRIES_MAX = 16, SHORT_STEP = 250 };

static int revive(const struct ph_transfer *transfer, const struct ph_uuid *ids, size_t count,
                  const struct ph_message_kept *kept, struct ph_error *err)
{
    static const struct ph_access administrator = {.is_administrator = true};
    size_t found;
    return ph_message_set_flags(transfer->mailboxes, &administrator, transfer->to, ids, count,
                                PH_FLAGS_REPLACE, kept->flags, kept->keywords, &found, err);
}

/* The next EXPUNGE in the target would otherwise remove what was just put there. Neighbours with equal flags are one change. */
int ph_transfer_revive(const struct ph_transfer *transfer, const struct ph_message_state *sources,
                       const struct ph_message_state *targets, bool *out_has_revived, struct ph_error *err)
{
    struct ph_uuid *ids = ph_alloc((transfer->count + 1) * sizeof *ids);
    struct ph_message_kept common = {0};
    size_t count = 0;
    int result = PH_OK;
    bool may_revive = transfer->copy_ids == NULL && !ph_uuid_eq(&transfer->from->id, &transfer->to->id);
    for (size_t i = 0; result == PH_OK && may_revive && i < transfer->count; i++) {
        if (!sources[i].exists || !targets[i].exists || (targets[i].kept.flags & PH_FLAG_DELETED) == 0) {
            continue;
        }
        const struct ph_message_kept kept = ph_rights_kept(transfer->to_rights, &sources[i].kept);
        if ((kept.flags & PH_FLAG_DELETED) != 0) {
            continue;
        }
        if (count > 0 && (kept.flags != common.flags || !ph_bytes_eq(kept.keywords, common.keywords))) {
            result = revive(transfer, ids, count, &common, err);
            count = 0;
        }
        common = kept;
        ids[count++] = transfer->ids[i];
    }
    result = result == PH_OK && count > 0 ? revive(transfer, ids, count, &common, err) : result;
    free(ids);
    *out_has_revived = count > 0;
    return result;
}

static int read_states(struct ph_copying *c, struct ph_error *err)
{
    struct ph_db *db = c->mailboxes->db;
    int result = ph_store_message_state_get_exact(db, &c->from->id, c->ids, c->keys, c->count, &c->arena,
                                                  c->sources, err);
    if (c->copy_ids != NULL && c->steps->has_claims) {
        memset(c->targets, 0, c->count * sizeof *c->targets); /* the claim has found the target free */
        return result;
    }
    if (result == PH_OK && ph_uuid_eq(&c->from->id, &c->to->id)) {
        memcpy(c->targets, c->sources,
               c->count * sizeof *c->targets); /* what went since is not to come back */
        return PH_OK;
    }
    return result != PH_OK
               ? result
               : ph_store_message_state_get(db, &c->to->id, c->ids, c->count, &c->arena, c->targets, err);
}

static int read_both(struct ph_copying *c, struct ph_error *err)
{
    const struct ph_transfer transfer = {.mailboxes = c->mailboxes,
                                         .from = c->from,
                                         .to = c->to,
                                         .to_rights = c->to_rights,
                                         .ids = c->ids,
                                         .count = c->count,
                                         .copy_ids = c->copy_ids};
    bool has_revived = false;
    int result = read_states(c, err);
    if (result == PH_OK) {
        result = ph_transfer_revive(&transfer, c->sources, c->targets, &has_revived, err);
    }
    return result == PH_OK && has_revived ? read_states(c, err) : result;
}

/* Add the message under a new id that shares the content. Local stores only. */
static int add_duplicate(struct ph_copying *c, size_t at, struct ph_plan *plan, struct ph_error *err)
{
    struct ph_message_row row = c->sources[at].row;
    const struct ph_message_kept kept = ph_rights_kept(c->to_rights, &c->sources[at].kept);
    row.message_id = c->copy_ids[at] = ph_uuid_gen_like(c->mailboxes->ids, &row.message_id);
    c->added.messages++;
    c->added.octets += row.full_content_octets;
    ph_blob_add_reference(c->mailboxes->blobs, plan, &row.header_content, &row.body_content);
    return ph_append_duplicate(c->mailboxes, &row, &kept, &c->to->id, &c->numbers[at], plan, err);
}

static int add_copy(struct ph_copying *c, size_t at, struct ph_plan *plan, struct ph_error *err)
{
    const struct ph_message_state *source = &c->sources[at];
    const struct ph_message_state *target = &c->targets[at];
    /* One that is there keeps its flags. */
    const struct ph_message_kept kept =
        target->exists ? target->kept : ph_rights_kept(c->to_rights, &source->kept);
    c->added.messages += target->exists ? 0 : 1;
    c->added.octets += target->exists ? 0 : source->row.full_content_octets;
    return ph_append_copy(c->mailboxes, &source->row, target->exists ? &target->row : NULL, &kept, &c->to->id,
                          &c->numbers[at], plan, err);
}

static int add_copies(struct ph_copying *c, bool is_move, struct ph_plan *plan, struct ph_error *err)
{
    const struct ph_copy_steps *steps = c->steps;
    c->makes_row = ph_arena_zalloc(&c->arena, (c->count + 1) * sizeof *c->makes_row);
    int result = steps->choose_own_rows == NULL ? PH_OK : steps->choose_own_rows(c, is_move, err);
    for (size_t i = 0; result == PH_OK && i < c->count; i++) {
        struct ph_message_state *source = &c->sources[i];
        if (!source->exists) {
            continue;
        }
        const bool needs_new_id = c->copy_ids != NULL && c->targets[i].exists;
        if (!c->targets[i].exists || c->makes_row[i] || needs_new_id) {
            result = ph_message_row_complete(c->mailboxes, &source->row, err);
            if (result == PH_ENOTFOUND) {
                result = PH_OK;
                continue;
            }
            if (result == PH_OK && steps->require != NULL) {
                steps->require(c, source, plan);
            }
            if (result == PH_OK) {
                result = needs_new_id ? add_duplicate(c, i, plan, err) : add_copy(c, i, plan, err);
            }
        } else {
            if (c->targets[i].row.has_uid) {
                c->numbers[i] = (struct ph_numbers){c->targets[i].row.uid, c->targets[i].row.modseq};
            }
            if (is_move && steps->require != NULL) {
                steps->require(c, &c->targets[i], plan);
            }
        }
        c->done[c->done_count++] = c->ids[i];
    }
    return result;
}

/* What moves within an account needs no room. */
static int take_room(struct ph_copying *c, bool is_move, struct ph_plan *plan, struct ph_error *err)
{
    bool is_within = is_move && ph_id_eq(c->from->user, c->to->user);
    return is_within || c->added.messages == 0
               ? PH_OK
               : ph_quota_take(c->mailboxes, c->to->user, &c->added, PH_QUOTA_KEEP, plan, err);
}

/* All plans of a move have one time: who moves the message back is behind its new row, and so behind the tombstone in its old maildrop. */
int ph_copying_apply(struct ph_copying *c, struct ph_plan *plan, struct ph_error *err)
{
    int result = plan->count == 0 ? PH_OK : ph_db_apply(c->mailboxes->db, plan, err);
    const uint64_t time_us = plan->time_us;
    ph_plan_init(plan, &c->arena);
    plan->time_us = time_us;
    return result;
}

static int transfer(struct ph_copying *c, bool is_move, struct ph_error *err)
{
    struct ph_plan plan;
    ph_plan_init(&plan, &c->arena);
    c->done_count = 0;
    c->added = (struct ph_usage){0, 0};
    memset(c->numbers, 0, c->count * sizeof *c->numbers);
    if (c->copy_ids != NULL) {
        memcpy(c->copy_ids, c->ids, c->count * sizeof *c->ids);
    }
    int result = read_both(c, err);
    if (result == PH_OK) {
        result = add_copies(c, is_move, &plan, err);
    }
    if (result == PH_OK) {
        result = take_room(c, is_move, &plan, err);
    }
    if (result == PH_OK) {
        ph_james_usage_add(c->mailboxes, c->to->user, &c->added, &plan);
        result = c->steps->secure_copies(c, is_move, &plan, err);
    }
    if (result == PH_OK && is_move && c->done_count > 0) {
        ph_quota_free_up(c->mailboxes, c->from->user, &plan);
        result = c->steps->expunge_sources(c, &plan, err);
    }
    if (result != PH_OK) {
        ph_quota_give_back(&plan);
        return result;
    }
    return ph_copying_apply(c, &plan, err);
}

int ph_copying_run(struct ph_transfer *some, const struct ph_copy_steps *steps, struct ph_error *err)
{
    struct ph_copying c = {.mailboxes = some->mailboxes,
                           .from = some->from,
                           .to = some->to,
                           .ids = some->ids,
                           .keys = some->keys,
                           .copy_ids = some->copy_ids,
                           .count = some->count,
                           .sources = ph_alloc(some->count * sizeof *c.sources),
                           .targets = ph_alloc(some->count * sizeof *c.targets),
                           .done = ph_alloc(some->count * sizeof *c.done),
                           .numbers = some->numbers,
                           .to_rights = some->to_rights,
                           .steps = steps};
    ph_arena_init(&c.arena, 16U << 10);
    unsigned tries = 0;
    int result;
    do {
        result = transfer(&c, some->is_move, err);
    } while (result == PH_ECONFLICT && ++tries < TRIES_MAX);
    if (result == PH_ECONFLICT) {
        result = ph_fail(err, PH_EBUSY, "the same messages keep being copied there by other sessions");
    }
    some->done_count = result == PH_OK ? c.done_count : 0;
    ph_arena_fini(&c.arena);
    free(c.done);
    free(c.targets);
    free(c.sources);
    return result;
}

struct ph_transfer ph_transfer_slice(const struct ph_transfer *all, size_t at, size_t max)
{
    struct ph_transfer some = *all;
    some.ids += at;
    some.numbers += at;
    some.keys = all->keys == NULL ? NULL : all->keys + at;
    some.copy_ids = all->copy_ids == NULL ? NULL : all->copy_ids + at;
    some.count = all->count - at < max ? all->count - at : max;
    some.done_count = 0;
    return some;
}

/* Returns how many of the first IDS are distinct. */
static size_t count_until_repeat(const struct ph_uuid *ids, size_t count)
{
    struct ph_hash_index seen = {0};
    size_t next = 0;
    for (bool is_repeat = false; !is_repeat && next < count; next += is_repeat ? 0 : 1) {
        const uint32_t hash = ph_hash_uuid(&ids[next]);
        struct ph_hash_probe probe = ph_hash_index_probe(&seen, hash);
        for (const uint32_t *at; !is_repeat && (at = ph_hash_probe_next(&probe)) != NULL;) {
            is_repeat = ph_uuid_eq(&ids[*at], &ids[next]);
        }
        ph_hash_index_add(&seen, hash, (uint32_t)next);
    }
    ph_hash_index_fini(&seen);
    return next;
}

int ph_transfer_run(struct ph_transfer *transfer, struct ph_error *err)
{
    int result = PH_OK;
    /* Deliveries wait for each transaction. What needs several anyway is cut into short ones. */
    const bool is_long = transfer->mailboxes->caps.has_transactions && transfer->count > PH_EXPUNGE_CHUNK;
    const size_t step = is_long ? SHORT_STEP : PH_EXPUNGE_CHUNK;
    for (size_t at = 0; result == PH_OK && at < transfer->count;) {
        struct ph_transfer some = ph_transfer_slice(transfer, at, step);
        /* In a cluster, concurrent copies can leave two rows of a message, which a listing then names twice.
         * Within one chunk, both would find the target empty and add a row. */
        if (!transfer->mailboxes->caps.has_transactions && some.keys == NULL) {
            some.count = count_until_repeat(some.ids, some.count);
        }
        at += some.count;
        result = transfer->mailboxes->backend->transfer_chunk(&some, err);
        transfer->done_count += some.done_count;
    }
    return result;
}

int ph_message_transfer(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from,
                        const struct ph_uuid *ids, size_t count, const struct ph_mailbox *to,
                        unsigned to_rights, bool is_move, struct ph_numbers *out_numbers, size_t *out_count,
                        struct ph_error *err)
{
    struct ph_transfer all = {.mailboxes = mailboxes,
                              .from = from,
                              .to = to,
                              .to_rights = to_rights,
                              .is_move = is_move && !ph_uuid_eq(&from->id, &to->id),
                              .ids = ids,
                              .count = count,
                              .numbers = out_numbers};
    int result = ph_removal_prepare_transfer(&all, err);
    result = result == PH_OK ? ph_transfer_run(&all, err) : result;
    *out_count = all.done_count;
    return result;
}

int ph_message_check_transfer(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                              const struct ph_mailbox *from, const struct ph_mailbox *to, bool is_move,
                              unsigned *out_to_rights, struct ph_error *err)
{
    unsigned needed = PH_RIGHT_READ;
    needed |= is_move ? PH_RIGHT_DELETE_MESSAGES | PH_RIGHT_EXPUNGE : 0; /* RFC 6851 section 4.2 */
    int result = ph_rights_check(mailboxes, access, from, needed, err);
    if (result == PH_OK) {
        result = ph_rights_check(mailboxes, access, to, PH_RIGHT_INSERT, err);
    }
    return result == PH_OK ? ph_rights_of(mailboxes, access, to, out_to_rights, err) : result;
}

void ph_message_tell_transfer(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                              const struct ph_mailbox *from, const struct ph_uuid *ids, size_t count,
                              const struct ph_mailbox *to, bool is_move)
{
    for (size_t at = 0; at < count; at += PH_EXPUNGE_CHUNK) { /* in lines of usual length */
        const struct ph_history_event event = {
            .name = is_move ? "moved" : "copied",
            .user = from->user,
            .mailbox = from->name,
            .to = to,
            .ids = {ids + at, sizeof ids[0], count - at < PH_EXPUNGE_CHUNK ? count - at : PH_EXPUNGE_CHUNK},
        };
        ph_history_tell(mailboxes, access, &event, NULL);
    }
}

void ph_mailboxes_observe_transfers(struct ph_mailboxes *mailboxes, struct ph_transfer_observer *observer)
{
    mailboxes->observer = observer;
}

void ph_transfer_notify(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                        const struct ph_mailbox *from, const struct ph_mailbox *to, const struct ph_uuid *ids,
                        size_t count)
{
    const bool is_client = access->by != NULL && !access->is_administrator;
    if (is_client && count > 0 && mailboxes->observer != NULL) {
        mailboxes->observer->transferred(mailboxes->observer, from, to, ids, count);
    }
}

/* An INBOX can be opened before it is stored. Messages in it would then belong to no account. */
static int create_if_inbox(struct ph_mailboxes *mailboxes, const struct ph_mailbox *to, struct ph_error *err)
{
    static const struct ph_access administrator = {.is_administrator = true};
    if (!ph_mailbox_name_is_inbox(to->name)) {
        return PH_OK;
    }
    struct ph_arena arena;
    struct ph_mailbox made;
    ph_arena_init(&arena, 0);
    const int result =
        ph_mailbox_open_made(mailboxes, &administrator, to->user, to->name, &arena, &made, err);
    ph_arena_fini(&arena);
    return result;
}

static int transfer_all(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                        const struct ph_mailbox *from, const struct ph_uuid *ids, size_t count,
                        const struct ph_mailbox *to, bool is_move, size_t *out_count, bool *out_missed,
                        struct ph_error *err)
{
    unsigned to_rights = 0;
    int result = ph_message_check_transfer(mailboxes, access, from, to, is_move, &to_rights, err);
    result = result == PH_OK ? create_if_inbox(mailboxes, to, err) : result;
    if (result != PH_OK) {
        return result;
    }
    struct ph_numbers *numbers = ph_zalloc((count + 1) * sizeof *numbers);
    result =
        ph_message_transfer(mailboxes, from, ids, count, to, to_rights, is_move, numbers, out_count, err);
    for (size_t i = 0; out_missed != NULL && i < count; i++) {
        out_missed[i] = *out_count < count && numbers[i].uid == 0;
    }
    free(numbers);
    if (result == PH_OK && *out_count > 0) {
        ph_message_tell_transfer(mailboxes, access, from, ids, count, to, is_move);
        ph_transfer_notify(mailboxes, access, from, to, ids, count);
    }
    return result;
}

int ph_message_copy(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                    const struct ph_mailbox *from, const struct ph_uuid *ids, size_t count,
                    const struct ph_mailbox *to, size_t *out_count, struct ph_error *err)
{
    return transfer_all(mailboxes, access, from, ids, count, to, false, out_count, NULL, err);
}

int ph_message_move(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                    const struct ph_mailbox *from, const struct ph_uuid *ids, size_t count,
                    const struct ph_mailbox *to, size_t *out_count, struct ph_error *err)
{
    return transfer_all(mailboxes, access, from, ids, count, to, true, out_count, NULL, err);
}

int ph_message_copy_or_move(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                            const struct ph_mailbox *from, const struct ph_uuid *ids, size_t count,
                            const struct ph_mailbox *to, bool is_move, bool *out_missed, struct ph_error *err)
{
    return transfer_all(mailboxes, access, from, ids, count, to, is_move, &(size_t){0}, out_missed, err);
}
