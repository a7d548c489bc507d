/* SPDX-License-Identifier: Apache-2.0 */
/* `domain check`: the DNS records of a domain and then of the host, as expected and as found. */
#include "admin/health/dns_watch.h"
#include "admin/operations/functions.h"

static int list_records(struct ph_operation *op, const json_t *result)
{
    const json_t *records = json_object_get(result, "records");
    int listed = PH_OK;
    for (size_t i = 0; listed == PH_OK && i < json_array_size(records); i++) {
        listed = ph_op_item(op, json_incref(json_array_get(records, i)));
    }
    return listed;
}

int ph_op_domain_check(struct ph_operation *op)
{
    struct ph_bytes domain = {0};
    json_t *of_domain = NULL;
    json_t *of_host = NULL;
    int result = ph_op_domain(op, &domain);
    if (result == PH_OK) {
        result = ph_dns_watch_check(op->admin, "", PH_DNS_ALL, "", &of_host, op->err);
    }
    if (result == PH_OK) {
        result =
            ph_dns_watch_check(op->admin, ph_arena_strdup(&op->arena, domain), PH_DNS_ALL,
                               json_string_value(json_object_get(of_host, "failure")), &of_domain, op->err);
    }
    result = result == PH_OK ? list_records(op, of_domain) : result;
    result = result == PH_OK ? list_records(op, of_host) : result;
    json_decref(of_domain);
    json_decref(of_host);
    return result;
}
