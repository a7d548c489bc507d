/* SPDX-License-Identifier: Apache-2.0 */
/* A condition on all writes of a thread, for an engine without transactions. */
#ifndef PH_DB_WRITE_GUARD_H
#define PH_DB_WRITE_GUARD_H

#include "base/error.h"

struct ph_write_guard {
    /* Runs before each plan is submitted, and may read the store. Returns NULL, or the reason for which the plan is refused (ph_plan_refuse). */
    const struct ph_error *(*check)(struct ph_write_guard *guard);
};

/* Sets the calling thread's guard, or none with NULL. It does not apply while the thread has a lease (ph_db_set_lease). */
void ph_db_set_write_guard(struct ph_write_guard *guard);

#endif
