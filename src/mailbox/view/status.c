/* SPDX-License-Identifier: Apache-2.0 */
/*
 * STATUS. Mail programs ask it of every folder, again and again, and open few of them. So it goes by the counts of the mailbox's view
 * only where there is one, or where one is small; else by those of the store, and the mailbox is neither read nor kept in memory.
 */
#include "store/mailbox/status.h"
#include "mailbox/acl/rights.h"
#include "mailbox/deferred/allot.h"
#include "mailbox/local/indexer.h"
#include "mailbox/view/views.h"
#include "store/mailbox/counter.h"
#include "store/mailbox/index.h"

enum { SMALL_MESSAGES = 64 };

/* Half of what a row lives. */
static const uint64_t NOTE_AGAIN_US = 12ULL * 3600 * 1000 * 1000;

/* Rows that are still taken over from another profile change without a MODSEQ. */
static bool has_status_rows(const struct ph_mailboxes *mailboxes)
{
    return mailboxes->has_nodes && !ph_db_traits(mailboxes->db)->is_shared && mailboxes->rekey == NULL;
}

static void take_counts(const struct ph_message_counts *counts, struct ph_view_status *status)
{
    status->messages = (uint32_t)counts->messages;
    status->unseen = (uint32_t)counts->unseen;
    status->deleted = (uint32_t)counts->deleted;
    status->size = (uint64_t)counts->octets;
    status->deleted_size = (uint64_t)counts->deleted_octets;
}

/* ---- By the view ---- */

/* Of rows from before they had a size: a read for each. */
static int add_unsized(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                       const struct ph_view_list *list, struct ph_view_status *status, struct ph_error *err)
{
    const struct ph_view_message *message;
    for (struct ph_view_cursor at = ph_view_list_first(list); (message = ph_view_cursor_get(&at)) != NULL;
         ph_view_cursor_next(&at)) {
        if (message->size != PH_VIEW_UNKNOWN) {
            continue;
        }
        struct ph_message_row row;
        int result = ph_message_row_get(mailboxes, mailbox, &message->id, &row, err);
        if (result == PH_OK) {
            status->size += row.full_content_octets;
            status->deleted_size += (message->flags & PH_FLAG_DELETED) != 0 ? row.full_content_octets : 0;
        } else if (result != PH_ENOTFOUND && result != PH_ECORRUPT) {
            return result;
        }
    }
    return PH_OK;
}

/* With the view's lock: what is to be written for other nodes, once for each MODSEQ. NULL: nothing. */
static struct ph_background *plan_note(const struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                                       struct ph_view *view)
{
    const uint64_t now_us = ph_mono_us(mailboxes->clock);
    bool is_noted = view->noted == view->counter && now_us < view->noted_us + NOTE_AGAIN_US;
    bool is_whole = view->state == PH_VIEW_READY && view->is_settled && !view->is_doubtful &&
                    view->highest_modseq == view->counter;
    if (!has_status_rows(mailboxes) || !is_whole || is_noted ||
        ph_view_list_count(view->list) < SMALL_MESSAGES) {
        return NULL;
    }
    const struct ph_status_row row = {
        .counts = *ph_view_list_counts(view->list),
        .uid_validity = mailbox->uid_validity,
        .uid_next = view->uid_next,
        .modseq = view->counter,
        .since_ms = view->since_ms > view->passed_ms ? view->since_ms : view->passed_ms,
    };
    struct ph_background *note = ph_background_new(mailboxes->log, PH_LOG_DEBUG, "mailbox-status-noted");
    ph_store_status_put(&note->plan, &mailbox->id, &row);
    view->noted = view->counter;
    view->noted_us = now_us;
    return note;
}

static int ask_view(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox, bool wants_size,
                    struct ph_view_status *status, struct ph_error *err)
{
    struct ph_view *view;
    int result = ph_views_get(mailboxes, &mailbox->id, &view, err);
    if (result != PH_OK) {
        return result;
    }
    pthread_mutex_lock(&view->lock);
    struct ph_view_list *list = ph_view_list_ref(view->list);
    status->uid_next = view->uid_next;
    status->highest_modseq = view->highest_modseq;
    status->recent = ph_view_list_count(list) - ph_view_list_find(list, view->recent_uid + 1);
    struct ph_background *note = plan_note(mailboxes, mailbox, view);
    pthread_mutex_unlock(&view->lock);
    if (note != NULL) {
        ph_background_submit(note, mailboxes->db);
    }
    take_counts(ph_view_list_counts(list), status);
    if (wants_size && ph_view_list_counts(list)->unsized > 0) {
        result = add_unsized(mailboxes, &mailbox->id, list, status, err);
    }
    ph_view_list_unref(&list);
    ph_views_release(mailboxes->views, view);
    return result;
}

/* ---- By the store ---- */

/* The numbers first: what is counted is not older than they say. */
static int ask_index(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                     struct ph_status_row *out_stored, struct ph_error *err)
{
    uint64_t uid;
    struct ph_index_sum sum;
    int result = mailboxes->uids->look(mailboxes->uids, mailbox, &uid, &out_stored->modseq, err);
    if (result == PH_OK) {
        result = ph_store_index_sum(mailboxes->db, mailbox, &sum, err);
    }
    if (result == PH_OK) {
        uid = sum.last_loose_uid > uid ? sum.last_loose_uid : uid;
        out_stored->uid_next = uid >= UINT32_MAX ? UINT32_MAX : (uint32_t)uid + 1;
        out_stored->counts = sum.counts;
        ph_indexer_note(mailboxes->indexer, mailbox, sum.loose);
    }
    return result == PH_ELIMIT ? PH_OK : result; /* a view reads them once for all, and side by side */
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
    int result;
    bool holds;
    if (index == STATUS) {
        result = ph_store_status_take(rows, row, err);
        holds = row->modseq != 0 && row->uid_validity == comparing->mailbox->uid_validity;
    } else if (index == FLOOR) { /* below it nobody reads: there may be any number of tombstones */
        struct ph_list_floor floor;
        result = ph_store_list_floor_take(rows, ph_real_us(mailboxes->clock), &comparing->arena, &floor, err);
        holds = result == PH_OK && floor.floor < ph_allotment_key((row->since_ms + 1) * 1000);
    } else if (mailboxes->is_deferred) {
        struct ph_allotment own;
        result = ph_store_allotment_take(rows, &comparing->arena, &own, err);
        holds = result == PH_OK && own.modseq == row->modseq && !ph_allot_is_outdated(mailboxes, &own);
    } else {
        uint64_t modseq;
        uint64_t given_us;
        result = ph_store_modseq_look_take(rows, &modseq, &given_us, err);
        holds = result == PH_OK && modseq == row->modseq;
    }
    return result == PH_OK && !holds ? HAS_MOVED : result;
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

/* *OUT_STORED stays as it is unless the row still holds. */
static int ask_status_row(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                          struct ph_status_row *out_stored, struct ph_error *err)
{
    const struct ph_uuid *id = &mailbox->id;
    const bool is_deferred = mailboxes->is_deferred;
    struct comparing comparing = {.mailboxes = mailboxes, .mailbox = mailbox};
    struct ph_value params[READS][2];
    const struct ph_db_read reads[READS] = {
        [STATUS] = ph_store_status_read(id, params[STATUS]),
        [NUMBERS] = is_deferred ? ph_store_allotment_read(id, PH_VIEW_MODSEQ_MAX, false, params[NUMBERS])
                                : ph_store_modseq_look_read(id, params[NUMBERS]),
        [FLOOR] = ph_store_list_floor_read(id, false, params[FLOOR]),
    };
    ph_arena_init(&comparing.arena, 0);
    int result = ph_db_query_each(mailboxes->db, reads, is_deferred ? READS : FLOOR, NULL, compare_numbers,
                                  &comparing, err);
    ph_arena_fini(&comparing.arena);
    if (result == PH_OK && is_deferred) {
        struct ph_value range[3];
        const struct ph_db_read latest = ph_store_allotment_list(
            id, ph_allotment_key(comparing.row.since_ms * 1000), ph_allot_last_key(mailboxes), false, range);
        result = ph_db_query_each(mailboxes->db, &latest, 1, NULL, compare_latest, &comparing.row, err);
        if (result == PH_EUNAVAILABLE && mailboxes->floors != NULL) {
            ph_floors_ask(mailboxes->floors, id);
        }
    }
    if (result == PH_OK) {
        *out_stored = comparing.row;
    }
    return result < 0 ? result : PH_OK;
}

int ph_mailbox_status(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                      const struct ph_mailbox *mailbox, bool wants_size, struct ph_view_status *out_status,
                      struct ph_error *err)
{
    *out_status = (struct ph_view_status){.uid_validity = mailbox->uid_validity};
    int result = ph_rights_check(mailboxes, access, mailbox, PH_RIGHT_READ, err);
    struct ph_status_row stored = {.modseq = 0};
    if (result == PH_OK && !ph_views_have(mailboxes->views, &mailbox->id)) {
        if (!mailboxes->has_nodes) {
            result = ask_index(mailboxes, &mailbox->id, &stored, err);
        } else if (has_status_rows(mailboxes)) {
            result = ask_status_row(mailboxes, mailbox, &stored, err);
        }
    }
    if (result != PH_OK) {
        return result;
    }
    if (stored.counts.messages < SMALL_MESSAGES || (wants_size && stored.counts.unsized > 0)) {
        return ask_view(mailboxes, mailbox, wants_size, out_status, err);
    }
    take_counts(&stored.counts, out_status);
    out_status->uid_next = stored.uid_next;
    out_status->highest_modseq = stored.modseq;
    out_status->recent = out_status->messages; /* as to who selects it next */
    return PH_OK;
}
