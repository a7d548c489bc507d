/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Deletes old messages, by one age or by the retention rules (delivery/policy/retention.h). They go as if their user had deleted them:
 * the vault, maildrops, quotas and IMAP clients follow.
 *
 * A message is old once the period has passed since its receipt (INTERNALDATE, which an import preserves). It must also have waited
 * since its arrival, which is the latest of its save date, its import, and the last change of the mailbox's name or special use:
 *
 *     in Trash, Junk and their children    the whole period
 *     elsewhere, under a rule              the grace period: PH_EXPIRE_GRACE_DAYS, or the period if that is shorter
 *     elsewhere, with one age              not at all
 *
 * A run with one age leaves what ph_retention_protects names.
 *
 * A rule can also follow the Expires field. A message that had expired before its arrival then waits PH_EXPIRE_GRACE_DAYS.
 *
 * A message whose row has no date stays; ph_denormalize_run fills it in. A run of the rules for the whole site resumes after the last
 * user that it finished. Any other run starts again, with less to do.
 * Threads: any. Blocking: for as long as it takes, at bulk priority.
 */
#ifndef PH_TASK_EXPIRE_H
#define PH_TASK_EXPIRE_H

#include "delivery/policy/retention.h"
#include "mailbox/mailbox.h"

enum { PH_EXPIRE_GRACE_DAYS = 14 };

/* The result for one mailbox. */
struct ph_expire_found {
    struct ph_id user;
    struct ph_bytes mailbox;
    uint64_t messages;
    uint64_t octets;
    uint64_t waiting;
    const char *rule; /* as ph_retention_describe has it; NULL with one age */
};

struct ph_expire_counts {
    uint64_t users;
    uint64_t users_all; /* only counted for `went_on` */
    uint64_t mailboxes; /* that the age, a rule or the change applies to */
    uint64_t messages;  /* read */
    uint64_t expired;
    uint64_t octets;       /* of the expired ones */
    uint64_t waiting;      /* old, but arrived too recently */
    uint64_t missed_trash; /* calls of that callback */
    bool was_resumed;
    bool is_partial; /* the budget ran out */
};

struct ph_expire_options {
    struct ph_accounts *accounts;
    struct ph_mailboxes *mailboxes;
    const struct ph_clock *clock;
    char subaddress_separator; /* for the addresses of journals */
    struct ph_id user;         /* not set: all of DOMAIN */
    struct ph_bytes domain;    /* empty: all */
    struct ph_bytes mailbox;   /* only this one; empty: all */
    uint64_t age_ms;           /* without `follows_rules`; 0: every message, also one without a date */
    bool follows_expires;      /* instead of an age; no message waits */
    bool follows_rules;
    /* For a dry run of the rules: one that is about to be stored, or with an empty value to be removed. Only the mailboxes that it
     * concerns are counted. May be NULL. */
    const struct ph_rule *change;
    const struct ph_by *by; /* for the history; NULL: the server */
    bool is_dry_run;
    bool restarts;            /* ignore the checkpoint, and read every mailbox completely */
    uint64_t budget;          /* stop at the next user after about this many rows; 0: no limit */
    unsigned rows_per_second; /* a message counts when it is read, and when it is deleted; 0: no limit */
    /* Each may be NULL. A result other than PH_OK ends the run. */
    int (*found)(const struct ph_expire_found *found, void *ctx, struct ph_error *err);
    int (*went_on)(const struct ph_expire_counts *counts, void *ctx,
                   struct ph_error *err); /* about once a second */
    /* May be NULL. Gets each mailbox that is named like a trash folder, but that the rule for \Trash does not cover. */
    void (*missed_trash)(const struct ph_mailbox *mailbox, uint64_t earlier, void *ctx);
    void *ctx;
};

/* Retries for a minute if the store fails. After PH_ECORRUPT, PH_EFULL or PH_ELIMIT it continues with the next user, and
 * returns the error at the end. */
int ph_expire_run(const struct ph_expire_options *options, struct ph_expire_counts *out_counts,
                  struct ph_error *err) PH_MUST_USE;

#endif
