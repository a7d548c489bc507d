/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Destinations: which batch is sent next, and when a connection may be opened.
 *
 * Each destination has its own waiting list, so a backlog delays no other destination. The global limit is shared out so
 * that stalled destinations cannot use it up:
 *   - the first connection for fresh mail may use all of it;
 *   - the first connection for retries, and further ones to a destination that answers, may use three quarters;
 *   - further connections to any other destination may use one quarter.
 *
 * After all hosts have failed, the destination backs off. Mail that arrives shortly before the backoff ends waits for the
 * next connection; other mail is deferred immediately.
 */
#include "base/mem.h"
#include "outbound/runner/runner-private.h"

enum {
    PATIENCE_US = 4000000,
    PAUSE_US = 1000000,
    TIMER_SPACING_US = 100000, /* limits how often all timers are scanned */
};

/* ---- The table ---- */

struct key {
    const char *route;
    const struct ph_address *excluded;
};

static bool has_key(const void *item, const void *key_ptr)
{
    const struct ph_destination *destination = item;
    const struct key *key = key_ptr;
    return destination->is_fallback == (key->excluded != NULL) &&
           (key->excluded == NULL || ph_hosts_are_equal(key->excluded, &destination->excluded)) &&
           strcmp(destination->route->key, key->route) == 0;
}

static struct ph_destination *find_or_add(struct ph_runner *runner, struct ph_route *route,
                                          const struct ph_address *excluded)
{
    const struct key key = {route->key, excluded};
    const uint32_t hash = ph_hash_keyed(&runner->hash_key, ph_bytes_str(route->key));
    struct ph_destination *destination = ph_map_find(&runner->destinations, hash, has_key, &key);
    if (destination == NULL) {
        destination = ph_zalloc(sizeof *destination);
        destination->runner = runner;
        destination->is_fallback = excluded != NULL;
        if (excluded != NULL) {
            destination->excluded = *excluded;
        }
        destination->limit = runner->options.limits.destination_initial;
        destination->rotation = (unsigned)ph_runner_now_us(runner);
        destination->route = ph_route_ref(route);
        ph_map_add(&runner->destinations, &destination->node, hash);
    } else if (destination->route != route) {
        ph_route_unref(&destination->route);
        destination->route = ph_route_ref(route);
    }
    ph_limiter_attach(destination);
    return destination;
}

static void remove_destination(struct ph_destination *destination)
{
    ph_map_remove(&destination->runner->destinations, &destination->node);
    ph_limiter_detach(destination);
    ph_list_remove(&destination->changed_link);
    ph_list_remove(&destination->wait_link);
    ph_route_unref(&destination->route);
    ph_array_fini(&destination->suspects);
    ph_waiting_fini(&destination->waiting);
    free(destination->reason);
    free(destination);
}

void ph_destination_changed(struct ph_destination *destination)
{
    if (destination->changed_link.list == NULL) {
        ph_list_append(&destination->runner->changed, &destination->changed_link);
    }
}

/* ---- Waiting batches ---- */

/* Returns the last waiting batch if MAY_JOIN is set and it can take another recipient of ATTEMPT, or else a new one. */
static struct ph_batch *batch_with_room(struct ph_destination *destination, struct ph_attempt *attempt,
                                        bool may_join)
{
    struct ph_batch *batch = destination->waiting.last;
    if (!may_join || batch == NULL || batch->attempt != attempt ||
        batch->recipients.count >= attempt->runner->options.limits.recipients) {
        batch = ph_batch_new(attempt);
        ph_waiting_add(&destination->waiting, batch);
    }
    return batch;
}

void ph_destination_add(struct ph_batch *batch, struct ph_route *route, const struct ph_address *excluded)
{
    struct ph_attempt *attempt = batch->attempt;
    struct ph_destination *destination = find_or_add(attempt->runner, route, excluded);
    /* In direct delivery BATCH has one domain, and joins no other: Google's MX hosts defer a second domain in a transaction. */
    for (size_t i = 0; i < batch->recipients.count; i++) {
        struct ph_batch *target = batch_with_room(destination, attempt, i > 0 || route->is_relay);
        ph_array_push(&target->recipients, batch->recipients.items[i]);
    }
    ph_batch_drop(batch);
    /* Forcing a whole queue still causes only one round of connections per second. */
    if (attempt->is_forced && destination->backoff_us > destination->failed_us + PAUSE_US) {
        destination->backoff_us = destination->failed_us + PAUSE_US;
    }
    ph_destination_changed(destination);
}

void ph_destination_put_back(struct ph_destination *destination, struct ph_batch *batch)
{
    ph_waiting_put_back(&destination->waiting, batch);
    ph_destination_changed(destination);
}

/* At a fallback destination, the recipients keep the reply of the host that deferred them. */
static void defer_waiting(struct ph_destination *destination)
{
    for (struct ph_batch *batch; (batch = ph_waiting_take(&destination->waiting)) != NULL;) {
        ph_batch_give_up(batch, destination->is_fallback ? NULL : destination->reason);
    }
}

/* ---- Backoff ---- */

void ph_destination_pause(struct ph_destination *destination)
{
    const uint64_t until_us = ph_runner_now_us(destination->runner) + PAUSE_US;
    if (destination->backoff_us < until_us) {
        destination->backoff_us = until_us;
    }
}

void ph_destination_back_off(struct ph_destination *destination, const struct ph_queue_result *reason)
{
    const struct ph_runner *runner = destination->runner;
    free(destination->reason);
    destination->reason = ph_result_copy(reason);
    destination->failures++;
    destination->failed_us = ph_runner_now_us(runner);
    destination->backoff_us =
        destination->failed_us + ph_retry_backoff_us(&runner->options.schedule, destination->failures);
    destination->limit = 1;
    destination->is_proven = false;
    ph_refusals_note_outage(destination);
    defer_waiting(destination);
}

/* ---- Timers ---- */

static void rest_until(struct ph_destination *destination, uint64_t at_us)
{
    struct ph_runner *runner = destination->runner;
    destination->timer_us = at_us;
    ph_list_remove(&destination->wait_link);
    ph_list_append(&runner->resting, &destination->wait_link);
    if (at_us < runner->rest_us) {
        runner->rest_us = at_us;
        ph_runner_set_alarm(runner, at_us);
    }
}

void ph_destinations_run_timers(struct ph_runner *runner)
{
    const uint64_t now_us = ph_runner_now_us(runner);
    if (runner->rest_us <= now_us) {
        uint64_t next_us = UINT64_MAX;
        for (struct ph_link *link = runner->resting.first; link != NULL; link = link->next) {
            struct ph_destination *destination = PH_OWNER(link, struct ph_destination, wait_link);
            if (destination->timer_us <= now_us) {
                ph_destination_changed(destination);
            } else if (destination->timer_us < next_us) {
                next_us = destination->timer_us;
            }
        }
        runner->rest_us = next_us < now_us + TIMER_SPACING_US ? now_us + TIMER_SPACING_US : next_us;
    }
    ph_runner_set_alarm(runner, runner->rest_us);
}

/* ---- Dispatch ---- */

static bool has_share(const struct ph_runner *runner, unsigned quarters)
{
    return runner->stats.connections * 4 < (uint64_t)runner->options.limits.connections * quarters;
}

static bool is_within_global_limit(const struct ph_destination *destination)
{
    if (destination->connections == 0) {
        return has_share(destination->runner, ph_waiting_has_fresh(&destination->waiting) ? 4 : 3);
    }
    return has_share(destination->runner, destination->is_proven ? 3 : 1);
}

bool ph_destination_must_yield(const struct ph_destination *destination)
{
    const struct ph_fair_list *starved = &destination->runner->starved;
    return starved->fresh.count > 0 || ph_limiter_is_contended(destination) ||
           (starved->retries.count > 0 &&
            (destination->connections > 1 || !ph_waiting_has_fresh(&destination->waiting)));
}

static bool has_mail(const struct ph_destination *destination)
{
    return ph_waiting_count(&destination->waiting) > 0;
}

static void send_on_idle_connections(struct ph_destination *destination, uint64_t now_us)
{
    while (destination->idle.count > 0 && has_mail(destination) && ph_limiter_get_turn(destination, now_us)) {
        struct ph_batch *batch = ph_waiting_take(&destination->waiting);
        if (ph_batch_defer_paused(batch)) {
            continue;
        }
        if (!ph_batch_has_outdated_route(batch) &&
            ph_queue_may_send(destination->runner->options.queue, batch->attempt->item)) {
            ph_limiter_use_turn(destination, now_us);
            ph_outgoing_send(destination, batch);
        } else {
            batch->attempt->is_skipped = true;
            ph_batch_give_up(batch, NULL);
        }
    }
}

/* Considers everything but the route's limit of connections. Under a rate, only one batch at a time is ready. */
static bool wants_connection(struct ph_destination *destination, uint64_t now_us)
{
    return destination->backoff_us <= now_us && destination->connections < destination->limit &&
           destination->opening < ph_waiting_count(&destination->waiting) &&
           (destination->opening == 0 || !ph_limiter_has_rate(destination)) &&
           is_within_global_limit(destination) && ph_limiter_get_turn(destination, now_us);
}

/* A destination that has failed is remembered for one more retry interval, so that its backoff can grow. */
static void retire(struct ph_destination *destination, uint64_t now_us)
{
    const struct ph_runner *runner = destination->runner;
    const uint64_t forget_us =
        destination->backoff_us + runner->options.schedule.first_seconds * PH_RETRY_SECOND_US;
    const uint64_t keep_us =
        destination->failures > 0 && now_us < forget_us ? forget_us : ph_limiter_needed_until_us(destination);
    if (now_us < keep_us && !runner->is_stopping) {
        rest_until(destination, keep_us);
    } else {
        remove_destination(destination);
    }
}

static void starve(struct ph_destination *destination)
{
    struct ph_runner *runner = destination->runner;
    struct ph_list *list = ph_fair_side(&runner->starved, ph_waiting_has_fresh(&destination->waiting));
    if (destination->wait_link.list != list) {
        ph_list_remove(&destination->wait_link);
        ph_list_append(list, &destination->wait_link);
    }
    ph_outgoing_close_idle(runner);
}

/* Makes a destination with mail wait for whatever keeps it from sending. */
static void wait_to_send(struct ph_destination *destination, uint64_t now_us)
{
    if (!ph_limiter_get_turn(destination, now_us)) {
        rest_until(destination, ph_limiter_turn_us(destination));
        return;
    }
    if (destination->connections == 0 && wants_connection(destination, now_us)) {
        ph_list_remove(&destination->wait_link);
        ph_limiter_wait_for_connection(destination);
        return;
    }
    ph_limiter_stop_waiting(destination);
    if (destination->backoff_us > now_us) {
        rest_until(destination, destination->backoff_us);
    } else if (destination->connections == 0) {
        starve(destination);
    } else {
        ph_list_remove(&destination->wait_link);
    }
}

static void dispatch(struct ph_destination *destination)
{
    struct ph_runner *runner = destination->runner;
    const uint64_t now_us = ph_runner_now_us(runner);
    if (!runner->is_stopping) {
        send_on_idle_connections(destination, now_us);
        if (destination->connections == 0 && destination->backoff_us > now_us + PATIENCE_US) {
            defer_waiting(destination);
        }
        while (wants_connection(destination, now_us) && ph_limiter_allows_connection(destination)) {
            ph_outgoing_open(destination);
        }
    }
    if (has_mail(destination) && !runner->is_stopping) {
        wait_to_send(destination, now_us);
    } else {
        ph_limiter_stop_waiting(destination);
        ph_list_remove(&destination->wait_link);
    }
    if (ph_limiter_is_contended(destination)) {
        ph_outgoing_close_idle_of_route(destination);
    }
    if (destination->idle.count > 0) {
        ph_outgoing_close_idle(runner);
    }
    if (!has_mail(destination) && destination->connections == 0) {
        retire(destination, now_us);
    }
}

/* Returns a starved destination that may have a connection now, or NULL. */
static struct ph_destination *next_starved(struct ph_runner *runner)
{
    struct ph_link *link = has_share(runner, 3)   ? ph_fair_pop(&runner->starved)
                           : has_share(runner, 4) ? ph_list_pop(&runner->starved.fresh)
                                                  : NULL;
    return link == NULL ? NULL : PH_OWNER(link, struct ph_destination, wait_link);
}

void ph_destinations_dispatch(struct ph_runner *runner)
{
    for (;;) {
        struct ph_destination *destination = next_starved(runner);
        if (destination == NULL) {
            struct ph_link *link = ph_list_pop(&runner->changed);
            if (link == NULL) {
                return;
            }
            destination = PH_OWNER(link, struct ph_destination, changed_link);
        }
        dispatch(destination);
    }
}

void ph_destinations_abandon(struct ph_runner *runner)
{
    struct ph_destination *destination = ph_map_first(&runner->destinations);
    for (; destination != NULL; destination = ph_map_next(&runner->destinations, &destination->node)) {
        for (struct ph_batch *batch; (batch = ph_waiting_take(&destination->waiting)) != NULL;) {
            ph_batch_give_up(batch, NULL);
        }
        ph_destination_changed(destination);
    }
}
