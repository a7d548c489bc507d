/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Gives mailboxes to the ids of their owners. A mailbox keeps its id, so the rows of its messages, its UIDs and its ACL stay as they are.
 * Catalogs were stored by id already. The change log and the stored counts are dropped, and begin again.
 *
 * A mailbox gets its new path before it loses the old one, so a repeated run finds its id under both owners.
 * On Cassandra, a late write could leave a mailbox under an address that its account had given up. The catalogs tell whose it is.
 */
#include <stdlib.h>

#include "account/record_rows.h"
#include "account/records.h"
#include "admin/core/operations.h"
#include "base/array.h"
#include "base/local.h"
#include "db/cluster.h"
#include "db/statement_ids.h"
#include "mailbox/caps.h"
#include "mailbox/changes/log.h"
#include "mailbox/counts/counts.h"
#include "mailbox/hidden.h"
#include "mailbox/owner.h"
#include "mailbox/replica.h"
#include "mailbox/tree/catalog.h"
#include "store/cluster/deletion.h"
#include "store/cluster/walk.h"
#include "store/mailbox/annotation.h"
#include "upgrade/ids/table.h"

#define READER_PREFIX "/of/"

enum { PLAN_ENTRIES_MAX = 64, REMOVAL_MARK_SECONDS = 60 * 86400 };

static const char *const suffixes[] = {"", PH_HIDDEN_VAULT, PH_HIDDEN_UPLOADS};
enum { SUFFIX_COUNT = sizeof suffixes / sizeof suffixes[0] };

struct converting {
    const struct ph_upgrade_ids *ids;
    struct ph_db *db;
    struct ph_mailboxes *mailboxes;
    bool has_catalog;
    struct ph_error *err;
};

struct rows {
    struct ph_arena *arena;
    PH_ARRAY(struct ph_mailbox_row) list;
};

static void rows_fini(struct rows *rows)
{
    ph_array_fini(&rows->list);
}

static int apply(const struct converting *c, struct ph_plan *plan)
{
    plan->is_everywhere = ph_db_may_lag(c->db);
    const int result = plan->count > 0 ? ph_db_apply(c->db, plan, c->err) : PH_OK;
    ph_plan_init(plan, plan->arena);
    return result;
}

static int apply_if_full(const struct converting *c, struct ph_plan *plan)
{
    return plan->count >= PLAN_ENTRIES_MAX ? apply(c, plan) : PH_OK;
}

/* ---- Owners. Each of these functions keeps the suffix of a hidden user ---- */

static struct ph_id with_suffix_of(struct ph_id owner, struct ph_bytes account, struct ph_arena *arena)
{
    return ph_hidden_user(ph_id_stored(account), ph_arena_strdup(arena, ph_hidden_suffix(owner)), arena);
}

static struct ph_id converted(const struct ph_upgrade_ids *ids, struct ph_id owner, struct ph_arena *arena)
{
    return with_suffix_of(owner, ph_upgrade_id_text(ids, ph_hidden_account(owner).text, arena), arena);
}

static bool is_changed(const struct converting *c, struct ph_id owner)
{
    PH_LOCAL_ARENA(arena);
    return !ph_id_eq(converted(c->ids, owner, &arena), owner);
}

/* Returns what OWNER will be after both passes. */
static struct ph_id final_form(const struct converting *c, struct ph_id owner, struct ph_arena *arena)
{
    struct ph_upgrade_ids second = *c->ids;
    second.is_first_pass = false;
    return converted(&second, converted(c->ids, owner, arena), arena);
}

/* Returns the first pass's form of the account ID, which once had the address of OWNER. If it has ended, no account has the result. */
static struct ph_id first_form(const struct converting *c, struct ph_id owner, struct ph_id id,
                               struct ph_arena *arena)
{
    if (ph_id_is_current(c->ids->states, id)) {
        return converted(c->ids, with_suffix_of(owner, ph_id_address(c->ids->states, id), arena), arena);
    }
    return with_suffix_of(owner, ph_hidden_user(ph_hidden_account(owner), "#0", arena).text, arena);
}

/* Finds who gets the mailboxes of OWNER. Those under an address that a rename has left without a user are the renamed account's. */
static struct ph_id target_of(const struct converting *c, struct ph_id owner, struct ph_arena *arena)
{
    struct ph_account_states *states = c->ids->states;
    const struct ph_id previous = ph_address_row(states, ph_hidden_account(owner).text).previous;
    const bool is_joining = c->ids->is_first_pass && ph_id_is_current(states, previous) &&
                            !ph_id_is_current(states, ph_hidden_account(final_form(c, owner, arena)));
    return is_joining ? first_form(c, owner, previous, arena) : converted(c->ids, owner, arena);
}

/* Returns 1 if the catalog of USER has the mailbox ID. */
static int is_in_catalog(const struct converting *c, struct ph_id user, const struct ph_uuid *id)
{
    struct ph_catalog_owner owner;
    PH_TRY(ph_catalog_find_owner(c->mailboxes, &(struct ph_mailbox_row){.id = *id, .user = user}, &owner,
                                 c->err));
    return owner.is_listed || owner.is_closed ? 1 : 0;
}

/* Searches the catalogs of all that had the address in ROW, the present holder's first. *OUT_OWNER is not set if none has ROW. */
static int find_in_catalogs(const struct converting *c, const struct ph_mailbox_row *row,
                            struct ph_arena *arena, struct ph_id *out_owner)
{
    struct ph_bytes rest = ph_upgrade_state(c->ids, PH_OLD_HOLDERS, ph_hidden_account(row->user).text, arena);
    int result = is_in_catalog(c, final_form(c, row->user, arena), &row->id);
    *out_owner = result == 1 ? converted(c->ids, row->user, arena) : PH_NO_ID;
    while (result >= 0 && !ph_id_is_set(*out_owner) && rest.len > 0) {
        const struct ph_bytes line = ph_bytes_first(rest, ph_bytes_find(rest, '\n'));
        const struct ph_bytes key = ph_bytes_from(line, ph_bytes_find(line, ' ') + 1);
        rest = ph_bytes_from(rest, line.len + 1);
        result = key.len == 0 ? 0 : is_in_catalog(c, with_suffix_of(row->user, key, arena), &row->id);
        *out_owner = result == 1 ? first_form(c, row->user, ph_id_stored(key), arena) : PH_NO_ID;
    }
    return result < 0 ? result : PH_OK;
}

/* ---- Paths ---- */

static int add_row(const struct ph_mailbox_row *row, void *ctx)
{
    struct rows *rows = ctx;
    ph_array_push(&rows->list,
                  (struct ph_mailbox_row){row->id, ph_id_copy(rows->arena, row->user),
                                          ph_arena_bytes(rows->arena, row->name), row->uid_validity});
    return PH_OK;
}

/* A mailbox's own row, on Cassandra. Its user is not set if there is none. */
struct own_row {
    struct ph_mailbox_row row;
    uint64_t written_us;
};

static int read_own(const struct converting *c, const struct ph_uuid *id, struct ph_arena *arena,
                    struct own_row *out_own)
{
    struct ph_error cause = {0};
    *out_own = (struct own_row){.row.id = *id};
    const int result = ph_store_mailbox_get_dated(c->db, arena, &out_own->row, &out_own->written_us, &cause);
    out_own->row.user = result == PH_OK ? out_own->row.user : PH_NO_ID;
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK : ph_fail(c->err, result, "%s", cause.text);
}

/* Returns 1 if the path OLD leads to a mailbox that is not TO's. */
static int is_foreign(const struct converting *c, const struct ph_mailbox_row *old, const struct own_row *own,
                      struct ph_id to, struct ph_arena *arena)
{
    struct ph_id owner;
    PH_TRY(find_in_catalogs(c, old, arena, &owner));
    if (ph_id_is_set(owner)) {
        return ph_id_eq(owner, to) ? 0 : 1;
    }
    const struct ph_id account = final_form(c, to, arena);
    if (ph_id_is_set(own->row.user)) {
        return ph_id_eq(own->row.user, old->user) || ph_id_eq(final_form(c, own->row.user, arena), account)
                   ? 0
                   : 1;
    }
    const struct ph_uuid inbox = ph_replica_inbox_id(c->mailboxes, account);
    return ph_uuid_eq(&inbox, &old->id) ? 0 : ph_catalog_was_removed(c->mailboxes, &old->id, c->err);
}

/* Adds ROW to MOVED, the paths of its user, unless they have its mailbox. A name that is taken gets a suffix. Reports whether it did. */
static bool add_path(struct rows *moved, struct ph_mailbox_row *row)
{
    bool is_taken = false;
    for (size_t i = 0; i < moved->list.count; i++) {
        if (ph_uuid_eq(&moved->list.items[i].id, &row->id)) {
            *row = moved->list.items[i];
            return false;
        }
        is_taken = is_taken || ph_bytes_eq(moved->list.items[i].name, row->name);
    }
    row->name = is_taken ? ph_catalog_spare_name(row->name, &row->id, moved->arena) : row->name;
    ph_array_push(&moved->list, *row);
    return true;
}

/* An own row is the truth about the name, so it keeps its name and nearly its date. A foreign one is converted later. */
static int plan_move(const struct converting *c, const struct ph_mailbox_row *old, struct ph_id to,
                     struct rows *moved, struct ph_plan *plan)
{
    struct own_row own = {0};
    PH_TRY(c->has_catalog ? read_own(c, &old->id, plan->arena, &own) : PH_OK);
    const int foreign =
        c->has_catalog && c->ids->is_first_pass ? is_foreign(c, old, &own, to, plan->arena) : 0;
    PH_TRY(foreign == 1 ? PH_OK : foreign);
    if (foreign == 0) {
        struct ph_mailbox_row row = {old->id, to, old->name, old->uid_validity};
        const bool is_new = add_path(moved, &row);
        if (!ph_id_is_set(own.row.user)) {
            ph_store_mailbox_set_owner(plan, &row, is_new);
        } else {
            own.row.user = to;
            own.row.name = is_new && !ph_bytes_eq(row.name, old->name) ? row.name : own.row.name;
            ph_store_mailbox_set_by_id_at(plan, &own.row, own.written_us + 1);
            if (is_new) {
                ph_store_mailbox_add_name(plan, &row);
            }
        }
    }
    ph_store_mailbox_remove_name(plan, old);
    return PH_OK;
}

static int move_paths(const struct converting *c, struct ph_id from, struct ph_id to)
{
    PH_LOCAL_ARENA(arena);
    PH_LOCAL(rows_fini) struct rows old = {.arena = &arena};
    PH_LOCAL(rows_fini) struct rows moved = {.arena = &arena};
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    PH_TRY(ph_store_mailbox_list(c->db, from, add_row, &old, c->err));
    PH_TRY(old.list.count > 0 ? ph_store_mailbox_list(c->db, to, add_row, &moved, c->err) : PH_OK);
    for (size_t i = 0; i < old.list.count; i++) {
        PH_TRY(plan_move(c, &old.list.items[i], to, &moved, &plan));
        PH_TRY(apply_if_full(c, &plan));
    }
    return apply(c, &plan);
}

/* The mailboxes that join a renamed account come last, so that its own keep their names. */
static int move_all_paths(const struct converting *c, bool are_joining)
{
    for (size_t i = 0; i < c->ids->move_count * SUFFIX_COUNT; i++) {
        PH_LOCAL_ARENA(arena);
        const struct ph_id from =
            ph_hidden_user(c->ids->moves[i / SUFFIX_COUNT].from, suffixes[i % SUFFIX_COUNT], &arena);
        const struct ph_id to = target_of(c, from, &arena);
        if (ph_id_eq(to, converted(c->ids, from, &arena)) != are_joining) {
            PH_TRY(move_paths(c, from, to));
        }
    }
    return PH_OK;
}

/* ---- Own rows without a path, on Cassandra ---- */

/* The record of a deletion cannot be rewritten, and its owner counts if the mailbox has no own row. So such a mailbox gets one. */
static int anchor_deletion(const struct converting *c, const struct ph_deletion *found)
{
    PH_LOCAL_ARENA(arena);
    PH_LOCAL(ph_deletions_fini) struct ph_deletions records = {0};
    struct own_row own;
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    PH_TRY(read_own(c, &found->mailbox, &arena, &own));
    PH_TRY(ph_store_deletion_get(c->db, &found->mailbox, &found->id, &records, c->err));
    if (!ph_id_is_set(own.row.user) && records.list.count > 0 && is_changed(c, records.list.items[0].owner)) {
        const struct ph_deletion *record = &records.list.items[0];
        const uint64_t time_us = ph_uuid_unix_us(&record->id);
        const struct ph_mailbox_row row = {record->mailbox, record->owner, record->name,
                                           (uint32_t)(time_us / 1000000)};
        ph_store_mailbox_set_by_id_at(&plan, &row, time_us);
    }
    return apply(c, &plan);
}

static int anchor_deletions(const struct converting *c)
{
    PH_LOCAL(ph_deletions_fini) struct ph_deletions all = {0};
    PH_TRY(ph_store_has_deletions(c->db) ? ph_store_deletion_walk(c->db, &all, c->err) : PH_OK);
    for (size_t i = 0; i < all.list.count; i++) {
        PH_TRY(all.list.items[i].state == PH_DELETION_NEEDS_VAULT ? anchor_deletion(c, &all.list.items[i])
                                                                  : PH_OK);
    }
    return PH_OK;
}

/* A mailbox that no catalog has belongs to the holder of the address when its row was written. */
static int find_owner(const struct converting *c, const struct own_row *own, struct ph_arena *arena,
                      struct ph_id *out_owner)
{
    const struct ph_id user = own->row.user;
    const struct ph_bytes address = ph_hidden_account(user).text;
    PH_TRY(find_in_catalogs(c, &own->row, arena, out_owner));
    if (ph_id_is_set(*out_owner)) {
        return PH_OK;
    }
    const struct ph_id holder = ph_upgrade_holder_at(c->ids, address, own->written_us, arena);
    *out_owner = ph_id_eq(holder, ph_id_of(c->ids->states, address)) ? target_of(c, user, arena)
                                                                     : first_form(c, user, holder, arena);
    return PH_OK;
}

static int convert_own_row(const struct converting *c, const struct ph_uuid *id)
{
    PH_LOCAL_ARENA(arena);
    struct own_row own;
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    PH_TRY(read_own(c, id, &arena, &own));
    if (!ph_id_is_set(own.row.user) || !is_changed(c, own.row.user)) {
        return PH_OK;
    }
    struct ph_id owner = converted(c->ids, own.row.user, &arena);
    PH_TRY(c->ids->is_first_pass ? find_owner(c, &own, &arena, &owner) : PH_OK);
    own.row.user = owner;
    ph_store_mailbox_set_by_id_at(&plan, &own.row, own.written_us + 1);
    return apply(c, &plan);
}

struct search {
    const struct converting *converting;
    PH_ARRAY(struct ph_uuid) found;
};

static int note_own_row(const struct ph_mailbox_row *row, int64_t token, void *ctx, struct ph_error *err)
{
    struct search *search = ctx;
    (void)token;
    (void)err;
    if (is_changed(search->converting, row->user)) {
        ph_array_push(&search->found, row->id);
    }
    return PH_OK;
}

static int convert_own_rows(const struct converting *c)
{
    struct search search = {.converting = c};
    int result = ph_store_mailbox_walk(c->db, PH_WALK_START, note_own_row, &search, c->err);
    for (size_t i = 0; result == PH_OK && i < search.found.count; i++) {
        result = convert_own_row(c, &search.found.items[i]);
    }
    ph_array_fini(&search.found);
    return result;
}

/* ---- The marks of mailboxes that were removed with their user, on Cassandra ---- */

struct marks {
    const struct converting *converting;
    struct ph_arena *arena;
    PH_ARRAY(struct ph_record_entry) list;
};

static int note_mark(const struct ph_record_entry *entry, void *ctx)
{
    struct marks *marks = ctx;
    const struct ph_id user = ph_id_stored(entry->value);
    if (ph_bytes_eq(ph_bytes_from(entry->key, 1 + PH_UUID_TEXT_LEN), PH_BYTES("/removed")) &&
        is_changed(marks->converting, user)) {
        ph_array_push(&marks->list,
                      (struct ph_record_entry){ph_arena_bytes(marks->arena, entry->key),
                                               converted(marks->converting->ids, user, marks->arena).text});
    }
    return PH_OK;
}

/* A mark passes to the address's present holder, whose INBOX may have the marked id (ph_catalog_is_reused_inbox). */
static int convert_marks(const struct converting *c)
{
    PH_LOCAL_ARENA(arena);
    struct marks marks = {.converting = c, .arena = &arena};
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    int result =
        ph_records_list(c->db, PH_RECORD_UNLISTED, PH_NO_ID, PH_BYTES("#"), note_mark, &marks, c->err);
    for (size_t i = 0; result == PH_OK && i < marks.list.count; i++) {
        ph_record_put_expiring(c->db, &plan, PH_RECORD_UNLISTED, PH_NO_ID, &marks.list.items[i],
                               REMOVAL_MARK_SECONDS);
        result = apply_if_full(c, &plan);
    }
    ph_array_fini(&marks.list);
    return result == PH_OK ? apply(c, &plan) : result;
}

/* ---- Private METADATA on the mailboxes of others. Its keys have a hash of the reader ---- */

struct reader {
    struct ph_uuid from; /* first, for ph_compare_ids */
    struct ph_uuid to;
};

struct private_entries {
    struct ph_uuid mailbox;
    const struct reader *reader;
};

struct private_search {
    const struct reader *readers; /* one for each move, sorted */
    PH_ARRAY(struct private_entries) found;
};

static void private_search_fini(struct private_search *search)
{
    ph_array_fini(&search->found);
}

static void note_private(const struct converting *c, struct private_search *search,
                         const struct ph_uuid *mailbox, struct ph_bytes key)
{
    struct ph_uuid id;
    if (!ph_bytes_starts(key, PH_BYTES(READER_PREFIX)) ||
        ph_uuid_parse(ph_bytes_first(ph_bytes_from(key, sizeof READER_PREFIX - 1), PH_UUID_TEXT_LEN), &id) !=
            PH_OK) {
        return;
    }
    const struct reader *reader =
        bsearch(&id, search->readers, c->ids->move_count, sizeof *reader, ph_compare_ids);
    const struct private_entries *last =
        search->found.count == 0 ? NULL : &search->found.items[search->found.count - 1];
    if (reader != NULL && (last == NULL || last->reader != reader || !ph_uuid_eq(&last->mailbox, mailbox))) {
        ph_array_push(&search->found, (struct private_entries){*mailbox, reader});
    }
}

/* Releases up to 0.3.0 kept no list of these entries. One whose value cannot be decrypted is skipped. */
static int find_private(const struct converting *c, struct private_search *search)
{
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    PH_TRY(ph_db_query_values(c->db, PH_STMT_MIGRATE_ANNOTATIONS, NULL, 0, &rows, c->err));
    for (int result; (result = ph_rows_next(rows, c->err)) != 0;) {
        struct ph_uuid mailbox;
        struct ph_bytes key = {0};
        if (result < 0 && (result != PH_ECORRUPT || !ph_row_bytes(rows, 1, &key))) {
            return result;
        }
        if (result == 1 && ph_row_uuid(rows, 0, &mailbox) && ph_row_bytes(rows, 1, &key)) {
            note_private(c, search, &mailbox, key);
        }
    }
    return PH_OK;
}

struct private_copy {
    struct ph_plan plan;
    const struct ph_uuid *mailbox;
    struct ph_bytes prefix;
};

static struct ph_bytes prefix_of(const struct ph_uuid *reader, struct ph_arena *arena)
{
    char text[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(reader, text);
    return ph_bytes_str(ph_arena_printf(arena, READER_PREFIX "%s", text));
}

static int copy_private(const struct ph_annotation *entry, void *ctx)
{
    struct private_copy *copy = ctx;
    struct ph_arena *arena = copy->plan.arena;
    const char *key = ph_arena_printf(arena, "%s%s", ph_arena_strdup(arena, copy->prefix),
                                      ph_arena_strdup(arena, ph_bytes_from(entry->key, copy->prefix.len)));
    const struct ph_bytes value = entry->value.len == 0 ? PH_BYTES("") : ph_arena_bytes(arena, entry->value);
    ph_store_annotation_put(&copy->plan, copy->mailbox, &(struct ph_annotation){ph_bytes_str(key), value});
    return PH_OK;
}

static int move_private(const struct converting *c, const struct private_entries *entries)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_annotation_range old = {entries->mailbox, prefix_of(&entries->reader->from, &arena)};
    struct private_copy copy = {.mailbox = &entries->mailbox,
                                .prefix = prefix_of(&entries->reader->to, &arena)};
    ph_plan_init(&copy.plan, &arena);
    PH_TRY(ph_store_annotation_list(c->db, &old.id, old.prefix, copy_private, &copy, c->err));
    PH_TRY(apply(c, &copy.plan));
    return ph_store_annotation_clear(c->db, old, c->err);
}

static int move_all_private(const struct converting *c)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_upgrade_move *moves = c->ids->moves;
    struct reader *readers = ph_arena_alloc(&arena, c->ids->move_count * sizeof *readers);
    for (size_t i = 0; i < c->ids->move_count; i++) {
        readers[i] = (struct reader){ph_record_reader_id(moves[i].from), ph_record_reader_id(moves[i].to)};
    }
    qsort(readers, c->ids->move_count, sizeof *readers, ph_compare_ids);
    PH_LOCAL(private_search_fini) struct private_search search = {.readers = readers};
    PH_TRY(find_private(c, &search));
    for (size_t i = 0; i < search.found.count; i++) {
        PH_TRY(move_private(c, &search.found.items[i]));
    }
    return PH_OK;
}

/* ---- Derived data ---- */

/* The log of an address must not become that of the id with the same text. Hidden users have no log, and need no notes. */
static int drop_derived(const struct converting *c, const struct ph_upgrade_move *move)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    const struct ph_id to = target_of(c, move->from, &arena);
    ph_plan_init(&plan, &arena);
    ph_change_log_remove(c->mailboxes, move->from, &plan);
    for (size_t i = 0; i < SUFFIX_COUNT; i++) {
        const struct ph_id owner = ph_hidden_user(move->from, suffixes[i], &arena);
        ph_counts_forget_user(c->mailboxes, owner, &plan);
        if (ph_hidden_is(owner)) {
            ph_records_remove(&plan, PH_RECORD_USES, owner);
        }
    }
    PH_TRY(apply(c, &plan));
    return ph_id_is_current(c->ids->states, to) ? ph_change_log_reset(c->mailboxes, to, c->err) : PH_OK;
}

static int convert(const struct converting *c)
{
    const struct ph_upgrade_ids *ids = c->ids;
    for (size_t i = 0; ids->is_first_pass && i < ids->move_count; i++) {
        PH_TRY(ph_change_log_settle(c->mailboxes, ids->moves[i].from, c->err));
    }
    PH_TRY(move_all_paths(c, false));
    PH_TRY(move_all_paths(c, true));
    if (c->has_catalog) {
        PH_TRY(ids->is_first_pass ? anchor_deletions(c) : PH_OK);
        PH_TRY(convert_own_rows(c));
        PH_TRY(convert_marks(c));
    }
    ph_mailboxes_forget_all(c->mailboxes);
    for (size_t i = 0; i < ids->move_count; i++) {
        PH_TRY(drop_derived(c, &ids->moves[i]));
    }
    return move_all_private(c);
}

int ph_upgrade_ids_of_mailboxes(const struct ph_upgrade_ids *ids, struct ph_error *err)
{
    const struct ph_admin *admin = ids->upgrade->admin;
    if (ids->move_count == 0) {
        return PH_OK;
    }
    const bool was_everywhere = ph_db_set_everywhere(true);
    const int result = convert(&(struct converting){ids, admin->db, admin->mailboxes,
                                                    ph_mailboxes_caps(admin->mailboxes)->has_catalog, err});
    (void)ph_db_set_everywhere(was_everywhere);
    return result;
}
