/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores the counts of a view for other nodes, and answers STATUS from them while the mailbox's MODSEQ is unchanged.
 */
#include "store/mailbox/status.h"
#include "base/local.h"
#include "mailbox/cluster/backend.h"
#include "store/mailbox/counter.h"

/* Half of the TTL of a status row. */
static const uint64_t NOTE_AGAIN_US = 12ULL * 3600 * 1000 * 1000;

/* The counts are stored once for each MODSEQ, and again before the row expires. */
struct ph_background *ph_cluster_plan_status_since(const struct ph_mailboxes *mailboxes,
                                                   const struct ph_mailbox *mailbox, struct ph_view *view,
                                                   uint64_t since_ms)
{
    struct ph_cluster_view *state = ph_cluster_view_of(view);
    const uint64_t now_us = ph_mono_us(mailboxes->clock);
    bool is_noted = state->noted == view->counter && now_us < state->noted_us + NOTE_AGAIN_US;
    bool is_whole = view->state == PH_VIEW_READY && state->is_settled && !view->is_doubtful &&
                    view->highest_modseq == view->counter;
    if (!ph_cluster_of(mailboxes)->has_status_rows || !is_whole || is_noted ||
        ph_view_list_count(view->list) < PH_VIEW_SMALL_MESSAGES) {
        return NULL;
    }
    const struct ph_status_row row = {
        .counts = *ph_view_list_counts(view->list),
        .uid_validity = mailbox->uid_validity,
        .uid_next = view->uid_next,
        .modseq = view->counter,
        .since_ms = since_ms,
    };
    struct ph_background *note = ph_background_new(mailboxes->log, PH_LOG_DEBUG, "mailbox-status-noted");
    ph_store_status_put(&note->plan, &mailbox->id, &row);
    state->noted = view->counter;
    state->noted_us = now_us;
    return note;
}

struct ph_background *ph_cluster_plan_status(const struct ph_mailboxes *mailboxes,
                                             const struct ph_mailbox *mailbox, struct ph_view *view)
{
    return ph_cluster_plan_status_since(mailboxes, mailbox, view, 0);
}

enum { STATUS, NUMBERS, READS };
enum { HAS_MOVED = 1 }; /* ends the reads, and is no error */

struct comparing {
    const struct ph_db *db;
    const struct ph_mailbox *mailbox;
    struct ph_status_row row;
};

static int compare_numbers(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct comparing *comparing = ctx;
    struct ph_status_row *row = &comparing->row;
    bool holds;
    if (index == STATUS) {
        PH_TRY(ph_store_status_take(rows, row, err));
        holds = row->modseq != 0 && row->uid_validity == comparing->mailbox->uid_validity;
    } else {
        uint64_t modseq;
        uint64_t given_us;
        PH_TRY(ph_store_modseq_look_take(comparing->db, rows, &modseq, &given_us, err));
        holds = modseq == row->modseq;
    }
    return !holds ? HAS_MOVED : PH_OK;
}

int ph_cluster_read_status(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                           struct ph_status_row *out_stored, struct ph_error *err)
{
    if (!ph_cluster_of(mailboxes)->has_status_rows) {
        return PH_OK;
    }
    struct comparing comparing = {.db = mailboxes->db, .mailbox = mailbox};
    struct ph_value params[READS][2];
    const struct ph_db_read reads[READS] = {
        [STATUS] = ph_store_status_read(&mailbox->id, params[STATUS]),
        [NUMBERS] = ph_store_modseq_look_read(&mailbox->id, params[NUMBERS]),
    };
    int result = ph_db_query_each(mailboxes->db, reads, READS, NULL, compare_numbers, &comparing, err);
    if (result == PH_OK) {
        *out_stored = comparing.row;
    }
    return result < 0 ? result : PH_OK;
}
