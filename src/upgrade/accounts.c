/* SPDX-License-Identifier: Apache-2.0 */
/* Converts the records of accounts and of the site. */
#include "account/subject.h"
#include "admin/problems/rows.h"
#include "base/json.h"
#include "base/local.h"
#include "upgrade/upgrade.h"

/* 0.2.0 stored the bindings without their index. So does a partial backup. */
int ph_upgrade_oidc_index(const struct ph_upgrade *upgrade, struct ph_error *err)
{
    return ph_subjects_index(upgrade->admin->accounts, err);
}

/* Returns whether it changed ROW. */
static bool add_problem_times(const json_t *row)
{
    const json_t *items = json_object_get(row, "problems");
    bool is_changed = false;
    for (size_t i = 0; i < json_array_size(items); i++) {
        json_t *item = json_array_get(items, i);
        const int64_t last_s = ph_json_number(item, "last_s");
        if (last_s > 0 && last_s < INT64_MAX / 1000000 && json_object_get(item, "last_us") == NULL) {
            json_object_set_new(item, "last_us", json_integer(last_s * 1000000));
            is_changed = true;
        }
    }
    return is_changed;
}

/* Up to 0.3.0, a problem that survives a restart had its last time only in seconds. */
int ph_upgrade_problems(const struct ph_upgrade *upgrade, struct ph_error *err)
{
    struct ph_db *db = upgrade->admin->db;
    json_auto_t *rows = json_object();
    PH_TRY(ph_problem_rows_read(db, rows, err));
    for (void *at = json_object_iter(rows); at != NULL; at = json_object_iter_next(rows, at)) {
        const json_t *row = json_object_iter_value(at);
        PH_TRY(add_problem_times(row) ? ph_problem_row_write(db, json_object_iter_key(at), row, err) : PH_OK);
    }
    return PH_OK;
}
