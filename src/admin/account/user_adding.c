/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/user_adding.h"

#include "account/unclaimed.h"
#include "admin/account/interrupted.h"
#include "base/local.h"
#include "store/account/user.h"

/* Gives NAME an id that a rival in another datacenter cannot have. */
static int keep_apart(const struct ph_account_job *job, struct ph_bytes name)
{
    struct ph_accounts *accounts = job->admin->accounts;
    struct ph_unclaimed earlier[PH_UNCLAIMED_MAX];
    const size_t count = ph_unclaimed_list(ph_accounts_states(accounts), name, job->arena, earlier);
    const struct ph_id user = count > 0 ? earlier[0].user : ph_id_new(accounts, name, job->arena);
    PH_TRY(ph_account_check_settled(accounts, ph_user_id(accounts, name), job->err));
    PH_TRY(ph_unclaimed_add(accounts, name, user, job->err));
    return ph_id_rename(accounts, user, name, PH_NO_ID, job->err);
}

static int prepare(struct ph_user_adding *adding, size_t index)
{
    const struct ph_account_job *job = &adding->job;
    const struct ph_bytes name = adding->names[index];
    struct ph_accounts *accounts = job->admin->accounts;
    const bool is_local = ph_name_claim_is_local(adding->claim);
    PH_TRY(is_local ? PH_OK : ph_interrupted_settle_name(job, name));
    const struct ph_address_row row = ph_address_row(ph_accounts_states(accounts), name);
    if (ph_db_may_lag(job->admin->db)) {
        const int found = ph_store_user_check(job->admin->db, row.id, job->err);
        if (found != PH_ENOTFOUND) {
            return found;
        }
        adding->is_new[index] = true;
    }
    if (is_local && !adding->allows_unclaimed) {
        return ph_fail(
            job->err, PH_EUNAVAILABLE,
            "cannot claim the name %.100s in every datacenter: wait; or, if nobody adds it there, use `user add --force`",
            ph_arena_strdup(job->arena, name));
    }
    PH_TRY(ph_id_is_set(row.previous) ? ph_account_prepare_name(job, name) : PH_OK);
    if (!is_local) {
        return PH_OK;
    }
    /* A new id would end an alias or a group with this name. */
    PH_TRY(ph_user_check_new(accounts, name, job->err));
    adding->is_unclaimed = true;
    return keep_apart(job, name);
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

/* If the link fails before the new users have crossed it, another datacenter may yet give their names away. */
int ph_user_adding_end(struct ph_user_adding *adding, int result)
{
    const struct ph_admin *admin = adding->job.admin;
    struct ph_error cause = {0};
    int recorded = PH_OK;
    const bool is_claimed = !ph_name_claim_is_local(adding->claim);
    if (is_claimed && (result == PH_OK || result == PH_EUNKNOWN_OUTCOME)) {
        adding->is_unclaimed = ph_name_claim_replicate(adding->claim, &cause) != PH_OK;
    }
    for (size_t i = 0; recorded == PH_OK && is_claimed && adding->is_unclaimed && i < adding->count; i++) {
        const struct ph_id user = ph_user_id(admin->accounts, adding->names[i]);
        if (adding->is_new[i] && ph_store_user_check(admin->db, user, NULL) != PH_ENOTFOUND) {
            recorded = ph_unclaimed_add(admin->accounts, adding->names[i], user, &cause);
        }
    }
    if (result == PH_OK && recorded != PH_OK) {
        result = ph_fail(adding->job.err, PH_EUNKNOWN_OUTCOME,
                         "the user was added, but may be unusable until every datacenter responds: %.150s",
                         cause.text);
    }
    return ph_name_claim_release(&adding->claim, result);
}
