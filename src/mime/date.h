/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Dates as RFC 5322 section 3.3 writes them: "Sun, 22 Nov 2026 20:35:00 +0000".
 */
#ifndef PH_MIME_DATE_H
#define PH_MIME_DATE_H

#include "base/buf.h"

/* Appends the date in UTC; an hour that no calendar has (past the year 9999) is written as that of the epoch. */
void ph_date_put(struct ph_buf *out, uint64_t unix_us);
/* Appends the date in a zone that is ZONE_MINUTES (less than a day) east of UTC. The date can be before 1970. */
void ph_date_put_zone(struct ph_buf *out, int64_t unix_seconds, int zone_minutes);

#endif
