/* SPDX-License-Identifier: Apache-2.0 */
/*
 * appPassword(user; name; hash, protocols, created, last_used): see auth/credential/app_passwords.h.
 */
#ifndef PH_STORE_APP_PASSWORD_H
#define PH_STORE_APP_PASSWORD_H

#include "base/id.h"
#include "db/db.h"

struct ph_app_password_row {
    struct ph_id user;
    struct ph_bytes name;
    struct ph_bytes hash;
    struct ph_bytes protocols; /* separated by spaces */
    int64_t created_ms;
    int64_t last_used_ms; /* 0: never */
};

/* The row's views live during the call. The first result that is not 0 ends the listing and is returned. */
typedef int ph_app_password_each(const struct ph_app_password_row *row, void *ctx);

/* Lists the rows of USER by name, or all rows if USER is not set. */
int ph_store_app_password_list(struct ph_db *db, struct ph_id user, ph_app_password_each *each, void *ctx,
                               struct ph_error *err) PH_MUST_USE;
/* The same, including what a use has left of a revoked one: a row with an empty hash. */
int ph_store_app_password_list_with_remains(struct ph_db *db, struct ph_id user, ph_app_password_each *each,
                                            void *ctx, struct ph_error *err) PH_MUST_USE;
/* These copy their arguments into the plan's arena. */
void ph_store_app_password_put(struct ph_plan *plan, const struct ph_app_password_row *row);
void ph_store_app_password_touch(struct ph_plan *plan, const struct ph_app_password_row *row, int64_t now_ms);
void ph_store_app_password_remove(struct ph_plan *plan, struct ph_id user, struct ph_bytes name);

#endif
