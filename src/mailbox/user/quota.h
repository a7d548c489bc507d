/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How much mail an account may have, and how much it has.
 *
 * Messages and octets have a limit each: that of the user, else of his domain, else of everybody, as an administrator set them (store/account/quota_limit.h),
 * else that of the configuration. What counts is all that is in the user's mailboxes, each message as often as it is there, at its size.
 *
 * Whoever adds messages takes room for them before the plan is submitted. It is given back where the plan fails; one that
 * is never submitted has to be given back by its owner. Reading, flags, deleting, and moving within an account need no room.
 *
 * Promised: where this process alone has the store, nothing gets past a limit, however many come at once, but for what is asked for by
 * PH_QUOTA_LAST and PH_QUOTA_PASS. Where others have it too, each knows what it adds itself at once, and what the others did within
 * PH_QUOTA_KNOWN_MS: docs/reference/guarantees.md says what that comes to. Mail is accepted while the first count of a large account runs. No plan of a
 * message writes usage, and where nobody has a limit nothing is read either.
 * Threads: any. Blocking: reads of the store, now and then.
 */
#ifndef PH_MAILBOX_QUOTA_H
#define PH_MAILBOX_QUOTA_H

#include "mailbox/mailbox.h"
#include "store/account/quota_limit.h"
#include "store/account/usage.h"

enum { PH_QUOTA_KNOWN_MS = 60 * 1000 };

/* Who set the limit that counts. */
enum ph_quota_source {
    PH_QUOTA_FROM_USER,
    PH_QUOTA_FROM_DOMAIN,
    PH_QUOTA_FROM_GLOBAL,
    PH_QUOTA_FROM_CONFIG,
};

struct ph_quota {
    struct ph_usage usage;
    uint64_t max[PH_QUOTA_TYPE_COUNT]; /* PH_QUOTA_UNLIMITED */
    enum ph_quota_source sources[PH_QUOTA_TYPE_COUNT];
};

/* As it is now; where there is no limit, usage is for administrators alone. PH_EDENIED: another's. */
int ph_quota_get(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                 struct ph_quota *out_quota, struct ph_error *err) PH_MUST_USE;
/* Gets only USER's own limits, which needs no count of their mail. */
int ph_quota_get_limits(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_quota *out_quota,
                        struct ph_error *err) PH_MUST_USE;
/* Reads the limits that are set for USER, for the present domain of USER and for everybody. */
int ph_quota_read_limits(struct ph_mailboxes *mailboxes, struct ph_id user,
                         struct ph_quota_limits out_limits[PH_QUOTA_SCOPE_COUNT],
                         struct ph_error *err) PH_MUST_USE;
/* The part of the limit that is used, of messages or octets, whichever is more; 0 without a limit. */
unsigned ph_quota_percent(const struct ph_quota *quota);

/* ---- For whoever adds messages ---- */

/* False: nobody has a limit, and nothing below does anything. For those who would have to measure first. */
bool ph_quota_is_in_use(struct ph_mailboxes *mailboxes);
/* Whether USER has room for so much; PH_EOVERQUOTA. A promise of nothing. */
int ph_quota_look(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_usage *more,
                  struct ph_error *err) PH_MUST_USE;
/* Takes the room for what PLAN adds to USER's mailboxes; PH_EOVERQUOTA. */
int ph_quota_take(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_usage *more,
                  enum ph_quota_how how, struct ph_plan *plan, struct ph_error *err) PH_MUST_USE;
/* What was taken for a plan that was not submitted and will not be; of any other nothing happens. */
void ph_quota_give_back(struct ph_plan *plan);
/* PLAN takes messages out of USER's mailboxes. */
void ph_quota_free_up(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_plan *plan);

/* ---- Warnings ---- */

/* Whether any percentage is configured. */
bool ph_quota_has_warnings(const struct ph_mailboxes *mailboxes);
/* Calls CROSSED when USER's mail has passed one of the configured percentages, once, and again only after it was below: on a
 * thread of the store; it must be short and not block. It may be that he deleted mail meanwhile: ph_quota_get says. NULL ends it; once this has
 * returned it is not being called. */
void ph_quota_watch(struct ph_mailboxes *mailboxes,
                    void (*crossed)(void *ctx, struct ph_id user, unsigned percent), void *ctx);
/* Of QUOTA: the highest configured percentage that it has reached; 0 for none. */
unsigned ph_quota_warning(const struct ph_mailboxes *mailboxes, const struct ph_quota *quota);

/* ---- For administrators ---- */

/* Sets what the user, the domain or, with an empty NAME, everybody may have. Holds here at once, on other nodes
 * within PH_QUOTA_KNOWN_MS; the first that is ever set, within five minutes. MAX NULL: what is set is taken back.
 * For a user, NAME is the text of the id. */
int ph_quota_set(struct ph_mailboxes *mailboxes, const struct ph_access *access, enum ph_quota_scope scope,
                 struct ph_bytes name, enum ph_quota_type type, const uint64_t *max,
                 struct ph_error *err) PH_MUST_USE;

#endif
