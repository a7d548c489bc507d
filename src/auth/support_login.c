/* SPDX-License-Identifier: Apache-2.0 */
#include "auth/support_login.h"

#include "account/account_state.h"
#include "account/address.h"
#include "auth/access.h"
#include "auth/auth-private.h"
#include "auth/delegated.h"
#include "auth/support.h"
#include "base/local.h"

void ph_auth_observe_support(struct ph_auth *auth, ph_support_observer *observer, void *ctx)
{
    auth->support_observer = observer;
    auth->support_ctx = ctx;
}

/* Submission and JMAP would let the administrator send mail as the user. */
bool ph_support_is_offered(const char *protocol)
{
    return ph_bytes_has_word(PH_BYTES("imap pop3 managesieve"), ph_bytes_str(protocol));
}

/* A local part may contain "*", but a domain cannot. Only a quoted local part can contain "@". */
bool ph_support_split_name(struct ph_bytes name, struct ph_bytes *out_user,
                           struct ph_bytes *out_administrator)
{
    const size_t at = ph_bytes_find(name, '@');
    const size_t star = at + ph_bytes_find(ph_bytes_from(name, at), '*');
    if (star + 1 >= name.len || ph_bytes_find(ph_bytes_first(name, at), '"') < at) {
        return false;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_bytes ignored;
    const bool is_split = ph_address_canonical(name, &arena, &ignored, NULL) != PH_OK &&
                          ph_address_canonical(ph_bytes_first(name, star), &arena, &ignored, NULL) == PH_OK;
    if (is_split) {
        *out_user = ph_bytes_first(name, star);
        *out_administrator = ph_bytes_from(name, star + 1);
    }
    return is_split;
}

/* The user's networks say where the user works, so only their protocols apply. */
int ph_auth_admit_support(struct ph_auth *auth, struct ph_bytes name, struct ph_support_login *login,
                          struct ph_arena *arena, struct ph_error *err)
{
    struct ph_accounts *accounts = auth->options.accounts;
    if (auth->support_observer == NULL ||
        !ph_account_state_is_used(ph_accounts_states(accounts), PH_RULE_SUPPORT)) {
        return ph_fail(err, PH_EDENIED, "there is no support grant to log in as another user");
    }
    PH_TRY(ph_auth_find_account(accounts, name, arena, &login->user, err));
    PH_TRY(ph_support_check(accounts, login->user, login->administrator, err));
    PH_TRY(ph_access_check(accounts, login->user, login->protocol, NULL, err));
    return auth->support_observer(auth->support_ctx, login, err);
}
