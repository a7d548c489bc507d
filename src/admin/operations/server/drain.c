/* SPDX-License-Identifier: Apache-2.0 */
/* The end of a server that others take over from: the pool does it (net/pool.h), whether or not the client waits. */
#include <unistd.h>

#include "admin/operations/functions.h"
#include "admin/operations/scheduler/tasks.h"
#include "base/thread.h"

enum { TIMEOUT_SECONDS = 60, SECONDS_MAX = 86400, PAUSE_US = 20000 };

int ph_op_drain(struct ph_operation *op)
{
    struct ph_pool *pool = op->admin->pool;
    unsigned timeout_s = TIMEOUT_SECONDS;
    unsigned delay_s = 0;
    struct ph_drain_count left = {0};
    if (pool == NULL) {
        return ph_fail(op->err, PH_EUNAVAILABLE, "the server is not running");
    }
    int result = ph_op_number_or(op, "timeout", TIMEOUT_SECONDS, SECONDS_MAX, &timeout_s);
    if (result == PH_OK) {
        result = ph_op_number_or(op, "delay", 0, SECONDS_MAX, &delay_s);
    }
    if (result != PH_OK) {
        return result;
    }
    ph_pool_drain(pool, delay_s * 1000U, timeout_s * 1000U);
    (void)ph_pool_is_drained(pool, &left);
    ph_log_event(op->admin->log, PH_LOG_INFO, "draining", "%u sessions have %u s to finish", left.sessions,
                 delay_s + timeout_s);
    while (!ph_pool_is_drained(pool, &left)) {
        ph_sleep_us(PAUSE_US);
    }
    ph_log_event(op->admin->log, PH_LOG_INFO, "stopping", "drain finished with %u sessions still open",
                 left.sessions);
    if (left.deliveries > 0) {
        ph_log_event(op->admin->log, PH_LOG_WARNING, "drain-cut-off",
                     "%u outgoing deliveries had no reply yet, and may be sent twice", left.deliveries);
    }
    ph_tasks_stop(op->admin->tasks); /* and whoever awaits one */
    ph_auth_hurry(op->admin->auth);  /* sessions that wait for a login are waited for */
    json_object_set_new(op->result, "left", json_integer(left.sessions + left.deliveries));
    json_object_set_new(op->result, "deliveries_left", json_integer(left.deliveries));
    json_object_set_new(op->result, "ending_process", json_integer(getpid()));
    return PH_OK;
}
