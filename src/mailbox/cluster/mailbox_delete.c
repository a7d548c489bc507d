/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Empties and removes a mailbox without transactions, while other nodes may add messages to it.
 */
#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "mailbox/cluster/backend.h"
#include "mailbox/cluster/reconcile.h"
#include "mailbox/deleter/deleter.h"
#include "mailbox/message/vault.h"
#include "mailbox/tree/mailbox_delete-private.h"
#include "store/cluster/catch_up.h"

/* Expunge the messages of the IMAP listing, page by page. Set IS_GONE for those that are in LISTED, which
 * is sorted. */
static int expunge_pages(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox, bool is_kept,
                         bool has_late, const struct ph_uuid *listed, size_t count, bool *is_gone,
                         struct ph_error *err)
{
    PH_LOCAL_HEAP struct ph_message_page *page = ph_alloc(sizeof *page);
    struct ph_uuid ids[PH_MESSAGE_PAGE_ROWS];
    struct ph_uuid unlisted[PH_MESSAGE_PAGE_ROWS]; /* new since LISTED; not in the vault yet */
    PH_LOCAL(ph_arena_fini) struct ph_arena arena = {.chunk_bytes = 16U << 10};
    uint64_t after = 0;
    do {
        size_t id_count = 0;
        size_t unlisted_count = 0;
        ph_arena_reset(&arena);
        PH_TRY(ph_store_message_id_page(mailboxes->db, &mailbox->id, after, &arena, page, err));
        for (size_t i = 0; i < page->count; i++) {
            const struct ph_uuid *id = &page->list[i].message_id;
            const struct ph_uuid *found = bsearch(id, listed, count, sizeof *id, ph_compare_ids);
            after = page->list[i].uid;
            if (found == NULL) {
                ids[id_count++] = unlisted[unlisted_count++] = *id;
            } else if (!is_gone[found - listed]) {
                ids[id_count++] = *id;
                is_gone[found - listed] = true;
            }
        }
        if (is_kept) {
            PH_TRY(ph_vault_keep(mailboxes, mailbox, unlisted, unlisted_count, err));
        }
        if (page->count > 0) {
            PH_TRY(ph_mailbox_expunge_ids(mailboxes, mailbox, page, ids, id_count, has_late, err));
        }
    } while (page->count > 0);
    return PH_OK;
}

/* Read each table only once. Deletions leave tombstones, and Cassandra refuses a read that meets 100,000
 * of them. */
int ph_cluster_empty_mailbox(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox, bool is_kept,
                             struct ph_error *err)
{
    struct ph_pop3_entry *entries;
    size_t count;
    struct ph_pop3_floor floor;
    int result = ph_listing_read(mailboxes, &mailbox->id, SIZE_MAX, &entries, &count, NULL, &floor, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_uuid *ids = ph_alloc((count + 1) * sizeof *ids);
    bool *is_gone = ph_zalloc(count + 1);
    for (size_t i = 0; i < count; i++) {
        ids[i] = entries[i].message_id;
    }
    free(entries);
    qsort(ids, count, sizeof *ids, ph_compare_ids);
    result = is_kept ? ph_vault_keep(mailboxes, mailbox, ids, count, err) : PH_OK;
    if (result == PH_OK) {
        result = expunge_pages(mailboxes, mailbox, is_kept, floor.has_late, ids, count, is_gone, err);
    }
    size_t left = 0; /* rows without a message, or one that has no UID */
    for (size_t i = 0; i < count; i++) {
        if (!is_gone[i]) {
            ids[left++] = ids[i];
        }
    }
    for (size_t at = 0; result == PH_OK && at < left; at += PH_EXPUNGE_CHUNK) {
        size_t size = left - at < PH_EXPUNGE_CHUNK ? left - at : PH_EXPUNGE_CHUNK;
        result = ph_mailbox_expunge_ids(mailboxes, mailbox, NULL, ids + at, size, floor.has_late, err);
    }
    free(is_gone);
    free(ids);
    return result;
}

/* PH_ECONFLICT: a datacenter has a message. */
static int find_empty(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row, struct ph_error *err)
{
    PH_TRY(ph_store_catch_up_mailbox(mailboxes->db, &row->id, err));
    return ph_mailbox_check_empty(mailboxes, &row->id, err);
}

/* The mailbox is closed (mailbox/tree/catalog.h). A message that was in flight needs the own row again, to be expunged. */
int ph_cluster_remove_mailbox(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                              struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    PH_TRY(ph_deleter_finish_mailbox(mailboxes, &row->id, err));
    PH_TRY(find_empty(mailboxes, row, err));
    ph_store_mailbox_remove_by_id(&plan, &row->id);
    ph_reconcile_mark_deleted(mailboxes, &row->id, &plan);
    PH_TRY(ph_mailbox_remove_rows(mailboxes, row, &plan, err));
    /* After any other failure, the last step of the deletion looks again. */
    if (find_empty(mailboxes, row, &(struct ph_error){0}) == PH_ECONFLICT) {
        ph_plan_init(&plan, &arena);
        ph_store_mailbox_set_by_id(&plan, row);
        PH_TRY(ph_db_apply(mailboxes->db, &plan, err));
        return ph_fail(err, PH_ECONFLICT, "a new message arrived in the mailbox");
    }
    return PH_OK;
}
