/* SPDX-License-Identifier: Apache-2.0 */
/*
 * James applies "*@domain" to every address without a mapping of its own, so a catch-all would take the mail of the domain's
 * users. To prevent that, each user gets a regex mapping that matches no address and therefore rewrites nothing.
 */
#include "account/accounts-private.h"
#include "account/mapping/james_mappings.h"
#include "base/local.h"
#include "store/account/mapping.h"

struct change {
    struct ph_accounts *accounts;
    bool is_exempt;
    struct ph_error *err;
};

static int change_user(struct ph_id user, void *ctx)
{
    const struct change *change = ctx;
    struct ph_mapping_row row = {.mapping = PH_BYTES(PH_JAMES_EXEMPTION)};
    if (!ph_address_split(user.text, &row.user, &row.domain)) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    if (change->is_exempt) {
        ph_store_mapping_add(&plan, &row);
    } else {
        ph_store_mapping_remove(&plan, &row);
    }
    const int result = ph_db_apply(change->accounts->db, &plan, change->err);
    ph_name_cache_drop(change->accounts->names, PH_NAME_MAPPINGS, user.text);
    return result == PH_ECONFLICT || result == PH_ENOTFOUND ? PH_OK : result;
}

int ph_james_exempt_users(struct ph_accounts *accounts, struct ph_bytes domain, bool is_exempt,
                          struct ph_error *err)
{
    struct change change = {accounts, is_exempt, err};
    return ph_user_list(accounts, domain, change_user, &change, err);
}

int ph_james_exempt_new_user(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    struct ph_bytes rows;
    const struct ph_bytes address = ph_user_name(accounts, user);
    PH_LOCAL_ARENA(arena);
    if (!accounts->is_shared_with_james || !ph_address_split(address, &local, &domain)) {
        return PH_OK;
    }
    PH_TRY(ph_accounts_read_mappings(accounts, ph_bytes_from(address, local.len), &arena, &rows, err));
    return ph_james_is_catch_all(rows) ? change_user(user, &(struct change){accounts, true, err}) : PH_OK;
}
