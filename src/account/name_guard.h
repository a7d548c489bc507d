/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the writes of a command or a session with the accounts that it named. Most data is stored by name, so a write that follows a rename or a removal
 * would be lost, or reach the name's next holder. The guard refuses the thread's writes once a name has changed hands. While the account
 * states are fresh, that costs no statement. What was already sent is removed before the name is reused (admin/account/account_data.h).
 *
 * Threads: one thread begins and ends a guard, and guards nest. Blocking: the store.
 */
#ifndef PH_ACCOUNT_NAME_GUARD_H
#define PH_ACCOUNT_NAME_GUARD_H

#include "account/account_state.h"
#include "db/write_guard.h"

struct ph_guarded_name {
    struct ph_bytes name;
    uint64_t mark; /* of the account states, when the name had the intended holder */
    struct ph_guarded_name *next;
};

struct ph_name_guard {
    struct ph_write_guard base;
    struct ph_name_guard *outer;
    struct ph_accounts *accounts;
    struct ph_arena *arena;
    struct ph_guarded_name *names;
    struct ph_guarded_name user; /* of a session */
    uint64_t checked_until_us;   /* monotonic */
    struct ph_error refusal;
    int result;
};

void ph_name_guard_begin(struct ph_name_guard *guard, struct ph_accounts *accounts, struct ph_arena *arena);
/* Guards NAME, which is canonical and is borrowed. Fails like ph_account_check_settled. */
int ph_name_guard_add(struct ph_name_guard *guard, struct ph_bytes name, struct ph_error *err) PH_MUST_USE;
/* Begins a guard for a session of USER, who began to log in at MARK (ph_account_states_mark). USER is borrowed. Fails if this process knows
 * that the name has changed hands since; the guard has begun all the same. Does not block. */
int ph_name_guard_begin_session(struct ph_name_guard *guard, struct ph_accounts *accounts,
                                struct ph_bytes user, uint64_t mark, struct ph_error *err) PH_MUST_USE;
/* Ends the guard without another check. Does not block. */
void ph_name_guard_drop(struct ph_name_guard *guard);
/* Returns RESULT, that of the command, unless a name has changed hands in the meantime. */
int ph_name_guard_end(struct ph_name_guard *guard, int result, struct ph_error *err) PH_MUST_USE;

/* Stops guarding NAME on the calling thread, which is about to change its holder. Does not block. */
void ph_name_guard_release(struct ph_bytes name);

#endif
