/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes the rows that a recovery takes from the old store, in the process that has the live one. Caches and sessions follow, on all
 * servers. Each write can be repeated. Threads: any. Blocking.
 */
#ifndef PH_ADMIN_RECOVERY_SETTINGS_WRITE_H
#define PH_ADMIN_RECOVERY_SETTINGS_WRITE_H

#include "account/record_kinds.h"
#include "admin/core/operations.h"
#include "migrate/store/records.h"

/* A row of ph_baseline_list_rows. The removal of a user only closes the account. */
struct ph_setting_write {
    struct ph_bytes table;
    struct ph_flat_row row;
    const struct ph_record_kind *kind; /* may be NULL */
    struct ph_id owner;
    bool is_put;
    bool replaces; /* if the live row is a credential, the owner's sessions end */
};

/* Appends WRITE to LIST. */
void ph_settings_write_put(struct ph_buf *list, const struct ph_setting_write *write);
/* Writes LIST in its order. The object REFUSALS gets the reason for each share that the store does not accept. */
int ph_settings_write(const struct ph_admin *admin, struct ph_bytes list, json_t *refusals,
                      struct ph_error *err) PH_MUST_USE;

#endif
