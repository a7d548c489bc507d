/* SPDX-License-Identifier: Apache-2.0 */
/* Tests one name server with the resolver's own liveness check and DNSSEC probe, on the caller's thread. */
#include <arpa/nameser.h>
#include <stdio.h>

#include "dns/upstream.h"

enum { STEP_TIMEOUT_MS = 10 * 1000 };

struct check {
    struct ph_upstream upstream;
    unsigned lookups; /* in flight */
    bool has_resolved;
};

/* Waits for events and processes them. Returns false once the deadline has passed. */
static bool process_until(struct ph_upstream *upstream, uint64_t deadline_ms)
{
    const uint64_t now_ms = ph_mono_ms(&ph_clock_system);
    struct pollfd fds[PH_UPSTREAM_FDS];
    ph_upstream_get_fds(upstream, fds);
    if (poll(fds, PH_UPSTREAM_FDS, now_ms < deadline_ms ? (int)(deadline_ms - now_ms) : 0) > 0) {
        ph_upstream_process(upstream, fds);
    }
    return now_ms < deadline_ms;
}

static bool replies(struct ph_upstream *upstream)
{
    const struct ph_liveness *liveness = &upstream->liveness;
    uint64_t next_tick_ms = 0;
    do {
        if (!process_until(upstream, next_tick_ms)) {
            ph_liveness_tick(&upstream->liveness, &upstream->server);
            next_tick_ms = ph_mono_ms(&ph_clock_system) + PH_LIVENESS_TICK_MS;
        }
    } while (liveness->silent_ticks > 0 && !liveness->is_down);
    return !liveness->is_down;
}

static void on_result(void *ctx, int status, struct ub_result *result)
{
    struct check *check = ctx;
    struct ph_bytes records[PH_DNS_ANSWER_RECORDS_MAX];
    const struct ph_dns_answer answer = ph_unbound_answer(status, result, records);
    check->has_resolved |= answer.status != PH_DNS_FAILED && !answer.is_unproven;
    check->lookups--;
    ub_resolve_free(result);
}

/* Either lookup is enough: NAME's own servers may be down, and an intranet may have no root zone. */
static bool resolves(struct check *check, const char *name)
{
    struct ub_ctx *context = check->upstream.plain;
    check->lookups += ub_resolve_async(context, name, ns_t_a, ns_c_in, check, on_result, NULL) == UB_NOERROR;
    check->lookups += ub_resolve_async(context, ".", ns_t_soa, ns_c_in, check, on_result, NULL) == UB_NOERROR;
    const uint64_t deadline_ms = ph_mono_ms(&ph_clock_system) + STEP_TIMEOUT_MS;
    while (!check->has_resolved && check->lookups > 0 && process_until(&check->upstream, deadline_ms)) {
    }
    return check->has_resolved;
}

static bool validates(struct ph_upstream *upstream)
{
    ph_upstream_probe(upstream);
    const uint64_t deadline_ms = ph_mono_ms(&ph_clock_system) + STEP_TIMEOUT_MS;
    while (upstream->probe_queries > 0 && process_until(upstream, deadline_ms)) {
    }
    return upstream->validation == PH_VALIDATION_WORKS;
}

int ph_name_server_check(const struct ph_name_server *server, const struct ph_resolver_options *options,
                         const char *name, struct ph_name_server_report *out_report, struct ph_error *err)
{
    const bool tests_dnssec = options->dnssec != PH_DNSSEC_OFF;
    struct ph_trust_anchor anchor = {0};
    struct check check = {0};
    struct ph_upstream *upstream = &check.upstream;
    *out_report = (struct ph_name_server_report){0};
    ph_upstream_init(upstream, server, options, tests_dnssec ? &anchor : NULL);
    int result = tests_dnssec ? ph_trust_anchor_read(options->trust_anchor_file, &anchor, err) : PH_OK;
    result = result == PH_OK ? ph_upstream_open(upstream, err) : result;
    if (result == PH_OK) {
        if (!replies(upstream)) {
            out_report->fault = PH_NAME_SERVER_SILENT;
        } else if (!resolves(&check, name)) {
            out_report->fault = PH_NAME_SERVER_FAILING;
        } else if (tests_dnssec && !validates(upstream)) {
            out_report->fault = PH_NAME_SERVER_NO_DNSSEC;
            snprintf(out_report->reason, sizeof out_report->reason, "%s",
                     upstream->probe_queries > 0 ? "it does not answer queries for DNSSEC records"
                                                 : upstream->probe_failure);
        }
    }
    ph_upstream_fini(upstream);
    return result;
}
