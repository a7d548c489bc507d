/* SPDX-License-Identifier: Apache-2.0 */
/*
 * STATUS. Mail programs ask it of every folder, again and again, and open few of them. So it goes by the counts of the mailbox's view
 * only where there is one, or where one is small; else by those of the store, and the mailbox is neither read nor kept in memory.
 */
#include "store/mailbox/status.h"
#include "mailbox/acl/rights.h"
#include "mailbox/view/views-private.h"

static void take_counts(const struct ph_message_counts *counts, struct ph_view_status *status)
{
    status->messages = (uint32_t)counts->messages;
    status->unseen = (uint32_t)counts->unseen;
    status->deleted = (uint32_t)counts->deleted;
    status->size = (uint64_t)counts->octets;
    status->deleted_size = (uint64_t)counts->deleted_octets;
}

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
    struct ph_background *note = mailboxes->backend->plan_status == NULL
                                     ? NULL
                                     : mailboxes->backend->plan_status(mailboxes, mailbox, view);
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

int ph_mailbox_status(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                      const struct ph_mailbox *mailbox, bool wants_size, struct ph_view_status *out_status,
                      struct ph_error *err)
{
    *out_status = (struct ph_view_status){.uid_validity = mailbox->uid_validity};
    int result = ph_rights_check(mailboxes, access, mailbox, PH_RIGHT_READ, err);
    struct ph_status_row stored = {.modseq = 0};
    if (result == PH_OK && !ph_views_have(mailboxes->views, &mailbox->id)) {
        result = mailboxes->backend->read_status(mailboxes, mailbox, &stored, err);
    }
    if (result != PH_OK) {
        return result;
    }
    if (stored.counts.messages < PH_VIEW_SMALL_MESSAGES || (wants_size && stored.counts.unsized > 0)) {
        return ask_view(mailboxes, mailbox, wants_size, out_status, err);
    }
    take_counts(&stored.counts, out_status);
    out_status->uid_next = stored.uid_next;
    out_status->highest_modseq = stored.modseq;
    out_status->recent = out_status->messages; /* see ph_mailbox_count_recent */
    return PH_OK;
}

int ph_mailbox_count_recent(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                            struct ph_view_status *status, struct ph_error *err)
{
    if (mailboxes->backend->count_recent == NULL || status->messages < PH_VIEW_SMALL_MESSAGES ||
        status->recent < status->messages) {
        return PH_OK;
    }
    int result = mailboxes->backend->count_recent(mailboxes, &mailbox->id, &status->recent, err);
    status->recent = status->recent < status->messages ? status->recent : status->messages;
    return result;
}
