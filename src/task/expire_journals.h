/* SPDX-License-Identifier: Apache-2.0 */
/* The users who get a journal, which exempts their mail from expiry (delivery/policy/retention.h). Threads: one at a time. Blocking: the store. */
#ifndef PH_TASK_EXPIRE_JOURNALS_H
#define PH_TASK_EXPIRE_JOURNALS_H

#include "base/array.h"
#include "delivery/policy/retention.h"

struct ph_expire_journals {
    struct ph_arena arena;
    PH_ARRAY(struct ph_rule) exemptions;
    uint64_t read_at; /* 1 + ph_account_states_mark; 0: not read */
};

void ph_expire_journals_init(struct ph_expire_journals *journals);
void ph_expire_journals_fini(struct ph_expire_journals *journals);
/* Finds the exemption of USER, or NULL. It is valid until the next call. The journals are read again after a change of any rule. */
int ph_expire_journals_find(struct ph_expire_journals *journals, struct ph_accounts *accounts,
                            char subaddress_separator, struct ph_id user,
                            const struct ph_rule **out_exemption, struct ph_error *err) PH_MUST_USE;

#endif
