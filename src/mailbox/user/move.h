/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The steps of a user's rename that concern mail; admin/account/user_rename.h orders them. Each can be repeated.
 *
 * A mailbox keeps its id, so its messages, UIDs, UIDLs and ACL are not touched. Since a new mailbox's id is a hash of its owner and
 * name, a later user of the old name would derive the same ids. A salt for that name (account/account_state.h) prevents this.
 * Threads: any. Blocking: the store.
 */
#ifndef PH_MAILBOX_USER_MOVE_H
#define PH_MAILBOX_USER_MOVE_H

#include "account/record_kinds.h"
#include "mailbox/mailbox.h"

struct ph_accounts;

/* Makes MAILBOXES observe renames and groups. Call it before other threads use them. ACCOUNTS is borrowed. */
void ph_mailboxes_set_accounts(struct ph_mailboxes *mailboxes, struct ph_accounts *accounts);

/* Returns PH_ECONFLICT if USER, who has no account, still has mailboxes. */
int ph_user_check_no_mailboxes(struct ph_mailboxes *mailboxes, struct ph_bytes user,
                               struct ph_error *err) PH_MUST_USE;
/* Corrects the index of all mailboxes of USER, from every datacenter (ph_catalog_settle). */
int ph_user_settle_mailboxes(struct ph_mailboxes *mailboxes, struct ph_bytes user,
                             struct ph_error *err) PH_MUST_USE;
/* Gives all mailboxes of FROM to TO, including the vault and JMAP uploads. */
int ph_user_move_mailboxes(struct ph_mailboxes *mailboxes, struct ph_bytes from, struct ph_bytes to,
                           struct ph_error *err) PH_MUST_USE;

/* Each of these moves one kind of data, after ph_user_move_mailboxes. Call ph_mailboxes_forget_user for both names afterwards. */
typedef int ph_user_move_step(struct ph_mailboxes *mailboxes, struct ph_bytes from, struct ph_bytes to,
                              struct ph_error *err);
ph_user_move_step ph_devices_move_user, ph_metadata_move_user, ph_quota_move_user, ph_shares_move_user,
    ph_subscriptions_move_user, ph_uses_move_user, ph_vacation_move_user;

/* Drops what this process has cached about USER. Never blocks. */
void ph_mailboxes_forget_user(struct ph_mailboxes *mailboxes, struct ph_bytes user);
/* Drops what the announcement STATE of another server concerns. Never blocks. */
void ph_mailboxes_note_change(struct ph_mailboxes *mailboxes, enum ph_account_state state,
                              struct ph_bytes user);
/* Drops what is cached about all users. */
void ph_mailboxes_forget_all(struct ph_mailboxes *mailboxes);

#endif
