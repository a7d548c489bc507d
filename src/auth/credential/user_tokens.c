/* SPDX-License-Identifier: Apache-2.0 */
#include "auth/credential/user_tokens.h"

#include "base/local.h"

static struct ph_bytes scopes_of(struct ph_bytes user, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, PH_TOKEN_OF_USER "%s", ph_arena_strdup(arena, user)));
}

int ph_user_tokens_list(struct ph_db *db, struct ph_bytes user,
                        int (*each)(const struct ph_admin_token_row *row, void *ctx), void *ctx,
                        struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    return ph_store_admin_token_find(db, PH_TOKEN_BY_OWNER, scopes_of(user, &arena), each, ctx, err);
}

struct moving {
    struct ph_plan *plan;
    struct ph_bytes scopes;
};

static int move_token(const struct ph_admin_token_row *row, void *ctx)
{
    const struct moving *moving = ctx;
    ph_store_admin_token_set_scopes(moving->plan, row->hash, moving->scopes);
    return 0;
}

int ph_user_tokens_move(struct ph_db *db, struct ph_bytes from, struct ph_bytes to, struct ph_plan *plan,
                        struct ph_error *err)
{
    struct moving moving = {plan, scopes_of(to, plan->arena)};
    return ph_user_tokens_list(db, from, move_token, &moving, err);
}
