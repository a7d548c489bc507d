/* SPDX-License-Identifier: Apache-2.0 */
#include "base/log_rules.h"

#include <stdio.h>

const struct ph_log_rule ph_log_rules[] = {
#define RAISES(event, problem, subject) {event, PH_PROBLEM_##problem, subject},
#define CHECKED(event, problem) {event, PH_PROBLEM_##problem, .is_checked = true},
#define NO_PROBLEM(event, reason) {event, .why_none = (reason)},
#include "base/log_rules.def"
    {NULL, PH_PROBLEM_INTERNAL, "event"},
};

const struct ph_log_rule *ph_log_rule_of(enum ph_log_level level, const char *event)
{
    const struct ph_log_rule *rule = ph_log_rules;
    while (rule->event != NULL && strcmp(rule->event, event) != 0) {
        rule++;
    }
    return rule->event != NULL || level == PH_LOG_ERROR ? rule : NULL;
}

void ph_log_rule_note(struct ph_log_line *line, const char *key, struct ph_bytes value)
{
    const bool is_subject = line->rule->subject != NULL && strcmp(key, line->rule->subject) == 0;
    if (value.len > 0 && (is_subject || strcmp(key, "reason") == 0)) {
        const size_t size = is_subject ? sizeof line->subject : sizeof line->reason;
        const struct ph_bytes kept = ph_bytes_first(value, size - 1);
        (void)snprintf(is_subject ? line->subject : line->reason, size, "%.*s", (int)kept.len,
                       (const char *)kept.ptr);
    }
}

void ph_log_rule_apply(const struct ph_log_line *line)
{
    const struct ph_log_rule *rule = line->rule;
    if (rule->is_checked) {
        ph_problems_want_check(line->log);
    } else if (rule->why_none == NULL) {
        char text[sizeof line->subject + sizeof line->reason + 128];
        (void)snprintf(text, sizeof text, "%.100s%s%s%s%s", ph_problem_kinds[rule->problem].what,
                       line->subject[0] == '\0' ? "" : ": ", line->subject,
                       line->reason[0] == '\0' ? "" : ": ", line->reason);
        ph_problem_raise(line->log, &(struct ph_problem){rule->problem, text, line->subject});
    }
}
