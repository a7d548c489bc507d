/* SPDX-License-Identifier: Apache-2.0 */
#include "task/expire_journals.h"

#include "account/account_state.h"
#include "account/ids.h"
#include "base/local.h"
#include "delivery/expand/recipient.h"

void ph_expire_journals_init(struct ph_expire_journals *journals)
{
    *journals = (struct ph_expire_journals){0};
    ph_arena_init(&journals->arena, 0);
}

void ph_expire_journals_fini(struct ph_expire_journals *journals)
{
    ph_array_fini(&journals->exemptions);
    ph_arena_fini(&journals->arena);
}

static void add_user(struct ph_expire_journals *journals, struct ph_id user, const struct ph_rule *setting)
{
    ph_array_push(&journals->exemptions,
                  ph_retention_journal_exemption(user, setting->author, &journals->arena));
}

/* A user who is named counts even without new copies, as after `user leave`. */
static int add_journal(struct ph_expire_journals *journals, struct ph_accounts *accounts, char separator,
                       const struct ph_rule *setting, struct ph_error *err)
{
    const struct ph_bytes address = ph_term_name(accounts, setting->value, &journals->arena);
    struct ph_targets targets = {0};
    struct ph_error cause = {0};
    if (address.len == 0 || ph_policy_is_weakest(setting)) {
        return PH_OK;
    }
    add_user(journals, ph_reference_id(ph_term_id(setting->value).text, &journals->arena), setting);
    const int result =
        ph_recipient_expand_for(accounts, separator, address, (struct ph_expansion_gate){.is_journal = true},
                                &journals->arena, &targets, &cause);
    if (result != PH_OK && result != PH_ENOTFOUND && result != PH_EDENIED) {
        return ph_fail(err, PH_EUNAVAILABLE, "cannot find out who gets a journal: %.160s", cause.text);
    }
    for (unsigned i = 0; result == PH_OK && i < targets.count; i++) {
        add_user(journals, targets.list[i].user, setting);
    }
    return PH_OK;
}

static int refresh(struct ph_expire_journals *journals, struct ph_accounts *accounts, char separator,
                   struct ph_error *err)
{
    const uint64_t read_at = ph_account_states_mark(ph_accounts_states(accounts)) + 1;
    if (journals->read_at == read_at) {
        return PH_OK;
    }
    journals->exemptions.count = 0;
    ph_arena_reset(&journals->arena);
    for (const struct ph_rule *setting = ph_rules_with_key(
             accounts, PH_RULE_SETTING, ph_bytes_str(ph_settings[PH_SETTING_JOURNAL].name), &journals->arena);
         setting != NULL; setting = setting->next) {
        PH_TRY(add_journal(journals, accounts, separator, setting, err));
    }
    journals->read_at = read_at;
    return PH_OK;
}

int ph_expire_journals_find(struct ph_expire_journals *journals, struct ph_accounts *accounts,
                            char subaddress_separator, struct ph_id user,
                            const struct ph_rule **out_exemption, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_bytes account = ph_term_account(user, &arena);
    const struct ph_rule *found = NULL;
    PH_TRY(refresh(journals, accounts, subaddress_separator, err));
    for (size_t i = 0; i < journals->exemptions.count; i++) {
        const struct ph_rule *one = &journals->exemptions.items[i];
        found = ph_bytes_eq(one->subject, account) && (found == NULL || one->author < found->author) ? one
                                                                                                     : found;
    }
    *out_exemption = found;
    return PH_OK;
}
