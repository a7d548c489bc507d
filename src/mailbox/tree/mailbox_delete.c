/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Deleting a mailbox with what is in it, and all of a user's.
 *
 * Every datacenter is asked first: what another has put into it would be left where no name leads, and the vault would not have it.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "mailbox/acl/acl.h"
#include "mailbox/acl/shares.h"
#include "mailbox/hidden.h"
#include "mailbox/history.h"
#include "mailbox/listener.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/message/expunge_log.h"
#include "mailbox/message/vault.h"
#include "mailbox/name.h"
#include "mailbox/news.h"
#include "mailbox/tree/uses.h"
#include "mailbox/user/devices.h"
#include "mailbox/user/quota.h"
#include "store/cluster/catch_up.h"
#include "store/cluster/pop3_floor.h"
#include "store/mailbox/acl.h"
#include "store/mailbox/annotation.h"
#include "store/mailbox/status.h"
#include "store/mailbox/subscription.h"
#include "store/message/id.h"

enum { REMOVE_TRIES_MAX = 16 };

/* PAGE, unless NULL, lists them: its rows go also where they have no message, or are the second of one. */
static int expunge_ids(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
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
            ph_store_message_id_remove(&plan, mailbox, page->list[i].uid, &page->list[i].message_id);
        }
        result = ph_db_apply(mailboxes->db, &plan, err);
    }
    ph_arena_fini(&arena);
    return result;
}

/* The first messages that some table knows of; a mailbox that came from elsewhere may be in one and not the other. */
static int some_ids(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, struct ph_uuid *out_ids,
                    size_t *out_count, struct ph_pop3_floor *out_floor, struct ph_error *err)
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

static int compare_ids(const void *a, const void *b)
{
    return memcmp(((const struct ph_uuid *)a)->b, ((const struct ph_uuid *)b)->b, PH_UUID_BYTES);
}

/* What is listed by UID, a page behind the other. Those of LISTED, which is in order, that are among them are marked in IS_GONE. */
static int expunge_pages(struct ph_mailboxes *mailboxes, const struct ph_mailbox *kept,
                         const struct ph_uuid *mailbox, bool has_late, const struct ph_uuid *listed,
                         size_t count, bool *is_gone, struct ph_error *err)
{
    struct ph_message_page *page = ph_alloc(sizeof *page);
    struct ph_uuid ids[PH_MESSAGE_PAGE_ROWS];
    struct ph_uuid unlisted[PH_MESSAGE_PAGE_ROWS]; /* came since, and are not in the vault yet */
    struct ph_arena arena;
    uint64_t after = 0;
    int result;
    ph_arena_init(&arena, 16U << 10);
    do {
        size_t id_count = 0;
        size_t unlisted_count = 0;
        ph_arena_reset(&arena);
        result = ph_store_message_id_page(mailboxes->db, mailbox, after, &arena, page, err);
        for (size_t i = 0; result == PH_OK && i < page->count; i++) {
            const struct ph_uuid *id = &page->list[i].message_id;
            const struct ph_uuid *found = bsearch(id, listed, count, sizeof *id, compare_ids);
            after = page->list[i].uid;
            if (found == NULL) {
                ids[id_count++] = unlisted[unlisted_count++] = *id;
            } else if (!is_gone[found - listed]) {
                ids[id_count++] = *id;
                is_gone[found - listed] = true;
            }
        }
        if (result == PH_OK && kept != NULL) {
            result = ph_vault_keep(mailboxes, kept, unlisted, unlisted_count, err);
        }
        if (result == PH_OK && page->count > 0) {
            result = expunge_ids(mailboxes, mailbox, page, ids, id_count, has_late, err);
        }
    } while (result == PH_OK && page->count > 0);
    ph_arena_fini(&arena);
    free(page);
    return result;
}

/* Where a deletion leaves a tombstone: nothing is read from the start again, for Cassandra refuses a read that meets a hundred thousand. */
static int empty_once(struct ph_mailboxes *mailboxes, const struct ph_mailbox *kept,
                      const struct ph_uuid *mailbox, struct ph_error *err)
{
    struct ph_pop3_entry *entries;
    size_t count;
    struct ph_pop3_floor floor;
    int result = ph_listing_read(mailboxes, mailbox, SIZE_MAX, &entries, &count, NULL, &floor, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_uuid *ids = ph_alloc((count + 1) * sizeof *ids);
    bool *is_gone = ph_zalloc(count + 1);
    for (size_t i = 0; i < count; i++) {
        ids[i] = entries[i].message_id;
    }
    free(entries);
    qsort(ids, count, sizeof *ids, compare_ids);
    result = kept == NULL ? PH_OK : ph_vault_keep(mailboxes, kept, ids, count, err);
    if (result == PH_OK) {
        result = expunge_pages(mailboxes, kept, mailbox, floor.has_late, ids, count, is_gone, err);
    }
    size_t left = 0; /* rows without a message, or one that has no UID */
    for (size_t i = 0; i < count; i++) {
        if (!is_gone[i]) {
            ids[left++] = ids[i];
        }
    }
    for (size_t at = 0; result == PH_OK && at < left; at += PH_EXPUNGE_CHUNK) {
        size_t size = left - at < PH_EXPUNGE_CHUNK ? left - at : PH_EXPUNGE_CHUNK;
        result = expunge_ids(mailboxes, mailbox, NULL, ids + at, size, floor.has_late, err);
    }
    free(is_gone);
    free(ids);
    return result;
}

/* In plans of bounded size. IS_KEPT: by the vault, where there is one. */
static int empty(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row, bool is_kept,
                 struct ph_error *err)
{
    const struct ph_mailbox mailbox = {row->id, row->user, row->name, row->uid_validity};
    if (mailboxes->has_nodes) {
        return empty_once(mailboxes, is_kept ? &mailbox : NULL, &row->id, err);
    }
    struct ph_uuid *ids = ph_alloc(PH_EXPUNGE_CHUNK * sizeof *ids);
    size_t count;
    struct ph_pop3_floor floor;
    int result;
    while ((result = some_ids(mailboxes, &row->id, ids, &count, &floor, err)) == PH_OK && count > 0) {
        result = is_kept ? ph_vault_keep(mailboxes, &mailbox, ids, count, err) : PH_OK;
        if (result == PH_OK) {
            result = expunge_ids(mailboxes, &row->id, NULL, ids, count, floor.has_late, err);
        }
        if (result != PH_OK) {
            break;
        }
    }
    free(ids);
    return result;
}

static int refuse_message(const struct ph_uuid *id, const struct ph_message_row *row, void *ctx,
                          struct ph_error *err)
{
    (void)id;
    (void)ctx;
    return row == NULL ? PH_OK : ph_fail(err, PH_ECONFLICT, "a message has come into it");
}

/* From here on every datacenter lacks what this one lacks of the mailbox's row by its id. PH_ECONFLICT: one of them has mail in it. */
static int find_empty(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row, struct ph_error *err)
{
    struct ph_uuid *ids = ph_alloc(PH_EXPUNGE_CHUNK * sizeof *ids);
    struct ph_pop3_floor floor;
    size_t count = 0;
    int result = ph_store_catch_up_mailbox(mailboxes->db, &row->id, err);
    if (result == PH_OK) {
        result = some_ids(mailboxes, &row->id, ids, &count, &floor, err);
    }
    if (result == PH_OK && count > 0) {
        result = ph_store_imap_uid_get_each(mailboxes->db, &row->id, ids, count, refuse_message, NULL, err);
    }
    free(ids);
    return result;
}

/* For want of a transaction, in two steps. First the row by its id goes: who puts mail there from then on misses it, and writes it and the name
 * again (ph_transfer_keep_target). Should the name go all the same, and nobody live to give it back, the repair of mailboxes finds that row. */
static int remove_by_id(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                        struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    ph_store_mailbox_remove_by_id(&plan, &row->id);
    int result = ph_db_apply(mailboxes->db, &plan, err);
    result = result == PH_OK ? find_empty(mailboxes, row, err) : result;
    struct ph_mailbox_row now = *row;
    struct ph_error ignored = {0};
    if (result != PH_OK && ph_store_mailbox_get(mailboxes->db, &now, &ignored) == PH_OK &&
        ph_uuid_eq(&now.id, &row->id)) {
        ph_plan_init(&plan, &arena);
        ph_store_mailbox_set_by_id(&plan, &now);
        (void)!ph_db_apply(mailboxes->db, &plan, &ignored); /* or the repair does */
    }
    ph_arena_fini(&arena);
    return result;
}

/* Then the name has gone, and is given back to what came before that. */
static int look_behind(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row, struct ph_error *err)
{
    int result = find_empty(mailboxes, row, err);
    struct ph_mailbox_row now = *row;
    struct ph_error ignored = {0};
    if (result == PH_OK ||
        (ph_store_mailbox_get(mailboxes->db, &now, &ignored) == PH_OK && ph_uuid_eq(&now.id, &row->id))) {
        return PH_OK; /* the second: it was made again, and what is in it is new */
    }
    /* Also where a datacenter did not answer: it has not heard that the name went, and may go on putting mail there. */
    int named = ph_mailbox_name_again(mailboxes, row, result == PH_ECONFLICT ? err : &ignored);
    return named != PH_OK && result == PH_ECONFLICT ? named : result;
}

/* PH_ECONFLICT: something came into it meanwhile. */
static int remove_empty(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                        struct ph_error *err)
{
    int result = mailboxes->has_nodes ? remove_by_id(mailboxes, row, err) : PH_OK;
    if (result != PH_OK) {
        return result;
    }
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    if (!mailboxes->has_nodes) {
        ph_store_mailbox_require_empty(&plan, row);
    }
    ph_quota_free_up(mailboxes, row->user, &plan);
    ph_listeners_mailbox_deleted(&plan, &row->id);
    if (mailboxes->floors != NULL) {
        ph_store_pop3_late_remove_mailbox(&plan, &row->id);
    }
    ph_store_message_id_remove_mailbox(&plan, &row->id);
    ph_store_status_remove(&plan, &row->id);
    ph_store_annotation_remove_all(&plan, &row->id);
    ph_expunge_log_remove(mailboxes, &row->id, &plan);
    ph_store_acl_remove_mailbox(&plan, &row->id);
    (mailboxes->has_nodes ? ph_store_mailbox_remove_name : ph_store_mailbox_remove)(&plan, row);
    mailboxes->uids->remove(mailboxes->uids, &plan, &row->id);
    ph_news_deleted(mailboxes, &plan, &row->id);
    ph_news_named(mailboxes, &plan, row->user, &(struct ph_feed_name){PH_FEED_DELETED, row->name, {0}});
    ph_path_cache_drop(mailboxes->paths, row);
    result = ph_uses_forget_mailbox(mailboxes, row, &plan, err);
    if (result == PH_OK) {
        result = ph_db_apply(mailboxes->db, &plan, err);
    }
    ph_path_cache_drop(mailboxes->paths, row);
    ph_shares_forget(mailboxes);
    ph_arena_fini(&arena);
    return result == PH_OK && mailboxes->has_nodes ? look_behind(mailboxes, row, err) : result;
}

/* Messages first, the name last, so that what was interrupted can be repeated. What comes in between was there before the
 * mailbox went, and goes too. */
static int empty_and_remove(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row, bool is_kept,
                            struct ph_error *err)
{
    int result = PH_OK;
    for (unsigned tries = 0; tries < REMOVE_TRIES_MAX; tries++) {
        result = empty(mailboxes, row, is_kept, err);
        if (result == PH_OK) {
            result = remove_empty(mailboxes, row, err);
        }
        if (result != PH_ECONFLICT) {
            return result;
        }
        struct ph_mailbox_row now = {.user = row->user, .name = row->name};
        result = ph_store_mailbox_get(mailboxes->db, &now, err);
        if (result != PH_OK || !ph_uuid_eq(&now.id, &row->id)) {
            return result == PH_ENOTFOUND ? PH_OK : result; /* somebody else was quicker */
        }
    }
    return ph_fail(err, PH_EBUSY, "messages come in all the time");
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

struct row_list {
    struct ph_arena *arena;
    struct ph_mailbox_row *rows;
    size_t count;
    size_t capacity;
};

static int collect(const struct ph_mailbox_row *row, void *ctx)
{
    struct row_list *list = ctx;
    if (list->count == list->capacity) {
        list->capacity = list->capacity == 0 ? 16 : list->capacity * 2;
        list->rows = ph_realloc(list->rows, list->capacity * sizeof *list->rows);
    }
    list->rows[list->count] = *row;
    list->rows[list->count].name = ph_arena_bytes(list->arena, row->name);
    list->count++;
    return 0;
}

/* Who added a message as it was renamed has left it two names: then this one goes, and the mail stays with the other. 1 if so. */
static int drop_second_name(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                            struct ph_arena *arena, struct ph_error *err)
{
    struct row_list list = {.arena = arena};
    int result = ph_store_mailbox_list(mailboxes->db, row->user, collect, &list, err);
    for (size_t i = 0; result == PH_OK && i < list.count; i++) {
        if (ph_uuid_eq(&list.rows[i].id, &row->id) && !ph_bytes_eq(list.rows[i].name, row->name)) {
            struct ph_plan plan;
            ph_plan_init(&plan, arena);
            ph_store_mailbox_set_by_id(&plan, &list.rows[i]);
            ph_store_mailbox_remove_name(&plan, row);
            ph_news_named(mailboxes, &plan, row->user,
                          &(struct ph_feed_name){PH_FEED_DELETED, row->name, {0}});
            result = ph_db_apply(mailboxes->db, &plan, err);
            result = result == PH_OK ? 1 : result;
            ph_path_cache_drop(mailboxes->paths, row);
            ph_shares_forget(mailboxes);
        }
    }
    free(list.rows);
    return result;
}

static int delete_named(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_bytes user,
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
    int result = ph_mailbox_name_canonical(name, &arena, &canonical, err);
    if (result == PH_OK && !ph_rights_are_owners(access, user)) {
        /* A stranger sets no datacenter to work, and learns nothing by how long it takes. */
        result = ph_rights_find_now(mailboxes, access, user, canonical, PH_RIGHT_DELETE_MAILBOX, &row,
                                    &exists, err);
    }
    result = result == PH_OK ? ph_store_catch_up_names(mailboxes->db, user, err) : result;
    if (result == PH_OK) {
        result = ph_rights_find_now(mailboxes, access, user, canonical, PH_RIGHT_DELETE_MAILBOX, &row,
                                    &exists, err);
    }
    if (result == PH_OK && ph_mailbox_name_is_inbox(canonical)) {
        result = ph_fail(err, PH_EDENIED, "INBOX cannot be deleted, only emptied");
    }
    if (result == PH_OK && mailboxes->has_nodes) {
        result = drop_second_name(mailboxes, &row, &arena, err);
    }
    if (result == PH_OK) {
        result = delete (mailboxes, access, &row, err);
    }
    ph_arena_fini(&arena);
    return result < 0 ? result : PH_OK;
}

int ph_mailbox_delete(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_bytes user,
                      struct ph_bytes name, struct ph_error *err)
{
    return delete_named(mailboxes, access, user, name, delete_remembered, err);
}

static int delete_if_empty(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                           const struct ph_mailbox_row *row, struct ph_error *err)
{
    struct ph_uuid *ids = ph_alloc(PH_EXPUNGE_CHUNK * sizeof *ids);
    size_t count = 0;
    struct ph_pop3_floor floor;
    (void)access;
    int result = ph_store_catch_up_mailbox(mailboxes->db, &row->id, err);
    result = result == PH_OK ? some_ids(mailboxes, &row->id, ids, &count, &floor, err) : result;
    free(ids);
    if (result == PH_OK && count == 0) {
        result = remove_empty(mailboxes, row, err);
    }
    return result == PH_ECONFLICT || count > 0 ? ph_fail(err, PH_ECONFLICT, "messages are in it") : result;
}

int ph_mailbox_delete_empty(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                            struct ph_bytes user, struct ph_bytes name, struct ph_error *err)
{
    return delete_named(mailboxes, access, user, name, delete_if_empty, err);
}

int ph_mailbox_delete_all(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                          struct ph_bytes user, struct ph_error *err)
{
    int result = ph_rights_check_owner(access, user, err);
    result = result == PH_OK ? ph_store_catch_up_names(mailboxes->db, user, err) : result;
    if (result != PH_OK) {
        return result;
    }
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct row_list list = {.arena = &arena};
    result = ph_store_mailbox_list(mailboxes->db, user, collect, &list, err);
    /* An INBOX has an id also without a name, and the next user of this name would have all that is under it. */
    struct ph_mailbox_row inbox;
    bool has_inbox = false;
    ph_mailbox_row_new(mailboxes, user, PH_BYTES("INBOX"), &inbox);
    for (size_t i = 0; result == PH_OK && i < list.count; i++) {
        has_inbox = has_inbox || ph_uuid_eq(&list.rows[i].id, &inbox.id);
        list.rows[i].user = user;
        result = delete_told(mailboxes, access, &list.rows[i], false, err);
    }
    if (result == PH_OK && mailboxes->has_nodes && !has_inbox) {
        result = delete_told(mailboxes, access, &inbox, false, err); /* a delivery does not write its name */
    }
    if (result == PH_OK) {
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        ph_store_subscription_remove_user(&plan, user);
        ph_store_annotation_remove_all(&plan, &inbox.id);
        ph_uses_forget_user(user, &plan);
        ph_metadata_forget_user(user, &plan);
        result = ph_vacation_forget_user(mailboxes, user, &plan, err);
        result = result == PH_OK ? ph_devices_forget_user(mailboxes, user, &plan, err) : result;
        result = result == PH_OK ? ph_db_apply(mailboxes->db, &plan, err) : result;
    }
    if (result == PH_OK) {
        result = ph_acl_forget_user(mailboxes, user, err);
    }
    free(list.rows);
    ph_arena_fini(&arena);
    return result;
}
