/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/acl/group_rights.h"

#include "account/account_state.h"
#include "account/ids.h"
#include "account/mapping/groups.h"
#include "base/array.h"
#include "base/local.h"
#include "mailbox/mailbox-private.h"
#include "store/mailbox/acl.h"

bool ph_acl_is_group(struct ph_bytes identifier, struct ph_bytes *out_group)
{
    identifier = ph_bytes_from(identifier, ph_bytes_starts(identifier, PH_BYTES("-")) ? 1 : 0);
    if (!ph_bytes_starts(identifier, PH_BYTES(PH_ACL_GROUP))) {
        return false;
    }
    *out_group = ph_bytes_from(identifier, sizeof PH_ACL_GROUP - 1);
    return true;
}

struct ph_bytes ph_acl_group(const char *sign, struct ph_id group, struct ph_arena *arena)
{
    return ph_bytes_str(
        ph_arena_printf(arena, "%s" PH_ACL_GROUP "%s", sign, ph_arena_strdup(arena, group.text)));
}

/* ---- The groups that have entries ---- */

struct listing {
    struct ph_arena *arena;
    struct ph_membership *first;
};

static void add_group(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    struct listing *listing = ctx;
    struct ph_membership *item = ph_arena_alloc(listing->arena, sizeof *item);
    (void)value;
    *item =
        (struct ph_membership){listing->first, ph_id_copy(listing->arena, ph_id_stored(name)), .gives = true};
    listing->first = item;
}

struct ph_membership *ph_granted_groups(struct ph_mailboxes *mailboxes, struct ph_arena *arena)
{
    struct ph_account_states *states = ph_mailboxes_account_states(mailboxes);
    struct listing listing = {.arena = arena};
    if (states != NULL) {
        ph_account_state_each(states, PH_ACCOUNT_GRANTED_GROUP, PH_BYTES(""), add_group, &listing);
    }
    for (struct ph_membership **link = &listing.first; *link != NULL;) {
        if (ph_id_is_current(states, (*link)->group)) {
            link = &(*link)->next;
        } else {
            *link = (*link)->next;
        }
    }
    return listing.first;
}

static bool is_recorded(struct ph_mailboxes *mailboxes, struct ph_id group)
{
    return ph_account_state_get(ph_mailboxes_account_states(mailboxes), PH_ACCOUNT_GRANTED_GROUP, group.text,
                                NULL, NULL);
}

int ph_granted_group_add(struct ph_mailboxes *mailboxes, struct ph_id group, struct ph_error *err)
{
    return is_recorded(mailboxes, group)
               ? PH_OK
               : ph_account_state_set(ph_mailboxes_account_states(mailboxes), PH_ACCOUNT_GRANTED_GROUP,
                                      group.text, PH_BYTES("1"), err);
}

static int note_entry(const struct ph_uuid *mailbox, void *has_entry)
{
    (void)mailbox;
    *(bool *)has_entry = true;
    return 1;
}

static int find_row(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    const int result = ph_store_acl_mailboxes_take(rows, note_entry, ctx, err);
    (void)index;
    return result == 1 ? PH_OK : result;
}

/* Returns PH_ENOTFOUND if no mailbox has a positive or a negative entry for GROUP. */
static int find_entry(struct ph_mailboxes *mailboxes, struct ph_id group, struct ph_error *err)
{
    PH_LOCAL_BUF(negative, SIZE_MAX);
    struct ph_value params[2][1];
    bool has_entry = false;
    ph_buf_str(&negative, "-" PH_ACL_GROUP);
    ph_buf_bytes(&negative, group.text);
    const struct ph_db_read reads[] = {
        ph_store_acl_mailboxes_read(ph_bytes_from(ph_buf_view(&negative), 1), params[0]),
        ph_store_acl_mailboxes_read(ph_buf_view(&negative), params[1])};
    const int result = ph_db_query_each(mailboxes->db, reads, 2, NULL, find_row, &has_entry, err);
    return result != PH_OK || has_entry ? result : PH_ENOTFOUND;
}

static int read_mailbox(struct ph_mailboxes *mailboxes, struct ph_arena *arena, struct ph_mailbox_row *row,
                        struct ph_error *err)
{
    struct ph_value params[1];
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    const struct ph_db_read read = ph_store_mailbox_by_id_read(&row->id, params);
    PH_TRY(ph_db_query_values(mailboxes->db, read.stmt, params, 1, &rows, err));
    return ph_store_mailbox_by_id_take(rows, arena, row, err);
}

struct ids {
    PH_ARRAY(struct ph_uuid) list;
};

static int take_id(const struct ph_uuid *mailbox, void *ctx)
{
    struct ids *ids = ctx;
    ph_array_push(&ids->list, *mailbox);
    return PH_OK;
}

static int take_ids(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    (void)index;
    return ph_store_acl_mailboxes_take(rows, take_id, ctx, err);
}

int ph_granted_mailboxes(struct ph_mailboxes *mailboxes, struct ph_bytes stored,
                         int (*each)(const struct ph_mailbox_row *row, void *ctx), void *ctx,
                         struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_value params[1];
    struct ids ids = {0};
    const struct ph_db_read read = ph_store_acl_mailboxes_read(stored, params);
    int result = ph_db_query_each(mailboxes->db, &read, 1, NULL, take_ids, &ids, err);
    for (size_t i = 0; result == PH_OK && i < ids.list.count; i++) {
        struct ph_mailbox_row row = {.id = ids.list.items[i]};
        result = read_mailbox(mailboxes, &arena, &row, err);
        result = result == PH_OK ? each(&row, ctx) : result == PH_ENOTFOUND ? PH_OK : result;
    }
    ph_array_fini(&ids.list);
    return result;
}

struct owners {
    void (*each)(struct ph_id user, void *ctx);
    void *ctx;
};

static int pass_owner(const struct ph_mailbox_row *row, void *ctx)
{
    const struct owners *owners = ctx;
    owners->each(row->user, owners->ctx);
    return PH_OK;
}

int ph_granted_group_owners(struct ph_mailboxes *mailboxes, struct ph_id group,
                            void (*each)(struct ph_id user, void *ctx), void *ctx, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    return is_recorded(mailboxes, group) ? ph_granted_mailboxes(mailboxes, ph_acl_group("", group, &arena),
                                                                pass_owner, &(struct owners){each, ctx}, err)
                                         : PH_OK;
}

static int prune(struct ph_mailboxes *mailboxes, struct ph_id group, struct ph_error *err)
{
    const int result = find_entry(mailboxes, group, err);
    if (result != PH_ENOTFOUND) {
        return result;
    }
    PH_TRY(ph_account_state_set(ph_mailboxes_account_states(mailboxes), PH_ACCOUNT_GRANTED_GROUP, group.text,
                                PH_BYTES(""), err));
    /* A concurrent grant may have seen the record just before it was removed. */
    return find_entry(mailboxes, group, err) != PH_ENOTFOUND ? ph_granted_group_add(mailboxes, group, err)
                                                             : PH_OK;
}

int ph_granted_groups_prune(struct ph_mailboxes *mailboxes, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    if (mailboxes->caps.writes_arrive_late) {
        return PH_OK;
    }
    for (const struct ph_membership *item = ph_granted_groups(mailboxes, &arena); item != NULL;
         item = item->next) {
        PH_TRY(prune(mailboxes, item->group, err));
    }
    return PH_OK;
}

/* ---- The groups of a user ---- */

struct ph_membership *ph_memberships_read(struct ph_mailboxes *mailboxes, struct ph_id user,
                                          struct ph_arena *arena)
{
    struct ph_membership *first = ph_granted_groups(mailboxes, arena);
    for (struct ph_membership **link = &first; *link != NULL;) {
        struct ph_membership *item = *link;
        struct ph_error cause = {0};
        const int result = ph_group_has_member(mailboxes->accounts, item->group, user, &cause);
        item->gives = result == PH_OK;
        item->takes = result != PH_ENOTFOUND;
        if (item->takes) {
            link = &item->next;
        } else {
            *link = item->next;
        }
    }
    return first;
}

uint64_t ph_memberships_mark(struct ph_mailboxes *mailboxes)
{
    struct ph_account_states *states = ph_mailboxes_account_states(mailboxes);
    return states != NULL && (ph_account_state_is_used(states, PH_ACCOUNT_GRANTED_GROUP) ||
                              ph_account_state_is_used(states, PH_RULE_DEPUTY))
               ? ph_groups_mark(mailboxes->accounts)
               : 0;
}
