/* SPDX-License-Identifier: Apache-2.0 */
/* `mailbox subscribe-all`: makes a user's subscriptions equal to their own mailboxes, like James's subscribeAll task. */
#include "admin/operations/functions.h"
#include "base/local.h"
#include "mailbox/tree/subscriptions.h"

static const struct ph_access administrator = {.is_administrator = true};

/* CTX is a JSON object whose keys are a set of stored names. */
static int add_name(struct ph_bytes name, void *ctx)
{
    json_object_setn_new_nocheck(ctx, (const char *)name.ptr, name.len, json_null());
    return PH_OK;
}

static int add_mailbox(const struct ph_mailbox *mailbox, void *ctx)
{
    return add_name(mailbox->name, ctx);
}

/* Sets the subscription of each of NAMES that is not in EXCEPT, and puts their number in the result. */
static int change(struct ph_operation *op, struct ph_id user, json_t *names, const json_t *except,
                  bool is_subscribed)
{
    json_int_t count = 0;
    const char *name;
    json_t *value;
    json_object_foreach(names, name, value)
    {
        if (json_object_get(except, name) != NULL) {
            continue;
        }
        int result = ph_subscription_set(op->admin->mailboxes, &administrator, user, ph_bytes_str(name),
                                         is_subscribed, op->err);
        if (result != PH_OK) {
            return result;
        }
        count++;
    }
    json_object_set_new(op->result, is_subscribed ? "subscribed" : "unsubscribed", json_integer(count));
    return PH_OK;
}

int ph_op_mailbox_subscribe_all(struct ph_operation *op)
{
    struct ph_id user;
    PH_TRY(ph_op_user(op, &user));
    if (op->is_rehearsal) {
        return PH_OK;
    }
    json_auto_t *subscribed = json_object();
    json_auto_t *existing = json_object();
    PH_TRY(ph_subscription_list(op->admin->mailboxes, &administrator, user, add_name, subscribed, op->err));
    PH_TRY(ph_mailbox_list(op->admin->mailboxes, &administrator, user, add_mailbox, existing, op->err));
    PH_TRY(change(op, user, existing, subscribed, true));
    return change(op, user, subscribed, existing, false);
}
