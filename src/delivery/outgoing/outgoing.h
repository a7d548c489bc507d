/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The outgoing part of a delivery, for the files of this layer. delivery/outgoing/sending.h is its public interface.
 */
#ifndef PH_DELIVERY_OUTGOING_H
#define PH_DELIVERY_OUTGOING_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/map.h"
#include "delivery/outcome.h"
#include "delivery/outgoing/sending.h"
#include "delivery/outgoing/srs.h"
#include "mailauth/signer.h"

struct ph_delivery_recipient;
struct ph_held_message;
struct ph_sending_limits;

/* An address to queue for. It appears once in a delivery, however many recipients lead to it. */
struct ph_remote {
    struct ph_map_node node;
    struct ph_bytes key; /* canonical */
    const char *address;
    bool is_listed;  /* in a queue message */
    bool is_wanted;  /* used while recipients are removed (edit.c) */
    bool is_counted; /* toward the limits of a user who forwards to it (forwarding.c) */
};

/* How a recipient leads to a remote address. */
struct ph_remote_link {
    struct ph_remote *remote;
    struct ph_id forwarder; /* these three are as in struct ph_outside_target */
    bool is_routed;
    struct ph_bytes source;
};

/* Zeroed at the start of a delivery. Everything but `normalized` is in the delivery's arena. */
struct ph_outgoing {
    const char *envelope_id; /* NULL: none */
    enum ph_return ret;
    uint64_t not_before_us;
    struct ph_map remotes;
    struct ph_map crossings;                /* those that crossing.c has decided */
    bool has_stopped;                       /* some remote addresses are another customer's */
    const struct ph_queue_message *resumed; /* a delayed message that is due; NULL for any other */
    unsigned left_in_queue;                 /* its outside recipients: remotes that are listed already */
    bool is_admitted;                       /* it was counted and journaled at an earlier attempt */
    ph_delivery_hold_copy *hold_copy;       /* NULL once it has been called, or a mailbox has the message */
    void *hold_copy_ctx;
    /* From ph_delivery_submit on. */
    struct ph_queue_origin origin; /* what hold_copy has set, for each queue message */
    struct ph_trace trace;
    struct ph_sign_request sign; /* its content is the copy to queue */
    void (*resume)(struct ph_delivery *delivery, const struct ph_trace *trace, int result);
    struct ph_spool *normalized; /* NULL: the delivery's spool has CRLF line endings */
    struct ph_id
        reserved_for; /* the owner whose share of the queue has `reserved_bytes` until the delivery ends; empty: none */
    uint64_t reserved_bytes;
    bool is_8bit;
    bool has_utf8_header;
    bool has_used_id;  /* a queue message has the delivery's id */
    bool has_queued;   /* any message, also a redirect or a journal copy */
    const char *limit; /* the name of the sending limit that holds the origin's own message; NULL: none */
    struct ph_held_message *held;              /* to report once the plan is stored */
    const char *journal_fault;                 /* why this journal copy is held; NULL: it is not */
    const struct ph_delivery_recipient *about; /* of a report that has joined the plan of its message */
};

/* What all deliveries share while sending is on. */
struct ph_sending {
    pthread_mutex_t lock; /* for the next two */
    struct ph_srs_key key;
    uint64_t key_read_us;
    struct ph_sending_limits *limits;
    atomic_uint limit_per_hour; /* of the configuration */
    atomic_uint limit_per_day;
    atomic_uint_least64_t held_by_limit;
};

/* ---- sending.c ---- */

int ph_sending_start(struct ph_deliveries *deliveries, struct ph_error *err) PH_MUST_USE;
void ph_sending_stop(struct ph_deliveries *deliveries);
/* May block on the store. */
struct ph_srs_key ph_sending_key(struct ph_deliveries *deliveries);
unsigned ph_sending_day(const struct ph_deliveries *deliveries);
/* Reports whether ADDRESS is the postmaster at this server's host name, from whom its own notices come. */
bool ph_deliveries_is_host_postmaster(const struct ph_deliveries *deliveries, struct ph_bytes address);
/* Counts RECIPIENTS toward the limits of OWNER (owner.h) and of its domain, like ph_sending_limits_take. */
int ph_sending_take(struct ph_delivery *delivery, struct ph_id owner, unsigned recipients,
                    const char **out_limit) PH_MUST_USE;

/* ---- expand/remote.c ---- */

/* What an address given by the client means. */
struct ph_resolved {
    struct ph_targets targets;
    struct ph_bytes direct; /* the address to queue for, if it is no local address; else empty */
    struct ph_bytes local;  /* the address of ours, or the relay recipient, that accepted it; else empty */
};

/* Resolves ADDRESS in the delivery's lookup arena, and decides whether it may be relayed. Errors are those of
 * ph_delivery_add_recipient. */
int ph_delivery_resolve(struct ph_delivery *delivery, struct ph_bytes address, bool may_relay,
                        struct ph_resolved *out_resolved, struct ph_error *err) PH_MUST_USE;
void ph_remotes_keep(struct ph_delivery *delivery, const struct ph_resolved *resolved,
                     struct ph_delivery_recipient *recipient);
/* Marks the recipients that have forwarded the message with this HEADER before. */
void ph_remotes_mark_loops(struct ph_delivery *delivery, struct ph_bytes header);

/* Makes RECIPIENT a remote address, as it was named. Call ph_delivery_collect_again afterwards. */
void ph_remotes_make_direct(struct ph_delivery *delivery, struct ph_delivery_recipient *recipient);
/* Does both for every recipient. */
void ph_remotes_postpone(struct ph_delivery *delivery);

/* ---- forwarding.c ---- */

enum ph_forwarding {
    PH_FORWARDING_ALLOWED,
    PH_FORWARDING_SPAM,
    PH_FORWARDING_BANNED,
    PH_FORWARDING_SUSPENDED,
    PH_FORWARDING_DISABLED,
    PH_FORWARDING_QUEUE_SHARE,
    PH_FORWARDING_HOLD_FULL
};

/* Decides whether mail may go on to the outside ADDRESS by a forward or a script of USER, or if that is empty, by the alias SOURCE. */
enum ph_forwarding ph_forwarding_decide(struct ph_delivery *delivery, struct ph_id user,
                                        struct ph_bytes source, struct ph_bytes address, bool is_script);
const char *ph_forwarding_reason(enum ph_forwarding decision);
/* Removes the outside targets that it refuses. Their forwarders get the message instead. A forwarder who is over a sending
 * limit gets it too. Fails if the counts for those limits cannot be read. */
int ph_forwarding_apply(struct ph_delivery *delivery) PH_MUST_USE;

/* ---- queued_copy.c ---- */

/* Builds the copy to queue, if any is needed. */
int ph_queued_copy_build(struct ph_delivery *delivery, const struct ph_trace *trace) PH_MUST_USE;
/* Returns false if there is nothing to sign. Otherwise calls RESUME once, possibly on a thread of the signer. */
bool ph_queued_copy_sign(struct ph_delivery *delivery,
                         void (*resume)(struct ph_delivery *delivery, const struct ph_trace *trace,
                                        int result));
/* The same on this thread, for a small message whose plan is being built. */
int ph_queued_copy_sign_now(struct ph_delivery *delivery) PH_MUST_USE;

/* ---- enqueue.c: the only way into the queue ---- */

enum ph_sender_use {
    PH_SENDER_KEPT,      /* the message waits, or goes to a next hop of the site */
    PH_SENDER_DIRECT,    /* a local sender is rewritten unless it is proven */
    PH_SENDER_FORWARDED, /* so is an outside sender, so that the copy passes SPF */
    PH_SENDER_EDITED,    /* every sender is rewritten, because a user has changed the message */
};

/* Adds the queue messages for the delivery's remote addresses to its plan. */
int ph_enqueue(struct ph_delivery *delivery) PH_MUST_USE;
/* Completes MESSAGE with the origin and the verdict, and adds it to the plan. ABOUT has an outcome for each recipient. */
int ph_enqueue_message(struct ph_delivery *delivery, struct ph_queue_message *message,
                       const struct ph_blob_content *content, const struct ph_outcome *about) PH_MUST_USE;
/* Reports whether the sender is a local address that nothing vouches for. Errors are in the delivery's error. */
int ph_enqueue_is_sender_unproven(struct ph_delivery *delivery, bool *out_is_unproven) PH_MUST_USE;
/* Finds the envelope sender of a copy of OWNER. A rewritten one is in the owner's domain. */
int ph_enqueue_sender(struct ph_delivery *delivery, struct ph_id owner, enum ph_sender_use use,
                      const char **out_sender) PH_MUST_USE;
/* Call after the plan has succeeded. Returns the result of the delivery. */
int ph_enqueue_confirm(struct ph_delivery *delivery) PH_MUST_USE;

/* ---- journal_copy.c ---- */

bool ph_journal_is_wanted(struct ph_delivery *delivery);
/* Copies the addresses through which TARGETS were reached to the front of LIST, if the site may have a journal. */
struct ph_passed_address *ph_journal_keep_passed(struct ph_delivery *delivery,
                                                 const struct ph_targets *targets,
                                                 struct ph_passed_address *list);
/* Adds one copy for each journal that covers the sender or a recipient to the delivery's plan. A copy whose address takes no mail
 * is held in the queue. */
int ph_journal_copies_add(struct ph_delivery *delivery) PH_MUST_USE;

#endif
