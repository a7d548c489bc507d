/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a change of flags makes of what a message has. Keywords are words, separated by blanks, in any case.
 */
#ifndef PH_MAILBOX_FLAG_WORDS_H
#define PH_MAILBOX_FLAG_WORDS_H

#include "mailbox/message/copy.h"
#include "store/message/state.h"

/* Of one message. A change that adds one more fails; what came with more from elsewhere keeps them. */
enum { PH_KEYWORDS_MAX = 64 };
bool ph_keywords_are_too_many(const struct ph_flag_change *change);
/* Those of a message in several mailboxes: A, with what B has more as long as it has room. */
struct ph_bytes ph_keywords_merge(struct ph_arena *arena, struct ph_bytes a, struct ph_bytes b);

/* Of a message with flags NOW and keywords HAD, which somebody with RIGHTS changes: what he may not change stays, and
 * PH_FLAG_RECENT. Texts are ARENA's, or those that were given. */
void ph_flag_change_find(struct ph_arena *arena, enum ph_flags_how how, unsigned flags,
                         struct ph_bytes keywords, unsigned rights, unsigned now, struct ph_bytes had,
                         struct ph_flag_change *out_change);

static inline bool ph_flag_change_is_empty(const struct ph_flag_change *change)
{
    return change->set == 0 && change->cleared == 0 && change->added_keywords.len == 0 &&
           change->removed_keywords.len == 0;
}

#endif
