/* SPDX-License-Identifier: Apache-2.0 */
/* Health in the words of Apache James's health checks, so that what watches the one can watch the other. */
#include "admin/health/health.h"
#include "admin/operations/functions.h"

static json_t *item_of(const struct ph_health_finding *finding)
{
    /* The names of components have nothing that an address would have to escape. */
    return json_pack("{s:s, s:s, s:s, s:o}", "componentName", finding->component, "escapedComponentName",
                     finding->component, "status", ph_health_status_name(finding->status), "cause",
                     finding->cause[0] == '\0' ? json_null() : ph_op_string(ph_bytes_str(finding->cause)));
}

int ph_op_health(struct ph_operation *op)
{
    struct ph_bytes check;
    struct ph_health_finding findings[PH_HEALTH_MAX] = {
        {.component = "server", .status = PH_UNHEALTHY, .cause = "the server is not running"}};
    int result = ph_op_text_or(op, "check", PH_BYTES(""), &check);
    if (result != PH_OK) {
        return result;
    }
    unsigned count = 1;
    if (op->admin->health != NULL) {
        const char *component = check.len == 0 ? NULL : ph_arena_strdup(&op->arena, check);
        count = ph_health_look(op->admin->health, component, findings);
    }
    if (count == 0) {
        return ph_fail(op->err, PH_ENOTFOUND, "no such check: %.*s", (int)check.len, (const char *)check.ptr);
    }
    enum ph_health_status worst = PH_HEALTHY;
    for (unsigned i = 0; result == PH_OK && i < count; i++) {
        worst = findings[i].status > worst ? findings[i].status : worst;
        result = ph_op_item(op, item_of(&findings[i]));
    }
    json_object_set_new(op->result, "status", json_string(ph_health_status_name(worst)));
    return result;
}
