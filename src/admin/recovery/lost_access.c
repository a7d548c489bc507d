/* SPDX-License-Identifier: Apache-2.0 */
/* Lists only shares. The baseline has the rows of everything else, which recovery_changes.c compares. */
#include "admin/recovery/lost_access.h"

#include "admin/recovery/access_items.h"
#include "admin/recovery/recovery-private.h"
#include "admin/recovery/revocations.h"
#include "base/json.h"

#define MARK "access" /* says that the baseline lists access; without it, nothing can be compared */

static int put_items(const struct ph_admin *admin, bool as_keys, struct ph_buf *out, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_access_items items = {0};
    ph_arena_init(&arena, 0);
    const int result = ph_access_items_read(&(struct ph_access_job){admin, &arena, err}, NULL, &items);
    for (size_t i = 0; result == PH_OK && i < items.list.count; i++) {
        const struct ph_access_item *item = &items.list.items[i];
        if (!as_keys) {
            ph_flat_row_put(out, ph_text_str(item->id), ph_i64(item->kind->id), ph_i64(item->effect),
                            ph_text_str(item->name),
                            item->owner == NULL ? ph_null() : ph_text_str(item->owner));
        } else if (item->kind->id == PH_RECORD_SHARES) {
            ph_baseline_put(out, PH_BASELINE_ROW, ph_bytes_str(item->id));
        }
    }
    if (result == PH_OK && as_keys) {
        ph_baseline_put(out, PH_BASELINE_ROW, PH_BYTES(MARK));
    }
    ph_array_fini(&items.list);
    ph_arena_fini(&arena);
    return result;
}

int ph_lost_access_keys(const struct ph_admin *admin, struct ph_buf *keys, struct ph_error *err)
{
    return put_items(admin, true, keys, err);
}

int ph_lost_access_rows(const struct ph_admin *admin, struct ph_buf *out, struct ph_error *err)
{
    return put_items(admin, false, out, err);
}

static int read_live(struct ph_recovery_run *run, struct ph_access_items *items)
{
    struct ph_buf rows = PH_BUF(SIZE_MAX);
    int result = ph_recovery_ask(run, json_pack("{s:s}", "step", "access"), NULL, &rows, NULL);
    for (struct ph_bytes rest = ph_buf_view(&rows); result == PH_OK && rest.len > 0;) {
        struct ph_flat_row row = {0};
        result = ph_flat_row_decode(ph_flat_row_take(&rest), "tiitt", &row, run->err);
        const struct ph_access_item item = {
            .id = ph_arena_strdup(run->arena, row.at[0].bytes),
            .kind = ph_record_kind((int)row.at[1].i64),
            .effect = (unsigned)row.at[2].i64,
            .name = ph_arena_strdup(run->arena, row.at[3].bytes),
            .owner = row.at[4].type == PH_VALUE_NULL ? NULL : ph_arena_strdup(run->arena, row.at[4].bytes)};
        if (result == PH_OK && item.kind != NULL) {
            ph_array_push(&items->list, item);
        }
    }
    ph_access_items_sort(items);
    ph_buf_fini(&rows);
    return result;
}

static bool is_lost(void *ctx, const struct ph_access_item *live, const struct ph_access_item *old)
{
    const struct ph_recovery_run *run = ctx;
    if (live == NULL) {
        return old->kind->id == PH_RECORD_SHARES &&
               !ph_baseline_has(&run->baseline, PH_BASELINE_ROW, ph_bytes_str(old->id));
    }
    return old == NULL && live->kind->id == PH_RECORD_SHARES &&
           ph_baseline_has(&run->baseline, PH_BASELINE_ROW, ph_bytes_str(live->id));
}

int ph_recovery_lost_access(struct ph_recovery_run *run)
{
    if (!ph_baseline_has(&run->baseline, PH_BASELINE_ROW, PH_BYTES(MARK))) {
        return PH_OK;
    }
    struct ph_access_items live = {0};
    struct ph_access_items old = {0};
    json_t *found = json_object();
    int result = read_live(run, &live);
    result = result == PH_OK
                 ? ph_access_items_read(&(struct ph_access_job){run->recovery->old, run->arena, run->err},
                                        NULL, &old)
                 : result;
    if (result == PH_OK) {
        ph_revocations_compare(&live, &old, is_lost, run, run->arena, found);
    }
    for (void *at = json_object_iter(found); at != NULL; at = json_object_iter_next(found, at)) {
        const json_t *entry = json_object_iter_value(at);
        ph_recovery_report(run, &(struct ph_recovery_change){ph_json_text(entry, "kind"),
                                                             ph_json_text(entry, "name"),
                                                             ph_json_text(entry, "text")});
    }
    json_decref(found);
    ph_array_fini(&old.list);
    ph_array_fini(&live.list);
    return result;
}
