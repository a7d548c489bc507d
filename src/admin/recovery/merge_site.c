/* SPDX-License-Identifier: Apache-2.0 */
/* Merges every account of a site (merge.h), and finds the messages that were moved from one account to another. */
#include "account/ids.h"
#include "admin/recovery/merge.h"
#include "base/local.h"
#include "base/mem.h"

struct site {
    const struct ph_merge *merge;
    const struct ph_admin *live;
    const char *user; /* at hand */
    json_t *
        gains; /* by id: the copies that accounts have got, minus those that they have lost; NULL: not counted yet */
    struct ph_error *err;
};

static bool is_local_error(int result)
{
    return result == PH_ENOTFOUND || result == PH_EINVALID || result == PH_ECONFLICT || result == PH_ECORRUPT;
}

/* ---- Moves between accounts ---- */

/* Adds STEP to the gain of each message in the mailboxes of ONE that OTHER has neither in a mailbox nor in its vault. */
static void add_surplus(json_t *gains, const struct ph_inventory *one, const struct ph_inventory *other,
                        int step)
{
    const size_t count = other->copies.count + other->deleted.count;
    PH_LOCAL_HEAP struct ph_copy *copies = ph_alloc((count + 1) * sizeof *copies);
    for (size_t i = 0; i < count; i++) {
        copies[i] =
            i < other->copies.count ? other->copies.items[i] : other->deleted.items[i - other->copies.count];
    }
    PH_LOCAL(ph_tally_fini) struct ph_tally tally = {copies, count};
    for (size_t i = 0; i < one->copies.count; i++) {
        const struct ph_copy *copy = &one->copies.items[i];
        struct ph_copy *partner = ph_tally_find(&tally, copy, PH_BY_ORIGIN);
        if (partner != NULL) {
            partner->is_paired = true;
        } else {
            const char *id = (const char *)copy->id.b;
            const json_int_t gain = json_integer_value(json_object_getn(gains, id, sizeof copy->id.b));
            json_object_setn_new_nocheck(gains, id, sizeof copy->id.b, json_integer(gain + step));
        }
    }
}

/* An account that cannot be read completely gains nothing. Its merge reports that. */
static int count_gains(struct ph_id user, void *ctx)
{
    const struct site *site = ctx;
    PH_LOCAL_ARENA(arena);
    PH_LOCAL(ph_inventory_fini) struct ph_inventory before;
    PH_LOCAL(ph_inventory_fini) struct ph_inventory now;
    ph_inventory_init(&before);
    ph_inventory_init(&now);
    before.options = now.options = PH_INVENTORY_NO_UIDS;
    const char *name = ph_arena_strdup(&arena, ph_user_name(site->live->accounts, user));
    int result = ph_inventory_read(site->merge->source->mailboxes, user, &before, site->err);
    result = result == PH_OK ? ph_account_inventory_read(&site->merge->live, name, &now, site->err) : result;
    if (result == PH_OK) {
        add_surplus(site->gains, &now, &before, 1);
        add_surplus(site->gains, &before, &now, -1);
    }
    return is_local_error(result) ? PH_OK : result;
}

/* Several accounts can have the same id. If more of them have lost it than others have got it, nothing tells who has moved it, and
 * it returns to each. */
static int has_moved(void *ctx, const struct ph_uuid *id, bool *out_has_moved)
{
    struct site *site = ctx;
    if (site->gains == NULL) {
        site->gains = json_object();
        PH_TRY(ph_user_list(site->live->accounts, PH_BYTES(""), count_gains, site, site->err));
    }
    const json_t *gain = json_object_getn(site->gains, (const char *)id->b, sizeof id->b);
    *out_has_moved = gain != NULL && json_integer_value(gain) >= 0;
    return PH_OK;
}

/* ---- The accounts ---- */

static void on_mailbox(void *ctx, const char *user, const char *name, const struct ph_merge_counts *counts)
{
    const struct ph_merge *merge = ((struct site *)ctx)->merge;
    merge->mailbox_done(merge->ctx, user, name, counts);
}

static void on_problem(void *ctx, const char *where, const char *text)
{
    const struct site *site = ctx;
    PH_LOCAL_ARENA(arena);
    site->merge->problem(site->merge->ctx, ph_arena_printf(&arena, "%s %s", site->user, where), text);
}

static int merge_user(struct ph_id user, void *ctx)
{
    struct site *site = ctx;
    int result = ph_user_check(site->live->accounts, user, site->err);
    if (result != PH_OK) {
        return result == PH_ENOTFOUND ? PH_OK : result;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_merge merge = *site->merge;
    merge.account = user;
    merge.user = site->user = ph_arena_strdup(&arena, ph_user_name(site->live->accounts, user));
    merge.ctx = site;
    merge.mailbox_done = on_mailbox;
    merge.problem = on_problem;
    merge.has_moved = has_moved;
    merge.keeps_removals = true;
    result = ph_merge_account(&merge, site->err);
    if (is_local_error(result)) {
        site->merge->problem(site->merge->ctx, merge.user, site->err->text);
        return PH_OK;
    }
    return result;
}

int ph_merge_site(const struct ph_merge *merge, const struct ph_admin *live, struct ph_error *err)
{
    struct site site = {merge, live, .err = err};
    const int result = ph_user_list(merge->source->accounts, PH_BYTES(""), merge_user, &site, err);
    json_decref(site.gains);
    return result;
}
