/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Loads and refreshes views. Both are the same step here (view_allot.c), which also assigns UIDs and MODSEQs.
 */
#include "mailbox/deferred/backend.h"

static int load_deferred(struct ph_mailboxes *mailboxes, struct ph_view *view,
                         const struct ph_mailbox_row *path, struct ph_error *err)
{
    uint64_t generation = view->generation;
    int result = ph_view_look_deferred(mailboxes, view, path, err);
    ph_view_finish_loading(view, view->generation != generation);
    return result;
}

int ph_deferred_view_load(struct ph_mailboxes *mailboxes, struct ph_view *view, struct ph_error *err)
{
    return load_deferred(mailboxes, view, NULL, err);
}

int ph_deferred_view_reload(struct ph_mailboxes *mailboxes, struct ph_view *view,
                            const struct ph_mailbox_row *path, struct ph_error *err)
{
    return view->state == PH_VIEW_READY && !view->is_deleted && !ph_deferred_view_of(view)->has_strays
               ? load_deferred(mailboxes, view, path, err)
               : ph_fail(err, PH_ENOTFOUND, "the mailbox has not been opened recently");
}

int ph_deferred_view_refresh(struct ph_mailboxes *mailboxes, struct ph_view *view, struct ph_error *err)
{
    pthread_mutex_lock(&view->lock);
    ph_view_wait_loaded(view);
    int result = load_deferred(mailboxes, view, NULL, err);
    pthread_mutex_unlock(&view->lock);
    return result;
}

int ph_deferred_view_refresh_each(struct ph_mailboxes *mailboxes, struct ph_view **views, size_t count,
                                  struct ph_error *err)
{
    int result = PH_OK;
    for (size_t i = 0; i < count && result == PH_OK; i++) {
        result = ph_deferred_view_refresh(mailboxes, views[i], err);
    }
    return result;
}
