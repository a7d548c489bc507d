/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/permission_limits.h"

#include "account/address.h"
#include "account/domain_settings.h"
#include "account/user_name.h"
#include "admin/account/group_reach.h"
#include "admin/core/operations-private.h"
#include "admin/operations/accounts/quota.h"
#include "admin/operations/permission.h"
#include "admin/operations/policy/binding.h"
#include "base/local.h"

struct check {
    const struct ph_admin *admin;
    const struct ph_admin_request *request;
    struct ph_arena arena;
    struct ph_error *err;
};

static struct ph_bytes argument(const struct check *check, const char *key)
{
    return ph_op_bytes_of(json_object_get(check->request->arguments, key));
}

static int refuse(const struct check *check, const char *what)
{
    return ph_fail(check->err, PH_EDENIED, "%s: %s needs rights for all domains", check->request->operation,
                   what);
}

/* ---- Quotas ---- */

static uint64_t ceiling_of(const struct ph_quota_limits *limits, enum ph_quota_type type)
{
    for (unsigned scope = PH_QUOTA_DOMAIN; scope < PH_QUOTA_SCOPE_COUNT; scope++) {
        if (limits[scope].is_set[type]) {
            return limits[scope].max[type];
        }
    }
    return PH_QUOTA_UNLIMITED;
}

static int check_quota(struct check *check, const char *key)
{
    static const char *const keys[] = {[PH_QUOTA_MESSAGES] = "messages", [PH_QUOTA_OCTETS] = "bytes"};
    struct ph_quota_limits limits[PH_QUOTA_SCOPE_COUNT] = {0};
    struct ph_bytes user = argument(check, key);
    if (ph_bytes_find(user, '@') == user.len) {
        return refuse(check, "the quota of a domain");
    }
    PH_TRY(ph_address_canonical(user, &check->arena, &user, check->err));
    PH_TRY(ph_store_quota_limits_get(check->admin->db, PH_NO_ID, ph_domain_of(user), limits, check->err));
    for (unsigned type = 0; type < PH_QUOTA_TYPE_COUNT; type++) {
        uint64_t max = 0;
        if (ph_op_quota_parse(argument(check, keys[type]), type, &max) && max > ceiling_of(limits, type)) {
            return refuse(check, "a quota above that of the domain");
        }
    }
    return PH_OK;
}

/* The quota that the site has set for each user of a domain must not be escaped by moving to another one. */
static int check_new_quota(struct check *check, const char *key)
{
    const char *const keys[] = {key, "address"};
    struct ph_quota_limits limits[2][PH_QUOTA_SCOPE_COUNT] = {0};
    for (size_t i = 0; i < 2; i++) {
        struct ph_bytes name = {0};
        if (ph_address_canonical(argument(check, keys[i]), &check->arena, &name, NULL) != PH_OK) {
            return PH_OK; /* the operation reports an invalid name */
        }
        PH_TRY(
            ph_store_quota_limits_get(check->admin->db, PH_NO_ID, ph_domain_of(name), limits[i], check->err));
    }
    for (unsigned type = 0; type < PH_QUOTA_TYPE_COUNT; type++) {
        if (ceiling_of(limits[1], type) > ceiling_of(limits[0], type)) {
            return refuse(check, "a move into a domain with a higher quota");
        }
    }
    return PH_OK;
}

/* ---- Policy settings ---- */

/* Any other setting belongs to the site. */
static const struct {
    enum ph_setting setting;
    const char *only_value; /* the strictest; NULL: any */
} own_settings[] = {
    {PH_SETTING_SPAM, NULL},
    {PH_SETTING_HOLD_NOTICE, NULL},
    {PH_SETTING_LANGUAGE, NULL},
    {PH_SETTING_SPAM_FORWARDING, "never"},
    {PH_SETTING_OUTSIDE_FORWARDING, "deny"},
};

static bool names_setting(const struct check *check, enum ph_setting setting)
{
    return ph_bytes_ieq(argument(check, "key"), ph_bytes_str(ph_settings[setting].name));
}

static int check_setting(struct check *check, const char *key)
{
    const struct ph_bytes value = argument(check, "value");
    (void)key;
    if (names_setting(check, PH_SETTING_JOURNAL)) {
        return ph_bytes_ieq(value, PH_BYTES("none")) || ph_grant_covers_text(check->request->grant, value)
                   ? PH_OK
                   : refuse(check, "a journal outside your domains");
    }
    for (size_t i = 0; i < sizeof own_settings / sizeof own_settings[0]; i++) {
        const char *only_value = own_settings[i].only_value;
        if (names_setting(check, own_settings[i].setting) &&
            (only_value == NULL || ph_bytes_ieq(value, ph_bytes_str(only_value)))) {
            return PH_OK;
        }
    }
    return refuse(check, "this setting");
}

/* ---- Addresses that another domain trusts ---- */

static bool covers_keys(const struct check *check, json_t *names)
{
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach(names, name, value)
    {
        if (!ph_op_covers(check->request, ph_bytes_str(name))) {
            return false;
        }
    }
    return true;
}

/* Whoever gets the address, or joins it, gets what other domains have given to it. */
static int check_reach(struct check *check, const char *key)
{
    if (ph_bytes_eq(argument(check, "type"), PH_BYTES("forward"))) {
        return PH_OK;
    }
    json_auto_t *addresses = json_object();
    json_auto_t *owners = json_object();
    PH_TRY(ph_group_reach(check->admin, argument(check, key), true, addresses, owners, check->err));
    if (!covers_keys(check, addresses) || !covers_keys(check, owners)) {
        return ph_fail(check->err, PH_EDENIED,
                       "%s: this address has rights in another domain, or gets its mail: ask the "
                       "administrator of the site to make this change",
                       check->request->operation);
    }
    return PH_OK;
}

/* ---- Users whom the site restricts ---- */

/* The operation itself reports a name that is not valid. */
static int check_departure(struct check *check, const char *key)
{
    const struct ph_rule_job job = {check->admin, &check->arena, check->err};
    struct ph_bytes user = {0};
    struct ph_bytes new_name = {0};
    if (ph_address_canonical(argument(check, "address"), job.arena, &new_name, NULL) != PH_OK) {
        new_name = PH_BYTES("");
    }
    return ph_user_canonical(check->admin->accounts, argument(check, key), job.arena, &user, NULL) == PH_OK
               ? ph_rules_check_departure(&job, ph_request_id(check->admin, check->request, user), new_name)
               : PH_OK;
}

/* ---- The audit log ---- */

/* The records hide an actor of another domain, so a filter must not confirm one. */
static int check_actor(struct check *check, const char *key)
{
    const struct ph_bytes actor = argument(check, key);
    return ph_bytes_find(actor, '@') == actor.len || ph_grant_covers_text(check->request->grant, actor)
               ? PH_OK
               : refuse(check, "an actor outside your domains");
}

int ph_admin_check_limits(const struct ph_admin *admin, const struct ph_admin_request *request,
                          struct ph_error *err)
{
    static const struct {
        const char *operation;
        int (*run)(struct check *check, const char *key);
        const char *key; /* of the name that it is about */
    } checks[] = {
        {"quota set", check_quota, "name"},       {"policy set", check_setting, "name"},
        {"alias add", check_reach, "address"},    {"user add", check_reach, "user"},
        {"user rename", check_reach, "address"},  {"user rename", check_departure, "user"},
        {"user remove", check_departure, "user"}, {"shared-mailbox create", check_reach, "address"},
        {"audit", check_actor, "actor"},          {"user rename", check_new_quota, "user"},
    };
    /* A slow task would keep those of other domains waiting, and a fast one would load the store. */
    if (json_object_get(request->arguments, "rate") != NULL) {
        return refuse(&(struct check){.request = request, .err = err}, "a rate");
    }
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < sizeof checks / sizeof checks[0]; i++) {
        const json_t *name = json_object_get(request->arguments, checks[i].key);
        const bool is_optional = checks[i].run == check_actor;
        if (strcmp(checks[i].operation, request->operation) == 0 && (name != NULL || !is_optional)) {
            struct check check = {.admin = admin, .request = request, .err = err};
            ph_arena_init(&check.arena, 0);
            /* The checks of a list would see none of its names. */
            result = json_is_string(name) ? checks[i].run(&check, checks[i].key)
                                          : refuse(&check, "a list of names");
            ph_arena_fini(&check.arena);
        }
    }
    return result;
}
