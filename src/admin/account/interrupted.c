/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/interrupted.h"

#include "account/address.h"
#include "account/unclaimed.h"
#include "admin/account/name_claim.h"
#include "auth/password/foreign_hash.h"
#include "auth/password/user_import.h"
#include "base/array.h"
#include "base/local.h"
#include "store/account/user.h"

/* ---- A name that two people were given ---- */

int ph_interrupted_set_aside(const struct ph_account_job *job, struct ph_bytes name, struct ph_id user)
{
    enum { LOCAL_BYTES_MAX = 40 };
    struct ph_accounts *accounts = job->admin->accounts;
    const struct ph_uuid id = ph_id_uuid(user);
    struct ph_bytes local;
    struct ph_bytes domain;
    struct ph_bytes plain;
    char text[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&id, text);
    (void)ph_address_split(name, &local, &domain);
    const char *aside = ph_arena_printf(
        job->arena, "%s-%.8s@%s", local.len <= LOCAL_BYTES_MAX ? ph_arena_strdup(job->arena, local) : "user",
        text, ph_arena_strdup(job->arena, domain));
    const struct ph_state_change changes[] = {{PH_ACCOUNT_SUSPENDED, user.text, PH_BYTES("1")},
                                              {PH_ACCOUNT_CONTESTED, user.text, name}};
    const struct ph_credential_text none = {.password = PH_BYTES(PH_FOREIGN_HASH_NONE)};
    struct ph_user_row row = {.id = user};
    PH_TRY(ph_account_states_set(ph_accounts_states(accounts), changes, sizeof changes / sizeof changes[0],
                                 job->err));
    PH_TRY(ph_credential_parse(accounts, &none, job->arena, &row, &plain, job->err));
    PH_TRY(ph_store_user_set_password(job->admin->db, &row, job->arena, job->err));
    PH_TRY(ph_id_rename(accounts, user, ph_bytes_str(aside), PH_NO_ID, job->err));
    ph_log_event(job->admin->log, PH_LOG_WARNING, "name-contested",
                 "%s was given to two people; the mail of one is in the suspended account %s",
                 ph_arena_strdup(job->arena, name), aside);
    return PH_OK;
}

/* Finds the rivals that have a user in any datacenter. An addition that failed leaves none. */
static int find_users(const struct ph_account_job *job, const struct ph_unclaimed *rivals, size_t count,
                      struct ph_id *out_users, size_t *out_count)
{
    const bool was_everywhere = ph_db_set_everywhere(true);
    int result = PH_OK;
    *out_count = 0;
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        struct ph_user_row row;
        result = ph_store_user_get(job->admin->db, rivals[i].user, job->arena, &row, job->err);
        out_users[*out_count] = rivals[i].user;
        *out_count += result == PH_OK ? 1 : 0;
        result = result == PH_ENOTFOUND ? PH_OK : result;
        ph_user_added(job->admin->accounts, rivals[i].user);
    }
    (void)ph_db_set_everywhere(was_everywhere);
    return result;
}

/* Each rival has rows of its own. The states go last, so an interrupted call finds those that it has renamed, and skips them. */
int ph_interrupted_settle_name(const struct ph_account_job *job, struct ph_bytes name)
{
    struct ph_accounts *accounts = job->admin->accounts;
    struct ph_unclaimed rivals[PH_UNCLAIMED_MAX];
    struct ph_id users[PH_UNCLAIMED_MAX];
    const size_t count = ph_unclaimed_list(ph_accounts_states(accounts), name, job->arena, rivals);
    size_t user_count = 0;
    PH_TRY(find_users(job, rivals, count, users, &user_count));
    for (size_t i = 0; i < user_count; i++) {
        if (ph_bytes_eq(ph_user_name(accounts, users[i]), name)) {
            PH_TRY(user_count > 1 ? ph_interrupted_set_aside(job, name, users[i])
                                  : ph_id_rename(accounts, users[i], name, PH_NO_ID, job->err));
        }
    }
    for (size_t i = 0; i < count; i++) {
        PH_TRY(ph_unclaimed_remove(accounts, name, rivals[i].user, job->err));
    }
    return PH_OK;
}

/* ---- Completing ---- */

bool ph_interrupted_may_exist(const struct ph_admin *admin)
{
    struct ph_account_states *states = ph_accounts_states(admin->accounts);
    return ph_account_state_is_used(states, PH_ACCOUNT_UNCLAIMED) ||
           ph_account_state_is_used(states, PH_ACCOUNT_REMOVING);
}

/* An unclaimed name, or a user who is being removed. */
struct command {
    struct ph_bytes name;
    struct ph_id removed;
};

struct commands {
    struct ph_arena *arena;
    PH_ARRAY(struct command) list;
};

static void add_unclaimed(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    struct commands *commands = ctx;
    (void)value;
    ph_array_push(&commands->list, (struct command){ph_arena_bytes(
                                       commands->arena, ph_bytes_first(name, ph_bytes_find(name, '\t')))});
}

static void add_removal(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    struct commands *commands = ctx;
    (void)value;
    ph_array_push(&commands->list,
                  (struct command){.removed = ph_id_stored(ph_arena_bytes(commands->arena, name))});
}

static int complete_claimed(const struct ph_account_job *job, struct ph_bytes name)
{
    PH_TRY(ph_interrupted_settle_name(job, name));
    if (ph_id_is_set(job->user) && ph_account_state_get(ph_accounts_states(job->admin->accounts),
                                                        PH_ACCOUNT_REMOVING, job->user.text, NULL, NULL)) {
        PH_TRY(ph_account_remove(job, NULL));
        ph_log_event(job->admin->log, PH_LOG_INFO, "command-completed",
                     "completed the interrupted removal of %s", ph_arena_strdup(job->arena, name));
    }
    return PH_OK;
}

static int complete(const struct ph_account_job *job, struct ph_bytes name)
{
    struct ph_name_claim *claim = NULL;
    const int result = ph_name_claim_take(job->admin, &name, 1, PH_CLAIM_IF_FREE, &claim, job->err);
    if (result != PH_OK) {
        return result == PH_EBUSY ? PH_OK : result;
    }
    return ph_name_claim_release(&claim, complete_claimed(job, name));
}

int ph_interrupted_complete(const struct ph_admin *admin, struct ph_error *err)
{
    struct ph_account_states *states = ph_accounts_states(admin->accounts);
    /* While a datacenter does not respond, this fails without writing claims. */
    int result = ph_account_states_confirm(states, err);
    if (result != PH_OK) {
        return result;
    }
    PH_LOCAL_ARENA(arena);
    struct commands commands = {.arena = &arena};
    ph_account_state_each(states, PH_ACCOUNT_UNCLAIMED, PH_BYTES(""), add_unclaimed, &commands);
    ph_account_state_each(states, PH_ACCOUNT_REMOVING, PH_BYTES(""), add_removal, &commands);
    for (size_t i = 0; i < commands.list.count; i++) {
        const struct command *one = &commands.list.items[i];
        const struct ph_bytes name =
            ph_id_is_set(one->removed) ? ph_id_address(states, one->removed) : one->name;
        struct ph_error cause = {0};
        const int completed = complete(
            &(struct ph_account_job){.admin = admin, .user = one->removed, .arena = &arena, .err = &cause},
            name);
        if (completed != PH_OK) {
            result = ph_fail(err, completed, "%s: %.180s", ph_arena_strdup(&arena, name), cause.text);
        }
    }
    ph_array_fini(&commands.list);
    return result;
}
