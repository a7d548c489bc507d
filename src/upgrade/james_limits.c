/* SPDX-License-Identifier: Apache-2.0 */
/*
 * In a keyspace shared with Apache James, earlier releases wrote quota limits to quotaLimit with the component `mailbox`, which James
 * does not read. Of such a limit and James's, the newer one applied, and so it is the one that stays.
 */
#include "admin/core/operations.h"
#include "base/local.h"
#include "store/account/james_limit.h"
#include "upgrade/upgrade.h"

struct moving {
    const struct ph_upgrade *upgrade;
    struct ph_error *err;
};

static int move(const struct ph_quota_limit_row *row, void *ctx)
{
    const struct moving *moving = ctx;
    struct ph_db *db = moving->upgrade->admin->db;
    bool is_newer = false;
    if (row->is_james) {
        return PH_OK;
    }
    PH_TRY(ph_store_james_limit_is_older(db, row, &is_newer, moving->err));
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    if (is_newer) {
        ph_store_limit_set(db, &plan, row->scope, row->name, row->type, &row->max);
    }
    ph_store_quota_limit_remove(&plan, row->scope, row->name, row->type);
    PH_TRY(ph_db_apply(db, &plan, moving->err));
    ph_upgrade_say(moving->upgrade->report, "%s: %s %s limit%s",
                   row->scope == PH_QUOTA_GLOBAL ? "all" : ph_arena_strdup(&arena, row->name),
                   is_newer ? "moved the" : "kept James's newer",
                   row->type == PH_QUOTA_MESSAGES ? "message" : "size", is_newer ? " to James's table" : "");
    return PH_OK;
}

int ph_upgrade_james_limits(const struct ph_upgrade *upgrade, struct ph_error *err)
{
    struct ph_db *db = upgrade->admin->db;
    return ph_store_james_limits_apply(db)
               ? ph_store_quota_limit_rows(db, move, &(struct moving){upgrade, err}, err)
               : PH_OK;
}
