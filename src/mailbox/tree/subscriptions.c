/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/tree/subscriptions.h"

#include "mailbox/acl/rights.h"
#include "mailbox/name.h"
#include "mailbox/news.h"
#include "mailbox/tree/james_names.h"
#include "store/mailbox/subscription.h"

static bool has_james_rows(struct ph_mailboxes *mailboxes)
{
    return ph_mailboxes_caps(mailboxes)->has_james_names;
}

void ph_subscription_add(struct ph_mailboxes *mailboxes, struct ph_plan *plan, struct ph_bytes user,
                         struct ph_bytes name)
{
    ph_store_subscription_add(
        plan, user, has_james_rows(mailboxes) ? ph_james_subscription_format(user, name, plan->arena) : name);
}

/* A shared keyspace can have the name in James's form, in plain form, or in both. */
static void remove_rows(struct ph_mailboxes *mailboxes, struct ph_plan *plan, struct ph_bytes user,
                        struct ph_bytes name)
{
    ph_store_subscription_remove(plan, user, name);
    if (has_james_rows(mailboxes)) {
        ph_store_subscription_remove(plan, user, ph_james_subscription_format(user, name, plan->arena));
    }
}

int ph_subscription_set(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_bytes user,
                        struct ph_bytes name, bool is_subscribed, struct ph_error *err)
{
    int result = ph_rights_check_owner(access, user, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct ph_bytes canonical;
    result = ph_mailbox_name_canonical(name, &arena, &canonical, err);
    if (result == PH_OK) {
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        if (is_subscribed) {
            ph_subscription_add(mailboxes, &plan, user, canonical);
        } else {
            remove_rows(mailboxes, &plan, user, canonical);
        }
        ph_news_named(mailboxes, &plan, user, &(struct ph_feed_name){PH_FEED_SUBSCRIPTION, canonical, {0}});
        result = ph_db_apply(ph_mailboxes_db(mailboxes), &plan, err);
    }
    ph_arena_fini(&arena);
    return result;
}

struct reader {
    bool has_james_rows;
    struct ph_bytes user;
    int (*each)(struct ph_bytes name, void *ctx);
    void *ctx;
};

static int take_row(struct ph_bytes row, void *ctx)
{
    const struct reader *reader = ctx;
    if (!reader->has_james_rows) {
        return reader->each(row, reader->ctx);
    }
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    int result = reader->each(ph_james_subscription_parse(reader->user, row, &arena), reader->ctx);
    ph_arena_fini(&arena);
    return result;
}

int ph_subscription_take(struct ph_mailboxes *mailboxes, struct ph_rows *rows, struct ph_bytes user,
                         int (*each)(struct ph_bytes name, void *ctx), void *ctx, struct ph_error *err)
{
    struct reader reader = {has_james_rows(mailboxes), user, each, ctx};
    return ph_store_subscription_take(rows, take_row, &reader, err);
}

int ph_subscription_list(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_bytes user,
                         int (*each)(struct ph_bytes name, void *ctx), void *ctx, struct ph_error *err)
{
    struct reader reader = {has_james_rows(mailboxes), user, each, ctx};
    int result = ph_rights_check_owner(access, user, err);
    return result == PH_OK
               ? ph_store_subscription_list(ph_mailboxes_db(mailboxes), user, take_row, &reader, err)
               : result;
}
