/* SPDX-License-Identifier: Apache-2.0 */
/* What the removal of a domain and its users does to the aliases, groups and forwards of other domains. Blocking: the store. */
#ifndef PH_ADMIN_OPERATIONS_DOMAIN_REFERENCES_H
#define PH_ADMIN_OPERATIONS_DOMAIN_REFERENCES_H

#include "admin/operations/functions.h"

/* The mappings that concern a domain at one moment, and possibly others. It is in the operation's arena. */
struct ph_domain_references;

/* Call it before the removal. */
int ph_domain_references_read(struct ph_operation *op, struct ph_bytes domain,
                              struct ph_domain_references **out_references) PH_MUST_USE;
/* Counts the mappings of the domain's own addresses. */
size_t ph_domain_references_count_own(const struct ph_domain_references *references);
/* Removes the aliases of the whole domain. They hold its name, so they would lead to its next owner. */
int ph_domain_references_end_domain_aliases(const struct ph_domain_references *references) PH_MUST_USE;

/* Adds "foreign_mappings_removed", "foreign_mappings_kept" and a warning to the operation's result. */
void ph_domain_references_report(const struct ph_domain_references *references, bool is_dry_run);

#endif
