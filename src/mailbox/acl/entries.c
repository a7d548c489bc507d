/* SPDX-License-Identifier: Apache-2.0 */
/* The part of mailbox/acl/acl.h that only reads: identifiers, lists, and what a lockdown holds. */
#include "mailbox/acl/acl-private.h"

#include <stdlib.h>

#include "account/epoch.h"
#include "account/old_names.h"
#include "account/user_name.h"
#include "base/array.h"
#include "base/local.h"
#include "base/mem.h"
#include "mailbox/acl/makers.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/name.h"
#include "mailbox/owner.h"
#include "mailbox/tree/spelling.h"

/* ---- Identifiers ---- */

int ph_acl_identifier(struct ph_bytes identifier, struct ph_bytes owner_address, struct ph_arena *arena,
                      struct ph_bytes *out_identifier, struct ph_error *err)
{
    struct ph_bytes who = ph_acl_whom(identifier);
    const char *sign = ph_acl_is_negative(identifier) ? "-" : "";
    struct ph_bytes local;
    struct ph_bytes domain;
    if (ph_bytes_ieq(who, PH_ACL_ANYONE)) {
        *out_identifier = ph_bytes_str(ph_arena_printf(arena, "%sanyone", sign));
        return PH_OK;
    }
    const bool is_group = ph_bytes_ieq(ph_bytes_first(who, sizeof PH_ACL_GROUP - 1), PH_BYTES(PH_ACL_GROUP));
    who = ph_bytes_from(who, is_group ? sizeof PH_ACL_GROUP - 1 : 0);
    if (who.len > 0 && ph_bytes_find(who, '@') == who.len &&
        ph_address_split(owner_address, &local, &domain)) {
        who = ph_bytes_str(ph_arena_printf(arena, "%.*s@%.*s", (int)who.len, (const char *)who.ptr,
                                           (int)domain.len, (const char *)domain.ptr));
    }
    struct ph_bytes canonical;
    int result = ph_address_canonical(who, arena, &canonical, err);
    if (result == PH_OK) {
        *out_identifier = ph_bytes_str(ph_arena_printf(arena, "%s%s%.*s", sign, is_group ? PH_ACL_GROUP : "",
                                                       (int)canonical.len, (const char *)canonical.ptr));
    }
    return result;
}

static struct ph_bytes with_holder(struct ph_bytes identifier, struct ph_bytes holder, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "%.*s%s",
                                        (int)(identifier.len - ph_acl_holder_in(identifier).len),
                                        (const char *)identifier.ptr, ph_arena_strdup(arena, holder)));
}

struct ph_acl_entry ph_acl_entry_of(const struct ph_mailboxes *mailboxes, struct ph_bytes stored,
                                    struct ph_arena *arena)
{
    struct ph_account_states *states = ph_mailboxes_account_states(mailboxes);
    struct ph_acl_entry entry = {.identifier = stored, .stored = stored};
    if (!ph_bytes_eq(ph_acl_whom(stored), PH_ACL_ANYONE)) {
        entry.id = ph_id_stored(ph_acl_holder_in(stored));
        entry.identifier = ph_id_is_current(states, entry.id)
                               ? with_holder(stored, ph_id_address(states, entry.id), arena)
                               : PH_BYTES("");
    }
    return entry;
}

int ph_acl_resolve(struct ph_mailboxes *mailboxes, struct ph_bytes identifier, struct ph_id owner,
                   struct ph_arena *arena, struct ph_bytes *out_stored, struct ph_error *err)
{
    PH_TRY(ph_acl_identifier(identifier, ph_owner_address(mailboxes, owner), arena, &identifier, err));
    if (mailboxes->accounts == NULL || ph_bytes_eq(ph_acl_whom(identifier), PH_ACL_ANYONE)) {
        *out_stored = identifier;
        return PH_OK;
    }
    struct ph_bytes address;
    const bool is_group = ph_acl_is_group(identifier, &address);
    address = ph_acl_holder_in(identifier);
    PH_TRY(ph_address_respell(mailboxes->accounts, &address, arena, err));
    PH_TRY(is_group ? PH_OK : ph_user_follow_rename(mailboxes->accounts, &address, arena, err));
    *out_stored =
        with_holder(identifier, ph_id_of(ph_mailboxes_account_states(mailboxes), address).text, arena);
    return PH_OK;
}

/* ---- Approvals ---- */

struct ph_bytes ph_acl_item(const struct ph_uuid *mailbox, struct ph_bytes stored, unsigned rights,
                            struct ph_arena *arena)
{
    char id[PH_UUID_TEXT_LEN + 1];
    char letters[PH_RIGHTS_TEXT_MAX];
    ph_uuid_format(mailbox, id);
    ph_rights_format(rights, false, letters);
    return ph_bytes_str(ph_arena_printf(arena, "%s %s %s", id, letters, ph_arena_strdup(arena, stored)));
}

bool ph_acl_is_held(struct ph_mailboxes *mailboxes, struct ph_id owner, const struct ph_uuid *mailbox,
                    struct ph_bytes stored, unsigned rights)
{
    struct ph_account_states *states = ph_mailboxes_account_states(mailboxes);
    if (rights == 0 || ph_acl_is_negative(stored) || mailboxes->caps.acl_is_read_only ||
        !ph_id_is_set(owner) || states == NULL || !ph_account_state_is_used(states, PH_ACCOUNT_EPOCH)) {
        return false;
    }
    PH_LOCAL_ARENA(arena);
    const struct ph_bytes makers =
        ph_makers_get(states, ph_makers_name(owner, mailbox, stored, &arena), &arena);
    return ph_makers_hold(states, makers, PH_NO_ID) ||
           !ph_epoch_allows(states, owner, PH_RECORD_SHARES, ph_acl_item(mailbox, stored, rights, &arena));
}

/* ---- Reading ---- */

int ph_acl_add_row(const struct ph_acl_row *row, void *ctx)
{
    struct ph_acl_reading *reading = ctx;
    if (reading->count == reading->room) {
        reading->room = reading->room == 0 ? 16 : reading->room * 2;
        reading->rows = ph_realloc(reading->rows, reading->room * sizeof reading->rows[0]);
    }
    struct ph_bytes rights =
        row->rights.ptr == NULL ? row->rights : ph_arena_bytes(reading->arena, row->rights);
    reading->rows[reading->count++] =
        (struct ph_acl_row){ph_arena_bytes(reading->arena, row->identifier), rights};
    return 0;
}

int ph_acl_find(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                struct ph_bytes name, unsigned rights, struct ph_arena *arena, struct ph_mailbox_row *out_row,
                struct ph_error *err)
{
    struct ph_bytes canonical;
    bool exists;
    int result = ph_mailbox_name_resolve(mailboxes, user, name, arena, &canonical, err);
    return result == PH_OK
               ? ph_rights_find_now(mailboxes, access, user, canonical, rights, out_row, &exists, err)
               : result;
}

static int by_identifier(const void *a, const void *b)
{
    return ph_bytes_compare(((const struct ph_acl_entry *)a)->identifier,
                            ((const struct ph_acl_entry *)b)->identifier);
}

int ph_acl_get(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
               struct ph_bytes name, struct ph_arena *arena, struct ph_acl_entry **out_entries,
               size_t *out_count, struct ph_error *err)
{
    struct ph_mailbox_row row;
    struct ph_acl_reading reading = {.arena = arena};
    int result = ph_acl_find(mailboxes, access, user, name, PH_RIGHT_ADMINISTER, arena, &row, err);
    if (result == PH_OK) {
        result = ph_store_acl_list(mailboxes->db, &row.id, ph_acl_add_row, &reading, err);
    }
    if (result == PH_OK) {
        struct ph_acl_entry *entries = ph_arena_alloc(arena, (reading.count + 1) * sizeof *entries);
        size_t count = 0;
        user = ph_id_copy(arena, user);
        entries[count++] =
            (struct ph_acl_entry){ph_owner_address(mailboxes, user), PH_RIGHTS_ALL, user.text, user};
        for (size_t i = 0; i < reading.count; i++) {
            struct ph_acl_entry entry = ph_acl_entry_of(mailboxes, reading.rows[i].identifier, arena);
            entry.rights = ph_rights_of_row(reading.rows[i].rights);
            if (entry.rights != 0 && entry.identifier.len > 0 && !ph_bytes_eq(entry.stored, user.text) &&
                !ph_acl_is_held(mailboxes, user, &row.id, entry.stored, entry.rights)) {
                entries[count++] = entry;
            }
        }
        qsort(entries + 1, count - 1, sizeof *entries, by_identifier);
        *out_entries = entries;
        *out_count = count;
    }
    free(reading.rows);
    return result;
}

struct owned {
    struct ph_arena *arena;
    PH_ARRAY(struct ph_mailbox) list;
};

static int add_owned(const struct ph_mailbox *mailbox, void *ctx)
{
    struct owned *owned = ctx;
    ph_array_push(&owned->list, (struct ph_mailbox){.id = mailbox->id,
                                                    .name = ph_arena_bytes(owned->arena, mailbox->name)});
    return PH_OK;
}

int ph_acl_list_given(struct ph_mailboxes *mailboxes, struct ph_id user, ph_acl_each *each, void *ctx,
                      struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct owned owned = {&arena};
    struct ph_acl_reading reading = {.arena = &arena};
    int result = ph_mailbox_list(mailboxes, &(struct ph_access){.is_administrator = true}, user, add_owned,
                                 &owned, err);
    for (size_t i = 0; result == PH_OK && i < owned.list.count; i++) {
        struct ph_mailbox *mailbox = &owned.list.items[i];
        mailbox->user = user;
        reading.count = 0;
        result = ph_store_acl_list(mailboxes->db, &mailbox->id, ph_acl_add_row, &reading, err);
        for (size_t k = 0; result == PH_OK && k < reading.count; k++) {
            struct ph_acl_entry entry = ph_acl_entry_of(mailboxes, reading.rows[k].identifier, &arena);
            entry.rights = ph_rights_of_row(reading.rows[k].rights);
            if (entry.identifier.len > 0 && !ph_acl_is_negative(entry.stored) &&
                !ph_bytes_eq(entry.stored, user.text)) {
                result = each(mailbox, &entry, ctx);
            }
        }
    }
    free(reading.rows);
    ph_array_fini(&owned.list);
    return result;
}

struct made {
    struct ph_account_states *states;
    struct ph_id user;
    ph_acl_each *each;
    void *ctx;
};

static int pass_made(const struct ph_mailbox *mailbox, const struct ph_acl_entry *entry, void *ctx)
{
    const struct made *made = ctx;
    PH_LOCAL_ARENA(arena);
    const struct ph_bytes name = ph_makers_name(mailbox->user, &mailbox->id, entry->stored, &arena);
    return ph_makers_hold(made->states, ph_makers_get(made->states, name, &arena), made->user)
               ? made->each(mailbox, entry, made->ctx)
               : PH_OK;
}

int ph_acl_list_made(struct ph_mailboxes *mailboxes, struct ph_id user, ph_acl_each *each, void *ctx,
                     struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct made made = {ph_mailboxes_account_states(mailboxes), user, each, ctx};
    size_t count = 0;
    const struct ph_id *owners = ph_makers_held_owners(made.states, user, &arena, &count);
    for (size_t i = 0; i < count; i++) {
        PH_TRY(ph_acl_list_given(mailboxes, owners[i], pass_made, &made, err));
    }
    return PH_OK;
}
