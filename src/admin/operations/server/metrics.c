/* SPDX-License-Identifier: Apache-2.0 */
/*
 * All metrics of a server, as Prometheus reads them. What its workers have counted is summed up; for the others a function asks who
 * knows. A store that does not answer is waited for as any reader does, and what it knows is left out.
 */
#include <stdlib.h>

#include "acme/acme.h"
#include "admin/operations/metrics-private.h"
#include "admin/operations/store/backup.h"
#include "base/metric_ids.h"
#include "base/periodic.h"
#include "base/problems.h"
#include "net/guest.h"
#include "net/tls.h"

enum { TEXT_BYTES_MAX = 16 << 20 };

static const uint64_t SECOND_US = 1000000;

/* ---- The process ---- */

static void put_info(struct ph_scrape *scrape, enum ph_metric metric)
{
    const char *const values[] = {scrape->admin->version, scrape->admin->engine};
    ph_metrics_put(&scrape->text, metric, values, 1);
}

static void put_start(struct ph_scrape *scrape, enum ph_metric metric)
{
    ph_scrape_number(scrape, metric, scrape->admin->started_us);
}

static void put_cpu(struct ph_scrape *scrape, enum ph_metric metric)
{
    ph_scrape_number(scrape, metric, ph_process_cpu_us());
}

/* ---- Connections and workers ---- */

static void put_pool(struct ph_scrape *scrape, enum ph_metric metric)
{
    const struct ph_pool_stats *pool = &scrape->pool;
    switch (metric) {
    case PH_METRIC_CONNECTIONS: ph_scrape_number(scrape, metric, pool->connections); break;
    case PH_METRIC_ACCEPTED: ph_scrape_number(scrape, metric, pool->accepted); break;
    case PH_METRIC_REFUSED: ph_scrape_number(scrape, metric, pool->refused); break;
    case PH_METRIC_WORKERS: ph_scrape_number(scrape, metric, pool->threads); break;
    case PH_METRIC_WORKERS_BUSY: ph_scrape_number(scrape, metric, pool->busy); break;
    default: ph_scrape_number(scrape, metric, pool->events); break;
    }
}

static void put_queues(struct ph_scrape *scrape, enum ph_metric metric)
{
    ph_scrape_value(scrape, metric, "writes", ph_db_waiting(scrape->admin->db));
    ph_scrape_value(scrape, metric, "password_checks", ph_auth_waiting(scrape->admin->auth));
}

static void put_sessions(struct ph_scrape *scrape, enum ph_metric metric)
{
    const struct ph_metrics_protocol *protocol;
    for (unsigned i = 0; (protocol = ph_metrics_protocol_at(scrape->metrics, i)) != NULL; i++) {
        const uint64_t *slots = scrape->sums + protocol->at;
        uint64_t ended = 0;
        for (unsigned reason = PH_COUNT_SESSION_ENDS; reason <= PH_COUNT_SESSION_ENDS_LAST; reason++) {
            ended += slots[reason];
        }
        /* Of one that began and ended while the sums were made, the end alone may have been seen. */
        uint64_t begun = slots[PH_COUNT_SESSIONS];
        ph_scrape_value(scrape, metric, protocol->name, begun > ended ? begun - ended : 0);
    }
}

static void put_certificate(struct ph_scrape *scrape, enum ph_metric metric)
{
    struct ph_tls_context *tls = ph_pool_tls(scrape->admin->pool);
    if (tls != NULL) {
        char name[PH_TLS_NAME_MAX];
        int64_t expires_s = ph_tls_context_expires(tls, name);
        ph_scrape_number(scrape, metric, expires_s > 0 ? (uint64_t)expires_s * SECOND_US : 0);
        ph_tls_context_unref(&tls);
    }
}

static void put_acme(struct ph_scrape *scrape, enum ph_metric metric)
{
    if (scrape->admin->acme == NULL) {
        return;
    }
    struct ph_acme_status status;
    ph_acme_get_status(scrape->admin->acme, &status);
    for (unsigned i = 0; i < PH_ACME_CONDITION_COUNT; i++) {
        ph_scrape_value(scrape, metric, ph_acme_condition_names[i], status.names[i]);
    }
}

static void put_jobs(struct ph_scrape *scrape, enum ph_metric metric)
{
    size_t count = 0;
    struct ph_periodic_status *jobs = ph_periodics_list(scrape->admin->log->jobs, &count);
    for (size_t i = 0; i < count; i++) {
        if (metric != PH_METRIC_JOB_SUCCESS) {
            ph_scrape_value(scrape, metric, jobs[i].name,
                            metric == PH_METRIC_JOB_FAILURES ? jobs[i].failures : jobs[i].is_failing);
        } else if (jobs[i].last_success_us != 0) {
            ph_scrape_value(scrape, metric, jobs[i].name, jobs[i].last_success_us);
        }
    }
    free(jobs);
}

/* Kinds that share a name are counted together. */
static void put_problems(struct ph_scrape *scrape, enum ph_metric metric)
{
    uint64_t counts[PH_PROBLEM_COUNT][PH_SEVERITY_COUNT] = {0};
    size_t count = 0;
    const struct ph_problem *problems = ph_problems_list(scrape->admin->log, &scrape->arena, &count);
    for (size_t i = 0; i < count; i++) {
        unsigned first = 0;
        while (strcmp(ph_problem_kinds[first].name, ph_problem_kinds[problems[i].id].name) != 0) {
            first++;
        }
        counts[first][problems[i].severity]++;
    }
    for (unsigned id = 0; id < PH_PROBLEM_COUNT; id++) {
        for (unsigned severity = PH_SEVERITY_NOTICE; severity < PH_SEVERITY_COUNT; severity++) {
            const char *const values[] = {ph_problem_kinds[id].name, ph_severity_name(severity)};
            if (counts[id][severity] > 0) {
                ph_metrics_put(&scrape->text, metric, values, counts[id][severity]);
            }
        }
    }
}

/* ---- All ---- */

static ph_scrape_put *const asked[PH_METRIC_COUNT] = {
    [PH_METRIC_INFO] = put_info,
    [PH_METRIC_START_TIME] = put_start,
    [PH_METRIC_CPU] = put_cpu,
    [PH_METRIC_CONNECTIONS] = put_pool,
    [PH_METRIC_ACCEPTED] = put_pool,
    [PH_METRIC_REFUSED] = put_pool,
    [PH_METRIC_WORKERS] = put_pool,
    [PH_METRIC_WORKERS_BUSY] = put_pool,
    [PH_METRIC_WORKER_EVENTS] = put_pool,
    [PH_METRIC_QUEUE] = put_queues,
    [PH_METRIC_SESSIONS_OPEN] = put_sessions,
    [PH_METRIC_OUTBOUND_MESSAGES] = ph_scrape_outbound_queue,
    [PH_METRIC_OUTBOUND_BYTES] = ph_scrape_outbound_queue,
    [PH_METRIC_OUTBOUND_AGE] = ph_scrape_outbound_queue,
    [PH_METRIC_OUTBOUND_LIMITED] = ph_scrape_outbound,
    [PH_METRIC_OUTBOUND_ATTEMPTS] = ph_scrape_outbound,
    [PH_METRIC_OUTBOUND_TLS] = ph_scrape_outbound,
    [PH_METRIC_OUTBOUND_NOTICES] = ph_scrape_outbound,
    [PH_METRIC_OUTBOUND_CONNECTIONS] = ph_scrape_outbound,
    [PH_METRIC_OUTBOUND_CONNECTS] = ph_scrape_outbound,
    [PH_METRIC_STATEMENTS] = ph_scrape_statements,
    [PH_METRIC_STATEMENT_DURATION] = ph_scrape_statements,
    [PH_METRIC_CONDITIONAL] = ph_scrape_statements,
    [PH_METRIC_ROUNDS] = ph_scrape_rounds,
    [PH_METRIC_DATA] = ph_scrape_disk,
    [PH_METRIC_DISK] = ph_scrape_disk,
    [PH_METRIC_DISK_FREE] = ph_scrape_disk,
    [PH_METRIC_HELD_MAIL] = ph_scrape_segments,
    [PH_METRIC_SEGMENTS] = ph_scrape_segments,
    [PH_METRIC_CONTENT] = ph_scrape_segments,
    [PH_METRIC_COMPACTED] = ph_scrape_segments,
    [PH_METRIC_STORE_BROKEN] = ph_scrape_segments,
    [PH_METRIC_TASKS] = ph_scrape_tasks,
    [PH_METRIC_TASK_DONE] = ph_scrape_task,
    [PH_METRIC_TASK_LEFT] = ph_scrape_task,
    [PH_METRIC_TASK_COMPLETED] = ph_scrape_task,
    [PH_METRIC_TASK_FINDINGS] = ph_scrape_task,
    [PH_METRIC_LOOKED_AT] = ph_scrape_looks,
    [PH_METRIC_BACKUP_SUCCESS] = ph_scrape_backup,
    [PH_METRIC_BACKUP_FAILURE] = ph_scrape_backup,
    [PH_METRIC_JOB_SUCCESS] = put_jobs,
    [PH_METRIC_JOB_FAILURES] = put_jobs,
    [PH_METRIC_JOB_FAILING] = put_jobs,
    [PH_METRIC_REMOTE_REQUESTS] = ph_scrape_remote,
    [PH_METRIC_REMOTE_PENDING] = ph_scrape_remote,
    [PH_METRIC_DELETION_BACKLOG] = ph_scrape_deletions,
    [PH_METRIC_DELETION_AGE] = ph_scrape_deletions,
    [PH_METRIC_DELETION_FINISHED] = ph_scrape_deletions,
    [PH_METRIC_REMOTE_REFUSED] = ph_scrape_remote,
    [PH_METRIC_REMOTE_RETRIES] = ph_scrape_remote,
    [PH_METRIC_REMOTE_TIMEOUTS] = ph_scrape_remote,
    [PH_METRIC_REMOTE_SERIAL] = ph_scrape_remote,
    [PH_METRIC_REMOTE_CONNECTIONS] = ph_scrape_remote,
    [PH_METRIC_NODE_UP] = ph_scrape_nodes,
    [PH_METRIC_NODE_DISK] = ph_scrape_nodes,
    [PH_METRIC_NODE_REQUESTS] = ph_scrape_nodes,
    [PH_METRIC_NODE_ERRORS] = ph_scrape_nodes,
    [PH_METRIC_NODE_TIME] = ph_scrape_nodes,
    [PH_METRIC_CLUSTER_PEERS] = ph_scrape_cluster,
    [PH_METRIC_CLUSTER_POLLING] = ph_scrape_cluster,
    [PH_METRIC_CLUSTER_EVENTS] = ph_scrape_cluster,
    [PH_METRIC_CLUSTER_ERRORS] = ph_scrape_cluster,
    [PH_METRIC_MIRROR_LAG] = ph_scrape_mirrors,
    [PH_METRIC_LDAP_UP] = ph_scrape_ldap,
    [PH_METRIC_LDAP_REQUESTS] = ph_scrape_ldap,
    [PH_METRIC_LDAP_ERRORS] = ph_scrape_ldap,
    [PH_METRIC_CERTIFICATE] = put_certificate,
    [PH_METRIC_ACME_NAMES] = put_acme,
    [PH_METRIC_PROBLEMS] = put_problems,
};

static void put_all(struct ph_scrape *scrape)
{
    for (unsigned metric = 0; metric < PH_METRIC_COUNT; metric++) {
        if (ph_metric_infos[metric].source == PH_METRIC_SOURCE_ASKED) {
            if (asked[metric] != NULL) {
                asked[metric](scrape, metric);
            }
        } else {
            ph_metrics_put_counted(&scrape->text, metric, scrape->metrics, scrape->sums);
        }
    }
}

int ph_op_metrics(struct ph_operation *op)
{
    const struct ph_admin *admin = op->admin;
    if (admin->pool == NULL) {
        return ph_fail(op->err, PH_EUNAVAILABLE, "no server is running on %.180s", admin->data_dir);
    }
    struct ph_buf text = PH_BUF(TEXT_BYTES_MAX);
    struct ph_scrape scrape = {
        .admin = admin, .text = {.out = &text}, .metrics = ph_pool_metrics(admin->pool)};
    ph_guests_count(admin->pool);
    scrape.sums = ph_metrics_sums(scrape.metrics);
    ph_pool_get_stats(admin->pool, &scrape.pool);
    ph_scrape_store_begin(&scrape);
    ph_scrape_tasks_begin(&scrape);
    put_all(&scrape);
    ph_scrape_tasks_end(&scrape);
    ph_scrape_store_end(&scrape);
    free(scrape.sums);
    int result = text.has_overflowed
                     ? ph_fail(op->err, PH_EBUG, "the metrics do not fit in the output buffer")
                     : op->sink->octets(op->sink->ctx, ph_buf_view(&text), op->err);
    ph_buf_fini(&text);
    return result;
}
