/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Shares and caches the searches for routes. Failures are not cached here, because the resolver caches the answers that
 * caused them.
 */
#include <stdio.h>
#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "base/thread.h"
#include "outbound/route/router-private.h"
#include "outbound/route/sts.h"

enum { CACHE_ENTRIES = 4096, CACHE_WAYS = 8, CACHE_SECONDS_MAX = 60 };

struct cached_route {
    struct ph_cache_entry entry;
    char key[PH_ROUTE_LOOKUP_KEY_MAX];
    struct ph_route *route;
};

static bool cached_has_key(const void *item, const void *key)
{
    return strcmp(((const struct cached_route *)item)->key, key) == 0;
}

static bool lookup_has_key(const void *item, const void *key)
{
    return strcmp(((const struct ph_route_lookup *)item)->key, key) == 0;
}

/* ---- Ending a lookup ---- */

static void finish(struct ph_route_lookup *lookup, struct ph_route *route, uint32_t ttl_seconds,
                   const struct ph_queue_result *failure)
{
    struct ph_router *router = lookup->router;
    const uint64_t now = ph_mono_ms(router->options.clock);
    struct cached_route replaced = {0};
    pthread_mutex_lock(&router->lock);
    ph_map_remove(&router->lookups, &lookup->node);
    if (route != NULL && ttl_seconds > 0) {
        struct cached_route fresh = {.route = ph_route_ref(route)};
        memcpy(fresh.key, lookup->key, sizeof fresh.key);
        struct cached_route *stored =
            ph_cache_put(&router->routes, ph_hash_keyed(&router->hash_key, ph_bytes_str(fresh.key)),
                         cached_has_key, fresh.key, now, &fresh, &replaced);
        if (ttl_seconds < CACHE_SECONDS_MAX) {
            stored->entry.expires = now + (uint64_t)ttl_seconds * 1000;
        }
    }
    pthread_mutex_unlock(&router->lock);

    for (size_t i = 0; i < lookup->waiters.count; i++) {
        const struct ph_route_waiter *waiter = &lookup->waiters.items[i];
        waiter->done(waiter->ctx, route == NULL ? NULL : ph_route_ref(route), failure);
    }
    ph_route_unref(&replaced.route);
    ph_route_unref(&route);
    ph_array_fini(&lookup->waiters);
    ph_relay_fini(&lookup->choice.relay);
    free(lookup);

    pthread_mutex_lock(&router->lock);
    if (--router->lookup_count == 0) {
        ph_cond_broadcast(&router->idle);
    }
    pthread_mutex_unlock(&router->lock);
}

void ph_route_lookup_succeed(struct ph_route_lookup *lookup, struct ph_route *route, uint32_t ttl_seconds)
{
    /* A search that was cut short may have missed a TLS policy. */
    if (atomic_load(&lookup->router->is_stopping)) {
        ph_route_unref(&route);
        ph_route_lookup_fail(lookup, "4.3.2", "the server is stopping");
        return;
    }
    finish(lookup, route, ttl_seconds, NULL);
}

static struct ph_queue_result failure_of(const char *status, const char *reply)
{
    struct ph_queue_result failure = {
        .state = status[0] == '5' ? PH_QUEUE_FAILED : PH_QUEUE_PENDING, .remote_host = "", .reply = reply};
    snprintf(failure.status, sizeof failure.status, "%s", status);
    return failure;
}

void ph_route_lookup_fail(struct ph_route_lookup *lookup, const char *status, const char *fmt, ...)
{
    char reply[PH_QUEUE_REPLY_MAX];
    va_list arguments;
    va_start(arguments, fmt);
    vsnprintf(reply, sizeof reply, fmt, arguments);
    va_end(arguments);
    for (char *c = reply; *c != '\0'; c++) {
        if (*c < ' ' || *c > '~') {
            *c = '?';
        }
    }
    const struct ph_queue_result failure = failure_of(status, reply);
    finish(lookup, NULL, 0, &failure);
}

/* ---- Starting a lookup ---- */

static bool parse_destination(const char *domain, struct ph_route_lookup *lookup)
{
    const struct ph_bytes text = ph_bytes_str(domain);
    lookup->is_literal = domain[0] == '[';
    if (!lookup->is_literal) {
        return ph_domain_to_ascii(text, lookup->domain);
    }
    struct ph_endpoint literal;
    if (!ph_endpoint_parse(text, &literal) || !literal.is_ip || literal.port != 0) {
        return false;
    }
    memcpy(lookup->domain, literal.host, sizeof lookup->domain);
    return true;
}

/* Returns a cached route, or adds WAITER to a lookup. *OUT_NEW is set if the caller must start that lookup. */
static struct ph_route *join(struct ph_router *router, const struct ph_route_lookup *wanted,
                             struct ph_route_waiter waiter, struct ph_route_lookup **out_new)
{
    const uint32_t hash = ph_hash_keyed(&router->hash_key, ph_bytes_str(wanted->key));
    const uint64_t now = ph_mono_ms(router->options.clock);
    pthread_mutex_lock(&router->lock);
    const struct cached_route *cached = ph_cache_get(&router->routes, hash, cached_has_key, wanted->key, now);
    struct ph_route *route = cached == NULL ? NULL : ph_route_ref(cached->route);
    if (route == NULL) {
        struct ph_route_lookup *lookup = ph_map_find(&router->lookups, hash, lookup_has_key, wanted->key);
        if (lookup == NULL) {
            lookup = ph_alloc(sizeof *lookup);
            *lookup = *wanted;
            (void)ph_route_tls_ref(lookup->choice.relay.tls);
            ph_map_add(&router->lookups, &lookup->node, hash);
            router->lookup_count++;
            *out_new = lookup;
        }
        ph_array_push(&lookup->waiters, waiter);
    }
    pthread_mutex_unlock(&router->lock);
    return route;
}

/* Lookups with equal keys have the same result. After a reload, no key is the same as before. */
static void set_key(struct ph_route_lookup *lookup)
{
    const struct ph_route_choice *choice = &lookup->choice;
    char hop[PH_HOP_TEXT_MAX];
    if (choice->has_relay) {
        snprintf(lookup->key, sizeof lookup->key, "%u %d %d %s", choice->generation, choice->rule,
                 (int)choice->policy_level, ph_hop_format(&lookup->hop, hop));
    } else {
        snprintf(lookup->key, sizeof lookup->key, "%u %d%c%s", choice->generation, choice->rule,
                 lookup->is_literal ? '[' : '@', lookup->domain);
    }
}

void ph_router_find(struct ph_router *router, const char *sender, const char *domain, struct ph_bytes hop,
                    ph_route_done *done, void *ctx)
{
    struct ph_route_lookup wanted = {.router = router};
    if (!parse_destination(domain, &wanted)) {
        const struct ph_queue_result failure =
            failure_of("5.1.3", "the recipient's domain is not a valid domain name or address literal");
        done(ctx, NULL, &failure);
        return;
    }
    if (hop.len > 0 && ph_hop_parse(hop, &wanted.hop, NULL) != PH_OK) {
        const struct ph_queue_result failure =
            failure_of("4.3.5", "the recipient's route has a next hop that this version cannot use");
        done(ctx, NULL, &failure);
        return;
    }
    ph_route_table_choose(router->options.table, sender, wanted.domain, &wanted.hop, &wanted.choice);
    set_key(&wanted);
    struct ph_route_lookup *lookup = NULL;
    struct ph_route *route = join(router, &wanted, (struct ph_route_waiter){done, ctx}, &lookup);
    ph_relay_fini(&wanted.choice.relay);
    if (route != NULL) {
        done(ctx, route, NULL);
    } else if (lookup != NULL && wanted.choice.has_relay) {
        ph_route_find_relay(lookup);
    } else if (lookup != NULL) {
        ph_route_find_direct(lookup);
    }
}

uint32_t ph_router_hash_settings(struct ph_router *router, const char *sender, const char *domain,
                                 struct ph_bytes hop)
{
    struct ph_route_lookup wanted = {0};
    if (!parse_destination(domain, &wanted) ||
        (hop.len > 0 && ph_hop_parse(hop, &wanted.hop, NULL) != PH_OK)) {
        return 0;
    }
    struct ph_route_choice *choice = &wanted.choice;
    const struct ph_relay *relay = &choice->relay;
    ph_route_table_choose(router->options.table, sender, wanted.domain, &wanted.hop, choice);
    PH_LOCAL_BUF(text, SIZE_MAX);
    ph_buf_printf(&text, "%d %d %d %d %d %d %s:%u <%s> %s %s\n", choice->has_relay, choice->has_policy,
                  (int)choice->policy_level, (int)relay->tls_level, relay->is_implicit_tls,
                  relay->is_unsigned, relay->endpoint.host, relay->endpoint.port, relay->null_sender,
                  relay->token_url, relay->credentials.user);
    ph_buf_bytes(&text, hop);
    if (relay->tls != NULL) {
        ph_buf_append(&text, relay->tls->digest, sizeof relay->tls->digest);
    }
    ph_relay_fini(&choice->relay);
    return ph_hash_keyed(&router->hash_key, ph_buf_view(&text));
}

/* ---- Life cycle ---- */

static void *copy_array(struct ph_arena *arena, const void *items, size_t count, size_t size)
{
    return count == 0 ? NULL : ph_arena_copy(arena, items, count * size);
}

int ph_router_new(const struct ph_router_options *options, struct ph_resolver *resolver,
                  struct ph_router **out_router, struct ph_error *err)
{
    struct ph_router *router = ph_zalloc(sizeof *router);
    struct ph_router_options *own = &router->options;
    ph_arena_init(&router->arena, 0);
    *own = *options;
    own->allowed_networks = copy_array(&router->arena, own->allowed_networks, own->allowed_network_count,
                                       sizeof *own->allowed_networks);
    own->listeners = copy_array(&router->arena, own->listeners, own->listener_count, sizeof *own->listeners);
    own->listener_paths = copy_array(&router->arena, own->listener_paths, own->listener_path_count,
                                     sizeof *own->listener_paths);
    router->resolver = resolver;
    router->system_names = ph_system_names_new(resolver, options->hosts_path);
    ph_rand_fill(&ph_rand_system, &router->hash_key, sizeof router->hash_key);
    pthread_mutex_init(&router->lock, NULL);
    ph_cond_init(&router->idle);
    ph_cache_init(&router->routes, &(struct ph_cache_options){.entry_size = sizeof(struct cached_route),
                                                              .entries_max = CACHE_ENTRIES,
                                                              .ways = CACHE_WAYS,
                                                              .ttl = (uint64_t)CACHE_SECONDS_MAX * 1000});
    *out_router = router;
    const int result = options->uses_mta_sts ? ph_sts_new(own, resolver, &router->sts, err) : PH_OK;
    if (result != PH_OK) {
        ph_router_free(out_router);
    }
    return result;
}

static void release_cached(void *entry)
{
    ph_route_unref(&((struct cached_route *)entry)->route);
}

void ph_router_free(struct ph_router **router)
{
    struct ph_router *self = *router;
    if (self == NULL) {
        return;
    }
    atomic_store(&self->is_stopping, true);
    ph_resolver_stop(self->resolver);
    ph_sts_free(&self->sts);
    pthread_mutex_lock(&self->lock);
    while (self->lookup_count > 0) {
        ph_cond_wait(&self->idle, &self->lock);
    }
    pthread_mutex_unlock(&self->lock);
    ph_system_names_free(&self->system_names);
    ph_resolver_free(&self->resolver);
    ph_cache_clear(&self->routes, release_cached);
    ph_cache_fini(&self->routes);
    ph_map_fini(&self->lookups, NULL);
    ph_arena_fini(&self->arena);
    ph_cond_fini(&self->idle);
    pthread_mutex_destroy(&self->lock);
    free(self);
    *router = NULL;
}
