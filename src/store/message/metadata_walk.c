/* SPDX-License-Identifier: Apache-2.0 */
#include "store/message/metadata_walk.h"

#include <stdlib.h>

#include "base/mem.h"
#include "db/statement_ids.h"
#include "store/cluster/walk.h"

enum { PAGE_ROWS = 256, TOKEN_BYTES = 8 };

static const ph_stmt_id walks[PH_METADATA_TABLE_COUNT] = {
    [PH_METADATA_TRUTH] = PH_STMT_METADATA_WALK_TRUTH,
    [PH_METADATA_PROJECTION] = PH_STMT_METADATA_WALK_PROJECTION,
};

static int take(struct ph_rows *rows, struct ph_metadata_row *out, struct ph_error *err)
{
    int64_t number;
    *out = (struct ph_metadata_row){.row = {.uid = 0}};
    struct ph_message_row *row = &out->row;
    if (!ph_row_uuid(rows, 1, &row->message_id) || !ph_row_uuid(rows, 2, &row->mailbox_id)) {
        return ph_fail(err, PH_ECORRUPT, "imapUidTable or messageIdTable: a row has no key");
    }
    row->has_uid = ph_row_i64(rows, 3, &number);
    row->uid = row->has_uid ? (uint64_t)number : 0;
    ph_message_row_fill(row, rows, 4);
    row->envelope = ph_row_i64(rows, 9, &number) ? PH_BYTES("") : (struct ph_bytes){NULL, 0};
    row->bodystructure = ph_row_i64(rows, 10, &number) ? PH_BYTES("") : (struct ph_bytes){NULL, 0};
    out->written_us = ph_row_i64(rows, 11, &number) && number > 0 ? (uint64_t)number : 0;
    return PH_OK;
}

/* ---- SQLite: pages, by key ---- */

static void set_key(enum ph_metadata_table table, struct ph_metadata_row *row)
{
    const struct ph_message_row *message = &row->row;
    bool is_truth = table == PH_METADATA_TRUTH;
    memcpy(row->position, is_truth ? message->message_id.b : message->mailbox_id.b, PH_UUID_BYTES);
    if (is_truth) {
        memcpy(row->position + PH_UUID_BYTES, message->mailbox_id.b, PH_UUID_BYTES);
    } else {
        memcpy(row->position + PH_UUID_BYTES, &message->uid, sizeof message->uid);
    }
    row->position_len = is_truth ? 2 * PH_UUID_BYTES : PH_UUID_BYTES + sizeof message->uid;
    row->is_first = true;
}

/* Runs STMT, with the key of AFTER. */
static int query(struct ph_db *db, ph_stmt_id stmt, enum ph_metadata_table table,
                 const struct ph_metadata_row *after, struct ph_rows **out_rows, struct ph_error *err)
{
    struct ph_uuid first = {{0}};
    struct ph_uuid second = {{0}};
    uint64_t uid = 0;
    memcpy(first.b, after->position, PH_UUID_BYTES);
    memcpy(second.b, after->position + PH_UUID_BYTES, PH_UUID_BYTES);
    memcpy(&uid, after->position + PH_UUID_BYTES, sizeof uid);
    return ph_db_query(db, out_rows, err, stmt, ph_uuid_value(&first),
                       table == PH_METADATA_TRUTH ? ph_uuid_value(&second) : ph_i64((int64_t)uid));
}

static int count_rows(struct ph_db *db, enum ph_metadata_table table, const struct ph_metadata_row *after,
                      int64_t *out_all, int64_t *out_behind, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = query(
        db, table == PH_METADATA_TRUTH ? PH_STMT_METADATA_COUNT_TRUTH : PH_STMT_METADATA_COUNT_PROJECTION,
        table, after, &rows, err);
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1) {
        (void)ph_row_i64(rows, 0, out_all);
        (void)ph_row_i64(rows, 1, out_behind);
    }
    ph_rows_end(&rows);
    return result < 0 ? result : PH_OK;
}

static int read_page(struct ph_db *db, enum ph_metadata_table table, const struct ph_metadata_row *after,
                     struct ph_metadata_row *page, unsigned *out_count, struct ph_error *err)
{
    struct ph_rows *rows;
    *out_count = 0;
    int result = query(db, walks[table], table, after, &rows, err);
    if (result != PH_OK) {
        return result;
    }
    while (*out_count < PAGE_ROWS && (result = ph_rows_next(rows, err)) == 1) {
        result = take(rows, &page[*out_count], err);
        if (result != PH_OK) {
            break;
        }
        set_key(table, &page[(*out_count)++]);
    }
    ph_rows_end(&rows);
    return result;
}

static int walk_pages(struct ph_db *db, enum ph_metadata_table table, struct ph_bytes position,
                      int (*each)(const struct ph_metadata_row *row, void *ctx, struct ph_error *err),
                      void *ctx, struct ph_error *err)
{
    struct ph_metadata_row *page = ph_alloc(PAGE_ROWS * sizeof *page);
    struct ph_metadata_row last = {.position_len = 0};
    unsigned count = PAGE_ROWS;
    memcpy(last.position, position.len == 0 ? (const uint8_t *)"" : position.ptr,
           position.len < sizeof last.position ? position.len : sizeof last.position);
    int64_t all = 0;
    int64_t behind = 0;
    int result = count_rows(db, table, &last, &all, &behind, err);
    while (result == PH_OK && count == PAGE_ROWS) {
        result = read_page(db, table, &last, page, &count, err);
        for (unsigned i = 0; result == PH_OK && i < count; i++) {
            page[i].part = ++behind < all ? (double)behind / (double)all : 1; /* more may have come */
            result = each(&page[i], ctx, err);
        }
        if (count > 0) {
            last = page[count - 1];
        }
    }
    free(page);
    return result;
}

/* ---- Cassandra: by token ---- */

static int walk_tokens(struct ph_db *db, enum ph_metadata_table table, struct ph_bytes position,
                       int (*each)(const struct ph_metadata_row *row, void *ctx, struct ph_error *err),
                       void *ctx, struct ph_error *err)
{
    struct ph_rows *rows;
    int64_t token = INT64_MIN;
    if (position.len == TOKEN_BYTES) {
        memcpy(&token, position.ptr, TOKEN_BYTES);
    }
    int result = ph_db_query(db, &rows, err, walks[table], ph_i64(token));
    if (result != PH_OK) {
        return result;
    }
    bool has_token = false;
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_metadata_row row;
        int64_t now = 0;
        result = take(rows, &row, err);
        if (result == PH_OK) {
            (void)ph_row_i64(rows, 0, &now);
            row.is_first = !has_token || now != token;
            token = now;
            has_token = true;
            memcpy(row.position, &token, TOKEN_BYTES);
            row.position_len = TOKEN_BYTES;
            row.part = ph_walk_part(token);
            result = each(&row, ctx, err);
        }
        if (result != PH_OK) {
            break;
        }
    }
    ph_rows_end(&rows);
    return result;
}

int ph_store_metadata_walk(struct ph_db *db, enum ph_metadata_table table, struct ph_bytes position,
                           int (*each)(const struct ph_metadata_row *row, void *ctx, struct ph_error *err),
                           void *ctx, struct ph_error *err)
{
    return ph_db_traits(db)->is_local ? walk_pages(db, table, position, each, ctx, err)
                                      : walk_tokens(db, table, position, each, ctx, err);
}

int ph_store_metadata_get(struct ph_db *db, enum ph_metadata_table table, const struct ph_message_row *key,
                          struct ph_metadata_row *out_row, bool *out_exists, struct ph_error *err)
{
    const ph_stmt_id stmt =
        table == PH_METADATA_TRUTH ? PH_STMT_METADATA_GET_TRUTH : PH_STMT_METADATA_GET_PROJECTION;
    struct ph_rows *rows;
    *out_exists = false;
    int result = ph_db_query(db, &rows, err, stmt, ph_uuid_value(&key->message_id),
                             ph_uuid_value(&key->mailbox_id), ph_i64((int64_t)key->uid));
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1) {
        result = take(rows, out_row, err);
        *out_exists = result == PH_OK && ph_uuid_eq(&out_row->row.message_id, &key->message_id);
    }
    ph_rows_end(&rows);
    return result;
}

/* ---- Filling ---- */

static struct ph_value if_lacking(bool has, struct ph_value value)
{
    return has ? ph_null() : value;
}

void ph_store_metadata_fill_at(struct ph_plan *plan, enum ph_metadata_table table,
                               const struct ph_metadata_row *found, const struct ph_message_row *full,
                               uint64_t at_us)
{
    const struct ph_message_row *row = &found->row;
    bool has_envelope = row->envelope.ptr != NULL || full->envelope.ptr == NULL;
    bool has_structure = row->bodystructure.ptr != NULL || full->bodystructure.ptr == NULL;
    const struct ph_value values[] = {
        ph_uuid_value(&row->message_id),
        ph_uuid_value(&row->mailbox_id),
        row->has_uid ? ph_i64((int64_t)row->uid) : ph_null(),
        if_lacking(row->has_internal_date, ph_time_ms(full->internal_date_ms)),
        if_lacking(row->has_body_start_octet, ph_i64((int64_t)full->body_start_octet)),
        if_lacking(row->has_full_content_octets, ph_i64((int64_t)full->full_content_octets)),
        if_lacking(row->has_header_content, ph_blob_id_value(&full->header_content)),
        if_lacking(row->has_body_content, ph_blob_id_value(&full->body_content)),
        has_envelope ? ph_null() : ph_blob(full->envelope),
        has_structure ? ph_null() : ph_blob(full->bodystructure),
        ph_i64((int64_t)at_us),
    };
    enum { VALUES = sizeof values / sizeof values[0] };
    if (table == PH_METADATA_TRUTH) {
        ph_plan_add_values(plan, PH_STAGE_TRUTH, PH_STMT_METADATA_FILL_TRUTH, 0, values, VALUES);
    } else {
        ph_plan_add_values(plan, PH_STAGE_PROJECTION, PH_STMT_METADATA_FILL_PROJECTION, 0, values, VALUES);
    }
}

void ph_store_metadata_fill(struct ph_plan *plan, const struct ph_metadata_row *found,
                            const struct ph_message_row *full)
{
    /* A row without a UID is not in the projection, and on Cassandra it has no complete key. */
    if (found->row.has_uid || found->written_us == 0) {
        ph_store_metadata_fill_at(plan, PH_METADATA_TRUTH, found, full, found->written_us + 1);
    }
    if (found->row.has_uid) {
        ph_store_metadata_fill_at(plan, PH_METADATA_PROJECTION, found, full, found->written_us + 1);
    }
}

void ph_store_metadata_set_preview(struct ph_plan *plan, enum ph_metadata_table table,
                                   const struct ph_metadata_row *found, struct ph_bytes preview)
{
    const struct ph_message_row *row = &found->row;
    const struct ph_value values[] = {ph_uuid_value(&row->message_id), ph_uuid_value(&row->mailbox_id),
                                      ph_i64((int64_t)row->uid), ph_text(preview),
                                      ph_i64((int64_t)found->written_us + 1)};
    const bool is_truth = table == PH_METADATA_TRUTH;
    ph_plan_add_values(plan, is_truth ? PH_STAGE_TRUTH : PH_STAGE_PROJECTION,
                       is_truth ? PH_STMT_METADATA_PREVIEW_TRUTH : PH_STMT_METADATA_PREVIEW_PROJECTION, 0,
                       values, sizeof values / sizeof values[0]);
}

int ph_store_metadata_first_id(struct ph_db *db, struct ph_uuid *out_id, struct ph_error *err)
{
    struct ph_rows *rows = NULL;
    int result = ph_db_query_values(db, PH_STMT_METADATA_FIRST_ID, NULL, 0, &rows, err);
    result = result == PH_OK ? ph_rows_next(rows, err) : result;
    if (result >= 0) {
        result = result == 1 && ph_row_uuid(rows, 0, out_id)
                     ? PH_OK
                     : ph_fail(err, PH_ENOTFOUND, "the store has no messages");
    }
    ph_rows_end(&rows);
    return result;
}
