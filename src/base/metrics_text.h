/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Metrics as Prometheus reads them: its text format, version 0.0.4.
 *
 * All lines of a metric stand together, behind its HELP and TYPE, which come with its first line: so a metric of which nothing is known
 * is not mentioned. Of what is counted by protocol or command, those that something was counted for are written, with all values of
 * the last label, zeros too.
 */
#ifndef PH_BASE_METRICS_TEXT_H
#define PH_BASE_METRICS_TEXT_H

#include "base/buf.h"
#include "base/metric_ids.h"
#include "base/metrics.h"

struct ph_metrics_text {
    struct ph_buf *out;
    enum ph_metric metric; /* the last that was written */
    bool has_begun;
};

/* One line. VALUES are those of the metric's labels, in their order; NULL where it has none. Of a metric in seconds NUMBER is
 * microseconds. */
void ph_metrics_put(struct ph_metrics_text *text, enum ph_metric metric, const char *const *values,
                    uint64_t number);
/* SLOTS as ph_metrics_observe counts them. */
void ph_metrics_put_histogram(struct ph_metrics_text *text, enum ph_metric metric, const char *const *values,
                              const uint64_t *slots);

/* All lines of one that is counted in shards. SUMS: of ph_metrics_sums. */
void ph_metrics_put_counted(struct ph_metrics_text *text, enum ph_metric metric,
                            const struct ph_metrics *metrics, const uint64_t *sums);

#endif
