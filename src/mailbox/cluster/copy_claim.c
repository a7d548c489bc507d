/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/cluster/copy_claim.h"

#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "db/statement_ids.h"
#include "store/cluster/maildrop_node.h"
#include "store/cluster/pop3_floor.h"
#include "store/message/state.h"

enum { FRESH_MS = 30 * 1000 };
_Static_assert(FRESH_MS + PH_POP3_LATE_MS < PH_MAILDROP_NODE_SECONDS * 1000,
               "a plan expires before its claim");

/* The timestamps come from the claim's id, so that a release always wins over a late write of the claim. */
static int write_claims(const struct ph_copy_claim *claim, bool is_release, struct ph_error *err)
{
    const struct ph_maildrop_node row = {.node = claim->id, .session = claim->target};
    const uint64_t timestamp_us = ph_uuid_unix_us(&claim->id);
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    for (size_t i = 0; i < claim->count; i++) {
        if (is_release) {
            ph_store_maildrop_node_remove(&plan, &claim->messages[i], &claim->id, timestamp_us + 1);
        } else {
            ph_store_maildrop_node_put(&plan, &claim->messages[i], &row, timestamp_us);
        }
    }
    const int result = ph_db_apply(claim->mailboxes->db, &plan, err);
    /* No mail has changed, whatever became of the claims. */
    return result == PH_EUNKNOWN_OUTCOME ? ph_fail(err, PH_EUNAVAILABLE, "%s", err->text) : result;
}

static int note_rivals(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct ph_copy_claim *claim = ctx;
    int result;
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_uuid id;
        struct ph_uuid target;
        if (ph_row_uuid(rows, 0, &id) && ph_row_uuid(rows, 1, &target) && !ph_uuid_eq(&id, &claim->id) &&
            ph_uuid_eq(&target, &claim->target)) {
            claim->is_taken[index] = true;
        }
    }
    return result;
}

static int find_rivals(struct ph_copy_claim *claim, struct ph_arena *arena, struct ph_error *err)
{
    struct ph_value *params = ph_arena_alloc(arena, claim->count * sizeof *params);
    struct ph_db_read *reads = ph_arena_alloc(arena, claim->count * sizeof *reads);
    for (size_t i = 0; i < claim->count; i++) {
        params[i] = ph_uuid_value(&claim->messages[i]);
        reads[i] = (struct ph_db_read){PH_STMT_COPY_CLAIM_LIST, 1, &params[i]};
    }
    return ph_db_query_each(claim->mailboxes->db, reads, claim->count, NULL, note_rivals, claim, err);
}

static int find_stored(struct ph_copy_claim *claim, struct ph_arena *arena, struct ph_error *err)
{
    struct ph_message_state *states = ph_arena_alloc(arena, claim->count * sizeof *states);
    PH_TRY(ph_store_message_state_get_sure(claim->mailboxes->db, &claim->target, claim->messages, NULL,
                                           claim->count, arena, states, err));
    for (size_t i = 0; i < claim->count; i++) {
        claim->is_taken[i] = claim->is_taken[i] || states[i].exists;
    }
    return PH_OK;
}

int ph_copy_claim_take(struct ph_copy_claim *claim, struct ph_mailboxes *mailboxes,
                       const struct ph_uuid *target, const struct ph_uuid *messages, size_t count,
                       struct ph_error *err)
{
    *claim = (struct ph_copy_claim){
        .mailboxes = mailboxes,
        .id = ph_uuid_gen_next(mailboxes->ids),
        .target = *target,
        .messages = messages,
        .count = count,
        .started_ms = ph_mono_ms(mailboxes->clock),
        .is_taken = ph_zalloc(count * sizeof *claim->is_taken),
    };
    PH_LOCAL_ARENA(arena);
    /* The order matters: a rival whose claim is gone has written its row before. */
    PH_TRY(write_claims(claim, false, err));
    PH_TRY(find_rivals(claim, &arena, err));
    return find_stored(claim, &arena, err);
}

bool ph_copy_claim_is_fresh(const struct ph_copy_claim *claim)
{
    return ph_mono_ms(claim->mailboxes->clock) - claim->started_ms < FRESH_MS;
}

void ph_copy_claim_end(struct ph_copy_claim *claim, int result)
{
    struct ph_error ignored = {0};
    if (result != PH_EUNKNOWN_OUTCOME) {
        (void)write_claims(claim, true, &ignored);
    }
    free(claim->is_taken);
    claim->is_taken = NULL;
}
