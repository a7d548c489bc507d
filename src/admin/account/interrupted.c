/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/interrupted.h"

#include "account/address.h"
#include "account/identity.h"
#include "account/mapping/james_mappings.h"
#include "account/unclaimed.h"
#include "admin/account/name_claim.h"
#include "admin/account/user_rename.h"
#include "auth/password/foreign_hash.h"
#include "auth/password/user_import.h"
#include "base/array.h"
#include "base/local.h"
#include "mailbox/user/move.h"

/* ---- A name that two people were given ---- */

/* Gives the account KEY a suspended user without a password. The mailboxes follow its catalog. */
static int set_aside(const struct ph_account_job *job, struct ph_bytes key)
{
    enum { LOCAL_BYTES_MAX = 40 };
    struct ph_accounts *accounts = job->admin->accounts;
    struct ph_account_states *states = ph_accounts_states(accounts);
    const struct ph_uuid id = ph_identity_id(key);
    struct ph_bytes local;
    struct ph_bytes domain;
    struct ph_bytes plain;
    char text[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&id, text);
    (void)ph_address_split(job->user, &local, &domain);
    struct ph_user_row row = {.name = ph_bytes_str(ph_arena_printf(
                                  job->arena, "%s-%.8s@%s",
                                  local.len <= LOCAL_BYTES_MAX ? ph_arena_strdup(job->arena, local) : "user",
                                  text, ph_arena_strdup(job->arena, domain)))};
    int result = ph_store_user_check(job->admin->db, row.name, job->err);
    if (result == PH_ENOTFOUND) {
        struct ph_plan plan;
        ph_plan_init(&plan, job->arena);
        result = ph_identity_assign(states, job->user, key, job->err);
        result = result == PH_OK ? ph_identity_rename(states, job->user, row.name, job->err) : result;
        result = result == PH_OK
                     ? ph_account_state_set(states, PH_ACCOUNT_SUSPENDED, row.name, PH_BYTES("1"), job->err)
                     : result;
        result = result == PH_OK
                     ? ph_account_state_set(states, PH_ACCOUNT_CONTESTED, key, job->user, job->err)
                     : result;
        const struct ph_credential_text none = {.password = PH_BYTES(PH_FOREIGN_HASH_NONE)};
        result = result == PH_OK ? ph_credential_parse(accounts, &none, job->arena, &row, &plain, job->err)
                                 : result;
        result = result == PH_OK ? ph_user_plan_add(accounts, &row, &plan, job->err) : result;
        result = result == PH_OK ? ph_db_apply(job->admin->db, &plan, job->err) : result;
        ph_user_added(accounts, row.name);
    }
    result = result == PH_OK ? ph_user_settle_mailboxes(job->admin->mailboxes, row.name, job->err) : result;
    if (result == PH_OK) {
        ph_log_event(job->admin->log, PH_LOG_WARNING, "name-contested",
                     "%s was given to two people; the mail of one is in the suspended account %s",
                     ph_arena_strdup(job->arena, job->user), ph_arena_strdup(job->arena, row.name));
    }
    return result;
}

/* Passwords, scripts and forwards are stored by name, and may be either person's. So the user is removed, by a later step. */
static int separate(const struct ph_account_job *job, const struct ph_unclaimed *rivals, size_t count)
{
    struct ph_account_states *states = ph_accounts_states(job->admin->accounts);
    int result = ph_account_state_set(states, PH_ACCOUNT_REMOVING, job->user, PH_BYTES("1"), job->err);
    ph_account_await_servers(job->admin, ph_real_us(job->admin->clock));
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        result = set_aside(job, rivals[i].key);
    }
    return result == PH_OK ? ph_account_salt_name(job) : result;
}

int ph_interrupted_settle_name(const struct ph_account_job *job)
{
    struct ph_accounts *accounts = job->admin->accounts;
    struct ph_account_states *states = ph_accounts_states(accounts);
    struct ph_unclaimed rivals[PH_UNCLAIMED_MAX];
    const size_t count = ph_unclaimed_list(states, job->user, job->arena, rivals);
    /* A removal that has begun was this function's. */
    const bool is_contested =
        count > 1 || (count > 0 && ph_account_state_get(states, PH_ACCOUNT_REMOVING, job->user, NULL, NULL));
    const bool can_separate = is_contested && !ph_accounts_is_shared_with_james(accounts);
    PH_TRY(can_separate ? separate(job, rivals, count) : PH_OK);
    for (size_t i = 0; i < count; i++) {
        PH_TRY(ph_unclaimed_remove(accounts, job->user, rivals[i].key, job->err));
    }
    return can_separate ? ph_account_remove(job, NULL) : PH_OK;
}

/* ---- Completing ---- */

struct names {
    struct ph_arena *arena;
    PH_ARRAY(struct ph_bytes) list;
};

static const enum ph_account_state journals[] = {PH_ACCOUNT_UNCLAIMED, PH_ACCOUNT_REMOVING,
                                                 PH_ACCOUNT_MOVING_TO};

bool ph_interrupted_may_exist(const struct ph_admin *admin)
{
    for (size_t i = 0; i < sizeof journals / sizeof journals[0]; i++) {
        if (ph_account_state_is_used(ph_accounts_states(admin->accounts), journals[i])) {
            return true;
        }
    }
    return false;
}

static void add_name(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    struct names *names = ctx;
    (void)value;
    ph_array_push(&names->list,
                  ph_arena_bytes(names->arena, ph_bytes_first(name, ph_bytes_find(name, '\t'))));
}

static int complete_claimed(const struct ph_account_job *job, struct ph_bytes claimed_to)
{
    struct ph_account_states *states = ph_accounts_states(job->admin->accounts);
    struct ph_bytes to = {0};
    struct ph_bytes alias = {0};
    PH_TRY(ph_interrupted_settle_name(job));
    if (ph_account_state_get(states, PH_ACCOUNT_REMOVING, job->user, NULL, NULL)) {
        PH_TRY(ph_account_remove(job, NULL));
    } else if (ph_account_state_get(states, PH_ACCOUNT_MOVING_TO, job->user, job->arena, &to) &&
               ph_bytes_eq(to, claimed_to)) {
        (void)ph_account_state_get(states, PH_ACCOUNT_MOVING_ALIAS, job->user, job->arena, &alias);
        PH_TRY(ph_user_rename(job->admin, job->user, to, !ph_bytes_eq(alias, PH_BYTES("no")), job->err));
    } else {
        return PH_OK;
    }
    ph_log_event(job->admin->log, PH_LOG_INFO, "command-completed", "completed the interrupted %s of %s",
                 to.len > 0 ? "rename" : "removal", ph_arena_strdup(job->arena, job->user));
    return PH_OK;
}

static int complete(const struct ph_account_job *job)
{
    struct ph_bytes names[2] = {job->user};
    struct ph_name_claim *claim = NULL;
    const bool is_rename = ph_account_state_get(ph_accounts_states(job->admin->accounts),
                                                PH_ACCOUNT_MOVING_TO, job->user, job->arena, &names[1]);
    const int result =
        ph_name_claim_take(job->admin, names, is_rename ? 2 : 1, PH_CLAIM_IF_FREE, &claim, job->err);
    if (result != PH_OK) {
        return result == PH_EBUSY ? PH_OK : result;
    }
    return ph_name_claim_release(&claim, complete_claimed(job, names[1]));
}

int ph_interrupted_complete(const struct ph_admin *admin, struct ph_error *err)
{
    struct ph_arena arena;
    struct names names = {.arena = &arena};
    /* While a datacenter does not respond, this fails without writing claims. */
    int result = ph_account_states_confirm(ph_accounts_states(admin->accounts), err);
    if (result != PH_OK) {
        return result;
    }
    ph_arena_init(&arena, 0);
    for (size_t i = 0; i < sizeof journals / sizeof journals[0]; i++) {
        ph_account_state_each(ph_accounts_states(admin->accounts), journals[i], PH_BYTES(""), add_name,
                              &names);
    }
    for (size_t i = 0; i < names.list.count; i++) {
        struct ph_error cause = {0};
        const int completed = complete(&(struct ph_account_job){
            .admin = admin, .user = names.list.items[i], .arena = &arena, .err = &cause});
        if (completed != PH_OK) {
            result = ph_fail(err, completed, "%s: %.180s", ph_arena_strdup(&arena, names.list.items[i]),
                             cause.text);
        }
    }
    ph_array_fini(&names.list);
    ph_arena_fini(&arena);
    return result;
}
