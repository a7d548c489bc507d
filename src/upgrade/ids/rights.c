/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Converts ACL entries, subscriptions and quota limits. Each row is written under its new key before the old one is removed. A row
 * that already has the new key is kept.
 */
#include "mailbox/acl/rights.h"
#include "admin/core/operations.h"
#include "base/array.h"
#include "base/local.h"
#include "db/statement_ids.h"
#include "mailbox/acl/group_rights.h"
#include "mailbox/acl/makers.h"
#include "mailbox/acl/other_users.h"
#include "mailbox/caps.h"
#include "store/account/james_limit.h"
#include "store/account/mapping.h"
#include "store/account/user.h"
#include "store/mailbox/acl.h"
#include "store/mailbox/subscription.h"
#include "upgrade/ids/table.h"
#include "upgrade/walk.h"

struct conversion {
    const struct ph_upgrade_ids *ids;
    struct ph_db *db;
    struct ph_error *err;
    bool marks_makers; /* only the second pass has the final ids */
};

/* ---- ACL entries ---- */

struct acl {
    struct ph_arena arena;
    PH_ARRAY(struct ph_acl_row) rows;
};

static void acl_fini(struct acl *acl)
{
    ph_array_fini(&acl->rows);
    ph_arena_fini(&acl->arena);
}

static int add_entry(const struct ph_acl_row *row, void *ctx)
{
    struct acl *acl = ctx;
    const struct ph_acl_row copy = {ph_arena_bytes(&acl->arena, row->identifier),
                                    row->rights.ptr == NULL ? row->rights
                                                            : ph_arena_bytes(&acl->arena, row->rights)};
    ph_array_push(&acl->rows, copy);
    return PH_OK;
}

static int read_acl(const struct conversion *c, const struct ph_uuid *mailbox, struct acl *out_acl)
{
    ph_arena_init(&out_acl->arena, 0);
    return ph_store_acl_list(c->db, mailbox, add_entry, out_acl, c->err);
}

/* Returns IDENTIFIER without its sign and the prefix of a group. */
static struct ph_bytes holder_in(struct ph_bytes identifier)
{
    struct ph_bytes holder = ph_bytes_from(identifier, ph_bytes_starts(identifier, PH_BYTES("-")) ? 1 : 0);
    (void)ph_acl_is_group(identifier, &holder);
    return holder;
}

static struct ph_bytes convert_holder(const struct conversion *c, struct ph_bytes identifier,
                                      struct ph_arena *arena)
{
    struct ph_bytes group;
    return ph_acl_is_group(identifier, &group) ? ph_upgrade_holder_text(c->ids, group, arena)
                                               : ph_upgrade_id_text(c->ids, holder_in(identifier), arena);
}

/* An entry that is already at TO is written again, because a killed run may not have written its row of the index. */
static int move_entry(const struct conversion *c, const struct ph_uuid *mailbox, const struct ph_acl_row *old,
                      struct ph_bytes to)
{
    PH_LOCAL(acl_fini) struct acl acl = {0};
    struct ph_bytes was = {0};
    struct ph_plan plan;
    PH_TRY(read_acl(c, mailbox, &acl));
    for (size_t i = 0; i < acl.rows.count; i++) {
        was = ph_bytes_eq(acl.rows.items[i].identifier, to) ? acl.rows.items[i].rights : was;
    }
    const struct ph_acl_row row = {to, was.len > 0 ? was : old->rights};
    if (row.rights.len > 0) {
        ph_plan_init(&plan, &acl.arena);
        ph_store_acl_put(&plan, mailbox, &row, was);
        const int result = ph_db_apply(c->db, &plan, c->err);
        PH_TRY(result == PH_ECONFLICT ? PH_OK : result); /* the mailbox was deleted */
    }
    ph_plan_init(&plan, &acl.arena);
    ph_store_acl_remove(&plan, mailbox, old->identifier);
    return ph_db_apply(c->db, &plan, c->err);
}

static int stop_at_first(const struct ph_mapping_row *row, struct ph_arena *arena, void *ctx)
{
    (void)row;
    (void)arena;
    (void)ctx;
    return 1;
}

/* Returns PH_ENOTFOUND if no user, or with IS_GROUP no mapping, is stored under TEXT. */
static int find_holder(const struct conversion *c, struct ph_bytes text, bool is_group)
{
    if (!is_group) {
        return ph_store_user_check(c->db, ph_id_stored(text), c->err);
    }
    const int result = ph_store_mapping_each(c->db, text, stop_at_first, NULL, c->err);
    return result == 1 ? PH_OK : result == PH_OK ? PH_ENOTFOUND : result;
}

/* The holder's own rows may or may not have been converted. The entry stays, because a directory may know the address. */
static int report_if_unknown(const struct conversion *c, const struct ph_mailbox *mailbox,
                             struct ph_bytes identifier, struct ph_arena *arena)
{
    const struct ph_bytes holder = holder_in(identifier);
    const struct ph_bytes id = convert_holder(c, identifier, arena);
    struct ph_bytes group;
    const bool is_group = ph_acl_is_group(identifier, &group);
    if (ph_bytes_find(holder, '@') == holder.len) {
        return PH_OK; /* "anyone" */
    }
    int result = find_holder(c, id, is_group);
    result = result == PH_ENOTFOUND && !ph_bytes_eq(id, holder) ? find_holder(c, holder, is_group) : result;
    if (result != PH_ENOTFOUND) {
        return result;
    }
    const struct ph_bytes owner = mailbox->user.text;
    const struct ph_bytes first = ph_id_first_address(owner);
    /* The owner is in the first pass's form, which may have a mark. */
    const struct ph_id owner_id = ph_id_stored(owner.len == first.len + 1 ? first : owner);
    ph_upgrade_say(c->ids->upgrade->report,
                   "%s: the mailbox %s has rights for %s, but the store has no such %s",
                   ph_arena_strdup(arena, ph_id_address(c->ids->states, owner_id)),
                   ph_arena_strdup(arena, mailbox->name), ph_arena_strdup(arena, ph_id_first_address(holder)),
                   is_group ? "group" : "user");
    return PH_OK;
}

static bool lets_share(const struct ph_acl_row *row)
{
    return !ph_bytes_starts(row->identifier, PH_BYTES("-")) &&
           (ph_rights_of_row(row->rights) & PH_RIGHT_ADMINISTER) != 0;
}

static int mark_unknown_maker(const struct conversion *c, const struct ph_mailbox *mailbox,
                              struct ph_bytes stored, struct ph_arena *arena)
{
    struct ph_account_states *states = c->ids->states;
    const struct ph_bytes name = ph_makers_name(mailbox->user, &mailbox->id, stored, arena);
    if (ph_bytes_starts(stored, PH_BYTES("-")) || ph_makers_get(states, name, arena).len > 0) {
        return PH_OK;
    }
    struct ph_plan plan;
    ph_plan_init(&plan, arena);
    ph_upgrade_set_state(c->ids, &plan, PH_RULE_AUTHOR, name,
                         ph_makers_of_user(states, PH_MAKER_UNKNOWN, arena));
    return ph_db_apply(c->db, &plan, c->err);
}

/* A MAILBOX without a name gets no report and no makers. */
static int convert_acl(const struct ph_mailbox *mailbox, void *ctx)
{
    const struct conversion *c = ctx;
    PH_LOCAL(acl_fini) struct acl acl = {0};
    PH_TRY(read_acl(c, &mailbox->id, &acl));
    size_t sharers = 0;
    for (size_t i = 0; i < acl.rows.count; i++) {
        sharers += lets_share(&acl.rows.items[i]) ? 1 : 0;
    }
    for (size_t i = 0; i < acl.rows.count; i++) {
        const struct ph_acl_row *row = &acl.rows.items[i];
        const struct ph_bytes holder = holder_in(row->identifier);
        const struct ph_bytes id = convert_holder(c, row->identifier, &acl.arena);
        if (c->ids->is_first_pass && mailbox->name.len > 0) {
            PH_TRY(report_if_unknown(c, mailbox, row->identifier, &acl.arena));
        }
        const struct ph_bytes to =
            ph_bytes_str(ph_arena_printf(&acl.arena, "%.*s%s", (int)(row->identifier.len - holder.len),
                                         (const char *)row->identifier.ptr, ph_arena_strdup(&acl.arena, id)));
        PH_TRY(ph_bytes_eq(id, holder) ? PH_OK : move_entry(c, &mailbox->id, row, to));
        if (c->marks_makers && mailbox->name.len > 0 && sharers > (lets_share(row) ? 1U : 0U)) {
            PH_TRY(mark_unknown_maker(c, mailbox, to, &acl.arena));
        }
    }
    return PH_OK;
}

struct indexed {
    PH_ARRAY(struct ph_uuid) mailboxes;
};

static void indexed_fini(struct indexed *indexed)
{
    ph_array_fini(&indexed->mailboxes);
}

static int add_mailbox(const struct ph_uuid *mailbox, void *ctx)
{
    struct indexed *indexed = ctx;
    ph_array_push(&indexed->mailboxes, *mailbox);
    return PH_OK;
}

static int take_mailboxes(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    (void)index;
    return ph_store_acl_mailboxes_take(rows, add_mailbox, ctx, err);
}

/* Finds by the index the entries for FROM on mailboxes that have lost their path, which a repair can give back. */
static int convert_indexed(struct conversion *c, struct ph_id from)
{
    static const char *const prefixes[] = {"", "-", PH_ACL_GROUP, "-" PH_ACL_GROUP};
    enum { COUNT = sizeof prefixes / sizeof prefixes[0] };
    PH_LOCAL_ARENA(arena);
    PH_LOCAL(indexed_fini) struct indexed indexed = {0};
    struct ph_value params[COUNT][1];
    struct ph_db_read reads[COUNT];
    for (size_t i = 0; i < COUNT; i++) {
        const char *identifier =
            ph_arena_printf(&arena, "%s%s", prefixes[i], ph_arena_strdup(&arena, from.text));
        reads[i] = ph_store_acl_mailboxes_read(ph_bytes_str(identifier), params[i]);
    }
    PH_TRY(ph_db_query_each(c->db, reads, COUNT, NULL, take_mailboxes, &indexed, c->err));
    for (size_t i = 0; i < indexed.mailboxes.count; i++) {
        PH_TRY(convert_acl(&(struct ph_mailbox){.id = indexed.mailboxes.items[i]}, c));
    }
    return PH_OK;
}

/* ---- Subscriptions ---- */

struct subscription {
    struct ph_id user;
    struct ph_bytes name;
};

struct subscriptions {
    PH_ARRAY(struct subscription) list;
};

static void subscriptions_fini(struct subscriptions *subscriptions)
{
    ph_array_fini(&subscriptions->list);
}

static struct subscription converted(const struct conversion *c, struct subscription old,
                                     struct ph_arena *arena)
{
    struct subscription row = {ph_id_stored(ph_upgrade_id_text(c->ids, old.user.text, arena)), old.name};
    struct ph_bytes owner;
    struct ph_bytes inner;
    ph_other_users_parse(old.user.text, old.name, arena, &owner, &inner);
    if (inner.len != old.name.len) {
        row.name = ph_other_users_replace(old.name, ph_upgrade_id_text(c->ids, owner, arena), arena);
    }
    return row;
}

/* Collects, in ARENA, the rows that change. */
static int find_subscriptions(const struct conversion *c, struct ph_arena *arena, struct subscriptions *found)
{
    PH_LOCAL_ARENA(scratch);
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    PH_TRY(ph_db_query_values(c->db, PH_STMT_MIGRATE_SUBSCRIPTIONS, NULL, 0, &rows, c->err));
    int result;
    while ((result = ph_rows_next(rows, c->err)) == 1) {
        struct subscription old;
        if (!ph_row_bytes(rows, 0, &old.user.text) || !ph_row_bytes(rows, 1, &old.name)) {
            continue;
        }
        ph_arena_reset(&scratch);
        const struct subscription row = converted(c, old, &scratch);
        if (!ph_id_eq(row.user, old.user) || !ph_bytes_eq(row.name, old.name)) {
            old = (struct subscription){ph_id_copy(arena, old.user), ph_arena_bytes(arena, old.name)};
            ph_array_push(&found->list, old);
        }
    }
    return result;
}

static int convert_subscriptions(const struct conversion *c)
{
    enum { ROWS_PER_PLAN = 64 };
    PH_LOCAL_ARENA(arena);
    PH_LOCAL(subscriptions_fini) struct subscriptions found = {0};
    PH_TRY(find_subscriptions(c, &arena, &found));
    for (size_t i = 0; i < found.list.count;) {
        PH_LOCAL_ARENA(plan_arena);
        struct ph_plan plan;
        ph_plan_init(&plan, &plan_arena);
        for (const size_t end = i + ROWS_PER_PLAN; i < end && i < found.list.count; i++) {
            const struct subscription old = found.list.items[i];
            const struct subscription row = converted(c, old, &plan_arena);
            ph_store_subscription_add(&plan, row.user, row.name);
            ph_store_subscription_remove(&plan, old.user, old.name);
        }
        PH_TRY(ph_db_apply(c->db, &plan, c->err));
    }
    return PH_OK;
}

/* ---- Quota limits ---- */

static int move_limits(const struct conversion *c, const struct ph_upgrade_move *move)
{
    struct ph_quota_limits old[PH_QUOTA_SCOPE_COUNT];
    struct ph_quota_limits present[PH_QUOTA_SCOPE_COUNT];
    const struct ph_quota_limits *own = &old[PH_QUOTA_USER];
    PH_TRY(ph_store_quota_limits_get(c->db, move->from, PH_BYTES(""), old, c->err));
    if (!own->is_set[PH_QUOTA_MESSAGES] && !own->is_set[PH_QUOTA_OCTETS]) {
        return PH_OK;
    }
    PH_TRY(ph_store_quota_limits_get(c->db, move->to, PH_BYTES(""), present, c->err));
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    for (unsigned type = 0; type < PH_QUOTA_TYPE_COUNT; type++) {
        if (own->is_set[type] && !present[PH_QUOTA_USER].is_set[type]) {
            ph_store_limit_set(c->db, &plan, PH_QUOTA_USER, move->to.text, type, &own->max[type]);
        }
        if (own->is_set[type]) {
            ph_store_limit_set(c->db, &plan, PH_QUOTA_USER, move->from.text, type, NULL);
        }
    }
    return ph_db_apply(c->db, &plan, c->err);
}

int ph_upgrade_ids_of_rights(const struct ph_upgrade_ids *ids, struct ph_error *err)
{
    const bool is_read_only = ph_mailboxes_caps(ids->upgrade->admin->mailboxes)->acl_is_read_only;
    struct conversion c = {ids, ids->upgrade->admin->db, err, !ids->is_first_pass && !is_read_only};
    /* James's lists are its own, and its users may be in a directory that only James knows. */
    if (is_read_only && ids->move_count == 0) {
        return PH_OK;
    }
    PH_TRY(ph_upgrade_each_mailbox(c.db, convert_acl, &c, err));
    for (size_t i = 0; i < ids->move_count; i++) {
        PH_TRY(convert_indexed(&c, ids->moves[i].from));
        PH_TRY(move_limits(&c, &ids->moves[i]));
    }
    return ids->move_count > 0 ? convert_subscriptions(&c) : PH_OK;
}
