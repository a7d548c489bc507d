/* SPDX-License-Identifier: Apache-2.0 */
#include "auth/credential/user_tokens.h"

#define OF_USER "user:" /* in place of the scopes, followed by the name */

struct listing {
    struct ph_bytes user;
    int (*each)(const struct ph_admin_token_row *row, void *ctx);
    void *ctx;
};

static int filter(const struct ph_admin_token_row *row, void *ctx)
{
    const struct listing *listing = ctx;
    const bool is_match = ph_bytes_starts(row->scopes, PH_BYTES(OF_USER)) &&
                          ph_bytes_eq(ph_bytes_from(row->scopes, sizeof OF_USER - 1), listing->user);
    return is_match ? listing->each(row, listing->ctx) : 0;
}

int ph_user_tokens_list(struct ph_db *db, struct ph_bytes user,
                        int (*each)(const struct ph_admin_token_row *row, void *ctx), void *ctx,
                        struct ph_error *err)
{
    struct listing listing = {user, each, ctx};
    return ph_store_admin_token_list(db, filter, &listing, err);
}

struct moving {
    struct ph_plan *plan;
    const char *scopes;
};

static int move_token(const struct ph_admin_token_row *row, void *ctx)
{
    const struct moving *moving = ctx;
    ph_store_admin_token_set_scopes(moving->plan, row->hash, ph_bytes_str(moving->scopes));
    return 0;
}

int ph_user_tokens_move(struct ph_db *db, struct ph_bytes from, struct ph_bytes to, struct ph_plan *plan,
                        struct ph_error *err)
{
    struct moving moving = {plan,
                            ph_arena_printf(plan->arena, OF_USER "%.*s", (int)to.len, (const char *)to.ptr)};
    return ph_user_tokens_list(db, from, move_token, &moving, err);
}
