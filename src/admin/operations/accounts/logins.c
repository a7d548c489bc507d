/* SPDX-License-Identifier: Apache-2.0 */
/* `user logins`: account/last_login.h. */
#include "account/last_login.h"
#include "admin/operations/functions.h"
#include "base/local.h"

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
    struct ph_id user = {0};
    PH_LOCAL(ph_login_list_fini) struct ph_login_list list = {0};
    PH_TRY(ph_op_user(op, &user));
    PH_TRY(ph_last_login_list(op->admin->accounts, user, &list, op->err));
    for (size_t i = 0; i < list.entries.count; i++) {
        PH_TRY(ph_op_item(op, item_of(&list.entries.items[i])));
    }
    return PH_OK;
}
