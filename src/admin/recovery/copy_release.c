/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/recovery/copy_release.h"

#include "account/identity.h"
#include "account/subject.h"
#include "admin/account/account_data.h"
#include "admin/account/user_rename.h"
#include "admin/recovery/lost_access.h"
#include "admin/recovery/recovery.h"
#include "base/array.h"
#include "base/local.h"
#include "mailbox/user/move.h"
#include "migrate/store/settle.h"
#include "store/account/app_password.h"
#include "store/account/user.h"

struct names {
    struct ph_arena *arena;
    PH_ARRAY(struct ph_bytes) list;
};

struct settling {
    const struct ph_admin *admin;
    const struct ph_copy_release *options;
    struct ph_account_states *states;
    struct ph_migration_store store;
    struct ph_arena arena;
    struct names names; /* that may have settings */
    struct ph_plan plan;
    struct ph_error *err;
};

static const char *text_of(struct settling *s, struct ph_bytes name)
{
    return ph_arena_strdup(&s->arena, name);
}

#define warn(s, ...) (s)->options->warn((s)->options->ctx, ph_arena_printf(&(s)->arena, __VA_ARGS__))

static struct ph_account_job job_of(struct settling *s, struct ph_bytes user)
{
    return (struct ph_account_job){.admin = s->admin, .user = user, .arena = &s->arena, .err = s->err};
}

static void add_name(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    (void)value;
    struct names *names = ctx;
    ph_array_push(&names->list, ph_arena_bytes(names->arena, name));
}

/* ---- Accounts that a pass left half written ---- */

/* A pass wrote the app passwords after the holders of names. */
static int note_app_password(const struct ph_app_password_row *row, void *ctx)
{
    struct settling *s = ctx;
    const struct ph_holder holder =
        ph_identity_at(s->states, row->user, ((uint64_t)row->created_ms + 1) * 1000, &s->arena);
    const bool is_former =
        ph_identity_is_vacant(s->states, row->user) ||
        (!holder.is_vacant && !ph_bytes_eq(holder.key, ph_identity_key(s->states, row->user, &s->arena)));
    if (is_former && ph_account_check_not_moving(s->states, row->user, NULL) == PH_OK) {
        ph_store_app_password_remove(&s->plan, row->user, row->name);
        warn(s,
             "the app password %s of %s was removed, because it may belong to an earlier user of that name",
             text_of(s, row->name), text_of(s, row->user));
    }
    add_name(row->user, PH_BYTES(""), &s->names);
    return PH_OK;
}

/* A name whose user is gone already may still have the states that restrict a login. */
static int list_names(struct settling *s)
{
    static const enum ph_account_state states[] = {PH_ACCOUNT_SUSPENDED, PH_ACCOUNT_LIMITS,
                                                   PH_ACCOUNT_SECOND_FACTOR};
    struct ph_store_names page = {.count = PH_STORE_PAGE_ROWS};
    struct ph_bytes after = PH_BYTES("");
    int result = PH_OK;
    while (result == PH_OK && page.count == PH_STORE_PAGE_ROWS) {
        result = ph_store_user_page(s->admin->db, PH_BYTES(""), after, &s->arena, &page, s->err);
        for (size_t i = 0; result == PH_OK && i < page.count; i++) {
            after = page.list[i];
            ph_array_push(&s->names.list, after);
        }
    }
    for (size_t i = 0; i < sizeof states / sizeof states[0]; i++) {
        ph_account_state_each(s->states, states[i], PH_BYTES(""), add_name, &s->names);
    }
    if (result == PH_OK) {
        result = ph_store_app_password_list(s->admin->db, PH_BYTES(""), note_app_password, s, s->err);
    }
    return result == PH_OK && s->plan.count > 0 ? ph_db_apply(s->admin->db, &s->plan, s->err) : result;
}

/* DONE is the set of the users who are locked down already. */
static int lock_down(struct settling *s, struct ph_bytes user, json_t *done)
{
    const struct ph_account_job job = job_of(s, user);
    if (json_object_get(done, text_of(s, user)) != NULL) {
        return PH_OK;
    }
    json_object_set_new_nocheck(done, text_of(s, user), json_true());
    warn(
        s,
        "%s is locked down, because the copy has only part of a rename or removal, and its settings may be another "
        "person's: review `posthouse user show`, set a password, and run `posthouse user resume`",
        text_of(s, user));
    PH_TRY(ph_account_state_set(s->states, PH_ACCOUNT_SUSPENDED, user, PH_BYTES("1"), s->err));
    return ph_account_clear(&job, PH_ACCOUNT_LOCKDOWN, NULL);
}

/* Reports whether FROM was renamed to TO, and no new user has the name. A failed read counts as no. */
static bool is_plain_rename(struct settling *s, struct ph_bytes from, struct ph_bytes to)
{
    struct ph_user_row old = {0};
    struct ph_user_row new = {0};
    struct ph_bytes next = {0};
    struct ph_error cause = {0};
    const int found = ph_store_user_get(s->admin->db, from, &s->arena, &old, &cause);
    return ph_store_user_get(s->admin->db, to, &s->arena, &new, &cause) == PH_OK &&
           (found == PH_ENOTFOUND || (found == PH_OK && ph_bytes_eq(old.password, new.password))) &&
           !ph_identity_is_vacant(s->states, from) &&
           ph_user_check_no_mailboxes(s->admin->mailboxes, from, &cause) == PH_OK &&
           ph_settle_find_successor(&s->store, to, &s->arena, &next, &cause) == PH_OK && next.len == 0;
}

static int settle_name(struct settling *s, struct ph_bytes name, json_t *done)
{
    struct ph_bytes successor = {0};
    bool was_replaced = false;
    if (ph_account_check_not_moving(s->states, name, NULL) != PH_OK) {
        return PH_OK;
    }
    PH_TRY(ph_settle_find_successor(&s->store, name, &s->arena, &successor, s->err));
    PH_TRY(ph_settle_was_replaced(&s->store, name, &was_replaced, s->err));
    if (successor.len > 0 && is_plain_rename(s, name, successor)) {
        /* With these two, it is an interrupted rename like any other. */
        PH_TRY(ph_account_state_set(s->states, PH_ACCOUNT_MOVING_FROM, successor, name, s->err));
        return ph_account_state_set(s->states, PH_ACCOUNT_MOVING_TO, name, successor, s->err);
    }
    PH_TRY(successor.len > 0 || was_replaced ? lock_down(s, name, done) : PH_OK);
    return successor.len > 0 ? lock_down(s, successor, done) : PH_OK;
}

static int settle_names(struct settling *s)
{
    json_auto_t *done = json_object();
    PH_TRY(list_names(s));
    for (size_t i = 0; i < s->names.list.count; i++) {
        PH_TRY(settle_name(s, s->names.list.items[i], done));
    }
    return PH_OK;
}

/* ---- Commands that the source had begun ---- */

/* An account with such a command is closed to logins, so a failure need not prevent the release. */
static void complete(struct settling *s, struct ph_bytes user, bool is_rename)
{
    struct ph_error cause = {0};
    struct ph_account_job job = job_of(s, user);
    struct ph_bytes to = {0};
    struct ph_bytes alias = {0};
    job.err = &cause;
    (void)ph_account_state_get(s->states, PH_ACCOUNT_MOVING_TO, user, &s->arena, &to);
    /* Only a cluster records this option. Without the alias, mail to the old address would be rejected. */
    (void)ph_account_state_get(s->states, PH_ACCOUNT_MOVING_ALIAS, user, &s->arena, &alias);
    int result = is_rename ? ph_user_rename(s->admin, user, to, !ph_bytes_eq(alias, PH_BYTES("no")), &cause)
                           : ph_account_remove(&job, NULL);
    if (!is_rename && (result == PH_OK || result == PH_ENOTFOUND)) {
        result = ph_account_state_set(s->states, PH_ACCOUNT_REMOVING, user, PH_BYTES(""), &cause);
    }
    warn(s, "the %s of %s%s%s was unfinished in the copy, and %s%s", is_rename ? "rename" : "removal",
         text_of(s, user), is_rename ? " to " : "", is_rename ? text_of(s, to) : "",
         result == PH_OK ? "has been completed" : "must be repeated: ", result == PH_OK ? "" : cause.text);
}

static void complete_all(struct settling *s, enum ph_account_state state)
{
    s->names.list.count = 0;
    ph_account_state_each(s->states, state, PH_BYTES(""), add_name, &s->names);
    for (size_t i = 0; i < s->names.list.count; i++) {
        complete(s, s->names.list.items[i], state == PH_ACCOUNT_MOVING_TO);
    }
}

int ph_copy_release(const struct ph_admin *admin, const struct ph_copy_release *options, struct ph_error *err)
{
    struct settling s = {
        .admin = admin, .options = options, .states = ph_accounts_states(admin->accounts), .err = err};
    bool is_copy = false;
    bool may_be_torn = false;
    ph_arena_init(&s.arena, 0);
    ph_plan_init(&s.plan, &s.arena);
    s.names.arena = &s.arena;
    s.store = ph_admin_migration_store(admin, &s.arena);
    int result = ph_settle_is_needed(&s.store, &is_copy, &may_be_torn, err);
    /* A pass of this process may have written states. */
    result = result == PH_OK && is_copy ? ph_account_states_load(s.states, err) : result;
    result = result == PH_OK && may_be_torn ? settle_names(&s) : result;
    if (result == PH_OK && is_copy) {
        complete_all(&s, PH_ACCOUNT_REMOVING);
        complete_all(&s, PH_ACCOUNT_MOVING_TO);
    }
    result = result == PH_OK && is_copy ? ph_subjects_index(admin->accounts, err) : result;
    struct ph_buf access = PH_BUF(SIZE_MAX);
    if (result == PH_OK && is_copy && !options->is_for_cluster) {
        struct ph_error cause = {0};
        if (ph_lost_access_keys(admin, &access, &cause) != PH_OK) {
            warn(&s, "`mirror recover` will not list the shares that the source has revoked: %s", cause.text);
        }
        s.store.baseline_keys = ph_buf_view(&access);
    }
    if (result == PH_OK) {
        result = options->is_for_cluster ? ph_migration_release_for_cluster(&s.store, err)
                                         : ph_migration_release(&s.store, err);
    } else if (result == PH_ENOTFOUND) {
        result = PH_EUNAVAILABLE;
    }
    ph_buf_fini(&access);
    ph_array_fini(&s.names.list);
    ph_arena_fini(&s.arena);
    return result;
}
