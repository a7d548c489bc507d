/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes the log. The changes of a plan are collected while it is built, and become one entry for each account when it is submitted.
 *
 * A crash must not leave a visible change without an entry, so the entry is written before the change or atomically with it. A
 * reader must not see an entry before its change, so the entry is marked as done when the plan has ended.
 */
#include "base/local.h"
#include "db/derived.h"
#include "db/plan_notes.h"
#include "db/statement_ids.h"
#include "mailbox/changes/log-private.h"

/* So few messages fit into one batch with the entry (db/cassandra/together.c). */
enum { ATOMIC_CHANGES_MAX = 8 };

/* The changes of one plan to one account. Lives in the plan's arena. */
struct entry {
    struct ph_plan_hook hook;
    struct ph_change_log *log;
    struct ph_uuid account;
    struct ph_change *changes;
    size_t count;
    size_t capacity;
    bool is_alone;      /* the plan writes nothing else */
    bool is_unfinished; /* it is never marked as done */
    uint64_t time_us;   /* of its first row; 0: not submitted */
    uint64_t last_us;   /* of its last row */
};

/* Reports whether all changes are of KIND, and their listing rows can be one mutation with the entry. */
static bool fits_listing_batch(const struct entry *entry, enum ph_change_kind kind)
{
    bool fits = entry->count <= ATOMIC_CHANGES_MAX;
    for (size_t i = 0; fits && i < entry->count; i++) {
        fits = entry->changes[i].kind == kind && !entry->changes[i].is_copy &&
               ph_uuid_eq(&entry->changes[i].mailbox, &entry->account);
    }
    return fits;
}

/* Returns the last stage that writes the entry no later than its changes. */
static enum ph_plan_stage stage_before_changes(const struct entry *entry)
{
    return fits_listing_batch(entry, PH_CHANGE_EXPUNGED) ? PH_STAGE_REMOVE_PROJECTION : PH_STAGE_CONTENT;
}

static void add_rows(struct ph_plan *plan, struct ph_plan_hook *hook)
{
    struct entry *entry = (struct entry *)hook;
    struct ph_change_log *log = entry->log;
    /* The listing rows of new messages follow their primary rows. */
    const bool is_done = entry->is_alone || fits_listing_batch(entry, PH_CHANGE_ADDED);
    const enum ph_plan_stage stage = is_done ? PH_STAGE_PROJECTION : stage_before_changes(entry);
    for (size_t at = 0; at < entry->count; at += PH_CHANGE_ROW_ITEMS_MAX) {
        const size_t left = entry->count - at;
        PH_LOCAL_BUF(items, SIZE_MAX);
        struct ph_change_row row = {
            .time_us = ph_change_log_now_us(log),
            .writer = log->writer,
            .is_done = is_done && !entry->is_unfinished,
            .item_count = left < PH_CHANGE_ROW_ITEMS_MAX ? left : PH_CHANGE_ROW_ITEMS_MAX,
        };
        for (size_t i = at; i < at + row.item_count; i++) {
            row.adds_messages |= entry->changes[i].kind == PH_CHANGE_ADDED && !entry->changes[i].is_repeat;
        }
        ph_changes_encode(entry->changes + at, row.item_count, &items);
        row.items = ph_buf_view(&items);
        ph_store_change_log_put(plan, stage, &entry->account, log->local_lane, &row);
        if (!is_done) {
            ph_store_change_log_mark_done(plan, &entry->account, log->local_lane, &row);
        }
        entry->time_us = at == 0 ? row.time_us : entry->time_us;
        entry->last_us = row.time_us;
    }
}

static void finish(struct ph_plan *plan, struct ph_plan_hook *hook, int result)
{
    (void)plan;
    const struct entry *entry = (const struct entry *)hook;
    struct ph_change_log *log = entry->log;
    if (entry->time_us == 0 || ph_db_is_derived_idle(log->mailboxes->db)) {
        return;
    }
    if (result == PH_OK && !entry->is_unfinished) {
        atomic_store(&log->finished[entry->last_us % PH_CHANGE_FINISHED_SLOTS], entry->last_us);
    }
    const bool is_slow = result == PH_OK && ph_change_log_now_us(log) - entry->time_us > PH_CHANGE_SLOW_US;
    if (is_slow || (result == PH_EUNKNOWN_OUTCOME && !entry->is_alone)) {
        ph_change_followup_add(log, is_slow ? PH_FOLLOWUP_SLOW : PH_FOLLOWUP_UNKNOWN, &entry->account,
                               entry->time_us, entry->changes, entry->count);
    }
}

static struct entry *entry_of(struct ph_change_log *log, struct ph_plan *plan, const struct ph_uuid *account)
{
    const struct ph_bytes key = ph_bytes_of(account, sizeof *account);
    struct entry *entry = ph_plan_note_get(plan, log, key);
    if (entry != NULL) {
        return entry;
    }
    /* The plan may be submitted from a completion, which must not block. */
    ph_db_make_ready(log->mailboxes->db, PH_STMT_CHANGE_LOG_PUT);
    ph_db_make_ready(log->mailboxes->db, PH_STMT_CHANGE_LOG_DONE);
    entry = ph_arena_alloc(plan->arena, sizeof *entry);
    *entry = (struct entry){.hook = {.run = add_rows, .done = finish}, .log = log, .account = *account};
    ph_plan_hook_add(plan, &entry->hook);
    ph_plan_note_set(plan, log, key, entry);
    return entry;
}

static void append(struct entry *entry, const struct ph_change *change, struct ph_arena *arena)
{
    if (entry->count == entry->capacity) {
        entry->capacity = entry->capacity == 0 ? 1 : 2 * entry->capacity;
        struct ph_change *changes = ph_arena_alloc(arena, entry->capacity * sizeof *changes);
        if (entry->count > 0) {
            memcpy(changes, entry->changes, entry->count * sizeof *changes);
        }
        entry->changes = changes;
    }
    entry->changes[entry->count++] = *change;
}

void ph_change_log_add(struct ph_mailboxes *mailboxes, struct ph_plan *plan, const struct ph_change *change)
{
    enum { ALREADY_EXPIRED_US = 1 };
    struct ph_uuid account;
    struct ph_error ignored = {0};
    if (!ph_change_log_is_written(mailboxes) || plan->expires_us == ALREADY_EXPIRED_US) {
        return;
    }
    const int result =
        ph_change_log_find_account(mailboxes->change_log, &change->mailbox, &account, &ignored);
    if (result == PH_OK) {
        append(entry_of(mailboxes->change_log, plan, &account), change, plan->arena);
    } else if (result != PH_ENOTFOUND) {
        ph_plan_expire(plan, ALREADY_EXPIRED_US);
    }
}

const struct ph_change *ph_change_log_planned(const struct ph_plan *plan, size_t *out_count)
{
    const struct ph_plan_hook *hook = plan->hooks;
    while (hook != NULL && hook->run != add_rows) {
        hook = hook->next;
    }
    const struct entry *entry = (const struct entry *)hook;
    *out_count = entry == NULL ? 0 : entry->count;
    return entry == NULL ? NULL : entry->changes;
}

int ph_change_log_write(struct ph_change_log *log, const struct ph_uuid *account,
                        const struct ph_change *changes, size_t count, bool is_unfinished,
                        struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    struct entry *entry = entry_of(log, &plan, account);
    entry->is_alone = true;
    entry->is_unfinished = is_unfinished;
    for (size_t i = 0; i < count; i++) {
        append(entry, &changes[i], &arena);
    }
    return ph_db_apply(log->mailboxes->db, &plan, err);
}

int ph_change_log_reset(struct ph_mailboxes *mailboxes, struct ph_id owner, struct ph_error *err)
{
    if (!ph_change_log_is_written(mailboxes)) {
        return PH_OK;
    }
    const struct ph_uuid account = ph_change_log_account(owner);
    return ph_change_log_write(mailboxes->change_log, &account, &(struct ph_change){.kind = PH_CHANGE_RESET},
                               1, false, err);
}

void ph_change_log_remove(struct ph_mailboxes *mailboxes, struct ph_id owner, struct ph_plan *plan)
{
    if (ph_change_log_is_written(mailboxes)) {
        const struct ph_uuid account = ph_change_log_account(owner);
        ph_store_change_log_remove(plan, &account);
    }
}
