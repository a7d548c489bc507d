/* SPDX-License-Identifier: Apache-2.0 */
/* Text output of the `sieve` commands. */
#ifndef PH_APP_CLI_OUTPUT_SIEVE_H
#define PH_APP_CLI_OUTPUT_SIEVE_H

#include <jansson.h>
#include <stdio.h>

/* Prints the result of `sieve test`: the trace, the actions and any runtime error. */
void ph_output_sieve_trace(FILE *out, const json_t *result);
/* Prints the totals of `sieve apply` on one line. */
void ph_output_sieve_totals(FILE *out, const json_t *result);

#endif
