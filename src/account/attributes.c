/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The attributes of an account. They are not columns of the user's row, so a keyspace shared with James has them too. The display
 * name is a record (account/records.h); suspension is a state (account/account_state.h).
 */
#include "account/account_state.h"
#include "account/accounts-private.h"
#include "account/domain_settings.h"
#include "account/listing.h"
#include "account/records.h"
#include "account/unclaimed.h"
#include "base/local.h"
#include "base/utf8.h"

static const char DISPLAY_NAME[] = "/display-name";

struct ph_account_states *ph_accounts_states(struct ph_accounts *accounts)
{
    return accounts->states;
}

bool ph_user_is_suspended(struct ph_accounts *accounts, struct ph_id user)
{
    return ph_account_state_get(accounts->states, PH_ACCOUNT_SUSPENDED, user.text, NULL, NULL);
}

int ph_user_check_active(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err)
{
    if (ph_user_is_suspended(accounts, user)) {
        return ph_fail(err, PH_EDENIED, "the account is suspended");
    }
    if (ph_domain_is_suspended(accounts, ph_domain_of(ph_user_name(accounts, user)))) {
        return ph_fail(err, PH_EDENIED, "the domain is suspended");
    }
    if (ph_account_state_get(accounts->states, PH_ACCOUNT_REMOVING, user.text, NULL, NULL)) {
        return ph_fail(err, PH_EDENIED, "the user is being removed");
    }
    if (ph_unclaimed_check(accounts, user, NULL) != PH_OK) {
        return ph_fail(err, PH_EUNAVAILABLE, "the user was added while a datacenter was unreachable");
    }
    if (!ph_user_is_current(accounts, user)) {
        return ph_fail(err, PH_EDENIED, "the user has been removed");
    }
    return PH_OK;
}

static int end_web_sessions(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    ph_records_remove(&plan, PH_RECORD_WEB_SESSIONS, user);
    return ph_db_apply(accounts->db, &plan, err);
}

int ph_user_set_suspension(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes value,
                           struct ph_error *err)
{
    /* Resuming removes them too: another node may have begun one before it saw the suspension. */
    const int result =
        value.len > 0 || ph_user_is_suspended(accounts, user) ? end_web_sessions(accounts, user, err) : PH_OK;
    return result == PH_OK
               ? ph_account_state_set(accounts->states, PH_ACCOUNT_SUSPENDED, user.text, value, err)
               : result;
}

int ph_user_set_suspended(struct ph_accounts *accounts, struct ph_id user, bool is_suspended,
                          struct ph_error *err)
{
    return ph_user_set_suspension(accounts, user, is_suspended ? PH_BYTES("1") : PH_BYTES(""), err);
}

int ph_user_display_name(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena,
                         struct ph_bytes *out_name, struct ph_error *err)
{
    return ph_record_get(accounts->db, PH_RECORD_DISPLAY_NAME, user, ph_bytes_str(DISPLAY_NAME), arena,
                         out_name, err);
}

int ph_user_display_names(struct ph_accounts *accounts, const struct ph_id *users, size_t count,
                          struct ph_arena *arena, struct ph_bytes *out_names, struct ph_error *err)
{
    struct ph_bytes *keys = ph_arena_alloc(arena, count * sizeof *keys);
    for (size_t i = 0; i < count; i++) {
        keys[i] = ph_bytes_str(DISPLAY_NAME);
    }
    return ph_records_get(accounts->db, PH_RECORD_DISPLAY_NAME, users, keys, count, arena, out_names, err);
}

int ph_display_name_check(struct ph_bytes name, struct ph_error *err)
{
    if (name.len > PH_DISPLAY_NAME_MAX) {
        return ph_fail(err, PH_EINVALID, "the display name is longer than %d bytes", PH_DISPLAY_NAME_MAX);
    }
    while (name.len > 0) {
        uint32_t code = 0;
        if (!ph_utf8_next(&name, &code)) {
            return ph_fail(err, PH_EINVALID, "the display name is not valid UTF-8");
        }
        if (code < 0x20 || (code >= 0x7F && code < 0xA0)) {
            return ph_fail(err, PH_EINVALID, "the display name contains a control character");
        }
    }
    return PH_OK;
}

void ph_user_plan_display_name(struct ph_plan *plan, struct ph_id user, struct ph_bytes name)
{
    ph_record_set(plan, PH_RECORD_DISPLAY_NAME, user, ph_bytes_str(DISPLAY_NAME), name);
}

int ph_user_set_display_name(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes name,
                             struct ph_error *err)
{
    PH_TRY(ph_display_name_check(name, err));
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    ph_user_plan_display_name(&plan, user, ph_bytes_trim(name));
    return ph_db_apply(accounts->db, &plan, err);
}
