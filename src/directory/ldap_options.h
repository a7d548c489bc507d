/* SPDX-License-Identifier: Apache-2.0 */
/* The settings of a directory. Each member is the key of that name in the configuration's `ldap` section. */
#ifndef PH_DIRECTORY_LDAP_OPTIONS_H
#define PH_DIRECTORY_LDAP_OPTIONS_H

#include "base/clock.h"
#include "base/log.h"

struct ph_ldap_names {
    const char *const *list;
    unsigned count;
};

/* Texts are borrowed and never NULL. An empty filter, attribute or list disables what it is for. */
struct ph_ldap_options {
    struct ph_ldap_names urls;
    bool has_starttls;
    const char *ca_file;
    const char *bind_dn;
    const char *bind_password_file;
    const char *base_dn;
    struct ph_ldap_names domains; /* empty: all local domains */
    bool is_active_directory;
    bool allows_empty;
    const char *user_filter;
    const char *group_filter;
    const char *id_attribute;
    const char *mail_attribute;
    struct ph_ldap_names login_attributes;
    struct ph_ldap_names alias_attributes;
    struct ph_ldap_names member_attributes;
    const char *name_attribute;
    const char *quota_attribute;
    unsigned quota_unit_bytes;
    unsigned group_members_max;
    unsigned timeout_seconds;
    unsigned threads;
    unsigned cache_seconds;
    unsigned negative_cache_seconds;
    unsigned cache_entries_max;
    char subaddress_separator;
    const struct ph_clock *clock;
    const struct ph_log *log; /* may be NULL */
    /* Reports whether a server without users must be wrong. It runs on the thread of a request, and may block. NULL: always. */
    bool (*expects_users)(void *ctx);
    void *ctx;
};

#endif
