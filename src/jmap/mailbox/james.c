/* SPDX-License-Identifier: Apache-2.0 */
/* The Mailbox properties of Apache James's sharing extension, which Twake Mail requests. They are read-only here. */
#include "jmap/core/accounts.h"
#include "jmap/mailbox/state.h"
#include "mailbox/acl/acl.h"

bool ph_jmap_is_james_property(const char *name)
{
    return strcmp(name, "namespace") == 0 || strcmp(name, "rights") == 0;
}

static json_t *letters_of(unsigned rights)
{
    char text[PH_RIGHTS_TEXT_MAX];
    json_t *letters = json_array();
    ph_rights_format(rights, false, text);
    for (const char *c = text; *c != '\0'; c++) {
        json_array_append_new(letters, json_stringn(c, 1));
    }
    return letters;
}

/* Lists the ACL without the owner. A user who may not read the ACL gets only their own rights. */
static int read_rights(struct ph_jmap_call *call, const struct ph_jmap_folder *folder, json_t *rights)
{
    const struct ph_jmap_request *request = call->request;
    struct ph_acl_entry *entries = NULL;
    size_t count = 0;
    if ((folder->rights & PH_RIGHT_ADMINISTER) == 0) {
        json_object_set_new(rights, ph_arena_strdup(&call->arena, ph_jmap_user_name(request)),
                            letters_of(folder->rights));
        return PH_OK;
    }
    int result = ph_acl_get(request->jmap->mailboxes, &request->access, request->owner, folder->mailbox->name,
                            &call->arena, &entries, &count, call->err);
    for (size_t i = 1; result == PH_OK && i < count; i++) {
        json_object_set_new(rights, ph_arena_strdup(&call->arena, entries[i].identifier),
                            letters_of(entries[i].rights));
    }
    return result;
}

int ph_jmap_james_property(struct ph_jmap_call *call, const struct ph_jmap_folder *folder, const char *name,
                           json_t **out_value)
{
    const struct ph_jmap_request *request = call->request;
    if (strcmp(name, "rights") == 0) {
        *out_value = json_object();
        return folder == NULL ? PH_OK : read_rights(call, folder, *out_value);
    }
    *out_value = ph_jmap_is_own_account(request)
                     ? json_string("Personal")
                     : json_sprintf("Delegated[%s]",
                                    ph_arena_strdup(&call->arena,
                                                    ph_user_name(request->jmap->accounts, request->owner)));
    return PH_OK;
}
