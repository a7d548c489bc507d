/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/owner.h"

#include "account/ids.h"
#include "account/unclaimed.h"
#include "base/local.h"
#include "mailbox/acl/shares.h"
#include "mailbox/changes/log.h"
#include "mailbox/hidden.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/tree/uid_validity.h"
#include "mailbox/user/quotas.h"
#include "store/cluster/catch_up.h"

/* ---- Ids. A replica needs their addresses and seeds too, so those two come from `own_account_states` ---- */

void ph_mailboxes_set_accounts(struct ph_mailboxes *mailboxes, struct ph_accounts *accounts)
{
    mailboxes->accounts = accounts;
    mailboxes->own_account_states = ph_accounts_states(accounts);
}

struct ph_bytes ph_owner_address(const struct ph_mailboxes *mailboxes, struct ph_id user)
{
    return ph_id_address(mailboxes->own_account_states, ph_hidden_account(user));
}

struct ph_uuid ph_mailbox_derive_id(const struct ph_mailboxes *mailboxes, struct ph_bytes name_space,
                                    struct ph_id user, struct ph_bytes name)
{
    const struct ph_id account = ph_hidden_account(user);
    const struct ph_id_seed seed = ph_id_seed(mailboxes->own_account_states, account);
    if (seed.salt.len == 0 && ph_bytes_eq(seed.name, account.text)) {
        return ph_uuid_from_name(name_space, user.text, name);
    }
    PH_LOCAL_BUF(owner, SIZE_MAX);
    ph_buf_bytes(&owner, seed.name);
    ph_buf_bytes(&owner, ph_hidden_suffix(user));
    if (seed.salt.len > 0) {
        ph_buf_bytes(&owner, PH_BYTES("#"));
        ph_buf_bytes(&owner, seed.salt);
    }
    return ph_uuid_from_name(name_space, ph_buf_view(&owner), name);
}

bool ph_owner_has_ended(const struct ph_mailboxes *mailboxes, struct ph_id user)
{
    return ph_id_has_ended(ph_mailboxes_account_states(mailboxes), ph_hidden_account(user));
}

int ph_mailbox_check_current(const struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_error *err)
{
    struct ph_account_states *states = ph_mailboxes_account_states(mailboxes);
    if (states == NULL || ph_id_is_current(states, ph_hidden_account(user))) {
        return PH_OK;
    }
    const struct ph_bytes address = ph_owner_address(mailboxes, user);
    return ph_fail(err, PH_EUNAVAILABLE, "user %.*s has just been removed: try again", (int)address.len,
                   (const char *)address.ptr);
}

int ph_mailbox_check_owner(const struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_error *err)
{
    struct ph_error cause = {0};
    /* In this order: a removal ends the id before it clears PH_ACCOUNT_REMOVING. */
    if (ph_mailboxes_account_states(mailboxes) != NULL &&
        ph_account_check_settled(mailboxes->accounts, ph_hidden_account(user), &cause) != PH_OK) {
        return ph_fail(err, PH_EUNAVAILABLE, "%s", cause.text);
    }
    return ph_mailbox_check_current(mailboxes, user, err);
}

static int stop_at_first(const struct ph_mailbox_row *row, void *ctx)
{
    (void)row;
    (void)ctx;
    return PH_ECONFLICT;
}

int ph_user_check_no_mailboxes(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_error *err)
{
    static const char *const suffixes[] = {"", PH_HIDDEN_VAULT, PH_HIDDEN_UPLOADS};
    const struct ph_bytes address = ph_owner_address(mailboxes, user);
    PH_LOCAL_ARENA(arena);
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < sizeof suffixes / sizeof suffixes[0]; i++) {
        const struct ph_id owner = ph_hidden_user(user, suffixes[i], &arena);
        result = ph_store_catch_up_names(mailboxes->db, owner, err);
        result =
            result == PH_OK ? ph_store_mailbox_list(mailboxes->db, owner, stop_at_first, NULL, err) : result;
    }
    return result == PH_ECONFLICT
               ? ph_fail(err, result,
                         "mailboxes of an earlier user %.*s remain: add that user, and remove it again",
                         (int)address.len, (const char *)address.ptr)
               : result;
}

/* ---- Caches ---- */

void ph_mailboxes_forget_user(struct ph_mailboxes *mailboxes, struct ph_id user)
{
    struct ph_quotas *quotas = mailboxes->quotas;
    ph_path_cache_clear(mailboxes->paths);
    ph_change_log_forget_owners(mailboxes);
    ph_shares_forget(mailboxes);
    ph_scripts_forget_cached(mailboxes, user);
    ph_vacation_forget_cached(mailboxes);
    pthread_mutex_lock(&quotas->lock);
    struct ph_quota_account *account = ph_quota_account_find(quotas, user);
    if (account != NULL) {
        account->has_usage = false;
        account->is_stale = true;
    }
    ph_quota_total_forget_user(quotas, user);
    quotas->generation++;
    pthread_mutex_unlock(&quotas->lock);
}

void ph_mailboxes_note_change(struct ph_mailboxes *mailboxes, enum ph_account_state state,
                              struct ph_bytes name)
{
    if (state == PH_ACCOUNT_SCRIPTS_CHANGED) {
        ph_scripts_note_change(mailboxes, ph_id_stored(name));
    } else if (state == PH_ACCOUNT_RIGHTS_CHANGED) {
        ph_shares_forget(mailboxes);
    } else if (state == PH_ACCOUNT_VALIDITY_CHANGED) {
        ph_path_cache_clear(mailboxes->paths);
        ph_shares_forget(mailboxes);
        ph_uid_validity_note_change(mailboxes, ph_id_stored(name));
    } else if (state == PH_ACCOUNT_VACATION_CHANGED) {
        ph_vacation_forget_cached(mailboxes);
    } else if (state == PH_ACCOUNT_QUOTA_CHANGED) {
        pthread_mutex_lock(&mailboxes->quotas->lock);
        mailboxes->quotas->has_looked = false;
        mailboxes->quotas->generation++;
        pthread_mutex_unlock(&mailboxes->quotas->lock);
    }
}

/* Forgetting one user invalidates every cache as a whole, except that of scripts. */
void ph_mailboxes_forget_all(struct ph_mailboxes *mailboxes)
{
    ph_mailboxes_forget_user(mailboxes, PH_NO_ID);
    ph_scripts_forget_all_cached(mailboxes);
}
