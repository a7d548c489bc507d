/* SPDX-License-Identifier: Apache-2.0 */
/* The texts of the page. Its language is the user's own choice, else the browser's, else that of the domain or the site. */
#include "api/account/call-private.h"
#include "base/local.h"
#include "delivery/language/choice.h"

enum { PREFERENCES_MAX = 32 };

/* Anyone may ask. After signing in, the page asks again with what ph_account_add_language gave it. */
int ph_account_texts(struct ph_account_call *call)
{
    struct ph_deliveries *deliveries = call->admin->deliveries;
    struct ph_catalogs *catalogs = ph_deliveries_catalogs(deliveries);
    const json_t *wanted = json_object_get(call->body, "languages");
    struct ph_wording wording;
    bool is_found = false;
    for (size_t i = 0; !is_found && i < json_array_size(wanted) && i < PREFERENCES_MAX; i++) {
        is_found =
            ph_catalogs_find(catalogs, ph_bytes_str(json_string_value(json_array_get(wanted, i))), &wording);
    }
    if (!is_found) {
        const char *tag = ph_wording_for(deliveries, PH_BYTES(""), PH_BYTES("")).tag;
        (void)ph_catalogs_find(catalogs, ph_bytes_str(tag != NULL ? tag : "en"), &wording);
    }
    json_object_update_new(call->answer,
                           json_pack("{s:s, s:O, s:o, s:s?, s:s?}", "language", wording.tag, "texts",
                                     wording.texts, "languages", ph_catalogs_names(catalogs), "site_name",
                                     wording.site_name, "help_desk", wording.help_desk));
    return PH_OK;
}

void ph_account_add_language(struct ph_account_call *call)
{
    struct ph_deliveries *deliveries = call->admin->deliveries;
    const struct ph_id user = call->session.user;
    const char *tag = ph_wording_for(deliveries, ph_account_user_name(call), PH_BYTES("")).tag;
    json_object_set_new(call->answer, "own_language",
                        ph_account_string(ph_language_of_user(deliveries, user, &call->arena)));
    json_object_set_new(call->answer, "language", json_string(tag != NULL ? tag : "en"));
}

int ph_account_language_put(struct ph_account_call *call)
{
    struct ph_bytes tag = {0};
    PH_TRY(ph_account_text(call, "language", &tag));
    json_t *arguments =
        json_pack("{s:s, s:o*}", "key", "language", "value", tag.len > 0 ? ph_account_string(tag) : NULL);
    const int result = ph_account_run(
        call, &(struct ph_account_operation){.name = tag.len > 0 ? "policy set" : "policy unset",
                                             .arguments = arguments,
                                             .user_key = "name"});
    return tag.len == 0 && result == PH_ENOTFOUND ? PH_OK : result;
}
