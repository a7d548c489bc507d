/* SPDX-License-Identifier: Apache-2.0 */
#include "store/mailbox/import_state.h"

#include "db/ahead.h"
#include "db/statement_ids.h"

int ph_store_import_get(struct ph_db *db, const struct ph_uuid *mailbox_id, struct ph_import_state *out_state,
                        struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_IMPORT_GET, ph_uuid_value(mailbox_id));
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1) {
        int64_t uid_validity = 0;
        int64_t uid_limit = 0;
        bool is_whole = ph_row_i64(rows, 0, &uid_validity) && ph_row_i64(rows, 1, &uid_limit);
        *out_state = (struct ph_import_state){(uint32_t)uid_validity, (uint64_t)uid_limit};
        result = is_whole ? PH_OK : ph_fail(err, PH_ECORRUPT, "imports: a row is incomplete");
    } else if (result == 0) {
        result = ph_fail(err, PH_ENOTFOUND, "imports: no record for this mailbox");
    }
    ph_rows_end(&rows);
    return result;
}

int ph_store_import_pass_limit(struct ph_db *db, const struct ph_uuid *mailbox_id, uint64_t *uid,
                               struct ph_error *err)
{
    struct ph_import_state state = {0};
    int result = ph_store_import_get(db, mailbox_id, &state, err);
    *uid = state.uid_limit > *uid ? state.uid_limit : *uid;
    return result == PH_ENOTFOUND ? PH_OK : result;
}

struct ph_value *ph_store_import_put(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                                     const struct ph_import_state *state)
{
    const struct ph_value values[] = {ph_uuid_value(mailbox_id), ph_i64(state->uid_validity),
                                      ph_i64((int64_t)state->uid_limit)};
    return &ph_plan_add_values(plan, PH_STAGE_TRUTH, PH_STMT_IMPORT_PUT, 0, values, 3)->params[2];
}

void ph_store_imported_read_ahead(struct ph_db *db, const struct ph_uuid *mailbox_id,
                                  const uint8_t key[PH_IMPORT_KEY_BYTES])
{
    const struct ph_value params[] = {ph_uuid_value(mailbox_id),
                                      ph_blob(ph_bytes_of(key, PH_IMPORT_KEY_BYTES))};
    ph_db_ahead_add(db, (struct ph_db_read){PH_STMT_IMPORTED_GET, 2, params});
}

int ph_store_imported_get(struct ph_db *db, const struct ph_uuid *mailbox_id,
                          const uint8_t key[PH_IMPORT_KEY_BYTES], struct ph_imported *out_imported,
                          struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_IMPORTED_GET, ph_uuid_value(mailbox_id),
                             ph_blob(ph_bytes_of(key, PH_IMPORT_KEY_BYTES)));
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1) {
        *out_imported = (struct ph_imported){0};
        out_imported->has_flags = ph_row_i64(rows, 1, &out_imported->flags);
        result = ph_row_uuid(rows, 0, &out_imported->message_id)
                     ? PH_OK
                     : ph_fail(err, PH_ECORRUPT, "imported: a row has no messageId");
    } else if (result == 0) {
        result = ph_fail(err, PH_ENOTFOUND, "imported: no record for this message");
    }
    ph_rows_end(&rows);
    return result;
}

void ph_store_imported_add(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                           const uint8_t key[PH_IMPORT_KEY_BYTES], const struct ph_imported *imported)
{
    ph_plan_require(
        plan, PH_ECONFLICT, PH_STAGE_TRUTH, PH_STMT_IMPORTED_INSERT, ph_uuid_value(mailbox_id),
        ph_blob(ph_bytes_of(key, PH_IMPORT_KEY_BYTES)), ph_uuid_value(&imported->message_id),
        ph_i64(imported->flags),
        ph_i64(imported->flags == PH_IMPORTED_PROVISIONAL ? ~imported->origin : imported->origin));
}

int ph_store_imported_list(struct ph_db *db, const struct ph_uuid *mailbox_id,
                           int (*each)(void *ctx, struct ph_bytes key, const struct ph_imported *imported),
                           void *ctx, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_IMPORTED_LIST, ph_uuid_value(mailbox_id));
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_bytes key;
        struct ph_imported imported = {0};
        (void)ph_row_i64(rows, 2, &imported.origin);
        if (imported.origin < 0) {
            imported = (struct ph_imported){
                .has_flags = true, .flags = PH_IMPORTED_PROVISIONAL, .origin = ~imported.origin};
        }
        if (!ph_row_bytes(rows, 0, &key) || !ph_row_uuid(rows, 1, &imported.message_id)) {
            result = ph_fail(err, PH_ECORRUPT, "imported: a row is incomplete");
            break;
        }
        result = each(ctx, key, &imported);
        if (result != 0) {
            break;
        }
    }
    ph_rows_end(&rows);
    return result;
}

static void set_flags(struct ph_plan *plan, enum ph_plan_stage stage, const struct ph_uuid *mailbox_id,
                      const uint8_t key[PH_IMPORT_KEY_BYTES], const struct ph_imported *imported)
{
    ph_plan_add(plan, stage, PH_STMT_IMPORTED_SET_FLAGS, ph_uuid_value(mailbox_id),
                ph_blob(ph_bytes_of(key, PH_IMPORT_KEY_BYTES)), ph_uuid_value(&imported->message_id),
                ph_i64(imported->flags));
}

void ph_store_imported_set_flags(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                                 const uint8_t key[PH_IMPORT_KEY_BYTES], const struct ph_imported *imported)
{
    set_flags(plan, PH_STAGE_TRUTH, mailbox_id, key, imported);
}

void ph_store_imported_end(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                           const uint8_t key[PH_IMPORT_KEY_BYTES], const struct ph_imported *imported)
{
    set_flags(plan, PH_STAGE_REMOVE_PROJECTION, mailbox_id, key, imported); /* the first that is behind */
}

void ph_store_imported_remove(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                              const uint8_t key[PH_IMPORT_KEY_BYTES])
{
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_MIGRATE_IMPORTED_DELETE, ph_uuid_value(mailbox_id),
                ph_blob(ph_bytes_of(key, PH_IMPORT_KEY_BYTES)));
}

void ph_store_import_remove_mailbox(struct ph_plan *plan, const struct ph_uuid *mailbox_id)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_IMPORTED_DELETE_MAILBOX, ph_uuid_value(mailbox_id));
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_IMPORT_DELETE, ph_uuid_value(mailbox_id));
}
