/* SPDX-License-Identifier: Apache-2.0 */
/* Each round reads, decides and writes. The next one reads what that has left, because a later tombstone hides a write that succeeded. */
#include "mailbox/cluster/reconcile.h"

#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "db/cluster.h"
#include "mailbox/cluster/backend.h"
#include "mailbox/cluster/reconcile-private.h"
#include "mailbox/message/unfinished.h"

enum {
    ROUNDS_MAX = 7, /* that write; what is wrong after them changes all the time */
    MAILDROP_FAULTS =
        PH_FAULT_STALE_MAILDROP | PH_FAULT_MISSING_MAILDROP | PH_FAULT_SIZE | PH_FAULT_HIDDEN_MAILDROP,
    REMOVALS = PH_FIX_REMOVE_MESSAGE | PH_FIX_REMOVE_TWIN,
};

static void add_id(struct ph_reconcile_round *round, const struct ph_uuid *id)
{
    size_t at = round->ids.count;
    while (at > 0 && ph_compare_ids(&round->ids.items[at - 1], id) > 0) {
        at--;
    }
    if (at == 0 || !ph_uuid_eq(&round->ids.items[at - 1], id)) {
        ph_array_insert(&round->ids, at, *id);
    }
}

static void note_results(const struct ph_reconcile_round *round, struct ph_suspect *suspect)
{
    if (bsearch(&suspect->id, round->ids.items, round->ids.count, sizeof suspect->id, ph_compare_ids) ==
        NULL) {
        return;
    }
    suspect->left = 0;
    suspect->exists = false;
    for (size_t i = 0; i < round->rows.count; i++) {
        const struct ph_reconcile_row *row = &round->rows.items[i];
        const bool is_named = suspect->key == 0 || suspect->key == row->key;
        if (ph_uuid_eq(&row->id, &suspect->id)) {
            suspect->left |= row->verdict.faults & (is_named ? ~0U : MAILDROP_FAULTS);
            suspect->exists = suspect->exists || (is_named && row->facts.exists);
            suspect->found |=
                is_named && (row->verdict.steps & REMOVALS) != 0 ? PH_FAULT_UNFINISHED_DELETION : 0U;
        }
    }
    suspect->found |= round->number == 0 ? suspect->left : 0;
}

/* Sets the verdicts and the results. Leaves the ids that need a write. */
static void decide(struct ph_reconcile_round *round)
{
    struct ph_suspects *suspects = round->suspects;
    for (size_t i = 0; i < round->rows.count; i++) {
        round->rows.items[i].verdict = ph_listing_decide(&round->rows.items[i].facts, round->mode);
    }
    for (size_t i = 0; i < suspects->count; i++) {
        note_results(round, &suspects->list[i]);
    }
    round->ids.count = 0;
    for (size_t i = 0; i < round->rows.count; i++) {
        const struct ph_reconcile_row *row = &round->rows.items[i];
        const unsigned steps = row->verdict.steps;
        /* Another datacenter may have undone the write that is completed here. */
        suspects->needs_all_datacenters |=
            (steps & (PH_FIX_ASK_ALL | PH_FIX_RESTORE | PH_FIX_UNLIST | PH_FIX_UNLIST_MAILDROP)) != 0;
        if ((steps & ~(unsigned)PH_FIX_ASK_ALL) != 0) {
            add_id(round, &row->id);
            ph_array_push(&round->taken, (struct ph_reconcile_taken){row->id, row->key, steps});
        }
    }
}

static int run_rounds(struct ph_reconcile_round *round, struct ph_error *err)
{
    for (; round->ids.count > 0; round->number++) {
        ph_arena_reset(&round->arena);
        round->rows.count = 0;
        round->is_last = round->number + 1 == ROUNDS_MAX;
        round->begun_us = ph_db_message_time_us(round->mailboxes->db);
        PH_TRY(ph_reconcile_read(round, err));
        decide(round);
        if (round->number == ROUNDS_MAX || (round->suspects->flags & PH_RECONCILE_DRY_RUN) != 0) {
            break;
        }
        PH_TRY(ph_reconcile_write(round, err));
    }
    return PH_OK;
}

int ph_reconcile(struct ph_mailboxes *mailboxes, struct ph_suspects *suspects, struct ph_error *err)
{
    struct ph_reconcile_round round = {
        mailboxes,
        suspects,
        {.has_consensus = mailboxes->caps.has_conditional_copies,
         .is_everywhere = (suspects->flags & PH_RECONCILE_EVERYWHERE) != 0,
         .overrides = (suspects->flags & PH_RECONCILE_OVERRIDE) != 0},
    };
    ph_arena_init(&round.arena, 0);
    for (size_t i = 0; i < suspects->count; i++) {
        suspects->list[i].found = 0;
        add_id(&round, &suspects->list[i].id);
    }
    const int result = run_rounds(&round, err);
    ph_array_fini(&round.ids);
    ph_array_fini(&round.taken);
    ph_array_fini(&round.rows);
    ph_arena_fini(&round.arena);
    return result;
}

int ph_cluster_settle_write(struct ph_mailboxes *mailboxes, struct ph_unfinished *write, bool may_wait,
                            struct ph_error *err)
{
    PH_LOCAL_HEAP struct ph_suspect *list = ph_zalloc((write->count + 1) * sizeof *list);
    struct ph_suspects suspects = {write->mailbox, list, write->count,
                                   PH_RECONCILE_SEARCH | (may_wait ? PH_RECONCILE_MAY_WAIT : 0U) |
                                       (write->needs_all_datacenters ? PH_RECONCILE_EVERYWHERE : 0U),
                                   write->expunged_us};
    for (size_t i = 0; i < write->count; i++) {
        list[i] = (struct ph_suspect){write->items[i].id, write->items[i].uid};
    }
    const int result = ph_reconcile(mailboxes, &suspects, err);
    write->needs_all_datacenters |= suspects.needs_all_datacenters;
    return result;
}
