/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What one recipient has been mailed, and what is due next. The functions do no I/O.
 *
 * A ledger is an object: `tried_s` (the last attempt), `sent` (the times of the last day's digests) and `problems`, by their ids. Each has
 *   severity, changed_s   the present severity, 0 if the problem is gone, and since when it has that
 *   mailed                the severity that the recipient knows; 0: none
 *   kind, domain, text, since, seen_us   for when the problem is gone
 * Times are Unix time.
 */
#ifndef PH_ADMIN_PROBLEMS_MAIL_LEDGER_H
#define PH_ADMIN_PROBLEMS_MAIL_LEDGER_H

#include <jansson.h>

#include "base/buf.h"

struct ph_ledger {
    json_t *json;
    json_t *items; /* the recipient's open problems by their ids, the worst first */
    uint64_t now_us;
    unsigned check_seconds;
    unsigned per_day;
    bool can_settle; /* this server has watched long enough to know that a missing problem is gone */
};

json_t *ph_ledger_new(void);
/* Reports whether the ledger has nothing that is worth storing. */
bool ph_ledger_is_empty(const json_t *ledger);
/* Returns how long a problem must stay away to count as resolved. Digests are as far apart. */
int64_t ph_ledger_settle_seconds(unsigned check_seconds);

/* Notes the changes of the items. With IS_PARTIAL, a missing problem stays as it is. */
void ph_ledger_update(const struct ph_ledger *ledger, bool is_partial);
/* Reports whether there is a change to mail, and the spacing and the daily limit allow a digest. */
bool ph_ledger_is_due(const struct ph_ledger *ledger);
/* Appends the counts for the subject, and the text. A customer's has no commands. */
void ph_ledger_put_digest(const struct ph_ledger *ledger, bool is_customer, struct ph_buf *counts,
                          struct ph_buf *text);
/* Notes an attempt to send that digest. */
void ph_ledger_note_attempt(const struct ph_ledger *ledger, bool is_sent);

#endif
