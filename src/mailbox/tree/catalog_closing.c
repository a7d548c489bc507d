/* SPDX-License-Identifier: Apache-2.0 */
/* The first and the last step of deleting a mailbox on Cassandra. mailbox_delete.c has those in between. */
#include "mailbox/tree/catalog-private.h"

#include <stdlib.h>

#include "account/records.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/thread.h"
#include "mailbox/acl/shares.h"
#include "mailbox/hidden.h"
#include "mailbox/name.h"
#include "mailbox/news.h"
#include "mailbox/tree/mailbox_delete-private.h"
#include "mailbox/tree/retired_ids.h"
#include "store/cluster/catch_up.h"
#include "store/mailbox/import_state.h"

int ph_catalog_close(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *rows, size_t count,
                     bool ends_account, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    plan.is_everywhere = ph_db_may_lag(mailboxes->db);
    for (size_t i = 0; i < count; i++) {
        ph_catalog_put_closed(mailboxes, &rows[i], &plan);
        if (!ends_account) {
            ph_retired_ids_add(mailboxes, &rows[i], true, &plan);
        }
        ph_store_mailbox_remove_name(&plan, &rows[i]);
        ph_news_named(mailboxes, &plan, rows[i].user,
                      &(struct ph_feed_name){PH_FEED_DELETED, rows[i].name, {0}});
    }
    const int result = ph_db_apply(mailboxes->db, &plan, err);
    for (size_t i = 0; i < count; i++) {
        ph_path_cache_drop(mailboxes->paths, &rows[i]);
    }
    ph_shares_forget(mailboxes);
    return result;
}

/* Gives ROW its own row again, unless it still has it. Without a catalog of ids, it needs its name at once. */
static int restore(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row, struct ph_error *err)
{
    struct ph_mailbox_row own = {.id = row->id};
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    int result = ph_store_mailbox_get_by_id(mailboxes->db, &arena, &own, err);
    if (result == PH_ENOTFOUND) {
        own = *row;
        ph_store_mailbox_set_by_id(&plan, &own);
        result = PH_OK;
    }
    PH_TRY(result);
    if (mailboxes->caps.has_james_names) {
        struct ph_mailbox_row holder = own;
        const bool is_taken =
            ph_store_mailbox_get(mailboxes->db, &holder, NULL) == PH_OK && !ph_uuid_eq(&holder.id, &own.id);
        own.name = is_taken ? ph_catalog_spare_name(own.name, &own.id, &arena) : own.name;
        ph_store_mailbox_add(&plan, &own, 0);
    }
    /* A rename may not have replicated yet. Without a name in the catalog, listings read the own row until all datacenters agree. */
    own.name = ph_mailbox_name_is_inbox(own.name) ? own.name : PH_BYTES("");
    own.user = row->user;
    ph_catalog_add(mailboxes, &own, &plan);
    ph_catalog_remove_closed(row->user, &row->id, &plan);
    return ph_db_apply(mailboxes->db, &plan, err);
}

int ph_catalog_reopen(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row, struct ph_error *err)
{
    PH_TRY(restore(mailboxes, row, err));
    return ph_catalog_settle(mailboxes, row->user, NULL, err);
}

bool ph_catalog_is_open(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row)
{
    PH_LOCAL_ARENA(arena);
    struct ph_catalog_entry entry;
    return ph_catalog_get(mailboxes->db, row->user, &row->id, &arena, &entry, &(struct ph_error){0}) ==
               PH_OK &&
           entry.is_listed && !entry.is_closed;
}

/* A failure to reach another datacenter does not hide the messages that this one has. */
static int find_empty(struct ph_mailboxes *mailboxes, const struct ph_uuid *id, struct ph_error *err)
{
    PH_TRY(ph_mailbox_check_empty(mailboxes, id, err));
    if (ph_db_may_lag(mailboxes->db)) {
        PH_TRY(ph_store_catch_up_mailbox(mailboxes->db, id, err));
        PH_TRY(ph_mailbox_check_empty(mailboxes, id, err));
    }
    return PH_OK;
}

int ph_catalog_finish(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_catalog_entry *entry,
                      struct ph_error *err)
{
    /* An INBOX is found by its id even without a name, so it must not get another one. */
    const char *lost_name = entry->name_hash == ph_catalog_hash(PH_BYTES("INBOX")) ? "INBOX" : "Recovered";
    const struct ph_mailbox_row row = {
        entry->id, user, entry->is_closed ? entry->closed_name : ph_bytes_str(lost_name),
        entry->is_closed ? entry->closed_uid_validity : (uint32_t)entry->listed_s};
    struct ph_mailbox_row own = {.id = entry->id};
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    int result = find_empty(mailboxes, &entry->id, err);
    const int found =
        result == PH_OK ? ph_store_mailbox_get_by_id(mailboxes->db, &arena, &own, err) : PH_ENOTFOUND;
    if (found == PH_OK) {
        result = entry->is_closed ? mailboxes->backend->remove_mailbox(mailboxes, &row, err) : PH_ECONFLICT;
    } else if (found != PH_ENOTFOUND) {
        result = found;
    }
    if (result == PH_OK) {
        ph_catalog_remove(user, entry, &plan);
        ph_store_import_remove_mailbox(&plan, &entry->id); /* an import may have begun during the deletion */
        PH_TRY(ph_db_apply(mailboxes->db, &plan, err));
    } else if (result == PH_ECONFLICT) {
        PH_TRY(restore(mailboxes, &row, err));
        return 1;
    }
    return result;
}

/* It has no owner, so that nothing reaches a vault or a quota. */
int ph_catalog_purge(struct ph_mailboxes *mailboxes, const struct ph_uuid *id, struct ph_error *err)
{
    const struct ph_mailbox_row row = {*id, {PH_BYTES("#" PH_HIDDEN_UPLOADS)}, PH_BYTES("Deleted"), 0};
    const struct ph_mailbox mailbox = {row.id, row.user, row.name, row.uid_validity};
    PH_TRY(ph_store_catch_up_mailbox(mailboxes->db, id, err));
    PH_TRY(mailboxes->backend->empty_mailbox(mailboxes, &mailbox, false, err));
    return mailboxes->backend->remove_mailbox(mailboxes, &row, err);
}

/* ---- When no write can be in flight any more ---- */

enum { REMOVAL_MARK_SECONDS = 60 * 86400 };

struct sweep {
    struct ph_retry retry;
    struct ph_mailboxes *mailboxes;
    uint64_t due_us; /* monotonic */
    bool ends_account;
    size_t count;
    size_t user_len;
    struct ph_uuid ids[]; /* followed by the user's id */
};

/* The id of a removed account stays in use in a keyspace shared with James, and after a removal that was abandoned. */
static bool is_inbox_in_use(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_uuid *id)
{
    struct ph_mailbox_row row;
    ph_mailbox_row_new(mailboxes, user, PH_BYTES("INBOX"), &row);
    return ph_uuid_eq(&row.id, id) && !ph_owner_has_ended(mailboxes, user);
}

/* Returns 1 if the mailbox ID of the removed USER has no owner. One with an own row is left to the repair of mailboxes. */
static int is_ownerless(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_uuid *id,
                        struct ph_error *err)
{
    if (is_inbox_in_use(mailboxes, user, id)) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_mailbox_row row = {.id = *id, .user = user, .name = PH_BYTES("INBOX")};
    const bool was_everywhere = ph_db_set_everywhere(true);
    int result = ph_store_mailbox_get_by_id(mailboxes->db, &arena, &row, err);
    if (result == PH_ENOTFOUND) { /* a living account may have lost that row */
        struct ph_catalog_owner owner;
        row.user = user;
        result = ph_catalog_find_owner(mailboxes, &row, &owner, err);
        result = result == PH_OK && (!owner.is_listed || owner.is_closed || owner.is_removed) ? 1 : result;
    }
    (void)ph_db_set_everywhere(was_everywhere);
    return result;
}

static struct ph_bytes removal_key(const struct ph_uuid *id, struct ph_arena *arena)
{
    char text[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(id, text);
    return ph_bytes_str(ph_arena_printf(arena, "#%s/removed", text));
}

int ph_catalog_was_removed(struct ph_mailboxes *mailboxes, const struct ph_uuid *id, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_id user = {0};
    PH_TRY(ph_record_get(mailboxes->db, PH_RECORD_UNLISTED, PH_NO_ID, removal_key(id, &arena), &arena,
                         &user.text, err));
    return !ph_id_is_set(user) ? PH_OK : is_ownerless(mailboxes, user, id, err);
}

int ph_catalog_is_reused_inbox(struct ph_mailboxes *mailboxes, const struct ph_uuid *id, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_id user = {0};
    PH_TRY(ph_record_get(mailboxes->db, PH_RECORD_UNLISTED, PH_NO_ID, removal_key(id, &arena), &arena,
                         &user.text, err));
    return ph_id_is_set(user) && is_inbox_in_use(mailboxes, user, id) ? 1 : 0;
}

static int sweep_one(const struct sweep *sweep, const struct ph_uuid *id, struct ph_arena *arena,
                     struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = sweep->mailboxes;
    const struct ph_id user = ph_id_stored(ph_bytes_of(sweep->ids + sweep->count, sweep->user_len));
    struct ph_catalog_entry entry;
    if (sweep->ends_account) {
        int result = find_empty(mailboxes, id, err);
        result = result == PH_ECONFLICT ? is_ownerless(mailboxes, user, id, err) : result;
        return result == 1 ? ph_catalog_purge(mailboxes, id, err) : result;
    }
    int result = ph_catalog_get(mailboxes->db, user, id, arena, &entry, err);
    if (result == PH_OK && entry.is_closed) {
        result = ph_catalog_finish(mailboxes, user, &entry, err);
    }
    return result == 1 ? ph_catalog_settle(mailboxes, user, NULL, err) : result;
}

/* A process that stops calls it early. */
static int attempt(struct ph_retry *retry, struct ph_error *err)
{
    const struct sweep *sweep = (const struct sweep *)retry;
    const bool was_bulk = ph_db_set_bulk(true);
    struct ph_arena arena;
    int result = PH_OK;
    ph_arena_init(&arena, 0);
    for (size_t i = 0; result == PH_OK && ph_now_us() >= sweep->due_us && i < sweep->count; i++) {
        result = sweep_one(sweep, &sweep->ids[i], &arena, err);
    }
    ph_arena_fini(&arena);
    (void)ph_db_set_bulk(was_bulk);
    return result;
}

int ph_catalog_closed(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *rows, size_t count,
                      bool ends_account, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    const struct ph_id user = rows[0].user;
    const size_t bytes = sizeof(struct sweep) + (count * sizeof(struct ph_uuid)) + user.text.len;
    struct sweep *sweep = ph_alloc(bytes);
    *sweep = (struct sweep){
        .retry = {.attempt = attempt, .what = "complete the deletion of a mailbox", .bytes = bytes},
        .mailboxes = mailboxes,
        .due_us = ph_after_ms(PH_CATALOG_WRITE_SECONDS * UINT64_C(1000)),
        .ends_account = ends_account,
        .count = count,
        .user_len = user.text.len};
    for (size_t i = 0; i < count; i++) {
        sweep->ids[i] = rows[i].id;
        ph_catalog_remove(user,
                          &(struct ph_catalog_entry){
                              .id = rows[i].id, .is_listed = ends_account, .is_closed = ends_account},
                          &plan);
        if (ends_account) { /* for the scrub, if this process stops before the sweep */
            const struct ph_record_entry mark = {removal_key(&rows[i].id, &arena), user.text};
            ph_record_put_expiring(mailboxes->db, &plan, PH_RECORD_UNLISTED, PH_NO_ID, &mark,
                                   REMOVAL_MARK_SECONDS);
        }
    }
    memcpy(sweep->ids + count, user.text.ptr, user.text.len);
    ph_retries_add(mailboxes->node.retries, &sweep->retry, PH_CATALOG_WRITE_SECONDS * 1000);
    return plan.count == 0 ? PH_OK : ph_db_apply(mailboxes->db, &plan, err);
}
