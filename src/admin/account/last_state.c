/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/last_state.h"

#include <stdlib.h>
#include <xxhash.h>

#include "account/epoch.h"
#include "account/records.h"
#include "account/subject.h"
#include "auth/credential/valid_after.h"
#include "auth/password/foreign_hash.h"
#include "base/local.h"
#include "mailbox/user/scripts.h"

#define KEY PH_BYTES("/account")

static json_int_t digest_of(struct ph_bytes value)
{
    return value.len == 0 ? 0 : (json_int_t)(XXH3_64bits(value.ptr, value.len) >> 16) + 1;
}

static json_int_t digest_of_state(const struct ph_account_job *job, enum ph_account_state kind)
{
    struct ph_bytes value = {0};
    (void)ph_account_state_get(ph_accounts_states(job->admin->accounts), kind, job->user.text, job->arena,
                               &value);
    return digest_of(value);
}

int ph_last_state_read(const struct ph_account_job *job, json_t **out_state)
{
    struct ph_accounts *accounts = job->admin->accounts;
    struct ph_user_row row = {0};
    struct ph_subject bound = {0};
    int result = ph_subject_get(accounts, job->user, job->arena, &bound, job->err);
    result =
        result == PH_OK ? ph_store_user_get(job->admin->db, job->user, job->arena, &row, job->err) : result;
    *out_state = json_pack(
        "{s:I, s:b, s:b, s:I, s:I, s:I, s:I, s:I, s:I}", "time",
        (json_int_t)ph_account_states_now_us(ph_accounts_states(accounts)), "suspended",
        ph_user_is_suspended(accounts, job->user), "closed", digest_of_state(job, PH_ACCOUNT_CLOSED) != 0,
        "epoch", (json_int_t)ph_epoch_of(ph_accounts_states(accounts), job->user), "valid_after",
        (json_int_t)ph_valid_after_get(accounts, job->user), "password",
        ph_bytes_starts(row.password, PH_BYTES(PH_FOREIGN_HASH_NONE)) ? 0 : digest_of(row.password),
        "login_limits", digest_of_state(job, PH_ACCOUNT_LIMITS), "second_factor",
        digest_of_state(job, PH_ACCOUNT_SECOND_FACTOR), "oidc_subject", digest_of(bound.subject));
    return result;
}

const char *ph_last_state_script(struct ph_bytes name, struct ph_bytes content, struct ph_arena *arena)
{
    return ph_arena_printf(
        arena, "%llx",
        (unsigned long long)XXH3_64bits_withSeed(content.ptr, content.len, (uint64_t)digest_of(name)));
}

int ph_last_state_note(const struct ph_account_job *job)
{
    const struct ph_access access = {.user = job->user, .is_administrator = true};
    struct ph_script_list list = {0};
    json_auto_t *state = NULL;
    const int found = ph_last_state_read(job, &state);
    if (found != PH_OK) {
        return found == PH_ENOTFOUND ? PH_OK : found;
    }
    json_t *scripts = json_object();
    json_object_set_new(state, "scripts", scripts);
    /* Damage must not prevent a removal. A script that cannot be read counts as deleted. */
    (void)!ph_scripts_list(job->admin->mailboxes, &access, job->user, job->arena, &list,
                           &(struct ph_error){0});
    for (size_t i = 0; i < list.count; i++) {
        const struct ph_script_info *one = &list.items[i];
        struct ph_bytes content = {0};
        if (ph_scripts_get(job->admin->mailboxes, &access, job->user, one->name, job->arena, &content,
                           &(struct ph_error){0}) == PH_OK) {
            json_object_set_new(scripts, ph_last_state_script(one->name, content, job->arena),
                                json_boolean(one->is_active));
        }
    }
    struct ph_plan plan;
    char *text = json_dumps(state, JSON_COMPACT);
    ph_plan_init(&plan, job->arena);
    ph_record_put(&plan, PH_RECORD_WITHDRAWN, job->user, KEY, ph_bytes_str(text));
    free(text);
    return ph_db_apply(job->admin->db, &plan, job->err);
}

int ph_last_state_get(const struct ph_account_job *job, json_t **out_state)
{
    struct ph_bytes text = {0};
    const int result =
        ph_record_get(job->admin->db, PH_RECORD_WITHDRAWN, job->user, KEY, job->arena, &text, job->err);
    *out_state = text.len > 0 ? json_loadb((const char *)text.ptr, text.len, 0, NULL) : NULL;
    return result;
}
