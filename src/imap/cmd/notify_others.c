/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mailboxes that are not selected: which of them NOTIFY means (RFC 5465 section 6), and how what happens to them is told (section 5).
 *
 * The feed says where to look; the answer is what is there by then. So a thousand deliveries may be one line, and a name that was made and
 * deleted is told as one that there is not.
 */
#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "base/text/spelling.h"
#include "imap/cmd/notify.h"
#include "imap/format.h"
#include "mailbox/name.h"
#include "mailbox/tree/subscriptions.h"

/* ---- What is meant ---- */

struct meaning {
    const struct ph_imap_notify *notify;
    struct ph_arena *arena;
    struct ph_bytes *subscribed; /* by compare_names */
    size_t subscribed_count;
    size_t capacity;
    struct ph_feed_mailbox *wanted; /* PH_FEED_MAILBOXES_MAX */
    size_t wanted_count;
};

static int compare_names(const void *a, const void *b)
{
    const struct ph_bytes *left = a;
    const struct ph_bytes *right = b;
    int order = memcmp(left->ptr, right->ptr, left->len < right->len ? left->len : right->len);
    return order != 0 ? order : left->len < right->len ? -1 : left->len > right->len;
}

static int add_subscribed(struct ph_bytes name, void *ctx)
{
    struct meaning *meaning = ctx;
    if (meaning->subscribed_count == meaning->capacity) {
        meaning->capacity = meaning->capacity == 0 ? 64 : meaning->capacity * 2;
        meaning->subscribed =
            ph_realloc(meaning->subscribed, meaning->capacity * sizeof meaning->subscribed[0]);
    }
    meaning->subscribed[meaning->subscribed_count++] = ph_arena_bytes(meaning->arena, name);
    return 0;
}

/* Reads the subscriptions, if somebody asks for them. */
static int meaning_init(struct ph_conn *conn, struct ph_imap_session *session,
                        const struct ph_imap_notify *notify, struct meaning *out_meaning,
                        struct ph_error *err)
{
    struct ph_access access = ph_imap_access(session);
    *out_meaning = (struct meaning){.notify = notify, .arena = &session->arena};
    bool needs_subscriptions = false;
    for (size_t i = 0; i < notify->group_count; i++) {
        needs_subscriptions |= notify->groups[i].scope == PH_IMAP_NOTIFY_SUBSCRIBED;
    }
    int result = !needs_subscriptions ? PH_OK
                                      : ph_subscription_list(ph_imap_context_of(conn)->mailboxes, &access,
                                                             access.user, add_subscribed, out_meaning, err);
    if (out_meaning->subscribed_count > 0) {
        qsort(out_meaning->subscribed, out_meaning->subscribed_count, sizeof out_meaning->subscribed[0],
              compare_names);
    }
    return result;
}

static void meaning_fini(struct meaning *meaning)
{
    free(meaning->subscribed);
    free(meaning->wanted);
}

static bool is_meant(const struct meaning *meaning, const struct ph_imap_notify_group *group,
                     struct ph_bytes name)
{
    switch (group->scope) {
    case PH_IMAP_NOTIFY_SELECTED:
    case PH_IMAP_NOTIFY_SELECTED_DELAYED: return false;
    case PH_IMAP_NOTIFY_PERSONAL: return true;
    case PH_IMAP_NOTIFY_SUBSCRIBED:
        return meaning->subscribed_count > 0 && bsearch(&name, meaning->subscribed, meaning->subscribed_count,
                                                        sizeof name, compare_names) != NULL;
    case PH_IMAP_NOTIFY_SUBTREE:
    case PH_IMAP_NOTIFY_MAILBOXES: break;
    }
    PH_LOCAL_ARENA(arena);
    name = ph_unicode_nfc(name, &arena); /* as ph_imap_notify did with the group's names */
    for (size_t i = 0; i < group->name_count; i++) {
        struct ph_bytes base = group->names[i];
        bool is_below = group->scope == PH_IMAP_NOTIFY_SUBTREE && name.len > base.len &&
                        name.ptr[base.len] == PH_MAILBOX_DELIMITER && ph_bytes_starts(name, base);
        if (is_below || ph_bytes_eq(name, base)) {
            return true;
        }
    }
    return false;
}

/* By |: several groups may mean the same mailbox. */
static unsigned events_of(const struct meaning *meaning, struct ph_bytes name)
{
    unsigned events = 0;
    for (size_t i = 0; i < meaning->notify->group_count; i++) {
        const struct ph_imap_notify_group *group = &meaning->notify->groups[i];
        events |= is_meant(meaning, group, name) ? group->events : 0;
    }
    return events;
}

static int add_wanted(const struct ph_mailbox *mailbox, void *ctx)
{
    struct meaning *meaning = ctx;
    unsigned events = events_of(meaning, mailbox->name);
    unsigned wanted = ((events & PH_IMAP_NOTIFY_MESSAGES) != 0 ? PH_FEED_NEW | PH_FEED_EXPUNGED : 0U) |
                      ((events & PH_IMAP_NOTIFY_FLAGS) != 0 ? PH_FEED_FLAGS : 0U);
    if (wanted == 0) {
        return 0;
    }
    if (meaning->wanted_count == PH_FEED_MAILBOXES_MAX) {
        return PH_ELIMIT;
    }
    meaning->wanted[meaning->wanted_count++] = (struct ph_feed_mailbox){mailbox->id, wanted};
    return 0;
}

int ph_imap_watch_others(struct ph_conn *conn, struct ph_imap_session *session,
                         const struct ph_imap_notify *notify, struct ph_feed *feed, struct ph_error *err)
{
    struct ph_access access = ph_imap_access(session);
    struct meaning meaning;
    int result = meaning_init(conn, session, notify, &meaning, err);
    meaning.wanted = ph_alloc(PH_FEED_MAILBOXES_MAX * sizeof meaning.wanted[0]);
    if (result == PH_OK) {
        result = ph_mailbox_list(ph_imap_context_of(conn)->mailboxes, &access, access.user, add_wanted,
                                 &meaning, err);
    }
    if (result == PH_OK) {
        result = ph_feed_watch(feed, meaning.wanted, meaning.wanted_count, err);
    }
    meaning_fini(&meaning);
    if (result != PH_OK) {
        err->code = result;
    }
    return result;
}

/* ---- Lines about mailboxes ---- */

struct reported {
    struct ph_mailbox mailbox;
    unsigned events; /* of enum ph_feed_event */
    unsigned items;  /* of enum ph_imap_status_item */
};

struct report {
    struct ph_arena *arena;
    const struct meaning *meaning;          /* of STATUS: all that are meant */
    const struct ph_feed_mailbox *happened; /* else these, by id */
    size_t happened_count;
    struct reported *mailboxes;
    size_t max;
    size_t count;
    size_t next;
    ph_imap_continue *then;
};

static int compare_ids(const void *a, const void *b)
{
    return memcmp(a, b, PH_UUID_BYTES); /* the id comes first */
}

static int add_reported(const struct ph_mailbox *mailbox, void *ctx)
{
    struct report *report = ctx;
    struct reported one = {.mailbox = *mailbox};
    if (report->meaning != NULL) {
        unsigned events = events_of(report->meaning, mailbox->name);
        if ((events & PH_IMAP_NOTIFY_MESSAGES) != 0) {
            one.items |= PH_IMAP_STATUS_MESSAGES | PH_IMAP_STATUS_UIDNEXT | PH_IMAP_STATUS_UIDVALIDITY;
        }
        if ((events & PH_IMAP_NOTIFY_FLAGS) != 0) {
            one.items |= PH_IMAP_STATUS_UIDVALIDITY | PH_IMAP_STATUS_HIGHESTMODSEQ;
        }
    } else if (report->happened_count > 0) {
        const struct ph_feed_mailbox *happened =
            bsearch(&mailbox->id, report->happened, report->happened_count, sizeof *happened, compare_ids);
        one.events = happened == NULL ? 0 : happened->events;
    }
    if (one.items == 0 && one.events == 0) {
        return 0;
    }
    if (report->count == report->max) {
        return PH_ELIMIT;
    }
    one.mailbox.name = ph_arena_bytes(report->arena, mailbox->name);
    one.mailbox.user = ph_id_copy(report->arena, mailbox->user);
    report->mailboxes[report->count++] = one;
    return 0;
}

/* RFC 5465 sections 5.1 to 5.3. */
static unsigned items_of(const struct ph_imap_session *session, unsigned events)
{
    unsigned items = 0;
    if ((events & (PH_FEED_NEW | PH_FEED_EXPUNGED | PH_FEED_WATCHED)) != 0) {
        items |= PH_IMAP_STATUS_MESSAGES | PH_IMAP_STATUS_UIDNEXT;
    }
    if ((events & (PH_FEED_FLAGS | PH_FEED_WATCHED)) != 0) {
        items |= PH_IMAP_STATUS_UIDVALIDITY;
    }
    if ((events & PH_FEED_FLAGS) != 0) {
        items |= PH_IMAP_STATUS_UNSEEN;
    }
    return ph_imap_is_enabled(session, PH_IMAP_ENABLED_CONDSTORE) ? items | PH_IMAP_STATUS_HIGHESTMODSEQ
                                                                  : items;
}

/* A mailbox that is watched anew is news once something came into it. */
static bool is_news(struct ph_conn *conn, const struct ph_imap_session *session,
                    const struct reported *reported)
{
    struct ph_access access = ph_imap_access(session);
    struct ph_view_status status;
    struct ph_error err;
    return reported->events != PH_FEED_WATCHED ||
           (ph_mailbox_status(ph_imap_context_of(conn)->mailboxes, &access, &reported->mailbox, false,
                              &status, &err) == PH_OK &&
            status.uid_next > 1);
}

static enum ph_step put_statuses(struct ph_conn *conn, struct ph_imap_session *session)
{
    struct report *report = session->work;
    for (unsigned looked_at = 0; report->next < report->count; looked_at++) {
        if (looked_at == PH_IMAP_STATUSES_A_STEP || ph_conn_out_is_full(conn)) {
            session->produce = put_statuses;
            return PH_STEP_MORE;
        }
        const struct reported *one = &report->mailboxes[report->next++];
        struct ph_error err = {0};
        bool is_selected = session->view != NULL && ph_uuid_eq(&one->mailbox.id, &session->mailbox.id);
        if (is_selected || !is_news(conn, session, one)) {
            continue;
        }
        unsigned items = one->items != 0 ? one->items : items_of(session, one->events);
        if (ph_imap_put_status(conn, session, &one->mailbox, one->mailbox.name, items, &err) != PH_OK) {
            ph_imap_log_trouble(conn, &err); /* or it was deleted since */
        }
    }
    session->work = NULL;
    return report->then(conn, session);
}

/* REPORT is filled by listing the user's mailboxes. */
static enum ph_step begin_statuses(struct ph_conn *conn, struct ph_imap_session *session,
                                   struct report *report)
{
    struct ph_access access = ph_imap_access(session);
    struct ph_error err = {0};
    report->arena = &session->arena;
    report->mailboxes = ph_arena_alloc(&session->arena, report->max * sizeof report->mailboxes[0]);
    if (ph_mailbox_list(ph_imap_context_of(conn)->mailboxes, &access, access.user, add_reported, report,
                        &err) != PH_OK) {
        ph_imap_log_trouble(conn, &err);
    }
    report->meaning = NULL;
    session->work = report; /* the arena's */
    session->work_free = NULL;
    return put_statuses(conn, session);
}

enum ph_step ph_imap_put_others(struct ph_conn *conn, struct ph_imap_session *session, ph_imap_continue *then)
{
    struct report *report = ph_arena_zalloc(&session->arena, sizeof *report);
    struct meaning meaning;
    struct ph_error err = {0};
    report->then = then;
    if (meaning_init(conn, session, session->listening->notify, &meaning, &err) != PH_OK) {
        ph_imap_log_trouble(conn, &err);
    }
    report->meaning = &meaning;
    report->max = PH_FEED_MAILBOXES_MAX;
    enum ph_step step = begin_statuses(conn, session, report);
    meaning_fini(&meaning);
    return step;
}

/* ---- Lines about names ---- */

struct names {
    struct ph_imap_listed *names;
    size_t count;
};

static void add_name(struct names *names, struct ph_bytes name, struct ph_bytes old_name)
{
    for (size_t i = 0; i < names->count; i++) {
        if (ph_bytes_eq(names->names[i].name, name) && ph_bytes_eq(names->names[i].old_name, old_name)) {
            return;
        }
    }
    names->names[names->count++] = (struct ph_imap_listed){name, old_name};
}

static struct ph_bytes parent_of(struct ph_bytes name)
{
    size_t len = name.len;
    while (len > 0 && name.ptr[len - 1] != PH_MAILBOX_DELIMITER) {
        len--;
    }
    return ph_bytes_first(name, len == 0 ? 0 : len - 1);
}

/* RFC 5465 sections 5.4 and 5.5. */
static void add_change(const struct meaning *meaning, const struct ph_feed_name *what, struct names *names)
{
    static const struct ph_bytes none = {(const uint8_t *)"", 0};
    struct ph_bytes parent = parent_of(what->name);
    switch (what->change) {
    case PH_FEED_RENAMED:
        if (((events_of(meaning, what->name) | events_of(meaning, what->old_name)) & PH_IMAP_NOTIFY_NAMES) !=
            0) {
            add_name(names, what->name, what->old_name);
        }
        break;
    case PH_FEED_CREATED:
    case PH_FEED_DELETED:
        if ((events_of(meaning, what->name) & PH_IMAP_NOTIFY_NAMES) != 0) {
            add_name(names, what->name, none);
        }
        if (parent.len > 0 && (events_of(meaning, parent) & PH_IMAP_NOTIFY_NAMES) != 0) {
            add_name(names, parent, none); /* it may have children now, or none any more */
        }
        break;
    case PH_FEED_METADATA: break; /* no name has changed */
    case PH_FEED_SUBSCRIPTION:
        if ((events_of(meaning, what->name) & PH_IMAP_NOTIFY_SUBSCRIPTIONS) != 0) {
            add_name(names, what->name, none);
        }
        break;
    }
}

/* RFC 5465 sections 5.6 and 5.7. */
static void put_metadata(struct ph_conn *conn, const struct ph_imap_session *session,
                         const struct meaning *meaning, struct ph_bytes what)
{
    size_t end = ph_bytes_find(what, '\0');
    struct ph_bytes mailbox = ph_bytes_first(what, end);
    unsigned events = 0;
    for (size_t i = 0; i < meaning->notify->group_count; i++) {
        events |= meaning->notify->groups[i].events;
    }
    bool is_wanted = mailbox.len == 0 ? (events & PH_IMAP_NOTIFY_SERVER_METADATA) != 0
                                      : (events_of(meaning, mailbox) & PH_IMAP_NOTIFY_METADATA) != 0;
    if (is_wanted) {
        struct ph_buf *out = ph_conn_out(conn);
        ph_buf_str(out, "* METADATA ");
        ph_imap_put_mailbox(out, session, mailbox);
        ph_buf_byte(out, ' ');
        ph_imap_put_astring(out, ph_bytes_from(what, end + 1));
        ph_buf_str(out, "\r\n");
    }
}

static int tell_names(struct ph_conn *conn, struct ph_imap_session *session, const struct ph_feed_news *news,
                      struct ph_error *err)
{
    const struct ph_imap_listening *listening = session->listening;
    struct names names = {.names =
                              ph_arena_alloc(&session->arena, 2 * news->name_count * sizeof names.names[0])};
    struct meaning meaning;
    int result = meaning_init(conn, session, listening->notify, &meaning, err);
    /* Who asks for subscribed names hears of one that is no longer. */
    for (size_t i = 0; result == PH_OK && i < news->name_count; i++) {
        if (news->names[i].change == PH_FEED_SUBSCRIPTION) {
            (void)add_subscribed(news->names[i].name, &meaning);
        }
    }
    if (meaning.subscribed_count > 0) {
        qsort(meaning.subscribed, meaning.subscribed_count, sizeof meaning.subscribed[0], compare_names);
    }
    for (size_t i = 0; result == PH_OK && i < news->name_count; i++) {
        if (news->names[i].change == PH_FEED_METADATA) {
            put_metadata(conn, session, &meaning, news->names[i].name);
        } else {
            add_change(&meaning, &news->names[i], &names);
        }
    }
    meaning_fini(&meaning);
    if (result == PH_OK && names.count > 0) {
        result = ph_imap_put_listed(conn, session, names.names, names.count, err);
    }
    return result == PH_OK ? ph_imap_watch_others(conn, session, listening->notify, listening->feed, err)
                           : result;
}

/* RFC 5465 section 5.8. */
static void give_up(struct ph_conn *conn, struct ph_imap_listening *listening)
{
    ph_buf_str(ph_conn_out(conn),
               "* OK [NOTIFICATIONOVERFLOW] Too many changes, notifications are disabled\r\n");
    ph_feed_poll_free(&listening->poll);
    ph_feed_close(&listening->feed);
    listening->selected = 0;
}

enum ph_step ph_imap_tell_others(struct ph_conn *conn, struct ph_imap_session *session,
                                 ph_imap_continue *then)
{
    struct ph_feed_news news;
    struct ph_error err = {0};
    ph_feed_poll_run(session->listening->poll);
    ph_feed_take(session->listening->feed, &session->arena, &news);
    int result = news.has_overflowed    ? PH_ELIMIT
                 : news.name_count == 0 ? PH_OK
                                        : tell_names(conn, session, &news, &err);
    if (result == PH_ELIMIT) {
        give_up(conn, session->listening);
        return then(conn, session);
    }
    if (result != PH_OK) {
        ph_imap_log_trouble(conn, &err);
    }
    ph_feed_poll_filter(session->listening->poll, &news);
    if (news.mailbox_count == 0) {
        return then(conn, session);
    }
    qsort(news.mailboxes, news.mailbox_count, sizeof news.mailboxes[0], compare_ids);
    struct report *report = ph_arena_zalloc(&session->arena, sizeof *report);
    report->happened = news.mailboxes;
    report->happened_count = news.mailbox_count;
    report->max = news.mailbox_count;
    report->then = then;
    return begin_statuses(conn, session, report);
}
