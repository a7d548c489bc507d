/* SPDX-License-Identifier: Apache-2.0 */
/* Checks a mapping before the domains and users that it names are added. Threads: any. */
#ifndef PH_ACCOUNT_MAPPING_PLANNED_H
#define PH_ACCOUNT_MAPPING_PLANNED_H

#include "account/accounts.h"

struct ph_planned_names {
    /* Reports whether the canonical domain or user NAME is added before the mapping. */
    bool (*has)(void *ctx, struct ph_bytes name);
    void *ctx;
    bool has_other_target; /* of the same source and type */
};

/* Returns PH_EINVALID if the source or the target is malformed. Does not block. */
int ph_mapping_canonical(const struct ph_mapping *mapping, struct ph_arena *arena,
                         struct ph_mapping *out_canonical, struct ph_error *err) PH_MUST_USE;
/* Returns PH_ELIMIT if SOURCE, which has or will have COUNT targets, cannot get another. Does not block. */
int ph_mapping_check_count(struct ph_bytes source, size_t count, struct ph_error *err) PH_MUST_USE;
/* Like ph_mapping_check, but does not count the targets. */
int ph_mapping_check_planned(struct ph_accounts *accounts, const struct ph_mapping *canonical,
                             const struct ph_planned_names *planned, struct ph_arena *arena,
                             struct ph_error *err) PH_MUST_USE;
/* Like ph_mapping_canonical, with local names in their stored spelling (ph_address_respell). */
int ph_mapping_respell(struct ph_accounts *accounts, const struct ph_mapping *mapping, struct ph_arena *arena,
                       struct ph_mapping *out_stored, struct ph_error *err) PH_MUST_USE;

#endif
