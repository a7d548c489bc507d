/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the files of the operation `metrics` share: operations_metrics.c asks the process, its connections and sessions,
 * operations_metrics_store.c the store, operations_metrics_task.c its tasks.
 */
#ifndef PH_ADMIN_METRICS_PRIVATE_H
#define PH_ADMIN_METRICS_PRIVATE_H

#include "admin/operations/functions.h"
#include "base/arena.h"
#include "base/metric_ids.h"
#include "base/metrics_text.h"
#include "store/task_row.h"

/* One answer, with what is asked once for several metrics. */
struct ph_scrape {
    const struct ph_admin *admin;
    struct ph_metrics_text text;
    struct ph_metrics *metrics;
    uint64_t *sums;
    struct ph_pool_stats pool;
    struct ph_segment_stats segments;
    bool has_segments; /* the store is embedded, and answered */
    json_t *remote;    /* admin->describe_store; NULL where the store is embedded */
    struct ph_arena arena;
    struct ph_task_row *tasks; /* in the arena */
    bool has_tasks;            /* the store answered */
};

/* Writes the lines of METRIC; none where nothing is known. */
typedef void ph_scrape_put(struct ph_scrape *scrape, enum ph_metric metric);

/* A metric without labels. */
static inline void ph_scrape_number(struct ph_scrape *scrape, enum ph_metric metric, uint64_t number)
{
    ph_metrics_put(&scrape->text, metric, NULL, number);
}

/* A line of a metric whose last or only label has VALUE. */
static inline void ph_scrape_value(struct ph_scrape *scrape, enum ph_metric metric, const char *value,
                                   uint64_t number)
{
    ph_metrics_put(&scrape->text, metric, &value, number);
}

void ph_scrape_store_begin(struct ph_scrape *scrape);
void ph_scrape_store_end(struct ph_scrape *scrape);

/* operations_metrics_store.c */
ph_scrape_put ph_scrape_statements, ph_scrape_rounds, ph_scrape_disk, ph_scrape_segments, ph_scrape_remote,
    ph_scrape_deletions, ph_scrape_nodes;

void ph_scrape_tasks_begin(struct ph_scrape *scrape);
void ph_scrape_tasks_end(struct ph_scrape *scrape);

/* operations_metrics_task.c */
ph_scrape_put ph_scrape_tasks, ph_scrape_task, ph_scrape_looks;

/* operations/server/metrics_cluster.c */
ph_scrape_put ph_scrape_cluster;

/* operations/store/mirror.c */
ph_scrape_put ph_scrape_mirrors;

/* operations/accounts/ldap.c */
ph_scrape_put ph_scrape_ldap;

/* operations/server/metrics_outbound.c */
ph_scrape_put ph_scrape_outbound_queue, ph_scrape_outbound;

#endif
