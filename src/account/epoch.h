/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Each lockdown starts a new epoch of an account (docs/adr/0036-ids.md). From then on, an item of the account acts only if it has an
 * approval of that epoch. So nothing depends on finding and deleting what a thief has made.
 *
 * An item is a kind of account/records.def and a text that tells it from the others of that kind, such as the reference of a forward.
 * The function that stores an item approves it first, and each use asks ph_epoch_allows. A restore approves nothing. An account that was
 * never locked down has the epoch 0, in which everything acts and no approval is stored.
 *
 * STATES may be NULL. Threads: any. Only the functions that take ERR block.
 */
#ifndef PH_ACCOUNT_EPOCH_H
#define PH_ACCOUNT_EPOCH_H

#include "account/ids.h"

/* A later epoch has a greater number. Records that are too many to approve, such as queued mail, store this number instead. */
uint64_t ph_epoch_of(struct ph_account_states *states, struct ph_id user);
/* Returns the change that starts a new epoch, for ph_account_states_set. Its texts are in ARENA or borrowed from USER. */
struct ph_state_change ph_epoch_next(struct ph_account_states *states, struct ph_id user,
                                     struct ph_arena *arena);
/* Gives USER the EPOCH of a backup, unless they have a later one. */
int ph_epoch_restore(struct ph_account_states *states, struct ph_id user, uint64_t epoch,
                     struct ph_error *err) PH_MUST_USE;

bool ph_epoch_allows(struct ph_account_states *states, struct ph_id user, int kind, struct ph_bytes item);
int ph_epoch_approve(struct ph_account_states *states, struct ph_id user, int kind, struct ph_bytes item,
                     struct ph_error *err) PH_MUST_USE;
/* Removes the approval of an item that has been removed. */
int ph_epoch_withdraw(struct ph_account_states *states, struct ph_id user, int kind, struct ph_bytes item,
                      struct ph_error *err) PH_MUST_USE;
/* Removes the approvals of earlier epochs, or all of them with IS_ALL. This only frees memory. */
int ph_epoch_forget(struct ph_account_states *states, struct ph_id user, bool is_all,
                    struct ph_error *err) PH_MUST_USE;

#endif
