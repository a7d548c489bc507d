/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The resolver on libunbound. One thread makes all calls into the library, so only its inbox needs a lock.
 *
 * libunbound spreads queries over its forwarders at random, but resolv.conf(5) promises an order. Each name server
 * therefore has its own contexts (dns/upstream.h), and a query makes one attempt for each server that it needs. The next
 * server is asked when an attempt fails or is overdue, or when its server is down. The first usable answer ends the query.
 */
#include <arpa/nameser.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/queue.h>
#include <unistd.h>

#include "base/local.h"
#include "base/mem.h"
#include "base/problems.h"
#include "base/thread.h"
#include "dns/upstream.h"

/* libunbound repeats a query after five seconds. Waiting longer keeps one lost packet from changing which server answers. */
enum { OVERDUE_MS = 6000 };

enum attempt_state { ATTEMPT_NONE, ATTEMPT_AWAITS_PROBE, ATTEMPT_SENT, ATTEMPT_ENDED };

struct attempt {
    struct query *query;
    enum attempt_state state;
    bool is_validated;
    unsigned probes_ended; /* the server's count when the attempt began */
    uint64_t since_ms;     /* in this state */
};

struct query {
    TAILQ_ENTRY(query) link;
    struct unbound *unbound;
    ph_dns_done
        *done; /* NULL once it was called; the query is freed when libunbound has returned all attempts */
    void *ctx;
    char *name;
    enum ph_rr_type type;
    bool wants_validation;
    enum ph_dns_status failure; /* of the first attempt that failed */
    char *failure_reason;
    struct attempt attempts[]; /* one for each server */
};
TAILQ_HEAD(queries, query);

struct server {
    struct ph_upstream upstream;
    bool is_down; /* as logged, and as the queries know it */
    unsigned probes_ended;
};

struct unbound {
    struct ph_resolver resolver;
    struct ph_arena arena;
    struct ph_resolver_options options;
    struct ph_trust_anchor anchor;
    bool has_anchor;
    const char *anchor_problem; /* why an anchor is wanted but missing; else NULL */
    unsigned server_count;
    int wake_fd;
    struct ph_thread thread;

    pthread_mutex_t lock;
    struct queries inbox;
    bool is_stopped;

    /* Only the thread uses the rest. */
    struct server *servers;
    struct queries running;
};

static void complete(struct query *query, const struct ph_dns_answer *answer)
{
    ph_dns_done *done = query->done;
    query->done = NULL;
    if (done != NULL) {
        done(query->ctx, answer);
    }
}

static void free_query(struct query *query)
{
    free(query->failure_reason);
    free(query->name);
    free(query);
}

static void abort_query(struct query *query)
{
    complete(query, &(struct ph_dns_answer){.status = PH_DNS_FAILED, .reason = "the server is stopping"});
    free_query(query);
}

static struct query *take_first(struct queries *queries)
{
    struct query *query = TAILQ_FIRST(queries);
    if (query != NULL) {
        TAILQ_REMOVE(queries, query, link);
    }
    return query;
}

/* ---- Attempts ---- */

/* If all servers are down, all are asked as if none were. */
static bool is_skipped(const struct unbound *unbound, unsigned index)
{
    for (unsigned i = 0; unbound->servers[index].is_down && i < unbound->server_count; i++) {
        if (!unbound->servers[i].is_down) {
            return true;
        }
    }
    return false;
}

/* An earlier server counts while it is up. Otherwise, making one lookup fail there would be enough to avoid DANE. */
static bool must_validate(const struct query *query, unsigned index)
{
    const struct unbound *unbound = query->unbound;
    bool must = unbound->options.dnssec == PH_DNSSEC_REQUIRE;
    for (unsigned i = 0; i <= index; i++) {
        must = must || (unbound->servers[i].upstream.validation == PH_VALIDATION_WORKS &&
                        (i == index || !is_skipped(unbound, i)));
    }
    return query->wants_validation && must;
}

static void fail_attempt(struct attempt *attempt, enum ph_dns_status status, const char *reason)
{
    attempt->state = ATTEMPT_ENDED;
    if (attempt->query->failure_reason == NULL) {
        attempt->query->failure = status;
        attempt->query->failure_reason = ph_strdup(reason);
    }
}

static void advance(struct query *query);

static void take_answer(struct query *query, unsigned index, const struct ph_dns_answer *answer)
{
    struct attempt *attempt = &query->attempts[index];
    struct ph_upstream *upstream = &query->unbound->servers[index].upstream;
    const bool lacks_dnssec = query->wants_validation && upstream->validation != PH_VALIDATION_WORKS;
    if (answer->status == PH_DNS_FAILED) {
        /* During a complete outage the probe fails too, which says nothing about DNSSEC. */
        fail_attempt(attempt, answer->status, answer->reason);
        return;
    }
    /* A late answer is not from the cache, so the server is alive, and a running check is only waiting in its backlog. */
    if (!upstream->liveness.is_down && upstream->liveness.silent_ticks > 1 &&
        ph_mono_ms(&ph_clock_system) - attempt->since_ms >= PH_LIVENESS_TICK_MS) {
        upstream->liveness.silent_ticks = 1;
    }
    /* A problem from before a restart has no state here. An answer from the cache says nothing about a server that is down. */
    if (!query->unbound->servers[index].is_down && !upstream->options->is_temporary) {
        ph_problem_clear(upstream->options->log, PH_PROBLEM_NAME_SERVER, upstream->server.name);
    }
    if (upstream->validation == PH_VALIDATION_WORKS) {
        ph_problem_clear(upstream->options->log, PH_PROBLEM_DNSSEC, upstream->server.name);
    }
    if (!attempt->is_validated && must_validate(query, index)) {
        attempt->state = ATTEMPT_NONE; /* validation became possible in the meantime */
        return;
    }
    if (lacks_dnssec && (!attempt->is_validated || upstream->options->dnssec == PH_DNSSEC_REQUIRE)) {
        ph_upstream_mark_unavailable(upstream);
    }
    if (lacks_dnssec && answer->status == PH_DNS_BOGUS) {
        fail_attempt(attempt, answer->status, answer->reason); /* the server is at fault, not the domain */
        return;
    }
    complete(query, answer);
}

static void on_result(void *ctx, int status, struct ub_result *result)
{
    struct attempt *attempt = ctx;
    struct query *query = attempt->query;
    attempt->state = ATTEMPT_ENDED;
    if (query->done != NULL) {
        struct ph_bytes records[PH_DNS_ANSWER_RECORDS_MAX];
        const struct ph_dns_answer answer = ph_unbound_answer(status, result, records);
        take_answer(query, (unsigned)(attempt - query->attempts), &answer);
    }
    ub_resolve_free(result);
    advance(query);
}

/* Starts the attempt, or sends it once the probe that it waits for has ended. */
static void continue_attempt(struct query *query, unsigned index, uint64_t now_ms)
{
    struct attempt *attempt = &query->attempts[index];
    struct ph_upstream *upstream = &query->unbound->servers[index].upstream;
    if (attempt->state == ATTEMPT_NONE) {
        struct ph_error err = {0};
        *attempt = (struct attempt){.query = query,
                                    .state = ATTEMPT_AWAITS_PROBE,
                                    .probes_ended = upstream->probes_ended,
                                    .since_ms = now_ms};
        if (ph_upstream_open(upstream, &err) != PH_OK) {
            fail_attempt(attempt, PH_DNS_FAILED, err.text);
        } else if (query->wants_validation) {
            ph_upstream_probe(upstream);
        }
    }
    if (attempt->state != ATTEMPT_AWAITS_PROBE ||
        (query->wants_validation && upstream->validation == PH_VALIDATION_UNKNOWN &&
         attempt->probes_ended == upstream->probes_ended)) {
        return;
    }
    attempt->state = ATTEMPT_SENT;
    attempt->since_ms = now_ms;
    attempt->is_validated = must_validate(query, index);
    const int status = ub_resolve_async(attempt->is_validated ? upstream->validating : upstream->plain,
                                        query->name, (int)query->type, ns_c_in, attempt, on_result, NULL);
    if (status != UB_NOERROR) {
        fail_attempt(attempt, PH_DNS_FAILED, ub_strerror(status));
    }
}

/* Asks the servers in order, up to the first that is worth waiting for. Returns false if none is left. */
static bool ask_servers(struct query *query)
{
    const uint64_t now_ms = ph_mono_ms(&ph_clock_system);
    bool is_waiting = false;
    for (unsigned i = 0; i < query->unbound->server_count; i++) {
        const struct attempt *attempt = &query->attempts[i];
        if (is_skipped(query->unbound, i)) {
            continue;
        }
        continue_attempt(query, i, now_ms);
        if (attempt->state == ATTEMPT_AWAITS_PROBE ||
            (attempt->state == ATTEMPT_SENT && now_ms - attempt->since_ms < OVERDUE_MS)) {
            return true;
        }
        is_waiting = is_waiting || attempt->state == ATTEMPT_SENT;
    }
    return is_waiting;
}

/* Brings the query up to date with its attempts and their servers. May free it. */
static void advance(struct query *query)
{
    if (query->done != NULL && ask_servers(query)) {
        return;
    }
    complete(query, &(struct ph_dns_answer){.status = query->failure, .reason = query->failure_reason});
    for (unsigned i = 0; i < query->unbound->server_count; i++) {
        if (query->attempts[i].state == ATTEMPT_SENT) {
            return;
        }
    }
    TAILQ_REMOVE(&query->unbound->running, query, link);
    free_query(query);
}

static void advance_all(struct unbound *unbound)
{
    struct query *next = NULL;
    for (struct query *query = TAILQ_FIRST(&unbound->running); query != NULL; query = next) {
        next = TAILQ_NEXT(query, link);
        advance(query);
    }
}

/* ---- Servers ---- */

static bool has_slow_attempt(const struct unbound *unbound, unsigned index, uint64_t now_ms)
{
    const struct query *query = NULL;
    TAILQ_FOREACH(query, &unbound->running, link)
    {
        const struct attempt *attempt = &query->attempts[index];
        if (query->done != NULL &&
            (attempt->state == ATTEMPT_AWAITS_PROBE || attempt->state == ATTEMPT_SENT) &&
            now_ms - attempt->since_ms >= PH_LIVENESS_TICK_MS) {
            return true;
        }
    }
    return false;
}

/* A single server has no alternative, so it is checked only to report its failure. */
static bool needs_ticks(const struct unbound *unbound)
{
    bool is_busy = !TAILQ_EMPTY(&unbound->running);
    for (unsigned i = 0; i < unbound->server_count; i++) {
        is_busy = is_busy || unbound->servers[i].upstream.liveness.silent_ticks > 0;
    }
    return is_busy && (unbound->server_count > 1 || !unbound->options.is_temporary);
}

static void report_down(const struct unbound *unbound, const struct server *server, bool is_new)
{
    const struct ph_log *log = unbound->options.log;
    const char *name = server->upstream.server.name;
    char text[PH_ADDRESS_TEXT_MAX + 96];
    (void)snprintf(text, sizeof text, "the name server %s does not reply%s", name,
                   unbound->server_count > 1 ? "; other servers are preferred until it does" : "");
    ph_problem_raise(unbound->options.is_temporary ? NULL : log,
                     &(struct ph_problem){PH_PROBLEM_NAME_SERVER, text, name});
    if (is_new) {
        ph_log_event(log, PH_LOG_WARNING, "name-server-down", "%s", text);
    }
}

static void check_liveness(struct unbound *unbound, uint64_t now_ms)
{
    for (unsigned i = 0; i < unbound->server_count; i++) {
        struct ph_upstream *upstream = &unbound->servers[i].upstream;
        if (upstream->liveness.silent_ticks > 0 || has_slow_attempt(unbound, i, now_ms)) {
            ph_liveness_tick(&upstream->liveness, &upstream->server);
        }
        if (unbound->servers[i].is_down) {
            report_down(unbound, &unbound->servers[i], false);
        }
    }
}

static void flip_liveness(struct unbound *unbound, struct server *server)
{
    const struct ph_log *log = unbound->options.log;
    const struct ph_log *record = unbound->options.is_temporary ? NULL : log;
    const char *name = server->upstream.server.name;
    server->is_down = !server->is_down;
    if (server->is_down) {
        report_down(unbound, server, true);
    } else {
        ph_problem_clear(record, PH_PROBLEM_NAME_SERVER, name);
        ph_log_event(log, PH_LOG_INFO, "name-server-up", "the name server %s replies again", name);
    }
    /* Lookups may now move to a server without DNSSEC, which is worth a new warning. */
    for (unsigned i = 0; i < unbound->server_count; i++) {
        struct ph_upstream *upstream = &unbound->servers[i].upstream;
        if (upstream->has_warned) {
            ph_problem_clear(log, PH_PROBLEM_DNSSEC, upstream->server.name);
        }
        upstream->has_warned = false;
    }
}

/* Reports whether a probe has ended, or a server has gone down or come back, since the last call. */
static bool take_changes(struct unbound *unbound)
{
    bool has_changed = false;
    for (unsigned i = 0; i < unbound->server_count; i++) {
        struct server *server = &unbound->servers[i];
        if (server->is_down != server->upstream.liveness.is_down) {
            flip_liveness(unbound, server);
            has_changed = true;
        }
        has_changed = has_changed || server->probes_ended != server->upstream.probes_ended;
        server->probes_ended = server->upstream.probes_ended;
    }
    return has_changed;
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
        TAILQ_INSERT_TAIL(&unbound->running, query, link);
        advance(query);
    }
    return !is_stopped;
}

/* FDS has PH_UPSTREAM_FDS entries for each server, and one more. */
static void process_events(struct unbound *unbound, struct pollfd *fds, int timeout_ms)
{
    const size_t count = unbound->server_count;
    for (size_t i = 0; i < count; i++) {
        ph_upstream_get_fds(&unbound->servers[i].upstream, &fds[i * PH_UPSTREAM_FDS]);
    }
    fds[count * PH_UPSTREAM_FDS] = (struct pollfd){.fd = unbound->wake_fd, .events = POLLIN};
    if (poll(fds, count * PH_UPSTREAM_FDS + 1, timeout_ms) <= 0) {
        return;
    }
    for (size_t i = 0; i < count; i++) {
        ph_upstream_process(&unbound->servers[i].upstream, &fds[i * PH_UPSTREAM_FDS]);
    }
}

static void run(void *ctx)
{
    struct unbound *unbound = ctx;
    struct pollfd *fds = ph_alloc(((size_t)unbound->server_count * PH_UPSTREAM_FDS + 1) * sizeof *fds);
    uint64_t next_tick_ms = 0;
    while (drain_inbox(unbound)) {
        const uint64_t now_ms = ph_mono_ms(&ph_clock_system);
        const bool is_tick = needs_ticks(unbound) && now_ms >= next_tick_ms;
        if (is_tick) {
            next_tick_ms = now_ms + PH_LIVENESS_TICK_MS;
            check_liveness(unbound, now_ms);
        }
        if (take_changes(unbound) || is_tick) {
            advance_all(unbound);
        }
        process_events(unbound, fds, needs_ticks(unbound) ? (int)(next_tick_ms - now_ms) : -1);
    }
    free(fds);
}

/* ---- The interface ---- */

/* Each lookup repeats this, because the problem ends after a quiet day, and one from before a restart returns after the start. */
static void report_anchor(const struct unbound *unbound)
{
    const struct ph_problem problem = {PH_PROBLEM_DNSSEC, unbound->anchor_problem, "trust anchor"};
    if (problem.text != NULL) {
        ph_problem_raise(unbound->options.log, &problem);
    } else if (unbound->has_anchor) {
        ph_problem_clear(unbound->options.log, problem.id, problem.subject);
    }
}

static void ask(struct ph_resolver *resolver, const struct ph_dns_question *question, ph_dns_done *done,
                void *ctx)
{
    struct unbound *unbound = (struct unbound *)resolver;
    struct query *query = ph_zalloc(sizeof *query + unbound->server_count * sizeof query->attempts[0]);
    query->unbound = unbound;
    query->done = done;
    query->ctx = ctx;
    query->name = ph_strdup(question->name);
    query->type = question->type;
    query->wants_validation = unbound->has_anchor && !question->skips_validation;
    report_anchor(unbound);
    pthread_mutex_lock(&unbound->lock);
    const bool is_stopped = unbound->is_stopped;
    if (!is_stopped) {
        TAILQ_INSERT_TAIL(&unbound->inbox, query, link);
        (void)eventfd_write(unbound->wake_fd, 1);
    }
    pthread_mutex_unlock(&unbound->lock);
    if (is_stopped) {
        abort_query(query);
    }
}

static void stop(struct ph_resolver *resolver)
{
    struct unbound *unbound = (struct unbound *)resolver;
    pthread_mutex_lock(&unbound->lock);
    unbound->is_stopped = true;
    pthread_mutex_unlock(&unbound->lock);
    if (unbound->thread.is_started) {
        (void)eventfd_write(unbound->wake_fd, 1);
        ph_thread_join(&unbound->thread);
    }
    for (unsigned i = 0; i < unbound->server_count; i++) {
        ph_upstream_fini(&unbound->servers[i].upstream);
    }
    TAILQ_CONCAT(&unbound->running, &unbound->inbox, link);
    for (struct query *query; (query = take_first(&unbound->running)) != NULL;) {
        abort_query(query);
    }
}

static void destroy(struct ph_resolver *resolver)
{
    struct unbound *unbound = (struct unbound *)resolver;
    if (unbound->wake_fd >= 0) {
        close(unbound->wake_fd);
    }
    pthread_mutex_destroy(&unbound->lock);
    ph_arena_fini(&unbound->arena);
    free(unbound);
}

/* ---- Start ---- */

/* Copies what ph_upstream_open needs later, and reads the trust anchor. */
static int prepare_validation(struct unbound *unbound, const struct ph_resolver_options *options,
                              struct ph_error *err)
{
    struct ph_arena *arena = &unbound->arena;
    const char **domains =
        (const char **)ph_arena_alloc(arena, (options->insecure_domain_count + 1) * sizeof *domains);
    for (unsigned i = 0; i < options->insecure_domain_count; i++) {
        domains[i] = ph_arena_strdup(arena, ph_bytes_str(options->insecure_domains[i]));
    }
    unbound->options.insecure_domains = domains;
    unbound->options.insecure_domain_count = options->insecure_domain_count;
    unbound->options.trust_anchor_file = ph_arena_strdup(arena, ph_bytes_str(options->trust_anchor_file));

    struct ph_error reason = {0};
    const int result = ph_trust_anchor_read(options->trust_anchor_file, &unbound->anchor, &reason);
    unbound->has_anchor = result == PH_OK;
    if (result == PH_OK) {
        return PH_OK;
    }
    if (result != PH_ENOTFOUND || options->dnssec == PH_DNSSEC_REQUIRE) {
        return ph_fail(err, result, "%s", reason.text);
    }
    const char *text = ph_arena_printf(
        arena, "mail is sent without DANE: %s; install the package dns-root-data", reason.text);
    unbound->anchor_problem = text;
    report_anchor(unbound);
    ph_log_event(options->log, PH_LOG_WARNING, "dnssec-unavailable", "%s", text);
    return PH_OK;
}

/* Opens only the first server. The others cost no thread or cache until they are needed. */
static int open_servers(struct unbound *unbound, const struct ph_resolver_options *options,
                        struct ph_error *err)
{
    struct ph_name_servers servers;
    int result = ph_name_servers_read(options, &servers, err);
    if (result == PH_OK) {
        unbound->servers = ph_arena_zalloc(&unbound->arena, servers.count * sizeof *unbound->servers);
        unbound->server_count = servers.count;
        for (unsigned i = 0; i < servers.count; i++) {
            ph_upstream_init(&unbound->servers[i].upstream, &servers.list[i], &unbound->options,
                             unbound->has_anchor ? &unbound->anchor : NULL);
        }
        result = ph_upstream_open(&unbound->servers[0].upstream, err);
    }
    free(servers.list);
    return result;
}

static int start(struct unbound *unbound, const struct ph_resolver_options *options, struct ph_error *err)
{
    if (unbound->wake_fd < 0) {
        return ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot start the DNS resolver");
    }
    PH_TRY(options->dnssec == PH_DNSSEC_OFF ? PH_OK : prepare_validation(unbound, options, err));
    PH_TRY(open_servers(unbound, options, err));
    return ph_thread_start(&unbound->thread, "ph-dns", run, unbound, err);
}

int ph_resolver_new(const struct ph_resolver_options *options, struct ph_resolver **out_resolver,
                    struct ph_error *err)
{
    struct unbound *unbound = ph_zalloc(sizeof *unbound);
    unbound->resolver = (struct ph_resolver){.ask = ask, .stop = stop, .destroy = destroy};
    unbound->options = (struct ph_resolver_options){
        .dnssec = options->dnssec, .log = options->log, .is_temporary = options->is_temporary};
    ph_arena_init(&unbound->arena, 0);
    pthread_mutex_init(&unbound->lock, NULL);
    TAILQ_INIT(&unbound->inbox);
    TAILQ_INIT(&unbound->running);
    unbound->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    *out_resolver = &unbound->resolver;
    const int result = start(unbound, options, err);
    if (result != PH_OK) {
        ph_resolver_free(out_resolver);
    }
    return result;
}
