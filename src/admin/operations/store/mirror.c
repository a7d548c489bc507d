/* SPDX-License-Identifier: Apache-2.0 */
/* The operations and the metric of mirrors, and the rule that keeps operations from changing a copy. */
#include "admin/audit/audit.h"
#include "admin/core/declaration.h"
#include "admin/health/mirrors.h"
#include "admin/operations/metrics-private.h"
#include "base/metric_ids.h"

static bool changes_store(const struct ph_admin_request *request)
{
    if (ph_op_has_flag(request->operation, PH_OP_ON_MIRROR)) {
        return false;
    }
    return strcmp(request->operation, "deliver") == 0 ||
           ph_audit_type_of(request->operation, request->arguments) == PH_AUDIT_CHANGE;
}

int ph_op_check_standby(struct ph_operation *op)
{
    if ((!op->admin->is_mirror && !op->admin->is_handing_over) || !changes_store(op->request)) {
        return PH_OK;
    }
    if (op->admin->is_mirror && strcmp(op->request->operation, "check") == 0) {
        return ph_fail(
            op->err, PH_EDENIED,
            "check: this store is a mirror's copy: run `posthouse check --full` without --repair, and "
            "the mirror fetches damaged content from the primary");
    }
    /* A program that hands over mail must keep it and try again. */
    const int code = strcmp(op->request->operation, "deliver") == 0 ? PH_EUNAVAILABLE : PH_EDENIED;
    return ph_fail(op->err, code, "%s: %s", op->request->operation,
                   op->admin->is_mirror
                       ? "this store is a mirror's copy: run the command on the primary"
                       : "this store is being handed over to its mirror, and must not change");
}

int ph_op_mirror_status(struct ph_operation *op)
{
    return ph_mirrors_status(op->admin, op->result, op->err);
}

/* A step of `mirror promote`. */
int ph_op_mirror_stop(struct ph_operation *op)
{
    const struct ph_admin *admin = op->admin;
    if (!admin->is_mirror || admin->is_handing_over || admin->pool == NULL) {
        return ph_fail(op->err, PH_EINVALID, "`posthouse mirror` is not running on this store");
    }
    ph_log_event(admin->log, PH_LOG_INFO, "stopping", "the mirror is being promoted");
    ph_pool_stop(admin->pool);
    return PH_OK;
}

static void put_lag(struct ph_scrape *scrape, enum ph_metric metric, const char *name, const json_t *mirror)
{
    const json_t *lag_ms = json_object_get(mirror, "lag_ms");
    if (lag_ms != NULL) {
        ph_scrape_value(scrape, metric, name, (uint64_t)json_integer_value(lag_ms) * 1000);
    }
}

void ph_scrape_mirrors(struct ph_scrape *scrape, enum ph_metric metric)
{
    json_auto_t *status = json_object();
    /* has_tasks: the store has answered in this scrape, so no second timeout is to be expected. */
    if (scrape->has_tasks && ph_mirrors_status(scrape->admin, status, &(struct ph_error){0}) == PH_OK) {
        const json_t *peers = json_object_get(status, "mirrors");
        put_lag(scrape, metric, "local", status);
        for (size_t i = 0; i < json_array_size(peers); i++) {
            const json_t *peer = json_array_get(peers, i);
            put_lag(scrape, metric, json_string_value(json_object_get(peer, "name")), peer);
        }
    }
}
