/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Opens, creates and lists the mailboxes of a user.
 */
#include "mailbox/mailbox.h"

#include "mailbox/acl/acl.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/name.h"
#include "mailbox/news.h"
#include "mailbox/separator.h"
#include "mailbox/tree/catalog.h"
#include "mailbox/tree/name_locks.h"
#include "mailbox/tree/notes.h"
#include "mailbox/tree/spelling.h"
#include "mailbox/tree/uses.h"

int ph_mailbox_open(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                    struct ph_bytes name, struct ph_arena *arena, struct ph_mailbox *out_mailbox,
                    struct ph_error *err)
{
    struct ph_bytes canonical;
    int result = ph_mailbox_name_resolve(mailboxes, user, name, arena, &canonical, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_mailbox_row row;
    bool exists;
    result = ph_rights_find_now(mailboxes, access, user, canonical, 0, &row, &exists, err);
    if (result == PH_OK) {
        *out_mailbox = (struct ph_mailbox){row.id, ph_id_copy(arena, user), canonical, row.uid_validity};
    }
    return result;
}

/* ---- Making ---- */

/* USES NULL: nothing is said of what it is for. */
static int create(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                  struct ph_bytes name, const unsigned *uses, bool is_new, struct ph_error *err)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct ph_bytes canonical = {NULL, 0};
    struct ph_uuid parent;
    bool has_parent = false;
    int result = is_new ? ph_mailbox_name_resolve(mailboxes, user, name, &arena, &canonical, err)
                        : ph_mailbox_name_canonical(name, &arena, &canonical, err);
    result = result == PH_OK && is_new ? ph_mailbox_name_check_new(canonical, err) : result;
    if (result == PH_OK) {
        result = ph_mailbox_check_parent(mailboxes, access, user, canonical, &parent, &has_parent, err);
    }
    if (result == PH_OK && mailboxes->caps.acl_is_read_only && !ph_rights_are_owners(access, user)) {
        result =
            ph_fail(err, PH_EDENIED, "only the owner can create mailboxes in a keyspace shared with James");
    }
    if (result == PH_OK) {
        struct ph_mailbox_row row = {.user = user, .name = canonical};
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);

        ph_names_lock(mailboxes->name_locks, user);
        result = ph_catalog_create(mailboxes, &row, (struct ph_mailbox_creation){.if_exists = PH_ECONFLICT},
                                   &plan, err);
        if (result == PH_OK) {
            ph_news_named(mailboxes, &plan, user, &(struct ph_feed_name){PH_FEED_CREATED, canonical, {0}});
            result = ph_note_name_change(mailboxes, user, &row.id, PH_BYTES(""), canonical, &plan, err);
        }
        if (result == PH_OK && uses != NULL) {
            const struct ph_mailbox made = {row.id, user, canonical, row.uid_validity};
            result = ph_uses_set(mailboxes, access, &made, *uses, &plan, err);
        }
        if (result == PH_OK) {
            result = ph_db_apply(mailboxes->db, &plan, err);
        }
        ph_names_unlock(mailboxes->name_locks, user);
        if (result == PH_OK && has_parent && is_new) {
            result = ph_acl_inherit(mailboxes, user, &parent, &row.id, err);
        } else if (result == PH_OK && !is_new) {
            result = ph_acl_hide_from_deputies(mailboxes, &row, err);
        }
    }
    if (result == PH_ECONFLICT) {
        const struct ph_bytes address = ph_owner_address(mailboxes, user);
        struct ph_bytes shown = ph_mailbox_name_shown(canonical, ph_mailboxes_separator(mailboxes), &arena);
        (void)ph_fail(err, result, "mailbox %.*s of %.*s already exists", (int)shown.len,
                      (const char *)shown.ptr, (int)address.len, (const char *)address.ptr);
    }
    ph_arena_fini(&arena);
    return result;
}

int ph_mailbox_create(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                      struct ph_bytes name, struct ph_error *err)
{
    return create(mailboxes, access, user, name, NULL, true, err);
}

int ph_mailbox_create_again(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                            struct ph_bytes name, struct ph_error *err)
{
    return create(mailboxes, access, user, name, NULL, false, err);
}

int ph_mailbox_create_for(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                          struct ph_bytes name, unsigned uses, struct ph_error *err)
{
    return create(mailboxes, access, user, name, &uses, true, err);
}

/* ---- Listing ---- */

struct listing {
    int (*each)(const struct ph_mailbox *mailbox, void *ctx);
    void *ctx;
};

static int list_other(const struct ph_mailbox_row *row, void *ctx)
{
    const struct listing *listing = ctx;
    if (ph_mailbox_name_is_inbox(row->name)) {
        return 0;
    }
    const struct ph_mailbox mailbox = {row->id, row->user, row->name, row->uid_validity};
    return listing->each(&mailbox, listing->ctx);
}

int ph_mailbox_list(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                    int (*each)(const struct ph_mailbox *mailbox, void *ctx), void *ctx, struct ph_error *err)
{
    int result = ph_rights_check_owner(access, user, err);
    struct ph_mailbox_row inbox;
    bool exists = false;
    if (result == PH_OK) {
        result = ph_mailbox_find(mailboxes, user, PH_BYTES("INBOX"), &inbox, &exists, err);
    }
    if (result == PH_OK) {
        const struct ph_mailbox mailbox = {inbox.id, user, inbox.name, inbox.uid_validity};
        result = each(&mailbox, ctx);
    }
    if (result != PH_OK) {
        return result;
    }
    struct listing listing = {.each = each, .ctx = ctx};
    return ph_catalog_list(mailboxes, user, list_other, &listing, err);
}
