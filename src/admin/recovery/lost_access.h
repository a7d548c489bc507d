/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The revocations that a promotion has lost, as `mirror recover` lists them. It is the comparison of a site restore
 * (revocations.h), limited to what the old store changed after the promotion's baseline (migrate/store/baseline.h).
 * Threads: one. Blocking: the store.
 */
#ifndef PH_ADMIN_RECOVERY_LOST_ACCESS_H
#define PH_ADMIN_RECOVERY_LOST_ACCESS_H

#include "admin/core/operations.h"

/* Appends the baseline keys of the shares that ADMIN's store has now. After an error, it appends none. */
int ph_lost_access_keys(const struct ph_admin *admin, struct ph_buf *keys, struct ph_error *err) PH_MUST_USE;
/* Appends all its access to OUT as flat rows, without any value. */
int ph_lost_access_rows(const struct ph_admin *admin, struct ph_buf *out, struct ph_error *err) PH_MUST_USE;

#endif
