/* SPDX-License-Identifier: Apache-2.0 */
#include "account/account_notes.h"

#include "account/identity.h"
#include "store/mailbox/annotation.h"

struct reading {
    struct ph_arena *arena;
    struct ph_bytes *values;
};

static int take_value(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    const struct reading *reading = ctx;
    struct ph_bytes value;
    const int result = ph_rows_next(rows, err);
    if (result == 1 && ph_row_bytes(rows, 0, &value)) {
        reading->values[index] = ph_arena_bytes(reading->arena, value);
    }
    return result < 0 ? result : PH_OK;
}

int ph_account_notes_get(struct ph_db *db, const struct ph_bytes *keys, size_t count, const char *name,
                         struct ph_arena *arena, struct ph_bytes *out_values, struct ph_error *err)
{
    struct ph_db_read *reads = ph_arena_alloc(arena, count * sizeof *reads);
    for (size_t i = 0; i < count; i++) {
        const struct ph_uuid id = ph_identity_id(keys[i]);
        const struct ph_value params[] = {ph_uuid_value(&id), ph_text_str(name)};
        reads[i] =
            (struct ph_db_read){PH_STMT_ANNOTATION_GET, 2, ph_arena_copy(arena, params, sizeof params)};
        out_values[i] = PH_BYTES("");
    }
    return ph_db_query_each(db, reads, count, NULL, take_value, &(struct reading){arena, out_values}, err);
}

int ph_account_note_get(struct ph_db *db, struct ph_bytes key, const char *name, struct ph_arena *arena,
                        struct ph_bytes *out_value, struct ph_error *err)
{
    return ph_account_notes_get(db, &key, 1, name, arena, out_value, err);
}

void ph_account_note_plan(struct ph_plan *plan, struct ph_bytes key, const char *name, struct ph_bytes value)
{
    const struct ph_uuid id = ph_identity_id(key);
    if (value.len > 0) {
        ph_store_annotation_put(plan, &id, &(struct ph_annotation){ph_bytes_str(name), value});
    } else {
        ph_store_annotation_remove(plan, &id, ph_bytes_str(name));
    }
}

int ph_account_note_set(struct ph_db *db, struct ph_bytes key, const char *name, struct ph_bytes value,
                        struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    ph_account_note_plan(&plan, key, name, value);
    const int result = ph_db_apply(db, &plan, err);
    ph_arena_fini(&arena);
    return result;
}
