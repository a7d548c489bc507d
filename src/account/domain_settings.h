/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a host sets for a domain as a whole: isolation, limits and suspension (docs/tasks/hosting.md). They are account states
 * (account/account_state.h), so checks answer from memory. The settings are stored like those of the mail policy, and so are backed up,
 * restored and removed with the domain's rules. The policy commands neither list nor change them.
 *
 * The domains of a customer (account/customers.h) share their isolation and limits. Each of them stores the same values, so a domain
 * that leaves the customer, or is restored alone, still has them.
 *
 * Names are canonical. A NAME is an address or "@domain". Threads: any. Only the functions that take ERR block.
 */
#ifndef PH_AUTH_DOMAIN_SETTINGS_H
#define PH_AUTH_DOMAIN_SETTINGS_H

#include "account/accounts.h"

enum ph_domain_setting {
    PH_DOMAIN_ISOLATION, /* 1 or 0 */
    PH_DOMAIN_USER_LIMIT,
    PH_DOMAIN_MESSAGES_LIMIT,
    PH_DOMAIN_BYTES_LIMIT,
    PH_DOMAIN_SETTING_COUNT
};

#define PH_DOMAIN_UNSET UINT64_MAX

/* Why isolation cannot be turned off. */
#define PH_CUSTOMERS_ARE_ISOLATED \
    "a customer's domains are always isolated: give domains that belong together the same customer, or none"

/* Returns what follows the last "@" of NAME. It is empty for a user of James who has no domain. */
struct ph_bytes ph_domain_of(struct ph_bytes name);

/* An empty DOMAIN stands for the site. Returns PH_DOMAIN_UNSET if that very DOMAIN has no value. */
uint64_t ph_domain_setting_get(struct ph_accounts *accounts, struct ph_bytes domain,
                               enum ph_domain_setting setting);
/* Sets the value for all domains of DOMAIN's customer. */
int ph_domain_setting_set(struct ph_accounts *accounts, struct ph_bytes domain,
                          enum ph_domain_setting setting, uint64_t value, struct ph_error *err) PH_MUST_USE;
/* Gives TO, and no other domain, the settings of FROM. */
int ph_domain_settings_copy(struct ph_accounts *accounts, struct ph_bytes from, struct ph_bytes to,
                            struct ph_error *err) PH_MUST_USE;
/* Reports whether any domain, or the site, has SETTING. For isolation, whether any domain can be isolated. */
bool ph_domain_setting_is_used(struct ph_accounts *accounts, enum ph_domain_setting setting);
/* Reports whether KEY, of a PH_RULE_SETTING, is one of these settings. */
bool ph_domain_setting_is_key(struct ph_bytes key);
/* Returns a number that changes whenever a setting or a customer may have changed. */
uint64_t ph_domain_settings_mark(struct ph_accounts *accounts);

/* A domain that has a customer is always isolated. For the others, their setting decides, or else the site's. */
bool ph_domain_is_isolated(struct ph_accounts *accounts, struct ph_bytes domain);
/* Reports what those two settings say. */
bool ph_domain_is_set_isolated(struct ph_accounts *accounts, struct ph_bytes domain);
/* Returns the setting of DOMAIN, or the site's if that is empty: "on", "off" or "default". It is never "off" for a customer's domain. */
const char *ph_domain_isolation_text(struct ph_accounts *accounts, struct ph_bytes domain);
/* Reports whether two names are in domains of different customers, of which at least one is isolated. */
bool ph_domains_are_apart(struct ph_accounts *accounts, struct ph_bytes name, struct ph_bytes other);
/* The same, and OTHER is in a local domain: its mail leaves the customer of NAME, but not the site. May block on the store. */
bool ph_address_is_of_other_customer(struct ph_accounts *accounts, struct ph_bytes name,
                                     struct ph_bytes other);
/* Returns PH_EDENIED for two names that are apart. It does not look up either name, so the error says nothing about who exists. */
int ph_domains_check_together(struct ph_accounts *accounts, struct ph_bytes name, struct ph_bytes other,
                              struct ph_error *err) PH_MUST_USE;

/* Counts how many more users the customer of DOMAIN may have. Without a limit it reads nothing, and the count is PH_DOMAIN_UNSET. */
int ph_domain_count_free_places(struct ph_accounts *accounts, struct ph_bytes domain, uint64_t *out_count,
                                struct ph_error *err) PH_MUST_USE;
/* Returns the PH_EDENIED of a domain that has no free place. */
int ph_domain_refuse_user(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_error *err);
/* Both together, for the domain of a new user's ADDRESS. */
int ph_domain_check_free_place(struct ph_accounts *accounts, struct ph_bytes address,
                               struct ph_error *err) PH_MUST_USE;

bool ph_domain_is_suspended(struct ph_accounts *accounts, struct ph_bytes domain);
/* Suspending also ends the sessions of its users on every running server. */
int ph_domain_set_suspended(struct ph_accounts *accounts, struct ph_bytes domain, bool is_suspended,
                            struct ph_error *err) PH_MUST_USE;
/* Reports whether USER is suspended, individually or with their domain. */
bool ph_user_is_blocked(struct ph_accounts *accounts, struct ph_id user);

#endif
