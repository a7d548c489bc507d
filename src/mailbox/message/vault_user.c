/* SPDX-License-Identifier: Apache-2.0 */
/* The vault from a user's point of view: a replaced draft is not a deletion, and a legal hold is invisible. */
#include "account/holds.h"
#include "base/local.h"
#include "db/trusted_date.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/message/removal.h"
#include "mailbox/message/vault.h"
#include "mailbox/tree/uses.h"
#include "store/message/state.h"

/* Not every client sets \Draft. */
int ph_vault_keep_replaced(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from,
                           const struct ph_uuid *id, unsigned flags, struct ph_error *err)
{
    const struct ph_access owner = {.user = from->user};
    unsigned uses = 0;
    const bool may_keep = mailboxes->has_vault && (flags & PH_FLAG_DRAFT) == 0;
    PH_TRY(may_keep ? ph_uses_get(mailboxes, &owner, from, &uses, err) : PH_OK);
    return may_keep && (uses & PH_USE_DRAFTS) == 0 ? ph_vault_keep(mailboxes, from, id, 1, err)
                                                   : ph_vault_keep_held(mailboxes, from, id, 1, err);
}

struct showing {
    struct ph_mailboxes *mailboxes;
    int64_t since_ms;
    int (*each)(const struct ph_vault_item *item, void *ctx);
    void *ctx;
    struct ph_error *err;
};

static int show_held(const struct ph_vault_item *item, void *ctx)
{
    const struct showing *showing = ctx;
    struct ph_message_state state = {0};
    PH_LOCAL_ARENA(arena);
    if (item->deleted_ms < showing->since_ms) {
        return PH_OK;
    }
    const int result = ph_store_message_state_get(showing->mailboxes->db, &item->vault_id, &item->id, 1,
                                                  &arena, &state, showing->err);
    const bool is_shown = result == PH_OK && state.exists && (state.kept.flags & PH_VAULT_RESTORED) == 0;
    return is_shown ? showing->each(item, showing->ctx) : result;
}

int ph_vault_list_for_user(struct ph_mailboxes *mailboxes, struct ph_id user, unsigned days,
                           int (*each)(const struct ph_vault_item *item, void *ctx), void *ctx,
                           struct ph_error *err)
{
    const int64_t since_ms = ph_trusted_ms(mailboxes->db, mailboxes->clock) - (days * INT64_C(86400000));
    struct showing showing = {mailboxes, since_ms, each, ctx, err};
    bool is_held = false;
    if (ph_removal_may_be_held(mailboxes)) {
        PH_TRY(ph_holds_apply(mailboxes->accounts, user, PH_DB_THIS_DATACENTER, &is_held, err));
    }
    return is_held ? ph_vault_list(mailboxes, user, show_held, &showing, err)
                   : ph_vault_list(mailboxes, user, each, ctx, err);
}
