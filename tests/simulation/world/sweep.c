/* SPDX-License-Identifier: Apache-2.0 */
/* With the site's `no_sweep`, a removal and a lockdown delete nothing, so only ids and epochs protect (docs/adr/0036-ids.md). */
#include "simulation/world/sweep.h"

#include "auth/credential/valid_after.h"
#include "simulation/kernel/kernel-private.h"
#include "simulation/world/world.h"

int ph_account_clear(const struct ph_account_job *job, enum ph_account_event event, json_t *out)
{
    if (sim_settings.no_sweep == 0 || job->is_dry_run ||
        (event & (PH_ACCOUNT_REMOVE | PH_ACCOUNT_PURGE | PH_ACCOUNT_LOCKDOWN)) == 0) {
        return sim_real_account_clear(job, event, out);
    }
    return event == PH_ACCOUNT_LOCKDOWN ? ph_valid_after_set_now(job->admin->accounts, job->user, job->err)
                                        : PH_OK;
}

/* ---- Bugs that the sweep would hide ---- */

WRAP(bool, ph_epoch_allows, struct ph_account_states *states, struct ph_id user, int kind,
     struct ph_bytes item)
{
    return (kind == PH_RECORD_SHARES && strcmp(sim_settings.bug, "unheld-shares") == 0) ||
           REAL(ph_epoch_allows)(states, user, kind, item);
}

WRAP(int, ph_id_retire, struct ph_accounts *accounts, struct ph_id id, struct ph_error *err)
{
    return strcmp(sim_settings.bug, "reused-ids") == 0 ? PH_OK : REAL(ph_id_retire)(accounts, id, err);
}
