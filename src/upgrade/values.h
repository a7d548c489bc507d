/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Binds the values of an encrypted store to their rows. 0.2.0 used only the column's name as the cipher's context, and so did 0.3.0 and
 * 0.4.0 in a store that 0.2.0 could still open. The db layer takes such a value for damage.
 *
 * Opening the layers reads encrypted rows, so this runs before the steps of upgrade/steps.def.
 */
#ifndef PH_UPGRADE_VALUES_H
#define PH_UPGRADE_VALUES_H

#include "upgrade/upgrade.h"

struct ph_db;

/* Converts every unbound value of DB, which has its cipher and no other user. Bound, readable and damaged values stay as they are, so it
 * can be repeated. On Cassandra it needs every replica, because one that it missed would later spread an unbound value. Blocks. */
int ph_upgrade_bind_values(struct ph_db *db, const struct ph_upgrade_report *report,
                           struct ph_error *err) PH_MUST_USE;

#endif
