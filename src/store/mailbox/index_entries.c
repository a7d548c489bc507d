/* SPDX-License-Identifier: Apache-2.0 */
#include "store/mailbox/index_entries.h"

#include <endian.h>

#include <zstd.h>

enum { FIXED_BYTES = PH_UUID_BYTES + 4 + 8 + 8 + 8 + 1 + 4 };

static void put_number(struct ph_buf *entries, uint64_t number, size_t len)
{
    const uint64_t stored = htole64(number);
    ph_buf_append(entries, &stored, len);
}

static uint64_t take_number(const uint8_t **at, size_t len)
{
    uint64_t stored = 0;
    memcpy(&stored, *at, len);
    *at += len;
    return le64toh(stored);
}

void ph_index_entry_put(struct ph_buf *entries, const struct ph_message_viewed *message)
{
    ph_buf_append(entries, message->message_id.b, PH_UUID_BYTES);
    put_number(entries, message->uid, 4);
    put_number(entries, message->modseq, 8);
    put_number(entries, message->size, 8);
    put_number(entries, (uint64_t)message->internal_date_ms, 8);
    put_number(entries, message->flags, 1);
    put_number(entries, message->keywords.len, 4);
    ph_buf_bytes(entries, message->keywords);
}

bool ph_index_entry_next(struct ph_bytes *entries, struct ph_message_viewed *out_message)
{
    if (entries->len < FIXED_BYTES) {
        return false;
    }
    const uint8_t *at = entries->ptr + PH_UUID_BYTES;
    *out_message = (struct ph_message_viewed){.uid = take_number(&at, 4)};
    memcpy(out_message->message_id.b, entries->ptr, PH_UUID_BYTES);
    out_message->modseq = take_number(&at, 8);
    out_message->size = take_number(&at, 8);
    out_message->internal_date_ms = (int64_t)take_number(&at, 8);
    out_message->flags = (unsigned)take_number(&at, 1);
    const size_t len = (size_t)take_number(&at, 4);
    if (len > entries->len - FIXED_BYTES) {
        return false;
    }
    out_message->keywords = ph_bytes_of(at, len);
    *entries = ph_bytes_from(*entries, FIXED_BYTES + len);
    return true;
}

struct ph_bytes ph_index_entries_compress(struct ph_bytes entries, struct ph_arena *arena)
{
    ZSTD_CCtx *context = ZSTD_createCCtx();
    if (context == NULL) {
        return (struct ph_bytes){NULL, 0};
    }
    const size_t room = ZSTD_compressBound(entries.len);
    uint8_t *stored = ph_arena_alloc(arena, room);
    (void)ZSTD_CCtx_setParameter(context, ZSTD_c_checksumFlag, 1);
    const size_t len = ZSTD_compress2(context, stored, room, entries.ptr, entries.len);
    ZSTD_freeCCtx(context);
    return ph_bytes_of(stored, ZSTD_isError(len) ? 0 : len);
}

struct ph_bytes ph_index_entries_decompress(struct ph_bytes stored, struct ph_arena *arena)
{
    const unsigned long long room = ZSTD_getFrameContentSize(stored.ptr, stored.len);
    if (room > PH_INDEX_ENTRIES_BYTES_MAX) { /* its errors are too */
        return (struct ph_bytes){NULL, 0};
    }
    uint8_t *entries = ph_arena_alloc(arena, (size_t)room);
    const size_t len = ZSTD_decompress(entries, (size_t)room, stored.ptr, stored.len);
    return ph_bytes_of(entries, ZSTD_isError(len) ? 0 : len);
}
