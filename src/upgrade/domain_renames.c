/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Up to 0.4.0, `domain rename` copied each group and alias, and then moved its members and rights to the copy. If it was interrupted,
 * the original takes them back and gets the copy's address. A repeated `domain rename` does the rest.
 */
#include "account/address.h"
#include "account/domain_settings.h"
#include "account/listing.h"
#include "account/mapping/groups.h"
#include "account/mapping/holders.h"
#include "admin/core/operations.h"
#include "base/array.h"
#include "base/local.h"
#include "mailbox/acl/acl.h"
#include "mailbox/acl/group_rights.h"
#include "upgrade/ids/table.h"

struct mappings {
    struct ph_arena *arena;
    struct ph_bytes other; /* the other domain of the rename */
    PH_ARRAY(struct ph_mapping) list;
};

static void mappings_fini(struct mappings *mappings)
{
    ph_array_fini(&mappings->list);
}

static struct ph_bytes in_other_domain(const struct mappings *mappings, struct ph_bytes address)
{
    return ph_address_join(ph_bytes_first(address, address.len - ph_domain_of(address).len - 1),
                           mappings->other, mappings->arena);
}

/* Skips forwards, catch-alls, and aliases to the same name in the other domain. */
static int keep_mapping(const struct ph_mapping *mapping, void *ctx)
{
    struct mappings *mappings = ctx;
    if (mapping->type != PH_MAPPING_FORWARD && mapping->source.ptr[0] != '@' &&
        (mapping->type != PH_MAPPING_ALIAS ||
         !ph_bytes_eq(mapping->target, in_other_domain(mappings, mapping->source)))) {
        const struct ph_mapping copy = {ph_arena_bytes(mappings->arena, mapping->source),
                                        ph_arena_bytes(mappings->arena, mapping->target), mapping->type,
                                        ph_id_copy(mappings->arena, mapping->source_id)};
        ph_array_push(&mappings->list, copy);
    }
    return PH_OK;
}

static int absorb_copy(const struct ph_admin *admin, const struct ph_mapping *original, struct ph_bytes to,
                       struct ph_error *err)
{
    static const char *const signs[] = {"-", ""};
    PH_LOCAL_ARENA(arena);
    const struct ph_id id = original->source_id;
    const struct ph_id copy = ph_id_copy(&arena, ph_user_id(admin->accounts, to));
    PH_LOCAL(mappings_fini) struct mappings copied = {&arena, ph_domain_of(original->source)};
    PH_TRY(ph_id_eq(copy, id) ? PH_OK : ph_mapping_list(admin->accounts, to, keep_mapping, &copied, err));
    if (copied.list.count == 0) {
        return PH_OK;
    }
    for (size_t i = 0; i < copied.list.count; i++) {
        const struct ph_mapping *one = &copied.list.items[i];
        const struct ph_bytes target =
            ph_mapping_follows_domain(one) ? in_other_domain(&copied, one->target) : one->target;
        PH_TRY(ph_mapping_store(admin->accounts,
                                &(struct ph_mapping){original->source, target, one->type, id}, err));
    }
    for (size_t i = 0; i < sizeof signs / sizeof signs[0]; i++) {
        PH_TRY(ph_acl_copy_entries(admin->mailboxes, ph_acl_group(signs[i], copy, &arena),
                                   ph_acl_group(signs[i], id, &arena), err));
    }
    PH_TRY(ph_mappings_rename(admin->accounts, id, to, true, err));
    return ph_mappings_forget_replaced(admin->accounts, to, err);
}

static int absorb_copies(const struct ph_upgrade_ids *ids, int state, struct ph_bytes from,
                         struct ph_bytes to, struct ph_plan *plan, struct ph_error *err)
{
    (void)state;
    (void)plan;
    const struct ph_admin *admin = ids->upgrade->admin;
    const struct ph_mapping_search search = {.from_domain = ph_domain_of(from)};
    PH_LOCAL_ARENA(arena);
    PH_LOCAL(mappings_fini) struct mappings old = {&arena, to};
    PH_TRY(ph_mapping_search(admin->accounts, &search, keep_mapping, &old, err));
    for (size_t i = 0; i < old.list.count; i++) {
        PH_TRY(absorb_copy(admin, &old.list.items[i], in_other_domain(&old, old.list.items[i].source), err));
    }
    return PH_OK;
}

int ph_upgrade_domain_renames(const struct ph_upgrade *upgrade, struct ph_error *err)
{
    const struct ph_upgrade_ids ids = {.upgrade = upgrade,
                                       .states = ph_accounts_states(upgrade->admin->accounts)};
    return ph_upgrade_each_state(&ids, PH_DOMAIN_MOVING_TO, absorb_copies, err);
}
