/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the ACLs of mailboxes. They name users, so they change together with the accounts (accounts.c), not with the mail. */
#include <stdlib.h>

#include "base/local.h"
#include "migrate/store/pass.h"

/* The ids of one request. */
enum { BATCH_MAX = 4096 };

static const struct ph_table *const acl = &ph_mailbox_tables[PH_MAILBOX_TABLE_ACL];

static int read_acl(const struct ph_migration_store *store, const struct ph_uuid *id, struct ph_buf *out,
                    struct ph_error *err)
{
    ph_buf_clear(out);
    return ph_table_read(acl, &(struct ph_table_reading){store, 0, id, out, err});
}

int ph_share_lists_answer(const struct ph_migration_store *store, struct ph_bytes ids, struct ph_buf *out,
                          struct ph_error *err)
{
    struct ph_uuid id;
    if (ids.len % sizeof id != 0 || ids.len > BATCH_MAX * sizeof id) {
        return ph_fail(err, PH_EINVALID, "expected up to %d mailboxes", BATCH_MAX);
    }
    PH_LOCAL_BUF(list, SIZE_MAX);
    int result = PH_OK;
    for (size_t at = 0; result == PH_OK && at < ids.len; at += sizeof id) {
        memcpy(&id, ids.ptr + at, sizeof id);
        result = read_acl(store, &id, &list, err);
        ph_flat_row_put(out, ph_blob(ph_buf_view(&list)));
    }
    return result;
}

/* ---- Choosing the mailboxes ---- */

static int choose_changed(struct ph_migration *m, const struct ph_flat_rows *deltas,
                          struct ph_share_lists *lists)
{
    for (size_t i = 0; i < deltas->list.count; i++) {
        const struct ph_flat_row delta = ph_flat_rows_at(deltas, i);
        struct ph_share_list one = {0};
        if (delta.at[PH_DELTA_NEEDS_LISTING].i64 == 0) {
            continue;
        }
        const int result = ph_names_find(m, &delta.at[PH_DELTA_ID].uuid, &one.mailbox);
        if (result == PH_OK) {
            ph_array_push(&lists->list, one);
        }
        PH_TRY(result == PH_ENOTFOUND ? PH_OK : result);
    }
    return PH_OK;
}

/* Adds the source's mailboxes that LISTS lacks. With ONLY_SHARED, it adds those that have an ACL in the target. */
static int choose_others(struct ph_migration *m, bool only_shared, struct ph_share_lists *lists)
{
    const size_t chosen = lists->list.count;
    PH_LOCAL_BUF(stored, SIZE_MAX);
    int result = PH_OK;
    if (chosen > 1) {
        qsort(lists->list.items, chosen, sizeof *lists->list.items, ph_compare_ids);
    }
    for (size_t i = 0; result == PH_OK && i < m->pass->names.count; i++) {
        const struct ph_mailbox_row *row = &m->pass->names.items[i];
        if (chosen > 0 &&
            bsearch(&row->id, lists->list.items, chosen, sizeof *lists->list.items, ph_compare_ids) != NULL) {
            continue;
        }
        result = only_shared ? read_acl(m->target, &row->id, &stored, m->err) : PH_OK;
        if (!only_shared || stored.len > 0) {
            ph_array_push(&lists->list, (struct ph_share_list){.mailbox = *row});
        }
    }
    return result;
}

/* ---- Reading and writing ---- */

static void take(struct ph_migration *m, const struct ph_value *entries, struct ph_share_list *list)
{
    list->is_known = entries->type != PH_VALUE_NULL;
    list->entries = entries->bytes.len == 0 ? PH_BYTES("") : ph_arena_bytes(&m->pass->arena, entries->bytes);
}

static int ask_batch(struct ph_migration *m, struct ph_share_list *lists, size_t count)
{
    PH_LOCAL_BUF(ids, SIZE_MAX);
    PH_LOCAL_BUF(answer, SIZE_MAX);
    for (size_t i = 0; i < count; i++) {
        ph_buf_append(&ids, &lists[i].mailbox.id, sizeof lists[i].mailbox.id);
    }
    PH_TRY(ph_migration_ask(m, PH_REQUEST_SHARES, 0, ph_buf_view(&ids), ph_migration_write_buf, &answer));
    struct ph_bytes rest = ph_buf_view(&answer);
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        struct ph_flat_row record;
        result = ph_flat_row_decode(ph_flat_row_take(&rest), "b", &record, m->err);
        take(m, &record.at[0], &lists[i]);
    }
    return result;
}

int ph_share_lists_read(struct ph_migration *m, const struct ph_flat_rows *deltas, bool reads_all,
                        struct ph_share_lists *lists)
{
    lists->list.count = 0;
    PH_TRY(deltas != NULL ? choose_changed(m, deltas, lists) : PH_OK);
    PH_TRY(reads_all ? choose_others(m, deltas != NULL, lists) : PH_OK);
    for (size_t at = 0; at < lists->list.count; at += BATCH_MAX) {
        const size_t left = lists->list.count - at;
        PH_TRY(ask_batch(m, &lists->list.items[at], left < BATCH_MAX ? left : BATCH_MAX));
    }
    return PH_OK;
}

int ph_share_lists_write(struct ph_migration *m, const struct ph_share_lists *lists)
{
    for (size_t i = 0; i < lists->list.count; i++) {
        const struct ph_share_list *one = &lists->list.items[i];
        PH_TRY(one->is_known ? ph_table_sync(m, acl, &one->mailbox.id, 0, one->entries) : PH_OK);
    }
    for (size_t i = 0; i < m->pass->surplus.count; i++) {
        PH_TRY(ph_table_sync(m, acl, &m->pass->surplus.items[i].id, 0, PH_BYTES("")));
    }
    return PH_OK;
}
