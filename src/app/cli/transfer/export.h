/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the two ways of `posthouse export` share: into files, and to another server.
 */
#ifndef PH_APP_CLI_EXPORT_H
#define PH_APP_CLI_EXPORT_H

#include "app/cli/cli.h"
#include "app/config/config.h"

/* To an account at another server, or with --map to many. The result is an exit code. */
int ph_cli_export_remote(const struct ph_cli_call *call, const struct ph_config *config);

#endif
