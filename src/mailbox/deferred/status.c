/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Answers STATUS from stored counts, if no message or change has arrived that still needs a UID or MODSEQ.
 */
#include "store/mailbox/status.h"
#include "base/local.h"
#include "mailbox/deferred/allot.h"
#include "mailbox/deferred/backend.h"

struct ph_background *ph_deferred_plan_status(const struct ph_mailboxes *mailboxes,
                                              const struct ph_mailbox *mailbox, struct ph_view *view)
{
    const struct ph_deferred_view *state = ph_deferred_view_of(view);
    const uint64_t since_ms = state->since_ms > state->passed_ms ? state->since_ms : state->passed_ms;
    return ph_cluster_plan_status_since(mailboxes, mailbox, view, since_ms);
}

enum { STATUS, NUMBERS, FLOOR, READS };
enum { HAS_MOVED = 1 }; /* ends the reads, and is no error */

struct comparing {
    const struct ph_mailboxes *mailboxes;
    const struct ph_mailbox *mailbox;
    struct ph_status_row row;
    struct ph_arena arena;
};

static int compare_numbers(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct comparing *comparing = ctx;
    const struct ph_mailboxes *mailboxes = comparing->mailboxes;
    struct ph_status_row *row = &comparing->row;
    bool holds;
    if (index == STATUS) {
        PH_TRY(ph_store_status_take(rows, row, err));
        holds = row->modseq != 0 && row->uid_validity == comparing->mailbox->uid_validity;
    } else if (index == FLOOR) { /* rows below it are never read: too many tombstones */
        struct ph_list_floor floor;
        PH_TRY(ph_store_list_floor_take(rows, ph_real_us(mailboxes->clock), &comparing->arena, &floor, err));
        holds = floor.floor < ph_allotment_key((row->since_ms + 1) * 1000);
    } else {
        struct ph_allotment own;
        PH_TRY(ph_store_allotment_take(rows, &comparing->arena, &own, err));
        holds = own.modseq == row->modseq && !ph_allot_is_outdated(mailboxes, &own);
    }
    return !holds ? HAS_MOVED : PH_OK;
}

static int compare_latest_row(const struct ph_allotment_row *latest, void *ctx, struct ph_error *err)
{
    (void)err;
    const struct ph_status_row *row = ctx;
    bool has_number = latest->is_mark ? latest->is_counted : latest->uid != 0;
    return has_number && latest->message.modseq <= row->modseq ? PH_OK : HAS_MOVED;
}

static int compare_latest(struct ph_rows *rows, size_t index, void *row, struct ph_error *err)
{
    (void)index;
    return ph_store_allotment_list_take(rows, compare_latest_row, row, err);
}

/* Leave *OUT_STORED unchanged unless the stored row is current. */
int ph_deferred_read_status(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                            struct ph_status_row *out_stored, struct ph_error *err)
{
    const struct ph_uuid *id = &mailbox->id;
    struct comparing comparing = {.mailboxes = mailboxes, .mailbox = mailbox};
    struct ph_value params[READS][2];
    const struct ph_db_read reads[READS] = {
        [STATUS] = ph_store_status_read(id, params[STATUS]),
        [NUMBERS] = ph_store_allotment_read_last(id, false, params[NUMBERS]),
        [FLOOR] = ph_store_list_floor_read(id, false, params[FLOOR]),
    };
    ph_arena_init(&comparing.arena, 0);
    int result = ph_db_query_each(mailboxes->db, reads, READS, NULL, compare_numbers, &comparing, err);
    ph_arena_fini(&comparing.arena);
    if (result == PH_OK) {
        struct ph_value range[3];
        const struct ph_db_read latest = ph_store_allotment_list(
            id, ph_allotment_key(comparing.row.since_ms * 1000), ph_allot_last_key(mailboxes), false, range);
        result = ph_db_query_each(mailboxes->db, &latest, 1, NULL, compare_latest, &comparing.row, err);
        if (result == PH_EUNAVAILABLE) {
            ph_cluster_note_slow_listing(mailboxes, id);
        }
    }
    if (result == PH_OK) {
        *out_stored = comparing.row;
    }
    return result < 0 ? result : PH_OK;
}
