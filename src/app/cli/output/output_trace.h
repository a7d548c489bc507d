/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the result of `trace` as text. Control characters in addresses, names and replies become "?". */
#ifndef PH_APP_OUTPUT_TRACE_H
#define PH_APP_OUTPUT_TRACE_H

#include <stdio.h>

#include <jansson.h>

/* Prints the messages to OUT, and what the result lacks to standard error. */
void ph_output_trace(FILE *out, const json_t *result);

#endif
