/* SPDX-License-Identifier: Apache-2.0 */
#include "acme/lease.h"

#include <inttypes.h>

#include "base/future.h"
#include "base/local.h"

enum { LEASE_MS = 15 * 60 * 1000, REPLICATION_MS = 500 };

static int check_others(struct ph_acme *acme, const struct ph_acme_lease *lease, struct ph_error *err)
{
    json_t *all = NULL;
    int result = ph_acme_state_list(acme->options.db, PH_ACME_LEASE, &all, err);
    const char *id = NULL;
    json_t *row = NULL;
    json_object_foreach(all, id, row)
    {
        if (result != PH_OK || strcmp(id, lease->id) == 0) {
            continue;
        }
        result = ph_is_recent(ph_acme_number(row, "expires") - LEASE_MS, ph_acme_now_ms(acme), LEASE_MS)
                     ? ph_fail(err, PH_EBUSY, "another server is ordering certificates")
                     : ph_acme_state_set(acme->options.db, PH_ACME_LEASE, id, NULL, err);
    }
    json_decref(all);
    return result;
}

int ph_acme_lease_take(struct ph_acme *acme, struct ph_acme_lease *lease, struct ph_error *err)
{
    if (ph_db_traits(acme->options.db)->is_local) {
        return PH_OK;
    }
    const bool is_new = lease->id[0] == '\0';
    PH_TRY(is_new ? check_others(acme, lease, err) : PH_OK);
    if (is_new) {
        uint64_t id = 0;
        ph_rand_fill(&ph_rand_system, &id, sizeof id);
        snprintf(lease->id, sizeof lease->id, "%016" PRIx64, id);
    }
    json_auto_t *row = json_pack("{s:I}", "expires", (json_int_t)ph_acme_now_ms(acme) + LEASE_MS);
    PH_TRY(ph_acme_state_set(acme->options.db, PH_ACME_LEASE, lease->id, row, err));
    if (!is_new) {
        return PH_OK;
    }
    (void)ph_periodic_pause(acme->job, ph_after_ms(REPLICATION_MS));
    return check_others(acme, lease, err);
}

void ph_acme_lease_release(struct ph_acme *acme, struct ph_acme_lease *lease)
{
    if (lease->id[0] != '\0') {
        /* If this fails, the lease expires. */
        (void)ph_acme_state_set(acme->options.db, PH_ACME_LEASE, lease->id, NULL, NULL);
        lease->id[0] = '\0';
    }
}
