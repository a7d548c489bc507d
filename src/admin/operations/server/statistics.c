/* SPDX-License-Identifier: Apache-2.0 */
/* `statistics`: the counts of one domain, of the caller's domains, or of the site. */
#include "delivery/statistics.h"

#include "account/domain_tenure.h"
#include "admin/operations/functions.h"
#include "auth/grant.h"
#include "base/local.h"

static json_t *describe(const struct ph_statistics_period *periods, size_t count)
{
    json_t *list = json_array();
    for (size_t i = 0; i < count; i++) {
        const uint64_t *counts = periods[i].counts;
        json_array_append_new(
            list,
            json_pack("{s:o, s:I, s:I, s:I, s:I, s:I}", "time", ph_op_date(periods[i].start_ms), "received",
                      (json_int_t)counts[PH_STAT_RECEIVED], "sent", (json_int_t)counts[PH_STAT_SENT],
                      "refused", (json_int_t)counts[PH_STAT_REFUSED], "spam",
                      (json_int_t)counts[PH_STAT_SPAM], "bounced", (json_int_t)counts[PH_STAT_BOUNCED]));
    }
    return list;
}

/* A caller with limited domains gets nothing of their earlier customers. */
static struct ph_bytes keys_of(struct ph_operation *op, struct ph_bytes domains)
{
    if (!ph_grant_is_limited(op->request->grant)) {
        return domains;
    }
    PH_LOCAL_BUF(list, SIZE_MAX);
    while (domains.len > 0) {
        ph_buf_str(&list, list.len > 0 ? " " : "");
        ph_buf_bytes(&list,
                     ph_domain_tenure_key(op->admin->accounts, ph_bytes_next_word(&domains), &op->arena));
    }
    return ph_arena_bytes(&op->arena, ph_buf_view(&list));
}

int ph_op_statistics(struct ph_operation *op)
{
    const struct ph_grant *grant = op->request->grant;
    const bool has_domain = json_object_get(op->request->arguments, "domain") != NULL;
    struct ph_bytes domains = ph_grant_is_limited(grant) ? grant->domains : PH_BYTES("");
    struct ph_statistics_report report;
    PH_TRY(has_domain ? ph_op_domain(op, &domains) : PH_OK);
    PH_TRY(ph_statistics_read(ph_deliveries_statistics(op->admin->deliveries), keys_of(op, domains), &report,
                              op->err));
    json_object_update_new(op->result, json_pack("{s:o, s:o, s:o}", "domain",
                                                 has_domain ? ph_op_string(domains) : json_null(), "hours",
                                                 describe(report.hours, PH_STATISTICS_HOURS), "days",
                                                 describe(report.days, PH_STATISTICS_DAYS)));
    return PH_OK;
}
