/* SPDX-License-Identifier: Apache-2.0 */
/* The journals that the policy sets, and where their mail goes. Blocking: the store. */
#ifndef PH_ADMIN_ACCOUNT_JOURNALS_H
#define PH_ADMIN_ACCOUNT_JOURNALS_H

#include "admin/core/operations-private.h"
#include "delivery/expand/recipient.h"
#include "delivery/policy/policy.h"

struct ph_journal {
    struct ph_bytes of;      /* a user, "@domain" or PH_RULE_SITE */
    struct ph_bytes address; /* empty if its id has ended */
    int result;              /* of the expansion; PH_EDENIED for an outside address */
    struct ph_targets targets;
    struct ph_journal *next;
    enum ph_rule_author author;
};

/* Returns all journals, in the arena of OP. */
struct ph_journal *ph_journals_list(struct ph_operation *op);
/* Returns the name that `policy set` takes for JOURNAL. */
const char *ph_journal_name(struct ph_operation *op, const struct ph_journal *journal);

#endif
