/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The stored rules of the mail policy. They are account states (account/account_state.h), so every process has them in memory, a
 * delivery reads them without a statement, and a change reaches the other servers of a cluster at their next poll.
 *
 * A rule has a subject, a key and a value. Subjects and keys are these terms, in canonical form:
 *
 *     ADDRESS  "ann@example.org"     DOMAIN   "@example.org"     NETWORK  "192.0.2.0/24"
 *     ACCOUNT  "u:" and its id       GROUP    "g:" and its id    SCOPE    an ACCOUNT, a DOMAIN or PH_RULE_SITE
 *     HOLDER   "a:" and the id of an address, whatever holds it; for a journal, a reference (account/ids.h)
 *
 * An ADDRESS is only a pattern for other sites' mail. A term with an id follows a rename, and matches nothing once the id has ended.
 *
 *     kind                subject                     key                                value
 *     PH_RULE_SEND_AS     HOLDER or ACCOUNT           ACCOUNT or GROUP                   PH_RULE_YES
 *     PH_RULE_DEPUTY      ACCOUNT                     ACCOUNT                            see account/deputies.h
 *     PH_RULE_SENDER      ADDRESS, DOMAIN or NETWORK  SCOPE                              "block", "allow" or PH_SENDER_NOT_SPAM
 *     PH_RULE_POSTER      HOLDER of a group           ACCOUNT, GROUP, DOMAIN or NETWORK  PH_RULE_YES
 *     PH_RULE_SETTING     SCOPE                       the name in ph_settings            its value
 *     PH_RULE_FORWARD_TO  SCOPE                       ADDRESS or DOMAIN, outside         PH_RULE_YES
 *     PH_RULE_RETENTION   SCOPE                       mailboxes (retention.h)            days, "expires", both, or "never"
 *     PH_RULE_ROUTE       HOLDER or DOMAIN            empty                              the next hop
 *     PH_RULE_RELAY       ADDRESS or DOMAIN, outside  empty                              PH_RULE_YES
 *     PH_RULE_DESTINATION DOMAIN or PH_RULE_SITE      empty                              PH_DESTINATION_PAUSE or _SOFT_BOUNCE
 *
 * A next hop is "smtp:HOST:PORT", "lmtp:HOST:PORT", "lmtp:unix:PATH", or "default" for outbound.routes and the MX records.
 * Results are in ARENA or borrowed from the arguments. Threads: any. Only ph_rule_set, ph_rule_make and ph_term_has_user block.
 */
#ifndef PH_DELIVERY_POLICY_RULES_H
#define PH_DELIVERY_POLICY_RULES_H

#include "account/authors.h"
#include "account/ids.h"
#include "net/address.h"

#define PH_RULE_SITE "*"
#define PH_RULE_YES "1"
/* The allow entry that users make themselves. It only keeps mail out of Junk. */
#define PH_SENDER_NOT_SPAM "not-spam"
#define PH_DESTINATION_PAUSE "pause"
#define PH_DESTINATION_SOFT_BOUNCE "soft-bounce"

struct ph_rule {
    struct ph_bytes subject;
    struct ph_bytes key;
    struct ph_bytes value;
    struct ph_rule *next;
    enum ph_rule_author author;
};

bool ph_rules_exist(struct ph_accounts *accounts, enum ph_account_state kind);
/* Lists the rules of SUBJECT, or all rules of KIND if it is empty, in no order. */
struct ph_rule *ph_rules_of(struct ph_accounts *accounts, enum ph_account_state kind, struct ph_bytes subject,
                            struct ph_arena *arena);
struct ph_rule *ph_rules_with_key(struct ph_accounts *accounts, enum ph_account_state kind,
                                  struct ph_bytes key, struct ph_arena *arena);
/* Returns the value, which is empty if there is no such rule. */
struct ph_bytes ph_rule_get(struct ph_accounts *accounts, enum ph_account_state kind, struct ph_bytes subject,
                            struct ph_bytes key, struct ph_arena *arena);
/* The same, but returns the whole rule. */
struct ph_rule ph_rule_find(struct ph_accounts *accounts, enum ph_account_state kind, struct ph_bytes subject,
                            struct ph_bytes key, struct ph_arena *arena);
/* Stores RULE with its author. An empty value removes it. */
int ph_rule_set(struct ph_accounts *accounts, enum ph_account_state kind, const struct ph_rule *rule,
                struct ph_error *err) PH_MUST_USE;
/* The same for a rule that somebody makes now, unlike a restored one. It is approved first. */
int ph_rule_make(struct ph_accounts *accounts, enum ph_account_state kind, const struct ph_rule *rule,
                 struct ph_error *err) PH_MUST_USE;
/* A lockdown holds the grants and deputations of and to the user, and the sender rules that they made (account/epoch.h). */
bool ph_rule_is_held(struct ph_accounts *accounts, enum ph_account_state kind, const struct ph_rule *rule);
/* Returns the item of its approval: the name of its state, a tab and its value. */
struct ph_bytes ph_rule_item(const struct ph_rule *rule, struct ph_arena *arena);
/* Returns the ACCOUNT, HOLDER, DOMAIN or PH_RULE_SITE that owns RULE, as account/records.def says. */
struct ph_bytes ph_rule_owner(enum ph_account_state kind, const struct ph_rule *rule);

struct ph_bytes ph_term_account(struct ph_id user, struct ph_arena *arena);
struct ph_bytes ph_term_group(struct ph_id group, struct ph_arena *arena);
struct ph_bytes ph_term_holder(struct ph_id id, struct ph_arena *arena);
/* Returns the id in an ACCOUNT, a GROUP or a HOLDER. It is not set for any other term, or for a HOLDER with a subaddress. */
struct ph_id ph_term_id(struct ph_bytes term);
bool ph_term_is_holder(struct ph_bytes term);
/* Returns the HOLDER for the destination REFERENCE. */
struct ph_bytes ph_term_reference(struct ph_bytes reference, struct ph_arena *arena);
/* Returns the DOMAIN of ADDRESS, which is no term with an id, or nothing if it has none. */
struct ph_bytes ph_term_domain(struct ph_bytes address);
struct ph_bytes ph_term_network(const struct ph_network *network, struct ph_arena *arena);
/* Returns the present address for a term with an id, which is empty if that has ended, and any other term as it is. */
struct ph_bytes ph_term_name(struct ph_accounts *accounts, struct ph_bytes term, struct ph_arena *arena);
/* The same, but returns the last address of an id that has ended. */
struct ph_bytes ph_term_last_name(struct ph_accounts *accounts, struct ph_bytes term, struct ph_arena *arena);
/* Checks that USER is the ACCOUNT, a member of the GROUP, or in the DOMAIN: PH_OK, PH_ENOTFOUND, or an error of the store. */
int ph_term_has_user(struct ph_accounts *accounts, struct ph_bytes term, struct ph_id user,
                     struct ph_arena *arena, struct ph_error *err) PH_MUST_USE;

#endif
