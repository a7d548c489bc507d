/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the journals whose address takes no mail. */
#include "admin/account/journals.h"
#include "admin/problems/survey.h"

void ph_survey_journals(struct ph_survey *survey)
{
    struct ph_operation *op = survey->op;
    for (const struct ph_journal *journal = ph_journals_list(op); journal != NULL; journal = journal->next) {
        const char *domain = ph_arena_strdup(&op->arena, ph_bytes_from(ph_term_domain(journal->of), 1));
        const bool has_domain = json_object_get(survey->domains, domain) != NULL;
        const bool needs_sending = journal->result == PH_EDENIED || journal->targets.outside_count > 0;
        const bool is_broken = journal->result == PH_ENOTFOUND || journal->targets.is_discarded ||
                               (needs_sending && !ph_accounts_can_send(op->admin->accounts));
        if (is_broken && (has_domain || survey->is_of_site)) {
            ph_survey_add(
                survey,
                (struct ph_problem){PH_PROBLEM_JOURNAL,
                                    ph_arena_printf(&op->arena,
                                                    "the journal of %s takes no mail, so its copies are held",
                                                    ph_journal_name(op, journal)),
                                    ph_journal_name(op, journal), has_domain ? domain : NULL,
                                    .command = ph_arena_printf(&op->arena, "posthouse policy list %s",
                                                               ph_journal_name(op, journal))});
        }
    }
}
