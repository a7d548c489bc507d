/* SPDX-License-Identifier: Apache-2.0 */
#include "base/rfc3339.h"

#include <stdio.h>
#include <time.h>

#include "base/bytes.h"
#include "base/date_split.h"

enum { DAY_MINUTES = 1440 };

/* "Z", or "+01:00". */
static bool take_zone(struct ph_bytes text, int *out_minutes)
{
    uint64_t hours = 0;
    uint64_t minutes = 0;
    bool has_hours = text.len == 6 && (text.ptr[0] == '+' || text.ptr[0] == '-') && text.ptr[3] == ':' &&
                     ph_bytes_to_u64(ph_bytes_of(text.ptr + 1, 2), &hours) &&
                     ph_bytes_to_u64(ph_bytes_of(text.ptr + 4, 2), &minutes) && hours < 24 && minutes < 60;
    *out_minutes = (has_hours && text.ptr[0] == '-' ? -1 : 1) * (int)(hours * 60 + minutes);
    return has_hours || ph_bytes_eq(text, PH_BYTES("Z"));
}

/* strptime accepts 31 days in every month, and timegm would move the rest into the next. */
static bool is_existing_day(const struct tm *parts)
{
    struct tm day = {.tm_year = parts->tm_year, .tm_mon = parts->tm_mon, .tm_mday = parts->tm_mday};
    (void)timegm(&day);
    return day.tm_mon == parts->tm_mon;
}

bool ph_rfc3339_parse(const char *text, int64_t *out_unix_ms, int *out_zone_minutes)
{
    struct tm parts = {0};
    const char *rest = strptime(text, "%Y-%m-%dT%H:%M:%S", &parts);
    int64_t fraction_ms = 0;
    int zone_minutes;
    if (rest == NULL || !is_existing_day(&parts)) {
        return false;
    }
    if (*rest == '.') {
        int64_t scale = 100;
        for (rest++; *rest >= '0' && *rest <= '9'; rest++, scale /= 10) {
            fraction_ms += (*rest - '0') * scale;
        }
    }
    if (!take_zone(ph_bytes_str(rest), &zone_minutes)) {
        return false;
    }
    *out_unix_ms = ((int64_t)timegm(&parts) - (int64_t)zone_minutes * 60) * 1000 + fraction_ms;
    if (out_zone_minutes != NULL) {
        *out_zone_minutes = zone_minutes;
    }
    return true;
}

void ph_rfc3339_format(int64_t unix_ms, int zone_minutes, char out_text[PH_RFC3339_BYTES])
{
    int64_t local_ms = unix_ms + (int64_t)zone_minutes * 60 * 1000;
    unsigned zone = (unsigned)(zone_minutes < 0 ? -zone_minutes : zone_minutes) % DAY_MINUTES;
    struct tm parts;
    if (!ph_date_split(local_ms, &parts)) {
        zone = 0;
    }
    /* %Y would not pad a year before 1000. */
    size_t len = (size_t)snprintf(out_text, PH_RFC3339_BYTES, "%04d", parts.tm_year + 1900);
    len += strftime(out_text + len, PH_RFC3339_BYTES - len, "-%m-%dT%H:%M:%S", &parts);
    if (zone == 0) {
        snprintf(out_text + len, PH_RFC3339_BYTES - len, "Z");
    } else {
        snprintf(out_text + len, PH_RFC3339_BYTES - len, "%c%02u:%02u", zone_minutes < 0 ? '-' : '+',
                 zone / 60, zone % 60);
    }
}
