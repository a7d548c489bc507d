/* SPDX-License-Identifier: Apache-2.0 */
#include "store/message/imap_uid.h"

#include <stdlib.h>

#include "base/mem.h"
#include "db/encryption.h"
#include "db/statement_ids.h"
#include "store/cluster/deletion.h"

void ph_store_kept_values(const struct ph_message_kept *kept, struct ph_value *out_values)
{
    static const enum ph_flag flags[] = {PH_FLAG_ANSWERED, PH_FLAG_DELETED, PH_FLAG_DRAFT,
                                         PH_FLAG_FLAGGED,  PH_FLAG_RECENT,  PH_FLAG_SEEN};
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++) {
        out_values[i] = ph_bool((kept->flags & flags[i]) != 0);
    }
    out_values[6] = kept->keywords.len == 0 ? ph_null() : ph_text(kept->keywords);
}

void ph_store_summary_values(const struct ph_message_row *row, struct ph_value *out_values)
{
    out_values[0] = row->envelope.ptr == NULL ? ph_null() : ph_blob(row->envelope);
    out_values[1] = row->bodystructure.ptr == NULL ? ph_null() : ph_blob(row->bodystructure);
    out_values[2] = row->preview.ptr == NULL ? ph_null() : ph_text(row->preview);
}

void ph_store_imap_uid_add(struct ph_plan *plan, const struct ph_message_row *row,
                           struct ph_number_slots *out_slots)
{
    enum { ALONE = 10 + PH_SUMMARY_VALUES, KEPT = ALONE + PH_KEPT_VALUES, COPIED = KEPT + 3 };
    struct ph_value values[COPIED] = {
        ph_uuid_value(&row->message_id),
        ph_uuid_value(&row->mailbox_id),
        ph_null(),
        ph_null(),
        ph_time_ms(row->internal_date_ms),
        ph_time_ms(row->save_date_ms),
        ph_i64((int64_t)row->body_start_octet),
        ph_i64((int64_t)row->full_content_octets),
        ph_blob_id_value(&row->header_content),
        ph_blob_id_value(&row->body_content),
    };
    struct ph_plan_entry *entry;
    if (row->kept == NULL) {
        ph_store_summary_values(row, values + 10);
        entry = ph_plan_add_values(plan, PH_STAGE_TRUTH, PH_STMT_IMAP_UID_INSERT, 0, values, ALONE);
    } else {
        ph_store_kept_values(row->kept, values + 10);
        ph_store_summary_values(row, values + 10 + PH_KEPT_VALUES);
        if (row->source == NULL) {
            entry = ph_plan_add_values(plan, PH_STAGE_TRUTH, PH_STMT_IMAP_UID_INSERT_KEPT, 0, values, KEPT);
        } else {
            values[KEPT] = ph_uuid_value(&row->source->mailbox_id);
            values[KEPT + 1] = ph_i64((int64_t)row->source->uid);
            values[KEPT + 2] = ph_null();
            entry =
                ph_plan_add_values(plan, PH_STAGE_TRUTH, PH_STMT_IMAP_UID_COPY, PH_ECONFLICT, values, COPIED);
        }
    }
    out_slots->uid = &entry->params[2];
    out_slots->modseq = &entry->params[3];
    out_slots->is_listing = false;
}

void ph_store_imap_uid_remove(struct ph_plan *plan, const struct ph_uuid *message_id,
                              const struct ph_uuid *mailbox_id)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_IMAP_UID_DELETE, ph_uuid_value(message_id),
                ph_uuid_value(mailbox_id));
}

void ph_store_imap_uid_remove_coming(struct ph_plan *plan, const struct ph_uuid *message_id,
                                     const struct ph_uuid *mailbox_id)
{
    /* In this stage it still finds the maildrop's row. */
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_IMAP_UID_DELETE_COMING, ph_uuid_value(message_id),
                ph_uuid_value(mailbox_id));
}

/* The first of ROWS, if there is one. 1, 0 or an error, as ph_rows_next. The envelope is copied to ARENA, or left out if that
 * is NULL. */
static int take(struct ph_rows *rows, const struct ph_uuid *message_id, const struct ph_uuid *mailbox_id,
                const struct ph_deletions *deletions, struct ph_arena *arena, struct ph_message_row *out_row,
                struct ph_error *err)
{
    if (arena == NULL) {
        ph_rows_skip_encrypted(rows);
    }
    int result = ph_rows_next_undeleted(rows, deletions, mailbox_id, message_id, err);
    if (result != 1) {
        return result;
    }
    int64_t number;
    *out_row = (struct ph_message_row){.message_id = *message_id, .mailbox_id = *mailbox_id};
    out_row->has_uid = ph_row_i64(rows, 0, &number);
    out_row->uid = out_row->has_uid ? (uint64_t)number : 0;
    ph_message_row_fill(out_row, rows, 1);
    out_row->has_save_date = ph_row_i64(rows, 6, &out_row->save_date_ms);
    struct ph_bytes envelope;
    if (arena != NULL && ph_row_bytes(rows, 8, &envelope)) {
        out_row->envelope = envelope.len == 0 ? PH_BYTES("") : ph_arena_bytes(arena, envelope);
    }
    while (result == 1 && ph_row_i64(rows, 7, &number)) {
        out_row->written_us = out_row->written_us > (uint64_t)number ? out_row->written_us : (uint64_t)number;
        result = ph_rows_next_undeleted(rows, deletions, mailbox_id, message_id, err);
        out_row->has_twin = out_row->has_twin || result == 1;
    }
    return result < 0 ? result : 1;
}

struct ph_db_read ph_store_imap_uid_read(const struct ph_uuid *message_id, const struct ph_uuid *mailbox_id,
                                         struct ph_value params[2])
{
    params[0] = ph_uuid_value(message_id);
    params[1] = ph_uuid_value(mailbox_id);
    return (struct ph_db_read){PH_STMT_IMAP_UID_GET, 2, params};
}

int ph_store_imap_uid_take(struct ph_rows *rows, const struct ph_uuid *message_id,
                           const struct ph_uuid *mailbox_id, struct ph_message_row *out_row,
                           struct ph_error *err)
{
    return take(rows, message_id, mailbox_id, NULL, NULL, out_row, err);
}

struct reading {
    const struct ph_uuid *mailbox_id;
    const struct ph_uuid *ids;
    bool includes_deleted;
    struct ph_deletions deletions;
    /* One of these gets the result. */
    struct ph_message_row *row;
    ph_imap_uid_each *each;
    void (*each_uid)(size_t index, uint64_t uid, void *ctx);
    void *ctx;
};

static int read_each(struct ph_db *db, struct reading *reading, size_t count,
                     int (*take_rows)(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err),
                     struct ph_error *err)
{
    struct ph_value(*params)[2] = ph_alloc(count * sizeof *params);
    struct ph_db_read *reads = ph_alloc(count * sizeof *reads);
    for (size_t i = 0; i < count; i++) {
        reads[i] = ph_store_imap_uid_read(&reading->ids[i], reading->mailbox_id, params[i]);
    }
    int result = reading->includes_deleted
                     ? ph_db_query_each(db, reads, count, NULL, take_rows, reading, err)
                     : ph_store_query_with_deletions(db, reading->mailbox_id, 1, false, reads, count,
                                                     &reading->deletions, take_rows, reading, err);
    ph_deletions_fini(&reading->deletions);
    free(reads);
    free(params);
    return result;
}

static int take_one(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    const struct reading *reading = ctx;
    int result =
        take(rows, &reading->ids[index], reading->mailbox_id, &reading->deletions, NULL, reading->row, err);
    return result == 1   ? PH_OK
           : result == 0 ? ph_fail(err, PH_ENOTFOUND, "imapUidTable: no such message in this mailbox")
                         : result;
}

int ph_store_imap_uid_get(struct ph_db *db, const struct ph_uuid *message_id,
                          const struct ph_uuid *mailbox_id, struct ph_message_row *out_row,
                          struct ph_error *err)
{
    struct reading reading = {.mailbox_id = mailbox_id, .ids = message_id, .row = out_row};
    return read_each(db, &reading, 1, take_one, err);
}

static int take_each(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    const struct reading *reading = ctx;
    const struct ph_uuid *id = &reading->ids[index];
    struct ph_message_row row;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    int result = take(rows, id, reading->mailbox_id, &reading->deletions, &arena, &row, err);
    result = result < 0 ? result : reading->each(id, result == 1 ? &row : NULL, reading->ctx, err);
    ph_arena_fini(&arena);
    return result;
}

int ph_store_imap_uid_get_each(struct ph_db *db, const struct ph_uuid *mailbox_id, const struct ph_uuid *ids,
                               size_t count, ph_imap_uid_each *each, void *ctx, struct ph_error *err)
{
    struct reading reading = {.mailbox_id = mailbox_id, .ids = ids, .each = each, .ctx = ctx};
    return read_each(db, &reading, count, take_each, err);
}

int ph_store_imap_uid_get_listed(struct ph_db *db, const struct ph_uuid *mailbox_id,
                                 const struct ph_uuid *ids, size_t count, ph_imap_uid_each *each, void *ctx,
                                 struct ph_error *err)
{
    struct reading reading = {
        .mailbox_id = mailbox_id, .ids = ids, .includes_deleted = true, .each = each, .ctx = ctx};
    return read_each(db, &reading, count, take_each, err);
}

static int take_uids(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    const struct reading *reading = ctx;
    int result;
    ph_rows_skip_encrypted(rows);
    while ((result = ph_rows_next_undeleted(rows, &reading->deletions, reading->mailbox_id,
                                            &reading->ids[index], err)) == 1) {
        int64_t uid;
        if (ph_row_i64(rows, 0, &uid)) {
            reading->each_uid(index, (uint64_t)uid, reading->ctx);
        }
    }
    return result;
}

int ph_store_imap_uids_get(struct ph_db *db, const struct ph_uuid *mailbox_id, const struct ph_uuid *ids,
                           size_t count, void (*each)(size_t index, uint64_t uid, void *ctx), void *ctx,
                           struct ph_error *err)
{
    struct reading reading = {.mailbox_id = mailbox_id, .ids = ids, .each_uid = each, .ctx = ctx};
    return read_each(db, &reading, count, take_uids, err);
}

void ph_store_imap_uid_remove_one(struct ph_plan *plan, const struct ph_uuid *message_id,
                                  const struct ph_uuid *mailbox_id, uint64_t uid)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_IMAP_UID_DELETE_ONE, ph_uuid_value(message_id),
                ph_uuid_value(mailbox_id), ph_i64((int64_t)uid));
}

void ph_store_imap_uid_remove_spare(struct ph_plan *plan, const struct ph_uuid *message_id,
                                    const struct ph_uuid *mailbox_id, uint64_t uid,
                                    const struct ph_uuid *other, uint64_t other_uid)
{
    ph_plan_require(plan, PH_ECONFLICT, PH_STAGE_REMOVE_TRUTH, PH_STMT_IMAP_UID_DELETE_SPARE,
                    ph_uuid_value(message_id), ph_uuid_value(mailbox_id), ph_i64((int64_t)uid),
                    ph_uuid_value(other), ph_i64((int64_t)other_uid), ph_null());
}
