/* SPDX-License-Identifier: Apache-2.0 */
/* The directory, from the configuration's `ldap` section. */
#ifndef PH_APP_LDAP_H
#define PH_APP_LDAP_H

#include "account/directory/directory.h"
#include "app/storage/layers.h"

/* Returns the section with the defaults for OpenLDAP or Active Directory filled in. It borrows from CONFIG and has no log. */
struct ph_ldap_options ph_app_ldap_options(const struct ph_config *config);

/* Checks the section and its files without connecting. */
int ph_app_ldap_check(const struct ph_config *config, struct ph_error *err) PH_MUST_USE;

/* Attaches the directory to the accounts of LAYERS, if one is configured. LAYERS must not move afterwards. */
int ph_app_ldap_open(struct ph_layers *layers, struct ph_error *err) PH_MUST_USE;

#endif
