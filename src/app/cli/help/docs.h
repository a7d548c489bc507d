/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The parts of posthouse-docs; see docs.c.
 */
#ifndef PH_APP_DOCS_H
#define PH_APP_DOCS_H

#include "app/cli/cli.h"

/* Reports whether COMMAND has options besides the common ones. */
bool ph_docs_has_options(const struct ph_op_declaration *command);

/* On standard output. */
void ph_docs_bash(void);
void ph_docs_zsh(void);
void ph_docs_lifecycle(void);
void ph_docs_records(void);
/* The kinds of problem, and what each log event at level error leads to. */
void ph_docs_problems(void);
void ph_docs_log_rules(void);
void ph_docs_tables(void);
void ph_docs_scopes(void);

#endif
