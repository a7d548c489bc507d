/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An entry: four octets of checksum, the message's id, and the signatures of header and body. The checksum covers the UID, so that an
 * entry is good in its own place alone. It also covers TEXT_VERSION, so an entry for another version's text counts as missing and is made again.
 */
#include "mailbox/fts/text_entry.h"

#include <xxhash.h>

#include "mailbox/message/summary.h"
#include "mime/raw_text.h"

enum {
    SUM_BYTES = 4,
    TEXT_VERSION = 1,           /* raise it when mailbox/fts/message_text.h gives a different text */
    TEXT_MAX = 8 * 1024 * 1024, /* a message that has more is read by every search */
    READ_BYTES = 32 * 1024,
};

void ph_text_entry_maker_init(struct ph_text_entry_maker *maker, struct ph_mailboxes *mailboxes)
{
    memset(maker, 0, sizeof *maker);
    maker->mailboxes = mailboxes;
    ph_message_text_init(&maker->text, mailboxes);
    ph_buf_init(&maker->header, PH_MESSAGE_TEXT_HEADER_MAX + (size_t)READ_BYTES);
    ph_buf_init(&maker->scratch, PH_MESSAGE_TEXT_FIELD_MAX);
    ph_buf_init(&maker->folded, PH_MESSAGE_TEXT_FIELD_MAX);
    ph_buf_init(&maker->entry, PH_TEXT_ENTRY_MAX);
    ph_arena_init(&maker->arena, 0);
}

void ph_text_entry_maker_fini(struct ph_text_entry_maker *maker)
{
    ph_content_ahead_fini(&maker->ahead);
    ph_message_text_fini(&maker->text);
    ph_buf_fini(&maker->header);
    ph_buf_fini(&maker->scratch);
    ph_buf_fini(&maker->folded);
    ph_buf_fini(&maker->entry);
    ph_arena_fini(&maker->arena);
}

/* ---- Making ---- */

/* Puts the signature of what was collected, or where that IS_ALL not, one that may have anything. */
static void put_signature(struct ph_text_entry_maker *maker, bool is_all)
{
    if (is_all) {
        ph_grams_put(&maker->grams, &maker->entry);
    } else {
        ph_grams_put_unknown(&maker->entry);
    }
}

static int put_header(struct ph_text_entry_maker *maker, struct ph_message_reader *reader,
                      const struct ph_part *root, struct ph_error *err)
{
    int result = PH_OK;
    bool is_all = reader->header.size <= PH_MESSAGE_TEXT_HEADER_MAX;
    ph_buf_clear(&maker->header);
    while (result == PH_OK && is_all && reader->header.offset < reader->header.size) {
        size_t before = maker->header.len;
        result = ph_message_read(maker->mailboxes, reader, READ_BYTES, &maker->header, err);
        is_all = maker->header.len > before;
    }
    if (result != PH_OK) {
        return result;
    }
    ph_grams_clear(&maker->grams);
    struct ph_bytes rest = ph_buf_view(&maker->header);
    is_all = is_all && (root != NULL || !ph_raw_text_is_in(rest));
    rest = ph_raw_text_fields(rest, root, &maker->arena);
    while (is_all && ph_message_text_field(&rest, &maker->scratch, &maker->folded)) {
        ph_grams_add(&maker->grams, ph_buf_view(&maker->folded));
        ph_grams_break(&maker->grams);
        is_all = !maker->folded.has_overflowed;
    }
    put_signature(maker, is_all);
    return PH_OK;
}

static int put_body(struct ph_text_entry_maker *maker, struct ph_message_reader *reader,
                    const struct ph_part *root, struct ph_error *err)
{
    struct ph_message_piece piece;
    size_t len = 0;
    int more = 0;
    ph_grams_clear(&maker->grams);
    ph_message_text_begin(&maker->text, reader, root);
    while (len <= TEXT_MAX && (more = ph_message_text_next(&maker->text, &piece, err)) == 1) {
        ph_grams_add(&maker->grams, piece.text);
        if (piece.is_last) {
            ph_grams_break(&maker->grams);
        }
        /* What is read and says nothing costs too. */
        len += piece.text.len + (size_t)piece.read / 8 + 1;
        len = piece.is_cut ? SIZE_MAX : len;
    }
    if (more >= 0) {
        put_signature(maker, len <= TEXT_MAX);
    }
    return more < 0 ? more : PH_OK;
}

/* The structure as the row has it, or as the content says; NULL where it is too large for a row. */
static int find_structure(struct ph_text_entry_maker *maker, const struct ph_message_row *row,
                          struct ph_message_reader *reader, struct ph_part **out_root, struct ph_error *err)
{
    struct ph_error ignored = {0};
    *out_root = NULL;
    if (row->bodystructure.len > 0 &&
        ph_structure_load(row->bodystructure, &maker->arena, out_root, &ignored) == PH_OK) {
        return PH_OK;
    }
    if (row->bodystructure.ptr != NULL && row->bodystructure.len == 0) {
        return PH_OK;
    }
    struct ph_summary summary;
    struct ph_bytes envelope;
    struct ph_bytes structure = {NULL, 0};
    ph_summary_init(&summary);
    int result = ph_message_summary_read(maker->mailboxes, reader, &summary, &envelope, &structure, err);
    if (result == PH_OK && structure.len > 0) {
        structure = ph_arena_bytes(&maker->arena, structure);
        result = ph_structure_load(structure, &maker->arena, out_root, err);
    }
    ph_summary_fini(&summary);
    return result;
}

static int put_texts(struct ph_text_entry_maker *maker, struct ph_message_row *row, struct ph_error *err)
{
    struct ph_message_reader reader = {0};
    struct ph_part *root = NULL;
    int result = PH_OK;
    if (!ph_content_ahead_take(&maker->ahead, &row->message_id, &reader)) {
        result = ph_message_places_complete(maker->mailboxes, row, err);
        result = result == PH_OK ? ph_message_row_open(maker->mailboxes, row, PH_MESSAGE_WHOLE, &reader, err)
                                 : result;
    }
    if (result == PH_OK) {
        result = find_structure(maker, row, &reader, &root, err);
    }
    if (result == PH_OK) {
        result = put_header(maker, &reader, root, err);
    }
    if (result == PH_OK && root != NULL) {
        result = put_body(maker, &reader, root, err);
    } else if (result == PH_OK) {
        ph_grams_put_unknown(&maker->entry);
    }
    ph_message_close(&reader);
    return result;
}

static uint32_t sum_of(uint64_t version, uint32_t uid, struct ph_bytes octets)
{
    return (uint32_t)XXH3_64bits_withSeed(octets.ptr, octets.len, version << 32 | uid);
}

int ph_text_entry_make(struct ph_text_entry_maker *maker, struct ph_message_row *row, struct ph_error *err)
{
    struct ph_buf *entry = &maker->entry;
    ph_arena_reset(&maker->arena);
    ph_buf_clear(entry);
    ph_buf_append(entry, "\0\0\0", SUM_BYTES);
    ph_buf_append(entry, row->message_id.b, sizeof row->message_id.b);
    size_t front = entry->len;
    int result = put_texts(maker, row, err);
    if (result == PH_ENOTFOUND || result == PH_EUNAVAILABLE) {
        return result;
    }
    if (result != PH_OK) {
        entry->len = front;
        ph_grams_put_unknown(entry);
        ph_grams_put_unknown(entry);
    }
    uint32_t sum = sum_of(TEXT_VERSION, (uint32_t)row->uid, ph_bytes_from(ph_buf_view(entry), SUM_BYTES));
    memcpy(entry->ptr, &sum, SUM_BYTES);
    return PH_OK;
}

/* ---- Reading ---- */

bool ph_text_entry_read(uint32_t uid, struct ph_bytes octets, struct ph_text_known *out_known)
{
    uint32_t sum;
    struct ph_bytes rest = ph_bytes_from(octets, SUM_BYTES);
    if (rest.len < sizeof out_known->message.b) {
        return false;
    }
    memcpy(&sum, octets.ptr, SUM_BYTES);
    if (sum != sum_of(TEXT_VERSION, uid, rest)) {
        return false;
    }
    out_known->uid = uid;
    memcpy(out_known->message.b, rest.ptr, sizeof out_known->message.b);
    rest = ph_bytes_from(rest, sizeof out_known->message.b);
    return ph_grams_next(&rest, &out_known->header) && ph_grams_next(&rest, &out_known->body);
}

bool ph_text_entry_is_outdated(uint32_t uid, struct ph_bytes octets)
{
    for (uint64_t version = 0; version < TEXT_VERSION && octets.len > SUM_BYTES; version++) {
        const uint32_t sum = sum_of(version, uid, ph_bytes_from(octets, SUM_BYTES));
        if (memcmp(octets.ptr, &sum, SUM_BYTES) == 0) {
            return true;
        }
    }
    return false;
}
