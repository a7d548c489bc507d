/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/user_rename.h"

#include "account/domain_tenure.h"
#include "account/holds.h"
#include "account/listing.h"
#include "account/mapping/holders.h"
#include "account/unclaimed.h"
#include "admin/account/account_data.h"
#include "admin/account/interrupted.h"
#include "admin/account/name_claim.h"
#include "auth/password/user_password.h"
#include "base/local.h"
#include "mailbox/owner.h"
#include "store/account/user.h"

enum { USERS_PER_CLAIM = 50 };

static int stop_at_alias(const struct ph_mapping *mapping, void *ctx)
{
    const struct ph_id *user = ctx;
    return mapping->type == PH_MAPPING_ALIAS && ph_id_eq(mapping->target_id, *user) ? 1 : PH_OK;
}

/* Repeating a finished rename changes nothing, so it cannot succeed with another wish for the old address. */
static int check_repeat(const struct ph_admin *admin, const struct ph_user_renaming *names,
                        bool keeps_old_address, struct ph_error *err)
{
    struct ph_id user = ph_user_id(admin->accounts, names->to);
    ph_mapping_uncache(admin->accounts, names->from);
    const int has_alias = ph_mapping_list(admin->accounts, names->from, stop_at_alias, &user, err);
    if (has_alias < 0 || (has_alias == 1) == keeps_old_address) {
        return has_alias < 0 ? has_alias : PH_OK;
    }
    return ph_fail(err, PH_ECONFLICT, "the user is already renamed, and the old address is %s",
                   keeps_old_address ? "not their alias: use `alias add`"
                                     : "their alias: use `alias remove`");
}

/* Returns 1 if the account that gave up the old name has the new one. */
static int check_done(const struct ph_admin *admin, const struct ph_user_renaming *names,
                      struct ph_error *err)
{
    const struct ph_address_row old = ph_address_row(ph_accounts_states(admin->accounts), names->from);
    if (!ph_id_eq(old.previous, ph_user_id(admin->accounts, names->to))) {
        return PH_OK;
    }
    int result = ph_store_user_check(admin->db, old.id, err);
    if (result != PH_ENOTFOUND) {
        return result;
    }
    result = ph_store_user_check(admin->db, old.previous, err);
    return result == PH_OK ? 1 : result == PH_ENOTFOUND ? PH_OK : result;
}

static int refuse_other_mapping(const struct ph_mapping *mapping, void *ctx)
{
    const struct ph_id *user = ctx;
    return mapping->type == PH_MAPPING_ALIAS && ph_id_eq(mapping->target_id, *user) ? PH_OK : PH_ECONFLICT;
}

static int check(const struct ph_admin *admin, struct ph_id user, struct ph_bytes to, struct ph_error *err)
{
    struct ph_accounts *accounts = admin->accounts;
    PH_TRY(ph_account_check_settled(accounts, user, err));
    PH_TRY(ph_user_check_rename(accounts, user, to, err));
    ph_mapping_uncache(accounts, to);
    const int result = ph_mapping_list(accounts, to, refuse_other_mapping, &user, err);
    if (result == PH_ECONFLICT) {
        return ph_fail(err, result, "%.*s is a group or an alias of another address: remove that first",
                       (int)to.len, (const char *)to.ptr);
    }
    PH_TRY(result);
    PH_TRY(ph_user_check_hash_moves(accounts, user, err));
    return ph_account_check_settled(accounts, ph_user_id(accounts, to), err);
}

int ph_user_rename_check(const struct ph_admin *admin, struct ph_bytes from, struct ph_bytes to,
                         bool keeps_old_address, struct ph_error *err)
{
    const struct ph_user_renaming names = {from, to};
    const int is_done = check_done(admin, &names, err);
    if (is_done != 0) {
        return is_done == 1 ? check_repeat(admin, &names, keeps_old_address, err) : is_done;
    }
    return check(admin, ph_user_id(admin->accounts, from), to, err);
}

struct renaming {
    const struct ph_admin *admin;
    bool keeps_old_addresses;
    uint64_t changed_us; /* the Unix time of the last rename; 0: none */
    struct ph_error *err;
};

/* The account gets what it must keep from its old domain before it leaves. */
static int rename_user(struct renaming *r, const struct ph_user_renaming *names)
{
    const struct ph_admin *admin = r->admin;
    PH_LOCAL_ARENA(arena);
    const struct ph_account_job job = {.admin = admin, .arena = &arena, .err = r->err, .is_everywhere = true};
    if (ph_bytes_eq(names->from, names->to)) {
        return ph_fail(r->err, PH_EINVALID, "the old and the new name are the same");
    }
    PH_TRY(ph_interrupted_settle_name(&job, names->from));
    PH_TRY(ph_interrupted_settle_name(&job, names->to));
    const int is_done = check_done(admin, names, r->err);
    if (is_done != 0) {
        return is_done != 1      ? is_done
               : names->is_exact ? check_repeat(admin, names, r->keeps_old_addresses, r->err)
                                 : PH_OK;
    }
    const struct ph_id user = ph_user_id(admin->accounts, names->from);
    PH_TRY(check(admin, user, names->to, r->err));
    PH_TRY(ph_account_prepare_name(&job, names->to));
    PH_TRY(ph_holds_follow_rename(admin->accounts, user, names->to, r->err));
    PH_TRY(ph_domain_tenure_note_rename(admin->accounts, user, names->to, r->err));
    const int result = ph_mappings_rename(admin->accounts, user, names->to, r->keeps_old_addresses, r->err);
    r->changed_us = ph_real_us(admin->clock);
    ph_auth_forget(admin->auth, user);
    ph_mailboxes_forget_user(admin->mailboxes, user);
    return result;
}

static int rename_some(struct renaming *r, const struct ph_user_renaming *users, size_t count, size_t *done)
{
    struct ph_bytes names[2 * USERS_PER_CLAIM];
    struct ph_name_claim *claim = NULL;
    for (size_t i = 0; i < count; i++) {
        names[2 * i] = users[i].from;
        names[(2 * i) + 1] = users[i].to;
    }
    int result = ph_name_claim_take(r->admin, names, 2 * count, PH_CLAIM_EVERYWHERE, &claim, r->err);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        ph_accounts_lock_renames(r->admin->accounts);
        result = rename_user(r, &users[i]);
        ph_accounts_unlock_renames(r->admin->accounts);
        *done += result == PH_OK ? 1 : 0;
    }
    return ph_name_claim_release(&claim, result);
}

int ph_users_rename(const struct ph_admin *admin, const struct ph_user_renaming *users, size_t count,
                    bool keeps_old_addresses, size_t *out_done, struct ph_error *err)
{
    struct renaming r = {admin, keeps_old_addresses, .err = err};
    int result = PH_OK;
    *out_done = 0;
    while (result == PH_OK && *out_done < count) {
        const size_t left = count - *out_done;
        result =
            rename_some(&r, users + *out_done, left < USERS_PER_CLAIM ? left : USERS_PER_CLAIM, out_done);
    }
    if (r.changed_us != 0) {
        ph_account_await_servers(admin, r.changed_us);
    }
    for (size_t i = 0; result == PH_OK && i < *out_done; i++) {
        result = ph_mappings_forget_replaced(admin->accounts, users[i].to, err);
    }
    return result;
}

int ph_user_rename(const struct ph_admin *admin, struct ph_bytes from, struct ph_bytes to,
                   bool keeps_old_address, struct ph_error *err)
{
    size_t done = 0;
    return ph_users_rename(admin, &(struct ph_user_renaming){from, to, true}, 1, keeps_old_address, &done,
                           err);
}
