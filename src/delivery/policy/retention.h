/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which retention rule (delivery/policy/rules.h) applies to a mailbox.
 *
 * The user's rules are tried first, then the domain's, then the site's. The first scope with a matching rule decides. Within a scope,
 * the mailbox comes before its parents, a name before a special use, and the rule for all mailboxes last. A customer's rule applies only
 * if the site's rules alone would not delete the mail sooner.
 *
 * A user who gets a journal counts as exempt after the user's own rules. A mailbox that was renamed keeps the rule of its former name or
 * special use, if that keeps mail longer.
 *
 * Names are canonical. Results are in ARENA or borrowed from the arguments. Threads: any. Nothing here blocks.
 */
#ifndef PH_DELIVERY_POLICY_RETENTION_H
#define PH_DELIVERY_POLICY_RETENTION_H

#include <stdatomic.h>

#include "delivery/policy/policy.h"

#define PH_RETENTION_PREFIX "m:" /* of a key; a stored name, a special use such as "\Trash", or "*" follows */
#define PH_RETENTION_ALL "*"
#define PH_RETENTION_NEVER "never"
#define PH_RETENTION_EXPIRES "expires" /* a value, or its word after the days */

enum { PH_RETENTION_DAYS_MAX = 36500 };

/* A mailbox with its parents. INBOX is not a parent, because some clients keep all folders below it. */
struct ph_mailbox_level {
    struct ph_bytes name;
    unsigned uses; /* mailbox/tree/uses.h */
    const struct ph_mailbox_level *parent;
    /* These two are read only in the mailbox itself. */
    struct ph_bytes former;        /* the key of the rule that applied before a rename, or empty */
    const struct ph_rule *journal; /* from ph_retention_journal_exemption, or NULL */
};

/* Returns the rule for USER's MAILBOX, or NULL. CHANGE may be NULL. Otherwise it counts as stored, and is itself returned if it
 * applies; with an empty value it counts as removed. */
const struct ph_rule *ph_retention_find(struct ph_accounts *accounts, struct ph_id user,
                                        const struct ph_mailbox_level *mailbox, const struct ph_rule *change,
                                        struct ph_arena *arena);
/* The same for a user with SCOPE. */
const struct ph_rule *ph_retention_find_in(struct ph_accounts *accounts, const struct ph_scope *scope,
                                           const struct ph_mailbox_level *mailbox,
                                           const struct ph_rule *change, struct ph_arena *arena);
/* Reports whether RULE, which may be NULL, is for a name or a special use. */
bool ph_retention_is_specific(const struct ph_rule *rule);
/* Returns the exemption of USER, who gets a journal that AUTHOR has set. */
struct ph_rule ph_retention_journal_exemption(struct ph_id user, enum ph_rule_author author,
                                              struct ph_arena *arena);
/* Returns the site's rule in SCOPE that deletes mail sooner than RULE would in the mailbox that RULE names, or NULL. */
const struct ph_rule *ph_retention_find_weakened(struct ph_accounts *accounts, const struct ph_scope *scope,
                                                 const struct ph_rule *rule, struct ph_arena *arena);
/* Reports whether RULE, which applies to a mailbox and may be NULL, protects it from a deletion by age. The command has named a user, a
 * domain or the site, as LEVEL says, and with NAMES_MAILBOX a mailbox. An exemption yields only to a command that is as specific as it is. */
bool ph_retention_protects(const struct ph_rule *rule, enum ph_scope_level level, bool names_mailbox);
/* Returns the period of RULE, or 0 if it is NULL or has none. */
unsigned ph_retention_days(const struct ph_rule *rule);
/* Reports whether RULE, which may be NULL, deletes a message at the date in its Expires field. */
bool ph_retention_follows_expires(const struct ph_rule *rule);
/* Reports whether it does that, or has a period. */
bool ph_retention_deletes(const struct ph_rule *rule);
/* Reports whether RULE keeps some mail longer than OTHER. Either may be NULL. */
bool ph_retention_weakens(const struct ph_rule *rule, const struct ph_rule *other);
/* Reports whether any rule of USER, their domain or the site deletes mail. */
bool ph_retention_covers(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena);
/* Returns a text such as "example.org, \Trash, 30 days". */
const char *ph_retention_describe(struct ph_accounts *accounts, const struct ph_rule *rule, char separator,
                                  struct ph_arena *arena);

/* Returns the period of USER's INBOX, or 0. */
unsigned ph_retention_inbox_days(struct ph_accounts *accounts, struct ph_id user);

struct ph_retention_cache {
    atomic_uint_fast64_t packed; /* 0: empty */
};
/* Returns the shortest period that any INBOX may have, or 0, and whether it differs between users. */
unsigned ph_retention_shortest_inbox_days(struct ph_accounts *accounts, struct ph_retention_cache *cache,
                                          bool *out_varies);

#endif
