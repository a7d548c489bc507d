/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the result of `reports` as text. Control characters in a report's texts become "?". */
#ifndef PH_APP_OUTPUT_REPORTS_H
#define PH_APP_OUTPUT_REPORTS_H

#include <stdio.h>

#include <jansson.h>

void ph_output_reports(FILE *out, const json_t *result);

#endif
