/* SPDX-License-Identifier: Apache-2.0 */
/* Moves annotations to another id, for the rename of a user. */
#include "base/array.h"
#include "store/mailbox/annotation.h"

enum { PLAN_BYTES_MAX = 32 * 1024, PLAN_ROWS_MAX = 128 };

struct entries {
    struct ph_arena arena;
    PH_ARRAY(struct ph_annotation) list;
};

static int add_entry(const struct ph_annotation *entry, void *ctx)
{
    struct entries *entries = ctx;
    ph_array_push(&entries->list,
                  (struct ph_annotation){
                      ph_arena_bytes(&entries->arena, entry->key),
                      entry->value.len == 0 ? PH_BYTES("") : ph_arena_bytes(&entries->arena, entry->value)});
    return 0;
}

static void plan_copy(struct ph_db *db, const struct ph_clock *clock, struct ph_plan *plan,
                      const struct ph_annotation *entry, size_t old_prefix_len,
                      const struct ph_annotation_range *to)
{
    const struct ph_bytes key = ph_bytes_str(ph_arena_printf(
        plan->arena, "%.*s%.*s", (int)to->prefix.len, (const char *)to->prefix.ptr,
        (int)(entry->key.len - old_prefix_len), (const char *)entry->key.ptr + old_prefix_len));
    const uint64_t now_ms = ph_real_us(clock) / 1000;
    uint64_t expires_ms = 0;
    if (!ph_bytes_starts(key, PH_BYTES("#")) || !ph_bytes_to_u64(entry->value, &expires_ms)) {
        ph_store_annotation_put(plan, &to->id, &(struct ph_annotation){key, entry->value});
    } else if (expires_ms > now_ms) {
        ph_store_mark_set(db, plan, &to->id, key, (int64_t)now_ms, (expires_ms - now_ms) / 1000);
    }
}

static int remove_entries(struct ph_db *db, struct ph_annotation_range range, struct entries *entries,
                          struct ph_error *err)
{
    struct ph_plan plan;
    if (entries->list.count == 0) {
        return PH_OK;
    }
    ph_plan_init(&plan, &entries->arena);
    if (range.prefix.len == 0) {
        ph_store_annotation_remove_all(&plan, &range.id);
    }
    for (size_t i = 0; range.prefix.len > 0 && i < entries->list.count; i++) {
        ph_store_annotation_remove(&plan, &range.id, entries->list.items[i].key);
    }
    return ph_db_apply(db, &plan, err);
}

int ph_store_annotation_move(struct ph_db *db, const struct ph_clock *clock, struct ph_annotation_range from,
                             struct ph_annotation_range to, struct ph_error *err)
{
    struct entries entries = {0};
    struct ph_plan plan;
    ph_arena_init(&entries.arena, 0);
    int result = ph_store_annotation_list(db, &from.id, from.prefix, add_entry, &entries, err);
    const struct ph_annotation *list = entries.list.items;
    const size_t count = entries.list.count;
    for (size_t i = 0; result == PH_OK && i < count;) {
        ph_plan_init(&plan, &entries.arena);
        size_t bytes = 0;
        do {
            plan_copy(db, clock, &plan, &list[i], from.prefix.len, &to);
            bytes += list[i++].value.len;
        } while (i < count && plan.count < PLAN_ROWS_MAX && bytes + list[i].value.len < PLAN_BYTES_MAX);
        result = plan.count > 0 ? ph_db_apply(db, &plan, err) : PH_OK;
    }
    result = result == PH_OK ? remove_entries(db, from, &entries, err) : result;
    ph_array_fini(&entries.list);
    ph_arena_fini(&entries.arena);
    return result;
}

int ph_store_annotation_clear(struct ph_db *db, struct ph_annotation_range range, struct ph_error *err)
{
    struct entries entries = {0};
    ph_arena_init(&entries.arena, 0);
    int result = ph_store_annotation_list(db, &range.id, range.prefix, add_entry, &entries, err);
    result = result == PH_OK ? remove_entries(db, range, &entries, err) : result;
    ph_array_fini(&entries.list);
    ph_arena_fini(&entries.arena);
    return result;
}
