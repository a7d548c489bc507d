/* SPDX-License-Identifier: Apache-2.0 */
/* What the stored and the configured routes mean for an address or a domain. Nothing here uses the DNS. */
#include "admin/operations/functions.h"
#include "base/local.h"
#include "delivery/policy/policy.h"
#include "outbound/route/table.h"

static int describe(struct ph_operation *op, struct ph_route_table *table, const char *sender,
                    struct ph_bytes address, const char **out_text)
{
    const struct ph_admin *admin = op->admin;
    struct ph_arena *arena = &op->arena;
    const struct ph_rule rule =
        ph_policy_match_rule(admin->accounts, PH_RULE_ROUTE, address, admin->subaddress_separator, arena);
    struct ph_hop hop = {.kind = PH_HOP_DEFAULT};
    if (rule.value.len > 0 && ph_hop_parse(rule.value, &hop, op->err) != PH_OK) {
        return PH_EINVALID;
    }
    const struct ph_bytes written = ph_bytes_from(ph_term_domain(address), 1);
    char ascii[PH_HOST_NAME_MAX];
    const char *domain = ph_domain_to_ascii(written, ascii) ? ascii : ph_arena_strdup(arena, written);
    *out_text = ph_route_table_describe(table, sender, domain, &hop, arena);
    if (rule.value.len > 0) {
        *out_text =
            ph_arena_printf(arena, "route %s: %s%s",
                            ph_arena_strdup(arena, ph_term_name(admin->accounts, rule.subject, arena)),
                            hop.kind == PH_HOP_DEFAULT ? "default, so " : "", *out_text);
    }
    return PH_OK;
}

int ph_op_next_hop(struct ph_operation *op, const char *sender, struct ph_bytes address,
                   const char **out_text)
{
    const struct ph_admin *admin = op->admin;
    PH_LOCAL(ph_route_table_free) struct ph_route_table *loaded = NULL;
    const int result = admin->routes != NULL ? PH_OK : admin->load_routes(admin->config, &loaded, op->err);
    struct ph_route_table *table = admin->routes != NULL ? admin->routes : loaded;
    *out_text = "none, because outbound.mode is off";
    PH_TRY(result);
    return table != NULL ? describe(op, table, sender, address, out_text) : PH_OK;
}

static bool has_route(struct ph_operation *op, const struct ph_rule *rules, const char *domain)
{
    for (const struct ph_rule *rule = rules; rule != NULL; rule = rule->next) {
        const struct ph_bytes name = ph_term_name(op->admin->accounts, rule->subject, &op->arena);
        char ascii[PH_HOST_NAME_MAX];
        if (name.len > 0 && ph_domain_to_ascii(ph_bytes_from(ph_term_domain(name), 1), ascii) &&
            strcmp(ascii, domain) == 0) {
            return true;
        }
    }
    return false;
}

struct unrouted {
    struct ph_operation *op;
    const struct ph_rule *rules;
    json_t *domains;
};

static int take_domain(struct ph_bytes domain, void *ctx)
{
    const struct unrouted *unrouted = ctx;
    char ascii[PH_HOST_NAME_MAX];
    if (ph_domain_to_ascii(domain, ascii) && !has_route(unrouted->op, unrouted->rules, ascii)) {
        json_object_set_new(unrouted->domains, ascii, json_true());
    }
    return PH_OK;
}

int ph_op_unrouted_domains(struct ph_operation *op)
{
    struct unrouted unrouted = {op, ph_rules_of(op->admin->accounts, PH_RULE_ROUTE, PH_BYTES(""), &op->arena),
                                json_object()};
    json_object_set_new(op->result, "unrouted_domains", unrouted.domains);
    return ph_domain_list(op->admin->accounts, take_domain, &unrouted, op->err);
}
