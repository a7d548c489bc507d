/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/user_adding.h"

#include "account/identity.h"
#include "account/unclaimed.h"
#include "admin/account/interrupted.h"
#include "base/local.h"
#include "store/account/user.h"

static struct ph_account_job job_of(const struct ph_user_adding *adding, size_t index)
{
    struct ph_account_job job = adding->job;
    job.user = adding->names[index];
    return job;
}

/* Gives the name a key and mailbox ids that a rival in another datacenter cannot have. */
static int keep_apart(const struct ph_account_job *job)
{
    struct ph_accounts *accounts = job->admin->accounts;
    struct ph_unclaimed earlier[PH_UNCLAIMED_MAX];
    const size_t count = ph_unclaimed_list(ph_accounts_states(accounts), job->user, job->arena, earlier);
    const struct ph_bytes key =
        count > 0
            ? earlier[0].key
            : ph_bytes_str(ph_arena_printf(job->arena, "%s#%llu", ph_arena_strdup(job->arena, job->user),
                                           (unsigned long long)ph_real_us(job->admin->clock)));
    PH_TRY(ph_account_check_settled(accounts, job->user, job->err));
    PH_TRY(ph_unclaimed_add(accounts, job->user, key, job->err));
    PH_TRY(ph_identity_assign(ph_accounts_states(accounts), job->user, key, job->err));
    return ph_account_salt_name(job);
}

static int prepare(struct ph_user_adding *adding, size_t index)
{
    const struct ph_account_job job = job_of(adding, index);
    struct ph_account_states *states = ph_accounts_states(job.admin->accounts);
    const bool is_local = ph_name_claim_is_local(adding->claim);
    int result = is_local ? PH_OK : ph_interrupted_settle_name(&job);
    if (result == PH_OK && ph_db_may_lag(job.admin->db)) {
        result = ph_store_user_check(job.admin->db, job.user, job.err);
        if (result != PH_ENOTFOUND) {
            return result;
        }
        adding->is_new[index] = true;
        result = PH_OK;
    }
    if (result == PH_OK && is_local && !adding->allows_unclaimed) {
        return ph_fail(
            job.err, PH_EUNAVAILABLE,
            "cannot claim the name %.100s in every datacenter: wait; or, if nobody adds it there, use `user add --force`",
            ph_arena_strdup(job.arena, job.user));
    }
    if (result == PH_OK && ph_account_state_get(states, PH_ACCOUNT_HOLDERS, job.user, NULL, NULL) &&
        ph_unclaimed_list(states, job.user, NULL, NULL) == 0) {
        result = ph_account_prepare_name(&job);
        if (result == PH_EUNAVAILABLE && is_local) {
            return ph_fail(
                job.err, result,
                "%.100s was the name of a removed user, and cannot be added until every datacenter responds",
                ph_arena_strdup(job.arena, job.user));
        }
    }
    adding->is_unclaimed = is_local;
    return result == PH_OK && is_local ? keep_apart(&job) : result;
}

int ph_user_adding_begin(struct ph_user_adding *adding)
{
    const struct ph_account_job *job = &adding->job;
    adding->is_new = ph_arena_zalloc(job->arena, adding->count + 1);
    if (job->is_dry_run) {
        return ph_account_learn_changes(job->admin, job->err);
    }
    PH_TRY(ph_name_claim_take(job->admin, adding->names, adding->count, PH_CLAIM_OR_LOCALLY, &adding->claim,
                              job->err));
    for (size_t i = 0; i < adding->count; i++) {
        PH_TRY(prepare(adding, i));
    }
    if (adding->is_unclaimed) {
        ph_account_await_servers(job->admin, ph_real_us(job->admin->clock));
    }
    return PH_OK;
}

/* Reports whether keep_apart has given NAME its key. Otherwise no user was stored, and the name's present key is not a rival. */
static bool is_kept_apart(const struct ph_account_job *job, struct ph_bytes name)
{
    struct ph_account_states *states = ph_accounts_states(job->admin->accounts);
    struct ph_unclaimed list[PH_UNCLAIMED_MAX];
    const size_t count = ph_unclaimed_list(states, name, job->arena, list);
    bool is_listed = false;
    for (size_t i = 0; i < count; i++) {
        is_listed |= ph_bytes_eq(list[i].key, ph_identity_key(states, name, job->arena));
    }
    return is_listed;
}

/* If the link fails before the new users have crossed it, another datacenter may yet give their names away. */
int ph_user_adding_end(struct ph_user_adding *adding, int result)
{
    const struct ph_admin *admin = adding->job.admin;
    struct ph_error cause = {0};
    int recorded = PH_OK;
    if (!ph_name_claim_is_local(adding->claim) && (result == PH_OK || result == PH_EUNKNOWN_OUTCOME)) {
        adding->is_unclaimed = ph_name_claim_replicate(adding->claim, &cause) != PH_OK;
    }
    for (size_t i = 0; recorded == PH_OK && adding->is_unclaimed && i < adding->count; i++) {
        const struct ph_bytes name = adding->names[i];
        const bool may_be_stored =
            result == PH_OK || !ph_name_claim_is_local(adding->claim) || is_kept_apart(&adding->job, name);
        if (adding->is_new[i] && may_be_stored &&
            ph_store_user_check(admin->db, name, NULL) != PH_ENOTFOUND) {
            recorded = ph_unclaimed_add(
                admin->accounts, name,
                ph_identity_key(ph_accounts_states(admin->accounts), name, adding->job.arena), &cause);
        }
    }
    if (result == PH_OK && recorded != PH_OK) {
        result = ph_fail(adding->job.err, PH_EUNKNOWN_OUTCOME,
                         "the user was added, but may be unusable until every datacenter responds: %.150s",
                         cause.text);
    }
    return ph_name_claim_release(&adding->claim, result);
}
