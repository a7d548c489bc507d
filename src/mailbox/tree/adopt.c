/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/tree/adopt.h"

#include <stdlib.h>

#include "account/account_state.h"
#include "base/local.h"
#include "mailbox/acl/acl.h"
#include "mailbox/acl/shares.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/name.h"
#include "mailbox/news.h"
#include "mailbox/tree/adopt_skip.h"
#include "mailbox/tree/catalog.h"
#include "mailbox/tree/notes.h"
#include "mailbox/tree/spelling.h"
#include "mailbox/tree/uid_validity.h"
#include "store/mailbox/import_state.h"
#include "store/mailbox/path_renew.h"
#include "store/message/id.h"

struct adopting {
    struct ph_mailboxes *mailboxes;
    struct ph_mailbox_row row;
    bool is_restore;
    bool is_after_export;
    bool exists;
    bool is_empty;
    bool is_same;     /* as an import before */
    bool is_exported; /* the source's UIDs came from here */
    bool was_renewed; /* adopted before, but its UIDVALIDITY has changed since */
    struct ph_import_state before;
    struct ph_import_state wanted;
};

static int look(struct adopting *a, struct ph_error *err)
{
    struct ph_pop3_entry *entries;
    size_t count;
    struct ph_db *db = a->mailboxes->db;
    int result = ph_listing_read(a->mailboxes, &a->row.id, 1, &entries, &count, NULL, NULL, err);
    free(entries);
    if (result == PH_OK && count == 0) {
        struct ph_uuid id;
        result = ph_store_message_id_first(db, &a->row.id, &id, 1, &count, err);
    }
    a->is_empty = count == 0;
    if (result == PH_OK) {
        struct ph_error absent;
        result = ph_store_import_get(db, &a->row.id, &a->before, &absent);
        const bool was_adopted = result == PH_OK && a->before.uid_validity == a->wanted.uid_validity;
        a->is_exported = a->is_after_export && a->row.uid_validity == a->wanted.uid_validity;
        a->is_same = (was_adopted || a->is_exported) && a->row.uid_validity == a->wanted.uid_validity;
        a->before.uid_limit = was_adopted ? a->before.uid_limit : 0;
        a->was_renewed = was_adopted && !a->is_same;
        if (result == PH_ENOTFOUND) {
            result = PH_OK;
        } else if (result != PH_OK) {
            *err = absent;
        }
    }
    return result;
}

/* Reads both rows of a mailbox from every datacenter. Read repair stores them there before an announcement or an imported UID arrives. */
static int replicate(struct ph_db *db, const struct ph_mailbox_row *row, struct ph_arena *arena,
                     struct ph_error *err)
{
    struct ph_mailbox_row by_name = *row;
    struct ph_mailbox_row by_id = *row;
    struct ph_error cause = {0};
    int result = ph_store_mailbox_get(db, &by_name, &cause);
    if (result == PH_OK || result == PH_ENOTFOUND) {
        result = ph_store_mailbox_get_by_id(db, arena, &by_id, &cause);
    }
    if (result != PH_OK && result != PH_ENOTFOUND) {
        *err = cause;
        return result;
    }
    return PH_OK;
}

/* Applies PLAN, which replaces the UIDVALIDITY of ROW, and notifies the caches and sessions of all servers. */
static int apply_uid_validity(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                              struct ph_plan *plan, struct ph_error *err)
{
    int result = ph_db_apply(mailboxes->db, plan, err);
    if (result == PH_OK && ph_db_reads_everywhere()) {
        result = replicate(mailboxes->db, row, plan->arena, err);
    }
    ph_path_cache_drop(mailboxes->paths, row);
    ph_shares_forget(mailboxes);
    ph_uid_validity_note_change(mailboxes, row->user);
    /* A plan that failed may have been applied. */
    struct ph_plan announcement;
    ph_plan_init(&announcement, plan->arena);
    ph_account_announce_with(ph_mailboxes_account_states(mailboxes), &announcement,
                             PH_ACCOUNT_VALIDITY_CHANGED, row->user.text);
    struct ph_error ignored = {0};
    const int announced = announcement.count > 0
                              ? ph_db_apply(mailboxes->db, &announcement, result == PH_OK ? err : &ignored)
                              : PH_OK;
    return result == PH_OK ? announced : result;
}

/* The mailbox as it is wanted. PH_ECONFLICT: it was made, or got a message, since we looked. */
static int write_down(struct adopting *a, struct ph_arena *arena, struct ph_error *err)
{
    struct ph_plan plan;
    ph_plan_init(&plan, arena);
    bool takes_over =
        a->wanted.uid_validity != 0 && (!a->exists || a->is_empty) && !a->is_same && !a->was_renewed;
    if (takes_over) {
        a->row.uid_validity = a->wanted.uid_validity;
        ph_uid_validity_adopt(a->mailboxes, a->row.uid_validity, &plan);
    }
    int result = PH_OK;
    if (!a->exists) {
        const struct ph_mailbox_creation how = {.if_exists = PH_ECONFLICT,
                                                .uid_validity = takes_over ? a->wanted.uid_validity : 0};
        result = ph_catalog_create(a->mailboxes, &a->row, how, &plan, err);
        ph_news_named(a->mailboxes, &plan, a->row.user,
                      &(struct ph_feed_name){PH_FEED_CREATED, a->row.name, {0}});
    } else if (takes_over) {
        ph_store_mailbox_set_uid_validity(&plan, &a->row);
    }
    result = result != PH_OK || a->exists ? result
                                          : ph_note_name_change(a->mailboxes, a->row.user, &a->row.id,
                                                                PH_BYTES(""), a->row.name, &plan, err);
    if (result == PH_OK && (takes_over || a->is_same)) {
        uint64_t old_limit = a->is_exported ? a->wanted.uid_limit
                             : a->is_same   ? a->before.uid_limit
                                            : UINT64_MAX;
        struct ph_import_state state = {a->wanted.uid_validity,
                                        a->is_same ? a->before.uid_limit : a->wanted.uid_limit};
        struct ph_value *limit = ph_store_import_put(&plan, &a->row.id, &state);
        if (!a->is_same || a->wanted.uid_limit > a->before.uid_limit) {
            PH_TRY(a->is_same ? ph_unissued_raise_limit(a->mailboxes->db, &a->row.id, &old_limit, err)
                              : PH_OK);
            result = a->mailboxes->uids->reserve(a->mailboxes->uids, &plan, &a->row.id, old_limit,
                                                 a->wanted.uid_limit, limit, err);
        }
        ph_path_cache_drop(a->mailboxes->paths, &a->row);
    }
    if (result == PH_OK && a->exists && takes_over) {
        result = apply_uid_validity(a->mailboxes, &a->row, &plan, err);
    } else if (result == PH_OK && plan.count > 0) {
        result = ph_db_apply(a->mailboxes->db, &plan, err);
        ph_path_cache_drop(a->mailboxes->paths, &a->row);
        ph_shares_forget(a->mailboxes); /* which have the UIDVALIDITY too */
    }
    return result == PH_OK && a->is_restore && !a->exists
               ? ph_acl_hide_from_deputies(a->mailboxes, &a->row, err)
               : result;
}

static int adopt(struct adopting *a, struct ph_id user, struct ph_bytes name, bool is_dry,
                 struct ph_arena *arena, struct ph_error *err)
{
    int result = ph_mailbox_find_now(a->mailboxes, user, name, &a->row, &a->exists, err);
    if (result == PH_ENOTFOUND) {
        ph_mailbox_row_new(a->mailboxes, user, name, &a->row);
        a->exists = false;
        result = ph_mailbox_choose_id(a->mailboxes, &a->row, err);
    }
    a->is_empty = true;
    if (result == PH_OK && a->exists) {
        result = look(a, err);
    }
    return result == PH_OK && !is_dry ? write_down(a, arena, err) : result;
}

int ph_mailbox_renew_uid_validity(struct ph_mailboxes *mailboxes, struct ph_mailbox *mailbox,
                                  struct ph_error *err)
{
    struct ph_mailbox_row row = {mailbox->id, mailbox->user, mailbox->name, 0};
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    ph_uid_validity_give(mailboxes, &row, &plan);
    /* The adopted value need not come from a clock. */
    if (row.uid_validity <= mailbox->uid_validity && mailbox->uid_validity < UINT32_MAX) {
        row.uid_validity = mailbox->uid_validity + 1;
    }
    ph_store_mailbox_replace_uid_validity(&plan, &row, mailboxes->caps.has_transactions);
    const int result = apply_uid_validity(mailboxes, &row, &plan, err);
    ph_arena_fini(&arena);
    if (result == PH_OK) {
        mailbox->uid_validity = row.uid_validity;
    }
    return result;
}

int ph_mailbox_adopt(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                     struct ph_bytes name, uint32_t uid_validity, uint64_t uid_next, unsigned flags,
                     struct ph_arena *arena, struct ph_adoption *out_adoption, struct ph_error *err)
{
    const bool is_dry = (flags & PH_ADOPT_DRY) != 0;
    int result = ph_rights_check_owner(access, user, err);
    struct ph_bytes canonical;
    if (result == PH_OK) {
        result = (flags & PH_ADOPT_RESTORE) != 0
                     ? ph_mailbox_name_canonical(name, arena, &canonical, err)
                     : ph_mailbox_name_resolve(mailboxes, user, name, arena, &canonical, err);
    }
    if (result != PH_OK) {
        return result;
    }
    struct adopting a;
    int attempts = 0;
    do {
        a = (struct adopting){.mailboxes = mailboxes,
                              .is_restore = (flags & PH_ADOPT_RESTORE) != 0,
                              .is_after_export = (flags & PH_ADOPT_AFTER_EXPORT) != 0,
                              .wanted = {uid_validity, uid_next == 0 ? 0 : uid_next - 1}};
        result = adopt(&a, user, canonical, is_dry, arena, err);
    } while (result == PH_ECONFLICT && ++attempts < 3);
    if (result != PH_OK) {
        return result;
    }
    *out_adoption = (struct ph_adoption){
        .mailbox = {a.row.id, ph_id_copy(arena, user), canonical, a.row.uid_validity},
        .exists = a.exists,
        .keeps_uids = uid_validity != 0 && !a.was_renewed && (!a.exists || a.is_empty || a.is_same),
    };
    if (out_adoption->keeps_uids && !is_dry) {
        struct ph_import_state state = {0};
        result = ph_store_import_get(mailboxes->db, &a.row.id, &state, err);
        out_adoption->uid_limit = state.uid_limit;
        /* The limit could not be raised, so UIDs above it have been assigned here. */
        out_adoption->is_renewed = result == PH_OK && a.is_same && state.uid_limit < a.wanted.uid_limit;
    }
    if (out_adoption->is_renewed) {
        out_adoption->keeps_uids = false;
        out_adoption->uid_limit = 0;
        result = ph_mailbox_renew_uid_validity(mailboxes, &out_adoption->mailbox, err);
    }
    return result;
}
