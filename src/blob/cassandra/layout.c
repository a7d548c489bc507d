/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table `content`: a blob is a partition keyed by its TimeUUID. Chunks may be compressed, and the first one records the size.
 */
#include "blob/cassandra/layout.h"

#include "blob/format/chunk.h"
#include "db/statement_ids.h"

/* NOLINTNEXTLINE(readability-non-const-parameter): the signature is the layout's. */
static struct ph_value key(const struct ph_blob_id *id, char space[PH_BLOB_ID_TEXT_MAX + 1])
{
    (void)space;
    return ph_uuid_value(&id->uuid);
}

static int check_name(const struct ph_blob_id *id, struct ph_error *err)
{
    return id->has_uuid ? PH_OK
                        : ph_fail(err, PH_ENOTFOUND, "content %.*s: not a valid id in this store",
                                  id->text_len, id->text);
}

static void add_chunk(const struct ph_cassandra_store *store, const struct ph_chunk_write *chunk,
                      struct ph_plan *plan)
{
    const struct ph_uuid *id = &chunk->id->uuid;
    const struct ph_piece piece = {
        .kind = PH_PIECE_CHUNK, .id = *id, .index = chunk->index, .total_bytes = chunk->blob_bytes};
    const struct ph_bytes stored = ph_chunk_encode(store->codec, chunk->workspace, &piece,
                                                   (uint8_t)chunk->kind, chunk->raw, chunk->scratch);
    ph_plan_add(plan, PH_STAGE_CONTENT, PH_STMT_CONTENT_INSERT, ph_uuid_value(id), ph_i64(chunk->index),
                chunk->index == 0 ? ph_i64((int64_t)chunk->blob_bytes) : ph_null(), ph_blob(stored),
                ph_i64((int64_t)ph_uuid_unix_us(id)));
}

static int open_blob(struct ph_cassandra_store *store, struct ph_blob_reader *reader, struct ph_error *err)
{
    return ph_chunk_fetch(store, reader, 0, err);
}

static int check_chunk(struct ph_blob_reader *reader, const struct ph_rows *rows, uint32_t index,
                       struct ph_bytes stored, struct ph_error *err)
{
    (void)stored;
    int64_t size;
    if (index > 0) {
        return PH_OK;
    }
    if (!ph_row_i64(rows, 1, &size) || size < 0) {
        return ph_chunk_fail(err, reader, 0, "its size is missing");
    }
    reader->place[PH_CHUNK_BLOB_BYTES] = (uint64_t)size;
    if (reader->is_part) {
        return reader->start + reader->size <= (uint64_t)size
                   ? PH_OK
                   : ph_chunk_fail(err, reader, 0, "it is shorter than the message");
    }
    if (reader->place[PH_CHUNK_HAS_SIZE] != 0 && reader->size != (uint64_t)size) {
        return ph_chunk_fail(err, reader, 0, "its size does not match the message");
    }
    reader->size = (uint64_t)size;
    reader->place[PH_CHUNK_HAS_SIZE] = 1;
    return PH_OK;
}

const struct ph_chunk_layout ph_chunk_layout_own = {
    .shares = true,
    .uses_message_id = true,
    .chunks_min = 1,
    .key = key,
    .check_name = check_name,
    .add_chunk = add_chunk,
    .open = open_blob,
    .check_chunk = check_chunk,
};
