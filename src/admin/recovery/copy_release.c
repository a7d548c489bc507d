/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/recovery/copy_release.h"

#include "account/subject.h"
#include "admin/account/account_data.h"
#include "admin/recovery/recovery.h"
#include "base/array.h"
#include "base/local.h"
#include "migrate/store/settle.h"

struct removals {
    struct ph_arena *arena;
    PH_ARRAY(struct ph_id) list;
};

static void note_removal(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    (void)value;
    struct removals *removals = ctx;
    ph_array_push(&removals->list, ph_id_copy(removals->arena, ph_id_stored(name)));
}

/* Such an account is closed to logins, so a failure need not prevent the release. */
static void complete_removals(const struct ph_admin *admin, const struct ph_copy_release *options,
                              struct ph_arena *arena)
{
    struct ph_account_states *states = ph_accounts_states(admin->accounts);
    struct removals removals = {arena};
    ph_account_state_each(states, PH_ACCOUNT_REMOVING, PH_BYTES(""), note_removal, &removals);
    for (size_t i = 0; i < removals.list.count; i++) {
        struct ph_error cause = {0};
        const struct ph_account_job job = {
            .admin = admin, .user = removals.list.items[i], .arena = arena, .err = &cause};
        int result = ph_account_remove(&job, NULL);
        if (result == PH_OK || result == PH_ENOTFOUND) {
            result = ph_account_state_set(states, PH_ACCOUNT_REMOVING, job.user.text, PH_BYTES(""), &cause);
        }
        options->warn(options->ctx,
                      ph_arena_printf(arena, "the removal of %s was unfinished in the copy, and %s%s",
                                      ph_arena_strdup(arena, ph_id_address(states, job.user)),
                                      result == PH_OK ? "has been completed" : "must be repeated: ",
                                      result == PH_OK ? "" : cause.text));
    }
    ph_array_fini(&removals.list);
}

static int settle(const struct ph_admin *admin, const struct ph_copy_release *options, struct ph_arena *arena,
                  struct ph_error *err)
{
    /* A pass of this process may have written states. */
    PH_TRY(ph_account_states_load(ph_accounts_states(admin->accounts), err));
    PH_TRY(ph_settle_renames(admin->accounts, err));
    complete_removals(admin, options, arena);
    return ph_subjects_index(admin->accounts, err);
}

int ph_copy_release(const struct ph_admin *admin, const struct ph_copy_release *options, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_migration_store store = ph_admin_migration_store(admin, &arena);
    bool is_copy = false;
    int result = ph_settle_is_needed(&store, &is_copy, err);
    result = result == PH_OK && is_copy ? settle(admin, options, &arena, err) : result;
    if (result != PH_OK) {
        return result == PH_ENOTFOUND ? PH_EUNAVAILABLE : result;
    }
    return options->is_for_cluster ? ph_migration_release_for_cluster(&store, err)
                                   : ph_migration_release(&store, err);
}
