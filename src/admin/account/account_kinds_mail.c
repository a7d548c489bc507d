/* SPDX-License-Identifier: Apache-2.0 */
/* The kinds of account data that the mailbox layer keeps. */
#include "account/epoch.h"
#include "account/mapping/james_mappings.h"
#include "account/records.h"
#include "admin/account/account_items.h"
#include "admin/account/account_kind-private.h"
#include "admin/core/operations-private.h"
#include "base/json.h"
#include "base/local.h"
#include "mailbox/acl/acl.h"
#include "mailbox/acl/other_users.h"
#include "mailbox/acl/shares.h"
#include "mailbox/hidden.h"
#include "mailbox/name.h"
#include "mailbox/separator.h"
#include "mailbox/tree/metadata.h"
#include "mailbox/user/devices.h"
#include "mailbox/user/identity_item.h"
#include "mailbox/user/quota.h"
#include "mailbox/user/scripts.h"
#include "mailbox/user/vacation.h"
#include "sieve/script.h"
#include "store/account/arrivals.h"
#include "store/account/submission.h"
#include "store/mailbox/subscription.h"

/* ---- Mailboxes; `restore --user` copies their messages with admin/recovery/merge.h ---- */

static int remove_mailboxes(struct ph_kind_run *run)
{
    static const char *const suffixes[] = {"", PH_HIDDEN_VAULT, PH_HIDDEN_UPLOADS};
    /* They go first, because a mirror looks at them when it deletes the mailboxes. */
    struct ph_plan plan;
    ph_plan_init(&plan, run->arena);
    ph_store_arrivals_remove(&plan, run->user);
    PH_TRY(ph_db_apply(ph_mailboxes_db(run->admin->mailboxes), &plan, run->err));
    for (size_t i = 0; i < sizeof suffixes / sizeof suffixes[0]; i++) {
        PH_TRY(ph_mailbox_delete_all(run->admin->mailboxes, &run->access,
                                     ph_hidden_user(run->user, suffixes[i], run->arena), run->err));
    }
    return PH_OK;
}

static int list_holds(struct ph_kind_run *run)
{
    return ph_kind_put(
        run, ph_hold_items(run->admin->accounts, ph_holds_of(run->admin->accounts, run->user, run->arena)));
}

static int remove_subscriptions(struct ph_kind_run *run)
{
    ph_store_subscription_remove_user(&run->plan, run->user);
    return PH_OK;
}

/* ---- Shares ---- */

static void add_share(struct ph_kind_run *run, const char *role, struct ph_bytes who, struct ph_bytes mailbox,
                      unsigned rights)
{
    char letters[PH_RIGHTS_TEXT_MAX];
    PH_LOCAL_BUF(name, SIZE_MAX);
    ph_rights_format(rights, false, letters);
    ph_mailbox_name_format(mailbox, ph_mailboxes_separator(run->admin->mailboxes), &name);
    json_array_append_new(run->value,
                          json_pack("{s:o, s:o, s:s}", "mailbox", ph_op_string(ph_buf_view(&name)), role,
                                    ph_op_string(who), "rights", letters));
}

static int add_name(const struct ph_mailbox *mailbox, void *ctx)
{
    return json_array_append_new(ctx,
                                 json_stringn_nocheck((const char *)mailbox->name.ptr, mailbox->name.len));
}

static int list_shares(struct ph_kind_run *run)
{
    json_auto_t *names = json_array();
    PH_TRY(ph_mailbox_list(run->admin->mailboxes, &run->access, run->user, add_name, names, run->err));
    for (size_t i = 0; i < json_array_size(names); i++) {
        const struct ph_bytes name = ph_kind_text(json_array_get(names, i));
        struct ph_acl_entry *entries = NULL;
        size_t count = 0;
        const int result = ph_acl_get(run->admin->mailboxes, &run->access, run->user, name, run->arena,
                                      &entries, &count, run->err);
        for (size_t k = 1; result == PH_OK && k < count; k++) { /* the first is the owner */
            add_share(run, "with", entries[k].identifier, name, entries[k].rights);
        }
        PH_TRY(result == PH_ENOTFOUND ? PH_OK : result);
    }
    return PH_OK;
}

static int stop_shares(struct ph_kind_run *run)
{
    return ph_acl_lock_down(run->admin->mailboxes, run->user, run->err);
}

struct received {
    struct ph_kind_run *run;
    struct ph_shares *shares;
};

static int add_received(const struct ph_mailbox *mailbox, void *ctx)
{
    const struct received *received = ctx;
    const struct ph_share *share = ph_shares_find_id(received->shares, &mailbox->id);
    add_share(received->run, "owner", ph_user_name(received->run->admin->accounts, mailbox->user),
              mailbox->name, share == NULL ? 0 : share->rights);
    return PH_OK;
}

static int list_received(struct ph_kind_run *run)
{
    struct received received = {.run = run};
    int result = ph_shares_get(run->admin->mailboxes, run->user, &received.shares, run->err);
    if (result == PH_OK) {
        result = ph_mailbox_list_shared(run->admin->mailboxes, &(struct ph_access){.user = run->user},
                                        add_received, &received, run->err);
        ph_shares_unref(&received.shares);
    }
    return result;
}

static int remove_metadata(struct ph_kind_run *run)
{
    if (run->event == PH_ACCOUNT_REMOVE) {
        PH_TRY(ph_metadata_forget_reader(run->admin->mailboxes, run->user, run->err));
    }
    ph_records_remove(&run->plan, PH_RECORD_METADATA, run->user);
    return PH_OK;
}

static int remove_received(struct ph_kind_run *run)
{
    return ph_acl_forget_user(run->admin->mailboxes, run->user, run->err);
}

/* ---- Quota limits ---- */

static const char *const limit_names[PH_QUOTA_TYPE_COUNT] = {
    [PH_QUOTA_MESSAGES] = "messages", [PH_QUOTA_OCTETS] = "bytes"};

static int list_quota(struct ph_kind_run *run)
{
    struct ph_quota_limits limits[PH_QUOTA_SCOPE_COUNT] = {0};
    const struct ph_quota_limits *own = &limits[PH_QUOTA_USER];
    const int result = ph_quota_read_limits(run->admin->mailboxes, run->user, limits, run->err);
    (void)ph_kind_put(run, json_object());
    for (unsigned type = 0; type < PH_QUOTA_TYPE_COUNT; type++) {
        if (own->is_set[type]) {
            json_object_set_new(run->value, limit_names[type],
                                own->max[type] == PH_QUOTA_UNLIMITED
                                    ? json_string("none")
                                    : json_integer((json_int_t)own->max[type]));
        }
    }
    return result;
}

static int restore_quota(struct ph_kind_run *run, const json_t *value)
{
    for (unsigned type = 0; type < PH_QUOTA_TYPE_COUNT; type++) {
        const json_t *limit = json_object_get(value, limit_names[type]);
        const uint64_t max =
            json_is_integer(limit) ? (uint64_t)json_integer_value(limit) : PH_QUOTA_UNLIMITED;
        PH_TRY(ph_quota_set(run->admin->mailboxes, &run->access, PH_QUOTA_USER, run->user.text, type,
                            limit == NULL ? NULL : &max, run->err));
    }
    return PH_OK;
}

static int remove_quota(struct ph_kind_run *run)
{
    return restore_quota(run, NULL);
}

/* ---- Automatic replies and filters ---- */

static int list_vacation(struct ph_kind_run *run)
{
    struct ph_vacation vacation = {0};
    PH_TRY(ph_vacation_get(run->admin->mailboxes, &run->access, run->user, run->arena, &vacation, run->err));
    return ph_kind_put(run, json_boolean(vacation.is_enabled));
}

static int remove_vacation(struct ph_kind_run *run)
{
    return ph_vacation_forget_user(run->admin->mailboxes, run->user, &run->plan, run->err);
}

static int remove_scripts(struct ph_kind_run *run)
{
    return ph_scripts_remove_user(run->admin->mailboxes, run->user, run->err);
}

struct finding {
    const struct ph_script_info *script;
    json_t *list;
    struct ph_kind_run *run;
    bool has_shares; /* a name with variables can lead to another user */
};

static void add_redirect(struct ph_bytes destination, void *ctx)
{
    const struct finding *found = ctx;
    json_array_append_new(found->list,
                          json_pack("{s:o, s:o, s:b}", "to", ph_op_string(destination), "script",
                                    ph_op_string(found->script->name), "active", found->script->is_active));
}

static void add_filing(const struct ph_sieve_mailbox_name *name, void *ctx)
{
    const struct finding *found = ctx;
    const struct ph_kind_run *run = found->run;
    const struct ph_bytes stored =
        ph_other_users_stored(name->text, ph_mailboxes_separator(run->admin->mailboxes), run->arena);
    struct ph_bytes owner = {0};
    struct ph_bytes mailbox = {0};
    const struct ph_bytes address = ph_user_name(run->admin->accounts, run->user);
    ph_other_users_parse(address, stored, run->arena, &owner, &mailbox);
    const bool is_own = ph_bytes_eq(owner, address);
    if (name->is_target && (!is_own || (name->has_variables && found->has_shares))) {
        json_array_append_new(
            found->list, json_pack("{s:o, s:o, s:o, s:b}", "to", ph_op_string(is_own ? name->text : owner),
                                   "mailbox", ph_op_string(name->text), "script",
                                   ph_op_string(found->script->name), "active", found->script->is_active));
    }
}

static int note_mailbox(const struct ph_mailbox *mailbox, void *ctx)
{
    (void)mailbox;
    *(bool *)ctx = true;
    return PH_OK;
}

/* A rejection that SMTP cannot carry is sent as a message, with the script's text. */
static void add_replies(const struct ph_sieve_script *script, const struct finding *found)
{
    static const char *const replies[] = {"vacation", "vacation-seconds", "reject", "ereject"};
    for (size_t i = 0; i < sizeof replies / sizeof replies[0]; i++) {
        if (ph_sieve_script_uses(script, replies[i])) {
            json_array_append_new(found->list, json_pack("{s:s, s:o}", "kind", replies[i], "script",
                                                         ph_op_string(found->script->name)));
        }
    }
}

/* Finds the redirects, the filings or the replies, by the kind of RUN. A script that is not active counts too: the active one may include it. */
static int find_in_scripts(struct ph_kind_run *run, json_t *out)
{
    struct ph_mailboxes *mailboxes = run->admin->mailboxes;
    struct ph_script_list list = {0};
    int result = ph_scripts_list(mailboxes, &run->access, run->user, run->arena, &list, run->err);
    bool has_shares = false;
    if (result == PH_OK && list.count > 0 && run->member.kind->id == PH_RECORD_FILINGS) {
        result = ph_mailbox_list_shared(mailboxes, &(struct ph_access){.user = run->user}, note_mailbox,
                                        &has_shares, run->err);
    }
    for (size_t i = 0; result == PH_OK && i < list.count; i++) {
        struct ph_bytes text;
        struct ph_sieve_script *script = NULL;
        struct ph_sieve_diagnostic ignored;
        struct finding found = {&list.items[i], out, run, has_shares};
        result = ph_scripts_get(mailboxes, &run->access, run->user, list.items[i].name, run->arena, &text,
                                run->err);
        if (result != PH_OK || ph_sieve_compile(text, &script, &ignored) != PH_OK) {
            /* A script with a valid name was deleted after the listing. */
            const bool is_gone =
                result == PH_ENOTFOUND && ph_script_name_check(list.items[i].name, NULL) == PH_OK;
            result = is_gone ? PH_OK : result;
            continue;
        }
        if (run->member.kind->id == PH_RECORD_REDIRECTS) {
            ph_sieve_script_destinations(script, add_redirect, &found);
        } else if (run->member.kind->id == PH_RECORD_FILINGS) {
            ph_sieve_script_mailboxes(script, add_filing, &found);
        } else {
            add_replies(script, &found);
        }
        ph_sieve_script_unref(&script);
    }
    return result;
}

static int list_redirects(struct ph_kind_run *run)
{
    return find_in_scripts(run, run->value);
}

/* The scripts are kept as evidence. In a keyspace shared with James, a lockdown cannot hold the others. */
static int stop_scripts(struct ph_kind_run *run)
{
    json_auto_t *found = json_array();
    PH_TRY(find_in_scripts(run, found));
    if (json_array_size(found) > 0 ||
        (run->event == PH_ACCOUNT_LOCKDOWN && ph_accounts_is_shared_with_james(run->admin->accounts))) {
        return ph_scripts_activate(run->admin->mailboxes, &run->access, run->user, PH_BYTES(""), run->err);
    }
    return PH_OK;
}

static int list_auto_replies(struct ph_kind_run *run)
{
    struct ph_vacation vacation = {0};
    PH_TRY(ph_vacation_get(run->admin->mailboxes, &run->access, run->user, run->arena, &vacation, run->err));
    if (vacation.is_enabled) {
        json_array_append_new(run->value, json_pack("{s:s}", "kind", "vacation"));
    }
    return find_in_scripts(run, run->value);
}

static int stop_auto_replies(struct ph_kind_run *run)
{
    struct ph_vacation vacation = {0};
    PH_TRY(ph_vacation_get(run->admin->mailboxes, &run->access, run->user, run->arena, &vacation, run->err));
    if (vacation.is_enabled || vacation.is_held) {
        vacation.is_enabled = false;
        PH_TRY(ph_vacation_set(run->admin->mailboxes, &run->access, run->user, &vacation, run->err));
    }
    return stop_scripts(run);
}

/* ---- JMAP ---- */

/* A mail program adds these addresses to every message that it sends with the identity. */
static const char *const identity_fields[] = {"bcc", "replyTo"};
static const struct ph_metadata_rules any_metadata = {.entries_max = UINT32_MAX,
                                                      .value_max_bytes = UINT32_MAX};

static int read_identities(struct ph_kind_run *run, struct ph_metadata_entry **out_entries, size_t *out_count)
{
    const struct ph_bytes folder = PH_BYTES(PH_METADATA_IDENTITIES);
    return ph_metadata_get(run->admin->mailboxes, &(struct ph_access){.user = run->user}, NULL,
                           &(struct ph_metadata_names){&folder, 1, 1}, &any_metadata, run->arena, out_entries,
                           out_count, run->err);
}

static int list_identities(struct ph_kind_run *run)
{
    struct ph_metadata_entry *entries = NULL;
    size_t count = 0;
    PH_TRY(read_identities(run, &entries, &count));
    for (size_t i = 0; i < count * 2; i++) {
        const struct ph_metadata_entry *entry = &entries[i / 2];
        if (run->event == PH_ACCOUNT_SHOW &&
            !ph_epoch_allows(ph_accounts_states(run->admin->accounts), run->user, PH_RECORD_IDENTITIES,
                             ph_identity_item(entry, run->arena))) {
            continue;
        }
        json_auto_t *identity = json_loadb((const char *)entry->value.ptr, entry->value.len, 0, NULL);
        const json_t *addresses = json_object_get(identity, identity_fields[i % 2]);
        for (size_t k = 0; k < json_array_size(addresses); k++) {
            json_array_append_new(
                run->value,
                json_pack("{s:s, s:s, s:o}", "to",
                          ph_json_text_or_empty(json_array_get(addresses, k), "email"), "field",
                          identity_fields[i % 2], "identity",
                          ph_op_string(ph_bytes_from(entry->name, sizeof PH_METADATA_IDENTITIES))));
        }
    }
    return PH_OK;
}

static int clear_identities(struct ph_kind_run *run)
{
    struct ph_metadata_entry *entries = NULL;
    size_t count = 0;
    PH_TRY(read_identities(run, &entries, &count));
    for (size_t i = 0; i < count; i++) {
        json_auto_t *identity = json_loadb((const char *)entries[i].value.ptr, entries[i].value.len, 0, NULL);
        enum ph_metadata_refusal refusal;
        if (json_object_del(identity, identity_fields[0]) + json_object_del(identity, identity_fields[1]) >
            -2) {
            PH_LOCAL_HEAP char *text = json_dumps(identity, JSON_COMPACT);
            entries[i].value = ph_bytes_str(text);
            PH_TRY(ph_metadata_set(run->admin->mailboxes, &(struct ph_access){.user = run->user}, NULL,
                                   &entries[i], 1, &any_metadata, &refusal, run->err));
        }
    }
    return PH_OK;
}

static int add_device(const struct ph_device_entry *device, void *ctx)
{
    return json_array_append_new(ctx, ph_op_string(device->id));
}

static int list_devices(struct ph_kind_run *run)
{
    return ph_devices_list(run->admin->mailboxes, run->user, add_device, run->value, run->err);
}

static int remove_devices(struct ph_kind_run *run)
{
    return ph_devices_forget_user(run->admin->mailboxes, run->user, &run->plan, run->err);
}

static int remove_submissions(struct ph_kind_run *run)
{
    ph_store_submission_remove_user(&run->plan, run->user);
    return PH_OK;
}

const struct ph_kind_steps ph_mail_steps[] = {
    {PH_RECORD_MAILBOXES, .remove = remove_mailboxes},
    {PH_RULE_HOLD, list_holds},
    {PH_RECORD_METADATA, .remove = remove_metadata},
    {PH_RECORD_SHARES, list_shares, stop_shares},
    {PH_RECORD_ACCESS_TO, list_received, remove_received},
    {PH_RECORD_SUBSCRIPTIONS, .remove = remove_subscriptions},
    {PH_RECORD_QUOTA, list_quota, remove_quota, .restore = restore_quota},
    {PH_RECORD_VACATION, list_vacation, remove_vacation},
    {PH_RECORD_REDIRECTS, list_redirects, stop_scripts},
    {PH_RECORD_FILINGS, list_redirects, stop_scripts},
    {PH_RECORD_IDENTITIES, list_identities, clear_identities},
    {PH_RECORD_AUTO_REPLIES, list_auto_replies, stop_auto_replies},
    {PH_RECORD_SCRIPTS, .remove = remove_scripts},
    {PH_RECORD_PUSH, list_devices, remove_devices},
    {PH_RECORD_SUBMISSIONS, .remove = remove_submissions},
    {0},
};
