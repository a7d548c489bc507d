/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The author of a rule or a setting (docs/tasks/delegation.md). Each has a usual author, which is the site for almost all of them, so a
 * site without customers stores nothing. Any other author is an account state that names the value which it was recorded for. If
 * the value is replaced in another way, such as by another datacenter, the usual author applies again.
 *
 * Threads: any. Only the functions that take ERR block.
 */
#ifndef PH_ACCOUNT_AUTHORS_H
#define PH_ACCOUNT_AUTHORS_H

#include "account/account_state.h"

/* The rule of an author binds those that follow. */
enum ph_rule_author { PH_AUTHOR_SITE, PH_AUTHOR_CUSTOMER, PH_AUTHOR_USER, PH_AUTHOR_COUNT };

struct ph_authored {
    struct ph_bytes owner; /* "u:" and an id, or "@domain" */
    const char *kind;
    struct ph_bytes key;   /* among the owner's rules of that kind; may be empty */
    struct ph_bytes value; /* empty: the rule does not exist */
    enum ph_rule_author usual;
};

const char *ph_author_name(enum ph_rule_author author);
/* An unknown NAME is the site. */
enum ph_rule_author ph_author_parse(struct ph_bytes name);

enum ph_rule_author ph_author_get(struct ph_accounts *accounts, const struct ph_authored *rule,
                                  struct ph_arena *arena);
/* Reports whether AUTHOR needs a record for RULE. */
bool ph_author_is_recorded(const struct ph_authored *rule, enum ph_rule_author author);
/* Stores or removes the record. Call it before the value is written, with the value that AUTHOR replaces if that is their own too. */
int ph_author_set(struct ph_accounts *accounts, const struct ph_authored *rule, enum ph_rule_author author,
                  struct ph_bytes own_value, struct ph_error *err) PH_MUST_USE;
/* Removes all records of OWNER. */
int ph_authors_forget(struct ph_accounts *accounts, struct ph_bytes owner, struct ph_error *err) PH_MUST_USE;

static inline bool ph_author_binds(enum ph_rule_author author, enum ph_rule_author caller)
{
    return author < caller;
}

/* Returns the PH_EDENIED for a change that WHAT forbids, which AUTHOR made. */
int ph_author_refuse(enum ph_rule_author author, const char *what, struct ph_error *err);

#endif
