/* SPDX-License-Identifier: Apache-2.0 */
/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/accounts/invitation.h"

#include <sodium.h>
#include <xxhash.h>

#include "account/account_state.h"
#include "account/customers.h"
#include "account/domain_settings.h"
#include "admin/account/account_data.h"
#include "admin/operations/accounts/lifecycle.h"
#include "auth/credential/web_sessions.h"
#include "auth/password/user_password.h"
#include "auth/roles.h"
#include "base/duration.h"
#include "base/local.h"
#include "base/mem.h"
#include "http/uri.h"

enum { DAYS_MAX = 30, DAY_SECONDS = 24 * 3600, RANDOM_BYTES = 32 };

struct terms {
    const char *page;
    uint64_t seconds;
};

struct ph_bytes ph_invitation_via(struct ph_accounts *accounts, struct ph_bytes user, struct ph_arena *arena)
{
    struct ph_role role = {0};
    const struct ph_bytes customer = ph_customer_name(accounts, ph_domain_of(user), arena);
    const char *name = ph_role_get(accounts, user, arena, &role) ? role.name : "user";
    /* The link's holder can read this text, so it has only a hash of the customer's name. */
    return ph_bytes_str(customer.len == 0
                            ? name
                            : ph_arena_printf(arena, "%s %016llx", name,
                                              (unsigned long long)XXH3_64bits(customer.ptr, customer.len)));
}

static int read_terms(struct ph_operation *op, struct terms *out_terms)
{
    struct ph_bytes text = {0};
    PH_TRY(ph_op_text_or(op, "for", PH_BYTES("7d"), &text));
    const char *given = ph_arena_strdup(&op->arena, text);
    if (!ph_duration_parse(given, "", &out_terms->seconds) || out_terms->seconds == 0 ||
        out_terms->seconds > (uint64_t)DAYS_MAX * DAY_SECONDS) {
        return ph_fail(op->err, PH_EINVALID,
                       "--for: expected a duration such as 2h or 3d, of up to %dd, found \"%.60s\"", DAYS_MAX,
                       given);
    }
    out_terms->page =
        op->admin->account_page == NULL ? NULL : op->admin->account_page(op->admin->config, &op->arena);
    return out_terms->page != NULL
               ? PH_OK
               : ph_fail(op->err, PH_EINVALID,
                         "an invitation needs the self-service page: it takes a jmap listener and "
                         "self_service.serve_page: true");
}

static int check_may_sign_in(struct ph_operation *op, struct ph_bytes user)
{
    struct ph_accounts *accounts = op->admin->accounts;
    if (ph_account_state_get(ph_accounts_states(accounts), PH_ACCOUNT_SHARED, user, NULL, NULL)) {
        return ph_fail(op->err, PH_EINVALID, "%.*s is a shared mailbox, which has no password", (int)user.len,
                       (const char *)user.ptr);
    }
    return ph_user_is_blocked(accounts, user)
               ? ph_fail(op->err, PH_EINVALID, "%.*s is suspended, so the link would not work", (int)user.len,
                         (const char *)user.ptr)
               : ph_user_check_local_password(accounts, user, op->err);
}

static int invite(struct ph_operation *op, const struct terms *terms)
{
    const struct ph_admin *admin = op->admin;
    struct ph_web_session session = {.page = PH_WEB_INVITATION};
    PH_TRY(ph_op_settled_user(op, &session.user));
    PH_TRY(check_may_sign_in(op, session.user));
    PH_TRY(ph_password_stamp_get(admin->db, session.user, &session.stamp, op->err));
    const uint64_t until_ms = (ph_real_us(admin->clock) / 1000) + (terms->seconds * 1000);
    session.via = ph_invitation_via(admin->accounts, session.user, &op->arena);
    PH_TRY(ph_web_session_begin(admin->db, admin->clock, &session, (unsigned)terms->seconds, &op->arena,
                                op->err));
    /* A browser sends the fragment to no server, so the token is in no proxy's log. */
    PH_LOCAL(ph_buf_wipe) struct ph_buf link = PH_BUF(SIZE_MAX);
    ph_buf_printf(&link, "%s#/invitation/", terms->page);
    ph_uri_encode(session.token, &link);
    json_t *text = ph_op_string(ph_buf_view(&link));
    json_object_update_new(op->result,
                           json_pack("{s:o, s:O, s:o, s:o}", "user", ph_op_string(session.user), "link", text,
                                     "until", ph_op_date((int64_t)until_ms), "notice", text));
    return PH_OK;
}

int ph_op_user_invite(struct ph_operation *op)
{
    struct terms terms = {0};
    PH_TRY(read_terms(op, &terms));
    PH_TRY(ph_account_learn_changes(op->admin, op->err));
    return invite(op, &terms);
}

int ph_op_add_invited(struct ph_operation *op, int (*add)(struct ph_operation *op, struct ph_bytes password))
{
    struct terms terms = {0};
    uint8_t random[RANDOM_BYTES];
    char password[(2 * sizeof random) + 1];
    randombytes_buf(random, sizeof random);
    sodium_bin2hex(password, sizeof password, random, sizeof random);
    int result = read_terms(op, &terms);
    result = result == PH_OK ? add(op, ph_bytes_str(password)) : result;
    ph_wipe(random, sizeof random);
    ph_wipe(password, sizeof password);
    if (result != PH_OK) {
        return result;
    }
    result = invite(op, &terms);
    if (result != PH_OK) {
        const struct ph_error cause = *op->err;
        return ph_fail(op->err, result, "the user was added, but has no link yet; run user invite: %.160s",
                       cause.text);
    }
    return PH_OK;
}
