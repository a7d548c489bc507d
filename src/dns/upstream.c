/* SPDX-License-Identifier: Apache-2.0 */
/*
 * There are two contexts: one validates and one does not. Through a forwarder that strips signatures, or on a network
 * without the signed root, every answer is bogus. A probe of two queries detects that:
 *
 * - The keys of the trust anchor's zone must validate.
 * - The reply for a name that does not exist must have a signed proof. This query uses the plain context, which never sets
 *   the CD bit. systemd-resolved 252 returns signatures only with that bit, and libunbound sets it only when it retries.
 *   That is enough to validate the keys, but not the absence of a TLSA record.
 */
#include "dns/upstream.h"

#include <arpa/nameser.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/problems.h"
#include "dns/dns.h"

enum { PROBE_INTERVAL_MS = 60 * 1000 };

void ph_upstream_init(struct ph_upstream *upstream, const struct ph_name_server *server,
                      const struct ph_resolver_options *options, const struct ph_trust_anchor *anchor)
{
    *upstream = (struct ph_upstream){
        .server = *server, .options = options, .anchor = anchor, .liveness = PH_LIVENESS_INIT};
}

int ph_upstream_open(struct ph_upstream *upstream, struct ph_error *err)
{
    int result = PH_OK;
    if (upstream->anchor != NULL && upstream->validating == NULL) {
        result = ph_unbound_open(upstream->options, &upstream->server, upstream->anchor,
                                 &upstream->validating, err);
    }
    if (result == PH_OK && upstream->plain == NULL) {
        result = ph_unbound_open(upstream->options, &upstream->server, NULL, &upstream->plain, err);
    }
    return result;
}

void ph_upstream_fini(struct ph_upstream *upstream)
{
    ph_unbound_close(&upstream->validating);
    ph_unbound_close(&upstream->plain);
    ph_liveness_fini(&upstream->liveness);
}

void ph_upstream_get_fds(const struct ph_upstream *upstream, struct pollfd out_fds[PH_UPSTREAM_FDS])
{
    const int fds[] = {upstream->liveness.fd, upstream->plain == NULL ? -1 : ub_fd(upstream->plain),
                       upstream->validating == NULL ? -1 : ub_fd(upstream->validating)};
    for (size_t i = 0; i < PH_UPSTREAM_FDS; i++) {
        out_fds[i] = (struct pollfd){.fd = fds[i], .events = POLLIN};
    }
}

void ph_upstream_process(struct ph_upstream *upstream, const struct pollfd fds[PH_UPSTREAM_FDS])
{
    if (fds[0].revents != 0) {
        ph_liveness_read(&upstream->liveness);
    }
    if (fds[1].revents != 0) {
        (void)ub_process(upstream->plain);
    }
    if (fds[2].revents != 0) {
        (void)ub_process(upstream->validating);
    }
}

/* ---- The probe ---- */

static void end_probe_query(struct ph_upstream *upstream, struct ub_result *result)
{
    ub_resolve_free(result);
    if (--upstream->probe_queries > 0) {
        return;
    }
    upstream->probes_ended++;
    upstream->next_probe_ms = ph_mono_ms(&ph_clock_system) + PROBE_INTERVAL_MS;
    if (!upstream->has_valid_keys) {
        return;
    }
    if (!upstream->has_signed_denial) {
        snprintf(upstream->probe_failure, sizeof upstream->probe_failure,
                 "it returns no signed proof for a name that does not exist");
        return;
    }
    ph_problem_clear(upstream->options->log, PH_PROBLEM_DNSSEC, upstream->server.name);
    if (upstream->validation == PH_VALIDATION_UNAVAILABLE) {
        ph_log_event(upstream->options->log, PH_LOG_INFO, "dnssec-available",
                     "DNSSEC validation works now through the name server %s", upstream->server.name);
    }
    upstream->validation = PH_VALIDATION_WORKS;
}

static void on_keys(void *ctx, int status, struct ub_result *result)
{
    struct ph_upstream *upstream = ctx;
    struct ph_bytes records[PH_DNS_ANSWER_RECORDS_MAX];
    const struct ph_dns_answer answer = ph_unbound_answer(status, result, records);
    upstream->has_valid_keys = answer.is_secure;
    if (!answer.is_secure) {
        snprintf(upstream->probe_failure, sizeof upstream->probe_failure,
                 "cannot validate the keys of zone \"%.40s\": %.120s", upstream->anchor->zone,
                 ph_dns_is_failure(&answer) ? answer.reason : "the answer is not signed");
    }
    end_probe_query(upstream, result);
}

static void on_denial(void *ctx, int status, struct ub_result *result)
{
    struct ph_upstream *upstream = ctx;
    upstream->has_signed_denial =
        status == UB_NOERROR && result->answer_packet != NULL &&
        ph_dns_has_signed_denial(ph_bytes_of(result->answer_packet, (size_t)result->answer_len));
    end_probe_query(upstream, result);
}

static void send_probe_query(struct ph_upstream *upstream, struct ub_ctx *context, const char *name,
                             enum ph_rr_type type, ub_callback_type done)
{
    const int status = ub_resolve_async(context, name, (int)type, ns_c_in, upstream, done, NULL);
    if (status != UB_NOERROR) {
        done(upstream, status, NULL);
    }
}

void ph_upstream_probe(struct ph_upstream *upstream)
{
    if (upstream->validation == PH_VALIDATION_WORKS || upstream->probe_queries > 0 ||
        (upstream->validation == PH_VALIDATION_UNAVAILABLE &&
         ph_mono_ms(&ph_clock_system) < upstream->next_probe_ms)) {
        return;
    }
    /* The name is random, so that no cache has a reply that another client obtained with other flags. */
    uint64_t random = 0;
    ph_rand_fill(&ph_rand_system, &random, sizeof random);
    const char *zone = upstream->anchor->zone;
    char name[PH_HOST_NAME_MAX + 64];
    snprintf(name, sizeof name, "_25._tcp.probe-%016" PRIx64 ".%s", random, zone[0] == '.' ? "" : zone);
    upstream->probe_queries = 2;
    send_probe_query(upstream, upstream->validating, zone, PH_RR_DNSKEY, on_keys);
    send_probe_query(upstream, upstream->plain, name, PH_RR_TLSA, on_denial);
}

void ph_upstream_mark_unavailable(struct ph_upstream *upstream)
{
    upstream->validation = PH_VALIDATION_UNAVAILABLE;
    const bool defers = upstream->options->dnssec == PH_DNSSEC_REQUIRE;
    char text[sizeof upstream->probe_failure + PH_ADDRESS_TEXT_MAX + 192];
    (void)snprintf(
        text, sizeof text,
        "%s: DNSSEC does not work through the name server %s (%s); set dns.resolvers to a resolver "
        "that returns DNSSEC records",
        defers ? "mail is deferred because dns.dnssec is require" : "mail is sent without DANE",
        upstream->server.name, upstream->probe_failure);
    ph_problem_raise(upstream->options->log,
                     &(struct ph_problem){PH_PROBLEM_DNSSEC, text, upstream->server.name,
                                          .severity = defers ? PH_SEVERITY_WARNING : PH_SEVERITY_USUAL});
    if (!upstream->has_warned) {
        ph_log_event(upstream->options->log, PH_LOG_WARNING, "dnssec-unavailable", "%s", text);
    }
    upstream->has_warned = true;
}
