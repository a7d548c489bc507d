/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the live account of an old one. The step "account" (admin/operations/mail/recover.h) decides who is the same person. */
#include "account/address.h"
#include "admin/recovery/person.h"
#include "admin/recovery/recovery-private.h"
#include "base/json.h"
#include "base/local.h"
#include "store/account/user.h"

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
    if (json_object_get(run->added, key) != NULL && !ph_id_eq(id, run->chosen)) {
        *out_account = (struct ph_recovery_account){out_account->old_name, out_account->old_name,
                                                    ph_id_stored(ph_bytes_str(key)), .is_new = true};
        return PH_OK;
    }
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
    out_account->is_removed =
        was_here ? out_account->is_ended
                 : ph_json_flag(answer, "removed") &&
                       !ph_baseline_has(&run->common, PH_BASELINE_SKIPPED, id.text) &&
                       (run->restore == NULL || ph_baseline_has(&run->own, PH_BASELINE_ACCOUNT, id.text));
    return PH_OK;
}

/* An id is neither current nor ended if the row of its address is lost. It gets that address, or a spare one if another user has it. */
static int name_if_lost(struct ph_id user, void *ctx)
{
    struct ph_recovery_run *run = ctx;
    if (ph_id_is_current(run->states, user) || ph_id_has_ended(run->states, user)) {
        return PH_OK;
    }
    json_object_set_new_nocheck(run->named, ph_arena_strdup(run->arena, user.text), json_true());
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
        "%s %s; add an account NAME for the person who has that address in the other store, if there is none, and run "
        "`%s --user %s --into NAME`%s",
        account->old_name, account->is_removed ? "was removed here" : "is another account here, or none",
        run->recovery->command, account->old_name,
        run->recovery->scope == PH_RECOVER_ALL ? "" : ", which also recovers all other changes");
}

bool ph_recovery_is_local_error(int result)
{
    return result == PH_ENOTFOUND || result == PH_EINVALID || result == PH_ECONFLICT || result == PH_ECORRUPT;
}
