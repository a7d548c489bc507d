/* SPDX-License-Identifier: Apache-2.0 */
/* --largest: the items of a list that have the most "bytes". */
#ifndef PH_APP_CLI_LARGEST_H
#define PH_APP_CLI_LARGEST_H

#include <jansson.h>

#include "app/cli/cli.h"

enum { PH_LARGEST_MAX = 10000 };

/* Returns the value of --largest, or 0 if it is missing or invalid. */
size_t ph_largest_count(const struct ph_cli_call *call);

/* Keeps the COUNT largest items in the array LARGEST, in descending order. Equal items keep their order. */
void ph_largest_add(json_t *largest, size_t count, json_t *item);

#endif
