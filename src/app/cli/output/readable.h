/* SPDX-License-Identifier: Apache-2.0 */
/* Names and sizes as a terminal shows them. A pipe and JSON keep the released names and exact numbers. Pure. */
#ifndef PH_APP_CLI_READABLE_H
#define PH_APP_CLI_READABLE_H

#include <jansson.h>

#include "base/bytes.h"

struct ph_readable {
    char text[64];
};

/* Returns a text such as "312 B", "1.5 MiB" or "50 GiB". */
struct ph_readable ph_readable_size(uint64_t bytes);
/* Reports whether the member NAME is a size, and its VALUE a number of bytes. */
bool ph_readable_is_size(struct ph_bytes name, const json_t *value, uint64_t *out_bytes);
/* Returns the text to print after an exact VALUE: " (1.5 MiB)" for a size from 1 KiB on, otherwise "". */
struct ph_readable ph_readable_suffix(const char *name, const json_t *value);
/* Returns the heading of the column NAME in lower case, such as "size limit" for "bytes_max". */
struct ph_readable ph_readable_heading(struct ph_bytes name);

#endif
