/* SPDX-License-Identifier: Apache-2.0 */
#include "dns/dns.h"

#include <arpa/inet.h>
#include <arpa/nameser.h>
#include <netdb.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

enum { PATIENCE_SECONDS = 2, TRIES = 2 };

int ph_dns_open(struct ph_dns *dns, struct ph_error *err)
{
    *dns = (struct ph_dns){0};
    if (res_ninit(&dns->state) != 0) {
        return ph_fail(err, PH_EUNAVAILABLE, "cannot initialize the DNS resolver: check /etc/resolv.conf");
    }
    dns->state.retrans = PATIENCE_SECONDS;
    dns->state.retry = TRIES;
    return PH_OK;
}

void ph_dns_close(struct ph_dns *dns)
{
    res_nclose(&dns->state);
}

/* Character strings, each behind its length, as one text. */
static void put_strings(const uint8_t *data, size_t len, char *out)
{
    size_t at = 0;
    for (size_t i = 0; i < len; i += 1U + data[i]) {
        size_t left = len - i - 1;
        size_t count = data[i] < left ? data[i] : left;
        count = count < PH_DNS_TEXT_MAX - 1 - at ? count : PH_DNS_TEXT_MAX - 1 - at;
        memcpy(out + at, data + i + 1, count);
        at += count;
    }
    out[at] = '\0';
}

static void put_hex(const uint8_t *data, size_t len, char *out)
{
    for (size_t i = 0; i < len && 2 * i + 2 < PH_DNS_TEXT_MAX; i++) {
        snprintf(out + 2 * i, 3, "%02x", data[i]);
    }
}

/* False: it says nothing that can be shown. */
static bool describe(const ns_msg *message, const ns_rr *record, char *out)
{
    const uint8_t *data = ns_rr_rdata(*record);
    size_t len = ns_rr_rdlen(*record);
    size_t name_at = ns_rr_type(*record) == ns_t_mx ? 2 : 0;
    out[0] = '\0';
    switch ((int)ns_rr_type(*record)) {
    case PH_DNS_A: return len == 4 && inet_ntop(AF_INET, data, out, PH_DNS_TEXT_MAX) != NULL;
    case PH_DNS_AAAA: return len == 16 && inet_ntop(AF_INET6, data, out, PH_DNS_TEXT_MAX) != NULL;
    case PH_DNS_TXT: put_strings(data, len, out); return true;
    case PH_DNS_TLSA: put_hex(data, len, out); return true;
    default:
        return len > name_at && dn_expand(ns_msg_base(*message), ns_msg_end(*message), data + name_at, out,
                                          PH_DNS_TEXT_MAX) >= 0;
    }
}

int ph_dns_read(const uint8_t *answer, size_t len, enum ph_dns_type type, struct ph_dns_records *out_records,
                struct ph_error *err)
{
    ns_msg message;
    out_records->count = 0;
    if (len > PH_DNS_ANSWER_MAX || ns_initparse(answer, (int)len, &message) != 0) {
        return ph_fail(err, PH_EUNAVAILABLE, "malformed DNS response");
    }
    for (int i = 0; i < ns_msg_count(message, ns_s_an) && out_records->count < PH_DNS_RECORDS_MAX; i++) {
        ns_rr record;
        if (ns_parserr(&message, ns_s_an, i, &record) == 0 && (int)ns_rr_type(record) == (int)type &&
            describe(&message, &record, out_records->list[out_records->count])) {
            out_records->count++;
        }
    }
    return PH_OK;
}

int ph_dns_find(struct ph_dns *dns, const char *name, enum ph_dns_type type,
                struct ph_dns_records *out_records, struct ph_error *err)
{
    out_records->count = 0;
    int len = res_nquery(&dns->state, name, ns_c_in, (int)type, dns->answer, sizeof dns->answer);
    if (len < 0) {
        int why = dns->state.res_h_errno;
        return why == HOST_NOT_FOUND || why == NO_DATA
                   ? PH_OK
                   : ph_fail(err, PH_EUNAVAILABLE, "no DNS server answered the query for %.160s", name);
    }
    struct ph_error reason;
    int result = ph_dns_read(dns->answer, (size_t)len, type, out_records, &reason);
    return result == PH_OK ? PH_OK : ph_fail(err, result, "%.160s: %s", name, reason.text);
}

int ph_dns_find_names(struct ph_dns *dns, const char *address, struct ph_dns_records *out_records,
                      struct ph_error *err)
{
    uint8_t ip[16];
    char name[80] = "";
    size_t at = 0;
    if (inet_pton(AF_INET, address, ip) == 1) {
        snprintf(name, sizeof name, "%u.%u.%u.%u.in-addr.arpa", ip[3], ip[2], ip[1], ip[0]);
    } else if (inet_pton(AF_INET6, address, ip) == 1) {
        for (int i = 15; i >= 0; i--) {
            at += (size_t)snprintf(name + at, sizeof name - at, "%x.%x.", ip[i] & 15U, ip[i] >> 4U);
        }
        snprintf(name + at, sizeof name - at, "ip6.arpa");
    }
    return ph_dns_find(dns, name, PH_DNS_PTR, out_records, err);
}
