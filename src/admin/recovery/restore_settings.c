/* SPDX-License-Identifier: Apache-2.0 */
/* Restores the auto-reply and the Sieve scripts of an account, and the special-use attributes and ACLs of its mailboxes. */
#include "admin/account/last_state.h"
#include "admin/recovery/restore-private.h"
#include "delivery/expand/holders.h"
#include "delivery/filing/script_ids.h"
#include "mailbox/acl/group_rights.h"
#include "mailbox/separator.h"
#include "mailbox/tree/uses.h"
#include "mailbox/user/scripts.h"

static bool has_entry(const json_t *list, const char *member, const char *value)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (strcmp(ph_json_text_or_empty(json_array_get(list, i), member), value) == 0) {
            return true;
        }
    }
    return false;
}

static int restore_auto_reply(struct ph_restore *r, const struct ph_restore_account *a)
{
    static const char *const members[] = {"away", "from", "until", "subject", "html"};
    json_t *shown = NULL;
    PH_TRY(ph_restore_ask_store(r, &r->options->backup_peer, "vacation show",
                                json_pack("{s:s}", "user", a->backup_user), PH_BYTES(""), &shown));
    shown = json_array_get(json_object_get(shown, "items"), 0);
    const char *text = ph_json_text(shown, "text");
    if (text != NULL || ph_json_text(shown, "html") != NULL || ph_json_flag(shown, "away")) {
        json_t *arguments = json_pack("{s:s, s:b}", "user", a->user, "restores", true);
        for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
            if (!json_is_null(json_object_get(shown, members[i]))) {
                json_object_set(arguments, members[i], json_object_get(shown, members[i]));
            }
        }
        (void)ph_restore_apply(
            r, "vacation set",
            (struct ph_restore_change){a->user, "auto-reply", arguments, ph_bytes_str(text)});
    }
    return PH_OK;
}

/* ---- Scripts ---- */

struct script {
    struct ph_restore *r;
    struct ph_bytes references;  /* of the backup */
    struct ph_restore_item item; /* from the owner to one address after another */
    int result;
};

/* Sets *OUT_ID to the live holder that ADDRESS means in the script. The backup's id stays if it has ended, so that a later restore
 * reaches it. */
static int follow_address(struct script *s, struct ph_bytes address, struct ph_id *out_id)
{
    struct ph_restore *r = s->r;
    struct ph_accounts *accounts = r->backup->accounts;
    const struct ph_holder_path path =
        ph_holder_path(accounts, r->backup->subaddress_separator, address, &r->arena);
    const char *name = ph_arena_strdup(&r->arena, path.count == 0 ? address : path.list[path.count - 1]);
    struct ph_id meant = ph_script_ids_find(s->references, address);
    struct ph_restore_party *party = NULL;
    json_t *holder = NULL;
    meant = ph_id_is_set(meant) ? meant : ph_holder_first(accounts, &path);
    meant = ph_id_is_set(meant) ? meant : ph_user_id(accounts, ph_bytes_str(name));
    s->item.names[1] = ph_arena_strdup(&r->arena, ph_user_name(accounts, meant));
    PH_TRY(ph_restore_follow(r, s->item.names[1], &party));
    const int found = ph_restore_locate(r, "user", name, &holder);
    PH_TRY(ph_error_is_trouble(found) ? found : PH_OK);
    const bool is_known = ph_user_is_current(accounts, meant) && party->key != NULL && !party->is_unused;
    const bool is_first =
        strcmp(ph_json_text_or_empty(holder, "due"), name) == 0; /* it has had no other holder here */
    const bool is_strangers = r->is_foreign && party->is_gone;
    *out_id = is_known ? ph_id_stored(ph_bytes_str(party->key))
              : is_strangers && ph_id_is_renamed(ph_accounts_states(accounts), meant)
                  ? ph_holder_ended(address, &r->arena)
              : is_first && !party->is_gone && ph_user_is_current(accounts, meant)
                  ? ph_id_stored(ph_bytes_str(name))
                  : meant;
    s->item.live[1] = party->address;
    PH_TRY(ph_restore_check_link(r, &s->item, 0, 1));
    const bool is_other = found == PH_OK && !is_first &&
                          !ph_bytes_eq(ph_json_bytes(holder, "key"), out_id->text) &&
                          !ph_bytes_eq(ph_json_bytes(holder, "due"), out_id->text);
    if (s->item.reason == NULL && (is_other || (is_strangers && ph_json_flag(holder, "is_user")))) {
        s->item.reason =
            ph_restore_text(r, "%s has gone to another account since the script was saved", name);
    }
    return PH_OK;
}

static struct ph_id live_holder(const struct ph_script_binding *binding, struct ph_bytes address,
                                struct ph_arena *arena)
{
    struct script *s = *(struct script *const *)binding->ctx;
    struct ph_id id = ph_holder_ended(address, arena);
    s->result = s->result == PH_OK ? follow_address(s, address, &id) : s->result;
    return id;
}

/* An account that still exists has lost the script by a deletion. Scripts can include each other, so one that sends mail elsewhere does not
 * return then, even inactive. */
static int restore_script(struct ph_restore *r, const struct ph_restore_account *a,
                          const struct ph_script_info *info)
{
    const struct ph_access access = {.user = a->id, .is_administrator = true};
    const char *name = ph_arena_strdup(&r->arena, info->name);
    struct ph_restore_party *owner = NULL;
    struct ph_bytes text = {0};
    PH_LOCAL(ph_sieve_script_unref) struct ph_sieve_script *compiled = NULL;
    struct script s = {r, .item = {.names = {a->backup_user}, .live = {a->user}}};
    const struct ph_script_binding binding = {ph_real_us(r->backup->clock),
                                              ph_mailboxes_separator(r->backup->mailboxes), live_holder,
                                              &(struct script *){&s}};
    PH_TRY(ph_scripts_get_with_references(r->backup->mailboxes, &access, a->id, info->name, &r->arena, &text,
                                          &s.references, r->err));
    PH_TRY(ph_restore_follow(r, a->backup_user, &owner));
    s.item.reason = owner->owner_reason;
    (void)!ph_sieve_compile(text, &compiled, &(struct ph_sieve_diagnostic){0});
    const struct ph_bytes references = ph_script_ids_for(&binding, compiled, &r->arena);
    PH_TRY(s.result);
    const json_t *state = json_object_get(json_object_get(a->last, "scripts"),
                                          ph_last_state_script(info->name, text, &r->arena));
    const bool is_deleted = !a->is_missing || (a->last != NULL && state == NULL);
    const bool sends = has_entry(json_object_get(a->settings, "redirects"), "script", name) ||
                       has_entry(json_object_get(a->settings, "files_into"), "script", name);
    if (sends && (is_deleted || s.item.reason != NULL)) {
        ph_restore_skip(
            r, a->user, ph_restore_text(r, "Sieve script \"%s\", which sends mail elsewhere", name),
            s.item.reason != NULL ? s.item.reason
                                  : "it was deleted or changed; `posthouse sieve put` adds it again");
        return PH_OK;
    }
    bool is_active = info->is_active && !is_deleted && !json_is_false(state) && owner->owner_reason == NULL;
    json_t *answer = NULL;
    const int result = r->options->is_dry
                           ? PH_OK
                           : ph_restore_ask_store(r, &r->options->live, "import script",
                                                  json_pack("{s:s, s:s, s:b, s:b, s:o}", "user", a->user,
                                                            "name", name, "activate", is_active, "restores",
                                                            true, "references", ph_json_string(references)),
                                                  text, &answer);
    if (result != PH_OK) {
        ph_restore_report(r, PH_RESTORE_PROBLEM, a->user,
                          ph_restore_text(r, "Sieve script \"%s\": %s", name, r->err->text));
        return PH_OK;
    }
    is_active = answer != NULL ? ph_json_flag(answer, "active") : is_active;
    json_array_append_new(json_object_get(a->result, "scripts"), json_string(name));
    (void)(is_active ? json_object_set_new(a->result, "activated_script", json_string(name)) : 0);
    ph_restore_report(r, PH_RESTORE_PROGRESS, a->user,
                      ph_restore_text(r, "Sieve script \"%s\" %s%s", name,
                                      r->options->is_dry ? "to restore" : "restored",
                                      is_active ? (r->options->is_dry ? " and activate" : " and activated")
                                      : info->is_active ? ", inactive until `posthouse sieve activate`"
                                                        : ", inactive"));
    ph_restore_report(
        r, PH_RESTORE_WARNING, a->user,
        sends ? ph_restore_text(r, "the script \"%s\" sends mail elsewhere: review `posthouse user show %s`",
                                name, a->user)
              : NULL);
    return PH_OK;
}

/* ---- Special-use attributes ---- */

struct uses {
    struct ph_restore *r;
    const char *user; /* in the live store */
    struct ph_uses stored;
};

/* USE is 0 for the mark of an ordinary mailbox. */
static void restore_use(const struct uses *uses, const struct ph_mailbox *mailbox, unsigned use)
{
    struct ph_restore *r = uses->r;
    const char *name = ph_arena_strdup(&r->arena, mailbox->name);
    const char *what = use == 0 ? ph_restore_text(r, "%s as an ordinary folder", name)
                                : ph_restore_text(r, "special-use attribute \\%s", ph_use_name(use));
    json_t *arguments = json_pack("{s:s, s:s, s:s, s:i}", "type", use == 0 ? "ordinary" : "use", "user",
                                  uses->user, "mailbox", name, "value", (int)use);
    ph_restore_import(r, NULL, (struct ph_restore_change){uses->user, what, arguments});
}

/* An attribute that follows from the mailbox's name needs no restore. */
static int restore_uses_of(const struct ph_mailbox *mailbox, void *ctx)
{
    struct uses *uses = ctx;
    ph_uses_see(&uses->stored, mailbox);
    if (ph_uses_is_ordinary(&uses->stored, mailbox)) {
        restore_use(uses, mailbox, 0);
    }
    for (unsigned use = 1; use <= PH_USE_TRASH; use <<= 1) {
        if ((ph_uses_of(&uses->stored, &mailbox->id) & use) != 0 && ph_uses_is_settled(&uses->stored, use)) {
            restore_use(uses, mailbox, use);
        }
    }
    return PH_OK;
}

/* ---- ACLs ---- */

static int list_rights(struct ph_restore *r, const struct ph_restore_account *a, const json_t *share,
                       json_t **out_answer)
{
    return ph_restore_ask(r, "mailbox rights",
                          json_pack("{s:s, s:O}", "user", a->user, "name", json_object_get(share, "mailbox")),
                          out_answer);
}

/* HELD is the set of the mailboxes that lack a negative entry. They get no further rights. An entry that is missing although its mailbox
 * and its grantee have remained was revoked, even if the store has no note of that. */
static int restore_share(struct ph_restore *r, const struct ph_restore_account *a, const json_t *share,
                         json_t *held)
{
    const char *mailbox = ph_json_text(share, "mailbox");
    const char *with = ph_json_text(share, "with");
    const bool is_negative = with[0] == '-';
    struct ph_bytes name = ph_bytes_str(with + (is_negative ? 1 : 0));
    (void)ph_acl_is_group(ph_bytes_str(with), &name);
    struct ph_restore_item item = {
        PH_RECORD_SHARES, {a->backup_user, (const char *)name.ptr}, .command = "mailbox grant"};
    struct ph_restore_party *party = NULL;
    json_t *entries = NULL;
    PH_TRY(ph_restore_follow(r, item.names[1], &party));
    const char *identifier = ph_restore_text(r, "%.*s%s", (int)(item.names[1] - with), with, party->address);
    const int found = list_rights(r, a, share, &entries);
    if (found == PH_OK ? has_entry(json_object_get(entries, "items"), "identifier", identifier)
                       : found != PH_ENOTFOUND) {
        return found;
    }
    item.live[0] = a->user;
    item.live[1] = party->address;
    item.reason = found != PH_OK && !r->options->is_dry ? "the mailbox no longer has this name"
                                                        : ph_restore_objection(r, party);
    if (item.reason == NULL && !ph_restore_is_in_domain(r, item.names[1])) {
        item.reason = "only shares within a restored domain come back";
    }
    PH_TRY(ph_restore_check_link(r, &item, 0, 1));
    PH_TRY(is_negative ? PH_OK : ph_restore_compare(r, &item));
    if (item.reason == NULL && !ph_json_flag(share, "was_missing") && !party->was_missing) {
        item.reason = "it may have been revoked";
    } else if (item.reason == NULL && !is_negative && ph_json_flag(held, mailbox)) {
        item.reason = "a negative right to this mailbox was not restored";
    }
    const char *what =
        ph_restore_text(r, "share of %s with %s (%s)", mailbox, identifier, ph_json_text(share, "rights"));
    json_auto_t *arguments =
        json_pack("{s:s, s:b, s:s, s:s, s:O}", "user", a->user, "restores", true, "name", mailbox,
                  "identifier", identifier, "rights", json_object_get(share, "rights"));
    if (item.reason != NULL) {
        ph_restore_skip(r, a->user, what, item.reason);
    }
    if ((item.reason != NULL ||
         !ph_restore_apply(r, "mailbox grant",
                           (struct ph_restore_change){a->user, what, json_incref(arguments)})) &&
        is_negative) {
        json_object_set_new(held, mailbox, json_true());
    }
    return PH_OK;
}

/* ---- The two steps ---- */

int ph_restore_settings(struct ph_restore *r, struct ph_restore_account *a)
{
    const struct ph_access access = {.user = a->id, .is_administrator = true};
    const json_t *shares = json_object_get(a->settings, "shares");
    struct ph_script_list list = {0};
    json_t *answer = NULL;
    for (size_t i = 0; i < json_array_size(shares); i++) {
        json_t *share = json_array_get(shares, i);
        json_object_set_new(share, "was_missing",
                            json_boolean(a->is_missing || list_rights(r, a, share, &answer) == PH_ENOTFOUND));
    }
    PH_TRY(a->is_missing ? restore_auto_reply(r, a) : PH_OK);
    PH_TRY(ph_scripts_list(r->backup->mailboxes, &access, a->id, &r->arena, &list, r->err));
    answer = NULL;
    PH_TRY(list.count > 0 && !a->is_missing
               ? ph_restore_ask(r, "sieve list", json_pack("{s:s}", "user", a->user), &answer)
               : PH_OK);
    for (size_t i = 0; i < list.count; i++) {
        const bool is_there = has_entry(json_object_get(answer, "items"), "name",
                                        ph_arena_strdup(&r->arena, list.items[i].name));
        PH_TRY(is_there ? PH_OK : restore_script(r, a, &list.items[i]));
    }
    return PH_OK;
}

int ph_restore_mailbox_settings(struct ph_restore *r, struct ph_restore_account *a)
{
    const struct ph_access access = {.user = a->id, .is_administrator = true};
    const json_t *shares = json_object_get(a->settings, "shares");
    struct uses uses = {.r = r, .user = a->user};
    json_auto_t *held = json_object();
    PH_TRY(ph_uses_read(r->backup->mailboxes, &access, &uses.stored, r->err));
    PH_TRY(ph_mailbox_list(r->backup->mailboxes, &access, a->id, restore_uses_of, &uses, r->err));
    for (size_t i = 0; i < 2 * json_array_size(shares); i++) { /* the negative ones in the first round */
        const json_t *share = json_array_get(shares, i % json_array_size(shares));
        PH_TRY((ph_json_text(share, "with")[0] == '-') == (i < json_array_size(shares))
                   ? restore_share(r, a, share, held)
                   : PH_OK);
    }
    return PH_OK;
}
