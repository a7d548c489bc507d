/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/restore/people.h"

#include "account/accounts.h"
#include "account/ids.h"
#include "base/local.h"
#include "migrate/merge/inventory.h"
#include "migrate/store/baseline.h"
#include "store/account/user.h"

struct search {
    const struct ph_admin *present;
    const struct ph_admin *backup;
    const struct ph_buf *baseline; /* of the present store */
    struct ph_error *err;
};

static int refuse_any(struct search *s, int (*refuse)(struct ph_id user, void *ctx))
{
    const int result = ph_user_list(s->present->accounts, PH_BYTES(""), refuse, s, &(struct ph_error){0});
    return result == PH_ECONFLICT ? result : PH_OK;
}

static int refuse_mail(struct ph_id user, void *ctx)
{
    const struct search *s = ctx;
    PH_LOCAL(ph_inventory_fini) struct ph_inventory mail;
    ph_inventory_init(&mail);
    mail.options = PH_INVENTORY_NO_UIDS;
    return ph_inventory_read(s->present->mailboxes, user, &mail, &(struct ph_error){0}) == PH_OK &&
                   mail.copies.count + mail.deleted.count > 0
               ? ph_fail(
                     s->err, PH_ECONFLICT,
                     "the present store is of another site than the backup, and has mail, such as that of %.80s: "
                     "add --rollback to set it aside with all its users",
                     ph_arena_strdup(&mail.arena, ph_user_name(s->present->accounts, user)))
               : PH_OK;
}

int ph_restore_refuse_mail(const struct ph_admin *present, struct ph_error *err)
{
    return refuse_any(&(struct search){present, .err = err}, refuse_mail);
}

/* Two stores have the same hash or directory entry only for one person. */
static bool is_other_person(const struct search *s, struct ph_id user, struct ph_id saved)
{
    struct ph_user_row ours = {0};
    struct ph_user_row theirs = {0};
    struct ph_error ignored = {0};
    PH_LOCAL_ARENA(arena);
    return ph_id_is_current(ph_accounts_states(s->backup->accounts), saved) &&
           !ph_baseline_has(s->baseline, PH_BASELINE_ACCOUNT, saved.text) &&
           ph_store_user_get(s->present->db, user, &arena, &ours, &ignored) == PH_OK &&
           ph_store_user_get(s->backup->db, saved, &arena, &theirs, &ignored) == PH_OK &&
           !ph_bytes_eq(ours.password, theirs.password);
}

static int refuse_namesake(struct ph_id user, void *ctx)
{
    const struct search *s = ctx;
    PH_LOCAL_ARENA(arena);
    const char *address = ph_arena_strdup(&arena, ph_user_name(s->present->accounts, user));
    const struct ph_id holder = ph_id_of(ph_accounts_states(s->backup->accounts), ph_bytes_str(address));
    return !ph_baseline_has(s->baseline, PH_BASELINE_ACCOUNT, user.text) &&
                   (is_other_person(s, user, user) || is_other_person(s, user, holder))
               ? ph_fail(
                     s->err, PH_ECONFLICT,
                     "the present store and the backup have each added an account %.70s, and a restore cannot keep "
                     "both: restore single accounts with --user, or drop all that is newer with --rollback",
                     address)
               : PH_OK;
}

static int take_keys(void *ctx, struct ph_bytes keys, struct ph_error *err)
{
    (void)err;
    ph_buf_bytes(ctx, keys);
    return PH_OK;
}

int ph_restore_refuse_namesakes(const struct ph_admin *present, const struct ph_admin *backup,
                                struct ph_error *err)
{
    PH_LOCAL_BUF(baseline, SIZE_MAX);
    if (ph_baseline_read_last(present->db, take_keys, &baseline, &(struct ph_error){0}) != PH_OK ||
        baseline.len == 0) {
        return PH_OK;
    }
    ph_baseline_sort(&baseline);
    return refuse_any(&(struct search){present, backup, &baseline, err}, refuse_namesake);
}
