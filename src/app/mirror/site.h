/* SPDX-License-Identifier: Apache-2.0 */
/* The primary's configuration and files (app/storage/site_files.h), which a mirror keeps as DATA_DIR/site.json. */
#ifndef PH_APP_MIRROR_SITE_H
#define PH_APP_MIRROR_SITE_H

#include "admin/core/operations.h"
#include "app/mirror/link.h"

/* ---- On the primary ---- */

/* Returns a new object with the configuration file, the certificates and their keys. Call it before privileges are dropped: the
 * server reads these files then anyway, and only root may be able to. */
json_t *ph_mirror_site_remember(const struct ph_config *config);
/* Returns a new object with the current files, and with REMEMBERED in place of those that cannot be read any more. */
json_t *ph_mirror_site_collect(const struct ph_config *config, const json_t *remembered);

/* ---- On the mirror ---- */

/* Fetches the files, and replaces site.json durably if they have changed. Returns them as a new object. */
int ph_mirror_site_copy(const struct ph_admin *admin, struct ph_mirror_link *link, json_t **out_site,
                        struct ph_error *err) PH_MUST_USE;
/* Returns site.json as a new object, or NULL if there is none. */
json_t *ph_mirror_site_load(const struct ph_admin *admin);
/* Reports whether SITE is that of an encrypted store. */
bool ph_mirror_site_is_encrypted(const json_t *site);

/* ---- On both ---- */

/* Names the files that the primary could not read in the empty buffer OUT, if there are any. */
void ph_mirror_site_unreadable(const json_t *site, struct ph_buf *out);
/* Shows them in the status and the health check. */
void ph_mirror_site_report(const struct ph_admin *admin, const json_t *site);

/* Returns the text of the member NAME of an entry of a site, or "". */
const char *ph_mirror_site_text(const json_t *entry, const char *name);

#endif
