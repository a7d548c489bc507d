/* SPDX-License-Identifier: Apache-2.0 */
/* The tokens of one user (auth/credential/tokens.h). Threads: any. Blocking: the store. */
#ifndef PH_AUTH_USER_TOKENS_H
#define PH_AUTH_USER_TOKENS_H

#include "store/account/admin_token.h"

/* Calls EACH for every token of USER, expired ones too. */
int ph_user_tokens_list(struct ph_db *db, struct ph_id user,
                        int (*each)(const struct ph_admin_token_row *row, void *ctx), void *ctx,
                        struct ph_error *err) PH_MUST_USE;

#endif
