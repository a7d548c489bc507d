/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the changes of a SQLite source in its journal, and reads the current rows of the messages that it names.
 *
 * One statement reads all mailboxes of a message. A message that is being moved therefore shows in at least one.
 */
#include <stdlib.h>

#include "base/local.h"
#include "db/change_journal.h"
#include "migrate/store/changes.h"
#include "migrate/store/standby.h"
#include "store/mailbox/counter.h"
#include "store/message/pop3_metadata.h"
#include "store/task_progress.h"

/* Bounds the memory of one request. */
enum { ENTRIES_MAX = 16384 };

static const char queue_table[] = "outboundQueue";

/* The mailbox is the first member, for sorting. */
struct change {
    struct ph_uuid mailbox;
    enum { COUNTERS, LISTING, PRESENT, GONE } kind;
    struct ph_bytes record; /* for the list of the last two kinds */
};

struct finding {
    struct ph_change_search *search;
    struct ph_arena arena;
    struct ph_buf scratch;
    PH_ARRAY(struct change) changes;
    PH_ARRAY(struct ph_uuid) holders; /* of the message at hand */
};

static void note_table(struct ph_change_search *s, const struct ph_change_journal_entry *entry)
{
    const struct ph_table *table = ph_store_table_find(entry->table);
    if (table == NULL) {
        s->flags |= PH_CHANGES_HAVE_QUEUE;
        return;
    }
    struct ph_value *since = &s->tables[table - ph_store_tables];
    const int64_t ms = ph_table_is_audit(table) ? (int64_t)(ph_uuid_unix_us(&entry->message) / 1000) : 0;
    *since = since->type == PH_VALUE_NULL || ms < since->i64 ? ph_i64(ms) : *since;
}

static void note_names(const struct ph_change_journal_entry *entry, void *ctx)
{
    struct finding *f = ctx;
    f->search->flags |= entry->kind == PH_WRITTEN_NAMES ? PH_CHANGES_HAVE_NAMES : 0;
}

static void note_entry(const struct ph_change_journal_entry *entry, void *ctx)
{
    struct finding *f = ctx;
    switch (entry->kind) {
    case PH_WRITTEN_MESSAGE:
    case PH_WRITTEN_MAILBOX:
        ph_array_push(&f->search->places.list, (struct ph_place){entry->mailbox, entry->message});
        break;
    case PH_WRITTEN_COUNTERS:
        ph_array_push(&f->changes, (struct change){entry->mailbox, COUNTERS, {0}});
        break;
    case PH_WRITTEN_NAMES: note_names(entry, ctx); break;
    case PH_WRITTEN_TABLE: note_table(f->search, entry); break;
    }
}

/* ---- Messages ---- */

static struct ph_bytes take_scratch(struct finding *f)
{
    const struct ph_bytes record = ph_arena_bytes(&f->arena, ph_buf_view(&f->scratch));
    ph_buf_clear(&f->scratch);
    return record;
}

static int add_present(size_t index, const struct ph_message_state *state, void *ctx)
{
    (void)index;
    struct finding *f = ctx;
    const struct ph_message_row *row = &state->row;
    struct ph_bytes uidl = {0};
    struct ph_error cause = {0};
    const int result = ph_store_pop3_metadata_uidl(f->search->store->db, &row->mailbox_id, &row->message_id,
                                                   &f->arena, &uidl, &cause);
    if (result != PH_OK && result != PH_ENOTFOUND) {
        return ph_fail(f->search->err, result, "%s", cause.text);
    }
    ph_listed_put(state, uidl, &f->arena, &f->scratch);
    ph_array_push(&f->changes, (struct change){row->mailbox_id, PRESENT, take_scratch(f)});
    ph_array_push(&f->holders, row->mailbox_id);
    return PH_OK;
}

static void add_if_gone(struct finding *f, const struct ph_place *place)
{
    for (size_t i = 0; i < f->holders.count; i++) {
        if (ph_uuid_eq(&f->holders.items[i], &place->mailbox)) {
            return;
        }
    }
    ph_flat_row_put(&f->scratch, ph_uuid_value(&place->message));
    ph_array_push(&f->changes, (struct change){place->mailbox, GONE, take_scratch(f)});
}

static int read_messages(struct finding *f)
{
    struct ph_change_search *s = f->search;
    int result = PH_OK;
    ph_places_sort(&s->places, false);
    for (size_t i = 0; result == PH_OK && i < s->places.list.count; i++) {
        const struct ph_place *place = &s->places.list.items[i];
        if (ph_place_is_mailbox(place)) {
            ph_array_push(&f->changes, (struct change){place->mailbox, LISTING, {0}});
            continue;
        }
        if (i == 0 || !ph_uuid_eq(&place->message, &place[-1].message)) {
            f->holders.count = 0;
            result = ph_store_message_state_view(s->store->db, &place->message, 1, &f->arena, add_present, f,
                                                 s->err);
        }
        add_if_gone(f, place);
    }
    return result;
}

/* ---- Mailboxes ---- */

/* The counters are read after the rows, so that they cover them. */
static int put_mailbox(struct ph_change_search *s, const struct change *changes, size_t count)
{
    PH_LOCAL_BUF(present, SIZE_MAX);
    PH_LOCAL_BUF(gone, SIZE_MAX);
    bool needs_listing = false;
    uint64_t uid = 0;
    uint64_t modseq = 0;
    for (size_t i = 0; i < count; i++) {
        needs_listing |= changes[i].kind == LISTING;
        ph_buf_bytes(changes[i].kind == GONE ? &gone : &present, changes[i].record);
    }
    const int result = ph_store_counters_get(s->store->db, &changes->mailbox, &uid, &modseq, s->err);
    ph_flat_row_put(&s->mailboxes, ph_uuid_value(&changes->mailbox), ph_i64((int64_t)uid + 1),
                    ph_i64(modseq > 0 ? (int64_t)modseq : 1), ph_i64(needs_listing),
                    ph_blob(ph_buf_view(&present)), ph_blob(ph_buf_view(&gone)));
    return result;
}

static int put_mailboxes(struct finding *f)
{
    struct change *changes = f->changes.items;
    if (f->changes.count > 1) {
        qsort(changes, f->changes.count, sizeof *changes, ph_compare_ids);
    }
    for (size_t first = 0, end = 0; first < f->changes.count; first = end) {
        while (end < f->changes.count && ph_uuid_eq(&changes[end].mailbox, &changes[first].mailbox)) {
            end++;
        }
        PH_TRY(put_mailbox(f->search, changes + first, end - first));
    }
    return PH_OK;
}

/* ---- The request ---- */

/* PH_EFULL leaves the source without a journal, and the caller compares everything. */
static int keep_journal(struct ph_change_search *s)
{
    const char *names[PH_STORE_TABLES_MAX + 1] = {queue_table};
    struct ph_error cause = {0};
    for (size_t i = 0; i < ph_store_table_count; i++) {
        names[1 + i] = ph_store_tables[i].name;
    }
    const int result = ph_change_journal_keep(s->store->db, names, 1 + ph_store_table_count, &cause);
    if (result == PH_EFULL) {
        s->wants_position = s->wants_changes = false;
    }
    return result == PH_OK || result == PH_EFULL ? PH_OK : ph_fail(s->err, result, "%s", cause.text);
}

static int read_changes(struct finding *f, const struct ph_change_journal_page *page)
{
    struct ph_change_search *s = f->search;
    struct ph_change_journal_page later = {.is_complete = true};
    s->flags |= PH_CHANGES_ARE_KNOWN | (page->has_more ? PH_CHANGES_HAVE_MORE : 0U);
    int result = read_messages(f);
    result = result == PH_OK ? put_mailboxes(f) : result;
    /* A message may have moved on into a mailbox that is newer than the position. */
    if (result == PH_OK && s->places.list.count > 0) {
        result = ph_change_journal_read(s->store->db, ph_bytes_of(page->position, sizeof page->position),
                                        ENTRIES_MAX, note_names, f, &later, s->err);
    }
    s->flags |= later.has_more || !later.is_complete ? PH_CHANGES_HAVE_NAMES : 0;
    return result;
}

static struct ph_bytes serial_name(struct ph_bytes copy, struct ph_arena *arena)
{
    PH_LOCAL_BUF(name, SIZE_MAX);
    ph_buf_str(&name, "copy ");
    for (size_t i = 0; i < copy.len; i++) {
        ph_buf_printf(&name, "%02x", copy.ptr[i]);
    }
    return ph_arena_bytes(arena, ph_buf_view(&name));
}

int ph_standby_serial_given(struct ph_db *source, struct ph_bytes copy, int64_t *out_serial,
                            struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_task_progress row = {0};
    struct ph_error cause = {0};
    uint64_t serial = 0;
    const int result = ph_store_task_progress_get(source, serial_name(copy, &arena), &arena, &row, &cause);
    (void)ph_bytes_to_u64(row.state, &serial);
    *out_serial = (int64_t)serial;
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK : ph_fail(err, result, "%s", cause.text);
}

/* The journal expires, and with it the evidence that the store went back. So the store also counts, for each copy, the new positions that
 * it has given out, and commits that number before the copy gets the changes. A lower number than the copy's means lost commits. A
 * store that went back counts no further, so this remains true. */
static int count_position(struct ph_change_search *s, struct ph_arena *arena)
{
    struct ph_error cause = {0};
    int64_t serial = 0;
    PH_TRY(ph_standby_serial_given(s->store->db, s->copy, &serial, s->err));
    s->flags |= serial < s->serial ? PH_CHANGES_WENT_BACK : 0;
    s->serial = serial;
    if ((s->flags & PH_CHANGES_WENT_BACK) == 0 && !ph_bytes_eq(s->since, ph_buf_view(&s->position))) {
        struct ph_plan plan;
        ph_plan_init(&plan, arena);
        const struct ph_task_progress row = {
            PH_BYTES(""), ph_bytes_str(ph_arena_printf(arena, "%lld", (long long)s->serial + 1))};
        ph_store_task_progress_put(&plan, serial_name(s->copy, arena), &row,
                                   (int64_t)(ph_real_us(s->store->clock) / 1000));
        /* A source that cannot write needs its mirror more than ever. */
        s->serial += ph_db_apply(s->store->db, &plan, &cause) == PH_OK ? 1 : 0;
    }
    return PH_OK;
}

int ph_changes_from_journal(struct ph_change_search *search)
{
    struct finding f = {.search = search, .scratch = PH_BUF(SIZE_MAX)};
    struct ph_change_journal_page page = {0};
    ph_arena_init(&f.arena, 0);
    int result = search->wants_position ? keep_journal(search) : PH_OK;
    if (result == PH_OK) {
        result =
            ph_change_journal_read(search->store->db, search->since, search->wants_changes ? ENTRIES_MAX : 0,
                                   note_entry, &f, &page, search->err);
    }
    ph_buf_append(&search->position, page.position,
                  page.exists && search->wants_position ? sizeof page.position : 0);
    search->flags |= page.went_back ? PH_CHANGES_WENT_BACK : 0;
    result = result == PH_OK && page.is_complete ? read_changes(&f, &page) : result;
    result =
        result == PH_OK && search->copy.len == PH_DIGEST_BYTES ? count_position(search, &f.arena) : result;
    ph_array_fini(&f.changes);
    ph_array_fini(&f.holders);
    ph_buf_fini(&f.scratch);
    ph_arena_fini(&f.arena);
    return result;
}
