/* SPDX-License-Identifier: Apache-2.0 */
/* Ends the items of admin/recovery/access_items.h that have a party. */
#include "account/mapping/references.h"
#include "admin/account/account_data.h"
#include "admin/account/rule_cleanup.h"
#include "admin/recovery/access_items.h"
#include "delivery/policy/rules.h"
#include "mailbox/acl/acl.h"

/* Returns the id or the other identifier in SUBJECT. */
static const char *stored_of(const char *subject)
{
    return subject + (strncmp(subject, "u:", 2) == 0 ? 2 : 0);
}

/* The mapping may have ended with an alias or a group that has lost its last target. */
static int remove_mapping(const struct ph_access_job *job, const struct ph_access_item *item)
{
    const struct ph_mapping mapping = {ph_bytes_str(item->place[0]), ph_bytes_str(item->place[1]),
                                       (enum ph_mapping_type)item->number};
    const int result = ph_reference_remove(job->admin->accounts, &mapping, job->err);
    return result == PH_ENOTFOUND ? PH_OK : result;
}

int ph_access_item_revoke(const struct ph_access_job *job, const struct ph_access_items *own,
                          const struct ph_access_item *item)
{
    static const struct ph_access administrator = {.is_administrator = true};
    const struct ph_admin *admin = job->admin;
    const int kind = item->kind->id;
    if (item->kind->is_rule) {
        const struct ph_rule rule = {ph_bytes_str(item->place[0]), ph_bytes_str(item->place[1]), item->value,
                                     .author = item->author};
        return ph_rules_drop(&(struct ph_rule_job){admin, job->arena, job->err}, (enum ph_account_state)kind,
                             PH_RULE_KEY, &rule);
    }
    if (ph_record_is_state(item->kind)) {
        const char *name =
            ph_arena_printf(job->arena, "%s\t%s", stored_of(item->place[0]), stored_of(item->place[1]));
        return ph_account_state_set(ph_accounts_states(admin->accounts), (enum ph_account_state)kind,
                                    ph_bytes_str(name), PH_BYTES(""), job->err);
    }
    if (kind == PH_RECORD_SHARES) {
        const struct ph_access_item *mailbox = ph_access_items_find(own, item->place[0]);
        return ph_acl_set_stored(admin->mailboxes, &administrator, mailbox->user, ph_bytes_str(mailbox->name),
                                 ph_bytes_str(stored_of(item->place[1])), PH_ACL_REMOVE, item->number,
                                 job->err);
    }
    return kind == PH_RECORD_FORWARDS || kind == PH_RECORD_ALIASES || kind == PH_RECORD_GROUPS
               ? remove_mapping(job, item)
               : ph_account_clear_kind(
                     &(struct ph_account_job){
                         .admin = admin, .user = item->user, .arena = job->arena, .err = job->err},
                     kind);
}
