/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/import_store.h"

#include <stdlib.h>

#include <openssl/evp.h>

#include "base/future.h"
#include "base/local.h"
#include "base/mem.h"
#include "db/ahead.h"
#include "mailbox/hidden.h"
#include "mailbox/maildrop/unique_uidl.h"
#include "mailbox/message/copy.h"
#include "mailbox/message/properties.h"
#include "mailbox/message/removal.h"
#include "mailbox/message/vault.h"
#include "mailbox/tree/adopt.h"
#include "mailbox/user/quota.h"
#include "migrate/import_flags.h"
#include "migrate/import_present.h"
#include "migrate/import_sweep.h"
#include "migrate/merge/digest.h"
#include "mime/header.h"
#include "store/message/id.h"
#include "store/message/pop3_metadata.h"

enum { BATCH_MAX = 1024, PIECE_BYTES = 65536 };

static const struct ph_access administrator = {.is_administrator = true};

/* ---- The batch ---- */

static int read_line(struct ph_import_batch *p, uint64_t *at, struct ph_bytes *out_line, struct ph_error *err)
{
    uint8_t *start = ph_arena_alloc(p->arena, PH_IMPORT_LINE_MAX);
    uint64_t left = p->batch->size - *at;
    size_t len = left < PH_IMPORT_LINE_MAX ? (size_t)left : PH_IMPORT_LINE_MAX;
    int result = ph_spool_read(p->batch, *at, start, len, err);
    if (result != PH_OK) {
        return result;
    }
    *out_line = ph_bytes_first(ph_bytes_of(start, len), ph_bytes_find(ph_bytes_of(start, len), '\n'));
    *at += out_line->len + 1;
    return out_line->len < len ? PH_OK
                               : ph_fail(err, PH_EINVALID, "the import batch has an unterminated line");
}

static int read_batch(struct ph_import_batch *p, struct ph_error *err)
{
    p->items = ph_arena_zalloc(p->arena, BATCH_MAX * sizeof *p->items);
    for (uint64_t at = 0; at < p->batch->size;) {
        if (p->count == BATCH_MAX) {
            return ph_fail(err, PH_ELIMIT, "more than %d messages in a batch", BATCH_MAX);
        }
        struct ph_import_item *item = &p->items[p->count];
        struct ph_bytes line;
        int result = read_line(p, &at, &line, err);
        if (result == PH_OK) {
            result = ph_import_record_parse(line, &item->record, err);
        }
        if (result != PH_OK) {
            return result;
        }
        item->offset = at;
        if (item->record.octets > p->batch->size - at) {
            return ph_fail(err, PH_EINVALID, "the import batch is truncated");
        }
        at += item->record.octets;
        p->count++;
    }
    return PH_OK;
}

/* ---- Where it goes ---- */

static int open_mailbox(struct ph_import_batch *p, struct ph_error *err)
{
    struct ph_error trouble = {0};
    int result = ph_mailbox_open(p->store->mailboxes, &administrator, p->into->user, p->into->mailbox,
                                 p->arena, &p->mailbox, &trouble);
    p->exists = result == PH_OK;
    if (result == PH_ENOTFOUND && p->into->is_dry) {
        return PH_OK;
    }
    if (result != PH_OK) {
        *err = trouble;
        return result;
    }
    struct ph_import_state state;
    result = ph_store_import_get(p->db, &p->mailbox.id, &state, &trouble);
    if (result == PH_OK && state.uid_validity == p->into->uid_validity &&
        p->mailbox.uid_validity == state.uid_validity) {
        p->uid_limit = state.uid_limit;
    }
    if (result != PH_OK && result != PH_ENOTFOUND) {
        *err = trouble;
        return result;
    }
    return PH_OK;
}

/* ---- Adding ---- */

static int find_header_end(struct ph_import_batch *p, const struct ph_import_item *item, uint64_t *out_bytes,
                           struct ph_error *err)
{
    struct ph_header_end end = {0};
    struct ph_bytes all = ph_spool_view(p->batch);
    int result = PH_OK;
    uint8_t *piece = all.ptr == NULL ? ph_alloc(PIECE_BYTES) : NULL;
    for (uint64_t at = 0; result == PH_OK && at < item->record.octets && !end.is_found;) {
        uint64_t left = item->record.octets - at;
        size_t len = left < PIECE_BYTES ? (size_t)left : PIECE_BYTES;
        if (piece == NULL) {
            ph_header_end_feed(&end, ph_bytes_of(all.ptr + item->offset + at, len));
        } else {
            result = ph_spool_read(p->batch, item->offset + at, piece, len, err);
            if (result == PH_OK) {
                ph_header_end_feed(&end, ph_bytes_of(piece, len));
            }
        }
        at += len;
    }
    free(piece);
    *out_bytes = end.offset;
    return result;
}

static int summarize(struct ph_import_batch *p, const struct ph_import_item *item, struct ph_append *message,
                     struct ph_error *err)
{
    int result = PH_OK;
    uint8_t *piece = ph_alloc(PIECE_BYTES);
    ph_summary_clear(&p->summary);
    for (uint64_t at = 0; result == PH_OK && at < item->record.octets;) {
        bool is_header = at < message->header_bytes;
        uint64_t left = (is_header ? message->header_bytes : item->record.octets) - at;
        size_t len = left < PIECE_BYTES ? (size_t)left : PIECE_BYTES;
        result = ph_spool_read(p->batch, item->offset + at, piece, len, err);
        if (result == PH_OK && is_header) {
            ph_summary_header(&p->summary, ph_bytes_of(piece, len));
        } else if (result == PH_OK) {
            ph_summary_body(&p->summary, ph_bytes_of(piece, len));
        }
        at += len;
    }
    free(piece);
    if (result == PH_OK) {
        ph_summary_finish(&p->summary, (struct ph_bytes){NULL, 0}, &message->envelope,
                          &message->bodystructure);
        ph_append_add_preview(message, ph_summary_tree(&p->summary), p->batch,
                              item->offset + message->header_bytes, p->arena);
        message->has_summary = true;
    }
    return result;
}

/* Another message has ITEM's reserved UID. This comes before ITEM is stored, because a repeated import would find it present. */
static int renew_uid_validity(struct ph_import_batch *p, struct ph_import_item *item, struct ph_error *err)
{
    /* With a record, the UID was taken by an interrupted or concurrent import of the same message. */
    struct ph_imported record;
    int result = ph_store_imported_get(p->db, &p->mailbox.id, item->record.key, &record, err);
    if (result == PH_ENOTFOUND) {
        result = ph_mailbox_renew_uid_validity(p->store->mailboxes, &p->mailbox, err);
        p->is_renewed = item->outcome.has_renewed_uid_validity = result == PH_OK;
    }
    return result;
}

/* The UID to ask for, or none. */
static int choose_uid(struct ph_import_batch *p, struct ph_import_item *item, uint64_t *out_uid,
                      struct ph_error *err)
{
    uint64_t uid = item->record.uid;
    *out_uid = 0;
    if (uid == 0) {
        return PH_OK;
    }
    item->outcome.has_lost_uid = true;
    if (uid > p->uid_limit) {
        return PH_OK;
    }
    struct ph_error trouble = {0};
    int result = ph_store_message_id_check(p->db, &p->mailbox.id, uid, &trouble);
    if (result == PH_ENOTFOUND) {
        item->outcome.has_lost_uid = false;
        *out_uid = uid;
        return PH_OK;
    }
    if (result == PH_OK && !p->is_renewed) {
        result = renew_uid_validity(p, item, &trouble);
    }
    if (result != PH_OK) {
        *err = trouble;
    }
    return result;
}

static void add_arrival(const struct ph_import_batch *p, const struct ph_import_item *item,
                        struct ph_content_digest digest, struct ph_plan *plan)
{
    const struct ph_uuid first = ph_import_first_id(item->record.first_id, item->record.kept.uidl);
    const struct ph_arrival arrival = {item->message_id, ph_uuid_is_time(&first) ? first : item->message_id,
                                       digest};
    ph_store_arrival_put(plan, ph_hidden_account(p->into->user), &arrival);
}

static int add(struct ph_import_batch *p, struct ph_import_item *item, struct ph_plan *plan,
               struct ph_error *err)
{
    struct ph_append_origin origin = {
        .kept = item->record.kept,
        /* One that was begun has an old id, which its row has to tell (store/cluster/pop3_floor.h). */
        .save_date_ms = item->is_begun ? 0 : item->record.save_date_ms,
        .uid_limit = p->uid_limit,
    };
    struct ph_append message = {
        .total_bytes = item->record.octets,
        .internal_date_ms = item->record.internal_date_ms,
        .quota = PH_QUOTA_PASS, /* who moves in brings what he has */
        .has_sender =
            ph_hidden_is(p->into->user), /* as for a delivery, the history does not show the vault */
        .origin = &origin,
    };
    struct ph_content_hash hash;
    int result = ph_content_hash_spool(p->batch, item->offset, item->record.octets, &hash, err);
    result = result == PH_OK ? choose_uid(p, item, &origin.uid, err) : result;
    if (result == PH_OK) {
        result = find_header_end(p, item, &message.header_bytes, err);
    }
    if (result == PH_OK) {
        result = summarize(p, item, &message, err);
    }
    if (result == PH_OK) {
        const struct ph_blob_content whole = {
            .spool = p->batch, .offset = item->offset, .length = message.total_bytes};
        result = ph_message_properties(p->store->mailboxes, &whole, p->arena, &message.properties, err);
    }
    if (result != PH_OK) {
        return result;
    }
    struct ph_blob_item blobs[2] = {
        {
            .kind = PH_BLOB_HEADER,
            .content = {.spool = p->batch, .offset = item->offset, .length = message.header_bytes},
            .references = 1,
        },
        {
            .kind = PH_BLOB_BODY,
            .content = {.spool = p->batch,
                        .offset = item->offset + message.header_bytes,
                        .length = message.total_bytes - message.header_bytes},
            .references = 1,
        },
    };
    result = ph_blob_put_all(p->store->blobs, plan, blobs, 2, err);
    if (result != PH_OK) {
        return result;
    }
    /* Of one that was begun the id stays: whoever else imports it at the moment is told by it. */
    message.message_id =
        item->is_begun ? item->before.message_id : ph_uuid_gen_next(ph_mailboxes_ids(p->store->mailboxes));
    item->message_id = message.message_id;
    add_arrival(p, item, hash.digest, plan);
    /* Retention counts its grace period from the id, or from the save date if the id is in the future. */
    if (ph_is_future((int64_t)(ph_uuid_unix_us(&message.message_id) / 1000),
                     ph_real_ms(ph_mailboxes_ids(p->store->mailboxes)->clock))) {
        origin.save_date_ms = 0;
    }
    message.header_blob = blobs[0].id;
    message.body_blob = blobs[1].id;
    const struct ph_access access = {.is_administrator = true, .by = p->into->by};
    struct ph_imported imported = {message.message_id, true, ph_import_flags_number(&item->record.kept),
                                   p->into->origin};
    if (!ph_db_traits(p->db)->is_all_or_nothing) {
        ph_store_imported_end(plan, &p->mailbox.id, item->record.key, &imported);
        imported.flags = PH_IMPORTED_BEGUN;
    }
    ph_store_imported_add(plan, &p->mailbox.id, item->record.key, &imported);
    return ph_mailbox_append(p->store->mailboxes, &access, p->mailbox.user, p->mailbox.name, &message, plan,
                             err);
}

static int read_ahead_for_adding(struct ph_import_batch *p, unsigned from, unsigned to,
                                 struct ph_arena *arena, struct ph_error *err)
{
    struct ph_bytes *uidls = ph_arena_alloc(arena, (to - from + 1) * sizeof *uidls);
    size_t count = 0;
    for (unsigned i = from; i < to; i++) {
        if (p->items[i].outcome.fate == PH_IMPORT_NEW && p->items[i].record.kept.uidl.len > 0) {
            uidls[count++] = p->items[i].record.kept.uidl;
        }
    }
    const int result = ph_unique_uidl_read_ahead(p->store->mailboxes, &p->mailbox.id, uidls, count, err);
    for (unsigned i = from; result == PH_OK && i < to; i++) {
        const uint64_t uid = p->items[i].record.uid;
        struct ph_value params[2];
        if (p->items[i].outcome.fate == PH_IMPORT_NEW && uid != 0 && uid <= p->uid_limit) {
            ph_db_ahead_add(p->db, ph_store_message_id_read(&p->mailbox.id, uid, params));
        }
    }
    return result;
}

struct leaving {
    struct ph_import_batch *p;
    unsigned from;
    unsigned to;
    struct ph_plan *plan; /* that adds the messages; NULL: it has been applied */
    struct ph_error *err;
};

/* The plan takes the copies of its messages out of VAULT. Under a legal hold, they stay and are marked afterwards. */
static int leave_mailbox(const struct ph_mailbox *vault, void *ctx)
{
    const struct leaving *leaving = ctx;
    const struct ph_import_batch *p = leaving->p;
    struct ph_uuid *ids = ph_arena_alloc(p->arena, (leaving->to - leaving->from) * sizeof *ids);
    size_t count = 0;
    for (unsigned i = leaving->from; i < leaving->to; i++) {
        if (p->items[i].outcome.fate == PH_IMPORT_NEW &&
            ph_uuid_eq(&p->items[i].record.vault_mailbox_id, &vault->id)) {
            ids[count++] = p->items[i].record.vault_message_id;
        }
    }
    bool is_held = false;
    PH_TRY(count == 0 ? PH_OK : ph_removal_find_hold(p->store->mailboxes, vault, &is_held, leaving->err));
    if (count == 0 || is_held == (leaving->plan != NULL)) {
        return PH_OK;
    }
    return is_held
               ? ph_message_set_flags(p->store->mailboxes, &administrator, vault, ids, count, PH_FLAGS_ADD,
                                      PH_VAULT_RESTORED, PH_BYTES(""), &(size_t){0}, leaving->err)
               : ph_message_expunge(p->store->mailboxes, &administrator, vault, ids, count, leaving->plan,
                                    &(size_t){0}, leaving->err);
}

static int leave_vault(struct leaving leaving)
{
    const struct ph_import_batch *p = leaving.p;
    for (unsigned i = leaving.from; !ph_hidden_is(p->into->user) && i < leaving.to; i++) {
        if (ph_uuid_is_time(&p->items[i].record.vault_message_id)) {
            return ph_mailbox_list(p->store->mailboxes, &administrator,
                                   ph_hidden_user(p->into->user, PH_HIDDEN_VAULT, p->arena), leave_mailbox,
                                   &leaving, leaving.err);
        }
    }
    return PH_OK;
}

/* The new ones of [FROM, TO) in one plan. */
static int put_range(struct ph_import_batch *p, unsigned from, unsigned to, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, (size_t)1 << 18);
    ph_plan_init(&plan, &arena);
    int result = read_ahead_for_adding(p, from, to, &arena, err);
    for (unsigned i = from; result == PH_OK && i < to; i++) {
        if (p->items[i].outcome.fate == PH_IMPORT_NEW) {
            result = add(p, &p->items[i], &plan, err);
        }
    }
    ph_db_ahead_drop();
    result = result == PH_OK ? leave_vault((struct leaving){p, from, to, &plan, err}) : result;
    if (result == PH_OK && plan.count > 0) {
        result = ph_db_apply(p->db, &plan, err);
    }
    ph_quota_give_back(&plan);
    ph_arena_fini(&arena);
    return result;
}

/* A large one may not fit on a disk that has room for the others. */
static bool concerns_one(int result)
{
    return result == PH_ECONFLICT || result == PH_ELIMIT || result == PH_EFULL || result == PH_EINVALID ||
           result == PH_ECORRUPT;
}

static int note_lowest_new_uid(const struct ph_import_batch *p, struct ph_error *err)
{
    uint64_t lowest = UINT64_MAX;
    for (unsigned i = 0; i < p->count; i++) {
        const struct ph_import_item *item = &p->items[i];
        if (item->outcome.fate == PH_IMPORT_NEW && item->record.uid != 0 && item->record.uid < lowest) {
            lowest = item->record.uid;
        }
    }
    const struct ph_import_link link = {p->store->mailboxes, &p->mailbox, 0, p->into->origin};
    return lowest == UINT64_MAX || link.origin == 0 ? PH_OK : ph_import_note_new_uid(&link, lowest, err);
}

static int put_all(struct ph_import_batch *p, struct ph_error *err)
{
    PH_TRY(note_lowest_new_uid(p, err));
    int result = put_range(p, 0, p->count, err);
    if (!concerns_one(result)) {
        return result;
    }
    /* Two with one key, a UID that was taken meanwhile, one that is too large: the others are not to suffer. */
    result = PH_OK;
    unsigned added = 0;
    for (unsigned i = 0; result == PH_OK && i < p->count; i++) {
        struct ph_import_item *item = &p->items[i];
        if (item->outcome.fate != PH_IMPORT_NEW) {
            continue;
        }
        struct ph_error trouble = {0};
        result = ph_import_look_up(p, item, err);
        if (result != PH_OK || item->outcome.fate != PH_IMPORT_NEW) {
            continue;
        }
        result = put_range(p, i, i + 1, &trouble);
        if (concerns_one(result)) {
            item->outcome.fate = PH_IMPORT_FAILED;
            item->outcome.why = ph_arena_printf(p->arena, "%s", trouble.text);
            /* Nothing at all fits: it is the disk. */
            bool is_full = result == PH_EFULL && added == 0 && i + 1 == p->count;
            result = is_full ? ph_fail(err, result, "%s", trouble.text) : PH_OK;
        } else if (result != PH_OK) {
            *err = trouble;
        } else {
            added++;
        }
    }
    return result;
}

/* ---- Afterwards ---- */

/* Of those that were there before this batch. */
static int take_flags(struct ph_import_batch *p, struct ph_error *err)
{
    struct ph_import_flags *list = ph_arena_zalloc(p->arena, (p->count + 1) * sizeof *list);
    struct ph_import_item **items =
        ph_arena_alloc(p->arena, (p->count + 1) * sizeof(struct ph_import_item *));
    size_t count = 0;
    for (unsigned i = 0; i < p->count; i++) {
        struct ph_import_item *item = &p->items[i];
        if (item->outcome.fate == PH_IMPORT_PRESENT && (!item->is_existing || item->is_matched) &&
            item->before.flags != PH_IMPORTED_DETACHED) {
            items[count] = item;
            list[count++] = (struct ph_import_flags){item->record.key, item->before, item->record.kept,
                                                     item->is_matched, false};
        }
    }
    struct ph_error trouble = {0};
    int result = ph_import_flags_take(p->store->mailboxes, &p->mailbox, list, count, &trouble);
    for (size_t i = 0; i < count; i++) {
        items[i]->outcome.has_new_flags = list[i].has_changed && result == PH_OK;
        if (result == PH_EINVALID && list[i].has_changed) {
            items[i]->outcome.why =
                ph_arena_printf(p->arena, "its flags were not imported: %s", trouble.text);
        }
    }
    if (result != PH_OK && result != PH_EINVALID) {
        *err = trouble;
        return result;
    }
    return PH_OK;
}

/* Compares a stored message with the source's SHA-256. */
static int compare_stored(const struct ph_import_batch *p, const struct ph_import_item *item,
                          bool *out_is_same, struct ph_error *err)
{
    struct ph_message_reader reader;
    int result =
        ph_message_open(p->store->mailboxes, &administrator, &p->mailbox, &item->message_id, &reader, err);
    if (result != PH_OK) {
        return result;
    }
    PH_LOCAL_BUF(piece, (size_t)4 * PIECE_BYTES);
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    uint8_t digest[PH_DIGEST_BYTES];
    bool is_ok = context != NULL && EVP_DigestInit_ex(context, EVP_sha256(), NULL) == 1;
    do {
        ph_buf_clear(&piece);
        result = ph_message_read(p->store->mailboxes, &reader, PIECE_BYTES, &piece, err);
        is_ok = is_ok && EVP_DigestUpdate(context, piece.ptr, piece.len) == 1;
    } while (result == PH_OK && piece.len > 0);
    if (!is_ok || EVP_DigestFinal_ex(context, digest, NULL) != 1) {
        ph_out_of_memory();
    }
    EVP_MD_CTX_free(context);
    ph_message_close(&reader);
    *out_is_same = result == PH_OK && memcmp(digest, item->record.digest, sizeof digest) == 0;
    return result;
}

/* A message that was present may have come from another format. */
static bool has_same_content(const struct ph_import_batch *p, const struct ph_import_item *item)
{
    struct ph_content_hash source;
    struct ph_content_digest stored;
    struct ph_error ignored = {0};
    return item->outcome.fate == PH_IMPORT_PRESENT &&
           ph_content_hash_spool(p->batch, item->offset, item->record.octets, &source, &ignored) == PH_OK &&
           ph_content_digest_stored(p->store->mailboxes, &p->mailbox, &item->message_id, &stored, &ignored) ==
               PH_OK &&
           memcmp(&source.digest, &stored, sizeof stored) == 0;
}

static int verify(struct ph_import_batch *p, struct ph_import_item *item, struct ph_error *err)
{
    struct ph_error trouble = {0};
    bool is_same = false;
    int result = compare_stored(p, item, &is_same, &trouble);
    if (result == PH_OK) {
        item->outcome.is_verified = is_same || has_same_content(p, item);
        item->outcome.why = item->outcome.is_verified ? NULL : "the stored message differs from the source";
    } else if (result == PH_ENOTFOUND && item->outcome.fate == PH_IMPORT_PRESENT) {
        item->outcome.is_gone = true;
        result = PH_OK;
    } else if (result == PH_ENOTFOUND || result == PH_ECORRUPT) {
        item->outcome.why =
            ph_arena_printf(p->arena, "cannot read it back for verification: %s", trouble.text);
        result = PH_OK;
    } else {
        *err = trouble;
    }
    return result;
}

static int finish(struct ph_import_batch *p, struct ph_import_item *item, struct ph_error *err)
{
    int result = PH_OK;
    if (item->outcome.fate == PH_IMPORT_NEW && item->record.kept.uidl.len > 0) {
        struct ph_bytes uidl = {NULL, 0};
        struct ph_error trouble = {0};
        struct ph_arena arena;
        ph_arena_init(&arena, 128);
        result =
            ph_store_pop3_metadata_uidl(p->db, &p->mailbox.id, &item->message_id, &arena, &uidl, &trouble);
        item->outcome.has_lost_uidl = result == PH_OK && uidl.len == 0;
        ph_arena_fini(&arena);
        if (result == PH_ENOTFOUND) {
            result = PH_OK; /* deleted at once */
        } else if (result != PH_OK) {
            *err = trouble;
        }
    }
    bool is_there = item->outcome.fate != PH_IMPORT_FAILED;
    return result == PH_OK && p->into->wants_verify && is_there && !item->is_existing ? verify(p, item, err)
                                                                                      : result;
}

static int finish_all(struct ph_import_batch *p, struct ph_error *err)
{
    for (unsigned i = 0; i < p->count; i++) {
        if (p->items[i].outcome.fate == PH_IMPORT_NEW && p->items[i].record.kept.uidl.len > 0) {
            ph_store_pop3_metadata_uidl_read_ahead(p->db, &p->mailbox.id, &p->items[i].message_id);
        }
    }
    int result = PH_OK;
    for (unsigned i = 0; result == PH_OK && i < p->count; i++) {
        result = finish(p, &p->items[i], err);
    }
    ph_db_ahead_drop();
    return result;
}

int ph_import_put(const struct ph_import_store *store, const struct ph_import_into *into,
                  struct ph_spool *batch, struct ph_arena *arena,
                  void (*outcome)(void *ctx, unsigned index, const struct ph_import_outcome *outcome),
                  void *ctx, struct ph_error *err)
{
    struct ph_import_batch p = {
        .store = store,
        .into = into,
        .db = ph_mailboxes_db(store->mailboxes),
        .batch = batch,
        .arena = arena,
    };
    const bool was_bulk = ph_db_set_bulk(true);
    ph_summary_init(&p.summary);
    int result = read_batch(&p, err);
    const bool was_everywhere = ph_db_set_everywhere(into->looks_everywhere);
    result = result == PH_OK ? open_mailbox(&p, err) : result;
    result = result == PH_OK ? ph_import_look_up_all(&p, err) : result;
    (void)ph_db_set_everywhere(was_everywhere);
    result = result == PH_OK ? ph_import_take_partners(&p, err) : result;
    if (result == PH_OK && !into->is_dry && p.exists) {
        result = take_flags(&p, err);
    }
    if (result == PH_OK && !into->is_dry && !into->only_looks) {
        result = put_all(&p, err);
        result = result == PH_OK ? leave_vault((struct leaving){&p, 0, p.count, NULL, err}) : result;
        result = result == PH_OK ? finish_all(&p, err) : result;
    }
    for (unsigned i = 0; result == PH_OK && i < p.count; i++) {
        p.items[i].outcome.message_id = p.items[i].message_id;
        outcome(ctx, i, &p.items[i].outcome);
    }
    ph_array_fini(&p.owned);
    ph_summary_fini(&p.summary);
    (void)ph_db_set_bulk(was_bulk);
    return result;
}
