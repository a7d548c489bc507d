/* SPDX-License-Identifier: Apache-2.0 */
/* Turns log events into problems, as base/log_rules.def declares. For base/log.c and the manual. Threads: any. */
#ifndef PH_BASE_LOG_RULES_H
#define PH_BASE_LOG_RULES_H

#include "base/problems.h"

struct ph_log_rule {
    const char *event;
    enum ph_problem_id problem;
    const char *subject; /* the name of a field, or NULL */
    bool is_checked;
    const char *why_none; /* NULL: it leads to PROBLEM */
};

/* Ends with a row without an event. That one applies to an undeclared error. */
extern const struct ph_log_rule ph_log_rules[];

/* Returns NULL for a warning without a rule. */
const struct ph_log_rule *ph_log_rule_of(enum ph_log_level level, const char *event);
/* Keeps VALUE if the rule of LINE needs that field. */
void ph_log_rule_note(struct ph_log_line *line, const char *key, struct ph_bytes value);
void ph_log_rule_apply(const struct ph_log_line *line);

#endif
