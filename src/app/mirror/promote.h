/* SPDX-License-Identifier: Apache-2.0 */
/* `posthouse mirror promote`. */
#ifndef PH_APP_MIRROR_PROMOTE_H
#define PH_APP_MIRROR_PROMOTE_H

#include "app/command/call.h"

/* Returns an exit code. */
int ph_cli_mirror_promote(const struct ph_cli_call *call);

#endif
