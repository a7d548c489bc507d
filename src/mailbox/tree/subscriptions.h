/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The names of mailboxes that a user has subscribed to. A name stays subscribed when its mailbox goes (RFC 9051 section 6.3.7).
 *
 * The mailboxes of a shared mailbox (`shared-mailbox create`) are subscribed for every user who can see them, until that user
 * unsubscribes. So are those of a user for their deputies. An administrator's access sees and changes only the stored names.
 *
 * Threads: any. Blocking: yes.
 */
#ifndef PH_MAILBOX_SUBSCRIPTIONS_H
#define PH_MAILBOX_SUBSCRIPTIONS_H

#include "mailbox/mailbox.h"

/* PH_EINVALID for a name that breaks the rules. Nothing happens where it is so already. */
int ph_subscription_set(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                        struct ph_bytes name, bool is_subscribed, struct ph_error *err) PH_MUST_USE;
/* Lists the names in no order; one may appear twice. EACH's first result that is not 0 ends the list and is returned. */
int ph_subscription_list(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                         int (*each)(struct ph_bytes name, void *ctx), void *ctx,
                         struct ph_error *err) PH_MUST_USE;

/* Records that ACCESS gave the mailbox to its owner, or with IS_SHARED to others, and decides whether that subscribes them. */
int ph_subscription_grant(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                          const struct ph_mailbox *mailbox, bool is_shared, struct ph_error *err) PH_MUST_USE;

/* Adds to PLAN the write that subscribes USER to the canonical NAME. */
void ph_subscription_add(struct ph_mailboxes *mailboxes, struct ph_plan *plan, struct ph_id user,
                         struct ph_bytes name);
/* Like ph_subscription_list, for the ROWS of a SUBSCRIPTION_LIST. In a keyspace shared with James, both can report a name twice. */
int ph_subscription_take(struct ph_mailboxes *mailboxes, struct ph_rows *rows, struct ph_id user,
                         int (*each)(struct ph_bytes name, void *ctx), void *ctx,
                         struct ph_error *err) PH_MUST_USE;

#endif
