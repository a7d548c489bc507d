/* SPDX-License-Identifier: Apache-2.0 */
/* A delivery reports a full account or a used share of the queue. Nothing reports that there is room again, so this checks those few. */
#include "account/domain_tenure.h"
#include "account/old_names.h"
#include "admin/problems/survey.h"
#include "base/local.h"
#include "mailbox/user/quota.h"
#include "mailbox/user/quota_total.h"
#include "queue/queue.h"

enum { FOUND = 1 };

struct total {
    struct ph_arena *arena;
    struct ph_bytes any_user;
};

static int take_user(struct ph_bytes user, void *ctx)
{
    struct total *total = ctx;
    total->any_user = ph_arena_bytes(total->arena, user);
    return FOUND;
}

static bool fits_total(const struct ph_admin *admin, const struct ph_problem *problem, struct ph_arena *arena)
{
    struct total total = {arena};
    struct ph_quota quota;
    struct ph_error ignored = {0};
    const int result =
        ph_user_list(admin->accounts, ph_bytes_str(problem->domain), take_user, &total, &ignored);
    if (total.any_user.len == 0) {
        return !ph_error_is_trouble(result);
    }
    return ph_quota_get_total(admin->mailboxes, total.any_user, &quota, &ignored) == PH_OK &&
           quota.usage.messages < quota.max[PH_QUOTA_MESSAGES] &&
           quota.usage.octets + problem->bytes <= quota.max[PH_QUOTA_OCTETS];
}

static bool is_being_renamed(const struct ph_admin *admin, const struct ph_problem *problem)
{
    return ph_account_state_get(ph_accounts_states(admin->accounts), PH_ACCOUNT_MOVING_TO,
                                ph_bytes_str(problem->subject), NULL, NULL);
}

/* A renamed account is still full. A removed one refuses no more mail. */
static bool has_room(const struct ph_admin *admin, const struct ph_problem *problem)
{
    PH_LOCAL_ARENA(arena);
    struct ph_bytes name = ph_bytes_str(problem->subject);
    struct ph_error ignored = {0};
    if (problem->id == PH_PROBLEM_QUEUE_SHARE) {
        return admin->queue != NULL &&
               ph_queue_owner_bytes(admin->queue, name, ph_name_held_since_us(admin->accounts, name)) <
                   problem->bytes;
    }
    if (ph_bytes_starts(name, PH_BYTES("@"))) {
        return fits_total(admin, problem, &arena);
    }
    int result = ph_user_follow_rename(admin->accounts, &name, &arena, &ignored);
    result = result == PH_OK ? ph_user_check(admin->accounts, name, &ignored) : result;
    return result == PH_ENOTFOUND ||
           (result == PH_OK &&
            ph_quota_look(admin->mailboxes, name, &(struct ph_usage){1, problem->bytes}, &ignored) == PH_OK);
}

void ph_survey_room(struct ph_survey *survey)
{
    const struct ph_admin *admin = survey->op->admin;
    size_t count = 0;
    const struct ph_problem *problems = ph_problems_list(admin->log, &survey->op->arena, &count);
    for (size_t i = 0; i < count; i++) {
        const struct ph_problem *problem = &problems[i];
        const bool is_covered =
            survey->is_of_site || json_object_get(survey->domains, problem->domain) != NULL;
        const bool is_of_one = strcmp(problem->subject, "*") != 0;
        /* During a rename, the old name has no quota. One can begin or end while the room is checked. */
        if ((problem->id == PH_PROBLEM_ACCOUNT_FULL || problem->id == PH_PROBLEM_QUEUE_SHARE) && is_covered &&
            is_of_one && !is_being_renamed(admin, problem) && has_room(admin, problem) &&
            !is_being_renamed(admin, problem)) {
            ph_problem_clear(admin->log, problem->id, problem->subject);
        }
    }
}
