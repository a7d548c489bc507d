/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes mailboxes list the messages they have, in a store that several nodes write to: messageIdTable, by which a mailbox is
 * listed, against imapUidTable, the truth. A delivery, a deletion or a change of flags that was cut in two leaves a message listed that
 * is not there, one that is there and not listed, or stale flags.
 *
 * All mailboxes' lists are read, then all messages, both from the last place that was settled when the task ran before. Traffic looks like
 * inconsistency, so a suspect row is reread later from every datacenter. Only confirmed faults are reported and fixed. A fix is
 * verified before it counts as repaired. Maildrops are task/repair/fix_pop3.h's, names of mailboxes task/repair/fix_mailboxes.h's.
 *
 * Threads: any; it may run on several nodes at once. Blocking: for as long as it takes.
 */
#ifndef PH_TASK_FIX_LISTINGS_H
#define PH_TASK_FIX_LISTINGS_H

#include "task/repair/repair.h"

/* X(CONSTANT, "name", "the problem", "what the repair does") */
#define PH_FIX_LISTINGS_KINDS(X)                                                                                                       \
    X(STALE, "listing-stale", "a mailbox lists a message that does not exist",                                                         \
      "removes it from the listing")                                                                                                   \
    X(DIFFERS, "listing-differs", "a mailbox lists outdated flags for a message",                                                      \
      "writes the current flags")                                                                                                      \
    X(MISSING, "listing-missing", "a message is missing from its mailbox's listing",                                                   \
      "adds it to the listing, unless another message has its UID")                                                                    \
    X(HIDDEN, "listing-hidden", "a message is below the mailbox's low watermark, so it is not listed",                                 \
      "makes the mailbox list it")                                                                                                     \
    X(RETURNED, "listing-returned",                                                                                                    \
      "a message expunged more than gc_grace_seconds ago still exists: a replica missed the deletion, or the expunge was interrupted", \
      "nothing: the user can delete it again; run `nodetool repair` within gc_grace_seconds")                                          \
    X(UNFINISHED, "listing-deletion-unfinished", "the deletion of a message was interrupted",                                          \
      "completes the deletion")

enum ph_fix_listings_kind {
    PH_FIX_LISTINGS_NONE,
#define PH_FIX_LISTINGS_ENUM(name, text, meaning, repair) PH_FIX_LISTINGS_##name,
    PH_FIX_LISTINGS_KINDS(PH_FIX_LISTINGS_ENUM)
#undef PH_FIX_LISTINGS_ENUM
};

/* Indexes of ph_repair_counts.rows. */
enum { PH_FIX_LISTINGS_LISTED_ROWS, PH_FIX_LISTINGS_MESSAGE_ROWS };

extern const struct ph_repair ph_repair_listings;

#endif
