/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/maildrop/listing.h"

#include <stdlib.h>

#include "base/mem.h"
#include "db/statement_ids.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/maildrop/by_uid.h"
#include "store/message/pop3_metadata.h"
#include "store/message/view.h"

struct ph_listing {
    struct ph_mailboxes *mailboxes;
    const struct ph_uuid *mailbox;
    struct ph_lease *lease;
    bool is_begun;
    int result; /* of the first round */
    struct ph_error error;
    /* Of who is parked. */
    void (*done)(void *ctx);
    void *ctx;
    struct ph_span span;
    struct ph_arena arena;
    struct ph_pop3_floor floor;
    struct ph_pop3_listing rows;
    struct ph_pop3_listing late;
    /* Of the round at hand. */
    struct ph_db_asking asking;
    struct ph_plan plan;
    struct ph_db_read reads[PH_POP3_FLOOR_READS + 2];
    struct ph_value params[3];
    struct ph_value by_uid_params[3];
    size_t row_reads; /* the first ones; then that of pop3late, then that of the lock */
};

/* ---- First round: where the list begins; our row of the lock ---- */

static int take_floor(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct ph_listing *listing = ctx;
    (void)index;
    return ph_store_pop3_floor_take(rows, &listing->arena, &listing->floor, err);
}

static bool has_first_round(const struct ph_listing *listing)
{
    return listing->mailboxes->caps.has_floors || listing->lease != NULL;
}

static void plan_first_round(struct ph_listing *listing)
{
    listing->reads[0] = ph_store_pop3_floor_read(listing->mailbox, listing->params);
    listing->asking =
        (struct ph_db_asking){.reads = listing->reads, .count = listing->mailboxes->caps.has_floors ? 1 : 0};
    if (listing->lease != NULL) {
        ph_plan_init(&listing->plan, &listing->arena);
        ph_lease_take(listing->lease, listing->mailboxes->leases, listing->mailbox, &listing->plan);
        listing->asking.beside = &listing->plan;
    }
}

/* ---- Second round: the list; the others' rows of the lock ---- */

static int take_one(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct ph_listing *listing = ctx;
    if (index < listing->row_reads && listing->mailboxes->caps.lists_by_uid) {
        return ph_by_uid_take(&listing->rows, rows, err);
    }
    if (index < listing->row_reads) {
        int result = ph_pop3_listing_take(&listing->rows, rows, err);
        if (ph_rows_were_sliced(rows) && listing->mailboxes->caps.has_floors) {
            listing->mailboxes->backend->note_slow_listing(listing->mailboxes, listing->mailbox);
        }
        return result;
    }
    return listing->floor.has_late && index == listing->row_reads
               ? ph_pop3_listing_take(&listing->late, rows, err)
               : ph_node_lock_look(&listing->lease->lock, rows, err);
}

static void plan_second_round(struct ph_listing *listing)
{
    struct ph_db_read *reads = listing->reads;
    if (listing->mailboxes->caps.has_floors) {
        listing->row_reads =
            ph_store_pop3_list_reads(listing->mailbox, &listing->floor, &listing->arena, reads);
    } else if (listing->mailboxes->caps.lists_by_uid) {
        reads[listing->row_reads++] = ph_store_message_view_read(listing->mailbox, listing->by_uid_params);
    } else {
        listing->params[0] = ph_uuid_value(listing->mailbox);
        reads[listing->row_reads++] = (struct ph_db_read){PH_STMT_POP3_METADATA_LIST, 1, listing->params};
    }
    size_t count = listing->row_reads;
    if (listing->floor.has_late) {
        reads[count++] = ph_store_pop3_late_read(listing->mailbox, &listing->params[1]);
    }
    if (listing->lease != NULL) {
        reads[count++] = ph_node_lock_read(&listing->lease->lock, &listing->params[2]);
    }
    listing->asking = (struct ph_db_asking){.reads = reads, .count = count};
}

static int take_list(struct ph_listing *listing, struct ph_error *err)
{
    int result = ph_db_take(listing->mailboxes->db, &listing->asking, take_one, listing, err);
    if (result == PH_EUNAVAILABLE && listing->mailboxes->caps.has_floors) {
        listing->mailboxes->backend->note_slow_listing(listing->mailboxes, listing->mailbox);
    }
    if (result == PH_OK && listing->lease != NULL) {
        struct ph_node_lock *lock = &listing->lease->lock;
        result = ph_node_lock_settle(lock, err);
        /* A client that has just left another datacenter can arrive here before the release of its lock. */
        result = result == PH_EBUSY && lock->has_other && ph_node_lock_is_stale(lock) ? PH_OK : result;
    }
    if (result == PH_OK && listing->mailboxes->caps.lists_by_uid) {
        result = ph_by_uid_complete(listing->mailboxes->db, &listing->rows, err);
    }
    return result == PH_OK ? ph_pop3_listing_merge(&listing->rows, &listing->late, err) : result;
}

/* ---- Both ---- */

struct ph_listing *ph_listing_begin(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, size_t max,
                                    struct ph_lease *lease, bool wants_uidls)
{
    struct ph_listing *listing = ph_zalloc(sizeof *listing);
    listing->mailboxes = mailboxes;
    listing->mailbox = mailbox;
    listing->lease = lease;
    ph_arena_init(&listing->arena, 0);
    ph_pop3_listing_init(&listing->rows, max, wants_uidls);
    ph_pop3_listing_init(&listing->late, max, wants_uidls);
    return listing;
}

/* Whether the second round follows. */
static bool take_first_round(struct ph_listing *listing)
{
    if (has_first_round(listing)) {
        listing->result =
            ph_db_take(listing->mailboxes->db, &listing->asking, take_floor, listing, &listing->error);
    }
    if (listing->result == PH_OK) {
        plan_second_round(listing);
    }
    return listing->result == PH_OK;
}

/* The second is sent from here: to wake a worker for it would cost more than it does. */
static void on_first_round(void *ctx)
{
    struct ph_listing *listing = ctx;
    const struct ph_span *outer = ph_span_now();
    const struct ph_span span = listing->span; /* once it is sent, the listing may be gone */
    ph_span_set(&span);
    const bool is_sent = take_first_round(listing) &&
                         ph_db_ask(listing->mailboxes->db, &listing->asking, listing->done, listing->ctx);
    ph_span_set(outer);
    if (!is_sent) {
        listing->done(listing->ctx);
    }
}

int ph_listing_next(struct ph_listing *listing, void (*done)(void *ctx), void *ctx, struct ph_error *err)
{
    if (!listing->is_begun) {
        listing->is_begun = true;
        listing->done = done;
        listing->ctx = ctx;
        listing->span = *ph_span_now();
        plan_first_round(listing);
        if (done != NULL && has_first_round(listing) &&
            ph_db_ask(listing->mailboxes->db, &listing->asking, on_first_round, listing)) {
            return 1;
        }
        (void)take_first_round(listing);
    }
    return listing->result == PH_OK ? take_list(listing, err)
                                    : ph_fail(err, listing->result, "%s", listing->error.text);
}

void ph_listing_end(struct ph_listing **listing_ptr, int result, struct ph_pop3_entry **out_entries,
                    size_t *out_count, struct ph_pop3_uidls *out_uidls, struct ph_pop3_floor *out_floor)
{
    struct ph_listing *listing = *listing_ptr;
    *listing_ptr = NULL;
    *out_entries = NULL;
    *out_count = 0;
    if (out_uidls != NULL) {
        *out_uidls = (struct ph_pop3_uidls){0};
    }
    if (out_floor != NULL) {
        *out_floor =
            (struct ph_pop3_floor){.floor = listing->floor.floor, .has_late = listing->floor.has_late};
    }
    if (result == PH_OK) {
        ph_pop3_listing_give(&listing->rows, out_entries, out_count, out_uidls);
    } else {
        ph_pop3_listing_fini(&listing->rows);
    }
    ph_pop3_listing_fini(&listing->late);
    ph_arena_fini(&listing->arena);
    free(listing);
}

int ph_listing_read(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, size_t max,
                    struct ph_pop3_entry **out_entries, size_t *out_count, struct ph_pop3_uidls *out_uidls,
                    struct ph_pop3_floor *out_floor, struct ph_error *err)
{
    struct ph_listing *listing = ph_listing_begin(mailboxes, mailbox, max, NULL, out_uidls != NULL);
    int result = ph_listing_next(listing, NULL, NULL, err);
    ph_listing_end(&listing, result, out_entries, out_count, out_uidls, out_floor);
    return result;
}

/* ---- pop3late ---- */

static int take_late(struct ph_rows *rows, size_t index, void *late, struct ph_error *err)
{
    (void)index;
    return ph_pop3_listing_take(late, rows, err);
}

int ph_listing_expunge_late(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                            const struct ph_uuid *ids, size_t count, struct ph_plan *plan,
                            struct ph_error *err)
{
    struct ph_uuid *sorted = ph_arena_copy(plan->arena, ids, count * sizeof *ids);
    struct ph_pop3_listing late;
    struct ph_value params[1];
    const struct ph_db_read read = ph_store_pop3_late_read(mailbox, params);
    qsort(sorted, count, sizeof *sorted, ph_compare_ids);
    ph_pop3_listing_init(&late, SIZE_MAX, false);
    int result = ph_db_query_each(mailboxes->db, &read, 1, NULL, take_late, &late, err);
    for (size_t i = 0; result == PH_OK && i < late.count; i++) {
        const struct ph_uuid *id = &late.entries[i].message_id;
        if (bsearch(id, sorted, count, sizeof *sorted, ph_compare_ids) != NULL) {
            ph_store_pop3_late_remove(plan, mailbox, id);
        }
    }
    ph_pop3_listing_fini(&late);
    return result;
}
