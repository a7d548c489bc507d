/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The written form of the policy rules (delivery/policy/rules.h). A field has three forms: the text that an administrator typed,
 * its canonical name, which lists show, and the stored term.
 *
 * Results are in the job's arena. Threads: any. Blocking: the store and the directory, except where noted.
 */
#ifndef PH_ADMIN_RULE_TYPES_H
#define PH_ADMIN_RULE_TYPES_H

#include "admin/core/operations.h"
#include "delivery/policy/policy.h"

struct ph_rule_job {
    const struct ph_admin *admin;
    struct ph_arena *arena;
    struct ph_error *err;
};

/* What a field accepts. */
enum ph_rule_form {
    PH_FORM_USER = 1 << 0,
    PH_FORM_GROUP = 1 << 1, /* a group or an alias, which stands for its members */
    PH_FORM_ADDRESS = 1 << 2,
    PH_FORM_DOMAIN = 1 << 3,
    PH_FORM_NETWORK = 1 << 4,
    PH_FORM_SITE = 1 << 5,
    PH_FORM_SETTING = 1 << 6,
    /* Conditions for an address or a domain: */
    PH_FORM_LOCAL = 1 << 7,
    PH_FORM_OUTSIDE = 1 << 8,
    PH_FORM_HAS_MEMBERS = 1 << 9,
    /* The rule is about other sites, so it outlives a local address or domain of that name. */
    PH_FORM_FOREIGN = 1 << 10,
    PH_FORM_APART =
        1 << 12, /* with PH_FORM_OUTSIDE: on a site with isolated domains, another customer is outside too */
    PH_FORM_MAILBOXES = 1 << 11, /* a mailbox name, a special use or "*" (delivery/policy/retention.h) */
};

enum ph_rule_part { PH_RULE_SUBJECT, PH_RULE_KEY, PH_RULE_VALUE, PH_RULE_PARTS };

struct ph_rule_field {
    const char *name; /* of its argument and its JSON member; NULL if the rule has no such field */
    unsigned forms;
    const char *expected; /* for errors */
    /* If the field can name an account: the member of `user show` that lists those rules. They are removed with the account. */
    const char *member;
    enum ph_record_restore restore;
    unsigned events; /* of enum ph_account_event, besides showing and removing */
};

struct ph_rule_type {
    const char *command; /* the first word */
    enum ph_account_state kind;
    struct ph_rule_field fields[PH_RULE_PARTS];
    /* Sets the value of RULE, which has its other terms. NULL: the value is PH_RULE_YES. */
    int (*parse_value)(const struct ph_rule_job *job, struct ph_bytes text, struct ph_rule *rule);
    bool needs_sending;
    struct ph_record_access access;
    /* Reports whether RULE restricts its owner, who would escape it as a new account or in another domain. NULL: none does. */
    bool (*restricts)(const struct ph_rule *rule);
    bool is_revocable; /* a customer may remove the site's rule */
};

enum {
#define RECORD(...)
#define STATE(...)
#define RULE(id, ...) PH_TYPE_OF_##id,
#include "account/records.def"
    PH_RULE_TYPE_COUNT
};
extern const struct ph_rule_type ph_rule_types[PH_RULE_TYPE_COUNT];
/* KIND is that of a RULE in account/records.def. */
const struct ph_rule_type *ph_rule_type_of(enum ph_account_state kind);

struct ph_rule_name {
    enum ph_rule_form form; /* PH_FORM_ADDRESS for users and groups too */
    struct ph_bytes text;
    struct ph_bytes term; /* for an address, only where the field is PH_FORM_FOREIGN */
};

/* Makes TEXT canonical. What it names need not exist. Returns PH_OK or PH_EINVALID. */
int ph_rule_spell(const struct ph_rule_job *job, const struct ph_rule_field *field, struct ph_bytes text,
                  struct ph_rule_name *out_name) PH_MUST_USE;
/* Returns the term for TEXT, if FIELD accepts it. PH_ENOTFOUND: the user, group or local domain. */
int ph_rule_parse(const struct ph_rule_job *job, const struct ph_rule_field *field, struct ph_bytes text,
                  struct ph_bytes *out_term) PH_MUST_USE;
/* Returns PH_OK if ADDRESS is a group or an alias, PH_ENOTFOUND if it is not, or an error of the store. */
int ph_rule_check_group(const struct ph_rule_job *job, struct ph_bytes address) PH_MUST_USE;

/* These do not block. */

struct ph_bytes ph_rule_term(const struct ph_rule *rule, enum ph_rule_part part);
/* Returns the name of TERM. That of an id that has ended is its last one. */
struct ph_bytes ph_rule_name_of(const struct ph_rule_job *job, struct ph_bytes term);
/* Returns an ACCOUNT that matches nobody and is listed as NAME. */
struct ph_bytes ph_rule_removed_term(const struct ph_rule_job *job, struct ph_bytes name);
bool ph_rule_is_removed(const struct ph_rule_job *job, struct ph_bytes term);
/* Reports whether RULE has ended with the address that it was for. Lists leave it out. */
bool ph_rule_has_ended(const struct ph_rule_job *job, const struct ph_rule *rule);
/* Returns RULES as a new sorted array of objects, with a member for each field, "author", and "state" for a poster. */
json_t *ph_rule_items(const struct ph_rule_job *job, const struct ph_rule_type *type,
                      const struct ph_rule *rules);
/* Tests whether A and B, two names or two terms of FIELD, are spellings of the same. */
bool ph_rule_names_eq(const struct ph_rule_field *field, struct ph_bytes a, struct ph_bytes b);

#endif
