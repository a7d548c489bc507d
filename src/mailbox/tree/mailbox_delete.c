/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Deleting a mailbox with what is in it, and all of a user's.
 *
 * Every datacenter is asked first: what another has put into it would be left where no name leads, and the vault would not have it.
 */
#include <stdlib.h>

#include "account/records.h"
#include "base/local.h"
#include "base/mem.h"
#include "mailbox/acl/acl.h"
#include "mailbox/acl/makers.h"
#include "mailbox/acl/shares.h"
#include "mailbox/changes/log.h"
#include "mailbox/counts/counts.h"
#include "mailbox/email/email_index.h"
#include "mailbox/hidden.h"
#include "mailbox/history.h"
#include "mailbox/listener.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/message/removal.h"
#include "mailbox/name.h"
#include "mailbox/news.h"
#include "mailbox/owner.h"
#include "mailbox/tree/catalog.h"
#include "mailbox/tree/deleted_logs.h"
#include "mailbox/tree/derived.h"
#include "mailbox/tree/mailbox_delete-private.h"
#include "mailbox/tree/spelling.h"
#include "mailbox/tree/uses.h"
#include "mailbox/user/devices.h"
#include "mailbox/user/duplicates.h"
#include "mailbox/user/quota.h"
#include "mailbox/user/scripts.h"
#include "net/pool.h"
#include "store/cluster/catch_up.h"
#include "store/cluster/pop3_floor.h"
#include "store/mailbox/acl.h"
#include "store/mailbox/status.h"
#include "store/mailbox/subscription.h"
#include "store/message/id.h"

enum { REMOVE_TRIES_MAX = 16, PAUSE_STEP_US = 30 * 1000, REOPENED_AFTER_US = 60 * 1000 * 1000 };

/* PAGE, unless NULL, lists them: its rows go also where they have no message, or are the second of one. */
int ph_mailbox_expunge_ids(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                           const struct ph_message_page *page, const struct ph_uuid *ids, size_t count,
                           bool has_late, struct ph_error *err)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 64U << 10);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    size_t found;
    int result = ph_expunge(mailboxes, mailbox, ids, count, has_late, &plan, &found, err);
    if (result == PH_OK) {
        result = ph_db_apply(mailboxes->db, &plan, err);
    }
    if (result == PH_OK && page != NULL && found < page->count) {
        ph_plan_init(&plan, &arena);
        for (size_t i = 0; i < page->count; i++) {
            ph_store_message_id_remove(&plan, &mailbox->id, page->list[i].uid, &page->list[i].message_id);
        }
        result = ph_db_apply(mailboxes->db, &plan, err);
    }
    ph_arena_fini(&arena);
    return result;
}

/* The first messages that some table knows of; a mailbox that came from elsewhere may be in one and not the other. */
int ph_mailbox_first_ids(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                         struct ph_uuid *out_ids, size_t *out_count, struct ph_pop3_floor *out_floor,
                         struct ph_error *err)
{
    struct ph_pop3_entry *entries;
    int result =
        ph_listing_read(mailboxes, mailbox, PH_EXPUNGE_CHUNK, &entries, out_count, NULL, out_floor, err);
    if (result == PH_OK && *out_count == 0) {
        result = ph_store_message_id_first(mailboxes->db, mailbox, out_ids, PH_EXPUNGE_CHUNK, out_count, err);
    } else if (result == PH_OK) {
        for (size_t i = 0; i < *out_count; i++) {
            out_ids[i] = entries[i].message_id;
        }
    }
    free(entries);
    return result;
}

static int refuse_message(const struct ph_uuid *id, const struct ph_message_row *row, void *ctx,
                          struct ph_error *err)
{
    (void)id;
    (void)ctx;
    return row == NULL ? PH_OK : ph_fail(err, PH_ECONFLICT, "a new message arrived in the mailbox");
}

int ph_mailbox_check_empty(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                           struct ph_error *err)
{
    struct ph_uuid *ids = ph_alloc(PH_EXPUNGE_CHUNK * sizeof *ids);
    struct ph_pop3_floor floor;
    size_t count = 0;
    int result = ph_mailbox_first_ids(mailboxes, mailbox, ids, &count, &floor, err);
    if (result == PH_OK && count > 0) {
        result = ph_store_imap_uid_get_each(mailboxes->db, mailbox, ids, count, refuse_message, NULL, err);
    }
    free(ids);
    return result;
}

int ph_mailbox_remove_rows(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                           struct ph_plan *plan, struct ph_error *err)
{
    ph_quota_free_up(mailboxes, row->user, plan);
    ph_email_index_remove_mailbox(mailboxes, plan, &row->id);
    ph_listeners_mailbox_deleted(plan, &row->id);
    if (mailboxes->caps.has_floors) {
        ph_store_pop3_late_remove_mailbox(plan, &row->id);
    }
    ph_store_message_id_remove_mailbox(plan, &row->id);
    ph_store_status_remove(plan, &row->id);
    ph_derived_remove_mailbox(mailboxes, &row->id, plan);
    ph_metadata_forget_mailbox(&row->id, plan);
    ph_store_acl_remove_mailbox(plan, &row->id);
    mailboxes->uids->remove(mailboxes->uids, plan, &row->id);
    ph_news_deleted(mailboxes, plan, &row->id);
    ph_path_cache_drop(mailboxes->paths, row);
    int result = ph_deleted_logs_add(mailboxes, row, plan, err);
    result = result == PH_OK ? ph_uses_forget_mailbox(mailboxes, row, plan, err) : result;
    if (result == PH_OK) {
        result = ph_db_apply(mailboxes->db, plan, err);
    }
    ph_path_cache_drop(mailboxes->paths, row);
    ph_shares_forget(mailboxes);
    return result == PH_OK
               ? ph_makers_forget(ph_mailboxes_account_states(mailboxes), row->user, &row->id, err)
               : result;
}

/* What arrives meanwhile was sent before the mailbox went, and goes too. */
static int empty_and_remove(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row, bool is_kept,
                            struct ph_error *err)
{
    const struct ph_mailbox mailbox = {row->id, row->user, row->name, row->uid_validity};
    int result = PH_OK;
    for (unsigned tries = 0; tries < REMOVE_TRIES_MAX; tries++) {
        result = mailboxes->backend->empty_mailbox(mailboxes, &mailbox, is_kept, err);
        if (result == PH_OK) {
            result = mailboxes->backend->remove_mailbox(mailboxes, row, err);
        }
        if (result != PH_ECONFLICT) {
            return result;
        }
        if (mailboxes->caps.has_catalog) { /* another server may still have the id of an INBOX in its cache */
            ph_pool_pause(tries * (uint64_t)PAUSE_STEP_US);
            continue;
        }
        struct ph_mailbox_row now = {.user = row->user, .name = row->name};
        result = ph_store_mailbox_get(mailboxes->db, &now, err);
        if (result != PH_OK || !ph_uuid_eq(&now.id, &row->id)) {
            return result == PH_ENOTFOUND ? PH_OK : result; /* somebody else was quicker */
        }
    }
    return ph_fail(err, PH_EBUSY, "cannot delete the mailbox: new messages keep arriving");
}

/* The history names what was in the mailbox. */
static int delete_told(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                       const struct ph_mailbox_row *row, bool is_kept, struct ph_error *err)
{
    struct ph_pop3_entry *entries = NULL;
    size_t count = 0;
    int result = ph_store_catch_up_mailbox(mailboxes->db, &row->id, err);
    if (result == PH_OK && mailboxes->history != NULL && !ph_hidden_is(row->user)) {
        result = ph_listing_read(mailboxes, &row->id, SIZE_MAX, &entries, &count, NULL, NULL, err);
    }
    if (result == PH_OK) {
        result = empty_and_remove(mailboxes, row, is_kept, err);
    }
    for (size_t at = 0; result == PH_OK && at < count; at += PH_EXPUNGE_CHUNK) {
        size_t left = count - at;
        const struct ph_history_event deleted = {
            .name = "deleted",
            .user = row->user,
            .mailbox = row->name,
            .ids = {&entries[at].message_id, sizeof entries[0],
                    left < PH_EXPUNGE_CHUNK ? left : PH_EXPUNGE_CHUNK},
        };
        ph_history_tell(mailboxes, access, &deleted, NULL);
    }
    free(entries);
    return result;
}

static int delete_remembered(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                             const struct ph_mailbox_row *row, struct ph_error *err)
{
    return delete_told(mailboxes, access, row, true, err);
}

static int remove_if_empty(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                           const struct ph_mailbox_row *row, struct ph_error *err)
{
    (void)access;
    return mailboxes->backend->remove_mailbox(mailboxes, row, err);
}

/* Another server may have deleted the mailbox at the same time, and reported success. So a deletion that has failed with FAILURE is
 * undone only if its client was refused, or if messages remain. The last step completes any other. */
static bool must_reopen(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row, int failure)
{
    struct ph_mailbox_row own = {.id = row->id};
    struct ph_error ignored = {0};
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    const bool is_refused = failure != PH_EUNKNOWN_OUTCOME &&
                            ph_store_mailbox_get_by_id(mailboxes->db, &arena, &own, &ignored) != PH_ENOTFOUND;
    ph_arena_fini(&arena);
    return is_refused || ph_mailbox_check_empty(mailboxes, &row->id, &ignored) == PH_ECONFLICT;
}

/* Turns new mail away, and runs DELETE. A listing reopens a mailbox whose deletion takes minutes, and so does a concurrent
 * deletion that fails. It is then closed again. */
static int close_and(int (*delete)(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                                   const struct ph_mailbox_row *row, struct ph_error *err),
                     struct ph_mailboxes *mailboxes, const struct ph_access *access,
                     const struct ph_mailbox_row *row, struct ph_error *err)
{
    if (!mailboxes->caps.has_catalog) {
        return delete (mailboxes, access, row, err);
    }
    int result = PH_OK;
    for (bool is_due = true; result == PH_OK && is_due;) {
        const uint64_t begun_us = ph_mono_us(mailboxes->clock);
        result = ph_catalog_close(mailboxes, row, 1, false, err);
        result = result == PH_OK ? delete (mailboxes, access, row, err) : result;
        is_due = ph_mono_us(mailboxes->clock) - begun_us > REOPENED_AFTER_US ||
                 (result == PH_OK && ph_catalog_is_open(mailboxes, row));
    }
    struct ph_error ignored = {0}; /* the last step, or a later listing, does what fails here */
    (void)!ph_catalog_closed(mailboxes, row, 1, false, &ignored);
    if (result == PH_OK) {
        (void)!ph_catalog_settle(mailboxes, row->user, NULL,
                                 &ignored); /* a concurrent rename has given it another name */
    } else if (must_reopen(mailboxes, row, result)) {
        (void)!ph_catalog_reopen(mailboxes, row, &ignored);
    }
    return result;
}

static int delete_with_messages(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                                const struct ph_mailbox_row *row, struct ph_error *err)
{
    return close_and(delete_remembered, mailboxes, access, row, err);
}

int ph_mailbox_rows_add(const struct ph_mailbox_row *row, void *ctx)
{
    struct ph_mailbox_rows *list = ctx;
    if (list->count == list->capacity) {
        list->capacity = list->capacity == 0 ? 16 : list->capacity * 2;
        list->rows = ph_realloc(list->rows, list->capacity * sizeof *list->rows);
    }
    list->rows[list->count] = *row;
    list->rows[list->count].name = ph_arena_bytes(list->arena, row->name);
    list->count++;
    return 0;
}

static int delete_named(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                        struct ph_bytes name,
                        int (*delete)(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                                      const struct ph_mailbox_row *row, struct ph_error *err),
                        struct ph_error *err)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct ph_bytes canonical;
    struct ph_mailbox_row row;
    bool exists;
    int result = ph_mailbox_name_resolve(mailboxes, user, name, &arena, &canonical, err);
    if (result == PH_OK && !ph_rights_are_owners(access, user)) {
        /* A stranger sets no datacenter to work, and learns nothing by how long it takes. */
        result = ph_rights_find_now(mailboxes, access, user, canonical, PH_RIGHT_DELETE_MAILBOX, &row,
                                    &exists, err);
    }
    result = result == PH_OK ? ph_store_catch_up_names(mailboxes->db, user, err) : result;
    result = result == PH_OK ? ph_catalog_settle(mailboxes, user, NULL, err) : result;
    if (result == PH_OK) {
        result = ph_rights_find_now(mailboxes, access, user, canonical, PH_RIGHT_DELETE_MAILBOX, &row,
                                    &exists, err);
    }
    if (result == PH_OK && ph_mailbox_name_is_inbox(canonical)) {
        result = ph_fail(err, PH_EDENIED, "INBOX cannot be deleted, only emptied");
    }
    if (result == PH_OK) {
        result = delete (mailboxes, access, &row, err);
    }
    ph_arena_fini(&arena);
    return result;
}

int ph_mailbox_delete(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                      struct ph_bytes name, struct ph_error *err)
{
    return delete_named(mailboxes, access, user, name, delete_with_messages, err);
}

static int delete_if_empty(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                           const struct ph_mailbox_row *row, struct ph_error *err)
{
    struct ph_uuid *ids = ph_alloc(PH_EXPUNGE_CHUNK * sizeof *ids);
    size_t count = 0;
    struct ph_pop3_floor floor;
    int result = ph_store_catch_up_mailbox(mailboxes->db, &row->id, err);
    result = result == PH_OK ? ph_mailbox_first_ids(mailboxes, &row->id, ids, &count, &floor, err) : result;
    free(ids);
    if (result == PH_OK && count == 0) {
        result = close_and(remove_if_empty, mailboxes, access, row, err);
    }
    return result == PH_ECONFLICT || count > 0 ? ph_fail(err, PH_ECONFLICT, "the mailbox is not empty")
                                               : result;
}

int ph_mailbox_delete_empty(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                            struct ph_bytes name, struct ph_error *err)
{
    return delete_named(mailboxes, access, user, name, delete_if_empty, err);
}

/* An INBOX has an id even without a name. Sets *OUT_IS_OWN unless another account has it, as one with the same seed can. */
static int find_inbox(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_mailbox_row *out_row,
                      bool *out_is_own, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_error cause = {0};
    ph_mailbox_row_new(mailboxes, user, PH_BYTES("INBOX"), out_row);
    struct ph_mailbox_row own = *out_row;
    const int result = ph_store_mailbox_get_by_id(mailboxes->db, &arena, &own, &cause);
    *out_is_own = result != PH_OK || ph_id_eq(own.user, user);
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK : ph_fail(err, result, "%s", cause.text);
}

int ph_mailbox_delete_all(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                          struct ph_error *err)
{
    int result = ph_rights_check_owner(access, user, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct ph_mailbox_rows list = {.arena = &arena};
    result = ph_catalog_list_for_removal(mailboxes, user, ph_mailbox_rows_add, &list, err);
    struct ph_mailbox_row inbox = {0};
    bool is_own = false;
    bool has_inbox = false;
    result = result == PH_OK ? find_inbox(mailboxes, user, &inbox, &is_own, err) : result;
    for (size_t i = 0; i < list.count; i++) {
        has_inbox = has_inbox || ph_uuid_eq(&list.rows[i].id, &inbox.id);
    }
    if (mailboxes->caps.has_catalog && is_own && !has_inbox) {
        (void)ph_mailbox_rows_add(&inbox, &list);
    }
    const bool closes = mailboxes->caps.has_catalog && list.count > 0;
    if (result == PH_OK && closes) {
        result = ph_catalog_close(mailboxes, list.rows, list.count, true, err);
    }
    for (size_t i = 0; result == PH_OK && i < list.count; i++) {
        result = delete_told(mailboxes, access, &list.rows[i], false, err);
    }
    if (result == PH_OK && closes) {
        result = ph_catalog_closed(mailboxes, list.rows, list.count, true, err);
    }
    if (result == PH_OK) {
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        if (is_own) {
            ph_metadata_forget_mailbox(&inbox.id, &plan);
        }
        ph_records_remove(&plan, PH_RECORD_USES, user);
        ph_records_remove(&plan, PH_RECORD_RETIRED_IDS, user);
        ph_counts_forget_user(mailboxes, user, &plan);
        ph_change_log_remove(mailboxes, user, &plan);
        result = ph_deleted_logs_forget_user(mailboxes, user, &plan, err);
        result = result == PH_OK ? ph_db_apply(mailboxes->db, &plan, err) : result;
    }
    free(list.rows);
    ph_arena_fini(&arena);
    return result;
}
