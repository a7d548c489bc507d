/* SPDX-License-Identifier: Apache-2.0 */
/* `user logins`: account/last_login.h. */
#include "account/last_login.h"
#include "admin/operations/functions.h"

static json_t *item_of(const struct ph_login_entry *entry)
{
    char address[PH_ADDRESS_TEXT_MAX] = "";
    if (entry->peer.family == PH_ADDRESS_IP) {
        ph_address_format_ip(&entry->peer, address);
    }
    return json_pack("{s:o, s:o, s:o, s:s, s:o}", "time", ph_op_date((int64_t)entry->last_ms), "first",
                     ph_op_date((int64_t)entry->first_ms), "protocol", ph_op_string(entry->protocol),
                     "address", address, "credential", ph_op_string(entry->credential));
}

int ph_op_user_logins(struct ph_operation *op)
{
    struct ph_bytes user = {0};
    struct ph_login_list list = {0};
    int result = ph_op_user(op, &user);
    result = result == PH_OK ? ph_last_login_list(op->admin->accounts, user, &list, op->err) : result;
    for (size_t i = 0; result == PH_OK && i < list.entries.count; i++) {
        result = ph_op_item(op, item_of(&list.entries.items[i]));
    }
    ph_login_list_fini(&list);
    return result;
}
