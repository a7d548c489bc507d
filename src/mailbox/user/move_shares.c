/* SPDX-License-Identifier: Apache-2.0 */
/* Moves the rights that a renamed user was given, their subscriptions, and other users' subscriptions to their mailboxes. */
#include <stdlib.h>

#include "base/array.h"
#include "base/local.h"
#include "mailbox/acl/other_users.h"
#include "mailbox/acl/shares.h"
#include "mailbox/tree/mailbox_delete-private.h"
#include "mailbox/user/move-private.h"
#include "store/mailbox/acl.h"
#include "store/mailbox/subscription.h"

enum { PLAN_ROWS_MAX = 256 };

struct moving {
    struct ph_db *db;
    struct ph_arena arena;
    struct ph_bytes from;
    struct ph_bytes to;
    struct ph_error *err;
    PH_ARRAY(struct ph_uuid) mailboxes;
    struct ph_bytes old_rights; /* of the mailbox at hand; ptr NULL: no entry */
    struct ph_bytes new_rights;
    PH_ARRAY(struct ph_bytes) grantees;
    PH_ARRAY(struct ph_bytes) names;
};

static void moving_fini(struct moving *moving)
{
    ph_array_fini(&moving->mailboxes);
    ph_array_fini(&moving->grantees);
    ph_array_fini(&moving->names);
    ph_arena_fini(&moving->arena);
}

/* ---- Rights ---- */

static int add_mailbox(const struct ph_uuid *mailbox, void *ctx)
{
    struct moving *moving = ctx;
    ph_array_push(&moving->mailboxes, *mailbox);
    return 0;
}

static int take_mailboxes(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    (void)index;
    return ph_store_acl_mailboxes_take(rows, add_mailbox, ctx, err);
}

static int take_rights(const struct ph_acl_row *row, void *ctx)
{
    struct moving *moving = ctx;
    if (ph_bytes_eq(row->identifier, moving->from)) {
        moving->old_rights = ph_arena_bytes(&moving->arena, row->rights);
    } else if (ph_bytes_eq(row->identifier, moving->to)) {
        moving->new_rights = ph_arena_bytes(&moving->arena, row->rights);
    }
    return 0;
}

static int move_entry(struct moving *moving, const struct ph_uuid *mailbox)
{
    struct ph_plan plan;
    moving->old_rights = moving->new_rights = (struct ph_bytes){0};
    PH_TRY(ph_store_acl_list(moving->db, mailbox, take_rights, moving, moving->err));
    int result = PH_OK;
    if (moving->old_rights.len > 0) {
        ph_plan_init(&plan, &moving->arena);
        ph_store_acl_put(&plan, mailbox, &(struct ph_acl_row){moving->to, moving->old_rights},
                         moving->new_rights);
        result = ph_db_apply(moving->db, &plan, moving->err);
    }
    if (result != PH_OK && result != PH_ECONFLICT) { /* a conflict: the mailbox was deleted */
        return result;
    }
    ph_plan_init(&plan, &moving->arena);
    ph_store_acl_remove(&plan, mailbox, moving->from);
    return ph_db_apply(moving->db, &plan, moving->err);
}

/* SIGN is "-" for negative rights. */
static int move_identifier(struct ph_db *db, const char *sign, struct ph_bytes from, struct ph_bytes to,
                           struct ph_error *err)
{
    struct moving moving = {.db = db, .err = err};
    struct ph_value params[1];
    ph_arena_init(&moving.arena, 0);
    moving.from =
        ph_bytes_str(ph_arena_printf(&moving.arena, "%s%.*s", sign, (int)from.len, (const char *)from.ptr));
    moving.to =
        ph_bytes_str(ph_arena_printf(&moving.arena, "%s%.*s", sign, (int)to.len, (const char *)to.ptr));
    const struct ph_db_read read = ph_store_acl_mailboxes_read(moving.from, params);
    int result = ph_db_query_each(db, &read, 1, NULL, take_mailboxes, &moving, err);
    for (size_t i = 0; result == PH_OK && i < moving.mailboxes.count; i++) {
        result = move_entry(&moving, &moving.mailboxes.items[i]);
    }
    moving_fini(&moving);
    return result;
}

int ph_shares_move_user(struct ph_mailboxes *mailboxes, struct ph_bytes from, struct ph_bytes to,
                        struct ph_error *err)
{
    PH_TRY(move_identifier(mailboxes->db, "", from, to, err));
    return move_identifier(mailboxes->db, "-", from, to, err);
}

/* ---- Subscriptions ---- */

static int add_name(struct ph_bytes name, void *ctx)
{
    struct moving *moving = ctx;
    ph_array_push(&moving->names, ph_arena_bytes(&moving->arena, name));
    return 0;
}

/* Moves all subscriptions of the renamed user, or those of another SUBSCRIBER that name the renamed user's mailboxes. */
static int move_subscriptions(struct moving *moving, struct ph_bytes subscriber)
{
    const bool is_own = ph_bytes_eq(subscriber, moving->from);
    struct ph_plan plan;
    ph_plan_init(&plan, &moving->arena);
    moving->names.count = 0;
    int result = ph_store_subscription_list(moving->db, subscriber, add_name, moving, moving->err);
    for (size_t i = 0; result == PH_OK && i < moving->names.count; i++) {
        const struct ph_bytes name = moving->names.items[i];
        struct ph_bytes owner;
        struct ph_bytes mailbox;
        ph_other_users_parse(subscriber, name, &moving->arena, &owner, &mailbox);
        if (is_own) {
            ph_store_subscription_add(&plan, moving->to, name);
            ph_store_subscription_remove(&plan, subscriber, name);
        } else if (ph_bytes_eq(owner, moving->from)) {
            struct ph_buf moved = PH_BUF(SIZE_MAX);
            ph_other_users_put(&moved, moving->to, mailbox);
            ph_store_subscription_add(&plan, subscriber, ph_buf_view(&moved));
            ph_store_subscription_remove(&plan, subscriber, name);
            ph_buf_fini(&moved);
        }
        if (plan.count >= PLAN_ROWS_MAX || (plan.count > 0 && i + 1 == moving->names.count)) {
            result = ph_db_apply(moving->db, &plan, moving->err);
            ph_plan_init(&plan, &moving->arena);
        }
    }
    return result;
}

static int add_grantee(const struct ph_acl_row *row, void *ctx)
{
    struct moving *moving = ctx;
    ph_array_push(&moving->grantees, ph_arena_bytes(&moving->arena, row->identifier));
    return 0;
}

static int compare_names(const void *first, const void *second)
{
    const struct ph_bytes *a = first;
    const struct ph_bytes *b = second;
    return a->len != b->len ? (a->len < b->len ? -1 : 1) : a->len == 0 ? 0 : memcmp(a->ptr, b->ptr, a->len);
}

int ph_subscriptions_move_user(struct ph_mailboxes *mailboxes, struct ph_bytes from, struct ph_bytes to,
                               struct ph_error *err)
{
    struct moving moving = {.db = mailboxes->db, .from = from, .to = to, .err = err};
    ph_arena_init(&moving.arena, 0);
    struct ph_mailbox_rows own = {.arena = &moving.arena};
    ph_array_push(&moving.grantees, from);
    int result = ph_store_mailbox_list(mailboxes->db, to, ph_mailbox_rows_add, &own, err);
    for (size_t i = 0; result == PH_OK && i < own.count; i++) {
        result = ph_store_acl_list(mailboxes->db, &own.rows[i].id, add_grantee, &moving, err);
    }
    struct ph_bytes *users = moving.grantees.items;
    qsort(users, moving.grantees.count, sizeof *users, compare_names);
    for (size_t i = 0; result == PH_OK && i < moving.grantees.count; i++) {
        if (users[i].len > 0 && (i == 0 || !ph_bytes_eq(users[i], users[i - 1]))) {
            result = move_subscriptions(&moving, users[i]);
        }
    }
    free(own.rows);
    moving_fini(&moving);
    return result;
}
