/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes the target's list of mailboxes follow the source's. A mailbox with another name or owner keeps its messages. One that the
 * source lacks stays until the end of the pass. It gets a temporary name if its own is needed.
 *
 * Nothing here reads what it has written, because a SQLite target commits all of it later (accounts.c).
 */
#include <stdlib.h>

#include "base/local.h"
#include "mailbox/changes/log.h"
#include "migrate/store/pass.h"
#include "migrate/store/selection.h"

struct naming {
    struct ph_migration *m;
    struct ph_plan plan;
    struct ph_buf list;
    PH_ARRAY(struct ph_mailbox_row)
    target; /* an interrupted rename on Cassandra leaves two rows with one id */
    /* For each of the source's mailboxes: the target has it, and has it under its path. */
    bool *exists;
    bool *has_path;
    PH_ARRAY(struct ph_mailbox_row) needed; /* the mailboxes that lack their path, sorted by it */
};

#define TEMPORARY_PREFIX "Moved-"

struct ph_bytes ph_names_temporary(const struct ph_uuid *id, const struct ph_uuid *destination,
                                   struct ph_arena *arena)
{
    char texts[2][PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(id, texts[0]);
    ph_uuid_format(destination, texts[1]);
    return ph_bytes_str(ph_arena_printf(arena, TEMPORARY_PREFIX "%s-%s", texts[0], texts[1]));
}

/* A name need not have a destination. */
bool ph_names_is_temporary(const struct ph_mailbox_row *row, struct ph_uuid *out_destination)
{
    enum { START = sizeof TEMPORARY_PREFIX - 1, END = START + PH_UUID_TEXT_LEN };
    struct ph_uuid id;
    *out_destination = (struct ph_uuid){0};
    return row->name.len >= END && ph_bytes_starts(row->name, PH_BYTES(TEMPORARY_PREFIX)) &&
           ph_uuid_parse(ph_bytes_of(row->name.ptr + START, PH_UUID_TEXT_LEN), &id) == PH_OK &&
           ph_uuid_eq(&id, &row->id) &&
           (row->name.len == END ||
            ph_uuid_parse(ph_bytes_from(row->name, END + 1), out_destination) == PH_OK);
}

static const struct ph_mailbox_row *find_wanted(const struct ph_pass *pass, const struct ph_uuid *id)
{
    return pass->names.count == 0
               ? NULL
               : bsearch(id, pass->names.items, pass->names.count, sizeof *pass->names.items, ph_compare_ids);
}

int ph_names_find(struct ph_migration *m, const struct ph_uuid *id, struct ph_mailbox_row *out_row)
{
    struct ph_error cause = {0};
    *out_row = (struct ph_mailbox_row){.id = *id};
    if (m->pass->has_names) {
        const struct ph_mailbox_row *found = find_wanted(m->pass, id);
        *out_row = found == NULL ? *out_row : *found;
        return found == NULL ? PH_ENOTFOUND : PH_OK;
    }
    const int result = ph_store_mailbox_get_by_id(m->target->db, &m->pass->arena, out_row, &cause);
    return result == PH_OK || result == PH_ENOTFOUND ? result : ph_fail(m->err, result, "%s", cause.text);
}

/* ---- Reading ---- */

int ph_names_read(struct ph_migration *m)
{
    struct ph_pass *pass = m->pass;
    PH_LOCAL(ph_flat_rows_fini) struct ph_flat_rows source = {0};
    ph_buf_clear(&pass->names_list);
    pass->names.count = 0;
    int result = ph_selection_read_mailboxes(m, &pass->names_list);
    if (result == PH_OK) {
        result = ph_flat_rows_index(&source, ph_buf_view(&pass->names_list), PH_MAILBOX_TYPES, 1, m->err);
    }
    for (size_t i = 0; result == PH_OK && i < source.list.count; i++) {
        const struct ph_flat_row record = ph_flat_rows_at(&source, i);
        struct ph_mailbox_row row = ph_mailbox_of_record(&record);
        /* If the target assigns the UIDs, clients that knew the mailbox under an earlier profile need another UIDVALIDITY. */
        if (m->target_has_uids && !m->source_has_uids) {
            row.uid_validity = row.uid_validity % UINT32_MAX + 1;
        }
        ph_array_push(&pass->names, row);
    }
    if (pass->names.count > 1) {
        qsort(pass->names.items, pass->names.count, sizeof *pass->names.items, ph_compare_ids);
    }
    pass->has_names = true;
    m->counts->mailboxes_total = pass->names.count;
    return result;
}

static int compare_texts(struct ph_bytes one, struct ph_bytes other)
{
    return one.len != other.len ? (one.len > other.len) - (one.len < other.len)
                                : (one.len == 0 ? 0 : memcmp(one.ptr, other.ptr, one.len));
}

static int compare_paths(const void *one, const void *other)
{
    const struct ph_mailbox_row *a = one;
    const struct ph_mailbox_row *b = other;
    const int order = compare_texts(a->user.text, b->user.text);
    return order != 0 ? order : compare_texts(a->name, b->name);
}

/* The texts of the rows are the list's. */
static int read_target(struct naming *n)
{
    int result = ph_mailboxes_read(n->m->target, false, &n->list, n->m->err);
    for (struct ph_bytes rest = ph_buf_view(&n->list); result == PH_OK && rest.len > 0;) {
        struct ph_flat_row record;
        result = ph_flat_row_decode(ph_flat_row_take(&rest), PH_MAILBOX_TYPES, &record, n->m->err);
        ph_array_push(&n->target, ph_mailbox_of_record(&record));
    }
    return result;
}

/* An id that depends on the name is used again after a deletion, with other UIDs. */
int ph_names_evict(struct ph_migration *m)
{
    struct naming n = {.m = m, .list = PH_BUF(SIZE_MAX)};
    int result = read_target(&n);
    for (size_t i = 0; result == PH_OK && i < n.target.count; i++) {
        const struct ph_mailbox_row *row = &n.target.items[i];
        const struct ph_mailbox_row *wanted = find_wanted(m->pass, &row->id);
        result =
            wanted != NULL && wanted->uid_validity != row->uid_validity ? ph_mailbox_evict(m, row) : PH_OK;
    }
    ph_array_fini(&n.target);
    ph_buf_fini(&n.list);
    return result;
}

/* ---- Making room ---- */

static void find_needed_paths(struct naming *n)
{
    struct ph_pass *pass = n->m->pass;
    n->exists = ph_arena_zalloc(&pass->arena, (pass->names.count + 1) * sizeof *n->exists);
    n->has_path = ph_arena_zalloc(&pass->arena, (pass->names.count + 1) * sizeof *n->has_path);
    for (size_t i = 0; i < n->target.count; i++) {
        const struct ph_mailbox_row *wanted = find_wanted(pass, &n->target.items[i].id);
        if (wanted != NULL) {
            n->exists[wanted - pass->names.items] = true;
            n->has_path[wanted - pass->names.items] |= compare_paths(wanted, &n->target.items[i]) == 0;
        }
    }
    for (size_t i = 0; i < pass->names.count; i++) {
        if (!n->has_path[i]) {
            ph_array_push(&n->needed, pass->names.items[i]);
        }
    }
    if (n->needed.count > 1) {
        qsort(n->needed.items, n->needed.count, sizeof *n->needed.items, compare_paths);
    }
}

/* Gives ROW a temporary name, if it is in the way. The mailboxes that are added come last, so only a
 * surplus one is in their way. */
static int set_aside(struct naming *n, struct ph_mailbox_row *row, bool is_surplus)
{
    struct ph_pass *pass = n->m->pass;
    const struct ph_mailbox_row *next =
        n->needed.count == 0 ? NULL
                             : bsearch(row, n->needed.items, n->needed.count, sizeof *row, compare_paths);
    const bool is_in_the_way =
        next != NULL && (is_surplus || n->exists[find_wanted(pass, &next->id) - pass->names.items]);
    struct ph_mailbox_row moved = *row;
    if (!is_in_the_way) {
        return PH_OK;
    }
    if (!ph_names_is_temporary(row, &(struct ph_uuid){0})) {
        moved.name = ph_names_temporary(&row->id, &next->id, &pass->arena);
    }
    ph_store_mailbox_add(&n->plan, &moved, 0);
    ph_store_mailbox_set_owner(&n->plan, &moved, false);
    ph_store_mailbox_remove_name(&n->plan, row);
    *row = moved;
    return ph_migration_flush(n->m, &n->plan);
}

static int make_room(struct naming *n)
{
    struct ph_pass *pass = n->m->pass;
    int result = PH_OK;
    pass->surplus.count = 0;
    for (size_t i = 0; result == PH_OK && i < n->target.count; i++) {
        struct ph_mailbox_row *row = &n->target.items[i];
        const bool is_surplus = find_wanted(pass, &row->id) == NULL;
        result = set_aside(n, row, is_surplus);
        if (is_surplus) {
            ph_array_push(&pass->surplus, (struct ph_mailbox_row){
                                              row->id, ph_id_copy(&pass->arena, row->user),
                                              ph_arena_bytes(&pass->arena, row->name), row->uid_validity});
        }
    }
    return result;
}

/* ---- Renaming and adding ---- */

static int move_path(struct naming *n, const struct ph_mailbox_row *old, const struct ph_mailbox_row *wanted)
{
    struct ph_migration *m = n->m;
    bool *has_path = &n->has_path[wanted - m->pass->names.items];
    ph_store_mailbox_set_owner(&n->plan, wanted, !*has_path);
    ph_store_mailbox_remove_name(&n->plan, old);
    *has_path = true;
    PH_TRY(ph_migration_flush(m, &n->plan));
    if (!ph_id_eq(old->user, wanted->user)) {
        ph_change_log_forget_owners(m->target->mailboxes);
        PH_TRY(ph_change_log_reset(m->target->mailboxes, wanted->user, m->err));
    }
    return PH_OK;
}

static int sync_paths(struct naming *n)
{
    const struct ph_pass *pass = n->m->pass;
    for (size_t i = 0; i < n->target.count; i++) {
        const struct ph_mailbox_row *row = &n->target.items[i];
        const struct ph_mailbox_row *wanted = find_wanted(pass, &row->id);
        PH_TRY(wanted != NULL && compare_paths(wanted, row) != 0 ? move_path(n, row, wanted) : PH_OK);
    }
    for (size_t i = 0; i < pass->names.count; i++) {
        if (!n->has_path[i]) {
            ph_store_mailbox_add(&n->plan, &pass->names.items[i], PH_ECONFLICT);
            PH_TRY(ph_migration_flush(n->m, &n->plan));
        }
    }
    return PH_OK;
}

int ph_names_write(struct ph_migration *m)
{
    struct naming n = {.m = m, .list = PH_BUF(SIZE_MAX)};
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    ph_plan_init(&n.plan, &arena);
    int result = read_target(&n);
    find_needed_paths(&n);
    result = result == PH_OK ? make_room(&n) : result;
    result = result == PH_OK ? sync_paths(&n) : result;
    ph_array_fini(&n.target);
    ph_array_fini(&n.needed);
    ph_buf_fini(&n.list);
    ph_arena_fini(&arena);
    return result;
}
