/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A mailbox is created by a plan of its own, as CREATE does it. Concurrent deliveries that each created it in their own plan could
 * give it two ids, and the messages under one of them would be invisible.
 */
#include "delivery/filing/folders.h"

#include "account/account_state.h"
#include "base/local.h"
#include "delivery/delivery-private.h"
#include "mailbox/acl/owners.h"
#include "mailbox/acl/rights.h"
#include "mailbox/name.h"
#include "mailbox/separator.h"
#include "mailbox/tree/defaults.h"
#include "mailbox/tree/spelling.h"
#include "mailbox/tree/subscriptions.h"
#include "mailbox/tree/uses.h"

struct ph_folder {
    struct ph_folder *next;
    struct ph_uuid id;
    struct ph_bytes name;
    unsigned uses;
};

struct listing {
    struct ph_folders *folders;
    struct ph_uses uses;
};

static struct ph_access access_of(const struct ph_folders *folders)
{
    return (struct ph_access){.user = folders->user, .is_administrator = true};
}

static int add_listed(const struct ph_mailbox *mailbox, void *ctx)
{
    struct listing *listing = ctx;
    struct ph_folders *folders = listing->folders;
    struct ph_folder *folder = ph_arena_alloc(folders->arena, sizeof *folder);
    *folder =
        (struct ph_folder){folders->list, mailbox->id, ph_arena_bytes(folders->arena, mailbox->name), 0};
    folders->list = folder;
    ph_uses_see(&listing->uses, mailbox);
    return PH_OK;
}

static int read_list(struct ph_folders *folders, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = folders->deliveries->options.mailboxes;
    const struct ph_access access = access_of(folders);
    struct listing listing = {.folders = folders};
    if (folders->is_listed) {
        return PH_OK;
    }
    folders->list = NULL;
    int result = ph_uses_read(mailboxes, &access, &listing.uses, err);
    if (result == PH_OK) {
        result = ph_mailbox_list(mailboxes, &access, folders->user, add_listed, &listing, err);
    }
    for (struct ph_folder *folder = folders->list; folder != NULL; folder = folder->next) {
        folder->uses = ph_uses_of(&listing.uses, &folder->id);
    }
    folders->is_listed = result == PH_OK;
    return result;
}

int ph_folders_find_use(struct ph_folders *folders, unsigned use, struct ph_bytes *out_name,
                        struct ph_error *err)
{
    PH_TRY(read_list(folders, err));
    for (const struct ph_folder *folder = folders->list; folder != NULL; folder = folder->next) {
        if ((folder->uses & use) != 0) {
            *out_name = folder->name;
            return PH_OK;
        }
    }
    return PH_ENOTFOUND;
}

int ph_folders_find_id(struct ph_folders *folders, struct ph_bytes id, struct ph_bytes *out_name,
                       struct ph_error *err)
{
    PH_TRY(read_list(folders, err));
    for (const struct ph_folder *folder = folders->list; folder != NULL; folder = folder->next) {
        char text[PH_UUID_TEXT_LEN + 1];
        ph_uuid_format(&folder->id, text);
        if (ph_bytes_eq(id, ph_bytes_str(text))) {
            *out_name = folder->name;
            return PH_OK;
        }
    }
    return PH_ENOTFOUND;
}

static struct ph_folder_place parse_name(struct ph_folders *folders, struct ph_bytes shown)
{
    const char separator = ph_mailboxes_separator(folders->deliveries->options.mailboxes);
    struct ph_folder_place place = {0};
    ph_owners_parse(folders->deliveries->options.mailboxes, folders->user,
                    ph_other_users_stored(shown, separator, folders->arena), folders->arena, &place.owner,
                    &place.name);
    return place;
}

static int make_canonical(struct ph_folders *folders, struct ph_id owner, struct ph_bytes *name,
                          struct ph_error *err)
{
    struct ph_error reason = {0};
    const int result = ph_mailbox_name_resolve(folders->deliveries->options.mailboxes, owner, *name,
                                               folders->arena, name, &reason);
    return result == PH_OK         ? PH_OK
           : result == PH_EINVALID ? ph_fail(err, PH_ENOTFOUND, "invalid mailbox name: %.200s", reason.text)
                                   : ph_fail(err, result, "%s", reason.text);
}

static int stored_name(struct ph_folders *folders, struct ph_bytes shown, struct ph_bytes *out_name,
                       struct ph_error *err)
{
    const struct ph_folder_place place = parse_name(folders, shown);
    *out_name = place.name;
    return ph_id_eq(place.owner, folders->user) ? make_canonical(folders, place.owner, out_name, err)
                                                : ph_fail(err, PH_ENOTFOUND, "the mailbox is another user's");
}

bool ph_folders_is_shared(struct ph_folders *folders, struct ph_bytes shown)
{
    return !ph_id_eq(parse_name(folders, shown).owner, folders->user);
}

int ph_folders_find_shared(struct ph_folders *folders, struct ph_bytes shown,
                           struct ph_folder_place *out_place, struct ph_error *err)
{
    const struct ph_deliveries_options *options = &folders->deliveries->options;
    const struct ph_access access = {.user = folders->user};
    struct ph_folder_place place = parse_name(folders, shown);
    struct ph_mailbox_row row = {0};
    bool exists;
    PH_TRY(ph_id_is_set(place.owner) ? make_canonical(folders, place.owner, &place.name, err) : PH_ENOTFOUND);
    int result = ph_rights_find_now(options->mailboxes, &access, place.owner, place.name, PH_RIGHT_POST, &row,
                                    &exists, err);
    if (result == PH_ENOTFOUND || result == PH_EDENIED) {
        result = ph_rights_find_now(options->mailboxes, &access, place.owner, place.name, PH_RIGHT_INSERT,
                                    &row, &exists, err);
    }
    if (result == PH_OK) {
        const struct ph_mailbox mailbox = {row.id, place.owner, place.name, row.uid_validity};
        result = ph_rights_of(options->mailboxes, &access, &mailbox, &place.rights, err);
    }
    if (result == PH_OK && ph_account_state_get(ph_accounts_states(options->accounts), PH_ACCOUNT_CLOSED,
                                                place.owner.text, NULL, NULL)) {
        return ph_fail(err, PH_ENOTFOUND, "%s no longer receives mail",
                       ph_arena_strdup(folders->arena, ph_user_name(options->accounts, place.owner)));
    }
    *out_place = place;
    return result == PH_EDENIED ? PH_ENOTFOUND : result;
}

int ph_folders_find_default(struct ph_folders *folders, struct ph_bytes shown, unsigned use, bool creates,
                            struct ph_bytes *out_name, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = folders->deliveries->options.mailboxes;
    const struct ph_access access = access_of(folders);
    struct ph_default_mailbox pending = {0};
    struct ph_mailbox mailbox;
    struct ph_bytes name = {0};
    PH_TRY(shown.ptr == NULL ? PH_OK : stored_name(folders, shown, &name, err));
    PH_TRY(ph_defaults_find_pending(mailboxes, folders->user, name, use, &pending, err));
    /* A default is not created if another mailbox has its special use. */
    const int result = ph_folders_find_use(folders, pending.use, &name, err);
    if (result != PH_ENOTFOUND) {
        return result == PH_OK ? PH_ENOTFOUND : result;
    }
    *out_name = pending.name;
    if (!creates || folders->is_dry_run) {
        return PH_OK;
    }
    ph_defaults_apply(mailboxes, folders->user);
    folders->is_listed = false;
    return ph_mailbox_open(mailboxes, &access, folders->user, pending.name, folders->arena, &mailbox, err);
}

int ph_folders_find(struct ph_folders *folders, struct ph_bytes shown, unsigned use,
                    struct ph_bytes *out_name, struct ph_error *err)
{
    const struct ph_access access = access_of(folders);
    struct ph_mailbox mailbox;
    PH_TRY(stored_name(folders, shown, out_name, err));
    if (use != 0) {
        struct ph_bytes used = {0};
        PH_TRY(ph_folders_find_use(folders, use, &used, err));
        return !ph_bytes_eq(used, *out_name) ? PH_ENOTFOUND : PH_OK;
    }
    if (ph_mailbox_name_is_inbox(*out_name)) {
        return PH_OK;
    }
    return ph_mailbox_open(folders->deliveries->options.mailboxes, &access, folders->user, *out_name,
                           folders->arena, &mailbox, err);
}

int ph_folders_create(struct ph_folders *folders, struct ph_bytes shown, unsigned use,
                      struct ph_bytes *out_name, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = folders->deliveries->options.mailboxes;
    const struct ph_access access = access_of(folders);
    int result = stored_name(folders, shown, out_name, err);
    if (result != PH_OK || folders->is_dry_run) {
        return result;
    }
    folders->is_listed = false;
    pthread_mutex_lock(&folders->deliveries->create_lock);
    result = use != 0 && ph_uses_are_possible(use)
                 ? ph_mailbox_create_for(mailboxes, &access, folders->user, *out_name, use, err)
                 : ph_mailbox_create(mailboxes, &access, folders->user, *out_name, err);
    pthread_mutex_unlock(&folders->deliveries->create_lock);
    if (result == PH_OK) {
        return ph_subscription_set(mailboxes, &access, folders->user, *out_name, true, err);
    }
    return result == PH_ECONFLICT ? PH_OK : result == PH_EINVALID ? PH_ENOTFOUND : result;
}

int ph_folders_junk(struct ph_folders *folders, struct ph_bytes *out_name, struct ph_error *err)
{
    int result = ph_folders_find_use(folders, PH_USE_JUNK, out_name, err);
    if (result == PH_ENOTFOUND) {
        result = ph_folders_find_default(folders, (struct ph_bytes){0}, PH_USE_JUNK, true, out_name, err);
    }
    if (result == PH_ENOTFOUND) {
        result = ph_folders_find(folders, PH_BYTES("Junk"), 0, out_name, err);
    }
    if (result == PH_ENOTFOUND) {
        result = ph_folders_create(folders, PH_BYTES("Junk"), PH_USE_JUNK, out_name, err);
    }
    return result;
}
