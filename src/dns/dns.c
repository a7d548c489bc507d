/* SPDX-License-Identifier: Apache-2.0 */
#include "dns/dns.h"

#include <arpa/inet.h>
#include <arpa/nameser.h>
#include <errno.h>
#include <netdb.h>
#include <resolv.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/wait.h"
#include "dns/resolver.h"

enum { PATIENCE_SECONDS = 2, TRIES = 2, DEADLINE_SECONDS = 10, STRING_MAX = 255 };

struct ph_dns {
    struct ph_resolver *resolver; /* NULL: `state` is used */
    bool has_answered;
    const atomic_bool *is_canceled; /* may be NULL */
    struct __res_state state;
    uint8_t answer[PH_DNS_ANSWER_MAX];
};

int ph_dns_open(struct ph_resolver *resolver, struct ph_dns **out_dns, struct ph_error *err)
{
    struct ph_dns *dns = ph_zalloc(sizeof *dns);
    dns->resolver = resolver;
    if (resolver == NULL && res_ninit(&dns->state) != 0) {
        free(dns);
        return ph_fail(err, PH_EUNAVAILABLE, "cannot initialize the DNS resolver: check /etc/resolv.conf");
    }
    dns->state.retrans = PATIENCE_SECONDS;
    dns->state.retry = TRIES;
    *out_dns = dns;
    return PH_OK;
}

void ph_dns_close(struct ph_dns **dns)
{
    if (*dns != NULL && (*dns)->resolver != NULL) {
        ph_resolver_free(&(*dns)->resolver);
    } else if (*dns != NULL) {
        res_nclose(&(*dns)->state);
    }
    free(*dns);
    *dns = NULL;
}

void ph_dns_set_cancel(struct ph_dns *dns, const atomic_bool *is_canceled)
{
    dns->is_canceled = is_canceled;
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
static bool describe(struct ph_bytes message, enum ph_dns_type type, struct ph_bytes rdata, char *out)
{
    const uint8_t *data = rdata.ptr;
    size_t len = rdata.len;
    size_t name_at = type == PH_DNS_MX ? 2 : type == PH_DNS_SRV ? 6 : 0;
    out[0] = '\0';
    switch (type) {
    case PH_DNS_A: return len == 4 && inet_ntop(AF_INET, data, out, PH_DNS_TEXT_MAX) != NULL;
    case PH_DNS_AAAA: return len == 16 && inet_ntop(AF_INET6, data, out, PH_DNS_TEXT_MAX) != NULL;
    case PH_DNS_TXT: put_strings(data, len, out); return true;
    case PH_DNS_TLSA: put_hex(data, len, out); return true;
    default: break;
    }
    if (len <= name_at) {
        return false;
    }
    int used =
        type == PH_DNS_SRV ? snprintf(out, PH_DNS_TEXT_MAX, "%u ", (unsigned)(data[4] << 8 | data[5])) : 0;
    return dn_expand(message.ptr, message.ptr + message.len, data + name_at, out + used,
                     PH_DNS_TEXT_MAX - used) >= 0;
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
            describe(ph_bytes_of(answer, len), type, ph_bytes_of(ns_rr_rdata(record), ns_rr_rdlen(record)),
                     out_records->list[out_records->count])) {
            out_records->count++;
        }
    }
    return PH_OK;
}

bool ph_dns_has_authority(struct ph_bytes response, int type)
{
    ns_msg message;
    if (response.len > PH_DNS_ANSWER_MAX || ns_initparse(response.ptr, (int)response.len, &message) != 0) {
        return false;
    }
    ns_rr record;
    for (int i = 0; ns_parserr(&message, ns_s_ns, i, &record) == 0; i++) {
        if ((int)ns_rr_type(record) == type) {
            return true;
        }
    }
    return false;
}

bool ph_dns_has_signed_denial(struct ph_bytes response)
{
    return (ph_dns_has_authority(response, ns_t_nsec) || ph_dns_has_authority(response, ns_t_nsec3)) &&
           ph_dns_has_authority(response, ns_t_rrsig);
}

struct lookup {
    struct ph_wait done;
    struct ph_arena *arena;
    struct ph_dns_answer answer;
};

static void on_answer(void *ctx, const struct ph_dns_answer *answer)
{
    struct lookup *lookup = ctx;
    lookup->answer = ph_dns_answer_copy(answer, lookup->arena);
    ph_wait_done(&lookup->done, PH_OK);
}

/* Like ph_resolver_wait, with a shorter timeout, because a person is waiting. The resolver is stopped after it. */
static int ask_resolver(struct ph_dns *dns, const char *name, int type, struct ph_arena *arena,
                        struct ph_dns_answer *out_answer, struct ph_error *err)
{
    struct lookup lookup = {.arena = arena};
    ph_wait_init(&lookup.done);
    ph_resolver_find(dns->resolver, name, (enum ph_rr_type)type, on_answer, &lookup);
    bool is_done = false;
    for (int i = 0; !is_done && i < DEADLINE_SECONDS && (dns->is_canceled == NULL || !*dns->is_canceled);
         i++) {
        is_done = ph_wait_until(&lookup.done, ph_after_ms(1000));
    }
    if (!is_done) {
        ph_resolver_stop(dns->resolver);
        dns->has_answered = false;
    }
    (void)ph_wait_end(&lookup.done);
    *out_answer = lookup.answer;
    if (lookup.answer.status == PH_DNS_FAILED) {
        return dns->has_answered
                   ? ph_fail(err, PH_EBUSY, "the DNS lookup of %.160s failed: %s", name, lookup.answer.reason)
                   : ph_fail(err, PH_EUNAVAILABLE, "no DNS server answered the query for %.160s", name);
    }
    dns->has_answered = is_done;
    return lookup.answer.status == PH_DNS_BOGUS
               ? ph_fail(err, PH_ECORRUPT, "DNSSEC validation of %.100s failed: %s", name,
                         lookup.answer.reason)
               : PH_OK;
}

static int find_by_resolver(struct ph_dns *dns, const char *name, enum ph_dns_type type,
                            struct ph_dns_records *out_records, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_dns_answer answer;
    ph_arena_init(&arena, 0);
    int result = ask_resolver(dns, name, (int)type, &arena, &answer, err);
    for (unsigned i = 0; i < answer.record_count && out_records->count < PH_DNS_RECORDS_MAX; i++) {
        const struct ph_bytes rdata = answer.records[i];
        out_records->count += describe(rdata, type, rdata, out_records->list[out_records->count]) ? 1 : 0;
    }
    ph_arena_fini(&arena);
    return result;
}

int ph_dns_find(struct ph_dns *dns, const char *name, enum ph_dns_type type,
                struct ph_dns_records *out_records, struct ph_error *err)
{
    out_records->count = 0;
    if (dns->resolver != NULL) {
        return find_by_resolver(dns, name, type, out_records, err);
    }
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

void ph_dns_quote_text(struct ph_bytes text, struct ph_buf *out)
{
    ph_buf_byte(out, '"');
    for (size_t i = 0; i < text.len; i++) {
        const uint8_t c = text.ptr[i];
        if (i > 0 && i % STRING_MAX == 0) {
            ph_buf_str(out, "\" \"");
        }
        if (c < ' ' || c > '~' || c == '"' || c == '\\') {
            ph_buf_printf(out, "\\%03u", c);
        } else {
            ph_buf_byte(out, c);
        }
    }
    ph_buf_byte(out, '"');
}
