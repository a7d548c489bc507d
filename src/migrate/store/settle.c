/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/store/settle.h"

#include "account/holds.h"
#include "base/local.h"
#include "mailbox/hidden.h"
#include "mailbox/message/copy.h"
#include "mailbox/owner.h"
#include "migrate/store/pass.h"
#include "store/account/user.h"
#include "store/message/state.h"

enum { BATCH_MAX = 256 };

static const struct ph_access administrator = {.is_administrator = true};

int ph_settle_is_needed(const struct ph_migration_store *store, bool *out_is_copy, struct ph_error *err)
{
    struct ph_checkpoint checkpoint = {PH_MIGRATION_NONE};
    const int result = ph_checkpoint_get(store->db, NULL, &checkpoint, err);
    *out_is_copy = checkpoint.state == PH_MIGRATION_COPYING;
    return result;
}

/* ---- Renames ---- */

struct addresses {
    PH_ARRAY(struct ph_bytes) list;
};

static void note_first_address(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    (void)value;
    ph_array_push(&((struct addresses *)ctx)->list, ph_id_first_address(name));
}

/* An id that two addresses stand for keeps the one that it got later. */
static int settle_address(struct ph_accounts *accounts, struct ph_bytes address, struct ph_error *err)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    const struct ph_address_row row = ph_address_row(states, address);
    const struct ph_bytes named = ph_id_address(states, row.id);
    PH_LOCAL_ARENA(arena);
    if (ph_bytes_eq(named, address)) {
        return PH_OK;
    }
    const bool is_newer = row.since_us > ph_address_row(states, named).since_us ||
                          (!ph_id_is_current(states, row.id) && row.since_us > 0);
    return ph_id_rename(accounts, is_newer ? row.id : ph_id_new(accounts, address, &arena), address, PH_NO_ID,
                        err);
}

int ph_settle_renames(struct ph_accounts *accounts, struct ph_error *err)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    struct addresses addresses = {0};
    int result = PH_OK;
    ph_account_state_each(states, PH_ACCOUNT_ADDRESS, PH_BYTES(""), note_first_address, &addresses);
    ph_account_state_each(states, PH_ACCOUNT_NAME, PH_BYTES(""), note_first_address, &addresses);
    for (size_t i = 0; result == PH_OK && i < addresses.list.count; i++) {
        result = settle_address(accounts, addresses.list.items[i], err);
    }
    ph_array_fini(&addresses.list);
    return result;
}

/* ---- Mailboxes ---- */

/* Leaves the user of *OUT_ROW empty if there is no such mailbox. */
static int find_mailbox(const struct ph_migration_store *store, struct ph_uuid id, struct ph_arena *arena,
                        struct ph_mailbox_row *out_row, struct ph_error *err)
{
    struct ph_error cause = {0};
    *out_row = (struct ph_mailbox_row){.id = id};
    const int result = ph_store_mailbox_get_by_id(store->db, arena, out_row, &cause);
    out_row->user = result == PH_OK ? out_row->user : PH_NO_ID;
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK : ph_fail(err, result, "%s", cause.text);
}

/* Call ph_array_fini on *OUT after an error too. */
static int list_messages(const struct ph_migration_store *store, const struct ph_mailbox_row *row,
                         struct ph_places *out, struct ph_error *err)
{
    return ph_target_places(&(struct ph_migration){.target = store, .err = err}, row, out);
}

/* The rows borrow from the list. */
struct mailboxes {
    struct ph_buf list;
    PH_ARRAY(struct ph_mailbox_row) rows;
};

static void mailboxes_fini(struct mailboxes *all)
{
    ph_array_fini(&all->rows);
    ph_buf_fini(&all->list);
}

static int read_mailboxes(const struct ph_migration_store *store, struct mailboxes *all, struct ph_error *err)
{
    PH_TRY(ph_mailboxes_read(store, false, &all->list, err));
    for (struct ph_bytes rest = ph_buf_view(&all->list); rest.len > 0;) {
        struct ph_flat_row record;
        PH_TRY(ph_flat_row_decode(ph_flat_row_take(&rest), PH_MAILBOX_TYPES, &record, err));
        ph_array_push(&all->rows, ph_mailbox_of_record(&record));
    }
    return PH_OK;
}

/* As in a pass, nothing goes to the vault. */
static int delete_mailbox(const struct ph_migration_store *store, const struct ph_mailbox_row *row,
                          struct ph_error *err)
{
    struct ph_replica *replica = ph_replica_begin(store->mailboxes);
    int result = ph_checkpoint_set(store->db, &row->id, &(struct ph_checkpoint){PH_MIGRATION_NONE}, err);
    result = result == PH_OK ? ph_replica_delete_mailbox(replica, row, err) : result;
    ph_replica_forget_names(replica);
    ph_replica_end(&replica);
    return result;
}

/* The evidence is the row of the address. An owner that the copy only does not know yet is not removed. */
static int check_removed(const struct ph_migration_store *store, struct ph_id user, bool *out_is_removed,
                         struct ph_error *err)
{
    struct ph_account_states *states = ph_mailboxes_account_states(store->mailboxes);
    struct ph_error cause = {0};
    const int result = ph_id_has_ended(states, user) ? ph_store_user_check(store->db, user, &cause) : PH_OK;
    *out_is_removed = result == PH_ENOTFOUND;
    return result == PH_OK || *out_is_removed ? PH_OK : ph_fail(err, result, "%s", cause.text);
}

int ph_settle_drop_removed(const struct ph_migration_store *store, struct ph_error *err)
{
    PH_LOCAL(mailboxes_fini) struct mailboxes all = {.list = PH_BUF(SIZE_MAX)};
    PH_TRY(read_mailboxes(store, &all, err));
    for (size_t i = 0; i < all.rows.count; i++) {
        bool is_removed = false;
        PH_TRY(check_removed(store, ph_hidden_account(all.rows.items[i].user), &is_removed, err));
        PH_TRY(is_removed ? delete_mailbox(store, &all.rows.items[i], err) : PH_OK);
    }
    /* A pass does this only at its end. */
    return ph_holds_admit_copied(store->db, err);
}

static int count_copy(size_t index, const struct ph_message_state *state, void *ctx)
{
    ((unsigned *)ctx)[index] += ph_message_row_is_complete(&state->row) ? 1 : 0;
    return PH_OK;
}

static int move_last_copies(const struct ph_migration_store *store, const struct ph_mailbox_row *row,
                            const struct ph_place *places, size_t count, const struct ph_mailbox *to,
                            struct ph_error *err)
{
    const struct ph_mailbox from = {row->id, row->user, row->name, row->uid_validity};
    struct ph_uuid ids[BATCH_MAX];
    unsigned copies[BATCH_MAX] = {0};
    struct ph_arena arena;
    size_t last = 0;
    for (size_t i = 0; i < count; i++) {
        ids[i] = places[i].message;
    }
    ph_arena_init(&arena, 0);
    const int result = ph_store_message_state_view(store->db, ids, count, &arena, count_copy, copies, err);
    ph_arena_fini(&arena);
    for (size_t i = 0; i < count; i++) {
        ids[last] = ids[i];
        last += copies[i] == 1 ? 1 : 0;
    }
    return result == PH_OK && last > 0
               ? ph_message_move(store->mailboxes, &administrator, &from, ids, last, to, &(size_t){0}, err)
               : result;
}

static int rename_to_inbox(const struct ph_migration_store *store, const struct ph_mailbox_row *row,
                           struct ph_arena *arena, struct ph_error *err)
{
    struct ph_plan plan;
    ph_plan_init(&plan, arena);
    ph_store_mailbox_set_owner(
        &plan, &(struct ph_mailbox_row){row->id, row->user, PH_BYTES("INBOX"), row->uid_validity}, true);
    ph_store_mailbox_remove_name(&plan, row);
    const int result = ph_db_apply(store->db, &plan, err);
    ph_mailboxes_forget_user(store->mailboxes, row->user);
    return result;
}

static int return_mail(const struct ph_migration_store *store, const struct ph_mailbox_row *row,
                       struct ph_arena *arena, struct ph_error *err)
{
    struct ph_places messages = {0};
    struct ph_mailbox_row found;
    struct ph_mailbox to;
    struct ph_uuid destination;
    (void)ph_names_is_temporary(row, &destination);
    int result = find_mailbox(store, destination, arena, &found, err);
    const bool is_usable = ph_id_eq(found.user, row->user) && !ph_names_is_temporary(&found, &destination);
    if (result == PH_OK) {
        result = ph_mailbox_open(store->mailboxes, &administrator, row->user,
                                 is_usable ? found.name : PH_BYTES("INBOX"), arena, &to, err);
    }
    /* The pass had set the INBOX aside, and not yet added the one that replaces it. */
    if (result == PH_OK && ph_uuid_eq(&to.id, &row->id)) {
        return rename_to_inbox(store, row, arena, err);
    }
    result = result == PH_OK ? list_messages(store, row, &messages, err) : result;
    for (size_t at = 0; result == PH_OK && at < messages.list.count; at += BATCH_MAX) {
        const size_t left = messages.list.count - at;
        result = move_last_copies(store, row, messages.list.items + at, left < BATCH_MAX ? left : BATCH_MAX,
                                  &to, err);
    }
    ph_array_fini(&messages.list);
    return result == PH_OK ? delete_mailbox(store, row, err) : result;
}

/* No protocol shows the mailboxes of the vault and of uploads, and their mail expires in any of them. */
int ph_settle_return_mail(const struct ph_migration_store *store, struct ph_error *err)
{
    PH_LOCAL(mailboxes_fini) struct mailboxes all = {.list = PH_BUF(SIZE_MAX)};
    PH_LOCAL_ARENA(arena);
    PH_TRY(read_mailboxes(store, &all, err));
    for (size_t i = 0; i < all.rows.count; i++) {
        const struct ph_mailbox_row *row = &all.rows.items[i];
        if (ph_names_is_temporary(row, &(struct ph_uuid){0}) && !ph_hidden_is(row->user) &&
            ph_id_is_current(ph_mailboxes_account_states(store->mailboxes), row->user)) {
            PH_TRY(return_mail(store, row, &arena, err));
        }
    }
    return PH_OK;
}
