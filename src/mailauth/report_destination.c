/* SPDX-License-Identifier: Apache-2.0 */
/* Without the verification, any domain could have this server mail reports to a victim. */
#include "mailauth/report_destination.h"

#include <stdio.h>

#include "base/local.h"
#include "base/wait.h"
#include "dns/rdata.h"
#include "mailauth/record.h"
#include "mailauth/tags.h"

enum { ADDRESS_MAX = 512, LOCAL_PART_MAX = 128, RECORD_MAX = 4096 };

/* ---- URIs ---- */

static int hex_value(uint8_t c)
{
    const char lower = ph_ascii_lower((char)c);
    if (lower >= 'a' && lower <= 'f') {
        return lower - 'a' + 10;
    }
    return c >= '0' && c <= '9' ? c - '0' : -1;
}

static bool percent_decode(struct ph_bytes text, struct ph_buf *out)
{
    for (size_t i = 0; i < text.len; i++) {
        int value = text.ptr[i];
        if (value == '%') {
            if (i + 2 >= text.len || hex_value(text.ptr[i + 1]) < 0 || hex_value(text.ptr[i + 2]) < 0) {
                return false;
            }
            value = hex_value(text.ptr[i + 1]) * 16 + hex_value(text.ptr[i + 2]);
            i += 2;
        }
        if (value == 0) {
            return false;
        }
        ph_buf_byte(out, (uint8_t)value);
    }
    return !out->has_overflowed;
}

/* Accepts a dot-atom without % and !, with which a relay might route the report to a host that was not verified. */
static bool is_local_part(struct ph_bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        const uint8_t c = text.ptr[i];
        const bool is_inner_dot = c == '.' && i > 0 && i + 1 < text.len && text.ptr[i - 1] != '.';
        if (!is_inner_dot && !ph_dkim_is_alphanumeric(c) && strchr("#$&'*+-/=?^_`{|}~", c) == NULL) {
            return false;
        }
    }
    return text.len > 0 && text.len <= LOCAL_PART_MAX;
}

static bool split_address(struct ph_bytes text, struct ph_arena *arena, struct ph_report_address *out_address)
{
    const struct ph_bytes local = ph_bytes_first(text, ph_bytes_find(text, '@'));
    const char *ascii = "";
    if (!is_local_part(local) ||
        ph_dkim_ascii_domain(ph_bytes_from(text, local.len + 1), arena, &ascii, NULL) != PH_OK ||
        !ph_host_name_is_valid(ph_bytes_str(ascii))) {
        return false;
    }
    char *host = ph_arena_strdup(arena, ph_bytes_str(ascii));
    for (char *at = host; *at != '\0'; at++) {
        *at = ph_ascii_lower(*at);
    }
    out_address->host = host;
    out_address->address = ph_arena_printf(arena, "%s@%s", ph_arena_strdup(arena, local), host);
    return true;
}

bool ph_report_address_parse(struct ph_bytes uri, struct ph_arena *arena,
                             struct ph_report_address *out_address)
{
    const struct ph_bytes scheme = PH_BYTES("mailto:");
    const struct ph_bytes path = ph_bytes_from(ph_bytes_first(uri, ph_bytes_find(uri, '?')), scheme.len);
    PH_LOCAL_BUF(text, ADDRESS_MAX);
    return ph_bytes_istarts(uri, scheme) && percent_decode(path, &text) &&
           split_address(ph_buf_view(&text), arena, out_address);
}

/* ---- Verification ---- */

struct organization {
    struct ph_wait wait;
    char name[PH_HOST_NAME_MAX];
};

static void on_organization(void *ctx, const char *name)
{
    struct organization *organization = ctx;
    snprintf(organization->name, sizeof organization->name, "%s", name == NULL ? "" : name);
    ph_wait_done(&organization->wait, name == NULL ? PH_EUNAVAILABLE : PH_OK);
}

static int find_organization(struct ph_resolver *resolver, const char *domain,
                             struct organization *out_organization, struct ph_error *err)
{
    ph_wait_init(&out_organization->wait);
    ph_dmarc_find_organization(resolver, domain, on_organization, out_organization);
    return ph_wait_end(&out_organization->wait) == PH_OK
               ? PH_OK
               : ph_fail(err, PH_EUNAVAILABLE, "cannot look up the organizational domain of %.160s", domain);
}

/* Replaces the recipients by those that the destination names in its own record, which must be at the same HOST. */
static int redirect(const struct ph_dmarc_record *record, const char *host, struct ph_arena *arena,
                    struct ph_report_recipients *recipients, struct ph_error *err)
{
    recipients->count = 0;
    for (unsigned i = 0; i < record->rua_count; i++) {
        struct ph_report_address other;
        if (!ph_report_address_parse(ph_bytes_str(record->rua[i]), arena, &other)) {
            continue;
        }
        if (strcmp(other.host, host) != 0) {
            return ph_fail(err, PH_EDENIED, "%.160s redirects reports to another host", host);
        }
        recipients->addresses[recipients->count++] = other.address;
    }
    return recipients->count > 0
               ? PH_OK
               : ph_fail(err, PH_EINVALID, "%.160s redirects reports to no usable mailto: URI", host);
}

static int check_consent(struct ph_resolver *resolver, const char *policy_domain, const char *host,
                         struct ph_arena *arena, struct ph_report_recipients *recipients,
                         struct ph_error *err)
{
    const char *name = ph_arena_printf(arena, "%s._report._dmarc.%s", policy_domain, host);
    struct ph_dns_answer answer = {.status = PH_DNS_NO_DOMAIN};
    if (strlen(name) <= PH_DKIM_NAME_MAX) {
        ph_resolver_wait(resolver, name, PH_RR_TXT, arena, &answer);
    }
    if (ph_dns_is_failure(&answer)) {
        return ph_fail(err, PH_EUNAVAILABLE, "cannot look up %.120s: %.100s", name, answer.reason);
    }
    PH_LOCAL_BUF(text, RECORD_MAX);
    struct ph_dmarc_record record = {0};
    bool has_agreed = false;
    bool redirects = false;
    for (unsigned i = 0; i < answer.record_count && !redirects; i++) {
        if (ph_rdata_txt(answer.records[i], &text) &&
            ph_dmarc_record_parse(ph_buf_view(&text), arena, &record)) {
            has_agreed = true;
            redirects = record.rua_count > 0;
        }
    }
    if (!has_agreed) {
        return ph_fail(err, PH_EDENIED, "the external destination has no DMARC record at %.180s", name);
    }
    return redirects ? redirect(&record, host, arena, recipients, err) : PH_OK;
}

int ph_report_recipients_find(struct ph_resolver *resolver, const char *policy_domain, struct ph_bytes uri,
                              struct ph_arena *arena, struct ph_report_recipients *out_recipients,
                              struct ph_error *err)
{
    struct ph_report_address target;
    if (!ph_report_address_parse(uri, arena, &target)) {
        return ph_fail(err, PH_EINVALID, "expected a mailto: URI with one address");
    }
    *out_recipients = (struct ph_report_recipients){{target.address}, 1};
    if (strcmp(target.host, policy_domain) == 0) {
        return PH_OK;
    }
    struct organization owner;
    struct organization consumer;
    PH_TRY(find_organization(resolver, policy_domain, &owner, err));
    PH_TRY(find_organization(resolver, target.host, &consumer, err));
    if (strcmp(owner.name, consumer.name) == 0) {
        return PH_OK;
    }
    return check_consent(resolver, policy_domain, target.host, arena, out_recipients, err);
}
