/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PH_UPGRADE_SQLITE_SUMMARIES_H
#define PH_UPGRADE_SQLITE_SUMMARIES_H

#include "db/sqlite/engine.h"
#include "upgrade/upgrade.h"

/* Moves envelopes and structures from messageIdTable to messageSummary, in many transactions. The caller has the store's lock, and
 * closes CONNECTION afterwards. A failure keeps what was moved. */
int ph_upgrade_move_summaries(struct ph_sqlite_connection *connection, const struct ph_upgrade_report *report,
                              struct ph_error *err) PH_MUST_USE;

#endif
