/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Loads a view, and reads it again when the mailbox's MODSEQ counter shows that another node has changed it.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "mailbox/cluster/backend.h"
#include "mailbox/cluster/snapshot.h"
#include "store/mailbox/counter.h"

/* After this long, a row that was assigned a UID or MODSEQ is nearly always written. After
 * PH_VIEW_SETTLED_US it is certain. */
static const uint64_t MOSTLY_SETTLED_US = 3ULL * 1000 * 1000;

/* Read the UID and MODSEQ counters. This must precede reading the rows. */
static int look(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, uint64_t *out_uid,
                uint64_t *out_modseq, uint64_t *out_given_us, struct ph_error *err)
{
    *out_given_us = 0;
    bool exists;
    int result = ph_store_counter_get(mailboxes->db, PH_COUNTER_UID, mailbox, out_uid, &exists, err);
    if (result == PH_OK) {
        result = ph_store_modseq_look(mailboxes->db, mailbox, out_modseq, out_given_us, err);
    }
    return result;
}

/* Read a view that is not in memory. A snapshot is valid, like stored STATUS counts, while the MODSEQ is unchanged. */
static int read_cold(struct ph_mailboxes *mailboxes, struct ph_view *view, uint64_t uid, uint64_t modseq,
                     bool is_settled, struct ph_view_read *out_read, struct ph_error *err)
{
    const bool uses_snapshot =
        is_settled && ph_cluster_of(mailboxes)->has_status_rows && uid >= PH_SNAPSHOT_MESSAGES_MIN;
    struct ph_snapshot stored;
    out_read->list = uses_snapshot ? ph_snapshot_load(mailboxes, view, modseq, modseq, &stored) : NULL;
    if (out_read->list != NULL) {
        return PH_OK;
    }
    int result = ph_cluster_view_read(mailboxes, view, 0, out_read, err);
    if (result == PH_OK && uses_snapshot && !out_read->is_holding && out_read->last_uid <= uid &&
        out_read->highest_modseq <= modseq &&
        ph_view_list_count(out_read->list) >= PH_SNAPSHOT_MESSAGES_MIN) {
        ph_snapshot_store(
            mailboxes, view, out_read->list,
            (struct ph_snapshot){.modseq = modseq, .scanned_ms = ph_real_us(mailboxes->clock) / 1000});
    }
    return result;
}

/* Load VIEW. Called with its lock, which is released during reads. If the view is ready, MODSEQ is the
 * counter that the caller has read. */
static int load(struct ph_mailboxes *mailboxes, struct ph_view *view, uint64_t modseq, struct ph_error *err)
{
    struct ph_cluster_view *state = ph_cluster_view_of(view);
    struct ph_view_read loaded = {.list = NULL};
    uint64_t begun_us = ph_real_us(mailboxes->clock);
    uint64_t uid = 0;
    uint64_t first_uid = state->first_uid;
    uint64_t given_us = state->foreign_us;
    bool was_ready = view->state == PH_VIEW_READY;
    uint32_t known_uid = was_ready ? view->uid_next - 1 : 0;
    view->state = PH_VIEW_LOADING;
    pthread_mutex_unlock(&view->lock);
    int result = mailboxes->backend->prepare_mailbox == NULL
                     ? PH_OK
                     : mailboxes->backend->prepare_mailbox(mailboxes, &view->mailbox, err);
    if (result == PH_OK && !was_ready) {
        result = look(mailboxes, &view->mailbox, &first_uid, &modseq, &given_us, err);
        /* While its message may be in flight, UIDNEXT must not pass it. */
        uid = ph_real_us(mailboxes->clock) < given_us + MOSTLY_SETTLED_US ? 0 : first_uid;
    }
    if (result == PH_OK) {
        result = was_ready ? ph_cluster_view_read(mailboxes, view, known_uid, &loaded, err)
                           : read_cold(mailboxes, view, uid, modseq,
                                       begun_us >= given_us + PH_VIEW_SETTLED_US, &loaded, err);
    }
    if (result == PH_OK && was_ready && !loaded.is_holding && begun_us >= given_us + PH_VIEW_SETTLED_US) {
        uid = first_uid;
        result = ph_cluster_view_pass_expunged(mailboxes, view, known_uid, &loaded, err);
    }
    pthread_mutex_lock(&view->lock);
    if (result == PH_OK) {
        ph_view_take_loaded(view, &loaded, uid, modseq);
        state->first_uid = first_uid;
        state->loaded_us = begun_us;
        state->foreign_us = given_us;
        view->is_doubtful = loaded.is_holding;
        state->is_settled = begun_us >= given_us + PH_VIEW_SETTLED_US;
        view->looked_us = was_ready ? view->looked_us : ph_mono_us(mailboxes->clock);
        view->has_pending = !state->is_settled;
    }
    view->state = result == PH_OK || was_ready ? PH_VIEW_READY : PH_VIEW_ABSENT;
    ph_view_list_unref(&loaded.list);
    ph_view_finish_loading(view, true);
    return result;
}

int ph_cluster_view_load(struct ph_mailboxes *mailboxes, struct ph_view *view, struct ph_error *err)
{
    return load(mailboxes, view, 0, err);
}

/* Return whether the list must be read again. A MODSEQ is assigned before its rows are written. After
 * another node got one, the list is therefore read until those rows are probably there, and once more when
 * they certainly are. */
static bool is_behind(const struct ph_view *view, uint64_t now_us)
{
    const struct ph_cluster_view *state = ph_cluster_view_of(view);
    uint64_t certain_us = state->foreign_us + PH_VIEW_SETTLED_US;
    return view->is_doubtful || state->loaded_us < state->foreign_us + MOSTLY_SETTLED_US ||
           (state->loaded_us < certain_us && now_us >= certain_us);
}

/* Reload VIEW if the counter, which was just read, shows that it is out of date. */
static int end_look(struct ph_mailboxes *mailboxes, struct ph_view *view, uint64_t modseq, uint64_t given_us,
                    struct ph_error *err)
{
    int result = PH_OK;
    pthread_mutex_lock(&view->lock);
    ph_view_wait_loaded(view);
    if (modseq > view->counter) {
        ph_cluster_view_of(view)->foreign_us = given_us;
    }
    if (view->state == PH_VIEW_READY &&
        (modseq > view->counter || is_behind(view, ph_real_us(mailboxes->clock)))) {
        result = load(mailboxes, view, modseq, err);
    }
    pthread_mutex_unlock(&view->lock);
    return result;
}

int ph_cluster_view_refresh(struct ph_mailboxes *mailboxes, struct ph_view *view, struct ph_error *err)
{
    uint64_t modseq = 0;
    uint64_t given_us = 0;
    int result = ph_store_modseq_look(mailboxes->db, &view->mailbox, &modseq, &given_us, err);
    return result == PH_OK ? end_look(mailboxes, view, modseq, given_us, err) : result;
}

/* The MODSEQ counter of a mailbox, and when it last changed. */
struct counter {
    const struct ph_db *db;
    uint64_t modseq;
    uint64_t given_us;
};

static int take_counter(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct counter *counter = (struct counter *)ctx + index;
    return ph_store_modseq_look_take(counter->db, rows, &counter->modseq, &counter->given_us, err);
}

int ph_cluster_view_refresh_each(struct ph_mailboxes *mailboxes, struct ph_view **views, size_t count,
                                 struct ph_error *err)
{
    struct counter *counters = ph_zalloc((count + 1) * sizeof *counters);
    struct ph_value(*params)[1] = ph_alloc((count + 1) * sizeof *params);
    struct ph_db_read *reads = ph_alloc((count + 1) * sizeof *reads);
    for (size_t i = 0; i < count; i++) {
        counters[i].db = mailboxes->db;
        reads[i] = ph_store_modseq_look_read(&views[i]->mailbox, params[i]);
    }
    int result =
        count == 0 ? PH_OK : ph_db_query_each(mailboxes->db, reads, count, NULL, take_counter, counters, err);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        result = end_look(mailboxes, views[i], counters[i].modseq, counters[i].given_us, err);
    }
    free(reads);
    free(params);
    free(counters);
    return result;
}
