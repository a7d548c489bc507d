/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reports the quota limits and vacation settings of James that behave differently in Posthouse.
 */
#include <stdio.h>

#include "app/setup/doctor_james.h"

static bool count_row(json_t *row, void *ctx)
{
    (void)row;
    ++*(size_t *)ctx;
    return true;
}

static bool has_rows(struct ph_doctor_james *james, const char *table, const char *column)
{
    const struct ph_app_select select = {.table = table, .columns = column, .rows_max = 1};
    size_t count = 0;
    return ph_doctor_james_read(james, &select, count_row, &count) && count > 0;
}

static void check_limits(struct ph_doctor_james *james)
{
    const bool is_3_9 = ph_app_reader_has(james->reader, "quotacurrentvalue", NULL);
    const bool has_3_8_limits = has_rows(james, "maxquota", "quotaroot") ||
                                has_rows(james, "domainmaxquota", "domain") ||
                                has_rows(james, "defaultmaxquota2", "key");
    if (is_3_9 && has_3_8_limits && !james->doctor->config->root->cassandra.james_quota_compatibility) {
        ph_doctor_advise(
            james->doctor,
            "This keyspace has the quota tables of James 3.9, so Posthouse reads limits only from quotaLimit.",
            "if James has not migrated them yet, run its POST /cassandra/version/upgrade/latest; while it has "
            "quota.compatibility.mode, set cassandra.james_quota_compatibility",
            "the quota tables of James 3.8 still hold limits");
    }
}

static bool count_vacation(json_t *row, void *ctx)
{
    if (json_is_true(json_object_get(row, "is_enabled"))) {
        ph_doctor_james_count(ctx, ph_doctor_james_text(row, "account_id"));
    }
    return true;
}

static void check_vacations(struct ph_doctor_james *james)
{
    const struct ph_app_select select = {.table = "vacation", .columns = "account_id, is_enabled"};
    struct ph_doctor_james_tally tally = {0};
    char what[sizeof tally.examples + 64];
    if (!ph_doctor_james_read(james, &select, count_vacation, &tally) || tally.count == 0) {
        return;
    }
    snprintf(what, sizeof what, "users with a vacation reply enabled: %zu (%s)", tally.count, tally.examples);
    ph_doctor_advise(
        james->doctor,
        "Posthouse sends these replies too, but only to mail that names the user in its header, and "
        "again after a week. Senders in other domains get one only if sending is enabled.",
        "set outbound.mode to reply to senders in other domains", what);
}

void ph_doctor_james_quota(struct ph_doctor_james *james)
{
    check_limits(james);
    check_vacations(james);
}
