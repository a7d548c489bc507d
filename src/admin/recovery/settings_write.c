/* SPDX-License-Identifier: Apache-2.0 */
/* Rows are written as a pass writes them, except for states and rights, whose own functions tell the servers. */
#include "admin/recovery/settings_write.h"

#include "account/holds.h"
#include "account/record_rows.h"
#include "account/withdrawn.h"
#include "admin/account/account_data.h"
#include "admin/audit/audit.h"
#include "admin/recovery/recovery.h"
#include "auth/access.h"
#include "base/json.h"
#include "base/local.h"
#include "mailbox/acl/acl.h"
#include "mailbox/owner.h"
#include "migrate/store/baseline.h"
#include "store/mailbox/acl.h"

/* Cassandra limits the size of a batch. */
enum { PLAN_ROWS_MAX = 64, PLAN_BYTES_MAX = 16 * 1024, AUDIT_DAYS_MAX = 3650 };

#define WRITE_TYPES "tbitii"

struct writing {
    const struct ph_admin *admin;
    struct ph_migration_store store;
    struct ph_plan plan;
    size_t plan_bytes;
    PH_ARRAY(struct ph_state_change) states;
    json_t *news; /* the letter of an announcement and its name, as a set */
    json_t *refusals;
    struct ph_arena *arena;
    struct ph_error *err;
};

void ph_settings_write_put(struct ph_buf *list, const struct ph_setting_write *write)
{
    PH_LOCAL(ph_buf_wipe) struct ph_buf row = PH_BUF(SIZE_MAX);
    ph_flat_row_put_values(&row, write->row.at, strlen(ph_baseline_row_types(write->table)));
    ph_flat_row_put(list, ph_text(write->table), ph_blob(ph_buf_view(&row)),
                    ph_i64(write->kind == NULL ? 0 : write->kind->id), ph_text(write->owner.text),
                    ph_i64(write->is_put), ph_i64(write->replaces));
}

static int take(struct ph_bytes *list, struct ph_setting_write *out, struct ph_error *err)
{
    struct ph_flat_row record;
    PH_TRY(ph_flat_row_decode(ph_flat_row_take(list), WRITE_TYPES, &record, err));
    *out = (struct ph_setting_write){record.at[0].bytes, .kind = ph_record_kind((int)record.at[2].i64),
                                     .owner = ph_id_stored(record.at[3].bytes),
                                     .is_put = record.at[4].i64 != 0, .replaces = record.at[5].i64 != 0};
    return ph_flat_row_decode(record.at[1].bytes, ph_baseline_row_types(out->table), &out->row, err);
}

static int flush(struct writing *w)
{
    PH_TRY(w->plan.count == 0 ? PH_OK : ph_db_apply(w->admin->db, &w->plan, w->err));
    PH_TRY(w->states.count == 0 ? PH_OK
                                : ph_account_states_set(ph_accounts_states(w->admin->accounts),
                                                        w->states.items, w->states.count, w->err));
    ph_plan_init(&w->plan, w->arena);
    w->plan_bytes = w->states.count = 0;
    return PH_OK;
}

static int write_state(struct writing *w, const struct ph_setting_write *one)
{
    struct ph_state_change change = {.value = one->is_put ? one->row.at[2].bytes : PH_BYTES("")};
    if (!ph_account_state_row_parse(one->row.at[1].bytes, &change.state, &change.name) ||
        (int)change.state != one->kind->id) {
        return ph_fail(w->err, PH_EINVALID, "the row is no account state");
    }
    const bool is_full = w->states.count >= PLAN_ROWS_MAX && !ph_db_traits(w->admin->db)->is_local;
    PH_TRY(w->plan.count > 0 || is_full ? flush(w) : PH_OK);
    PH_TRY(change.state == PH_RULE_HOLD ? ph_db_admit_holds(w->admin->db, w->err) : PH_OK);
    if (change.state == PH_ACCOUNT_NAME && one->is_put) {
        PH_TRY(ph_holds_follow_rename(w->admin->accounts, ph_id_stored(change.name), change.value, w->err));
    }
    ph_array_push(&w->states, change);
    return PH_OK;
}

/* The rights of one entry follow each other, and are written together because an approval is for all of them (account/epoch.h).
 * A negative entry precedes its user, so that a share with anyone never opens more than it did. */
static int write_rights(struct writing *w, const struct ph_setting_write *one, struct ph_bytes *rest)
{
    static const struct ph_access copier = {.is_administrator = true, .is_copy = true};
    const struct ph_value *at = one->row.at;
    unsigned rights = (unsigned)at[5].i64;
    struct ph_setting_write next;
    struct ph_error cause = {0};
    for (struct ph_bytes ahead = *rest;
         ahead.len > 0 && take(&ahead, &next, NULL) == PH_OK && next.kind == one->kind &&
         next.is_put == one->is_put && ph_uuid_eq(&next.row.at[0].uuid, &at[0].uuid) &&
         ph_bytes_eq(next.row.at[4].bytes, at[4].bytes);
         *rest = ahead) {
        rights |= (unsigned)next.row.at[5].i64;
    }
    PH_TRY(flush(w));
    ph_accounts_clear_cache(w->admin->accounts);
    int result = one->is_put
                     ? ph_mailbox_create(w->admin->mailboxes, &copier, one->owner, at[2].bytes, &cause)
                     : PH_OK;
    result = ph_error_is_trouble(result)
                 ? result
                 : ph_acl_set_stored(w->admin->mailboxes, &copier, one->owner, at[2].bytes, at[4].bytes,
                                     one->is_put ? PH_ACL_ADD : PH_ACL_REMOVE, rights, &cause);
    if (result == PH_EINVALID && one->is_put && ph_bytes_starts(at[4].bytes, PH_BYTES("-"))) {
        char letters[PH_RIGHTS_TEXT_MAX];
        ph_rights_format(rights, false, letters);
        ph_store_acl_put(&w->plan, &at[0].uuid, &(struct ph_acl_row){at[4].bytes, ph_bytes_str(letters)},
                         (struct ph_bytes){0});
        return flush(w);
    }
    if (result != PH_OK && result != PH_ENOTFOUND && !ph_error_is_trouble(result)) {
        json_object_set_new(
            w->refusals,
            ph_arena_printf(w->arena, "a share of %s",
                            ph_arena_strdup(w->arena, ph_user_name(w->admin->accounts, one->owner))),
            ph_json_cstring(cause.text));
    }
    return ph_error_is_trouble(result) ? ph_fail(w->err, result, "%s", cause.text) : PH_OK;
}

static int bar_user(struct writing *w, struct ph_id user)
{
    const struct ph_account_job job = {.admin = w->admin, .user = user, .arena = w->arena, .err = w->err};
    PH_TRY(flush(w));
    PH_TRY(ph_user_set_suspended(w->admin->accounts, user, true, w->err));
    PH_TRY(ph_account_clear(&job, PH_ACCOUNT_LEAVE, NULL));
    return ph_account_state_set(ph_accounts_states(w->admin->accounts), PH_ACCOUNT_CLOSED, user.text,
                                PH_BYTES("1"), w->err);
}

static void add_news(struct writing *w, enum ph_account_state state, struct ph_id owner)
{
    const struct ph_bytes name = ph_bytes_from(owner.text, state == PH_ACCOUNT_DOMAIN_CHANGED ? 1 : 0);
    json_object_set_new_nocheck(
        w->news,
        ph_arena_printf(w->arena, "%c%s", (char)state, name.len == 0 ? "*" : ph_arena_strdup(w->arena, name)),
        json_true());
}

static void note_news(struct writing *w, const struct ph_setting_write *one)
{
    static const int announcements[][2] = {
        {PH_RECORD_USER, PH_ACCOUNT_USER_CHANGED},
        {PH_RECORD_DOMAINS, PH_ACCOUNT_DOMAIN_CHANGED},
        {PH_RECORD_FORWARDS, PH_ACCOUNT_MAPPINGS_CHANGED},
        {PH_RECORD_SCRIPTS, PH_ACCOUNT_SCRIPTS_CHANGED},
        {PH_RECORD_VACATION, PH_ACCOUNT_VACATION_CHANGED},
        {PH_RECORD_QUOTA, PH_ACCOUNT_QUOTA_CHANGED},
        {PH_RECORD_OIDC_SUBJECT, PH_ACCOUNT_SUBJECT_CHANGED},
    };
    const struct ph_record_kind *kind = one->kind;
    for (size_t i = 0; i < sizeof announcements / sizeof announcements[0]; i++) {
        if (announcements[i][0] == kind->id || announcements[i][0] == kind->part_of) {
            add_news(w, (enum ph_account_state)announcements[i][1], one->owner);
        }
    }
    const bool is_credential = kind->id == PH_RECORD_USER || kind->id == PH_RECORD_OIDC_SUBJECT ||
                               (kind->events & PH_ACCOUNT_REVOKE) != 0;
    if (ph_id_is_set(one->owner) &&
        ((one->replaces && is_credential) || (one->is_put && kind->id == PH_ACCOUNT_SECOND_FACTOR))) {
        add_news(w, PH_ACCOUNT_END_SESSIONS, one->owner);
    }
}

static int write_one(struct writing *w, struct ph_bytes *rest)
{
    const size_t len = rest->len;
    struct ph_setting_write one;
    PH_TRY(take(rest, &one, w->err));
    if (one.kind != NULL) {
        note_news(w, &one);
        if (ph_record_is_state(one.kind)) {
            return write_state(w, &one);
        }
        if (one.kind->id == PH_RECORD_SHARES) {
            return write_rights(w, &one, rest);
        }
        if (one.kind->id == PH_RECORD_USER && !one.is_put) {
            return bar_user(w, one.owner);
        }
    }
    PH_TRY(w->states.count > 0 || w->plan.count >= PLAN_ROWS_MAX ||
                   w->plan_bytes + len - rest->len > PLAN_BYTES_MAX
               ? flush(w)
               : PH_OK);
    w->plan_bytes += len - rest->len;
    if (one.kind == NULL && one.is_put && ph_bytes_eq(one.table, PH_BYTES("annotation"))) {
        struct ph_value *at = one.row.at;
        at[2].bytes = ph_withdrawn_recovered(w->admin->accounts, at[1].bytes, at[2].bytes, w->arena);
    }
    const unsigned days = w->admin->audit != NULL ? ph_audit_days(w->admin->audit) : 0;
    return ph_baseline_plan_row(&w->store, one.table, &one.row, one.is_put, days > 0 ? days : AUDIT_DAYS_MAX,
                                &w->plan, w->err);
}

/* A process without a server has nothing that listens to announcements. */
static int announce(const struct writing *w)
{
    ph_accounts_clear_cache(w->admin->accounts);
    ph_mailboxes_forget_all(w->admin->mailboxes);
    for (void *at = json_object_iter(w->news); at != NULL; at = json_object_iter_next(w->news, at)) {
        const char *text = json_object_iter_key(at);
        const struct ph_bytes name = ph_bytes_str(text + 1);
        PH_TRY(text[0] == PH_ACCOUNT_END_SESSIONS
                   ? ph_access_end_sessions(w->admin->auth, ph_id_stored(name), PH_SESSIONS_ALL, w->err)
                   : ph_account_state_announce(ph_accounts_states(w->admin->accounts),
                                               (enum ph_account_state)text[0], name, w->err));
    }
    return PH_OK;
}

int ph_settings_write(const struct ph_admin *admin, struct ph_bytes list, json_t *refusals,
                      struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    json_auto_t *news = json_object();
    struct writing w = {admin,           ph_admin_migration_store(admin, &arena),
                        .news = news,    .refusals = refusals,
                        .arena = &arena, .err = err};
    int result = PH_OK;
    ph_plan_init(&w.plan, &arena);
    while (result == PH_OK && list.len > 0) {
        result = write_one(&w, &list);
    }
    result = result == PH_OK ? flush(&w) : result;
    ph_array_fini(&w.states);
    w.err = result == PH_OK ? err : NULL; /* a part may be written */
    const int announced = announce(&w);
    return result == PH_OK ? announced : result;
}
