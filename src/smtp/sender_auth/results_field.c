/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Authentication-Results (RFC 8601), with one result on each line. The sender chooses much of the text. It is limited to characters
 * that cannot pass for another result, even with a reader that ignores quotes.
 */
#include "smtp/sender_auth/checks.h"

enum { VALUE_BYTES_MAX = 255, REASON_BYTES_MAX = 120 };

static bool is_token(struct ph_bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] <= ' ' || text.ptr[i] >= 0x7F || strchr("()<>@,;:\\\"/[]?=", text.ptr[i]) != NULL) {
            return false;
        }
    }
    return text.len > 0;
}

static void put_quoted(struct ph_buf *out, struct ph_bytes text)
{
    ph_buf_byte(out, '"');
    for (size_t i = 0; i < text.len; i++) {
        const uint8_t c = text.ptr[i];
        ph_buf_byte(out, c < ' ' || c >= 0x7F || strchr("\"\\;=()", c) != NULL ? ' ' : c);
    }
    ph_buf_byte(out, '"');
}

/* An empty or overlong value is left out. */
static void put_property(struct ph_buf *out, const char *name, const char *value)
{
    const struct ph_bytes text = ph_bytes_str(value);
    const size_t at = ph_bytes_find(text, '@');
    if (text.len == 0 || text.len > VALUE_BYTES_MAX) {
        return;
    }
    ph_buf_printf(out, " %s=", name);
    const bool is_address =
        (at == 0 || is_token(ph_bytes_first(text, at))) && is_token(ph_bytes_from(text, at + 1));
    if (is_token(text) || is_address) {
        ph_buf_bytes(out, text);
    } else {
        put_quoted(out, text);
    }
}

static void put_result(struct ph_buf *out, const char *method, const char *result, const char *reason)
{
    ph_buf_printf(out, ";\r\n\t%s=%s", method, result);
    if (reason[0] != '\0') {
        ph_buf_str(out, " reason=");
        put_quoted(out, ph_bytes_first(ph_bytes_str(reason), REASON_BYTES_MAX));
    }
}

/* The local part is left out, because SPF does not authenticate it (RFC 8601 section 2.7.2). */
static void put_spf(struct ph_buf *out, const struct ph_spf_outcome *spf, const char *helo)
{
    const bool is_error = spf->result == PH_SPF_TEMPERROR || spf->result == PH_SPF_PERMERROR;
    put_result(out, "spf", ph_spf_result_name(spf->result), is_error ? spf->reason : "");
    put_property(out, spf->is_helo ? "smtp.helo" : "smtp.mailfrom",
                 spf->is_helo && spf->domain[0] == '\0' ? helo : spf->domain);
}

static void put_dkim(struct ph_buf *out, struct ph_dkim_results results)
{
    if (results.count == 0) {
        put_result(out, "dkim", "none", "");
    }
    for (unsigned i = 0; i < results.count; i++) {
        const struct ph_dkim_result *one = &results.items[i];
        const size_t start = out->len;
        put_result(out, "dkim", ph_dkim_status_name(one->status), one->reason);
        put_property(out, "header.d", one->domain);
        put_property(out, "header.i", one->identity);
        if (out->len - start > VALUE_BYTES_MAX) {
            ph_buf_str(out, "\r\n\t"); /* keeps the line under 998 bytes */
        }
        put_property(out, "header.s", one->selector);
        put_property(out, "header.a", one->algorithm);
        put_property(out, "header.b", one->signature);
    }
}

static void put_dmarc(struct ph_buf *out, const struct ph_sender_message *message)
{
    if (message->dmarc_count == 0 || message->has_unchecked_authors) {
        put_result(out, "dmarc", "permerror",
                   message->dmarc_count == 0 ? "no From address" : "too many From domains");
    }
    for (unsigned i = 0; i < message->dmarc_count; i++) {
        const struct ph_dmarc_outcome *one = &message->dmarc[i];
        put_result(out, "dmarc", ph_dmarc_result_name(one->result), one->reason);
        put_property(out, "header.from", one->author_domain);
        if (one->result == PH_DMARC_FAIL) {
            put_property(out, "policy.dmarc", ph_dmarc_policy_name(one->disposition));
        }
    }
}

void ph_sender_put_fields(const struct ph_sender_checks *checks, const char *helo, struct ph_buf *out)
{
    const struct ph_sender_auth *auth = checks->auth;
    const struct ph_sender_message *message = &checks->message;
    if (auth->checks_spf || message->dkim != NULL) {
        ph_buf_printf(out, "Authentication-Results: %s", auth->authserv_id);
        if (auth->checks_spf) {
            put_spf(out, &message->spf, helo);
        }
        if (message->dkim != NULL) {
            put_dkim(out, ph_dkim_check_results(message->dkim));
        }
        if (auth->checks_dmarc) {
            put_dmarc(out, message);
        }
        ph_buf_str(out, "\r\n");
    }
    for (size_t i = 0; i < checks->blocklist_count; i++) {
        const struct ph_dnsbl_answer *answer = &checks->blocklists[i];
        if (answer->result == PH_DNSBL_LISTED) {
            ph_buf_printf(out, "X-Blocklist: %s=%s\r\n", answer->zone, answer->code);
        }
    }
}
