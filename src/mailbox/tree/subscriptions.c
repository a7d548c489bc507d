/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/tree/subscriptions.h"

#include "account/account_state.h"
#include "account/deputies.h"
#include "account/records.h"
#include "base/array.h"
#include "mailbox/acl/acl.h"
#include "mailbox/acl/other_users.h"
#include "mailbox/acl/shares.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/name.h"
#include "mailbox/news.h"
#include "mailbox/tree/james_names.h"
#include "mailbox/tree/spelling.h"
#include "mailbox/tree/uses.h"
#include "store/mailbox/subscription.h"

/* Followed by the id of a mailbox of a shared mailbox. It is stored with the user's special uses, and so follows the account. */
#define UNSUBSCRIBED "/unsubscribed/"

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

/* Reports whether the mailboxes of OWNER are subscribed for USER without a row. */
static bool is_automatic(struct ph_mailboxes *mailboxes, struct ph_bytes user, struct ph_bytes owner)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    const bool is_so =
        ph_acl_is_shared_account(mailboxes, owner) ||
        (mailboxes->accounts != NULL &&
         ph_deputation_find(ph_deputations_of(mailboxes->accounts, user, &arena), owner) != NULL);
    ph_arena_fini(&arena);
    return is_so;
}

/* Adds the change to PLAN if NAME is one that USER has without a row. Returns PH_ENOTFOUND for any other name. */
static int set_automatic(struct ph_mailboxes *mailboxes, struct ph_plan *plan, struct ph_bytes user,
                         struct ph_bytes name, bool is_subscribed, struct ph_error *err)
{
    struct ph_bytes owner;
    struct ph_shares *shares;
    ph_other_users_parse(user, name, plan->arena, &owner, &name);
    if (ph_bytes_eq(owner, user) || !is_automatic(mailboxes, user, owner)) {
        return PH_ENOTFOUND;
    }
    const int result = ph_shares_get(mailboxes, user, &shares, err);
    if (result != PH_OK) {
        return result;
    }
    const struct ph_share *share = ph_shares_find_name(shares, owner, name);
    const bool is_listed = share != NULL && (share->rights & PH_RIGHT_LOOKUP) != 0;
    if (is_listed) {
        char text[PH_UUID_TEXT_LEN + 1];
        ph_uuid_format(&share->mailbox.id, text);
        const struct ph_bytes key = ph_bytes_str(ph_arena_printf(plan->arena, UNSUBSCRIBED "%s", text));
        if (is_subscribed) {
            ph_record_remove(plan, PH_RECORD_USES, user, key);
        } else {
            ph_record_put(plan, PH_RECORD_USES, user, key, PH_BYTES("1"));
        }
    }
    ph_shares_unref(&shares);
    return is_listed ? PH_OK : PH_ENOTFOUND;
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
    result = ph_mailbox_name_resolve(mailboxes, user, name, &arena, &canonical, err);
    if (result == PH_OK) {
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        result = access->is_administrator
                     ? PH_ENOTFOUND
                     : set_automatic(mailboxes, &plan, user, canonical, is_subscribed, err);
        if (is_subscribed && result == PH_ENOTFOUND) {
            ph_subscription_add(mailboxes, &plan, user, canonical);
        } else {
            remove_rows(mailboxes, &plan, user, canonical);
        }
        struct ph_bytes given = canonical; /* a subscription can outlive its mailbox */
        if (!is_subscribed && ph_mailbox_name_canonical(name, &arena, &given, NULL) == PH_OK &&
            !ph_bytes_eq(given, canonical)) {
            remove_rows(mailboxes, &plan, user, given);
        }
        ph_news_named(mailboxes, &plan, user, &(struct ph_feed_name){PH_FEED_SUBSCRIPTION, canonical, {0}});
        result = result == PH_OK || result == PH_ENOTFOUND
                     ? ph_db_apply(ph_mailboxes_db(mailboxes), &plan, err)
                     : result;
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

struct automatic {
    struct ph_mailboxes *mailboxes;
    const struct reader *reader;
    struct ph_error *err;
    bool has_read; /* the unsubscribed mailboxes */
    PH_ARRAY(struct ph_uuid) unsubscribed;
};

static int add_unsubscribed(const struct ph_record_entry *entry, void *ctx)
{
    struct automatic *automatic = ctx;
    struct ph_uuid id;
    if (ph_uuid_parse(ph_bytes_from(entry->key, sizeof UNSUBSCRIBED - 1), &id) == PH_OK) {
        ph_array_push(&automatic->unsubscribed, id);
    }
    return PH_OK;
}

static int list_automatic(const struct ph_mailbox *mailbox, void *ctx)
{
    struct automatic *automatic = ctx;
    int result = PH_OK;
    if (!is_automatic(automatic->mailboxes, automatic->reader->user, mailbox->user)) {
        return PH_OK;
    }
    if (!automatic->has_read) {
        automatic->has_read = true;
        result = ph_records_list(automatic->mailboxes->db, PH_RECORD_USES, automatic->reader->user,
                                 PH_BYTES(UNSUBSCRIBED), add_unsubscribed, automatic, automatic->err);
    }
    for (size_t i = 0; i < automatic->unsubscribed.count; i++) {
        if (ph_uuid_eq(&automatic->unsubscribed.items[i], &mailbox->id)) {
            return result;
        }
    }
    struct ph_buf name = PH_BUF(SIZE_MAX);
    ph_other_users_put(&name, mailbox->user, mailbox->name);
    result = result == PH_OK ? automatic->reader->each(ph_buf_view(&name), automatic->reader->ctx) : result;
    ph_buf_fini(&name);
    return result;
}

int ph_subscription_list(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_bytes user,
                         int (*each)(struct ph_bytes name, void *ctx), void *ctx, struct ph_error *err)
{
    struct reader reader = {has_james_rows(mailboxes), user, each, ctx};
    int result = ph_rights_check_owner(access, user, err);
    result = result == PH_OK
                 ? ph_store_subscription_list(ph_mailboxes_db(mailboxes), user, take_row, &reader, err)
                 : result;
    if (result == PH_OK && !access->is_administrator && ph_mailboxes_account_states(mailboxes) != NULL &&
        (ph_account_state_is_used(ph_mailboxes_account_states(mailboxes), PH_ACCOUNT_SHARED) ||
         ph_account_state_is_used(ph_mailboxes_account_states(mailboxes), PH_RULE_DEPUTY))) {
        struct automatic automatic = {.mailboxes = mailboxes, .reader = &reader, .err = err};
        result = ph_mailbox_list_shared(mailboxes, access, list_automatic, &automatic, err);
        ph_array_fini(&automatic.unsubscribed);
    }
    return result;
}
