/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The resolver on libunbound. One thread makes all calls into the library, so only its inbox needs a lock.
 *
 * There are two contexts: one validates and one does not. With a forwarder that strips signatures, or on a network
 * without the signed root, every answer is bogus. In mode `auto` the first lookup therefore waits for a probe, which
 * validates the keys of the trust anchor's zone. If the probe fails, lookups use the plain context, and the probe is repeated.
 * After one success validation stays on, so that an attacker cannot turn it off by failing a later probe.
 */
#include <arpa/nameser.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/queue.h>
#include <unistd.h>

#include "base/mem.h"
#include "dns/unbound-private.h"

enum { PROBE_INTERVAL_MS = 60 * 1000 };

struct query {
    TAILQ_ENTRY(query) link;
    struct unbound *unbound;
    ph_dns_done *done;
    void *ctx;
    enum ph_rr_type type;
    bool skips_validation;
    bool follows_failed_probe;
    char name[];
};
TAILQ_HEAD(queries, query);

enum validation {
    VALIDATION_UNKNOWN,
    VALIDATION_WORKS,
    VALIDATION_UNAVAILABLE, /* the probe failed, although other names resolve */
};

struct unbound {
    struct ph_resolver resolver;
    const struct ph_log *log;
    struct ph_trust_anchor anchor;
    bool requires_validation;
    int wake_fd;
    pthread_t thread;
    bool has_thread;

    pthread_mutex_t lock;
    struct queries inbox;
    bool is_stopped;

    /* Only the thread uses the rest. */
    struct ub_ctx *plain;
    struct ub_ctx *validating; /* NULL: DNSSEC is off */
    struct queries sent;
    struct queries awaiting_probe;
    enum validation validation;
    bool is_probing;
    uint64_t next_probe_ms;
    char probe_failure[200];
};

static void fail_query(struct query *query, const char *reason)
{
    query->done(query->ctx, &(struct ph_dns_answer){.status = PH_DNS_FAILED, .reason = reason});
    free(query);
}

static struct query *take_first(struct queries *queries)
{
    struct query *query = TAILQ_FIRST(queries);
    if (query != NULL) {
        TAILQ_REMOVE(queries, query, link);
    }
    return query;
}

/* ---- Answers ---- */

static struct ph_dns_answer convert(int status, const struct ub_result *result,
                                    struct ph_bytes records[PH_DNS_ANSWER_RECORDS_MAX])
{
    if (status != UB_NOERROR) {
        return (struct ph_dns_answer){.status = PH_DNS_FAILED, .reason = ub_strerror(status)};
    }
    if (result->bogus) {
        return (struct ph_dns_answer){.status = PH_DNS_BOGUS,
                                      .reason = result->why_bogus != NULL ? result->why_bogus
                                                                          : "validation failure"};
    }
    if (result->rcode != ns_r_noerror && result->rcode != ns_r_nxdomain) {
        return (struct ph_dns_answer){.status = PH_DNS_FAILED, .reason = "timeout or server failure"};
    }
    struct ph_dns_answer answer = {
        .status = result->nxdomain ? PH_DNS_NO_DOMAIN : PH_DNS_NO_DATA,
        .is_secure = result->secure != 0,
        .ttl_seconds = result->ttl > 0 ? (uint32_t)result->ttl : 0,
        .alias_target = result->canonname,
        .reason = "",
        .records = records,
    };
    for (unsigned i = 0; result->havedata && result->data[i] != NULL && i < PH_DNS_ANSWER_RECORDS_MAX; i++) {
        records[answer.record_count++] = ph_bytes_of(result->data[i], (size_t)result->len[i]);
        answer.status = PH_DNS_FOUND;
    }
    return answer;
}

static void mark_unavailable(struct unbound *unbound)
{
    if (unbound->validation != VALIDATION_UNKNOWN) {
        return;
    }
    unbound->validation = VALIDATION_UNAVAILABLE;
    ph_log_event(
        unbound->log, PH_LOG_WARNING, "dnssec-unavailable",
        "%s: cannot validate the keys of zone \"%s\" (%s); set dns.resolvers to a resolver that returns DNSSEC records",
        unbound->requires_validation ? "mail is deferred because dns.dnssec is require"
                                     : "mail is sent without DANE",
        unbound->anchor.zone, unbound->probe_failure);
}

static void on_result(void *ctx, int status, struct ub_result *result)
{
    struct query *query = ctx;
    struct ph_bytes records[PH_DNS_ANSWER_RECORDS_MAX];
    const struct ph_dns_answer answer = convert(status, result, records);
    TAILQ_REMOVE(&query->unbound->sent, query, link);
    /* During a complete outage the probe fails too, which says nothing about DNSSEC. */
    if (query->follows_failed_probe && answer.status != PH_DNS_FAILED) {
        mark_unavailable(query->unbound);
    }
    query->done(query->ctx, &answer);
    free(query);
    ub_resolve_free(result);
}

static void send_query(struct unbound *unbound, struct query *query)
{
    const bool validates = unbound->validating != NULL && !query->skips_validation &&
                           (unbound->requires_validation || unbound->validation == VALIDATION_WORKS);
    const int status = ub_resolve_async(validates ? unbound->validating : unbound->plain, query->name,
                                        (int)query->type, ns_c_in, query, on_result, NULL);
    if (status != UB_NOERROR) {
        fail_query(query, ub_strerror(status));
        return;
    }
    TAILQ_INSERT_TAIL(&unbound->sent, query, link);
}

/* ---- The probe ---- */

static void on_probe_result(void *ctx, int status, struct ub_result *result)
{
    struct unbound *unbound = ctx;
    struct ph_bytes records[PH_DNS_ANSWER_RECORDS_MAX];
    const struct ph_dns_answer answer = convert(status, result, records);
    unbound->is_probing = false;
    unbound->next_probe_ms = ph_mono_ms(&ph_clock_system) + PROBE_INTERVAL_MS;
    snprintf(unbound->probe_failure, sizeof unbound->probe_failure, "%s",
             ph_dns_is_failure(&answer) ? answer.reason : "the answer is not signed");
    if (answer.is_secure) {
        if (unbound->validation == VALIDATION_UNAVAILABLE) {
            ph_log_event(unbound->log, PH_LOG_INFO, "dnssec-available", "DNSSEC validation works now");
        }
        unbound->validation = VALIDATION_WORKS;
    }
    for (struct query *query; (query = take_first(&unbound->awaiting_probe)) != NULL;) {
        query->follows_failed_probe = !answer.is_secure;
        send_query(unbound, query);
    }
    ub_resolve_free(result);
}

static void start_probe(struct unbound *unbound)
{
    if (unbound->is_probing) {
        return;
    }
    unbound->is_probing = true;
    const int status = ub_resolve_async(unbound->validating, unbound->anchor.zone, PH_RR_DNSKEY, ns_c_in,
                                        unbound, on_probe_result, NULL);
    if (status != UB_NOERROR) {
        on_probe_result(unbound, status, NULL);
    }
}

static void dispatch(struct unbound *unbound, struct query *query)
{
    const bool wants_validation = unbound->validating != NULL && !query->skips_validation;
    if (wants_validation && unbound->validation == VALIDATION_UNKNOWN) {
        TAILQ_INSERT_TAIL(&unbound->awaiting_probe, query, link);
        start_probe(unbound);
        return;
    }
    if (wants_validation && unbound->validation == VALIDATION_UNAVAILABLE &&
        ph_mono_ms(&ph_clock_system) >= unbound->next_probe_ms) {
        start_probe(unbound);
    }
    send_query(unbound, query);
}

/* ---- The thread ---- */

/* Returns false once the resolver is stopped. */
static bool drain_inbox(struct unbound *unbound)
{
    eventfd_t ignored;
    (void)eventfd_read(unbound->wake_fd, &ignored);
    struct queries batch = TAILQ_HEAD_INITIALIZER(batch);
    pthread_mutex_lock(&unbound->lock);
    const bool is_stopped = unbound->is_stopped;
    if (!is_stopped) {
        TAILQ_CONCAT(&batch, &unbound->inbox, link);
    }
    pthread_mutex_unlock(&unbound->lock);
    for (struct query *query; (query = take_first(&batch)) != NULL;) {
        dispatch(unbound, query);
    }
    return !is_stopped;
}

static void *run(void *ctx)
{
    struct unbound *unbound = ctx;
    struct ub_ctx *const contexts[] = {unbound->plain, unbound->validating};
    struct pollfd fds[] = {
        {.fd = ub_fd(contexts[0]), .events = POLLIN},
        {.fd = contexts[1] == NULL ? -1 : ub_fd(contexts[1]), .events = POLLIN},
        {.fd = unbound->wake_fd, .events = POLLIN},
    };
    (void)pthread_setname_np(pthread_self(), "ph-dns");
    while (drain_inbox(unbound)) {
        if (poll(fds, 3, -1) <= 0) {
            continue;
        }
        for (size_t i = 0; i < 2; i++) {
            if (fds[i].revents != 0) {
                (void)ub_process(contexts[i]);
            }
        }
    }
    return NULL;
}

/* ---- The interface ---- */

static void ask(struct ph_resolver *resolver, const struct ph_dns_question *question, ph_dns_done *done,
                void *ctx)
{
    struct unbound *unbound = (struct unbound *)resolver;
    const size_t size = strlen(question->name) + 1;
    struct query *query = ph_alloc(sizeof *query + size);
    *query = (struct query){.unbound = unbound,
                            .done = done,
                            .ctx = ctx,
                            .type = question->type,
                            .skips_validation = question->skips_validation};
    memcpy(query->name, question->name, size);
    pthread_mutex_lock(&unbound->lock);
    const bool is_stopped = unbound->is_stopped;
    if (!is_stopped) {
        TAILQ_INSERT_TAIL(&unbound->inbox, query, link);
        (void)eventfd_write(unbound->wake_fd, 1);
    }
    pthread_mutex_unlock(&unbound->lock);
    if (is_stopped) {
        fail_query(query, "the server is stopping");
    }
}

static void stop(struct ph_resolver *resolver)
{
    struct unbound *unbound = (struct unbound *)resolver;
    pthread_mutex_lock(&unbound->lock);
    unbound->is_stopped = true;
    pthread_mutex_unlock(&unbound->lock);
    if (unbound->has_thread) {
        (void)eventfd_write(unbound->wake_fd, 1);
        pthread_join(unbound->thread, NULL);
        unbound->has_thread = false;
    }
    /* Deleting a context drops its queries without calling back. */
    ub_ctx_delete(unbound->validating);
    ub_ctx_delete(unbound->plain);
    unbound->validating = NULL;
    unbound->plain = NULL;
    TAILQ_CONCAT(&unbound->sent, &unbound->awaiting_probe, link);
    TAILQ_CONCAT(&unbound->sent, &unbound->inbox, link);
    for (struct query *query; (query = take_first(&unbound->sent)) != NULL;) {
        fail_query(query, "the server is stopping");
    }
}

static void destroy(struct ph_resolver *resolver)
{
    struct unbound *unbound = (struct unbound *)resolver;
    if (unbound->wake_fd >= 0) {
        close(unbound->wake_fd);
    }
    pthread_mutex_destroy(&unbound->lock);
    free(unbound);
}

static int open_validating(struct unbound *unbound, const struct ph_resolver_options *options,
                           struct ph_error *err)
{
    struct ph_error reason = {0};
    const int result = ph_trust_anchor_read(options->trust_anchor_file, &unbound->anchor, &reason);
    if (result == PH_OK) {
        return ph_unbound_open(options, &unbound->anchor, &unbound->validating, err);
    }
    if (result != PH_ENOTFOUND || unbound->requires_validation) {
        return ph_fail(err, result, "%s", reason.text);
    }
    ph_log_event(unbound->log, PH_LOG_WARNING, "dnssec-unavailable",
                 "mail is sent without DANE: %s; install the package dns-root-data", reason.text);
    return PH_OK;
}

static int start(struct unbound *unbound, const struct ph_resolver_options *options, struct ph_error *err)
{
    if (unbound->wake_fd < 0) {
        return ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot start the DNS resolver");
    }
    int result = options->dnssec == PH_DNSSEC_OFF ? PH_OK : open_validating(unbound, options, err);
    result = result == PH_OK ? ph_unbound_open(options, NULL, &unbound->plain, err) : result;
    if (result != PH_OK) {
        return result;
    }
    const int errnum = pthread_create(&unbound->thread, NULL, run, unbound);
    unbound->has_thread = errnum == 0;
    return errnum == 0
               ? PH_OK
               : ph_fail_errno(err, PH_EUNAVAILABLE, errnum, "cannot start the DNS resolver's thread");
}

int ph_resolver_new(const struct ph_resolver_options *options, struct ph_resolver **out_resolver,
                    struct ph_error *err)
{
    struct unbound *unbound = ph_zalloc(sizeof *unbound);
    unbound->resolver = (struct ph_resolver){.ask = ask, .stop = stop, .destroy = destroy};
    unbound->log = options->log;
    unbound->requires_validation = options->dnssec == PH_DNSSEC_REQUIRE;
    pthread_mutex_init(&unbound->lock, NULL);
    TAILQ_INIT(&unbound->inbox);
    TAILQ_INIT(&unbound->sent);
    TAILQ_INIT(&unbound->awaiting_probe);
    unbound->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    *out_resolver = &unbound->resolver;
    const int result = start(unbound, options, err);
    if (result != PH_OK) {
        ph_resolver_free(out_resolver);
    }
    return result;
}
