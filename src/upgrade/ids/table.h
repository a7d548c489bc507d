/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the table of addresses from the lists of holders that releases up to 0.4.0 kept. Threads: one. */
#ifndef PH_UPGRADE_IDS_TABLE_H
#define PH_UPGRADE_IDS_TABLE_H

#include "upgrade/ids/ids.h"

/* The account states that only the upgrade knows. */
enum ph_old_state {
    PH_OLD_SALT = 'g', /* of a name: what its mailbox ids also derived from */
    PH_OLD_HOLDERS =
        'i', /* of a name: "MICROSECONDS KEY" for each holder, oldest first; no key for a vacancy */
    PH_OLD_MOVING_ALIAS =
        'j', /* of the old name in an unfinished rename: "no" if it does not become an alias */
    PH_OLD_MOVING_TO = 'm',
    PH_OLD_MOVING_FROM = 'n',
    PH_OLD_RENAMED = 'r', /* of the old name, once it has no user and its alias is settled */
    PH_OLD_REMOVED = 'v',
    PH_UPGRADE_TARGET =
        '0', /* of a name whose rows move: their id. That of PH_UPGRADE_PASS is the pass to run */
};
#define PH_UPGRADE_PASS "#pass"

/* Returns the value of STATE, which may be an old one, in ARENA. */
struct ph_bytes ph_upgrade_state(const struct ph_upgrade_ids *ids, int state, struct ph_bytes name,
                                 struct ph_arena *arena);
/* Calls EACH for copies of the names that have STATE, so it may change states. */
typedef int ph_upgrade_state_each(const struct ph_upgrade_ids *ids, int state, struct ph_bytes name,
                                  struct ph_bytes value, struct ph_plan *plan, struct ph_error *err);
int ph_upgrade_each_state(const struct ph_upgrade_ids *ids, int state, ph_upgrade_state_each *each,
                          struct ph_error *err) PH_MUST_USE;
/* Sets STATE in memory and in PLAN. An empty VALUE clears it. No server runs, so nothing is announced. */
void ph_upgrade_set_state(const struct ph_upgrade_ids *ids, struct ph_plan *plan, int state,
                          struct ph_bytes name, struct ph_bytes value);

/* Writes the states of account/ids.h and PH_UPGRADE_TARGET. It can be repeated until a row has moved. */
int ph_upgrade_build_addresses(const struct ph_upgrade_ids *ids, struct ph_error *err) PH_MUST_USE;
/* Reports whether the rename of FROM to TO had passed on the account's key. Such a rename is completed, and any other undone. */
bool ph_upgrade_rename_has_begun(const struct ph_upgrade_ids *ids, struct ph_bytes from, struct ph_bytes to);

#endif
