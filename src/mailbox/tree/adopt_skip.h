/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A store that goes back skips UIDs (db/restored.h), and an adopted mailbox (adopt.h) would then look as if it had issued them.
 * If the earlier store is known, the new one notes where the counter of each mailbox that had issued none continues. While the counter
 * stays there, later messages of the source keep their UIDs. Only SQLite has such notes.
 *
 * Threads: one, while no server uses the store. Blocking.
 */
#ifndef PH_MAILBOX_ADOPT_SKIP_H
#define PH_MAILBOX_ADOPT_SKIP_H

#include "base/array.h"
#include "db/db.h"

/* Adopted mailboxes that have issued no UID. */
struct ph_unissued {
    PH_ARRAY(struct ph_unissued_mailbox) list;
};

int ph_unissued_find(struct ph_db *db, struct ph_unissued *unissued, struct ph_error *err) PH_MUST_USE;
/* Call it after DB has skipped its numbers, and before it gets any mail. */
int ph_unissued_note(struct ph_db *db, const struct ph_unissued *unissued, struct ph_error *err) PH_MUST_USE;
void ph_unissued_fini(struct ph_unissued *unissued);

/* Raises *LIMIT to the UID up to which MAILBOX has issued none, if that was noted. */
int ph_unissued_raise_limit(struct ph_db *db, const struct ph_uuid *mailbox, uint64_t *limit,
                            struct ph_error *err) PH_MUST_USE;

#endif
