/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `junk check`, for `doctor`: the users whose spam is filed where POP3 cannot read it. It costs one statement for each user, and a
 * few more if their last login was by POP3.
 */

#include "account/last_login.h"
#include "admin/operations/functions.h"
#include "base/local.h"
#include "delivery/policy/policy.h"
#include "mailbox/maildrop/listing.h"
#include "mailbox/tree/uses.h"

enum { NAMED_MAX = 20 };

struct check {
    struct ph_operation *op;
    struct ph_arena arena; /* of one user */
    json_int_t found;
    struct ph_uses uses;
    bool has_junk;
};

static int note_mailbox(const struct ph_mailbox *mailbox, void *ctx)
{
    ph_uses_see(&((struct check *)ctx)->uses, mailbox);
    return PH_OK;
}

static int check_mailbox(const struct ph_mailbox *mailbox, void *ctx)
{
    struct check *check = ctx;
    PH_LOCAL_HEAP struct ph_pop3_entry *entries = NULL;
    size_t count = 0;
    if ((ph_uses_of(&check->uses, &mailbox->id) & PH_USE_JUNK) == 0) {
        return PH_OK;
    }
    const int result = ph_listing_read(check->op->admin->mailboxes, &mailbox->id, 1, &entries, &count, NULL,
                                       NULL, check->op->err);
    check->has_junk |= count > 0;
    return result;
}

static int find_junk(struct check *check, struct ph_bytes user)
{
    struct ph_mailboxes *mailboxes = check->op->admin->mailboxes;
    struct ph_error *err = check->op->err;
    const struct ph_access access = {.user = user, .is_administrator = true};
    PH_TRY(ph_uses_read(mailboxes, &access, &check->uses, err));
    PH_TRY(ph_mailbox_list(mailboxes, &access, user, note_mailbox, check, err));
    return ph_mailbox_list(mailboxes, &access, user, check_mailbox, check, err);
}

static int check_user(struct ph_bytes user, void *ctx)
{
    struct check *check = ctx;
    struct ph_accounts *accounts = check->op->admin->accounts;
    struct ph_last_login login = {0};
    ph_arena_reset(&check->arena);
    check->has_junk = false;
    if (ph_bytes_eq(ph_policy_get(accounts, PH_SETTING_SPAM, user, user, &check->arena), PH_BYTES("tag"))) {
        return PH_OK;
    }
    PH_TRY(ph_last_login_get(accounts, user, &check->arena, &login, check->op->err));
    if (ph_bytes_eq(login.protocol, PH_BYTES("pop3"))) {
        PH_TRY(find_junk(check, user));
    }
    return check->has_junk && ++check->found <= NAMED_MAX
               ? ph_op_item(check->op, json_pack("{s:o}", "user", ph_op_string(user)))
               : PH_OK;
}

/* The result's "more" counts the users who are not listed. */
int ph_op_check_junk(struct ph_operation *op)
{
    struct check check = {.op = op};
    ph_arena_init(&check.arena, 0);
    const int result = ph_user_list(op->admin->accounts, PH_BYTES(""), check_user, &check, op->err);
    ph_arena_fini(&check.arena);
    json_object_set_new(op->result, "more",
                        json_integer(check.found > NAMED_MAX ? check.found - NAMED_MAX : 0));
    return result;
}
