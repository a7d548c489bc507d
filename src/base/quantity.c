/* SPDX-License-Identifier: Apache-2.0 */
#include "base/quantity.h"

#include "base/duration.h"

/* Returns the bytes of SUFFIX, or 0 if it is no size. */
static uint64_t bytes_of(struct ph_bytes suffix)
{
    static const char prefixes[] = "kmgt";
    if (ph_bytes_ieq(suffix, PH_BYTES("b")) || ph_bytes_eq(suffix, PH_BYTES("bytes"))) {
        return 1;
    }
    for (unsigned i = 0; suffix.len > 0 && i < sizeof prefixes - 1; i++) {
        const struct ph_bytes rest = ph_bytes_from(suffix, 1);
        if (ph_ascii_lower((char)suffix.ptr[0]) == prefixes[i] &&
            (rest.len == 0 || ph_bytes_ieq(rest, PH_BYTES("b")) || ph_bytes_ieq(rest, PH_BYTES("ib")))) {
            return UINT64_C(1) << (10 * (i + 1));
        }
    }
    return 0;
}

/* Returns the milliseconds of SUFFIX, or 0 if it is no time. */
static uint64_t milliseconds_of(struct ph_bytes suffix)
{
    char word[16] = "";
    uint64_t seconds = 0;
    if (ph_bytes_eq(suffix, PH_BYTES("ms")) || ph_bytes_eq(suffix, PH_BYTES("milliseconds"))) {
        return 1;
    }
    if (suffix.len == 0 || suffix.len >= sizeof word) {
        return 0;
    }
    memcpy(word, suffix.ptr, suffix.len);
    return strlen(word) == suffix.len && ph_duration_parse("1", word, &seconds) ? seconds * 1000 : 0;
}

static size_t span(struct ph_bytes text, const char *set)
{
    size_t len = 0;
    while (len < text.len && text.ptr[len] != '\0' && strchr(set, text.ptr[len]) != NULL) {
        len++;
    }
    return len;
}

/* Converts NUMBER from the unit FROM to the unit TO. */
static enum ph_quantity_result convert(uint64_t number, uint64_t from, uint64_t to, uint64_t *out_number)
{
    uint64_t product = 0;
    if (__builtin_mul_overflow(number, from, &product)) {
        return PH_QUANTITY_OVERFLOW;
    }
    *out_number = product / to;
    return product % to == 0 ? PH_QUANTITY_OK : PH_QUANTITY_FRACTION;
}

/* Converts a size such as "1.5G", and rounds it down. Three decimals could be a group of thousands, and are refused. */
static enum ph_quantity_result convert_decimal(uint64_t whole, struct ph_bytes fraction, uint64_t from,
                                               uint64_t to, uint64_t *out_number)
{
    uint64_t part = 0;
    const struct ph_bytes decimals = ph_bytes_from(fraction, 1);
    if (from <= to || !ph_bytes_starts(fraction, PH_BYTES(".")) || decimals.len > 2 ||
        !ph_bytes_to_u64(decimals, &part)) {
        return PH_QUANTITY_DECIMAL;
    }
    const enum ph_quantity_result result = convert(whole, from, to, out_number);
    *out_number += part * (from / to) / (decimals.len == 1 ? 10 : 100);
    return result;
}

enum ph_quantity_result ph_quantity_parse(struct ph_bytes text, const char *unit, uint64_t *out_number)
{
    const struct ph_bytes digits = ph_bytes_first(text, span(text, "0123456789"));
    const struct ph_bytes rest = ph_bytes_from(text, span(text, "0123456789.,"));
    const struct ph_bytes suffix = ph_bytes_from(rest, span(rest, " "));
    const bool is_size = bytes_of(ph_bytes_str(unit)) > 0;
    uint64_t (*const factor)(struct ph_bytes suffix) = is_size ? bytes_of : milliseconds_of;
    const uint64_t to = factor(ph_bytes_str(unit));
    const bool has_separator = digits.len + rest.len < text.len;
    if (digits.len == 0 || (has_separator && rest.len == 0) ||
        (rest.len > 0 && bytes_of(suffix) == 0 && milliseconds_of(suffix) == 0)) {
        return PH_QUANTITY_INVALID;
    }
    if (rest.len > 0 && (to == 0 || factor(suffix) == 0)) {
        return PH_QUANTITY_WRONG_KIND;
    }
    if (has_separator && !is_size) {
        return PH_QUANTITY_DECIMAL;
    }
    if (!ph_bytes_to_u64(digits, out_number)) {
        return PH_QUANTITY_OVERFLOW;
    }
    if (has_separator) {
        const struct ph_bytes fraction = ph_bytes_from(ph_bytes_first(text, text.len - rest.len), digits.len);
        return convert_decimal(*out_number, fraction, factor(suffix), to, out_number);
    }
    return rest.len == 0 ? PH_QUANTITY_OK : convert(*out_number, factor(suffix), to, out_number);
}

const char *ph_quantity_problem(enum ph_quantity_result result, const char *unit)
{
    switch (result) {
    case PH_QUANTITY_WRONG_KIND:
        if (bytes_of(ph_bytes_str(unit)) > 0) {
            return "that is a time, and a size takes K, M, G or T";
        }
        return milliseconds_of(ph_bytes_str(unit)) > 0
                   ? "that is a size, and a time takes ms, s, m, h, d, w or y"
                   : "this number takes no unit";
    case PH_QUANTITY_DECIMAL: return "write a whole number, with a smaller unit if necessary";
    case PH_QUANTITY_FRACTION: return "that is not a whole number of them";
    case PH_QUANTITY_OVERFLOW: return "that is too large";
    case PH_QUANTITY_OK:
    case PH_QUANTITY_INVALID: break;
    }
    return "";
}
