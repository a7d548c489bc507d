/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the server counts of itself. metrics.def is the table of all metrics, and metric_ids.h has their ids;
 * metrics_text.h writes them for Prometheus.
 *
 * Counting is to cost nothing: each thread has a shard of its own, on cache lines of its own, which nobody else writes. So a count is a
 * load, an addition and a store, without a lock; who asks adds up the shards, and may miss what happens in that moment.
 *
 * A shard holds a block of slots for each protocol: first those of PH_METRIC_COUNTED, by enum ph_count, then some for each command. What a
 * peer says never makes a slot, nor a label.
 *
 * Threads: protocols are added by one thread before the first shard is made; a shard is its thread's alone; sums are for any thread.
 */
#ifndef PH_BASE_METRICS_H
#define PH_BASE_METRICS_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* ---- Histograms ---- */

enum {
    PH_METRICS_BUCKETS = 13,
    PH_METRICS_HISTOGRAM_SLOTS = 1 + PH_METRICS_BUCKETS, /* the sum, in microseconds, and the buckets */
};

/* Where the buckets end, in microseconds; the last has no end. */
extern const uint64_t ph_metrics_bounds_us[PH_METRICS_BUCKETS];

/* Most of what is measured is short: it is in one of the first buckets. */
static inline unsigned ph_metrics_bucket(uint64_t us)
{
    unsigned bucket = 0;
    while (us >= ph_metrics_bounds_us[bucket] && bucket + 1 < PH_METRICS_BUCKETS) {
        bucket++;
    }
    return bucket;
}

/* ---- Slots ---- */

typedef _Atomic uint64_t ph_metrics_slot;

/* For the thread that the slot's shard belongs to. */
static inline void ph_metrics_add(ph_metrics_slot *slot, uint64_t more)
{
    atomic_store_explicit(slot, atomic_load_explicit(slot, memory_order_relaxed) + more,
                          memory_order_relaxed);
}

/* SLOTS are those of a histogram. */
static inline void ph_metrics_observe(ph_metrics_slot *slots, uint64_t us)
{
    ph_metrics_add(&slots[0], us);
    ph_metrics_add(&slots[1 + ph_metrics_bucket(us)], 1);
}

/* ---- Shards ---- */

struct ph_metrics;

/* The name of a command by its number, from 1; NULL behind the last. 0 is for all that is no command. */
typedef const char *ph_metrics_command_name(unsigned number);

struct ph_metrics_protocol {
    const char *name;
    ph_metrics_command_name *command_name; /* NULL: no commands are counted */
    unsigned command_count;                /* with number 0; 0 without commands */
    size_t at;                             /* of its block, in each shard */
};

struct ph_metrics *ph_metrics_new(void);
/* When no thread counts any more. */
void ph_metrics_free(struct ph_metrics **metrics);

/* Where the protocol's block begins; of one that was added before, the same. NAME is kept, not copied. */
size_t ph_metrics_add_protocol(struct ph_metrics *metrics, const char *name,
                               ph_metrics_command_name *command_name);
/* NULL behind the last. */
const struct ph_metrics_protocol *ph_metrics_protocol_at(const struct ph_metrics *metrics, unsigned index);

/* A shard for the calling thread; it lives as long as METRICS, which keeps what was counted when the thread is gone. */
ph_metrics_slot *ph_metrics_shard_new(struct ph_metrics *metrics);

/* For threads without a shard: they have one in common, behind a lock, which is cheap beside an HTTP request. PROTOCOL is a name that was
 * added; METRICS may be NULL. */
void ph_metrics_count(struct ph_metrics *metrics, const char *protocol, unsigned what, uint64_t more);
void ph_metrics_count_command(struct ph_metrics *metrics, const char *protocol, unsigned number,
                              bool has_failed, uint64_t us);

/* The sums of all slots, by their place; the caller frees them. */
uint64_t *ph_metrics_sums(struct ph_metrics *metrics);

#endif
