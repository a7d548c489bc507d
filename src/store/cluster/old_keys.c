/* SPDX-License-Identifier: Apache-2.0 */
#include "store/cluster/old_keys.h"

#include "db/statement_ids.h"
#include "store/message/id.h"
#include "store/message/imap_uid.h"

enum { LISTED = 20, SWITCHED = LISTED + 2 };

int ph_store_old_keys_mailboxes(struct ph_db *db, bool are_imported, int64_t after,
                                int (*each)(int64_t token, const struct ph_uuid *mailbox, void *ctx,
                                            struct ph_error *err),
                                void *ctx, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(
        db, &rows, err, are_imported ? PH_STMT_OLD_KEYS_IMPORTS : PH_STMT_OLD_KEYS_MAILBOXES, ph_i64(after));
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, err)) == 1) {
        int64_t token;
        struct ph_uuid mailbox;
        result = ph_row_i64(rows, 0, &token) && ph_row_uuid(rows, 1, &mailbox)
                     ? each(token, &mailbox, ctx, err)
                     : ph_fail(err, PH_ECORRUPT, "a row has no mailboxId");
        if (result != PH_OK) {
            break;
        }
    }
    ph_rows_end(&rows);
    return result;
}

int ph_store_old_keys_change(struct ph_db *db, struct ph_arena *arena, struct ph_bytes *out_change,
                             struct ph_error *err)
{
    struct ph_rows *rows;
    struct ph_bytes value;
    *out_change = PH_BYTES("");
    int result = ph_db_query(db, &rows, err, PH_STMT_SETTING_GET, ph_text_str("rekey"));
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1 && ph_row_bytes(rows, 0, &value)) {
        *out_change = ph_arena_bytes(arena, value);
    }
    ph_rows_end(&rows);
    return result < 0 ? result : PH_OK;
}

/* ---- The mailbox's own row ---- */

int ph_store_old_keys_own(struct ph_db *db, const struct ph_uuid *mailbox, struct ph_bytes change,
                          struct ph_old_numbers *out_numbers, struct ph_error *err)
{
    struct ph_rows *rows;
    *out_numbers = (struct ph_old_numbers){0};
    int result = ph_db_query(db, &rows, err, PH_STMT_OLD_KEYS_OWN, ph_uuid_value(mailbox), ph_i64(INT64_MIN));
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1) {
        int64_t number;
        struct ph_bytes said;
        out_numbers->modseq = ph_row_i64(rows, 0, &number) ? (uint64_t)number : 0;
        out_numbers->uid_next = ph_row_i64(rows, 1, &number) ? (uint64_t)number : 0;
        out_numbers->is_over = ph_row_bytes(rows, 2, &said) && ph_bytes_eq(said, change);
    }
    ph_rows_end(&rows);
    return result < 0 ? result : PH_OK;
}

void ph_store_old_keys_end(struct ph_plan *plan, const struct ph_uuid *mailbox,
                           const struct ph_old_numbers *numbers, struct ph_bytes change)
{
    ph_plan_require(plan, PH_ECONFLICT, PH_STAGE_TRUTH, PH_STMT_OLD_KEYS_OVER, ph_uuid_value(mailbox),
                    ph_i64(INT64_MIN), ph_blob(change),
                    numbers->modseq == 0 ? ph_null() : ph_i64((int64_t)numbers->modseq));
}

/* ---- Messages ---- */

static void fill_values(struct ph_value values[LISTED], const struct ph_message_state *state, uint64_t uid,
                        uint64_t modseq)
{
    const struct ph_message_row *row = &state->row;
    values[0] = ph_uuid_value(&row->message_id);
    values[1] = ph_uuid_value(&row->mailbox_id);
    values[2] = ph_i64((int64_t)uid);
    values[3] = ph_i64((int64_t)modseq);
    values[4] = row->has_internal_date ? ph_time_ms(row->internal_date_ms) : ph_null();
    values[5] = row->has_save_date ? ph_time_ms(row->save_date_ms) : ph_null();
    values[6] = row->has_body_start_octet ? ph_i64((int64_t)row->body_start_octet) : ph_null();
    values[7] = row->has_full_content_octets ? ph_i64((int64_t)row->full_content_octets) : ph_null();
    values[8] = row->has_header_content ? ph_blob_id_value(&row->header_content) : ph_null();
    values[9] = row->has_body_content ? ph_blob_id_value(&row->body_content) : ph_null();
    ph_store_kept_values(&state->kept, values + 10);
    ph_store_summary_values(row, values + 10 + PH_KEPT_VALUES);
}

static void list(struct ph_plan *plan, const struct ph_message_state *state,
                 const struct ph_value values[LISTED], uint64_t key)
{
    ph_plan_add_values(plan, PH_STAGE_PROJECTION, PH_STMT_OLD_KEYS_LISTED, 0, values, LISTED);
    ph_store_message_id_remove(plan, &state->row.mailbox_id, key, &state->row.message_id);
}

void ph_store_old_keys_switch(struct ph_plan *plan, const struct ph_message_state *state, uint64_t uid,
                              uint64_t modseq)
{
    struct ph_value values[SWITCHED];
    fill_values(values, state, uid, modseq);
    values[LISTED] = ph_i64((int64_t)state->row.uid);
    values[LISTED + 1] = ph_i64((int64_t)state->row.modseq);
    ph_plan_add_values(plan, PH_STAGE_TRUTH, PH_STMT_OLD_KEYS_SWITCH, PH_ECONFLICT, values, SWITCHED);
    list(plan, state, values, state->row.uid);
}

void ph_store_old_keys_list(struct ph_plan *plan, const struct ph_message_state *state, uint64_t key)
{
    struct ph_value values[LISTED];
    fill_values(values, state, state->row.uid, state->row.modseq);
    list(plan, state, values, key);
}

void ph_store_old_keys_cut_log(struct ph_plan *plan, const struct ph_uuid *mailbox, uint64_t modseq,
                               struct ph_bytes uids)
{
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_OLD_KEYS_LOG, ph_uuid_value(mailbox),
                ph_i64((int64_t)modseq), ph_text(uids));
}

/* ---- For who deletes ---- */

enum { SEIZED_AT_ONCE = 64 };

struct seizing {
    int (*each)(const struct ph_uuid *id, const struct ph_message_row *row, void *ctx, struct ph_error *err);
    void *ctx;
    struct ph_arena *arena;
    struct ph_message_row rows[SEIZED_AT_ONCE];
    struct ph_plan plans[SEIZED_AT_ONCE];
    size_t count;
};

static int plan_seizure(const struct ph_uuid *id, const struct ph_message_row *row, void *ctx,
                        struct ph_error *err)
{
    struct seizing *seizing = ctx;
    if (row == NULL || row->uid < PH_OLD_KEYS_FROM) {
        return seizing->each(id, row, seizing->ctx, err);
    }
    struct ph_plan *plan = &seizing->plans[seizing->count];
    struct ph_message_row *kept = &seizing->rows[seizing->count++];
    *kept = *row;
    if (row->envelope.len > 0) {
        kept->envelope = ph_arena_bytes(seizing->arena, row->envelope);
    }
    ph_plan_init(plan, seizing->arena);
    ph_plan_require(plan, PH_ECONFLICT, PH_STAGE_REMOVE_TRUTH, PH_STMT_OLD_KEYS_SEIZE, ph_uuid_value(id),
                    ph_uuid_value(&row->mailbox_id), ph_i64((int64_t)row->uid));
    return PH_OK;
}

/* Where it is not known who was first, and the row is gone, it was we. */
static int seize(struct ph_db *db, struct seizing *seizing, struct ph_error *err)
{
    int results[SEIZED_AT_ONCE];
    int result = PH_OK;
    ph_db_apply_each(db, seizing->plans, seizing->count, results);
    for (size_t i = 0; result == PH_OK && i < seizing->count; i++) {
        const struct ph_message_row *old = &seizing->rows[i];
        struct ph_message_row now;
        result = results[i] == PH_OK
                     ? PH_ENOTFOUND
                     : ph_store_imap_uid_get(db, &old->message_id, &old->mailbox_id, &now, err);
        if (result == PH_OK && now.uid == old->uid) {
            result = ph_fail(err, PH_EUNAVAILABLE, "%s", seizing->plans[i].error.text);
        } else if (result == PH_OK || result == PH_ENOTFOUND) {
            now.envelope = old->envelope;
            result = seizing->each(&old->message_id, result == PH_OK ? &now : old, seizing->ctx, err);
        }
    }
    return result;
}

int ph_store_old_keys_seize_each(struct ph_db *db, const struct ph_uuid *mailbox, const struct ph_uuid *ids,
                                 size_t count,
                                 int (*each)(const struct ph_uuid *id, const struct ph_message_row *row,
                                             void *ctx, struct ph_error *err),
                                 void *ctx, struct ph_error *err)
{
    struct ph_arena arena;
    int result = PH_OK;
    ph_arena_init(&arena, 0);
    for (size_t at = 0; result == PH_OK && at < count; at += SEIZED_AT_ONCE) {
        struct seizing *seizing = ph_arena_alloc(&arena, sizeof *seizing);
        *seizing = (struct seizing){.each = each, .ctx = ctx, .arena = &arena};
        result = ph_store_imap_uid_get_each(db, mailbox, ids + at,
                                            count - at < SEIZED_AT_ONCE ? count - at : SEIZED_AT_ONCE,
                                            plan_seizure, seizing, err);
        result = result == PH_OK ? seize(db, seizing, err) : result;
        ph_arena_reset(&arena);
    }
    ph_arena_fini(&arena);
    return result;
}
