/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/store/settle.h"

#include "account/holds.h"
#include "account/identity.h"
#include "mailbox/hidden.h"
#include "mailbox/message/copy.h"
#include "mailbox/user/move.h"
#include "migrate/store/pass.h"
#include "store/message/state.h"

enum { BATCH_MAX = 256 };

static const struct ph_access administrator = {.is_administrator = true};

/* Only the numbers and flags of *OUT_POSITION are valid. */
static int read_position(const struct ph_migration_store *store, struct ph_position *out_position,
                         struct ph_error *err)
{
    struct ph_pass pass = {0};
    ph_arena_init(&pass.arena, 0);
    const int result = ph_position_load(&(struct ph_migration){.target = store, .pass = &pass, .err = err});
    ph_position_fini(&pass.position);
    ph_arena_fini(&pass.arena);
    *out_position = pass.position;
    return result;
}

int ph_settle_is_needed(const struct ph_migration_store *store, bool *out_is_copy, bool *out_may_be_torn,
                        struct ph_error *err)
{
    struct ph_position position;
    struct ph_checkpoint checkpoint = {PH_MIGRATION_NONE};
    int result = read_position(store, &position, err);
    result = result == PH_OK ? ph_checkpoint_get(store->db, NULL, &checkpoint, err) : result;
    *out_is_copy = checkpoint.state == PH_MIGRATION_COPYING;
    *out_may_be_torn = *out_is_copy && !position.has_whole_accounts;
    return result;
}

/* ---- Accounts ---- */

/* Leaves the user of *OUT_ROW empty if there is no such mailbox. */
static int find_mailbox(const struct ph_migration_store *store, struct ph_uuid id, struct ph_arena *arena,
                        struct ph_mailbox_row *out_row, struct ph_error *err)
{
    struct ph_error cause = {0};
    *out_row = (struct ph_mailbox_row){.id = id};
    const int result = ph_store_mailbox_get_by_id(store->db, arena, out_row, &cause);
    out_row->user = result == PH_OK ? out_row->user : PH_BYTES("");
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK : ph_fail(err, result, "%s", cause.text);
}

int ph_settle_find_successor(const struct ph_migration_store *store, struct ph_bytes name,
                             struct ph_arena *arena, struct ph_bytes *out_owner, struct ph_error *err)
{
    /* The key of an account that was renamed earlier is its first name. */
    const struct ph_bytes key = ph_identity_key(ph_mailboxes_account_states(store->mailboxes), name, arena);
    const struct ph_uuid ids[] = {ph_replica_inbox_id(store->mailboxes, name),
                                  ph_uuid_from_name(PH_BYTES("#private"), key, PH_BYTES("INBOX"))};
    int result = PH_OK;
    *out_owner = PH_BYTES("");
    for (size_t i = 0; result == PH_OK && out_owner->len == 0 && i < sizeof ids / sizeof ids[0]; i++) {
        struct ph_mailbox_row row;
        result = find_mailbox(store, ids[i], arena, &row, err);
        *out_owner = ph_bytes_eq(row.user, name) || ph_hidden_is(row.user) ? *out_owner : row.user;
    }
    return result;
}

/* Call ph_array_fini on *OUT after an error too. */
static int list_messages(const struct ph_migration_store *store, const struct ph_mailbox_row *row,
                         struct ph_places *out, struct ph_error *err)
{
    return ph_target_places(&(struct ph_migration){.target = store, .err = err}, row, out);
}

struct temporaries {
    struct ph_arena arena;
    PH_ARRAY(struct ph_mailbox_row) list;
};

static int note_temporary(const struct ph_mailbox_row *row, void *ctx)
{
    struct temporaries *t = ctx;
    if (ph_names_is_temporary(row, &(struct ph_uuid){0})) {
        ph_array_push(&t->list,
                      (struct ph_mailbox_row){row->id, ph_arena_bytes(&t->arena, row->user),
                                              ph_arena_bytes(&t->arena, row->name), row->uid_validity});
    }
    return PH_OK;
}

/* Reports whether a mirror is in the middle of a pass, and INBOX and all its mail are newer than the last complete one. */
static int is_new_inbox(const struct ph_migration_store *store, const struct ph_mailbox_row *inbox,
                        bool *out_is_new, struct ph_error *err)
{
    struct ph_standby standby;
    struct ph_position position = {0};
    struct ph_places messages = {0};
    int result = ph_standby_get(store->db, &standby, err);
    if (result == PH_OK && standby.has_copy && inbox->uid_validity >= standby.current_ms / 1000) {
        result = read_position(store, &position, err);
    }
    if (result == PH_OK && position.exists && (position.is_unfinished || position.compared_ms == 0)) {
        result = list_messages(store, inbox, &messages, err);
    }
    *out_is_new = messages.list.count > 0;
    for (size_t i = 0; i < messages.list.count; i++) {
        *out_is_new &=
            (int64_t)(ph_uuid_unix_us(&messages.list.items[i].message) / 1000) > standby.current_ms;
    }
    ph_array_fini(&messages.list);
    return result;
}

/* Finds the latest time at which INBOX can have been created. Its UIDVALIDITY may be ahead of the clock, so its oldest mail counts too. */
static int find_creation(const struct ph_migration_store *store, const struct ph_mailbox_row *inbox,
                         struct ph_arena *arena, uint64_t *out_us, struct ph_error *err)
{
    struct ph_places messages = {0};
    struct ph_message_state state = {0};
    const struct ph_uuid *oldest = NULL;
    int result = list_messages(store, inbox, &messages, err);
    for (size_t i = 0; i < messages.list.count; i++) {
        const struct ph_uuid *id = &messages.list.items[i].message;
        oldest = oldest == NULL || ph_uuid_unix_us(id) < ph_uuid_unix_us(oldest) ? id : oldest;
    }
    if (result == PH_OK && oldest != NULL) {
        result = ph_store_message_state_get(store->db, &inbox->id, oldest, 1, arena, &state, err);
    }
    const uint64_t named_us = (uint64_t)inbox->uid_validity * 1000000;
    const uint64_t saved_us = (uint64_t)state.row.save_date_ms * 1000;
    *out_us = state.exists && state.row.has_save_date && saved_us < named_us ? saved_us : named_us;
    ph_array_fini(&messages.list);
    return result;
}

/* The evidence is a new INBOX, or a temporary mailbox without a destination that has mail from before the INBOX was created. */
int ph_settle_was_replaced(const struct ph_migration_store *store, struct ph_bytes user,
                           bool *out_was_replaced, struct ph_error *err)
{
    struct ph_mailbox_row inbox = {.user = user, .name = PH_BYTES("INBOX")};
    struct temporaries t = {0};
    struct ph_places messages = {0};
    ph_arena_init(&t.arena, 0);
    int result = ph_store_mailbox_list(store->db, user, note_temporary, &t, err);
    for (size_t i = 0; result == PH_OK && i < t.list.count; i++) {
        struct ph_uuid destination;
        struct ph_mailbox_row row = {0};
        (void)ph_names_is_temporary(&t.list.items[i], &destination);
        result = find_mailbox(store, destination, &t.arena, &row, err);
        if (result == PH_OK && !ph_bytes_eq(row.user, user)) {
            result = list_messages(store, &t.list.items[i], &messages, err);
        }
    }
    const bool has_inbox = result == PH_OK && ph_store_mailbox_get(store->db, &inbox, NULL) == PH_OK;
    *out_was_replaced = false;
    result = has_inbox ? is_new_inbox(store, &inbox, out_was_replaced, err) : result;
    uint64_t created_us = 0;
    if (result == PH_OK && has_inbox && messages.list.count > 0) {
        result = find_creation(store, &inbox, &t.arena, &created_us, err);
    }
    for (size_t i = 0; i < messages.list.count; i++) {
        *out_was_replaced |= ph_uuid_unix_us(&messages.list.items[i].message) < created_us;
    }
    ph_array_fini(&messages.list);
    ph_array_fini(&t.list);
    ph_arena_fini(&t.arena);
    return result;
}

/* ---- Temporary mailboxes ---- */

/* Call temporaries_fini after an error too. */
static int find_temporaries(const struct ph_migration_store *store, struct temporaries *out,
                            struct ph_error *err)
{
    struct ph_buf list = PH_BUF(SIZE_MAX);
    *out = (struct temporaries){0};
    ph_arena_init(&out->arena, 0);
    int result = ph_mailboxes_read(store, false, &list, err);
    for (struct ph_bytes rest = ph_buf_view(&list); result == PH_OK && rest.len > 0;) {
        struct ph_flat_row record;
        result = ph_flat_row_decode(ph_flat_row_take(&rest), PH_MAILBOX_TYPES, &record, err);
        const struct ph_mailbox_row row = ph_mailbox_of_record(&record);
        result = result == PH_OK ? note_temporary(&row, out) : result;
    }
    ph_buf_fini(&list);
    return result;
}

static void temporaries_fini(struct temporaries *t)
{
    ph_array_fini(&t->list);
    ph_arena_fini(&t->arena);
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

int ph_settle_drop_removed(const struct ph_migration_store *store, struct ph_error *err)
{
    struct temporaries t;
    bool is_copy = false;
    bool may_be_torn = false;
    int result = find_temporaries(store, &t, err);
    result = result == PH_OK ? ph_settle_is_needed(store, &is_copy, &may_be_torn, err) : result;
    bool *is_removed = ph_arena_zalloc(&t.arena, t.list.count + 1);
    for (size_t i = 0; result == PH_OK && i < t.list.count; i++) {
        const struct ph_bytes owner = t.list.items[i].user;
        is_removed[i] = ph_bytes_eq(owner, PH_BYTES(PH_NAMES_NO_OWNER));
        result =
            may_be_torn && !is_removed[i] ? ph_settle_was_replaced(store, owner, &is_removed[i], err) : PH_OK;
    }
    for (size_t i = 0; result == PH_OK && i < t.list.count; i++) {
        result = is_removed[i] ? delete_mailbox(store, &t.list.items[i], err) : PH_OK;
    }
    temporaries_fini(&t);
    /* A pass does this only at its end. */
    return result == PH_OK ? ph_holds_admit_copied(store->db, err) : result;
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
    const bool is_usable = ph_bytes_eq(found.user, row->user) && !ph_names_is_temporary(&found, &destination);
    if (result == PH_OK) {
        result = ph_mailbox_open(store->mailboxes, &administrator, row->user,
                                 is_usable ? found.name : PH_BYTES("INBOX"), arena, &to, err);
    }
    /* The pass had set the INBOX aside, and not yet given it to its new owner. */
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
    struct temporaries t;
    int result = find_temporaries(store, &t, err);
    for (size_t i = 0; result == PH_OK && i < t.list.count; i++) {
        const struct ph_mailbox_row *row = &t.list.items[i];
        result = ph_hidden_is(row->user) ? PH_OK : return_mail(store, row, &t.arena, err);
    }
    temporaries_fini(&t);
    return result;
}
