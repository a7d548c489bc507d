/* SPDX-License-Identifier: Apache-2.0 */
/* The domains that are at or near their user limit or total quota, or half renamed. Without such a domain, nothing is read. */
#include "account/customers.h"
#include "account/directory/directory.h"
#include "account/domain_settings.h"
#include "admin/account/domain_move.h"
#include "admin/core/narrowing.h"
#include "admin/problems/survey.h"
#include "base/json.h"
#include "mailbox/user/quota_total.h"

enum { NEAR_PERCENT = 90, SUMS_WAIT_US = 3000 * 1000 };

static uint64_t limit_of(const struct ph_survey *survey, const char *domain, enum ph_domain_setting setting)
{
    return ph_domain_setting_get(survey->op->admin->accounts, ph_bytes_str(domain), setting);
}

static bool has_quota(const struct ph_survey *survey, const char *domain)
{
    return limit_of(survey, domain, PH_DOMAIN_BYTES_LIMIT) != PH_DOMAIN_UNSET ||
           limit_of(survey, domain, PH_DOMAIN_MESSAGES_LIMIT) != PH_DOMAIN_UNSET;
}

static void add_item(struct ph_survey *survey, enum ph_problem_id id, enum ph_severity severity,
                     const char *domain, const char *text)
{
    struct ph_arena *arena = &survey->op->arena;
    ph_survey_add(survey, (struct ph_problem){id, text, NULL, domain, severity,
                                              ph_arena_printf(arena, "posthouse domain show %s", domain),
                                              ph_arena_printf(arena, "#/domains/%s", domain)});
}

static struct ph_bytes customer_domains(struct ph_survey *survey, const char *domain)
{
    return ph_customer_domains(survey->op->admin->accounts, ph_bytes_str(domain), &survey->op->arena);
}

static const char *customer_of(struct ph_survey *survey, const char *domain)
{
    struct ph_arena *arena = &survey->op->arena;
    return ph_arena_strdup(arena, ph_customer_of(survey->op->admin->accounts, ph_bytes_str(domain), arena));
}

/* COUNTS has the number of users of each customer. */
static void check_users(struct ph_survey *survey, const char *domain, const json_t *counts)
{
    const uint64_t count = (uint64_t)ph_json_number(counts, customer_of(survey, domain));
    const uint64_t limit = limit_of(survey, domain, PH_DOMAIN_USER_LIMIT);
    if (limit == PH_DOMAIN_UNSET || count * 100 / NEAR_PERCENT < limit) {
        return;
    }
    const bool defers_mail = count >= limit && ph_directory_client(survey->op->admin->accounts) != NULL;
    add_item(survey, PH_PROBLEM_USER_LIMIT, defers_mail ? PH_SEVERITY_WARNING : PH_SEVERITY_NOTICE, domain,
             ph_arena_printf(&survey->op->arena, "%s %s its user limit: %llu of %llu%s", domain,
                             count >= limit ? "has reached" : "is near", (unsigned long long)count,
                             (unsigned long long)limit,
                             defers_mail ? "; mail for new users of the directory is deferred" : ""));
}

static int check_quota(struct ph_survey *survey, const char *domain, struct ph_id any_user,
                       struct ph_error *err)
{
    struct ph_quota quota;
    const int result = ph_quota_get_total(survey->op->admin->mailboxes, any_user, &quota, err);
    const unsigned percent = result == PH_OK ? ph_quota_percent(&quota) : 0;
    if (percent >= NEAR_PERCENT) {
        add_item(survey, PH_PROBLEM_TOTAL_QUOTA, PH_SEVERITY_WARNING, domain,
                 percent >= 100 ? ph_arena_printf(&survey->op->arena,
                                                  "%s has reached its total quota, and gets no mail", domain)
                                : ph_arena_printf(&survey->op->arena, "%s uses %u%% of its total quota",
                                                  domain, percent));
    }
    return result;
}

/* The server keeps each sum that it has made, so a later request gets further. */
static int check_quotas(struct ph_survey *survey, json_t *limited, struct ph_error *err)
{
    const struct ph_admin *admin = survey->op->admin;
    const uint64_t deadline_us = ph_mono_us(admin->clock) + SUMS_WAIT_US;
    int result = PH_OK;
    for (void *at = json_object_iter(limited); result == PH_OK && at != NULL;
         at = json_object_iter_next(limited, at)) {
        const char *domain = json_object_iter_key(at);
        const json_t *user = json_array_get(json_object_iter_value(at), 0);
        if (user == NULL || !has_quota(survey, domain)) {
            continue;
        }
        result = check_quota(survey, domain, ph_id_stored(ph_bytes_str(json_string_value(user))), err);
        if (ph_mono_us(admin->clock) >= deadline_us) {
            ph_survey_add(survey, (struct ph_problem){PH_PROBLEM_TOTAL_QUOTA,
                                                      "the usage of some domains has not been summed yet",
                                                      .severity = PH_SEVERITY_NOTICE,
                                                      .command = "posthouse domain list --totals",
                                                      .page = "#/domains"});
            survey->is_unknown[PH_PROBLEM_TOTAL_QUOTA] = true;
            break;
        }
    }
    return result;
}

static void check_rename(struct ph_survey *survey, const char *domain)
{
    struct ph_arena *arena = &survey->op->arena;
    const char *to =
        ph_arena_strdup(arena, ph_domain_moving_to(survey->op->admin->accounts, ph_bytes_str(domain), arena));
    if (to[0] != '\0') {
        ph_survey_add(
            survey,
            (struct ph_problem){
                PH_PROBLEM_DOMAIN_RENAME,
                ph_arena_printf(arena, "the rename of %s to %s is running, or was interrupted", domain, to),
                .domain = domain,
                .command = ph_arena_printf(arena, "posthouse domain rename %s %s", domain, to),
                .page = ph_arena_printf(arena, "#/domains/%s", domain)});
    }
}

void ph_survey_limits(struct ph_survey *survey)
{
    json_t *domains = survey->domains;
    json_auto_t *limited = json_object();

    struct ph_error err = {0};
    for (void *at = json_object_iter(domains); at != NULL; at = json_object_iter_next(domains, at)) {
        const char *domain = json_object_iter_key(at);
        check_rename(survey, domain);
        if (json_object_get(limited, domain) == NULL &&
            (has_quota(survey, domain) ||
             limit_of(survey, domain, PH_DOMAIN_USER_LIMIT) != PH_DOMAIN_UNSET)) {
            for (struct ph_bytes rest = customer_domains(survey, domain); rest.len > 0;) {
                const struct ph_bytes one = ph_bytes_next_word(&rest);
                json_object_setn_new(limited, (const char *)one.ptr, one.len, json_array());
            }
        }
    }
    int result = json_object_size(limited) == 0
                     ? PH_OK
                     : ph_op_group_users(survey->op->admin->accounts, limited, &err);
    json_auto_t *counts = json_object();
    for (void *at = json_object_iter(limited); at != NULL; at = json_object_iter_next(limited, at)) {
        const char *customer = customer_of(survey, json_object_iter_key(at));
        const json_int_t users = (json_int_t)json_array_size(json_object_iter_value(at));
        json_object_set_new_nocheck(counts, customer, json_integer(ph_json_number(counts, customer) + users));
    }
    for (void *at = json_object_iter(limited); result == PH_OK && at != NULL;
         at = json_object_iter_next(limited, at)) {
        check_users(survey, json_object_iter_key(at), counts);
    }
    result = result == PH_OK ? check_quotas(survey, limited, &err) : result;
    if (result != PH_OK) {
        ph_survey_fail(survey, PH_PROBLEM_TOTAL_QUOTA, PH_PROBLEM_USER_LIMIT, "the usage of the domains",
                       &err);
    }
}
