/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which messages surely do not have a text that a filter asks for: the index knows of most (mailbox/fts/text_index.h), and they are not opened.
 * Where there is no index, none is known.
 */
#ifndef PH_JMAP_TEXT_ABSENT_H
#define PH_JMAP_TEXT_ABSENT_H

#include "jmap/email/mail.h"

struct ph_jmap_absent; /* the arena's of the call */

/* Asks the index about the mailboxes FIRST to END, which must be the same for each call. *ABSENT is NULL at first, and stays so if the
 * filter asks for no text. If MAIL has rolls, a mailbox in which much has to be read is indexed from then on. */
int ph_jmap_find_absent(struct ph_jmap_call *call, const struct ph_jmap_mail *mail, size_t first, size_t end,
                        const json_t *filter, struct ph_jmap_absent **absent) PH_MUST_USE;
/* Whether MESSAGE has not the text of the condition NAME ("text" or "body") with VALUE; ABSENT may be NULL. */
bool ph_jmap_is_absent(const struct ph_jmap_absent *absent, const struct ph_uuid *message, const char *name,
                       const json_t *value);

#endif
