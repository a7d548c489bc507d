/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/accounts/user_details.h"

#include "account/account_state.h"
#include "account/last_login.h"
#include "admin/account/account_data.h"
#include "admin/core/narrowing.h"
#include "base/local.h"
#include "mailbox/counts/counts.h"

/* Returns the first state that applies. A closed account is suspended too. */
static const char *state_of(struct ph_accounts *accounts, struct ph_id user)
{
    static const struct {
        enum ph_account_state state;
        const char *name;
    } states[] = {
        {PH_ACCOUNT_CLOSED, "closed"}, {PH_ACCOUNT_SUSPENDED, "suspended"}, {PH_ACCOUNT_SHARED, "shared"}};
    for (size_t i = 0; i < sizeof states / sizeof states[0]; i++) {
        if (ph_account_state_get(ph_accounts_states(accounts), states[i].state, user.text, NULL, NULL)) {
            return states[i].name;
        }
    }
    return "active";
}

/* The listing has read a whole page of names before it calls this, so other statements may run. */
static int describe(struct ph_id user, void *ctx)
{
    struct ph_operation *op = ctx;
    PH_LOCAL_ARENA(arena);
    struct ph_last_login login;
    struct ph_usage usage = {0};
    PH_TRY(ph_last_login_get(op->admin->accounts, user, &arena, &login, op->err));
    PH_TRY(ph_counts_usage(op->admin->mailboxes, user, &usage, NULL, op->err));
    return ph_op_item(op,
                      json_pack("{s:o, s:s, s:I, s:I, s:o}", "user", ph_op_address_json(op, user), "state",
                                state_of(op->admin->accounts, user), "messages", (json_int_t)usage.messages,
                                "bytes", (json_int_t)usage.octets, "last_login",
                                login.unix_ms == 0 ? json_null() : ph_op_date((int64_t)login.unix_ms)));
}

int ph_op_user_details(struct ph_operation *op)
{
    PH_TRY(ph_account_learn_changes(op->admin, op->err));
    return ph_op_each_selected_user(op, describe);
}
