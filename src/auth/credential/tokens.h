/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tokens: random, shown once, and kept only as a hash. One of the admin API may do what its scopes say; one of a user stands for his
 * name and password in JMAP, for a program that is not to know them. Either holds until it expires or is revoked, which counts at once.
 *
 * Threads: any. Blocking: the store.
 */
#ifndef PH_AUTH_TOKENS_H
#define PH_AUTH_TOKENS_H

#include "account/accounts.h"
#include "auth/grant.h"
#include "store/account/admin_token.h"

/* X(NAME, "name", "what it allows") */
#define PH_TOKEN_SCOPES(X)                                                                                      \
    X(METRICS, "metrics", "metrics and health checks")                                                          \
    X(READ, "read", "reading everything except messages")                                                       \
    X(ACCOUNTS, "accounts",                                                                                     \
      "managing domains, DKIM keys, users, passwords, addresses, quotas, vacation replies and Sieve scripts")   \
    X(MAIL, "mail",                                                                                             \
      "access to the mailboxes and messages of all users, to their retention rules, and to the outbound queue") \
    X(SERVER, "server", "managing tasks, connections and certificates")                                         \
    X(MIRROR, "mirror",                                                                                         \
      "only the requests of a mirror, over TLS; they read the whole store, with password hashes and keys")      \
    X(HELPDESK, "helpdesk",                                                                                     \
      "passwords, suspension, lockdown, lockouts, revoking app passwords, vacation replies, "                   \
      "restoring deleted mail, retrying queued mail")                                                           \
    X(COMPLIANCE, "compliance",                                                                                 \
      "searching, reading and exporting mail; legal holds, retention rules and the audit log")

enum ph_token_scope {
#define PH_TOKEN_SCOPE_INDEX(name, text, doc) PH_TOKEN_SCOPE_INDEX_##name,
    PH_TOKEN_SCOPES(PH_TOKEN_SCOPE_INDEX)
#undef PH_TOKEN_SCOPE_INDEX
        PH_TOKEN_SCOPE_COUNT,
#define PH_TOKEN_SCOPE_BIT(name, text, doc) PH_TOKEN_##name = 1 << PH_TOKEN_SCOPE_INDEX_##name,
    PH_TOKEN_SCOPES(PH_TOKEN_SCOPE_BIT)
#undef PH_TOKEN_SCOPE_BIT
    /* No token can have these. */
    PH_TOKEN_ROLES = 1 << PH_TOKEN_SCOPE_COUNT,           /* change roles: the role "administrator" has it */
    PH_TOKEN_SIGNED_IN = 1 << (PH_TOKEN_SCOPE_COUNT + 1), /* every session of the console has it */
};
/* These include all that helpdesk and compliance allow. */
#define PH_TOKEN_ALL \
    ((unsigned)(PH_TOKEN_METRICS | PH_TOKEN_READ | PH_TOKEN_ACCOUNTS | PH_TOKEN_MAIL | PH_TOKEN_SERVER))

/* Names separated by blanks or commas; "all" is every scope but "mirror". PH_EINVALID names what is no scope. */
int ph_token_scopes_parse(struct ph_bytes text, unsigned *out_scopes, struct ph_error *err) PH_MUST_USE;

enum { PH_TOKEN_TEXT_MAX = 64 };

struct ph_token_options {
    struct ph_bytes name;
    unsigned scopes;         /* 0 where it is a user's */
    struct ph_bytes domains; /* as in struct ph_grant */
    struct ph_id user;       /* not set: it is of the admin API */
    unsigned days;           /* 0: it does not expire */
};
/* PH_ECONFLICT: there is one of that name. OUT_TEXT gets the token, with a NUL behind it: the only time that it is seen. */
int ph_token_create(struct ph_accounts *accounts, const struct ph_clock *clock,
                    const struct ph_token_options *options, char out_text[PH_TOKEN_TEXT_MAX],
                    struct ph_error *err) PH_MUST_USE;
/* PH_ENOTFOUND. */
int ph_token_revoke(struct ph_db *db, struct ph_bytes name, struct ph_error *err) PH_MUST_USE;
/* What TEXT may do, and whose it is (in ARENA). PH_EDENIED: it is no token, or one that has expired or has no domain left. */
int ph_token_check(struct ph_accounts *accounts, const struct ph_clock *clock, struct ph_bytes text,
                   struct ph_arena *arena, struct ph_grant *out_grant, struct ph_bytes *out_name,
                   struct ph_error *err) PH_MUST_USE;
/* The user whose token TEXT is, and the token's name, in ARENA. PH_EDENIED as above, and if that account was removed. */
int ph_token_check_user(struct ph_accounts *accounts, const struct ph_clock *clock, struct ph_bytes text,
                        struct ph_arena *arena, struct ph_id *out_user, struct ph_bytes *out_name,
                        struct ph_error *err) PH_MUST_USE;
/* Returns PH_EDENIED if the token ROW has ended: its account was removed or locked down, or it has no domain left. Does not block. */
int ph_token_check_owner(struct ph_accounts *accounts, const struct ph_admin_token_row *row,
                         struct ph_error *err) PH_MUST_USE;
/* What the store has of TEXT. */
enum { PH_TOKEN_HASH = 32 };
void ph_token_hash(struct ph_bytes text, uint8_t out_hash[PH_TOKEN_HASH]);
/* Whether the token with HASH still is USER's. PH_EDENIED. */
int ph_token_check_hash(struct ph_accounts *accounts, const struct ph_clock *clock,
                        const uint8_t hash[PH_TOKEN_HASH], struct ph_id user,
                        struct ph_error *err) PH_MUST_USE;
/* Cuts the ids of domains (account/domain_tenure.h) off the stored SCOPES of a token, and returns them.
 * They are empty for a token of all domains. */
struct ph_bytes ph_token_split_domains(struct ph_bytes *scopes);
/* The same, but returns the present domains of their customers, or PH_NO_DOMAINS. */
struct ph_bytes ph_token_domains(struct ph_accounts *accounts, struct ph_bytes *scopes,
                                 struct ph_arena *arena);
/* Calls EACH for every token that has the id DOMAIN. */
int ph_token_each_of_domain(struct ph_db *db, struct ph_bytes domain,
                            int (*each)(const struct ph_admin_token_row *row, void *ctx), void *ctx,
                            struct ph_error *err) PH_MUST_USE;
/* Replaces the id DOMAIN by the id SUCCESSOR, which may be empty, in every token. A token that has no domain left is revoked. */
int ph_token_forget_domain(struct ph_db *db, struct ph_bytes domain, struct ph_bytes successor,
                           struct ph_error *err) PH_MUST_USE;
/* Adds to PLAN that the tokens of USER, who goes, go with him. */
int ph_token_forget_user(struct ph_db *db, struct ph_id user, struct ph_plan *plan,
                         struct ph_error *err) PH_MUST_USE;

#endif
