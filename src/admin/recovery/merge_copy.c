/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/recovery/merge_copy.h"

#include <openssl/evp.h>
#include <openssl/rand.h>

#include "admin/account/account_import.h"
#include "base/local.h"
#include "base/mem.h"
#include "mailbox/hidden.h"
#include "migrate/import_wire.h"
#include "store/message/pop3_metadata.h"
#include "store/message/state.h"

enum { BATCH_MESSAGES = 128, BATCH_BYTES = 4 << 20, MEMORY_BYTES = 2 << 20, PIECE_BYTES = 65536 };

static const struct ph_access administrator = {.is_administrator = true};

struct copying {
    const struct ph_merge *merge;
    struct ph_merge_folder *folder;
    struct ph_import_target target;
    struct ph_import_folder into;
    struct ph_spool content; /* of one message, whose digest precedes it in the batch */
    struct ph_buf piece;
    struct ph_spool batch;
    struct ph_merge_message *batched[BATCH_MESSAGES];
    const char *troubles[BATCH_MESSAGES];
    unsigned count;
    struct ph_arena arena; /* for one batch */
    struct ph_error *err;
};

static void report(struct copying *c, const struct ph_copy *copy, const char *text)
{
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&copy->id, id);
    c->merge->problem(c->merge->ctx, ph_arena_printf(&c->arena, "%s: message %s", c->folder->shown, id),
                      text);
}

/* ---- Reading ---- */

static void free_digest(EVP_MD_CTX **digest)
{
    EVP_MD_CTX_free(*digest);
}

static int read_content(struct copying *c, const struct ph_uuid *id, uint8_t *out_digest,
                        struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = c->merge->source->mailboxes;
    PH_LOCAL(ph_message_close) struct ph_message_reader reader = {0};
    PH_TRY(ph_message_open(mailboxes, &administrator, &c->folder->from, id, &reader, err));
    PH_LOCAL(free_digest) EVP_MD_CTX *digest = EVP_MD_CTX_new();
    bool is_hashed = digest != NULL && EVP_DigestInit_ex(digest, EVP_sha256(), NULL) == 1;
    ph_spool_clear(&c->content);
    do {
        ph_buf_clear(&c->piece);
        PH_TRY(ph_message_read(mailboxes, &reader, PIECE_BYTES, &c->piece, err));
        PH_TRY(ph_spool_write(&c->content, ph_buf_view(&c->piece), err));
        is_hashed = is_hashed && EVP_DigestUpdate(digest, c->piece.ptr, c->piece.len) == 1;
    } while (c->piece.len > 0);
    if (!is_hashed || EVP_DigestFinal_ex(digest, out_digest, NULL) != 1) {
        ph_out_of_memory();
    }
    return PH_OK;
}

/* Damage to the flags or the UIDL costs only those. */
static int read_message(struct copying *c, const struct ph_uuid *id, struct ph_source_message *out,
                        struct ph_error *err)
{
    const struct ph_admin *source = c->merge->source;
    const struct ph_mailbox *from = &c->folder->from;
    struct ph_message_state state = {0};
    const int result = ph_store_message_state_get(source->db, &from->id, id, 1, &c->arena, &state, err);
    if (result == PH_OK && state.exists) {
        out->kept = state.kept;
        out->internal_date_ms = state.row.internal_date_ms;
        out->save_date_ms = state.row.has_save_date ? state.row.save_date_ms : 0;
    } else {
        struct ph_message message;
        PH_TRY(result == PH_ECORRUPT ? PH_OK : result);
        PH_TRY(ph_message_get(source->mailboxes, &administrator, from, id, &message, err));
        out->internal_date_ms = message.internal_date_ms;
    }
    const int found = ph_store_pop3_metadata_uidl(source->db, &from->id, id, &c->arena, &out->kept.uidl, err);
    PH_TRY(found == PH_ECORRUPT || found == PH_ENOTFOUND ? PH_OK : found);
    if (out->kept.uidl.len == 0) {
        char *text = ph_arena_alloc(&c->arena, PH_UUID_TEXT_LEN + 1);
        ph_uuid_format(id, text);
        out->kept.uidl = ph_bytes_str(text);
    }
    return read_content(c, id, out->digest, err);
}

/* ---- Writing ---- */

/* The key is random, because the tally alone decides what is missing. */
static int add_to_batch(struct copying *c, struct ph_source_message *message)
{
    PH_LOCAL_BUF(line, PH_IMPORT_LINE_MAX);
    if (RAND_bytes(message->key, sizeof message->key) != 1) {
        return ph_fail(c->err, PH_EUNAVAILABLE, "cannot generate random bytes");
    }
    ph_import_record_put(&line, message, c->content.size);
    if (line.has_overflowed) {
        return ph_fail(c->err, PH_ELIMIT, "a message in %.200s has too many keywords", c->folder->shown);
    }
    PH_TRY(ph_spool_write(&c->batch, ph_buf_view(&line), c->err));
    for (uint64_t at = 0; at < c->content.size; at += PIECE_BYTES) {
        uint8_t piece[PIECE_BYTES];
        const size_t len = c->content.size - at < PIECE_BYTES ? (size_t)(c->content.size - at) : PIECE_BYTES;
        PH_TRY(ph_spool_read(&c->content, at, piece, len, c->err));
        PH_TRY(ph_spool_write(&c->batch, ph_bytes_of(piece, len), c->err));
    }
    return PH_OK;
}

static void note_trouble(void *ctx, unsigned index, const char *text)
{
    struct copying *c = ctx;
    if (index < c->count) {
        c->troubles[index] = ph_arena_printf(&c->arena, "%s", text);
    }
}

/* Without a failure, a trouble only says that the UIDL was taken. */
static int send_batch(struct copying *c)
{
    struct ph_import_counts counts = {0};
    PH_TRY(c->target.put(c->target.ctx, &c->into, &c->batch, c->count, &counts, note_trouble, c, c->err));
    for (unsigned i = 0; i < c->count; i++) {
        c->batched[i]->is_stored = c->troubles[i] == NULL || counts.failed + counts.differing == 0;
        if (!c->batched[i]->is_stored) {
            report(c, c->batched[i]->copy, c->troubles[i]);
        }
        c->troubles[i] = NULL;
    }
    c->folder->counts.restored += counts.imported;
    c->folder->counts.failed += counts.failed;
    c->count = 0;
    ph_spool_clear(&c->batch);
    return PH_OK;
}

static int copy_message(struct copying *c, struct ph_merge_message *one)
{
    struct ph_source_message message = {.first_id = one->copy->origin,
                                        .vault_mailbox_id = one->vault_mailbox_id,
                                        .vault_message_id = one->vault_message_id};
    struct ph_error cause = {0};
    if (c->count == 0) {
        ph_arena_reset(&c->arena);
    }
    const int result = read_message(c, &one->copy->id, &message, &cause);
    if (result == PH_ECORRUPT || result == PH_ENOTFOUND) {
        report(c, one->copy, cause.text);
        c->folder->counts.found--;
        c->folder->counts.failed++;
        return PH_OK;
    }
    if (result != PH_OK) {
        return ph_fail(c->err, result, "%s", cause.text);
    }
    if (c->merge->is_dry) {
        c->folder->counts.restored++;
        return PH_OK;
    }
    PH_TRY(add_to_batch(c, &message));
    c->batched[c->count++] = one;
    return c->count == BATCH_MESSAGES || c->batch.size >= BATCH_BYTES ? send_batch(c) : PH_OK;
}

/* The subscription comes first, so that an interrupted run does not leave the mailbox hidden. */
static int copy_all(struct copying *c)
{
    const struct ph_import_target *target = &c->target;
    if (!c->merge->is_dry) {
        PH_TRY(c->folder->subscribes ? target->subscribe(target->ctx, c->into.mailbox, c->err) : PH_OK);
        PH_TRY(target->begin(target->ctx, &c->into, &(struct ph_import_begun){0},
                             &(struct ph_import_counts){0}, c->err));
    }
    for (size_t i = 0; i < c->folder->missing.count; i++) {
        PH_TRY(copy_message(c, &c->folder->missing.items[i]));
    }
    return c->count > 0 ? send_batch(c) : PH_OK;
}

int ph_merge_copy(const struct ph_merge *merge, struct ph_merge_folder *folder, struct ph_error *err)
{
    struct ph_account_import import = {.user = merge->user,
                                       .wants_verify = true,
                                       .restores = true,
                                       .is_vault = ph_hidden_is(folder->from.user),
                                       .ask = merge->live.ask,
                                       .ask_ctx = merge->live.ctx};
    struct copying c = {.merge = merge,
                        .folder = folder,
                        .target = ph_account_import_target(&import),
                        .into.mailbox = ph_bytes_str(folder->into),
                        .piece = PH_BUF((size_t)4 * PIECE_BYTES),
                        .err = err};
    ph_arena_init(&c.arena, 0);
    ph_spool_init(&c.content, merge->spool_directory, MEMORY_BYTES, INT64_MAX);
    ph_spool_init(&c.batch, merge->spool_directory, MEMORY_BYTES, INT64_MAX);
    const int result = copy_all(&c);
    ph_spool_fini(&c.content);
    ph_spool_fini(&c.batch);
    ph_buf_fini(&c.piece);
    ph_arena_fini(&c.arena);
    return result;
}
