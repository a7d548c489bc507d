/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reading content: whole chunks, one of which a reader holds while its octets are taken.
 *
 * Where the size is known from the row that names the blob, opening asks nothing: the first chunks of header and body
 * are fetched side by side, and nothing else is. A small message is one chunk with both, and is fetched once. James may have been told another size of chunks; its first chunk says
 * which.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "blob/cassandra/layout.h"
#include "blob/format/chunk.h"
#include "db/statement_ids.h"

enum { CHUNK_BYTES_MAX = 16 << 20, AT_ONCE_MAX = 16 };

struct held {
    uint32_t index;
    uint32_t len;
    uint8_t octets[];
};

int ph_chunk_fail(struct ph_error *err, const struct ph_blob_reader *reader, uint32_t index, const char *what)
{
    char id[PH_BLOB_ID_TEXT_MAX + 1];
    ph_blob_id_format(&reader->id, id);
    return ph_fail(err, PH_ECORRUPT, "content %s, chunk %u: %s", id, index, what);
}

/* ---- Chunks that have come ---- */

static uint32_t chunk_bytes(const struct ph_blob_reader *reader)
{
    return (uint32_t)reader->place[PH_CHUNK_BYTES];
}

static uint64_t blob_bytes(const struct ph_blob_reader *reader)
{
    return reader->is_part ? reader->place[PH_CHUNK_BLOB_BYTES] : reader->size;
}

uint32_t ph_chunk_length(const struct ph_blob_reader *reader, uint32_t index)
{
    uint64_t left = blob_bytes(reader) - (uint64_t)index * chunk_bytes(reader);
    return left < chunk_bytes(reader) ? (uint32_t)left : chunk_bytes(reader);
}

static int hold(struct ph_cassandra_store *store, struct ph_blob_reader *reader, uint32_t index,
                struct ph_bytes stored, struct ph_error *err)
{
    uint32_t len = ph_chunk_length(reader, index);
    if (len > CHUNK_BYTES_MAX) {
        return ph_chunk_fail(err, reader, index, "it exceeds the maximum chunk size");
    }
    struct held *held = ph_alloc(sizeof *held + len);
    held->index = index;
    held->len = len;
    struct ph_workspace *workspace = ph_codec_take(store->codec, NULL, 0);
    const struct ph_piece piece = {
        .kind = PH_PIECE_CHUNK, .id = reader->id.uuid, .index = index, .total_bytes = blob_bytes(reader)};
    int result = ph_chunk_decode(store->codec, workspace, &piece, stored, held->octets, len);
    ph_codec_give(store->codec, workspace);
    if (result != PH_OK) {
        free(held);
        return result == PH_ECORRUPT ? ph_chunk_fail(err, reader, index, "its data is damaged")
                                     : ph_fail(err, result, "out of memory while decompressing");
    }
    free(reader->held);
    reader->held = held;
    return PH_OK;
}

/* ---- Asking ---- */

struct asking {
    struct ph_cassandra_store *store;
    struct ph_blob_reader *readers[AT_ONCE_MAX];
    uint32_t indexes[AT_ONCE_MAX];
    bool has_come[AT_ONCE_MAX];
    size_t asked[AT_ONCE_MAX]; /* which of these each read is for */
};

static int take(struct ph_rows *rows, size_t read, void *ctx, struct ph_error *err)
{
    struct asking *asking = ctx;
    size_t i = asking->asked[read];
    int result = ph_rows_next(rows, err);
    struct ph_bytes stored;
    if (result != 1) {
        return result;
    }
    /* An empty cell is a chunk of an empty blob. */
    if (!ph_row_bytes(rows, 0, &stored)) {
        return PH_OK;
    }
    result = asking->store->layout->check_chunk(asking->readers[i], rows, asking->indexes[i], stored, err);
    if (result == PH_OK) {
        result = hold(asking->store, asking->readers[i], asking->indexes[i], stored, err);
    }
    asking->has_come[i] = result == PH_OK;
    return result;
}

static int ask_once(struct asking *asking, unsigned count, ph_stmt_id stmt, struct ph_error *err)
{
    char names[AT_ONCE_MAX][PH_BLOB_ID_TEXT_MAX + 1];
    struct ph_value params[AT_ONCE_MAX][2];
    struct ph_db_read reads[AT_ONCE_MAX];
    size_t read_count = 0;
    for (unsigned i = 0; i < count; i++) {
        if (!asking->has_come[i]) {
            params[i][0] = asking->store->layout->key(&asking->readers[i]->id, names[i]);
            params[i][1] = ph_i64(asking->indexes[i]);
            asking->asked[read_count] = i;
            reads[read_count++] = (struct ph_db_read){.stmt = stmt, .param_count = 2, .params = params[i]};
        }
    }
    return read_count == 0 ? PH_OK
                           : ph_db_query_each(asking->store->db, reads, read_count, NULL, take, asking, err);
}

/* A later chunk is missing. That is damage, unless the first has gone too. */
static int fail_missing(struct ph_cassandra_store *store, const struct ph_blob_reader *reader, uint32_t index,
                        struct ph_error *err)
{
    char name[PH_BLOB_ID_TEXT_MAX + 1];
    struct ph_rows *rows;
    int result = ph_db_query(store->db, &rows, err, PH_STMT_CONTENT_GET_SURE,
                             store->layout->key(&reader->id, name), ph_i64(0));
    if (result == PH_OK) {
        result = ph_rows_next(rows, err);
        ph_rows_end(&rows);
    }
    if (result == 0) {
        ph_blob_id_format(&reader->id, name);
        return ph_fail(err, PH_EUNAVAILABLE, "content %s was deleted during the command", name);
    }
    return result == 1 ? ph_chunk_fail(err, reader, index, "it is missing") : result;
}

/* The chunks of ASKING, side by side: of one replica each and, where that has them not, of a quorum. PH_ENOTFOUND. */
static int ask(struct asking *asking, unsigned count, struct ph_error *err)
{
    int result = ask_once(asking, count, PH_STMT_CONTENT_GET, err);
    if (result == PH_OK) {
        result = ask_once(asking, count, PH_STMT_CONTENT_GET_SURE, err);
    }
    /* The replica that was to forward a chunk to this datacenter may have stalled. If the others do not answer, it stays missing. */
    const bool is_certain = result == PH_OK && ask_once(asking, count, PH_STMT_CONTENT_GET_ANYWHERE,
                                                        &(struct ph_error){0}) == PH_OK;
    for (unsigned i = 0; i < count && result == PH_OK; i++) {
        if (!asking->has_come[i]) {
            char id[PH_BLOB_ID_TEXT_MAX + 1];
            ph_blob_id_format(&asking->readers[i]->id, id);
            result = asking->indexes[i] == 0 ? ph_fail(err, PH_ENOTFOUND, "content %s: no such blob", id)
                     : is_certain
                         ? fail_missing(asking->store, asking->readers[i], asking->indexes[i], err)
                         : ph_fail(err, PH_EUNAVAILABLE,
                                   "content %s has not arrived completely from another datacenter", id);
        }
    }
    return result;
}

int ph_chunk_fetch(struct ph_cassandra_store *store, struct ph_blob_reader *reader, uint32_t index,
                   struct ph_error *err)
{
    struct asking asking = {.store = store, .readers = {reader}, .indexes = {index}};
    return ask(&asking, 1, err);
}

/* ---- Opening ---- */

static int check_name(const struct ph_cassandra_store *store, const struct ph_blob_id *id,
                      struct ph_error *err)
{
    return store->layout->check_name == NULL ? PH_OK : store->layout->check_name(id, err);
}

int ph_cassandra_open_blob(struct ph_blob_store *base, struct ph_blob_reader *reader, struct ph_error *err)
{
    struct ph_cassandra_store *store = (struct ph_cassandra_store *)base;
    int result = check_name(store, &reader->id, err);
    if (result != PH_OK) {
        return result;
    }
    reader->place[PH_CHUNK_BYTES] = PH_CONTENT_CHUNK_BYTES;
    return store->layout->open(store, reader, err);
}

static void believe_size(struct ph_blob_reader *reader)
{
    reader->place[PH_CHUNK_BYTES] = PH_CONTENT_CHUNK_BYTES;
    reader->place[PH_CHUNK_HAS_SIZE] = 1;
}

bool ph_cassandra_guess(const struct ph_blob_store *base, const struct ph_uuid *message,
                        struct ph_value params[2], struct ph_db_read *out_read)
{
    params[0] = ph_uuid_value(message);
    params[1] = ph_i64(0);
    *out_read = (struct ph_db_read){PH_STMT_CONTENT_GET, 2, params};
    return ((const struct ph_cassandra_store *)base)->layout->uses_message_id;
}

void ph_cassandra_take_guess(struct ph_blob_store *base, struct ph_rows *rows, struct ph_blob_reader *header)
{
    struct asking asking = {.store = (struct ph_cassandra_store *)base, .readers = {header}};
    struct ph_error ignored = {0}; /* who opens it asks again, and complains */
    believe_size(header);
    (void)take(rows, 0, &asking, &ignored);
}

/* Of a message in one blob the body comes with the header. */
static void share_held(const struct ph_blob_reader *first, struct ph_blob_reader *second)
{
    const struct held *held = first->held;
    if (held == NULL || second->held != NULL || !second->is_part || !ph_blob_id_eq(&first->id, &second->id)) {
        return;
    }
    struct held *copy = ph_alloc(sizeof *copy + held->len);
    memcpy(copy, held, sizeof *copy + held->len);
    second->held = copy;
    second->place[PH_CHUNK_BLOB_BYTES] = first->place[PH_CHUNK_BLOB_BYTES];
}

int ph_cassandra_open_all(struct ph_blob_store *base, struct ph_blob_reader *const *readers, unsigned count,
                          struct ph_error *err)
{
    struct ph_cassandra_store *store = (struct ph_cassandra_store *)base;
    struct asking asking = {.store = store};
    unsigned wanted = 0;
    for (unsigned i = 0; i < count; i++) {
        int result = check_name(store, &readers[i]->id, err);
        if (result != PH_OK) {
            return result;
        }
        believe_size(readers[i]);
        bool is_twin = i > 0 && readers[i]->is_part && ph_blob_id_eq(&readers[i]->id, &readers[i - 1]->id);
        if (readers[i]->size > 0 && readers[i]->held == NULL && !(is_twin && readers[i - 1]->size > 0) &&
            wanted < AT_ONCE_MAX) {
            asking.readers[wanted++] = readers[i];
        }
    }
    int result = wanted == 0 ? PH_OK : ask(&asking, wanted, err);
    for (unsigned i = 1; i < count && result == PH_OK; i++) {
        share_held(readers[i - 1], readers[i]);
    }
    return result;
}

/* ---- Reading ---- */

int ph_cassandra_read_blob(struct ph_blob_store *base, struct ph_blob_reader *reader, size_t len,
                           struct ph_buf *out, struct ph_error *err)
{
    struct ph_cassandra_store *store = (struct ph_cassandra_store *)base;
    uint64_t offset = reader->start + reader->offset;
    size_t before = out->len;
    while (len > 0) {
        struct held *held = reader->held;
        uint32_t index = (uint32_t)(offset / chunk_bytes(reader));
        if (held == NULL || held->index != index) {
            int result = ph_chunk_fetch(store, reader, index, err);
            if (result != PH_OK) {
                out->len = before;
                return result;
            }
            held = reader->held;
            index = (uint32_t)(offset / chunk_bytes(reader));
            if (held->index != index) {
                continue; /* the first chunk said that chunks are of another size */
            }
        }
        size_t skip = (size_t)(offset - (uint64_t)index * chunk_bytes(reader));
        size_t step = held->len - skip < len ? held->len - skip : len;
        ph_buf_append(out, held->octets + skip, step);
        offset += step;
        len -= step;
    }
    /* The last octets are taken: nothing is held for a client that is slow to read them. */
    if (offset == reader->start + reader->size) {
        free(reader->held);
        reader->held = NULL;
    }
    return PH_OK;
}
