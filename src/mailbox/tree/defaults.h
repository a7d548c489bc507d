/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Default mailboxes (`mailboxes.defaults`): created, subscribed and given their special uses at a user's first login.
 *
 * Each name is applied once per account, and the store records that. So a mailbox that the user deletes, renames or
 * unsubscribes stays that way, and a name that is added to the list reaches existing accounts. A mailbox is not created if
 * another one already has its special use.
 *
 * No write is conditional. Nodes that apply the defaults concurrently, also in different datacenters, write the same ids
 * and the same UIDVALIDITY.
 * Threads: any, except ph_defaults_configure. Blocking: yes.
 */
#ifndef PH_MAILBOX_DEFAULTS_H
#define PH_MAILBOX_DEFAULTS_H

#include "mailbox/mailbox.h"

struct ph_defaults;

struct ph_default_mailbox {
    struct ph_bytes name; /* canonical */
    unsigned use;         /* mailbox/tree/uses.h; 0: none */
};

/* Parses one entry of the list: a name with SEPARATOR between its levels, optionally followed by a space and an attribute
 * such as \Sent. Without an attribute, a common name implies one. The result is in ARENA. PH_EINVALID. */
int ph_default_mailbox_parse(struct ph_bytes text, char separator, struct ph_arena *arena,
                             struct ph_default_mailbox *out_mailbox, struct ph_error *err) PH_MUST_USE;

/* Sets the list, once, before other threads use MAILBOXES. An empty list disables the feature. PH_EINVALID. */
int ph_defaults_configure(struct ph_mailboxes *mailboxes, char *const *entries, size_t count, char separator,
                          struct ph_error *err) PH_MUST_USE;
void ph_defaults_free(struct ph_defaults **defaults);

/* Applies the defaults that USER has not had yet. This costs one read if there are none, and nothing without a list.
 * A failure is only logged, so that users can still read their mail on a full disk; the next call tries again. */
void ph_defaults_apply(struct ph_mailboxes *mailboxes, struct ph_id user);

/* Finds a default that USER has not had yet, by NAME unless that is empty, and by USE unless that is 0. Returns PH_ENOTFOUND if there
 * is none; that costs no statement if the list has no such entry. */
int ph_defaults_find_pending(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes name,
                             unsigned use, struct ph_default_mailbox *out_mailbox,
                             struct ph_error *err) PH_MUST_USE;

/* Reports whether ph_defaults_apply would create NAME, which is canonical and does not exist. Changes nothing. */
int ph_defaults_will_create(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes name,
                            bool *out_will_create, struct ph_error *err) PH_MUST_USE;

/* For callers that read the user's special uses anyway: ph_defaults_apply has work to do if fewer than ph_defaults_count
 * of the entries of PH_RECORD_USES satisfy ph_defaults_is_marker. */
size_t ph_defaults_count(const struct ph_mailboxes *mailboxes);
bool ph_defaults_is_marker(const struct ph_mailboxes *mailboxes, struct ph_bytes key);

#endif
