/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/cluster/stale_row.h"

#include "mailbox/mailbox-private.h"
#include "store/message/pop3_metadata.h"
#include "store/message/state.h"

static int check_gone_everywhere(struct ph_db *db, const struct ph_uuid *mailbox, const struct ph_uuid *id,
                                 struct ph_arena *arena, struct ph_error *err)
{
    struct ph_message_state truth;
    int result = ph_store_message_state_get_sure(db, mailbox, id, NULL, 1, arena, &truth, err);
    return result == PH_OK && truth.exists
               ? ph_fail(err, PH_EUNAVAILABLE, "the message has not arrived here as a whole")
               : result;
}

/* The plan stays empty where whoever deleted the message has taken its row along. */
static int plan_removal(struct ph_db *db, const struct ph_uuid *mailbox, const struct ph_uuid *id,
                        bool has_late, struct ph_plan *plan, struct ph_error *err)
{
    int result = ph_store_pop3_remove_as_seen(db, false, mailbox, id, plan, err);
    if (result == PH_OK && has_late) {
        result = ph_store_pop3_remove_as_seen(db, true, mailbox, id, plan, err);
    }
    return result == PH_OK && plan->count > 0 ? check_gone_everywhere(db, mailbox, id, plan->arena, err)
                                              : result;
}

static void remove_row(struct ph_mailboxes *mailboxes, struct ph_plan *plan)
{
    struct ph_error err = {0};
    const int result = ph_db_apply(mailboxes->db, plan, &err);
    if (ph_log_is_on(mailboxes->log, PH_LOG_WARNING)) {
        struct ph_log_line line;
        ph_log_begin(&line, mailboxes->log, PH_LOG_WARNING, "stale-maildrop-row");
        if (result != PH_OK) {
            ph_log_error(&line, &err);
        }
        ph_log_end(&line);
    }
}

int ph_stale_row_settle(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                        const struct ph_uuid *id, bool has_late, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    int result = PH_OK;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    if (ph_db_traits(mailboxes->db)->is_local) {
        ph_expunge_stale(mailboxes, mailbox, id, &plan);
    } else {
        result = plan_removal(mailboxes->db, mailbox, id, has_late, &plan, err);
    }
    if (result == PH_OK && plan.count > 0) {
        remove_row(mailboxes, &plan);
    }
    ph_arena_fini(&arena);
    return result == PH_OK ? ph_fail(err, PH_ENOTFOUND, "the message was deleted") : result;
}
