/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/listing.h"

#include <stdlib.h>

#include "mailbox/mailbox-private.h"
#include "store/pop3_metadata.h"

struct listing {
    struct ph_mailboxes *mailboxes;
    const struct ph_uuid *mailbox;
    struct ph_node_lock *lock;
    struct ph_arena arena;
    struct ph_pop3_floor floor;
    struct ph_pop3_listing rows;
    struct ph_pop3_listing late;
    size_t row_reads; /* the first ones; then that of pop3late, then that of the lock */
};

/* ---- First round: where the list begins; our row of the lock ---- */

static int take_floor(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct listing *listing = ctx;
    (void)index;
    return ph_store_pop3_floor_take(rows, &listing->arena, &listing->floor, err);
}

static int prepare(struct listing *listing, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = listing->mailboxes;
    bool reads_floor = mailboxes->floors != NULL;
    if (!reads_floor && listing->lock == NULL) {
        return PH_OK;
    }
    struct ph_value params[1];
    struct ph_db_read read = ph_store_pop3_floor_read(listing->mailbox, params);
    struct ph_plan plan;
    ph_plan_init(&plan, &listing->arena);
    if (listing->lock != NULL) {
        ph_node_lock_take(listing->lock, &mailboxes->node, listing->mailbox, &plan);
    }
    return ph_db_query_each(mailboxes->db, &read, reads_floor ? 1 : 0, listing->lock != NULL ? &plan : NULL,
                            take_floor, listing, err);
}

/* ---- Second round: the list; the others' rows of the lock ---- */

static int take_one(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct listing *listing = ctx;
    if (index < listing->row_reads) {
        int result = ph_pop3_listing_take(&listing->rows, rows, err);
        if (ph_rows_were_sliced(rows) && listing->mailboxes->floors != NULL) {
            ph_floors_ask(listing->mailboxes->floors, listing->mailbox);
        }
        return result;
    }
    return listing->floor.has_late && index == listing->row_reads
               ? ph_pop3_listing_take(&listing->late, rows, err)
               : ph_node_lock_look(listing->lock, rows, err);
}

static int read_all(struct listing *listing, struct ph_error *err)
{
    struct ph_db_read reads[PH_POP3_FLOOR_READS + 2];
    struct ph_value late_params[1];
    struct ph_value lock_params[1];
    const struct ph_value whole_params[] = {ph_uuid_value(listing->mailbox)};
    if (listing->mailboxes->floors != NULL) {
        listing->row_reads =
            ph_store_pop3_list_reads(listing->mailbox, &listing->floor, &listing->arena, reads);
    } else {
        reads[listing->row_reads++] = (struct ph_db_read){PH_STMT_POP3_METADATA_LIST, 1, whole_params};
    }
    size_t count = listing->row_reads;
    if (listing->floor.has_late) {
        reads[count++] = ph_store_pop3_late_read(listing->mailbox, late_params);
    }
    if (listing->lock != NULL) {
        reads[count++] = ph_node_lock_read(listing->lock, lock_params);
    }
    int result = ph_db_query_each(listing->mailboxes->db, reads, count, NULL, take_one, listing, err);
    if (result == PH_EUNAVAILABLE && listing->mailboxes->floors != NULL) {
        ph_floors_ask(listing->mailboxes->floors, listing->mailbox);
    }
    return result;
}

int ph_listing_read(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, size_t max,
                    struct ph_node_lock *lock, struct ph_pop3_entry **out_entries, size_t *out_count,
                    struct ph_pop3_uidls *out_uidls, struct ph_pop3_floor *out_floor, struct ph_error *err)
{
    struct listing listing = {.mailboxes = mailboxes, .mailbox = mailbox, .lock = lock};
    *out_entries = NULL;
    *out_count = 0;
    if (out_uidls != NULL) {
        *out_uidls = (struct ph_pop3_uidls){0};
    }
    ph_arena_init(&listing.arena, 0);
    ph_pop3_listing_init(&listing.rows, max, out_uidls != NULL);
    ph_pop3_listing_init(&listing.late, max, out_uidls != NULL);
    int result = prepare(&listing, err);
    if (result == PH_OK) {
        result = read_all(&listing, err);
    }
    if (result == PH_OK && lock != NULL) {
        result = ph_node_lock_settle(lock, err);
    }
    if (result == PH_OK) {
        result = ph_pop3_listing_merge(&listing.rows, &listing.late, err);
    }
    ph_pop3_listing_fini(&listing.late);
    ph_arena_fini(&listing.arena);
    if (out_floor != NULL) {
        *out_floor = (struct ph_pop3_floor){.floor = listing.floor.floor, .has_late = listing.floor.has_late};
    }
    if (result == PH_OK) {
        ph_pop3_listing_give(&listing.rows, out_entries, out_count, out_uidls);
    } else {
        ph_pop3_listing_fini(&listing.rows);
    }
    return result;
}

/* ---- pop3late ---- */

static int take_late(struct ph_rows *rows, size_t index, void *late, struct ph_error *err)
{
    (void)index;
    return ph_pop3_listing_take(late, rows, err);
}

static int compare_ids(const void *a, const void *b)
{
    return memcmp(((const struct ph_uuid *)a)->b, ((const struct ph_uuid *)b)->b, PH_UUID_BYTES);
}

int ph_listing_expunge_late(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                            const struct ph_uuid *ids, size_t count, struct ph_plan *plan,
                            struct ph_error *err)
{
    struct ph_uuid *sorted = ph_arena_copy(plan->arena, ids, count * sizeof *ids);
    struct ph_pop3_listing late;
    struct ph_value params[1];
    const struct ph_db_read read = ph_store_pop3_late_read(mailbox, params);
    qsort(sorted, count, sizeof *sorted, compare_ids);
    ph_pop3_listing_init(&late, SIZE_MAX, false);
    int result = ph_db_query_each(mailboxes->db, &read, 1, NULL, take_late, &late, err);
    for (size_t i = 0; result == PH_OK && i < late.count; i++) {
        const struct ph_uuid *id = &late.entries[i].message_id;
        if (bsearch(id, sorted, count, sizeof *sorted, compare_ids) != NULL) {
            ph_store_pop3_late_remove(plan, mailbox, id);
        }
    }
    ph_pop3_listing_fini(&late);
    return result;
}
