/* SPDX-License-Identifier: Apache-2.0 */
/* The metrics of notifications between servers. */
#include "admin/operations/metrics-private.h"
#include "base/metric_ids.h"
#include "mailbox/notify/notifier.h"

void ph_scrape_cluster(struct ph_scrape *scrape, enum ph_metric metric)
{
    static const char *const states[PH_PEER_STATES] = {
        [PH_PEER_REACHABLE] = "reachable",
        [PH_PEER_UNREACHABLE] = "unreachable",
        [PH_PEER_LAGGING] = "lagging",
        [PH_PEER_DISABLED] = "disabled",
    };
    struct ph_notifier_status status;
    if (!ph_notifier_status(scrape->admin->mailboxes, &status)) {
        return;
    }
    if (metric == PH_METRIC_CLUSTER_PEERS) {
        for (unsigned state = 0; state < PH_PEER_STATES; state++) {
            ph_scrape_value(scrape, metric, states[state], status.peers[state]);
        }
    } else if (metric == PH_METRIC_CLUSTER_POLLING) {
        ph_metrics_put(&scrape->text, metric, NULL, status.is_polling ? 1 : 0);
    } else if (metric == PH_METRIC_CLUSTER_EVENTS) {
        ph_scrape_value(scrape, metric, "sent", status.counts.sent);
        ph_scrape_value(scrape, metric, "received", status.counts.received);
    } else {
        ph_scrape_value(scrape, metric, "rejected", status.counts.rejected);
        ph_scrape_value(scrape, metric, "gap", status.counts.gaps);
        ph_scrape_value(scrape, metric, "lost", status.counts.losses);
    }
}
