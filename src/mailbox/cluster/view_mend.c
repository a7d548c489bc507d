/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Where flags are changed on condition (profile lwt), the truth comes first and the listing behind it. Whoever ends between the two, a
 * server of ours or Apache James, leaves a listing that is behind, and whoever goes by the listing can never change that message again. The
 * same becomes of the rest of a plan of which one message was changed by somebody else.
 *
 * What is written has the time of the truth that it shows, a little later with each round: what comes from a later change is written later
 * and stays.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "mailbox/acl/rights.h"
#include "mailbox/cluster/backend.h"
#include "mailbox/message/flag_words.h"
#include "mailbox/news.h"
#include "mailbox/view/session.h"
#include "net/pool.h"

enum { STEP_US = 1000, ROUNDS_MAX = 14, MEND_FROM = 5, PAUSE_DOUBLINGS = 5 };

struct mending {
    struct ph_view_session *session;
    struct ph_view_list *list;
    struct ph_arena arena;
    struct ph_plan plan;
    uint64_t later_us;
};

static void mend_one(struct mending *mending, const struct ph_view_message *shown,
                     const struct ph_message_state *truth)
{
    struct ph_flag_change change;
    ph_flag_change_find(&mending->arena, PH_FLAGS_REPLACE, truth->kept.flags, truth->kept.keywords,
                        PH_RIGHTS_ALL, shown->flags, ph_view_keywords(mending->session, shown), &change);
    ph_store_message_state_project(&mending->plan, truth, &change, truth->row.written_us + mending->later_us);
    /* JMAP queries read the listing, so the change is logged again. */
    const struct ph_news_item item = {.id = shown->id, .uid = shown->uid};
    ph_news_repaired(mending->session->mailboxes, &mending->plan, &mending->session->view->mailbox, &item, 1);
}

/* Of SHOWN, COUNT messages. */
static int mend(struct mending *mending, const struct ph_view_message *const *shown, size_t count,
                struct ph_message_state *truths, struct ph_error *err)
{
    struct ph_db *db = mending->session->mailboxes->db;
    struct ph_uuid *ids = ph_arena_alloc(&mending->arena, count * sizeof *ids);
    for (size_t i = 0; i < count; i++) {
        ids[i] = shown[i]->id;
    }
    int result = ph_store_message_state_get(db, &mending->session->view->mailbox, ids, count, &mending->arena,
                                            truths, err);
    for (size_t i = 0; i < count && result == PH_OK; i++) {
        truths[i].exists = truths[i].exists && truths[i].row.uid == shown[i]->uid;
        if (truths[i].exists && truths[i].has_modseq && truths[i].row.modseq != shown[i]->modseq) {
            mend_one(mending, shown[i], &truths[i]);
        }
    }
    return result == PH_OK && mending->plan.count > 0 ? ph_db_apply(db, &mending->plan, err) : result;
}

/* Rewrite the listed flags of UIDS from their primary rows. A UID becomes 0 if its message is gone. ROUND counts, from 0, how
 * often this did not help. */
static int repair_listing(struct ph_view_session *session, uint32_t *uids, size_t count, unsigned round,
                          struct ph_error *err)
{
    struct ph_view *view = session->view;
    struct mending mending = {.session = session,
                              .later_us = (uint64_t)STEP_US << (round < ROUNDS_MAX ? round : ROUNDS_MAX)};
    const struct ph_view_message **shown = ph_alloc(count * sizeof *shown);
    struct ph_message_state *truths = ph_alloc(count * sizeof *truths);
    size_t shown_count = 0;
    ph_arena_init(&mending.arena, 16U << 10);
    ph_plan_init(&mending.plan, &mending.arena);
    pthread_mutex_lock(&view->lock);
    mending.list = ph_view_list_ref(view->list);
    pthread_mutex_unlock(&view->lock);
    for (size_t i = 0; i < count; i++) {
        shown[shown_count] = ph_view_list_get(mending.list, uids[i]);
        shown_count += shown[shown_count] != NULL ? 1 : 0;
    }
    int result = shown_count == 0 ? PH_OK : mend(&mending, shown, shown_count, truths, err);
    size_t next = 0;
    for (size_t i = 0; i < count && result == PH_OK; i++) {
        bool is_shown = next < shown_count && shown[next]->uid == uids[i];
        uids[i] = is_shown && truths[next].exists ? uids[i] : 0;
        next += is_shown ? 1 : 0;
    }
    ph_view_list_unref(&mending.list);
    ph_arena_fini(&mending.arena);
    free(truths);
    free(shown);
    return result;
}

/* After a conflict the next refresh usually shows the other change. If the listing stays out of date,
 * repair it first. */
int ph_cluster_view_retry(struct ph_view_session *session, uint32_t *uids, size_t count, unsigned tries,
                          struct ph_error *err)
{
    int result = tries >= MEND_FROM ? repair_listing(session, uids, count, tries - MEND_FROM, err) : PH_OK;
    unsigned doublings = tries < PAUSE_DOUBLINGS ? tries : PAUSE_DOUBLINGS;
    ph_pool_pause(1000ULL << doublings);
    return result == PH_OK ? ph_views_refresh(session->mailboxes, session->view, PH_VIEWS_LOOK_AGAIN, err)
                           : result;
}
