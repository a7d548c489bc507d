/* SPDX-License-Identifier: Apache-2.0 */
/* Prints what `user show` found, or what a command removed: one line for each value, and for each item of a list. */
#ifndef PH_APP_CLI_OUTPUT_ACCOUNT_H
#define PH_APP_CLI_OUTPUT_ACCOUNT_H

#include <stdbool.h>
#include <stdio.h>

#include <jansson.h>

/* HEADING comes before the first value, if there is one. */
void ph_output_account(FILE *out, bool is_terminal, const json_t *result, const char *heading);

#endif
