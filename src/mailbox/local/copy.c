/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies and moves in one transaction, which fails if a row that it depends on has changed.
 */
#include "db/statement_ids.h"
#include "mailbox/local/backend.h"
#include "mailbox/message/copy-private.h"
#include "mailbox/name.h"

/* Make PLAN fail if THERE is removed concurrently. An expunge of the source would remove the content, and
 * a move of the target would remove the only row that this move leaves. The message itself does not
 * change. */
static void require(struct ph_copying *c, const struct ph_message_state *there, struct ph_plan *plan)
{
    (void)c;
    ph_store_message_state_require(plan, there);
}

/* Keep the target mailbox. If it were deleted concurrently, the copies would be unreachable and a MOVE
 * would lose the messages. */
static void keep_target(struct ph_copying *c, struct ph_plan *plan)
{
    if (c->added.messages > 0 && !ph_mailbox_name_is_inbox(c->to->name)) {
        const struct ph_mailbox_row to = {
            .id = c->to->id, .user = c->to->user, .name = c->to->name, .uid_validity = c->to->uid_validity};
        ph_append_path(c->mailboxes, &to, plan);
    }
}

/* Make PLAN fail if another session adds the same message concurrently. Otherwise the mailbox would have
 * it under two UIDs. */
static void require_new(struct ph_plan *plan)
{
    for (struct ph_plan_entry *entry = plan->first; entry != NULL; entry = entry->next) {
        if (entry->stmt == PH_STMT_IMAP_UID_INSERT_KEPT) {
            entry->required = PH_ECONFLICT;
            plan->has_requirements = true;
        }
    }
}

static int secure_copies(struct ph_copying *c, bool is_move, struct ph_plan *plan, struct ph_error *err)
{
    (void)is_move;
    (void)err;
    require_new(plan);
    keep_target(c, plan);
    return PH_OK;
}

static int expunge_sources(struct ph_copying *c, struct ph_plan *plan, struct ph_error *err)
{
    size_t found;
    return ph_local_expunge(c->mailboxes, &c->from->id, c->done, c->done_count, true, plan, &found, err);
}

int ph_local_transfer_chunk(struct ph_transfer *transfer, struct ph_error *err)
{
    static const struct ph_copy_steps steps = {
        .require = require,
        .secure_copies = secure_copies,
        .expunge_sources = expunge_sources,
    };
    return ph_copying_run(transfer, &steps, err);
}
