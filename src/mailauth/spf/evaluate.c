/* SPDX-License-Identifier: Apache-2.0 */
/* RFC 7208, sections 4 to 6. Recursion through `include` and `redirect` is bounded by the limit on DNS terms. */
#include "mailauth/spf/evaluate.h"

#include "base/local.h"
#include "dns/rdata.h"
#include "mailauth/names.h"
#include "mailauth/spf/terms.h"

enum {
    VOID_LOOKUPS_MAX = 2,
    HOSTS_MAX = 10, /* MX or PTR records for one term */
    EXPANSION_MAX = 16 * 1024,
    REASON_MAX = 200,
};

enum match { NO_MATCH, MATCH, ABORTED };

/* The SPF records of one domain. */
struct policy {
    struct ph_spf_target domain;
    unsigned record_count;
    struct ph_spf_terms terms;
};

struct run {
    struct ph_lookups *lookups;
    const struct ph_spf_macro_values *values;
    unsigned dns_terms;
    unsigned void_lookups;
    bool has_ignored_dns_failure;
    /* The latest result. The reason is the cause followed by its subject. */
    enum ph_spf_result result;
    const char *cause;
    struct ph_bytes subject;
    struct policy *deciding_policy;
};

static void check_host(struct run *run, const struct ph_spf_target *domain);

static enum match conclude(struct run *run, enum ph_spf_result result, const char *cause,
                           struct ph_bytes subject)
{
    run->result = result;
    run->cause = cause;
    run->subject = subject;
    return ABORTED;
}

/* ---- Lookups and their limits ---- */

/* Returns NULL, with the result `temperror`, after a DNS failure. */
static struct ph_lookup *look_up(struct run *run, const char *name, enum ph_rr_type type)
{
    struct ph_lookup *lookup = ph_lookups_get(run->lookups, name, type);
    if (ph_dns_is_failure(&lookup->answer)) {
        conclude(run, PH_SPF_TEMPERROR, "DNS lookup failed for ", ph_bytes_str(name));
        return NULL;
    }
    return lookup;
}

/* Counts the first lookup of a term. The void limit is on terms (section 4.6.4), so the hosts of `mx` and `ptr` do not count. */
static bool is_within_void_limit(struct run *run, const struct ph_lookup *lookup)
{
    if (lookup->answer.record_count == 0 && ++run->void_lookups > VOID_LOOKUPS_MAX) {
        conclude(run, PH_SPF_PERMERROR, "more than 2 void DNS lookups, at ", ph_bytes_str(lookup->name));
        return false;
    }
    return true;
}

static bool is_within_term_limit(struct run *run, struct ph_bytes term)
{
    if (++run->dns_terms > PH_SPF_DNS_TERMS_MAX) {
        conclude(run, PH_SPF_PERMERROR, "more than 10 DNS lookups, at ", term);
        return false;
    }
    return true;
}

/* Returns the first HOSTS_MAX names of an MX or PTR answer. A null MX and a malformed name are NULL. */
static const char *const *hosts_of(struct run *run, struct ph_lookup *lookup)
{
    if (lookup->parsed == NULL) {
        const char **hosts = (const char **)ph_arena_zalloc(&run->lookups->arena, HOSTS_MAX * sizeof *hosts);
        for (unsigned i = 0; i < lookup->answer.record_count && i < HOSTS_MAX; i++) {
            hosts[i] = ph_domain_from_wire(
                ph_bytes_from(lookup->answer.records[i], lookup->type == PH_RR_MX ? 2 : 0),
                &run->lookups->arena);
        }
        lookup->parsed = (void *)hosts;
    }
    return (const char *const *)lookup->parsed;
}

/* ---- Addresses ---- */

static enum ph_rr_type address_type(const struct run *run)
{
    return ph_address_is_ipv4(&run->values->client) ? PH_RR_A : PH_RR_AAAA;
}

static unsigned prefix_bits(const struct run *run, const struct ph_spf_directive *directive)
{
    return address_type(run) == PH_RR_A ? 96U + directive->ip4_bits : directive->ip6_bits;
}

static bool has_client(const struct run *run, const struct ph_address *network, unsigned bits)
{
    const uint8_t *client = run->values->client.ip;
    const unsigned bytes = bits / 8;
    return memcmp(client, network->ip, bytes) == 0 &&
           (bits % 8 == 0 || (unsigned)(client[bytes] ^ network->ip[bytes]) >> (8 - bits % 8) == 0);
}

static bool answer_has_client(const struct run *run, const struct ph_dns_answer *answer, unsigned bits)
{
    for (unsigned i = 0; i < answer->record_count; i++) {
        struct ph_address address;
        if (ph_ip_from_bytes(answer->records[i], &address) && has_client(run, &address, bits)) {
            return true;
        }
    }
    return false;
}

/* ---- The client's names (section 5.5), where DNS failures are ignored ---- */

/* Returns NULL after a DNS failure. */
static struct ph_lookup *look_up_client(struct run *run)
{
    PH_LOCAL_BUF(name, PH_DOMAIN_LEN_MAX);
    ph_domain_put_reversed_ip(&run->values->client, &name);
    ph_buf_str(&name, address_type(run) == PH_RR_A ? "in-addr.arpa" : "ip6.arpa");
    struct ph_lookup *lookup = ph_lookups_get(run->lookups, ph_buf_cstr(&name), PH_RR_PTR);
    run->has_ignored_dns_failure |= ph_dns_is_failure(&lookup->answer);
    return ph_dns_is_failure(&lookup->answer) ? NULL : lookup;
}

static bool is_same_name(const char *host, const char *domain)
{
    return strcmp(host, domain) == 0;
}

/* Returns the first name in POINTERS that resolves to the client and that IS_WANTED, if it is not NULL, accepts. */
static const char *find_validated(struct run *run, struct ph_lookup *pointers, const char *domain,
                                  bool (*is_wanted)(const char *host, const char *domain))
{
    const char *const *hosts = hosts_of(run, pointers);
    for (size_t i = 0; i < HOSTS_MAX; i++) {
        if (hosts[i] == NULL || (is_wanted != NULL && !is_wanted(hosts[i], domain))) {
            continue;
        }
        const struct ph_lookup *addresses = ph_lookups_get(run->lookups, hosts[i], address_type(run));
        run->has_ignored_dns_failure |= ph_dns_is_failure(&addresses->answer);
        if (answer_has_client(run, &addresses->answer, 128)) {
            return hosts[i];
        }
    }
    return NULL;
}

/* Returns the value of %{p}. */
static const char *client_name(struct run *run, const char *domain)
{
    struct ph_lookup *pointers = look_up_client(run);
    if (pointers == NULL) {
        return "unknown";
    }
    const char *name = find_validated(run, pointers, domain, is_same_name);
    name = name != NULL ? name : find_validated(run, pointers, domain, ph_domain_is_within);
    name = name != NULL ? name : find_validated(run, pointers, domain, NULL);
    return name != NULL ? name : "unknown";
}

/* ---- Macros ---- */

/* Appends nothing if the run will be discarded. */
static void expand(struct run *run, const struct policy *policy, struct ph_bytes text, struct ph_buf *out)
{
    struct ph_spf_macro_values values = *run->values;
    values.domain = policy->domain.name;
    if (ph_spf_macro_needs_client_name(text)) {
        values.client_name = client_name(run, policy->domain.query);
    }
    if (run->lookups->missing == NULL) {
        ph_spf_macro_expand(text, &values, out);
    }
}

/* Returns TARGET, expanded, or the policy's own domain if it is absent. */
static const struct ph_spf_target *expand_target(struct run *run, const struct policy *policy,
                                                 struct ph_spf_target *target)
{
    if (target->spec.len == 0) {
        return &policy->domain;
    }
    if (target->is_expanded) {
        return target;
    }
    PH_LOCAL_BUF(text, EXPANSION_MAX);
    expand(run, policy, target->spec, &text);
    struct ph_bytes name = ph_bytes_first(ph_buf_view(&text), text.has_overflowed ? 0 : text.len);
    if (name.len > 0 && name.ptr[name.len - 1] == '.') {
        name.len--;
    }
    while (name.len > PH_DOMAIN_LEN_MAX) {
        name = ph_bytes_from(name, ph_bytes_find(name, '.') + 1);
    }
    target->is_expanded = run->lookups->missing == NULL;
    target->name = ph_arena_strdup(&run->lookups->arena, name);
    target->query = ph_domain_to_query(name, &run->lookups->arena);
    return target;
}

/* ---- Mechanisms ---- */

static enum match match_ptr(struct run *run, const char *domain)
{
    struct ph_lookup *pointers = look_up_client(run);
    if (pointers == NULL) {
        return NO_MATCH;
    }
    if (!is_within_void_limit(run, pointers)) {
        return ABORTED;
    }
    return find_validated(run, pointers, domain, ph_domain_is_within) != NULL ? MATCH : NO_MATCH;
}

/* A host whose lookup fails gives `temperror` only if no other host matches, because the order of an answer is arbitrary. */
static enum match match_mx(struct run *run, const char *domain, unsigned bits)
{
    struct ph_lookup *exchangers = look_up(run, domain, PH_RR_MX);
    if (exchangers == NULL || !is_within_void_limit(run, exchangers)) {
        return ABORTED;
    }
    if (exchangers->answer.record_count > HOSTS_MAX) {
        return conclude(run, PH_SPF_PERMERROR, "more than 10 MX records for ", ph_bytes_str(domain));
    }
    const char *const *hosts = hosts_of(run, exchangers);
    enum match match = NO_MATCH;
    for (size_t i = 0; i < HOSTS_MAX; i++) {
        if (hosts[i] == NULL) {
            continue;
        }
        const struct ph_lookup *addresses = look_up(run, hosts[i], address_type(run));
        if (addresses == NULL) {
            match = ABORTED;
        } else if (answer_has_client(run, &addresses->answer, bits)) {
            return MATCH;
        }
    }
    return match;
}

/* Evaluates `a` or `exists`. */
static enum match match_address(struct run *run, const struct ph_spf_directive *directive, const char *domain)
{
    const bool is_exists = directive->mechanism == PH_SPF_EXISTS;
    const struct ph_lookup *addresses = look_up(run, domain, is_exists ? PH_RR_A : address_type(run));
    if (addresses == NULL || !is_within_void_limit(run, addresses)) {
        return ABORTED;
    }
    const bool matches = is_exists ? addresses->answer.record_count > 0
                                   : answer_has_client(run, &addresses->answer, prefix_bits(run, directive));
    return matches ? MATCH : NO_MATCH;
}

/* Evaluates the target of `include` or `redirect`, which must have a record. */
static void check_referenced(struct run *run, const struct ph_spf_target *domain)
{
    check_host(run, domain);
    if (run->result == PH_SPF_NONE) {
        conclude(run, PH_SPF_PERMERROR,
                 "include or redirect without an SPF record: ", ph_bytes_str(domain->name));
    }
}

static enum match match_include(struct run *run, const struct ph_spf_target *domain)
{
    check_referenced(run, domain);
    if (run->result == PH_SPF_TEMPERROR || run->result == PH_SPF_PERMERROR) {
        return ABORTED;
    }
    return run->result == PH_SPF_PASS ? MATCH : NO_MATCH;
}

static enum match match_directive(struct run *run, const struct policy *policy,
                                  struct ph_spf_directive *directive)
{
    const enum ph_spf_mechanism mechanism = directive->mechanism;
    if (mechanism == PH_SPF_ALL) {
        return MATCH;
    }
    if (mechanism == PH_SPF_IP4 || mechanism == PH_SPF_IP6) {
        const bool is_same_family = (mechanism == PH_SPF_IP4) == (address_type(run) == PH_RR_A);
        return is_same_family && has_client(run, &directive->network, prefix_bits(run, directive)) ? MATCH
                                                                                                   : NO_MATCH;
    }
    if (!is_within_term_limit(run, directive->text)) {
        return ABORTED;
    }
    const struct ph_spf_target *target = expand_target(run, policy, &directive->target);
    if (mechanism == PH_SPF_INCLUDE) {
        return match_include(run, target);
    }
    if (target->query == NULL) {
        return NO_MATCH; /* section 4.8: a malformed name is treated as one that does not exist */
    }
    if (mechanism == PH_SPF_MX) {
        return match_mx(run, target->query, prefix_bits(run, directive));
    }
    return mechanism == PH_SPF_PTR ? match_ptr(run, target->query)
                                   : match_address(run, directive, target->query);
}

/* ---- Records ---- */

static struct policy *policy_of(struct run *run, struct ph_lookup *lookup, const struct ph_spf_target *domain)
{
    if (lookup->parsed != NULL) {
        return lookup->parsed;
    }
    struct ph_arena *arena = &run->lookups->arena;
    struct policy *policy = ph_arena_zalloc(arena, sizeof *policy);
    policy->domain = *domain;
    PH_LOCAL_BUF(text, PH_TXT_LEN_MAX);
    for (unsigned i = 0; i < lookup->answer.record_count; i++) {
        if (ph_rdata_txt(lookup->answer.records[i], &text) && ph_spf_is_record(ph_buf_view(&text)) &&
            ++policy->record_count == 1) {
            ph_spf_parse(ph_arena_bytes(arena, ph_buf_view(&text)), arena, &policy->terms);
        }
    }
    lookup->parsed = policy;
    return policy;
}

static void apply_policy(struct run *run, struct policy *policy)
{
    struct ph_spf_terms *terms = &policy->terms;
    for (size_t i = 0; i < terms->count; i++) {
        const enum match match = match_directive(run, policy, &terms->directives[i]);
        if (match == MATCH) {
            conclude(run, terms->directives[i].result, "matched ", terms->directives[i].text);
            run->deciding_policy = policy;
        }
        if (match != NO_MATCH) {
            return;
        }
    }
    if (terms->redirect.spec.len == 0) {
        conclude(run, PH_SPF_NEUTRAL, "no mechanism matched for ", ph_bytes_str(policy->domain.name));
    } else if (is_within_term_limit(run, PH_BYTES("redirect"))) {
        check_referenced(run, expand_target(run, policy, &terms->redirect));
    }
}

static void check_host(struct run *run, const struct ph_spf_target *domain)
{
    const struct ph_bytes name = ph_bytes_str(domain->name);
    if (domain->query == NULL) {
        conclude(run, PH_SPF_NONE, "malformed domain ", name);
        return;
    }
    struct ph_lookup *lookup = look_up(run, domain->query, PH_RR_TXT);
    if (lookup == NULL) {
        return;
    }
    struct policy *policy = policy_of(run, lookup, domain);
    if (policy->record_count == 0) {
        conclude(run, PH_SPF_NONE, "no SPF record for ", name);
    } else if (policy->record_count > 1) {
        conclude(run, PH_SPF_PERMERROR, "more than one SPF record for ", name);
    } else if (policy->terms.bad_term.len > 0) {
        conclude(run, PH_SPF_PERMERROR, "invalid term in SPF record: ", policy->terms.bad_term);
    } else {
        apply_policy(run, policy);
    }
}

/* Returns the text that exp= refers to (section 6.2). Any error gives an empty one. */
static const char *explain(struct run *run, struct policy *policy)
{
    if (policy->terms.explanation.spec.len == 0) {
        return "";
    }
    const char *name = expand_target(run, policy, &policy->terms.explanation)->query;
    if (name == NULL) {
        return "";
    }
    const struct ph_dns_answer *answer = &ph_lookups_get(run->lookups, name, PH_RR_TXT)->answer;
    PH_LOCAL_BUF(text, PH_TXT_LEN_MAX);
    PH_LOCAL_BUF(expanded, EXPANSION_MAX);
    if (answer->record_count == 1 && ph_rdata_txt(answer->records[0], &text) &&
        ph_spf_macro_is_valid(ph_buf_view(&text), PH_SPF_MACRO_EXPLANATION)) {
        expand(run, policy, ph_buf_view(&text), &expanded);
    }
    return ph_printable_copy(ph_buf_view(&expanded), PH_SPF_EXPLANATION_MAX, &run->lookups->arena);
}

void ph_spf_evaluate(struct ph_lookups *lookups, const struct ph_spf_macro_values *values,
                     struct ph_spf_outcome *outcome)
{
    struct run run = {.lookups = lookups, .values = values};
    check_host(&run, &(struct ph_spf_target){.name = values->sender_domain, .query = values->sender_domain});
    if (lookups->missing != NULL) {
        return;
    }
    if (lookups->has_timed_out) {
        conclude(&run, PH_SPF_TEMPERROR, "time limit exceeded for ", ph_bytes_str(values->sender_domain));
    }
    outcome->result = run.result;
    outcome->has_ignored_dns_failure = run.has_ignored_dns_failure && run.result != PH_SPF_PASS;
    outcome->reason = ph_arena_printf(&lookups->arena, "%s%s", run.cause,
                                      ph_printable_copy(run.subject, REASON_MAX, &lookups->arena));
    if (run.result == PH_SPF_FAIL && run.deciding_policy != NULL) {
        outcome->explanation = explain(&run, run.deciding_policy);
    }
}
