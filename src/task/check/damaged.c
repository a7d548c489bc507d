/* SPDX-License-Identifier: Apache-2.0 */
#include "task/check/damaged.h"

#include "base/local.h"
#include "base/mem.h"
#include "blob/segment/rows.h"
#include "db/statement_ids.h"

enum { STEP_ROWS = 4096 };

/* The first columns of all four statements. A queued message has only the first blob. */
enum { COLUMN_ID, COLUMN_HEADER, COLUMN_BODY };

/* The blobs of a message, in the order of its content. */
struct parts {
    struct ph_uuid message;
    struct ph_uuid ids[2];
    unsigned count;
};

static struct parts parts_of(const struct ph_rows *rows)
{
    struct parts parts = {0};
    (void)ph_row_uuid(rows, COLUMN_ID, &parts.message);
    if (ph_row_uuid(rows, COLUMN_HEADER, &parts.ids[0])) {
        parts.count =
            ph_row_uuid(rows, COLUMN_BODY, &parts.ids[1]) && !ph_uuid_eq(&parts.ids[0], &parts.ids[1]) ? 2
                                                                                                       : 1;
    }
    return parts;
}

/* ---- Finding the messages ---- */

static int read_page(struct ph_db *db, const struct ph_damaged_scan *scan, struct parts *page,
                     size_t *out_count, struct ph_error *err)
{
    struct ph_rows *rows = NULL;
    const ph_stmt_id stmt =
        scan->part == PH_DAMAGED_IN_QUEUE ? PH_STMT_CHECK_QUEUE_PAGE : PH_STMT_CHECK_REFERENCE_PAGE;
    int result = ph_db_query(db, &rows, err, stmt, ph_uuid_value(&scan->after), ph_i64(STEP_ROWS));
    while (result == PH_OK && (result = ph_rows_next(rows, err)) == 1) {
        page[(*out_count)++] = parts_of(rows);
        result = PH_OK;
    }
    ph_rows_end(&rows);
    return result;
}

static int add_if_damaged(struct ph_blob_store *blobs, const struct parts *parts, bool reads_rows,
                          struct ph_damaged_scan *scan, struct ph_error *err)
{
    bool is_damaged = false;
    for (unsigned i = 0; i < parts->count && !is_damaged; i++) {
        is_damaged = ph_segment_damage_has(blobs, &parts->ids[i]);
        const int result = reads_rows && !is_damaged
                               ? ph_segment_damage_covers(blobs, &parts->ids[i], &is_damaged, err)
                               : PH_OK;
        if (result != PH_OK && result != PH_ENOTFOUND) {
            return result;
        }
        is_damaged = is_damaged || (result == PH_ENOTFOUND && scan->includes_rowless);
    }
    if (is_damaged) {
        scan->found[scan->count++] =
            (struct ph_damaged_message){parts->message, scan->part == PH_DAMAGED_IN_QUEUE};
    }
    scan->after = parts->message;
    return PH_OK;
}

int ph_damaged_scan_step(struct ph_db *db, struct ph_blob_store *blobs, struct ph_damaged_scan *scan,
                         struct ph_error *err)
{
    struct ph_segment_damage damage;
    scan->count = 0;
    PH_TRY(ph_segment_damage_get(blobs, &damage, err));
    if (scan->part == PH_DAMAGED_END) {
        return PH_OK;
    }
    const bool reads_rows = damage.segments > 0 || scan->includes_rowless;
    if (damage.records == 0 && !reads_rows) {
        scan->part = PH_DAMAGED_END;
        return PH_OK;
    }
    PH_LOCAL_HEAP struct parts *page = ph_alloc(STEP_ROWS * sizeof *page);
    size_t count = 0;
    size_t done = 0;
    PH_TRY(read_page(db, scan, page, &count, err));
    for (; done < count && scan->count < PH_DAMAGED_PAGE_MAX; done++) {
        PH_TRY(add_if_damaged(blobs, &page[done], reads_rows, scan, err));
    }
    if (done == count && count < STEP_ROWS) {
        scan->part = scan->part == PH_DAMAGED_IN_MAILBOXES ? PH_DAMAGED_IN_QUEUE : PH_DAMAGED_END;
        scan->after = (struct ph_uuid){0};
    }
    return PH_OK;
}

/* ---- One message ---- */

struct layout {
    struct parts parts;
    uint64_t sizes[2];
    bool is_damaged[2];
};

static int read_layout(struct ph_db *db, struct ph_blob_store *blobs,
                       const struct ph_damaged_message *message, struct layout *out_layout,
                       struct ph_error *err)
{
    struct ph_rows *rows = NULL;
    *out_layout = (struct layout){0};
    int result = ph_db_query(db, &rows, err,
                             message->is_queued ? PH_STMT_CHECK_QUEUE_CONTENT : PH_STMT_CHECK_MESSAGE_CONTENT,
                             ph_uuid_value(&message->id));
    if (result == PH_OK && (result = ph_rows_next(rows, err)) == 1) {
        out_layout->parts = parts_of(rows);
        result = PH_OK;
    }
    ph_rows_end(&rows);
    for (unsigned i = 0; result == PH_OK && i < out_layout->parts.count; i++) {
        const struct ph_uuid *id = &out_layout->parts.ids[i];
        struct ph_blob_place place = {0};
        result = ph_blob_place_get(db, id, &place, err);
        result =
            result == PH_OK ? ph_segment_damage_covers(blobs, id, &out_layout->is_damaged[i], err) : result;
        out_layout->sizes[i] = place.size;
    }
    return result == PH_OK && !out_layout->is_damaged[0] && !out_layout->is_damaged[1]
               ? ph_fail(err, PH_ENOTFOUND, "no such message has damaged content")
               : result;
}

int ph_damaged_size(struct ph_db *db, struct ph_blob_store *blobs, const struct ph_damaged_message *message,
                    uint64_t *out_size, struct ph_error *err)
{
    struct layout layout;
    const int result = read_layout(db, blobs, message, &layout, err);
    *out_size = layout.sizes[0] + layout.sizes[1];
    return result;
}

/* The kind decides how a blob is compressed. */
static enum ph_blob_kind kind_of(const struct ph_damaged_message *message, unsigned index, unsigned count)
{
    if (message->is_queued || index == 1) {
        return PH_BLOB_BODY;
    }
    return count == 1 ? PH_BLOB_MESSAGE : PH_BLOB_HEADER;
}

int ph_damaged_replace(struct ph_db *db, struct ph_blob_store *blobs,
                       const struct ph_damaged_message *message, struct ph_spool *content, bool is_trusted,
                       struct ph_error *err)
{
    struct layout layout;
    PH_TRY(read_layout(db, blobs, message, &layout, err));
    const uint64_t size = layout.sizes[0] + layout.sizes[1];
    const uint64_t offered = content == NULL ? 0 : content->size;
    if (offered != size) {
        return ph_fail(err, PH_ECONFLICT, "the other copy has %llu bytes instead of %llu",
                       (unsigned long long)offered, (unsigned long long)size);
    }
    for (unsigned i = 0; i < layout.parts.count; i++) {
        const struct ph_blob_item item = {
            .kind = kind_of(message, i, layout.parts.count),
            .content = {.spool = content, .offset = i == 0 ? 0 : layout.sizes[0], .length = layout.sizes[i]},
        };
        if (layout.is_damaged[i]) {
            PH_TRY(ph_segment_store_replace(blobs, &layout.parts.ids[i], &item, is_trusted, err));
        }
    }
    return PH_OK;
}
