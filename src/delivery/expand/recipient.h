/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which mailboxes an address means: aliases, groups, forwards, subaddresses, catch-all.
 */
#ifndef PH_DELIVERY_RECIPIENT_H
#define PH_DELIVERY_RECIPIENT_H

#include "account/ids.h"

/* A mailbox to deliver to. */
struct ph_target {
    struct ph_id user;
    struct ph_bytes mailbox; /* "INBOX" */
};

/* An address that is reached through the queue: a target whose domain is not local, or a local address with a route. */
struct ph_outside_target {
    struct ph_bytes address;
    struct ph_id
        forwarder; /* the user whose forward leads there, and who could keep the mail; else not set */
    bool is_routed;
    struct ph_bytes source; /* the local address whose mapping names it; canonical */
    bool is_stopped;        /* it is another customer's, and the gate has stopped it */
};

/* An alias, a group, or the address of a user who forwards. */
struct ph_passed_address {
    struct ph_bytes address;
    struct ph_id user; /* whose address it is; else not set */
    struct ph_passed_address *next;
};

/* A mapping that was followed to a local address of another customer, from whom its own is isolated. */
struct ph_crossing {
    struct ph_outside_target target;
    struct ph_crossing *next;
};

struct ph_targets {
    struct ph_target *list; /* the arena's; without duplicates */
    unsigned count;
    struct ph_outside_target *outside; /* an address is repeated, in a row, for each further forwarder */
    unsigned outside_count;
    struct ph_bytes address;    /* that was expanded, canonical */
    struct ph_id owner;         /* the only user to whom it leads before any forward; else not set */
    struct ph_bytes restricted; /* a group that was left out because of its posters; the rest may be empty */
    bool is_discarded;          /* it leads only to PH_MAPPING_DISCARD */
    struct ph_passed_address *passed; /* the addresses whose mappings were followed */
    struct ph_crossing *crossings;    /* in the order in which they were followed */
};

/* The rules that end an expansion early for one message. */
struct ph_expansion_gate {
    /* Returns PH_EDENIED if the message may not be posted to the canonical ADDRESS. */
    int (*check_poster)(void *ctx, struct ph_bytes address, struct ph_error *err);
    /* Reports whether USER blocks the message. Such a user is a target, and their forwards are not followed. */
    bool (*is_blocked)(void *ctx, struct ph_id user);
    void *ctx;
    /* Reports whether the crossing from SOURCE to ADDRESS is to be an outside target instead. May be NULL. */
    bool (*is_stopped)(void *ctx, struct ph_bytes source, struct ph_bytes address);
    bool is_forward; /* the address is the target of a redirect, so no catch-all takes it */
    /* Finds who gets the mail for a target that has no user, alias or catch-all, or is not local. PH_ENOTFOUND: ADDRESS is no
     * postmaster address that the site serves. May be NULL. */
    int (*find_postmaster)(void *ctx, struct ph_bytes address, bool is_local, struct ph_bytes *out_address,
                           struct ph_error *err);
    bool is_journal; /* the message is a journal copy, which no closed account passes on */
};

/* The value of PH_ACCOUNT_CLOSED while a command changes the account's forward. Without a forward, its mail is then deferred. */
#define PH_RECIPIENT_FORWARD_CHANGES "changing"

/* Expands ADDRESS, to any depth and width. Errors as ph_delivery_add_recipient says. A loop among aliases is passed over
 * where another way leads to a user or an outside address, else PH_ENOTFOUND. A keyspace shared with James follows
 * account/mapping/james_mappings.h instead. */
int ph_recipient_expand(struct ph_accounts *accounts, char subaddress_separator, struct ph_bytes address,
                        struct ph_arena *arena, struct ph_targets *out_targets,
                        struct ph_error *err) PH_MUST_USE;
/* Like ph_recipient_expand, but stops where GATE says. */
int ph_recipient_expand_for(struct ph_accounts *accounts, char subaddress_separator, struct ph_bytes address,
                            struct ph_expansion_gate gate, struct ph_arena *arena,
                            struct ph_targets *out_targets, struct ph_error *err) PH_MUST_USE;
/* Like ph_recipient_expand, but ignores what gives no right to send: forwards, and the kinds of mapping that only James has. */
int ph_recipient_expand_sender(struct ph_accounts *accounts, char subaddress_separator,
                               struct ph_bytes address, struct ph_arena *arena,
                               struct ph_targets *out_targets, struct ph_error *err) PH_MUST_USE;
/* Returns the only user to whom ADDRESS leads without a forward or a catch-all, even one who has left. Else returns nothing. */
struct ph_id ph_recipient_owner(struct ph_accounts *accounts, char subaddress_separator,
                                struct ph_bytes address, struct ph_arena *arena);

/* Reports whether the next server, which may trust us, could take the local part of ADDRESS for a source route. */
bool ph_recipient_has_source_route(struct ph_bytes address);

/* Reports whether ADDRESS is in a local domain, and no user, alias or group has it. A catch-all does not count. */
bool ph_recipient_is_missing(struct ph_accounts *accounts, char subaddress_separator,
                             struct ph_bytes address);
/* The same for the TARGET of a mapping, which may pass through domain aliases. *OUT_ADDRESS is the one that is missing. */
bool ph_recipient_is_missing_target(struct ph_accounts *accounts, char subaddress_separator,
                                    struct ph_bytes target, struct ph_arena *arena,
                                    struct ph_bytes *out_address);
/* Returns the canonical address that ADDRESS has become after all domain aliases, whether or not that exists. Else returns nothing. */
struct ph_bytes ph_recipient_follow_domain_aliases(struct ph_accounts *accounts, char subaddress_separator,
                                                   struct ph_bytes address, struct ph_arena *arena);

#endif
