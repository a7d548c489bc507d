/* SPDX-License-Identifier: Apache-2.0 */
/*
 * IMAP writes in profile `deferred`. A write gets no UID or MODSEQ itself, so the view is refreshed afterwards to assign them.
 */

#include "base/local.h"
#include "base/mem.h"
#include "mailbox/deferred/allot.h"
#include "mailbox/deferred/backend.h"
#include "mailbox/message/transfer.h"
#include "mailbox/view/write-private.h"

int ph_deferred_check_uids_available(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                                     struct ph_error *err)
{
    struct ph_value params[2];
    const struct ph_db_read own = ph_store_allotment_read_last(mailbox, true, params);
    struct ph_rows *rows;
    int result = ph_db_query_values(mailboxes->db, own.stmt, own.params, own.param_count, &rows, err);
    ph_rows_end(&rows);
    return result;
}

/* Report the MODSEQs of the write, if they can be assigned now. */
void ph_deferred_view_finish_write(struct ph_view_session *session, struct ph_view_write *write,
                                   uint64_t counter)
{
    struct ph_error ignored = {0};
    if (write->count == 0 ||
        ph_views_refresh(session->mailboxes, session->view, PH_VIEWS_LOOK_AGAIN, &ignored) != PH_OK) {
        return;
    }
    pthread_mutex_lock(&session->view->lock);
    uint64_t modseq = session->view->highest_modseq;
    pthread_mutex_unlock(&session->view->lock);
    write->modseq = modseq > counter ? modseq : 0;
    write->first_modseq = modseq > counter ? counter + 1 : 0;
}

/* For UNCHANGEDSINCE: a change that has no MODSEQ yet is a change. */
static int find_changed(struct ph_view_writer *change, struct ph_allot_rows *marked, struct ph_error *err)
{
    struct ph_view_session *session = change->session;
    PH_TRY(ph_views_refresh(session->mailboxes, session->view, PH_VIEWS_LOOK_NOW, err));
    return ph_view_find_marked(session->mailboxes, session->view, change->flags.unchanged_since, marked, err);
}

static bool is_marked(const void *marked, uint64_t key)
{
    return ph_allot_rows_find(marked, key) != NULL;
}

/* Change the flags by message id, as all writers do in this profile. */
static int store_by_ids(struct ph_view_writer *change, bool *out_has_all)
{
    struct ph_view_session *session = change->session;
    size_t found = 0;
    size_t changed = 0;
    size_t count;
    PH_LOCAL_HEAP uint64_t *keys = ph_alloc((change->uid_count + 1) * sizeof *keys);
    PH_LOCAL_HEAP struct ph_uuid *ids = ph_view_writer_ids(change, keys, &count);
    int result =
        count == 0 ? PH_OK
                   : ph_message_change_flags(session->mailboxes, &session->access, &session->mailbox, ids,
                                             keys, count, change->flags.how, change->flags.flags,
                                             change->flags.keywords, &found, &changed, &change->write->error);
    change->write->count += changed;
    *out_has_all = found == count;
    return result;
}

/* A message that is not found was expunged, is still being replicated, or has just arrived. */
static void store_deferred(struct ph_view_writer *change, const struct ph_uid_range *uids, size_t count)
{
    uint64_t counter = ph_view_read_modseq(change->session->view);
    bool has_all;
    int result = store_by_ids(change, &has_all);
    if (result == PH_OK && !has_all) {
        result = ph_view_check_arrived(change->session, uids, count, &change->write->error);
        result = result == PH_OK ? store_by_ids(change, &has_all) : result;
    }
    if (result == PH_OK) {
        ph_deferred_view_finish_write(change->session, change->write, counter);
    }
    ph_view_writer_end(change, result);
}

void ph_deferred_view_store(struct ph_view_writer *change, const struct ph_uid_range *uids, size_t count)
{
    struct ph_allot_rows *marked = ph_arena_zalloc(&change->arena, sizeof *marked);
    marked->arena = &change->arena;
    change->has_pending_change = is_marked;
    change->pending_ctx = marked;
    int result =
        change->flags.has_unchanged_since ? find_changed(change, marked, &change->write->error) : PH_OK;
    ph_view_writer_pick_store(change, uids, count);
    if (result == PH_OK) {
        store_deferred(change, uids, count);
    } else {
        ph_view_writer_end(change, result);
    }
}

/* Replace the row keys of the copies with their UIDs, or with 0 where none can be assigned now. */
static void assign_uids(const struct ph_transfer *transfer)
{
    struct ph_error ignored = {0};
    PH_LOCAL_HEAP uint64_t *keys = ph_alloc((transfer->count + 1) * sizeof *keys);
    for (size_t i = 0; i < transfer->count; i++) {
        keys[i] = transfer->numbers[i].uid;
    }
    if (ph_view_numbers_find_exact(transfer->mailboxes, &transfer->to->id, transfer->copy_ids, keys,
                                   transfer->count, transfer->numbers, &ignored) != PH_OK) {
        memset(transfer->numbers, 0, transfer->count * sizeof *transfer->numbers);
    }
}

bool ph_deferred_view_finish_copy(struct ph_view_session *session, const struct ph_transfer *transfer)
{
    struct ph_error ignored = {0};
    assign_uids(transfer);
    return transfer->is_move &&
           ph_views_refresh(session->mailboxes, session->view, PH_VIEWS_LOOK_AGAIN, &ignored) == PH_OK;
}
