/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Recomputes Apache James's quota usage counters.
 *
 * A counter is corrected only if its difference is the same after the recheck delay, and is reported as repaired only
 * after it has been read back.
 *
 * Threads: any, but not on several nodes concurrently. Blocking: until the scan ends.
 */
#ifndef PH_TASK_JAMES_QUOTAS_H
#define PH_TASK_JAMES_QUOTAS_H

#include "task/repair/repair.h"

extern const struct ph_repair ph_repair_james_quotas;

#endif
