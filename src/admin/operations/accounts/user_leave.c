/* SPDX-License-Identifier: Apache-2.0 */
/* `user leave`: the user keeps their mail and loses all access. New mail is forwarded or refused. `user resume` reopens the account. */
#include "account/address.h"
#include "account/mapping/groups.h"
#include "account/mapping/james_mappings.h"
#include "account/mapping/references.h"
#include "account/user_name.h"
#include "admin/operations/accounts/access.h"
#include "admin/operations/accounts/departure-private.h"
#include "admin/operations/accounts/missing_target.h"
#include "admin/operations/accounts/rename_changes.h"
#include "admin/operations/policy/journal_address.h"
#include "base/local.h"
#include "delivery/expand/recipient.h"
#include "mailbox/acl/acl.h"
#include "mailbox/acl/group_rights.h"

static bool is_closed(const struct ph_operation *op, struct ph_id user)
{
    return ph_account_state_get(ph_accounts_states(op->admin->accounts), PH_ACCOUNT_CLOSED, user.text, NULL,
                                NULL);
}

static int set_closed(const struct ph_account_job *job, const char *value)
{
    return job->is_dry_run ? PH_OK
                           : ph_account_state_set(ph_accounts_states(job->admin->accounts), PH_ACCOUNT_CLOSED,
                                                  job->user.text, ph_bytes_str(value), job->err);
}

/* ---- Groups, and the forwards of colleagues ---- */

struct links {
    struct ph_reference *removable;
    struct ph_reference *last_members; /* their groups would end without them */
};

static int count_target(const struct ph_mapping *mapping, void *ctx)
{
    (void)mapping;
    ++*(int *)ctx;
    return PH_OK;
}

/* Aliases are the user's own, and so is the mail of an earlier leaver. */
static int find_links(struct ph_operation *op, struct ph_id user, struct links *out_links)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_reference *first = NULL;
    PH_TRY(
        ph_references_find_all(accounts, user, op->admin->subaddress_separator, &op->arena, &first, op->err));
    for (const struct ph_reference *one = first; one != NULL; one = one->next) {
        const struct ph_mapping *mapping = &one->mapping;
        struct ph_reference **list = &out_links->removable;
        if (mapping->type == PH_MAPPING_ALIAS || is_closed(op, mapping->source_id)) {
            continue;
        }
        if (mapping->type == PH_MAPPING_GROUP) {
            int others = 0;
            PH_TRY(ph_mapping_list(accounts, mapping->source, count_target, &others, op->err));
            for (const struct ph_reference *own = first; own != NULL; own = own->next) {
                others -= ph_id_eq(own->mapping.source_id, mapping->source_id) ? 1 : 0;
            }
            list = others > 0 ? list : &out_links->last_members;
        }
        *list = ph_arena_copy(&op->arena, &(struct ph_reference){*mapping, *list}, sizeof **list);
    }
    return PH_OK;
}

static int remove_links(struct ph_operation *op, const struct ph_reference *link, bool is_dry_run)
{
    for (; link != NULL; link = link->next) {
        const char *member = link->mapping.type == PH_MAPPING_GROUP ? "groups" : "forwarded_by";
        if (json_object_get(op->result, member) == NULL) {
            json_object_set_new(op->result, member, json_array());
        }
        json_array_append_new(json_object_get(op->result, member), ph_op_string(link->mapping.source));
        if (!is_dry_run) {
            PH_TRY(ph_reference_remove(op->admin->accounts, &link->mapping, op->err));
        }
    }
    return PH_OK;
}

/* James delivers too, and does not know that an account is closed. */
static int find_links_of_james(struct ph_operation *op, struct ph_id user, bool has_forward,
                               struct links *out_links)
{
    PH_TRY(ph_accounts_is_shared_with_james(op->admin->accounts) ? find_links(op, user, out_links) : PH_OK);
    return has_forward && out_links->last_members != NULL
               ? ph_fail(
                     op->err, PH_ECONFLICT,
                     "James would forward the mail of %.120s: give that group another member, or remove it",
                     ph_arena_strdup(&op->arena, out_links->last_members->mapping.source))
               : PH_OK;
}

/* ---- Leaving ---- */

static bool is_leaver(void *ctx, struct ph_id user)
{
    return ph_id_eq(*(const struct ph_id *)ctx, user);
}

/* The target must lead somewhere without the user, and without the forwards that the command replaces. */
static int check_forward(struct ph_operation *op, struct ph_id user, struct ph_mapping *forward)
{
    const struct ph_expansion_gate gate = {.is_blocked = is_leaver, .ctx = &user};
    struct ph_targets targets = {0};
    PH_TRY(ph_address_canonical(forward->target, &op->arena, &forward->target, op->err));
    const int found =
        ph_recipient_expand_for(op->admin->accounts, op->admin->subaddress_separator, forward->target, gate,
                                &op->arena, &targets, &(struct ph_error){0});
    const bool is_only_user =
        targets.outside_count == 0 && targets.count == 1 && ph_id_eq(targets.list[0].user, user);
    if (ph_bytes_eq(forward->target, forward->source) || is_only_user || ph_id_eq(targets.owner, user)) {
        return ph_fail(op->err, PH_EINVALID, "--forward: expected another address than the user's");
    }
    PH_TRY(ph_mapping_check(op->admin->accounts, forward, op->err));
    const int result = ph_op_check_target(op, forward);
    PH_TRY(result == PH_ENOTFOUND ? PH_OK : result);
    if (result == PH_ENOTFOUND || found == PH_ENOTFOUND) {
        return ph_fail(op->err, PH_EINVALID, "--forward: %.120s does not receive mail",
                       ph_arena_strdup(&op->arena, forward->target));
    }
    return PH_OK;
}

static const char *describe_new_mail(struct ph_operation *op, struct ph_id user, struct ph_bytes forward)
{
    if (forward.len > 0) {
        return ph_arena_printf(&op->arena, "goes to %s", ph_arena_strdup(&op->arena, forward));
    }
    const struct ph_bytes route = ph_rule_get(op->admin->accounts, PH_RULE_ROUTE,
                                              ph_term_holder(user, &op->arena), PH_BYTES(""), &op->arena);
    return route.len > 0 ? "follows the user's route" : "is refused";
}

/* The forward exists only while the account is closed, or it would get the mail of groups. */
int ph_op_user_leave(struct ph_operation *op)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_id user = {0};
    struct ph_mapping forward = {.type = PH_MAPPING_FORWARD};
    struct links links = {0};
    const bool has_forward = json_object_get(op->request->arguments, "forward") != NULL;
    PH_TRY(ph_departure_find_user(op, &user));
    PH_TRY(ph_op_check_site_suspension(op, user));
    PH_TRY(ph_op_journal_check_caller(op, ph_op_address(op, user)));
    forward.source = ph_user_address(accounts, user, &op->arena);
    /* A user of James without a domain has forwards under their address in the default domain. */
    forward.source_id = ph_bytes_eq(forward.source, ph_op_address(op, user)) ? user : PH_NO_ID;
    PH_TRY(has_forward ? ph_op_text(op, "forward", &forward.target) : PH_OK);
    PH_TRY(has_forward ? check_forward(op, user, &forward) : ph_departure_check_postmaster(op, user));
    PH_TRY(ph_departure_check_journal(op, user));
    PH_TRY(find_links_of_james(op, user, has_forward, &links));
    const struct ph_account_job job = ph_op_account_job(op, user);
    const bool was_closed = is_closed(op, user);
    PH_TRY(has_forward && was_closed ? set_closed(&job, PH_RECIPIENT_FORWARD_CHANGES) : PH_OK);
    PH_TRY(ph_departure_end_access(op, user, PH_ACCOUNT_LEAVE, "scheduled"));
    PH_TRY(remove_links(op, links.removable, job.is_dry_run));
    PH_TRY(has_forward && !was_closed ? set_closed(&job, PH_RECIPIENT_FORWARD_CHANGES) : PH_OK);
    PH_TRY(has_forward && !job.is_dry_run ? ph_mapping_add(accounts, &forward, op->err) : PH_OK);
    PH_TRY(set_closed(&job, "1"));
    if (!job.is_dry_run) {
        ph_op_warn_of_remaining_access(op, user, PH_BYTES(""), PH_BYTES(""));
    }
    ph_departure_put_notice(
        op, ph_arena_printf(
                &op->arena,
                "The user is suspended and keeps their mail. New mail for the address and its aliases %s.",
                describe_new_mail(op, user, forward.target)));
    return PH_OK;
}

/* ---- Returning ---- */

static const char *name_sources(struct ph_operation *op, const char *intro, const struct ph_reference *link)
{
    const char *text = "";
    for (; link != NULL; link = link->next) {
        text =
            ph_arena_printf(&op->arena, "%s%s%s%s", text, text[0] == '\0' ? intro : ", ",
                            ph_arena_strdup(&op->arena, link->mapping.source), link->next == NULL ? "." : "");
    }
    return text;
}

/* Returns PH_OK if one of LINKS makes its target a member of GROUP, and otherwise PH_ENOTFOUND. */
static int find_membership(struct ph_operation *op, struct ph_id group, const struct ph_reference *link)
{
    int result = PH_ENOTFOUND;
    for (; result == PH_ENOTFOUND && link != NULL; link = link->next) {
        const struct ph_id source = link->mapping.source_id;
        if (link->mapping.type == PH_MAPPING_GROUP) {
            result = ph_id_eq(source, group)
                         ? PH_OK
                         : ph_group_has_member(op->admin->accounts, group, source, op->err);
        }
    }
    return result;
}

/* The negative rights of the groups that USER is about to lose become their own, or the loss would open a mailbox. */
static int keep_negative_rights(struct ph_operation *op, struct ph_id user, const struct ph_reference *links)
{
    struct ph_mailboxes *mailboxes = op->admin->mailboxes;
    const char *own = ph_arena_printf(&op->arena, "-%s", ph_arena_strdup(&op->arena, user.text));
    for (const struct ph_membership *item = ph_granted_groups(mailboxes, &op->arena); item != NULL;
         item = item->next) {
        const int result = find_membership(op, item->group, links);
        if (result != PH_ENOTFOUND) {
            PH_TRY(result);
            PH_TRY(ph_acl_copy_entries(mailboxes, ph_acl_group("-", item->group, &op->arena),
                                       ph_bytes_str(own), op->err));
        }
    }
    return PH_OK;
}

/* The account opens last, so that an interrupted command can be repeated. */
int ph_departure_reopen(struct ph_operation *op, struct ph_id user)
{
    const struct ph_account_job job = ph_op_account_job(op, user);
    struct links links = {0};
    if (!is_closed(op, user)) {
        return PH_OK;
    }
    PH_TRY(find_links(op, user, &links));
    PH_TRY(job.is_dry_run ? PH_OK : keep_negative_rights(op, user, links.removable));
    PH_TRY(remove_links(op, links.removable, job.is_dry_run));
    PH_TRY(set_closed(&job, PH_RECIPIENT_FORWARD_CHANGES));
    PH_TRY(ph_account_clear_kind(&job, PH_RECORD_FORWARDS));
    PH_TRY(set_closed(&job, ""));
    ph_op_add_notice(
        op, ph_arena_printf(&op->arena, "The user gets their own mail again, and has no forward.%s%s",
                            name_sources(op, " They were taken out of ", links.removable),
                            name_sources(op, " They are still the only member of ", links.last_members)));
    return PH_OK;
}
