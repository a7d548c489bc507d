/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A delivery from inside: delivery.c collects recipients and content, and pipeline.c passes them through the stages.
 */
#ifndef PH_DELIVERY_DELIVERY_PRIVATE_H
#define PH_DELIVERY_DELIVERY_PRIVATE_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/hash.h"
#include "delivery/delivery.h"
#include "delivery/expand/targets.h"
#include "delivery/filter/edit.h"
#include "delivery/notice/quota_text.h"
#include "delivery/outcome.h"
#include "delivery/outgoing/outgoing.h"
#include "mime/header.h"
#include "mime/summary.h"

/* A recipient as the client named it, and which mailboxes that meant. */
struct ph_delivery_recipient {
    struct ph_bytes address;
    struct ph_bytes local; /* its canonical form, if it is an address of ours; else empty */
    struct ph_id owner;    /* the user whose address it is, wherever they forward it; empty for a group */
    unsigned *targets;     /* indexes */
    unsigned target_count;
    struct ph_remote_link *remotes;
    unsigned remote_count;
    bool is_direct;                         /* it is itself its one remote address */
    bool is_loop;                           /* it has forwarded this message before */
    bool has_crossings;                     /* its mappings lead to another customer */
    bool is_discarded;                      /* by an alias */
    bool is_removed;                        /* by a filter; is_loop is set too */
    const char *rejection;                  /* the reply of a rule that left it without targets; NULL: none */
    char loop_token[PH_SRS_DIGEST_LEN + 1]; /* empty unless it is mapped to outside addresses */
    unsigned notify;                        /* of enum ph_notify */
    const char *original;                   /* ORCPT; NULL: none */
    struct ph_passed_address *passed;       /* for the journal */
    struct ph_id local_id;                  /* what LOCAL stood for when the client named it, */
    struct ph_bytes owner_name;             /* and the address of OWNER then */
};

enum { PH_HOLD_NOTICE_SLOTS = 1024 };

struct ph_access_match;
struct ph_jobs;
struct ph_milters;
struct ph_notice;
struct ph_compiled_scripts;
struct ph_statistics;
struct ph_vacation_answer;

struct ph_deliveries {
    struct ph_deliveries_options options;
    pthread_mutex_t lock;
    struct ph_delivery *idle;
    unsigned idle_count;
    struct ph_jobs *letters;                /* delivery/notice/letter.h; NULL: none are written */
    struct ph_map letter_shares;            /* by customer; under `lock` */
    atomic_uint_least64_t letters_until_us; /* no more are written from then on; 0: no end */
    struct ph_sending *sending;             /* NULL: sending is off */
    atomic_uint_least64_t hold_notices_us[PH_HOLD_NOTICE_SLOTS]; /* notice/held.c */
    struct ph_quota_template quota_template;                     /* under `lock` */
    _Atomic uint64_t message_max_bytes;                          /* replaces that of `options` */
    struct ph_catalogs *catalogs;
    struct ph_compiled_scripts *scripts;
    struct ph_statistics *statistics;
    struct ph_milters *_Atomic milters; /* filter/milters.h; replaced under `lock` */
    pthread_mutex_t create_lock;        /* held while a delivery creates a mailbox */
    struct ph_jobs *script_jobs;        /* filing/script_threads.c; started under `lock` */
    struct ph_hash_key script_key;
    atomic_bool is_hurried;
};

/* What filters have found. It stays with the message in the queue. */
struct ph_verdict {
    struct ph_spam_verdict spam;
    bool is_sender_verified; /* by SPF or a login */
    bool is_author_verified; /* the one From address, by DKIM or DMARC */
    const char *quarantine;  /* the reason; NULL: none */
    bool holds_all;          /* the quarantine covers local recipients too */
};

/* The members from `origin` on are zeroed for each message. */
struct ph_delivery {
    struct ph_deliveries *shared;
    struct ph_delivery *next; /* in the idle list, or among those that have joined the plan of a message */
    struct ph_arena arena;
    struct ph_arena lookup; /* of the recipient at hand; empty between two */
    struct ph_delivery_recipient *recipients;
    unsigned recipient_capacity;
    struct ph_target_set targets;
    struct ph_spool spool;
    struct ph_summary summary; /* of what is in the spool */

    struct ph_origin origin; /* by.trace is always set, and by.message_id once the header is read */
    unsigned rules;          /* of enum ph_origin_rule */
    bool is_resumed;         /* it comes from the queue (resume.h) */
    bool is_dry_run;
    bool resolves_redirect; /* during ph_delivery_resolve_for_user */
    uint64_t max_bytes;     /* the size limit when it began */
    struct ph_verdict verdict;
    struct ph_bytes sender;
    bool is_sender_checked;
    unsigned recipient_count;
    enum ph_refusal refusal;
    bool has_envelope_matches;                /* intake/access.c */
    struct ph_access_match *envelope_matches; /* for the sender and the client */
    struct ph_access_match *matches;          /* those, and the ones for From */
    bool has_all_matches;
    bool has_unchecked_author; /* From has too many addresses, so the message counts as blocked */
    struct ph_header_end header_end;
    bool is_all_body;        /* the message has no header */
    uint64_t expected_bytes; /* as the client said; 0: it did not */
    int failure;             /* why it cannot be stored, or PH_OK */
    struct ph_error error;
    struct ph_bytes header;             /* from the intake stage on, with its empty line */
    struct ph_bytes trace_fields;       /* added by filters, above Received */
    struct ph_vacation_answer *answers; /* delivery/notice/vacation.h */
    struct ph_notice *notices;          /* delivery/notice/notice.h */
    bool is_rejected;                   /* see ph_delivery_is_rejected */
    struct ph_spool *redirected_body;   /* NULL: no redirect is queued */
    bool has_8bit_body;                 /* of redirected_body */
    struct ph_outgoing outgoing;
    struct ph_delivery *joined; /* journal copies and reports */
    struct ph_outcomes outcomes;
    struct ph_uuid id;
    char id_text[PH_UUID_TEXT_LEN + 1];
    struct ph_plan own_plan;
    struct ph_plan *plan; /* its own, or that of the message which it has joined */
    void (*done)(void *ctx, int result);
    void *done_ctx;
    int64_t script_work;  /* the steps that scripts may still take on this thread */
    unsigned long_target; /* 1 + the index of the target whose scripts need a script thread; 0: none */
    bool awaits_script_thread;
};

static inline bool ph_delivery_has(const struct ph_delivery *delivery, enum ph_origin_rule rule)
{
    return (delivery->rules & (unsigned)rule) != 0;
}

/* Returns the address of USER, for showing and for its domain. It is the text of any other owner (outgoing/owner.h). */
static inline struct ph_bytes ph_delivery_name(const struct ph_delivery *delivery, struct ph_id user)
{
    return ph_user_name(delivery->shared->options.accounts, user);
}

/* Reports whether the source learns the result of each recipient. */
static inline bool ph_delivery_has_reply_each(const struct ph_delivery *delivery)
{
    return delivery->origin.entry == PH_ENTRY_LMTP || delivery->is_resumed;
}

/* Reports whether a bounce or another report may go to the sender, who is often forged in spam from outside. */
static inline bool ph_delivery_may_report(const struct ph_delivery *delivery)
{
    return !ph_delivery_has(delivery, PH_ORIGIN_AUTOMATIC) &&
           (!delivery->verdict.spam.is_spam || ph_delivery_has(delivery, PH_ORIGIN_RELAYS));
}

/* Reports whether the message waits in the queue before any recipient gets it. */
static inline bool ph_delivery_is_postponed(const struct ph_delivery *delivery)
{
    return delivery->outgoing.not_before_us != 0 || delivery->verdict.holds_all;
}

/* Octets of the header, with its empty line. */
static inline uint64_t ph_delivery_header_bytes(const struct ph_delivery *delivery)
{
    return delivery->is_all_body ? 0 : delivery->header_end.offset;
}

/* Reports whether the message goes to the queue and to no mailbox. */
static inline bool ph_delivery_is_only_queued(const struct ph_delivery *delivery)
{
    return delivery->targets.count == 0 && delivery->outgoing.remotes.count > 0;
}

/* ---- delivery.c ---- */

/* Like ph_delivery_add_recipient, but MAY_RELAY decides whether an outside address is allowed. */
int ph_delivery_add_address(struct ph_delivery *delivery, struct ph_bytes address, bool may_relay,
                            unsigned *out_index, struct ph_error *err) PH_MUST_USE;
/* PH_EUNAVAILABLE: USER was removed during the delivery. Never blocks. */
int ph_delivery_check_user(struct ph_delivery *delivery, struct ph_id user) PH_MUST_USE;
/* Call before the address of RECIPIENT is resolved again or queued. PH_EUNAVAILABLE: it has changed hands since it was added. */
int ph_delivery_check_address(struct ph_delivery *delivery,
                              const struct ph_delivery_recipient *recipient) PH_MUST_USE;
/* Resolves the address of RECIPIENT again, and replaces its destinations. Call ph_delivery_collect_again afterwards. */
int ph_delivery_expand_again(struct ph_delivery *delivery,
                             struct ph_delivery_recipient *recipient) PH_MUST_USE;
/* A mailbox that no address names. */
int ph_delivery_add_target(struct ph_delivery *delivery, const struct ph_target *target,
                           struct ph_error *err) PH_MUST_USE;
/* Adds ADDRESS to a postponed delivery, without looking it up. */
int ph_delivery_add_unresolved(struct ph_delivery *delivery, struct ph_bytes address,
                               struct ph_error *err) PH_MUST_USE;
/* Returns the index of TARGET, which is added with a copy of its names if it is new. */
unsigned ph_delivery_keep_target(struct ph_delivery *delivery, const struct ph_target *target);
/* Returns the size that the message may have. */
uint64_t ph_delivery_max_bytes(const struct ph_delivery *delivery);

/* ---- pipeline.c ---- */

/* Starts a message without a sender that DELIVERY causes, and that is stored with it or not at all. DELIVERY frees it. */
struct ph_delivery *ph_pipeline_add(struct ph_delivery *delivery, const struct ph_origin *origin);
/* Passes the complete message ADDED through the stages, into the plan of DELIVERY. The error is that of ADDED. After a permanent
 * one, the plan is unchanged. */
int ph_pipeline_join(struct ph_delivery *delivery, struct ph_delivery *added) PH_MUST_USE;

/* ---- filter/edit.c ---- */

/* Rebuilds the sets of mailboxes and outside addresses after recipients have lost some. */
void ph_delivery_collect_again(struct ph_delivery *delivery);
/* Call when a message that was only queued gets its first mailbox. */
int ph_delivery_summarize_again(struct ph_delivery *delivery, struct ph_error *err) PH_MUST_USE;
/* Appends the content of SOURCE, from OFFSET on. */
int ph_delivery_write_spool(struct ph_delivery *delivery, struct ph_spool *source, uint64_t offset,
                            struct ph_error *err) PH_MUST_USE;

/* ---- expand/remote.c ---- */

/* Resolves an ADDRESS from a user's script, which may be outside. PH_EDENIED: no mail can be sent to it. Errors are in the
 * delivery's error. */
int ph_delivery_resolve_for_user(struct ph_delivery *delivery, struct ph_bytes address, bool is_redirect,
                                 struct ph_resolved *out_resolved) PH_MUST_USE;

/* ---- notice/quota_warning.c ---- */

void ph_quota_warnings_start(struct ph_deliveries *deliveries);
void ph_quota_warnings_stop(struct ph_deliveries *deliveries);

/* ---- filing/room.c ---- */

/* PH_EOVERQUOTA where none of the TARGETS of ADDRESS has room for a message. */
int ph_delivery_look_for_room(struct ph_delivery *delivery, struct ph_bytes address,
                              struct ph_targets targets, struct ph_error *err) PH_MUST_USE;
/* Takes room in the plan for each copy, or sets is_full of targets that get none. OCTETS: of a copy, without the fields that name its
 * mailbox. PH_EOVERQUOTA: nobody is to get one. */
int ph_delivery_take_room(struct ph_delivery *delivery, uint64_t octets) PH_MUST_USE;

#endif
