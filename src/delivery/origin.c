/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/origin.h"

#include "delivery/policy/rules.h"

static const struct ph_entry_info entries[PH_ENTRY_COUNT] = {
    {.name = "unknown"},
#define PH_ORIGIN_RULE(...)
#define PH_ORIGIN(id, name, milter_protocol, source, rules) {name, milter_protocol, source, rules},
#include "delivery/origins.def"
};

static const struct {
    const char *name;
    const char *meaning;
} rules[PH_ORIGIN_RULE_COUNT] = {
#define PH_ORIGIN_RULE(id, name, meaning) {name, meaning},
#define PH_ORIGIN(...)
#include "delivery/origins.def"
};

const struct ph_entry_info *ph_entry_info(unsigned entry)
{
    return &entries[entry < PH_ENTRY_COUNT ? entry : PH_ENTRY_UNKNOWN];
}

bool ph_origin_proves_sender(unsigned entry, bool is_verified)
{
    const unsigned of_entry = ph_entry_info(entry)->rules;
    return (of_entry & PH_ORIGIN_RELAYS) != 0 && (is_verified || (of_entry & PH_ORIGIN_LOGGED_IN) == 0);
}

struct ph_id ph_owner_of_domain(struct ph_bytes address)
{
    return ph_id_stored(ph_term_domain(address));
}

void ph_origins_put_table(struct ph_buf *out)
{
    ph_buf_str(out, "| origin | source | milters |");
    for (unsigned rule = 0; rule < PH_ORIGIN_RULE_COUNT; rule++) {
        ph_buf_printf(out, " %s |", rules[rule].name);
    }
    ph_buf_str(out, "\n|---|---|---|");
    for (unsigned rule = 0; rule < PH_ORIGIN_RULE_COUNT; rule++) {
        ph_buf_str(out, "---|");
    }
    for (const struct ph_entry_info *entry = entries + 1; entry < entries + PH_ENTRY_COUNT; entry++) {
        ph_buf_printf(out, "\n| `%s` | %s | %s |", entry->name, entry->source,
                      entry->milter_protocol == NULL ? "" : entry->milter_protocol);
        for (unsigned rule = 0; rule < PH_ORIGIN_RULE_COUNT; rule++) {
            ph_buf_str(out, (entry->rules & (1U << rule)) != 0 ? " yes |" : " |");
        }
    }
    ph_buf_str(out, "\n\n| rule | what it means for a message |\n|---|---|\n");
    for (unsigned rule = 0; rule < PH_ORIGIN_RULE_COUNT; rule++) {
        ph_buf_printf(out, "| %s | %s |\n", rules[rule].name, rules[rule].meaning);
    }
}
