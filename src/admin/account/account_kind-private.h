/* SPDX-License-Identifier: Apache-2.0 */
/* The steps of those kinds of account/records.def for which the generic ones in account_data.c are not enough. */
#ifndef PH_ADMIN_ACCOUNT_KIND_PRIVATE_H
#define PH_ADMIN_ACCOUNT_KIND_PRIVATE_H

#include "account/mapping/references.h"
#include "admin/account/account_data.h"

struct ph_kind_run {
    const struct ph_admin *admin;
    struct ph_account_member member;
    enum ph_account_event event;
    struct ph_access access; /* an administrator's */
    struct ph_id user;
    bool is_everywhere;
    struct ph_arena *arena;
    struct ph_error *err;
    struct ph_plan plan; /* empty at the start of a step, and applied after it */
    json_t *value;       /* an empty array, which `list` fills or replaces; `restore` adds what it skipped */
    bool has_references;
    struct ph_reference *references;
};

typedef int ph_kind_step(struct ph_kind_run *run);

/* A function that is NULL is the generic one. */
struct ph_kind_steps {
    int id; /* of the kind; 0 ends a list */
    ph_kind_step *list;
    ph_kind_step *remove;
    int (*restore)(struct ph_kind_run *run, const json_t *value); /* from what `list` gave */
};

extern const struct ph_kind_steps ph_login_steps[];
extern const struct ph_kind_steps ph_mail_steps[];
/* These serve all rules. */
extern const struct ph_kind_steps ph_rule_steps;

/* Replaces the value of RUN, and takes the reference to VALUE. Returns PH_OK. */
int ph_kind_put(struct ph_kind_run *run, json_t *value);
struct ph_bytes ph_kind_text(const json_t *value);

#endif
