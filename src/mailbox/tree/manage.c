/* SPDX-License-Identifier: Apache-2.0 */
/* Renaming mailboxes, and who may create one where. */
#include "mailbox/tree/manage.h"

#include <stdlib.h>

#include "base/mem.h"
#include "mailbox/acl/acl.h"
#include "mailbox/acl/shares.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/message/copy.h"
#include "mailbox/name.h"
#include "mailbox/news.h"
#include "mailbox/tree/catalog.h"
#include "mailbox/tree/name_locks.h"
#include "mailbox/tree/notes.h"
#include "mailbox/tree/spelling.h"

int ph_mailbox_open_made(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                         struct ph_bytes name, struct ph_arena *arena, struct ph_mailbox *out_mailbox,
                         struct ph_error *err)
{
    struct ph_bytes canonical;
    struct ph_mailbox_row row;
    bool exists = true;
    int result = ph_mailbox_name_resolve(mailboxes, user, name, arena, &canonical, err);
    if (result == PH_OK) {
        result = ph_rights_find_now(mailboxes, access, user, canonical, 0, &row, &exists, err);
    }
    if (result == PH_OK && exists) {
        *out_mailbox = (struct ph_mailbox){row.id, ph_id_copy(arena, user), canonical, row.uid_validity};
        return PH_OK;
    }
    if (result == PH_OK) {
        result = ph_mailbox_create(mailboxes, access, user, canonical, err);
        result = result == PH_ECONFLICT ? PH_OK : result; /* a delivery was faster */
    }
    return result == PH_OK ? ph_mailbox_open(mailboxes, access, user, canonical, arena, out_mailbox, err)
                           : result;
}

/* ---- Renaming ---- */

struct renaming {
    struct ph_mailboxes *mailboxes;
    struct ph_arena arena;
    struct ph_plan plan;
    struct ph_id user;
    struct ph_bytes from;
    struct ph_bytes to;
    struct ph_mailbox_row *old; /* of each mailbox that moves */
    size_t count;
    size_t capacity;
    bool has_from;
    bool has_to;
};

/* NAME is BASE, or lies below it. */
static bool is_within(struct ph_bytes name, struct ph_bytes base)
{
    return ph_bytes_starts(name, base) &&
           (name.len == base.len || name.ptr[base.len] == PH_MAILBOX_DELIMITER);
}

static int collect(const struct ph_mailbox_row *row, void *ctx)
{
    struct renaming *renaming = ctx;
    renaming->has_to |= ph_bytes_eq(row->name, renaming->to);
    if (!is_within(row->name, renaming->from)) {
        return 0;
    }
    if (renaming->count == renaming->capacity) {
        renaming->capacity = renaming->capacity == 0 ? 16 : renaming->capacity * 2;
        renaming->old = ph_realloc(renaming->old, renaming->capacity * sizeof renaming->old[0]);
    }
    struct ph_mailbox_row *copy = &renaming->old[renaming->count++];
    *copy = *row;
    copy->user = renaming->user;
    copy->name = ph_arena_bytes(&renaming->arena, row->name);
    renaming->has_from |= row->name.len == renaming->from.len;
    return 0;
}

static int add_one(struct renaming *renaming, const struct ph_mailbox_row *old, struct ph_error *err)
{
    struct ph_mailbox_row new = *old;
    struct ph_bytes tail = ph_bytes_from(old->name, renaming->from.len);
    char *name =
        ph_arena_printf(&renaming->arena, "%.*s%.*s", (int)renaming->to.len, (const char *)renaming->to.ptr,
                        (int)tail.len, tail.len == 0 ? "" : (const char *)tail.ptr);
    int result = ph_mailbox_name_canonical(ph_bytes_str(name), &renaming->arena, &new.name, err);
    if (result == PH_OK) {
        ph_catalog_rename(renaming->mailboxes, old, &new, &renaming->plan);
        ph_note_moved(renaming->mailboxes, renaming->user, &old->id, &renaming->plan);
        result = ph_note_name_change(renaming->mailboxes, renaming->user, &old->id, old->name, new.name,
                                     &renaming->plan, err);
    }
    return result;
}

static int rename_all(struct renaming *renaming, const struct ph_access *access, struct ph_error *err)
{
    struct ph_db *db = renaming->mailboxes->db;
    int result = ph_catalog_list(renaming->mailboxes, renaming->user, collect, renaming, err);
    /* A level that is not a mailbox (\Noselect) has no ACL, so only the owner can rename it. */
    bool is_own_level = renaming->count > 0 && ph_rights_are_owners(access, renaming->user);
    if (result == PH_OK && !renaming->has_from && !is_own_level) {
        result = ph_fail(err, PH_ENOTFOUND, "no such mailbox to rename");
    }
    if (result == PH_OK && !renaming->has_from && renaming->has_to) {
        result = ph_fail(err, PH_ECONFLICT, "a mailbox with the new name already exists");
    }
    for (size_t i = 0; result == PH_OK && i < renaming->count; i++) {
        result = add_one(renaming, &renaming->old[i], err);
    }
    if (result != PH_OK) {
        return result;
    }
    for (size_t i = 0; i < renaming->count; i++) {
        ph_path_cache_drop(renaming->mailboxes->paths, &renaming->old[i]);
    }
    ph_news_named(renaming->mailboxes, &renaming->plan, renaming->user,
                  &(struct ph_feed_name){PH_FEED_RENAMED, renaming->to, renaming->from});
    result = ph_db_apply(db, &renaming->plan, err);
    for (size_t i = 0; i < renaming->count; i++) {
        ph_path_cache_drop(renaming->mailboxes->paths, &renaming->old[i]);
    }
    ph_shares_forget(renaming->mailboxes);
    if (result ==
        PH_OK) { /* another server may have renamed or deleted it meanwhile; after a failure, the next listing sees that */
        (void)!ph_catalog_settle(renaming->mailboxes, renaming->user, NULL, &(struct ph_error){0});
    }
    return result;
}

/* Others need the right to delete FROM, and to create where it goes. */
static int check_rename(struct renaming *renaming, const struct ph_access *access, struct ph_error *err)
{
    struct ph_mailbox_row row;
    struct ph_uuid parent;
    bool exists;
    if (ph_rights_are_owners(access, renaming->user)) {
        return PH_OK;
    }
    int result = ph_rights_find_now(renaming->mailboxes, access, renaming->user, renaming->from,
                                    PH_RIGHT_DELETE_MAILBOX, &row, &exists, err);
    if (result == PH_OK && ph_mailbox_name_is_inbox(renaming->from)) {
        result = ph_fail(err, PH_EDENIED, "only the owner can rename INBOX");
    }
    return result == PH_OK ? ph_mailbox_check_parent(renaming->mailboxes, access, renaming->user,
                                                     renaming->to, &parent, &exists, err)
                           : result;
}

/* ---- INBOX ---- */

struct id_list {
    struct ph_uuid *ids;
    size_t count;
    size_t capacity;
};

static int add_id(const struct ph_message *message, void *ctx)
{
    struct id_list *list = ctx;
    if (list->count == list->capacity) {
        list->capacity = list->capacity == 0 ? 256 : list->capacity * 2;
        list->ids = ph_realloc(list->ids, list->capacity * sizeof list->ids[0]);
    }
    list->ids[list->count++] = message->id;
    return 0;
}

static int empty_inbox_into(struct renaming *renaming, const struct ph_access *access, struct ph_error *err)
{
    struct ph_mailbox inbox;
    struct ph_mailbox to;
    struct id_list list = {0};
    size_t moved = 0;
    int result = ph_mailbox_create(renaming->mailboxes, access, renaming->user, renaming->to, err);
    if (result == PH_OK) {
        result = ph_mailbox_open(renaming->mailboxes, access, renaming->user, renaming->from,
                                 &renaming->arena, &inbox, err);
    }
    if (result == PH_OK) {
        result = ph_mailbox_open(renaming->mailboxes, access, renaming->user, renaming->to, &renaming->arena,
                                 &to, err);
    }
    if (result == PH_OK) {
        result = ph_metadata_copy(renaming->mailboxes, &inbox.id, &to.id, err); /* RFC 5464 section 4.1 */
    }
    if (result == PH_OK) {
        result = ph_message_list(renaming->mailboxes, access, &inbox, add_id, &list, err);
    }
    if (result == PH_OK && list.count > 0) {
        result = ph_message_move(renaming->mailboxes, access, &inbox, list.ids, list.count, &to, &moved, err);
    }
    free(list.ids);
    return result;
}

int ph_mailbox_rename(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                      struct ph_bytes from, struct ph_bytes to, struct ph_error *err)
{
    struct renaming renaming = {.mailboxes = mailboxes, .user = user};
    ph_arena_init(&renaming.arena, 0);
    ph_plan_init(&renaming.plan, &renaming.arena);
    int result = ph_mailbox_name_resolve(mailboxes, user, from, &renaming.arena, &renaming.from, err);
    if (result == PH_OK) {
        result = ph_mailbox_name_resolve(mailboxes, user, to, &renaming.arena, &renaming.to, err);
    }
    result = result == PH_OK ? ph_mailbox_name_check_new(renaming.to, err) : result;
    if (result == PH_OK) {
        result = check_rename(&renaming, access, err);
    }
    if (result == PH_OK && ph_mailbox_name_is_inbox(renaming.to)) {
        result = ph_fail(err, PH_ECONFLICT, "INBOX already exists");
    }
    if (result == PH_OK && ph_bytes_eq(renaming.to, renaming.from)) {
        result = ph_fail(err, PH_ECONFLICT, "the mailbox already has this name");
    }
    if (result == PH_OK && ph_mailbox_name_is_inbox(renaming.from)) {
        result = empty_inbox_into(&renaming, access, err);
    } else if (result == PH_OK && is_within(renaming.to, renaming.from)) {
        result = ph_fail(err, PH_EINVALID, "a mailbox cannot be moved below itself");
    } else if (result == PH_OK) {
        ph_names_lock(mailboxes->name_locks, user);
        result = rename_all(&renaming, access, err);
        ph_names_unlock(mailboxes->name_locks, user);
    }
    free(renaming.old);
    ph_arena_fini(&renaming.arena);
    return result;
}

/* ---- Below which mailbox ---- */

struct levels {
    struct ph_mailbox_row *rows; /* the names above a mailbox's, the nearest first */
    size_t count;
    size_t nearest; /* of those that exist; count: none does */
};

static int take_level(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct levels *levels = ctx;
    int result = ph_store_mailbox_take(rows, &levels->rows[index], err);
    if (result == PH_OK && index < levels->nearest) {
        levels->nearest = index;
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

static int find_levels(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes name,
                       struct ph_arena *arena, struct levels *levels, struct ph_error *err)
{
    levels->rows = ph_arena_alloc(arena, (name.len / 2 + 2) * sizeof levels->rows[0]);
    for (size_t len = name.len; len-- > 1;) {
        if (name.ptr[len] == PH_MAILBOX_DELIMITER) {
            levels->rows[levels->count++] =
                (struct ph_mailbox_row){.user = user, .name = ph_bytes_first(name, len)};
        }
    }
    if (ph_acl_is_shared_account(mailboxes, user)) {
        levels->rows[levels->count++] = (struct ph_mailbox_row){.user = user, .name = PH_BYTES("INBOX")};
    }
    struct ph_db_read *reads = ph_arena_alloc(arena, (levels->count + 1) * sizeof *reads);
    struct ph_value *params = ph_arena_alloc(arena, (levels->count + 1) * 2 * sizeof *params);
    for (size_t i = 0; i < levels->count; i++) {
        reads[i] = ph_store_mailbox_read(&levels->rows[i], params + 2 * i);
    }
    levels->nearest = levels->count;
    return levels->count == 0
               ? PH_OK
               : ph_db_query_each(mailboxes->db, reads, levels->count, NULL, take_level, levels, err);
}

/* Whether OTHER, who is not the owner, may make something below one of these: known without a look at what is there. */
static int check_some_level(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                            struct ph_bytes name, struct ph_error *err)
{
    for (size_t len = name.len; len-- > 0;) {
        struct ph_mailbox_row row;
        bool exists;
        if (len == 0 ? !ph_acl_is_shared_account(mailboxes, user) : name.ptr[len] != PH_MAILBOX_DELIMITER) {
            continue;
        }
        const struct ph_bytes level = len == 0 ? PH_BYTES("INBOX") : ph_bytes_first(name, len);
        int result = ph_rights_find(mailboxes, access, user, level, PH_RIGHT_CREATE, &row, &exists, err);
        if (result != PH_ENOTFOUND && result != PH_EDENIED) {
            return result;
        }
    }
    const struct ph_bytes other = ph_owner_address(mailboxes, access->user);
    const struct ph_bytes owner = ph_owner_address(mailboxes, user);
    return ph_fail(err, PH_EDENIED, "%.*s does not have permission to create this mailbox for %.*s",
                   (int)other.len, (const char *)other.ptr, (int)owner.len, (const char *)owner.ptr);
}

int ph_mailbox_check_parent(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                            struct ph_bytes name, struct ph_uuid *out_parent, bool *out_has_parent,
                            struct ph_error *err)
{
    bool is_owner = ph_rights_are_owners(access, user);
    struct levels levels = {0};
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    *out_has_parent = false;
    int result = is_owner ? PH_OK : check_some_level(mailboxes, access, user, name, err);
    if (result == PH_OK) {
        result = find_levels(mailboxes, user, name, &arena, &levels, err);
    }
    if (result == PH_OK && levels.nearest < levels.count) {
        const struct ph_mailbox_row *row = &levels.rows[levels.nearest];
        const struct ph_mailbox parent = {row->id, row->user, row->name, row->uid_validity};
        *out_parent = row->id;
        *out_has_parent = true;
        result = ph_rights_check(mailboxes, access, &parent, PH_RIGHT_CREATE, err);
    } else if (result == PH_OK && !is_owner) {
        result = ph_fail(err, PH_EDENIED, "the parent mailbox no longer exists");
    }
    ph_arena_fini(&arena);
    return result == PH_ENOTFOUND ? ph_fail(err, PH_EDENIED, "no right to create mailboxes there") : result;
}
