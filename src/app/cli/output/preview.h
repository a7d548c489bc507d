/* SPDX-License-Identifier: Apache-2.0 */
/* Shows what a command would delete, before it asks for confirmation. */
#ifndef PH_APP_PREVIEW_H
#define PH_APP_PREVIEW_H

#include "app/cli/cli.h"

/* Like ph_input_confirm. If the command has `shows_preview`, its dry run is printed on standard error before the question. */
int ph_preview_confirm(const struct ph_cli_call *call, const struct ph_config *config,
                       struct ph_error *err) PH_MUST_USE;

struct ph_channel;
/* Warns if retention rules will delete mail that was just stored for NAME, a user or a domain. The mail is stored, so a failure of
 * this check is not reported. */
void ph_preview_warn_of_retention(struct ph_channel *channel, const char *name);

#endif
