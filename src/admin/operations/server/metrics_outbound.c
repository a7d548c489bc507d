/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The metrics of outbound mail. They come from this server's memory, and are absent when sending is off.
 */
#include "admin/operations/metrics-private.h"
#include "base/metric_ids.h"
#include "delivery/outgoing/sending.h"
#include "outbound/runner.h"

/* NUMBERS are in the order of the label's values in metrics.def. */
static void put_each(struct ph_scrape *scrape, enum ph_metric metric, const uint64_t *numbers, size_t count)
{
    struct ph_bytes values = ph_bytes_str(ph_metric_infos[metric].values);
    for (size_t i = 0; i < count; i++) {
        const struct ph_bytes value = ph_bytes_next_word(&values);
        char text[32];
        snprintf(text, sizeof text, "%.*s", (int)value.len, (const char *)value.ptr);
        ph_scrape_value(scrape, metric, text, numbers[i]);
    }
}

void ph_scrape_outbound_queue(struct ph_scrape *scrape, enum ph_metric metric)
{
    const struct ph_admin *admin = scrape->admin;
    if (admin->runner == NULL) {
        return;
    }
    struct ph_queue_stats stats;
    ph_queue_get_stats(admin->queue, &stats);
    if (metric == PH_METRIC_OUTBOUND_MESSAGES) {
        const uint64_t others = stats.active + stats.deferred + stats.held;
        const uint64_t waiting = stats.messages > others ? stats.messages - others : 0;
        put_each(scrape, metric, (const uint64_t[]){waiting, stats.active, stats.deferred, stats.held}, 4);
    } else if (metric == PH_METRIC_OUTBOUND_BYTES) {
        ph_scrape_number(scrape, metric, stats.bytes);
    } else {
        const uint64_t now_us = ph_real_us(admin->clock);
        ph_scrape_number(scrape, metric,
                         stats.oldest_us > 0 && stats.oldest_us < now_us ? now_us - stats.oldest_us : 0);
    }
}

void ph_scrape_outbound(struct ph_scrape *scrape, enum ph_metric metric)
{
    const struct ph_admin *admin = scrape->admin;
    if (admin->runner == NULL) {
        return;
    }
    struct ph_runner_stats stats;
    ph_runner_get_stats(admin->runner, &stats);
    switch (metric) {
    case PH_METRIC_OUTBOUND_LIMITED:
        ph_scrape_number(scrape, metric, ph_deliveries_held_by_limit(admin->deliveries));
        break;
    case PH_METRIC_OUTBOUND_ATTEMPTS: put_each(scrape, metric, stats.results, PH_RUNNER_RESULTS); break;
    case PH_METRIC_OUTBOUND_TLS: put_each(scrape, metric, stats.transactions, PH_RUNNER_TLS_LEVELS); break;
    case PH_METRIC_OUTBOUND_NOTICES: put_each(scrape, metric, stats.notices, PH_RUNNER_NOTICES); break;
    case PH_METRIC_OUTBOUND_CONNECTIONS: ph_scrape_number(scrape, metric, stats.connections); break;
    default: put_each(scrape, metric, (const uint64_t[]){stats.connects_ok, stats.connects_failed}, 2); break;
    }
}
