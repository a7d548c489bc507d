/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/blob/reader.h"

enum { PIECE_BYTES = 64 * 1024 };

void ph_jmap_blob_reader_init(struct ph_jmap_blob_reader *reader, struct ph_mailboxes *mailboxes)
{
    *reader = (struct ph_jmap_blob_reader){.mailboxes = mailboxes, .content = {.fd = -1}};
    /* A read may give a little more than was asked for. */
    ph_buf_init(&reader->stored, (size_t)4 * PIECE_BYTES);
    ph_buf_init(&reader->decoded, (size_t)4 * PIECE_BYTES);
}

void ph_jmap_blob_reader_fini(struct ph_jmap_blob_reader *reader)
{
    ph_message_close(&reader->message);
    ph_spool_fini(&reader->content);
    ph_buf_fini(&reader->stored);
    ph_buf_fini(&reader->decoded);
}

static void begin(struct ph_jmap_blob_reader *reader)
{
    reader->at = reader->first;
    reader->transfer = (struct ph_transfer){.kind = reader->transfer.kind};
    reader->is_over = false;
    reader->taken = 0;
    ph_buf_clear(&reader->decoded);
}

int ph_jmap_blob_reader_open(struct ph_jmap_blob_reader *reader, struct ph_email *email, struct ph_error *err)
{
    reader->end = email->row.full_content_octets;
    return ph_email_open(reader->mailboxes, email, PH_MESSAGE_WHOLE, &reader->message, err);
}

void ph_jmap_blob_reader_take(struct ph_jmap_blob_reader *reader, struct ph_spool *content)
{
    reader->end = content->size;
    reader->content = *content;
    reader->has_content = true;
    *content = (struct ph_spool){.fd = -1};
}

int ph_jmap_blob_reader_choose(struct ph_jmap_blob_reader *reader, uint64_t offset, uint64_t size,
                               struct ph_bytes encoding, struct ph_error *err)
{
    if (offset > reader->end || size > reader->end - offset) {
        return ph_fail(err, PH_ECORRUPT, "a MIME part extends past the end of its message");
    }
    reader->first = offset;
    reader->end = offset + size;
    (void)ph_transfer_init(&reader->transfer, encoding);
    begin(reader);
    return PH_OK;
}

static int read_stored(struct ph_jmap_blob_reader *reader, struct ph_error *err)
{
    uint64_t left = reader->end - reader->at;
    size_t want = left < PIECE_BYTES ? (size_t)left : PIECE_BYTES;
    struct ph_buf *stored = &reader->stored;
    int result;
    ph_buf_clear(stored);
    if (reader->has_content) {
        uint8_t *space = ph_buf_reserve(stored, want);
        stored->len = want;
        result = ph_spool_read(&reader->content, reader->at, space, want, err);
    } else {
        ph_message_seek(&reader->message, reader->at);
        result = ph_message_read(reader->mailboxes, &reader->message, want, stored, err);
    }
    if (result == PH_OK && stored->len == 0) {
        result = ph_fail(err, PH_ECORRUPT, "the message content is truncated");
    }
    stored->len = stored->len > left ? (size_t)left : stored->len;
    reader->at += stored->len;
    return result;
}

/* The next octets there are, if there are any: a piece may be nothing but line ends. */
static int decode_some(struct ph_jmap_blob_reader *reader, struct ph_error *err)
{
    int result = PH_OK;
    ph_buf_clear(&reader->decoded);
    reader->taken = 0;
    while (result == PH_OK && reader->decoded.len == 0 && !reader->is_over) {
        if (reader->at == reader->end) {
            ph_transfer_finish(&reader->transfer, &reader->decoded);
            reader->is_over = true;
            break;
        }
        result = read_stored(reader, err);
        if (result == PH_OK) {
            ph_transfer_feed(&reader->transfer, ph_buf_view(&reader->stored), &reader->decoded);
        }
    }
    return result;
}

int ph_jmap_blob_reader_read(struct ph_jmap_blob_reader *reader, void *out, size_t max, size_t *out_len,
                             struct ph_error *err)
{
    int result = reader->taken < reader->decoded.len ? PH_OK : decode_some(reader, err);
    struct ph_bytes some = ph_bytes_first(ph_bytes_from(ph_buf_view(&reader->decoded), reader->taken), max);
    *out_len = result == PH_OK ? some.len : 0;
    if (*out_len > 0) {
        memcpy(out, some.ptr, some.len);
        reader->taken += some.len;
    }
    return result;
}

int ph_jmap_blob_reader_look(struct ph_jmap_blob_reader *reader, struct ph_error *err)
{
    int result = reader->has_content ? PH_OK : ph_message_look(reader->mailboxes, &reader->message, err);
    return result == PH_OK && reader->taken == reader->decoded.len ? decode_some(reader, err) : result;
}

bool ph_jmap_blob_reader_is_encoded(const struct ph_jmap_blob_reader *reader)
{
    return reader->transfer.kind != PH_TRANSFER_IDENTITY;
}

int ph_jmap_blob_reader_skip(struct ph_jmap_blob_reader *reader, uint64_t count, struct ph_error *err)
{
    uint64_t decoded = reader->decoded.len - reader->taken;
    int result = PH_OK;
    while (result == PH_OK && count > decoded && ph_jmap_blob_reader_is_encoded(reader) && !reader->is_over) {
        count -= decoded;
        result = decode_some(reader, err);
        decoded = reader->decoded.len;
    }
    uint64_t left = reader->end - reader->at;
    uint64_t stored = count > decoded ? count - decoded : 0;
    reader->taken += (size_t)(count < decoded ? count : decoded);
    reader->at += stored < left ? stored : left;
    return result;
}

int ph_jmap_blob_reader_measure(struct ph_jmap_blob_reader *reader, uint64_t *out_size, struct ph_error *err)
{
    int result = PH_OK;
    *out_size = reader->end - reader->first;
    if (ph_jmap_blob_reader_is_encoded(reader)) {
        begin(reader);
        *out_size = 0;
        while (result == PH_OK && !reader->is_over) {
            result = decode_some(reader, err);
            *out_size += reader->decoded.len;
        }
    }
    begin(reader);
    return result;
}
