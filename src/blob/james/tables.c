/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The tables `blobs` and `blobParts` of Apache James: a blob has any text as its name, a row with its number of chunks, and
 * uncompressed chunks. James's chunk size is configurable, so a reader takes it from the first chunk.
 */
#include "base/local.h"
#include "blob/cassandra/layout.h"
#include "db/statement_ids.h"

static struct ph_value key(const struct ph_blob_id *id, char space[PH_BLOB_ID_TEXT_MAX + 1])
{
    return ph_text(ph_blob_id_format(id, space));
}

static void add_chunk(const struct ph_cassandra_store *store, const struct ph_chunk_write *chunk,
                      struct ph_plan *plan)
{
    (void)store;
    char name[PH_BLOB_ID_TEXT_MAX + 1];
    ph_plan_add(plan, PH_STAGE_CONTENT, PH_STMT_CONTENT_INSERT, key(chunk->id, name), ph_i64(chunk->index),
                ph_null(), ph_blob(chunk->raw), ph_null());
}

static void add_end(const struct ph_blob_id *id, uint32_t chunks, struct ph_plan *plan)
{
    char name[PH_BLOB_ID_TEXT_MAX + 1];
    ph_plan_add(plan, PH_STAGE_CONTENT, PH_STMT_CONTENT_COUNT_INSERT, key(id, name), ph_i64(chunks));
}

static int read_chunk_count(struct ph_db *db, const struct ph_blob_reader *reader, uint32_t *out_chunks,
                            struct ph_error *err)
{
    char name[PH_BLOB_ID_TEXT_MAX + 1];
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_CONTENT_COUNT_GET, key(&reader->id, name));
    if (result != PH_OK) {
        return result;
    }
    int64_t chunks = 0;
    result = ph_rows_next(rows, err);
    if (result == 0) {
        result = ph_fail(err, PH_ENOTFOUND, "content %s: no such blob", name);
    } else if (result == 1 && (!ph_row_i64(rows, 0, &chunks) || chunks < 0 || chunks > INT32_MAX)) {
        result = ph_chunk_fail(err, reader, 0, "invalid number of chunks");
    }
    ph_rows_end(&rows);
    *out_chunks = (uint32_t)chunks;
    return result < 0 ? result : PH_OK;
}

static int read_chunk_length(struct ph_db *db, const struct ph_blob_reader *reader, uint32_t index,
                             uint64_t *out_length, struct ph_error *err)
{
    char name[PH_BLOB_ID_TEXT_MAX + 1];
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_CONTENT_GET_SURE, key(&reader->id, name), ph_i64(index));
    if (result != PH_OK) {
        return result;
    }
    struct ph_bytes data = {NULL, 0};
    result = ph_rows_next(rows, err);
    if (result == 0 || (result == 1 && !ph_row_bytes(rows, 0, &data))) {
        result = ph_chunk_fail(err, reader, index, "it is missing");
    }
    ph_rows_end(&rows);
    *out_length = data.len;
    return result < 0 ? result : PH_OK;
}

/* All chunks but the last are as long as the first. */
static int open_blob(struct ph_cassandra_store *store, struct ph_blob_reader *reader, struct ph_error *err)
{
    uint32_t chunks = 0;
    uint64_t first = 0;
    uint64_t last = 0;
    PH_TRY(read_chunk_count(store->db, reader, &chunks, err));
    if (chunks > 1) {
        PH_TRY(read_chunk_length(store->db, reader, 0, &first, err));
    }
    if (chunks > 0) {
        PH_TRY(read_chunk_length(store->db, reader, chunks - 1, &last, err));
    }
    reader->size = chunks == 0 ? 0 : first * (chunks - 1) + last;
    reader->place[PH_CHUNK_HAS_SIZE] = 1;
    return PH_OK;
}

static int check_chunk(struct ph_blob_reader *reader, const struct ph_rows *rows, uint32_t index,
                       struct ph_bytes stored, struct ph_error *err)
{
    (void)rows;
    if (index == 0 && stored.len > 0 && stored.len <= reader->size) {
        reader->place[PH_CHUNK_BYTES] = stored.len;
    }
    return stored.len == ph_chunk_length(reader, index)
               ? PH_OK
               : ph_chunk_fail(err, reader, index, "its length does not match the message");
}

const struct ph_chunk_layout ph_chunk_layout_james = {
    .key = key,
    .add_chunk = add_chunk,
    .add_end = add_end,
    .open = open_blob,
    .check_chunk = check_chunk,
};
