/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A session and what its client has been told.
 *
 * The snapshot is the view's own list as it was at the last sync, which costs a pointer; the view copies what it changes.
 * Only where messages are gone that may not be reported yet, or came below one that is known, the session has a list of its
 * own: what it counts, with the flags that are now.
 *
 * An import can give the mailbox another UIDVALIDITY, and then use its UIDs again. IMAP cannot report that, so the session must end.
 * It reads the UIDVALIDITY after such a change is announced. An announcement can be late or lost, so it also reads it before it
 * accepts a message below its UIDNEXT.
 */
#include "mailbox/view/view.h"

#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "base/problems.h"
#include "mailbox/acl/rights.h"
#include "mailbox/name.h"
#include "mailbox/tree/uid_validity.h"
#include "mailbox/view/session.h"

/* ---- Opening ---- */

int ph_view_check_store(const struct ph_mailboxes *mailboxes, struct ph_error *err)
{
    return mailboxes->caps.has_uids
               ? PH_OK
               : ph_fail(err, PH_EINVALID,
                         "IMAP needs ascending UIDs, but cassandra.profile lwt-free assigns random ones; "
                         "use POP3 or another profile");
}

static char *copy_text(char **at, struct ph_bytes *text)
{
    char *start = *at;
    memcpy(start, text->ptr == NULL ? (const uint8_t *)"" : text->ptr, text->len);
    *text = ph_bytes_of(start, text->len);
    *at += text->len;
    return start;
}

static struct ph_view_session *session_new(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                                           const struct ph_mailbox *mailbox, bool is_read_only)
{
    struct ph_view_session *session = ph_zalloc(sizeof *session);
    session->mailboxes = mailboxes;
    session->mailbox = *mailbox;
    session->access = *access;
    session->is_examine = is_read_only;
    session->memory = ph_alloc(mailbox->user.text.len + mailbox->name.len + access->user.text.len + 1);
    char *at = session->memory;
    copy_text(&at, &session->mailbox.user.text);
    copy_text(&at, &session->mailbox.name);
    copy_text(&at, &session->access.user.text);
    /* The caller may have found MAILBOX before the last change. */
    const unsigned changes = ph_uid_validity_changes(mailboxes, mailbox->user);
    session->uid_validity_changes =
        changes != 0 && ph_uid_validity_is_cached(mailboxes, mailbox) ? changes : 0;
    return session;
}

static void add_recent(struct ph_view_session *session, uint32_t first, uint32_t last)
{
    unsigned count = session->recent_count;
    if (count > 0 && session->recent[count - 1].last == first - 1) {
        session->recent[count - 1].last = last;
        return;
    }
    session->recent = ph_realloc(session->recent, (count + 1) * sizeof session->recent[0]);
    session->recent[session->recent_count++] = (struct ph_view_recent){first, last};
}

/* With the view's lock: what is recent to nobody yet is so to this session. */
static void take_recent(struct ph_view_session *session)
{
    struct ph_view *view = session->view;
    uint32_t known = session->recent_count == 0 ? 0 : session->recent[session->recent_count - 1].last;
    uint32_t from = known > view->recent_uid ? known : view->recent_uid;
    if (view->uid_next - 1 <= from) {
        return;
    }
    if (!session->hides_recent) {
        add_recent(session, from + 1, view->uid_next - 1);
    }
    if (!ph_view_is_read_only(session)) {
        view->recent_uid = view->uid_next - 1;
        if (session->mailboxes->backend->note_recent != NULL) {
            session->mailboxes->backend->note_recent(session->mailboxes, &view->mailbox, view->recent_uid);
        }
    }
}

void ph_view_hide_recent(struct ph_view_session *session)
{
    session->hides_recent = true;
    session->recent_count = 0;
}

static bool is_recent(const struct ph_view_session *session, uint32_t uid)
{
    for (unsigned i = session->recent_count; i > 0; i--) {
        if (uid >= session->recent[i - 1].first) {
            return uid <= session->recent[i - 1].last;
        }
    }
    return false;
}

static uint32_t count_recent(const struct ph_view_session *session)
{
    uint32_t count = 0;
    for (unsigned i = 0; i < session->recent_count; i++) {
        uint32_t first = ph_view_list_find(session->seen, session->recent[i].first);
        uint32_t behind = session->recent[i].last == UINT32_MAX
                              ? ph_view_list_count(session->seen)
                              : ph_view_list_find(session->seen, session->recent[i].last + 1);
        count += behind - first;
    }
    return count;
}

static void report_size(const struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                        uint32_t count, bool warns)
{
    char id[PH_UUID_TEXT_LEN + 1];
    char text[400];
    ph_uuid_format(&mailbox->id, id);
    if (count < mailboxes->caps.tested_messages_max / 5 * 4) {
        ph_problem_clear(mailboxes->log, PH_PROBLEM_MAILBOX_LARGE, id);
        return;
    }
    const struct ph_bytes address = ph_owner_address(mailboxes, mailbox->user);
    (void)snprintf(text, sizeof text,
                   "%.*s has a mailbox with %u messages, 80%% or more of the tested number", (int)address.len,
                   (const char *)address.ptr, count);
    ph_problem_raise(mailboxes->log, &(struct ph_problem){PH_PROBLEM_MAILBOX_LARGE, text, id});
    if (!warns) {
        return;
    }
    struct ph_log_line line;
    ph_log_begin(&line, mailboxes->log, PH_LOG_WARNING, "mailbox-large");
    ph_log_bytes(&line, "user", address);
    ph_log_bytes(&line, "mailbox", mailbox->name);
    ph_log_u64(&line, "messages", count);
    ph_log_u64(&line, "tested_limit", mailboxes->caps.tested_messages_max);
    ph_log_end(&line);
}

/* PATH: what MAILBOX is a guess by, or NULL. */
static int open_view(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                     const struct ph_mailbox *mailbox, const struct ph_mailbox_row *path, bool is_read_only,
                     struct ph_view_session **out_session, struct ph_error *err)
{
    struct ph_view *view = NULL;
    unsigned rights = 0;
    int result = ph_rights_check(mailboxes, access, mailbox, PH_RIGHT_READ, err);
    if (result == PH_OK) {
        result = ph_rights_of(mailboxes, access, mailbox, &rights, err);
    }
    if (result == PH_OK) {
        result = ph_view_check_store(mailboxes, err);
    }
    if (result == PH_OK) {
        result = path == NULL ? ph_views_get(mailboxes, &mailbox->id, &view, err)
                              : ph_views_get_again(mailboxes, path, &view, err);
    }
    if (result != PH_OK) {
        return result;
    }
    struct ph_view_session *session = session_new(mailboxes, access, mailbox, is_read_only);
    session->view = view;
    session->rights = rights;
    pthread_mutex_lock(&view->lock);
    session->seen = ph_view_list_ref(view->list);
    session->seen_generation = view->generation;
    session->highest_modseq = view->highest_modseq;
    session->seen_words = view->keywords.word_count;
    session->uid_next = view->uid_next;
    take_recent(session);
    const uint32_t count = ph_view_list_count(view->list);
    const unsigned limit = mailboxes->caps.tested_messages_max;
    const bool warns = limit != 0 && count >= limit / 5 * 4 && !view->has_size_warning;
    view->has_size_warning |= warns;
    pthread_mutex_unlock(&view->lock);
    if (limit != 0) {
        report_size(mailboxes, mailbox, count, warns);
    }
    *out_session = session;
    return PH_OK;
}

int ph_view_open(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                 const struct ph_mailbox *mailbox, bool is_read_only, struct ph_view_session **out_session,
                 struct ph_error *err)
{
    return open_view(mailboxes, access, mailbox, NULL, is_read_only, out_session, err);
}

int ph_view_open_again(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                       struct ph_bytes name, bool is_read_only, struct ph_view_session **out_session,
                       struct ph_error *err)
{
    struct ph_mailbox_row path = {.user = user, .name = name};
    uint64_t ticket;
    /* An INBOX that is known is found without a statement. */
    if (mailboxes->backend->view_reload == NULL || name.len == 0 || !ph_rights_are_owners(access, user) ||
        (ph_mailbox_name_is_inbox(name) && ph_path_cache_get(mailboxes->paths, &path, &ticket)) ||
        !ph_path_cache_guess(mailboxes->paths, &path)) {
        return ph_fail(err, PH_ENOTFOUND, "the mailbox name is not cached");
    }
    const struct ph_mailbox mailbox = {path.id, user, name, path.uid_validity};
    return open_view(mailboxes, access, &mailbox, &path, is_read_only, out_session, err);
}

void ph_view_close(struct ph_view_session **session)
{
    struct ph_view_session *one = *session;
    if (one == NULL) {
        return;
    }
    *session = NULL;
    ph_view_watch(one, NULL, NULL);
    ph_view_list_unref(&one->seen);
    ph_views_release(one->mailboxes->views, one->view);
    free(one->recent);
    free(one->memory);
    free(one);
}

bool ph_view_is_read_only(const struct ph_view_session *session)
{
    enum { CHANGES = PH_RIGHTS_OF_FLAGS | PH_RIGHT_INSERT | PH_RIGHT_EXPUNGE };
    return session->is_examine || (session->rights & CHANGES) == 0;
}

unsigned ph_view_rights(const struct ph_view_session *session)
{
    return session->rights;
}

int ph_view_check_rights(struct ph_view_session *session, struct ph_error *err)
{
    unsigned rights = 0;
    int result = ph_rights_check(session->mailboxes, &session->access, &session->mailbox, PH_RIGHT_READ, err);
    if (result == PH_OK) {
        result = ph_rights_of(session->mailboxes, &session->access, &session->mailbox, &rights, err);
    }
    if (result == PH_OK && rights != session->rights) {
        session->rights = rights;
        session->owes_flags = true;
    }
    return result;
}

/* Reads the UIDVALIDITY if a change was announced, or with IS_SUSPECT. PH_ECONFLICT: it is no longer the session's. */
static int check_uid_validity(struct ph_view_session *session, bool is_suspect, struct ph_error *err)
{
    const unsigned changes = ph_uid_validity_changes(session->mailboxes, session->mailbox.user);
    if (!session->is_outdated && (is_suspect || changes != session->uid_validity_changes)) {
        PH_TRY(
            ph_uid_validity_has_changed(session->mailboxes, &session->mailbox, &session->is_outdated, err));
        session->uid_validity_changes = changes;
    }
    return session->is_outdated ? ph_fail(err, PH_ECONFLICT, "the mailbox has a new UIDVALIDITY") : PH_OK;
}

int ph_view_check(struct ph_view_session *session, struct ph_error *err)
{
    PH_TRY(ph_view_check_rights(session, err));
    return check_uid_validity(session, false, err);
}

const struct ph_mailbox *ph_view_mailbox(const struct ph_view_session *session)
{
    return &session->mailbox;
}

/* ---- What the client has been told of ---- */

uint32_t ph_view_count(const struct ph_view_session *session)
{
    return ph_view_list_count(session->seen);
}

const struct ph_view_message *ph_view_at(const struct ph_view_session *session, uint32_t number)
{
    return ph_view_list_at(session->seen, number - 1);
}

bool ph_view_is_gone(const struct ph_view_session *session, uint32_t uid)
{
    struct ph_view *view = session->view;
    pthread_mutex_lock(&view->lock);
    const bool is_gone = view->list != session->seen && ph_view_list_get(view->list, uid) == NULL;
    pthread_mutex_unlock(&view->lock);
    return is_gone;
}

uint32_t ph_view_find(const struct ph_view_session *session, uint32_t uid)
{
    return ph_view_list_find(session->seen, uid) + 1;
}

uint32_t ph_view_number(const struct ph_view_session *session, uint32_t uid)
{
    uint32_t index = ph_view_list_find(session->seen, uid);
    return index < ph_view_list_count(session->seen) && ph_view_list_at(session->seen, index)->uid == uid
               ? index + 1
               : 0;
}

unsigned ph_view_flags(const struct ph_view_session *session, const struct ph_view_message *message)
{
    return message->flags | (is_recent(session, message->uid) ? (unsigned)PH_FLAG_RECENT : 0U);
}

struct ph_bytes ph_view_keywords(const struct ph_view_session *session, const struct ph_view_message *message)
{
    if (message->keywords == 0) {
        return (struct ph_bytes){NULL, 0};
    }
    pthread_mutex_lock(&session->view->lock);
    struct ph_bytes words = ph_keywords_get(&session->view->keywords, message->keywords);
    pthread_mutex_unlock(&session->view->lock);
    return words;
}

void ph_view_keywords_each(const struct ph_view_session *session,
                           void (*each)(struct ph_bytes keyword, void *ctx), void *ctx)
{
    for (unsigned i = 0;; i++) {
        struct ph_bytes word = {NULL, 0};
        pthread_mutex_lock(&session->view->lock);
        if (i < session->view->keywords.word_count) {
            word = session->view->keywords.words[i];
        }
        pthread_mutex_unlock(&session->view->lock);
        if (word.ptr == NULL) {
            return;
        }
        each(word, ctx);
    }
}

void ph_view_status(const struct ph_view_session *session, struct ph_view_status *out_status)
{
    const struct ph_message_counts *counts = ph_view_list_counts(session->seen);
    *out_status = (struct ph_view_status){
        .messages = ph_view_list_count(session->seen),
        .unseen = (uint32_t)counts->unseen,
        .deleted = (uint32_t)counts->deleted,
        .recent = count_recent(session),
        .uid_next = session->uid_next,
        .uid_validity = session->mailbox.uid_validity,
        .highest_modseq = session->highest_modseq,
    };
    for (struct ph_view_cursor at = ph_view_list_first(session->seen); counts->unseen > 0;
         ph_view_cursor_next(&at)) {
        out_status->first_unseen++;
        if ((ph_view_cursor_get(&at)->flags & PH_FLAG_SEEN) == 0) {
            return;
        }
    }
}

/* ---- News ---- */

void ph_view_sessions_wake(struct ph_view *view)
{
    for (struct ph_view_session *session = view->sessions; session != NULL; session = session->next) {
        if (!session->was_woken) {
            session->was_woken = true;
            session->watch(session->watch_ctx);
        }
    }
}

static bool has_news(const struct ph_view_session *session)
{
    const struct ph_view *view = session->view;
    return session->seen_generation != view->generation || session->owes_expunges || view->is_notified ||
           (view->caps->assigns_uids_on_read && view->is_doubtful);
}

bool ph_view_has_news(const struct ph_view_session *session)
{
    pthread_mutex_lock(&session->view->lock);
    bool has = has_news(session);
    pthread_mutex_unlock(&session->view->lock);
    return has;
}

void ph_view_watch(struct ph_view_session *session, void (*watch)(void *ctx), void *ctx)
{
    struct ph_view *view = session->view;
    pthread_mutex_lock(&view->lock);
    if (session->place != NULL) {
        *session->place = session->next;
        if (session->next != NULL) {
            session->next->place = session->place;
        }
        session->place = NULL;
    }
    session->watch = watch;
    session->watch_ctx = ctx;
    if (watch != NULL) {
        session->next = view->sessions;
        if (session->next != NULL) {
            session->next->place = &session->next;
        }
        view->sessions = session;
        session->place = &view->sessions;
        session->was_woken = has_news(session);
        if (session->was_woken) {
            watch(ctx);
        }
    }
    pthread_mutex_unlock(&view->lock);
}

unsigned ph_view_interval_ms(const struct ph_view_session *session)
{
    /* Whoever wakes may find that another has looked a moment before the change: then the next time. */
    return session->mailboxes->caps.sees_all_changes ? 0 : session->mailboxes->news_interval_ms / 2;
}

/* The lists of ph_view_changes, while they grow. */
struct report {
    struct ph_view_session *session;
    struct ph_arena *arena;
    struct ph_view_expunged *expunged;
    struct ph_view_changed *changed;
    size_t expunged_count;
    size_t changed_count;
    uint32_t last_known; /* the highest UID that the client knows */
    bool has_low;        /* something came below it */
    bool has_new;
    bool may_reuse_uid; /* a message that the client does not know is below its UIDNEXT */
};

/* Room for one more in a list that doubles: its length is a power of two when it is full. */
static void *grown(struct ph_arena *arena, void *list, size_t count, size_t size)
{
    if (count != 0 && (count & (count - 1)) != 0) {
        return list;
    }
    void *more = ph_arena_alloc(arena, (count == 0 ? 1 : count * 2) * size);
    if (count > 0) {
        memcpy(more, list, count * size);
    }
    return more;
}

static void report_expunged(struct report *report, uint32_t number, uint32_t uid)
{
    report->expunged =
        grown(report->arena, report->expunged, report->expunged_count, sizeof report->expunged[0]);
    report->expunged[report->expunged_count] =
        (struct ph_view_expunged){number - (uint32_t)report->expunged_count, uid};
    report->expunged_count++;
}

static void report_changed(struct report *report, uint32_t number, const struct ph_view_difference *one)
{
    report->changed = grown(report->arena, report->changed, report->changed_count, sizeof report->changed[0]);
    report->changed[report->changed_count++] =
        (struct ph_view_changed){number, one->now->uid, one->now->modseq, *one->before};
}

/* What the client would have to be told to come from what it knows to NOW. */
static void compare(struct report *report, const struct ph_view_list *now, bool allow_expunge)
{
    const struct ph_view_list *seen = report->session->seen;
    uint32_t count = ph_view_list_count(seen);
    report->last_known = count == 0 ? 0 : ph_view_list_at(seen, count - 1)->uid;
    struct ph_view_diff diff;
    struct ph_view_difference one;
    ph_view_diff_begin(&diff, seen, now);
    while (ph_view_diff_next(&diff, &one)) {
        report->may_reuse_uid |= one.now != NULL && one.now->uid < report->session->uid_next &&
                                 (one.before == NULL || !ph_uuid_eq(&one.before->id, &one.now->id));
        if (one.before == NULL) {
            bool is_low = one.now->uid <= report->last_known;
            report->has_low = report->has_low || is_low;
            report->has_new = report->has_new || !is_low;
        } else if (one.now == NULL) {
            report_expunged(report, one.index + 1, one.before->uid);
        } else {
            uint32_t gone = allow_expunge ? (uint32_t)report->expunged_count : 0;
            report_changed(report, one.index + 1 - gone, &one);
        }
    }
}

/* What the client counts, as it is now: with what may not be reported as gone, without what came too low. */
static struct ph_view_list *merge(const struct report *report, const struct ph_view_list *now,
                                  bool allow_expunge)
{
    struct ph_view_list *merged = ph_view_list_new();
    struct ph_view_cursor before = ph_view_list_first(report->session->seen);
    struct ph_view_cursor next = ph_view_list_first(now);
    for (;;) {
        const struct ph_view_message *old = ph_view_cursor_get(&before);
        const struct ph_view_message *new = ph_view_cursor_get(&next);
        if (old == NULL && new == NULL) {
            return merged;
        }
        bool has_old = old != NULL && (new == NULL || old->uid <= new->uid);
        bool has_new = new != NULL && (old == NULL || new->uid <= old->uid);
        if (has_new && (has_old || new->uid > report->last_known)) {
            ph_view_list_put(&merged, new);
        } else if (has_old && !has_new && !allow_expunge) {
            ph_view_list_put(&merged, old);
        }
        if (has_old) {
            ph_view_cursor_next(&before);
        }
        if (has_new) {
            ph_view_cursor_next(&next);
        }
    }
}

static void move(struct ph_view_session *session, const struct report *report, struct ph_view_list *now,
                 bool allow_expunge)
{
    bool keeps_some = !allow_expunge && report->expunged_count > 0;
    struct ph_view_list *next =
        keeps_some || report->has_low ? merge(report, now, allow_expunge) : ph_view_list_ref(now);
    ph_view_list_unref(&session->seen);
    session->seen = next;
    session->owes_expunges = keeps_some;
}

/* Other nodes' changes. */
static int look_elsewhere(struct ph_view_session *session, enum ph_view_news what, struct ph_error *err)
{
    return what != PH_VIEW_NEWS_KNOWN
               ? ph_views_refresh(session->mailboxes, session->view,
                                  what == PH_VIEW_NEWS_NOW ? PH_VIEWS_LOOK_NOW : PH_VIEWS_LOOK_RECENT, err)
               : PH_OK;
}

static bool is_deleted(struct ph_view *view)
{
    pthread_mutex_lock(&view->lock);
    bool is = view->is_deleted;
    pthread_mutex_unlock(&view->lock);
    return is;
}

/* Ends a sync that has not moved the session. After an error, the next sync reports everything. */
static int stop_sync(const struct ph_view_session *session, int result, struct ph_view_changes *out_changes)
{
    *out_changes = (struct ph_view_changes){.is_outdated = session->is_outdated};
    return session->is_outdated ? PH_OK : result;
}

int ph_view_sync(struct ph_view_session *session, enum ph_view_news what, bool allow_expunge,
                 struct ph_arena *arena, struct ph_view_changes *out_changes, struct ph_error *err)
{
    struct ph_view *view = session->view;
    struct report report = {.session = session, .arena = arena};
    int result = ph_view_check(session, err);
    if (result == PH_EDENIED || result == PH_ENOTFOUND) {
        *out_changes = (struct ph_view_changes){.is_deleted = is_deleted(view), .is_withdrawn = true};
        return PH_OK;
    }
    if (result == PH_OK) {
        result = look_elsewhere(session, what, err);
    }
    if (result != PH_OK) {
        return stop_sync(session, result, out_changes);
    }
    const uint32_t recent_before = count_recent(session);
    pthread_mutex_lock(&view->lock);
    session->was_woken = false;
    if (session->watch != NULL && what != PH_VIEW_NEWS_KNOWN && !view->is_deleted &&
        (view->is_notified || (view->caps->assigns_uids_on_read && view->is_doubtful))) {
        session->was_woken = true; /* a change was reported during the read */
        session->watch(session->watch_ctx);
    }
    bool is_same = session->seen_generation == view->generation && !(session->owes_expunges && allow_expunge);
    *out_changes =
        (struct ph_view_changes){.is_deleted = view->is_deleted, .has_keywords = session->owes_flags};
    session->owes_flags = false;
    struct ph_view_list *now = NULL;
    const uint64_t generation = view->generation;
    const uint64_t highest_modseq = view->highest_modseq;
    const uint32_t uid_next = view->uid_next;
    if (!is_same) {
        now = ph_view_list_ref(view->list);
        out_changes->has_keywords |= session->seen_words != view->keywords.word_count;
        session->seen_words = view->keywords.word_count;
        take_recent(session);
    }
    pthread_mutex_unlock(&view->lock);
    if (now != NULL) {
        compare(&report, now, allow_expunge);
        result = check_uid_validity(session, report.may_reuse_uid, err);
        if (result != PH_OK) {
            ph_view_list_unref(&now);
            session->owes_flags = out_changes->has_keywords;
            return stop_sync(session, result, out_changes);
        }
        move(session, &report, now, allow_expunge);
        ph_view_list_unref(&now);
        session->seen_generation = generation;
        session->uid_next = uid_next;
        /* Whoever asks later what went since is to be told of these too. */
        session->highest_modseq = session->owes_expunges ? session->highest_modseq : highest_modseq;
    }
    out_changes->expunged = report.expunged;
    out_changes->expunged_count = allow_expunge ? report.expunged_count : 0;
    out_changes->changed = report.changed;
    out_changes->changed_count = report.changed_count;
    out_changes->owed_from = session->owes_expunges ? session->highest_modseq : 0;
    out_changes->has_new = report.has_new;
    out_changes->exists = ph_view_list_count(session->seen);
    out_changes->recent = count_recent(session);
    out_changes->has_recent = out_changes->recent != recent_before;
    return result;
}

/* ---- For writes ---- */

int ph_view_pick(struct ph_view_session *session, const struct ph_uid_range *uids, size_t count,
                 ph_view_pick_each *each, void *ctx)
{
    static const struct ph_uid_range all = {1, UINT32_MAX};
    struct ph_view *view = session->view;
    pthread_mutex_lock(&view->lock);
    struct ph_view_list *now = ph_view_list_ref(view->list);
    pthread_mutex_unlock(&view->lock);
    if (uids == NULL) {
        uids = &all;
        count = 1;
    }
    int result = PH_OK;
    uint32_t end = ph_view_list_count(session->seen);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        for (uint32_t at = ph_view_list_find(session->seen, uids[i].first); result == PH_OK && at < end;
             at++) {
            const struct ph_view_message *seen = ph_view_list_at(session->seen, at);
            if (seen->uid > uids[i].last) {
                break;
            }
            const struct ph_view_message *current = ph_view_list_get(now, seen->uid);
            /* After an import, the UID may belong to another message. */
            result = each(seen, current != NULL && ph_uuid_eq(&current->id, &seen->id) ? current : NULL, ctx);
        }
    }
    ph_view_list_unref(&now);
    return result;
}
