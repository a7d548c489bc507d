/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/held_items.h"

#include "account/epoch.h"
#include "account/mapping/references.h"
#include "admin/account/rule_types.h"
#include "base/array.h"
#include "base/json.h"
#include "base/local.h"
#include "mailbox/acl/acl.h"
#include "mailbox/acl/makers.h"
#include "mailbox/acl/shares.h"
#include "mailbox/caps.h"
#include "mailbox/name.h"
#include "mailbox/separator.h"
#include "mailbox/user/identity_item.h"
#include "mailbox/user/scripts.h"
#include "mailbox/user/vacation.h"

static const struct ph_access administrator = {.is_administrator = true};

struct listing {
    const struct ph_admin *admin;
    struct ph_id user;
    struct ph_arena *arena;
    struct ph_error *err;
    PH_ARRAY(struct ph_held_item) items;
};

static const char *text_of(const struct listing *l, struct ph_bytes bytes)
{
    return ph_arena_strdup(l->arena, bytes);
}

static void add(struct listing *l, int kind, const char *name, struct ph_bytes item)
{
    ph_array_push(&l->items, (struct ph_held_item){kind, ph_bytes_str(name), ph_arena_bytes(l->arena, item)});
}

static int add_forward(const struct ph_mapping *forward, struct ph_bytes item, void *ctx)
{
    add(ctx, PH_RECORD_FORWARDS, text_of(ctx, forward->target), item);
    return PH_OK;
}

static const char *describe_share(const struct listing *l, const struct ph_mailbox *mailbox,
                                  const struct ph_acl_entry *entry)
{
    char letters[PH_RIGHTS_TEXT_MAX];
    const struct ph_bytes name =
        ph_mailbox_name_shown(mailbox->name, ph_mailboxes_separator(l->admin->mailboxes), l->arena);
    const bool is_own = ph_id_eq(mailbox->user, l->user);
    ph_rights_format(entry->rights, false, letters);
    return ph_arena_printf(l->arena, "%s%s%s with %s (%s)", text_of(l, name), is_own ? "" : " of ",
                           is_own ? "" : text_of(l, ph_user_name(l->admin->accounts, mailbox->user)),
                           text_of(l, entry->identifier), letters);
}

/* An entry that only its maker's lockdown holds is in that user's list. */
static int add_share(const struct ph_mailbox *mailbox, const struct ph_acl_entry *entry, void *ctx)
{
    struct listing *l = ctx;
    const struct ph_bytes item = ph_acl_item(&mailbox->id, entry->stored, entry->rights, l->arena);
    if (ph_acl_is_held(l->admin->mailboxes, l->user, &mailbox->id, entry->stored, entry->rights) &&
        !ph_epoch_allows(ph_accounts_states(l->admin->accounts), l->user, PH_RECORD_SHARES, item)) {
        add(l, PH_RECORD_SHARES, describe_share(l, mailbox, entry), item);
    }
    return PH_OK;
}

static int add_made_share(const struct ph_mailbox *mailbox, const struct ph_acl_entry *entry, void *ctx)
{
    struct listing *l = ctx;
    ph_array_push(
        &l->items,
        ((struct ph_held_item){PH_RECORD_SHARES, ph_bytes_str(describe_share(l, mailbox, entry)),
                               ph_makers_name(mailbox->user, &mailbox->id, entry->stored, l->arena), true}));
    return PH_OK;
}

static int add_script(struct listing *l)
{
    struct ph_script_list list = {0};
    PH_TRY(ph_scripts_list(l->admin->mailboxes, &administrator, l->user, l->arena, &list, l->err));
    for (size_t i = 0; i < list.count; i++) {
        if (list.items[i].is_held) {
            add(l, PH_RECORD_SCRIPTS, text_of(l, list.items[i].name),
                ph_script_item(list.items[i].version, l->arena));
        }
    }
    return PH_OK;
}

static int add_vacation(struct listing *l)
{
    struct ph_vacation vacation;
    PH_TRY(ph_vacation_get(l->admin->mailboxes, &administrator, l->user, l->arena, &vacation, l->err));
    if (vacation.is_held) {
        add(l, PH_RECORD_VACATION, "vacation reply", ph_vacation_item(&vacation, l->arena));
    }
    return PH_OK;
}

/* PART is the one that names the user. */
static void add_rules(struct listing *l, enum ph_account_state kind, enum ph_rule_part part,
                      struct ph_bytes term, const char *prefix)
{
    struct ph_accounts *accounts = l->admin->accounts;
    const struct ph_rule_job job = {l->admin, l->arena, l->err};
    for (const struct ph_rule *rule =
             (part == PH_RULE_KEY ? ph_rules_with_key : ph_rules_of)(accounts, kind, term, l->arena);
         rule != NULL; rule = rule->next) {
        const struct ph_bytes other = part == PH_RULE_KEY ? rule->subject : rule->key;
        const struct ph_bytes item = ph_rule_item(rule, l->arena);
        if (ph_rule_is_held(accounts, kind, rule) && !ph_rule_is_removed(&job, other) &&
            !ph_epoch_allows(ph_accounts_states(accounts), l->user, (int)kind, item)) {
            const char *name =
                ph_arena_printf(l->arena, "%s%s", prefix, text_of(l, ph_rule_name_of(&job, other)));
            add(l, (int)kind,
                kind == PH_RULE_SEND_AS ? name
                                        : ph_arena_printf(l->arena, "%s (%s)", name, text_of(l, rule->value)),
                item);
        }
    }
}

/* Returns the Bcc and Reply-To addresses of the stored IDENTITY, which may be none. */
static const char *addresses_of(const struct listing *l, struct ph_bytes identity)
{
    static const char *const fields[] = {"bcc", "replyTo"};
    json_auto_t *parsed = json_loadb((const char *)identity.ptr, identity.len, 0, NULL);
    const char *text = "";
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        const json_t *addresses = json_object_get(parsed, fields[i]);
        for (size_t k = 0; k < json_array_size(addresses); k++) {
            text = ph_arena_printf(l->arena, "%s%s%s %s", text, text[0] == '\0' ? "" : ", ", fields[i],
                                   ph_json_text_or_empty(json_array_get(addresses, k), "email"));
        }
    }
    return text;
}

static int add_identities(struct listing *l)
{
    static const struct ph_metadata_rules any = {.entries_max = UINT32_MAX, .value_max_bytes = UINT32_MAX};
    const struct ph_bytes folder = PH_BYTES(PH_METADATA_IDENTITIES);
    struct ph_metadata_entry *entries = NULL;
    size_t count = 0;
    PH_TRY(ph_metadata_get(l->admin->mailboxes, &(struct ph_access){.user = l->user}, NULL,
                           &(struct ph_metadata_names){&folder, 1, 1}, &any, l->arena, &entries, &count,
                           l->err));
    for (size_t i = 0; i < count; i++) {
        const struct ph_bytes item = ph_identity_item(&entries[i], l->arena);
        const char *addresses = addresses_of(l, entries[i].value);
        if (addresses[0] != '\0' &&
            !ph_epoch_allows(ph_accounts_states(l->admin->accounts), l->user, PH_RECORD_IDENTITIES, item)) {
            add(l, PH_RECORD_IDENTITIES, addresses, item);
        }
    }
    return PH_OK;
}

static int add_all(struct listing *l)
{
    PH_TRY(ph_forwards_list_held(l->admin->accounts, l->user, add_forward, l, l->err));
    PH_TRY(add_identities(l));
    PH_TRY(ph_acl_list_given(l->admin->mailboxes, l->user, add_share, l, l->err));
    PH_TRY(ph_acl_list_made(l->admin->mailboxes, l->user, add_made_share, l, l->err));
    PH_TRY(add_vacation(l));
    PH_TRY(add_script(l));
    const struct ph_bytes account = ph_term_account(l->user, l->arena);
    add_rules(l, PH_RULE_SEND_AS, PH_RULE_SUBJECT, account, "");
    add_rules(l, PH_RULE_SEND_AS, PH_RULE_SUBJECT, ph_term_holder(l->user, l->arena), "");
    add_rules(l, PH_RULE_SEND_AS, PH_RULE_KEY, account, "as ");
    add_rules(l, PH_RULE_DEPUTY, PH_RULE_SUBJECT, account, "");
    add_rules(l, PH_RULE_DEPUTY, PH_RULE_KEY, account, "for ");
    add_rules(l, PH_RULE_SENDER, PH_RULE_KEY, account, "");
    return PH_OK;
}

int ph_held_items_list(const struct ph_admin *admin, struct ph_id user, struct ph_arena *arena,
                       struct ph_held_items *out_items, struct ph_error *err)
{
    struct listing l = {admin, user, arena, err};
    const int result = ph_epoch_of(ph_accounts_states(admin->accounts), user) == 0 ? PH_OK : add_all(&l);
    *out_items = (struct ph_held_items){0};
    if (result == PH_OK && l.items.count > 0) {
        *out_items = (struct ph_held_items){
            ph_arena_copy(arena, l.items.items, l.items.count * sizeof *l.items.items), l.items.count};
    }
    ph_array_fini(&l.items);
    return result;
}

int ph_held_item_approve(const struct ph_admin *admin, struct ph_id user, const struct ph_held_item *item,
                         struct ph_error *err)
{
    struct ph_account_states *states = ph_accounts_states(admin->accounts);
    return item->is_made_share ? ph_makers_approve(states, item->item, user, err)
                               : ph_epoch_approve(states, user, item->kind, item->item, err);
}

/* ---- Shares that cannot be held ---- */

struct unheld {
    struct listing listing;
    bool is_all; /* James records no maker */
    struct ph_buf *text;
};

static int add_unheld(const struct ph_mailbox *mailbox, void *ctx)
{
    const struct unheld *unheld = ctx;
    const struct listing *l = &unheld->listing;
    struct ph_acl_entry *entries = NULL;
    size_t count = 0;
    const int result = ph_acl_get(l->admin->mailboxes, &(struct ph_access){.user = l->user}, mailbox->user,
                                  mailbox->name, l->arena, &entries, &count, l->err);
    for (size_t i = 1; i < count; i++) { /* the first is the owner */
        const struct ph_bytes makers =
            ph_makers_get(ph_accounts_states(l->admin->accounts),
                          ph_makers_name(mailbox->user, &mailbox->id, entries[i].stored, l->arena), l->arena);
        if ((unheld->is_all || ph_makers_include(makers, PH_MAKER_UNKNOWN)) &&
            !ph_makers_include(makers, l->user) && !ph_id_eq(entries[i].id, l->user)) {
            ph_buf_str(unheld->text, unheld->text->len > 0 ? ", " : "");
            ph_buf_str(unheld->text, describe_share(l, mailbox, &entries[i]));
        }
    }
    return result == PH_EDENIED || result == PH_ENOTFOUND ? PH_OK : result;
}

int ph_unheld_shares_describe(const struct ph_admin *admin, struct ph_id user, struct ph_arena *arena,
                              const char **out_text, struct ph_error *err)
{
    PH_LOCAL_BUF(text, SIZE_MAX);
    struct unheld unheld = {
        {admin, user, arena, err}, ph_mailboxes_caps(admin->mailboxes)->acl_is_read_only, &text};
    if (unheld.is_all || ph_makers_any_unknown(ph_accounts_states(admin->accounts))) {
        PH_LOCAL(ph_shares_unref) struct ph_shares *shares = NULL;
        PH_TRY(ph_shares_get(admin->mailboxes, user, &shares, err));
        PH_TRY(ph_shares_check_complete(shares, err));
        PH_TRY(ph_mailbox_list_shared(admin->mailboxes, &(struct ph_access){.user = user}, add_unheld,
                                      &unheld, err));
    }
    *out_text = text.len > 0 ? ph_arena_strdup(arena, ph_buf_view(&text)) : "";
    return PH_OK;
}
