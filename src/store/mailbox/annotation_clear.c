/* SPDX-License-Identifier: Apache-2.0 */
/* Removes a range of annotations. An empty range gets no tombstone. */
#include "base/local.h"
#include "store/mailbox/annotation.h"

struct clearing {
    struct ph_annotation_range range;
    struct ph_plan plan;
};

static int remove_entry(const struct ph_annotation *entry, void *ctx)
{
    struct clearing *clearing = ctx;
    if (clearing->range.prefix.len == 0) {
        ph_store_annotation_remove_all(&clearing->plan, &clearing->range.id);
        return 1;
    }
    ph_store_annotation_remove(&clearing->plan, &clearing->range.id,
                               ph_arena_bytes(clearing->plan.arena, entry->key));
    return 0;
}

int ph_store_annotation_clear(struct ph_db *db, struct ph_annotation_range range, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct clearing clearing = {.range = range};
    ph_plan_init(&clearing.plan, &arena);
    PH_TRY(ph_store_annotation_list(db, &range.id, range.prefix, remove_entry, &clearing, err));
    return clearing.plan.count == 0 ? PH_OK : ph_db_apply(db, &clearing.plan, err);
}
