/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Notes the messages that an administrator has removed on purpose, so that the restore of a site or a domain leaves them out.
 *
 * A note is an arrival (store/account/arrivals.h) with an id of its own, the message's origin, and a mark in place of the digest. So it
 * is among the `gone` of an inventory, and a copy of the message that is still stored keeps its own row. Threads: any. Blocking: the store.
 */
#ifndef PH_MIGRATE_MERGE_REMOVED_H
#define PH_MIGRATE_MERGE_REMOVED_H

#include "mailbox/mailbox.h"
#include "migrate/merge/tally.h"

/* Call it after the messages IDS were removed. It also clears their digests, and those of their earlier ids, for which it reads all
 * arrivals of USER. On a full disk it does nothing, so that the removal can make room. */
int ph_removed_note(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_uuid *ids,
                    size_t count, struct ph_error *err) PH_MUST_USE;
bool ph_removed_is_note(const struct ph_copy *gone);

#endif
