/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the messages of threads in the email index. Entries whose thread is unknown are always read too, and their threads are
 * stored once there are more than a few. On SQLite that is every new message, so a delivery never parses a header for the index.
 */
#include <stdlib.h>

#include "base/local.h"
#include "mailbox/email/email_index-private.h"
#include "mailbox/email/threads.h"
#include "mailbox/mailbox-private.h"

enum { THREADS_PER_READ = 100, UNKNOWN_MAX = 16 };

struct search {
    struct ph_mailboxes *mailboxes;
    const struct ph_mailbox *list;
    size_t count;
    const struct ph_uuid *threads;
    size_t thread_count;
    ph_thread_member_each *each;
    void *ctx;
    struct ph_index_entries entries;
    size_t unknown; /* entries without a thread */
};

static int take_entries(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct search *search = ctx;
    return ph_store_email_index_take(rows, &search->list[index].id, &search->entries, err);
}

/* The unknown thread is read first. An entry that another request moves out of it in the meantime is then found in its thread. */
static int read_entries(struct search *search, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const size_t count = search->thread_count + 1;
    struct ph_uuid *threads = ph_arena_zalloc(&arena, count * sizeof *threads);
    struct ph_value(*params)[2] = ph_arena_alloc(&arena, search->count * sizeof *params);
    struct ph_db_read *reads = ph_arena_alloc(&arena, search->count * sizeof *reads);
    memcpy(threads + 1, search->threads, search->thread_count * sizeof *threads);
    for (size_t at = 0; at < count; at += THREADS_PER_READ) {
        const size_t size = count - at < THREADS_PER_READ ? count - at : THREADS_PER_READ;
        const struct ph_value wanted = ph_list(threads + at, sizeof *threads, size, &arena);
        for (size_t i = 0; i < search->count; i++) {
            reads[i] = ph_store_email_index_threads(&search->list[i].id, wanted, params[i]);
        }
        PH_TRY(
            ph_db_query_each(search->mailboxes->db, reads, search->count, NULL, take_entries, search, err));
    }
    return PH_OK;
}

/* A failure only makes the next request find these threads again. */
static void store_threads(const struct search *search, const struct ph_index_entry *entries,
                          const bool *was_unknown, size_t count)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    struct ph_error trouble = {0};
    ph_plan_init(&plan, &arena);
    for (size_t i = 0; i < count; i++) {
        if (was_unknown[i] && ph_index_entry_has_thread(&entries[i])) {
            ph_store_email_index_set_thread(&plan, &entries[i]);
        }
    }
    if (plan.count > 0 && ph_db_apply(search->mailboxes->db, &plan, &trouble) != PH_OK) {
        ph_log_event(search->mailboxes->log, PH_LOG_WARNING, "email-index", "%s", trouble.text);
    }
}

/* Reports whether the message of ENTRY, which is no longer visible in its mailbox, is in another one of the search. It may have been
 * moved there since the entries were read. Fills in an unknown thread. */
static bool is_elsewhere(const struct search *search, const struct ph_email_rows *rows,
                         struct ph_index_entry *entry)
{
    const struct ph_message_state *states = NULL;
    const size_t count = ph_email_rows_find(rows, &entry->id, &states);
    for (size_t i = 0; i < count; i++) {
        for (size_t k = 0; (states[i].kept.flags & PH_FLAG_DELETED) == 0 && k < search->count; k++) {
            if (ph_uuid_eq(&states[i].row.mailbox_id, &search->list[k].id)) {
                return ph_index_entry_has_thread(entry) || ph_thread_of_row(&states[i].row, &entry->thread);
            }
        }
    }
    return false;
}

static int report_batch(const struct search *search, struct ph_index_entry *entries, size_t count,
                        struct ph_error *err)
{
    bool is_visible[PH_INDEX_VERIFY_MAX];
    bool was_unknown[PH_INDEX_VERIFY_MAX];
    for (size_t i = 0; i < count; i++) {
        was_unknown[i] = !ph_index_entry_has_thread(&entries[i]);
    }
    struct ph_email_rows *rows = ph_email_rows_new();
    int result = ph_email_index_verify(search->mailboxes, search->list, search->count, entries, count, true,
                                       rows, is_visible, err);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        if ((is_visible[i] || is_elsewhere(search, rows, &entries[i])) &&
            bsearch(&entries[i].thread, search->threads, search->thread_count, sizeof *search->threads,
                    ph_compare_ids) != NULL) {
            search->each(&(struct ph_thread_member){entries[i].thread, entries[i].id, entries[i].date_ms},
                         search->ctx);
        }
    }
    ph_email_rows_free(&rows);
    if (result == PH_OK && search->unknown > UNKNOWN_MAX) {
        store_threads(search, entries, was_unknown, count);
    }
    return result;
}

int ph_thread_members(struct ph_mailboxes *mailboxes, const struct ph_mailbox *list, size_t count,
                      const struct ph_uuid *threads, size_t thread_count, ph_thread_member_each *each,
                      void *ctx, struct ph_error *err)
{
    struct search search = {.mailboxes = mailboxes,
                            .list = list,
                            .count = count,
                            .threads = threads,
                            .thread_count = thread_count,
                            .each = each,
                            .ctx = ctx};
    int result = count == 0 || thread_count == 0 ? PH_OK : read_entries(&search, err);
    const size_t found = search.entries.list.count;
    for (size_t i = 0; i < found; i++) {
        search.unknown += ph_index_entry_has_thread(&search.entries.list.items[i]) ? 0 : 1;
    }
    for (size_t at = 0; result == PH_OK && at < found; at += PH_INDEX_VERIFY_MAX) {
        result = report_batch(&search, search.entries.list.items + at,
                              found - at < PH_INDEX_VERIFY_MAX ? found - at : PH_INDEX_VERIFY_MAX, err);
    }
    ph_array_fini(&search.entries.list);
    return result;
}
