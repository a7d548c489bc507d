/* SPDX-License-Identifier: Apache-2.0 */
/* By hand and not by strftime, whose names follow the locale; and not by printf, which took as long as all else of a trace field. */
#include "mime/date.h"

#include "base/calendar.h"
#include "base/digits.h"

enum { YEAR_MAX = 9999, SHIFT_YEARS = 2000 };
/* The calendar repeats every 400 years, weekdays included. Adding five cycles makes every date since the year 0 positive. */
static const int64_t SHIFT_SECONDS = INT64_C(5) * 146097 * 86400;

void ph_date_put(struct ph_buf *out, uint64_t unix_us)
{
    ph_date_put_zone(out, (int64_t)(unix_us / 1000000), 0);
}

void ph_date_put_zone(struct ph_buf *out, int64_t unix_seconds, int zone_minutes)
{
    static const char days[7][4] = {"Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"};
    static const char months[12][4] = {"Jan", "Feb", "Mar", "Apr", "May", "Jun",
                                       "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};
    int64_t seconds = unix_seconds + (int64_t)zone_minutes * 60 + SHIFT_SECONDS;
    unsigned zone = (unsigned)(zone_minutes < 0 ? -zone_minutes : zone_minutes);
    struct ph_calendar date = ph_calendar_of(seconds < 0 ? 0 : (uint64_t)seconds);
    date.year -= SHIFT_YEARS; /* wraps around before the year 0 */
    if (date.year > YEAR_MAX) {
        zone = 0;
        date = ph_calendar_of(0);
    }
    ph_buf_str(out, days[date.weekday]);
    ph_buf_str(out, ", ");
    ph_buf_u64(out, date.day);
    char rest[] = " Jan 2026 00:00:00 +0000";
    memcpy(rest + 1, months[date.month - 1], 3);
    ph_digits_put(rest + 5, 4, date.year);
    ph_digits_put(rest + 10, 2, date.hour);
    ph_digits_put(rest + 13, 2, date.minute);
    ph_digits_put(rest + 16, 2, date.second);
    rest[19] = zone_minutes < 0 && zone > 0 ? '-' : '+';
    ph_digits_put(rest + 20, 2, zone / 60);
    ph_digits_put(rest + 22, 2, zone % 60);
    ph_buf_str(out, rest);
}
