/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/import_sweep.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/local.h"
#include "base/mem.h"
#include "mailbox/name.h"
#include "mailbox/tree/subscriptions.h"
#include "migrate/merge/removed.h"
#include "migrate/message_sink.h"
#include "store/message/id.h"
#include "store/message/state.h"

enum { CHUNK = 1000 };

static const struct ph_access administrator = {.is_administrator = true};

struct key {
    uint8_t bytes[PH_IMPORT_KEY_BYTES];
};

struct kept {
    struct ph_uuid id;
    struct key key;
};

/* Another origin that has records in the mailbox. */
struct other {
    int64_t origin;
    uint64_t at_source; /* how many of its messages the source has */
    bool is_alias;
};

struct sweep {
    int64_t origin;
    bool is_whole;
    uint8_t (*keys)[PH_IMPORT_KEY_BYTES]; /* sorted */
    size_t key_count;
    PH_ARRAY(struct other) others;
    PH_ARRAY(struct ph_uuid) gone;
    PH_ARRAY(struct key) records; /* of the messages that are gone */
    PH_ARRAY(struct kept) kept;   /* have a record that stays: a source may still have them */
};

static int by_id(const void *a, const void *b)
{
    return ph_uuid_compare(a, b);
}

static int by_key(const void *a, const void *b)
{
    return memcmp(a, b, PH_IMPORT_KEY_BYTES);
}

static int read_keys(struct sweep *sweep, struct ph_spool *keys, struct ph_error *err)
{
    if (keys->size == 0 || keys->size % PH_IMPORT_KEY_BYTES != 0) {
        return ph_fail(err, PH_EINVALID, "the list of source messages is missing or malformed");
    }
    sweep->key_count = (size_t)(keys->size / PH_IMPORT_KEY_BYTES);
    sweep->keys = ph_alloc((size_t)keys->size);
    int result = ph_spool_read(keys, 0, sweep->keys, (size_t)keys->size, err);
    if (result == PH_OK) {
        qsort(sweep->keys, sweep->key_count, PH_IMPORT_KEY_BYTES, by_key);
    }
    return result;
}

static struct other *find_other(struct sweep *sweep, int64_t origin)
{
    for (size_t i = 0; i < sweep->others.count; i++) {
        if (sweep->others.items[i].origin == origin) {
            return &sweep->others.items[i];
        }
    }
    ph_array_push(&sweep->others, (struct other){.origin = origin});
    return &sweep->others.items[sweep->others.count - 1];
}

static int each(void *ctx, struct ph_bytes key, const struct ph_imported *imported)
{
    struct sweep *sweep = ctx;
    bool is_own =
        sweep->is_whole ? imported->origin >> 32 == sweep->origin >> 32 : imported->origin == sweep->origin;
    const bool is_at_source =
        key.len == PH_IMPORT_KEY_BYTES && sweep->key_count > 0 &&
        bsearch(key.ptr, sweep->keys, sweep->key_count, PH_IMPORT_KEY_BYTES, by_key) != NULL;
    if (!is_own && imported->origin != 0) {
        struct other *other = find_other(sweep, imported->origin);
        other->at_source += is_at_source ? 1 : 0;
        is_own = other->is_alias;
    }
    if (!is_own || is_at_source || key.len != PH_IMPORT_KEY_BYTES) {
        struct kept one = {.id = imported->message_id};
        memcpy(one.key.bytes, key.ptr, ph_bytes_first(key, sizeof one.key.bytes).len);
        ph_array_push(&sweep->kept, one);
    } else {
        struct key record;
        memcpy(record.bytes, key.ptr, sizeof record.bytes);
        ph_array_push(&sweep->records, record);
        ph_array_push(&sweep->gone, imported->message_id);
    }
    return 0;
}

/* ---- Notes ---- */

static const char FOLDER_NOTE[] = "folder note";
static const char STAMP_NOTE[] = "stamp note";
static const char NAME_NOTE[] = "name note";
static const char ALIAS_NOTE[] = "alias note";

/* Returns a zeroed *OUT if there is no such note. */
static int get_note(const struct ph_import_link *link, const char *kind, struct key *out_key,
                    struct ph_imported *out, struct ph_error *err)
{
    uint8_t source[PH_DIGEST_BYTES] = {0};
    for (unsigned i = 0; i < sizeof link->source; i++) {
        source[i] = (uint8_t)((uint64_t)link->source >> 8 * i);
    }
    ph_import_key(kind, link->mailbox->name, source, out_key->bytes);
    *out = (struct ph_imported){0};
    const int result =
        ph_store_imported_get(ph_mailboxes_db(link->mailboxes), &link->mailbox->id, out_key->bytes, out, err);
    return result == PH_ENOTFOUND ? PH_OK : result;
}

static int set_note(const struct ph_import_link *link, const char *kind, int64_t value, struct ph_error *err)
{
    struct key key;
    struct ph_imported note;
    PH_TRY(get_note(link, kind, &key, &note, err));
    if (note.flags == value) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    note.flags = value;
    if (note.has_flags) {
        ph_store_imported_set_flags(&plan, &link->mailbox->id, key.bytes, &note);
    } else {
        note.message_id = ph_uuid_gen_next(ph_mailboxes_ids(link->mailboxes));
        ph_store_imported_add(&plan, &link->mailbox->id, key.bytes, &note);
    }
    const int result = ph_db_apply(ph_mailboxes_db(link->mailboxes), &plan, err);
    return result == PH_ECONFLICT ? PH_OK : result; /* a concurrent import has added it */
}

int ph_import_read_notes(const struct ph_import_link *link, int64_t *out_origin, int64_t *out_stamp,
                         struct ph_error *err)
{
    struct key key;
    struct ph_imported note;
    PH_TRY(get_note(link, FOLDER_NOTE, &key, &note, err));
    *out_origin = note.flags;
    PH_TRY(get_note(link, STAMP_NOTE, &key, &note, err));
    *out_stamp = note.flags;
    return PH_OK;
}

int64_t ph_import_name_hash(struct ph_bytes name)
{
    return ph_import_origin(NAME_NOTE, name) >> 32;
}

int ph_import_note_name(const struct ph_import_link *link, struct ph_bytes name, struct ph_error *err)
{
    const struct ph_mailbox unnamed = {.id = link->mailbox->id, .name = PH_BYTES("")};
    return ph_mailbox_name_is_inbox(link->mailbox->name)
               ? PH_OK /* a rename moves its messages, and leaves their records */
               : set_note(&(struct ph_import_link){link->mailboxes, &unnamed}, NAME_NOTE,
                          ph_import_name_hash(name), err);
}

int ph_import_read_name(const struct ph_import_link *link, int64_t *out_hash, struct ph_error *err)
{
    const struct ph_mailbox unnamed = {.id = link->mailbox->id, .name = PH_BYTES("")};
    struct key key;
    struct ph_imported note;
    PH_TRY(get_note(&(struct ph_import_link){link->mailboxes, &unnamed}, NAME_NOTE, &key, &note, err));
    *out_hash = note.flags;
    return PH_OK;
}

int ph_import_read_alias(const struct ph_import_link *link, int64_t origin, int64_t *out_alias_of,
                         struct ph_error *err)
{
    struct key key;
    struct ph_imported note;
    PH_TRY(get_note(&(struct ph_import_link){link->mailboxes, link->mailbox, origin}, ALIAS_NOTE, &key, &note,
                    err));
    *out_alias_of = note.flags;
    return PH_OK;
}

static int64_t folder_note(const struct ph_import_link *link, uint32_t uid_validity)
{
    return (link->origin & ~(int64_t)UINT32_MAX) | uid_validity;
}

int ph_import_note_folder(const struct ph_import_link *link, uint32_t uid_validity, struct ph_error *err)
{
    struct key key;
    struct ph_imported note;
    PH_TRY(
        set_note(&(struct ph_import_link){link->mailboxes, link->mailbox, link->origin}, ALIAS_NOTE, 0, err));
    PH_TRY(get_note(link, FOLDER_NOTE, &key, &note, err));
    return (uint32_t)note.flags != 0 ? PH_OK
                                     : set_note(link, FOLDER_NOTE, folder_note(link, uid_validity), err);
}

/* ---- A folder that has gone back ---- */

static const char UID_NEXT_NOTE[] = "uidnext note";
static const char MODSEQ_NOTE[] = "modseq note";
static const char SWEPT_NOTE[] = "swept note";
static const int64_t GONE_BACK = INT64_MAX; /* in UID_NEXT_NOTE */

/* Returns the link for the notes of counters. They depend only on the folder, because a batch of messages does not name its source. */
static struct ph_import_link folder_link(const struct ph_import_link *link)
{
    return (struct ph_import_link){link->mailboxes, link->mailbox, link->origin >> 32, link->origin};
}

static int has_gone_back(const struct ph_import_link *link, struct ph_source_counters now,
                         bool *out_has_gone_back, struct ph_error *err)
{
    const struct ph_import_link folder = folder_link(link);
    struct key key;
    struct ph_imported uid_next;
    struct ph_imported modseq;
    PH_TRY(get_note(&folder, UID_NEXT_NOTE, &key, &uid_next, err));
    PH_TRY(get_note(&folder, MODSEQ_NOTE, &key, &modseq, err));
    *out_has_gone_back = uid_next.flags == GONE_BACK ||
                         (now.uid_next != 0 && now.uid_next < (uint64_t)uid_next.flags) ||
                         (now.modseq != 0 && now.modseq < (uint64_t)modseq.flags);
    return PH_OK;
}

int ph_import_note_counters(const struct ph_import_link *link, struct ph_source_counters counters,
                            struct ph_error *err)
{
    const struct ph_import_link folder = folder_link(link);
    bool is_older = false;
    PH_TRY(has_gone_back(link, counters, &is_older, err));
    if (is_older) {
        return set_note(&folder, UID_NEXT_NOTE, GONE_BACK, err);
    }
    PH_TRY(counters.uid_next == 0 ? PH_OK
                                  : set_note(&folder, UID_NEXT_NOTE, (int64_t)counters.uid_next, err));
    return counters.modseq == 0 ? PH_OK : set_note(&folder, MODSEQ_NOTE, (int64_t)counters.modseq, err);
}

int ph_import_note_alias(const struct ph_import_link *link, int64_t origin, uint64_t uid_next,
                         struct ph_error *err)
{
    const struct ph_import_link alias = {link->mailboxes, link->mailbox, origin, origin};
    const struct ph_import_link folder = folder_link(link);
    bool is_older = false;
    PH_TRY(has_gone_back(&alias, (struct ph_source_counters){uid_next}, &is_older, err));
    PH_TRY(is_older ? set_note(&folder, UID_NEXT_NOTE, GONE_BACK, err) : PH_OK);
    return set_note(&alias, ALIAS_NOTE, link->origin >> 32, err);
}

int ph_import_note_new_uid(const struct ph_import_link *link, uint64_t uid, struct ph_error *err)
{
    const struct ph_import_link folder = folder_link(link);
    struct key key;
    struct ph_imported swept;
    PH_TRY(get_note(&folder, SWEPT_NOTE, &key, &swept, err));
    return uid < (uint64_t)swept.flags ? set_note(&folder, UID_NEXT_NOTE, GONE_BACK, err) : PH_OK;
}

int ph_import_clear_notes(const struct ph_import_link *link, struct ph_error *err)
{
    const struct ph_import_link folder = folder_link(link);
    PH_TRY(set_note(link, STAMP_NOTE, 0, err));
    PH_TRY(set_note(link, FOLDER_NOTE, 0, err));
    PH_TRY(set_note(&folder, SWEPT_NOTE, 0, err));
    PH_TRY(set_note(&folder, MODSEQ_NOTE, 0, err));
    return set_note(&folder, UID_NEXT_NOTE, 0, err);
}

/* Tests the folder's counters in a dry run, and otherwise accepts them. Those of an earlier UIDVALIDITY do not count. */
static int sweep_counters(struct ph_import_sweep *request, struct ph_error *err)
{
    const struct ph_import_link folder = folder_link(&request->link);
    const struct ph_source_counters now =
        request->is_whole ? (struct ph_source_counters){0} : request->counters;
    if (request->is_dry) {
        return request->is_whole && !request->is_gone
                   ? PH_OK
                   : has_gone_back(&request->link, now, &request->has_gone_back, err);
    }
    PH_TRY(set_note(&folder, SWEPT_NOTE, (int64_t)now.uid_next, err));
    PH_TRY(set_note(&folder, MODSEQ_NOTE, (int64_t)now.modseq, err));
    return set_note(&folder, UID_NEXT_NOTE, (int64_t)now.uid_next, err);
}

/* ---- A folder whose messages have new names ---- */

struct comparing {
    int64_t origin;
    bool has_these;
    bool has_earlier;
};

static int compare(void *ctx, struct ph_bytes key, const struct ph_imported *imported)
{
    (void)key;
    struct comparing *comparing = ctx;
    bool is_same_folder = imported->origin >> 32 == comparing->origin >> 32;
    comparing->has_these |= imported->origin == comparing->origin;
    comparing->has_earlier |= is_same_folder && imported->origin != comparing->origin;
    return 0;
}

int ph_import_is_recreated(const struct ph_import_link *link, uint32_t uid_validity, bool *out_is_recreated,
                           struct ph_error *err)
{
    struct ph_db *db = ph_mailboxes_db(link->mailboxes);
    struct key key;
    struct ph_imported note;
    PH_TRY(get_note(link, FOLDER_NOTE, &key, &note, err));
    if (note.flags != 0) {
        *out_is_recreated = note.flags != folder_note(link, (uint32_t)note.flags == 0 ? 0 : uid_validity);
        return PH_OK;
    }
    /* Without a note, the import records decide. The origin of an IMAP folder has its UIDVALIDITY; a Maildir's is known if it was adopted. */
    struct comparing comparing = {.origin = link->origin};
    struct ph_import_state adopted = {.uid_validity = uid_validity};
    PH_TRY(ph_store_imported_list(db, &link->mailbox->id, compare, &comparing, err));
    const int result = comparing.has_these && (uint32_t)link->origin != uid_validity
                           ? ph_store_import_get(db, &link->mailbox->id, &adopted, err)
                           : PH_OK;
    *out_is_recreated = comparing.has_these ? adopted.uid_validity != uid_validity : comparing.has_earlier;
    return result == PH_ENOTFOUND ? PH_OK : result;
}

int ph_import_has_origin(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox, int64_t origin,
                         bool *out_has_origin, struct ph_error *err)
{
    struct comparing comparing = {.origin = origin};
    int result = ph_store_imported_list(ph_mailboxes_db(mailboxes), &mailbox->id, compare, &comparing, err);
    *out_has_origin = comparing.has_these || comparing.has_earlier;
    return result;
}

/* ---- What the source has no more ---- */

static int expunge(struct ph_mailboxes *mailboxes, const struct ph_by *by, const struct ph_mailbox *mailbox,
                   const struct ph_uuid *ids, size_t count, size_t *out_found, struct ph_error *err)
{
    const struct ph_access access = {.is_administrator = true, .by = by};
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, (size_t)1 << 18);
    ph_plan_init(&plan, &arena);
    int result = ph_message_expunge(mailboxes, &access, mailbox, ids, count, &plan, out_found, err);
    if (result == PH_OK && plan.count > 0) {
        result = ph_db_apply(ph_mailboxes_db(mailboxes), &plan, err);
    }
    ph_arena_fini(&arena);
    return result;
}

static int count_them(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                      const struct ph_uuid *ids, size_t count, size_t *out_found, struct ph_error *err)
{
    struct ph_message_state *states = ph_alloc(count * sizeof *states);
    struct ph_arena arena;
    ph_arena_init(&arena, (size_t)1 << 16);
    int result =
        ph_store_message_state_get(ph_mailboxes_db(mailboxes), &mailbox->id, ids, count, &arena, states, err);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        *out_found += states[i].exists ? 1 : 0;
    }
    ph_arena_fini(&arena);
    free(states);
    return result;
}

static int remove_records(const struct ph_import_link *link, const struct key *keys, size_t count,
                          struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    for (size_t i = 0; i < count; i++) {
        ph_store_imported_remove(&plan, &link->mailbox->id, keys[i].bytes);
    }
    return ph_db_apply(ph_mailboxes_db(link->mailboxes), &plan, err);
}

/* Removes from GONE the messages that another record keeps. */
static int drop_kept(const struct ph_import_link *link, struct sweep *sweep, struct ph_error *err)
{
    if (sweep->gone.count == 0 || sweep->kept.count == 0) {
        return PH_OK;
    }
    struct ph_uuid *gone = sweep->gone.items;
    PH_LOCAL_HEAP bool *is_kept = ph_zalloc(sweep->gone.count * sizeof *is_kept);
    qsort(gone, sweep->gone.count, sizeof *gone, by_id);
    size_t unique = 1;
    for (size_t i = 1; i < sweep->gone.count; i++) {
        if (!ph_uuid_eq(&gone[i], &gone[unique - 1])) {
            gone[unique++] = gone[i];
        }
    }
    for (size_t i = 0; i < sweep->kept.count; i++) {
        const struct kept *one = &sweep->kept.items[i];
        const struct ph_uuid *found = bsearch(&one->id, gone, unique, sizeof *gone, by_id);
        if (found != NULL) {
            struct ph_imported record = {0};
            const int result = ph_store_imported_get(ph_mailboxes_db(link->mailboxes), &link->mailbox->id,
                                                     one->key.bytes, &record, err);
            PH_TRY(result == PH_ENOTFOUND ? PH_OK : result);
            is_kept[found - gone] |= record.flags != PH_IMPORTED_DETACHED;
        }
    }
    sweep->gone.count = 0;
    for (size_t i = 0; i < unique; i++) {
        if (!is_kept[i]) {
            gone[sweep->gone.count++] = gone[i];
        }
    }
    return PH_OK;
}

/* Sorts the records of the mailbox into SWEEP. It reads them a second time if some belong to an alias. */
static int read_records(struct ph_import_sweep *request, struct sweep *sweep, struct ph_error *err)
{
    const struct ph_import_link *link = &request->link;
    struct ph_db *db = ph_mailboxes_db(link->mailboxes);
    bool has_alias = false;
    PH_TRY(ph_store_imported_list(db, &link->mailbox->id, each, sweep, err));
    for (size_t i = 0; i < sweep->others.count; i++) {
        struct other *other = &sweep->others.items[i];
        const struct ph_import_link alias = {link->mailboxes, link->mailbox, other->origin};
        int64_t alias_of = 0;
        PH_TRY(ph_import_read_alias(link, other->origin, &alias_of, err));
        other->is_alias =
            alias_of == link->origin >> 32 || (request->accepts_aliases && other->at_source > 0);
        PH_TRY(other->is_alias && !request->is_dry ? set_note(&alias, ALIAS_NOTE, link->origin >> 32, err)
                                                   : PH_OK);
        request->foreign += other->is_alias ? 0 : other->at_source;
        has_alias |= other->is_alias;
    }
    if (!has_alias) {
        return PH_OK;
    }
    sweep->gone.count = sweep->records.count = sweep->kept.count = 0;
    return ph_store_imported_list(db, &link->mailbox->id, each, sweep, err);
}

/* The records go after their messages, so that an interrupted sweep leaves no message without its origin. */
static int remove_messages(struct ph_import_sweep *request, struct sweep *sweep, struct ph_error *err)
{
    const struct ph_import_link *link = &request->link;
    PH_TRY(request->keys == NULL ? PH_OK : read_keys(sweep, request->keys, err));
    PH_TRY(read_records(request, sweep, err));
    PH_TRY(drop_kept(link, sweep, err));
    PH_TRY(request->is_dry || sweep->records.count == 0 ? PH_OK : set_note(link, STAMP_NOTE, 0, err));
    for (size_t at = 0; at < sweep->gone.count; at += CHUNK) {
        const size_t count = sweep->gone.count - at < CHUNK ? sweep->gone.count - at : CHUNK;
        const struct ph_uuid *ids = sweep->gone.items + at;
        size_t found = 0;
        PH_TRY(request->is_dry
                   ? count_them(link->mailboxes, link->mailbox, ids, count, &found, err)
                   : expunge(link->mailboxes, request->by, link->mailbox, ids, count, &found, err));
        request->removed += found;
    }
    PH_TRY(request->is_dry ? PH_OK
                           : ph_removed_note(link->mailboxes, link->mailbox->user, sweep->gone.items,
                                             sweep->gone.count, err));
    for (size_t at = 0; !request->is_dry && at < sweep->records.count; at += CHUNK) {
        const size_t count = sweep->records.count - at < CHUNK ? sweep->records.count - at : CHUNK;
        PH_TRY(remove_records(link, sweep->records.items + at, count, err));
    }
    return request->is_dry ? PH_OK : set_note(link, STAMP_NOTE, request->stamp, err);
}

/* Deletes the mailbox; its children stay, as in IMAP. One that has other mail stays too, and no longer belongs to the source. */
static int remove_mailbox(struct ph_import_sweep *request, struct ph_error *err)
{
    const struct ph_import_link *link = &request->link;
    const struct ph_mailbox *mailbox = link->mailbox;
    const struct ph_access access = {.is_administrator = true, .by = request->by};
    struct ph_uuid first;
    size_t messages = 0;
    PH_TRY(
        ph_store_message_id_first(ph_mailboxes_db(link->mailboxes), &mailbox->id, &first, 1, &messages, err));
    if (messages == 0 && !ph_mailbox_name_is_inbox(mailbox->name)) {
        /* The deletion comes last, because an interrupted import would not find the name again. */
        PH_TRY(
            ph_subscription_set(link->mailboxes, &administrator, mailbox->user, mailbox->name, false, err));
        const int result =
            ph_mailbox_delete_empty(link->mailboxes, &access, mailbox->user, mailbox->name, err);
        request->has_deleted_mailbox = result == PH_OK;
        if (result != PH_ECONFLICT) {
            return result;
        }
    }
    return set_note(link, FOLDER_NOTE, 0, err);
}

int ph_import_sweep(struct ph_import_sweep *request, struct ph_error *err)
{
    struct sweep sweep = {.origin = request->link.origin, .is_whole = request->is_whole};
    int result = sweep.origin >> 32 == 0
                     ? ph_fail(err, PH_EINVALID, "the request does not identify its source")
                     : remove_messages(request, &sweep, err);
    result = result == PH_OK ? sweep_counters(request, err) : result;
    if (result == PH_OK && request->is_whole && !request->is_dry) {
        result = remove_mailbox(request, err);
    }
    free(sweep.keys);
    ph_array_fini(&sweep.others);
    ph_array_fini(&sweep.gone);
    ph_array_fini(&sweep.records);
    ph_array_fini(&sweep.kept);
    return result;
}
