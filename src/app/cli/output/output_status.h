/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the result of `status` as text. */
#ifndef PH_APP_OUTPUT_STATUS_H
#define PH_APP_OUTPUT_STATUS_H

#include <stdbool.h>
#include <stdio.h>

#include <jansson.h>

/* Prints a few lines for a person, with every problem that STATUS has. */
void ph_output_status_summary(FILE *out, const json_t *status);
/* Prints every figure. Scripts read this form, so the queue is added only on request. */
void ph_output_status_details(FILE *out, const json_t *status, bool with_queue);

#endif
