/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/tasks/recurring.h"

#include "account/account_state.h"
#include "admin/health/erasure_state.h"
#include "base/future.h"
#include "delivery/policy/rules.h"
#include "task/repair/scrub_parts.h"

/* A legal hold fills the vault even if it is off. */
static bool has_vault(const struct ph_admin *admin)
{
    return admin->vault_days > 0 ||
           (admin->accounts != NULL &&
            ph_account_state_is_used(ph_accounts_states(admin->accounts), PH_ACCOUNT_HOLD_ENDED));
}

static bool has_retention_rules(const struct ph_admin *admin)
{
    return admin->accounts != NULL && ph_rules_exist(admin->accounts, PH_RULE_RETENTION);
}

const struct ph_recurring_task ph_recurring_tasks[] = {
    {"deleted purge", "{}", PH_TASK_ANYWHERE, has_vault},
    {"retention apply", "{}", PH_TASK_ANYWHERE, has_retention_rules},
    {"erase", "{}", PH_TASK_ANYWHERE, ph_erasure_is_due},
    /* The scrubs run slowly, because what they find is not urgent. */
    {"check", "{\"repair\":true,\"scrub\":true}", PH_TASK_ON_SQLITE, NULL},
    {"fix-pop3-inconsistencies", "{\"scrub\":true}", PH_TASK_ON_CASSANDRA, NULL},
    {"solve-mailbox-inconsistencies", "{\"scrub\":true}", PH_TASK_ON_CASSANDRA, NULL},
    {"solve-message-inconsistencies", "{\"scrub\":true}", PH_TASK_ON_CASSANDRA, NULL},
    {"recompute-counters", "{\"scrub\":true}", PH_TASK_BESIDE_JAMES, NULL},
};
const size_t ph_recurring_task_count = sizeof ph_recurring_tasks / sizeof ph_recurring_tasks[0];

int64_t ph_task_submitted_ms(const struct ph_task_row *row)
{
    return (int64_t)(ph_uuid_unix_us(&row->id) / 1000);
}

bool ph_recurring_task_is(const struct ph_recurring_task *task, struct ph_bytes operation,
                          struct ph_bytes arguments)
{
    return ph_bytes_eq(operation, ph_bytes_str(task->operation)) &&
           ph_bytes_eq(arguments, ph_bytes_str(task->arguments));
}

bool ph_schedule_has(struct ph_bytes operation, struct ph_bytes arguments)
{
    struct ph_scrub_part part;
    if (ph_scrub_part_parse(arguments, &part)) {
        return true;
    }
    for (size_t i = 0; i < ph_recurring_task_count; i++) {
        if (ph_recurring_task_is(&ph_recurring_tasks[i], operation, arguments)) {
            return true;
        }
    }
    return false;
}

int64_t ph_recurring_task_interval_ms(const struct ph_admin *admin, const struct ph_recurring_task *task)
{
    const struct ph_db_traits *traits = ph_db_traits(admin->db);
    if ((task->where != PH_TASK_ANYWHERE && (task->where == PH_TASK_ON_SQLITE) != traits->is_local) ||
        (task->where == PH_TASK_BESIDE_JAMES && !traits->is_shared)) {
        return 0;
    }
    unsigned days = task->is_needed != NULL ? (task->is_needed(admin) ? 1 : 0) : admin->scrub_days;
    return days * PH_TASK_DAY_MS;
}

/* Every task with that operation counts, also one that an administrator submitted. */
static int64_t scrubbed_since(const struct ph_admin *admin, const char *operation,
                              const struct ph_task_row *rows)
{
    const int64_t now_ms = ph_real_ms(admin->clock);
    int64_t since_ms = ph_scrub_completed_round(rows, ph_bytes_str(operation), now_ms);
    int64_t first_ms = (int64_t)(admin->started_us / 1000);
    for (const struct ph_task_row *row = rows; row != NULL; row = row->next) {
        if (ph_bytes_eq(row->operation, ph_bytes_str(operation)) && !ph_is_future(row->started_ms, now_ms)) {
            first_ms = ph_task_submitted_ms(row) < first_ms ? ph_task_submitted_ms(row) : first_ms;
            struct ph_scrub_part part;
            const bool is_whole =
                row->state == PH_TASK_COMPLETED && !ph_scrub_part_parse(row->arguments, &part);
            since_ms = is_whole && row->started_ms > since_ms ? row->started_ms : since_ms;
        }
    }
    return since_ms == 0 ? first_ms : since_ms;
}

void ph_schedule_looks(const struct ph_admin *admin, const struct ph_task_row *rows,
                       void (*each)(void *ctx, const char *operation, int64_t since_ms), void *ctx)
{
    for (size_t i = 0; i < ph_recurring_task_count; i++) {
        if (ph_recurring_tasks[i].is_needed == NULL &&
            ph_recurring_task_interval_ms(admin, &ph_recurring_tasks[i]) > 0) {
            each(ctx, ph_recurring_tasks[i].operation,
                 scrubbed_since(admin, ph_recurring_tasks[i].operation, rows));
        }
    }
}
