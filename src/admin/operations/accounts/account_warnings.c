/* SPDX-License-Identifier: Apache-2.0 */
/* Changes that an administrator may make, but probably did not intend. */
#include "account/mapping/james_mappings.h"
#include "account/mapping/references.h"
#include "admin/operations/functions.h"
#include "base/local.h"
#include "delivery/expand/recipient.h"
#include "delivery/policy/rules.h"
#include "mailbox/owner.h"

void ph_op_warn(struct ph_operation *op, const char *warning)
{
    const char *earlier = json_string_value(json_object_get(op->result, "warning"));
    if (warning != NULL) {
        warning = earlier == NULL ? warning : ph_arena_printf(&op->arena, "%s; %s", earlier, warning);
        json_object_set_new(op->result, "warning", ph_op_string(ph_bytes_str(warning)));
    }
}

/* Names what was stored for the address before it had a user. In a keyspace shared with James, a user from LDAP has mail before having a row. */
const char *ph_op_inheritance_warning(struct ph_operation *op, struct ph_bytes address)
{
    const struct ph_id user = ph_user_id(op->admin->accounts, address);
    const struct ph_bytes holder = ph_term_holder(user, &op->arena);
    struct ph_reference *reference = NULL;
    PH_LOCAL_BUF(text, SIZE_MAX);
    struct ph_error ignored = {0};
    (void)!ph_references_find_exact(op->admin->accounts, user, &op->arena, &reference, &ignored);
    for (; reference != NULL; reference = reference->next) {
        ph_buf_str(&text,
                   text.len == 0 ? "through existing mappings, the user also gets the mail for " : ", ");
        ph_buf_bytes(&text, reference->mapping.source);
    }
    if (!ph_accounts_is_shared_with_james(op->admin->accounts) &&
        ph_user_check_no_mailboxes(op->admin->mailboxes, user, &ignored) == PH_ECONFLICT) {
        ph_buf_printf(&text,
                      "%sthe user has mailboxes of an earlier user of this name; `user remove` deletes them",
                      text.len == 0 ? "" : "; ");
    }
    if (ph_rules_of(op->admin->accounts, PH_RULE_ROUTE, holder, &op->arena) != NULL) {
        ph_buf_printf(&text, "%sa route takes the mail for this address: see `route list`",
                      text.len == 0 ? "" : "; ");
    }
    if (ph_rules_of(op->admin->accounts, PH_RULE_SEND_AS, holder, &op->arena) != NULL) {
        ph_buf_printf(&text, "%sothers may send from this address: see `send-as list`",
                      text.len == 0 ? "" : "; ");
    }
    return text.len == 0 ? NULL : ph_arena_strdup(&op->arena, ph_buf_view(&text));
}

const char *ph_op_password_warning(struct ph_operation *op, struct ph_bytes password)
{
    unsigned characters = 0;
    for (size_t i = 0; i < password.len; i++) {
        characters += (password.ptr[i] & 0xC0) != 0x80;
    }
    return characters >= op->admin->password_min_length
               ? NULL
               : ph_arena_printf(
                     &op->arena,
                     "the password is shorter than %u characters (auth.password_min_length) and easy to guess",
                     op->admin->password_min_length);
}

bool ph_op_is_missing_target(struct ph_operation *op, struct ph_bytes target)
{
    return ph_recipient_is_missing(op->admin->accounts, op->admin->subaddress_separator, target);
}
