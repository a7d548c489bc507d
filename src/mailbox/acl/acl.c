/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/acl/acl.h"

#include <stdlib.h>

#include "account/account_state.h"
#include "account/deputies.h"
#include "account/domain_settings.h"
#include "account/epoch.h"
#include "account/ids.h"
#include "account/mapping/groups.h"
#include "account/records.h"
#include "account/withdrawn.h"
#include "base/local.h"
#include "mailbox/acl/acl-private.h"
#include "mailbox/acl/group_rights.h"
#include "mailbox/acl/makers.h"
#include "mailbox/acl/shares.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/name.h"
#include "mailbox/notify/notifier.h"
#include "mailbox/owner.h"
#include "mailbox/tree/catalog.h"
#include "mailbox/tree/manage.h"
#include "mailbox/tree/subscriptions.h"
#include "mailbox/view/views.h"
#include "store/account/user.h"
#include "store/mailbox/acl.h"

enum { TRIES_MAX = 16, REMOVED_AT_ONCE = 500 };

/* ---- Changing ---- */

static int approve(struct ph_mailboxes *mailboxes, struct ph_id owner, const struct ph_uuid *mailbox,
                   struct ph_bytes stored, unsigned rights, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    return ph_acl_is_held(mailboxes, owner, mailbox, stored, rights)
               ? ph_epoch_approve(ph_mailboxes_account_states(mailboxes), owner, PH_RECORD_SHARES,
                                  ph_acl_item(mailbox, stored, rights, &arena), err)
               : PH_OK;
}

/* Sessions that have the mailbox selected look at their rights again. */
static void tell(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox)
{
    const struct ph_view_event event = {.kind = PH_VIEW_RIGHTS};
    ph_shares_forget(mailboxes);
    ph_views_tell(mailboxes->views, mailbox, &event);
}

/* Wakes the sessions of MAILBOX and the push clients of IDENTIFIER on all servers, including this one. */
static void announce(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                     struct ph_bytes identifier)
{
    const struct ph_uuid id = ph_feed_user_id(ph_id_stored(ph_acl_whom(identifier)));
    struct ph_bytes group;
    const unsigned kind =
        ph_bytes_eq(ph_acl_whom(identifier), PH_ACL_ANYONE) || ph_acl_is_group(identifier, &group)
            ? PH_HINT_EVERYTHING
            : PH_HINT_USER;
    ph_notifier_publish(mailboxes, mailbox, PH_HINT_RIGHTS | PH_HINT_FLAGS | PH_HINT_RECHECK);
    ph_notifier_publish(mailboxes, &id, kind | PH_HINT_RIGHTS | PH_HINT_RECHECK);
}

/* As James has them: a set of letters. */
static struct ph_bytes write_rights(unsigned rights, struct ph_arena *arena)
{
    char letters[PH_RIGHTS_TEXT_MAX];
    ph_rights_format(rights, false, letters);
    size_t count = strlen(letters);
    char *text = ph_arena_zalloc(arena, 2 * count + 1);
    for (size_t i = 0; i < count; i++) {
        text[2 * i] = letters[i];
        text[2 * i + 1] = i + 1 < count ? ' ' : '\0';
    }
    return ph_bytes_str(text);
}

struct setting {
    struct ph_mailboxes *mailboxes;
    struct ph_mailbox_row row;
    struct ph_bytes identifier; /* as it is stored */
    enum ph_acl_how how;
    unsigned rights;
    bool is_copy;       /* as in struct ph_access */
    struct ph_id owner; /* not set for a negative entry that the server makes */
    bool may_be_coming; /* what is withdrawn: another datacenter may have given it */
    struct ph_id maker; /* not set for the owner or an administrator */
};

/* The record of an entry's makers (mailbox/acl/makers.h) while the entry is written, and afterwards. */
struct makers {
    struct ph_bytes name;
    struct ph_bytes during;
    struct ph_bytes after;
};

/* A group whose members cannot be read counts. */
static bool names_maker(const struct setting *setting, struct ph_bytes stored)
{
    struct ph_bytes group;
    return ph_acl_is_group(stored, &group)
               ? ph_group_has_member(setting->mailboxes->accounts, ph_id_stored(group), setting->maker,
                                     &(struct ph_error){0}) != PH_ENOTFOUND
               : ph_bytes_eq(stored, PH_ACL_ANYONE) || ph_bytes_eq(stored, setting->maker.text);
}

/* Returns the maker of SETTING, and the makers of each entry in ACL that lets them share. */
static struct ph_bytes makers_of(const struct setting *setting, const struct ph_acl_reading *acl,
                                 struct ph_arena *arena)
{
    struct ph_account_states *states = ph_mailboxes_account_states(setting->mailboxes);
    const struct ph_uuid *mailbox = &setting->row.id;
    struct ph_bytes makers = ph_makers_of_user(states, setting->maker, arena);
    for (size_t i = 0; i < acl->count; i++) {
        const struct ph_bytes stored = acl->rows[i].identifier;
        const unsigned rights = ph_rights_of_row(acl->rows[i].rights);
        const struct ph_bytes givers =
            ph_makers_get(states, ph_makers_name(setting->owner, mailbox, stored, arena), arena);
        if (givers.len > 0 && (rights & PH_RIGHT_ADMINISTER) != 0 && names_maker(setting, stored) &&
            !ph_acl_is_held(setting->mailboxes, setting->owner, mailbox, stored, rights)) {
            makers = ph_makers_join(makers, givers, arena);
        }
    }
    return makers;
}

static struct makers plan_makers(const struct setting *setting, const struct ph_acl_reading *acl,
                                 unsigned had, unsigned rights, struct ph_arena *arena)
{
    struct ph_account_states *states = ph_mailboxes_account_states(setting->mailboxes);
    const struct ph_uuid *mailbox = &setting->row.id;
    const struct ph_bytes name = ph_makers_name(setting->owner, mailbox, setting->identifier, arena);
    const struct ph_bytes old = ph_makers_get(states, name, arena);
    const bool has_maker = ph_id_is_set(setting->maker);
    const struct ph_bytes added =
        has_maker && (rights & ~had) != 0 && !ph_acl_is_negative(setting->identifier)
            ? makers_of(setting, acl, arena)
            : PH_BYTES("");
    const struct ph_bytes all = ph_makers_join(old, added, arena);
    const bool is_replaced =
        !setting->is_copy && (had == 0 || rights == 0 || (!has_maker && setting->how == PH_ACL_REPLACE));
    return (struct makers){name, all, is_replaced ? added : all};
}

static int set_once(const struct setting *setting, struct ph_error *err)
{
    struct ph_db *db = setting->mailboxes->db;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct ph_acl_reading reading = {.arena = &arena};
    struct ph_bytes was = {NULL, 0};
    int result = ph_store_acl_list(db, &setting->row.id, ph_acl_add_row, &reading, err);
    bool has_entry = false;
    size_t count = 0; /* without those whose id has ended, which nobody can remove */
    for (size_t i = 0; result == PH_OK && i < reading.count; i++) {
        count += ph_acl_entry_of(setting->mailboxes, reading.rows[i].identifier, &arena).identifier.len > 0;
        if (ph_bytes_eq(reading.rows[i].identifier, setting->identifier)) {
            has_entry = true;
            was = reading.rows[i].rights;
        }
    }
    const struct ph_uuid *mailbox = &setting->row.id;
    unsigned had = ph_rights_of_row(was);
    had = ph_acl_is_held(setting->mailboxes, setting->owner, mailbox, setting->identifier, had) ? 0 : had;
    unsigned rights = setting->how == PH_ACL_ADD      ? had | setting->rights
                      : setting->how == PH_ACL_REMOVE ? had & ~setting->rights
                                                      : setting->rights;
    if (result == PH_OK && !has_entry && rights != 0 && count >= PH_ACL_ENTRIES_MAX) {
        result = ph_fail(err, PH_ELIMIT, "a mailbox can have at most %d ACL entries", PH_ACL_ENTRIES_MAX);
    }
    if (result == PH_OK && (!setting->is_copy || (rights & ~had) == 0)) {
        result = approve(setting->mailboxes, setting->owner, mailbox, setting->identifier, rights, err);
    }
    if (result == PH_OK && setting->mailboxes->accounts != NULL &&
        ((ph_rights_of_row(was) & ~rights) != 0 || setting->may_be_coming)) {
        struct ph_granted share = {
            PH_RECORD_SHARES, ph_owner_address(setting->mailboxes, setting->owner),
            ph_acl_entry_of(setting->mailboxes, setting->identifier, &arena).identifier};
        (void)ph_acl_is_group(share.key, &share.key);
        result = ph_withdrawn_note(setting->mailboxes->accounts, &share, err);
    }
    struct ph_account_states *states = ph_mailboxes_account_states(setting->mailboxes);
    const struct makers makers = plan_makers(setting, &reading, had, rights, &arena);
    result = result == PH_OK ? ph_makers_set(states, makers.name, makers.during, err) : result;
    if (result == PH_OK && (has_entry || rights != 0 || setting->may_be_coming)) {
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        if (rights == 0) {
            ph_store_acl_remove(&plan, &setting->row.id, setting->identifier);
        } else {
            const struct ph_acl_row row = {setting->identifier, write_rights(rights, &arena)};
            ph_store_acl_put(&plan, &setting->row.id, &row, was);
        }
        char id[PH_UUID_TEXT_LEN + 1];
        ph_uuid_format(&setting->row.id, id);
        ph_account_announce_with(states, &plan, PH_ACCOUNT_RIGHTS_CHANGED, ph_bytes_str(id));
        result = ph_db_apply(db, &plan, err);
    }
    result = result == PH_OK ? ph_makers_set(states, makers.name, makers.after, err) : result;
    if (result == PH_OK && had != 0 && had != rights && !ph_acl_is_negative(setting->identifier)) {
        result = ph_epoch_withdraw(states, setting->owner, PH_RECORD_SHARES,
                                   ph_acl_item(mailbox, setting->identifier, had, &arena), err);
    }
    free(reading.rows);
    ph_arena_fini(&arena);
    return result;
}

/* Like set_once, with retries, and keeps the record of the groups that have entries. */
static int set_entry(const struct setting *setting, struct ph_error *err)
{
    struct ph_bytes group;
    const bool is_group = ph_acl_is_group(setting->identifier, &group);
    const bool gives_to_group = is_group && setting->how != PH_ACL_REMOVE && setting->rights != 0;
    unsigned tries = 0;
    int result = gives_to_group ? ph_granted_group_add(setting->mailboxes, ph_id_stored(group), err) : PH_OK;
    while (result == PH_OK && (result = set_once(setting, err)) == PH_ECONFLICT && ++tries < TRIES_MAX) {
        result = PH_OK;
    }
    if (result != PH_OK) {
        return result;
    }
    tell(setting->mailboxes, &setting->row.id);
    announce(setting->mailboxes, &setting->row.id, setting->identifier);
    if (gives_to_group) {
        return ph_granted_group_add(setting->mailboxes, ph_id_stored(group), err);
    }
    return is_group ? ph_granted_groups_prune(setting->mailboxes, err) : PH_OK;
}

static int check_group(struct ph_mailboxes *mailboxes, struct ph_id group, struct ph_error *err)
{
    const struct ph_bytes address = ph_owner_address(mailboxes, group);
    const int result =
        ph_id_is_current(ph_mailboxes_account_states(mailboxes), group) && mailboxes->accounts != NULL
            ? ph_group_check(mailboxes->accounts, address, err)
            : PH_ENOTFOUND;
    return result == PH_ENOTFOUND ? ph_fail(err, PH_EINVALID, "group %.*s does not exist or has no members",
                                            (int)address.len, (const char *)address.ptr)
                                  : result;
}

/* Who is given something is somebody: a name with a slip in it would be given what its first owner gets. */
static int check_identifier(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                            struct ph_bytes stored, struct ph_id owner, bool gives, struct ph_error *err)
{
    if (ph_bytes_eq(ph_acl_whom(stored), owner.text)) {
        return ph_fail(err, PH_EINVALID, "the owner always has all rights");
    }
    if (!gives) {
        return PH_OK;
    }
    if (ph_bytes_eq(ph_acl_whom(stored), PH_ACL_ANYONE)) {
        bool may = ph_acl_is_negative(stored) || mailboxes->shares_with_anyone || access->is_administrator;
        return may ? PH_OK
                   : ph_fail(err, PH_EDENIED,
                             "sharing with \"anyone\" is disabled: see imap.share_with_anyone");
    }
    const struct ph_id who = ph_id_stored(ph_acl_holder_in(stored));
    const struct ph_bytes address = ph_owner_address(mailboxes, who);
    struct ph_bytes group;
    PH_TRY(mailboxes->accounts == NULL
               ? PH_OK
               : ph_domains_check_together(mailboxes->accounts, ph_owner_address(mailboxes, owner), address,
                                           err));
    if (ph_acl_is_group(stored, &group)) {
        return check_group(mailboxes, who, err);
    }
    const int result = ph_id_is_current(ph_mailboxes_account_states(mailboxes), who)
                           ? ph_store_user_check(mailboxes->db, who, err)
                           : PH_ENOTFOUND;
    return result == PH_ENOTFOUND ? ph_fail(err, PH_EINVALID, "user %.*s does not exist", (int)address.len,
                                            (const char *)address.ptr)
                                  : result;
}

/* Finds the mailbox of SETTING, and checks that ACCESS may change its list. */
static int begin_setting(struct setting *setting, const struct ph_access *access, struct ph_id user,
                         struct ph_bytes name, struct ph_arena *arena, struct ph_error *err)
{
    setting->owner = user;
    setting->is_copy = access->is_copy;
    setting->maker = ph_rights_are_owners(access, user) ? PH_NO_ID : access->user;
    PH_TRY(
        ph_acl_find(setting->mailboxes, access, user, name, PH_RIGHT_ADMINISTER, arena, &setting->row, err));
    return setting->mailboxes->caps.acl_is_read_only
               ? ph_fail(err, PH_EINVALID, "in a keyspace shared with James, change rights through James")
               : PH_OK;
}

static int apply_setting(struct setting *setting, const struct ph_access *access, struct ph_id user,
                         struct ph_arena *arena, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = setting->mailboxes;
    const enum ph_acl_how how = setting->how;
    const bool gives = how != PH_ACL_REMOVE && setting->rights != 0;
    const bool shares = gives && !ph_acl_is_negative(setting->identifier);
    PH_TRY(check_identifier(mailboxes, access, setting->identifier, user, gives, err));
    PH_TRY(shares ? ph_catalog_check_replicated(mailboxes, &setting->row, err) : PH_OK);
    if (!gives && how != PH_ACL_ADD && mailboxes->caps.writes_arrive_late) {
        /* Only what could have been given: a withdrawal leaves tombstones, some of them where every user reads. */
        struct ph_error refusal = {0};
        int refused = check_identifier(mailboxes, access, setting->identifier, user, true, &refusal);
        setting->may_be_coming = refused != PH_EINVALID && refused != PH_EDENIED;
    }
    if (ph_rights_are_owners(access, user)) {
        struct ph_mailbox made; /* an INBOX that is found as if it existed */
        PH_TRY(ph_mailbox_open_made(mailboxes, access, user, setting->row.name, arena, &made, err));
        setting->row.id = made.id;
    }
    PH_TRY(set_entry(setting, err));
    if (shares) {
        PH_TRY(ph_subscription_grant(mailboxes, access,
                                     &(struct ph_mailbox){.id = setting->row.id, .user = user}, true, err));
    }
    return PH_OK;
}

static int report_setting(int result, struct ph_error *err)
{
    return result == PH_ECONFLICT
               ? ph_fail(err, PH_EBUSY,
                         "the mailbox was deleted, or its ACL keeps being changed concurrently")
               : result;
}

int ph_acl_set(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
               struct ph_bytes name, struct ph_bytes identifier, enum ph_acl_how how, unsigned rights,
               struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct setting setting = {.mailboxes = mailboxes, .how = how, .rights = rights};
    PH_TRY(begin_setting(&setting, access, user, name, &arena, err));
    PH_TRY(ph_acl_resolve(mailboxes, identifier, user, &arena, &setting.identifier, err));
    return report_setting(apply_setting(&setting, access, user, &arena, err), err);
}

int ph_acl_set_stored(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                      struct ph_bytes name, struct ph_bytes stored, enum ph_acl_how how, unsigned rights,
                      struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct setting setting = {.mailboxes = mailboxes, .identifier = stored, .how = how, .rights = rights};
    PH_TRY(begin_setting(&setting, access, user, name, &arena, err));
    return report_setting(apply_setting(&setting, access, user, &arena, err), err);
}

bool ph_acl_is_shared_account(const struct ph_mailboxes *mailboxes, struct ph_id user)
{
    return ph_mailboxes_account_states(mailboxes) != NULL &&
           ph_account_state_get(ph_mailboxes_account_states(mailboxes), PH_ACCOUNT_SHARED, user.text, NULL,
                                NULL);
}

static int inherit_makers(struct ph_mailboxes *mailboxes, struct ph_id owner, const struct ph_uuid *parent,
                          const struct ph_uuid *mailbox, struct ph_bytes stored, struct ph_error *err)
{
    struct ph_account_states *states = ph_mailboxes_account_states(mailboxes);
    PH_LOCAL_ARENA(arena);
    return ph_makers_set(states, ph_makers_name(owner, mailbox, stored, &arena),
                         ph_makers_get(states, ph_makers_name(owner, parent, stored, &arena), &arena), err);
}

int ph_acl_inherit(struct ph_mailboxes *mailboxes, struct ph_id owner, const struct ph_uuid *parent,
                   const struct ph_uuid *mailbox, struct ph_error *err)
{
    if (mailboxes->caps.acl_is_read_only) {
        return PH_OK; /* James takes back only what its events have given */
    }
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct ph_acl_reading reading = {.arena = &arena};
    int result = ph_store_acl_list(mailboxes->db, parent, ph_acl_add_row, &reading, err);
    if (result == PH_OK && reading.count > 0) {
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        for (size_t i = 0; result == PH_OK && i < reading.count; i++) {
            const struct ph_acl_row *row = &reading.rows[i];
            const unsigned rights = ph_rights_of_row(row->rights);
            if (!ph_acl_is_held(mailboxes, owner, parent, row->identifier, rights)) {
                result = inherit_makers(mailboxes, owner, parent, mailbox, row->identifier, err);
                result = result == PH_OK ? approve(mailboxes, owner, mailbox, row->identifier, rights, err)
                                         : result;
                ph_store_acl_put(&plan, mailbox, row, (struct ph_bytes){NULL, 0});
            }
        }
        result = result == PH_OK && plan.count > 0 ? ph_db_apply(mailboxes->db, &plan, err) : result;
        ph_shares_forget(mailboxes);
    }
    free(reading.rows);
    ph_arena_fini(&arena);
    return result;
}

int ph_acl_hide_from_deputies(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                              struct ph_error *err)
{
    if (ph_mailboxes_account_states(mailboxes) == NULL || mailboxes->caps.acl_is_read_only ||
        ph_mailbox_name_is_inbox(row->name)) {
        return PH_OK;
    }
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct setting setting = {
        .mailboxes = mailboxes, .row = *row, .how = PH_ACL_REPLACE, .rights = PH_RIGHTS_ALL};
    int result = PH_OK;
    for (const struct ph_deputation *item = ph_deputies_of(mailboxes->accounts, row->user, &arena);
         item != NULL && result == PH_OK; item = item->next) {
        setting.identifier =
            ph_bytes_str(ph_arena_printf(&arena, "-%s", ph_arena_strdup(&arena, item->user.text)));
        result = set_entry(&setting, err);
    }
    ph_arena_fini(&arena);
    return result;
}

struct copying {
    struct ph_mailboxes *mailboxes;
    struct ph_bytes from;
    struct ph_bytes to;
    struct ph_error *err;
};

static int copy_entry(const struct ph_mailbox_row *row, void *ctx)
{
    const struct copying *c = ctx;
    const struct ph_id who = ph_id_stored(ph_acl_holder_in(c->to));
    if (ph_id_eq(who, row->user) || !ph_id_is_current(ph_mailboxes_account_states(c->mailboxes), row->user) ||
        ph_domains_are_apart(c->mailboxes->accounts, ph_owner_address(c->mailboxes, row->user),
                             ph_owner_address(c->mailboxes, who))) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_acl_reading reading = {.arena = &arena};
    struct setting setting = {c->mailboxes, *row, c->to, PH_ACL_ADD, .owner = row->user};
    const int result = ph_store_acl_list(c->mailboxes->db, &row->id, ph_acl_add_row, &reading, c->err);
    for (size_t i = 0; i < reading.count; i++) {
        if (ph_bytes_eq(reading.rows[i].identifier, c->from)) {
            setting.rights = ph_rights_of_row(reading.rows[i].rights);
        }
    }
    free(reading.rows);
    setting.is_copy = ph_acl_is_held(c->mailboxes, row->user, &row->id, c->from, setting.rights);
    return result == PH_OK && setting.rights != 0 ? set_entry(&setting, c->err) : result;
}

int ph_acl_copy_entries(struct ph_mailboxes *mailboxes, struct ph_bytes from, struct ph_bytes to,
                        struct ph_error *err)
{
    return mailboxes->caps.acl_is_read_only
               ? PH_OK
               : ph_granted_mailboxes(mailboxes, from, copy_entry,
                                      &(struct copying){mailboxes, from, to, err}, err);
}

/* ---- A lockdown ---- */

struct stopping {
    struct ph_mailboxes *mailboxes;
    struct ph_error *err;
};

/* Sessions that have the mailbox selected are told in either case. */
static int stop_entry(const struct ph_mailbox *mailbox, const struct ph_acl_entry *entry, void *ctx)
{
    const struct stopping *stopping = ctx;
    struct ph_mailboxes *mailboxes = stopping->mailboxes;
    if (mailboxes->caps.acl_is_read_only) {
        const struct setting setting = {
            mailboxes, {.id = mailbox->id}, entry->stored, PH_ACL_REPLACE, .owner = mailbox->user};
        return set_entry(&setting, stopping->err);
    }
    tell(mailboxes, &mailbox->id);
    announce(mailboxes, &mailbox->id, entry->stored);
    return PH_OK;
}

int ph_acl_lock_down(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_error *err)
{
    struct stopping stopping = {mailboxes, err};
    PH_TRY(ph_acl_list_given(mailboxes, user, stop_entry, &stopping, err));
    return ph_acl_list_made(mailboxes, user, stop_entry, &stopping, err);
}

/* ---- A user who goes ---- */

struct forgetting {
    struct ph_bytes identifier;
    struct ph_plan *plan;
};

static int forget_one(const struct ph_uuid *mailbox, void *ctx)
{
    struct forgetting *forgetting = ctx;
    ph_store_acl_remove(forgetting->plan, mailbox, forgetting->identifier);
    return forgetting->plan->count >= REMOVED_AT_ONCE ? 1 : 0;
}

static int forget_some(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    (void)index;
    int result = ph_store_acl_mailboxes_take(rows, forget_one, ctx, err);
    return result == 1 ? PH_OK : result;
}

static int forget(struct ph_mailboxes *mailboxes, struct ph_bytes identifier, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    struct ph_value params[1];
    const struct ph_db_read read = ph_store_acl_mailboxes_read(identifier, params);
    int result;
    ph_arena_init(&arena, 0);
    do {
        ph_arena_reset(&arena);
        ph_plan_init(&plan, &arena);
        struct forgetting forgetting = {identifier, &plan};
        result = ph_db_query_each(mailboxes->db, &read, 1, NULL, forget_some, &forgetting, err);
        if (result == PH_OK && plan.count > 0) {
            result = ph_db_apply(mailboxes->db, &plan, err);
        }
    } while (result == PH_OK && plan.count > 0);
    ph_arena_fini(&arena);
    return result;
}

int ph_acl_forget_user(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_error *err)
{
    PH_LOCAL_BUF(negative, SIZE_MAX);
    ph_buf_byte(&negative, '-');
    ph_buf_bytes(&negative, user.text);
    int result = forget(mailboxes, user.text, err);
    if (result == PH_OK) {
        result = forget(mailboxes, ph_buf_view(&negative), err);
    }
    ph_shares_forget(mailboxes);
    return result == PH_OK ? ph_granted_groups_prune(mailboxes, err) : result;
}
