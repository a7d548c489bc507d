/* SPDX-License-Identifier: Apache-2.0 */
/* Aliases and groups had no key. Only the note of an alias's removal, and the renames of domains, tell what became of them. */
#include "upgrade/ids/destinations.h"

#include "account/address.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "account/records.h"
#include "account/withdrawn.h"
#include "admin/core/operations.h"
#include "base/local.h"
#include "delivery/expand/holders.h"

static bool has_had_user(const struct ph_upgrade_ids *ids, struct ph_bytes name)
{
    return ph_address_row(ids->states, name).since_us > 0 ||
           ph_user_check(ids->upgrade->admin->accounts, ph_id_of(ids->states, name), NULL) != PH_ENOTFOUND;
}

/* Finds the holder of the canonical NAME itself. */
static int find_holder(const struct ph_upgrade_ids *ids, struct ph_bytes name, uint64_t at_us,
                       struct ph_arena *arena, struct ph_id *out_holder, struct ph_error *err)
{
    uint64_t removed_us = 0;
    *out_holder = ph_upgrade_holder_at(ids, name, at_us, arena);
    if (has_had_user(ids, name)) {
        PH_TRY(ph_withdrawn_get(ids->upgrade->admin->accounts,
                                &(struct ph_granted){PH_RECORD_ALIASES, name, PH_BYTES("")}, &removed_us,
                                err));
    }
    *out_holder = removed_us > at_us ? ph_holder_ended(name, arena) : *out_holder;
    return PH_OK;
}

/* Returns the address that NAME has become by renames of its domain, if that has changed hands since AT_US. Else returns nothing. */
static struct ph_bytes follow_domain(const struct ph_upgrade_ids *ids, struct ph_bytes name, uint64_t at_us,
                                     struct ph_arena *arena)
{
    const struct ph_bytes domain = ph_domain_of(name);
    const struct ph_bytes present = ph_domain_tenure_start_us(ids->upgrade->admin->accounts, domain) > at_us
                                        ? ph_domain_follow(ids->states, domain, at_us, arena)
                                        : PH_BYTES("");
    return present.len == 0
               ? present
               : ph_address_join(ph_bytes_first(name, name.len - domain.len - 1), present, arena);
}

int ph_upgrade_destination_at(const struct ph_upgrade_ids *ids, struct ph_bytes address, uint64_t at_us,
                              struct ph_arena *arena, struct ph_id *out_holder, struct ph_error *err)
{
    const struct ph_admin *admin = ids->upgrade->admin;
    const struct ph_holder_path path =
        ph_holder_path(admin->accounts, admin->subaddress_separator, address, arena);
    struct ph_id holder = PH_NO_ID;
    struct ph_bytes name = {0};
    for (unsigned i = 0; i < path.count && (i == 0 || ph_id_eq(holder, ph_id_of(ids->states, name))); i++) {
        name = path.list[i];
        PH_TRY(find_holder(ids, name, at_us, arena, &holder, err));
    }
    const bool was_account =
        ph_id_is_renamed(ids->states, holder) ||
        (!ph_id_is_current(ids->states, holder) && !ph_id_eq(holder, ph_holder_ended(name, arena)));
    const struct ph_bytes moved =
        path.count == 0 || was_account ? PH_BYTES("") : follow_domain(ids, path.list[0], at_us, arena);
    if (moved.len > 0) {
        PH_TRY(find_holder(ids, moved, at_us, arena, &holder, err));
    }
    *out_holder = path.count == 1 && ph_bytes_eq(holder.text, name) ? PH_NO_ID : holder;
    return PH_OK;
}
