/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/import_present.h"

#include "base/local.h"
#include "db/ahead.h"
#include "mailbox/cluster/reconcile.h"
#include "migrate/import_existing.h"
#include "migrate/import_match.h"
#include "store/message/state.h"

/* ---- By import records ---- */

/* Checks a record that an interrupted plan left. If plans are not atomic, its message may be missing or unlisted. */
static int look_for_begun(struct ph_import_batch *p, struct ph_import_item *item, struct ph_error *err)
{
    struct ph_message_state state = {0};
    int result =
        ph_store_message_state_get(p->db, &p->mailbox.id, &item->before.message_id, 1, p->arena, &state, err);
    item->is_begun = result == PH_OK && !state.exists;
    item->before.has_flags = false;
    if (result == PH_OK && state.exists && !p->into->is_dry) {
        struct ph_suspect suspect = {state.row.message_id, state.row.uid, .uidl = item->record.kept.uidl};
        result = ph_reconcile(p->store->mailboxes,
                              &(struct ph_suspects){p->mailbox.id, &suspect, 1, PH_RECONCILE_OVERRIDE}, err);
    }
    return item->is_begun ? PH_ENOTFOUND : result;
}

int ph_import_look_up(struct ph_import_batch *p, struct ph_import_item *item, struct ph_error *err)
{
    struct ph_error trouble = {0};
    int result = p->exists
                     ? ph_store_imported_get(p->db, &p->mailbox.id, item->record.key, &item->before, &trouble)
                     : PH_ENOTFOUND;
    if (result == PH_ENOTFOUND && p->exists && item->record.has_former_key) {
        result =
            ph_store_imported_get(p->db, &p->mailbox.id, item->record.former_key, &item->before, &trouble);
        if (result == PH_OK) {
            memcpy(item->record.key, item->record.former_key, sizeof item->record.key);
        }
    }
    if (result == PH_OK && item->before.has_flags && item->before.flags == PH_IMPORTED_BEGUN) {
        result = look_for_begun(p, item, &trouble);
    }
    if (result == PH_OK) {
        item->outcome.fate = PH_IMPORT_PRESENT;
        item->message_id = item->before.message_id;
    } else if (result == PH_ENOTFOUND) {
        item->outcome.fate = PH_IMPORT_NEW;
        result = PH_OK;
    } else {
        *err = trouble;
    }
    return result;
}

/* Marks the new messages that were imported into MAILBOX before it was renamed. Like moved mail, they no longer follow the source. */
static int look_in_renamed(struct ph_import_batch *p, const struct ph_uuid *mailbox, struct ph_error *err)
{
    for (unsigned i = 0; i < p->count; i++) {
        if (p->items[i].outcome.fate == PH_IMPORT_NEW) {
            ph_store_imported_read_ahead(p->db, mailbox, p->items[i].record.key);
        }
    }
    for (unsigned i = 0; i < p->count; i++) {
        struct ph_import_item *item = &p->items[i];
        struct ph_imported record = {0};
        struct ph_error trouble = {0};
        const int result = item->outcome.fate == PH_IMPORT_NEW && !item->is_begun
                               ? ph_store_imported_get(p->db, mailbox, item->record.key, &record, &trouble)
                               : PH_ENOTFOUND;
        if (result != PH_OK && result != PH_ENOTFOUND) {
            *err = trouble;
            return result;
        }
        if (result == PH_OK && record.flags != PH_IMPORTED_BEGUN) {
            item->is_existing = true;
            item->outcome.fate = PH_IMPORT_PRESENT;
        }
    }
    return PH_OK;
}

int ph_import_look_up_all(struct ph_import_batch *p, struct ph_error *err)
{
    for (unsigned i = 0; p->exists && i < p->count; i++) {
        ph_store_imported_read_ahead(p->db, &p->mailbox.id, p->items[i].record.key);
        if (p->items[i].record.has_former_key) {
            ph_store_imported_read_ahead(p->db, &p->mailbox.id, p->items[i].record.former_key);
        }
    }
    int result = PH_OK;
    for (unsigned i = 0; result == PH_OK && i < p->count; i++) {
        result = ph_import_look_up(p, &p->items[i], err);
    }
    for (size_t i = 0; result == PH_OK && i < p->into->renamed_count; i++) {
        result = look_in_renamed(p, &p->into->renamed[i], err);
    }
    ph_db_ahead_drop();
    return result;
}

/* ---- By content ---- */

static bool has_same_uids(const struct ph_import_batch *p)
{
    return p->was_adopted ||
           (p->exists && p->into->uid_validity != 0 && p->mailbox.uid_validity == p->into->uid_validity);
}

/* Marks the new messages that the mailbox has under the same UID, so that they get import records. */
static int pair_by_uid(struct ph_import_batch *p, struct ph_error *err)
{
    const struct ph_import_existing existing = {p->store->mailboxes, p->arena, p->into->user, &p->mailbox};
    for (unsigned i = 0; i < p->count; i++) {
        struct ph_import_item *item = &p->items[i];
        if (item->outcome.fate != PH_IMPORT_NEW || item->is_begun) {
            continue;
        }
        PH_TRY(ph_import_existing_bind(&existing, &item->record, &item->is_matched, &item->before, err));
        if (!item->is_matched) {
            continue;
        }
        /* A concurrent import may have stored this very message since the batch was looked up. */
        struct ph_import_item again = {.record = item->record};
        PH_TRY(ph_import_look_up(p, &again, err));
        item->is_matched = again.outcome.fate == PH_IMPORT_NEW;
        item->before = item->is_matched ? item->before : again.before;
        item->outcome.fate = PH_IMPORT_PRESENT;
        item->before.origin = p->into->origin;
        item->message_id = item->before.message_id;
    }
    return PH_OK;
}

/* Marks the new messages that the account still has from before they were exported. A damaged one counts as missing. */
static int find_existing(struct ph_import_batch *p, struct ph_error *err)
{
    struct ph_import_existing existing = {p->store->mailboxes, p->arena, p->into->user,
                                          has_same_uids(p) ? &p->mailbox : NULL};
    for (unsigned i = 0; i < p->count; i++) {
        if (p->items[i].outcome.fate == PH_IMPORT_NEW && !p->items[i].is_begun) {
            ph_import_existing_read_ahead(&existing, &p->items[i].record);
        }
    }
    int result = PH_OK;
    for (unsigned i = 0; result == PH_OK && i < p->count; i++) {
        struct ph_import_item *item = &p->items[i];
        const struct ph_mailbox *mailbox = NULL;
        struct ph_uuid id;
        uint8_t digest[PH_DIGEST_BYTES];
        if (item->outcome.fate == PH_IMPORT_NEW && !item->is_begun) {
            result = ph_import_existing_find(&existing, &item->record, &mailbox, &id, err);
        }
        if (result == PH_OK && mailbox != NULL &&
            ph_import_stored_digest(p->store->mailboxes, mailbox, &id, digest, &(struct ph_error){0}) ==
                PH_OK &&
            memcmp(digest, item->record.digest, sizeof digest) == 0) {
            item->is_existing = true;
            item->message_id = id;
            item->outcome.fate = PH_IMPORT_PRESENT;
            item->outcome.is_verified = p->into->wants_verify && !p->into->is_dry;
        }
    }
    ph_db_ahead_drop();
    ph_import_existing_fini(&existing);
    return result;
}

/* Marks the candidates that are a message of the batch, so that none is also paired with its twin. */
static void claim_candidates(const struct ph_import_batch *p)
{
    for (unsigned i = 0; i < p->count; i++) {
        for (size_t k = 0; p->items[i].outcome.fate == PH_IMPORT_PRESENT && k < p->into->candidate_count;
             k++) {
            p->into->candidates[k].is_matched |=
                ph_uuid_eq(&p->into->candidates[k].id, &p->items[i].message_id);
        }
    }
}

/* Marks the new messages that have the content of a candidate. */
static int pair_by_content(struct ph_import_batch *p, struct ph_error *err)
{
    struct ph_import_match *matches = ph_arena_zalloc(p->arena, (p->count + 1) * sizeof *matches);
    struct ph_import_item **items =
        ph_arena_alloc(p->arena, (p->count + 1) * sizeof(struct ph_import_item *));
    size_t count = 0;
    for (unsigned i = 0; i < p->count; i++) {
        /* A mail program can leave a deleted copy in its file. That must not mark the stored message as deleted. */
        const bool is_leftover =
            p->items[i].record.uid == 0 && (p->items[i].record.kept.flags & PH_FLAG_DELETED) != 0;
        if (p->items[i].outcome.fate == PH_IMPORT_NEW && !p->items[i].is_begun && !is_leftover) {
            items[count] = &p->items[i];
            matches[count++] = (struct ph_import_match){
                .record = &p->items[i].record, .batch = p->batch, .offset = p->items[i].offset};
        }
    }
    claim_candidates(p);
    const int result = ph_import_match(p->store->mailboxes, &p->mailbox, p->into->origin, p->into->candidates,
                                       p->into->candidate_count, matches, count, err);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        if (matches[i].is_found) {
            items[i]->is_matched = true;
            items[i]->outcome.fate = PH_IMPORT_PRESENT;
            items[i]->before = matches[i].imported;
            items[i]->message_id = matches[i].imported.message_id;
        }
    }
    return result;
}

int ph_import_find_stored(struct ph_import_batch *p, struct ph_error *err)
{
    const struct ph_import_into *into = p->into;
    /* In a copy of the mailbox, only the UID identifies a message: one with the same content may be its twin. */
    if (into->is_after_export && !into->is_dry && has_same_uids(p)) {
        return pair_by_uid(p, err);
    }
    PH_TRY(into->adds_copies || !into->may_be_export ? PH_OK : find_existing(p, err));
    if (into->pairs_uids && !into->may_be_export && p->exists &&
        p->mailbox.uid_validity == into->uid_validity) {
        PH_TRY(pair_by_uid(p, err));
    }
    PH_TRY(into->candidate_count == 0 ? PH_OK : pair_by_content(p, err));
    return into->adds_copies || into->may_be_export ? PH_OK : find_existing(p, err);
}
