/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides what becomes of a message for each user of a delivery, by Sieve scripts, the spam verdict and the subaddress.
 * For the files of this layer. Everything here is in the delivery's arena.
 */
#ifndef PH_DELIVERY_FILING_H
#define PH_DELIVERY_FILING_H

#include "delivery/delivery-private.h"
#include "delivery/filing/filter.h"

struct ph_owned_copy;

/* One copy in a mailbox. */
struct ph_filed_copy {
    struct ph_filed_copy *next;
    struct ph_id owner; /* of the mailbox; empty: the user */
    struct ph_bytes mailbox;
    struct ph_bytes header; /* the whole header, with trace fields; ptr NULL: the usual one */
    struct ph_message_kept kept;
    const char *reason; /* why it is there, for `route test`; may be NULL */
};

/* A redirect to outside addresses, which is queued if the user's part of the delivery succeeds. */
struct ph_redirect {
    struct ph_redirect *next;
    struct ph_bytes header;
    struct ph_owned_copy *recipients;
    unsigned recipient_count;
    bool has_routed; /* some of them are local addresses with a route */
    bool is_edited;  /* the user's script has changed the header */
    bool is_own;     /* it is not from an administrator's script */
};

struct ph_duplicate_key {
    struct ph_duplicate_key *next;
    struct ph_bytes key;
    uint64_t seconds;
};

/* A line for the history. */
struct ph_filing_event {
    struct ph_filing_event *next;
    const char *name;
    const char *reason;
    const char *recipient;
};

struct ph_filing {
    struct ph_filed_copy *copies; /* none if the message is only discarded, redirected or rejected */
    unsigned copy_count;
    struct ph_redirect *redirects;
    struct ph_duplicate_key *duplicates;
    struct ph_filing_event *events;
    const char *error;                /* the first one; NULL: none */
    bool skips_auto_reply;            /* the script has its own vacation action, or discards the message */
    struct ph_passed_address *passed; /* by redirects, for the journal and legal holds */
};

static inline unsigned ph_filing_copy_count(const struct ph_delivery_target *target)
{
    return target->filing == NULL ? 1 : target->filing->copy_count;
}

/* The message on its way to one user. */
struct ph_filing_input {
    const struct ph_trace *trace;
    struct ph_bytes common;                 /* what follows Delivered-To in the usual header, up to REST */
    struct ph_bytes rest;                   /* of the usual header */
    struct ph_bytes recipient;              /* the envelope recipient */
    bool is_only_target;                    /* the recipient leads to no other user */
    unsigned redirect_depth;                /* how many scripts are waiting for this decision */
    bool is_redirected;                     /* COMMON is the header of the user who redirected it */
    const struct ph_filing_input *received; /* the message as it arrived, without a recipient */
    bool is_edited;                         /* the script of a user who redirected it has changed COMMON */
};

/* ---- copies.c ---- */

/* Decides the filing, takes the quota, and adds the local copies to the delivery's plan. */
int ph_filing_store(struct ph_delivery *delivery, const struct ph_trace *trace) PH_MUST_USE;

/* ---- held_copies.c ---- */

/* Adds to HELD a target for each user under a legal hold who accepts the message and keeps no copy. Its one copy is in the vault. */
int ph_filing_find_held(struct ph_delivery *delivery, struct ph_target_set *held) PH_MUST_USE;

/* ---- addresses.c ---- */

/* Sets named_by and also_named of every target. */
void ph_filing_name_targets(struct ph_delivery *delivery);
/* Returns the first envelope recipient that leads to TARGET, or nothing if only a redirect does. */
struct ph_bytes ph_filing_named_as(const struct ph_delivery *delivery,
                                   const struct ph_delivery_target *target);
/* Appends the trace fields that differ between the copies, up to PH_COPY_TRACE_BYTES_MAX. Returns where X-Original-To starts in OUT. */
size_t ph_filing_put_trace(struct ph_buf *out, const struct ph_delivery *delivery,
                           const struct ph_delivery_target *target);

/* ---- filing.c ---- */

/* Sets `filing` of every target that does not get one plain copy in INBOX, and adds the targets of local redirects. PH_EDENIED:
 * every recipient rejects the message. Other errors are the store's, unless `awaits_script_thread` is set: the caller
 * then repeats the call on a script thread (script_threads.h), and it continues with `long_target`. */
int ph_filing_decide(struct ph_delivery *delivery, const struct ph_filing_input *input) PH_MUST_USE;
/* Decides for one target, unless that has been done. A target that the envelope names gets the message as it arrived, even if a
 * redirect reaches it first. */
int ph_filing_decide_target(struct ph_delivery *delivery, unsigned index,
                            const struct ph_filing_input *input) PH_MUST_USE;
void ph_filing_add_event(struct ph_delivery *delivery, struct ph_filing *filing, const char *name,
                         const char *reason, const char *recipient);
/* Adds redirects, duplicate records and history lines to the delivery's plan, and writes the notices of rejections. */
int ph_filing_add_to_plan(struct ph_delivery *delivery, const struct ph_trace *trace) PH_MUST_USE;

/* ---- redirect.c ---- */

/* Prepares the redirect ACTION of target INDEX, whose message has HEADER. PH_EDENIED: it cannot be sent to all of its destinations;
 * the delivery's error has the reason for the user. PH_ECONFLICT: it is spam, which the user must keep. Other errors are the store's. */
int ph_redirect_prepare(struct ph_delivery *delivery, unsigned index, const struct ph_sieve_action *action,
                        struct ph_bytes header, const struct ph_filing_input *input) PH_MUST_USE;
/* Reports whether ACTION may run the scripts of another user. */
bool ph_redirect_runs_scripts(struct ph_delivery *delivery, const struct ph_sieve_action *action);
int ph_redirect_enqueue(struct ph_delivery *delivery, const struct ph_delivery_target *target,
                        const struct ph_redirect *redirect, bool is_utf8) PH_MUST_USE;

/* ---- script_ids.c: ACTION is from the last run of USER's FILTER ---- */

/* Replaces the addresses in a redirect or a notification with the present ones of their holders (script_ids.h). PH_EDENIED: a holder was
 * removed or has left, or the domain may have another customer. */
int ph_script_follow_action(struct ph_delivery *delivery, struct ph_filter *filter, struct ph_id user,
                            struct ph_sieve_action *action) PH_MUST_USE;
/* The same for the OWNER of the mailbox that ACTION files into. PH_EDENIED also if the script means an account that was renamed. */
int ph_script_check_owner(struct ph_delivery *delivery, struct ph_filter *filter, struct ph_id user,
                          const struct ph_sieve_action *action, struct ph_id owner) PH_MUST_USE;

/* ---- spam.c ---- */

/* Decides whether spam for USER goes to INBOX with a tag, instead of Junk. Errors are the store's, in the delivery's error. */
int ph_spam_is_tagged(struct ph_delivery *delivery, struct ph_id user, bool *out_is_tagged) PH_MUST_USE;

/* ---- filter.c ---- */

/* Finds the references of the user's script NAME, as it was in the last run. PH_ENOTFOUND: that was no stored script of the user. */
int ph_filter_references(struct ph_filter *filter, const char *name, struct ph_bytes *out_references,
                         struct ph_error *err) PH_MUST_USE;

struct ph_active_script;
/* Like ph_filter_run, for a caller that has the result of ph_scripts_active. */
int ph_filter_run_with(struct ph_filter *filter, const struct ph_active_script *active,
                       struct ph_sieve_script *script, const char *name,
                       const struct ph_filter_message *message, struct ph_filter_result *out_result,
                       struct ph_error *err) PH_MUST_USE;

#endif
