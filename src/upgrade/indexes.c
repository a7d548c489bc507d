/* SPDX-License-Identifier: Apache-2.0 */
/* The indexes of a keyspace that releases up to 0.2.0 did not maintain. Neither step has work on SQLite or in a keyspace shared with James. */
#include "admin/core/operations.h"
#include "base/local.h"
#include "mailbox/tree/catalog.h"
#include "store/account/account_index.h"
#include "upgrade/upgrade.h"

int ph_upgrade_account_index(const struct ph_upgrade *upgrade, struct ph_error *err)
{
    return ph_store_index_fill(upgrade->admin->db, err);
}

/* Concurrent creations and renames could leave a mailbox without a name. */
int ph_upgrade_hidden_mailboxes(const struct ph_upgrade *upgrade, struct ph_error *err)
{
    size_t count = 0;
    PH_TRY(ph_catalog_recover_all(upgrade->admin->mailboxes, &count, err));
    if (count > 0) {
        ph_upgrade_say(upgrade->report, "hidden mailboxes that their owners can see again: %zu", count);
    }
    return PH_OK;
}
