/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The mailbox backend: the operations that differ between storage engines and profiles. open.c chooses one, once.
 *
 *     local     SQLite: one process owns the store, and plans are transactions
 *     cluster   Cassandra, profile lwt-free; also the code that the next two reuse
 *     lwt       Cassandra, profile lwt: UIDs and MODSEQs come from compare-and-set counters
 *     deferred  Cassandra, profile deferred: readers assign UIDs and MODSEQs
 *
 * Each backend is a folder with its table in backend.c. It owns `backend_state` of struct ph_mailboxes and of struct ph_view.
 * Differences that are only values are capabilities (mailbox/caps.h). Sharing a keyspace with Apache James changes
 * capabilities, not the backend. tools/check-includes keeps the backends' headers out of the rest of this layer.
 *
 * An optional operation may be NULL. Callers check rights. Threads: any. Operations may block unless noted.
 */
#ifndef PH_MAILBOX_BACKEND_H
#define PH_MAILBOX_BACKEND_H

#include "mailbox/mailbox.h"

struct ph_background;
struct ph_expunge_reading;
struct ph_mailbox_row;
struct ph_message_state;
struct ph_news_item;
struct ph_roll_reading;
struct ph_status_row;
struct ph_transfer;
struct ph_unfinished;
struct ph_uid_range;
struct ph_usage;
struct ph_view;
struct ph_view_session;
struct ph_view_write;
struct ph_view_writer;

/* Return whether the requested change would alter the flags in STATE. */
typedef bool ph_flags_would_change(const struct ph_message_state *state, void *ctx);

struct ph_mailbox_backend {
    struct ph_mailbox_caps caps; /* defaults; read the effective values from struct ph_mailboxes */
    size_t view_state_bytes;     /* size of each view's backend_state */

    /* ---- Life cycle ---- */

    /* Create backend_state and the UID policy, and start background threads. May add capabilities that
     * depend on OPTIONS. Leaves nothing to free on failure. */
    int (*open)(struct ph_mailboxes *mailboxes, const struct ph_mailboxes_options *options,
                struct ph_error *err);
    /* Stop the background threads. Called before the rest of MAILBOXES is freed. */
    void (*stop)(struct ph_mailboxes *mailboxes);
    /* Free backend_state. Called after the UID policy is freed. */
    void (*close)(struct ph_mailboxes *mailboxes);

    /* ---- Low watermarks: only with caps.has_floors. See mailbox/cluster/floor.h ---- */

    void (*tick)(struct ph_mailboxes *mailboxes);
    void (*settle)(struct ph_mailboxes *mailboxes);
    void (*note_expunged)(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                          const struct ph_news_item *gone, size_t count);
    void (*note_maildrop_deletion)(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                                   const struct ph_uuid *floor, const struct ph_uuid *last);
    void (*note_slow_listing)(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox);

    /* ---- Mailboxes ---- */

    /* Optional. Add to PLAN what keeps ROW reachable by name if it is deleted or renamed concurrently. Never blocks. */
    void (*keep_name)(struct ph_plan *plan, const struct ph_mailbox_row *row);
    /* Optional. Convert the rows of MAILBOX before they are read into a view. */
    int (*prepare_mailbox)(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                           struct ph_error *err);
    /* Expunge all messages, in plans of bounded size. With IS_KEPT they are first put into the vault. */
    int (*empty_mailbox)(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox, bool is_kept,
                         struct ph_error *err);
    /* Remove an empty mailbox. PH_ECONFLICT: a message arrived. */
    int (*remove_mailbox)(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                          struct ph_error *err);
    /* Sum the messages and bytes in all mailboxes of USER. */
    int (*read_usage)(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_usage *out_usage,
                      struct ph_error *err);
    /* List the messages of COUNT mailboxes (mailbox/email/roll.h). */
    int (*read_rolls)(struct ph_mailboxes *mailboxes, const struct ph_mailbox *list, size_t count,
                      struct ph_roll_reading *readings, struct ph_error *err);
    /* Read stored counts for STATUS. *OUT_STORED is unchanged if none are current. */
    int (*read_status)(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                       struct ph_status_row *out_stored, struct ph_error *err);
    /* Optional. Return a plan that stores the counts of VIEW, or NULL. Called with the view's lock; never
     * blocks. */
    struct ph_background *(*plan_status)(const struct ph_mailboxes *mailboxes,
                                         const struct ph_mailbox *mailbox, struct ph_view *view);

    /* ---- Stored \Recent: optional, both or neither. view_load sets the view's recent_uid ---- */

    /* Record that messages up to UID were shown as recent. Called with the view's lock; never blocks. */
    void (*note_recent)(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, uint32_t uid);
    /* Count the recent messages without a view. *COUNT is unchanged if all are recent. */
    int (*count_recent)(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, uint32_t *count,
                        struct ph_error *err);

    /* ---- Messages. Only mailbox/message/removal.c calls the three that expunge ---- */

    /* Implement ph_expunge. */
    int (*expunge)(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, const struct ph_uuid *ids,
                   size_t count, bool has_late, struct ph_plan *plan, size_t *out_found,
                   struct ph_error *err);
    /* Add to PLAN the IMAP EXPUNGE of ITEMS, which are in the plan's arena. ONLY_MARKED: never remove a
     * message that is no longer \Deleted. *OUT_MODSEQ is valid when the plan is done. */
    int (*expunge_selected)(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                            const struct ph_news_item *items, size_t count, bool only_marked,
                            struct ph_plan *plan, size_t *out_found, const struct ph_value **out_modseq,
                            struct ph_error *err);
    /* The same for the old message of an IMAP REPLACE. */
    int (*expunge_replaced)(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                            const struct ph_news_item *item, struct ph_plan *plan, size_t *out_found,
                            const struct ph_value **out_modseq, struct ph_error *err);
    /* Add to PLAN the removal of a maildrop row whose message was not found
     * (mailbox/maildrop/stale_row.h). */
    int (*plan_stale_removal)(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                              const struct ph_uuid *id, bool has_late, struct ph_plan *plan,
                              struct ph_error *err);
    /* Only without caps.has_transactions. Make the rows of an interrupted WRITE agree (mailbox/message/unfinished.h).
     * Unless MAY_WAIT, leave what needs another datacenter, and note that in WRITE. */
    int (*settle_write)(struct ph_mailboxes *mailboxes, struct ph_unfinished *write, bool may_wait,
                        struct ph_error *err);
    /* Collect the UIDs that were expunged after the MODSEQ in READING. */
    int (*read_expunge_log)(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                            struct ph_expunge_reading *reading, struct ph_error *err);
    /* Copy or move up to PH_EXPUNGE_CHUNK messages. */
    int (*transfer_chunk)(struct ph_transfer *transfer, struct ph_error *err);
    /* Implement ph_transfer_imap. The copy ids are preset to the source ids. */
    int (*transfer_imap)(struct ph_transfer *transfer, struct ph_error *err);
    /* Optional. For each of STATES that seems to need no change, replace its flags with those that readers
     * see. */
    int (*recheck_flags)(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                         struct ph_message_state *states, size_t count, ph_flags_would_change *would_change,
                         void *ctx, struct ph_arena *arena, struct ph_error *err);
    /* Optional. Add to PLAN a change record, from which a later reader assigns a MODSEQ. Never blocks. */
    void (*record_change)(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                          const struct ph_news_item *items, size_t count, bool are_deleted,
                          struct ph_plan *plan);
    /* Optional. Implement ph_check_arrived. */
    int (*check_arrived)(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                         const struct ph_news_item *listed, size_t count, struct ph_error *err);
    /* Optional. Implement ph_view_check_numbers. */
    int (*check_uids_available)(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                                struct ph_error *err);

    /* ---- Views ---- */

    /* Read a view that is absent. Called with the view's lock, which is released during reads. */
    int (*view_load)(struct ph_mailboxes *mailboxes, struct ph_view *view, struct ph_error *err);
    /* Optional. Implement ph_views_get_again. The lock is held as for view_load. */
    int (*view_reload)(struct ph_mailboxes *mailboxes, struct ph_view *view,
                       const struct ph_mailbox_row *path, struct ph_error *err);
    /* Optional, both or neither. Apply the changes of other nodes to one view, or to several. Called
     * without locks. */
    int (*view_refresh)(struct ph_mailboxes *mailboxes, struct ph_view *view, struct ph_error *err);
    int (*view_refresh_each)(struct ph_mailboxes *mailboxes, struct ph_view **views, size_t count,
                             struct ph_error *err);
    /* Run an IMAP STORE whose rights are checked, and end CHANGE. */
    void (*view_store)(struct ph_view_writer *change, const struct ph_uid_range *uids, size_t count);
    /* Optional. Update the view after a plan for UIDS conflicted TRIES times. Sets a UID to 0 if its
     * message is gone. */
    int (*view_retry)(struct ph_view_session *session, uint32_t *uids, size_t count, unsigned tries,
                      struct ph_error *err);
    /* Optional. Assign MODSEQs to a finished WRITE. COUNTER is the HIGHESTMODSEQ before it. */
    void (*view_finish_write)(struct ph_view_session *session, struct ph_view_write *write, uint64_t counter);
    /* Optional. Assign UIDs to the copies. Return whether the session's view shows the result of a move. */
    bool (*view_finish_copy)(struct ph_view_session *session, const struct ph_transfer *transfer);
};

/* Check that none of LISTED, whose `uid` is the row key, is still being replicated (caps.lists_before_arrival).
 * PH_EUNAVAILABLE: one may be, and must not be reported as expunged. Blocking. */
int ph_check_arrived(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                     const struct ph_news_item *listed, size_t count, struct ph_error *err) PH_MUST_USE;

/* Call the backend's record_change, if it has one. */
void ph_record_change(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                      const struct ph_news_item *items, size_t count, bool are_deleted, struct ph_plan *plan);

#endif
