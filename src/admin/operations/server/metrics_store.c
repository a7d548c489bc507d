/* SPDX-License-Identifier: Apache-2.0 */
/* What the store has counted of itself, for the operation `metrics`. */
#include <sys/statvfs.h>

#include "admin/health/held_mail.h"
#include "admin/operations/metrics-private.h"
#include "base/metric_ids.h"
#include "db/statement_ids.h"
#include "mailbox/deleter/deleter.h"

void ph_scrape_store_begin(struct ph_scrape *scrape)
{
    const struct ph_admin *admin = scrape->admin;
    if (admin->describe_store != NULL) {
        scrape->remote = admin->describe_store(admin->db);
    } else {
        scrape->has_segments = ph_segment_store_stats(admin->blobs, &scrape->segments, NULL) == PH_OK;
    }
}

void ph_scrape_store_end(struct ph_scrape *scrape)
{
    json_decref(scrape->remote);
}

/* ---- Statements ---- */

static void put_statement(struct ph_scrape *scrape, enum ph_metric metric, const char *name,
                          const struct ph_stmt_stats *stats)
{
    uint64_t slots[PH_METRICS_HISTOGRAM_SLOTS] = {stats->total_us};
    switch (metric) {
    case PH_METRIC_STATEMENTS:
        ph_metrics_put(&scrape->text, metric, (const char *const[]){name, "ok"},
                       stats->count - stats->failures);
        ph_metrics_put(&scrape->text, metric, (const char *const[]){name, "error"}, stats->failures);
        break;
    case PH_METRIC_STATEMENT_DURATION:
        memcpy(slots + 1, stats->buckets, sizeof stats->buckets);
        ph_metrics_put_histogram(&scrape->text, metric, &name, slots);
        break;
    default:
        if (stats->conditional > 0) {
            ph_scrape_value(scrape, metric, name, stats->conditional);
        }
    }
}

/* Of those that ran. */
void ph_scrape_statements(struct ph_scrape *scrape, enum ph_metric metric)
{
    for (unsigned i = 0; i < PH_STMT_COUNT; i++) {
        struct ph_stmt_stats stats;
        ph_db_stats(scrape->admin->db, i, &stats);
        if (stats.count > 0) {
            put_statement(scrape, metric, ph_stmt_info(i)->name, &stats);
        }
    }
}

void ph_scrape_rounds(struct ph_scrape *scrape, enum ph_metric metric)
{
    ph_scrape_number(scrape, metric, ph_db_rounds(scrape->admin->db));
}

/* ---- Disk ---- */

void ph_scrape_disk(struct ph_scrape *scrape, enum ph_metric metric)
{
    struct statvfs info;
    if (metric == PH_METRIC_DATA) {
        ph_scrape_number(scrape, metric, ph_op_tree_bytes(scrape->admin->data_dir));
    } else if (statvfs(scrape->admin->data_dir, &info) == 0) {
        ph_scrape_number(scrape, metric,
                         (metric == PH_METRIC_DISK ? info.f_blocks : info.f_bavail) *
                             (uint64_t)info.f_frsize);
    }
}

void ph_scrape_segments(struct ph_scrape *scrape, enum ph_metric metric)
{
    const struct ph_segment_stats *stats = &scrape->segments;
    if (!scrape->has_segments) {
        return;
    }
    switch (metric) {
    case PH_METRIC_SEGMENTS:
        ph_scrape_value(scrape, metric, "sound",
                        stats->segments - stats->kept_segments - stats->away_segments);
        ph_scrape_value(scrape, metric, "kept", stats->kept_segments);
        ph_scrape_value(scrape, metric, "away", stats->away_segments);
        break;
    case PH_METRIC_CONTENT:
        ph_scrape_value(scrape, metric, "live", stats->live_octets);
        ph_scrape_value(scrape, metric, "dead",
                        stats->octets > stats->live_octets ? stats->octets - stats->live_octets : 0);
        break;
    case PH_METRIC_HELD_MAIL: ph_scrape_number(scrape, metric, ph_held_mail_get(scrape->admin).bytes); break;
    case PH_METRIC_COMPACTED: ph_scrape_number(scrape, metric, stats->compacted); break;
    default: ph_scrape_number(scrape, metric, stats->is_broken ? 1 : 0); break;
    }
}

/* ---- Cassandra ---- */

/* The members of describe_store's object. */
static uint64_t number_of(const json_t *object, const char *key)
{
    const json_t *value = json_object_get(object, key);
    return json_is_true(value) ? 1 : (uint64_t)json_integer_value(value);
}

void ph_scrape_remote(struct ph_scrape *scrape, enum ph_metric metric)
{
    static const char *const keys[PH_METRIC_COUNT] = {
        [PH_METRIC_REMOTE_REQUESTS] = "requests",      [PH_METRIC_REMOTE_REFUSED] = "refused",
        [PH_METRIC_REMOTE_RETRIES] = "retries",        [PH_METRIC_REMOTE_TIMEOUTS] = "timeouts",
        [PH_METRIC_REMOTE_SERIAL] = "serial_timeouts", [PH_METRIC_REMOTE_CONNECTIONS] = "connections",
    };
    if (scrape->remote == NULL) {
        return;
    }
    if (metric == PH_METRIC_REMOTE_PENDING) {
        ph_scrape_value(scrape, metric, "under_way", number_of(scrape->remote, "under_way"));
        ph_scrape_value(scrape, metric, "queued", number_of(scrape->remote, "queued"));
        ph_scrape_value(scrape, metric, "put_off", number_of(scrape->remote, "put_off"));
    } else {
        ph_scrape_number(scrape, metric, number_of(scrape->remote, keys[metric]));
    }
}

void ph_scrape_deletions(struct ph_scrape *scrape, enum ph_metric metric)
{
    if (scrape->remote != NULL) {
        const struct ph_deleter_stats stats = ph_deleter_stats(scrape->admin->mailboxes);
        ph_scrape_number(scrape, metric,
                         metric == PH_METRIC_DELETION_BACKLOG ? stats.backlog
                         : metric == PH_METRIC_DELETION_AGE   ? stats.age_us
                                                              : stats.finished);
    }
}

void ph_scrape_nodes(struct ph_scrape *scrape, enum ph_metric metric)
{
    static const char *const keys[PH_METRIC_COUNT] = {
        [PH_METRIC_NODE_UP] = "up",
        [PH_METRIC_NODE_DISK] = "disk_bytes",
        [PH_METRIC_NODE_REQUESTS] = "requests",
        [PH_METRIC_NODE_ERRORS] = "errors",
        [PH_METRIC_NODE_TIME] = "total_us",
    };
    size_t index = 0;
    const json_t *node = NULL;
    json_array_foreach(json_object_get(scrape->remote, "nodes"), index, node)
    {
        const char *const values[] = {json_string_value(json_object_get(node, "datacenter")),
                                      json_string_value(json_object_get(node, "address"))};
        /* Those of other datacenters are their servers' to tell of. */
        if (json_object_get(node, keys[metric]) != NULL && !json_is_null(json_object_get(node, "up"))) {
            ph_metrics_put(&scrape->text, metric, values, number_of(node, keys[metric]));
        }
    }
}
