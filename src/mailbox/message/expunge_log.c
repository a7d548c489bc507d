/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Where other nodes have the store too, a number is given some time before the row that has it can be read, and the message
 * is gone later still. So a client may have been told a MODSEQ and not what went just below it: rows that were written shortly
 * before the one that it knows are told again. That costs a client nothing.
 */
#include "mailbox/message/expunge_log.h"

#include <stdlib.h>

#include "base/mem.h"
#include "db/statement_ids.h"
#include "mailbox/email/threads.h"
#include "mailbox/message/expunge_log-private.h"
#include "store/mailbox/expunged.h"

/* A plan is over after half of it. */
static const uint64_t SLACK_US = 60ULL * 1000 * 1000;
/* Rows die one by one, and not quite in the order of their MODSEQs: the last minute of their lives does not count. */
static const uint64_t AGE_MAX_US = PH_EXPUNGED_DAYS * 86400ULL * 1000 * 1000 - 60ULL * 1000 * 1000;

/* Who was away for longer than that is told all that is absent, which is shorter. */
enum { ROWS_MAX = 10000, RANGES_MAX = 50000 };

bool ph_mailboxes_have_log(const struct ph_mailboxes *mailboxes)
{
    return mailboxes->caps.has_expunge_log;
}

/* ---- Writing ---- */

/* Unless HIDDEN_MODSEQ is 0, logs the messages that lose \Deleted. */
static struct ph_value *add_known(const struct ph_uuid *mailbox, const struct ph_news_item *gone,
                                  size_t count, uint64_t hidden_modseq, struct ph_plan *plan)
{
    uint32_t *uids = ph_arena_alloc(plan->arena, count * sizeof *uids);
    struct ph_uuid *ids = ph_arena_alloc(plan->arena, count * sizeof *ids);
    size_t uid_count = 0;
    for (size_t i = 0; i < count; i++) {
        if (gone[i].uid != 0 && gone[i].uid < UINT32_MAX && (hidden_modseq == 0 || gone[i].is_undeleted)) {
            ids[uid_count] = gone[i].id;
            uids[uid_count++] = (uint32_t)gone[i].uid;
        }
    }
    return uid_count == 0
               ? NULL
               : ph_store_expunged_add_undeleted(plan, mailbox, uids, ids, uid_count, hidden_modseq);
}

static struct ph_value *add_unknown(const struct ph_uuid *mailbox, const struct ph_news_item *gone,
                                    size_t count, struct ph_plan *plan)
{
    struct ph_uuid *ids = ph_arena_alloc(plan->arena, count * sizeof *ids);
    for (size_t i = 0; i < count; i++) {
        ids[i] = gone[i].id;
    }
    return ph_store_expunged_add_of(plan, mailbox, ids, count);
}

int ph_expunge_log_add(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                       const struct ph_news_item *gone, size_t count, bool has_uids, struct ph_plan *plan,
                       const struct ph_value **out_modseq, struct ph_error *err)
{
    *out_modseq = NULL;
    if (!mailboxes->caps.assigns_uids_on_write || count == 0) {
        return PH_OK;
    }
    struct ph_value *modseq = NULL;
    if (ph_mailboxes_have_log(mailboxes)) {
        ph_threads_remember(mailboxes, mailbox, gone, count);
        modseq =
            has_uids ? add_known(mailbox, gone, count, 0, plan) : add_unknown(mailbox, gone, count, plan);
    }
    if (modseq == NULL) {
        modseq = ph_arena_zalloc(plan->arena, sizeof *modseq);
    }
    const struct ph_number_slots slots = {NULL, modseq};
    *out_modseq = modseq;
    return mailboxes->uids->number(mailboxes->uids, plan, mailbox, NULL, &slots, 1, err);
}

bool ph_expunge_log_add_undeleted(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                                  const struct ph_news_item *items, size_t count, uint64_t hidden_modseq,
                                  struct ph_plan *plan, struct ph_number_slots *out_slot)
{
    struct ph_value *modseq =
        hidden_modseq == 0 || !mailboxes->caps.assigns_uids_on_write || !ph_mailboxes_have_log(mailboxes)
            ? NULL
            : add_known(mailbox, items, count, hidden_modseq, plan);
    *out_slot = (struct ph_number_slots){NULL, modseq};
    return modseq != NULL;
}

void ph_expunge_log_add_unused(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, uint32_t *uids,
                               size_t count, uint64_t modseq, struct ph_plan *plan)
{
    if (ph_mailboxes_have_log(mailboxes) && count > 0) {
        *ph_store_expunged_add(plan, mailbox, uids, NULL, count) = ph_i64((int64_t)modseq);
    }
}

struct watching {
    struct ph_plan_hook hook;
    struct ph_mailboxes *mailboxes;
    struct ph_uuid mailbox;
    struct ph_number_slots slots;
};

struct unused {
    struct ph_arena arena;
    struct ph_plan plan;
};

static void logged(struct ph_plan *plan, int result, void *ctx)
{
    (void)plan;
    (void)result; /* those who wait do so for half a minute */
    struct unused *unused = ctx;
    ph_arena_fini(&unused->arena);
    free(unused);
}

static void log_unused(struct ph_plan *plan, struct ph_plan_hook *hook, int result)
{
    (void)plan;
    const struct watching *watching = (const struct watching *)hook;
    const struct ph_value *uid = watching->slots.uid;
    if (result == PH_OK || result == PH_EUNKNOWN_OUTCOME || uid->type != PH_VALUE_I64) {
        return;
    }
    struct unused *unused = ph_zalloc(sizeof *unused);
    uint32_t uids[] = {(uint32_t)uid->i64};
    ph_arena_init(&unused->arena, 512);
    ph_plan_init(&unused->plan, &unused->arena);
    ph_expunge_log_add_unused(watching->mailboxes, &watching->mailbox, uids, 1,
                              (uint64_t)watching->slots.modseq->i64, &unused->plan);
    ph_db_submit(watching->mailboxes->db, &unused->plan, logged, unused);
}

void ph_expunge_log_watch(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                          const struct ph_number_slots *slots, struct ph_plan *plan)
{
    if (mailboxes->caps.sees_all_changes || !ph_mailboxes_have_log(mailboxes)) {
        return;
    }
    ph_db_make_ready(mailboxes->db, PH_STMT_EXPUNGED_INSERT);
    struct watching *watching = ph_arena_zalloc(plan->arena, sizeof *watching);
    watching->hook.done = log_unused;
    watching->mailboxes = mailboxes;
    watching->mailbox = *mailbox;
    watching->slots = *slots;
    ph_plan_hook_add(plan, &watching->hook);
}

/* ---- Reading ---- */

void ph_expunge_reading_add(struct ph_expunge_reading *reading, const struct ph_uid_range *range)
{
    if (reading->count == reading->capacity) {
        reading->capacity = reading->capacity == 0 ? 64 : reading->capacity * 2;
        reading->ranges = ph_realloc(reading->ranges, reading->capacity * sizeof reading->ranges[0]);
    }
    reading->ranges[reading->count++] = *range;
    reading->is_too_long = reading->count == RANGES_MAX;
}

static void take_uids(struct ph_expunge_reading *reading, struct ph_bytes uids, bool is_settled)
{
    struct ph_uid_range range;
    while (!reading->is_too_long && ph_expunged_next(&uids, &range.first, &range.last)) {
        ph_expunge_reading_add(reading, &range);
        reading->settled_uid =
            is_settled && range.last > reading->settled_uid ? range.last : reading->settled_uid;
    }
}

static bool take_row(const struct ph_expunged *row, void *ctx)
{
    struct ph_expunge_reading *reading = ctx;
    /* A start row vouches for no MODSEQ: James expunges without raising it. */
    if (row->is_start || (reading->now_us != 0 && row->written_us + AGE_MAX_US < reading->now_us)) {
        return false;
    }
    if (row->modseq <= reading->modseq) {
        reading->is_whole = true;
        if (reading->now_us == 0 || row->written_us + SLACK_US < reading->known_us) {
            return false;
        }
        reading->known_us = reading->known_us == 0 ? row->written_us : reading->known_us;
    }
    take_uids(reading, row->uids, row->written_us + SLACK_US < reading->now_us);
    reading->is_too_long = reading->is_too_long || ++reading->row_count == ROWS_MAX;
    return !reading->is_too_long;
}

static int compare_ranges(const void *a, const void *b)
{
    const struct ph_uid_range *left = a;
    const struct ph_uid_range *right = b;
    return left->first < right->first ? -1 : left->first > right->first;
}

/* In order, and none touching the next. */
static size_t join(struct ph_uid_range *ranges, size_t count)
{
    size_t kept = 0;
    for (size_t i = 0; i < count; i++) {
        struct ph_uid_range *last = kept == 0 ? NULL : &ranges[kept - 1];
        if (last == NULL || ranges[i].first - 1 > last->last) {
            ranges[kept++] = ranges[i];
        } else if (ranges[i].last > last->last) {
            last->last = ranges[i].last;
        }
    }
    return kept;
}

int ph_expunge_log_read_rows(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                             struct ph_expunge_reading *reading, struct ph_error *err)
{
    return ph_mailboxes_have_log(mailboxes)
               ? ph_store_expunged_list(mailboxes->db, mailbox, take_row, reading, err)
               : PH_OK;
}

int ph_expunge_log_read(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, uint64_t modseq,
                        struct ph_arena *arena, struct ph_expunge_log *out_log, struct ph_error *err)
{
    *out_log = (struct ph_expunge_log){0};
    struct ph_expunge_reading reading = {
        .modseq = modseq, .now_us = mailboxes->caps.expunge_log_expires ? ph_real_us(mailboxes->clock) : 0};
    int result = mailboxes->backend->read_expunge_log(mailboxes, mailbox, &reading, err);
    if (result == PH_OK && reading.count > 0) {
        qsort(reading.ranges, reading.count, sizeof reading.ranges[0], compare_ranges);
        out_log->count = join(reading.ranges, reading.count);
        out_log->ranges = ph_arena_copy(arena, reading.ranges, out_log->count * sizeof reading.ranges[0]);
    }
    out_log->is_whole = reading.is_whole && !reading.is_too_long;
    out_log->settled_uid = reading.settled_uid;
    free(reading.ranges);
    return result;
}

/* ---- By ids ---- */

struct naming {
    uint64_t modseq;
    uint64_t slack_us; /* 0: nobody else has the store */
    uint64_t known_us;
    struct ph_expunged_id *ids;
    size_t count;
    size_t capacity;
    size_t row_count;
    bool is_whole;
    bool is_old;
};

/* Returns the lowest and the highest of UIDS, and their number. */
static struct ph_uid_range span_of(struct ph_bytes uids, size_t *out_count)
{
    struct ph_uid_range span = {0};
    struct ph_uid_range range;
    *out_count = 0;
    while (ph_expunged_next(&uids, &range.first, &range.last)) {
        span.first = span.first == 0 || range.first < span.first ? range.first : span.first;
        span.last = range.last > span.last ? range.last : span.last;
        *out_count += (size_t)(range.last - range.first) + 1;
    }
    return span;
}

/* Takes the next UID from RANGE, which starts as zeros, or else from UIDS. */
static uint32_t take_uid(struct ph_bytes *uids, struct ph_uid_range *range)
{
    if (range->first == range->last) {
        (void)ph_expunged_next(uids, &range->first, &range->last);
    } else {
        range->first++;
    }
    return range->first;
}

static bool take_ids(const struct ph_expunged *row, void *ctx)
{
    struct naming *naming = ctx;
    naming->row_count++;
    if (row->modseq <= naming->modseq) {
        naming->is_whole = true;
        if (row->written_us + naming->slack_us < naming->known_us || naming->slack_us == 0 || row->is_start) {
            return false;
        }
        naming->known_us = naming->known_us == 0 ? row->written_us : naming->known_us;
    }
    if (!row->has_messages) {
        naming->is_old = true;
        return false;
    }
    size_t uid_count = 0;
    const struct ph_uid_range span = span_of(row->uids, &uid_count);
    const bool has_each_uid = row->is_in_order && uid_count == row->messages.len / PH_UUID_BYTES;
    struct ph_bytes uids = row->uids;
    struct ph_uid_range range = {0};
    for (size_t at = 0; at + PH_UUID_BYTES <= row->messages.len; at += PH_UUID_BYTES) {
        if (naming->count == naming->capacity) {
            naming->capacity = naming->capacity == 0 ? 64 : naming->capacity * 2;
            naming->ids = ph_realloc(naming->ids, naming->capacity * sizeof naming->ids[0]);
        }
        struct ph_expunged_id *id = &naming->ids[naming->count++];
        ph_uuid_from_sortable(row->messages.ptr + at, &id->id);
        id->modseq = row->modseq;
        id->place = (uint32_t)(at / PH_UUID_BYTES) + 1;
        id->first_uid = has_each_uid ? take_uid(&uids, &range) : span.first;
        id->last_uid = has_each_uid ? id->first_uid : span.last;
        id->hidden_modseq = row->hidden_modseq;
    }
    return naming->count < RANGES_MAX;
}

int ph_expunge_log_ids(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, uint64_t modseq,
                       struct ph_arena *arena, struct ph_expunged_id **out_ids, size_t *out_count,
                       struct ph_error *err)
{
    struct naming naming = {.modseq = modseq, .slack_us = mailboxes->caps.writes_arrive_late ? SLACK_US : 0};
    *out_count = 0;
    *out_ids = NULL;
    if (!ph_mailboxes_have_log(mailboxes)) {
        return ph_fail(err, PH_ELIMIT, "this store has no expunge log");
    }
    int result = ph_store_expunged_list(mailboxes->db, mailbox, take_ids, &naming, err);
    /* A short log has never been cut: it begins where the mailbox does. Rows that die by themselves are the caller's to know of. */
    bool is_whole =
        naming.count < RANGES_MAX && !naming.is_old &&
        (naming.is_whole || mailboxes->caps.expunge_log_expires || naming.row_count < PH_EXPUNGED_ROWS);
    if (result == PH_OK && !is_whole) {
        result = ph_fail(err, PH_ELIMIT, "the expunge log does not go back that far");
    }
    if ((result == PH_OK || result == PH_ELIMIT) && naming.count > 0) {
        *out_ids = ph_arena_copy(arena, naming.ids, naming.count * sizeof naming.ids[0]);
        *out_count = naming.count;
    }
    free(naming.ids);
    return result;
}
