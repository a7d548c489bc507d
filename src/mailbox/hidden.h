/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mailboxes that belong to a user and that he does not see: his vault (mailbox/message/vault.h), and what he uploaded for JMAP. Their owner is an id that
 * no account has: his own with "#" and a word behind it. So no list, no quota and no export has them, and
 * every repair takes care of them as of any other. Whoever removes the user removes them.
 */
#ifndef PH_MAILBOX_HIDDEN_H
#define PH_MAILBOX_HIDDEN_H

#include "base/id.h"

#define PH_HIDDEN_VAULT "#deleted"
#define PH_HIDDEN_UPLOADS "#uploads"

static inline bool ph_hidden_is(struct ph_id user)
{
    enum { LEN = sizeof PH_HIDDEN_VAULT - 1 };
    struct ph_bytes end = ph_bytes_from(user.text, user.text.len > LEN ? user.text.len - LEN : 0);
    _Static_assert(sizeof PH_HIDDEN_VAULT == sizeof PH_HIDDEN_UPLOADS, "both are looked for at once");
    return ph_bytes_eq(end, PH_BYTES(PH_HIDDEN_VAULT)) || ph_bytes_eq(end, PH_BYTES(PH_HIDDEN_UPLOADS));
}

/* Returns USER without the suffix of a hidden user. */
static inline struct ph_id ph_hidden_account(struct ph_id user)
{
    return ph_hidden_is(user)
               ? (struct ph_id){ph_bytes_first(user.text, user.text.len - (sizeof PH_HIDDEN_VAULT - 1))}
               : user;
}

/* Returns that suffix, or nothing. */
static inline struct ph_bytes ph_hidden_suffix(struct ph_id user)
{
    return ph_bytes_from(user.text, ph_hidden_account(user).text.len);
}

static inline struct ph_id ph_hidden_user(struct ph_id user, const char *suffix, struct ph_arena *arena)
{
    return (struct ph_id){ph_bytes_str(
        ph_arena_printf(arena, "%.*s%s", (int)user.text.len, (const char *)user.text.ptr, suffix))};
}

#endif
