/* SPDX-License-Identifier: Apache-2.0 */
#include "blob/segment/scan.h"

#include "base/local.h"
#include "base/mem.h"

enum { WINDOW_BYTES = 1 << 18 };

struct scan {
    struct ph_segment_file *file;
    uint64_t size; /* of the file */
    uint64_t at;   /* offset of the next window */
    ph_segment_scan_each *each;
    void *ctx;
};

/* Visits the records that start in WINDOW, and advances past them. */
static int scan_window(struct scan *s, struct ph_bytes window, struct ph_error *err)
{
    uint64_t pos = 0;
    int result = PH_OK;
    while (result == PH_OK && pos + PH_RECORD_HEADER_BYTES <= window.len) {
        struct ph_record record;
        size_t skip = 0;
        bool is_record = ph_record_find(ph_bytes_from(window, (size_t)pos), &skip, &record);
        pos += skip;
        if (!is_record) {
            break;
        }
        const struct ph_blob_place place = {
            .segment = s->file->number,
            .offset = s->at + pos,
            .length = ph_record_span(record.stored_length),
            .size = record.raw_length,
            .check = record.check,
        };
        bool is_whole = place.offset + place.length <= s->size;
        if (is_whole) {
            result = s->each(&record, &place, s->ctx, err);
        }
        pos += is_whole ? place.length : PH_RECORD_ALIGN;
    }
    s->at += pos;
    return result;
}

int ph_segment_scan(struct ph_segment_file *file, uint64_t from, ph_segment_scan_each *each, void *ctx,
                    struct ph_error *err)
{
    struct scan s = {.file = file, .at = from, .each = each, .ctx = ctx};
    PH_LOCAL_HEAP uint8_t *window = ph_alloc(WINDOW_BYTES);
    PH_TRY(ph_segment_size(file, &s.size, err));
    while (s.at + PH_RECORD_HEADER_BYTES <= s.size) {
        size_t len = 0;
        uint64_t start = s.at;
        PH_TRY(ph_segment_read_some(file, start, window, WINDOW_BYTES, &len, err));
        PH_TRY(scan_window(&s, ph_bytes_of(window, len), err));
        if (s.at == start) {
            break;
        }
    }
    return PH_OK;
}
