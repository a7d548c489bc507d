/* SPDX-License-Identifier: Apache-2.0 */
/* A delivery reports a full account or a used share of the queue. Nothing reports that there is room again, so this checks those few. */
#include <string.h>

#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "account/ids.h"
#include "admin/problems/survey.h"
#include "base/local.h"
#include "mailbox/user/quota.h"
#include "mailbox/user/quota_total.h"
#include "queue/queue.h"

enum { FOUND = 1 };

struct total {
    struct ph_arena *arena;
    struct ph_id any_user;
};

static int take_user(struct ph_id user, void *ctx)
{
    struct total *total = ctx;
    total->any_user = ph_id_copy(total->arena, user);
    return FOUND;
}

static bool fits_total(const struct ph_admin *admin, const struct ph_problem *problem, struct ph_arena *arena)
{
    struct total total = {arena};
    struct ph_quota quota;
    struct ph_error ignored = {0};
    const int result =
        ph_user_list(admin->accounts, ph_bytes_str(problem->domain), take_user, &total, &ignored);
    if (!ph_id_is_set(total.any_user)) {
        return !ph_error_is_trouble(result);
    }
    return ph_quota_get_total(admin->mailboxes, total.any_user, &quota, &ignored) == PH_OK &&
           quota.usage.messages < quota.max[PH_QUOTA_MESSAGES] &&
           quota.usage.octets + problem->bytes <= quota.max[PH_QUOTA_OCTETS];
}

/* A problem has the address of the time RAISED_US, so the account may have been renamed since. */
static struct ph_id user_of(const struct ph_admin *admin, struct ph_bytes address, uint64_t raised_us)
{
    const struct ph_address_row row = ph_address_row(ph_accounts_states(admin->accounts), address);
    return raised_us < row.since_us && ph_user_is_current(admin->accounts, row.previous) ? row.previous
                                                                                         : row.id;
}

/* A renamed account is still full. A removed one refuses no more mail. */
static bool has_room(const struct ph_admin *admin, const struct ph_problem *problem)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_bytes name = ph_bytes_str(problem->subject);
    /* Any other owner of queued mail keeps its text. */
    const struct ph_id user = user_of(admin, name, problem->last_us);
    struct ph_error ignored = {0};
    if (problem->id == PH_PROBLEM_QUEUE_SHARE) {
        const bool is_renamed = ph_id_is_renamed(ph_accounts_states(admin->accounts), user);
        const uint64_t since_us = is_renamed ? 0 : ph_name_held_since_us(admin->accounts, name);
        return admin->queue != NULL && ph_queue_owner_bytes(admin->queue, user, since_us) < problem->bytes;
    }
    if (ph_bytes_starts(name, PH_BYTES("@"))) {
        return fits_total(admin, problem, &arena);
    }
    const int result = ph_user_check(admin->accounts, user, &ignored);
    return result == PH_ENOTFOUND ||
           (result == PH_OK &&
            ph_quota_look(admin->mailboxes, user, &(struct ph_usage){1, problem->bytes}, &ignored) == PH_OK);
}

/* Moves the PROBLEM of a renamed account to its present address, because the old one may have another holder. */
static void follow_rename(const struct ph_admin *admin, const struct ph_problem *problem)
{
    const struct ph_bytes old = ph_bytes_str(problem->subject);
    const struct ph_bytes address = ph_user_name(admin->accounts, user_of(admin, old, problem->last_us));
    const char *at = strstr(problem->text, problem->subject);
    if (at == NULL || ph_bytes_eq(address, old)) {
        return;
    }
    PH_LOCAL_ARENA(arena);
    const uint64_t renamed_us = ph_address_row(ph_accounts_states(admin->accounts), address).since_us;
    struct ph_problem moved = *problem;
    moved.subject = ph_arena_strdup(&arena, address);
    moved.domain = ph_arena_strdup(&arena, ph_domain_of(address));
    moved.text = ph_arena_printf(&arena, "%.*s%s%s", (int)(at - problem->text), problem->text, moved.subject,
                                 at + old.len);
    moved.last_us = renamed_us > problem->last_us ? renamed_us : problem->last_us;
    if (problem->id == PH_PROBLEM_ACCOUNT_FULL) {
        moved.command = ph_arena_printf(&arena, "posthouse user list --long %s", moved.domain);
    }
    ph_problem_raise(admin->log, &moved);
    ph_problem_clear(admin->log, problem->id, problem->subject);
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
        if ((problem->id != PH_PROBLEM_ACCOUNT_FULL && problem->id != PH_PROBLEM_QUEUE_SHARE) || !is_of_one) {
            continue;
        }
        if (is_covered && has_room(admin, problem)) {
            ph_problem_clear(admin->log, problem->id, problem->subject);
        } else {
            follow_rename(admin, problem);
        }
    }
}
