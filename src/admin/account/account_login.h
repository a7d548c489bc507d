/* SPDX-License-Identifier: Apache-2.0 */
/* Adds a user of another store to the live one, by the operation "import user". Threads: any. Blocking. */
#ifndef PH_ADMIN_ACCOUNT_LOGIN_H
#define PH_ADMIN_ACCOUNT_LOGIN_H

#include "admin/account/account_inventory.h"
#include "store/account/user.h"

struct ph_login_copy {
    const char *user; /* the address in the live store */
    bool is_dry;
    struct ph_admin_peer live;
};

/* Adds ROW's user of the store SOURCE with the password and SETTINGS, unless the address has a user. KEY is the text of the id that it gets,
 * or empty. An empty SETTINGS first gets those of ph_account_show. *OUT_ANSWER is the result of the operation. */
int ph_account_copy_login(const struct ph_login_copy *copy, const struct ph_admin *source,
                          const struct ph_user_row *row, const char *key, json_t *settings,
                          json_t **out_answer, struct ph_error *err) PH_MUST_USE;

#endif
