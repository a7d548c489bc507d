/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Names of mailboxes: UTF-8, levels separated by '.', as Apache James stores them. INBOX is one name in any case,
 * also as the first level of a longer one (RFC 9051 section 5.1).
 *
 * This stored form is the same in every store, whatever `mailboxes.separator` says. The separator only selects how names are
 * written for clients and administrators: ph_mailbox_name_parse and ph_mailbox_name_format convert at those boundaries.
 *
 * A separator inside a folder name is written as a look-alike: U+2024 for '.', U+2215 for '/'. A real look-alike gets U+241B
 * before it, and any U+241B directly before either is doubled. So every text has one spelling and every spelling one text.
 */
#ifndef PH_MAILBOX_NAME_H
#define PH_MAILBOX_NAME_H

#include "base/arena.h"
#include "base/buf.h"

enum { PH_MAILBOX_NAME_MAX = 255, PH_MAILBOX_DELIMITER = '.' };

/* The name as it is stored, in ARENA. PH_EINVALID: empty, longer than PH_MAILBOX_NAME_MAX octets, not UTF-8, with
 * control characters or with an empty level. */
int ph_mailbox_name_canonical(struct ph_bytes name, struct ph_arena *arena, struct ph_bytes *out_name,
                              struct ph_error *err) PH_MUST_USE;
/* PH_EINVALID: it has U+2028 or U+2029 (RFC 6855 section 3). A mailbox that came from elsewhere may, and is served. */
int ph_mailbox_name_check_new(struct ph_bytes canonical, struct ph_error *err) PH_MUST_USE;
bool ph_mailbox_name_is_inbox(struct ph_bytes canonical);

/* Adds FOLDER (any UTF-8 text, dots and slashes included) as the last level of the stored name in NAME, which may be empty. */
void ph_mailbox_name_append(struct ph_buf *name, struct ph_bytes folder);
/* Appends the text of LEVEL, one level of a stored name, to OUT: the reverse of ph_mailbox_name_append. */
void ph_mailbox_name_folder(struct ph_bytes level, struct ph_buf *out);

/* Appends the stored form of PATH, whose levels are separated by SEPARATOR ('\0': it has one level). Does not validate it. */
void ph_mailbox_name_parse(struct ph_bytes path, char separator, struct ph_buf *out);
/* Appends the stored NAME with SEPARATOR between its levels: the reverse of ph_mailbox_name_parse for '.' and '/'. Any other
 * separator becomes '_' inside a level, and '\0' joins the levels with dots. */
void ph_mailbox_name_format(struct ph_bytes name, char separator, struct ph_buf *out);

#endif
