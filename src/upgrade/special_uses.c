/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Below compatibility level 4, the names in this file implied no special use. With one, a retention rule or a client that empties
 * the trash would delete the mail of such a mailbox. So the existing ones are marked as ordinary, whether or not a rule exists today.
 */
#include "admin/core/operations.h"
#include "base/local.h"
#include "mailbox/hidden.h"
#include "mailbox/owner.h"
#include "mailbox/tree/uses.h"
#include "upgrade/upgrade.h"
#include "upgrade/walk.h"

enum { INFERS_FROM_LEVEL = 4, NAMED_MAX = 100 };

static const char *const names[] = {"Archives",  "Junk Email",    "Junk E-mail",   "Sent Items",
                                    "Sent Mail", "Sent Messages", "Deleted Items", "Deleted Messages"};

struct marking {
    const struct ph_upgrade *upgrade;
    uint64_t count;
    struct ph_error *err;
};

static bool had_no_use(struct ph_bytes name)
{
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (ph_bytes_eq(name, ph_bytes_str(names[i]))) {
            return true;
        }
    }
    return false;
}

static int mark(const struct ph_mailbox *mailbox, void *ctx)
{
    struct marking *marking = ctx;
    const struct ph_admin *admin = marking->upgrade->admin;
    if (!had_no_use(mailbox->name) || ph_hidden_is(mailbox->user)) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    PH_TRY(ph_uses_make_ordinary(admin->mailboxes, mailbox, &plan, marking->err));
    if (plan.count == 0) {
        return PH_OK;
    }
    PH_TRY(ph_db_apply(admin->db, &plan, marking->err));
    if (++marking->count <= NAMED_MAX) {
        ph_upgrade_say(marking->upgrade->report, "%s: \"%s\" stays an ordinary folder, without \\%s",
                       ph_arena_strdup(&arena, ph_owner_address(admin->mailboxes, mailbox->user)),
                       ph_arena_strdup(&arena, mailbox->name), ph_use_name(ph_use_of_name(mailbox->name)));
    }
    return PH_OK;
}

int ph_upgrade_special_uses(const struct ph_upgrade *upgrade, struct ph_error *err)
{
    struct marking marking = {upgrade, 0, err};
    if (upgrade->origin.level >= INFERS_FROM_LEVEL) {
        return PH_OK;
    }
    PH_TRY(ph_upgrade_each_mailbox(upgrade->admin->db, mark, &marking, err));
    if (marking.count > NAMED_MAX) {
        ph_upgrade_say(upgrade->report, "further folders that stay ordinary: %llu",
                       (unsigned long long)(marking.count - NAMED_MAX));
    }
    return PH_OK;
}
