/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A view is registered before it is read: what happens to the mailbox while it is read waits, and is then done to what was
 * read. Whether the read had it already does not matter, for each step can be taken twice: a message that is there is not
 * added again, older flags do not replace newer ones, what is gone is not removed.
 */
#include "mailbox/view/views-private.h"

#include <stdlib.h>

#include "base/mem.h"
#include "mailbox/lwt/rekey.h"
#include "mailbox/view/session.h"
#include "net/pool.h"
#include "store/mailbox/counter.h"

/* After that long what a node was given a number for is there, nearly always; for certain after PH_VIEW_SETTLED_US. */
static const uint64_t MOSTLY_SETTLED_US = 3ULL * 1000 * 1000;

/* Who waits for longer than that had better ask again. */
enum { REKEY_WITHIN_MS = 15 * 1000 };

/* ---- Loading ---- */

/* What came while it was read, and is in it or not. */
static void take_missed(struct ph_view *view)
{
    for (const struct ph_view_missed *missed = view->missed; missed != NULL; missed = missed->next) {
        ph_view_apply(view, &missed->event);
    }
    ph_view_forget_missed(view);
}

static void take_loaded(struct ph_view *view, struct ph_view_read *loaded, uint64_t uid, uint64_t modseq)
{
    ph_view_list_unref(&view->list);
    view->list = loaded->list;
    loaded->list = NULL;
    uid = loaded->last_uid > uid || loaded->is_holding ? loaded->last_uid : uid;
    uint32_t next = uid >= UINT32_MAX ? UINT32_MAX : (uint32_t)uid + 1;
    view->uid_next = next > view->uid_next ? next : view->uid_next;
    uint64_t highest = loaded->highest_modseq > modseq ? loaded->highest_modseq : modseq;
    highest = highest == 0 ? 1 : highest;
    view->highest_modseq = highest > view->highest_modseq ? highest : view->highest_modseq;
    view->generation++;
}

/* The mailbox's numbers, before its rows are read. */
static int look(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, uint64_t *out_uid,
                uint64_t *out_modseq, uint64_t *out_given_us, struct ph_error *err)
{
    *out_given_us = 0;
    if (!mailboxes->has_nodes) {
        return mailboxes->uids->look(mailboxes->uids, mailbox, out_uid, out_modseq, err);
    }
    bool exists;
    int result = ph_store_counter_get(mailboxes->db, PH_COUNTER_UID, mailbox, out_uid, &exists, err);
    if (result == PH_OK) {
        result = ph_store_modseq_look(mailboxes->db, mailbox, out_modseq, out_given_us, err);
    }
    if (ph_real_us(mailboxes->clock) < *out_given_us + MOSTLY_SETTLED_US) {
        *out_uid = 0; /* its message may be on its way: UIDNEXT is not above it */
    }
    return result;
}

static void finish_loading(struct ph_view *view, bool has_news)
{
    if (view->state == PH_VIEW_READY) {
        take_missed(view);
    }
    ph_view_forget_missed(view);
    pthread_cond_broadcast(&view->loaded);
    if (has_news) {
        ph_view_sessions_wake(view);
    }
}

/* Nothing of a mailbox is shown before its rows have UIDs for keys. */
static int rekey(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, struct ph_error *err)
{
    return mailboxes->rekey == NULL ? PH_OK
                                    : ph_rekey_mailbox(mailboxes->rekey, mailbox, REKEY_WITHIN_MS, err);
}

static int load_deferred(struct ph_mailboxes *mailboxes, struct ph_view *view,
                         const struct ph_mailbox_row *path, struct ph_error *err)
{
    uint64_t generation = view->generation;
    int result = ph_view_look_deferred(mailboxes, view, path, err);
    finish_loading(view, view->generation != generation);
    return result;
}

/* With the view's lock, which is given up meanwhile. MODSEQ: as it was before, where the view is ready. */
static int load(struct ph_mailboxes *mailboxes, struct ph_view *view, uint64_t modseq, struct ph_error *err)
{
    if (mailboxes->is_deferred) {
        return load_deferred(mailboxes, view, NULL, err);
    }
    struct ph_view_read loaded = {.list = NULL};
    uint64_t begun_us = ph_real_us(mailboxes->clock);
    uint64_t uid = 0;
    uint64_t given_us = view->foreign_us;
    bool was_ready = view->state == PH_VIEW_READY;
    uint32_t known_uid = was_ready && mailboxes->has_nodes ? view->uid_next - 1 : 0;
    view->state = PH_VIEW_LOADING;
    pthread_mutex_unlock(&view->lock);
    int result = rekey(mailboxes, &view->mailbox, err);
    if (result == PH_OK && !was_ready) {
        result = look(mailboxes, &view->mailbox, &uid, &modseq, &given_us, err);
    }
    if (result == PH_OK) {
        result = ph_view_read(mailboxes, view, known_uid, uid, &loaded, err);
    }
    pthread_mutex_lock(&view->lock);
    if (result == PH_OK) {
        take_loaded(view, &loaded, uid, modseq);
        view->counter = modseq > view->counter ? modseq : view->counter;
        view->loaded_us = begun_us;
        view->foreign_us = given_us;
        view->is_doubtful = loaded.is_holding;
        view->is_settled = begun_us >= given_us + PH_VIEW_SETTLED_US;
        view->looked_us = was_ready ? view->looked_us : ph_mono_us(mailboxes->clock);
    }
    view->state = result == PH_OK || was_ready ? PH_VIEW_READY : PH_VIEW_ABSENT;
    ph_view_list_unref(&loaded.list);
    finish_loading(view, true);
    return result;
}

/* With the view's lock. */
static void wait_loaded(struct ph_view *view)
{
    while (view->state == PH_VIEW_LOADING) {
        ph_pool_blocking_begin();
        pthread_cond_wait(&view->loaded, &view->lock);
        ph_pool_blocking_end();
    }
}

int ph_views_load(struct ph_mailboxes *mailboxes, struct ph_view *view, struct ph_error *err)
{
    int result = PH_OK;
    pthread_mutex_lock(&view->lock);
    wait_loaded(view);
    if (view->state == PH_VIEW_ABSENT) {
        result = load(mailboxes, view, 0, err);
    }
    pthread_mutex_unlock(&view->lock);
    return result;
}

/* ---- Other nodes ---- */

/* A number is given before its rows are written: after another node was given one, the list is read until what it wrote
 * is there in all likelihood, and once more when it is there for certain. */
static bool is_behind(const struct ph_view *view, uint64_t now_us)
{
    uint64_t certain_us = view->foreign_us + PH_VIEW_SETTLED_US;
    return view->is_doubtful || view->loaded_us < view->foreign_us + MOSTLY_SETTLED_US ||
           (view->loaded_us < certain_us && now_us >= certain_us);
}

/* Whether the counter is to be read. */
static bool begin_look(struct ph_mailboxes *mailboxes, struct ph_view *view, enum ph_views_look how)
{
    uint64_t now_us = ph_mono_us(mailboxes->clock);
    uint64_t enough_us = mailboxes->news_interval_ms * 1000ULL / 2;
    pthread_mutex_lock(&view->lock);
    wait_loaded(view);
    bool is_fresh = view->is_deleted || (how == PH_VIEWS_LOOK_RECENT && view->looked_us != 0 &&
                                         now_us < view->looked_us + enough_us);
    view->is_doubtful |= how == PH_VIEWS_LOOK_AGAIN;
    view->looked_us = is_fresh ? view->looked_us : now_us;
    pthread_mutex_unlock(&view->lock);
    return !is_fresh;
}

/* With what the counter says. */
static int end_look(struct ph_mailboxes *mailboxes, struct ph_view *view, uint64_t modseq, uint64_t given_us,
                    struct ph_error *err)
{
    int result = PH_OK;
    pthread_mutex_lock(&view->lock);
    wait_loaded(view);
    if (modseq > view->counter) {
        view->foreign_us = given_us;
    }
    if (view->state == PH_VIEW_READY &&
        (modseq > view->counter || is_behind(view, ph_real_us(mailboxes->clock)))) {
        result = load(mailboxes, view, modseq, err);
    }
    pthread_mutex_unlock(&view->lock);
    return result;
}

int ph_views_refresh(struct ph_mailboxes *mailboxes, struct ph_view *view, enum ph_views_look how,
                     struct ph_error *err)
{
    uint64_t modseq = 0;
    uint64_t given_us = 0;
    if (!begin_look(mailboxes, view, how)) {
        return PH_OK;
    }
    if (mailboxes->is_deferred) {
        pthread_mutex_lock(&view->lock);
        wait_loaded(view);
        int looked = load(mailboxes, view, 0, err);
        pthread_mutex_unlock(&view->lock);
        return looked;
    }
    int result = ph_store_modseq_look(mailboxes->db, &view->mailbox, &modseq, &given_us, err);
    return result == PH_OK ? end_look(mailboxes, view, modseq, given_us, err) : result;
}

/* What the counter of a mailbox says. */
struct counter {
    uint64_t modseq;
    uint64_t given_us;
};

static int take_counter(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct counter *counter = (struct counter *)ctx + index;
    return ph_store_modseq_look_take(rows, &counter->modseq, &counter->given_us, err);
}

static int refresh_each(struct ph_mailboxes *mailboxes, struct ph_view **views, size_t count,
                        struct ph_error *err)
{
    int looked = PH_OK;
    for (size_t i = 0; mailboxes->is_deferred && i < count && looked == PH_OK; i++) {
        pthread_mutex_lock(&views[i]->lock);
        wait_loaded(views[i]);
        looked = load(mailboxes, views[i], 0, err);
        pthread_mutex_unlock(&views[i]->lock);
    }
    if (mailboxes->is_deferred) {
        return looked;
    }
    struct counter *counters = ph_zalloc((count + 1) * sizeof *counters);
    struct ph_value(*params)[1] = ph_alloc((count + 1) * sizeof *params);
    struct ph_db_read *reads = ph_alloc((count + 1) * sizeof *reads);
    for (size_t i = 0; i < count; i++) {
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

/* ---- Having one ---- */

int ph_views_get_each(struct ph_mailboxes *mailboxes, const struct ph_uuid *const *mailbox_ids, size_t count,
                      struct ph_view **out_views, struct ph_error *err)
{
    struct ph_view **known = ph_alloc((count + 1) * sizeof *known); /* from before */
    size_t known_count = 0;
    size_t taken = 0;
    int result = PH_OK;
    while (result == PH_OK && taken < count) {
        struct ph_view *view = ph_views_take(mailboxes->views, mailbox_ids[taken], true);
        out_views[taken++] = view;
        pthread_mutex_lock(&view->lock);
        bool was_begun = view->state != PH_VIEW_ABSENT; /* maybe before what this caller is to see */
        pthread_mutex_unlock(&view->lock);
        result = ph_views_load(mailboxes, view, err);
        if (result == PH_OK && was_begun && mailboxes->has_nodes &&
            begin_look(mailboxes, view, PH_VIEWS_LOOK_NOW)) {
            known[known_count++] = view;
        }
    }
    result = result == PH_OK ? refresh_each(mailboxes, known, known_count, err) : result;
    for (size_t i = 0; result != PH_OK && i < taken; i++) {
        ph_views_release(mailboxes->views, out_views[i]);
        out_views[i] = NULL;
    }
    free(known);
    return result;
}

int ph_views_get(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, struct ph_view **out_view,
                 struct ph_error *err)
{
    *out_view = NULL;
    return ph_views_get_each(mailboxes, &mailbox, 1, out_view, err);
}

int ph_views_get_again(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *path,
                       struct ph_view **out_view, struct ph_error *err)
{
    struct ph_view *view = ph_views_take(mailboxes->views, &path->id, true);
    pthread_mutex_lock(&view->lock);
    wait_loaded(view);
    int result = view->state == PH_VIEW_READY && !view->is_deleted && !view->has_strays
                     ? load_deferred(mailboxes, view, path, err)
                     : ph_fail(err, PH_ENOTFOUND, "nobody had the mailbox open lately");
    pthread_mutex_unlock(&view->lock);
    *out_view = result == PH_OK ? view : NULL;
    if (result != PH_OK) {
        ph_views_release(mailboxes->views, view);
    }
    return result;
}
