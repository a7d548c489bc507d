/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Address rewriting on a keyspace shared with James, by James's rules:
 *
 * - An address has its own mappings or, if there are none, those of "*@domain". Whether it is a user does not matter.
 * - Targets are rewritten in turn. An address that nothing rewrites is final.
 * - A forward to the address itself keeps a copy. Any other mapping to itself cancels all mappings of the address.
 * - An error mapping or a loop anywhere refuses the whole recipient.
 *
 * There are four additions. An unknown "name+tag" is tried without its tag. A catch-all in the form that Posthouse writes
 * ("*@domain" with aliases only) does not take the mail of users. An alias, group or forward that closes a loop is skipped,
 * so that the other targets of a stored loop still get their mail. A closed account is final for mail that came through a group or
 * an address with several targets.
 *
 * Threads: any. Blocking: the store.
 */
#ifndef PH_AUTH_JAMES_MAPPINGS_H
#define PH_AUTH_JAMES_MAPPINGS_H

#include "account/accounts.h"

/* Matches no address. It keeps James from giving a user's mail to a catch-all. */
#define PH_JAMES_EXEMPTION "regex:^$:exempt-from-catch-all"

enum ph_james_mapping_kind {
    PH_JAMES_MAPPING_ADDRESS,
    PH_JAMES_MAPPING_ALIAS,
    PH_JAMES_MAPPING_GROUP,
    PH_JAMES_MAPPING_FORWARD,
    PH_JAMES_MAPPING_DOMAIN, /* a domain mapping or a domain alias */
    PH_JAMES_MAPPING_REGEX,
    PH_JAMES_MAPPING_ERROR,
};

/* Splits a stored mapping into its kind and its value. */
enum ph_james_mapping_kind ph_james_mapping_parse(struct ph_bytes stored, struct ph_bytes *out_value);

struct ph_james_target {
    struct ph_james_target *next;
    struct ph_bytes address;   /* canonical */
    bool is_outside;           /* otherwise it is a user */
    bool has_given_local_part; /* it came through a domain or regex mapping, so the client influenced it */
    bool may_close_loop;       /* it came through an alias, group or forward */
};

bool ph_accounts_is_shared_with_james(const struct ph_accounts *accounts);

/* Lists the users and outside addresses that the canonical ADDRESS leads to, each once, in ARENA. The list may be empty.
 * SEPARATOR starts a tag; 0 for none. With IS_SHARED, every closed account is final.
 * Returns PH_ENOTFOUND for an error mapping, PH_ELIMIT for a loop, and PH_EUNAVAILABLE for a regular expression that cannot be evaluated. */
int ph_james_rewrite(struct ph_accounts *accounts, char separator, struct ph_bytes address, bool is_shared,
                     struct ph_arena *arena, struct ph_james_target **out_targets,
                     struct ph_error *err) PH_MUST_USE;

/* Returns PH_EINVALID if the canonical MAPPING, which would be stored as STORED, closes a loop. */
int ph_james_check_loop(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                        struct ph_bytes stored, struct ph_arena *arena, struct ph_error *err) PH_MUST_USE;

#endif
