/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/counts/scan.h"

#include "base/local.h"
#include "base/mem.h"
#include "mailbox/email/roll-private.h"
#include "mailbox/email/threads.h"
#include "mailbox/mailbox-private.h"

static const struct ph_access administrator = {.is_administrator = true};

int ph_count_scan_messages(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                           struct ph_roll_message *messages, size_t count, struct ph_count_entries *entries,
                           struct ph_error *err)
{
    if (count == 0) {
        return PH_OK;
    }
    const struct ph_roll roll = {.list = messages, .count = count};
    const uint64_t key = ph_count_key(&mailbox->id);
    PH_LOCAL_HEAP struct ph_uuid *threads = ph_alloc(count * sizeof *threads);
    PH_TRY(ph_threads_find(mailboxes, mailbox, &roll, threads, err));
    for (size_t i = 0; i < count; i++) {
        ph_array_push(entries,
                      ph_count_entry(key, &messages[i].id, &threads[i], messages[i].size, messages[i].flags));
    }
    return PH_OK;
}

int ph_count_list_rows(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                       struct ph_arena *arena, struct ph_roll *out_roll, struct ph_error *err)
{
    if (!mailboxes->caps.assigns_uids_on_write) {
        return ph_rolls_read(mailboxes, &administrator, mailbox, 1, arena, out_roll, err);
    }
    struct ph_roll_reading reading = {.arena = arena};
    int result = ph_store_message_view(mailboxes->db, &mailbox->id, 0, ph_roll_add_row, &reading, err);
    *out_roll = (struct ph_roll){0};
    if (result == PH_OK && reading.count > 0) {
        out_roll->list = ph_arena_copy(arena, reading.list, reading.count * sizeof *reading.list);
        out_roll->count = reading.count;
    }
    free(reading.list);
    return result;
}

int ph_count_scan_mailboxes(struct ph_mailboxes *mailboxes, const struct ph_mailbox *list, size_t count,
                            struct ph_count_entries *entries, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_roll *rolls = ph_arena_zalloc(&arena, (count + 1) * sizeof *rolls);
    PH_TRY(count == 0 ? PH_OK : ph_rolls_read(mailboxes, &administrator, list, count, &arena, rolls, err));
    for (size_t i = 0; i < count; i++) {
        PH_TRY(ph_count_scan_messages(mailboxes, &list[i], rolls[i].list, rolls[i].count, entries, err));
    }
    return PH_OK;
}
