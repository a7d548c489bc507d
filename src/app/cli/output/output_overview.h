/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the results of `attention` and `statistics` for people. */
#ifndef PH_APP_CLI_OUTPUT_OVERVIEW_H
#define PH_APP_CLI_OUTPUT_OVERVIEW_H

#include <jansson.h>
#include <stdio.h>

void ph_output_attention(FILE *out, const json_t *result);
void ph_output_statistics(FILE *out, const json_t *result);

#endif
