/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the mailbox layer knows of accounts. It stores only their ids (account/ids.h), so a rename changes none of its rows.
 * Threads: any. Blocking: the functions that take ERR.
 */
#ifndef PH_MAILBOX_OWNER_H
#define PH_MAILBOX_OWNER_H

#include "account/record_kinds.h"
#include "mailbox/mailbox.h"

struct ph_accounts;

/* Makes MAILBOXES observe ids and groups. Call it before other threads use them. ACCOUNTS is borrowed. */
void ph_mailboxes_set_accounts(struct ph_mailboxes *mailboxes, struct ph_accounts *accounts);

/* Returns the address of the account USER, or of the account that the hidden user USER belongs to. It is for showing. */
struct ph_bytes ph_owner_address(const struct ph_mailboxes *mailboxes, struct ph_id user);

/* Returns PH_ECONFLICT if USER, who has no account, still has mailboxes. */
int ph_user_check_no_mailboxes(struct ph_mailboxes *mailboxes, struct ph_id user,
                               struct ph_error *err) PH_MUST_USE;

/* Drops what this process has cached about USER. */
void ph_mailboxes_forget_user(struct ph_mailboxes *mailboxes, struct ph_id user);
/* Drops what the announcement STATE of another server concerns. NAME is the text that it came with. */
void ph_mailboxes_note_change(struct ph_mailboxes *mailboxes, enum ph_account_state state,
                              struct ph_bytes name);
/* Drops what is cached about all users. */
void ph_mailboxes_forget_all(struct ph_mailboxes *mailboxes);

#endif
