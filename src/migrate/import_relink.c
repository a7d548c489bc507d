/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/import_relink.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/local.h"
#include "base/mem.h"
#include "store/account/arrivals.h"
#include "store/message/state.h"

enum { CHUNK = 256 };

struct record {
    uint8_t key[PH_IMPORT_KEY_BYTES];
    struct ph_imported imported;
    bool is_stale;
    bool has_message;
};

struct records {
    const struct ph_import_link *link;
    uint32_t uid_validity;
    PH_ARRAY(struct record) all;
};

static void records_fini(struct records *records)
{
    ph_array_fini(&records->all);
}

static int add_record(void *ctx, struct ph_bytes key, const struct ph_imported *imported)
{
    struct records *records = ctx;
    struct record one = {.imported = *imported};
    if (key.len == sizeof one.key) {
        memcpy(one.key, key.ptr, key.len);
        ph_array_push(&records->all, one);
    }
    return 0;
}

static int read_records(struct records *records, struct ph_error *err)
{
    const struct ph_import_link *link = records->link;
    return ph_store_imported_list(ph_mailboxes_db(link->mailboxes), &link->mailbox->id, add_record, records,
                                  err);
}

/* Tests whether ORIGIN is the folder on an IMAP server. Such an origin ends with the UIDVALIDITY. */
static bool is_by_imap(const struct records *records, int64_t origin)
{
    return (uint32_t)origin == records->uid_validity;
}

/* Marks the records of the folder ORIGIN as stale. */
static void mark_folder(struct records *records, int64_t origin)
{
    for (size_t i = 0; i < records->all.count; i++) {
        struct record *one = &records->all.items[i];
        one->is_stale |= one->imported.origin != 0 && one->imported.origin >> 32 == origin >> 32;
    }
}

/* Marks the records from the folder's Maildir. Only the note of a Maildir folder has its UIDVALIDITY (import_sweep.h). */
static int mark_by_maildir(struct records *records, struct ph_error *err)
{
    const struct ph_import_link *link = records->link;
    for (size_t i = 0; i < records->all.count; i++) {
        const struct record *one = &records->all.items[i];
        struct ph_imported note = {0};
        if (one->imported.origin == 0 && !one->has_message) {
            const int result = ph_store_imported_get(ph_mailboxes_db(link->mailboxes), &link->mailbox->id,
                                                     one->key, &note, err);
            PH_TRY(result == PH_ENOTFOUND ? PH_OK : result);
        }
        if ((uint32_t)note.flags == records->uid_validity && note.flags >> 32 != 0) {
            mark_folder(records, note.flags);
        }
    }
    return PH_OK;
}

/* Marks the records from the folder on an IMAP server, or clears their marks. */
static void set_by_imap(struct records *records, bool is_stale)
{
    for (size_t i = 0; i < records->all.count; i++) {
        struct record *one = &records->all.items[i];
        one->is_stale = is_by_imap(records, one->imported.origin) ? is_stale : one->is_stale;
    }
}

static int find_messages(struct records *records, struct ph_error *err)
{
    const struct ph_import_link *link = records->link;
    for (size_t at = 0; at < records->all.count; at += CHUNK) {
        const size_t count = records->all.count - at < CHUNK ? records->all.count - at : CHUNK;
        PH_LOCAL_ARENA(arena);
        struct ph_message_state *states = ph_arena_zalloc(&arena, count * sizeof *states);
        struct ph_uuid ids[CHUNK];
        for (size_t i = 0; i < count; i++) {
            ids[i] = records->all.items[at + i].imported.message_id;
        }
        PH_TRY(ph_store_message_state_get(ph_mailboxes_db(link->mailboxes), &link->mailbox->id, ids, count,
                                          &arena, states, err));
        for (size_t i = 0; i < count; i++) {
            records->all.items[at + i].has_message = states[i].exists;
        }
    }
    return PH_OK;
}

static int remove_stale(const struct records *records, struct ph_error *err)
{
    const struct ph_import_link *link = records->link;
    for (size_t at = 0; at < records->all.count; at += CHUNK) {
        PH_LOCAL_ARENA(arena);
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        for (size_t i = at; i < at + CHUNK && i < records->all.count; i++) {
            const struct record *one = &records->all.items[i];
            if (one->is_stale) {
                ph_store_imported_remove(&plan, &link->mailbox->id, one->key);
            } else if (one->has_message) {
                const struct ph_imported detached = {one->imported.message_id, true, PH_IMPORTED_DETACHED};
                ph_store_imported_set_flags(&plan, &link->mailbox->id, one->key, &detached);
            }
        }
        PH_TRY(plan.count == 0 ? PH_OK : ph_db_apply(ph_mailboxes_db(link->mailboxes), &plan, err));
    }
    return PH_OK;
}

int ph_import_relink_exported(const struct ph_import_link *link, uint32_t uid_validity, struct ph_error *err)
{
    PH_LOCAL(records_fini) struct records records = {link, uid_validity};
    PH_TRY(read_records(&records, err));
    PH_TRY(find_messages(&records, err));
    PH_TRY(mark_by_maildir(&records, err));
    set_by_imap(&records, true);
    mark_folder(&records, link->origin);
    PH_TRY(remove_stale(&records, err));
    return ph_import_clear_notes(link, err);
}

/* Tests whether the mailbox has a record that may come from the other kind of source, and none that is current from this origin. */
static bool may_have_switched(const struct records *records, bool is_alias)
{
    const int64_t own = records->link->origin;
    bool has_other = false;
    for (size_t i = 0; i < records->all.count; i++) {
        const int64_t origin = records->all.items[i].imported.origin;
        if (origin == own && !is_alias) {
            return false;
        }
        has_other |= origin != 0 && is_by_imap(records, origin) != is_by_imap(records, own);
    }
    return has_other;
}

static int by_message(const void *a, const void *b)
{
    return ph_uuid_compare(&((const struct record *)a)->imported.message_id,
                           &((const struct record *)b)->imported.message_id);
}

static int note_arrival(const struct ph_arrival *arrival, void *ctx)
{
    const struct records *records = ctx;
    const struct record wanted = {.imported.message_id = arrival->message_id};
    struct record *found =
        bsearch(&wanted, records->all.items, records->all.count, sizeof wanted, by_message);
    if (found != NULL &&
        memcmp(&arrival->digest, &(struct ph_content_digest){0}, sizeof arrival->digest) != 0) {
        found->has_message = true;
    }
    return PH_OK;
}

static int check_switch(struct records *records, struct ph_error *err)
{
    const struct ph_import_link *link = records->link;
    struct record *all = records->all.items;
    qsort(all, records->all.count, sizeof *all, by_message);
    PH_TRY(ph_store_arrivals_list(ph_mailboxes_db(link->mailboxes), link->mailbox->user, note_arrival,
                                  records, err));
    size_t missing = 0;
    for (size_t i = 0, end = 0; i < records->all.count; i = end) {
        bool is_stale = false;
        bool is_known = false;
        for (; end < records->all.count && by_message(&all[i], &all[end]) == 0; end++) {
            is_stale |= all[end].is_stale;
            is_known |= all[end].has_message;
        }
        missing += is_stale && !is_known ? 1 : 0;
    }
    return missing == 0
               ? PH_OK
               : ph_fail(
                     err, PH_EINVALID,
                     "not imported: it was imported %s before, and mail that was moved or deleted here since (%zu) may "
                     "come back: keep the earlier source, or accept that once with --delete --force",
                     is_by_imap(records, link->origin) ? "from its Maildir" : "over IMAP", missing);
}

int ph_import_relink_switched(const struct ph_import_link *link, struct ph_import_switch how,
                              struct ph_error *err)
{
    PH_LOCAL(records_fini) struct records records = {link, how.uid_validity};
    int64_t alias_of = 0;
    PH_TRY(read_records(&records, err));
    PH_TRY(ph_import_read_alias(link, link->origin, &alias_of, err));
    if (!may_have_switched(&records, alias_of != 0)) {
        return PH_OK;
    }
    PH_TRY(find_messages(&records, err));
    const bool is_imap = is_by_imap(&records, link->origin);
    PH_TRY(is_imap ? mark_by_maildir(&records, err) : PH_OK);
    set_by_imap(&records, !is_imap);
    PH_TRY(how.is_forced ? PH_OK : check_switch(&records, err));
    for (size_t i = 0; !how.is_dry && i < records.all.count; i++) {
        const int64_t origin = records.all.items[i].imported.origin;
        if (records.all.items[i].is_stale) {
            PH_TRY(ph_import_note_alias(link, origin, how.uid_next, err));
            for (size_t k = i; k < records.all.count; k++) {
                records.all.items[k].is_stale &= records.all.items[k].imported.origin != origin;
            }
        }
    }
    return PH_OK;
}
