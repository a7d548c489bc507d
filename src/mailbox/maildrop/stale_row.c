/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/maildrop/stale_row.h"

#include "mailbox/mailbox-private.h"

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
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    int result = mailboxes->backend->plan_stale_removal(mailboxes, mailbox, id, has_late, &plan, err);
    if (result == PH_OK && plan.count > 0) {
        remove_row(mailboxes, &plan);
    }
    ph_arena_fini(&arena);
    return result == PH_OK ? ph_fail(err, PH_ENOTFOUND, "the message was deleted") : result;
}
