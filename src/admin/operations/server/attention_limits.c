/* SPDX-License-Identifier: Apache-2.0 */
/* The domains that are at or near their user limit or total quota, or half renamed. Without such a domain, nothing is read. */
#include "account/customers.h"
#include "account/directory/directory.h"
#include "account/domain_settings.h"
#include "admin/account/domain_move.h"
#include "admin/operations/accounts/domain.h"
#include "admin/operations/server/attention-private.h"
#include "mailbox/user/quota_total.h"

enum { NEAR_PERCENT = 90, SUMS_WAIT_US = 3000 * 1000 };

static uint64_t limit_of(const struct ph_attention *attention, const char *domain,
                         enum ph_domain_setting setting)
{
    return ph_domain_setting_get(attention->op->admin->accounts, ph_bytes_str(domain), setting);
}

static bool has_quota(const struct ph_attention *attention, const char *domain)
{
    return limit_of(attention, domain, PH_DOMAIN_BYTES_LIMIT) != PH_DOMAIN_UNSET ||
           limit_of(attention, domain, PH_DOMAIN_MESSAGES_LIMIT) != PH_DOMAIN_UNSET;
}

static void add_item(struct ph_attention *attention, const char *kind, enum ph_severity severity,
                     const char *domain, const char *text)
{
    struct ph_arena *arena = &attention->op->arena;
    ph_attention_add(attention,
                     (struct ph_attention_item){kind, severity, text,
                                                ph_arena_printf(arena, "posthouse domain show %s", domain),
                                                ph_arena_printf(arena, "#/domains/%s", domain), domain});
}

static struct ph_bytes customer_domains(struct ph_attention *attention, const char *domain)
{
    return ph_customer_domains(attention->op->admin->accounts, ph_bytes_str(domain), &attention->op->arena);
}

/* LIMITED has the users of each domain. */
static void check_users(struct ph_attention *attention, const char *domain, const json_t *limited)
{
    uint64_t count = 0;
    for (struct ph_bytes rest = customer_domains(attention, domain); rest.len > 0;) {
        const struct ph_bytes one = ph_bytes_next_word(&rest);
        count += json_array_size(json_object_getn(limited, (const char *)one.ptr, one.len));
    }
    const uint64_t limit = limit_of(attention, domain, PH_DOMAIN_USER_LIMIT);
    if (limit == PH_DOMAIN_UNSET || count * 100 / NEAR_PERCENT < limit) {
        return;
    }
    const bool defers_mail = count >= limit && ph_directory_client(attention->op->admin->accounts) != NULL;
    add_item(attention, "user-limit", defers_mail ? PH_SEVERITY_WARNING : PH_SEVERITY_NOTICE, domain,
             ph_arena_printf(&attention->op->arena, "%s %s its user limit: %llu of %llu%s", domain,
                             count >= limit ? "has reached" : "is near", (unsigned long long)count,
                             (unsigned long long)limit,
                             defers_mail ? "; mail for new users of the directory is deferred" : ""));
}

static int check_quota(struct ph_attention *attention, const char *domain, struct ph_bytes any_user,
                       struct ph_error *err)
{
    struct ph_quota quota;
    const int result = ph_quota_get_total(attention->op->admin->mailboxes, any_user, &quota, err);
    const unsigned percent = result == PH_OK ? ph_quota_percent(&quota) : 0;
    if (percent >= NEAR_PERCENT) {
        add_item(attention, "total-quota", PH_SEVERITY_WARNING, domain,
                 percent >= 100 ? ph_arena_printf(&attention->op->arena,
                                                  "%s has reached its total quota, and gets no mail", domain)
                                : ph_arena_printf(&attention->op->arena, "%s uses %u%% of its total quota",
                                                  domain, percent));
    }
    return result;
}

/* The server keeps each sum that it has made, so a later request gets further. */
static int check_quotas(struct ph_attention *attention, json_t *limited, struct ph_error *err)
{
    const struct ph_admin *admin = attention->op->admin;
    const uint64_t deadline_us = ph_mono_us(admin->clock) + SUMS_WAIT_US;
    int result = PH_OK;
    for (void *at = json_object_iter(limited); result == PH_OK && at != NULL;
         at = json_object_iter_next(limited, at)) {
        const char *domain = json_object_iter_key(at);
        const json_t *user = json_array_get(json_object_iter_value(at), 0);
        if (user == NULL || !has_quota(attention, domain)) {
            continue;
        }
        result = check_quota(attention, domain, ph_bytes_str(json_string_value(user)), err);
        if (ph_mono_us(admin->clock) >= deadline_us) {
            ph_attention_add(attention,
                             (struct ph_attention_item){"total-quota", PH_SEVERITY_NOTICE,
                                                        "the usage of some domains has not been summed yet",
                                                        "posthouse domain list --totals", "#/domains"});
            break;
        }
    }
    return result;
}

static void check_rename(struct ph_attention *attention, const char *domain)
{
    struct ph_arena *arena = &attention->op->arena;
    const char *to = ph_arena_strdup(
        arena, ph_domain_moving_to(attention->op->admin->accounts, ph_bytes_str(domain), arena));
    if (to[0] != '\0') {
        ph_attention_add(
            attention,
            (struct ph_attention_item){
                "domain-rename", PH_SEVERITY_WARNING,
                ph_arena_printf(arena, "the rename of %s to %s is running, or was interrupted", domain, to),
                ph_arena_printf(arena, "posthouse domain rename %s %s", domain, to),
                ph_arena_printf(arena, "#/domains/%s", domain), domain});
    }
}

void ph_attention_of_limits(struct ph_attention *attention)
{
    json_t *domains = attention->domains;
    json_t *limited = json_object();
    const char *last = "";
    struct ph_error err = {0};
    for (void *at = json_object_iter(domains); at != NULL; at = json_object_iter_next(domains, at)) {
        const char *domain = json_object_iter_key(at);
        check_rename(attention, domain);
        if (has_quota(attention, domain) ||
            limit_of(attention, domain, PH_DOMAIN_USER_LIMIT) != PH_DOMAIN_UNSET) {
            for (struct ph_bytes rest = customer_domains(attention, domain); rest.len > 0;) {
                const struct ph_bytes one = ph_bytes_next_word(&rest);
                json_object_setn_new(limited, (const char *)one.ptr, one.len, json_array());
            }
            last = domain;
        }
    }
    /* The users are listed once, because without the account index listing those of one domain reads them all. */
    const size_t count = json_object_size(limited);
    int result = count == 0
                     ? PH_OK
                     : ph_user_list(attention->op->admin->accounts, ph_bytes_str(count == 1 ? last : ""),
                                    ph_op_group_user, limited, &err);
    for (void *at = json_object_iter(limited); result == PH_OK && at != NULL;
         at = json_object_iter_next(limited, at)) {
        check_users(attention, json_object_iter_key(at), limited);
    }
    result = result == PH_OK ? check_quotas(attention, limited, &err) : result;
    if (result != PH_OK) {
        ph_attention_add_failure(attention, "store", "the usage of the domains", &err);
    }
    json_decref(limited);
}
