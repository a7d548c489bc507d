/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes the index: with each message on Cassandra, and for a whole mailbox on first use.
 *
 * A build runs while mail arrives and leaves. That is safe because every writer already maintains the index: the upgrade gate
 * ensures it on Cassandra, and the triggers do on SQLite. A build that loses a race with an expunge leaves only a stale entry.
 */
#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "db/derived.h"
#include "mailbox/email/email_index-private.h"
#include "mailbox/email/index_builder.h"
#include "mailbox/email/threads.h"
#include "mailbox/mailbox-private.h"

enum { READ_ROWS = 4000, PLAN_ENTRIES = 500 };
/* A request that must not wait indexes up to so many messages itself. */
enum { PROMPT_MESSAGES_MAX = 1000 };

static bool has_index(const struct ph_mailboxes *mailboxes)
{
    return !mailboxes->caps.has_unlogged_expunges;
}

static bool has_triggers(const struct ph_mailboxes *mailboxes)
{
    return mailboxes->caps.has_transactions;
}

static struct ph_index_entry entry_of(const struct ph_message_row *row)
{
    struct ph_index_entry entry = {
        .mailbox = row->mailbox_id, .date_ms = row->internal_date_ms, .id = row->message_id};
    (void)ph_thread_of_row(row, &entry.thread);
    return entry;
}

void ph_email_index_add(struct ph_mailboxes *mailboxes, struct ph_plan *plan,
                        const struct ph_message_row *row)
{
    if (!has_triggers(mailboxes) && has_index(mailboxes)) {
        const struct ph_index_entry entry = entry_of(row);
        ph_store_email_index_put(plan, &entry);
    }
}

void ph_email_index_remove(struct ph_mailboxes *mailboxes, struct ph_plan *plan,
                           const struct ph_message_row *row)
{
    if (!has_triggers(mailboxes) && has_index(mailboxes) && row->has_internal_date) {
        const struct ph_index_entry entry = entry_of(row);
        ph_store_email_index_remove(plan, &entry);
    }
}

void ph_email_index_remove_mailbox(struct ph_mailboxes *mailboxes, struct ph_plan *plan,
                                   const struct ph_uuid *mailbox)
{
    if (has_index(mailboxes)) {
        ph_store_email_index_remove_mailbox(plan, mailbox);
    }
}

void ph_email_index_invalidate(struct ph_mailboxes *mailboxes, struct ph_plan *plan,
                               const struct ph_uuid *mailbox)
{
    if (has_index(mailboxes)) {
        ph_store_email_index_set_complete(plan, mailbox, false);
    }
}

/* ---- Building ---- */

struct build {
    struct ph_mailboxes *mailboxes;
    const struct ph_mailbox *mailbox;
    const atomic_bool *stop;        /* may be NULL */
    struct ph_index_entries stored; /* by id, once all are read */
    struct ph_arena plan_arena;
    struct ph_plan plan;
};

static bool is_stopped(const struct build *build)
{
    return build->stop != NULL && atomic_load(build->stop);
}

static int flush(struct build *build, struct ph_error *err)
{
    if (is_stopped(build)) {
        return ph_fail(err, PH_EUNAVAILABLE, "the server is stopping");
    }
    int result = build->plan.count == 0 ? PH_OK : ph_db_apply(build->mailboxes->db, &build->plan, err);
    ph_arena_fini(&build->plan_arena);
    ph_arena_init(&build->plan_arena, 0);
    ph_plan_init(&build->plan, &build->plan_arena);
    return result;
}

static int flush_if_full(struct build *build, struct ph_error *err)
{
    return build->plan.count < PLAN_ENTRIES ? PH_OK : flush(build, err);
}

static int by_id_and_date(const void *a, const void *b)
{
    const struct ph_index_entry *left = a;
    const struct ph_index_entry *right = b;
    int result = memcmp(left->id.b, right->id.b, PH_UUID_BYTES);
    return result != 0 ? result : left->date_ms < right->date_ms ? -1 : left->date_ms > right->date_ms;
}

static int take_stored(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct build *build = ctx;
    (void)index;
    return ph_store_email_index_take(rows, &build->mailbox->id, &build->stored, err);
}

static int read_stored(struct build *build, struct ph_error *err)
{
    struct ph_index_entry from = ph_index_position(&build->mailbox->id, INT64_MIN);
    for (;;) {
        struct ph_value params[4];
        const struct ph_db_read read = ph_store_email_index_page(&from, false, READ_ROWS, params);
        const size_t before = build->stored.list.count;
        PH_TRY(ph_db_query_each(build->mailboxes->db, &read, 1, NULL, take_stored, build, err));
        if (build->stored.list.count - before < READ_ROWS) {
            return PH_OK;
        }
        from = build->stored.list.items[build->stored.list.count - 1];
    }
}

/* Writes the entries that are missing or wrong, and sets IS_NEEDED for the stored entries that have a message. */
static int add_missing(struct build *build, const struct ph_roll *roll, const struct ph_uuid *threads,
                       bool *is_needed, struct ph_error *err)
{
    const struct ph_index_entry *stored = build->stored.list.items;
    const size_t count = build->stored.list.count;
    for (size_t i = 0; i < roll->count; i++) {
        const struct ph_index_entry entry = {.mailbox = build->mailbox->id,
                                             .date_ms = roll->list[i].internal_date_ms,
                                             .id = roll->list[i].id,
                                             .thread = threads[i]};
        const struct ph_index_entry *found =
            count == 0 ? NULL : bsearch(&entry, stored, count, sizeof entry, by_id_and_date);
        if (found != NULL) {
            is_needed[found - stored] = true;
        }
        if (found == NULL || found->is_removed) {
            ph_store_email_index_put(&build->plan, &entry);
        } else if (!ph_uuid_eq(&found->thread, &entry.thread)) {
            ph_store_email_index_set_thread(&build->plan, &entry);
        }
        PH_TRY(flush_if_full(build, err));
    }
    return PH_OK;
}

/* Removes the entries of messages that were deleted while the index was not maintained. A later entry stays: its message may still be replicating. */
static int remove_stale(struct build *build, const bool *is_needed, struct ph_error *err)
{
    const uint64_t since_us = ph_db_derived_since_us(build->mailboxes->db);
    for (size_t i = 0; i < build->stored.list.count; i++) {
        const struct ph_index_entry *entry = &build->stored.list.items[i];
        if (!is_needed[i] && !entry->is_removed && entry->written_us < since_us) {
            ph_store_email_index_remove_seen(&build->plan, entry);
            PH_TRY(flush_if_full(build, err));
        }
    }
    return PH_OK;
}

static int correct(struct build *build, struct ph_error *err)
{
    static const struct ph_access administrator = {.is_administrator = true};
    PH_LOCAL_ARENA(arena);
    struct ph_roll roll;
    if (build->stored.list.count > 0) {
        qsort(build->stored.list.items, build->stored.list.count, sizeof(struct ph_index_entry),
              by_id_and_date);
    }
    PH_TRY(ph_rolls_read(build->mailboxes, &administrator, build->mailbox, 1, &arena, &roll, err));
    struct ph_uuid *threads = ph_arena_alloc(&arena, (roll.count + 1) * sizeof *threads);
    bool *is_needed = ph_arena_zalloc(&arena, build->stored.list.count + 1);
    PH_TRY(ph_threads_find(build->mailboxes, build->mailbox, &roll, threads, err));
    PH_TRY(add_missing(build, &roll, threads, is_needed, err));
    return !has_triggers(build->mailboxes) ? remove_stale(build, is_needed, err) : PH_OK;
}

bool ph_email_index_build(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                          const atomic_bool *stop)
{
    struct build build = {.mailboxes = mailboxes, .mailbox = mailbox, .stop = stop};
    struct ph_error trouble = {0};
    ph_arena_init(&build.plan_arena, 0);
    ph_plan_init(&build.plan, &build.plan_arena);
    if (has_triggers(mailboxes)) {
        ph_store_email_index_begin(&build.plan, &mailbox->id);
    }
    int result = flush(&build, &trouble);
    result = result == PH_OK ? read_stored(&build, &trouble) : result;
    result = result == PH_OK ? correct(&build, &trouble) : result;
    if (result == PH_OK) {
        ph_store_email_index_set_complete(&build.plan, &mailbox->id, true);
        result = flush(&build, &trouble);
    }
    if (result != PH_OK && !is_stopped(&build)) {
        ph_log_event(mailboxes->log, PH_LOG_WARNING, "email-index", "%s", trouble.text);
    }
    ph_array_fini(&build.stored.list);
    ph_arena_fini(&build.plan_arena);
    return result == PH_OK;
}

/* ---- Opening ---- */

static int take_state(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    return ph_store_email_index_take_state(rows, (enum ph_index_state *)ctx + index, err);
}

static int read_states(struct ph_mailboxes *mailboxes, const struct ph_mailbox *list, size_t count,
                       enum ph_index_state *out_states, struct ph_error *err)
{
    PH_LOCAL_HEAP struct ph_value *params = ph_alloc((count + 1) * sizeof *params);
    PH_LOCAL_HEAP struct ph_db_read *reads = ph_alloc((count + 1) * sizeof *reads);
    for (size_t i = 0; i < count; i++) {
        reads[i] = ph_store_email_index_state(&list[i].id, &params[i]);
    }
    return ph_db_query_each(mailboxes->db, reads, count, NULL, take_state, out_states, err);
}

static bool is_complete(const struct ph_mailboxes *mailboxes, enum ph_index_state state)
{
    return state == PH_INDEX_COMPLETE ||
           (state == PH_INDEX_NO_STATE && !has_triggers(mailboxes) &&
            ph_db_derived_since_us(mailboxes->db) == PH_DB_DERIVED_SINCE_CREATION);
}

/* Builds the index of MAILBOX. With a BUDGET of messages that is too small for it, the background does. */
static int complete(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox, size_t *budget,
                    enum ph_index_access *index, struct ph_error *err)
{
    if (budget != NULL) {
        size_t messages = 0;
        PH_TRY(ph_rolls_count(mailboxes, mailbox, 1, &messages, err));
        if (messages > *budget) {
            ph_index_builder_add(mailboxes->index_builder, mailbox);
            *index = PH_INDEX_PENDING;
            return PH_OK;
        }
        *budget -= messages;
    }
    if (!ph_email_index_build(mailboxes, mailbox, NULL)) {
        *index = PH_INDEX_UNUSABLE; /* mail must stay readable on a full disk */
    }
    return PH_OK;
}

static int open_all(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                    const struct ph_mailbox *list, size_t count, size_t *budget,
                    enum ph_index_access *out_access, struct ph_error *err)
{
    *out_access =
        has_index(mailboxes) && ph_db_trusts_derived(mailboxes->db) ? PH_INDEX_USABLE : PH_INDEX_UNUSABLE;
    if (*out_access == PH_INDEX_UNUSABLE || count == 0) {
        return PH_OK;
    }
    for (size_t i = 0; i < count; i++) {
        PH_TRY(ph_rights_check(mailboxes, access, &list[i], PH_RIGHT_READ, err));
    }
    PH_LOCAL_HEAP enum ph_index_state *states = ph_zalloc(count * sizeof *states);
    PH_TRY(read_states(mailboxes, list, count, states, err));
    for (size_t i = 0; *out_access != PH_INDEX_UNUSABLE && i < count; i++) {
        if (!is_complete(mailboxes, states[i])) {
            PH_TRY(complete(mailboxes, &list[i], budget, out_access, err));
        }
    }
    return PH_OK;
}

int ph_email_index_open(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                        const struct ph_mailbox *list, size_t count, bool *out_is_usable,
                        struct ph_error *err)
{
    enum ph_index_access index;
    const int result = open_all(mailboxes, access, list, count, NULL, &index, err);
    *out_is_usable = index == PH_INDEX_USABLE;
    return result;
}

int ph_email_index_try_open(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                            const struct ph_mailbox *list, size_t count, enum ph_index_access *out_access,
                            struct ph_error *err)
{
    size_t budget = PROMPT_MESSAGES_MAX;
    return open_all(mailboxes, access, list, count, has_triggers(mailboxes) ? &budget : NULL, out_access,
                    err);
}

int ph_email_index_load_threads(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                                struct ph_error *err)
{
    struct build build = {.mailboxes = mailboxes, .mailbox = mailbox};
    enum ph_index_state state = PH_INDEX_NO_STATE;
    int result = read_states(mailboxes, mailbox, 1, &state, err);
    if (result == PH_OK && state == PH_INDEX_COMPLETE) {
        result = read_stored(&build, err);
    }
    for (size_t i = 0; result == PH_OK && i < build.stored.list.count; i++) {
        const struct ph_index_entry *entry = &build.stored.list.items[i];
        if (ph_index_entry_has_thread(entry)) {
            ph_thread_learn(mailboxes, mailbox->user, &entry->id, &entry->thread);
        }
    }
    ph_array_fini(&build.stored.list);
    return result;
}
