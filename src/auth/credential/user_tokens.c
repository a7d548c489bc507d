/* SPDX-License-Identifier: Apache-2.0 */
#include "auth/credential/user_tokens.h"

#include "base/local.h"

int ph_user_tokens_list(struct ph_db *db, struct ph_id user,
                        int (*each)(const struct ph_admin_token_row *row, void *ctx), void *ctx,
                        struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const char *scopes = ph_arena_printf(&arena, PH_TOKEN_OF_USER "%s", ph_arena_strdup(&arena, user.text));
    return ph_store_admin_token_find(db, PH_TOKEN_BY_OWNER, ph_bytes_str(scopes), each, ctx, err);
}
