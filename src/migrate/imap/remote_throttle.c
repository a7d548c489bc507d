/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/imap/remote_throttle.h"

enum { FIRST_DELAY_MS = 1000, BACKOFF_MAX_MS = 15 * 60 * 1000, DOUBLINGS_MAX = 10 };

static const char *const limit_codes[] = {"THROTTLED", "OVERQUOTA", NULL};
static const char *const limit_texts[] = {
    "[THROTTLED]",
    "bandwidth limit",
    "Too many simultaneous connections", /* Gmail */
    "Request is throttled",
    "Backoff Time", /* Microsoft 365 */
    NULL,
};
static const char *const temporary_codes[] = {"UNAVAILABLE", "INUSE", "LIMIT", NULL};
static const char *const temporary_texts[] = {
    /* Gmail */
    "could not be FETCHed", "System Error", "Temporary System Problem", "Session expired",
    /* Microsoft 365 */
    "Server Unavailable", "authenticated but not connected", "AccessTokenExpired", NULL};

/* Finds PHRASE in TEXT, ignoring case. *OUT_REST is the text after it. */
static bool find_phrase(struct ph_bytes text, const char *phrase, struct ph_bytes *out_rest)
{
    const struct ph_bytes wanted = ph_bytes_str(phrase);
    for (; text.len >= wanted.len; text = ph_bytes_from(text, 1)) {
        if (ph_bytes_istarts(text, wanted)) {
            *out_rest = ph_bytes_from(text, wanted.len);
            return true;
        }
    }
    return false;
}

static bool matches(const struct ph_remote_answer *answer, const char *const *codes, const char *const *texts)
{
    struct ph_bytes rest;
    bool is_match = false;
    for (; !is_match && *codes != NULL; codes++) {
        is_match = ph_bytes_ieq(answer->code, ph_bytes_str(*codes));
    }
    for (; !is_match && *texts != NULL; texts++) {
        is_match = find_phrase(answer->text, *texts, &rest);
    }
    return is_match;
}

/* Parses "Suggested Backoff Time: 299961 milliseconds". */
static uint64_t suggested_ms(struct ph_bytes text)
{
    struct ph_bytes rest;
    uint64_t delay_ms = 0;
    if (!find_phrase(text, "Backoff Time:", &rest)) {
        return 0;
    }
    rest = ph_bytes_trim(rest);
    if (!ph_bytes_to_u64(ph_bytes_next_word(&rest), &delay_ms)) {
        return 0;
    }
    return delay_ms < PH_THROTTLE_DELAY_MAX_MS ? delay_ms : PH_THROTTLE_DELAY_MAX_MS;
}

bool ph_remote_throttle_note(struct ph_remote_throttle *throttle, const struct ph_remote_answer *answer)
{
    const bool is_bye = answer->kind == PH_REMOTE_STATUS && answer->status == PH_REMOTE_BYE;
    if (answer->kind != PH_REMOTE_TAGGED && !is_bye) {
        return false;
    }
    const bool is_limit = matches(answer, limit_codes, limit_texts);
    const bool is_ok = answer->status == PH_REMOTE_OK;
    throttle->is_slowed = is_ok && is_limit;
    throttle->suggested_ms = is_ok ? 0 : suggested_ms(answer->text);
    return !is_ok && (is_limit || (throttle->retries < PH_THROTTLE_TEMPORARY_RETRIES &&
                                   matches(answer, temporary_codes, temporary_texts)));
}

uint64_t ph_remote_throttle_delay_ms(const struct ph_remote_throttle *throttle)
{
    const unsigned doublings = throttle->retries < DOUBLINGS_MAX ? throttle->retries : DOUBLINGS_MAX;
    uint64_t delay_ms = (uint64_t)FIRST_DELAY_MS << doublings;
    delay_ms = delay_ms < BACKOFF_MAX_MS ? delay_ms : BACKOFF_MAX_MS;
    /* If the suggested time did not help, the exponential delay becomes the minimum. */
    const bool is_suggestion_enough = throttle->suggested_ms > 0 && throttle->retries == 0;
    return is_suggestion_enough || throttle->suggested_ms > delay_ms ? throttle->suggested_ms : delay_ms;
}
