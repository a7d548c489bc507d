/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Adds up the reports about one domain and its subdomains. docs/tasks/dmarc-reports.md describes the result.
 *
 * Each list has at most PH_FEEDBACK_LIST_MAX rows. Further rows count only in the totals, and set "truncated".
 * Threads: one at a time.
 */
#ifndef PH_MAILAUTH_FEEDBACK_TOTALS_H
#define PH_MAILAUTH_FEEDBACK_TOTALS_H

#include <jansson.h>

#include "mailauth/feedback/report.h"

enum { PH_FEEDBACK_LIST_MAX = 20000 };

struct ph_feedback_totals;

/* DOMAIN is in lowercase A-labels, and is borrowed. */
struct ph_feedback_totals *ph_feedback_totals_new(const char *domain);
void ph_feedback_totals_free(struct ph_feedback_totals **totals);

/* Adds REPORT, unless it is about another domain or was added before. */
void ph_feedback_totals_add(struct ph_feedback_totals *totals, const struct ph_feedback *report);
/* Lists ITEM as unreadable, unless DOMAIN is known and is another domain. Takes the reference. */
void ph_feedback_totals_add_unreadable(struct ph_feedback_totals *totals, const char *domain, json_t *item);

/* Returns a new object. Call it once, after the last report. */
json_t *ph_feedback_totals_finish(struct ph_feedback_totals *totals);

#endif
