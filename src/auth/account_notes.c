/* SPDX-License-Identifier: Apache-2.0 */
#include "auth/account_notes.h"

#include "auth/identity.h"
#include "store/mailbox/annotation.h"

int ph_account_note_get(struct ph_db *db, struct ph_bytes key, const char *name, struct ph_arena *arena,
                        struct ph_bytes *out_value, struct ph_error *err)
{
    const struct ph_uuid id = ph_identity_id(key);
    struct ph_rows *rows;
    *out_value = PH_BYTES("");
    int result = ph_db_query(db, &rows, err, PH_STMT_ANNOTATION_GET, ph_uuid_value(&id), ph_text_str(name));
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1 && ph_row_bytes(rows, 0, out_value)) {
        *out_value = ph_arena_bytes(arena, *out_value);
    }
    ph_rows_end(&rows);
    return result < 0 ? result : PH_OK;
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
