/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ACME Renewal Information (ARI, RFC 9773 section 4). The member "renewal_info" of a certificate row has "next_poll", the
 * "failures" since the last answer, and the window's "start", "end" and "explanation".
 *
 * The time of renewal is drawn once for each window. A new draw at every poll would favour the window's start.
 */
#include "acme/acme-private.h"
#include "acme/schedule.h"
#include "acme/x509.h"
#include "base/local.h"

enum { POLL_SECONDS = 12 * 3600, ERROR_SECONDS = 6 * 3600, EXPLANATION_MAX_BYTES = 512 };

char *ph_acme_renewal_id(const struct ph_acme_client *client, const char *chain)
{
    return ph_acme_text(client->directory, "renewalInfo")[0] == '\0' ? NULL : ph_x509_renewal_id(chain);
}

static int request_window(struct ph_acme_client *client, const char *id, struct ph_acme_period *out_window,
                          struct ph_error *err)
{
    const char *base = ph_acme_text(client->directory, "renewalInfo");
    const char *slash = strrchr(base, '/');
    json_auto_t *url = json_pack("s++", base, slash != NULL && slash[1] == '\0' ? "" : "/", id);
    PH_TRY(ph_acme_client_get(client, url == NULL ? "" : json_string_value(url), err));
    return ph_acme_window_read(client->json, out_window)
               ? PH_OK
               : ph_fail(err, PH_EINVALID, "the CA sent no valid suggestedWindow");
}

static int follow_window(struct ph_acme_client *client, const char *host, const char *id, json_t *row,
                         struct ph_error *err)
{
    json_t *info = json_object_get(row, "renewal_info");
    struct ph_acme_period window = {0};
    PH_TRY(request_window(client, id, &window, err));
    if (window.start_ms == ph_acme_number(info, "start") && window.end_ms == ph_acme_number(info, "end")) {
        return PH_OK;
    }
    struct ph_acme_period validity = {0};
    PH_TRY(ph_x509_check_chain(ph_acme_text(row, "chain"), ph_acme_text(row, "key"), host, &validity.start_ms,
                               &validity.end_ms, err));
    uint64_t random = 0;
    ph_rand_fill(&ph_rand_system, &random, sizeof random);
    ph_acme_set_renewal(client->acme, row, ph_acme_window_pick(window, validity, random));
    const char *explanation = ph_acme_text(client->json, "explanationURL");
    json_object_set_new(info, "start", json_integer(window.start_ms));
    json_object_set_new(info, "end", json_integer(window.end_ms));
    json_object_set_new(info, "explanation",
                        json_string(strlen(explanation) <= EXPLANATION_MAX_BYTES ? explanation : ""));
    return PH_OK;
}

/* Returns the delay after a failed poll (section 4.3.3). Only a temporary error is retried early. */
static unsigned error_delay_seconds(const struct ph_acme_client *client, int result, int64_t failures)
{
    const unsigned seconds =
        result == PH_EUNAVAILABLE
            ? ph_acme_backoff_seconds(client->acme->options.retry_seconds, failures, ERROR_SECONDS)
            : ERROR_SECONDS;
    return seconds > client->retry_after_seconds ? seconds : client->retry_after_seconds;
}

int ph_acme_renewal_poll(struct ph_acme_client *client, const char *host, json_t *row)
{
    if (!json_is_object(json_object_get(row, "renewal_info"))) {
        json_object_set_new(row, "renewal_info", json_object());
    }
    json_t *info = json_object_get(row, "renewal_info");
    struct ph_error cause = {0};
    unsigned seconds = POLL_SECONDS;
    int result = ph_acme_client_discover(client, &cause);
    char *id = ph_acme_renewal_id(client, ph_acme_text(row, "chain"));
    if (id != NULL) {
        result = follow_window(client, host, id, row, &cause);
        seconds = client->retry_after_seconds > 0 ? client->retry_after_seconds : seconds;
    }
    free(id);
    if (result != PH_OK && ph_periodic_is_stopping(client->acme->job)) {
        return result; /* canceled: poll again after the next start */
    }
    const int64_t failures = ph_acme_number(info, "failures");
    if (result != PH_OK) {
        seconds = error_delay_seconds(client, result, failures);
        ph_log_event(client->acme->options.log, PH_LOG_WARNING, "acme-failed",
                     "cannot get the renewal information of %s: %s", host, cause.text);
    }
    json_object_set_new(info, "failures", json_integer(result == PH_OK ? 0 : failures + 1));
    json_object_set_new(info, "next_poll",
                        json_integer(ph_acme_now_ms(client->acme) + (int64_t)seconds * 1000));
    return result;
}
