/* SPDX-License-Identifier: Apache-2.0 */
/* Sizes and times as operators type them, converted to the unit of a setting or an option. Pure. */
#ifndef PH_BASE_QUANTITY_H
#define PH_BASE_QUANTITY_H

#include "base/bytes.h"

enum ph_quantity_result {
    PH_QUANTITY_OK,
    PH_QUANTITY_INVALID,    /* no number, or an unknown suffix */
    PH_QUANTITY_WRONG_KIND, /* such as a time where a size is expected */
    PH_QUANTITY_DECIMAL,    /* such as "1.5h" or "1,5G" */
    PH_QUANTITY_FRACTION,   /* not a whole number of the unit */
    PH_QUANTITY_OVERFLOW,
};

/*
 * Converts TEXT to a number of UNIT. A number without a suffix is in UNIT already. A size may have up to two decimals.
 *
 *     UNIT                                        suffixes
 *     bytes, KiB                                  B, and K, M, G, T for powers of 1024, also as KB or KiB, in any letter case
 *     milliseconds, seconds, minutes, hours, days ms, and those of base/duration.h
 *     any other                                   none
 */
enum ph_quantity_result ph_quantity_parse(struct ph_bytes text, const char *unit, uint64_t *out_number);

/* Returns the cause of RESULT as a phrase, or "" if it has nothing to add to "expected a number". */
const char *ph_quantity_problem(enum ph_quantity_result result, const char *unit);

#endif
