/* SPDX-License-Identifier: Apache-2.0 */
#include "task/repair/recompute_counters.h"

#include "store/cluster/james_list.h"
#include "store/mailbox/counter.h"
#include "store/mailbox/path.h"
#include "store/message/view.h"
#include "task/repair/repair-private.h"

enum { LOOKS_MAX = 4 };
enum { MAILBOX_ROWS, MESSAGE_ROWS };

static const char *const pass_names[] = {"mailboxes", NULL};

static const struct ph_repair_kind kinds[] = {
    {"mailbox-counters", "James's counters or its lists of unseen and deleted messages are wrong", NULL},
};

/* James's counters of one mailbox, and the values they should have. */
struct tally {
    struct ph_uuid mailbox;
    struct ph_james_counters counted;
    struct ph_james_counters true_ones;
    uint64_t looked_us; /* when it was first counted */
    uint64_t misplaced; /* wrong or missing entries in the lists of unseen and deleted messages */
};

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
static int compare_list(struct ph_repair_run *run, const struct ph_uuid *mailbox, enum ph_james_list which,
                        const struct ph_james_uids *wanted, uint64_t at_us, struct ph_plan *plan,
                        uint64_t *differences, struct ph_error *err)
{
    struct ph_james_uids listed = {0};
    int result = ph_store_james_list_get(run->options->db, which, mailbox, &listed, err);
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
static int look_once(struct ph_repair_run *run, struct tally *mailbox, bool mends, struct ph_error *err)
{
    struct ph_db *db = run->options->db;
    struct counting counting = {0};
    mailbox->looked_us = mailbox->looked_us == 0 ? ph_real_us(run->options->clock) : mailbox->looked_us;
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
            result = compare_list(run, &mailbox->mailbox, (enum ph_james_list)i, &counting.lists[i],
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
static int look_at(struct ph_repair_run *run, struct tally *mailbox, bool mends, struct ph_error *err)
{
    int result = ph_store_james_counters_get(run->options->db, &mailbox->mailbox, &mailbox->counted, err);
    for (unsigned looks = 0; result == PH_OK && looks < LOOKS_MAX; looks++) {
        const struct ph_james_counters before = mailbox->counted;
        result = look_once(run, mailbox, mends, err);
        if (before.messages == mailbox->counted.messages && before.unseen == mailbox->counted.unseen) {
            return result;
        }
    }
    mailbox->true_ones = mailbox->counted;
    mailbox->misplaced = 0;
    return result;
}

static struct ph_james_counters difference_of(const struct tally *mailbox)
{
    return (struct ph_james_counters){mailbox->true_ones.messages - mailbox->counted.messages,
                                      mailbox->true_ones.unseen - mailbox->counted.unseen};
}

static bool is_right(const struct tally *mailbox)
{
    const struct ph_james_counters difference = difference_of(mailbox);
    return difference.messages == 0 && difference.unseen == 0 && mailbox->misplaced == 0;
}

static int mend(struct ph_repair_run *run, const struct tally *mailbox, struct ph_error *err)
{
    const struct ph_james_counters difference = difference_of(mailbox);
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 512);
    ph_plan_init(&plan, &arena);
    ph_store_james_counters_add(&plan, &mailbox->mailbox, &difference);
    int result = ph_db_apply(run->options->db, &plan, err);
    ph_arena_fini(&arena);
    return result;
}

/* ---- Later looks ---- */

/* Recounts *COUNT suspects. Keeps those whose difference is unchanged, and fixes them unless this is a dry run. */
static int recount(struct ph_repair_run *run, struct tally *tallies, size_t *count, struct ph_error *err)
{
    size_t kept = 0;
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < *count; i++) {
        struct tally now = tallies[i];
        const struct ph_james_counters before = difference_of(&now);
        result = look_at(run, &now, !run->options->is_dry_run, err);
        const struct ph_james_counters after = difference_of(&now);
        if (result == PH_OK && !is_right(&now) && before.messages == after.messages &&
            before.unseen == after.unseen) {
            tallies[kept++] = now;
            result = run->options->is_dry_run ? PH_OK : mend(run, &now, err);
        }
    }
    *count = kept;
    return result;
}

static int report(struct ph_repair_run *run, const struct tally *tally, struct ph_error *err)
{
    struct tally now = *tally;
    int result = look_at(run, &now, false, err);
    const struct ph_repair_finding finding = {
        .is_repaired = !run->options->is_dry_run && is_right(&now),
        .mailbox = tally->mailbox,
        .details = {tally->true_ones.messages, tally->true_ones.unseen, tally->counted.messages,
                    tally->counted.unseen, (int64_t)tally->misplaced},
    };
    return result == PH_OK ? ph_repair_report(run, &finding, err) : result;
}

static int verify(struct ph_repair_run *run, void *suspects, size_t count, struct ph_error *err)
{
    struct tally *tallies = suspects;
    int result = recount(run, tallies, &count, err);
    if (result == PH_OK && count > 0 && !run->options->is_dry_run) {
        /* Counters are written in the background, so wait before reading them back. */
        result = ph_long_walk_wait(&run->walk, ph_mono_ms(run->options->clock) + run->recheck_ms, err);
    }
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        result = report(run, &tallies[i], err);
    }
    return result;
}

/* ---- All of them ---- */

static int each_mailbox(const struct ph_mailbox_row *row, int64_t token, void *ctx, struct ph_error *err)
{
    struct ph_repair_run *run = ctx;
    struct tally tally = {.mailbox = row->id};
    int result = ph_repair_advance(run, token, err);
    result = result == PH_OK ? look_at(run, &tally, false, err) : result;
    if (result != PH_OK) {
        return result;
    }
    const uint64_t messages = (uint64_t)tally.true_ones.messages;
    run->counts->rows[MAILBOX_ROWS]++;
    run->counts->rows[MESSAGE_ROWS] += messages;
    result = is_right(&tally) ? PH_OK : ph_repair_suspect(run, &tally, err);
    return result == PH_OK ? ph_long_walk_pace(&run->walk, 1 + messages, err) : result;
}

static int scan(struct ph_repair_run *run, struct ph_error *err)
{
    return ph_store_mailbox_walk(run->options->db, PH_WALK_START, each_mailbox, run, err);
}

const struct ph_repair ph_repair_counters = {
    .name = "recompute-counters",
    .scope = PH_REPAIR_JAMES_KEYSPACE,
    .kinds = kinds,
    .members = PH_REPAIR_HAS_MAILBOX,
    .detail_names = {"messages", "unseen", "counted_messages", "counted_unseen", "misplaced"},
    .row_names = {[MAILBOX_ROWS] = "mailboxes", [MESSAGE_ROWS] = "messages"},
    .passes = pass_names,
    .recheck_ms = 5 * 1000,
    .has_fixed_recheck = true,
    .suspects_max = 256,
    .suspect_bytes = sizeof(struct tally),
    .state_bytes = sizeof(struct ph_repair_run),
    .scan = scan,
    .verify = verify,
};
