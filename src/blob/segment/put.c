/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Putting content: compress, reserve a place, write.
 *
 * The length of a record must be known before its place is, so content is compressed first: into memory or, if
 * it does not fit (blob/format/pack.h), into a nameless file, whose pages mostly never get to disk. All blobs of a put are
 * one reservation and, while they are in memory, one pwritev. Header and body of a small message are one blob: one row, and
 * one record to read. Of a larger one the header is often read alone, and costs no more for it.
 */
#include "blob/format/pack.h"
#include "blob/segment/store-private.h"

enum { COPY_BYTES = 1 << 16, PARTS_PER_ITEM = 4, TOGETHER_MAX = 16 * 1024 };

_Static_assert((int)TOGETHER_MAX <= (int)PH_FRAME_BYTES, "they are joined in a frame's space");

/* ---- Writing ---- */

struct output {
    struct ph_segment_store *store;
    struct ph_segment_file *file;
    uint64_t offset; /* of the first part */
    struct iovec parts[PH_BLOB_ITEMS_MAX * PARTS_PER_ITEM];
    int count;
};

static int flush(struct output *out, struct ph_error *err)
{
    uint64_t len = 0;
    for (int i = 0; i < out->count; i++) {
        len += out->parts[i].iov_len;
    }
    int result = ph_segment_write(out->store->files, out->file, out->parts, out->count, out->offset, err);
    out->offset += len;
    out->count = 0;
    return result;
}

static void add_part(struct output *out, const void *ptr, size_t len)
{
    if (len > 0) {
        /* The kernel only reads it. */
        out->parts[out->count++] = (struct iovec){(void *)ptr, len};
    }
}

static int copy_spool(struct output *out, struct ph_spool *spool, struct ph_workspace *workspace,
                      struct ph_error *err)
{
    int result = flush(out, err);
    for (uint64_t at = 0; at < spool->size && result == PH_OK;) {
        size_t len = spool->size - at < COPY_BYTES ? (size_t)(spool->size - at) : COPY_BYTES;
        result = ph_spool_read(spool, at, workspace->stored, len, err);
        if (result == PH_OK) {
            add_part(out, workspace->stored, len);
            result = flush(out, err);
        }
        at += len;
    }
    return result;
}

static int write_all(struct ph_segment_store *store, const struct ph_reservation *reservation,
                     struct ph_packed *pending, unsigned count, struct ph_workspace *workspace,
                     struct ph_error *err)
{
    static const uint8_t zeros[PH_RECORD_ALIGN];
    struct output out = {.store = store, .file = reservation->file, .offset = reservation->offset};
    int result = PH_OK;
    for (unsigned i = 0; i < count && result == PH_OK; i++) {
        struct ph_packed *p = &pending[i];
        add_part(&out, p->header, sizeof p->header);
        add_part(&out, p->table.ptr, p->table.len);
        if (p->frames.fd < 0) {
            struct ph_bytes view = ph_spool_view(&p->frames);
            add_part(&out, view.ptr, view.len);
        } else {
            result = copy_spool(&out, &p->frames, workspace, err);
        }
        uint64_t span = ph_record_span(p->record.stored_length);
        add_part(&out, zeros, (size_t)(span - PH_RECORD_HEADER_BYTES - p->record.stored_length));
    }
    return result == PH_OK ? flush(&out, err) : result;
}

/* ---- The whole ---- */

static int place_all(struct ph_segment_store *store, struct ph_plan *plan, struct ph_blob_item *items,
                     struct ph_packed *pending, unsigned count, struct ph_workspace *workspace,
                     struct ph_error *err)
{
    uint64_t length = 0;
    for (unsigned i = 0; i < count; i++) {
        length += ph_record_span(ph_packed_length(&pending[i], store->codec));
    }
    struct ph_uuid ids[PH_BLOB_ITEMS_MAX];
    struct ph_reservation reservation;
    const struct ph_loan half = {.reserve = store->reserve, .limit = PH_LOAN_HALF};
    int result = ph_reserve_is_allowed(plan) && ph_loan_covers(&half, length)
                     ? PH_OK
                     : ph_reserve_admit(store->reserve, length, err);
    if (result == PH_OK) {
        result = ph_appender_reserve(store->appender, length, ids, count, &reservation, err);
    }
    if (result != PH_OK) {
        return result;
    }
    for (unsigned i = 0; i < count && result == PH_OK; i++) {
        result = ph_packed_name(&pending[i], store->codec, workspace, &ids[i], err);
    }
    if (result == PH_OK) {
        result = write_all(store, &reservation, pending, count, workspace, err);
    }
    struct ph_blob_place place = {.segment = reservation.file->number, .offset = reservation.offset};
    ph_appender_complete(store->appender, &reservation, result == PH_OK);
    if (result != PH_OK) {
        return result;
    }
    for (unsigned i = 0; i < count; i++) {
        place.length = ph_record_span(pending[i].record.stored_length);
        place.size = pending[i].record.raw_length;
        place.check = pending[i].record.check;
        items[i].id = ph_blob_id_of(&ids[i]);
        ph_blob_row_add(plan, &ids[i], &place, items[i].references);
        place.offset += place.length;
    }
    return PH_OK;
}

static int put_items(struct ph_segment_store *store, struct ph_plan *plan, struct ph_blob_item *items,
                     unsigned count, struct ph_workspace *workspace, struct ph_error *err)
{
    struct ph_packed pending[PH_BLOB_ITEMS_MAX];
    for (unsigned i = 0; i < count; i++) {
        ph_packed_init(&pending[i], store->options.spool_directory);
        pending[i].pool = store->base.spool_pool;
    }
    int result = PH_OK;
    for (unsigned i = 0; i < count && result == PH_OK; i++) {
        result = ph_packed_fill(&pending[i], store->codec, workspace, &items[i], err);
    }
    if (result == PH_OK) {
        result = place_all(store, plan, items, pending, count, workspace, err);
    }
    for (unsigned i = 0; i < count; i++) {
        ph_packed_fini(&pending[i]);
    }
    return result;
}

static int put_together(struct ph_segment_store *store, struct ph_plan *plan, struct ph_blob_item items[2],
                        struct ph_workspace *workspace, struct ph_error *err)
{
    struct ph_blob_item whole = {.kind = PH_BLOB_MESSAGE, .references = 1};
    size_t len;
    int result = ph_blob_join(items, workspace->frame, &len, err);
    if (result == PH_OK) {
        whole.content.prefix = ph_bytes_of(workspace->frame, len);
        result = put_items(store, plan, &whole, 1, workspace, err);
    }
    items[0].id = items[1].id = whole.id;
    return result;
}

int ph_segment_put(struct ph_blob_store *base, struct ph_plan *plan, struct ph_blob_item *items,
                   unsigned count, struct ph_error *err)
{
    struct ph_segment_store *store = (struct ph_segment_store *)base;
    struct ph_workspace *workspace = ph_codec_take(store->codec, NULL, 0);
    struct ph_loan loan = {.reserve = ph_reserve_is_allowed(plan) ? store->reserve : NULL,
                           .limit = PH_LOAN_HALF};
    int result = PH_OK;
    do {
        workspace->has_frame = false;
        result = ph_blob_is_small_message(items, count, TOGETHER_MAX)
                     ? put_together(store, plan, items, workspace, err)
                     : put_items(store, plan, items, count, workspace, err);
    } while (ph_loan_retry(&loan, result));
    ph_loan_end(&loan);
    ph_codec_give(store->codec, workspace);
    if (result == PH_EFULL) {
        (void)ph_reserve_space(store->reserve);
    }
    return result;
}
