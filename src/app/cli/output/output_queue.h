/* SPDX-License-Identifier: Apache-2.0 */
/* Prints queued messages as text. Control characters in addresses, replies and headers become "?". */
#ifndef PH_APP_OUTPUT_QUEUE_H
#define PH_APP_OUTPUT_QUEUE_H

#include <stdbool.h>
#include <stdio.h>

#include <jansson.h>

#include "base/bytes.h"

/* Prints a message as Postfix's mailq does: one line, then each pending recipient with its last reply. */
void ph_output_queue_entry(FILE *out, const json_t *message, bool is_first);
/* Prints the line that ends such a list. */
void ph_output_queue_total(FILE *out, const json_t *result);
/* Prints a message on one line with tabs, for pipes. */
void ph_output_queue_line(FILE *out, const json_t *message);
/* Prints the result of `queue show`. */
void ph_output_queue_message(FILE *out, const json_t *message);

#endif
