/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A message can enter a mailbox between the check and the plan: by a move, or by replication. A removal by id would destroy it,
 * so only the ids that the vault has are passed on. A removal by UID names rows that never return, so it is checked after the
 * backend has read them.
 */
#include "mailbox/message/removal.h"

#include "account/holds.h"
#include "base/local.h"
#include "mailbox/hidden.h"
#include "mailbox/message/transfer.h"
#include "mailbox/message/vault.h"
#include "mailbox/news.h"

/* ---- Whose mailbox it is ---- */

static bool has_suffix(const struct ph_mailbox *mailbox, const char *suffix)
{
    return ph_bytes_eq(ph_hidden_suffix(mailbox->user), ph_bytes_str(suffix));
}

bool ph_removal_may_be_held(const struct ph_mailboxes *mailboxes)
{
    return ph_mailboxes_account_states(mailboxes) != NULL && ph_holds_may_exist(mailboxes->accounts);
}

int ph_removal_find_hold(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox, bool *out_is_held,
                         struct ph_error *err)
{
    *out_is_held = false;
    return ph_removal_may_be_held(mailboxes) && !has_suffix(mailbox, PH_HIDDEN_UPLOADS)
               ? ph_holds_apply(mailboxes->accounts, ph_hidden_account(mailbox->user), PH_DB_THIS_DATACENTER,
                                out_is_held, err)
               : PH_OK;
}

/* ---- The check ---- */

/* Like ph_removal_find_hold, but refuses a held vault. */
static int find_hold(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from, bool *out_is_held,
                     struct ph_error *err)
{
    PH_TRY(ph_removal_find_hold(mailboxes, from, out_is_held, err));
    return *out_is_held && has_suffix(from, PH_HIDDEN_VAULT)
               ? ph_fail(err, PH_EDENIED, "the vault is under a legal hold: see `posthouse hold list`")
               : PH_OK;
}

/* Fails unless the vault has each of IDS that is in FROM. OUT_IS_KEPT, unless it is NULL, marks those that the vault has. */
static int check_chunk(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from,
                       const struct ph_uuid *ids, size_t count, bool *out_is_kept, struct ph_error *err)
{
    static const struct ph_access administrator = {.is_administrator = true};
    PH_LOCAL_ARENA(arena);
    struct ph_mailbox vault;
    struct ph_message_state *sources = ph_arena_zalloc(&arena, count * sizeof *sources);
    struct ph_message_state *copies = ph_arena_zalloc(&arena, count * sizeof *copies);
    int result =
        ph_mailbox_open(mailboxes, &administrator, ph_hidden_user(from->user, PH_HIDDEN_VAULT, &arena),
                        from->name, &arena, &vault, err);
    if (result == PH_OK) {
        result = ph_store_message_state_get(mailboxes->db, &vault.id, ids, count, &arena, copies, err);
    } else if (result == PH_ENOTFOUND) {
        result = PH_OK;
    }
    result = result == PH_OK
                 ? ph_store_message_state_get(mailboxes->db, &from->id, ids, count, &arena, sources, err)
                 : result;
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        if (sources[i].exists && !copies[i].exists) {
            return ph_fail(err, PH_EUNAVAILABLE, "a message has no copy in the vault, and was not deleted");
        } else if (out_is_kept != NULL) {
            out_is_kept[i] = copies[i].exists;
        }
    }
    return result;
}

static int check_kept(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from,
                      const struct ph_uuid *ids, size_t count, bool *out_is_kept, struct ph_error *err)
{
    for (size_t at = 0; at < count; at += PH_EXPUNGE_CHUNK) {
        PH_TRY(check_chunk(mailboxes, from, ids + at,
                           count - at < PH_EXPUNGE_CHUNK ? count - at : PH_EXPUNGE_CHUNK,
                           out_is_kept == NULL ? NULL : out_is_kept + at, err));
    }
    return PH_OK;
}

static int check_items(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from,
                       const struct ph_news_item *items, size_t count, struct ph_arena *arena,
                       struct ph_error *err)
{
    bool is_held;
    PH_TRY(find_hold(mailboxes, from, &is_held, err));
    if (!is_held) {
        return PH_OK;
    }
    struct ph_uuid *ids = ph_arena_alloc(arena, count * sizeof *ids);
    for (size_t i = 0; i < count; i++) {
        ids[i] = items[i].id;
    }
    return check_kept(mailboxes, from, ids, count, NULL, err);
}

/* ---- Removals ---- */

/* Replaces *IDS with those that the vault has. The others have no message, so PLAN removes only their listing rows. */
static int select_kept(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from,
                       const struct ph_uuid **ids, size_t *count, struct ph_plan *plan, struct ph_error *err)
{
    const struct ph_uuid *all = *ids;
    struct ph_uuid *kept = ph_arena_alloc(plan->arena, (*count + 1) * sizeof *kept);
    bool *is_kept = ph_arena_zalloc(plan->arena, *count + 1);
    size_t kept_count = 0;
    const int result = check_kept(mailboxes, from, all, *count, is_kept, err);
    for (size_t i = 0; result == PH_OK && i < *count; i++) {
        if (is_kept[i]) {
            kept[kept_count++] = all[i];
        } else {
            ph_expunge_stale(mailboxes, &from->id, &all[i], plan);
        }
    }
    *ids = kept;
    *count = kept_count;
    return result;
}

int ph_expunge(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from, const struct ph_uuid *ids,
               size_t count, bool has_late, struct ph_plan *plan, size_t *out_found, struct ph_error *err)
{
    bool is_held;
    int result = find_hold(mailboxes, from, &is_held, err);
    if (result == PH_OK && is_held) {
        result = select_kept(mailboxes, from, &ids, &count, plan, err);
    }
    if (out_found != NULL) {
        *out_found = 0;
    }
    return result == PH_OK && count > 0
               ? mailboxes->backend->expunge(mailboxes, &from->id, ids, count, has_late, plan, out_found, err)
               : result;
}

int ph_expunge_selected(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from,
                        const struct ph_selected *selected, struct ph_plan *plan, size_t *out_found,
                        const struct ph_value **out_modseq, struct ph_error *err)
{
    PH_TRY(mailboxes->backend->expunge_selected(mailboxes, &from->id, selected->items, selected->count,
                                                selected->only_marked, plan, out_found, out_modseq, err));
    return !selected->is_retry || mailboxes->caps.has_remote_reads
               ? check_items(mailboxes, from, selected->items, selected->count, plan->arena, err)
               : PH_OK;
}

int ph_expunge_replaced(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from,
                        const struct ph_news_item *item, struct ph_plan *plan, size_t *out_found,
                        const struct ph_value **out_modseq, struct ph_error *err)
{
    PH_TRY(
        mailboxes->backend->expunge_replaced(mailboxes, &from->id, item, plan, out_found, out_modseq, err));
    return check_items(mailboxes, from, item, 1, plan->arena, err);
}

int ph_removal_prepare_transfer(const struct ph_transfer *transfer, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = transfer->mailboxes;
    bool is_held = false;
    PH_TRY(transfer->is_move ? find_hold(mailboxes, transfer->from, &is_held, err) : PH_OK);
    if (is_held && !ph_id_eq(transfer->from->user, transfer->to->user)) {
        PH_TRY(ph_vault_keep(mailboxes, transfer->from, transfer->ids, transfer->count, err));
        PH_TRY(check_kept(mailboxes, transfer->from, transfer->ids, transfer->count, NULL, err));
    }
    return PH_OK;
}
