/* SPDX-License-Identifier: Apache-2.0 */
#include "app/storage/ldap.h"

#include "admin/account/account_data.h"
#include "admin/account/user_rename.h"
#include "base/local.h"
#include "mailbox/user/quota.h"

struct defaults {
    const char *user_filter;
    const char *group_filter;
    const char *id_attribute;
    struct ph_ldap_names login_attributes;
    struct ph_ldap_names alias_attributes;
};

static const struct defaults openldap = {
    "(objectClass=inetOrgPerson)",
    "(|(objectClass=groupOfNames)(objectClass=groupOfUniqueNames)(objectClass=posixGroup))",
    "entryUUID",
    {(const char *const[]){"uid"}, 1},
    {(const char *const[]){"mailAlternateAddress", "mailLocalAddress"}, 2},
};

static const struct defaults active_directory = {
    "(&(objectClass=user)(!(objectClass=computer)))",
    "(objectClass=group)",
    "objectGUID",
    {(const char *const[]){"sAMAccountName", "userPrincipalName"}, 2},
    {(const char *const[]){"proxyAddresses"}, 1},
};

static const char *text_or(const char *text, const char *fallback)
{
    return text[0] == '\0' ? fallback : text;
}

static struct ph_ldap_names names_or(char **list, unsigned count, struct ph_ldap_names fallback)
{
    if (count == 0) {
        return fallback;
    }
    return (struct ph_ldap_names){(const char *const *)list,
                                  count == 1 && strcmp(list[0], "none") == 0 ? 0 : count};
}

struct ph_ldap_options ph_app_ldap_options(const struct ph_config *config)
{
    const struct ph_config_ldap *ldap = &config->root->ldap;
    const struct defaults *defaults = ldap->active_directory ? &active_directory : &openldap;
    return (struct ph_ldap_options){
        .urls = {(const char *const *)ldap->urls, ldap->urls_count},
        .has_starttls = ldap->starttls,
        .ca_file = ldap->ca_file,
        .bind_dn = ldap->bind_dn,
        .bind_password_file = ldap->bind_password_file,
        .base_dn = ldap->base_dn,
        .domains = {(const char *const *)ldap->domains, ldap->domains_count},
        .is_active_directory = ldap->active_directory,
        .allows_empty = ldap->allow_empty,
        .user_filter = text_or(ldap->user_filter, defaults->user_filter),
        .group_filter = strcmp(ldap->group_filter, "none") == 0
                            ? ""
                            : text_or(ldap->group_filter, defaults->group_filter),
        .id_attribute = text_or(ldap->id_attribute, defaults->id_attribute),
        .mail_attribute = ldap->mail_attribute,
        .login_attributes =
            names_or(ldap->login_attributes, ldap->login_attributes_count, defaults->login_attributes),
        .alias_attributes =
            names_or(ldap->alias_attributes, ldap->alias_attributes_count, defaults->alias_attributes),
        .member_attributes = {(const char *const *)ldap->member_attributes, ldap->member_attributes_count},
        .name_attribute = ldap->name_attribute,
        .quota_attribute = ldap->quota_attribute,
        .quota_unit_bytes = ldap->quota_unit_bytes,
        .group_members_max = ldap->group_members,
        .timeout_seconds = ldap->timeout_seconds,
        .threads = ldap->threads,
        .cache_seconds = ldap->cache_seconds,
        .negative_cache_seconds = ldap->negative_cache_seconds,
        .cache_entries_max = ldap->cache_entries,
        .subaddress_separator = config->root->smtp.subaddress_separator[0],
        .clock = &ph_clock_system,
    };
}

int ph_app_ldap_check(const struct ph_config *config, struct ph_error *err)
{
    const struct ph_ldap_options options = ph_app_ldap_options(config);
    struct ph_ldap_client *client = NULL;
    const int result = options.urls.count == 0 ? PH_OK : ph_ldap_client_new(&options, &client, err);
    ph_ldap_client_free(&client);
    return result;
}

static int prepare_name(void *ctx, struct ph_bytes address, struct ph_error *err)
{
    const struct ph_admin admin = ph_layers_admin(ctx);
    PH_LOCAL_ARENA(arena);
    return ph_account_prepare_name(&(struct ph_account_job){.admin = &admin, .arena = &arena, .err = err},
                                   address);
}

static int rename_user(void *ctx, struct ph_bytes from, struct ph_bytes to, struct ph_error *err)
{
    const struct ph_admin admin = ph_layers_admin(ctx);
    return ph_user_rename(&admin, from, to, false, err);
}

/* Writes only a change, because this runs whenever an entry is read from the directory. */
static int set_quota(void *ctx, struct ph_id user, const uint64_t *bytes, struct ph_error *err)
{
    const struct ph_layers *layers = ctx;
    const struct ph_access administrator = {.is_administrator = true};
    const uint64_t max = bytes == NULL || *bytes == 0 ? PH_QUOTA_UNLIMITED : *bytes;
    struct ph_quota_limits limits[PH_QUOTA_SCOPE_COUNT] = {0};
    PH_TRY(ph_store_quota_limits_get(layers->db, user, PH_BYTES(""), limits, err));
    const struct ph_quota_limits *own = &limits[PH_QUOTA_USER];
    const bool is_current =
        own->is_set[PH_QUOTA_OCTETS] ? bytes != NULL && own->max[PH_QUOTA_OCTETS] == max : bytes == NULL;
    return is_current ? PH_OK
                      : ph_quota_set(layers->mailboxes, &administrator, PH_QUOTA_USER, user.text,
                                     PH_QUOTA_OCTETS, bytes == NULL ? NULL : &max, err);
}

int ph_app_ldap_open(struct ph_layers *layers, struct ph_error *err)
{
    const struct ph_directory_hooks hooks = {layers, prepare_name, rename_user, set_quota};
    struct ph_ldap_options options = ph_app_ldap_options(layers->config);
    options.log = layers->log;
    if (options.urls.count == 0) {
        return PH_OK;
    }
    return ph_directory_open(layers->accounts, &options, &hooks, err);
}
