/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lists an account's mailboxes, and corrects the index by name.
 *
 * A change in flight looks like a fault, and so does one that is partly replicated. So the rows are read again after a pause, from
 * every datacenter if they all respond, before anything is written. A correction can still be wrong. That is harmless, because the
 * catalog and the own rows keep the truth, and the rows are read until they agree.
 */
#include "mailbox/tree/catalog-private.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/local.h"
#include "base/mem.h"
#include "db/statement_ids.h"
#include "mailbox/acl/shares.h"
#include "mailbox/changes/log.h"
#include "mailbox/hidden.h"
#include "mailbox/news.h"
#include "mailbox/owner.h"
#include "mailbox/tree/subscriptions.h"
#include "net/pool.h"

enum { ROUNDS_MAX = 6, PAUSE_US = 50 * 1000, FINISHED_MAX = 8 };
enum { NAMES, ENTRIES };

/* A mailbox that the index lacks under the name in its own row. */
struct nameless {
    struct ph_mailbox_row own;
    uint64_t written_us;
    bool is_hidden; /* the index has no name for it at all */
};

struct ph_catalog {
    struct ph_mailboxes *mailboxes;
    struct ph_id user;
    const struct ph_uuid *suspect;
    struct ph_db_read reads[PH_CATALOG_READS];
    size_t read_count;
    struct ph_arena arena;
    PH_ARRAY(struct ph_mailbox_row) names;
    PH_ARRAY(struct ph_catalog_entry) entries; /* by id */

    /* What a round has found. */
    struct ph_plan adoptions; /* changes only the catalog */
    struct ph_plan plan;
    PH_ARRAY(struct nameless) nameless;
    PH_ARRAY(struct ph_bytes) freed_names;
    PH_ARRAY(struct ph_bytes) given_names;
    PH_ARRAY(struct ph_mailbox_row) disputed; /* the catalog has another name for each */
    bool reveals_mail;
};

/* ---- Reading ---- */

static struct ph_catalog *begin(struct ph_mailboxes *mailboxes, struct ph_id user, ph_stmt_id names)
{
    struct ph_catalog *catalog = ph_zalloc(sizeof *catalog);
    const struct ph_value param = ph_text(user.text);
    catalog->mailboxes = mailboxes;
    catalog->user = user;
    ph_arena_init(&catalog->arena, 0);
    catalog->reads[catalog->read_count++] =
        (struct ph_db_read){names, 1, ph_arena_copy(&catalog->arena, &param, sizeof param)};
    if (mailboxes->caps.has_catalog) {
        catalog->reads[catalog->read_count++] =
            ph_records_read(PH_RECORD_CATALOG, user, PH_BYTES(PH_RECORD_CATALOG_MARK), &catalog->arena);
    }
    return catalog;
}

struct ph_catalog *ph_catalog_begin(struct ph_mailboxes *mailboxes, struct ph_id user, ph_stmt_id names,
                                    struct ph_db_read out_reads[PH_CATALOG_READS], size_t *out_count)
{
    struct ph_catalog *catalog = begin(mailboxes, user, names);
    memcpy(out_reads, catalog->reads, catalog->read_count * sizeof *out_reads);
    *out_count = catalog->read_count;
    return catalog;
}

static int take_name(const struct ph_mailbox_row *row, void *ctx)
{
    struct ph_catalog *catalog = ctx;
    ph_array_push(&catalog->names,
                  (struct ph_mailbox_row){row->id, catalog->user, ph_arena_bytes(&catalog->arena, row->name),
                                          row->uid_validity});
    return 0;
}

/* The keys of one id are adjacent, and their order is that of ph_compare_ids. */
static int take_entry(const struct ph_record_entry *record, void *ctx)
{
    struct ph_catalog *catalog = ctx;
    struct ph_catalog_entry entry = {0};
    struct ph_catalog_entry *last =
        catalog->entries.count == 0 ? NULL : &catalog->entries.items[catalog->entries.count - 1];
    if (!ph_catalog_parse(record, &catalog->arena, &entry)) {
        return 0;
    }
    if (last != NULL && ph_uuid_eq(&last->id, &entry.id)) {
        (void)ph_catalog_parse(record, &catalog->arena, last);
    } else {
        ph_array_push(&catalog->entries, entry);
    }
    return 0;
}

int ph_catalog_take(struct ph_catalog *catalog, struct ph_rows *rows, size_t index, struct ph_error *err)
{
    return index == NAMES ? ph_store_mailbox_list_take(rows, catalog->user, take_name, catalog, err)
                          : ph_records_take(rows, PH_BYTES(PH_RECORD_CATALOG_MARK), take_entry, catalog, err);
}

static int take(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    return ph_catalog_take(ctx, rows, index, err);
}

static int read_rows(struct ph_catalog *catalog, struct ph_error *err)
{
    catalog->names.count = 0;
    catalog->entries.count = 0;
    return ph_db_query_each(catalog->mailboxes->db, catalog->reads, catalog->read_count, NULL, take, catalog,
                            err);
}

static struct ph_catalog_entry *find_entry(const struct ph_catalog *catalog, size_t count,
                                           const struct ph_uuid *id)
{
    return count == 0
               ? NULL
               : bsearch(id, catalog->entries.items, count, sizeof *catalog->entries.items, ph_compare_ids);
}

/* Gives every id in the index an entry, and counts its names. */
static void match(struct ph_catalog *catalog)
{
    const size_t stored = catalog->entries.count;
    for (size_t i = 0; i < catalog->names.count; i++) {
        if (find_entry(catalog, stored, &catalog->names.items[i].id) == NULL) {
            ph_array_push(&catalog->entries, (struct ph_catalog_entry){.id = catalog->names.items[i].id});
        }
    }
    if (catalog->entries.count > stored) {
        struct ph_catalog_entry *entries = catalog->entries.items;
        size_t kept = 1;
        qsort(entries, catalog->entries.count, sizeof *entries, ph_compare_ids);
        for (size_t i = 1; i < catalog->entries.count; i++) {
            if (!ph_uuid_eq(&entries[i].id, &entries[kept - 1].id)) {
                entries[kept++] = entries[i];
            }
        }
        catalog->entries.count = kept;
    }
    for (size_t i = 0; i < catalog->names.count; i++) {
        const struct ph_mailbox_row *row = &catalog->names.items[i];
        struct ph_catalog_entry *entry = find_entry(catalog, catalog->entries.count, &row->id);
        entry->name_count++;
        entry->has_listed_name = entry->has_listed_name || entry->name_hash == ph_catalog_hash(row->name);
    }
}

/* ---- What is wrong ---- */

static bool is_suspect(const struct ph_catalog *catalog, const struct ph_catalog_entry *entry)
{
    return catalog->suspect != NULL && ph_uuid_eq(catalog->suspect, &entry->id);
}

/* Returns the row of the index that has ID, and NAME unless that is empty. */
static const struct ph_mailbox_row *find_name(const struct ph_catalog *catalog, const struct ph_uuid *id,
                                              struct ph_bytes name)
{
    for (size_t i = 0; i < catalog->names.count; i++) {
        const struct ph_mailbox_row *row = &catalog->names.items[i];
        if ((id == NULL || ph_uuid_eq(&row->id, id)) && (name.len == 0 || ph_bytes_eq(row->name, name))) {
            return row;
        }
    }
    return NULL;
}

/* Removes the names of ID from the index, except KEPT. Reports whether it had any others. */
static bool remove_names(struct ph_catalog *catalog, const struct ph_uuid *id,
                         const struct ph_mailbox_row *kept)
{
    const unsigned count = catalog->plan.count;
    for (size_t i = 0; i < catalog->names.count; i++) {
        const struct ph_mailbox_row *row = &catalog->names.items[i];
        if (row != kept && ph_uuid_eq(&row->id, id)) {
            ph_store_mailbox_remove_name(&catalog->plan, row);
            ph_array_push(&catalog->freed_names, row->name);
            ph_news_named(catalog->mailboxes, &catalog->plan, catalog->user,
                          &(struct ph_feed_name){PH_FEED_DELETED, row->name, {0}});
        }
    }
    return catalog->plan.count > count;
}

static bool is_among(const struct ph_bytes *names, size_t count, struct ph_bytes name)
{
    for (size_t i = 0; i < count; i++) {
        if (ph_bytes_eq(names[i], name)) {
            return true;
        }
    }
    return false;
}

static bool is_taken(const struct ph_catalog *catalog, struct ph_bytes name)
{
    return is_among(catalog->given_names.items, catalog->given_names.count, name) ||
           find_name(catalog, NULL, name) != NULL;
}

/* Puts OWN, a mailbox's own row, into the index. A new name is dated just after OWN, so any later rename wins. */
static void give_name(struct ph_catalog *catalog, const struct ph_mailbox_row *own, uint64_t written_us)
{
    struct ph_mailboxes *mailboxes = catalog->mailboxes;
    struct ph_mailbox_row row = *own;
    row.user = catalog->user;
    for (unsigned i = 0; i < ROUNDS_MAX && is_taken(catalog, row.name); i++) {
        row.name = ph_catalog_spare_name(row.name, &row.id, &catalog->arena);
    }
    const bool is_renamed = !ph_bytes_eq(row.name, own->name);
    if (is_renamed || !ph_id_eq(row.user, own->user)) {
        ph_store_mailbox_set_by_id_at(&catalog->plan, &row, written_us + 1);
    }
    if (is_renamed && !ph_hidden_is(row.user)) {
        ph_subscription_add(mailboxes, &catalog->plan, row.user, row.name);
    }
    ph_store_mailbox_add_name(&catalog->plan, &row);
    ph_news_named(mailboxes, &catalog->plan, row.user,
                  &(struct ph_feed_name){PH_FEED_CREATED, row.name, {0}});
    ph_array_push(&catalog->given_names, row.name);
}

/* The index has NAMED for a mailbox without an own row. Unless a write needs that row now, a deletion may be about to remove it. */
static void resolve_unknown(struct ph_catalog *catalog, const struct ph_catalog_entry *entry,
                            const struct ph_mailbox_row *named)
{
    (void)remove_names(catalog, &entry->id, named);
    if (is_suspect(catalog, entry)) {
        ph_store_mailbox_set_by_id(&catalog->plan, named);
    }
    if (!entry->is_listed || !entry->has_listed_name) {
        ph_catalog_add(catalog->mailboxes, named, &catalog->adoptions);
    }
}

/* Plans what makes the index agree with the own row of ENTRY. */
static int resolve(struct ph_catalog *catalog, struct ph_catalog_entry *entry, struct ph_error *err)
{
    struct ph_mailbox_row own = {.id = entry->id};
    uint64_t written_us = 0;
    struct ph_error cause = {0};
    const int result =
        ph_store_mailbox_get_dated(catalog->mailboxes->db, &catalog->arena, &own, &written_us, &cause);
    const bool has_own = result == PH_OK;
    entry->is_resolved = true;
    if (result != PH_OK && result != PH_ENOTFOUND) {
        return ph_fail(err, result, "%s", cause.text);
    }
    const struct ph_mailbox_row *first = find_name(catalog, &entry->id, PH_BYTES(""));
    const struct ph_mailbox_row *named = has_own ? find_name(catalog, &entry->id, own.name) : NULL;
    if (has_own && !ph_id_eq(own.user, catalog->user) && !catalog->mailboxes->caps.has_james_names) {
        (void)remove_names(catalog, &entry->id, NULL);
    } else if (first != NULL && (!has_own || (named == NULL && catalog->mailboxes->caps.has_james_names))) {
        resolve_unknown(catalog, entry, first);
    } else if (!has_own) {
        entry->closed_s = entry->listed_s; /* it is being created, or was deleted without being closed */
    } else {
        (void)remove_names(catalog, &entry->id, named);
        if (named == NULL) {
            ph_array_push(&catalog->nameless, (struct nameless){own, written_us, first == NULL});
        } else if (!entry->is_listed) {
            ph_catalog_add(catalog->mailboxes, named, &catalog->adoptions);
        } else if (entry->name_hash != ph_catalog_hash(own.name)) {
            ph_array_push(&catalog->disputed, *named);
        }
    }
    return PH_OK;
}

/* The mailbox that has a wanted name in the index may have been renamed. The name is then freed, and given in the next round. */
static int give_names(struct ph_catalog *catalog, struct ph_error *err)
{
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < catalog->nameless.count; i++) {
        const struct nameless one = catalog->nameless.items[i];
        const struct ph_mailbox_row *held = find_name(catalog, NULL, one.own.name);
        struct ph_catalog_entry *holder =
            held == NULL ? NULL : find_entry(catalog, catalog->entries.count, &held->id);
        if (holder != NULL && !holder->is_closed && !holder->is_resolved) {
            result = resolve(catalog, holder, err);
            holder->is_listed = true;
        }
        if (result == PH_OK &&
            !is_among(catalog->freed_names.items, catalog->freed_names.count, one.own.name)) {
            give_name(catalog, &one.own, one.written_us);
            catalog->reveals_mail = catalog->reveals_mail || one.is_hidden;
        }
    }
    return result;
}

static int examine(struct ph_catalog *catalog, struct ph_error *err)
{
    int result = PH_OK;
    ph_plan_init(&catalog->plan, &catalog->arena);
    ph_plan_init(&catalog->adoptions, &catalog->arena);
    catalog->nameless.count = 0;
    catalog->freed_names.count = 0;
    catalog->given_names.count = 0;
    catalog->disputed.count = 0;
    for (size_t i = 0; result == PH_OK && i < catalog->entries.count; i++) {
        struct ph_catalog_entry *entry = &catalog->entries.items[i];
        if (entry->is_closed) {
            (void)(entry->name_count > 0 && remove_names(catalog, &entry->id, NULL));
        } else if (entry->name_count != 1 || is_suspect(catalog, entry) ||
                   (entry->is_listed && !entry->has_listed_name)) {
            result = resolve(catalog, entry, err);
            entry->is_listed = true;
        }
    }
    result = result == PH_OK ? give_names(catalog, err) : result;
    for (size_t i = 0; result == PH_OK && i < catalog->names.count; i++) {
        const struct ph_catalog_entry *entry =
            find_entry(catalog, catalog->entries.count, &catalog->names.items[i].id);
        if (!entry->is_listed && !entry->is_closed) {
            ph_catalog_add(catalog->mailboxes, &catalog->names.items[i], &catalog->adoptions);
        }
    }
    return result;
}

/* ---- Correcting it ---- */

/* Ends the deletions that their servers have left. Returns 1 if a mailbox was reopened. A failure waits for the next listing. */
static int finish_overdue(struct ph_catalog *catalog)
{
    const uint64_t now_s = (uint64_t)ph_real_seconds(catalog->mailboxes->clock);
    unsigned count = 0;
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && count < FINISHED_MAX && i < catalog->entries.count; i++) {
        const struct ph_catalog_entry *entry = &catalog->entries.items[i];
        if (entry->closed_s != 0 && entry->closed_s + PH_CATALOG_OVERDUE_SECONDS < now_s) {
            result = ph_catalog_finish(catalog->mailboxes, catalog->user, entry, &(struct ph_error){0});
            count++;
        }
    }
    return result == 1 ? 1 : PH_OK;
}

static int read_and_examine(struct ph_catalog *catalog, bool is_everywhere, struct ph_error *err)
{
    const bool was_everywhere = ph_db_set_everywhere(is_everywhere);
    int result = read_rows(catalog, err);
    match(catalog);
    result = result == PH_OK ? examine(catalog, err) : result;
    (void)ph_db_set_everywhere(was_everywhere);
    return result;
}

static int look_again(struct ph_catalog *catalog, struct ph_error *err)
{
    ph_pool_pause(PAUSE_US);
    const int result = read_and_examine(catalog, true, err);
    return result == PH_EUNAVAILABLE && ph_db_may_lag(catalog->mailboxes->db)
               ? read_and_examine(catalog, false, err)
               : result;
}

static int apply(struct ph_catalog *catalog, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = catalog->mailboxes;
    int result = ph_db_apply(mailboxes->db, &catalog->plan, err);
    result = result == PH_ECONFLICT ? PH_OK : result;
    if (result == PH_OK && catalog->reveals_mail) {
        result = ph_change_log_reset(mailboxes, catalog->user, err);
    }
    catalog->reveals_mail = false;
    ph_mailboxes_forget_user(mailboxes, catalog->user);
    return result;
}

/* The catalog's name may be the only sign of a rename whose own row has not replicated yet. So it is replaced only if all datacenters
 * confirm the own row. Until then, every listing reads that row again. */
static void adopt_disputed(struct ph_catalog *catalog)
{
    struct ph_db *db = catalog->mailboxes->db;
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < catalog->disputed.count; i++) {
        const struct ph_mailbox_row *named = &catalog->disputed.items[i];
        struct ph_mailbox_row own = *named;
        if (ph_db_may_lag(db)) {
            const bool was_everywhere = ph_db_set_everywhere(true);
            result = ph_store_mailbox_get_by_id(db, &catalog->arena, &own, &(struct ph_error){0});
            (void)ph_db_set_everywhere(was_everywhere);
        }
        if (result == PH_OK && ph_bytes_eq(own.name, named->name)) {
            ph_catalog_add(catalog->mailboxes, named, &catalog->adoptions);
        }
    }
}

/* Starts from rows that have been read and matched. */
static int settle(struct ph_catalog *catalog, struct ph_error *err)
{
    PH_TRY(examine(catalog, err));
    for (unsigned round = 0; round < ROUNDS_MAX; round++) {
        if (catalog->plan.count == 0 && finish_overdue(catalog) == PH_OK) {
            break;
        }
        PH_TRY(look_again(catalog, err));
        if (catalog->plan.count > 0) {
            PH_TRY(apply(catalog, err));
            PH_TRY(read_and_examine(catalog, false, err));
        }
    }
    adopt_disputed(catalog);
    if (catalog->adoptions.count > 0) { /* after a failure, the next listing tries again */
        (void)!ph_db_apply(catalog->mailboxes->db, &catalog->adoptions, &(struct ph_error){0});
    }
    return PH_OK;
}

static int visit(const struct ph_catalog *catalog, ph_catalog_visitor *each, void *ctx)
{
    for (size_t i = 0; each != NULL && i < catalog->names.count; i++) {
        const struct ph_catalog_entry *entry =
            find_entry(catalog, catalog->entries.count, &catalog->names.items[i].id);
        PH_TRY(entry != NULL && entry->is_closed ? PH_OK : each(&catalog->names.items[i], ctx));
    }
    return PH_OK;
}

static int settle_and_visit(struct ph_catalog *catalog, ph_catalog_visitor *each, void *ctx,
                            struct ph_error *err)
{
    if (catalog->mailboxes->caps.has_catalog) {
        match(catalog);
        PH_TRY(settle(catalog, err));
    }
    return visit(catalog, each, ctx);
}

static void release(struct ph_catalog *catalog)
{
    ph_array_fini(&catalog->names);
    ph_array_fini(&catalog->entries);
    ph_array_fini(&catalog->nameless);
    ph_array_fini(&catalog->freed_names);
    ph_array_fini(&catalog->given_names);
    ph_array_fini(&catalog->disputed);
    ph_arena_fini(&catalog->arena);
    free(catalog);
}

int ph_catalog_end(struct ph_catalog **catalog, int result, ph_catalog_visitor *each, void *ctx,
                   struct ph_error *err)
{
    result = result == PH_OK ? settle_and_visit(*catalog, each, ctx, err) : result;
    release(*catalog);
    *catalog = NULL;
    return result;
}

int ph_catalog_list(struct ph_mailboxes *mailboxes, struct ph_id user, ph_catalog_visitor *each, void *ctx,
                    struct ph_error *err)
{
    if (!mailboxes->caps.has_catalog) {
        return ph_store_mailbox_list(mailboxes->db, user, each, ctx, err);
    }
    struct ph_catalog *catalog = begin(mailboxes, user, PH_STMT_MAILBOX_PATH_LIST);
    return ph_catalog_end(&catalog, read_rows(catalog, err), each, ctx, err);
}

int ph_catalog_list_for_removal(struct ph_mailboxes *mailboxes, struct ph_id user, ph_catalog_visitor *each,
                                void *ctx, struct ph_error *err)
{
    struct ph_catalog *catalog = begin(mailboxes, user, PH_STMT_MAILBOX_PATH_LIST);
    const bool was_everywhere = ph_db_set_everywhere(true);
    int result = read_rows(catalog, err);
    (void)ph_db_set_everywhere(was_everywhere);
    result = result == PH_OK ? settle_and_visit(catalog, each, ctx, err) : result;
    for (size_t i = 0; result == PH_OK && i < catalog->entries.count; i++) {
        const struct ph_catalog_entry *entry = &catalog->entries.items[i];
        const struct ph_bytes name = entry->closed_name.len > 0 ? entry->closed_name : PH_BYTES("Deleted");
        if (entry->closed_s != 0) {
            result = each(&(struct ph_mailbox_row){entry->id, user, name, entry->closed_uid_validity}, ctx);
        }
    }
    release(catalog);
    return result;
}

int ph_catalog_settle(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_uuid *suspect,
                      struct ph_error *err)
{
    if (!mailboxes->caps.has_catalog) {
        return PH_OK;
    }
    struct ph_catalog *catalog = begin(mailboxes, user, PH_STMT_MAILBOX_PATH_LIST);
    catalog->suspect = suspect;
    return ph_catalog_end(&catalog, read_rows(catalog, err), NULL, NULL, err);
}

int ph_catalog_verify(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row, struct ph_error *err)
{
    if (!mailboxes->caps.has_catalog || mailboxes->caps.has_james_names) {
        return PH_OK;
    }
    struct ph_mailbox_row own = {.id = row->id};
    PH_LOCAL_ARENA(arena);
    const int result = ph_store_mailbox_get_by_id(mailboxes->db, &arena, &own, err);
    if (result == PH_ENOTFOUND ||
        (result == PH_OK && (!ph_id_eq(own.user, row->user) || !ph_bytes_eq(own.name, row->name)))) {
        PH_TRY(ph_catalog_settle(mailboxes, row->user, &row->id, err));
        return 1;
    }
    return result;
}
