/* SPDX-License-Identifier: Apache-2.0 */
/* The error for a key that the configuration does not have. */
#ifndef PH_APP_CONFIG_UNKNOWN_KEY_H
#define PH_APP_CONFIG_UNKNOWN_KEY_H

#include "app/config/document.h"

/* Reports PATH, whose part NAME is no key of SECTION, with the key that was probably meant or else with all keys of SECTION. */
void ph_config_unknown_key(struct ph_config_document *document, const struct ph_config_section *section,
                           int node, const char *path, struct ph_bytes name);

#endif
