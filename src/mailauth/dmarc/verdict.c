/* SPDX-License-Identifier: Apache-2.0 */
/* Identifier alignment and the policy for one message (RFC 9989, sections 4.4, 4.10 and 5.3). */
#include "base/mem.h"
#include "mailauth/dmarc/walk.h"
#include "mailauth/names.h"

/* In order of precedence. */
enum alignment { NOT_ALIGNED, UNKNOWN, ALIGNED };

struct check {
    struct ph_lookups lookups;
    const char *author_domain; /* NULL: malformed, like the domains of the identifiers */
    struct ph_dmarc_identifier spf;
    struct ph_dmarc_identifier *dkim;
    size_t dkim_count;
    unsigned sample; /* random, 0 to 99 */
    struct ph_dmarc_outcome outcome;
    ph_dmarc_done *done;
    void *ctx;
};

const char *ph_dmarc_result_name(enum ph_dmarc_result result)
{
    static const char *const names[] = {
        [PH_DMARC_NONE] = "none",           [PH_DMARC_PASS] = "pass",           [PH_DMARC_FAIL] = "fail",
        [PH_DMARC_TEMPERROR] = "temperror", [PH_DMARC_PERMERROR] = "permerror",
    };
    return names[result];
}

static const char *top_label(const char *domain)
{
    const char *dot = strrchr(domain, '.');
    return dot != NULL ? dot + 1 : domain;
}

/* Never queries an unrelated domain: a forger could otherwise turn `fail` into `temperror` with a broken name server. */
static enum alignment align_domain(struct check *check, const char *domain, bool is_strict)
{
    if (strcmp(domain, check->author_domain) == 0) {
        return ALIGNED;
    }
    if (is_strict || strcmp(top_label(domain), top_label(check->author_domain)) != 0) {
        return NOT_ALIGNED;
    }
    const char *organization = ph_dmarc_walk_organization(&check->lookups, check->author_domain);
    if (organization == NULL) {
        return UNKNOWN;
    }
    if (!ph_domain_is_within(domain, organization)) {
        return NOT_ALIGNED;
    }
    const char *other = ph_dmarc_walk_organization(&check->lookups, domain);
    if (other == NULL) {
        return UNKNOWN;
    }
    return strcmp(other, organization) == 0 ? ALIGNED : NOT_ALIGNED;
}

static enum alignment align(struct check *check, const struct ph_dmarc_identifier *identifiers, size_t count,
                            bool is_strict)
{
    enum alignment best = NOT_ALIGNED;
    for (size_t i = 0; i < count && best != ALIGNED; i++) {
        if (identifiers[i].domain == NULL) {
            continue;
        }
        enum alignment alignment = align_domain(check, identifiers[i].domain, is_strict);
        if (alignment == ALIGNED && identifiers[i].is_temperror) {
            alignment = UNKNOWN;
        }
        best = alignment > best ? alignment : best;
    }
    return best;
}

/* Chooses between p, sp and np. Returns false if a DNS failure leaves the choice open. */
static bool select_policy(struct check *check, const struct ph_dmarc_found *found)
{
    const struct ph_dmarc_record *record = found->record;
    const bool is_own = strcmp(found->domain, check->author_domain) == 0;
    check->outcome.policy = is_own ? record->p : record->sp;
    if (is_own || record->np == record->sp) {
        return true;
    }
    const struct ph_dns_answer *answer =
        &ph_lookups_get(&check->lookups, check->author_domain, PH_RR_A)->answer;
    if (answer->status == PH_DNS_NO_DOMAIN && answer->alias_target == NULL) {
        check->outcome.policy = record->np;
    }
    return !ph_dns_is_failure(answer);
}

static void apply_record(struct check *check, const struct ph_dmarc_found *found)
{
    const struct ph_dmarc_record *record = found->record;
    struct ph_dmarc_outcome *outcome = &check->outcome;
    outcome->record = record;
    outcome->policy_domain = found->domain;
    const enum alignment spf = align(check, &check->spf, 1, record->is_spf_strict);
    const enum alignment dkim = align(check, check->dkim, check->dkim_count, record->is_dkim_strict);
    const bool is_policy_known = select_policy(check, found);
    outcome->is_spf_aligned = spf == ALIGNED;
    outcome->is_dkim_aligned = dkim == ALIGNED;
    if (spf == ALIGNED || dkim == ALIGNED) {
        outcome->result = PH_DMARC_PASS;
    } else if (spf == UNKNOWN || dkim == UNKNOWN || !is_policy_known) {
        outcome->result = PH_DMARC_TEMPERROR;
        outcome->reason = "a DNS lookup for SPF, DKIM or alignment failed";
    } else {
        outcome->result = PH_DMARC_FAIL;
        outcome->is_policy_lowered = outcome->policy != PH_DMARC_POLICY_NONE &&
                                     (record->is_testing || check->sample >= record->percent);
        outcome->disposition =
            outcome->is_policy_lowered ? (enum ph_dmarc_policy)(outcome->policy - 1) : outcome->policy;
    }
}

static void evaluate(void *ctx)
{
    struct check *check = ctx;
    struct ph_dmarc_outcome *outcome = &check->outcome;
    *outcome = (struct ph_dmarc_outcome){
        .author_domain = check->author_domain != NULL ? check->author_domain : "",
        .policy_domain = "",
        .reason = "",
    };
    struct ph_dmarc_found found;
    if (check->author_domain == NULL) {
        outcome->result = PH_DMARC_PERMERROR;
        outcome->reason = "malformed domain in the From field";
    } else if (!ph_dmarc_walk_policy(&check->lookups, check->author_domain, &found)) {
        outcome->result = PH_DMARC_TEMPERROR;
        outcome->reason = "DNS lookup of the DMARC record failed";
    } else if (found.record == NULL) {
        outcome->reason = "no DMARC record";
    } else if (!found.record->has_policy) {
        outcome->reason = "the DMARC record has no valid policy";
    } else {
        apply_record(check, &found);
    }
}

static void finish(void *ctx)
{
    struct check *check = ctx;
    check->done(check->ctx, &check->outcome);
    ph_lookups_fini(&check->lookups);
    free(check);
}

static struct ph_dmarc_identifier copy_identifier(struct ph_dmarc_identifier identifier,
                                                  struct ph_arena *arena)
{
    identifier.domain = ph_domain_normalize(ph_bytes_str(identifier.domain), arena);
    return identifier;
}

void ph_dmarc_check(struct ph_resolver *resolver, const struct ph_dmarc_request *request, ph_dmarc_done *done,
                    void *ctx)
{
    uint32_t number = 0;
    ph_rand_fill(request->rand != NULL ? request->rand : &ph_rand_system, &number, sizeof number);
    struct check *check = ph_alloc(sizeof *check);
    *check = (struct check){
        .lookups = {.resolver = resolver, .evaluate = evaluate, .finish = finish, .ctx = check},
        .dkim_count = request->dkim_count,
        .sample = number % 100,
        .done = done,
        .ctx = ctx,
    };
    ph_lookups_init(&check->lookups, request->clock,
                    request->timeout_ms != 0 ? request->timeout_ms : PH_DMARC_TIMEOUT_MS);
    struct ph_arena *arena = &check->lookups.arena;
    check->author_domain = ph_domain_normalize(ph_bytes_str(request->author_domain), arena);
    check->spf = copy_identifier(request->spf, arena);
    check->dkim = ph_arena_alloc(arena, (request->dkim_count + 1) * sizeof *check->dkim);
    for (size_t i = 0; i < request->dkim_count; i++) {
        check->dkim[i] = copy_identifier(request->dkim[i], arena);
    }
    ph_lookups_run(&check->lookups);
}
