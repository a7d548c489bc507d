/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Blocked and allowed senders, and the posters of groups.
 *
 * The rules of a user take precedence over those of the domain, and these over the site's. Within one scope an address beats a
 * domain, a domain beats a network, and the longer one wins. An allow entry for an address or a domain counts only if that
 * identity was verified, so a forged sender gains nothing from it.
 *
 * A block also applies if it decides among the site's own rules, so no entry of a customer or a user lifts it.
 *
 * An entry that users make themselves (PH_SENDER_NOT_SPAM) is an exception to their own blocks, and keeps mail out of their Junk.
 * Everything else is decided as if it did not exist: the blocks of the domain and the site, sender checks, and spam forwarding.
 */
#include "account/address.h"
#include "base/local.h"
#include "base/text/spelling.h"
#include "delivery/intake/from.h"
#include "delivery/intake/intake.h"
#include "delivery/policy/policy.h"
#include "mime/address.h"

enum { AUTHORS_MAX = 100, AUTHOR_MATCHES_MAX = 64, IP_BITS = 128, MAPPED_BITS = 96 };
enum { RANK_DOMAIN = 1000, RANK_BASE_ADDRESS = 2000, RANK_ADDRESS = 2001 };

enum identity { CLIENT, SENDER, AUTHOR };

/* A pattern that the message matches, and for which any scope has a rule. */
struct ph_access_match {
    struct ph_bytes subject;
    enum identity identity;
    size_t rank;
    struct ph_access_match *next;
};

/* The rule of one scope for a match. */
struct decision {
    const struct ph_access_match *match; /* NULL: there is none */
    struct ph_bytes scope;
    bool blocks;
    bool is_limited; /* PH_SENDER_NOT_SPAM */
};

static bool has_rule(const struct ph_delivery *delivery, struct ph_bytes subject, struct ph_bytes value)
{
    return ph_account_state_has_subject(ph_accounts_states(delivery->shared->options.accounts),
                                        PH_RULE_SENDER, subject, value);
}

static void add_matches(struct ph_delivery *delivery, struct ph_bytes subject, enum identity identity,
                        size_t rank)
{
    if (!has_rule(delivery, subject, PH_BYTES(""))) {
        return;
    }
    unsigned count = 0; /* the matches of From are the newest */
    for (const struct ph_access_match *one = delivery->matches; one != NULL && one->identity == AUTHOR;
         one = one->next, count++) {
        if (ph_bytes_eq(one->subject, subject) && one->rank >= rank) {
            return;
        }
    }
    if (count == AUTHOR_MATCHES_MAX) {
        delivery->has_unchecked_author = true;
    } else {
        const struct ph_access_match match = {ph_arena_bytes(&delivery->arena, subject), identity, rank,
                                              delivery->matches};
        delivery->matches = ph_arena_copy(&delivery->arena, &match, sizeof match);
    }
}

static void match_address(struct ph_delivery *delivery, struct ph_bytes address, enum identity identity)
{
    struct ph_arena *arena = &delivery->lookup;
    struct ph_bytes local;
    struct ph_bytes domain;
    if (ph_address_canonical_in_envelope(address, arena, &address, NULL) == PH_OK) {
        const struct ph_spellings spellings = ph_address_spellings(address, arena);
        for (unsigned i = 0; i < spellings.count; i++) {
            add_matches(delivery, spellings.list[i], identity, RANK_ADDRESS);
            add_matches(delivery, ph_policy_base_address(spellings.list[i], '+', arena), identity,
                        RANK_BASE_ADDRESS);
        }
    }
    /* A malformed local part must not hide a blocked domain. */
    if (!ph_address_split(address, &local, &domain)) {
        return;
    }
    domain.len -= domain.len > 0 && domain.ptr[domain.len - 1] == '.' ? 1 : 0;
    if (ph_domain_canonical(domain, arena, &local, NULL) == PH_OK) {
        domain = local;
    }
    for (domain = ph_bytes_first(domain, PH_ADDRESS_DOMAIN_MAX); domain.len > 0;
         domain = ph_bytes_from(domain, ph_bytes_find(domain, '.') + 1)) {
        add_matches(delivery, ph_bytes_str(ph_arena_printf(arena, "@%s", ph_arena_strdup(arena, domain))),
                    identity, RANK_DOMAIN + domain.len);
    }
}

static void match_client(struct ph_delivery *delivery, const struct ph_address *client)
{
    struct ph_network network;
    memcpy(network.ip, client->ip, sizeof network.ip);
    for (int bits = IP_BITS; bits >= (ph_address_is_ipv4(client) ? MAPPED_BITS : 0); bits--) {
        if (bits < IP_BITS) {
            network.ip[bits / 8] &= (uint8_t)(0xFF00U >> (bits % 8));
        }
        network.prefix_bits = (uint8_t)bits;
        add_matches(delivery, ph_term_network(&network, &delivery->lookup), CLIENT, (size_t)bits);
    }
}

/* Returns whether any list can apply. */
static bool match_envelope(struct ph_delivery *delivery)
{
    const struct ph_address *client = delivery->origin.by.peer;
    if (!ph_delivery_has(delivery, PH_ORIGIN_SCREENED) ||
        !ph_rules_exist(delivery->shared->options.accounts, PH_RULE_SENDER)) {
        return false;
    }
    if (!delivery->has_envelope_matches) {
        delivery->has_envelope_matches = true;
        match_address(delivery, delivery->sender, SENDER);
        if (client != NULL && client->family == PH_ADDRESS_IP &&
            !ph_delivery_has(delivery, PH_ORIGIN_LOGGED_IN)) {
            match_client(delivery, client);
        }
        delivery->envelope_matches = delivery->matches;
    }
    delivery->matches = delivery->envelope_matches;
    return true;
}

static void match_authors(struct ph_delivery *delivery, struct ph_bytes header)
{
    struct ph_arena *arena = &delivery->lookup;
    struct ph_header_field field;
    unsigned count = 0;
    while (ph_header_next(&header, &field)) {
        struct ph_mime_address_reader reader = ph_mime_addresses(field.value);
        struct ph_mime_address author;
        while (ph_header_is(&field, PH_BYTES("From")) && ph_mime_address_next(&reader, arena, &author)) {
            if (author.kind == PH_MIME_ADDRESS_MAILBOX && author.host.len > 0 && count++ < AUTHORS_MAX) {
                match_address(delivery, ph_mime_address_text(&author, arena), AUTHOR);
            }
        }
    }
    delivery->has_unchecked_author = delivery->has_unchecked_author || count > AUTHORS_MAX;
    delivery->verdict.is_author_verified = delivery->verdict.is_author_verified && count == 1;
}

/* Returns the most specific rule of SCOPE that counts. With ONLY_ALLOW, only full allow entries count. */
static struct decision best_of(const struct ph_delivery *delivery, struct ph_bytes scope, bool is_early,
                               bool only_allow, enum ph_rule_author last_author)
{
    struct decision best = {0};
    PH_LOCAL_ARENA(arena);
    const bool is_verified[] = {[CLIENT] = true,
                                [SENDER] = is_early || delivery->verdict.is_sender_verified,
                                [AUTHOR] = delivery->verdict.is_author_verified};
    for (const struct ph_access_match *match = delivery->matches; match != NULL; match = match->next) {
        const struct ph_rule rule =
            ph_rule_find(delivery->shared->options.accounts, PH_RULE_SENDER, match->subject, scope, &arena);
        const bool counts = rule.author <= last_author &&
                            !ph_rule_is_held(delivery->shared->options.accounts, PH_RULE_SENDER, &rule);
        const struct ph_bytes value = counts ? rule.value : PH_BYTES("");
        const struct decision one = {match, scope, ph_bytes_eq(value, PH_BYTES("block")),
                                     ph_bytes_eq(value, PH_BYTES(PH_SENDER_NOT_SPAM))};
        if (value.len > 0 && (one.blocks || is_verified[match->identity]) &&
            !(only_allow && (one.blocks || one.is_limited)) &&
            (best.match == NULL || match->rank > best.match->rank ||
             (match->rank == best.match->rank && one.blocks))) {
            best = one;
        }
    }
    return best;
}

/* The rules of the authors after LAST_AUTHOR are left out. */
static struct decision decide_among(struct ph_delivery *delivery, struct ph_id user, struct ph_bytes address,
                                    bool is_early, enum ph_rule_author last_author)
{
    struct decision best = {0};
    struct decision limited = {0};
    if (delivery->matches == NULL) {
        return best;
    }
    const struct ph_deliveries_options *options = &delivery->shared->options;
    /* A user whose address has a route is nobody's target, but has rules. */
    user = ph_id_is_set(user)
               ? user
               : ph_user_id(options->accounts, ph_policy_base_address(address, options->subaddress_separator,
                                                                      &delivery->lookup));
    const struct ph_scope scope = ph_scope_of(options->accounts, user, address, &delivery->lookup);
    const struct ph_bytes terms[] = {scope.terms[PH_SCOPE_USER], ph_term_domain(address),
                                     scope.terms[PH_SCOPE_DOMAIN], scope.terms[PH_SCOPE_SITE]};
    for (size_t level = 0; level < sizeof terms / sizeof terms[0] && best.match == NULL; level++) {
        best = best_of(delivery, terms[level], is_early, false, last_author);
        if (best.is_limited) {
            limited = best;
            best = best_of(delivery, terms[level], is_early, true, last_author);
        }
    }
    return best.match != NULL ? best : limited;
}

/* Returns the rule that decides for USER or ADDRESS. IS_EARLY: the sender may yet be verified. */
static struct decision decide(struct ph_delivery *delivery, struct ph_id user, struct ph_bytes address,
                              bool is_early)
{
    const struct decision best = decide_among(delivery, user, address, is_early, PH_AUTHOR_USER);
    const struct decision of_site = best.match == NULL || best.blocks
                                        ? best
                                        : decide_among(delivery, user, address, is_early, PH_AUTHOR_SITE);
    return of_site.blocks ? of_site : best;
}

/* Returns the description of the rule that blocks the message for USER or ADDRESS, in the lookup arena, or NULL. */
static const char *find_block(struct ph_delivery *delivery, struct ph_id user, struct ph_bytes address,
                              bool is_early)
{
    struct ph_arena *arena = &delivery->lookup;
    const struct decision rule = decide(delivery, user, address, is_early);
    if (!rule.blocks) {
        return NULL;
    }
    const struct ph_bytes scope = ph_term_name(delivery->shared->options.accounts, rule.scope, arena);
    return ph_arena_printf(arena, "%s is blocked for %s", ph_arena_strdup(arena, rule.match->subject),
                           ph_bytes_eq(scope, PH_BYTES(PH_RULE_SITE)) ? "the site"
                                                                      : ph_arena_strdup(arena, scope));
}

int ph_access_check_envelope(struct ph_delivery *delivery, const struct ph_resolved *resolved,
                             struct ph_error *err)
{
    const char *block = match_envelope(delivery)
                            ? find_block(delivery, resolved->targets.owner, resolved->local, true)
                            : NULL;
    if (block == NULL) {
        return PH_OK;
    }
    delivery->refusal = PH_REFUSAL_BLOCKED;
    return ph_fail(err, PH_EDENIED, "%s", block);
}

bool ph_access_is_blocked(void *ctx, struct ph_id user)
{
    struct ph_delivery *delivery = ctx;
    return delivery->has_all_matches && find_block(delivery, user, PH_BYTES(""), false) != NULL;
}

static bool has_block(const struct ph_delivery *delivery)
{
    const struct ph_access_match *match = delivery->matches;
    while (match != NULL && !has_rule(delivery, match->subject, PH_BYTES("block"))) {
        match = match->next;
    }
    return match != NULL;
}

int ph_access_apply(struct ph_delivery *delivery)
{
    static const char reply[] = "The recipient does not accept mail from this sender";
    int result = PH_OK;
    if (!match_envelope(delivery)) {
        return PH_OK;
    }
    match_authors(delivery, delivery->header);
    delivery->has_all_matches = true;
    if (!delivery->has_unchecked_author && !has_block(delivery)) {
        return PH_OK;
    }
    for (unsigned i = 0; result == PH_OK && i < delivery->recipient_count; i++) {
        struct ph_delivery_recipient *recipient = &delivery->recipients[i];
        const char *block = delivery->has_unchecked_author
                                ? "From has too many addresses to compare with the blocked senders"
                                : find_block(delivery, recipient->owner, recipient->local, false);
        if (recipient->is_removed || recipient->local.len == 0) {
            continue;
        }
        if (block != NULL) {
            ph_outcome_refuse(delivery, recipient->address, recipient->owner, block);
            recipient->rejection = reply;
            recipient->target_count = 0;
            recipient->remote_count = 0;
        } else {
            result = ph_delivery_expand_again(delivery,
                                              recipient); /* without the forwards of those who block it */
        }
    }
    ph_delivery_collect_again(delivery);
    for (unsigned i = 0; i < delivery->targets.count; i++) {
        struct ph_delivery_target *target = &delivery->targets.list[i];
        const char *block = find_block(delivery, target->target.user, PH_BYTES(""), false);
        if (block != NULL) {
            ph_outcome_refuse(delivery, PH_BYTES(""), target->target.user, block);
            target->rejection = reply;
        }
        ph_arena_reset(&delivery->lookup);
    }
    return result;
}

static bool is_allowed(struct ph_delivery *delivery, struct ph_id user, struct ph_bytes address)
{
    const struct decision rule = decide(delivery, user, address, false);
    return rule.match != NULL && !rule.blocks && !rule.is_limited;
}

bool ph_access_is_spam(struct ph_delivery *delivery, struct ph_id user, struct ph_bytes address)
{
    return delivery->verdict.spam.is_spam && !is_allowed(delivery, user, address);
}

bool ph_access_is_junk(struct ph_delivery *delivery, struct ph_id user)
{
    if (!delivery->verdict.spam.is_spam) {
        return false;
    }
    const struct decision rule = decide(delivery, user, ph_delivery_name(delivery, user), false);
    return rule.match == NULL || rule.blocks;
}

bool ph_delivery_is_allowed(struct ph_delivery *delivery, unsigned first)
{
    struct ph_bytes fields;
    bool is_found = false;
    if (!match_envelope(delivery)) {
        return false;
    }
    if (delivery->spool.size > 0 && ph_delivery_header(delivery, &fields, NULL) == PH_OK) {
        match_authors(delivery, fields);
    }
    for (unsigned i = first; i < delivery->recipient_count && !is_found; i++) {
        is_found = is_allowed(delivery, delivery->recipients[i].owner, delivery->recipients[i].local);
    }
    ph_arena_reset(&delivery->lookup);
    return is_found;
}

/* ---- Posters ---- */

/* As in Postfix, a local program counts as a client at 127.0.0.1. */
static bool is_in_network(const struct ph_delivery *delivery, const char *term)
{
    static const struct ph_address loopback = {.ip = {[10] = 0xFF, 0xFF, 127, 0, 0, 1},
                                               .family = PH_ADDRESS_IP};
    const struct ph_address *client =
        delivery->origin.entry == PH_ENTRY_SENDMAIL ? &loopback : delivery->origin.by.peer;
    struct ph_network network;
    return client != NULL && ph_network_parse(term, &network, NULL) == PH_OK &&
           ph_network_has(&network, client);
}

int ph_access_check_poster(void *ctx, struct ph_bytes address, struct ph_error *err)
{
    struct ph_delivery *delivery = ctx;
    struct ph_accounts *accounts = delivery->shared->options.accounts;
    struct ph_arena *arena = &delivery->lookup;
    const bool is_user =
        ph_delivery_has(delivery, PH_ORIGIN_LOGGED_IN) || delivery->origin.entry == PH_ENTRY_NOTIFY;
    const struct ph_rule *rule =
        ph_delivery_has(delivery, PH_ORIGIN_RESTRICTED)
            ? ph_rules_of(accounts, PH_RULE_POSTER, ph_term_holder(ph_user_id(accounts, address), arena),
                          arena)
            : NULL;
    int result = rule == NULL ? PH_OK : PH_ENOTFOUND;
    for (; rule != NULL && result == PH_ENOTFOUND; rule = rule->next) {
        if (is_in_network(delivery, ph_arena_strdup(arena, rule->key))) {
            result = PH_OK;
        } else if (is_user && ph_id_is_set(delivery->origin.account)) {
            result = ph_term_has_user(accounts, rule->key, delivery->origin.account, arena, err);
        }
    }
    return result == PH_ENOTFOUND ? PH_EDENIED : result;
}
