/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The account states (account/account_state.h) are the journal of a rename:
 *
 *     MOVING_FROM, MOVING_TO   sessions end; logins and deliveries are deferred; the new user is added and everything moves
 *     ID_SALT                  the old name derives other mailbox ids; nodes drop their caches; a second pass moves late mailboxes
 *     RENAMED                  the old user is removed; deliveries that resolved the old name earlier are still deferred
 *
 * Both names exist until the end, so that no mail is rejected permanently in between.
 */
#include "admin/account/user_rename.h"

#include "account/domain_tenure.h"
#include "account/identity.h"
#include "account/unclaimed.h"
#include "account/user_move.h"
#include "admin/account/account_data.h"
#include "admin/account/interrupted.h"
#include "admin/account/name_claim.h"
#include "auth/password/user_password.h"
#include "base/local.h"
#include "mailbox/counts/counts.h"
#include "mailbox/tree/catalog.h"
#include "mailbox/user/move.h"
#include "store/account/user.h"

struct renaming {
    const struct ph_admin *admin;
    struct ph_account_states *states;
    struct ph_bytes from;
    struct ph_bytes to;
    bool keeps_old_address;
    struct ph_arena arena;
    struct ph_error *err;
};

static bool has_state(struct renaming *r, enum ph_account_state state, struct ph_bytes user,
                      struct ph_bytes value)
{
    struct ph_bytes found = {0};
    return ph_account_state_get(r->states, state, user, &r->arena, &found) && ph_bytes_eq(found, value);
}

static int await_nodes(struct renaming *r)
{
    ph_account_await_servers(r->admin, ph_real_us(r->admin->clock));
    return PH_OK;
}

static struct ph_account_job job_of(struct renaming *r, struct ph_bytes user)
{
    return (struct ph_account_job){
        .admin = r->admin, .user = user, .arena = &r->arena, .err = r->err, .is_everywhere = true};
}

static int check_names(struct renaming *r)
{
    PH_TRY(ph_account_check_settled(r->admin->accounts, r->from, r->err));
    PH_TRY(ph_user_move_check(r->admin->accounts, r->from, r->to, r->err));
    return ph_user_check_hash_moves(r->admin->accounts, r->from, r->err);
}

static int check(struct renaming *r)
{
    PH_TRY(check_names(r));
    if (ph_catalog_count_former_holders(r->admin->mailboxes, r->from) > 0) {
        /* A late write of one of them can have displaced a mailbox from the index, which the move follows. */
        PH_TRY(ph_user_settle_mailboxes(r->admin->mailboxes, r->from, r->err));
    }
    const struct ph_account_job target = job_of(r, r->to);
    PH_TRY(ph_account_prepare_name(&target));
    PH_TRY(ph_account_claim_name(r->admin->accounts, r->to, r->err));
    return ph_user_check_no_mailboxes(r->admin->mailboxes, r->to, r->err);
}

static int begin(struct renaming *r)
{
    if (ph_mailboxes_caps(r->admin->mailboxes)->has_catalog) { /* for the server that completes it */
        PH_TRY(ph_account_state_set(r->states, PH_ACCOUNT_MOVING_ALIAS, r->from,
                                    r->keeps_old_address ? PH_BYTES("yes") : PH_BYTES("no"), r->err));
    }
    PH_TRY(ph_account_state_set(r->states, PH_ACCOUNT_MOVING_TO, r->from, r->to, r->err));
    return ph_account_state_set(r->states, PH_ACCOUNT_MOVING_FROM, r->to, r->from, r->err);
}

/* Another datacenter may have changed a setting until its servers learned of the rename. */
static int learn_settings(struct renaming *r)
{
    return ph_account_states_confirm(r->states, r->err);
}

static int add_user(struct renaming *r)
{
    return ph_user_move_row(r->admin->accounts, r->from, r->to, r->err);
}

static int pass_identity(struct renaming *r)
{
    PH_TRY(ph_identity_rename(r->states, r->from, r->to, r->err));
    return ph_domain_tenure_note_rename(r->admin->accounts, r->from, r->to, r->err);
}

static int move_first(struct renaming *r)
{
    const struct ph_account_job job = job_of(r, r->from);
    return ph_account_move(&job, PH_ACCOUNT_RENAME_FIRST, r->to);
}

static int move_last(struct renaming *r)
{
    const struct ph_account_job job = job_of(r, r->from);
    return ph_account_move(&job, PH_ACCOUNT_RENAME_LAST, r->to);
}

/* Mail that has not replicated yet is announced only under the old name. Counting it in every datacenter also copies its rows. */
static int count_mail(struct renaming *r)
{
    if (!ph_db_may_lag(r->admin->db)) {
        return PH_OK;
    }
    const bool was_everywhere = ph_db_set_everywhere(true);
    const int result = ph_counts_rebuild(r->admin->mailboxes, r->to, r->err);
    (void)ph_db_set_everywhere(was_everywhere);
    return result;
}

static int salt_old_name(struct renaming *r)
{
    const struct ph_account_job job = job_of(r, r->from);
    return ph_account_salt_name(&job);
}

static int remove_old_user(struct renaming *r)
{
    const int result = ph_user_move_finish(r->admin->accounts, r->from, r->to, r->keeps_old_address, r->err);
    ph_auth_forget(r->admin->auth, r->from);
    ph_auth_forget(r->admin->auth, r->to);
    return result == PH_OK ? ph_account_state_set(r->states, PH_ACCOUNT_RENAMED, r->from, r->to, r->err)
                           : result;
}

static int end(struct renaming *r)
{
    PH_TRY(ph_account_state_set(r->states, PH_ACCOUNT_MOVING_FROM, r->to, PH_BYTES(""), r->err));
    PH_TRY(ph_account_state_set(r->states, PH_ACCOUNT_MOVING_TO, r->from, PH_BYTES(""), r->err));
    if (ph_account_state_get(r->states, PH_ACCOUNT_MOVING_ALIAS, r->from, NULL, NULL)) {
        return ph_account_state_set(r->states, PH_ACCOUNT_MOVING_ALIAS, r->from, PH_BYTES(""), r->err);
    }
    return PH_OK;
}

/* Reports whether the rename was finished earlier, and the account still has the new name. Without recorded holders, the name decides. */
static bool is_done(struct renaming *r)
{
    struct ph_former_holders former;
    ph_identity_former(r->states, r->from, &r->arena, &former);
    return has_state(r, PH_ACCOUNT_RENAMED, r->from, r->to) &&
           (former.count == 0 ||
            ph_bytes_eq(former.keys[former.count - 1], ph_identity_key(r->states, r->to, &r->arena))) &&
           ph_store_user_check(r->admin->db, r->to, NULL) == PH_OK;
}

static int run(struct renaming *r)
{
    static int (*const steps[])(struct renaming * r) = {
        begin,         await_nodes, learn_settings, add_user,   pass_identity,   move_first,
        salt_old_name, await_nodes, move_last,      count_mail, remove_old_user, end,
    };
    const struct ph_account_job jobs[] = {job_of(r, r->from), job_of(r, r->to)};
    int result = ph_interrupted_settle_name(&jobs[0]);
    result = result == PH_OK ? ph_interrupted_settle_name(&jobs[1]) : result;
    if (result != PH_OK) {
        return result;
    }
    if (!has_state(r, PH_ACCOUNT_MOVING_TO, r->from, r->to)) {
        if (is_done(r)) {
            return ph_user_move_mailboxes(r->admin->mailboxes, r->from, r->to,
                                          r->err); /* any that a very late write created */
        }
        result = check(r);
    } else if (has_state(r, PH_ACCOUNT_RENAMED, r->from, r->to)) {
        return end(r);
    } else if (!has_state(r, PH_ACCOUNT_MOVING_FROM, r->to, r->from)) {
        /* The new name was not reserved yet, and may be in use by now. Nothing has moved, so start again. */
        result = ph_account_state_set(r->states, PH_ACCOUNT_MOVING_TO, r->from, PH_BYTES(""), r->err);
        result = result == PH_OK ? check(r) : result;
    }
    if (result != PH_OK) {
        return result;
    }
    for (size_t i = 0; result == PH_OK && i < sizeof steps / sizeof steps[0]; i++) {
        result = steps[i](r);
    }
    if (result != PH_OK && r->err != NULL) {
        const struct ph_error cause = *r->err;
        ph_fail(r->err, result, "the rename is incomplete, so repeat the command%s: %.150s",
                ph_mailboxes_caps(r->admin->mailboxes)->has_catalog ? ", or a server will complete it" : "",
                cause.text);
    }
    return result;
}

int ph_user_rename_check(const struct ph_admin *admin, struct ph_bytes from, struct ph_bytes to,
                         struct ph_error *err)
{
    struct renaming r = {
        .admin = admin, .states = ph_accounts_states(admin->accounts), .from = from, .to = to, .err = err};
    ph_arena_init(&r.arena, 0);
    int result = PH_OK;
    if (!has_state(&r, PH_ACCOUNT_MOVING_TO, from, to) && !is_done(&r)) {
        result = check_names(&r);
        result = result == PH_OK ? ph_account_check_settled(admin->accounts, to, err) : result;
    }
    ph_arena_fini(&r.arena);
    return result;
}

int ph_user_rename(const struct ph_admin *admin, struct ph_bytes from, struct ph_bytes to,
                   bool keeps_old_address, struct ph_error *err)
{
    if (ph_bytes_eq(from, to)) {
        return ph_fail(err, PH_EINVALID, "the old and the new name are the same");
    }
    struct renaming r = {.admin = admin,
                         .states = ph_accounts_states(admin->accounts),
                         .from = from,
                         .to = to,
                         .keeps_old_address = keeps_old_address,
                         .err = err};
    const struct ph_bytes names[] = {from, to};
    struct ph_name_claim *claim = NULL;
    int result = ph_name_claim_take(admin, names, 2, PH_CLAIM_EVERYWHERE, &claim, err);
    if (result == PH_OK) {
        ph_arena_init(&r.arena, 0);
        ph_user_move_lock(admin->accounts);
        result = run(&r);
        ph_user_move_unlock(admin->accounts);
        ph_arena_fini(&r.arena);
    }
    return ph_name_claim_release(&claim, result);
}
