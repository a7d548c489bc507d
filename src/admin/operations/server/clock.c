/* SPDX-License-Identifier: Apache-2.0 */
/* `clock show` and `clock confirm`: the operator's side of db/trusted_date.h. */
#include "admin/operations/functions.h"
#include "db/trusted_date.h"

int ph_op_clock_show(struct ph_operation *op)
{
    static const char *const names[] = {[PH_DATE_TRUSTED] = "trusted",
                                        [PH_DATE_GAP] = "gap",
                                        [PH_DATE_AHEAD] = "ahead",
                                        [PH_DATE_BEHIND] = "behind",
                                        [PH_DATE_DIFFERS] = "differs"};
    const struct ph_date_status status = ph_trusted_date_status(op->admin->db);
    json_object_update_new(op->result, json_pack("{s:s, s:o, s:o, s:I}", "state", names[status.state], "date",
                                                 ph_op_date(status.date_ms), "trusted_date",
                                                 ph_op_date(status.trusted_ms), "wait_seconds",
                                                 (json_int_t)(status.wait_left_ms / 1000)));
    if (status.state != PH_DATE_TRUSTED) {
        json_object_set_new(op->result, "cause", json_string(status.text));
    }
    return PH_OK;
}

int ph_op_clock_confirm(struct ph_operation *op)
{
    const int result = ph_trusted_date_confirm(op->admin->db, op->err);
    return result == PH_OK ? ph_op_clock_show(op) : result;
}

void ph_op_warn_of_clock(struct ph_operation *op)
{
    const struct ph_date_status status = ph_trusted_date_status(op->admin->db);
    if (status.state != PH_DATE_TRUSTED) {
        ph_op_warn(op, status.text);
    }
}
