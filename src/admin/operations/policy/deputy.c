/* SPDX-License-Identifier: Apache-2.0 */
/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/policy/deputy.h"

#include "account/deputies.h"
#include "auth/credential/tokens.h"
#include "auth/grant.h"
#include "base/local.h"

static int read_options(struct ph_operation *op, struct ph_bytes *out_text)
{
    struct ph_deputy_access access;
    struct ph_bytes day = {0};
    const bool has_day = json_object_get(op->request->arguments, "until") != NULL;
    PH_TRY(has_day ? ph_op_text(op, "until", &day) : PH_OK);
    const char *given = ph_arena_strdup(&op->arena, day);
    *out_text = ph_bytes_str(
        ph_arena_printf(&op->arena, "%s%s%s%s", ph_op_flag(op, "read-only") ? "read" : "write",
                        ph_op_flag(op, "send-as") ? " send-as" : "", has_day ? " until " : "", given));
    if (!ph_deputy_access_parse(*out_text, &access) || strcmp(access.last_day, given) != 0) {
        return ph_fail(op->err, PH_EINVALID, "--until: expected a day such as 2026-12-24, found \"%.60s\"",
                       given);
    }
    return access.end_us > ph_real_us(op->admin->clock)
               ? PH_OK
               : ph_fail(op->err, PH_EINVALID, "--until: %s has passed", given);
}

int ph_op_deputy_access(struct ph_operation *op, struct ph_bytes *out_text)
{
    const json_t *arguments = op->request->arguments;
    const struct ph_grant *grant = op->request->grant;
    const bool has_text = json_object_get(arguments, "access") != NULL;
    if (has_text && (ph_op_flag(op, "read-only") || ph_op_flag(op, "send-as") ||
                     json_object_get(arguments, "until") != NULL)) {
        return ph_fail(op->err, PH_EINVALID, "expected either access or the separate options, found both");
    }
    struct ph_deputy_access access;
    PH_TRY(has_text ? ph_op_text(op, "access", out_text) : read_options(op, out_text));
    if (ph_deputy_access_parse(*out_text, &access) && access.may_send && grant != NULL &&
        (grant->scopes & PH_TOKEN_ACCOUNTS) == 0) {
        return ph_fail(op->err, PH_EDENIED, "a deputy who may send also needs the scope accounts");
    }
    return PH_OK;
}
