/* SPDX-License-Identifier: Apache-2.0 */
/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/accounts/invitation.h"

#include <sodium.h>

#include "account/account_state.h"
#include "account/domain_settings.h"
#include "admin/account/account_data.h"
#include "admin/account/links.h"
#include "admin/core/declaration.h"
#include "admin/operations/accounts/lifecycle.h"
#include "auth/access.h"
#include "auth/credential/web_sessions.h"
#include "auth/password/user_password.h"
#include "base/duration.h"
#include "base/local.h"
#include "base/mem.h"
#include "http/uri.h"

enum { DAYS_MAX = 30, DAY_SECONDS = 24 * 3600, RANDOM_BYTES = 32 };

struct terms {
    const char *page;
    uint64_t seconds;
};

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

static int check_may_sign_in(struct ph_operation *op, struct ph_id user)
{
    struct ph_accounts *accounts = op->admin->accounts;
    const struct ph_bytes protocols = ph_access_limits(accounts, user, &op->arena).protocols;
    PH_TRY(ph_user_check_local_password(accounts, user, op->err));
    if (protocols.len > 0 && !ph_bytes_has_word(protocols, PH_BYTES(PH_WEB_PROTOCOL))) {
        ph_op_warn(
            op,
            "the link does not work while the user's protocols lack account: run `user set --protocols`, and invite again");
    }
    return ph_user_is_blocked(accounts, user)
               ? ph_fail(op->err, PH_EINVALID, "%s is suspended, so the link would not work",
                         ph_op_address_text(op, user))
               : PH_OK;
}

static int invite(struct ph_operation *op, const struct terms *terms)
{
    struct ph_account_job job = ph_op_account_job(op, PH_NO_ID);
    struct ph_bytes token = {0};
    PH_TRY(ph_op_settled_user(op, &job.user));
    PH_TRY(check_may_sign_in(op, job.user));
    for (const struct ph_link *one = ph_links_recorded(&job, PH_LINKS_FOR_USER); one != NULL;
         one = one->next) {
        PH_TRY(ph_link_revoke(&job, one));
    }
    const uint64_t until_ms = (ph_real_us(op->admin->clock) / 1000) + (terms->seconds * 1000);
    PH_TRY(ph_link_make(&job, op->request, (unsigned)terms->seconds, &token));
    /* A browser sends the fragment to no server, so the token is in no proxy's log. */
    PH_LOCAL(ph_buf_wipe) struct ph_buf link = PH_BUF(SIZE_MAX);
    ph_buf_printf(&link, "%s#/invitation/", terms->page);
    ph_uri_encode(token, &link);
    json_t *text = ph_op_string(ph_buf_view(&link));
    json_object_update_new(op->result,
                           json_pack("{s:o, s:O, s:o, s:o}", "user", ph_op_address_json(op, job.user), "link",
                                     text, "until", ph_op_date((int64_t)until_ms), "notice", text));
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

/* ---- The links that a command ends ---- */

int ph_op_links_at_stake(struct ph_operation *op, struct ph_link **out_links)
{
    const char *operation = op->request->operation;
    struct ph_account_job job = ph_op_account_job(op, PH_NO_ID);
    const bool concerns_all =
        strcmp(operation, "token revoke") == 0 || json_object_get(op->request->arguments, "customer") != NULL;
    const bool concerns_user = ph_op_has_flag(operation, PH_OP_ACCESS | PH_OP_CONTROLS | PH_OP_REVOKES) ||
                               strcmp(operation, "admin add") == 0;
    *out_links = NULL;
    if (!concerns_all && json_object_get(op->request->arguments, "user") != NULL) {
        job.user = op->request->account.id;
    }
    if (job.is_dry_run ||
        !ph_account_state_is_used(ph_accounts_states(op->admin->accounts), PH_ACCOUNT_LINK) ||
        (!concerns_all && (!concerns_user || !ph_id_is_set(job.user)))) {
        return PH_OK;
    }
    return ph_links_list(&job, concerns_all ? PH_LINKS_ALL : PH_LINKS_FOR_USER | PH_LINKS_BY_USER, out_links);
}

/* A link that has stopped working is deleted, so that it does not come back with its maker's rights. If that fails, it is still refused. */
void ph_op_report_ended_links(struct ph_operation *op, const struct ph_link *links)
{
    enum { NAMED_MAX = 10 };
    struct ph_account_job job = ph_op_account_job(op, PH_NO_ID);
    json_auto_t *ended = json_array();
    const char *names = "";
    job.err = &(struct ph_error){0};
    for (const struct ph_link *link = links; link != NULL; link = link->next) {
        if (ph_account_state_get(ph_accounts_states(op->admin->accounts), PH_ACCOUNT_LINK, link->name, NULL,
                                 NULL) &&
            ph_link_check(&job, link) != PH_EDENIED) {
            continue;
        }
        (void)!ph_link_revoke(&job, link);
        json_array_append_new(ended, ph_link_item(link));
        if (json_array_size(ended) <= NAMED_MAX) {
            names = ph_arena_printf(&op->arena, "%s %s", names, ph_arena_strdup(&op->arena, link->address));
        }
    }
    if (json_array_size(ended) > 0) {
        json_object_set(op->result, "ended_links", ended);
        ph_op_warn(op, ph_arena_printf(&op->arena, "earlier links of `user invite` no longer work for:%s%s",
                                       names, json_array_size(ended) > NAMED_MAX ? " and more" : ""));
    }
}
