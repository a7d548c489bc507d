/* SPDX-License-Identifier: Apache-2.0 */
/* Up to 0.4.0, the rights of a group outlasted its last member, and passed to the next group of that name. */
#include "admin/account/rule_types.h"
#include "base/local.h"
#include "delivery/expand/recipient.h"
#include "mailbox/acl/group_rights.h"
#include "upgrade/ids/ids.h"

static int retire_if_empty(const struct ph_upgrade_ids *ids, struct ph_id group, struct ph_error *err)
{
    const struct ph_admin *admin = ids->upgrade->admin;
    PH_LOCAL_ARENA(arena);
    const struct ph_bytes address = ph_arena_bytes(&arena, ph_id_address(ids->states, group));
    struct ph_bytes missing;
    if (!ph_id_is_current(ids->states, group) ||
        !ph_recipient_is_missing_target(admin->accounts, admin->subaddress_separator, address, &arena,
                                        &missing)) {
        return PH_OK;
    }
    ph_upgrade_say(ids->upgrade->report,
                   ids->has_directory ? "the group %s has rights but no members, unless the directory has it"
                                      : "the group %s has no members, so its rights have ended",
                   ph_arena_strdup(&arena, address));
    return ids->has_directory ? PH_OK : ph_id_retire(admin->accounts, group, err);
}

static void note_owner(struct ph_id user, void *ctx)
{
    (void)user;
    *(bool *)ctx = true;
}

/* In a keyspace shared with James, ids do not end, and the groups may be James's. */
int ph_upgrade_end_empty_groups(const struct ph_upgrade_ids *ids, struct ph_error *err)
{
    const struct ph_admin *admin = ids->upgrade->admin;
    PH_LOCAL_ARENA(arena);
    if (ph_db_traits(admin->db)->is_shared) {
        return PH_OK;
    }
    for (const struct ph_membership *one = ph_granted_groups(admin->mailboxes, &arena); one != NULL;
         one = one->next) {
        bool has_rights = false;
        PH_TRY(ph_granted_group_owners(admin->mailboxes, one->group, note_owner, &has_rights, err));
        PH_TRY(has_rights ? retire_if_empty(ids, one->group, err) : PH_OK);
    }
    for (const struct ph_rule_type *type = ph_rule_types; type < ph_rule_types + PH_RULE_TYPE_COUNT; type++) {
        for (const struct ph_rule *rule = ph_rules_of(admin->accounts, type->kind, PH_BYTES(""), &arena);
             rule != NULL; rule = rule->next) {
            PH_TRY(ph_bytes_starts(rule->key, PH_BYTES("g:"))
                       ? retire_if_empty(ids, ph_term_id(rule->key), err)
                       : PH_OK);
        }
    }
    return PH_OK;
}
