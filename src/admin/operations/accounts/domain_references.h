/* SPDX-License-Identifier: Apache-2.0 */
/* What the removal of a domain and its users does to the aliases, groups and forwards of other domains. Blocking: the store. */
#ifndef PH_ADMIN_OPERATIONS_DOMAIN_REFERENCES_H
#define PH_ADMIN_OPERATIONS_DOMAIN_REFERENCES_H

#include "admin/operations/functions.h"

/* The mappings that concern a domain at one moment, and possibly others. It is in the operation's arena. */
struct ph_domain_references;

/* EARLIER is the reading that the result will be compared with, or NULL. */
int ph_domain_references_read(struct ph_operation *op, struct ph_bytes domain,
                              const struct ph_domain_references *earlier,
                              struct ph_domain_references **out_references) PH_MUST_USE;
/* Counts the mappings of the domain's own addresses. */
size_t ph_domain_references_count_own(const struct ph_domain_references *references);

/* Each of these two adds "foreign_mappings_removed", "foreign_mappings_kept" and a warning to the operation's result. */
/* Reports what removing USERS would do. */
void ph_domain_references_predict(struct ph_domain_references *references, const struct ph_bytes *users,
                                  size_t user_count);
/* Reports what has been removed between two readings. */
void ph_domain_references_compare(struct ph_domain_references *before,
                                  const struct ph_domain_references *after);

#endif
