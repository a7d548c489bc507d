/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/changes/places.h"

#include "base/local.h"
#include "mailbox/mailbox-private.h"
#include "store/message/state.h"

/* Bounds the memory for the rows' texts. */
enum { CHUNK = 500 };

struct reading {
    void (*each)(size_t index, const struct ph_message_row *row, bool is_visible, void *ctx);
    void *ctx;
    size_t first;
};

static int take_row(size_t index, const struct ph_message_state *state, void *ctx)
{
    const struct reading *reading = ctx;
    reading->each(reading->first + index, &state->row, (state->kept.flags & PH_FLAG_DELETED) == 0,
                  reading->ctx);
    return PH_OK;
}

int ph_message_places_read(struct ph_mailboxes *mailboxes, const struct ph_uuid *ids, size_t count,
                           bool settles,
                           void (*each)(size_t index, const struct ph_message_row *row, bool is_visible,
                                        void *ctx),
                           void *ctx, struct ph_error *err)
{
    struct reading reading = {each, ctx, 0};
    PH_LOCAL_ARENA(arena);
    for (; reading.first < count; reading.first += CHUNK) {
        const size_t left = count - reading.first;
        ph_arena_reset(&arena);
        PH_TRY((settles ? ph_store_message_state_everywhere : ph_store_message_state_view)(
            mailboxes->db, ids + reading.first, left < CHUNK ? left : CHUNK, &arena, take_row, &reading,
            err));
    }
    return PH_OK;
}
