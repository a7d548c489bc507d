/* SPDX-License-Identifier: Apache-2.0 */
/*
 * UIDs and MODSEQs as Apache James gives them on Cassandra: each number is read and then set, on condition that it is
 * still what was read. Whoever loses reads again. For keyspaces shared with a James that serves IMAP, and to compare
 * with.
 *
 * The numbers are given while the plan is built: an attempt is one round of reads (at the serial level) and one of
 * conditional writes, both counters side by side. After TRIES_MAX lost attempts the answer is PH_EBUSY. Between two there is a
 * pause of random length up to a bound that doubles, or those who compete would meet again. An attempt of which it
 * is not known whether it succeeded counts as lost: a gap is allowed (RFC 9051 section 2.3.1.1).
 *
 * Readers wait at a gap until the message behind it was saved 30 seconds ago (mailbox/cluster/view_read.c), and that date is taken before its numbers are. So a UID that
 * took a third of that is left unused: its message might show up below those that clients were told of, where they never look again.
 *
 * The counters of a deleted mailbox stay: its id is computed from its name, and whoever makes it again goes on counting.
 */
#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "base/thread.h"
#include "base/work/retries.h"
#include "mailbox/uid_policy.h"
#include "net/pool.h"
#include "store/mailbox/counter.h"

enum {
    COUNTERS = 2,
    TRIES_MAX = 64,
    FIRST_PAUSE_US = 1000,
    PAUSE_MAX_US = 128000,
    UID_WITHIN_MS = 10 * 1000,
    LATE_MS = 15 * 1000 /* half of the time for which readers wait */
};

struct lwt_uids {
    struct ph_uid_policy policy;
    struct ph_db *db;
    const struct ph_clock *clock;
    const struct ph_rand *rand;
    struct ph_retries *const *retries; /* NULL: late plans are not announced */
};

/* What becomes of a counter. */
struct aim {
    enum ph_counter counter;
    /* The number to set it to, from what it is; 0: leave it. */
    uint64_t (*next)(uint64_t now, const struct ph_uid_wish *wish);
    const struct ph_uid_wish *wish;
    uint64_t from;
    uint64_t to;
    bool is_reached;
};

/* One conditional write that is under way. */
struct attempt {
    pthread_mutex_t *lock;
    struct ph_cond *is_over;
    unsigned *under_way;
    struct ph_plan plan;
    int result;
};

static void attempted(struct ph_plan *plan, int result, void *ctx)
{
    (void)plan;
    struct attempt *attempt = ctx;
    pthread_mutex_lock(attempt->lock);
    attempt->result = result;
    (*attempt->under_way)--;
    ph_cond_signal(attempt->is_over);
    pthread_mutex_unlock(attempt->lock);
}

/* With uid.modseq.increment, James's numbers are above its counters. The next UIDs would replace its messages, and the next
 * MODSEQs would hide changes. */
static int check_counter(struct lwt_uids *uids, const struct ph_uuid *mailbox, const struct aim *aim,
                         struct ph_error *err)
{
    uint64_t counter = aim->from;
    uint64_t excess = 0;
    bool exists;
    if (aim->counter != PH_COUNTER_UID) {
        PH_TRY(ph_store_counter_get(uids->db, PH_COUNTER_UID, mailbox, &counter, &exists, err));
    }
    PH_TRY(ph_store_uid_excess(uids->db, mailbox, counter, &excess, err));
    return excess == 0 ? PH_OK
                       : ph_fail(err, PH_EUNAVAILABLE,
                                 "the mailbox has a UID %llu above its counter: set "
                                 "cassandra.james_uid_increment to James's uid.modseq.increment",
                                 (unsigned long long)excess);
}

static int read_counters(struct lwt_uids *uids, const struct ph_uuid *mailbox, struct aim *aims,
                         unsigned count, struct ph_error *err)
{
    int result = PH_OK;
    for (unsigned i = 0; result == PH_OK && i < count; i++) {
        bool exists;
        if (!aims[i].is_reached) {
            result = ph_store_counter_get(uids->db, aims[i].counter, mailbox, &aims[i].from, &exists, err);
            aims[i].to = aims[i].next(aims[i].from, aims[i].wish);
            aims[i].is_reached = aims[i].to == 0;
        }
    }
    return result;
}

/* Side by side, and waits for both. */
static int set_counters(struct lwt_uids *uids, const struct ph_uuid *mailbox, struct aim *aims,
                        unsigned count, struct ph_error *err)
{
    pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    struct ph_cond is_over = PH_COND_INIT;
    unsigned under_way = 0;
    struct attempt attempts[COUNTERS];
    struct ph_arena arenas[COUNTERS];
    for (unsigned i = 0; i < count; i++) {
        attempts[i] = (struct attempt){&lock, &is_over, &under_way, {0}, PH_OK};
        ph_arena_init(&arenas[i], 512);
        ph_plan_init(&attempts[i].plan, &arenas[i]);
        if (!aims[i].is_reached) {
            ph_store_counter_advance(uids->db, &attempts[i].plan, aims[i].counter, mailbox, aims[i].from,
                                     aims[i].to);
            pthread_mutex_lock(&lock);
            under_way++;
            pthread_mutex_unlock(&lock);
            ph_db_submit(uids->db, &attempts[i].plan, attempted, &attempts[i]);
        }
    }
    ph_pool_blocking_begin();
    pthread_mutex_lock(&lock);
    while (under_way > 0) {
        ph_cond_wait(&is_over, &lock);
    }
    pthread_mutex_unlock(&lock);
    ph_pool_blocking_end();
    int result = PH_OK;
    for (unsigned i = 0; i < count; i++) {
        bool is_lost = attempts[i].result == PH_ECONFLICT || attempts[i].result == PH_EUNKNOWN_OUTCOME;
        if (attempts[i].result == PH_OK) {
            aims[i].is_reached = true;
        } else if (!is_lost && result == PH_OK) {
            result = attempts[i].result;
            *err = attempts[i].plan.error;
        }
        ph_arena_fini(&arenas[i]);
    }
    ph_cond_fini(&is_over);
    pthread_mutex_destroy(&lock);
    return result;
}

static void pause_before(const struct lwt_uids *uids, unsigned attempt)
{
    uint32_t bound_us = attempt > 7 ? PAUSE_MAX_US : (uint32_t)FIRST_PAUSE_US << attempt;
    ph_pool_pause_below(uids->rand, bound_us);
}

static int reach(struct lwt_uids *uids, const struct ph_uuid *mailbox, struct aim *aims, unsigned count,
                 struct ph_error *err)
{
    const uint64_t due_ms = count == COUNTERS ? ph_mono_ms(uids->clock) + UID_WITHIN_MS : UINT64_MAX;
    for (unsigned attempt = 0; attempt < TRIES_MAX; attempt++) {
        if (attempt > 0) {
            pause_before(uids, attempt - 1);
        }
        int result = read_counters(uids, mailbox, aims, count, err);
        if (result == PH_OK && attempt == 0 && ph_db_traits(uids->db)->is_shared) {
            result = check_counter(uids, mailbox, &aims[0], err);
        }
        if (result == PH_OK) {
            result = set_counters(uids, mailbox, aims, count, err);
        }
        if (result == PH_OK && ph_mono_ms(uids->clock) > due_ms) {
            return ph_fail(err, PH_EBUSY, "timed out assigning a UID to a message");
        }
        bool is_reached = true;
        for (unsigned i = 0; i < count; i++) {
            is_reached = is_reached && aims[i].is_reached;
        }
        if (result != PH_OK || is_reached) {
            return result;
        }
    }
    return ph_fail(err, PH_EBUSY, "cannot assign a UID or MODSEQ: %d attempts conflicted with other writers",
                   TRIES_MAX);
}

/* From 2 on: as in uid_owner.c, 1 is what an empty mailbox says that it has. */
static uint64_t next_modseq(uint64_t now, const struct ph_uid_wish *wish)
{
    (void)wish;
    return now == 0 ? 2 : now + 1;
}

static uint64_t wanted(uint64_t now, const struct ph_uid_wish *wish)
{
    if (wish->uid > now) {
        return wish->uid;
    }
    return wish->uid != 0 && wish->uid <= wish->limit ? 0 : now + 1;
}

struct announcement {
    struct ph_retry retry;
    struct lwt_uids *uids;
    struct ph_uuid mailbox;
};

static int announce(struct ph_retry *retry, struct ph_error *err)
{
    struct announcement *late = (struct announcement *)retry;
    struct aim aim = {.counter = PH_COUNTER_MODSEQ, .next = next_modseq};
    return reach(late->uids, &late->mailbox, &aim, 1, err);
}

struct watch {
    struct ph_plan_hook hook;
    struct lwt_uids *uids;
    struct ph_uuid mailbox;
    uint64_t begun_ms;
};

/* Other servers stop rereading a mailbox 30 seconds after its last MODSEQ. A plan that ends later, as on a server that was frozen,
 * needs another MODSEQ, or they would not see its rows. */
static void announce_if_late(struct ph_plan *plan, struct ph_plan_hook *hook, int result)
{
    const struct watch *watch = (const struct watch *)hook;
    (void)plan;
    if ((result == PH_OK || result == PH_EUNKNOWN_OUTCOME) &&
        ph_mono_ms(watch->uids->clock) > watch->begun_ms + LATE_MS) {
        struct announcement *late = ph_alloc(sizeof *late);
        *late = (struct announcement){
            {.attempt = announce, .what = "announce a late change of a mailbox", .bytes = sizeof *late},
            watch->uids,
            watch->mailbox};
        ph_retries_add(*watch->uids->retries, &late->retry, 0);
    }
}

void ph_uid_lwt_announce_late_plans(struct ph_uid_policy *policy, struct ph_retries *const *retries)
{
    ((struct lwt_uids *)policy)->retries = retries;
}

static int number(struct ph_uid_policy *policy, struct ph_plan *plan, const struct ph_uuid *mailbox,
                  const struct ph_uid_wish *wish, const struct ph_number_slots *slots, unsigned slot_count,
                  struct ph_error *err)
{
    static const struct ph_uid_wish no_wish = {0, 0};
    struct lwt_uids *uids = (struct lwt_uids *)policy;
    const uint64_t begun_ms = ph_mono_ms(uids->clock);
    struct aim aims[COUNTERS] = {
        {.counter = PH_COUNTER_UID, .next = wanted, .wish = wish == NULL ? &no_wish : wish},
        {.counter = PH_COUNTER_MODSEQ, .next = next_modseq},
    };
    bool wants_uid = ph_number_slots_want_uid(slots, slot_count);
    int result =
        wants_uid ? reach(uids, mailbox, aims, COUNTERS, err) : reach(uids, mailbox, &aims[1], 1, err);
    if (result == PH_OK && plan != NULL && uids->retries != NULL) {
        struct watch *watch = ph_arena_alloc(plan->arena, sizeof *watch);
        *watch = (struct watch){{.done = announce_if_late}, uids, *mailbox, begun_ms};
        ph_plan_hook_add(plan, &watch->hook);
    }
    uint64_t uid = aims[0].to != 0 ? aims[0].to : aims[0].wish->uid;
    for (unsigned i = 0; result == PH_OK && i < slot_count; i++) {
        if (slots[i].uid != NULL) {
            *slots[i].uid = ph_i64((int64_t)uid);
        }
        *slots[i].modseq = ph_i64((int64_t)aims[1].to);
    }
    return result;
}

/* The wish's uid is the limit before, its limit the one to come. */
static uint64_t raised(uint64_t now, const struct ph_uid_wish *wish)
{
    return now <= wish->uid && now < wish->limit ? wish->limit : 0;
}

/* At once, not with the plan: that the numbers between are then given to nobody if the plan fails, is no harm. */
static int reserve(struct ph_uid_policy *policy, struct ph_plan *plan, const struct ph_uuid *mailbox,
                   uint64_t old_limit, uint64_t limit, struct ph_value *out_limit, struct ph_error *err)
{
    (void)plan;
    const struct ph_uid_wish limits = {old_limit, limit};
    struct aim aim = {.counter = PH_COUNTER_UID, .next = raised, .wish = &limits};
    int result = reach((struct lwt_uids *)policy, mailbox, &aim, 1, err);
    if (result == PH_OK && aim.from <= old_limit) {
        *out_limit = ph_i64((int64_t)limit);
    }
    return result;
}

static int look(struct ph_uid_policy *policy, const struct ph_uuid *mailbox, uint64_t *out_uid,
                uint64_t *out_modseq, struct ph_error *err)
{
    return ph_store_counters_get(((struct lwt_uids *)policy)->db, mailbox, out_uid, out_modseq, err);
}

static void remove_nothing(struct ph_uid_policy *policy, struct ph_plan *plan, const struct ph_uuid *mailbox)
{
    (void)policy;
    (void)plan;
    (void)mailbox;
}

static void free_lwt(struct ph_uid_policy *policy)
{
    free(policy);
}

struct ph_uid_policy *ph_uid_lwt_new(struct ph_db *db, const struct ph_clock *clock,
                                     const struct ph_rand *rand)
{
    struct lwt_uids *uids = ph_zalloc(sizeof *uids);
    uids->policy = (struct ph_uid_policy){.name = "lwt",
                                          .numbers_on_append = true,
                                          .look = look,
                                          .number = number,
                                          .reserve = reserve,
                                          .remove = remove_nothing,
                                          .free = free_lwt};
    uids->db = db;
    uids->clock = clock;
    uids->rand = rand;
    return &uids->policy;
}
