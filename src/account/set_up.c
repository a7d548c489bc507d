/* SPDX-License-Identifier: Apache-2.0 */
/* A positive finding lasts as long as the process: removing the last domain does not make it another store. */
#include "account/set_up.h"

#include "account/account_state.h"
#include "account/accounts-private.h"
#include "db/evidence.h"
#include "store/account/domain.h"

void ph_accounts_require_set_up(struct ph_accounts *accounts)
{
    accounts->awaits_set_up = true;
}

void ph_accounts_confirm_set_up(struct ph_accounts *accounts)
{
    accounts->awaits_set_up = false;
    ph_evidence_confirm(ph_db_evidence(accounts->db), PH_PROBLEM_NO_DOMAIN);
}

static int stop_at_first(struct ph_id user, void *ctx)
{
    (void)user;
    (void)ctx;
    return 1;
}

/* Returns 1, 0 or an error. James's users need no domain. */
static int is_set_up(struct ph_accounts *accounts, struct ph_error *err)
{
    if (ph_account_state_is_used(accounts->states, PH_RULE_ROUTE) ||
        ph_account_state_is_used(accounts->states, PH_RULE_RELAY)) {
        return 1;
    }
    const int found = ph_store_domain_any(accounts->db, err);
    return found == 0 && accounts->is_shared_with_james
               ? ph_user_list(accounts, PH_BYTES(""), stop_at_first, NULL, err)
               : found;
}

int ph_accounts_check_set_up(struct ph_accounts *accounts, struct ph_error *err)
{
    if (!accounts->awaits_set_up) {
        return PH_OK;
    }
    struct ph_evidence *evidence = ph_db_evidence(accounts->db);
    const int found = is_set_up(accounts, err);
    if (found < 0) {
        return found;
    }
    if (found == 0) {
        ph_evidence_doubt(evidence, PH_PROBLEM_NO_DOMAIN,
                          "the store has no domain yet, or is not the site's store");
    }
    if (found > 0 || !accounts->awaits_set_up) { /* another thread may have added a domain since the read */
        ph_accounts_confirm_set_up(accounts);
    }
    return ph_evidence_check_kind(evidence, PH_PROBLEM_NO_DOMAIN, err);
}

int ph_accounts_doubt_refusal(struct ph_accounts *accounts, int result, struct ph_error *err)
{
    return ph_evidence_lookup(ph_db_evidence(accounts->db), result, err);
}
