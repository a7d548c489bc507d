/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Completes flag changes that were interrupted between the primary row and the listing.
 */
#include "mailbox/deferred/allot.h"
#include "mailbox/deferred/backend.h"
#include "store/message/state.h"

static int take_listed(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    (void)index;
    return ph_store_allotment_list_take(rows, ph_allot_rows_add, ctx, err);
}

/* A process that died between the primary row and the listing left a change that no reader sees, and its
 * client repeats the request. If the primary row already has the requested flags, the change is therefore
 * computed from the listing. */
int ph_deferred_recheck_flags(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                              struct ph_message_state *states, size_t count,
                              ph_flags_would_change *would_change, void *ctx, struct ph_arena *arena,
                              struct ph_error *err)
{
    uint64_t *keys = ph_arena_alloc(arena, count * sizeof *keys);
    size_t key_count = 0;
    for (size_t i = 0; i < count; i++) {
        if (states[i].exists && states[i].row.has_uid && !would_change(&states[i], ctx)) {
            keys[key_count++] = states[i].row.uid;
        }
    }
    if (key_count == 0) {
        return PH_OK;
    }
    struct ph_allot_rows rows = {.arena = arena};
    const struct ph_db_read read = ph_store_allotment_list_of(mailbox, keys, key_count, false, arena);
    int result = ph_db_query_each(mailboxes->db, &read, 1, NULL, take_listed, &rows, err);
    ph_allot_rows_sort(&rows);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        const struct ph_allotment_row *listed =
            states[i].exists ? ph_allot_rows_find(&rows, states[i].row.uid) : NULL;
        if (listed != NULL && !listed->is_mark) {
            /* The interrupted change had the timestamp that this one would get, and a tie goes to the greater value. */
            states[i].row.written_us++;
            states[i].kept.flags = listed->message.flags;
            states[i].kept.keywords = listed->message.keywords;
        }
    }
    return result;
}
