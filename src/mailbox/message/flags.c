/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Changing flags. What is there is read, and the columns that change are written, truth before projection: on condition that
 * nobody else was quicker where the store can tell (SQLite; profile lwt), by columns where it cannot.
 *
 * There the trap is a change that comes to a row which is being deleted: an UPDATE makes a row. So it is given a timestamp
 * that is a little above that of the change before (MARGIN_US, for what lies between truth and projection), not the
 * time that it is: a deletion, which has the time that it is, hides it whichever comes first. Of what the margin leaves
 * open, a row with nothing but a flag, readers take no notice.
 */
#include <stdlib.h>

#include "base/array.h"
#include "base/mem.h"
#include "db/cluster.h"
#include "mailbox/changes/intent.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/message/expunge_log.h"
#include "mailbox/message/flag_words.h"
#include "mailbox/message/unfinished.h"
#include "mailbox/news.h"
#include "net/pool.h"

enum { TRIES_MAX = 64, PAUSE_MAX_US = 4000 };

static const uint64_t MARGIN_US = 10 * 1000 * 1000;

struct flagging {
    bool is_limited; /* how many keywords it may have */
    struct ph_mailboxes *mailboxes;
    const struct ph_uuid *mailbox;
    enum ph_flags_how how;
    unsigned flags;
    struct ph_bytes keywords;
    unsigned rights;
    struct ph_arena arena;
    size_t found;
    size_t changed;
    PH_ARRAY(struct ph_uuid) twin_ids; /* the messages that were named by id and have several rows */
};

/* ---- One message ---- */

/* False: nothing changes. */
static bool find_change(struct flagging *f, const struct ph_message_state *seen,
                        struct ph_flag_change *out_change)
{
    ph_flag_change_find(&f->arena, f->how, f->flags, f->keywords, f->rights, seen->kept.flags,
                        seen->kept.keywords, out_change);
    return !ph_flag_change_is_empty(out_change);
}

static uint64_t timestamp_for(const struct flagging *f, const struct ph_message_state *seen)
{
    uint64_t now_us = ph_db_message_time_us(f->mailboxes->db);
    uint64_t next_us = seen->row.written_us + MARGIN_US;
    return next_us < now_us ? next_us : now_us > seen->row.written_us ? now_us : seen->row.written_us + 1;
}

/* All that change in one plan have one MODSEQ. */
struct batch {
    struct ph_number_slots *slots; /* two for each message, and one for the expunge log */
    struct ph_news_item *items;
    size_t count;
    uint64_t hidden_modseq; /* the highest MODSEQ of the messages that lose \Deleted */
};

static int change_one(struct flagging *f, const struct ph_message_state *seen, struct ph_plan *plan,
                      struct batch *batch, struct ph_error *err)
{
    struct ph_flag_change change;
    if (!find_change(f, seen, &change)) {
        return PH_OK;
    }
    if (f->is_limited && ph_keywords_are_too_many(&change)) {
        return ph_fail(err, PH_EINVALID, "a message can have at most %d keywords", PH_KEYWORDS_MAX);
    }
    ph_store_message_state_set_flags(plan, seen, &change, timestamp_for(f, seen),
                                     batch->slots + 2 * batch->count);
    batch->items[batch->count++] = (struct ph_news_item){
        .id = seen->row.message_id,
        .uid = seen->row.has_uid ? seen->row.uid : 0,
        .flags = (seen->kept.flags & ~change.cleared) | change.set,
        .keywords = change.keywords,
        .is_undeleted = (seen->kept.flags & change.cleared & PH_FLAG_DELETED) != 0,
    };
    if (batch->items[batch->count - 1].is_undeleted && seen->row.modseq > batch->hidden_modseq) {
        batch->hidden_modseq = seen->row.modseq;
    }
    return PH_OK;
}

static int finish_batch(struct flagging *f, struct batch *batch, struct ph_plan *plan, struct ph_error *err)
{
    struct ph_uid_policy *uids = f->mailboxes->uids;
    unsigned slot_count = 2 * (unsigned)batch->count;
    if (ph_expunge_log_add_undeleted(f->mailboxes, f->mailbox, batch->items, batch->count,
                                     batch->hidden_modseq, plan, &batch->slots[slot_count])) {
        slot_count++;
    }
    int result = uids->number(uids, plan, f->mailbox, NULL, batch->slots, slot_count, err);
    ph_news_flagged(f->mailboxes, plan, f->mailbox, batch->items, batch->count, batch->slots[0].modseq);
    if (f->mailboxes->caps.assigns_uids_on_read) { /* profile lwt has intents (mailbox/changes/intent.h) */
        ph_unfinished_watch(f->mailboxes, &(struct ph_unfinished){*f->mailbox, batch->items, batch->count},
                            plan);
    }
    return result;
}

static bool would_change(const struct ph_message_state *state, void *ctx)
{
    struct ph_flag_change change;
    return find_change(ctx, state, &change);
}

/* ---- A plan's worth ---- */

static int change_some(struct flagging *f, const struct ph_uuid *ids, const uint64_t *keys, size_t count,
                       struct ph_error *err)
{
    const struct ph_mailbox_backend *backend = f->mailboxes->backend;
    struct ph_message_state *states = ph_alloc(count * sizeof *states);
    int result = PH_ECONFLICT;
    for (unsigned attempt = 0; attempt < TRIES_MAX && result == PH_ECONFLICT; attempt++) {
        struct ph_plan plan;
        if (attempt > 0) {
            ph_pool_pause_below(&ph_rand_system, PAUSE_MAX_US);
        }
        ph_arena_reset(&f->arena);
        ph_plan_init(&plan, &f->arena);
        result = ph_store_message_state_get_brief(f->mailboxes->db, f->mailbox, ids, keys, count, &f->arena,
                                                  states, err);
        if (result == PH_OK && backend->recheck_flags != NULL) {
            result = backend->recheck_flags(f->mailboxes, f->mailbox, states, count, would_change, f,
                                            &f->arena, err);
        }
        struct batch batch = {
            .slots = ph_arena_alloc(&f->arena, ((2 * count) + 1) * sizeof *batch.slots),
            .items = ph_arena_alloc(&f->arena, count * sizeof *batch.items),
        };
        size_t found = 0;
        for (size_t i = 0; result == PH_OK && i < count; i++) {
            if (states[i].exists) {
                found++;
                if (keys == NULL && states[i].row.has_twin && f->mailboxes->caps.assigns_uids_on_read) {
                    ph_array_push(&f->twin_ids, ids[i]);
                }
                result = change_one(f, &states[i], &plan, &batch, err);
            }
        }
        if (result == PH_OK && batch.count > 0) {
            result = finish_batch(f, &batch, &plan, err);
        }
        if (result == PH_OK && plan.count > 0) {
            result = ph_change_intent_apply(f->mailboxes, &plan, err);
        }
        f->found += result == PH_OK ? found : 0;
        f->changed += result == PH_OK ? batch.count : 0;
    }
    free(states);
    return result == PH_ECONFLICT ? ph_fail(err, PH_EBUSY, "the flags keep being changed by other sessions")
                                  : result;
}

struct twins {
    const struct ph_uuid *mailbox;
    PH_ARRAY(uint64_t) keys;
};

static int add_twin(size_t index, const struct ph_message_state *state, void *ctx)
{
    struct twins *twins = ctx;
    (void)index;
    if (ph_uuid_eq(&state->row.mailbox_id, twins->mailbox)) {
        ph_array_push(&twins->keys, state->row.uid);
    }
    return PH_OK;
}

/* Concurrent moves can leave several rows of a message. Any of them may be the one that gets the UID, so all need the change. */
static int change_twins(struct flagging *f, const struct ph_uuid *id, struct ph_error *err)
{
    struct twins twins = {f->mailbox};
    int result = ph_store_message_state_view(f->mailboxes->db, id, 1, &f->arena, add_twin, &twins, err);
    for (size_t i = 0; result == PH_OK && i < twins.keys.count; i++) {
        result = change_some(f, id, &twins.keys.items[i], 1, err);
    }
    free(twins.keys.items);
    return result;
}

int ph_message_change_flags(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                            const struct ph_mailbox *mailbox, const struct ph_uuid *ids, const uint64_t *keys,
                            size_t count, enum ph_flags_how how, unsigned flags, struct ph_bytes keywords,
                            size_t *out_found, size_t *out_changed, struct ph_error *err)
{
    *out_found = 0;
    *out_changed = 0;
    unsigned rights = 0;
    int result = ph_rights_check_store(mailboxes, access, mailbox, flags, keywords, &rights, err);
    struct flagging f = {.mailboxes = mailboxes,
                         .mailbox = &mailbox->id,
                         .how = how,
                         .flags = flags,
                         .keywords = keywords,
                         .rights = rights,
                         /* What comes from another server keeps what it had there. */
                         .is_limited = !access->is_administrator};
    ph_arena_init(&f.arena, 16U << 10);
    const size_t chunk = mailboxes->caps.flag_batch_max;
    for (size_t at = 0; result == PH_OK && at < count; at += chunk) {
        size_t size = count - at < chunk ? count - at : chunk;
        result = change_some(&f, ids + at, keys == NULL ? NULL : keys + at, size, err);
    }
    *out_found = f.found;
    *out_changed = f.changed;
    for (size_t i = 0; result == PH_OK && i < f.twin_ids.count; i++) {
        result = change_twins(&f, &f.twin_ids.items[i], err);
    }
    free(f.twin_ids.items);
    ph_arena_fini(&f.arena);
    return result;
}

int ph_message_set_flags(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                         const struct ph_mailbox *mailbox, const struct ph_uuid *ids, size_t count,
                         enum ph_flags_how how, unsigned flags, struct ph_bytes keywords, size_t *out_count,
                         struct ph_error *err)
{
    size_t changed;
    return ph_message_change_flags(mailboxes, access, mailbox, ids, NULL, count, how, flags, keywords,
                                   out_count, &changed, err);
}
