/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/policy/retention.h"

#include "base/local.h"
#include "base/text/spelling.h"
#include "mailbox/separator.h"
#include "mailbox/tree/uses.h"

static struct ph_bytes target_of(const struct ph_rule *rule)
{
    return ph_bytes_from(rule->key, strlen(PH_RETENTION_PREFIX));
}

static bool is_for_all(const struct ph_rule *rule)
{
    return ph_bytes_eq(target_of(rule), PH_BYTES(PH_RETENTION_ALL));
}

unsigned ph_retention_days(const struct ph_rule *rule)
{
    uint64_t days = 0;
    struct ph_bytes words = rule == NULL ? PH_BYTES("") : rule->value;
    return ph_bytes_to_u64(ph_bytes_next_word(&words), &days) && days <= PH_RETENTION_DAYS_MAX
               ? (unsigned)days
               : 0;
}

bool ph_retention_follows_expires(const struct ph_rule *rule)
{
    return rule != NULL && ph_bytes_has_word(rule->value, PH_BYTES(PH_RETENTION_EXPIRES));
}

bool ph_retention_deletes(const struct ph_rule *rule)
{
    return ph_retention_days(rule) > 0 || ph_retention_follows_expires(rule);
}

bool ph_retention_protects(const struct ph_rule *rule, enum ph_scope_level level, bool names_mailbox)
{
    if (rule == NULL || ph_retention_deletes(rule)) {
        return false;
    }
    const enum ph_scope_level own = ph_bytes_eq(rule->subject, PH_BYTES(PH_RULE_SITE)) ? PH_SCOPE_SITE
                                    : ph_bytes_starts(rule->subject, PH_BYTES("@"))    ? PH_SCOPE_DOMAIN
                                                                                       : PH_SCOPE_USER;
    return level > own || (!is_for_all(rule) && !names_mailbox);
}

/* ---- The rule of a mailbox ---- */

enum { NO_MATCH = INT32_MAX, MATCHES_ALL = NO_MATCH - 1 };

/* A lower rank wins. */
static unsigned rank_of(const struct ph_rule *rule, const struct ph_mailbox_level *level)
{
    const struct ph_bytes target = target_of(rule);
    const bool is_use = ph_bytes_starts(target, PH_BYTES("\\"));
    const unsigned use = is_use ? ph_use_find(ph_bytes_from(target, 1)) : 0;
    if (is_for_all(rule)) {
        return MATCHES_ALL;
    }
    for (unsigned rank = is_use ? 1 : 0; level != NULL; level = level->parent, rank += 2) {
        if (is_use ? (level->uses & use) != 0 : ph_unicode_eq(level->name, target)) {
            return rank;
        }
    }
    return NO_MATCH;
}

static bool keeps_longer(const struct ph_rule *rule, const struct ph_rule *other)
{
    const unsigned days = ph_retention_days(rule);
    return ph_retention_days(other) > 0 && (days == 0 || days > ph_retention_days(other));
}

bool ph_retention_weakens(const struct ph_rule *rule, const struct ph_rule *other)
{
    return keeps_longer(rule, other) ||
           (ph_retention_follows_expires(other) && !ph_retention_follows_expires(rule));
}

/* Only a mailbox with several special uses, or a name in two normalization forms, can have two rules of the same rank. */
static const struct ph_rule *better(const struct ph_rule *best, const struct ph_rule *rule,
                                    const struct ph_mailbox_level *mailbox)
{
    const unsigned rank = rank_of(rule, mailbox);
    const unsigned best_rank = best == NULL ? NO_MATCH : rank_of(best, mailbox);
    return rank < best_rank ||
                   (rank == best_rank && ph_retention_weakens(rule, best) && !keeps_longer(best, rule))
               ? rule
               : best;
}

static const struct ph_rule *rules_of(struct ph_accounts *accounts, struct ph_bytes scope,
                                      struct ph_arena *arena)
{
    return scope.len == 0 ? NULL : ph_rules_of(accounts, PH_RULE_RETENTION, scope, arena);
}

/* The rules of the authors after LAST_AUTHOR are left out. */
static const struct ph_rule *find(struct ph_accounts *accounts, const struct ph_scope *scope,
                                  const struct ph_mailbox_level *mailbox, const struct ph_rule *change,
                                  enum ph_rule_author last_author, struct ph_arena *arena)
{
    const struct ph_rule *best = NULL;
    for (unsigned level = 0; best == NULL && level < PH_SCOPE_LEVELS; level++) {
        const bool has_change = change != NULL && ph_bytes_eq(change->subject, scope->terms[level]);
        if (has_change && change->value.len > 0 && change->author <= last_author) {
            best = better(NULL, change, mailbox);
        }
        for (const struct ph_rule *rule = rules_of(accounts, scope->terms[level], arena); rule != NULL;
             rule = rule->next) {
            const bool is_replaced = has_change && ph_bytes_eq(rule->key, change->key);
            best = is_replaced || rule->author > last_author ? best : better(best, rule, mailbox);
        }
        if (best == NULL && level == PH_SCOPE_USER && mailbox->journal != NULL &&
            mailbox->journal->author <= last_author) {
            best = mailbox->journal;
        }
    }
    return best;
}

static const struct ph_rule *find_binding(struct ph_accounts *accounts, const struct ph_scope *scope,
                                          const struct ph_mailbox_level *mailbox,
                                          const struct ph_rule *change, struct ph_arena *arena)
{
    const struct ph_rule *best = find(accounts, scope, mailbox, change, PH_AUTHOR_USER, arena);
    const struct ph_rule *of_site = best == NULL || best->author == PH_AUTHOR_SITE
                                        ? NULL
                                        : find(accounts, scope, mailbox, change, PH_AUTHOR_SITE, arena);
    return ph_retention_weakens(best, of_site) ? of_site : best;
}

/* Returns a mailbox with the name or the special use in the KEY of a rule. */
static struct ph_mailbox_level mailbox_of(struct ph_bytes key)
{
    const struct ph_bytes target = ph_bytes_from(key, strlen(PH_RETENTION_PREFIX));
    return (struct ph_mailbox_level){
        target, ph_bytes_starts(target, PH_BYTES("\\")) ? ph_use_find(ph_bytes_from(target, 1)) : 0};
}

bool ph_retention_is_specific(const struct ph_rule *rule)
{
    return rule != NULL && !is_for_all(rule);
}

const struct ph_rule *ph_retention_find(struct ph_accounts *accounts, struct ph_id user,
                                        const struct ph_mailbox_level *mailbox, const struct ph_rule *change,
                                        struct ph_arena *arena)
{
    const struct ph_scope scope = ph_scope_of(accounts, user, PH_BYTES(""), arena);
    return ph_retention_find_in(accounts, &scope, mailbox, change, arena);
}

const struct ph_rule *ph_retention_find_in(struct ph_accounts *accounts, const struct ph_scope *scope,
                                           const struct ph_mailbox_level *mailbox,
                                           const struct ph_rule *change, struct ph_arena *arena)
{
    const struct ph_rule *present = find_binding(accounts, scope, mailbox, change, arena);
    if (mailbox->former.len == 0) {
        return present;
    }
    struct ph_mailbox_level before = mailbox_of(mailbox->former);
    before.journal = mailbox->journal;
    const struct ph_rule *former = find_binding(accounts, scope, &before, change, arena);
    if (!ph_retention_is_specific(former)) {
        return present;
    }
    const bool is_safer = !ph_retention_deletes(former) ||
                          (ph_retention_weakens(former, present) && !keeps_longer(present, former));
    return is_safer ? former : present;
}

struct ph_rule ph_retention_journal_exemption(struct ph_id user, enum ph_rule_author author,
                                              struct ph_arena *arena)
{
    return (struct ph_rule){ph_term_account(user, arena), PH_BYTES(PH_RETENTION_PREFIX PH_RETENTION_ALL),
                            PH_BYTES(PH_RETENTION_NEVER), .author = author};
}

const struct ph_rule *ph_retention_find_weakened(struct ph_accounts *accounts, const struct ph_scope *scope,
                                                 const struct ph_rule *rule, struct ph_arena *arena)
{
    const struct ph_mailbox_level mailbox = mailbox_of(rule->key);
    const struct ph_rule *of_site = find(accounts, scope, &mailbox, NULL, PH_AUTHOR_SITE, arena);
    return ph_retention_weakens(rule, of_site) ? of_site : NULL;
}

bool ph_retention_covers(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena)
{
    const struct ph_scope scope = ph_scope_of(accounts, user, PH_BYTES(""), arena);
    for (unsigned level = 0; level < PH_SCOPE_LEVELS; level++) {
        bool is_last_scope = false;
        for (const struct ph_rule *rule = rules_of(accounts, scope.terms[level], arena); rule != NULL;
             rule = rule->next) {
            if (ph_retention_deletes(rule)) {
                return true;
            }
            is_last_scope |= is_for_all(rule) && rule->author == PH_AUTHOR_SITE;
        }
        if (is_last_scope) {
            return false;
        }
    }
    return false;
}

const char *ph_retention_describe(struct ph_accounts *accounts, const struct ph_rule *rule, char separator,
                                  struct ph_arena *arena)
{
    const unsigned days = ph_retention_days(rule);
    struct ph_bytes scope = ph_term_name(accounts, rule->subject, arena);
    scope = ph_bytes_eq(scope, PH_BYTES(PH_RULE_SITE))
                ? PH_BYTES("all")
                : ph_bytes_from(scope, ph_bytes_starts(scope, PH_BYTES("@")) ? 1 : 0);
    const char *period = ph_arena_printf(arena, "%u day%s", days, days == 1 ? "" : "s");
    if (ph_retention_follows_expires(rule)) {
        period = days == 0 ? "the Expires field" : ph_arena_printf(arena, "%s or the Expires field", period);
    }
    return ph_arena_printf(arena, "%s, %s, %s", ph_arena_strdup(arena, scope),
                           (const char *)ph_mailbox_name_shown(target_of(rule), separator, arena).ptr,
                           period);
}

/* ---- INBOX ---- */

unsigned ph_retention_inbox_days(struct ph_accounts *accounts, struct ph_id user)
{
    if (!ph_rules_exist(accounts, PH_RULE_RETENTION)) {
        return 0;
    }
    PH_LOCAL_ARENA(arena);
    const struct ph_mailbox_level inbox = {.name = PH_BYTES("INBOX")};
    return ph_retention_days(ph_retention_find(accounts, user, &inbox, NULL, &arena));
}

/* The cache holds the mark of the states plus one, then VARIES, then the days. */
enum { DAYS_MASK = 0xFFFF, VARIES = 1 << 16, MARK_SHIFT = 17 };

static uint64_t survey_inboxes(struct ph_accounts *accounts)
{
    const struct ph_mailbox_level inbox = {.name = PH_BYTES("INBOX")};
    const struct ph_rule *of_site = NULL;
    const struct ph_rule *shortest = NULL;
    bool varies = false;
    PH_LOCAL_ARENA(arena);
    for (const struct ph_rule *rule = ph_rules_of(accounts, PH_RULE_RETENTION, PH_BYTES(""), &arena);
         rule != NULL; rule = rule->next) {
        if (ph_bytes_eq(rule->subject, PH_BYTES(PH_RULE_SITE))) {
            of_site = better(of_site, rule, &inbox);
        } else if (rank_of(rule, &inbox) != NO_MATCH) {
            varies = true;
            shortest = keeps_longer(shortest, rule) ? rule : shortest;
        }
    }
    const unsigned days = ph_retention_days(keeps_longer(shortest, of_site) ? of_site : shortest);
    return days > 0 && varies ? days | VARIES : days;
}

/* Clients ask before they log in, so the rules are read again only after a change. */
unsigned ph_retention_shortest_inbox_days(struct ph_accounts *accounts, struct ph_retention_cache *cache,
                                          bool *out_varies)
{
    *out_varies = false;
    if (!ph_rules_exist(accounts, PH_RULE_RETENTION)) {
        return 0;
    }
    const uint64_t mark = ph_account_states_mark(ph_accounts_states(accounts)) + 1;
    uint64_t packed = atomic_load(&cache->packed);
    if (packed >> MARK_SHIFT != mark) {
        packed = mark << MARK_SHIFT | survey_inboxes(accounts);
        atomic_store(&cache->packed, packed);
    }
    *out_varies = (packed & VARIES) != 0;
    return (unsigned)(packed & DAYS_MASK);
}
