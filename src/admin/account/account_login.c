/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/account_login.h"

#include "account/epoch.h"
#include "admin/account/account_data.h"
#include "admin/account/user_record.h"
#include "auth/credential/valid_after.h"
#include "base/local.h"

int ph_account_copy_login(const struct ph_login_copy *copy, const struct ph_admin *source,
                          const struct ph_user_row *row, const char *key, json_t *settings,
                          json_t **out_answer, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    PH_LOCAL(ph_buf_wipe) struct ph_buf record = PH_BUF(PH_USER_RECORD_MAX);
    PH_LOCAL(ph_spool_fini) struct ph_spool content;
    const struct ph_account_job job = {.admin = source, .user = row->id, .arena = &arena, .err = err};
    ph_spool_init(&content, "", PH_USER_RECORD_MAX, PH_USER_RECORD_MAX); /* stays in memory */
    ph_user_record_put(row, &record);
    PH_TRY(ph_spool_write(&content, ph_buf_view(&record), err));
    PH_TRY(json_object_size(settings) == 0 ? ph_account_show(&job, settings) : PH_OK);
    json_t *arguments = json_pack("{s:s, s:b, s:s, s:O, s:I, s:b}", "user", copy->user, "dry_run",
                                  copy->is_dry, "key", key, "settings", settings, "epoch",
                                  (json_int_t)ph_epoch_of(ph_accounts_states(source->accounts), row->id),
                                  "is_held", ph_valid_after_holds(source->accounts, row));
    return copy->live.ask(copy->live.ctx, "import user", arguments, &content, NULL, out_answer, err);
}
