/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The order of the reads matters. The maildrop comes before the primary rows, so a deletion record that has removed it is seen.
 * A primary row that decides about a removal or about flags is read again after the listings.
 */
#include <stdlib.h>

#include "account/records.h"
#include "base/local.h"
#include "mailbox/acl/rights.h"
#include "mailbox/cluster/backend.h"
#include "mailbox/cluster/reconcile-private.h"
#include "mailbox/message/flag_words.h"
#include "mailbox/message/unfinished.h"
#include "mailbox/tree/catalog.h"
#include "store/cluster/pop3_floor.h"
#include "store/mailbox/path.h"
#include "store/message/pop3_metadata.h"

struct maildrop_row {
    bool exists;
    uint64_t size;
};

struct reading {
    struct ph_reconcile_round *round;
    const struct ph_uuid *mailbox;
    struct maildrop_row *maildrop; /* of each id, followed by those of pop3late */
    struct ph_reconcile_row *row;  /* whose listing is being read */
    size_t *keyed;                 /* the positions of the rows whose listings are read */
};

static bool has_flag(const struct ph_reconcile_round *round, unsigned flag)
{
    return (round->suspects->flags & flag) != 0;
}

/* Returns the position of ID among the round's, or their count. */
static size_t find_id(const struct ph_reconcile_round *round, const struct ph_uuid *id)
{
    const struct ph_uuid *found = bsearch(id, round->ids.items, round->ids.count, sizeof *id, ph_compare_ids);
    return found == NULL ? round->ids.count : (size_t)(found - round->ids.items);
}

/* KEY 0 stands for any. */
static struct ph_reconcile_row *find_row(const struct ph_reconcile_round *round, const struct ph_uuid *id,
                                         uint64_t key)
{
    for (size_t i = 0; i < round->rows.count; i++) {
        struct ph_reconcile_row *row = &round->rows.items[i];
        if ((key == 0 || row->key == key) && ph_uuid_eq(&row->id, id)) {
            return row;
        }
    }
    return NULL;
}

/* ---- The rows ---- */

static int take_maildrop_row(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct maildrop_row *row = &((struct reading *)ctx)->maildrop[index];
    const int result = ph_store_pop3_size_take(rows, &row->size, err);
    row->exists = result == 1;
    return result < 0 ? result : PH_OK;
}

static int read_maildrop(struct reading *r, struct ph_error *err)
{
    struct ph_reconcile_round *round = r->round;
    const size_t count = round->ids.count;
    const bool wants_late =
        round->mailboxes->caps.has_floors && (round->mode.is_everywhere || round->mode.overrides);
    const size_t total = wants_late ? 2 * count : count;
    struct ph_db_read *reads = ph_arena_alloc(&round->arena, total * sizeof *reads);
    struct ph_value *params = ph_arena_alloc(&round->arena, 2 * total * sizeof *params);
    r->maildrop = ph_arena_zalloc(&round->arena, 2 * count * sizeof *r->maildrop);
    for (size_t i = 0; i < total; i++) {
        reads[i] =
            ph_store_pop3_size_read(i >= count, r->mailbox, &round->ids.items[i % count], &params[2 * i]);
    }
    return ph_db_query_each(round->mailboxes->db, reads, total, NULL, take_maildrop_row, r, err);
}

static int take_primary_row(size_t index, const struct ph_message_state *state, void *ctx)
{
    struct reading *r = ctx;
    if (ph_uuid_eq(&state->row.mailbox_id, r->mailbox)) {
        ph_array_push(&r->round->rows,
                      (struct ph_reconcile_row){r->round->ids.items[index], state->row.uid, *state});
    }
    return PH_OK;
}

static void add_row(struct ph_reconcile_round *round, const struct ph_uuid *id, uint64_t key)
{
    if (find_row(round, id, key) == NULL) {
        /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): an array with rows has items */
        ph_array_push(&round->rows, (struct ph_reconcile_row){*id, key});
    }
}

static int take_searched(const struct ph_message_viewed *listed, void *ctx, struct ph_error *err)
{
    struct ph_reconcile_round *round = ctx;
    (void)err;
    if (find_id(round, &listed->message_id) < round->ids.count) {
        add_row(round, &listed->message_id, listed->uid);
    }
    return PH_OK;
}

/* Adds the keys that have no primary row. Only that row has the key, so without both the listing must be searched. */
static int add_other_keys(const struct reading *r, struct ph_error *err)
{
    struct ph_reconcile_round *round = r->round;
    bool needs_search = false;
    for (size_t i = 0; i < round->taken.count; i++) {
        const struct ph_reconcile_taken *taken = &round->taken.items[i];
        if (taken->key != 0 && find_id(round, &taken->id) < round->ids.count) {
            add_row(round, &taken->id, taken->key);
        }
    }
    for (size_t i = 0; i < round->suspects->count; i++) {
        const struct ph_suspect *suspect = &round->suspects->list[i];
        const size_t at = find_id(round, &suspect->id);
        if (at < round->ids.count) {
            needs_search |= suspect->key == 0 && find_row(round, &suspect->id, 0) == NULL &&
                            (r->maildrop[at].exists || round->mode.is_everywhere);
            add_row(round, &suspect->id, suspect->key);
        }
    }
    return needs_search && round->number == 0 && has_flag(round, PH_RECONCILE_SEARCH)
               ? ph_store_message_view(round->mailboxes->db, r->mailbox, 0, take_searched, round, err)
               : PH_OK;
}

static int take_listed(const struct ph_message_viewed *listed, void *ctx, struct ph_error *err)
{
    const struct reading *r = ctx;
    (void)err;
    r->row->listed = *listed;
    r->row->listed.keywords = ph_arena_bytes(&r->round->arena, listed->keywords);
    r->row->facts.is_listed = ph_uuid_eq(&listed->message_id, &r->row->id);
    r->row->facts.is_key_taken = !r->row->facts.is_listed;
    return PH_OK;
}

static int take_listing(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct reading *r = ctx;
    r->row = &r->round->rows.items[r->keyed[index]];
    return ph_store_message_view_take(rows, take_listed, r, err);
}

static int read_listings(struct reading *r, struct ph_error *err)
{
    struct ph_reconcile_round *round = r->round;
    struct ph_db_read *reads = ph_arena_alloc(&round->arena, round->rows.count * sizeof *reads);
    size_t count = 0;
    r->keyed = ph_arena_alloc(&round->arena, round->rows.count * sizeof *r->keyed);
    for (size_t i = 0; i < round->rows.count; i++) {
        const uint64_t key = round->rows.items[i].key;
        if (key != 0) {
            struct ph_value *params = ph_arena_alloc(&round->arena, 3 * sizeof *params);
            reads[count] = ph_store_message_view_read(r->mailbox, params);
            params[1] = ph_i64((int64_t)key - 1); /* the range of keys */
            params[2] = ph_i64((int64_t)key);
            r->keyed[count++] = i;
        }
    }
    return count == 0 ? PH_OK
                      : ph_db_query_each(round->mailboxes->db, reads, count, NULL, take_listing, r, err);
}

/* ---- The facts ---- */

struct ph_flag_change ph_reconcile_flag_change(const struct ph_reconcile_row *row, struct ph_arena *arena)
{
    struct ph_flag_change change;
    ph_flag_change_find(arena, PH_FLAGS_REPLACE, row->state.kept.flags, row->state.kept.keywords,
                        PH_RIGHTS_ALL, row->listed.flags, row->listed.keywords, &change);
    return change;
}

/* Of two rows that both lack their listing, the lower stays longer. Rows that were added further apart are two copies that a user made
 * with James. */
static void find_twins(const struct ph_reconcile_round *round, struct ph_reconcile_row *row)
{
    const struct ph_mailbox_caps *caps = &round->mailboxes->caps;
    row->facts.has_twin = row->facts.is_spare = false;
    for (size_t i = 0; i < round->rows.count; i++) {
        const struct ph_reconcile_row *other = &round->rows.items[i];
        if (other != row && other->state.exists && ph_uuid_eq(&other->id, &row->id)) {
            row->facts.has_twin |= !row->state.exists || other->facts.is_listed || other->key < row->key;
            row->facts.is_spare |= row->state.exists && caps->has_conditional_copies &&
                                   !caps->has_james_names && other->facts.is_listed &&
                                   other->key < row->key &&
                                   llabs(other->state.row.save_date_ms - row->state.row.save_date_ms) <=
                                       PH_UNFINISHED_LATE_WRITE_MS;
        }
    }
}

static void compare_rows(struct ph_reconcile_round *round, struct ph_reconcile_row *row)
{
    struct ph_message_state *state = &row->state;
    struct ph_listing_facts *facts = &row->facts;
    /* In profile deferred, readers assign the listing's MODSEQ. */
    state->has_modseq = state->has_modseq && !round->mailboxes->caps.assigns_uids_on_read;
    const struct ph_flag_change change = ph_reconcile_flag_change(row, &round->arena);
    facts->exists = state->exists;
    facts->has_content = state->row.has_full_content_octets;
    facts->has_key = state->row.has_uid;
    facts->has_timestamp = state->row.written_us != 0;
    facts->flags_differ =
        !ph_flag_change_is_empty(&change) || (state->has_modseq && state->row.modseq != row->listed.modseq);
    facts->is_newer = state->has_modseq && state->row.modseq > row->listed.modseq;
    facts->size_differs = facts->has_content && state->row.full_content_octets != row->maildrop_size;
    /* A row that was added after the expunge began may be in flight. */
    facts->is_expunging = state->row.save_date_ms < (int64_t)(round->suspects->expunged_us / 1000);
    find_twins(round, row);
}

static void add_known_facts(const struct reading *r, struct ph_reconcile_row *row)
{
    const struct ph_reconcile_round *round = r->round;
    const size_t at = find_id(round, &row->id);
    row->facts.is_in_maildrop = r->maildrop[at].exists;
    row->facts.is_late = r->maildrop[round->ids.count + at].exists;
    row->maildrop_size = r->maildrop[at].size;
    for (size_t i = 0; i < round->taken.count; i++) {
        const struct ph_reconcile_taken *taken = &round->taken.items[i];
        row->facts.taken |= taken->key == row->key && ph_uuid_eq(&taken->id, &row->id) ? taken->steps : 0;
    }
    for (size_t i = 0; i < round->suspects->count; i++) {
        const struct ph_suspect *suspect = &round->suspects->list[i];
        if (ph_uuid_eq(&suspect->id, &row->id)) {
            row->uidl = suspect->uidl;
            row->facts.is_listing_hidden |= suspect->is_hidden && suspect->key == row->key;
        }
    }
}

/* The removal names the maildrop rows that it saw, so it keeps one that a new copy writes in the meantime. */
static int make_sure(const struct reading *r, struct ph_reconcile_row *row, struct ph_error *err)
{
    struct ph_reconcile_round *round = r->round;
    struct ph_mailboxes *mailboxes = round->mailboxes;
    struct ph_message_state any = {0};
    const bool is_stale =
        !row->state.exists && !row->facts.has_twin && (row->facts.is_in_maildrop || row->facts.is_late);
    ph_plan_init(&row->stale_removal, &round->arena);
    if (is_stale) {
        PH_TRY(ph_cluster_plan_stale_removal(mailboxes, r->mailbox, &row->id, mailboxes->caps.has_floors,
                                             &row->stale_removal, err));
        PH_TRY(ph_store_message_state_get_sure(mailboxes->db, r->mailbox, &row->id, NULL, 1, &round->arena,
                                               &any, err));
    }
    if (row->key != 0 && (!is_stale || any.exists)) {
        PH_TRY(ph_store_message_state_get_sure(mailboxes->db, r->mailbox, &row->id, &row->key, 1,
                                               &round->arena, &row->state, err));
    }
    compare_rows(round, row);
    row->facts.has_twin |= any.exists && !row->state.exists;
    row->facts.is_sure = true;
    return PH_OK;
}

/* Sets *OUT_MARKED_US to 0 if there is no mark. */
static int read_mark(const struct reading *r, const struct ph_uuid *id, uint64_t *out_marked_us,
                     struct ph_error *err)
{
    struct ph_arena *arena = &r->round->arena;
    struct ph_bytes value = {0};
    const int result = ph_record_get(r->round->mailboxes->db, PH_RECORD_UNLISTED, PH_NO_ID,
                                     ph_reconcile_mark_key(r->mailbox, id, arena), arena, &value, err);
    if (!ph_bytes_to_u64(value, out_marked_us)) {
        *out_marked_us = 0;
    }
    return result;
}

/* A mailbox can come back with its id. An INBOX does so even without its own row: if the id of a removed account stays
 * in use, the mail that is written after the removal is its holder's. */
static int find_deleted_mailbox(const struct reading *r, struct ph_reconcile_row *row, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = r->round->mailboxes;
    struct ph_value params[1];
    const struct ph_db_read read = ph_store_mailbox_by_id_read(r->mailbox, params);
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    uint64_t marked_us;
    PH_TRY(read_mark(r, NULL, &marked_us, err));
    if (marked_us == 0) {
        return PH_OK;
    }
    PH_TRY(ph_db_query_values(mailboxes->db, read.stmt, read.params, read.param_count, &rows, err));
    int result = ph_rows_next(rows, err);
    if (result == 0 && row->state.row.written_us > marked_us) {
        result = ph_catalog_is_reused_inbox(mailboxes, r->mailbox, err);
    }
    row->facts.is_mailbox_deleted = result == 0;
    return result < 0 ? result : PH_OK;
}

/* Reads what only a primary row with a missing listing row needs. */
static int add_missing_facts(const struct reading *r, struct ph_reconcile_row *row, struct ph_error *err)
{
    const struct ph_reconcile_round *round = r->round;
    struct ph_listing_facts *facts = &row->facts;
    struct ph_error cause = {0};
    const int result = ph_message_row_complete(round->mailboxes, &row->state.row, &cause);
    if (result != PH_OK && result != PH_ENOTFOUND) {
        return ph_fail(err, result, "%s", cause.text);
    }
    facts->has_content = result == PH_OK;
    if (!facts->is_listed && (facts->taken & (PH_FIX_PROBE | PH_FIX_RESTORE)) != 0) {
        uint64_t marked_us;
        PH_TRY(read_mark(r, &row->id, &marked_us, err));
        facts->was_unlisted = marked_us != 0;
    }
    return !facts->is_listed && !facts->is_in_maildrop ? find_deleted_mailbox(r, row, err) : PH_OK;
}

static int find_missing_uidl(const struct reading *r, struct ph_reconcile_row *row, struct ph_error *err)
{
    struct ph_bytes shown = {0};
    struct ph_error cause = {0};
    const int result = ph_store_pop3_metadata_uidl(r->round->mailboxes->db, r->mailbox, &row->id,
                                                   &r->round->arena, &shown, &cause);
    row->facts.lacks_uidl = result == PH_OK && shown.len == 0;
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK : ph_fail(err, result, "%s", cause.text);
}

static int find_facts(const struct reading *r, const struct ph_pop3_floor *floor,
                      struct ph_reconcile_row *row, struct ph_error *err)
{
    struct ph_reconcile_round *round = r->round;
    struct ph_listing_facts *facts = &row->facts;
    add_known_facts(r, row);
    compare_rows(round, row);
    facts->is_below_watermark = floor != NULL && ph_pop3_floor_hides(floor, &row->id);
    /* In profile lwt, every read waits for the other datacenters anyway. */
    if ((has_flag(round, PH_RECONCILE_MAY_WAIT) || round->mode.has_consensus) &&
        (ph_listing_decide(facts, round->mode).steps & PH_FIX_ASK_ALL) != 0) {
        PH_TRY(make_sure(r, row, err));
    }
    if (facts->exists && (!facts->is_in_maildrop || (facts->has_key && !facts->is_listed))) {
        PH_TRY(add_missing_facts(r, row, err));
    }
    return facts->exists && facts->is_in_maildrop && row->uidl.len > 0 ? find_missing_uidl(r, row, err)
                                                                       : PH_OK;
}

static int read_all(struct reading *r, struct ph_error *err)
{
    struct ph_reconcile_round *round = r->round;
    struct ph_db *db = round->mailboxes->db;
    struct ph_pop3_floor floor;
    const bool wants_floor = round->mode.overrides && round->mailboxes->caps.has_floors;
    PH_TRY(wants_floor ? ph_store_pop3_floor_get(db, r->mailbox, &round->arena, &floor, err) : PH_OK);
    PH_TRY(read_maildrop(r, err));
    PH_TRY(ph_store_message_state_everywhere(db, round->ids.items, round->ids.count, &round->arena,
                                             take_primary_row, r, err));
    PH_TRY(add_other_keys(r, err));
    PH_TRY(read_listings(r, err));
    for (size_t i = 0; i < round->rows.count; i++) {
        PH_TRY(find_facts(r, wants_floor ? &floor : NULL, &round->rows.items[i], err));
    }
    return PH_OK;
}

int ph_reconcile_read(struct ph_reconcile_round *round, struct ph_error *err)
{
    const bool was_everywhere = ph_db_set_everywhere(round->mode.is_everywhere);
    const int result = read_all(&(struct reading){round, &round->suspects->mailbox}, err);
    (void)ph_db_set_everywhere(was_everywhere);
    return result;
}
