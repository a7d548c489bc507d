/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The list is a sorted array in memory. The store's job saves it as one row of taskprogress, so that no reader waits for a commit.
 * That row is part of a backup, whose segments have the same damage, and passes do not copy it.
 */
#include "blob/segment/damage.h"

#include "base/plural.h"
#include "blob/segment/store-private.h"
#include "db/statement_ids.h"

/* How many listed blobs the job reads again in each interval. */
enum { VERIFIED_MAX = 16 };

#define ROW_NAME "damaged content"

/* ---- The list ---- */

/* Returns the position that ID has or would get. The caller holds the lock. */
static size_t position_of(const struct ph_damage_list *list, const struct ph_uuid *id, bool *out_is_listed)
{
    size_t low = 0;
    for (size_t high = list->ids.count; low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (ph_uuid_compare(&list->ids.items[middle], id) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    *out_is_listed = low < list->ids.count && ph_uuid_eq(&list->ids.items[low], id);
    return low;
}

/* Returns whether the list has changed. */
static bool add(struct ph_damage_list *list, const struct ph_uuid *id)
{
    bool is_listed = false;
    const size_t at = position_of(list, id, &is_listed);
    if (is_listed) {
        return false;
    }
    if (list->ids.count == PH_SEGMENT_DAMAGE_MAX) {
        return list->unlisted++ == 0;
    }
    ph_array_insert(&list->ids, at, *id);
    list->noted++;
    return true;
}

static void unlock(struct ph_segment_store *store, bool has_changed)
{
    store->damage.is_unsaved |= has_changed;
    pthread_mutex_unlock(&store->lock);
    if (has_changed) {
        ph_segment_wants_care(store);
    }
}

void ph_segment_damage_note(struct ph_blob_store *base, const struct ph_uuid *id)
{
    struct ph_segment_store *store = (struct ph_segment_store *)base;
    pthread_mutex_lock(&store->lock);
    unlock(store, add(&store->damage, id));
}

void ph_segment_damage_note_at(struct ph_segment_store *store, const struct ph_uuid *id, uint32_t segment)
{
    struct ph_segment_row row;
    if (ph_segment_get(store->db, segment, &row, &(struct ph_error){0}) != PH_OK ||
        row.state != PH_SEGMENT_AWAY) {
        ph_segment_damage_note(&store->base, id);
    }
}

void ph_segment_damage_forget(struct ph_segment_store *store, const struct ph_uuid *id)
{
    bool is_listed = false;
    pthread_mutex_lock(&store->lock);
    const size_t at = position_of(&store->damage, id, &is_listed);
    ph_array_remove(&store->damage.ids, at, is_listed ? at + 1 : at);
    unlock(store, is_listed);
}

bool ph_segment_damage_has(struct ph_blob_store *base, const struct ph_uuid *id)
{
    struct ph_segment_store *store = (struct ph_segment_store *)base;
    bool is_listed = false;
    pthread_mutex_lock(&store->lock);
    (void)position_of(&store->damage, id, &is_listed);
    pthread_mutex_unlock(&store->lock);
    return is_listed;
}

void ph_segment_damage_confirm(struct ph_blob_store *base, uint64_t unlisted)
{
    struct ph_segment_store *store = (struct ph_segment_store *)base;
    pthread_mutex_lock(&store->lock);
    const bool is_complete = unlisted > 0 && store->damage.unlisted == unlisted;
    store->damage.unlisted = is_complete ? 0 : store->damage.unlisted;
    unlock(store, is_complete);
}

static bool id_at(struct ph_segment_store *store, size_t at, struct ph_uuid *out_id)
{
    pthread_mutex_lock(&store->lock);
    const bool exists = at < store->damage.ids.count;
    if (exists) {
        *out_id = store->damage.ids.items[at];
    }
    pthread_mutex_unlock(&store->lock);
    return exists;
}

/* ---- Entries that no longer apply ---- */

/* Removes the blobs that were deleted, until KEPT_MAX others were found. */
static void forget_deleted(struct ph_segment_store *store, size_t kept_max)
{
    struct ph_uuid id;
    struct ph_blob_place place;
    for (size_t kept = 0; kept < kept_max && id_at(store, kept, &id);) {
        if (ph_blob_place_get(store->db, &id, &place, &(struct ph_error){0}) == PH_ENOTFOUND) {
            ph_segment_damage_forget(store, &id);
        } else {
            kept++;
        }
    }
}

void ph_segment_damage_review(struct ph_segment_store *store)
{
    struct ph_uuid id;
    struct ph_segment_look seen;
    size_t *next = &store->damage.next_verified;
    forget_deleted(store, PH_SEGMENT_DAMAGE_MAX);
    for (unsigned i = 0; i < VERIFIED_MAX && id_at(store, *next, &id); i++) {
        *next += ph_segment_store_verify(&store->base, &id, true, &seen, &(struct ph_error){0}) != PH_OK;
    }
    *next = id_at(store, *next, &id) ? *next : 0;
}

/* ---- The row ---- */

void ph_segment_damage_load(struct ph_segment_store *store)
{
    struct ph_rows *rows = NULL;
    struct ph_bytes ids = {0};
    struct ph_bytes unlisted = {0};
    if (ph_db_query(store->db, &rows, NULL, PH_STMT_TASK_PROGRESS_GET, ph_text_str(ROW_NAME)) == PH_OK &&
        ph_rows_next(rows, NULL) == 1) {
        (void)ph_row_bytes(rows, 0, &ids);
        (void)ph_row_bytes(rows, 1, &unlisted);
    }
    pthread_mutex_lock(&store->lock);
    (void)!ph_bytes_to_u64(unlisted, &store->damage.unlisted);
    for (struct ph_uuid id; ids.len >= sizeof id; ids = ph_bytes_from(ids, sizeof id)) {
        memcpy(&id, ids.ptr, sizeof id);
        (void)add(&store->damage, &id);
    }
    pthread_mutex_unlock(&store->lock);
    ph_rows_end(&rows);
}

static int write_row(struct ph_segment_store *store, struct ph_bytes ids, uint64_t unlisted)
{
    struct ph_error ignored = {0};
    char text[24];
    (void)snprintf(text, sizeof text, "%llu", (unsigned long long)unlisted);
    if (ids.len == 0 && unlisted == 0) {
        return ph_segment_apply_one(store->db, &ignored, PH_STMT_TASK_PROGRESS_DELETE, ph_text_str(ROW_NAME));
    }
    return ph_segment_apply_one(store->db, &ignored, PH_STMT_TASK_PROGRESS_PUT, ph_text_str(ROW_NAME),
                                ph_blob(ids), ph_text_str(text),
                                ph_time_ms((int64_t)(ph_real_us(store->options.clock) / 1000)));
}

void ph_segment_damage_save(struct ph_segment_store *store)
{
    struct ph_damage_list *list = &store->damage;
    struct ph_buf ids = PH_BUF(SIZE_MAX);
    pthread_mutex_lock(&store->lock);
    const bool is_unsaved = list->is_unsaved;
    const uint64_t unlisted = list->unlisted;
    if (is_unsaved && list->ids.count > 0) {
        ph_buf_append(&ids, list->ids.items, list->ids.count * sizeof *list->ids.items);
    }
    list->is_unsaved = false;
    pthread_mutex_unlock(&store->lock);
    if (is_unsaved && write_row(store, ph_buf_view(&ids), unlisted) != PH_OK) {
        pthread_mutex_lock(&store->lock);
        list->is_unsaved = true;
        pthread_mutex_unlock(&store->lock);
    }
    ph_buf_fini(&ids);
}

/* ---- Queries ---- */

int ph_segment_damage_get(struct ph_blob_store *base, struct ph_segment_damage *out_damage,
                          struct ph_error *err)
{
    struct ph_segment_store *store = (struct ph_segment_store *)base;
    struct ph_arena arena;
    struct ph_segment_list segments;
    forget_deleted(store, 1); /* enough to tell whether any damage remains */
    pthread_mutex_lock(&store->lock);
    *out_damage = (struct ph_segment_damage){
        .records = store->damage.ids.count, .unlisted = store->damage.unlisted, .noted = store->damage.noted};
    pthread_mutex_unlock(&store->lock);
    ph_arena_init(&arena, 0);
    const int result = ph_segment_list(store->db, &arena, &segments, err);
    for (size_t i = 0; i < segments.count; i++) {
        out_damage->segments += segments.rows[i].state == PH_SEGMENT_AWAY && segments.rows[i].live > 0;
    }
    ph_arena_fini(&arena);
    return result;
}

const char *ph_segment_damage_text(const struct ph_segment_damage *damage,
                                   char space[PH_SEGMENT_DAMAGE_TEXT_BYTES])
{
    const bool has_records = damage->records > 0 || damage->unlisted > 0;
    (void)snprintf(space, PH_SEGMENT_DAMAGE_TEXT_BYTES, "%s%s%s%s", damage->unlisted > 0 ? "more than " : "",
                   has_records ? PH_PLURAL(damage->records, "damaged record") : "",
                   has_records && damage->segments > 0 ? " and " : "",
                   damage->segments > 0 ? PH_PLURAL(damage->segments, "missing or truncated segment") : "");
    return space;
}

int ph_segment_damage_covers(struct ph_blob_store *base, const struct ph_uuid *id, bool *out_is_damaged,
                             struct ph_error *err)
{
    struct ph_segment_store *store = (struct ph_segment_store *)base;
    struct ph_blob_place place;
    struct ph_segment_row row;
    const int result = ph_blob_place_get(store->db, id, &place, err);
    *out_is_damaged =
        result == PH_OK && (ph_segment_damage_has(base, id) ||
                            (ph_segment_get(store->db, place.segment, &row, &(struct ph_error){0}) == PH_OK &&
                             row.state == PH_SEGMENT_AWAY));
    return result;
}
