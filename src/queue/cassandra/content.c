/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The content of queued messages. It is in the message's own partition and not in the blob store, so no garbage collector
 * of any release, or of James, can see it, and one deletion removes it with the record.
 */
#include "base/local.h"
#include "base/mem.h"
#include "blob/format/encrypted.h"
#include "db/encryption.h"
#include "db/statement_ids.h"
#include "queue/cassandra/journal-private.h"

struct putting {
    const struct ph_uuid *id;
    const struct ph_blob_content *content;
    const struct ph_cipher *cipher; /* may be NULL */
    uint8_t *space;                 /* for one encrypted chunk */
};

static struct ph_piece piece_at(const struct ph_uuid *id, uint64_t size, uint64_t offset)
{
    return (struct ph_piece){.kind = PH_PIECE_QUEUE_CHUNK,
                             .id = *id,
                             .index = (uint32_t)(offset / PH_JOURNAL_CHUNK_BYTES),
                             .total_bytes = size};
}

static int add_chunk(const struct putting *putting, uint64_t chunk, enum ph_plan_stage stage,
                     struct ph_plan *plan, struct ph_error *err)
{
    const struct ph_blob_content *content = putting->content;
    const uint64_t offset = chunk * PH_JOURNAL_CHUNK_BYTES;
    const uint64_t left = content->prefix.len + content->length - offset;
    const size_t len = left < PH_JOURNAL_CHUNK_BYTES ? (size_t)left : PH_JOURNAL_CHUNK_BYTES;
    uint8_t *plain = putting->space + PH_CIPHER_HEAD_BYTES;
    size_t filled = 0;
    if (offset < content->prefix.len) {
        filled = content->prefix.len - offset < len ? (size_t)(content->prefix.len - offset) : len;
        memcpy(plain, content->prefix.ptr + offset, filled);
    }
    if (filled < len) {
        PH_TRY(ph_spool_read(content->spool, content->offset + offset + filled - content->prefix.len,
                             plain + filled, len - filled, err));
    }
    struct ph_bytes stored = ph_bytes_of(plain, len);
    if (putting->cipher != NULL) {
        const struct ph_piece piece = piece_at(putting->id, offset + left, offset);
        stored = ph_piece_encrypt(putting->cipher, &piece, stored, putting->space);
    }
    ph_plan_add(plan, stage, PH_STMT_LANE_MESSAGE_PUT, ph_uuid_value(putting->id), ph_i64((int64_t)chunk),
                ph_blob(stored), ph_null(), ph_null());
    return PH_OK;
}

/* Lists the message in the log before any of its content is written. */
static int stage(struct ph_lane_journal *journal, const struct ph_uuid *id, struct ph_error *err)
{
    pthread_mutex_lock(&journal->lock);
    ph_lane_member_add(journal, id)->staged_ms = ph_lane_now_ms() | 1;
    const struct ph_uuid segment = journal->segment_key;
    pthread_mutex_unlock(&journal->lock);
    return ph_lane_log_write(journal->db, &segment, id, 1, false, err);
}

/* Writes all chunks but the first. */
static int put_ahead(struct ph_lane_journal *journal, const struct putting *putting, uint64_t chunks,
                     struct ph_error *err)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    int result = stage(journal, putting->id, err);
    for (uint64_t chunk = 1; chunk < chunks && result == PH_OK;) {
        struct ph_plan plan;
        ph_arena_reset(&arena);
        ph_plan_init(&plan, &arena);
        while (chunk < chunks && plan.count < PH_LANE_PLAN_CHUNKS && result == PH_OK) {
            result = add_chunk(putting, chunk++, PH_STAGE_CONTENT, &plan, err);
        }
        if (result == PH_OK) {
            result = ph_db_apply(journal->db, &plan, err);
        }
    }
    ph_arena_fini(&arena);
    if (result != PH_OK) {
        pthread_mutex_lock(&journal->lock);
        ph_array_push(&journal->garbage.all, *putting->id);
        pthread_mutex_unlock(&journal->lock);
    }
    /* Nothing can be sent without the record, so a timeout has a known outcome. */
    return result == PH_EUNKNOWN_OUTCOME
               ? ph_fail(err, PH_EUNAVAILABLE, "writing the queued content timed out")
               : result;
}

int ph_lane_put_content(struct ph_journal *base, struct ph_plan *plan, const struct ph_uuid *id,
                        const struct ph_blob_content *content, struct ph_error *err)
{
    struct ph_lane_journal *journal = (struct ph_lane_journal *)base;
    const bool is_on_demand = journal->options->is_brief || !journal->options->is_sending;
    int result = is_on_demand ? ph_lane_begin(journal, err) : PH_OK;
    if (result != PH_OK) {
        return result;
    }
    if (!ph_lane_has_lease(journal)) {
        return ph_fail(err, PH_EUNAVAILABLE,
                       "the lease on this server's lane of the outbound queue has expired");
    }
    const uint64_t size = content->prefix.len + content->length;
    const uint64_t chunks = (size + PH_JOURNAL_CHUNK_BYTES - 1) / PH_JOURNAL_CHUNK_BYTES;
    const size_t longest = chunks > 1 ? PH_JOURNAL_CHUNK_BYTES : (size_t)size;
    const struct putting putting = {id, content, ph_db_cipher(journal->db),
                                    ph_alloc(longest + PH_CIPHER_OVERHEAD)};
    const bool is_ahead = chunks > PH_LANE_PLAN_CHUNKS;
    if (is_ahead) {
        result = put_ahead(journal, &putting, chunks, err);
    }
    for (uint64_t chunk = 1; !is_ahead && chunk < chunks && result == PH_OK; chunk++) {
        result = add_chunk(&putting, chunk, PH_STAGE_TRUTH, plan, err);
    }
    /* The first chunk carries the record, so it is written last. */
    if (result == PH_OK) {
        result = add_chunk(&putting, 0, is_ahead || chunks <= 1 ? PH_STAGE_TRUTH : PH_STAGE_END, plan, err);
    }
    free(putting.space);
    return result;
}

/* Tells a message that was removed from one whose content has not reached this datacenter. */
static int explain_missing(struct ph_lane_journal *journal, const struct ph_uuid *id, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_lane_message message;
    PH_TRY(ph_lane_messages_read(journal->db, id, 1, &arena, &message, err));
    return message.exists ? ph_fail(err, PH_EUNAVAILABLE,
                                    "part of the content has not been replicated to this datacenter")
                          : ph_fail(err, PH_ENOTFOUND, "the message is no longer in the queue");
}

static int append_chunk(const struct ph_cipher *cipher, const struct ph_piece *piece, struct ph_bytes stored,
                        struct ph_buf *out, struct ph_error *err)
{
    if (cipher == NULL) {
        ph_buf_bytes(out, stored);
        return PH_OK;
    }
    uint8_t *plain =
        stored.len > PH_CIPHER_OVERHEAD ? ph_buf_reserve(out, stored.len - PH_CIPHER_OVERHEAD) : NULL;
    if (plain == NULL || ph_piece_decrypt(cipher, piece, stored, plain) != PH_OK) {
        return ph_fail(err, PH_ECORRUPT, "chunk %u of queued content fails authentication", piece->index);
    }
    out->len += stored.len - PH_CIPHER_OVERHEAD;
    return PH_OK;
}

int ph_lane_read_content(struct ph_journal *base, const struct ph_uuid *id, uint64_t size, uint64_t offset,
                         struct ph_buf *out, struct ph_error *err)
{
    struct ph_lane_journal *journal = (struct ph_lane_journal *)base;
    const struct ph_piece piece = piece_at(id, size, offset);
    struct ph_rows *rows = NULL;
    int result = ph_db_query(journal->db, &rows, err, PH_STMT_LANE_MESSAGE_READ, ph_uuid_value(id),
                             ph_i64(piece.index));
    if (result != PH_OK) {
        return result;
    }
    struct ph_bytes data;
    result = ph_rows_next(rows, err);
    const bool is_found = result == 1 && ph_row_bytes(rows, 0, &data);
    if (is_found) {
        result = append_chunk(ph_db_cipher(journal->db), &piece, data, out, err);
    }
    ph_rows_end(&rows);
    if (result < 0) {
        return result;
    }
    return is_found ? PH_OK : explain_missing(journal, id, err);
}
