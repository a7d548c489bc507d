/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The stages look, begin and finish (upgrade/upgrade.h) for the SQLite store in DIRECTORY.
 *
 * PH_EBUSY: the store needs converting, and another process has it open. PH_EINVALID: no release has written it.
 * Threads: one. All calls block.
 */
#ifndef PH_UPGRADE_SQLITE_H
#define PH_UPGRADE_SQLITE_H

#include <stdint.h>

#include "db/key_row.h"
#include "upgrade/upgrade.h"

/* Only `state` is set if that is PH_UPGRADE_NO_STORE or PH_UPGRADE_DONE. */
struct ph_upgrade_sqlite {
    enum ph_upgrade_state state;
    struct ph_upgrade_origin origin; /* the level is known only for PH_UPGRADE_BEGUN */
    struct ph_db_key_row key_row;
    uint64_t site_mark; /* PH_RESTORED_SITE_MARK (db/restored.h); 0: the store has none, or is in use */
};

/* With ALLOWS_USE, another process may have the store open, as it may during a dry run of `begin`. */
int ph_upgrade_sqlite_look(const char *directory, bool allows_use, struct ph_upgrade_sqlite *out_found,
                           struct ph_error *err) PH_MUST_USE;
/* Keeps the origin of an upgrade that has begun. */
int ph_upgrade_sqlite_begin(const char *directory, const struct ph_upgrade_origin *origin,
                            const struct ph_upgrade_report *report, struct ph_error *err) PH_MUST_USE;
int ph_upgrade_sqlite_finish(const char *directory, struct ph_error *err) PH_MUST_USE;

#endif
