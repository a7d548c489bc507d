/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The outbound queue. The schedule is in the memory of the server that owns a message. The store is its journal
 * (queue/journal.h), which is read only at start-up, at a takeover, and for messages of other servers.
 *
 * Threads: any, unless a function says otherwise.
 */
#ifndef PH_QUEUE_QUEUE_H
#define PH_QUEUE_QUEUE_H

#include "base/log.h"
#include "blob/blob.h"
#include "queue/message.h"

struct ph_journal;
struct ph_queue;

struct ph_queue_options {
    struct ph_db *db;
    struct ph_blob_store *blobs;
    struct ph_uuid_gen *ids;
    const struct ph_clock *clock;
    const struct ph_log *log;
    const char *hostname;
    bool is_brief;   /* for one command: it may add and manage messages, but a server sends them */
    bool is_sending; /* outbound.mode is not off */
    /* On Cassandra only. */
    const char *datacenter;
    const char *data_directory; /* tells the servers of one machine apart */
    unsigned takeover_seconds;
    /* For tests: opens a journal other than the engine's. */
    int (*open_journal)(struct ph_queue *queue, const struct ph_queue_options *options,
                        struct ph_journal **out_journal, struct ph_error *err);
};

int ph_queue_open(const struct ph_queue_options *options, struct ph_queue **out_queue,
                  struct ph_error *err) PH_MUST_USE;
/* Writes outstanding changes first. Also frees the items that are still taken. */
void ph_queue_close(struct ph_queue **queue);

/* ---- Adding ---- */

/* Adds the message and its content to PLAN; MESSAGE is copied. The queue sets size, next_attempt_us and, if it is 0, queued_us. The
 * message is scheduled when the plan completes with PH_OK. CONTENT has CRLF line endings and is not dot-stuffed. */
int ph_queue_add(struct ph_queue *queue, struct ph_plan *plan, const struct ph_queue_message *message,
                 const struct ph_blob_content *content, struct ph_error *err) PH_MUST_USE;
/* After that plan has completed with PH_OK. PH_EUNAVAILABLE: this server may have lost its queue to a takeover, so the
 * client must get a temporary error. */
int ph_queue_confirm(struct ph_queue *queue, struct ph_error *err) PH_MUST_USE;

/* ---- Sending ---- */

/* A message that the runner has taken. It stays valid until ph_queue_finish has completed. */
struct ph_queue_item;

/* WAKE is called when a message becomes due earlier than ph_queue_take last said. It must not block or call the queue. */
void ph_queue_set_wake(struct ph_queue *queue, void (*wake)(void *ctx), void *ctx);
/* Takes a due message; first attempts come before retries. Returns NULL if none is due, and sets *OUT_NEXT_US to the
 * Unix time of the next one (0 for none). */
struct ph_queue_item *ph_queue_take(struct ph_queue *queue, uint64_t *out_next_us);
/* The envelope does not change. The results change only in ph_queue_record. */
const struct ph_queue_message *ph_queue_item_message(const struct ph_queue_item *item);
/* Reports whether the item is due because of PH_QUEUE_RETRY or PH_QUEUE_RELEASE. */
bool ph_queue_item_is_forced(const struct ph_queue_item *item);

/* Call before the final dot. False: the message is held, deleted, or no longer this server's, so do not send it. After
 * true, it cannot be canceled until ph_queue_record reports a sent recipient, or until ph_queue_finish. */
bool ph_queue_begin_commit(struct ph_queue *queue, struct ph_queue_item *item);
/* The same test without the effect, for use before a transaction. */
bool ph_queue_may_send(struct ph_queue *queue, const struct ph_queue_item *item);

/* Adds MARKS to a taken message, which its next write stores, and holds it unless HOLD is PH_HOLD_NONE. */
void ph_queue_update(struct ph_queue *queue, struct ph_queue_item *item, unsigned marks, enum ph_hold hold);

struct ph_queue_outcome {
    unsigned recipient; /* index */
    struct ph_queue_result result;
};

/* Stores the outcomes of one transaction; they are copied. Calls for one item may overlap. DONE may be NULL. It is called
 * on any thread once they are durable. The queue retries a failed write until it is closed, and then passes the error. */
void ph_queue_record(struct ph_queue *queue, struct ph_queue_item *item,
                     const struct ph_queue_outcome *outcomes, unsigned count,
                     void (*done)(void *ctx, int result), void *ctx);
/* Ends the attempt, and counts it if it had an outcome. A message without pending recipients is removed; any other is due again at NEXT_ATTEMPT_US. */
void ph_queue_finish(struct ph_queue *queue, struct ph_queue_item *item, uint64_t next_attempt_us,
                     bool has_delay_warning);

/* The content of a taken message. Reading may block on the store. PH_ENOTFOUND: the message has been deleted, or was sent to
 * all recipients and needs no DSN. Other errors are logged. */
struct ph_queue_reader;
int ph_queue_reader_open(struct ph_queue *queue, const struct ph_queue_item *item,
                         struct ph_queue_reader **out_reader, struct ph_error *err) PH_MUST_USE;
/* The same for any message in the queue. */
int ph_queue_reader_open_id(struct ph_queue *queue, const struct ph_uuid *id,
                            struct ph_queue_reader **out_reader, struct ph_error *err) PH_MUST_USE;
/* Appends up to MAX bytes to OUT, and nothing at the end. */
int ph_queue_read(struct ph_queue_reader *reader, size_t max, struct ph_buf *out,
                  struct ph_error *err) PH_MUST_USE;
void ph_queue_reader_close(struct ph_queue_reader **reader);

/* ---- Managing; these may block on the store ---- */

/* MESSAGE is valid during the call. Any result but PH_OK ends the walk and is returned. */
typedef int ph_queue_each(const struct ph_queue_message *message, const char *owner, void *ctx,
                          struct ph_error *err);

/* Up to MAX messages of all servers, in the order of their ids, starting after AFTER (NULL: at the oldest). */
int ph_queue_list(struct ph_queue *queue, const struct ph_uuid *after, unsigned max, ph_queue_each *each,
                  void *ctx, struct ph_error *err) PH_MUST_USE;
/* PH_ENOTFOUND: not in the queue. */
int ph_queue_get(struct ph_queue *queue, const struct ph_uuid *id, ph_queue_each *each, void *ctx,
                 struct ph_error *err) PH_MUST_USE;
/* Appends up to MAX bytes from the start of the content. */
int ph_queue_get_content(struct ph_queue *queue, const struct ph_uuid *id, size_t max, struct ph_buf *out,
                         struct ph_error *err) PH_MUST_USE;

enum ph_queue_action {
    PH_QUEUE_RETRY, /* also ends a delayed send; PH_ECONFLICT if the message is held */
    PH_QUEUE_HOLD,
    PH_QUEUE_RELEASE, /* raises not_before_us to the present, so that time on hold does not expire the message */
    PH_QUEUE_DELETE,
    PH_QUEUE_CANCEL,        /* as DELETE, but PH_ECONFLICT if any recipient has been sent to */
    PH_QUEUE_HOLD_ACCOUNT,  /* as HOLD; stores PH_HOLD_ACCOUNT unless the message is held already */
    PH_QUEUE_HOLD_RECOVERY, /* the same with PH_HOLD_RECOVERY */
    /* The site's holds bind a customer, and replace these two. They set PH_QUEUE_DELEGATED unless the message is held already. */
    PH_QUEUE_HOLD_DELEGATED,
    PH_QUEUE_HOLD_ACCOUNT_DELEGATED,
    PH_QUEUE_DELETE_RECIPIENTS, /* only through ph_queue_delete_recipients */
    PH_QUEUE_ACTION_COUNT
};

/* Durable and confirmed by the message's owner when it returns. PH_ENOTFOUND: not in the queue. PH_EBUSY: the message is
 * being handed to a remote server right now. */
int ph_queue_act(struct ph_queue *queue, const struct ph_uuid *id, enum ph_queue_action action,
                 struct ph_error *err) PH_MUST_USE;
/* The same for COUNT messages, which share their syncs. ERR describes one of the failures. */
void ph_queue_act_each(struct ph_queue *queue, const struct ph_uuid *ids, size_t count,
                       enum ph_queue_action action, int *out_results, struct ph_error *err);
/* The same for PH_QUEUE_RELEASE, which also raises the epoch of the messages to EPOCH. */
void ph_queue_release_each(struct ph_queue *queue, const struct ph_uuid *ids, size_t count, uint64_t epoch,
                           int *out_results, struct ph_error *err);

/* Reports whether RECIPIENT is pending, and is the address or in the "@domain" that PATTERN names. */
bool ph_queue_recipient_is_selected(const struct ph_queue_recipient *recipient, struct ph_bytes pattern);
/* Cancels the recipients that PATTERN selects, without a bounce. The message stays for the others. Errors as ph_queue_act, but PH_EBUSY
 * during the whole of an attempt. */
int ph_queue_delete_recipients(struct ph_queue *queue, const struct ph_uuid *id, struct ph_bytes pattern,
                               struct ph_error *err) PH_MUST_USE;

/* It makes a limit on the bytes of held mail also bound the number of messages, each of which takes memory. */
enum { PH_QUEUE_HELD_BYTES_MIN = 64 * 1024 };

/* Of this server's messages, from memory. */
struct ph_queue_stats {
    uint64_t messages;
    uint64_t active; /* taken by the runner */
    uint64_t deferred;
    uint64_t held;
    uint64_t bytes;
    uint64_t
        undeliverable_bytes; /* of PH_HOLD_UNDELIVERABLE; each counts as at least PH_QUEUE_HELD_BYTES_MIN */
    uint64_t oldest_us;      /* since when the oldest message that is not held has been due; 0 for none */
};
void ph_queue_get_stats(struct ph_queue *queue, struct ph_queue_stats *out_stats);
/* Calls EACH for this server's held messages, from memory and under the queue's lock. */
void ph_queue_each_held(struct ph_queue *queue,
                        void (*each)(const struct ph_queue_message *message, void *ctx), void *ctx);
/* Returns the size of OWNER's messages (ph_queue_owner_id) on this server that were queued since SINCE_US, from memory. Each counts as
 * at least 4 KiB. */
uint64_t ph_queue_owner_bytes(struct ph_queue *queue, struct ph_id owner, uint64_t since_us);
/* Counts a message of BYTES while it is being stored, unless OWNER has MAX_BYTES, more than 0, queued or reserved. */
bool ph_queue_reserve(struct ph_queue *queue, struct ph_id owner, uint64_t bytes, uint64_t max_bytes);
void ph_queue_unreserve(struct ph_queue *queue, struct ph_id owner, uint64_t bytes);

#endif
