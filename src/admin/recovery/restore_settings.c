/* SPDX-License-Identifier: Apache-2.0 */
/* Restores the auto-reply of an account, and the special-use attributes and ACLs of its mailboxes. */
#include "admin/recovery/restore-private.h"
#include "base/json.h"
#include "base/local.h"
#include "mailbox/acl/group_rights.h"
#include "mailbox/tree/uses.h"

static const char *live_name(const struct ph_restore *r, const char *backup_user)
{
    return ph_json_text(json_object_get(r->accounts, backup_user), "user");
}

static bool was_missing(const struct ph_restore *r, const char *backup_user)
{
    return json_is_true(json_object_get(json_object_get(r->accounts, backup_user), "was_missing"));
}

int ph_restore_auto_reply(struct ph_restore *r, const char *backup_user)
{
    static const char *const members[] = {"away", "from", "until", "subject", "html"};
    const char *user = live_name(r, backup_user);
    json_auto_t *items = NULL;
    PH_TRY(
        ph_restore_list(r, r->backup_peer, "vacation show", json_pack("{s:s}", "user", backup_user), &items));
    const json_t *shown = json_array_get(items, 0);
    const char *text = ph_json_text(shown, "text");
    if (text != NULL || ph_json_text(shown, "html") != NULL || json_is_true(json_object_get(shown, "away"))) {
        json_t *arguments = json_pack("{s:s, s:b}", "user", user, "restores", true);
        for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
            json_t *value = json_object_get(shown, members[i]);
            if (!json_is_null(value)) {
                json_object_set(arguments, members[i], value);
            }
        }
        (void)ph_restore_apply(
            r, "vacation set",
            &(struct ph_restore_change){user, "auto-reply", arguments, ph_bytes_str(text)});
    }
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
    struct ph_arena *arena = &uses->r->arena;
    const char *name = ph_arena_strdup(arena, mailbox->name);
    const struct ph_restore_change change = {
        uses->user,
        use == 0 ? ph_arena_printf(arena, "%s as an ordinary folder", name)
                 : ph_arena_printf(arena, "special-use attribute \\%s", ph_use_name(use)),
        json_pack("{s:s, s:s, s:s, s:i}", "type", use == 0 ? "ordinary" : "use", "user", uses->user,
                  "mailbox", name, "value", (int)use),
        {0}};
    (void)ph_restore_import(uses->r, &change);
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

int ph_restore_special_uses(struct ph_restore *r, const char *backup_user)
{
    const struct ph_access access = {.user = ph_restore_backup_id(r, backup_user), .is_administrator = true};
    struct uses uses = {.r = r, .user = live_name(r, backup_user)};
    PH_TRY(ph_uses_read(r->backup->mailboxes, &access, &uses.stored, r->err));
    return ph_mailbox_list(r->backup->mailboxes, &access, access.user, restore_uses_of, &uses, r->err);
}

/* ---- ACLs ---- */

static json_t *shares_of(const struct ph_restore *r, const char *backup_user)
{
    return json_object_get(json_object_get(r->accounts, backup_user), "shares");
}

static int list_rights(struct ph_restore *r, const char *backup_user, const json_t *share,
                       json_t **out_entries)
{
    json_t *arguments =
        json_pack("{s:s, s:O}", "user", live_name(r, backup_user), "name", json_object_get(share, "mailbox"));
    return ph_restore_list(r, r->live, "mailbox rights", arguments, out_entries);
}

void ph_restore_survey_shares(struct ph_restore *r, const char *backup_user)
{
    const json_t *shares = shares_of(r, backup_user);
    for (size_t i = 0; i < json_array_size(shares); i++) {
        json_t *share = json_array_get(shares, i);
        json_auto_t *entries = NULL;
        const bool is_missing =
            was_missing(r, backup_user) || list_rights(r, backup_user, share, &entries) == PH_ENOTFOUND;
        json_object_set_new(share, "was_missing", json_boolean(is_missing));
    }
}

static bool has_entry(const json_t *entries, const char *identifier)
{
    for (size_t i = 0; i < json_array_size(entries); i++) {
        if (strcmp(ph_json_text(json_array_get(entries, i), "identifier"), identifier) == 0) {
            return true;
        }
    }
    return false;
}

/* Returns the identifier of SHARE in the live store. An entry that is missing although its mailbox and its grantee have remained
 * was revoked, and gets a reason like the others that are not restored. */
static int follow_identifier(struct ph_restore *r, const json_t *share, struct ph_restore_party *out)
{
    const char *identifier = ph_json_text(share, "with");
    struct ph_bytes group = {0};
    const char *name = ph_acl_is_group(ph_bytes_str(identifier), &group)
                           ? (const char *)group.ptr
                           : identifier + (identifier[0] == '-' ? 1 : 0);
    int result = ph_restore_follow(r, name, out);
    result = result == PH_OK && out->reason == NULL && r->domain != NULL
                 ? ph_restore_check_tenure(r, r->domain, &out->reason)
                 : result;
    out->address = ph_arena_printf(&r->arena, "%.*s%s", (int)(name - identifier), identifier,
                                   out->address != NULL ? out->address : name);
    if (out->reason == NULL && !ph_restore_is_in_domain(r, name)) {
        out->reason = "only shares within a restored domain come back";
    } else if (out->reason == NULL && !json_is_true(json_object_get(share, "was_missing")) &&
               !was_missing(r, name)) {
        out->reason = "it may have been revoked";
    }
    return result;
}

/* HELD has the mailboxes that lack a negative entry, as a set. They get no further rights. */
static int restore_share(struct ph_restore *r, const char *backup_user, const json_t *share, json_t *held)
{
    const char *user = live_name(r, backup_user);
    const char *mailbox = ph_json_text(share, "mailbox");
    struct ph_restore_party party = {0};
    json_t *entries = NULL;
    int result = follow_identifier(r, share, &party);
    if (result != PH_OK) {
        return result;
    }
    result = list_rights(r, backup_user, share, &entries);
    bool is_there = has_entry(entries, party.address);
    json_decref(entries);
    if (is_there || (result != PH_OK && result != PH_ENOTFOUND)) {
        return result;
    }
    if (result == PH_ENOTFOUND && !r->is_dry) {
        party.reason = "the mailbox no longer has this name";
    } else if (party.reason == NULL && party.address[0] != '-' && json_object_get(held, mailbox) != NULL) {
        party.reason = "a negative right to this mailbox was not restored";
    }
    const char *what = ph_arena_printf(&r->arena, "share of %s with %s (%s)", mailbox, party.address,
                                       ph_json_text(share, "rights"));
    if (party.reason != NULL) {
        ph_restore_report_skipped(r, user, what, party.reason);
    } else {
        json_t *arguments =
            json_pack("{s:s, s:b, s:s, s:s, s:O}", "user", user, "restores", true, "name", mailbox,
                      "identifier", party.address, "rights", json_object_get(share, "rights"));
        is_there =
            ph_restore_apply(r, "mailbox grant", &(struct ph_restore_change){user, what, arguments, {0}});
    }
    if (!is_there && party.address[0] == '-') {
        json_object_set_new(held, mailbox, json_true());
    }
    return PH_OK;
}

int ph_restore_shares(struct ph_restore *r, const char *backup_user)
{
    const json_t *shares = shares_of(r, backup_user);
    json_auto_t *held = json_object();
    int result = PH_OK;
    for (unsigned round = 0; round < 2; round++) {
        for (size_t i = 0; result == PH_OK && i < json_array_size(shares); i++) {
            const json_t *share = json_array_get(shares, i);
            const bool is_negative = ph_json_text(share, "with")[0] == '-';
            result = is_negative == (round == 0) ? restore_share(r, backup_user, share, held) : PH_OK;
        }
    }
    return result;
}
