/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the items of admin/recovery/access_items.h into a store. */
#include "account/domain_settings.h"
#include "account/mapping/references.h"
#include "account/records.h"
#include "account/subject.h"
#include "admin/account/account_data.h"
#include "admin/account/rule_cleanup.h"
#include "admin/account/user_record.h"
#include "admin/account/withdrawn.h"
#include "admin/recovery/access_items.h"
#include "admin/recovery/person.h"
#include "base/local.h"
#include "db/cluster.h"
#include "delivery/policy/rules.h"
#include "mailbox/acl/acl.h"
#include "mailbox/user/scripts.h"
#include "store/account/admin_token.h"
#include "store/account/app_password.h"
#include "store/account/directory_link.h"
#include "store/account/user.h"

static const struct ph_access administrator = {.is_administrator = true};

struct writing {
    const struct ph_access_job *job;
    const struct ph_access_items *own;
    const struct ph_access_item *item;
    bool is_end;
    struct ph_id user;   /* the item's owner in this store */
    struct ph_plan plan; /* applied afterwards */
};

/* Returns the id or the other identifier in SUBJECT. */
static struct ph_bytes stored_of(const char *subject)
{
    return ph_bytes_str(subject + (strncmp(subject, "u:", 2) == 0 ? 2 : 0));
}

static int write_state(const struct writing *w)
{
    const struct ph_access_item *item = w->item;
    const struct ph_access_job *job = w->job;
    const size_t skipped = item->kind->owner == PH_OWNER_ID ? 2 : 0;
    const char *name = item->place[0] + skipped;
    if (item->kind->is_rule) {
        const struct ph_rule rule = {ph_bytes_str(name), ph_bytes_str(item->place[1]), item->value,
                                     .author = item->author};
        const enum ph_account_state kind = (enum ph_account_state)item->kind->id;
        return w->is_end ? ph_rules_drop(&(struct ph_rule_job){job->admin, job->arena, job->err}, kind,
                                         PH_RULE_KEY, &rule)
                         : ph_rule_set(job->admin->accounts, kind, &rule, job->err);
    }
    if (item->place[1] != NULL) {
        name = ph_arena_printf(job->arena, "%s\t%s", name, item->place[1] + skipped);
    }
    PH_TRY(item->kind->id == PH_RULE_HOLD ? ph_db_admit_holds(job->admin->db, job->err) : PH_OK);
    return ph_account_state_set(ph_accounts_states(job->admin->accounts),
                                (enum ph_account_state)item->kind->id, ph_bytes_str(name),
                                w->is_end ? PH_BYTES("") : item->value, job->err);
}

static int write_entry(struct writing *w)
{
    ph_record_write(&w->plan, PH_STAGE_TRUTH, (enum ph_record_id)w->item->kind->id, w->user,
                    ph_bytes_str(w->item->place[0]), w->is_end ? NULL : &w->item->value);
    return PH_OK;
}

/* The mailbox is closed last, because that marks the user as done. */
static int close_user(const struct writing *w)
{
    const struct ph_access_job *job = w->job;
    const struct ph_account_job account = {
        .admin = job->admin, .user = w->item->user, .arena = job->arena, .err = job->err};
    PH_TRY(ph_user_set_suspended(job->admin->accounts, account.user, true, job->err));
    PH_TRY(ph_account_clear(&account, PH_ACCOUNT_LEAVE, NULL));
    return ph_account_state_set(ph_accounts_states(job->admin->accounts), PH_ACCOUNT_CLOSED,
                                account.user.text, PH_BYTES("1"), job->err);
}

/* The link comes first: the password marks the change as done. */
static int put_password(struct writing *w)
{
    const struct ph_access_job *job = w->job;
    struct ph_user_row row;
    struct ph_plan link;
    int result = ph_user_record_parse(w->item->value, job->arena, &row, job->err);
    row.id = ph_id_stored(stored_of(ph_access_subject(w->item)));
    if (result == PH_OK && ph_person_entry(&row).len > 0) {
        ph_plan_init(&link, job->arena);
        ph_store_directory_link_put(&link, ph_person_entry(&row), row.id);
        result = ph_db_apply(job->admin->db, &link, job->err);
    }
    return result == PH_OK ? ph_store_user_set_password(job->admin->db, &row, job->arena, job->err) : result;
}

static int write_right(const struct writing *w)
{
    const struct ph_access_item *item = w->item;
    const struct ph_access_item *mailbox = ph_access_items_find(w->own, item->place[0]);
    const char *identifier = ph_arena_printf(w->job->arena, "%s%s", w->is_end ? "" : "-",
                                             (const char *)stored_of(item->place[1]).ptr);
    return ph_acl_set_stored(w->job->admin->mailboxes, &administrator, mailbox->user,
                             ph_bytes_str(mailbox->name), ph_bytes_str(identifier),
                             w->is_end ? PH_ACL_REMOVE : PH_ACL_ADD, item->number, w->job->err);
}

/* The mapping may have ended with an alias or a group that has lost its last target. */
static int remove_mapping(const struct writing *w)
{
    const struct ph_access_item *item = w->item;
    const struct ph_mapping mapping = {ph_bytes_str(item->place[0]), ph_bytes_str(item->place[1]),
                                       (enum ph_mapping_type)item->number};
    const int result = ph_reference_remove(w->job->admin->accounts, &mapping, w->job->err);
    return result == PH_ENOTFOUND ? PH_OK : result;
}

static int write_kind(struct writing *w)
{
    const struct ph_access_item *item = w->item;
    const struct ph_admin *admin = w->job->admin;
    struct ph_error *err = w->job->err;
    switch (item->kind->id) {
    case PH_RECORD_USER: return w->is_end ? close_user(w) : put_password(w);
    case PH_RECORD_DOMAINS:
        return ph_domain_set_suspended(admin->accounts, ph_bytes_str(item->name), true, err);
    case PH_RECORD_SHARES: return write_right(w);
    case PH_RECORD_REDIRECTS:
    case PH_RECORD_FILINGS:
    case PH_RECORD_IDENTITIES:
        return ph_account_clear_kind(
            &(struct ph_account_job){.admin = admin, .user = w->user, .arena = w->job->arena, .err = err},
            item->kind->id);
    case PH_RECORD_OIDC_SUBJECT:
        return ph_subject_set(admin->accounts, w->user,
                              &(struct ph_subject){ph_bytes_str(w->is_end ? "" : item->place[0]),
                                                   w->is_end ? PH_BYTES("") : item->value},
                              err);
    case PH_RECORD_FORWARDS:
    case PH_RECORD_ALIASES:
    case PH_RECORD_GROUPS: return remove_mapping(w);
    case PH_RECORD_APP_PASSWORDS:
        ph_store_app_password_remove(&w->plan, w->user, ph_bytes_str(item->place[0]));
        return PH_OK;
    case PH_RECORD_TOKENS:
        if (w->is_end) {
            ph_store_admin_token_remove(&w->plan, item->hash);
        } else {
            ph_store_admin_token_set_scopes(&w->plan, item->hash, item->value);
        }
        return PH_OK;
    default: return ph_record_is_state(item->kind) ? write_state(w) : write_entry(w);
    }
}

static int write_item(const struct ph_access_job *job, const struct ph_access_items *own,
                      const struct ph_access_item *item, bool is_end)
{
    const struct ph_access_item *owner = ph_access_items_find(own, item->owner);
    struct writing w = {job, own, item, is_end, owner == NULL ? PH_NO_ID : owner->user};
    ph_plan_init(&w.plan, job->arena);
    PH_TRY(write_kind(&w));
    return w.plan.count > 0 ? ph_db_apply(job->admin->db, &w.plan, job->err) : PH_OK;
}

int ph_access_item_put(const struct ph_access_job *job, const struct ph_access_items *own,
                       const struct ph_access_item *item)
{
    return write_item(job, own, item, false);
}

int ph_access_item_revoke(const struct ph_access_job *job, const struct ph_access_items *own,
                          const struct ph_access_item *item)
{
    const struct ph_rule_job names = {job->admin, job->arena, job->err};
    const struct ph_granted granted = {item->kind->id, ph_bytes_str(item->of),
                                       item->kind->is_rule
                                           ? ph_rule_name_of(&names, ph_bytes_str(item->place[1]))
                                           : ph_bytes_str(item->party),
                                       job->revoked_us};
    PH_TRY(write_item(job, own, item, true));
    return granted.key.len > 0 ? ph_withdrawn_note(job->admin->accounts, &granted, job->err) : PH_OK;
}
