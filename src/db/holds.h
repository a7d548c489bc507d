/* SPDX-License-Identifier: Apache-2.0 */
/* What legal holds (account/holds.h) need from the engines. Threads: any. Blocking. */
#ifndef PH_DB_HOLDS_H
#define PH_DB_HOLDS_H

#include "db/db.h"

/* Must precede the storing of a hold. Locks out the releases that ignore holds, with the errors of ph_db_lock_out (db/lock_out.h). */
int ph_db_admit_holds(struct ph_db *db, struct ph_error *err) PH_MUST_USE;

enum ph_db_reach {
    PH_DB_THIS_DATACENTER,
    PH_DB_EVERY_DATACENTER_IF_USED, /* only this one until the first ph_db_admit_holds, as no other can have a hold */
    PH_DB_EVERY_DATACENTER,
};

/* Looks for an annotation of ID whose key starts with PREFIX, which ends in an ASCII character other than DEL.
 * Only for a store that is not local. PH_EUNAVAILABLE also if a datacenter within REACH does not respond. */
int ph_db_find_annotation(struct ph_db *db, const struct ph_uuid *id, struct ph_bytes prefix,
                          enum ph_db_reach reach, bool *out_is_found, struct ph_error *err) PH_MUST_USE;

#endif
