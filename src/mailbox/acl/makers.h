/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The makers of an ACL entry: the users, other than the owner and administrators, who gave it rights. Each is recorded with their epoch
 * (account/epoch.h), so a lockdown of any maker holds the entry until it is reviewed. The record belongs to the mailbox's owner, and
 * outlives the maker.
 *
 * MAKERS is such a list as a text, which is empty for none. STATES may be NULL. Results are in ARENA. Threads: any. Only the functions that
 * take ERR block.
 */
#ifndef PH_MAILBOX_ACL_MAKERS_H
#define PH_MAILBOX_ACL_MAKERS_H

#include "account/ids.h"

/* The upgrade records this maker for an entry that someone other than the owner may have made. It holds nothing. */
#define PH_MAKER_UNKNOWN ph_id_stored(PH_BYTES("?"))

/* Returns the name of the record for the identifier STORED. */
struct ph_bytes ph_makers_name(struct ph_id owner, const struct ph_uuid *mailbox, struct ph_bytes stored,
                               struct ph_arena *arena);
struct ph_bytes ph_makers_get(struct ph_account_states *states, struct ph_bytes name, struct ph_arena *arena);
/* Writes nothing if the record has MAKERS already. */
int ph_makers_set(struct ph_account_states *states, struct ph_bytes name, struct ph_bytes makers,
                  struct ph_error *err) PH_MUST_USE;
/* Removes the records of a deleted mailbox. */
int ph_makers_forget(struct ph_account_states *states, struct ph_id owner, const struct ph_uuid *mailbox,
                     struct ph_error *err) PH_MUST_USE;

/* Returns the list that has only USER, in their present epoch. */
struct ph_bytes ph_makers_of_user(struct ph_account_states *states, struct ph_id user,
                                  struct ph_arena *arena);
/* Returns MAKERS with those of MORE that it lacks. */
struct ph_bytes ph_makers_join(struct ph_bytes makers, struct ph_bytes more, struct ph_arena *arena);

bool ph_makers_include(struct ph_bytes makers, struct ph_id user);
/* Reports whether any record has PH_MAKER_UNKNOWN. */
bool ph_makers_any_unknown(struct ph_account_states *states);
/* Reports whether USER is among MAKERS, and was locked down since. A USER that is not set stands for any. */
bool ph_makers_hold(struct ph_account_states *states, struct ph_bytes makers, struct ph_id user);
/* Lists the owners of the entries that a lockdown of USER holds, each once. */
const struct ph_id *ph_makers_held_owners(struct ph_account_states *states, struct ph_id user,
                                          struct ph_arena *arena, size_t *out_count);
/* Gives USER their present epoch in the record NAME. */
int ph_makers_approve(struct ph_account_states *states, struct ph_bytes name, struct ph_id user,
                      struct ph_error *err) PH_MUST_USE;

#endif
