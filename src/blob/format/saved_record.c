/* SPDX-License-Identifier: Apache-2.0 */
/* Checksums of frames are not compared, because authentication finds the same damage. */
#include "blob/format/saved_record.h"

#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "blob/format/unpack.h"

struct reading {
    struct ph_codec *codec;
    struct ph_spool *file;
    struct ph_workspace *workspace;
    struct ph_record record;
    struct ph_bytes table;
};

static int read_header(struct reading *r, struct ph_error *err)
{
    uint8_t header[PH_RECORD_HEADER_BYTES];
    const size_t len = r->file->size < sizeof header ? (size_t)r->file->size : sizeof header;
    PH_TRY(ph_spool_read(r->file, 0, header, len, err));
    if (ph_record_decode(ph_bytes_of(header, len), &r->record) != PH_OK || !r->record.is_encrypted) {
        return ph_fail(err, PH_EINVALID, "the input is not an encrypted record");
    }
    const uint64_t size = sizeof header + (uint64_t)r->record.stored_length;
    return r->file->size == size
               ? PH_OK
               : ph_fail(err, PH_EINVALID, "the input has %llu bytes, but its record has %llu",
                         (unsigned long long)r->file->size, (unsigned long long)size);
}

/* Sets *OUT_CONTENT to a view of the workspace. */
static int read_frame(const struct reading *r, uint32_t index, struct ph_bytes *out_content,
                      struct ph_error *err)
{
    struct ph_frame frame;
    const char *cause = NULL;
    uint8_t *stored = r->workspace->stored;
    if (ph_frame_find(&r->record, r->table, index, &frame) != PH_OK) {
        return ph_fail(err, PH_EINVALID, "the frame table of the record is damaged");
    }
    PH_TRY(ph_spool_read(r->file, PH_RECORD_HEADER_BYTES + (uint64_t)frame.offset, stored,
                         frame.stored_length, err));
    *out_content = ph_bytes_of(r->workspace->frame, frame.raw_length);
    const int result = ph_frame_unpack(r->codec, r->workspace, &r->record, &frame,
                                       ph_bytes_of(stored, frame.stored_length), r->workspace->frame, &cause);
    if (result == PH_ECORRUPT) {
        return ph_fail(err, PH_EINVALID, "the record is damaged or belongs to another store: %s", cause);
    }
    return result == PH_OK ? PH_OK : ph_fail(err, result, "cannot read the record: %s", cause);
}

int ph_saved_record_read(struct ph_codec *codec, struct ph_spool *file, ph_saved_record_write *write,
                         void *ctx, struct ph_error *err)
{
    struct reading r = {.codec = codec, .file = file};
    int result = read_header(&r, err);
    if (result != PH_OK) {
        return result;
    }
    const size_t table_bytes = ph_frame_table_bytes(r.record.raw_length);
    uint8_t *table = ph_alloc(table_bytes + 1);
    r.table = ph_bytes_of(table, table_bytes);
    r.workspace = ph_codec_take(codec, NULL, 0);
    r.workspace->has_frame = false;
    result = ph_spool_read(file, PH_RECORD_HEADER_BYTES, table, table_bytes, err);
    for (uint32_t i = 0; i < ph_frame_count(r.record.raw_length) && result == PH_OK; i++) {
        struct ph_bytes content = {0};
        result = read_frame(&r, i, &content, err);
        result = result == PH_OK ? write(ctx, content, err) : result;
    }
    ph_codec_give(codec, r.workspace);
    free(table);
    return result;
}
