/* SPDX-License-Identifier: Apache-2.0 */
#include "task/repair/recompute_counters.h"

#include <stdlib.h>

#include "base/mem.h"
#include "store/cluster/james_list.h"
#include "store/mailbox/path.h"
#include "store/message/view.h"
#include "task/long_walk.h"

enum { LOOKS_MAX = 4, DOUBTS_MAX = 256, SECOND_LOOK_MS = 5 * 1000 };

struct recomputing {
    const struct ph_recompute_counters_options *options;
    struct ph_recompute_counters_counts *counts;
    struct ph_long_walk walk;
    struct ph_recompute_counters_finding doubts[DOUBTS_MAX];
    size_t doubt_count;
};

static int tell(void *ctx, struct ph_error *err)
{
    struct recomputing *r = ctx;
    return r->options->went_on == NULL ? PH_OK : r->options->went_on(r->counts, r->options->ctx, err);
}

/* ---- One mailbox ---- */

/* By their flags. */
struct counting {
    uint64_t messages;
    struct ph_james_uids lists[PH_JAMES_LIST_COUNT];
};

static int count_message(const struct ph_message_viewed *message, void *ctx, struct ph_error *err)
{
    struct counting *counting = ctx;
    (void)err;
    counting->messages++;
    if ((message->flags & PH_FLAG_SEEN) == 0) {
        ph_james_uids_add(&counting->lists[PH_JAMES_UNSEEN], message->uid);
    }
    if ((message->flags & PH_FLAG_DELETED) != 0) {
        ph_james_uids_add(&counting->lists[PH_JAMES_DELETED], message->uid);
    }
    return PH_OK;
}

/* Adds to *DIFFERENCES how many are in one of the two alone, and to PLAN, unless it is NULL, what makes the list as it should be. */
static int compare_list(struct recomputing *r, const struct ph_uuid *mailbox, enum ph_james_list which,
                        const struct ph_james_uids *wanted, uint64_t at_us, struct ph_plan *plan,
                        uint64_t *differences, struct ph_error *err)
{
    struct ph_james_uids listed = {0};
    int result = ph_store_james_list_get(r->options->db, which, mailbox, &listed, err);
    for (size_t i = 0, at = 0; result == PH_OK && (i < wanted->count || at < listed.count);) {
        uint64_t uid = i < wanted->count ? wanted->list[i] : UINT64_MAX;
        uint64_t there = at < listed.count ? listed.list[at] : UINT64_MAX;
        i += uid <= there ? 1 : 0;
        at += there <= uid ? 1 : 0;
        *differences += uid != there ? 1 : 0;
        if (uid != there && plan != NULL) {
            ph_store_james_list_set(plan, which, mailbox, uid < there ? uid : there, uid < there, at_us);
        }
    }
    ph_james_uids_fini(&listed);
    return result;
}

/* MENDS: the lists. What is written has the time of the first look, so that whatever was on its way then, or came since, stays. */
static int look_once(struct recomputing *r, struct ph_recompute_counters_finding *mailbox, bool mends,
                     struct ph_error *err)
{
    struct ph_db *db = r->options->db;
    struct counting counting = {0};
    mailbox->looked_us = mailbox->looked_us == 0 ? ph_real_us(r->options->clock) : mailbox->looked_us;
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    int result = ph_store_message_view(db, &mailbox->mailbox, 0, count_message, &counting, err);
    mailbox->true_ones = (struct ph_james_counters){(int64_t)counting.messages,
                                                    (int64_t)counting.lists[PH_JAMES_UNSEEN].count};
    mailbox->misplaced = 0;
    for (unsigned i = 0; i < PH_JAMES_LIST_COUNT; i++) {
        if (result == PH_OK) {
            result = compare_list(r, &mailbox->mailbox, (enum ph_james_list)i, &counting.lists[i],
                                  mailbox->looked_us, mends ? &plan : NULL, &mailbox->misplaced, err);
        }
        ph_james_uids_fini(&counting.lists[i]);
    }
    if (result == PH_OK && plan.count > 0) {
        result = ph_db_apply(db, &plan, err);
    }
    ph_arena_fini(&arena);
    return result == PH_OK ? ph_store_james_counters_get(db, &mailbox->mailbox, &mailbox->counted, err)
                           : result;
}

/* What came or went between the list and the counters would look like their fault. A mailbox that never rests is not judged. */
static int look_at(struct recomputing *r, struct ph_recompute_counters_finding *mailbox, bool mends,
                   struct ph_error *err)
{
    int result = ph_store_james_counters_get(r->options->db, &mailbox->mailbox, &mailbox->counted, err);
    for (unsigned looks = 0; result == PH_OK && looks < LOOKS_MAX; looks++) {
        const struct ph_james_counters before = mailbox->counted;
        result = look_once(r, mailbox, mends, err);
        if (before.messages == mailbox->counted.messages && before.unseen == mailbox->counted.unseen) {
            return result;
        }
    }
    mailbox->true_ones = mailbox->counted;
    mailbox->misplaced = 0;
    return result;
}

static struct ph_james_counters difference_of(const struct ph_recompute_counters_finding *mailbox)
{
    return (struct ph_james_counters){mailbox->true_ones.messages - mailbox->counted.messages,
                                      mailbox->true_ones.unseen - mailbox->counted.unseen};
}

static bool is_right(const struct ph_recompute_counters_finding *mailbox)
{
    const struct ph_james_counters difference = difference_of(mailbox);
    return difference.messages == 0 && difference.unseen == 0 && mailbox->misplaced == 0;
}

static int mend(struct recomputing *r, const struct ph_recompute_counters_finding *mailbox,
                struct ph_error *err)
{
    const struct ph_james_counters difference = difference_of(mailbox);
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 512);
    ph_plan_init(&plan, &arena);
    ph_store_james_counters_add(&plan, &mailbox->mailbox, &difference);
    int result = ph_db_apply(r->options->db, &plan, err);
    ph_arena_fini(&arena);
    return result;
}

/* ---- Later looks ---- */

/* What is as wrong as it was stays in the doubts, and is mended. */
static int look_again(struct recomputing *r, struct ph_error *err)
{
    size_t kept = 0;
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < r->doubt_count; i++) {
        struct ph_recompute_counters_finding now = r->doubts[i];
        const struct ph_james_counters before = difference_of(&now);
        result = look_at(r, &now, !r->options->is_dry_run, err);
        const struct ph_james_counters after = difference_of(&now);
        if (result == PH_OK && !is_right(&now) && before.messages == after.messages &&
            before.unseen == after.unseen) {
            r->doubts[kept++] = now;
            result = r->options->is_dry_run ? PH_OK : mend(r, &now, err);
        }
    }
    r->doubt_count = kept;
    return result;
}

static int report(struct recomputing *r, struct ph_recompute_counters_finding *finding, struct ph_error *err)
{
    struct ph_recompute_counters_finding now = *finding;
    int result = look_at(r, &now, false, err);
    finding->is_fixed = !r->options->is_dry_run && is_right(&now);
    r->counts->found++;
    r->counts->fixed += finding->is_fixed ? 1 : 0;
    return result != PH_OK || r->options->found == NULL ? result
                                                        : r->options->found(finding, r->options->ctx, err);
}

static int wait_a_little(struct recomputing *r, struct ph_error *err)
{
    return r->doubt_count == 0
               ? PH_OK
               : ph_long_walk_wait(&r->walk, ph_mono_ms(r->options->clock) + SECOND_LOOK_MS, err);
}

static int settle(struct recomputing *r, struct ph_error *err)
{
    int result = wait_a_little(r, err);
    result = result == PH_OK ? look_again(r, err) : result;
    if (result == PH_OK && !r->options->is_dry_run) {
        result = wait_a_little(r, err); /* nobody waits for a counter to be written */
    }
    for (size_t i = 0; result == PH_OK && i < r->doubt_count; i++) {
        result = report(r, &r->doubts[i], err);
    }
    r->doubt_count = 0;
    return result;
}

/* ---- All of them ---- */

static int each_mailbox(const struct ph_mailbox_row *row, int64_t token, void *ctx, struct ph_error *err)
{
    struct recomputing *r = ctx;
    struct ph_recompute_counters_finding *mailbox = &r->doubts[r->doubt_count];
    *mailbox = (struct ph_recompute_counters_finding){.mailbox = row->id};
    int result = look_at(r, mailbox, false, err);
    if (result != PH_OK) {
        return result;
    }
    uint64_t rows = 1 + (uint64_t)mailbox->true_ones.messages;
    r->counts->mailboxes++;
    r->counts->messages += (uint64_t)mailbox->true_ones.messages;
    r->counts->part = ph_walk_part(token);
    r->walk.part = r->counts->part;
    r->doubt_count += is_right(mailbox) ? 0 : 1;
    result = r->doubt_count == DOUBTS_MAX ? settle(r, err) : PH_OK;
    return result == PH_OK ? ph_long_walk_pace(&r->walk, rows, err) : result;
}

int ph_recompute_counters_check(const struct ph_recompute_counters_options *options, struct ph_error *err)
{
    if (!ph_db_traits(options->db)->is_shared) {
        return ph_fail(err, PH_EINVALID,
                       "counters are Apache James's, and this store is not shared with it: "
                       "here messages are counted when somebody asks");
    }
    return PH_OK;
}

int ph_recompute_counters_run(const struct ph_recompute_counters_options *options,
                              struct ph_recompute_counters_counts *out_counts, struct ph_error *err)
{
    *out_counts = (struct ph_recompute_counters_counts){0};
    int result = ph_recompute_counters_check(options, err);
    if (result != PH_OK) {
        return result;
    }
    struct recomputing *r = ph_zalloc(sizeof *r);
    r->options = options;
    r->counts = out_counts;
    r->walk = (struct ph_long_walk){.clock = options->clock,
                                    .rows_per_second = options->rows_per_second,
                                    .within_ms = options->within_ms,
                                    .tell = tell,
                                    .ctx = r};
    ph_long_walk_begin(&r->walk);
    result = ph_store_mailbox_walk(options->db, PH_WALK_START, each_mailbox, r, err);
    result = result == PH_OK ? settle(r, err) : result;
    free(r);
    return result;
}
