/* SPDX-License-Identifier: Apache-2.0 */
/* `domain check`: the DNS records of a domain and then of the host, as expected and as found. */
#include "admin/health/dns_watch.h"
#include "admin/operations/functions.h"
#include "base/local.h"

static int list_records(struct ph_operation *op, const json_t *result)
{
    const json_t *records = json_object_get(result, "records");
    for (size_t i = 0; i < json_array_size(records); i++) {
        PH_TRY(ph_op_item(op, json_incref(json_array_get(records, i))));
    }
    return PH_OK;
}

int ph_op_domain_check(struct ph_operation *op)
{
    struct ph_bytes domain = {0};
    json_auto_t *of_domain = NULL;
    json_auto_t *of_host = NULL;
    PH_TRY(ph_op_domain(op, &domain));
    PH_TRY(ph_dns_watch_check(op->admin, "", PH_DNS_ALL, "", &of_host, op->err));
    PH_TRY(ph_dns_watch_check(op->admin, ph_arena_strdup(&op->arena, domain), PH_DNS_ALL,
                              json_string_value(json_object_get(of_host, "failure")), &of_domain, op->err));
    PH_TRY(list_records(op, of_domain));
    return list_records(op, of_host);
}
