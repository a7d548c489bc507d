/* SPDX-License-Identifier: Apache-2.0 */
#include "outbound/route/sts_policy.h"

#include <ctype.h>

/* Takes the next "NAME<ASSIGN>VALUE<SEPARATOR>" off *REST, and returns the name. */
static struct ph_bytes next_field(struct ph_bytes *rest, uint8_t separator, uint8_t assign,
                                  struct ph_bytes *out_value)
{
    struct ph_bytes field = ph_bytes_first(*rest, ph_bytes_find(*rest, separator));
    *rest = ph_bytes_from(*rest, field.len + 1);
    field.len -= field.len > 0 && field.ptr[field.len - 1] == '\r' ? 1 : 0;
    const size_t at = ph_bytes_find(field, assign);
    *out_value = ph_bytes_trim(ph_bytes_from(field, at + 1));
    return ph_bytes_trim(ph_bytes_first(field, at));
}

bool ph_sts_is_record(struct ph_bytes text)
{
    struct ph_bytes value;
    return ph_bytes_eq(next_field(&text, ';', '=', &value), PH_BYTES("v")) &&
           ph_bytes_eq(value, PH_BYTES("STSv1"));
}

bool ph_sts_record_parse(struct ph_bytes text, char out_id[PH_STS_ID_MAX])
{
    out_id[0] = '\0';
    struct ph_bytes id = {NULL, 0};
    for (struct ph_bytes rest = text, value; rest.len > 0 && id.len == 0;) {
        if (ph_bytes_eq(next_field(&rest, ';', '=', &value), PH_BYTES("id"))) {
            id = value;
        }
    }
    if (!ph_sts_is_record(text) || id.len == 0 || id.len >= PH_STS_ID_MAX) {
        return false;
    }
    for (size_t i = 0; i < id.len; i++) {
        if (!isalnum(id.ptr[i])) {
            return false;
        }
    }
    memcpy(out_id, id.ptr, id.len);
    out_id[id.len] = '\0';
    return true;
}

/* If a field is repeated, the first value applies. */
static struct ph_bytes first_value(struct ph_bytes text, struct ph_bytes name)
{
    for (struct ph_bytes value; text.len > 0;) {
        if (ph_bytes_eq(next_field(&text, '\n', ':', &value), name)) {
            return value;
        }
    }
    return ph_bytes_of(NULL, 0);
}

int ph_sts_policy_parse(struct ph_bytes text, struct ph_sts_policy *out_policy, struct ph_error *err)
{
    static const char *const modes[] = {
        [PH_STS_NONE] = "none", [PH_STS_TESTING] = "testing", [PH_STS_ENFORCE] = "enforce"};
    if (text.len > PH_STS_POLICY_BYTES_MAX) {
        return ph_fail(err, PH_ELIMIT, "the policy is larger than %d bytes", PH_STS_POLICY_BYTES_MAX);
    }
    text = ph_bytes_starts(text, PH_BYTES("\xEF\xBB\xBF")) ? ph_bytes_from(text, 3) : text;
    if (!ph_bytes_eq(first_value(text, PH_BYTES("version")), PH_BYTES("STSv1"))) {
        return ph_fail(err, PH_EINVALID, "the policy lacks \"version: STSv1\"");
    }
    const struct ph_bytes mode_name = first_value(text, PH_BYTES("mode"));
    unsigned mode = PH_STS_NONE;
    while (mode <= PH_STS_ENFORCE && !ph_bytes_eq(mode_name, ph_bytes_str(modes[mode]))) {
        mode++;
    }
    if (mode > PH_STS_ENFORCE) {
        return ph_fail(err, PH_EINVALID, "the policy's mode is not enforce, testing or none");
    }
    uint64_t max_age = 0;
    if (!ph_bytes_to_u64(first_value(text, PH_BYTES("max_age")), &max_age)) {
        return ph_fail(err, PH_EINVALID, "the policy has no valid max_age");
    }
    if (mode != PH_STS_NONE && first_value(text, PH_BYTES("mx")).len == 0) {
        return ph_fail(err, PH_EINVALID, "the policy lists no mx");
    }
    *out_policy = (struct ph_sts_policy){
        .mode = (enum ph_sts_mode)mode,
        .max_age_seconds = max_age < PH_STS_MAX_AGE_MAX ? (uint32_t)max_age : PH_STS_MAX_AGE_MAX,
        .text = text,
    };
    return PH_OK;
}

/* Section 4.1: a wildcard stands for exactly one label. */
static bool matches(struct ph_bytes pattern, struct ph_bytes host)
{
    pattern.len -= pattern.len > 0 && pattern.ptr[pattern.len - 1] == '.' ? 1 : 0;
    if (ph_bytes_starts(pattern, PH_BYTES("*."))) {
        return ph_bytes_ieq(ph_bytes_from(pattern, 1), ph_bytes_from(host, ph_bytes_find(host, '.')));
    }
    return ph_bytes_ieq(pattern, host);
}

bool ph_sts_policy_lists(const struct ph_sts_policy *policy, const char *host)
{
    for (struct ph_bytes rest = policy->text, value; rest.len > 0;) {
        if (ph_bytes_eq(next_field(&rest, '\n', ':', &value), PH_BYTES("mx")) &&
            matches(value, ph_bytes_str(host))) {
            return true;
        }
    }
    return false;
}
