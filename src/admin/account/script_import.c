/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/script_import.h"

#include <stdio.h>

#include "base/local.h"

static void report(void *ctx, const char *where, const char *text)
{
    const struct ph_script_import *import = ctx;
    char place[600];
    (void)snprintf(place, sizeof place, "Sieve script %s", where);
    import->problem(import->ctx, place, text);
}

static int store(void *ctx, const char *name, struct ph_bytes text, bool is_active, struct ph_error *err)
{
    const struct ph_script_import *import = ctx;
    const struct ph_account_import *account = import->account;
    json_t *arguments =
        json_pack("{s:s, s:s, s:b, s:b, s:b}", "user", account->user, "name", name, "activate", is_active,
                  "replace", import->replaces, "dry-run", account->is_dry);
    if (arguments == NULL) {
        report(ctx, name, "not imported: its name is not UTF-8");
        return PH_OK;
    }
    struct ph_spool content;
    json_t *answer = NULL;
    ph_spool_init(&content, "", text.len + 1, text.len + 1); /* stays in memory */
    int result = ph_spool_write(&content, text, err);
    if (result == PH_OK) {
        result = account->ask(account->ask_ctx, "import script", arguments, text.len > 0 ? &content : NULL,
                              NULL, &answer, err);
    } else {
        json_decref(arguments);
    }
    ph_spool_fini(&content);
    if (result == PH_OK) {
        json_object_set_new(answer, "active_at_source", json_boolean(is_active));
        json_array_append_new(import->scripts, answer);
    } else if (result == PH_EINVALID) {
        char problem[sizeof err->text + 80];
        (void)snprintf(problem, sizeof problem, "not imported%s: %s",
                       is_active ? ", so the user's mail is not filtered by it" : "", err->text);
        report(ctx, name, problem);
        *err = (struct ph_error){0};
        result = PH_OK;
    }
    return result;
}

struct ph_script_receiver ph_script_import_receiver(struct ph_script_import *import)
{
    return (struct ph_script_receiver){import, store, report};
}

int ph_script_import_deactivate(const struct ph_script_import *import, struct ph_error *err)
{
    const struct ph_account_import *account = import->account;
    json_auto_t *active = NULL;
    json_auto_t *answer = NULL;
    const int result = account->ask(account->ask_ctx, "sieve get",
                                    json_pack("{s:s, s:b}", "user", account->user, "inline", true), NULL,
                                    NULL, &active, err);
    if (result == PH_ENOTFOUND) {
        *err = (struct ph_error){0};
        return PH_OK;
    }
    PH_TRY(result);
    PH_TRY(account->is_dry
               ? PH_OK
               : account->ask(account->ask_ctx, "sieve deactivate", json_pack("{s:s}", "user", account->user),
                              NULL, NULL, &answer, err));
    json_array_append_new(import->scripts,
                          json_pack("{s:O, s:O, s:b, s:b, s:s}", "name", json_object_get(active, "name"),
                                    "bytes", json_object_get(active, "bytes"), "active", false,
                                    "active_at_source", false, "state", "deactivated"));
    return PH_OK;
}
