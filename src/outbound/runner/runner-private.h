/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The runner's objects:
 *   - An attempt is one try at all pending recipients of a message (attempt.c).
 *   - A batch is the recipients of one transaction (batch.c).
 *   - A destination is one route key, with its waiting batches and its limits (destination.c).
 *   - A connection serves one destination (connection.c).
 *   - A limiter applies the limits of a configured route to all its destinations (limiter.c).
 *
 * One lock protects them all. The queue and the router may call back at any time, so they are called without it; the
 * exception is ph_queue_may_send. A function marked "locked" needs the lock.
 */
#ifndef PH_OUTBOUND_RUNNER_PRIVATE_H
#define PH_OUTBOUND_RUNNER_PRIVATE_H

#include "base/array.h"
#include "base/cache.h"
#include "base/jobs.h"
#include "base/map.h"
#include "base/spool.h"
#include "base/thread.h"
#include "delivery/notice/dsn.h"
#include "outbound/runner.h"
#include "outbound/runner/list.h"
#include "outbound/runner/waiting.h"

/* Wakes the scheduler thread. It has its own lock, because the queue rings it while holding the queue's lock. */
struct ph_runner_bell {
    pthread_mutex_t lock;
    struct ph_cond rung;
    bool has_rung;
};

struct ph_runner {
    struct ph_runner_options options;
    struct ph_hash_key hash_key;
    struct ph_runner_bell bell;
    struct ph_thread thread;
    struct ph_jobs *jobs[2]; /* for work that blocks on the store; [1] is for first attempts */

    pthread_mutex_t lock;
    struct ph_cond quiet; /* `writing` has reached 0 */
    bool is_started;
    bool is_stopping;
    atomic_bool is_ended;     /* the layers below may be closing: start nothing on them */
    bool is_scheduling;       /* the scheduler is awake, and will check its timers before it sleeps */
    atomic_size_t references; /* the owner, each attempt, and callbacks that may end an attempt */
    size_t writing;           /* records and jobs in flight */
    uint64_t alarm_us;        /* monotonic; the scheduler runs then at the latest */

    struct ph_map destinations;
    struct ph_list limiters;
    struct ph_list changed;       /* destinations to dispatch before the lock is released */
    struct ph_list resting;       /* destinations with a timer */
    uint64_t rest_us;             /* the earliest of those timers */
    struct ph_fair_list starved;  /* destinations that the global limit leaves without a connection */
    struct ph_list idle;          /* connections, the longest idle first */
    struct ph_fair_list unsent;   /* batches that end without a transaction */
    unsigned unsent_writing;      /* how many of those are being recorded */
    struct ph_runner_stats stats; /* `connections` is also used for the global limit */
    struct ph_cache refusals;     /* by destination (refusals.c) */
};

struct ph_attempt_recipient {
    uint32_t last_reply; /* a hash of the reply before this attempt */
    uint32_t settings;   /* a hash of the settings that chose its route */
    bool was_refused;    /* that reply had a permanent code */
    bool has_failed;     /* permanently, but it stays pending in the queue until the DSN is stored */
};

struct ph_attempt {
    struct ph_runner *runner;
    struct ph_queue_item *item;
    const struct ph_queue_message *message;
    struct ph_job job;
    atomic_size_t parts; /* batches, and one for the code that creates them */
    bool is_fresh;
    bool is_forced; /* it overrides the backoff of a destination */
    bool is_last;   /* recipients that stay pending expire */
    bool
        is_skipped; /* a batch was not tried: the message is held or deleted, its route changed, or the server stops */
    bool is_routing;       /* ph_router_find is still being called */
    bool has_warned;       /* the delay warning is stored */
    struct ph_list routed; /* batches whose lookup ended while is_routing */
    struct ph_attempt_recipient recipients[];
};

enum ph_batch_next { PH_BATCH_DONE, PH_BATCH_SAME_DESTINATION, PH_BATCH_OTHER_HOST };

struct ph_batch {
    struct ph_link link;
    struct ph_attempt *attempt;
    PH_ARRAY(unsigned) recipients;
    struct ph_route *route;         /* only between the lookup and the destination */
    struct ph_queue_result *reason; /* why it ends without a transaction; NULL: there is nothing to record */
    struct ph_outgoing *connection; /* from the transaction until its outcomes are durable */
    unsigned restarts;              /* after connections that broke */
    enum ph_batch_next next;        /* where `recipients` go once the outcomes are durable */
};

struct ph_destination {
    struct ph_map_node node;
    struct ph_runner *runner;
    struct ph_route *route;
    /* A fallback destination gets the recipients that the host at `excluded` has deferred. */
    bool is_fallback;
    struct ph_address excluded;
    struct ph_link changed_link;
    struct ph_link wait_link; /* in `resting` or `starved` */
    uint64_t timer_us;

    struct ph_limiter *limiter;  /* NULL if the route has no limits */
    struct ph_link limiter_link; /* while it waits for the limiter */
    bool has_turn;               /* the route's rate allows its next transaction */

    struct ph_waiting waiting;
    struct ph_list idle; /* connections */
    unsigned connections;
    unsigned opening;
    unsigned limit;
    uint64_t grow_us;    /* the limit does not grow before then */
    uint64_t handshakes; /* that succeeded */
    bool is_proven;      /* the last transaction got its replies */
    unsigned rotation;
    PH_ARRAY(struct ph_address) suspects; /* hosts that failed; they are tried last */
    uint64_t suspected_us;
    unsigned own_preference; /* of a backup MX that turned out to be this server; 0 for none */

    unsigned faults;   /* consecutive transactions that broke */
    unsigned failures; /* consecutive times that all hosts failed */
    uint64_t failed_us;
    uint64_t backoff_us; /* no connection before then */
    struct ph_queue_result *reason;
};

/* ---- runner.c ---- */

void ph_runner_lock(struct ph_runner *runner);
/* Dispatches the changed destinations first. */
void ph_runner_unlock(struct ph_runner *runner);
/* Drops a reference; the last one frees the runner. */
void ph_runner_unref(struct ph_runner *runner);
/* Locked. Makes the scheduler run at monotonic time AT_US, or earlier. */
void ph_runner_set_alarm(struct ph_runner *runner, uint64_t at_us);
/* Counts a use of the layers below in `writing`, so that ph_runner_free waits for it. False: the runner has ended. */
bool ph_runner_begin_write(struct ph_runner *runner);
/* Ends a record or job that was counted in `writing`. */
void ph_runner_end_write(struct ph_runner *runner);
/* Runs JOB on a thread that may block, and counts it in `writing`. False: the runner has ended. */
bool ph_runner_submit(struct ph_runner *runner, struct ph_job *job, bool is_urgent);

static inline uint64_t ph_runner_now_us(const struct ph_runner *runner)
{
    return ph_mono_us(runner->options.clock);
}

/* ---- attempt.c ---- */

void ph_attempt_begin(struct ph_runner *runner, struct ph_queue_item *item);
/* Returns the indexes of the pending recipients, for free(). No record may be in flight. */
unsigned *ph_attempt_list_pending(const struct ph_attempt *attempt, size_t *out_count);
/* Looks up the routes of the given recipients, and releases the part that ph_attempt_begin holds. */
void ph_attempt_route(struct ph_attempt *attempt, const unsigned *recipients, size_t count);
/* Reports whether a reload or a stored route has changed how a recipient of BATCH is sent since its lookup. */
bool ph_batch_has_outdated_route(const struct ph_batch *batch);
/* Releases one part. The last one ends the attempt. */
void ph_attempt_release(struct ph_attempt *attempt);
bool ph_attempt_is_tracked(const struct ph_attempt *attempt);
/* Passes outcomes to the tracker, if any, and then to the queue. May block. */
void ph_attempt_record(struct ph_attempt *attempt, const struct ph_queue_outcome *outcomes, size_t count,
                       void (*done)(void *ctx, int result), void *ctx);

/* ---- batch.c ---- */

struct ph_batch *ph_batch_new(struct ph_attempt *attempt);
/* Frees BATCH and releases its part of the attempt. */
void ph_batch_end(struct ph_batch *batch);
/* Frees BATCH, which is not the last part of its attempt. */
void ph_batch_drop(struct ph_batch *batch);
/* Locked. Has the scheduler record REASON, unless it is NULL, for all recipients of BATCH. */
void ph_batch_give_up(struct ph_batch *batch, const struct ph_queue_result *reason);
/* Stores the outcomes, then releases the connection and passes on or ends the batch. The caller has counted the
 * write in `writing`. REPORTS_SUCCESS: no other server or layer honours NOTIFY=SUCCESS. */
void ph_batch_record(struct ph_batch *batch, const struct ph_queue_outcome *outcomes, size_t count,
                     bool reports_success);
/* Applies soft bounces to the outcomes of sending, reports them, and then does the same. RESULT is NULL if there was no transaction. */
void ph_batch_conclude(struct ph_batch *batch, const struct ph_queue_outcome *outcomes, size_t count,
                       const struct ph_smtp_result *result, bool is_relay);
/* Locked. */
bool ph_batches_can_record_unsent(const struct ph_runner *runner);
/* Records a limited number of unsent batches. For the scheduler. */
void ph_batches_record_unsent(struct ph_runner *runner);
/* Returns a copy in one allocation, for free(). */
struct ph_queue_result *ph_result_copy(const struct ph_queue_result *result);

/* ---- destination.c; all locked ---- */

/* Takes BATCH, and regroups its recipients into transactions. EXCLUDED is NULL, or an address not to use. */
void ph_destination_add(struct ph_batch *batch, struct ph_route *route, const struct ph_address *excluded);
/* Takes BATCH and makes it the next to be sent. */
void ph_destination_put_back(struct ph_destination *destination, struct ph_batch *batch);
void ph_destination_changed(struct ph_destination *destination);
void ph_destinations_dispatch(struct ph_runner *runner);
/* Reports whether a connection of DESTINATION should close to make room for another destination. */
bool ph_destination_must_yield(const struct ph_destination *destination);
/* Runs the timers that are due, and sets the alarm for the others. */
void ph_destinations_run_timers(struct ph_runner *runner);
/* Opens no connection for a second, after a local obstacle. */
void ph_destination_pause(struct ph_destination *destination);
/* Defers the waiting mail, and leaves the destination alone for a while. */
void ph_destination_back_off(struct ph_destination *destination, const struct ph_queue_result *reason);
/* Moves all waiting batches to `unsent`. Each destination is freed with its last connection. */
void ph_destinations_abandon(struct ph_runner *runner);

/* ---- destination_rules.c ---- */

extern const struct ph_queue_result ph_paused_result;

/* Returns the canonical domain of ADDRESS; empty for an address literal or an invalid name. */
struct ph_bytes ph_recipient_domain(const char *address, struct ph_arena *arena);
bool ph_recipient_is_paused(const struct ph_attempt *attempt, unsigned recipient);
/* Locked. Defers the recipients of BATCH that were paused while it waited. True: those were all, and BATCH is freed. */
bool ph_batch_defer_paused(struct ph_batch *batch);
/* Makes a permanent failure temporary, if a rule says so. */
void ph_outcome_apply_soft_bounce(const struct ph_attempt *attempt, struct ph_queue_outcome *outcome);
/* Retries the mail whose pause ended while the server was stopped. */
void ph_runner_retry_resumed(struct ph_runner *runner);

/* ---- refusals.c ---- */

void ph_refusals_init(struct ph_runner *runner);
/* Reports a relay that backs off, unless a permanent reply explains that. Needs the lock. */
void ph_refusals_note_outage(const struct ph_destination *destination);
/* Raises or ends the problems that OUTCOME shows. IS_TO_MAIL: it is the reply to MAIL. */
void ph_refusals_note(const struct ph_attempt *attempt, const struct ph_queue_outcome *outcome, bool is_relay,
                      bool is_to_mail);

/* ---- limiter.c; all locked. Without limits on its route, a destination never waits. ---- */

/* Call after setting the destination's route. */
void ph_limiter_attach(struct ph_destination *destination);
void ph_limiter_detach(struct ph_destination *destination);
/* Returns the time before which detaching would lose the route's rate. */
uint64_t ph_limiter_needed_until_us(const struct ph_destination *destination);
void ph_limiter_stop_waiting(struct ph_destination *destination);
bool ph_limiter_has_rate(const struct ph_destination *destination);
/* Reports whether the rate allows a transaction, which it then does until ph_limiter_use_turn. If not, the destination waits. */
bool ph_limiter_get_turn(struct ph_destination *destination, uint64_t now_us);
void ph_limiter_use_turn(struct ph_destination *destination, uint64_t now_us);
/* Returns when to ask for the turn again. 0: it does not wait for one. UINT64_MAX: it is dispatched when it is the next. */
uint64_t ph_limiter_turn_us(const struct ph_destination *destination);
bool ph_limiter_allows_connection(const struct ph_destination *destination);
/* Has the destination dispatched when its route may have a further connection. */
void ph_limiter_wait_for_connection(struct ph_destination *destination);
/* Reports whether any destination of the route waits for that. */
bool ph_limiter_is_contended(const struct ph_destination *destination);
void ph_limiter_add_connection(struct ph_destination *destination);
void ph_limiter_remove_connection(struct ph_destination *destination);

/* ---- hosts.c; all locked ---- */

enum { PH_HOSTS_TRIED_MAX = 20 };

/* Fills OUT with indexes in the destination's route, in the order to try them. Returns how many; at least 1. */
unsigned ph_hosts_order(struct ph_destination *destination, unsigned out[PH_HOSTS_TRIED_MAX]);
void ph_hosts_set_suspect(struct ph_destination *destination, const struct ph_address *address,
                          bool is_suspect);
/* Reports whether HOST is not preferred to this server, so that it could send the mail back (RFC 5321 section 5.1). */
bool ph_hosts_would_loop(const struct ph_destination *destination, const struct ph_route_host *host);
bool ph_hosts_are_all_suspect(const struct ph_destination *destination);
bool ph_hosts_have_other(const struct ph_route *route, const struct ph_address *address);
bool ph_hosts_are_equal(const struct ph_address *one, const struct ph_address *other);

/* ---- connection.c; all locked ---- */

void ph_outgoing_open(struct ph_destination *destination);
/* Sends BATCH on the destination's most recently used idle connection. */
void ph_outgoing_send(struct ph_destination *destination, struct ph_batch *batch);
/* Continues after the outcomes of BATCH are durable. True: a destination has taken the batch for a further try. */
bool ph_outgoing_resume(struct ph_batch *batch);
/* Closes connections that have been idle long enough, and sets the alarm for the others. */
void ph_outgoing_close_idle(struct ph_runner *runner);
/* Closes the idle connections of all destinations with the limiter of DESTINATION. */
void ph_outgoing_close_idle_of_route(const struct ph_destination *destination);

/* ---- local.c ---- */

/* Delivers to the local recipients of a delayed message and routes the others. A job of the attempt; it blocks. */
void ph_attempt_deliver_local(struct ph_job *job);

/* ---- notice.c ---- */

/* Reports whether ACTION has to pass through ph_notice_send. A failure does even if the sender is empty, to be held. */
bool ph_notice_is_wanted(const struct ph_queue_message *message, unsigned recipient,
                         enum ph_dsn_action action);
/* Stores the DSN, and blocks until it is durable. False: that failed temporarily. A DSN that can never be delivered is
 * logged and counts as done, once the mail whose failure it reports is held. */
bool ph_notice_send(struct ph_attempt *attempt, const struct ph_dsn_entry *entries, size_t count);

/* ---- undeliverable.c; these block, except the last ---- */

/* The failures of one DSN, while their held copy is stored. */
struct ph_undeliverable {
    struct ph_attempt *attempt;
    const struct ph_dsn *dsn;
    struct ph_spool content;
};

void ph_undeliverable_init(struct ph_undeliverable *mail, struct ph_attempt *attempt,
                           const struct ph_dsn *dsn);
/* Call after the plan that has the copy has ended. */
void ph_undeliverable_fini(struct ph_undeliverable *mail);
/* A ph_delivery_hold_copy, whose CTX is a struct ph_undeliverable. */
int ph_undeliverable_add(void *ctx, struct ph_plan *plan, struct ph_queue_origin *bounce,
                         struct ph_error *err) PH_MUST_USE;
/* Holds the mail when there is no bounce, and tells the postmaster REASON. An error is temporary. */
int ph_undeliverable_hold(struct ph_undeliverable *mail, const char *reason,
                          struct ph_error *err) PH_MUST_USE;
/* Deletes the held copy of the attempt's message, which is a bounce that has been sent. */
void ph_undeliverable_end(struct ph_attempt *attempt);
/* Tells the postmaster that the attempt's message, a bounce with a held copy, has failed with OUTCOME. */
void ph_undeliverable_report(const struct ph_attempt *attempt, const struct ph_queue_outcome *outcome);

/* ---- report.c ---- */

uint32_t ph_report_hash_reply(const struct ph_queue_result *result);
/* Writes the outcome to the log, the history and the metrics. TLS is NULL if there was no transaction. */
void ph_report_outcome(struct ph_attempt *attempt, const struct ph_queue_outcome *outcome, bool is_expired,
                       const char *tls);
/* REASON says why the DSN was dropped or the mail not held, and is NULL for one that was stored as ID. */
void ph_report_notice(struct ph_attempt *attempt, enum ph_runner_notice notice, const char *id,
                      const char *reason);
void ph_report_error(const struct ph_attempt *attempt, const char *event, const struct ph_error *err);
void ph_report_connect_failure(const struct ph_runner *runner, const struct ph_route_host *host,
                               const struct ph_queue_result *failure);

#endif
