/* SPDX-License-Identifier: Apache-2.0 */
/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Deputies: users who work in all mailboxes of another user, and may send as that user, until a last day. A deputy is one rule
 * (delivery/policy/rules.h), from which rights are derived whenever they are read. Nothing has to be undone when the day has passed.
 *
 * Threads: any. Nothing blocks.
 */
#ifndef PH_ACCOUNT_DEPUTIES_H
#define PH_ACCOUNT_DEPUTIES_H

#include "account/accounts.h"

/* The value of a rule. Its text is "read" or "write", then optionally "send-as", then optionally "until" and a day in UTC. */
struct ph_deputy_access {
    bool may_write;
    bool may_send;
    char last_day[sizeof "2026-12-24"]; /* empty: none */
    uint64_t end_us;                    /* Unix time; UINT64_MAX: never */
};

/* Accepts the words in any order, with blanks or commas between them. Returns false if TEXT is not valid. */
bool ph_deputy_access_parse(struct ph_bytes text, struct ph_deputy_access *out_access);
const char *ph_deputy_access_format(const struct ph_deputy_access *access, struct ph_arena *arena);

struct ph_deputation {
    struct ph_id user; /* the represented user */
    struct ph_deputy_access access;
    struct ph_bytes item; /* of its approval after a lockdown of either user (account/epoch.h) */
    struct ph_deputation *next;
};

/* Lists, in ARENA, whom DEPUTY represents now. Users of a domain that is isolated from the deputy's are left out. */
struct ph_deputation *ph_deputations_of(struct ph_accounts *accounts, struct ph_id deputy,
                                        struct ph_arena *arena);
/* Lists the deputies of USER in the same way. Each item's `user` is a deputy. */
struct ph_deputation *ph_deputies_of(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena);
/* Returns the item of LIST for USER, or NULL. */
const struct ph_deputation *ph_deputation_find(const struct ph_deputation *list, struct ph_id user);

#endif
