/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Splits a message's date into calendar fields. Such a date can be before 1970, unlike a reading of the clock
 * (base/calendar.h).
 */
#ifndef PH_BASE_DATE_SPLIT_H
#define PH_BASE_DATE_SPLIT_H

#include <stdbool.h>
#include <stdint.h>
#include <time.h>

/* Converts to whole seconds, rounding toward the past. */
static inline int64_t ph_date_seconds(int64_t unix_ms)
{
    return unix_ms / 1000 - (unix_ms % 1000 < 0 ? 1 : 0);
}

/* Fills OUT_PARTS in UTC. Mail formats have four digits for the year: for a date outside the years 0 to 9999, it fills in
 * the epoch and returns false. */
static inline bool ph_date_split(int64_t unix_ms, struct tm *out_parts)
{
    time_t seconds = (time_t)ph_date_seconds(unix_ms);
    if (gmtime_r(&seconds, out_parts) != NULL && out_parts->tm_year >= -1900 &&
        out_parts->tm_year <= 9999 - 1900) {
        return true;
    }
    seconds = 0;
    (void)gmtime_r(&seconds, out_parts);
    return false;
}

#endif
