/* SPDX-License-Identifier: Apache-2.0 */
/* `reload`: the server does the work (app/server/reload.c), as for SIGHUP. */
#include "admin/operations/functions.h"

int ph_op_reload(struct ph_operation *op)
{
    if (op->admin->reload == NULL) {
        return ph_fail(op->err, PH_EUNAVAILABLE, "the server is not running");
    }
    json_t *keys = json_array();
    const int result = op->admin->reload(op->admin->server, keys, op->err);
    json_object_set_new(op->result, "reloaded", json_true());
    json_object_set_new(op->result, "needs_restart", keys);
    return result;
}
