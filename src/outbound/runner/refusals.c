/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Turns the refusals of remote servers into problems (base/problems.def).
 *
 * Refusals are counted by destination and status, until the destination accepts a recipient. The destination is the recipient's domain.
 * A relay's refusal by policy may be its own, or that of the domain's server, so it counts for both. The relay is reported only if it
 * refuses several domains. Forged senders make this server send bounces and automatic replies to any domain, so mail with an empty
 * sender is not counted, and the counts are in a cache of a fixed size.
 */
#include "account/domain_settings.h"
#include "base/local.h"
#include "base/problems.h"
#include "outbound/runner/runner-private.h"

enum {
    POLICY_MIN = 5, /* base/problems.def states these three */
    OTHER_MIN = 25,
    LISTED_MIN = 3,
    DESTINATIONS_MAX = 256,
    WAYS = 8,
    STATUSES_MAX = 3, /* of one destination */
    NAME_BYTES = 256,
};

static const char LISTED_SUBJECT[] = "blocklist";

/* ---- Replies ---- */

static bool mentions(const struct ph_queue_result *result, const char *const *words)
{
    while (*words != NULL && strcasestr(result->reply, *words) == NULL) {
        words++;
    }
    return result->is_remote_reply && *words != NULL;
}

static bool names_blocklist(const struct ph_queue_result *result)
{
    static const char *const words[] = {
        "blocked using", "blocklist", "block list", "blacklist",         "black list", "dnsbl",
        " rbl",          "spamhaus",  "reputation", "banned sending ip", NULL};
    return mentions(result, words);
}

/* Compares the subject and the detail of the status (RFC 3463), because the class changes when a reply is deferred. */
static bool has_status(const struct ph_queue_result *result, const char *statuses)
{
    return ph_bytes_has_word(ph_bytes_str(statuses), ph_bytes_from(ph_bytes_str(result->status), 2));
}

static bool is_permanent_reply(const struct ph_queue_result *result)
{
    return result->is_remote_reply && result->reply[0] == '5';
}

/* A refusal in the greeting leaves the mail pending. Greylisting has the status 4.7.1 too, but not with a permanent code. */
static bool is_by_policy(const struct ph_queue_result *result)
{
    return names_blocklist(result) ||
           (is_permanent_reply(result) &&
            (strncmp(result->status, "5.7.", 4) == 0 || has_status(result, "7.1")));
}

/* RESULT is a relay's. Other permanent replies would have failed the recipient (outbound/smtp/relay_refusal.c). */
static bool refuses_site(const struct ph_queue_result *result)
{
    static const char *const limits[] = {"daily", NULL};
    return result->state == PH_QUEUE_PENDING && !has_status(result, "5.3") &&
           (is_permanent_reply(result) || mentions(result, limits));
}

/* Postfix refuses a sender at RCPT, and Amazon SES and Microsoft 365 after the content. MAIL also has the size and the encoding. */
static bool refuses_sender(const struct ph_queue_result *result, bool is_to_mail)
{
    static const char *const words[] = {"sender address rejected", "address is not verified", "SendAsDenied",
                                        NULL};
    return is_permanent_reply(result) &&
           (has_status(result, "1.7 1.8 7.60") || mentions(result, words) ||
            (is_to_mail && strncmp(result->reply, "552", 3) != 0 && !has_status(result, "2.3 3.4 6.7")));
}

/* ---- The counts; these need the runner's lock ---- */

struct tally {
    struct ph_cache_entry entry;
    char destination[NAME_BYTES];
    bool is_listed;       /* a reply for this domain has named a blocklist */
    uint32_t domain_hash; /* of the first refused recipient */
    bool has_several_domains;
    unsigned total;
    struct {
        char status[PH_QUEUE_STATUS_MAX];
        unsigned count;
    } groups[STATUSES_MAX];
};

struct refusal {
    struct ph_runner *runner;
    const struct ph_queue_result *result;
    const char *domain; /* of the recipient; may be empty */
    struct ph_arena arena;
};

static bool has_destination(const void *item, const void *destination)
{
    return strcmp(((const struct tally *)item)->destination, destination) == 0;
}

static bool has_fewer(const void *one, const void *other)
{
    return ((const struct tally *)one)->total < ((const struct tally *)other)->total;
}

void ph_refusals_init(struct ph_runner *runner)
{
    ph_cache_init(&runner->refusals, &(struct ph_cache_options){sizeof(struct tally), DESTINATIONS_MAX, WAYS,
                                                                ph_problem_kinds[PH_PROBLEM_BOUNCES].quiet_s *
                                                                    PH_RETRY_SECOND_US,
                                                                has_fewer});
}

static const char *subject_of(struct refusal *refusal, const struct tally *tally, unsigned group)
{
    return ph_arena_printf(&refusal->arena, "%s %s", tally->destination, tally->groups[group].status);
}

static void end_group(struct refusal *refusal, struct tally *tally, unsigned group)
{
    if (tally->groups[group].count > 0) {
        ph_problem_clear(refusal->runner->options.log, PH_PROBLEM_BOUNCES, subject_of(refusal, tally, group));
    }
    tally->groups[group].count = 0;
}

static void end_groups(struct refusal *refusal, struct tally *tally)
{
    for (unsigned group = 0; group < STATUSES_MAX; group++) {
        end_group(refusal, tally, group);
    }
}

static uint32_t hash_of(const struct refusal *refusal, const char *destination)
{
    return ph_hash_keyed(&refusal->runner->hash_key, ph_bytes_str(destination));
}

static struct tally *find_or_add(struct refusal *refusal, const char *destination)
{
    struct ph_cache *cache = &refusal->runner->refusals;
    const uint64_t now_us = ph_runner_now_us(refusal->runner);
    const uint32_t hash = hash_of(refusal, destination);
    struct tally *tally = ph_cache_get(cache, hash, has_destination, destination, now_us);
    if (tally != NULL) {
        ph_cache_renew(cache, tally, now_us);
        return tally;
    }
    struct tally added = {.domain_hash = hash_of(refusal, refusal->domain)};
    struct tally replaced;
    memcpy(added.destination, destination, strnlen(destination, NAME_BYTES - 1));
    tally = ph_cache_put(cache, hash, has_destination, destination, now_us, &added, &replaced);
    end_groups(refusal, &replaced);
    return tally;
}

/* A new status replaces the rarest one. */
static unsigned find_group(struct refusal *refusal, struct tally *tally)
{
    unsigned rarest = 0;
    for (unsigned group = 0; group < STATUSES_MAX; group++) {
        if (strcmp(tally->groups[group].status, refusal->result->status) == 0) {
            return group;
        }
        rarest = tally->groups[group].count < tally->groups[rarest].count ? group : rarest;
    }
    end_group(refusal, tally, rarest);
    memcpy(tally->groups[rarest].status, refusal->result->status, PH_QUEUE_STATUS_MAX);
    return rarest;
}

static unsigned count_listed(const struct ph_runner *runner)
{
    const uint64_t now_us = ph_runner_now_us(runner);
    unsigned count = 0;
    size_t cursor = 0;
    for (const struct tally *tally; (tally = ph_cache_next(&runner->refusals, &cursor)) != NULL;) {
        count += tally->is_listed && tally->entry.expires > now_us;
    }
    return count;
}

/* Many domains use the same blocklist, and each of them may get too little mail to be reported. */
static void note_listing(struct refusal *refusal, struct tally *tally)
{
    tally->is_listed = true;
    const unsigned count = count_listed(refusal->runner);
    if (count >= LISTED_MIN) {
        const char *text = ph_arena_printf(
            &refusal->arena,
            "%u destinations refuse mail because of a blocklist or this server's reputation; %s replied: %s",
            count, tally->destination, refusal->result->reply);
        ph_problem_raise(refusal->runner->options.log,
                         &(struct ph_problem){PH_PROBLEM_BOUNCES, text, LISTED_SUBJECT});
    }
}

static void count_refusal(struct refusal *refusal, const char *destination, unsigned min)
{
    const struct ph_queue_result *result = refusal->result;
    struct ph_arena *arena = &refusal->arena;
    struct tally *tally = find_or_add(refusal, destination);
    const unsigned group = find_group(refusal, tally);
    const unsigned count = ++tally->groups[group].count;
    const bool is_domain = destination == refusal->domain;
    tally->total++;
    tally->has_several_domains |= tally->domain_hash != hash_of(refusal, refusal->domain);
    if (is_domain && names_blocklist(result)) {
        note_listing(refusal, tally);
    }
    if (count < min || !(is_domain || tally->has_several_domains)) {
        return;
    }
    const char *detail = is_domain ? result->remote_host : refusal->domain;
    struct ph_problem problem = {
        PH_PROBLEM_BOUNCES,
        ph_arena_printf(arena, "%s%s has refused mail %u times, and accepted none since%s%s: %s",
                        is_domain ? "" : "the relay ", destination, count,
                        detail[0] == '\0' ? ""
                        : is_domain       ? "; the last reply is from "
                                          : "; the last reply is for ",
                        detail, result->reply),
        subject_of(refusal, tally, group)};
    if (result->state == PH_QUEUE_PENDING) {
        problem.command = "posthouse queue list --state deferred";
        problem.page = "#/queue?state=deferred";
    } else if (is_domain) {
        problem.command = ph_arena_printf(arena, "posthouse trace --failed --to %s --since 1d", destination);
    }
    ph_problem_raise(refusal->runner->options.log, &problem);
}

static void forget(struct refusal *refusal, const char *destination)
{
    struct ph_runner *runner = refusal->runner;
    struct tally *tally =
        ph_cache_peek(&runner->refusals, hash_of(refusal, destination), has_destination, destination);
    ph_problem_clear_first_word(runner->options.log, PH_PROBLEM_BOUNCES,
                                destination); /* also those from before a restart */
    if (tally == NULL) {
        return;
    }
    const bool was_listed = tally->is_listed;
    ph_cache_remove(&runner->refusals, tally);
    if (was_listed && count_listed(runner) < LISTED_MIN) {
        ph_problem_clear(runner->options.log, PH_PROBLEM_BOUNCES, LISTED_SUBJECT);
    }
}

/* ---- Outcomes ---- */

/* Returns true for a refusal of the site or the sender. Senders are grouped by their owner's domain, which a stranger cannot choose. */
static bool note_relay(struct refusal *refusal, const struct ph_queue_message *message, bool is_to_mail)
{
    const struct ph_log *log = refusal->runner->options.log;
    const struct ph_queue_result *result = refusal->result;
    struct ph_arena *arena = &refusal->arena;
    const char *host = result->remote_host;
    const char *senders =
        ph_arena_printf(arena, "%s senders %s", host,
                        message->sender[0] == '\0'
                            ? "<>"
                            : ph_arena_strdup(arena, ph_domain_of(ph_bytes_str(ph_queue_owner(message)))));
    if (result->state == PH_QUEUE_SENT) {
        ph_problem_clear(log, PH_PROBLEM_RELAY_SITE, host);
        ph_problem_clear(log, PH_PROBLEM_RELAY_SENDER, senders);
        return false;
    }
    struct ph_problem problem = {0};
    if (refuses_site(result)) {
        problem = (struct ph_problem){
            PH_PROBLEM_RELAY_SITE,
            ph_arena_printf(arena, "the relay %s takes no mail: %s", host, result->reply), host};
    } else if (refuses_sender(result, is_to_mail)) {
        problem = (struct ph_problem){PH_PROBLEM_RELAY_SENDER,
                                      ph_arena_printf(arena, "the relay %s refuses the sender <%s>: %s", host,
                                                      message->sender, result->reply),
                                      senders};
    }
    if (problem.text != NULL) {
        ph_problem_raise(log, &problem);
    }
    return problem.text != NULL;
}

void ph_refusals_note(const struct ph_attempt *attempt, const struct ph_queue_outcome *outcome, bool is_relay,
                      bool is_to_mail)
{
    const struct ph_queue_message *message = attempt->message;
    const struct ph_queue_result *result = &outcome->result;
    struct refusal refusal = {attempt->runner, result};
    ph_arena_init(&refusal.arena, 0);
    const bool is_counted =
        !(is_relay && note_relay(&refusal, message, is_to_mail)) && message->sender[0] != '\0';
    const bool is_sent = result->state == PH_QUEUE_SENT;
    const bool is_policy = !is_sent && is_by_policy(result);
    refusal.domain = ph_arena_strdup(
        &refusal.arena, ph_recipient_domain(message->recipients[outcome->recipient].address, &refusal.arena));
    /* A soft bounce repeats its failure at each retry. */
    const bool is_new_failure =
        result->state == PH_QUEUE_FAILED && !attempt->recipients[outcome->recipient].was_refused;
    ph_runner_lock(attempt->runner);
    if (is_sent) {
        forget(&refusal, refusal.domain);
        forget(&refusal, is_relay ? result->remote_host : "");
    } else if (is_counted && refusal.domain[0] != '\0' && (is_policy || is_new_failure)) {
        count_refusal(&refusal, refusal.domain, is_policy ? POLICY_MIN : OTHER_MIN);
        if (is_relay && is_policy) {
            count_refusal(&refusal, result->remote_host, POLICY_MIN);
        }
    }
    ph_runner_unlock(attempt->runner);
    ph_arena_fini(&refusal.arena);
}

void ph_refusals_note_outage(const struct ph_destination *destination)
{
    const struct ph_queue_result *reason = destination->reason;
    const char *host = destination->route->hosts[0].name;
    if (destination->route->is_relay && !destination->is_fallback && reason != NULL &&
        !is_permanent_reply(reason)) {
        PH_LOCAL_ARENA(arena);
        ph_problem_raise(destination->runner->options.log,
                         &(struct ph_problem){
                             PH_PROBLEM_RELAY_DOWN,
                             ph_arena_printf(&arena, "mail for the relay %s waits: %s", host, reason->reply),
                             host});
    }
}
