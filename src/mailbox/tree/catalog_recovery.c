/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the mailboxes that the index by name lacks, from their own rows. Such a mailbox may be in no catalog either. */
#include "mailbox/tree/catalog-private.h"

#include <stdlib.h>
#include <xxhash.h>

#include "account/account_state.h"
#include "base/array.h"
#include "base/local.h"
#include "mailbox/tree/mailbox_delete-private.h"
#include "store/cluster/walk.h"

/* Returns 1 if the mailbox was given to an account. */
static int recover(struct ph_mailboxes *mailboxes, const struct ph_uuid *id, struct ph_arena *arena,
                   struct ph_error *err)
{
    struct ph_mailbox_row own = {.id = *id};
    struct ph_catalog_owner owner = {0};
    const bool was_everywhere = ph_db_set_everywhere(true);
    int result = ph_store_mailbox_get_by_id(mailboxes->db, arena, &own, err);
    if (result == PH_OK && ph_mailboxes_account_states(mailboxes) != NULL) {
        result = ph_account_states_confirm(ph_mailboxes_account_states(mailboxes), err);
    }
    result = result == PH_OK ? ph_catalog_find_owner(mailboxes, &own, &owner, err) : result;
    if (result == PH_OK && !owner.is_listed) {
        result = ph_mailbox_check_empty(mailboxes, id, err);
        result = result == PH_ECONFLICT ? PH_OK : result == PH_OK ? PH_ENOTFOUND : result;
    }
    (void)ph_db_set_everywhere(was_everywhere);
    if (result != PH_OK || owner.is_removed || owner.is_closed) {
        return result == PH_ENOTFOUND ? PH_OK : result;
    }
    if (!owner.is_listed) {
        struct ph_plan plan;
        ph_plan_init(&plan, arena);
        ph_catalog_add(mailboxes, &own, &plan);
        result = mailboxes->caps.has_james_names ? ph_catalog_reopen(mailboxes, &own, err)
                                                 : ph_db_apply(mailboxes->db, &plan, err);
    }
    result = result == PH_OK ? ph_catalog_settle(mailboxes, own.user, id, err) : result;
    return result == PH_OK ? 1 : result;
}

int ph_catalog_recover(struct ph_mailboxes *mailboxes, const struct ph_uuid *id, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const int result = recover(mailboxes, id, &arena, err);
    return result == 1 ? PH_OK : result;
}

struct search {
    PH_ARRAY(uint64_t) indexed;
    PH_ARRAY(struct ph_uuid) missing;
};

static uint64_t hash_of(const struct ph_mailbox_row *row)
{
    const uint64_t hash =
        XXH3_64bits_withSeed(row->user.text.ptr, row->user.text.len, XXH3_64bits(row->id.b, PH_UUID_BYTES));
    return XXH3_64bits_withSeed(row->name.ptr, row->name.len, hash);
}

static int compare_hashes(const void *one, const void *other)
{
    return memcmp(one, other, sizeof(uint64_t));
}

static int note_name(const struct ph_mailbox_row *row, int64_t token, void *ctx, struct ph_error *err)
{
    (void)token;
    (void)err;
    ph_array_push(&((struct search *)ctx)->indexed, hash_of(row));
    return PH_OK;
}

static int note_mailbox(const struct ph_mailbox_row *row, int64_t token, void *ctx, struct ph_error *err)
{
    struct search *search = ctx;
    const uint64_t hash = hash_of(row);
    (void)token;
    (void)err;
    if (search->indexed.count == 0 ||
        bsearch(&hash, search->indexed.items, search->indexed.count, sizeof hash, compare_hashes) == NULL) {
        ph_array_push(&search->missing, row->id);
    }
    return PH_OK;
}

/* James deletes a mailbox's name before its row and its messages, so there only the repair, which waits, can tell. */
int ph_catalog_recover_all(struct ph_mailboxes *mailboxes, size_t *out_count, struct ph_error *err)
{
    struct search search = {0};
    struct ph_arena arena;
    *out_count = 0;
    if (!mailboxes->caps.has_catalog || mailboxes->caps.has_james_names) {
        return PH_OK;
    }
    ph_arena_init(&arena, 0);
    int result = ph_store_mailbox_walk_names(mailboxes->db, note_name, &search, err);
    if (search.indexed.count > 1) {
        qsort(search.indexed.items, search.indexed.count, sizeof(uint64_t), compare_hashes);
    }
    result = result == PH_OK ? ph_store_mailbox_walk(mailboxes->db, PH_WALK_START, note_mailbox, &search, err)
                             : result;
    for (size_t i = 0; result >= PH_OK && i < search.missing.count; i++) {
        result = recover(mailboxes, &search.missing.items[i], &arena, err);
        *out_count += result == 1 ? 1 : 0;
        ph_arena_reset(&arena);
    }
    ph_array_fini(&search.indexed);
    ph_array_fini(&search.missing);
    ph_arena_fini(&arena);
    return result == 1 ? PH_OK : result;
}
