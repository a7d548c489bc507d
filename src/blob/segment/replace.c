/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Replaces the record of a blob.
 *
 * The blob keeps its id, because the rows of its messages name it. Recovery relies on ids that ascend within the segments of
 * deliveries, so the new record goes to the compactor's output, in the compactor's order: write, sync, change the row. Recovery also
 * relies on every moved row coming from a sealed segment, so a damaged segment that is still active is sealed first.
 */
#include "base/local.h"
#include "base/mem.h"
#include "blob/format/pack.h"
#include "blob/segment/damage.h"
#include "blob/segment/store-private.h"
#include "db/statement_ids.h"

enum { SEAL_PAUSE_MS = 10, SEAL_PAUSES_MAX = 1000 };

struct replacement {
    struct ph_segment_store *store;
    const struct ph_uuid *id;
    const struct ph_blob_item *item;
    struct ph_blob_place old;
    struct ph_error *err;
};

/* The caller finalizes PACKED, also after a failure. */
static int pack(const struct replacement *r, struct ph_codec *codec, struct ph_packed *packed)
{
    struct ph_workspace *workspace = ph_codec_take(codec, NULL, 0);
    workspace->has_frame = false;
    ph_packed_init(packed, r->store->options.spool_directory);
    int result = ph_packed_fill(packed, codec, workspace, r->item, r->err);
    result = result == PH_OK ? ph_packed_name(packed, codec, workspace, r->id, r->err) : result;
    ph_codec_give(codec, workspace);
    return result;
}

/* ---- Checking the offered content ---- */

static int fail_different(const struct replacement *r, const char *what)
{
    return ph_fail(r->err, PH_ECONFLICT, "the other copy does not match %s of the damaged record", what);
}

static bool is_same_record(const struct ph_packed *packed, const struct ph_blob_place *place)
{
    return packed->record.check == place->check &&
           ph_record_span(packed->record.stored_length) == place->length;
}

/* The old record may have been written with other settings, or without base64 frames. */
static int try_other_settings(const struct replacement *r, bool *out_is_same)
{
    static const struct ph_codec_options settings[] = {
        {.compress_headers = false},
        {.compress_headers = true, .compress_bodies = true, .avoids_base64_frames = true},
        {.compress_headers = true, .compress_bodies = true},
        {.compress_bodies = true, .avoids_base64_frames = true},
        {.compress_bodies = true},
    };
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && !*out_is_same && i < sizeof settings / sizeof settings[0]; i++) {
        struct ph_codec *codec = NULL;
        struct ph_packed packed;
        result = ph_codec_new(&settings[i], &codec, r->err);
        if (result == PH_OK) {
            result = pack(r, codec, &packed);
            *out_is_same = result == PH_OK && is_same_record(&packed, &r->old);
            ph_packed_fini(&packed);
        }
        ph_codec_free(&codec);
    }
    return result;
}

static int compare_readable_frames(const struct replacement *r)
{
    const struct ph_blob_id id = ph_blob_id_of(r->id);
    struct ph_blob_reader reader;
    struct ph_buf frame = PH_BUF(PH_FRAME_BYTES);
    uint8_t *space = ph_alloc(PH_FRAME_BYTES);
    int result = ph_blob_open(&r->store->base, &id, &reader, r->err);
    for (uint64_t at = 0; result == PH_OK && at < r->old.size; at += PH_FRAME_BYTES) {
        struct ph_bytes offered;
        ph_buf_clear(&frame);
        reader.offset = at;
        if (ph_blob_read(&r->store->base, &reader, PH_FRAME_BYTES, &frame, &(struct ph_error){0}) != PH_OK) {
            continue;
        }
        result = ph_blob_content_view(&r->item->content, at, frame.len, space, &offered, r->err);
        if (result == PH_OK && !ph_bytes_eq(offered, ph_buf_view(&frame))) {
            result = fail_different(r, "the readable part");
        }
    }
    ph_blob_close(&reader);
    ph_buf_fini(&frame);
    free(space);
    return result;
}

static int check_content(const struct replacement *r, const struct ph_packed *packed, bool is_trusted)
{
    if (ph_codec_cipher(r->store->codec) != NULL) {
        return compare_readable_frames(r);
    }
    bool is_same = is_same_record(packed, &r->old);
    PH_TRY(try_other_settings(r, &is_same));
    if (is_same) {
        return PH_OK;
    }
    const bool is_compressed =
        r->old.length < ph_record_span(ph_frame_table_bytes((uint32_t)r->old.size) + r->old.size);
    return is_compressed && is_trusted ? compare_readable_frames(r) : fail_different(r, "the checksum");
}

/* ---- Writing ---- */

static int pause_for_deliveries(void *ctx, const char *what, struct ph_error *err)
{
    unsigned *pauses = ctx;
    ph_sleep_ms(SEAL_PAUSE_MS);
    return ++*pauses < SEAL_PAUSES_MAX ? PH_OK
                                       : ph_fail(err, PH_EBUSY, "cannot seal the damaged segment: %s", what);
}

static int seal_if_active(const struct replacement *r)
{
    unsigned pauses = 0;
    const struct ph_erase_pace pace = {.wait = pause_for_deliveries, .ctx = &pauses};
    struct ph_segment_row row;
    PH_TRY(ph_segment_get(r->store->db, r->old.segment, &row, r->err));
    return row.state == PH_SEGMENT_ACTIVE ? ph_segment_seal_active(r->store, row.number, &pace, r->err)
                                          : PH_OK;
}

static int write_at(const struct replacement *r, struct ph_bytes bytes, uint64_t *offset)
{
    struct iovec part = {(void *)bytes.ptr, bytes.len}; /* the kernel only reads it */
    *offset += bytes.len;
    return ph_segment_write(r->store->files, r->store->output.file, &part, 1, *offset - bytes.len, r->err);
}

static int write_record(const struct replacement *r, struct ph_packed *packed, uint64_t length)
{
    static const uint8_t zeros[PH_RECORD_ALIGN];
    const struct ph_blob_content frames = {.spool = &packed->frames, .length = packed->frames.size};
    PH_LOCAL_HEAP uint8_t *space = ph_alloc(PH_FRAME_BYTES);
    uint64_t offset = r->store->output.end;
    const uint64_t end = offset + length;
    PH_TRY(write_at(r, ph_bytes_of(packed->header, sizeof packed->header), &offset));
    PH_TRY(write_at(r, ph_buf_view(&packed->table), &offset));
    for (uint64_t at = 0; at < frames.length; at += PH_FRAME_BYTES) {
        const size_t len =
            frames.length - at < PH_FRAME_BYTES ? (size_t)(frames.length - at) : PH_FRAME_BYTES;
        struct ph_bytes piece;
        PH_TRY(ph_blob_content_view(&frames, at, len, space, &piece, r->err));
        PH_TRY(write_at(r, piece, &offset));
    }
    PH_TRY(write_at(r, ph_bytes_of(zeros, (size_t)(end - offset)), &offset));
    return ph_segment_sync(r->store->files, r->store->output.file, r->err);
}

/* The caller holds the compactor's lock, like that of the next function. */
static int move_to_new_record(const struct replacement *r, struct ph_packed *packed)
{
    struct ph_segment_store *store = r->store;
    const uint64_t length = ph_record_span(packed->record.stored_length);
    PH_TRY(ph_reserve_admit(store->reserve, length, r->err));
    PH_TRY(ph_segment_prepare_output(store, length, r->err));
    PH_TRY(write_record(r, packed, length));
    const uint64_t offset = store->output.end;
    store->output.end += length;
    return ph_segment_apply_one(store->db, r->err, PH_STMT_BLOB_REPLACE, ph_uuid_value(r->id),
                                ph_i64(store->output.file->number), ph_i64((int64_t)offset),
                                ph_i64((int64_t)length), ph_i64((int64_t)packed->record.check));
}

/* A damaged file is given up, so that later backups do not contain it. */
static int retire_old_segment(const struct replacement *r)
{
    struct ph_segment_store *store = r->store;
    struct ph_segment_row row;
    int result = ph_segment_get(store->db, r->old.segment, &row, r->err);
    if (result != PH_OK || (row.state != PH_SEGMENT_SEALED && row.state != PH_SEGMENT_KEPT)) {
        return result == PH_ENOTFOUND ? PH_OK : result;
    }
    struct ph_segment_file *file = NULL;
    uint64_t size = 0;
    const char *lack = NULL;
    result = ph_segment_look(store, &row, &file, &size, &lack, r->err);
    ph_segment_release(store->files, &file);
    if (result == PH_OK && lack != NULL && row.live > 0) {
        return ph_segment_put_away(store, &row, size, lack, r->err);
    }
    return ph_segment_apply_one(store->db, r->err, PH_STMT_SEGMENT_STATE, ph_i64(row.number),
                                ph_i64(PH_SEGMENT_DRAINING));
}

int ph_segment_store_replace(struct ph_blob_store *base, const struct ph_uuid *id,
                             const struct ph_blob_item *item, bool is_trusted, struct ph_error *err)
{
    struct replacement r = {.store = (struct ph_segment_store *)base, .id = id, .item = item, .err = err};
    struct ph_packed packed;
    int result = ph_blob_place_get(r.store->db, id, &r.old, err);
    if (result != PH_OK) {
        return result;
    }
    if (ph_blob_content_bytes(&item->content) != r.old.size) {
        return fail_different(&r, "the size");
    }
    result = pack(&r, r.store->codec, &packed);
    result = result == PH_OK ? check_content(&r, &packed, is_trusted) : result;
    result = result == PH_OK ? seal_if_active(&r) : result;
    pthread_mutex_lock(&r.store->compacting);
    result = result == PH_OK ? move_to_new_record(&r, &packed) : result;
    if (result == PH_OK) {
        ph_segment_damage_forget(r.store, id);
        result = retire_old_segment(&r);
    }
    pthread_mutex_unlock(&r.store->compacting);
    ph_packed_fini(&packed);
    return result;
}
