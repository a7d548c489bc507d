/* SPDX-License-Identifier: Apache-2.0 */
/* The arguments "since", "until" and "age". */
#ifndef PH_ADMIN_CORE_TIME_RANGE_H
#define PH_ADMIN_CORE_TIME_RANGE_H

#include "admin/core/operations-private.h"

/* Unix times. */
struct ph_time_range {
    uint64_t since_us; /* inclusive; 0: no bound */
    uint64_t until_us; /* exclusive; UINT64_MAX: no bound */
};

/* Parses TEXT, the value of KEY: a time, a day in UTC, or an age. With IS_END the result is the end of that second or day. */
int ph_time_parse(const char *key, const char *text, const struct ph_clock *clock, bool is_end,
                  uint64_t *out_time_us, struct ph_error *err) PH_MUST_USE;

/* Reads both arguments. Each is a time, a day in UTC, or an age. "until" includes the whole of its second or day. */
int ph_op_time_range(struct ph_operation *op, struct ph_time_range *out_range) PH_MUST_USE;

/* Reads "age" as a number of UNIT ("days" or "hours"), up to MAX. It may have another unit, as in "2w". */
int ph_op_age_or(struct ph_operation *op, const char *unit, unsigned fallback, unsigned max,
                 unsigned *out_number) PH_MUST_USE;
/* Reads "days" in the same way. */
int ph_op_days_or(struct ph_operation *op, unsigned fallback, unsigned max, unsigned *out_days) PH_MUST_USE;

#endif
