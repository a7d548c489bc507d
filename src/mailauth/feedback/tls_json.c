/* SPDX-License-Identifier: Apache-2.0 */
/* Reads an SMTP TLS report (RFC 8460 section 4.4). Reporters omit many required members, so only those that a count needs are checked. */
#include <jansson.h>

#include "base/local.h"
#include "base/rfc3339.h"
#include "mailauth/feedback/report.h"

/* Jansson builds the whole tree, which takes far more memory than the text. It limits the depth itself. */
enum { JSON_MIB_MAX = 2 };

static const char *text_of(struct ph_feedback *report, const json_t *object, const char *key)
{
    return ph_feedback_text(ph_bytes_str(json_string_value(json_object_get(object, key))), &report->arena);
}

/* A missing count is 0. */
static int read_count(const json_t *object, const char *key, uint32_t *out_count, struct ph_error *err)
{
    const json_t *value = json_object_get(object, key);
    const double number = json_number_value(value);
    uint64_t count = number >= 0 && number <= UINT32_MAX ? (uint64_t)number : 0;
    const bool is_valid = json_is_string(value)
                              ? ph_bytes_to_u64(ph_bytes_str(json_string_value(value)), &count)
                              : value == NULL || (json_is_number(value) && (double)count == number);
    *out_count = (uint32_t)count;
    return is_valid && count <= UINT32_MAX ? PH_OK
                                           : ph_fail(err, PH_EINVALID, "%s is not a valid count", key);
}

/* Converts other forms of ISO 8601: a space before the time, an offset without a colon, and no zone, which means UTC. */
static const char *to_rfc3339(const char *text, struct ph_arena *arena)
{
    enum { DATE_LEN = 10, SHORT_OFFSET_LEN = 5, OFFSET_HOURS_LEN = 3 };
    if (strlen(text) <= DATE_LEN || strchr("Tt ", text[DATE_LEN]) == NULL) {
        return text;
    }
    const char *time = text + DATE_LEN + 1;
    const int time_len = (int)strcspn(time, "Zz+-");
    const char *zone = time + time_len;
    if (zone[0] == '\0' || strcmp(zone, "z") == 0) {
        zone = "Z";
    } else if (strlen(zone) == SHORT_OFFSET_LEN) {
        zone = ph_arena_printf(arena, "%.*s:%s", OFFSET_HOURS_LEN, zone, zone + OFFSET_HOURS_LEN);
    }
    return ph_arena_printf(arena, "%.*sT%.*s%s", DATE_LEN, text, time_len, time, zone);
}

static int read_time(struct ph_feedback *report, const json_t *root, const char *key, uint64_t *out_seconds,
                     struct ph_error *err)
{
    const char *text = text_of(report, json_object_get(root, "date-range"), key);
    int64_t unix_ms = -1;
    const bool is_valid = ph_rfc3339_parse(to_rfc3339(text, &report->arena), &unix_ms, NULL);
    *out_seconds = (uint64_t)(unix_ms / 1000);
    return is_valid && unix_ms >= 0 && *out_seconds <= PH_FEEDBACK_TIME_MAX
               ? PH_OK
               : ph_fail(err, PH_EINVALID, "%s is missing or not an RFC 3339 time", key);
}

static int read_failures(struct ph_feedback *report, const json_t *details, struct ph_feedback_policy *policy,
                         struct ph_error *err)
{
    if (details != NULL && !json_is_null(details) && !json_is_array(details)) {
        return ph_fail(err, PH_EINVALID, "failure-details is not an array");
    }
    policy->failure_count = json_array_size(details);
    policy->failures = ph_arena_alloc(&report->arena, (policy->failure_count + 1) * sizeof *policy->failures);
    for (size_t i = 0; i < policy->failure_count; i++) {
        const json_t *detail = json_array_get(details, i);
        const char *host = ph_feedback_name(text_of(report, detail, "receiving-mx-hostname"), &report->arena);
        policy->failures[i].type = text_of(report, detail, "result-type");
        policy->failures[i].mx_host = host[0] != '\0' ? host : text_of(report, detail, "receiving-ip");
        PH_TRY(read_count(detail, "failed-session-count", &policy->failures[i].sessions, err));
    }
    return PH_OK;
}

static int read_policy(struct ph_feedback *report, const json_t *entry, struct ph_error *err)
{
    static const char successful[] = "total-successful-session-count";
    static const char failed[] = "total-failure-session-count";
    const json_t *applied = json_object_get(entry, "policy");
    const json_t *summary = json_object_get(entry, "summary");
    struct ph_feedback_policy policy = {
        .domain = ph_feedback_name(text_of(report, applied, "policy-domain"), &report->arena),
        .type = text_of(report, applied, "policy-type"),
    };
    /* Under DANE the policy domain may be the MX host, which can serve many domains (RFC 8460 section 1.1). */
    if (report->domain[0] != '\0' && (policy.domain[0] == '\0' || strcmp(policy.type, "tlsa") == 0)) {
        policy.domain = report->domain;
    }
    if (policy.domain[0] == '\0') {
        return ph_fail(err, PH_EINVALID, "policy-domain is missing");
    }
    if (json_object_get(summary, successful) == NULL && json_object_get(summary, failed) == NULL) {
        return ph_fail(err, PH_EINVALID, "a policy has no summary with session counts");
    }
    PH_TRY(read_count(summary, successful, &policy.successful, err));
    PH_TRY(read_count(summary, failed, &policy.failed, err));
    PH_TRY(read_failures(report, json_object_get(entry, "failure-details"), &policy, err));
    ph_array_push(&report->policies, policy);
    return PH_OK;
}

static int read_report(struct ph_feedback *report, const json_t *root, struct ph_error *err)
{
    const json_t *policies = json_object_get(root, "policies");
    report->id = text_of(report, root, "report-id");
    report->reporter = text_of(report, root, "organization-name");
    if (report->reporter[0] == '\0') {
        report->reporter = text_of(report, root, "contact-info");
    }
    if (report->id[0] == '\0') {
        return ph_fail(err, PH_EINVALID, "report-id is missing or not a string");
    }
    if (!json_is_array(policies)) {
        return ph_fail(err, PH_EINVALID, "policies is missing or not an array");
    }
    PH_TRY(read_time(report, root, "start-datetime", &report->begin, err));
    PH_TRY(read_time(report, root, "end-datetime", &report->end, err));
    for (size_t i = 0; i < json_array_size(policies); i++) {
        PH_TRY(read_policy(report, json_array_get(policies, i), err));
    }
    return PH_OK;
}

static bool mentions(struct ph_bytes json, const char *text)
{
    return memmem(json.ptr, json.len, text, strlen(text)) != NULL;
}

int ph_feedback_parse_tls(struct ph_bytes json, struct ph_feedback *report, struct ph_error *err)
{
    report->kind = PH_FEEDBACK_TLS;
    if (!mentions(json, "\"organization-name\"") && !mentions(json, "\"report-id\"")) {
        return ph_fail(err, PH_ENOTFOUND, "the JSON is not a TLS report");
    }
    if (json.len > (size_t)JSON_MIB_MAX << 20) {
        return ph_fail(err, PH_EINVALID, "the TLS report is larger than %d MiB", JSON_MIB_MAX);
    }
    json_error_t problem;
    json_t *root = json_loadb((const char *)json.ptr, json.len, JSON_REJECT_DUPLICATES, &problem);
    if (root == NULL) {
        return ph_fail(err, PH_EINVALID, "JSON line %d: %s", problem.line, problem.text);
    }
    const int result = read_report(report, root, err);
    json_decref(root);
    return result;
}
