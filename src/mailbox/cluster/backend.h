/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The mailbox backend for Cassandra in profile lwt-free, and the state and operations that the lwt and deferred backends reuse.
 */
#ifndef PH_MAILBOX_CLUSTER_BACKEND_H
#define PH_MAILBOX_CLUSTER_BACKEND_H

#include "base/id.h"
#include "mailbox/cluster/floor.h"
#include "mailbox/view/views-private.h"

extern const struct ph_mailbox_backend ph_cluster_backend;

/* After this long, a row that was assigned a UID or MODSEQ has been written, or never will be. */
enum { PH_VIEW_SETTLED_US = 30 * 1000 * 1000 };

/* A plan must be written soon after it is begun, because message ids expire (store/cluster/pop3_floor.h). */
enum { PH_CLUSTER_APPEND_BATCH_MAX = 500 };

/* The tested limit of the profiles that have no snapshot, or whose snapshot each change invalidates (docs/cluster/capacity.md). */
enum { PH_CLUSTER_TESTED_MESSAGES = 100000 };

/* The capabilities that all Cassandra backends have. */
#define PH_CLUSTER_CAPS                                                                    \
    .writes_arrive_late = true, .has_catalog = true, .needs_node_locks = true,             \
    .path_cache_ttl_ms = 60 * 1000, .expunge_log_expires = true, .has_remote_reads = true, \
    .has_message_rows = true

/* The operations that all Cassandra backends have. */
#define PH_CLUSTER_OPERATIONS                                                                               \
    .stop = ph_cluster_stop, .tick = ph_cluster_tick, .settle = ph_cluster_settle,                          \
    .note_expunged = ph_cluster_note_expunged, .note_maildrop_deletion = ph_cluster_note_maildrop_deletion, \
    .note_slow_listing = ph_cluster_note_slow_listing, .empty_mailbox = ph_cluster_empty_mailbox,           \
    .remove_mailbox = ph_cluster_remove_mailbox, .read_usage = ph_cluster_read_usage,                       \
    .expunge_selected = ph_cluster_expunge_selected, .expunge_replaced = ph_cluster_expunge_replaced,       \
    .plan_stale_removal = ph_cluster_plan_stale_removal, .transfer_imap = ph_cluster_transfer_imap,         \
    .settle_write = ph_cluster_settle_write, .view_retry = ph_cluster_view_retry

/* The first member of every Cassandra backend's state. */
struct ph_cluster {
    struct ph_floors *floors; /* NULL: there are no low watermarks, or their thread has stopped */
    bool has_status_rows;     /* every change gets a MODSEQ, so stored STATUS counts can be validated */
};

/* The first member of every Cassandra backend's view state. Protected by the view's lock. */
struct ph_cluster_view {
    uint64_t foreign_us; /* real time: when another node got its last MODSEQ, or later */
    uint64_t loaded_us;  /* real time: when the last read of the list began */
    uint64_t first_uid;  /* the UID counter before the first read */
    bool is_settled;     /* during that read, no write was in flight that the counter does not show */
    uint64_t noted;      /* the counter at which the STATUS counts were stored */
    uint64_t noted_us;   /* monotonic: when they were stored */
};

static inline struct ph_cluster *ph_cluster_of(const struct ph_mailboxes *mailboxes)
{
    return mailboxes->backend_state;
}

static inline struct ph_cluster_view *ph_cluster_view_of(const struct ph_view *view)
{
    return view->backend_state;
}

/* Allocate STATE_BYTES of zeroed backend state, and initialize the struct ph_cluster at its start. RAISE_LIST may be NULL.
 * Leaves nothing to free on failure. */
int ph_cluster_init(struct ph_mailboxes *mailboxes, const struct ph_mailboxes_options *options,
                    size_t state_bytes, ph_floors_raise_list *raise_list, struct ph_error *err) PH_MUST_USE;

/* Read the rows of VIEW, without its lock. No new message has a UID up to KNOWN_UID; 0: unknown. The caller always releases
 * OUT_READ's list. Blocking. */
int ph_cluster_view_read(struct ph_mailboxes *mailboxes, struct ph_view *view, uint32_t known_uid,
                         struct ph_view_read *out_read, struct ph_error *err) PH_MUST_USE;
/* Raises the last UID of READ over the messages that were added and expunged since the view was last read, so that UIDNEXT counts them. */
int ph_cluster_view_pass_expunged(struct ph_mailboxes *mailboxes, struct ph_view *view, uint32_t known_uid,
                                  struct ph_view_read *read, struct ph_error *err) PH_MUST_USE;

/* Like ph_cluster_plan_status. All rows older than SINCE_MS have their UIDs and MODSEQs. */
struct ph_background *ph_cluster_plan_status_since(const struct ph_mailboxes *mailboxes,
                                                   const struct ph_mailbox *mailbox, struct ph_view *view,
                                                   uint64_t since_ms);

/* Create TO again if it was deleted concurrently; a renamed mailbox keeps its new name. Call this after
 * writing the copies and before removing their sources. A deletion removes the name and then looks for
 * mail, so one of the two sees the other. PH_EBUSY: another mailbox has the name now. */
int ph_transfer_keep_target(struct ph_mailboxes *mailboxes, const struct ph_mailbox *to,
                            struct ph_arena *arena, struct ph_error *err) PH_MUST_USE;

/* The operations, as described in mailbox/backend.h. */
void ph_cluster_stop(struct ph_mailboxes *mailboxes);
void ph_cluster_tick(struct ph_mailboxes *mailboxes);
void ph_cluster_settle(struct ph_mailboxes *mailboxes);
void ph_cluster_note_expunged(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                              const struct ph_news_item *gone, size_t count);
void ph_cluster_note_maildrop_deletion(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                                       const struct ph_uuid *floor, const struct ph_uuid *last);
void ph_cluster_note_slow_listing(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox);

int ph_cluster_empty_mailbox(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox, bool is_kept,
                             struct ph_error *err) PH_MUST_USE;
int ph_cluster_remove_mailbox(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                              struct ph_error *err) PH_MUST_USE;
int ph_cluster_read_usage(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_usage *out_usage,
                          struct ph_error *err) PH_MUST_USE;
int ph_cluster_expunge_selected(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                                const struct ph_news_item *items, size_t count, bool only_marked,
                                struct ph_plan *plan, size_t *out_found, const struct ph_value **out_modseq,
                                struct ph_error *err) PH_MUST_USE;
int ph_cluster_expunge_replaced(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                                const struct ph_news_item *item, struct ph_plan *plan, size_t *out_found,
                                const struct ph_value **out_modseq, struct ph_error *err) PH_MUST_USE;
int ph_cluster_settle_write(struct ph_mailboxes *mailboxes, struct ph_unfinished *write, bool may_wait,
                            struct ph_error *err) PH_MUST_USE;
int ph_cluster_plan_stale_removal(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                                  const struct ph_uuid *id, bool has_late, struct ph_plan *plan,
                                  struct ph_error *err) PH_MUST_USE;
int ph_cluster_transfer_imap(struct ph_transfer *transfer, struct ph_error *err) PH_MUST_USE;
int ph_cluster_view_retry(struct ph_view_session *session, uint32_t *uids, size_t count, unsigned tries,
                          struct ph_error *err) PH_MUST_USE;
int ph_cluster_read_status(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                           struct ph_status_row *out_stored, struct ph_error *err) PH_MUST_USE;
struct ph_background *ph_cluster_plan_status(const struct ph_mailboxes *mailboxes,
                                             const struct ph_mailbox *mailbox, struct ph_view *view);
int ph_cluster_view_load(struct ph_mailboxes *mailboxes, struct ph_view *view,
                         struct ph_error *err) PH_MUST_USE;
int ph_cluster_view_refresh(struct ph_mailboxes *mailboxes, struct ph_view *view,
                            struct ph_error *err) PH_MUST_USE;
int ph_cluster_view_refresh_each(struct ph_mailboxes *mailboxes, struct ph_view **views, size_t count,
                                 struct ph_error *err) PH_MUST_USE;
int ph_cluster_read_rolls(struct ph_mailboxes *mailboxes, const struct ph_mailbox *list, size_t count,
                          struct ph_roll_reading *readings, struct ph_error *err) PH_MUST_USE;
int ph_cluster_transfer_chunk(struct ph_transfer *transfer, struct ph_error *err) PH_MUST_USE;

#endif
