/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/tree/subscriptions.h"

#include "account/account_state.h"
#include "account/deputies.h"
#include "account/records.h"
#include "base/array.h"
#include "base/local.h"
#include "mailbox/acl/acl.h"
#include "mailbox/acl/owners.h"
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

/* Followed by the id of a mailbox that an administrator has shared. It is stored with the owner's special uses. */
#define GRANTED "/granted/"

static bool has_james_rows(struct ph_mailboxes *mailboxes)
{
    return ph_mailboxes_caps(mailboxes)->has_james_names;
}

static struct ph_bytes james_row(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes name,
                                 struct ph_arena *arena)
{
    return ph_james_subscription_format(ph_owner_address(mailboxes, user), name, arena);
}

void ph_subscription_add(struct ph_mailboxes *mailboxes, struct ph_plan *plan, struct ph_id user,
                         struct ph_bytes name)
{
    const struct ph_bytes kept = ph_owners_keep(mailboxes, user, name, plan->arena);
    if (kept.len > 0) {
        ph_store_subscription_add(
            plan, user, has_james_rows(mailboxes) ? james_row(mailboxes, user, kept, plan->arena) : kept);
    }
}

/* A shared keyspace can have the name in James's form, in plain form, or in both. */
static void remove_rows(struct ph_mailboxes *mailboxes, struct ph_plan *plan, struct ph_id user,
                        struct ph_bytes name)
{
    const struct ph_bytes kept = ph_owners_keep(mailboxes, user, name, plan->arena);
    if (kept.len == 0) {
        return;
    }
    ph_store_subscription_remove(plan, user, kept);
    if (has_james_rows(mailboxes)) {
        ph_store_subscription_remove(plan, user, james_row(mailboxes, user, kept, plan->arena));
    }
}

/* The mailboxes that have a marker among one user's special uses. */
struct markers {
    const char *prefix;
    struct ph_arena *arena;
    struct ph_id user; /* whose markers were read last */
    PH_ARRAY(struct ph_uuid) ids;
};

static struct ph_bytes marker_of(const char *prefix, const struct ph_uuid *mailbox, struct ph_arena *arena)
{
    char text[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(mailbox, text);
    return ph_bytes_str(ph_arena_printf(arena, "%s%s", prefix, text));
}

static int add_marker(const struct ph_record_entry *entry, void *ctx)
{
    struct markers *markers = ctx;
    struct ph_uuid id;
    if (ph_uuid_parse(ph_bytes_from(entry->key, strlen(markers->prefix)), &id) == PH_OK) {
        ph_array_push(&markers->ids, id);
    }
    return PH_OK;
}

/* Returns PH_ENOTFOUND if USER has no marker for MAILBOX. */
static int find_marker(struct ph_mailboxes *mailboxes, struct markers *markers, struct ph_id user,
                       const struct ph_uuid *mailbox, struct ph_error *err)
{
    if (!ph_id_eq(markers->user, user)) {
        markers->user = ph_id_copy(markers->arena, user);
        markers->ids.count = 0;
        PH_TRY(ph_records_list(mailboxes->db, PH_RECORD_USES, user, ph_bytes_str(markers->prefix), add_marker,
                               markers, err));
    }
    for (size_t i = 0; i < markers->ids.count; i++) {
        if (ph_uuid_eq(&markers->ids.items[i], mailbox)) {
            return PH_OK;
        }
    }
    return PH_ENOTFOUND;
}

/* Returns PH_OK if another user's MAILBOX is subscribed for USER without a row, and PH_ENOTFOUND if it is not. */
static int check_automatic(struct ph_mailboxes *mailboxes, struct ph_id user,
                           const struct ph_mailbox *mailbox, struct markers *granted, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    if (ph_acl_is_shared_account(mailboxes, mailbox->user) ||
        (mailboxes->accounts != NULL &&
         ph_deputation_find(ph_deputations_of(mailboxes->accounts, user, &arena), mailbox->user) != NULL)) {
        return PH_OK;
    }
    return find_marker(mailboxes, granted, mailbox->user, &mailbox->id, err);
}

int ph_subscription_grant(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                          const struct ph_mailbox *mailbox, bool is_shared, struct ph_error *err)
{
    if (!access->is_administrator || ph_acl_is_shared_account(mailboxes, mailbox->user)) {
        return PH_OK;
    }
    if (!is_shared) {
        return ph_subscription_set(mailboxes, access, mailbox->user, mailbox->name, true, err);
    }
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    ph_record_put(&plan, PH_RECORD_USES, mailbox->user, marker_of(GRANTED, &mailbox->id, &arena),
                  PH_BYTES("1"));
    return ph_db_apply(mailboxes->db, &plan, err);
}

/* Adds the change to PLAN if NAME is one that USER has without a row. Returns PH_ENOTFOUND for any other name. */
static int set_automatic(struct ph_mailboxes *mailboxes, struct ph_plan *plan, struct ph_id user,
                         struct ph_bytes name, bool is_subscribed, struct ph_error *err)
{
    struct ph_id owner;
    struct ph_shares *shares;
    (void)ph_owners_parse(mailboxes, user, name, plan->arena, &owner, &name);
    if (ph_id_eq(owner, user)) {
        return PH_ENOTFOUND;
    }
    int result = ph_shares_get(mailboxes, user, &shares, err);
    if (result != PH_OK) {
        return result;
    }
    const struct ph_share *share = ph_shares_find_name(shares, owner, name);
    struct markers granted = {.prefix = GRANTED, .arena = plan->arena};
    result = share != NULL && (share->rights & PH_RIGHT_LOOKUP) != 0
                 ? check_automatic(mailboxes, user, &share->mailbox, &granted, err)
                 : PH_ENOTFOUND;
    if (result == PH_OK) {
        const struct ph_bytes key = marker_of(UNSUBSCRIBED, &share->mailbox.id, plan->arena);
        if (is_subscribed) {
            ph_record_remove(plan, PH_RECORD_USES, user, key);
        } else {
            ph_record_put(plan, PH_RECORD_USES, user, key, PH_BYTES("1"));
        }
    }
    ph_shares_unref(&shares);
    ph_array_fini(&granted.ids);
    return result;
}

int ph_subscription_set(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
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
    if (result == PH_OK && is_subscribed && ph_owners_keep(mailboxes, user, canonical, &arena).len == 0) {
        result = ph_fail(err, PH_EINVALID, "the name of another user's mailbox must contain a valid address");
    }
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
    struct ph_mailboxes *mailboxes;
    struct ph_id user;
    int (*each)(struct ph_bytes name, void *ctx);
    void *ctx;
};

static int take_row(struct ph_bytes row, void *ctx)
{
    const struct reader *reader = ctx;
    PH_LOCAL_ARENA(arena);
    if (has_james_rows(reader->mailboxes)) {
        row = ph_james_subscription_parse(ph_owner_address(reader->mailboxes, reader->user), row, &arena);
    }
    const struct ph_bytes name = ph_owners_show(reader->mailboxes, reader->user, row, &arena);
    return name.len == 0 ? PH_OK : reader->each(name, reader->ctx);
}

int ph_subscription_take(struct ph_mailboxes *mailboxes, struct ph_rows *rows, struct ph_id user,
                         int (*each)(struct ph_bytes name, void *ctx), void *ctx, struct ph_error *err)
{
    struct reader reader = {mailboxes, user, each, ctx};
    return ph_store_subscription_take(rows, take_row, &reader, err);
}

struct automatic {
    struct ph_mailboxes *mailboxes;
    const struct reader *reader;
    struct ph_error *err;
    struct markers granted;
    struct markers unsubscribed;
};

static int list_automatic(const struct ph_mailbox *mailbox, void *ctx)
{
    struct automatic *automatic = ctx;
    const struct ph_id user = automatic->reader->user;
    int result = check_automatic(automatic->mailboxes, user, mailbox, &automatic->granted, automatic->err);
    if (result != PH_OK) {
        return result == PH_ENOTFOUND ? PH_OK : result;
    }
    result = find_marker(automatic->mailboxes, &automatic->unsubscribed, user, &mailbox->id, automatic->err);
    if (result != PH_ENOTFOUND) {
        return result;
    }
    struct ph_buf name = PH_BUF(SIZE_MAX);
    ph_owners_put(automatic->mailboxes, &name, mailbox->user, mailbox->name);
    result = automatic->reader->each(ph_buf_view(&name), automatic->reader->ctx);
    ph_buf_fini(&name);
    return result;
}

int ph_subscription_list(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                         int (*each)(struct ph_bytes name, void *ctx), void *ctx, struct ph_error *err)
{
    struct reader reader = {mailboxes, user, each, ctx};
    int result = ph_rights_check_owner(access, user, err);
    result = result == PH_OK
                 ? ph_store_subscription_list(ph_mailboxes_db(mailboxes), user, take_row, &reader, err)
                 : result;
    if (result == PH_OK && !access->is_administrator) {
        PH_LOCAL_ARENA(arena);
        struct automatic automatic = {mailboxes,
                                      &reader,
                                      err,
                                      {.prefix = GRANTED, .arena = &arena},
                                      {.prefix = UNSUBSCRIBED, .arena = &arena}};
        result = ph_mailbox_list_shared(mailboxes, access, list_automatic, &automatic, err);
        ph_array_fini(&automatic.granted.ids);
        ph_array_fini(&automatic.unsubscribed.ids);
    }
    return result;
}
