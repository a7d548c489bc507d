/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/core/time_range.h"

#include <stdio.h>

#include "base/duration.h"
#include "base/quantity.h"
#include "base/rfc3339.h"

static const uint64_t SECOND_US = 1000000;
static const uint64_t DAY_US = UINT64_C(86400) * 1000000;

int ph_time_parse(const char *key, const char *text, const struct ph_clock *clock, bool is_end,
                  uint64_t *out_time_us, struct ph_error *err)
{
    enum { DATE_LEN = 10 };
    uint64_t age_seconds = 0;
    if (ph_duration_parse(text, "", &age_seconds)) {
        const uint64_t now_us = ph_real_us(clock);
        *out_time_us = age_seconds < now_us / SECOND_US ? now_us - age_seconds * SECOND_US : 0;
        return PH_OK;
    }
    const bool is_day = strlen(text) == DATE_LEN;
    char midnight[PH_RFC3339_BYTES];
    int64_t unix_ms = 0;
    (void)snprintf(midnight, sizeof midnight, "%.10sT00:00:00Z", text);
    if (!ph_rfc3339_parse(is_day ? midnight : text, &unix_ms, NULL)) {
        return ph_fail(err, PH_EINVALID,
                       "%s: expected a date such as 2026-12-24 or 2026-12-24T12:00:00Z, or an age such as 2h "
                       "or 3d, found \"%.60s\"",
                       key, text);
    }
    *out_time_us = unix_ms < 0 ? 0 : (uint64_t)unix_ms * 1000;
    if (is_end) {
        *out_time_us += is_day ? DAY_US : SECOND_US;
    }
    return PH_OK;
}

/* Leaves *TIME_US unchanged if the argument is missing. */
static int read_time(struct ph_operation *op, const char *key, bool is_end, uint64_t *time_us)
{
    struct ph_bytes given = {0};
    const int result = ph_op_text_or(op, key, PH_BYTES(""), &given);
    return result != PH_OK || given.len == 0 ? result
                                             : ph_time_parse(key, ph_arena_strdup(&op->arena, given),
                                                             op->admin->clock, is_end, time_us, op->err);
}

int ph_op_time_range(struct ph_operation *op, struct ph_time_range *out_range)
{
    *out_range = (struct ph_time_range){0, UINT64_MAX};
    const int result = read_time(op, "since", false, &out_range->since_us);
    return result == PH_OK ? read_time(op, "until", true, &out_range->until_us) : result;
}

static int read_period(struct ph_operation *op, const char *key, const char *unit, unsigned fallback,
                       unsigned max, unsigned *out_number)
{
    struct ph_bytes text = {0};
    uint64_t number = 0;
    const int result = ph_op_text_or(op, key, PH_BYTES(""), &text);
    *out_number = fallback;
    if (result != PH_OK || text.len == 0) {
        return result;
    }
    const enum ph_quantity_result parsed = ph_quantity_parse(text, unit, &number);
    if (parsed != PH_QUANTITY_OK || number > max) {
        const char *problem = ph_quantity_problem(parsed, unit);
        return ph_fail(op->err, PH_EINVALID,
                       "--%s: expected up to %u %s, such as 30d or 2w, found \"%.40s\"%s%s", key, max, unit,
                       ph_arena_strdup(&op->arena, text), problem[0] == '\0' ? "" : ": ", problem);
    }
    *out_number = (unsigned)number;
    return PH_OK;
}

int ph_op_age_or(struct ph_operation *op, const char *unit, unsigned fallback, unsigned max,
                 unsigned *out_number)
{
    return read_period(op, "age", unit, fallback, max, out_number);
}

int ph_op_days_or(struct ph_operation *op, unsigned fallback, unsigned max, unsigned *out_days)
{
    return read_period(op, "days", "days", fallback, max, out_days);
}
