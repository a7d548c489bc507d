/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/import_match.h"

#include <stdlib.h>

#include <openssl/evp.h>

#include "base/date_split.h"
#include "base/local.h"
#include "base/mem.h"
#include "mailbox/maildrop/listing.h"
#include "migrate/import_flags.h"
#include "migrate/import_sweep.h"
#include "store/message/state.h"

enum { CHUNK = 256, PIECE_BYTES = 65536 };

static const struct ph_access administrator = {.is_administrator = true};

/* Computes the SHA-256 of a stored message, and also writes the message to HASHER, if that is not NULL. */
static int hash_stored(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                       const struct ph_uuid *id, bool replaces_nul, uint8_t out_digest[PH_DIGEST_BYTES],
                       struct ph_takeout_hasher *hasher, struct ph_error *err)
{
    struct ph_message_reader reader;
    int result = ph_message_open(mailboxes, &administrator, mailbox, id, &reader, err);
    if (result != PH_OK) {
        return result;
    }
    EVP_MD_CTX *digest = EVP_MD_CTX_new();
    if (digest == NULL || EVP_DigestInit_ex(digest, EVP_sha256(), NULL) != 1) {
        ph_out_of_memory();
    }
    struct ph_buf piece = PH_BUF((size_t)4 * PIECE_BYTES);
    do {
        ph_buf_clear(&piece);
        result = ph_message_read(mailboxes, &reader, PIECE_BYTES, &piece, err);
        for (size_t i = 0; replaces_nul && i < piece.len; i++) {
            piece.ptr[i] = piece.ptr[i] == 0 ? 0x80 : piece.ptr[i];
        }
        if (result == PH_OK && EVP_DigestUpdate(digest, piece.ptr, piece.len) != 1) {
            ph_out_of_memory();
        }
        if (hasher != NULL) {
            ph_takeout_hasher_write(hasher, ph_buf_view(&piece));
        }
    } while (result == PH_OK && piece.len > 0);
    if (EVP_DigestFinal_ex(digest, out_digest, NULL) != 1) {
        ph_out_of_memory();
    }
    ph_buf_fini(&piece);
    EVP_MD_CTX_free(digest);
    ph_message_close(&reader);
    return result;
}

int ph_import_stored_digest(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                            const struct ph_uuid *id, uint8_t out_digest[PH_DIGEST_BYTES],
                            struct ph_error *err)
{
    return hash_stored(mailboxes, mailbox, id, false, out_digest, NULL, err);
}

int ph_import_is_served_copy(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                             const struct ph_uuid *id, const uint8_t digest[PH_DIGEST_BYTES],
                             bool *out_is_copy, struct ph_error *err)
{
    uint8_t stored[PH_DIGEST_BYTES];
    *out_is_copy = false;
    PH_TRY(hash_stored(mailboxes, mailbox, id, false, stored, NULL, err));
    if (memcmp(stored, digest, sizeof stored) != 0) {
        PH_TRY(hash_stored(mailboxes, mailbox, id, true, stored, NULL, err));
    }
    *out_is_copy = memcmp(stored, digest, sizeof stored) == 0;
    return PH_OK;
}

/* ---- Listing ---- */

struct recorded {
    int64_t origin;
    PH_ARRAY(struct ph_uuid) ids;
    PH_ARRAY(struct ph_imported) others;
};

static int note_recorded(void *ctx, struct ph_bytes key, const struct ph_imported *imported)
{
    (void)key;
    struct recorded *recorded = ctx;
    if (imported->origin == recorded->origin) {
        ph_array_push(&recorded->ids, imported->message_id);
    } else if (imported->origin != 0 && recorded->origin > 0) {
        ph_array_push(&recorded->others, *imported);
    }
    return 0;
}

static int by_origin(const void *a, const void *b)
{
    const int64_t left = ((const struct ph_imported *)a)->origin;
    const int64_t right = ((const struct ph_imported *)b)->origin;
    return left < right ? -1 : left > right;
}

/* Adds the messages that were imported under an earlier name of the source. */
static int add_aliases(const struct ph_import_link *link, struct recorded *recorded, struct ph_error *err)
{
    struct ph_imported *others = recorded->others.items;
    bool is_alias = false;
    if (recorded->others.count > 0) {
        qsort(others, recorded->others.count, sizeof *others, by_origin);
    }
    for (size_t i = 0; i < recorded->others.count; i++) {
        if (i == 0 || others[i].origin != others[i - 1].origin) {
            PH_TRY(ph_import_is_alias(link, others[i].origin, &is_alias, err));
        }
        if (is_alias) {
            ph_array_push(&recorded->ids, others[i].message_id);
        }
    }
    return PH_OK;
}

static int by_id(const void *a, const void *b)
{
    return ph_uuid_compare(a, b);
}

/* Removes from IDS the messages that have an import record from ORIGIN. */
static int drop_recorded(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox, int64_t origin,
                         struct ph_uuid *ids, size_t *count, struct ph_error *err)
{
    if (*count == 0) {
        return PH_OK;
    }
    struct recorded recorded = {.origin = origin};
    const struct ph_import_link link = {mailboxes, mailbox, 0, origin};
    int result =
        ph_store_imported_list(ph_mailboxes_db(mailboxes), &mailbox->id, note_recorded, &recorded, err);
    result = result == PH_OK ? add_aliases(&link, &recorded, err) : result;
    if (result == PH_OK && recorded.ids.count > 0) {
        qsort(recorded.ids.items, recorded.ids.count, sizeof *ids, by_id);
        size_t kept = 0;
        for (size_t i = 0; i < *count; i++) {
            if (bsearch(&ids[i], recorded.ids.items, recorded.ids.count, sizeof *ids, by_id) == NULL) {
                ids[kept++] = ids[i];
            }
        }
        *count = kept;
    }
    ph_array_fini(&recorded.ids);
    ph_array_fini(&recorded.others);
    return result;
}

int ph_import_match_list(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox, int64_t origin,
                         int (*each)(void *ctx, const struct ph_import_candidate *candidate), void *ctx,
                         bool *out_has_messages, struct ph_error *err)
{
    struct ph_pop3_entry *entries = NULL;
    size_t total = 0;
    /* The messages are read before the records, so that a message that is imported concurrently is left out. */
    int result = ph_listing_read(mailboxes, &mailbox->id, SIZE_MAX, &entries, &total, NULL, NULL, err);
    PH_ARRAY(struct ph_uuid) ids = {0};
    for (size_t i = 0; result == PH_OK && i < total; i++) {
        ph_array_push(&ids, entries[i].message_id);
    }
    free(entries);
    *out_has_messages = total > 0;
    if (result == PH_OK) {
        result = drop_recorded(mailboxes, mailbox, origin, ids.items, &ids.count, err);
    }
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    for (size_t at = 0; result == PH_OK && at < ids.count; at += CHUNK) {
        const size_t count = ids.count - at < CHUNK ? ids.count - at : CHUNK;
        struct ph_message_state *states = ph_arena_zalloc(&arena, count * sizeof *states);
        result = ph_store_message_state_get(ph_mailboxes_db(mailboxes), &mailbox->id, ids.items + at, count,
                                            &arena, states, err);
        for (size_t i = 0; result == PH_OK && i < count; i++) {
            const struct ph_import_candidate candidate = {.id = ids.items[at + i],
                                                          .date_s =
                                                              ph_date_seconds(states[i].row.internal_date_ms),
                                                          .octets = states[i].row.full_content_octets};
            result = states[i].exists ? each(ctx, &candidate) : PH_OK;
        }
        ph_arena_reset(&arena);
    }
    ph_arena_fini(&arena);
    ph_array_fini(&ids);
    return result;
}

/* ---- Matching ---- */

struct stored {
    uint8_t digest[PH_DIGEST_BYTES];
    struct ph_takeout_digest takeout;
};

static bool read_stored(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                        const struct ph_uuid *id, struct stored *out)
{
    struct ph_takeout_hasher hasher;
    ph_takeout_hasher_begin(&hasher);
    const int result =
        hash_stored(mailboxes, mailbox, id, false, out->digest, &hasher, &(struct ph_error){0});
    out->takeout = ph_takeout_hasher_end(&hasher);
    return result == PH_OK;
}

/* Tests whether STORED and the new message differ only in what a Takeout changes. */
static bool is_takeout_copy(struct ph_import_match *match, const struct stored *stored)
{
    if (!match->has_takeout_digest) {
        match->has_takeout_digest = ph_takeout_digest_of(match->batch, match->offset, match->record->octets,
                                                         &match->takeout, &(struct ph_error){0}) == PH_OK;
    }
    return match->has_takeout_digest && ph_takeout_is_same(&match->takeout, &stored->takeout);
}

bool ph_import_is_takeout_copy(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                               const struct ph_uuid *id, struct ph_import_match *match)
{
    struct stored stored;
    return read_stored(mailboxes, mailbox, id, &stored) && is_takeout_copy(match, &stored);
}

static struct ph_import_match *find(struct ph_import_match *matches, size_t count,
                                    const struct stored *stored, int64_t date_ms)
{
    for (size_t i = 0; i < count; i++) {
        const struct ph_import_record *record = matches[i].record;
        if (!matches[i].is_found && memcmp(record->digest, stored->digest, PH_DIGEST_BYTES) == 0 &&
            ph_date_seconds(record->internal_date_ms) == ph_date_seconds(date_ms)) {
            return &matches[i];
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (!matches[i].is_found && is_takeout_copy(&matches[i], stored)) {
            return &matches[i];
        }
    }
    return NULL;
}

int ph_import_match(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox, int64_t origin,
                    struct ph_import_candidate *candidates, size_t candidate_count,
                    struct ph_import_match *matches, size_t count, struct ph_error *err)
{
    struct ph_db *db = ph_mailboxes_db(mailboxes);
    PH_LOCAL_ARENA(arena);
    for (size_t i = 0, left = count; left > 0 && i < candidate_count; i++) {
        const struct ph_uuid *id = &candidates[i].id;
        struct ph_message_state state = {0};
        struct stored stored;
        if (candidates[i].is_matched) {
            continue;
        }
        PH_TRY(ph_store_message_state_get(db, &mailbox->id, id, 1, &arena, &state, err));
        /* An unreadable message counts as missing, so the source's copy is imported. */
        if (!state.exists || !read_stored(mailboxes, mailbox, id, &stored)) {
            continue;
        }
        struct ph_import_match *match = find(matches, count, &stored, state.row.internal_date_ms);
        if (match != NULL) {
            candidates[i].is_matched = true;
            match->is_found = true;
            left--;
            match->imported = (struct ph_imported){*id, true, ph_import_flags_number(&state.kept), origin};
        }
    }
    return PH_OK;
}
