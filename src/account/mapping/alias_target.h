/* SPDX-License-Identifier: Apache-2.0 */
/* The targets of aliases(5) that are no addresses: commands, files and :include: lists. */
#ifndef PH_AUTH_ALIAS_TARGET_H
#define PH_AUTH_ALIAS_TARGET_H

#include "base/bytes.h"

/* Returns why TARGET, which may be quoted, is not supported and what to use instead. Returns NULL for /dev/null and any other text. */
const char *ph_alias_target_unsupported(struct ph_bytes target);

#endif
