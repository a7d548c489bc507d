/* SPDX-License-Identifier: Apache-2.0 */
/* Releases up to 0.2.0 had no catalogs, and later ones filled an account's only when they listed its mailboxes. */
#include "admin/core/operations.h"
#include "mailbox/caps.h"
#include "mailbox/tree/catalog.h"
#include "upgrade/upgrade.h"
#include "upgrade/walk.h"

struct filling {
    struct ph_mailboxes *mailboxes;
    struct ph_error *err;
};

static int fill(struct ph_id owner, void *ctx)
{
    const struct filling *filling = ctx;
    return ph_catalog_settle(filling->mailboxes, owner, NULL, filling->err);
}

int ph_upgrade_catalogs(const struct ph_upgrade *upgrade, struct ph_error *err)
{
    struct filling filling = {upgrade->admin->mailboxes, err};
    const struct ph_mailbox_caps *caps = ph_mailboxes_caps(filling.mailboxes);
    return caps->has_catalog && !caps->has_james_names
               ? ph_upgrade_each_owner(upgrade->admin->db, fill, &filling, err)
               : PH_OK;
}
