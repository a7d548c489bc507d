/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finishes a deletion record. Any process may do that, and may repeat it after a crash.
 *
 * Content may be removed only if no mailbox has a copy. A server that copies a message writes the copy, reads the source again, and
 * takes the copy back if the source is deleted. So the record is first written to every datacenter, and then the rows of each message
 * are read from every datacenter: either that read sees the copy, or the copying server sees the record.
 */
#include <stdlib.h>

#include "base/local.h"
#include "mailbox/deleter/deleter-private.h"
#include "mailbox/message/vault.h"
#include "mailbox/tree/catalog.h"
#include "net/pool.h"
#include "store/cluster/catch_up.h"
#include "store/message/state.h"

enum { LOCK_WAIT_MS = 30000, LOCK_PAUSE_MS = 200 };
/* Cassandra's default hint window. A record that was written to too few replicas can still appear for that long. */
static const uint64_t PURGE_AGE_US = 3ULL * 3600 * 1000 * 1000;

static struct ph_uuid *ids_of(const struct ph_deletion *deletion, struct ph_arena *arena)
{
    struct ph_uuid *ids = ph_arena_alloc(arena, deletion->count * sizeof *ids);
    for (size_t i = 0; i < deletion->count; i++) {
        ids[i] = ph_deletion_item_at(deletion, i).message;
    }
    return ids;
}

static int put_state(struct ph_db *db, struct ph_deletion deletion, enum ph_deletion_state state,
                     struct ph_plan *plan, struct ph_error *err)
{
    deletion.state = state;
    ph_store_deletion_put(plan, &deletion);
    return ph_db_apply(db, plan, err);
}

/* ---- The vault ---- */

static int copy_messages(struct ph_mailboxes *mailboxes, const struct ph_deletion *deletion,
                         struct ph_arena *arena, struct ph_error *err)
{
    const struct ph_uuid *ids = ids_of(deletion, arena);
    struct ph_mailbox_row row = {.id = deletion->mailbox};
    struct ph_error cause = {0};
    int result = ph_store_mailbox_get_by_id(mailboxes->db, arena, &row, &cause);
    if (result != PH_OK && result != PH_ENOTFOUND) {
        return ph_fail(err, result, "%s", cause.text);
    }
    /* The mailbox's own row is the truth about its owner, but an INBOX may have none. */
    const struct ph_mailbox from = {.id = deletion->mailbox,
                                    .user = result == PH_OK ? row.user : deletion->owner,
                                    .name = deletion->name};
    ph_store_deletions_reveal(&from.id);
    result = ph_store_catch_up_messages(mailboxes->db, &from.id, ids, deletion->count, err);
    result = result == PH_OK ? ph_vault_keep_deleted(mailboxes, &from, ids, deletion->count, err) : result;
    ph_store_deletions_reveal(NULL);
    struct ph_plan plan;
    ph_plan_init(&plan, arena);
    return result == PH_OK ? put_state(mailboxes->db, *deletion, PH_DELETION_NEEDS_REMOVAL, &plan, err)
                           : result;
}

/* Two processes that copy the same messages concurrently would put them into the vault twice. The locks prevent that. */
static int fill_vault(struct ph_mailboxes *mailboxes, const struct ph_deletion *deletion,
                      struct ph_error *err)
{
    struct ph_deletions current = {0};
    struct ph_node_lock lock;
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    ph_pool_blocking_begin();
    pthread_mutex_lock(&mailboxes->deleter->vault_lock);
    ph_pool_blocking_end();
    const struct ph_uuid lock_id = ph_uuid_from_name(
        PH_BYTES("#deleter"), ph_bytes_of(deletion->mailbox.b, PH_UUID_BYTES), PH_BYTES("vault"));
    ph_node_lock_take(&lock, &mailboxes->node, &lock_id, &plan);
    int result = ph_db_apply(mailboxes->db, &plan, err);
    result = result == PH_OK ? ph_node_lock_look_alone(&lock, err) : result;
    result = result == PH_OK ? ph_node_lock_settle(&lock, err) : result;
    if (result == PH_EBUSY) {
        (void)ph_fail(err, result,
                      "another server is still copying deleted messages into the vault: try again");
    } else if (result == PH_OK) {
        result = ph_store_deletion_get(mailboxes->db, &deletion->mailbox, &deletion->id, &current, err);
    }
    /* The caller may have read the record from another datacenter. One from a scan has no items. */
    deletion = current.list.count > 0 ? &current.list.items[0] : deletion;
    if (result == PH_OK && deletion->state == PH_DELETION_NEEDS_VAULT && deletion->items.len > 0) {
        result = copy_messages(mailboxes, deletion, &arena, err);
    }
    ph_node_lock_release(&lock);
    pthread_mutex_unlock(&mailboxes->deleter->vault_lock);
    ph_deletions_fini(&current);
    ph_arena_fini(&arena);
    return result;
}

/* Makes the vault copies that DELETIONS still need, and waits for a server that is doing the same. */
static int fill_vault_now(struct ph_mailboxes *mailboxes, const struct ph_deletions *deletions,
                          struct ph_error *err)
{
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < deletions->list.count; i++) {
        const struct ph_deletion *one = &deletions->list.items[i];
        const uint64_t end_ms = ph_mono_ms(mailboxes->clock) + LOCK_WAIT_MS;
        while (one->state == PH_DELETION_NEEDS_VAULT &&
               (result = fill_vault(mailboxes, one, err)) == PH_EBUSY &&
               ph_mono_ms(mailboxes->clock) < end_ms) {
            ph_pool_pause(LOCK_PAUSE_MS * 1000ULL);
        }
    }
    return result;
}

/* ---- Rows and content ---- */

struct holders {
    const struct ph_message_row *deleted; /* NULL: it has been removed already */
    bool has_others;
};

struct removing {
    const struct ph_deletion *deletion;
    struct ph_arena *arena;
    struct holders *list;
};

static int note_holder(size_t index, const struct ph_message_state *state, void *ctx)
{
    const struct removing *removing = ctx;
    struct holders *holders = &removing->list[index];
    const bool is_here = ph_uuid_eq(&state->row.mailbox_id, &removing->deletion->mailbox);
    if (is_here && state->row.uid == ph_deletion_item_at(removing->deletion, index).key) {
        holders->deleted = ph_arena_copy(removing->arena, &state->row, sizeof state->row);
    } else {
        holders->has_others = true;
    }
    return PH_OK;
}

static void add_removal(struct ph_mailboxes *mailboxes, const struct holders *holders, struct ph_plan *plan)
{
    const struct ph_message_row *row = holders->deleted;
    struct ph_plan_entry **first = plan->last;
    ph_store_imap_uid_remove_one(plan, &row->message_id, &row->mailbox_id, row->uid);
    ph_plan_date_behind(*first, row->written_us);
    ph_blob_remove(mailboxes->blobs, plan, &row->message_id,
                   row->has_header_content ? &row->header_content : NULL,
                   row->has_body_content ? &row->body_content : NULL);
}

/* The rows must be gone in every datacenter before the record that hides them expires. */
static int remove_messages(struct ph_mailboxes *mailboxes, const struct ph_deletion *deletion,
                           struct ph_arena *arena, struct ph_error *err)
{
    struct removing removing = {deletion, arena,
                                ph_arena_zalloc(arena, deletion->count * sizeof *removing.list)};
    PH_TRY(ph_store_message_state_holders(mailboxes->db, ids_of(deletion, arena), deletion->count, arena,
                                          note_holder, &removing, err));
    /* The other rows may be deleted at the same time, so the content of those messages gets the usual check afterwards. */
    for (unsigned has_others = 0; has_others < 2; has_others++) {
        struct ph_plan plan;
        ph_plan_init(&plan, arena);
        plan.is_everywhere = true;
        for (size_t i = 0; i < deletion->count; i++) {
            if (removing.list[i].deleted != NULL && removing.list[i].has_others == has_others) {
                add_removal(mailboxes, &removing.list[i], &plan);
            }
        }
        if (!has_others) {
            ph_plan_remove_last_rows(&plan);
        }
        PH_TRY(plan.count == 0 ? PH_OK : ph_db_apply(mailboxes->db, &plan, err));
    }
    return PH_OK;
}

/* Marks DELETION as done, and merges the tombstones of old records. */
static int mark_done(struct ph_mailboxes *mailboxes, const struct ph_deletion *deletion, struct ph_plan *plan,
                     struct ph_error *err)
{
    const uint64_t now_us = ph_real_us(mailboxes->clock);
    uint64_t before_us = ph_uuid_unix_us(&deletion->id);
    before_us = (now_us < before_us ? now_us : before_us) - PURGE_AGE_US;
    struct ph_deletions all = {0};
    const int result = ph_store_deletion_list(mailboxes->db, &deletion->mailbox, 1, true, &all, err);
    bool may_purge = true;
    for (size_t i = 0; i < all.list.count; i++) {
        may_purge = may_purge && ph_uuid_unix_us(&all.list.items[i].id) > before_us;
    }
    ph_deletions_fini(&all);
    if (may_purge) {
        ph_store_deletion_purge(plan, &deletion->mailbox, before_us);
    }
    return result == PH_OK ? put_state(mailboxes->db, *deletion, PH_DELETION_DONE, plan, err) : result;
}

static int remove_record(struct ph_mailboxes *mailboxes, const struct ph_deletion *deletion,
                         struct ph_error *err)
{
    PH_LOCAL(ph_arena_fini) struct ph_arena arena = {.chunk_bytes = 64U << 10};
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    plan.is_everywhere = true;
    int result = put_state(mailboxes->db, *deletion, PH_DELETION_NEEDS_REMOVAL, &plan, err);
    result = result == PH_OK ? remove_messages(mailboxes, deletion, &arena, err) : result;
    ph_plan_init(&plan, &arena);
    return result == PH_OK ? mark_done(mailboxes, deletion, &plan, err) : result;
}

/* ---- Whole records ---- */

int ph_deleter_finish(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, const struct ph_uuid *id,
                      struct ph_error *err)
{
    PH_LOCAL(ph_deletions_fini) struct ph_deletions found = {0};
    PH_TRY(ph_store_deletion_get(mailboxes->db, mailbox, id, &found, err));
    const struct ph_deletion *deletion = found.list.items;
    if (found.list.count > 0 && deletion->state != PH_DELETION_DONE) {
        PH_TRY(deletion->state == PH_DELETION_NEEDS_VAULT ? fill_vault(mailboxes, deletion, err) : PH_OK);
        PH_TRY(remove_record(mailboxes, deletion, err));
    }
    return PH_OK;
}

int ph_deleter_finish_mailbox(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                              struct ph_error *err)
{
    struct ph_deletions all = {0};
    int result = ph_store_deletion_list(mailboxes->db, mailbox, 1, true, &all, err);
    result = result == PH_OK ? fill_vault_now(mailboxes, &all, err) : result;
    const bool was_bulk = ph_db_set_bulk(true);
    for (size_t i = 0; result == PH_OK && i < all.list.count; i++) {
        if (all.list.items[i].state != PH_DELETION_DONE) {
            result = remove_record(mailboxes, &all.list.items[i], err);
        }
    }
    (void)ph_db_set_bulk(was_bulk);
    ph_deletions_fini(&all);
    return result;
}

struct mailbox_ids {
    PH_ARRAY(struct ph_uuid) list;
};

static int note_mailbox(const struct ph_mailbox_row *row, void *ctx)
{
    struct mailbox_ids *ids = ctx;
    if (!ph_uuid_eq(&row->id, &ids->list.items[0])) {
        ph_array_push(&ids->list, row->id);
    }
    return PH_OK;
}

int ph_deleter_fill_vault(struct ph_mailboxes *mailboxes, struct ph_id user, bool is_sure,
                          struct ph_error *err)
{
    if (!mailboxes->has_vault || !ph_store_has_deletions(mailboxes->db)) {
        return PH_OK;
    }
    struct mailbox_ids ids = {0};
    struct ph_deletions all = {0};
    struct ph_mailbox_row inbox; /* it can hold mail before it has a name */
    ph_mailbox_row_new(mailboxes, user, PH_BYTES("INBOX"), &inbox);
    ph_array_push(&ids.list, inbox.id);
    int result = ph_catalog_list(mailboxes, user, note_mailbox, &ids, err);
    if (result == PH_OK) {
        result = ph_store_deletion_list(mailboxes->db, ids.list.items, ids.list.count, is_sure, &all, err);
    }
    result = result == PH_OK ? fill_vault_now(mailboxes, &all, err) : result;
    ph_deletions_fini(&all);
    ph_array_fini(&ids.list);
    return result;
}

int ph_deleter_fill_vaults(struct ph_mailboxes *mailboxes, bool is_last_copy, struct ph_error *err)
{
    if (!mailboxes->has_vault || (ph_periodic_is_started(mailboxes->deleter->job) && !is_last_copy)) {
        return PH_OK;
    }
    PH_LOCAL(ph_deletions_fini) struct ph_deletions all = {0};
    PH_TRY(ph_store_deletion_walk(mailboxes->db, &all, err));
    return fill_vault_now(mailboxes, &all, err);
}
