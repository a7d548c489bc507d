/* SPDX-License-Identifier: Apache-2.0 */
#include "mailauth/spf/terms.h"

#include "base/array.h"
#include "dns/endpoint.h"
#include "mailauth/spf/macro.h"

#define VERSION PH_BYTES("v=spf1")

bool ph_spf_is_record(struct ph_bytes text)
{
    return ph_bytes_ieq(ph_bytes_first(text, ph_bytes_find(text, ' ')), VERSION);
}

/* Returns the length of the mechanism or modifier name at the start of TERM. */
static size_t name_length(struct ph_bytes term)
{
    size_t len = 0;
    for (; len < term.len; len++) {
        const char c = ph_ascii_lower((char)term.ptr[len]);
        const bool may_follow = (c >= '0' && c <= '9') || c == '-' || c == '_' || c == '.';
        if (!(c >= 'a' && c <= 'z') && !(len > 0 && may_follow)) {
            break;
        }
    }
    return len;
}

/* Takes SLASHES and a number off the end of *TEXT, if they are there. Returns false if the number is invalid. */
static bool take_prefix_length(struct ph_bytes *text, struct ph_bytes slashes, unsigned max,
                               uint8_t *out_bits)
{
    size_t start = text->len;
    while (start > 0 && text->ptr[start - 1] >= '0' && text->ptr[start - 1] <= '9') {
        start--;
    }
    if (start == text->len || start < slashes.len ||
        !ph_bytes_starts(ph_bytes_from(*text, start - slashes.len), slashes)) {
        return true;
    }
    const struct ph_bytes digits = ph_bytes_from(*text, start);
    uint64_t bits = 0;
    if (!ph_bytes_to_u64(digits, &bits) || bits > max || (digits.len > 1 && digits.ptr[0] == '0')) {
        return false;
    }
    *out_bits = (uint8_t)bits;
    text->len = start - slashes.len;
    return true;
}

static bool parse_target(struct ph_bytes argument, struct ph_spf_target *target)
{
    target->spec = ph_bytes_from(argument, 1);
    return ph_bytes_starts(argument, PH_BYTES(":")) &&
           ph_spf_macro_is_valid(target->spec, PH_SPF_MACRO_DOMAIN);
}

static bool parse_network(struct ph_bytes argument, struct ph_spf_directive *directive)
{
    const bool is_ip6 = directive->mechanism == PH_SPF_IP6;
    struct ph_bytes address = ph_bytes_from(argument, 1);
    return ph_bytes_starts(argument, PH_BYTES(":")) &&
           take_prefix_length(&address, PH_BYTES("/"), is_ip6 ? 128 : 32,
                              is_ip6 ? &directive->ip6_bits : &directive->ip4_bits) &&
           (ph_bytes_find(address, ':') < address.len) == is_ip6 && ph_ip_parse(address, &directive->network);
}

/* Parses what follows the mechanism's name. */
static bool parse_argument(struct ph_bytes argument, struct ph_spf_directive *directive)
{
    switch (directive->mechanism) {
    case PH_SPF_ALL: return argument.len == 0;
    case PH_SPF_IP4:
    case PH_SPF_IP6: return parse_network(argument, directive);
    case PH_SPF_A:
    case PH_SPF_MX:
        return take_prefix_length(&argument, PH_BYTES("//"), 128, &directive->ip6_bits) &&
               take_prefix_length(&argument, PH_BYTES("/"), 32, &directive->ip4_bits) &&
               (argument.len == 0 || parse_target(argument, &directive->target));
    case PH_SPF_PTR: return argument.len == 0 || parse_target(argument, &directive->target);
    default: return parse_target(argument, &directive->target);
    }
}

static bool parse_directive(struct ph_bytes term, struct ph_spf_directive *directive)
{
    static const enum ph_spf_result results[] = {PH_SPF_PASS, PH_SPF_FAIL, PH_SPF_SOFTFAIL, PH_SPF_NEUTRAL};
    static const char *const names[] = {
        [PH_SPF_ALL] = "all", [PH_SPF_IP4] = "ip4", [PH_SPF_IP6] = "ip6", [PH_SPF_INCLUDE] = "include",
        [PH_SPF_A] = "a",     [PH_SPF_MX] = "mx",   [PH_SPF_PTR] = "ptr", [PH_SPF_EXISTS] = "exists",
    };
    *directive =
        (struct ph_spf_directive){.text = term, .result = PH_SPF_PASS, .ip4_bits = 32, .ip6_bits = 128};
    const size_t qualifier = ph_bytes_find(PH_BYTES("+-~?"), term.ptr[0]);
    if (qualifier < sizeof results / sizeof results[0]) {
        directive->result = results[qualifier];
        term = ph_bytes_from(term, 1);
    }
    const struct ph_bytes name = ph_bytes_first(term, name_length(term));
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (ph_bytes_ieq(name, ph_bytes_str(names[i]))) {
            directive->mechanism = (enum ph_spf_mechanism)i;
            return parse_argument(ph_bytes_from(term, name.len), directive);
        }
    }
    return false;
}

static bool parse_modifier(struct ph_bytes name, struct ph_bytes value, struct ph_spf_terms *terms)
{
    const bool is_redirect = ph_bytes_ieq(name, PH_BYTES("redirect"));
    if (!is_redirect && !ph_bytes_ieq(name, PH_BYTES("exp"))) {
        return ph_spf_macro_is_valid(value, PH_SPF_MACRO_MODIFIER);
    }
    struct ph_spf_target *target = is_redirect ? &terms->redirect : &terms->explanation;
    const bool is_repeated = target->spec.len > 0;
    target->spec = value;
    return !is_repeated && ph_spf_macro_is_valid(value, PH_SPF_MACRO_DOMAIN);
}

void ph_spf_parse(struct ph_bytes text, struct ph_arena *arena, struct ph_spf_terms *out_terms)
{
    *out_terms = (struct ph_spf_terms){0};
    PH_ARRAY(struct ph_spf_directive) directives = {0};
    size_t dns_terms = 0;
    for (struct ph_bytes rest = ph_bytes_from(text, VERSION.len); rest.len > 0;) {
        const struct ph_bytes term = ph_bytes_first(rest, ph_bytes_find(rest, ' '));
        rest = ph_bytes_from(rest, term.len + 1);
        if (term.len == 0) {
            continue;
        }
        const size_t len = name_length(term);
        const bool is_modifier = len > 0 && len < term.len && term.ptr[len] == '=';
        struct ph_spf_directive directive = {0};
        if (is_modifier ? !parse_modifier(ph_bytes_first(term, len), ph_bytes_from(term, len + 1), out_terms)
                        : !parse_directive(term, &directive)) {
            out_terms->bad_term = term;
            break;
        }
        if (!is_modifier && dns_terms <= PH_SPF_DNS_TERMS_MAX) {
            dns_terms += directive.mechanism >= PH_SPF_INCLUDE ? 1 : 0;
            ph_array_push(&directives, directive);
        }
    }
    if (directives.count > 0) {
        out_terms->directives =
            ph_arena_copy(arena, directives.items, directives.count * sizeof *directives.items);
        out_terms->count = directives.count;
    }
    ph_array_fini(&directives);
}
