/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The interface between the schedule in memory (queue/queue.h) and the engine that makes it durable.
 *
 * The journal stores snapshots. A snapshot is the whole state of one message, encoded by queue/record.h. The snapshot
 * with the highest version wins, and a removal wins over every snapshot. The queue has at most one update or removal
 * of a message in flight. It submits the plans itself, and after a failure builds a new plan with the current state.
 *
 * Threads: any. The queue holds no lock while it calls the journal.
 */
#ifndef PH_QUEUE_JOURNAL_H
#define PH_QUEUE_JOURNAL_H

#include "queue/queue.h"

struct ph_journal_entry {
    struct ph_uuid id;
    uint64_t version;          /* starts at 1, and continues after an adoption */
    struct ph_blob_id content; /* zero if the journal stores the content itself */
    struct ph_bytes record;    /* also contains the three fields above */
};

/* ENTRY is valid during the call. OWNER is a host name. Any result but PH_OK ends the walk and is returned. */
typedef int ph_journal_each(const struct ph_journal_entry *entry, const char *owner, void *ctx,
                            struct ph_error *err);

enum { PH_JOURNAL_CHUNK_BYTES = 128 * 1024 };

struct ph_journal;

/* An action with its argument. */
struct ph_queue_change {
    enum ph_queue_action action;
    struct ph_bytes pattern; /* of PH_QUEUE_DELETE_RECIPIENTS */
    uint64_t epoch;          /* of PH_QUEUE_RELEASE; may be 0 */
};

struct ph_journal_ops {
    /* Loads this server's messages with ph_queue_adopt and starts background work. Not called in a brief process. */
    int (*start)(struct ph_journal *journal, struct ph_error *err);
    /* Stops background work. The queue still writes afterwards. May be NULL. */
    void (*stop)(struct ph_journal *journal);
    /* Frees the journal. No write is in flight. IS_COMPLETE: every change of state was written. */
    void (*close)(struct ph_journal *journal, bool is_complete);

    /* Both NULL if content is in the blob store. put_content is called just before add, with the same plan. */
    int (*put_content)(struct ph_journal *journal, struct ph_plan *plan, const struct ph_uuid *id,
                       const struct ph_blob_content *content, struct ph_error *err);
    /* Appends the whole chunk at OFFSET, a multiple of PH_JOURNAL_CHUNK_BYTES below SIZE. Blocks. PH_ENOTFOUND: another
     * process has finished or deleted the message; the queue then removes it without a bounce. */
    int (*read_content)(struct ph_journal *journal, const struct ph_uuid *id, uint64_t size, uint64_t offset,
                        struct ph_buf *out, struct ph_error *err);

    /* Adds the first snapshot to the caller's PLAN, which already has the content and the queue's hook. May block. The plan
     * may never be submitted. In a brief process the queue does not schedule the message: the journal passes it to a server. */
    int (*add)(struct ph_journal *journal, struct ph_plan *plan, struct ph_journal_entry *entry,
               struct ph_error *err);
    /* These two add statements and hooks to PLAN. They may run in a plan's completion, so they must not block. After an
     * error the queue tries again later. A removal also frees the content; its entry has no record. */
    int (*update)(struct ph_journal *journal, struct ph_plan *plan, struct ph_journal_entry *entry,
                  struct ph_error *err);
    int (*remove)(struct ph_journal *journal, struct ph_plan *plan, struct ph_journal_entry *entry,
                  struct ph_error *err);

    /* Reports whether this process may acknowledge and send its messages now. Must not block. While it is false,
     * ph_queue_take returns nothing and asks to be called again in a second. */
    bool (*is_owner)(struct ph_journal *journal);

    /* As ph_queue_list and ph_queue_get: the newest stored snapshots of all servers, including this one. Only the id and
     * the record of an entry need to be set. */
    int (*list)(struct ph_journal *journal, const struct ph_uuid *after, unsigned max, ph_journal_each *each,
                void *ctx, struct ph_error *err);
    int (*get)(struct ph_journal *journal, const struct ph_uuid *id, ph_journal_each *each, void *ctx,
               struct ph_error *err);
    /* As ph_queue_act, for a message that is not in this process's memory. */
    int (*act)(struct ph_journal *journal, const struct ph_uuid *id, struct ph_queue_change change,
               struct ph_error *err);
    /* The same for several messages, as ph_queue_act_each. If NULL, the queue calls act for each. */
    void (*act_each)(struct ph_journal *journal, const struct ph_uuid *ids, size_t count,
                     struct ph_queue_change change, int *out_results, struct ph_error *err);
};

/* The first member of an engine's own struct. */
struct ph_journal {
    const struct ph_journal_ops *ops;
};

/* ph_queue_open chooses one of these. OPTIONS stays valid until the journal is closed. */
int ph_sqlite_journal_open(struct ph_queue *queue, const struct ph_queue_options *options,
                           struct ph_journal **out_journal, struct ph_error *err) PH_MUST_USE;
struct ph_journal *ph_cassandra_journal_new(struct ph_queue *queue, const struct ph_queue_options *options);

/* ---- What a journal calls ---- */

/* Schedules a message that this server now owns durably. Only the id and record of ENTRY are read. A message that
 * is in memory already is left unchanged. PH_ECORRUPT: the record cannot be decoded; the queue has logged that. */
int ph_queue_adopt(struct ph_queue *queue, const struct ph_journal_entry *entry,
                   struct ph_error *err) PH_MUST_USE;

/* Forgets all messages, because another server has taken them over. Messages that the runner holds can no longer be sent.
 * If the runner still completes one, the queue tries its removal once. No plan that adds a message may be in flight. */
void ph_queue_drop_all(struct ph_queue *queue);

struct ph_journal *ph_queue_journal(struct ph_queue *queue);

/* Applies CHANGE to a decoded message, but only checks DELETE and CANCEL. Pure. Errors as ph_queue_act. */
int ph_queue_record_act(struct ph_queue_message *message, struct ph_queue_change change, uint64_t now_us,
                        struct ph_error *err) PH_MUST_USE;

/* Carries out a request from another process. Blocks until it is durable. PH_ENOTFOUND: not in this process's memory. */
int ph_queue_act_owned(struct ph_queue *queue, const struct ph_uuid *id, struct ph_queue_change change,
                       struct ph_error *err) PH_MUST_USE;
/* The same for several messages, with one wait. */
void ph_queue_act_each_owned(struct ph_queue *queue, const struct ph_uuid *ids, size_t count,
                             struct ph_queue_change change, int *out_results, struct ph_error *err);

#endif
