/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/journals.h"

struct ph_journal *ph_journals_list(struct ph_operation *op)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_journal *first = NULL;
    for (const struct ph_rule *rule = ph_rules_with_key(
             accounts, PH_RULE_SETTING, ph_bytes_str(ph_settings[PH_SETTING_JOURNAL].name), &op->arena);
         rule != NULL; rule = rule->next) {
        struct ph_journal one = {ph_term_name(accounts, rule->subject, &op->arena),
                                 ph_term_name(accounts, rule->value, &op->arena), PH_ENOTFOUND, .next = first,
                                 .author = rule->author};
        struct ph_error ignored = {0};
        if (one.of.len == 0 || ph_bytes_eq(rule->value, PH_BYTES("none"))) {
            continue;
        }
        if (one.address.len > 0) {
            one.result = ph_recipient_expand_for(accounts, op->admin->subaddress_separator, one.address,
                                                 (struct ph_expansion_gate){.is_journal = true}, &op->arena,
                                                 &one.targets, &ignored);
        }
        first = ph_arena_copy(&op->arena, &one, sizeof one);
    }
    return first;
}

const char *ph_journal_name(struct ph_operation *op, const struct ph_journal *journal)
{
    return ph_bytes_eq(journal->of, PH_BYTES(PH_RULE_SITE))
               ? "all"
               : ph_arena_strdup(&op->arena, ph_bytes_from(journal->of, journal->of.ptr[0] == '@' ? 1 : 0));
}
