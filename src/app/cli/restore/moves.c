/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/restore/moves.h"

#include "account/accounts.h"
#include "account/ids.h"
#include "base/local.h"

struct listing {
    struct ph_restore_outcome *outcome;
    const struct ph_admin *old;
    struct ph_channel *restored;
};

static uint32_t find_mailbox(const struct ph_inventory *inventory, const struct ph_inventory_mailbox *wanted)
{
    for (uint32_t i = 0; i < inventory->mailboxes.count; i++) {
        const struct ph_inventory_mailbox *one = &inventory->mailboxes.items[i];
        if (ph_uuid_eq(&one->id, &wanted->id) && one->uid_validity == wanted->uid_validity) {
            return i;
        }
    }
    return PH_NO_MAILBOX;
}

/* PLACES has the mailbox of SAVED for each one of OLD. */
static size_t count_moves(struct ph_inventory *old, struct ph_inventory *saved, const uint32_t *places)
{
    PH_LOCAL(ph_tally_fini) struct ph_tally tally = {saved->copies.items, saved->copies.count};
    struct ph_copy **partners =
        ph_arena_zalloc(&old->arena, (old->copies.count + 1) * sizeof(struct ph_copy *));
    size_t moves = 0;
    for (size_t i = 0; i < old->copies.count; i++) {
        old->copies.items[i].mailbox = places[old->copies.items[i].mailbox];
    }
    if (tally.count > 0) {
        ph_tally_subtract(&tally, PH_BY_ORIGIN, old->copies.items, old->copies.count, partners);
    }
    for (size_t i = 0; i < old->copies.count; i++) {
        moves += partners[i] != NULL && partners[i]->mailbox != old->copies.items[i].mailbox ? 1 : 0;
    }
    return moves;
}

static int list_user(struct ph_id user, void *ctx)
{
    const struct listing *l = ctx;
    const struct ph_admin *restored = ph_channel_admin(l->restored);
    struct ph_error ignored = {0};
    PH_LOCAL(ph_inventory_fini) struct ph_inventory old;
    PH_LOCAL(ph_inventory_fini) struct ph_inventory saved;
    ph_inventory_init(&old);
    ph_inventory_init(&saved);
    old.options = saved.options = PH_INVENTORY_NO_UIDS;
    ph_channel_enter(l->restored);
    const bool is_read = ph_user_check(restored->accounts, user, &ignored) == PH_OK &&
                         ph_inventory_read(restored->mailboxes, user, &saved, &ignored) == PH_OK;
    ph_channel_leave(l->restored);
    if (!is_read || ph_inventory_read(l->old->mailboxes, user, &old, &ignored) != PH_OK) {
        return PH_OK;
    }
    uint32_t *places = ph_arena_zalloc(&old.arena, (old.mailboxes.count + 1) * sizeof *places);
    size_t folders = 0;
    for (size_t i = 0; i < old.mailboxes.count; i++) {
        const struct ph_inventory_mailbox *one = &old.mailboxes.items[i];
        places[i] = find_mailbox(&saved, one);
        /* A recovery makes a new folder again for its mail. */
        const bool is_undone = places[i] == PH_NO_MAILBOX
                                   ? l->outcome->scope == PH_RECOVER_NOTHING
                                   : strcmp(saved.mailboxes.items[places[i]].name, one->name) != 0;
        folders += is_undone && !one->is_vault ? 1 : 0;
    }
    ph_restore_outcome_moves(l->outcome, ph_arena_strdup(&old.arena, ph_user_name(l->old->accounts, user)),
                             count_moves(&old, &saved, places), folders);
    return PH_OK;
}

void ph_restore_list_moves(struct ph_restore_outcome *outcome, const struct ph_replaced_store *store,
                           struct ph_channel *restored)
{
    struct listing l = {outcome, ph_channel_admin(store->store.side.channel), restored};
    (void)!ph_user_list(l.old->accounts, PH_BYTES(""), list_user, &l, &(struct ph_error){0});
    ph_restore_outcome_flags(outcome);
}
