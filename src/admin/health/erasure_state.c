/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/health/erasure_state.h"

#include "base/future.h"
#include "base/local.h"
#include "store/task_progress.h"

enum { DEADLINE_DAYS_MIN = 2 }; /* the server erases at most once a day */

static const char ROW[] = "erasure";
static const uint64_t DAY_MS = UINT64_C(24) * 3600 * 1000;

int ph_erasure_state_get(struct ph_db *db, struct ph_erasure_state *out_state, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_task_progress row = {0};
    struct ph_error cause = {0};
    *out_state = (struct ph_erasure_state){0};
    const int result = ph_store_task_progress_get_expendable(db, ph_bytes_str(ROW), &arena, &row, &cause);
    /* An unreadable record counts as none, which makes an erasure due. */
    if (result == PH_OK && (!ph_bytes_to_u64(ph_bytes_next_word(&row.state), &out_state->started_ms) ||
                            !ph_bytes_to_u64(ph_bytes_next_word(&row.state), &out_state->source_ms) ||
                            !ph_bytes_to_u64(ph_bytes_next_word(&row.state), &out_state->complete_ms))) {
        *out_state = (struct ph_erasure_state){0};
    } else if (result == PH_OK && !ph_bytes_to_u64(ph_bytes_next_word(&row.state), &out_state->wanted_ms)) {
        out_state->wanted_ms = 0;
    }
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK : ph_fail(err, result, "%s", cause.text);
}

int ph_erasure_state_set(struct ph_db *db, const struct ph_erasure_state *state, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    const char *text =
        ph_arena_printf(&arena, "%llu %llu %llu %llu", (unsigned long long)state->started_ms,
                        (unsigned long long)state->source_ms, (unsigned long long)state->complete_ms,
                        (unsigned long long)state->wanted_ms);
    const struct ph_task_progress row = {.position = PH_BYTES(""), .state = ph_bytes_str(text)};
    ph_store_task_progress_put(
        &plan, ph_bytes_str(ROW), &row,
        (int64_t)(state->started_ms > state->wanted_ms ? state->started_ms : state->wanted_ms));
    return ph_db_apply(db, &plan, err);
}

static bool has_passed(const struct ph_admin *admin, uint64_t since_ms, uint64_t limit_ms)
{
    return !ph_is_recent((int64_t)since_ms, ph_real_ms(admin->clock), (int64_t)limit_ms);
}

static uint64_t deadline_ms(const struct ph_admin *admin)
{
    const unsigned days = admin->erasure.deadline_days;
    return (days < DEADLINE_DAYS_MIN ? DEADLINE_DAYS_MIN : days) * DAY_MS;
}

static bool get_if_deadline(const struct ph_admin *admin, struct ph_erasure_state *out_state)
{
    return admin->erasure.deadline_days > 0 && ph_erasure_state_get(admin->db, out_state, NULL) == PH_OK;
}

/* A mirror asks every hour, and must not erase that often because of a directory that is left. */
bool ph_erasure_is_due(const struct ph_admin *admin)
{
    struct ph_erasure_state state;
    if (!get_if_deadline(admin, &state)) {
        return false;
    }
    if (state.complete_ms == 0 && state.wanted_ms == 0) {
        state.wanted_ms = (uint64_t)ph_real_ms(admin->clock);
        (void)!ph_erasure_state_set(admin->db, &state, &(struct ph_error){0}); /* the next call tries again */
    }
    return has_passed(admin, state.complete_ms, deadline_ms(admin) / 2) &&
           has_passed(admin, state.started_ms, DAY_MS / 2);
}

bool ph_erasure_is_overdue(const struct ph_admin *admin)
{
    struct ph_erasure_state state;
    if (!get_if_deadline(admin, &state)) {
        return false;
    }
    const uint64_t first_ms = state.wanted_ms != 0 ? state.wanted_ms : admin->started_us / 1000;
    return has_passed(admin, state.complete_ms != 0 ? state.complete_ms : first_ms, deadline_ms(admin));
}
