/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A guard is a protective state that an older release would ignore (PH_IS_GUARD in account/records.def). Storing one locks out
 * the releases that do not know it (db/lock_out.h). During an upgrade that may be impossible. The state is then stored anyway, the
 * command warns, and `schema finalize` locks out. Threads: any.
 */
#ifndef PH_ACCOUNT_GUARDS_H
#define PH_ACCOUNT_GUARDS_H

#include "account/account_state.h"
#include "db/lock_out.h"

/* Returns the oldest release that may open a store with this state. */
enum ph_release ph_guard_release(enum ph_account_state state, struct ph_bytes name, struct ph_bytes value);

/* Locks out for the guards that DB already has, because they were copied into it, or stored before it was finalized. It fails for the
 * store's errors, and for a legal hold that DB does not admit (db/holds.h). Blocking. */
int ph_guards_protect(struct ph_db *db, struct ph_error *err) PH_MUST_USE;

/* Returns a warning if a guard was stored since MARK (ph_account_states_mark) without a lock-out, or NULL. Never blocks. */
const char *ph_guards_warning(struct ph_accounts *accounts, uint64_t mark);

#endif
