/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes maildrops true again: pop3metadata (and pop3late) against imapUidTable, in a store that several nodes write
 * to. A delivery or a deletion that was cut in two leaves a message listed that is not there, or one that is there and
 * not listed. Neither was acknowledged, but the first shows an error to whoever fetches it and the second is not shown.
 *
 * Two passes read everything: the maildrops, then the messages, both from the last place that was finished when the
 * task ran before. Traffic looks like inconsistency, so nothing is judged at first sight: what seems wrong is read
 * again, some time later, from every datacenter, and only what is wrong then is reported and mended; and what was mended is read once more,
 * since the message may have been deleted at that very moment.
 *
 * Threads: any; the task may run on several nodes at once, which only costs reading. Blocking: for as long as it takes.
 */
#ifndef PH_TASK_FIX_POP3_H
#define PH_TASK_FIX_POP3_H

#include "task/repair/repair.h"

/* X(CONSTANT, "name", "the problem", "what the repair does") */
#define PH_FIX_POP3_KINDS(X)                                                                                           \
    X(STALE, "maildrop-stale", "the maildrop lists a message that does not exist",                                     \
      "removes it from the maildrop")                                                                                  \
    X(MISSING, "maildrop-missing", "a message is missing from the maildrop", "adds it to the maildrop")                \
    X(SIZE, "maildrop-size", "the maildrop lists the wrong size for a message", "writes the actual size")              \
    X(HIDDEN, "maildrop-hidden",                                                                                       \
      "a message is below the maildrop's low watermark, so POP3 does not list it", "makes POP3 list it")               \
    X(RETURNED, "maildrop-returned",                                                                                   \
      "a deleted message reappeared because a replica missed the deletion for longer than gc_grace_seconds",           \
      "makes POP3 list it, because it may come from a restored backup; run `nodetool repair` within gc_grace_seconds") \
    X(UNFINISHED, "maildrop-deletion-unfinished", "the deletion of a message was interrupted",                         \
      "completes the deletion")

enum ph_fix_pop3_kind {
#define PH_FIX_POP3_ENUM(name, text, meaning, repair) PH_FIX_POP3_##name,
    PH_FIX_POP3_KINDS(PH_FIX_POP3_ENUM)
#undef PH_FIX_POP3_ENUM
        PH_FIX_POP3_KIND_COUNT
};

/* Indexes of ph_repair_counts.rows. */
enum { PH_FIX_POP3_MAILDROP_ROWS, PH_FIX_POP3_MESSAGE_ROWS };

extern const struct ph_repair ph_repair_maildrops;

#endif
