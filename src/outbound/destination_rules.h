/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rules PH_RULE_DESTINATION, by which an administrator pauses sending or defers permanent errors. A recipient has the rule of its
 * domain and that of the site. If either is a pause, the recipient is paused.
 *
 * Threads: any. Nothing blocks.
 */
#ifndef PH_OUTBOUND_DESTINATION_RULES_H
#define PH_OUTBOUND_DESTINATION_RULES_H

#include "base/bytes.h"

struct ph_runner;

/* Retries the deferred mail of a rule that was changed or removed, unless it is paused. SUBJECT is that of the rule. */
void ph_runner_note_rule(struct ph_runner *runner, struct ph_bytes subject);

#endif
