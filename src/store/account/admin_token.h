/* SPDX-License-Identifier: Apache-2.0 */
/*
 * admintoken: (hash) -> name, scopes, created, expires. Who may use the admin API. Of a token only its hash is kept.
 */
#ifndef PH_STORE_ADMIN_TOKEN_H
#define PH_STORE_ADMIN_TOKEN_H

#include "base/id.h"
#include "db/account_index.h"
#include "db/db.h"

struct ph_admin_token_row {
    struct ph_bytes hash;
    struct ph_bytes name;
    struct ph_bytes scopes; /* words, separated by blanks */
    int64_t created_ms;
    int64_t expires_ms; /* 0: never */
};

/* Returns the user whose token has the stored SCOPES. It is not set for a token of the admin API. */
struct ph_id ph_token_user(struct ph_bytes scopes);

/* The row's views are in ARENA, or live during EACH. */
int ph_store_admin_token_get(struct ph_db *db, struct ph_bytes hash, struct ph_arena *arena,
                             struct ph_admin_token_row *out_row, struct ph_error *err) PH_MUST_USE;
/* EACH's first result that is not 0 ends it and is returned. */
int ph_store_admin_token_list(struct ph_db *db, int (*each)(const struct ph_admin_token_row *row, void *ctx),
                              void *ctx, struct ph_error *err) PH_MUST_USE;
/* Like ph_store_admin_token_list, for the tokens whose name, or whose ph_token_owner, is VALUE. */
enum ph_token_key { PH_TOKEN_BY_NAME, PH_TOKEN_BY_OWNER };
int ph_store_admin_token_find(struct ph_db *db, enum ph_token_key key, struct ph_bytes value,
                              int (*each)(const struct ph_admin_token_row *row, void *ctx), void *ctx,
                              struct ph_error *err) PH_MUST_USE;
void ph_store_admin_token_put(struct ph_plan *plan, const struct ph_admin_token_row *row);
void ph_store_admin_token_set_scopes(struct ph_plan *plan, struct ph_bytes hash, struct ph_bytes scopes);
void ph_store_admin_token_remove(struct ph_plan *plan, struct ph_bytes hash);

#endif
