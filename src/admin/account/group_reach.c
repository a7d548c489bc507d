/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/group_reach.h"

#include "account/address.h"
#include "account/mapping/references.h"
#include "admin/account/rule_cleanup.h"
#include "base/local.h"
#include "mailbox/acl/group_rights.h"

static void add_name(struct ph_bytes name, json_t *names)
{
    json_object_setn_new(names, (const char *)name.ptr, name.len, json_true());
}

struct owners {
    struct ph_accounts *accounts;
    json_t *names;
};

static void add_owner(struct ph_id user, void *ctx)
{
    const struct owners *owners = ctx;
    if (ph_user_is_current(owners->accounts, user)) {
        add_name(ph_user_name(owners->accounts, user), owners->names);
    }
}

static int visit(const struct ph_rule_job *job, const char *address, bool with_subaddresses,
                 json_t *addresses, json_t *owners)
{
    const struct ph_id id = ph_user_id(job->admin->accounts, ph_bytes_str(address));
    const struct ph_bytes group = ph_term_group(id, job->arena);
    for (const struct ph_rule *rule = ph_rules_with(job, PH_RULE_SEND_AS, PH_RULE_KEY, group); rule != NULL;
         rule = rule->next) {
        if (!ph_rule_is_removed(job, rule->subject)) {
            add_name(ph_rule_name_of(job, rule->subject), owners);
        }
    }
    struct ph_reference *reference = NULL;
    PH_TRY(with_subaddresses
               ? ph_references_find(job->admin->accounts, id, job->admin->subaddress_separator, job->arena,
                                    &reference, job->err)
               : ph_references_find_exact(job->admin->accounts, id, job->arena, &reference, job->err));
    for (; reference != NULL; reference = reference->next) {
        if (reference->mapping.type != PH_MAPPING_FORWARD) {
            add_name(reference->mapping.source, addresses);
        }
    }
    return ph_granted_group_owners(job->admin->mailboxes, id, add_owner,
                                   &(struct owners){job->admin->accounts, owners}, job->err);
}

int ph_group_reach(const struct ph_admin *admin, struct ph_bytes address, bool with_subaddresses,
                   json_t *addresses, json_t *owners, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_rule_job job = {admin, &arena, err};
    if (ph_address_canonical(address, &arena, &address, NULL) == PH_OK) {
        add_name(address, addresses);
    }
    /* Keys keep the order of their first insertion, so the loop visits each address once, also in a cycle. */
    for (void *at = json_object_iter(addresses); at != NULL; at = json_object_iter_next(addresses, at)) {
        PH_TRY(visit(&job, json_object_iter_key(at), with_subaddresses, addresses, owners));
    }
    return PH_OK;
}

bool ph_groups_may_have_rights(const struct ph_admin *admin)
{
    return ph_rules_exist(admin->accounts, PH_RULE_SEND_AS) ||
           ph_account_state_is_used(ph_accounts_states(admin->accounts), PH_ACCOUNT_GRANTED_GROUP);
}
