/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes the listings of a mailbox agree with the primary rows of some messages, after a write of them was interrupted
 * (mailbox/message/unfinished.h). The write may still be running or replicating, so every step is safe next to it:
 *
 *     Missing listing rows are written with the timestamp of the primary row. Any expunge therefore hides them.
 *     A primary row is removed only if its listing has a tombstone.
 *     Listing rows are removed only if no datacenter has their primary row.
 */
#include <stdlib.h>

#include "base/array.h"
#include "base/local.h"
#include "db/cluster.h"
#include "mailbox/acl/rights.h"
#include "mailbox/cluster/backend.h"
#include "mailbox/cluster/mend.h"
#include "mailbox/email/email_index.h"
#include "mailbox/message/expunge-private.h"
#include "mailbox/message/flag_words.h"
#include "mailbox/message/unfinished.h"
#include "store/message/id.h"
#include "store/message/pop3_metadata.h"
#include "store/message/view.h"

struct settling {
    struct ph_mailboxes *mailboxes;
    struct ph_unfinished *write;
    bool is_thorough; /* a message may be listed even if the maildrop lacks it */
    struct ph_arena arena;
    struct ph_uuid *ids;
    bool *is_in_maildrop;                   /* of each id */
    bool *has_row;                          /* of each id: some primary row */
    bool *has_key;                          /* of each id: the primary row with the item's key */
    PH_ARRAY(struct ph_message_state) rows; /* a message may have several */
    PH_ARRAY(struct ph_uuid)
    keyless; /* messages without a primary row, whose listing rows must be searched for */
    PH_ARRAY(struct ph_news_item) stale; /* listing rows without a primary row */
};

/* ---- Reading ---- */

static int note_present(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    bool *is_present = ctx;
    const int result = ph_rows_next(rows, err);
    is_present[index] = result == 1;
    return result < 0 ? result : PH_OK;
}

static int read_maildrop(struct settling *s, const struct ph_uuid *ids, size_t count, bool *out_is_present,
                         struct ph_error *err)
{
    struct ph_db_read *reads = ph_arena_alloc(&s->arena, count * sizeof *reads);
    struct ph_value *params = ph_arena_alloc(&s->arena, 2 * count * sizeof *params);
    for (size_t i = 0; i < count; i++) {
        reads[i] = ph_store_pop3_size_read(false, &s->write->mailbox, &ids[i], &params[2 * i]);
    }
    return ph_db_query_each(s->mailboxes->db, reads, count, NULL, note_present, out_is_present, err);
}

static int note_row(size_t index, const struct ph_message_state *state, void *ctx)
{
    struct settling *s = ctx;
    if (ph_uuid_eq(&state->row.mailbox_id, &s->write->mailbox)) {
        s->has_row[index] = true;
        s->has_key[index] |= state->row.uid == s->write->items[index].uid;
        ph_array_push(&s->rows, *state);
    }
    return PH_OK;
}

/* ---- Primary rows without listings ---- */

/* A row that was added after the expunge began may be in flight. */
static int complete_expunges(struct settling *s, struct ph_error *err)
{
    struct ph_message_state *rows = s->rows.items;
    size_t count = 0;
    for (size_t i = 0; i < s->rows.count; i++) {
        if (rows[i].row.save_date_ms < (int64_t)(s->write->expunged_us / 1000)) {
            const struct ph_message_state older = rows[i];
            rows[i] = rows[count];
            rows[count++] = older;
        }
    }
    return count == 0 ? PH_OK : ph_unfinished_complete(s->mailboxes, rows, count, err);
}

static void plan_late_row(struct ph_mailboxes *mailboxes, const struct ph_message_row *row,
                          struct ph_plan *plan)
{
    if (mailboxes->caps.has_floors &&
        ph_real_us(mailboxes->clock) >
            ph_uuid_unix_us(&row->message_id) + (PH_POP3_LATE_MS * UINT64_C(1000) / 2)) {
        ph_store_pop3_late_add(plan, &row->mailbox_id, &row->message_id, row->full_content_octets,
                               (struct ph_bytes){NULL, 0});
    }
}

static void plan_listings(struct ph_mailboxes *mailboxes, struct ph_message_state state, struct ph_plan *plan)
{
    const struct ph_message_row *row = &state.row;
    const struct ph_flag_change flags = {.set = state.kept.flags,
                                         .cleared = PH_FLAG_RECENT & ~state.kept.flags,
                                         .added_keywords = state.kept.keywords};
    struct ph_number_slots slots;
    state.has_modseq = state.has_modseq && !mailboxes->caps.assigns_uids_on_read;
    plan->time_us = row->written_us - 1; /* so that the flags replace those of a new row */
    ph_store_message_id_add(plan, row, &slots);
    *slots.uid = ph_i64((int64_t)row->uid);
    ph_store_message_state_project(plan, &state, &flags, row->written_us);
    ph_email_index_add(mailboxes, plan, row);
    if (mailboxes->caps.has_conditional_copies) {
        /* The row has the timestamp of Paxos, which may be below the tombstone of the message's last stay here. */
        ph_store_pop3_metadata_add_again(plan, &row->mailbox_id, &row->message_id, row->full_content_octets);
    } else {
        ph_store_pop3_metadata_add_at(plan, &row->mailbox_id, &row->message_id, row->full_content_octets,
                                      row->written_us);
    }
    plan_late_row(mailboxes, row, plan);
}

/* Removes a primary row whose listing has a tombstone, if a twin has replaced it or an expunge has also removed the maildrop row. */
static int remove_row(struct settling *s, const struct ph_message_row *row, bool is_in_maildrop,
                      struct ph_error *err)
{
    struct ph_plan plan;
    size_t twins = 0;
    ph_plan_init(&plan, &s->arena);
    for (size_t i = 0; i < s->rows.count; i++) {
        twins += s->rows.items[i].exists && ph_uuid_eq(&s->rows.items[i].row.message_id, &row->message_id);
    }
    if (twins > 1) {
        ph_store_imap_uid_remove_one(&plan, &row->message_id, &row->mailbox_id, row->uid);
        ph_plan_date_behind(plan.first, row->written_us);
    } else if (!is_in_maildrop) {
        ph_expunge_stale(s->mailboxes, &row->mailbox_id, &row->message_id,
                         &plan); /* for the row in pop3late */
        PH_TRY(ph_expunge_unlisted(s->mailboxes, row, 1, &plan, err));
    }
    return plan.count > 0 ? ph_db_apply(s->mailboxes->db, &plan, err) : PH_OK;
}

static int list_row(struct settling *s, struct ph_message_state *state, bool is_in_maildrop,
                    struct ph_error *err)
{
    const struct ph_news_item item = {.id = state->row.message_id, .uid = state->row.uid};
    struct ph_error cause = {0};
    int result = ph_message_row_complete(s->mailboxes, &state->row, &cause);
    if (result != PH_OK) {
        /* Without its content, the row belongs into no listing. The mailbox's own row may be missing: a first delivery writes it last. */
        return result == PH_ENOTFOUND ? PH_OK : ph_fail(err, result, "%s", cause.text);
    }
    struct ph_plan plan;
    bool is_hidden = false;
    ph_plan_init(&plan, &s->arena);
    plan_listings(s->mailboxes, *state, &plan);
    s->write->needs_all_datacenters = true; /* one of them may have undone the write */
    PH_TRY(ph_mend_announce(s->mailboxes, &s->write->mailbox, &item, 1, &plan, err));
    PH_TRY(ph_db_apply(s->mailboxes->db, &plan, err));
    PH_TRY(ph_mend_find_unlisted(s->mailboxes, state, 1, &is_hidden, err));
    if (is_hidden) {
        result = remove_row(s, &state->row, is_in_maildrop, err);
        state->exists = false;
    }
    return result;
}

/* Which listings each primary row has. */
struct listings {
    bool *is_in_maildrop;
    bool *is_unlisted;
};

/* Reads the maildrop first. */
static int read_listings(struct settling *s, struct listings *out, struct ph_error *err)
{
    const size_t count = s->rows.count;
    struct ph_uuid *ids = ph_arena_alloc(&s->arena, count * sizeof *ids);
    *out = (struct listings){ph_arena_zalloc(&s->arena, count), ph_arena_zalloc(&s->arena, count)};
    for (size_t i = 0; i < count; i++) {
        ids[i] = s->rows.items[i].row.message_id;
    }
    PH_TRY(read_maildrop(s, ids, count, out->is_in_maildrop, err));
    return ph_mend_find_unlisted(s->mailboxes, s->rows.items, count, out->is_unlisted, err);
}

static int list_rows(struct settling *s, struct ph_error *err)
{
    if (s->rows.count == 0) {
        return PH_OK;
    }
    struct listings found;
    PH_TRY(read_listings(s, &found, err));
    for (size_t i = 0; i < s->rows.count; i++) {
        struct ph_message_state *state = &s->rows.items[i];
        if (state->exists && state->row.has_uid && state->row.written_us != 0 &&
            (found.is_unlisted[i] || !found.is_in_maildrop[i])) {
            PH_TRY(list_row(s, state, found.is_in_maildrop[i], err));
        }
    }
    return PH_OK;
}

/* Two datacenters can each copy a message into a mailbox. Deleting one copy then removes the maildrop row and index entry of both.
 * An expunge removes its listings atomically, so a row that every datacenter still lists afterwards is the other copy. */
static int restore_maildrop(struct settling *s, struct ph_error *err)
{
    if (!s->is_thorough || s->rows.count == 0 || s->mailboxes->caps.has_conditional_copies) {
        return PH_OK;
    }
    struct ph_plan plan;
    struct listings found;
    ph_plan_init(&plan, &s->arena);
    plan.time_us = ph_db_message_time_us(s->mailboxes->db); /* so that an expunge during the reads wins */
    const bool was_everywhere = ph_db_set_everywhere(true);
    const int result = read_listings(s, &found, err);
    (void)ph_db_set_everywhere(was_everywhere);
    for (size_t i = 0; result == PH_OK && i < s->rows.count; i++) {
        const struct ph_message_row *row = &s->rows.items[i].row;
        if (s->rows.items[i].exists && row->has_full_content_octets && !found.is_in_maildrop[i] &&
            !found.is_unlisted[i]) {
            ph_store_pop3_metadata_add_at(&plan, &row->mailbox_id, &row->message_id, row->full_content_octets,
                                          plan.time_us);
            ph_email_index_add(s->mailboxes, &plan, row);
            plan_late_row(s->mailboxes, row, &plan);
        }
    }
    return result == PH_OK && plan.count > 0 ? ph_db_apply(s->mailboxes->db, &plan, err) : result;
}

/* Rows that were added further apart are two copies that a user made with James. */
static bool has_lower_twin(const struct settling *s, const struct ph_message_row *row)
{
    for (size_t i = 0; i < s->rows.count; i++) {
        const struct ph_message_row *other = &s->rows.items[i].row;
        if (s->rows.items[i].exists && other->uid < row->uid &&
            ph_uuid_eq(&other->message_id, &row->message_id) &&
            llabs(other->save_date_ms - row->save_date_ms) <= PH_UNFINISHED_LATE_WRITE_MS) {
            return true;
        }
    }
    return false;
}

/* In profile lwt, two servers can copy one message into a mailbox at once. If both fail, neither has removed the higher UID.
 * Its listing goes first, so that list_row removes the primary row after an interruption. */
static int remove_twins(struct settling *s, struct ph_error *err)
{
    const struct ph_mailbox_caps *caps = &s->mailboxes->caps;
    int result = PH_OK;
    if (!caps->has_conditional_copies || caps->has_james_names) {
        return PH_OK;
    }
    for (size_t i = 0; result == PH_OK && i < s->rows.count; i++) {
        struct ph_message_state *state = &s->rows.items[i];
        if (state->exists && has_lower_twin(s, &state->row)) {
            const struct ph_news_item item = {.id = state->row.message_id, .uid = state->row.uid};
            result = ph_mend_unlist(s->mailboxes, &s->write->mailbox, &item, 1, err);
            result = result == PH_OK ? remove_row(s, &state->row, true, err) : result;
            state->exists = false;
        }
    }
    return result;
}

/* ---- Flags. They change in the primary row first ---- */

struct comparing {
    struct settling *settling;
    const struct ph_message_state *state;
    struct ph_plan plan;
    PH_ARRAY(struct ph_news_item) changed;
    PH_ARRAY(struct ph_message_viewed) differing; /* in profile deferred */
};

static void project_flags(struct comparing *c, const struct ph_message_state *state,
                          const struct ph_flag_change *change)
{
    ph_store_message_state_project(&c->plan, state, change, state->row.written_us);
    ph_array_push(&c->changed, (struct ph_news_item){.id = state->row.message_id, .uid = state->row.uid});
}

static bool find_difference(struct comparing *c, const struct ph_message_state *state,
                            const struct ph_message_viewed *listed, struct ph_flag_change *out_change)
{
    ph_flag_change_find(c->plan.arena, PH_FLAGS_REPLACE, state->kept.flags, state->kept.keywords,
                        PH_RIGHTS_ALL, listed->flags, listed->keywords, out_change);
    return !ph_flag_change_is_empty(out_change);
}

static int compare_flags(const struct ph_message_viewed *listed, void *ctx, struct ph_error *err)
{
    struct comparing *c = ctx;
    const struct ph_message_state *state = c->state;
    struct ph_flag_change change;
    (void)err;
    if (!state->exists) {
        return PH_OK;
    }
    const bool differs = find_difference(c, state, listed, &change);
    if (c->settling->mailboxes->caps.has_conditional_copies) {
        if (state->has_modseq && state->row.modseq > listed->modseq) {
            project_flags(c, state, &change);
        }
    } else if (differs) {
        struct ph_message_viewed copy = *listed;
        copy.uid = state->row.uid;
        copy.keywords = ph_arena_bytes(c->plan.arena, listed->keywords);
        ph_array_push(&c->differing, copy);
    }
    return PH_OK;
}

/* In profile deferred, no MODSEQ tells which row is newer, and a listing may arrive before its primary row. A primary row that is
 * read from all datacenters after the listing has every change that the listing has. */
static int confirm_differences(struct comparing *c, struct ph_error *err)
{
    struct settling *s = c->settling;
    for (size_t i = 0; i < c->differing.count; i++) {
        const struct ph_message_viewed *listed = &c->differing.items[i];
        struct ph_message_state state = {0};
        struct ph_flag_change change;
        PH_TRY(ph_store_message_state_get_sure(s->mailboxes->db, &s->write->mailbox, &listed->message_id,
                                               &listed->uid, 1, &s->arena, &state, err));
        if (state.exists && find_difference(c, &state, listed, &change)) {
            state.has_modseq = false; /* the listing's is assigned by readers */
            project_flags(c, &state, &change);
        }
    }
    return PH_OK;
}

static int take_listed_flags(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct comparing *c = ctx;
    c->state = &c->settling->rows.items[index];
    return ph_store_message_view_take(rows, compare_flags, c, err);
}

static struct ph_db_read read_listed(const struct ph_message_row *row, struct ph_value params[3])
{
    const struct ph_db_read read = ph_store_message_view_read(&row->mailbox_id, params);
    params[1] = ph_i64((int64_t)row->uid - 1); /* the range of UIDs */
    params[2] = ph_i64((int64_t)row->uid);
    return read;
}

static int list_flags(struct settling *s, bool may_wait, struct ph_error *err)
{
    const size_t count = s->rows.count;
    if (count == 0 ||
        !(s->mailboxes->caps.has_conditional_copies || s->mailboxes->caps.assigns_uids_on_read)) {
        return PH_OK;
    }
    struct comparing c = {.settling = s};
    struct ph_db_read *reads = ph_arena_alloc(&s->arena, count * sizeof *reads);
    struct ph_value *params = ph_arena_alloc(&s->arena, 3 * count * sizeof *params);
    ph_plan_init(&c.plan, &s->arena);
    for (size_t i = 0; i < count; i++) {
        reads[i] = read_listed(&s->rows.items[i].row, &params[3 * i]);
    }
    int result = ph_db_query_each(s->mailboxes->db, reads, count, NULL, take_listed_flags, &c, err);
    s->write->needs_all_datacenters |= c.differing.count > 0;
    result = result == PH_OK && may_wait ? confirm_differences(&c, err) : result;
    if (result == PH_OK && c.changed.count > 0) {
        result = ph_mend_announce(s->mailboxes, &s->write->mailbox, c.changed.items, c.changed.count, &c.plan,
                                  err);
        result = result == PH_OK ? ph_db_apply(s->mailboxes->db, &c.plan, err) : result;
    }
    ph_array_fini(&c.changed);
    ph_array_fini(&c.differing);
    return result;
}

/* ---- Listings without primary rows ---- */

static bool may_be_stale(const struct settling *s, size_t index)
{
    return !s->has_row[index] && (s->is_in_maildrop[index] || s->is_thorough);
}

static int note_listed(const struct ph_message_viewed *listed, void *ctx, struct ph_error *err)
{
    struct settling *s = ctx;
    (void)err;
    if (bsearch(&listed->message_id, s->keyless.items, s->keyless.count, sizeof *s->keyless.items,
                ph_compare_ids) != NULL) {
        ph_array_push(&s->stale, (struct ph_news_item){.id = listed->message_id, .uid = listed->uid});
    }
    return PH_OK;
}

static int find_stale(struct settling *s, struct ph_error *err)
{
    const size_t count = s->write->count;
    struct ph_message_state *missing = ph_arena_zalloc(&s->arena, count * sizeof *missing);
    bool *is_unlisted = ph_arena_zalloc(&s->arena, count);
    for (size_t i = 0; i < count; i++) {
        const uint64_t uid = s->write->items[i].uid;
        missing[i] = (struct ph_message_state){.exists = uid != 0 && !s->has_key[i],
                                               .row = {.mailbox_id = s->write->mailbox, .uid = uid}};
        if (uid == 0 && may_be_stale(s, i)) {
            ph_array_push(&s->keyless, s->ids[i]);
        }
    }
    PH_TRY(ph_mend_find_unlisted(s->mailboxes, missing, count, is_unlisted, err));
    for (size_t i = 0; i < count; i++) {
        if (missing[i].exists && !is_unlisted[i]) {
            ph_array_push(&s->stale, s->write->items[i]);
        }
    }
    if (s->keyless.count == 0) {
        return PH_OK;
    }
    qsort(s->keyless.items, s->keyless.count, sizeof *s->keyless.items, ph_compare_ids);
    return ph_store_message_view(s->mailboxes->db, &s->write->mailbox, 0, note_listed, s, err);
}

static int remove_from_listing(struct settling *s, struct ph_plan *plan, struct ph_error *err)
{
    size_t count = 0;
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < s->stale.count; i++) {
        const struct ph_news_item item = s->stale.items[i];
        struct ph_message_state state = {0};
        result = ph_store_message_state_get_sure(s->mailboxes->db, &s->write->mailbox, &item.id, &item.uid, 1,
                                                 &s->arena, &state, err);
        if (!state.exists) {
            s->stale.items[count++] = item;
        }
    }
    return result == PH_OK
               ? ph_mend_plan_unlist(s->mailboxes, &s->write->mailbox, s->stale.items, count, plan, err)
               : result;
}

/* The removal names the rows that it saw, so it keeps one that a new copy writes in the meantime. */
static int remove_from_maildrop(struct settling *s, const struct ph_uuid *id, struct ph_plan *plan,
                                struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = s->mailboxes;
    struct ph_message_state state = {.exists = true};
    struct ph_plan removal;
    ph_plan_init(&removal, &s->arena);
    PH_TRY(ph_cluster_plan_stale_removal(mailboxes, &s->write->mailbox, id, mailboxes->caps.has_floors,
                                         &removal, err));
    if (removal.count > 0) {
        PH_TRY(ph_store_message_state_get_sure(mailboxes->db, &s->write->mailbox, id, NULL, 1, &s->arena,
                                               &state, err));
    }
    if (!state.exists) {
        ph_plan_join(plan, &removal);
    }
    return PH_OK;
}

static int remove_stale(struct settling *s, bool may_wait, struct ph_error *err)
{
    struct ph_plan plan;
    ph_plan_init(&plan, &s->arena);
    s->write->needs_all_datacenters |= s->stale.count > 0 || s->keyless.count > 0;
    for (size_t i = 0; may_wait && i < s->write->count; i++) {
        PH_TRY(may_be_stale(s, i) ? remove_from_maildrop(s, &s->ids[i], &plan, err) : PH_OK);
    }
    PH_TRY(may_wait ? remove_from_listing(s, &plan, err) : PH_OK);
    return plan.count > 0 ? ph_db_apply(s->mailboxes->db, &plan, err) : PH_OK;
}

/* ---- Both ---- */

static int settle_items(struct settling *s, bool may_wait, struct ph_error *err)
{
    struct ph_db *db = s->mailboxes->db;
    const size_t count = s->write->count;
    if (s->is_thorough) { /* Cassandra repairs the local replicas with what it reads */
        struct ph_message_state *ignored = ph_arena_alloc(&s->arena, count * sizeof *ignored);
        PH_TRY(ph_store_message_state_get_sure(db, &s->write->mailbox, s->ids, NULL, count, &s->arena,
                                               ignored, err));
    }
    PH_TRY(read_maildrop(s, s->ids, count, s->is_in_maildrop, err));
    PH_TRY(ph_store_message_state_everywhere(db, s->ids, count, &s->arena, note_row, s, err));
    PH_TRY(complete_expunges(s, err));
    PH_TRY(list_rows(s, err));
    PH_TRY(restore_maildrop(s, err));
    PH_TRY(remove_twins(s, err));
    PH_TRY(list_flags(s, may_wait, err));
    PH_TRY(find_stale(s, err));
    /* In profile lwt, every read has waited for the other datacenters already. */
    return remove_stale(s, may_wait || s->mailboxes->caps.has_conditional_copies, err);
}

int ph_cluster_settle_write(struct ph_mailboxes *mailboxes, struct ph_unfinished *write, bool may_wait,
                            struct ph_error *err)
{
    const size_t count = write->count;
    struct settling s = {.mailboxes = mailboxes, .write = write, .is_thorough = write->needs_all_datacenters};
    ph_arena_init(&s.arena, 0);
    s.ids = ph_arena_alloc(&s.arena, count * sizeof *s.ids);
    s.is_in_maildrop = ph_arena_zalloc(&s.arena, count);
    s.has_row = ph_arena_zalloc(&s.arena, count);
    s.has_key = ph_arena_zalloc(&s.arena, count);
    for (size_t i = 0; i < count; i++) {
        s.ids[i] = write->items[i].id;
    }
    const int result = settle_items(&s, may_wait, err);
    ph_array_fini(&s.rows);
    ph_array_fini(&s.keyless);
    ph_array_fini(&s.stale);
    ph_arena_fini(&s.arena);
    return result;
}
