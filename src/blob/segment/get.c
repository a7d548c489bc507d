/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reading content: one pread for a blob of one frame. A larger blob takes one for its header and frame table, which the reader
 * then holds, and one for each frame. A frame that is wanted whole is read or decoded directly into the caller's buffer.
 * Every byte is checked before it is returned.
 *
 * A small message is one blob, of which header and body are parts: whoever reads one after the other finds the frame that was
 * decoded for the first.
 *
 * A reader carries the place that it found when it was opened. If the compactor has moved the blob since then and
 * the old segment is gone, the row tells the new place.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "blob/format/unpack.h"
#include "blob/segment/damage.h"
#include "blob/segment/store-private.h"

enum { MOVES_MAX = 16 };

static int fail(struct ph_error *err, int class, const struct ph_uuid *id, const struct ph_blob_place *place,
                const char *what)
{
    char text[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(id, text);
    return ph_fail(err, class, "content %s, segment %u, offset %llu: %s", text, place->segment,
                   (unsigned long long)place->offset, what);
}

static int fail_corrupt(struct ph_error *err, const struct ph_uuid *id, const struct ph_blob_place *place,
                        const char *what)
{
    return fail(err, PH_ECORRUPT, id, place, what);
}

/* ---- Records ---- */

/* What a reader holds between calls: the verified header and frame table of a long record. */
struct held {
    struct ph_record record;
    size_t len;
    uint8_t table[];
};

static struct held *held_new(const struct ph_record *record, struct ph_bytes table)
{
    struct held *held = ph_alloc(sizeof *held + table.len);
    *held = (struct held){.record = *record, .len = table.len};
    memcpy(held->table, table.ptr, table.len);
    return held;
}

/* A record on the way out of its segment. */
struct source {
    struct ph_segment_file *file;
    const struct ph_uuid *id;
    const struct ph_blob_place *place;
    bool is_cut_off; /* the segment, or what was written to it, ends before it */
    bool has_io_error;
    bool is_loaded; /* record and table are verified */
    struct ph_record record;
    struct ph_bytes table; /* empty where there is none */
    struct ph_buf head;    /* header and table, if they were read in this call */
    bool is_preloaded;     /* what is stored came with the header, into a workspace */
    struct ph_bytes preloaded;
};

static int check_header(struct source *source, struct ph_bytes octets, struct ph_error *err)
{
    const struct ph_blob_place *place = source->place;
    if (ph_record_decode(octets, &source->record) != PH_OK) {
        source->is_cut_off = ph_record_is_unwritten(octets);
        return fail_corrupt(err, source->id, place, "no record at this offset");
    }
    const struct ph_record *record = &source->record;
    if (!ph_uuid_eq(&record->id, source->id) || record->raw_length != place->size ||
        record->check != place->check || ph_record_span(record->stored_length) != place->length) {
        return fail_corrupt(err, source->id, place, "a different record is at this offset");
    }
    return PH_OK;
}

/* A read that ends early is what is left of a record that was never written whole. */
static int read_exactly(struct source *source, uint64_t at, void *out, size_t len, struct ph_error *err)
{
    int result = ph_segment_read(source->file, source->place->offset + at, out, len, err);
    if (result == PH_ECORRUPT) {
        source->is_cut_off = true;
        fail_corrupt(err, source->id, source->place, "the segment is truncated before this record");
    }
    source->has_io_error = result != PH_OK && result != PH_ECORRUPT;
    return result;
}

static int load_small(struct source *source, struct ph_workspace *workspace, struct ph_error *err)
{
    uint64_t most = source->place->length;
    size_t len = most < PH_WORKSPACE_STORED_BYTES ? (size_t)most : PH_WORKSPACE_STORED_BYTES;
    int result = read_exactly(source, 0, workspace->stored, len, err);
    if (result == PH_OK) {
        result = check_header(source, ph_bytes_of(workspace->stored, len), err);
    }
    if (result == PH_OK) {
        /* Its length is the place's, so it is all there. */
        source->is_preloaded = true;
        source->preloaded =
            ph_bytes_of(workspace->stored + PH_RECORD_HEADER_BYTES, source->record.stored_length);
    }
    return result;
}

static int load_large(struct source *source, struct ph_error *err)
{
    size_t table_bytes = ph_frame_table_bytes((uint32_t)source->place->size);
    uint8_t *octets = ph_buf_reserve(&source->head, PH_RECORD_HEADER_BYTES + table_bytes);
    int result = read_exactly(source, 0, octets, PH_RECORD_HEADER_BYTES + table_bytes, err);
    if (result == PH_OK) {
        result = check_header(source, ph_bytes_of(octets, PH_RECORD_HEADER_BYTES), err);
    }
    if (result == PH_OK) {
        source->table = ph_bytes_of(octets + PH_RECORD_HEADER_BYTES, table_bytes);
        if (ph_frame_table_check(&source->record, source->table) != PH_OK) {
            result = fail_corrupt(err, source->id, source->place, "its frame table is damaged");
        }
    }
    return result;
}

static int load(struct source *source, struct ph_workspace *workspace, struct ph_error *err)
{
    if (source->is_loaded) {
        return PH_OK;
    }
    if (source->place->length < PH_RECORD_HEADER_BYTES || source->place->size > PH_RECORD_RAW_MAX) {
        return fail_corrupt(err, source->id, source->place, "its row in table blobs is invalid");
    }
    int result =
        source->place->size <= PH_FRAME_BYTES ? load_small(source, workspace, err) : load_large(source, err);
    source->is_loaded = result == PH_OK;
    return result;
}

/* Returns the stored bytes of frame INDEX, checked. Unless they are preloaded, they are read into PLAIN if they are the
 * content itself, and else into PACKED. PLAIN has space for the frame's raw length, and PACKED for any stored frame. */
static int load_frame(struct source *source, uint32_t index, uint8_t *packed, uint8_t *plain,
                      struct ph_frame *out_frame, struct ph_bytes *out_octets, struct ph_error *err)
{
    if (ph_frame_find(&source->record, source->table, index, out_frame) != PH_OK) {
        return fail_corrupt(err, source->id, source->place, "its frame table is invalid");
    }
    uint8_t *space = ph_frame_is_verbatim(out_frame) ? plain : packed;
    *out_octets = source->is_preloaded ? source->preloaded : ph_bytes_of(space, out_frame->stored_length);
    int result = source->is_preloaded ? PH_OK
                                      : read_exactly(source, PH_RECORD_HEADER_BYTES + out_frame->offset,
                                                     space, out_frame->stored_length, err);
    if (result == PH_OK && ph_frame_check(out_frame, *out_octets) != PH_OK) {
        result = fail_corrupt(err, source->id, source->place, "its data is damaged");
    }
    return result;
}

static int verify_whole(struct ph_segment_store *store, struct source *source, struct ph_error *err)
{
    struct ph_workspace *workspace = ph_codec_take(store->codec, NULL, 0);
    int result = load(source, workspace, err);
    uint32_t count = result == PH_OK ? ph_frame_count(source->record.raw_length) : 0;
    for (uint32_t i = 0; i < count && result == PH_OK; i++) {
        struct ph_frame frame;
        struct ph_bytes octets;
        result = load_frame(source, i, workspace->stored, workspace->stored, &frame, &octets, err);
    }
    ph_codec_give(store->codec, workspace);
    return result;
}

int ph_segment_verify(struct ph_segment_store *store, struct ph_segment_file *file, const struct ph_uuid *id,
                      const struct ph_blob_place *place, struct ph_error *err)
{
    struct source source = {.file = file, .id = id, .place = place, .head = PH_BUF(SIZE_MAX)};
    int result = verify_whole(store, &source, err);
    ph_buf_fini(&source.head);
    return result;
}

/* ---- Frames ---- */

/* Frame INDEX to OUT, of its raw length. */
static int decode_frame(struct ph_segment_store *store, struct source *source, struct ph_workspace *workspace,
                        uint32_t index, uint8_t *out, struct ph_error *err)
{
    struct ph_frame frame = {0};
    struct ph_bytes octets = ph_bytes_of(workspace->stored, 0);
    int result = load_frame(source, index, workspace->stored, out, &frame, &octets, err);
    if (result != PH_OK) {
        return result;
    }
    const char *cause = NULL;
    result = ph_frame_unpack(store->codec, workspace, &source->record, &frame, octets, out, &cause);
    return result == PH_OK ? PH_OK : fail(err, result, source->id, source->place, cause);
}

static bool holds_frame(const struct ph_workspace *workspace, const struct ph_uuid *id, uint32_t index)
{
    return workspace->has_frame && workspace->frame_index == index && ph_uuid_eq(&workspace->frame_id, id);
}

/* LEN octets from OFFSET of a record that is loaded where that is needed: a frame that was decoded for the last
 * read is not read again. */
static int copy_frames(struct ph_segment_store *store, struct source *source, struct ph_workspace *workspace,
                       uint64_t offset, size_t len, uint8_t *out, struct ph_error *err)
{
    while (len > 0) {
        uint32_t index = (uint32_t)(offset / PH_FRAME_BYTES);
        uint64_t start = (uint64_t)index * PH_FRAME_BYTES;
        uint64_t left = source->place->size - start;
        size_t raw_length = left < PH_FRAME_BYTES ? (size_t)left : PH_FRAME_BYTES;
        size_t skip = (size_t)(offset - start);
        size_t step = raw_length - skip < len ? raw_length - skip : len;
        if (!holds_frame(workspace, source->id, index)) {
            int result = load(source, workspace, err);
            bool is_whole = step == raw_length;
            if (result == PH_OK) {
                workspace->has_frame = workspace->has_frame && is_whole;
                result =
                    decode_frame(store, source, workspace, index, is_whole ? out : workspace->frame, err);
            }
            if (result != PH_OK) {
                return result;
            }
            if (!is_whole) {
                workspace->has_frame = true;
                workspace->frame_id = *source->id;
                workspace->frame_index = index;
            }
        }
        if (holds_frame(workspace, source->id, index)) {
            memcpy(out, workspace->frame + skip, step);
        }
        offset += step;
        out += step;
        len -= step;
    }
    return PH_OK;
}

/* ---- Readers ---- */

static void set_place(uint64_t out_place[4], const struct ph_blob_place *place)
{
    out_place[0] = place->segment | place->size << 32;
    out_place[1] = place->offset;
    out_place[2] = place->length;
    out_place[3] = place->check;
}

void ph_segment_note(const struct ph_uuid *id, const struct ph_blob_place *place,
                     struct ph_blob_note *out_note)
{
    *out_note = (struct ph_blob_note){.id = *id, .size = (uint32_t)place->size};
    set_place(out_note->place, place);
}

int ph_segment_note_of_row(const struct ph_rows *rows, unsigned column, struct ph_blob_note *out_note,
                           struct ph_error *err)
{
    struct ph_blob_place place;
    struct ph_uuid id;
    int result = ph_blob_place_of_row(rows, column + 1, &place, err);
    if (result == PH_OK && !ph_row_uuid(rows, column, &id)) {
        result = ph_fail(err, PH_ECORRUPT, "a row of table blobs has no id");
    }
    if (result == PH_OK) {
        ph_segment_note(&id, &place, out_note);
    }
    return result;
}

static struct ph_blob_place place_of(const struct ph_blob_reader *reader)
{
    return (struct ph_blob_place){
        .segment = (uint32_t)reader->place[0],
        .size = reader->place[0] >> 32,
        .offset = reader->place[1],
        .length = reader->place[2],
        .check = reader->place[3],
    };
}

/* What the row of READER's blob says of it. */
static int take_place(struct ph_blob_reader *reader, const struct ph_blob_place *place, struct ph_error *err)
{
    set_place(reader->place, place);
    if (!reader->is_part) {
        reader->size = place->size;
        return PH_OK;
    }
    return reader->start + reader->size <= place->size
               ? PH_OK
               : fail_corrupt(err, &reader->id.uuid, place, "it is shorter than the message");
}

static int check_name(const struct ph_blob_reader *reader, struct ph_error *err)
{
    if (reader->id.text_len > 0) {
        return ph_fail(err, PH_ENOTFOUND, "content %.*s: not a valid blob id for this store",
                       reader->id.text_len, reader->id.text);
    }
    return PH_OK;
}

/* Opens up to PH_BLOB_PLACES_MAX readers with at most one statement. Neighbours that read the same blob share a lookup. */
static int open_group(struct ph_segment_store *store, struct ph_blob_reader *const *readers, unsigned count,
                      struct ph_error *err)
{
    const struct ph_uuid *ids[PH_BLOB_PLACES_MAX];
    unsigned lookups[PH_BLOB_PLACES_MAX] = {0}; /* for each reader, its index in ids */
    unsigned id_count = 0;
    for (unsigned i = 0; i < count; i++) {
        if (readers[i]->has_place) {
            continue;
        }
        int result = check_name(readers[i], err);
        if (result != PH_OK) {
            return result;
        }
        if (id_count == 0 || !ph_uuid_eq(ids[id_count - 1], &readers[i]->id.uuid)) {
            ids[id_count++] = &readers[i]->id.uuid;
        }
        lookups[i] = id_count - 1;
    }
    if (id_count == 0) {
        return PH_OK;
    }
    struct ph_blob_place places[PH_BLOB_PLACES_MAX];
    int result = ph_blob_places_get(store->db, ids, id_count, places, err);
    for (unsigned i = 0; i < count && result == PH_OK; i++) {
        result = readers[i]->has_place ? PH_OK : take_place(readers[i], &places[lookups[i]], err);
    }
    return result;
}

int ph_segment_open_blob(struct ph_blob_store *base, struct ph_blob_reader *reader, struct ph_error *err)
{
    return open_group((struct ph_segment_store *)base, &reader, 1, err);
}

int ph_segment_open_blobs(struct ph_blob_store *base, struct ph_blob_reader *const *readers, unsigned count,
                          struct ph_error *err)
{
    int result = PH_OK;
    for (unsigned i = 0; i < count && result == PH_OK; i += PH_BLOB_PLACES_MAX) {
        const unsigned group = count - i < PH_BLOB_PLACES_MAX ? count - i : PH_BLOB_PLACES_MAX;
        result = open_group((struct ph_segment_store *)base, readers + i, group, err);
    }
    return result;
}

static int away_class(const struct ph_segment_store *store)
{
    return store->options.is_final ? PH_ECORRUPT : PH_EUNAVAILABLE;
}

/* The segment that READER's blob lies in, wherever it was moved meanwhile. away_class() and *OUT_IS_AWAY: it is
 * missing. */
static int hold_place(struct ph_segment_store *store, struct ph_blob_reader *reader,
                      struct ph_segment_file **out_file, bool *out_is_away, struct ph_error *err)
{
    for (unsigned moves = 0; moves < MOVES_MAX; moves++) {
        struct ph_blob_place place = place_of(reader);
        int result = ph_segment_hold(store->files, place.segment, out_file, err);
        if (result != PH_ENOTFOUND) {
            return result;
        }
        struct ph_blob_place now;
        result = ph_blob_place_get(store->db, &reader->id.uuid, &now, err);
        if (result != PH_OK) {
            return result;
        }
        if (now.segment == place.segment) {
            *out_is_away = true;
            return fail(err, away_class(store), &reader->id.uuid, &place, "the segment is missing");
        }
        set_place(reader->place, &now);
        free(reader->held); /* the record is verified again at its new place */
        reader->held = NULL;
    }
    return ph_fail(err, PH_EUNAVAILABLE, "cannot read the content: compaction moved it during every attempt");
}

static void use_held_table(const struct ph_blob_reader *reader, struct source *source)
{
    const struct held *held = reader->held;
    if (held != NULL) {
        source->record = held->record;
        source->table = ph_bytes_of(held->table, held->len);
        source->is_loaded = true;
    }
}

/* Updates the place of READER, which could not be read. Returns false if the blob has not been replaced since it was opened. */
static bool follow_replacement(struct ph_segment_store *store, struct ph_blob_reader *reader)
{
    const struct ph_blob_place place = place_of(reader);
    struct ph_blob_place now;
    if (ph_blob_place_get(store->db, &reader->id.uuid, &now, &(struct ph_error){0}) != PH_OK ||
        (now.segment == place.segment && now.offset == place.offset)) {
        return false;
    }
    set_place(reader->place, &now);
    free(reader->held);
    reader->held = NULL;
    return true;
}

static int read_at_place(struct ph_segment_store *store, struct ph_blob_reader *reader, size_t len,
                         struct ph_buf *out, bool *out_is_damaged, struct ph_error *err)
{
    struct ph_segment_file *file = NULL;
    *out_is_damaged = false;
    int result = hold_place(store, reader, &file, out_is_damaged, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_blob_place place = place_of(reader);
    struct source source = {.file = file, .id = &reader->id.uuid, .place = &place, .head = PH_BUF(SIZE_MAX)};
    use_held_table(reader, &source);
    uint64_t offset = reader->start + reader->offset;
    struct ph_workspace *workspace =
        ph_codec_take(store->codec, &reader->id.uuid, (uint32_t)(offset / PH_FRAME_BYTES));
    uint8_t *space = ph_buf_reserve(out, len);
    result = copy_frames(store, &source, workspace, offset, len, space, err);
    if (result == PH_OK) {
        out->len += len;
    }
    if (result == PH_OK && reader->held == NULL && source.table.len > 0) {
        reader->held = held_new(&source.record, source.table);
    }
    ph_codec_give(store->codec, workspace);
    ph_segment_release(store->files, &file);
    ph_buf_fini(&source.head);
    *out_is_damaged = result == PH_ECORRUPT || source.has_io_error;
    /* What is damaged stays so; what is cut off may come back with its file. */
    return source.is_cut_off && result == PH_ECORRUPT ? fail(err, away_class(store), source.id, &place,
                                                             "the segment is truncated before this record")
                                                      : result;
}

int ph_segment_read_blob(struct ph_blob_store *base, struct ph_blob_reader *reader, size_t len,
                         struct ph_buf *out, struct ph_error *err)
{
    struct ph_segment_store *store = (struct ph_segment_store *)base;
    bool is_damaged = false;
    int result = read_at_place(store, reader, len, out, &is_damaged, err);
    if (is_damaged && follow_replacement(store, reader)) {
        result = read_at_place(store, reader, len, out, &is_damaged, err);
    }
    if (is_damaged) {
        ph_segment_damage_note_at(store, &reader->id.uuid, place_of(reader).segment);
    }
    return result;
}

/* ---- For whoever checks the store ---- */

static int verify_header(struct ph_segment_file *file, struct source *source, struct ph_error *err)
{
    uint8_t header[PH_RECORD_HEADER_BYTES];
    uint64_t size = 0;
    const struct ph_blob_place *place = source->place;
    int result = ph_segment_size(file, &size, err);
    if (result == PH_OK && (place->length > size || place->offset > size - place->length)) {
        source->is_cut_off = true;
        return fail_corrupt(err, source->id, place, "the segment is truncated before this record");
    }
    if (result == PH_OK) {
        result = read_exactly(source, 0, header, sizeof header, err);
    }
    return result == PH_OK ? check_header(source, ph_bytes_of(header, sizeof header), err) : result;
}

/* A disk that cannot read a record has lost it, so that is PH_ECORRUPT too. */
static int verify_at_place(struct ph_segment_store *store, struct ph_blob_reader *reader, bool is_whole,
                           struct ph_segment_look *out_look, struct ph_error *err)
{
    struct ph_segment_file *file = NULL;
    *out_look = (struct ph_segment_look){0};
    int result = hold_place(store, reader, &file, &out_look->is_away, err);
    if (result != PH_OK) {
        return out_look->is_away ? PH_ECORRUPT : result;
    }
    struct ph_blob_place place = place_of(reader);
    struct source source = {.file = file, .id = &reader->id.uuid, .place = &place, .head = PH_BUF(SIZE_MAX)};
    result = is_whole ? verify_whole(store, &source, err) : verify_header(file, &source, err);
    out_look->octets = is_whole ? place.length : PH_RECORD_HEADER_BYTES;
    out_look->is_away = source.is_cut_off || source.has_io_error;
    ph_buf_fini(&source.head);
    ph_segment_release(store->files, &file);
    return source.has_io_error ? PH_ECORRUPT : result;
}

int ph_segment_store_verify(struct ph_blob_store *base, const struct ph_uuid *id, bool is_whole,
                            struct ph_segment_look *out_look, struct ph_error *err)
{
    struct ph_segment_store *store = (struct ph_segment_store *)base;
    struct ph_blob_reader reader = {.id = ph_blob_id_of(id)};
    const bool is_listed = ph_segment_damage_has(base, id);
    *out_look = (struct ph_segment_look){0};
    int result = ph_segment_open_blob(base, &reader, err);
    if (result == PH_OK) {
        result = verify_at_place(store, &reader, is_whole || is_listed, out_look, err);
        if (result == PH_ECORRUPT && follow_replacement(store, &reader)) {
            result = verify_at_place(store, &reader, is_whole || is_listed, out_look, err);
        }
    }
    if (result == PH_ECORRUPT) {
        ph_segment_damage_note_at(store, id, place_of(&reader).segment);
    } else if (is_listed && (result == PH_OK || result == PH_ENOTFOUND)) {
        ph_segment_damage_forget(store, id);
    }
    return result;
}

/* Reading all of a large blob before it is sent would double the cost, so only its header and the length of its file are checked. One
 * that is known to be damaged is read completely, so that a client gets an error instead of losing its connection again. */
int ph_segment_look_blob(struct ph_blob_store *base, struct ph_blob_reader *reader, struct ph_error *err)
{
    if (reader->size <= PH_FRAME_BYTES) {
        return PH_OK; /* it is checked as a whole when it is read */
    }
    struct ph_segment_look seen;
    const int result = ph_segment_store_verify(base, &reader->id.uuid, false, &seen, err);
    return result == PH_ECORRUPT && seen.is_away
               ? ph_fail(err, away_class((struct ph_segment_store *)base), "%s", err->text)
               : result;
}
