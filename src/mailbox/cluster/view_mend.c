/* SPDX-License-Identifier: Apache-2.0 */
/*
 * In profile lwt, flags change in the primary row first, on the condition of its MODSEQ. A server that ends before it has written the
 * listing, whether ours or Apache James, leaves a message that no session can change any more. So does a plan of which one message
 * had a conflict.
 */
#include "base/local.h"
#include "base/mem.h"
#include "mailbox/cluster/backend.h"
#include "mailbox/cluster/reconcile.h"
#include "mailbox/view/session.h"
#include "net/pool.h"

enum { REPAIR_FROM = 5, PAUSE_DOUBLINGS = 5 };

/* Returns how many of UIDS the view still has. */
static size_t find_suspects(struct ph_view *view, const uint32_t *uids, size_t count,
                            struct ph_suspect *out_list)
{
    size_t found = 0;
    pthread_mutex_lock(&view->lock);
    for (size_t i = 0; i < count; i++) {
        const struct ph_view_message *shown = ph_view_list_get(view->list, uids[i]);
        if (shown != NULL) {
            out_list[found++] = (struct ph_suspect){shown->id, shown->uid};
        }
    }
    pthread_mutex_unlock(&view->lock);
    return found;
}

/* A UID becomes 0 if its message is gone. */
static int repair_listing(struct ph_view_session *session, uint32_t *uids, size_t count, struct ph_error *err)
{
    struct ph_view *view = session->view;
    PH_LOCAL_HEAP struct ph_suspect *list = ph_zalloc((count + 1) * sizeof *list);
    const struct ph_suspects suspects = {view->mailbox, list, find_suspects(view, uids, count, list),
                                         PH_RECONCILE_OVERRIDE};
    for (size_t at = 0; at < suspects.count; at += PH_RECONCILE_BATCH) {
        struct ph_suspects some = suspects;
        some.list += at;
        some.count = suspects.count - at < PH_RECONCILE_BATCH ? suspects.count - at : PH_RECONCILE_BATCH;
        PH_TRY(ph_reconcile(session->mailboxes, &some, err));
    }
    for (size_t i = 0, next = 0; i < count; i++) {
        const bool is_shown = next < suspects.count && list[next].key == uids[i];
        uids[i] = is_shown && list[next].exists ? uids[i] : 0;
        next += is_shown ? 1 : 0;
    }
    return PH_OK;
}

/* After a conflict the next refresh usually shows the other change. If the listing stays out of date, repair it first. */
int ph_cluster_view_retry(struct ph_view_session *session, uint32_t *uids, size_t count, unsigned tries,
                          struct ph_error *err)
{
    PH_TRY(tries >= REPAIR_FROM ? repair_listing(session, uids, count, err) : PH_OK);
    ph_pool_pause(1000ULL << (tries < PAUSE_DOUBLINGS ? tries : PAUSE_DOUBLINGS));
    return ph_views_refresh(session->mailboxes, session->view, PH_VIEWS_LOOK_AGAIN, err);
}
