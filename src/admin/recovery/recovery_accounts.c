/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the live account of an old one. The step "account" (admin/operations/mail/recover.h) decides who is the same person. */
#include "account/address.h"
#include "account/domain_settings.h"
#include "admin/account/account_restore.h"
#include "admin/recovery/person.h"
#include "admin/recovery/recovery-private.h"
#include "base/json.h"
#include "base/local.h"
#include "store/account/user.h"
#include "store/mailbox/acl.h"

const char *ph_recovery_text(struct ph_recovery_run *run, const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text == NULL ? NULL : ph_arena_strdup(run->arena, ph_bytes_str(text));
}

int ph_recovery_locate(struct ph_recovery_run *run, struct ph_id id, struct ph_recovery_account *out_account)
{
    const char *key = ph_arena_strdup(run->arena, id.text);
    const bool was_here = ph_baseline_has(&run->baseline, PH_BASELINE_ACCOUNT, id.text);
    struct ph_user_row row = {0};
    json_auto_t *answer = NULL;
    *out_account =
        (struct ph_recovery_account){.old_name = ph_arena_strdup(run->arena, ph_id_address(run->states, id))};
    const int found = ph_id_is_current(run->states, id)
                          ? ph_store_user_get(run->old.db, id, run->arena, &row, run->err)
                          : PH_ENOTFOUND;
    PH_TRY(found == PH_ENOTFOUND ? PH_OK : found);
    json_t *arguments =
        json_pack("{s:s, s:s, s:s, s:s, s:s*, s:s*}", "step", "account", "key", key, "name",
                  out_account->old_name, "entry", ph_arena_strdup(run->arena, ph_person_entry(&row)), "user",
                  ph_id_eq(id, run->chosen) ? run->recovery->into : NULL, "source", run->restore);
    if (!was_here) {
        json_object_set_new(arguments, "added", json_integer(ph_person_password_mark(&row)));
    }
    PH_TRY(ph_recovery_ask(run, arguments, NULL, NULL, &answer));
    out_account->user = ph_recovery_text(run, answer, "user");
    if (out_account->user != NULL) {
        out_account->id = ph_id_stored(ph_bytes_str(ph_recovery_text(run, answer, "key")));
        return PH_OK;
    }
    out_account->is_ended = ph_json_flag(answer, "ended");
    /* A restore also ends the ids that only the replaced store has (ph_person_skip_ids). */
    out_account->is_removed =
        was_here ? out_account->is_ended : run->restore == NULL && ph_json_flag(answer, "removed");
    out_account->is_new = found == PH_OK && !out_account->is_removed && !ph_json_flag(answer, "taken");
    if (out_account->is_new && json_object_get(run->added, key) != NULL) { /* in a dry run */
        out_account->user = out_account->old_name;
        out_account->id = ph_id_stored(ph_bytes_str(key));
    }
    return PH_OK;
}

struct denying {
    struct ph_recovery_run *run;
    const char *identifier;
    PH_ARRAY(struct ph_uuid) mailboxes;
    const char *rights;
};

static int note_mailbox(const struct ph_uuid *mailbox, void *ctx)
{
    ph_array_push(&((struct denying *)ctx)->mailboxes, *mailbox);
    return PH_OK;
}

static int take_mailboxes(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    (void)index;
    return ph_store_acl_mailboxes_take(rows, note_mailbox, ctx, err);
}

static int note_rights(const struct ph_acl_row *row, void *ctx)
{
    struct denying *d = ctx;
    if (ph_bytes_eq(row->identifier, ph_bytes_str(d->identifier))) {
        d->rights = ph_arena_strdup(d->run->arena, row->rights);
    }
    return PH_OK;
}

/* Copies the negative rights of USER before the user is added. Without them, a share with anyone would open more than it did. */
static int copy_denials(struct ph_recovery_run *run, struct ph_id user)
{
    const char *key = ph_arena_strdup(run->arena, user.text);
    struct denying d = {run, ph_arena_printf(run->arena, "-%s", key)};
    struct ph_value params[1];
    const struct ph_db_read read = ph_store_acl_mailboxes_read(ph_bytes_str(d.identifier), params);
    int result = ph_db_query_each(run->old.db, &read, 1, NULL, take_mailboxes, &d, run->err);
    for (size_t i = 0; result == PH_OK && i < d.mailboxes.count; i++) {
        char id[PH_UUID_TEXT_LEN + 1];
        ph_uuid_format(&d.mailboxes.items[i], id);
        d.rights = NULL;
        result = ph_store_acl_list(run->old.db, &d.mailboxes.items[i], note_rights, &d, run->err);
        if (result == PH_OK && d.rights != NULL) {
            result = ph_recovery_ask(
                run,
                json_pack("{s:s, s:s, s:s, s:s}", "step", "deny", "id", id, "key", key, "rights", d.rights),
                NULL, NULL, NULL);
        }
    }
    ph_array_fini(&d.mailboxes);
    return result;
}

int ph_recovery_provide(struct ph_recovery_run *run, struct ph_id id, struct ph_recovery_account *out_account)
{
    const struct ph_recovery *recovery = run->recovery;
    PH_TRY(ph_recovery_locate(run, id, out_account));
    if (out_account->user != NULL || !out_account->is_new) {
        return PH_OK;
    }
    const char *name = out_account->old_name;
    const char *key = ph_arena_strdup(run->arena, id.text);
    const struct ph_account_restore restore = {.user = name,
                                               .backup_user = name,
                                               .is_dry = recovery->is_dry,
                                               .spool_directory = run->old.spool_directory,
                                               .live = recovery->live};
    struct ph_user_row row = {0};
    json_auto_t *settings = json_object();
    json_auto_t *answer = NULL;
    PH_TRY(ph_store_user_get(run->old.db, id, run->arena, &row, run->err));
    PH_TRY(copy_denials(run, id));
    PH_TRY(ph_account_restore_login(&restore, recovery->old, &row, key, settings, &answer, run->err));
    if (!json_is_true(json_object_get(answer, "exists"))) {
        out_account->user = name;
        out_account->id = ph_id_stored(ph_bytes_str(key));
        json_object_set_new(run->added, key, json_true());
        ph_baseline_put(&run->recovered, PH_BASELINE_ACCOUNT, id.text);
        recovery->user_added(recovery->ctx, name, ph_bytes_eq(row.alg, PH_BYTES("ldap")));
    }
    return PH_OK;
}

static int note_domain(struct ph_bytes domain, void *ctx)
{
    return json_object_setn_new_nocheck(ctx, (const char *)domain.ptr, domain.len, json_true());
}

/* A salvage rebuilds a lost domain from the rows of its users, but those of renamed users name their first domain. */
static int note_domains_of_renamed(struct ph_recovery_run *run, json_t *names)
{
    size_t count = 0;
    const struct ph_renamed *renamed = ph_ids_renamed(run->states, PH_BYTES(""), run->arena, &count);
    for (size_t i = 0; i < count; i++) {
        const int result = ph_store_user_check(run->old.db, renamed[i].id, run->err);
        PH_TRY(result == PH_OK          ? note_domain(ph_domain_of(renamed[i].address), names)
               : result == PH_ENOTFOUND ? PH_OK
                                        : result);
    }
    return PH_OK;
}

int ph_recovery_domains(struct ph_recovery_run *run)
{
    json_auto_t *names = json_object();
    PH_TRY(ph_domain_list(run->recovery->old->accounts, note_domain, names, run->err));
    PH_TRY(note_domains_of_renamed(run, names));
    for (void *at = json_object_iter(names); !run->recovery->is_dry && at != NULL;
         at = json_object_iter_next(names, at)) {
        PH_TRY(ph_recovery_ask(run,
                               json_pack("{s:s, s:s}", "step", "domain", "name", json_object_iter_key(at)),
                               NULL, NULL, NULL));
    }
    return PH_OK;
}

/* An id is neither current nor ended if the row of its address is lost. It gets that address, or a spare one if another user has it. */
static int name_if_lost(struct ph_id user, void *ctx)
{
    struct ph_recovery_run *run = ctx;
    if (ph_id_is_current(run->states, user) || ph_id_has_ended(run->states, user)) {
        return PH_OK;
    }
    const char *first = ph_arena_strdup(run->arena, ph_id_address(run->states, user));
    struct ph_bytes address = ph_bytes_str(first);
    int result;
    for (unsigned i = 1;
         (result = ph_store_user_check(run->old.db, ph_id_of(run->states, address), run->err)) == PH_OK;
         i++) {
        address = ph_bytes_str(ph_arena_printf(run->arena, "recovered%u.%s", i, first));
    }
    return result == PH_ENOTFOUND
               ? ph_id_rename(run->recovery->old->accounts, user, address, PH_NO_ID, run->err)
               : result;
}

int ph_recovery_name_users(struct ph_recovery_run *run)
{
    return ph_store_user_each(run->old.db, PH_BYTES(""), PH_BYTES(""), name_if_lost, run, run->err);
}

int ph_recovery_choose(struct ph_recovery_run *run)
{
    struct ph_recovery_account account;
    struct ph_bytes name = {0};
    PH_TRY(ph_address_canonical(ph_bytes_str(run->recovery->user), run->arena, &name, run->err));
    const struct ph_address_row row = ph_address_row(run->states, name);
    const int result = ph_store_user_check(run->old.db, row.id, run->err);
    if (result == PH_ENOTFOUND && !ph_id_is_set(row.previous)) {
        return ph_fail(run->err, result, "the old store has no user %.120s", run->recovery->user);
    }
    run->chosen = result == PH_OK ? row.id : row.previous;
    return result == PH_OK || result == PH_ENOTFOUND ? ph_recovery_locate(run, run->chosen, &account)
                                                     : result;
}

const char *ph_recovery_advice(struct ph_recovery_run *run, const struct ph_recovery_account *account)
{
    return ph_arena_printf(
        run->arena,
        "%s %s; add an account for that person if there is none, and repeat this command with `--user %s --into NAME`",
        account->old_name, account->is_removed ? "was removed here" : "is another account here, or none",
        account->old_name);
}

bool ph_recovery_is_local_error(int result)
{
    return result == PH_ENOTFOUND || result == PH_EINVALID || result == PH_ECONFLICT || result == PH_ECORRUPT;
}
