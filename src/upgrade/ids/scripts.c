/* SPDX-License-Identifier: Apache-2.0 */
/* Gives each script the references that it would have got when it was stored (delivery/filing/script_ids.h). */
#include <limits.h>

#include "admin/core/operations.h"
#include "base/array.h"
#include "base/local.h"
#include "db/james_tables.h"
#include "delivery/expand/holders.h"
#include "delivery/filing/script_ids.h"
#include "mailbox/separator.h"
#include "mailbox/user/scripts.h"
#include "upgrade/ids/destinations.h"

static const struct ph_access server = {.is_administrator = true};

struct lookup {
    const struct ph_upgrade_ids *ids;
    int *result;
    struct ph_error *err;
};

static struct ph_id holder_then(const struct ph_script_binding *binding, struct ph_bytes address,
                                struct ph_arena *arena)
{
    const struct lookup *lookup = binding->ctx;
    struct ph_id holder = PH_NO_ID;
    if (*lookup->result == PH_OK) {
        *lookup->result =
            ph_upgrade_destination_at(lookup->ids, address, binding->stored_us, arena, &holder, lookup->err);
    }
    return holder;
}

static int convert_script(const struct ph_upgrade_ids *ids, struct ph_id user,
                          const struct ph_script_info *info, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = ids->upgrade->admin->mailboxes;
    PH_LOCAL_ARENA(arena);
    struct ph_bytes content = {0};
    struct ph_bytes references = {0};
    int result = ph_scripts_get_with_references(mailboxes, &server, user, info->name, &arena, &content,
                                                &references, err);
    if (result != PH_OK || references.len > 0) {
        return result == PH_ENOTFOUND ? PH_OK : result;
    }
    const struct lookup lookup = {ids, &result, err};
    const struct ph_script_binding binding = {info->stored_us, ph_mailboxes_separator(mailboxes), holder_then,
                                              &lookup};
    PH_LOCAL(ph_sieve_script_unref) struct ph_sieve_script *script = NULL;
    struct ph_sieve_diagnostic diagnostic;
    (void)!ph_sieve_compile(content, &script, &diagnostic);
    references = ph_script_ids_for(&binding, script, &arena);
    PH_TRY(result);
    return ph_scripts_put(mailboxes, &server, user, info->name, content, references, NULL, err);
}

static int convert_user(const struct ph_upgrade_ids *ids, struct ph_id user, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_script_list list;
    const int result = ph_scripts_list(ids->upgrade->admin->mailboxes, &server, user, &arena, &list, err);
    for (size_t i = 0; result == PH_OK && i < list.count; i++) {
        PH_TRY(convert_script(ids, user, &list.items[i], err));
    }
    return result == PH_ECORRUPT ? PH_OK : result; /* no delivery can run those either */
}

struct users {
    struct ph_arena *arena;
    PH_ARRAY(struct ph_id) list;
};

static int add_user(struct ph_id user, void *ctx)
{
    struct users *users = ctx;
    ph_array_push(&users->list, ph_id_copy(users->arena, user));
    return PH_OK;
}

int ph_upgrade_ids_of_scripts(const struct ph_upgrade_ids *ids, struct ph_error *err)
{
    const struct ph_admin *admin = ids->upgrade->admin;
    if (ids->is_first_pass || !ph_holders_have_changed(admin->accounts) ||
        ph_db_has_james_tables(admin->db, PH_JAMES_SIEVE)) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    struct users users = {.arena = &arena};
    /* The limits may have been lowered since a script was stored. */
    const struct ph_script_limits limits = *ph_scripts_limits(admin->mailboxes);
    ph_scripts_set_limits(admin->mailboxes, &(struct ph_script_limits){UINT_MAX, SIZE_MAX});
    ph_accounts_clear_cache(admin->accounts);
    int result = ph_user_list(admin->accounts, PH_BYTES(""), add_user, &users, err);
    for (size_t i = 0; result == PH_OK && i < users.list.count; i++) {
        result = convert_user(ids, users.list.items[i], err);
    }
    ph_scripts_set_limits(admin->mailboxes, &limits);
    ph_array_fini(&users.list);
    return result;
}
