/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the stored rules (delivery/policy/rules.h) say about one user or address.
 *
 * Names are canonical. Results are in ARENA. Threads: any. Only the functions that take ERR block.
 */
#ifndef PH_DELIVERY_POLICY_POLICY_H
#define PH_DELIVERY_POLICY_POLICY_H

#include "delivery/policy/rules.h"

enum ph_setting {
    PH_SETTING_SPAM,
    PH_SETTING_SPAM_FORWARDING,
    PH_SETTING_OUTSIDE_FORWARDING,
    PH_SETTING_LIMIT_PER_HOUR,
    PH_SETTING_LIMIT_PER_DAY,
    PH_SETTING_TOTAL_PER_HOUR,
    PH_SETTING_TOTAL_PER_DAY,
    PH_SETTING_JOURNAL,
    PH_SETTING_HOLD_NOTICE,
    PH_SETTING_LANGUAGE,
    PH_SETTING_COUNT
};

enum ph_scope_level { PH_SCOPE_USER, PH_SCOPE_DOMAIN, PH_SCOPE_SITE, PH_SCOPE_LEVELS };

#define PH_SETTING_NUMBER "NUMBER"   /* decimal; 0 means no limit */
#define PH_SETTING_ADDRESS "ADDRESS" /* an ACCOUNT, a HOLDER, or "none" */
#define PH_SETTING_TAG "TAG"         /* a language; no value restricts anything */

struct ph_setting_info {
    const char *name;
    const char *values;  /* one of the three above, or the allowed words */
    bool is_of_domain;   /* it can be set only for a domain */
    const char *weakest; /* the value that restricts nothing */
};
extern const struct ph_setting_info ph_settings[PH_SETTING_COUNT];

/* The terms under which rules for a user or an address are stored, the most specific first. One that does not apply is empty. */
struct ph_scope {
    struct ph_bytes terms[PH_SCOPE_LEVELS];
};

/* The scope of USER, or if that is not set, of the domain of ADDRESS. */
struct ph_scope ph_scope_of(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes address,
                            struct ph_arena *arena);

/* Returns the most specific value of SETTING in that scope, or nothing if it is not set. A customer's value yields to a
 * wider one of the site that it would weaken. */
struct ph_bytes ph_policy_get(struct ph_accounts *accounts, enum ph_setting setting, struct ph_id user,
                              struct ph_bytes address, struct ph_arena *arena);

/* Returns the journal in that scope that AUTHOR set, or nothing. A customer's gets its copy in addition to the site's. */
struct ph_bytes ph_policy_journal(struct ph_accounts *accounts, enum ph_rule_author author, struct ph_id user,
                                  struct ph_bytes address, struct ph_arena *arena);
/* Reports whether SETTING, a PH_RULE_SETTING, restricts nothing. */
bool ph_policy_is_weakest(const struct ph_rule *setting);
/* Returns the site's setting in SCOPE that SETTING would weaken, or NULL. */
const struct ph_rule *ph_policy_find_weakened(struct ph_accounts *accounts, const struct ph_scope *scope,
                                              const struct ph_rule *setting, struct ph_arena *arena);

/* Reports whether USER's forwards and scripts may send mail to the outside ADDRESS. IS_ALLOWED applies if nothing is set. */
bool ph_policy_may_forward(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes address,
                           bool is_allowed, struct ph_arena *arena);

/* Checks that USER was granted ADDRESS: PH_OK, PH_ENOTFOUND, or an error of the store. */
int ph_policy_check_send_as(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes address,
                            struct ph_arena *arena, struct ph_error *err) PH_MUST_USE;

/* The same for one PH_RULE_SEND_AS. A grant across isolated domains does not apply. */
int ph_policy_check_grant(struct ph_accounts *accounts, const struct ph_rule *grant, struct ph_id user,
                          struct ph_arena *arena, struct ph_error *err) PH_MUST_USE;

/* Returns ADDRESS without its subaddress. SEPARATOR may be 0. */
struct ph_bytes ph_policy_base_address(struct ph_bytes address, char separator, struct ph_arena *arena);

/* Returns the value of the PH_RULE_ROUTE or PH_RULE_RELAY for ADDRESS itself, for it without its subaddress, or for its domain.
 * ADDRESS need not be canonical. */
struct ph_bytes ph_policy_match(struct ph_accounts *accounts, enum ph_account_state kind,
                                struct ph_bytes address, char separator, struct ph_arena *arena);
/* The same, but it returns the whole rule. */
struct ph_rule ph_policy_match_rule(struct ph_accounts *accounts, enum ph_account_state kind,
                                    struct ph_bytes address, char separator, struct ph_arena *arena);

#endif
