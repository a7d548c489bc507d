/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the content of messages with its SHA-256. A message is read to its end before any of it is passed on. */
#include <stdlib.h>

#include <openssl/evp.h>

#include "base/local.h"
#include "base/mem.h"
#include "blob/spool_pool.h"
#include "migrate/store/migration-private.h"
#include "store/message/state.h"

enum { PIECE_BYTES = 65536, MEMORY_BYTES = 1 << 20, ANSWER_BYTES = 4 << 20, MOVES_MAX = 16 };

static const struct ph_access administrator = {.is_administrator = true};

struct reading {
    const struct ph_migration_store *store;
    struct ph_mailbox mailbox;
    enum ph_content_kind kind;
    struct ph_spool content;
    struct ph_buf piece;
    struct ph_arena arena;
    uint8_t digest[PH_DIGEST_BYTES];
    uint64_t size;
    uint64_t header_size;
};

static int read_message(struct reading *r, const struct ph_uuid *id, struct ph_error *err)
{
    struct ph_message_reader reader;
    int result = ph_message_open(r->store->mailboxes, &administrator, &r->mailbox, id, &reader, err);
    if (result != PH_OK) {
        return result;
    }
    EVP_MD_CTX *digest = EVP_MD_CTX_new();
    if (digest == NULL || EVP_DigestInit_ex(digest, EVP_sha256(), NULL) != 1) {
        ph_out_of_memory();
    }
    r->size = 0;
    do {
        ph_buf_clear(&r->piece);
        result = ph_message_read(r->store->mailboxes, &reader, PIECE_BYTES, &r->piece, err);
        if (result == PH_OK && r->kind == PH_READ_CONTENT) {
            result = ph_spool_write_pooled(&r->content, ph_blob_spool_pool(r->store->blobs),
                                           ph_buf_view(&r->piece), err);
        }
        if (EVP_DigestUpdate(digest, r->piece.ptr, r->piece.len) != 1) {
            ph_out_of_memory();
        }
        r->size += r->piece.len;
    } while (result == PH_OK && r->piece.len > 0);
    if (EVP_DigestFinal_ex(digest, r->digest, NULL) != 1) {
        ph_out_of_memory();
    }
    r->header_size = reader.header.size < r->size ? reader.header.size : r->size;
    EVP_MD_CTX_free(digest);
    ph_message_close(&reader);
    return result;
}

static int take_any(size_t index, const struct ph_message_state *state, void *ctx)
{
    (void)index;
    *(struct ph_message_state *)ctx = *state;
    return PH_OK;
}

/* Reads the message of STATE. Writes its record to OUT if that succeeds. */
static int try_read(struct reading *r, const struct ph_uuid *id, const struct ph_message_state *state,
                    struct ph_buf *out, struct ph_error *cause)
{
    struct ph_message message = {.internal_date_ms = state->row.internal_date_ms};
    int result = read_message(r, id, cause);
    if (result == PH_OK && !state->row.has_internal_date) {
        result = ph_message_get(r->store->mailboxes, &administrator, &r->mailbox, id, &message, cause);
    }
    if (result == PH_OK) {
        ph_flat_row_put(out, ph_blob(ph_bytes_of(r->digest, sizeof r->digest)), ph_null(),
                        ph_i64((int64_t)r->size), ph_i64((int64_t)r->header_size),
                        ph_i64(message.internal_date_ms),
                        ph_i64(state->row.has_save_date ? state->row.save_date_ms
                                                        : (int64_t)(ph_uuid_unix_us(id) / 1000)));
    } else {
        ph_spool_clear(&r->content);
    }
    return result;
}

/* Reads the content of a damaged message from any mailbox of the store's backup. */
static bool read_backup(struct reading *r, const struct ph_uuid *id, const struct ph_message_state *state,
                        struct ph_buf *out)
{
    const struct ph_migration_store *own = r->store;
    struct ph_message_state saved = {0};
    struct ph_error ignored = {0};
    if (own->backup == NULL ||
        ph_store_message_state_view(own->backup->db, id, 1, &r->arena, take_any, &saved, &ignored) != PH_OK ||
        !saved.exists) {
        return false;
    }
    struct ph_migration_store backup = *own->backup;
    backup.blobs = own->blobs; /* for the pool of the spool */
    r->store = &backup;
    r->mailbox.id = saved.row.mailbox_id;
    const int result = try_read(r, id, state, out, &ignored);
    r->store = own;
    return result == PH_OK;
}

/* Writes the record of one message to OUT, and leaves its content in the spool. */
static int describe(struct reading *r, const struct ph_place *place, struct ph_message_state *state,
                    struct ph_buf *out, struct ph_error *err)
{
    const struct ph_uuid *id = &place->message;
    int result = PH_OK;
    ph_spool_clear(&r->content);
    r->mailbox.id = place->mailbox;
    for (unsigned moves = 0; result == PH_OK && moves < MOVES_MAX; moves++) {
        struct ph_error cause = {0};
        if (!state->exists && r->kind != PH_READ_BACK) {
            result = ph_store_message_state_view(r->store->db, id, 1, &r->arena, take_any, state, err);
            r->mailbox.id = state->row.mailbox_id;
        }
        if (result != PH_OK || !state->exists) {
            ph_flat_row_put(out, ph_null());
            return result;
        }
        const uint64_t uid = state->row.uid;
        result = try_read(r, id, state, out, &cause);
        /* A restore does not wait for a missing segment. */
        const bool is_away = result == PH_EUNAVAILABLE && r->store->backup != NULL;
        if (result != PH_ENOTFOUND && result != PH_ECORRUPT && !is_away) {
            return result == PH_OK ? PH_OK : ph_fail(err, result, "%s", cause.text);
        }
        /* The message is damaged unless it was moved or deleted in the meantime. */
        result = ph_store_message_state_get(r->store->db, &r->mailbox.id, id, 1, &r->arena, state, err);
        if (result == PH_OK && state->exists && state->row.uid == uid) {
            if (!read_backup(r, id, state, out)) {
                ph_flat_row_put(out, ph_null(), ph_text_str(cause.text));
            }
            return PH_OK;
        }
    }
    return result == PH_OK ? ph_fail(err, PH_EBUSY, "a message moves faster than it can be read") : result;
}

static int pass_content(struct reading *r, ph_migration_write *write, void *ctx, struct ph_error *err)
{
    for (uint64_t at = 0; at < r->content.size; at += PIECE_BYTES) {
        const size_t len = r->content.size - at < PIECE_BYTES ? (size_t)(r->content.size - at) : PIECE_BYTES;
        ph_buf_clear(&r->piece);
        uint8_t *piece = ph_buf_reserve(&r->piece, len);
        PH_TRY(ph_spool_read(&r->content, at, piece, len, err));
        PH_TRY(write(ctx, ph_bytes_of(piece, len), err));
    }
    return PH_OK;
}

/* Reads the rows of each mailbox together. */
static int read_states(struct reading *r, const struct ph_place *places, size_t count,
                       struct ph_message_state *out_states, struct ph_error *err)
{
    struct ph_uuid *ids = ph_arena_alloc(&r->arena, (count + 1) * sizeof *ids);
    for (size_t first = 0, end = 0; first < count; first = end) {
        for (; end < count && ph_uuid_eq(&places[end].mailbox, &places[first].mailbox); end++) {
            ids[end] = places[end].message;
        }
        PH_TRY(ph_store_message_state_get(r->store->db, &places[first].mailbox, ids + first, end - first,
                                          &r->arena, out_states + first, err));
    }
    return PH_OK;
}

int ph_content_read(const struct ph_migration_store *store, const struct ph_place *places, size_t count,
                    enum ph_content_kind kind, ph_migration_write *write, void *ctx, struct ph_error *err)
{
    struct reading r = {.store = store,
                        .mailbox = {.user = ph_id_stored(PH_BYTES("")), .name = PH_BYTES("")},
                        .kind = kind,
                        .piece = PH_BUF((size_t)4 * PIECE_BYTES)};
    struct ph_buf record = PH_BUF(SIZE_MAX);
    uint64_t sent = 0;
    ph_arena_init(&r.arena, 0);
    ph_spool_init(&r.content, store->spool_directory, MEMORY_BYTES, INT64_MAX);
    struct ph_message_state *states = ph_arena_zalloc(&r.arena, (count + 1) * sizeof *states);
    int result = read_states(&r, places, count, states, err);
    for (size_t i = 0; result == PH_OK && i < count && sent < ANSWER_BYTES; i++) {
        ph_buf_clear(&record);
        result = describe(&r, &places[i], &states[i], &record, err);
        result = result == PH_OK ? write(ctx, ph_buf_view(&record), err) : result;
        result = result == PH_OK ? pass_content(&r, write, ctx, err) : result;
        sent += r.content.size;
    }
    ph_buf_fini(&record);
    ph_buf_fini(&r.piece);
    ph_spool_fini(&r.content);
    ph_arena_fini(&r.arena);
    return result;
}
