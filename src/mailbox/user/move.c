/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A mailbox gets its new path before it loses the old one. Its id then appears under both users, which is how a repeated run
 * recognizes a mailbox that only needs its old path removed.
 */
#include "mailbox/user/move-private.h"

#include <stdlib.h>

#include "account/account_state.h"
#include "account/records.h"
#include "account/unclaimed.h"
#include "base/local.h"
#include "mailbox/acl/shares.h"
#include "mailbox/changes/log.h"
#include "mailbox/counts/counts.h"
#include "mailbox/deleter/deleter.h"
#include "mailbox/hidden.h"
#include "mailbox/tree/catalog.h"
#include "mailbox/tree/deleted_logs.h"
#include "mailbox/tree/mailbox_delete-private.h"
#include "mailbox/tree/retired_ids.h"
#include "mailbox/tree/uid_validity.h"
#include "mailbox/tree/uses.h"
#include "mailbox/user/quotas.h"
#include "store/cluster/catch_up.h"

enum { MAILBOXES_PER_PLAN = 64 };
static const char *const owner_suffixes[] = {"", PH_HIDDEN_VAULT, PH_HIDDEN_UPLOADS};
enum { OWNER_COUNT = sizeof owner_suffixes / sizeof owner_suffixes[0] };

/* ---- Names that were given up ---- */

void ph_mailboxes_set_accounts(struct ph_mailboxes *mailboxes, struct ph_accounts *accounts)
{
    mailboxes->accounts = accounts;
    mailboxes->own_account_states = ph_accounts_states(accounts);
}

struct ph_uuid ph_mailbox_derive_id(const struct ph_mailboxes *mailboxes, struct ph_bytes name_space,
                                    struct ph_bytes user, struct ph_bytes name)
{
    const struct ph_bytes account = ph_hidden_account(user);
    PH_LOCAL_ARENA(arena);
    struct ph_bytes salt = {0};
    if (ph_mailboxes_account_states(mailboxes) != NULL &&
        ph_account_state_get(ph_mailboxes_account_states(mailboxes), PH_ACCOUNT_ID_SALT, account, &arena,
                             &salt)) {
        user = ph_bytes_str(ph_arena_printf(&arena, "%.*s#%.*s", (int)user.len, (const char *)user.ptr,
                                            (int)salt.len, (const char *)salt.ptr));
    }
    return ph_uuid_from_name(name_space, user, name);
}

int ph_mailbox_check_owner_name(const struct ph_mailboxes *mailboxes, struct ph_bytes user,
                                struct ph_error *err)
{
    struct ph_account_states *states = ph_mailboxes_account_states(mailboxes);
    if (states == NULL) {
        return PH_OK;
    }
    /* In this order: a rename sets RENAMED before it clears MOVING_TO. */
    if (ph_account_check_not_moving(states, user, NULL) != PH_OK) {
        return ph_fail(err, PH_EUNAVAILABLE,
                       "user %.*s is being renamed; if that was interrupted, repeat `posthouse user rename`",
                       (int)user.len, (const char *)user.ptr);
    }
    struct ph_error cause = {0};
    if (ph_account_check_settled(mailboxes->accounts, user, &cause) != PH_OK) {
        return ph_fail(err, PH_EUNAVAILABLE, "%s", cause.text);
    }
    if (ph_account_state_get(states, PH_ACCOUNT_RENAMED, user, NULL, NULL)) {
        return ph_fail(err, PH_EUNAVAILABLE, "user %.*s has just been renamed: try again", (int)user.len,
                       (const char *)user.ptr);
    }
    return PH_OK;
}

void ph_mailboxes_forget_user(struct ph_mailboxes *mailboxes, struct ph_bytes user)
{
    struct ph_quotas *quotas = mailboxes->quotas;
    ph_path_cache_clear(mailboxes->paths);
    ph_change_log_forget_owners(mailboxes);
    ph_shares_forget(mailboxes);
    ph_scripts_forget_cached(mailboxes, user);
    ph_vacation_forget_cached(mailboxes);
    pthread_mutex_lock(&quotas->lock);
    struct ph_quota_account *account = ph_quota_account_find(quotas, user);
    if (account != NULL) {
        account->has_usage = false;
        account->is_stale = true;
    }
    ph_quota_total_forget_user(quotas, user);
    quotas->generation++;
    pthread_mutex_unlock(&quotas->lock);
}

void ph_mailboxes_note_change(struct ph_mailboxes *mailboxes, enum ph_account_state state,
                              struct ph_bytes user)
{
    if (state == PH_ACCOUNT_SCRIPTS_CHANGED) {
        ph_scripts_note_change(mailboxes, user);
    } else if (state == PH_ACCOUNT_RIGHTS_CHANGED) {
        ph_shares_forget(mailboxes);
    } else if (state == PH_ACCOUNT_VALIDITY_CHANGED) {
        ph_path_cache_clear(mailboxes->paths);
        ph_shares_forget(mailboxes);
        ph_uid_validity_note_change(mailboxes, user);
    } else if (state == PH_ACCOUNT_VACATION_CHANGED) {
        ph_vacation_forget_cached(mailboxes);
    } else if (state == PH_ACCOUNT_QUOTA_CHANGED) {
        pthread_mutex_lock(&mailboxes->quotas->lock);
        mailboxes->quotas->has_looked = false;
        mailboxes->quotas->generation++;
        pthread_mutex_unlock(&mailboxes->quotas->lock);
    }
}

/* Forgetting one user invalidates every cache as a whole, except that of scripts. */
void ph_mailboxes_forget_all(struct ph_mailboxes *mailboxes)
{
    ph_mailboxes_forget_user(mailboxes, PH_BYTES(""));
    ph_scripts_forget_all_cached(mailboxes);
}

/* ---- Mailboxes ---- */

static int stop_at_first(const struct ph_mailbox_row *row, void *ctx)
{
    (void)row;
    (void)ctx;
    return PH_ECONFLICT;
}

int ph_user_check_no_mailboxes(struct ph_mailboxes *mailboxes, struct ph_bytes user, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < OWNER_COUNT; i++) {
        const struct ph_bytes owner = ph_hidden_user(user, owner_suffixes[i], &arena);
        result = ph_store_catch_up_names(mailboxes->db, owner, err);
        result =
            result == PH_OK ? ph_store_mailbox_list(mailboxes->db, owner, stop_at_first, NULL, err) : result;
    }
    return result == PH_ECONFLICT
               ? ph_fail(err, result,
                         "mailboxes of an earlier user %.*s remain: add that user, and remove it again",
                         (int)user.len, (const char *)user.ptr)
               : result;
}

int ph_user_settle_mailboxes(struct ph_mailboxes *mailboxes, struct ph_bytes user, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const bool was_everywhere = ph_db_set_everywhere(true);
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < OWNER_COUNT; i++) {
        result = ph_catalog_settle(mailboxes, ph_hidden_user(user, owner_suffixes[i], &arena), NULL, err);
    }
    (void)ph_db_set_everywhere(was_everywhere);
    return result;
}

static int compare_ids(const void *a, const void *b)
{
    return memcmp(((const struct ph_mailbox_row *)a)->id.b, ((const struct ph_mailbox_row *)b)->id.b,
                  PH_UUID_BYTES);
}

static int list_rows(struct ph_mailboxes *mailboxes, struct ph_bytes owner, struct ph_mailbox_rows *out_list,
                     struct ph_error *err)
{
    PH_TRY(ph_store_catch_up_names(mailboxes->db, owner, err));
    return ph_store_mailbox_list(mailboxes->db, owner, ph_mailbox_rows_add, out_list, err);
}

static bool has_name(const struct ph_mailbox_rows *list, struct ph_bytes name)
{
    for (size_t i = 0; i < list->count; i++) {
        if (ph_bytes_eq(list->rows[i].name, name)) {
            return true;
        }
    }
    return false;
}

/* MOVED lists the mailboxes that TO has already, by id. A late write can have created one of their names again; the next listing
 * settles that. */
static void plan_move(struct ph_mailboxes *mailboxes, struct ph_plan *plan, const struct ph_mailbox_row *old,
                      struct ph_bytes to, const struct ph_mailbox_rows *moved)
{
    const struct ph_mailbox_row *found =
        moved->count == 0 ? NULL : bsearch(old, moved->rows, moved->count, sizeof *old, compare_ids);
    struct ph_mailbox_row row = found != NULL ? *found : *old;
    const bool is_rival = found == NULL && mailboxes->caps.has_catalog && has_name(moved, old->name);
    row.user = to;
    ph_catalog_add(mailboxes, &row, plan);
    ph_store_mailbox_set_owner(plan, &row, found == NULL && !is_rival);
    ph_store_mailbox_remove_name(plan, old);
}

/* Takes the mailboxes of earlier holders of FROM out of LIST, and out of the index. The last holder is the user who moves to TO. */
static int drop_foreign(struct ph_mailboxes *mailboxes, struct ph_bytes from, struct ph_bytes to,
                        struct ph_mailbox_rows *list, struct ph_error *err)
{
    if (ph_catalog_count_former_holders(mailboxes, from) < 2) {
        return PH_OK;
    }
    struct ph_plan plan;
    size_t kept = 0;
    ph_plan_init(&plan, list->arena);
    for (size_t i = 0; i < list->count; i++) {
        const int result = ph_catalog_is_foreign(mailboxes, &list->rows[i], to, err);
        if (result == 1) {
            ph_store_mailbox_remove_name(&plan, &list->rows[i]);
        } else {
            PH_TRY(result);
            list->rows[kept++] = list->rows[i];
        }
    }
    list->count = kept;
    return plan.count == 0 ? PH_OK : ph_db_apply(mailboxes->db, &plan, err);
}

static int move_owner(struct ph_mailboxes *mailboxes, struct ph_bytes from, struct ph_bytes to,
                      struct ph_error *err)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct ph_mailbox_rows old = {.arena = &arena};
    struct ph_mailbox_rows moved = {.arena = &arena};
    int result = list_rows(mailboxes, from, &old, err);
    result = result == PH_OK ? drop_foreign(mailboxes, from, to, &old, err) : result;
    result = result == PH_OK ? list_rows(mailboxes, to, &moved, err) : result;
    if (result == PH_OK && !ph_hidden_is(from) && !has_name(&old, PH_BYTES("INBOX")) &&
        !has_name(&moved, PH_BYTES("INBOX"))) {
        /* An INBOX can hold mail before it has a path. */
        struct ph_mailbox_row inbox;
        ph_mailbox_row_new(mailboxes, from, PH_BYTES("INBOX"), &inbox);
        (void)ph_mailbox_rows_add(&inbox, &old);
    }
    if (moved.count > 0) {
        qsort(moved.rows, moved.count, sizeof moved.rows[0], compare_ids);
    }
    for (size_t i = 0; result == PH_OK && i < old.count;) {
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        for (const size_t end = i + MAILBOXES_PER_PLAN; i < end && i < old.count; i++) {
            plan_move(mailboxes, &plan, &old.rows[i], to, &moved);
        }
        result = ph_db_apply(mailboxes->db, &plan, err);
    }
    free(old.rows);
    free(moved.rows);
    ph_arena_fini(&arena);
    return result == PH_ECONFLICT
               ? ph_fail(err, result, "both users have a mailbox of the same name: delete one")
               : result;
}

int ph_user_move_mailboxes(struct ph_mailboxes *mailboxes, struct ph_bytes from, struct ph_bytes to,
                           struct ph_error *err)
{
    struct ph_arena arena;
    int result = ph_deleter_fill_vault(mailboxes, from, true, err);
    ph_arena_init(&arena, 0);
    for (size_t i = 0; result == PH_OK && i < OWNER_COUNT; i++) {
        result = move_owner(mailboxes, ph_hidden_user(from, owner_suffixes[i], &arena),
                            ph_hidden_user(to, owner_suffixes[i], &arena), err);
    }
    ph_arena_fini(&arena);
    result = result == PH_OK ? ph_change_log_reset(mailboxes, to, err) : result;
    ph_mailboxes_forget_user(mailboxes, from);
    ph_mailboxes_forget_user(mailboxes, to);
    return result;
}

/* ---- Settings ---- */

int ph_quota_move_user(struct ph_mailboxes *mailboxes, struct ph_bytes from, struct ph_bytes to,
                       struct ph_error *err)
{
    const struct ph_access access = {.is_administrator = true};
    struct ph_quota_limits limits[PH_QUOTA_SCOPE_COUNT];
    const struct ph_quota_limits *own = &limits[PH_QUOTA_USER];
    PH_TRY(ph_store_quota_limits_get(mailboxes->db, from, limits, err));
    for (unsigned type = 0; type < PH_QUOTA_TYPE_COUNT; type++) {
        if (own->is_set[type]) {
            PH_TRY(ph_quota_set(mailboxes, &access, PH_QUOTA_USER, to, type, &own->max[type], err));
            PH_TRY(ph_quota_set(mailboxes, &access, PH_QUOTA_USER, from, type, NULL, err));
        }
    }
    return PH_OK;
}

/* Retired ids need not move: the new name derives other ids. */
int ph_uses_move_user(struct ph_mailboxes *mailboxes, struct ph_bytes from, struct ph_bytes to,
                      struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    PH_TRY(ph_change_log_settle(mailboxes, from, err));
    ph_records_remove(&plan, PH_RECORD_RETIRED_IDS, from);
    ph_counts_forget_user(mailboxes, from, &plan);
    ph_change_log_remove(mailboxes, from, &plan);
    PH_TRY(ph_deleted_logs_forget_user(mailboxes, from, &plan, err));
    PH_TRY(ph_db_apply(mailboxes->db, &plan, err));
    return ph_records_move(mailboxes->db, mailboxes->clock, PH_RECORD_USES, from, to, err);
}
