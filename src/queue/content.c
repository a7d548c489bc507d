/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the content of queued messages. Content that is missing or damaged is logged at every attempt to send it. */
#include "base/local.h"
#include "base/mem.h"
#include "queue/queue-private.h"

struct ph_queue_reader {
    struct ph_queue *queue;
    struct ph_uuid id;
    struct ph_blob_reader blob; /* also holds the size and offset of content in the journal */
    struct ph_buf chunk;        /* of content in the journal */
    size_t chunk_used;
};

static void init_reader(struct ph_queue_reader *reader, const struct ph_queue_message *message,
                        const struct ph_blob_id *content)
{
    reader->id = message->id;
    reader->chunk = PH_BUF(PH_JOURNAL_CHUNK_BYTES);
    ph_blob_reader_init(&reader->blob, content, message->size);
}

static bool is_in_journal(const struct ph_queue_reader *reader)
{
    return reader->queue->journal->ops->read_content != NULL;
}

/* Fetches the next chunk if the present one is used up. */
static int fill_chunk(struct ph_queue_reader *reader, struct ph_error *err)
{
    struct ph_journal *journal = reader->queue->journal;
    const uint64_t left = reader->blob.size - reader->blob.offset;
    if (left == 0 || reader->chunk_used < reader->chunk.len) {
        return PH_OK;
    }
    ph_buf_clear(&reader->chunk);
    reader->chunk_used = 0;
    int result = journal->ops->read_content(journal, &reader->id, reader->blob.size, reader->blob.offset,
                                            &reader->chunk, err);
    const uint64_t expected = left < PH_JOURNAL_CHUNK_BYTES ? left : PH_JOURNAL_CHUNK_BYTES;
    if (result == PH_OK && (reader->chunk.len != expected || reader->chunk.has_overflowed)) {
        result = ph_fail(err, PH_ECORRUPT, "a chunk of queued content has %zu bytes instead of %llu",
                         reader->chunk.len, (unsigned long long)expected);
    }
    if (result != PH_OK) {
        ph_buf_clear(&reader->chunk);
    }
    return result;
}

static int read_piece(struct ph_queue_reader *reader, size_t max, struct ph_buf *out, struct ph_error *err)
{
    if (!is_in_journal(reader)) {
        return ph_blob_read(reader->queue->options.blobs, &reader->blob, max, out, err);
    }
    PH_TRY(fill_chunk(reader, err));
    struct ph_bytes piece =
        ph_bytes_first(ph_bytes_from(ph_buf_view(&reader->chunk), reader->chunk_used), max);
    if (piece.len > out->max - out->len) {
        return ph_fail(err, PH_EBUG, "the buffer is too small for %zu bytes of content", piece.len);
    }
    ph_buf_bytes(out, piece);
    reader->chunk_used += piece.len;
    reader->blob.offset += piece.len;
    return PH_OK;
}

/* Tells a message that has left the queue from content that is lost, and logs the latter. */
static int fail_read(const struct ph_queue_reader *reader, const struct ph_error *reason,
                     struct ph_error *err)
{
    struct ph_queue *queue = reader->queue;
    const bool is_gone = reason->code == PH_ENOTFOUND && is_in_journal(reader);
    pthread_mutex_lock(&queue->lock);
    struct ph_queue_item *item = ph_queue_find(queue, &reader->id);
    const bool is_queued = item != NULL && !item->is_removed;
    if (is_queued && is_gone) {
        item->is_deleted = true;
        ph_queue_remove(queue, item);
    }
    ph_queue_unlock(queue);
    if (is_queued) {
        ph_queue_log_error(queue, is_gone ? "queue-message-gone" : "queue-content-unreadable", &reader->id,
                           reason);
    }
    return !is_queued || is_gone
               ? ph_queue_fail_not_found(&reader->id, err)
               : ph_fail(err, reason->code == PH_ENOTFOUND ? PH_ECORRUPT : reason->code, "%s", reason->text);
}

int ph_queue_reader_open(struct ph_queue *queue, const struct ph_queue_item *item,
                         struct ph_queue_reader **out_reader, struct ph_error *err)
{
    const struct ph_blob_id content = ph_queue_item_content(item);
    struct ph_queue_reader *reader = ph_zalloc(sizeof *reader);
    struct ph_blob_reader *blob = &reader->blob;
    struct ph_error reason = {0};
    reader->queue = queue;
    init_reader(reader, &item->message, &content);
    reason.code = is_in_journal(reader) ? fill_chunk(reader, &reason)
                                        : ph_blob_open_first(queue->options.blobs, &blob, 1, &reason);
    int result = reason.code == PH_OK ? PH_OK : fail_read(reader, &reason, err);
    if (result != PH_OK) {
        ph_queue_reader_close(&reader);
    }
    *out_reader = reader;
    return result;
}

int ph_queue_read(struct ph_queue_reader *reader, size_t max, struct ph_buf *out, struct ph_error *err)
{
    struct ph_error reason = {0};
    reason.code = read_piece(reader, max, out, &reason);
    return reason.code == PH_OK ? PH_OK : fail_read(reader, &reason, err);
}

void ph_queue_reader_close(struct ph_queue_reader **reader)
{
    if (*reader != NULL) {
        ph_blob_close(&(*reader)->blob);
        ph_buf_fini(&(*reader)->chunk);
        free(*reader);
        *reader = NULL;
    }
}

static int init_from_entry(const struct ph_journal_entry *entry, const char *owner, void *ctx,
                           struct ph_error *err)
{
    (void)owner;
    struct ph_queue_snapshot snapshot;
    int result = ph_queue_record_decode(entry->record, &snapshot, err);
    if (result == PH_OK) {
        init_reader(ctx, &snapshot.message, &snapshot.content);
        free(snapshot.message.recipients);
    }
    return result;
}

int ph_queue_reader_open_id(struct ph_queue *queue, const struct ph_uuid *id,
                            struct ph_queue_reader **out_reader, struct ph_error *err)
{
    *out_reader = ph_zalloc(sizeof **out_reader);
    (*out_reader)->queue = queue;
    const int result = ph_queue_get_entry(queue, id, init_from_entry, *out_reader, err);
    if (result != PH_OK) {
        ph_queue_reader_close(out_reader);
    }
    return result;
}

int ph_queue_get_content(struct ph_queue *queue, const struct ph_uuid *id, size_t max, struct ph_buf *out,
                         struct ph_error *err)
{
    PH_LOCAL(ph_queue_reader_close) struct ph_queue_reader *reader = NULL;
    PH_TRY(ph_queue_reader_open_id(queue, id, &reader, err));
    while (reader->blob.offset < reader->blob.size && reader->blob.offset < max) {
        PH_TRY(read_piece(reader, max - (size_t)reader->blob.offset, out, err));
    }
    return PH_OK;
}
