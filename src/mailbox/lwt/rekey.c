/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies of young messages have times that lie ahead, up to a minute (?1d in db/cassandra/cql.h), and what is written on condition has the time that
 * it is: it would not count before. So those wait.
 *
 * In passes over a mailbox, until one has met nobody else at the same message. Some MODSEQs are none of IMAP's but random
 * (mailbox/cluster/uid_random.c), and stand in the truth where only the list was given one (mailbox/deferred/allot.h). They are told by being far above the counter.
 */
#include "mailbox/lwt/rekey.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/buf.h"
#include "base/mem.h"
#include "db/cluster.h"
#include "db/statement_ids.h"
#include "mailbox/cluster/allot_rows.h"
#include "mailbox/lwt/rekey-private.h"
#include "net/pool.h"
#include "store/cluster/old_keys.h"
#include "store/mailbox/counter.h"
#include "store/message/id.h"

enum { CHUNK = 64, CHUNK_MIN = 8, PASSES_MAX = 16, UIDS_BYTES_MAX = 1 << 20 };
static const uint64_t CLOCKS_US = 1000 * 1000; /* as far as those of nodes may be apart */

static const uint64_t MODSEQS_AHEAD = UINT64_C(1) << 32; /* that others may give meanwhile */

/* ---- Rows ---- */

struct pass {
    struct ph_rekey *rekey;
    const struct ph_uuid *mailbox;
    unsigned within_ms;   /* 0: it may take as long as it takes */
    uint64_t due_ms;      /* counted from the first list, however long that took */
    uint32_t checked_uid; /* as the process knew it before */
    bool is_checking;     /* no row with a UID for its key has needed anything so far */
    struct ph_arena arena;
    struct ph_allot_rows rows;
    uint64_t *named; /* keys of messages that changed and had no MODSEQ for it yet, in order */
    size_t named_count;
    uint64_t last_modseq; /* far above it are none of IMAP's */
    uint64_t new_modseq;
    struct ph_buf uids; /* that nobody is to wait for */
    bool met_others;
    bool is_early; /* for some of them */
};

static int take_rows(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    (void)index;
    return ph_store_allotment_list_take(rows, ph_allot_rows_add, &((struct pass *)ctx)->rows, err);
}

static void find_named(struct pass *pass)
{
    size_t room = 0;
    for (size_t i = 0; i < pass->rows.count; i++) {
        const struct ph_allotment_row *row = &pass->rows.list[i];
        struct ph_allotted *list;
        size_t count =
            row->is_mark && !row->is_counted ? ph_allotted_decode(row->changes, &pass->arena, &list) : 0;
        if (pass->named_count + count > room) {
            room = 2 * (pass->named_count + count);
            uint64_t *named = ph_arena_alloc(&pass->arena, room * sizeof *named);
            if (pass->named_count > 0) {
                memcpy(named, pass->named, pass->named_count * sizeof *named);
            }
            pass->named = named;
        }
        for (size_t at = 0; at < count; at++) {
            pass->named[pass->named_count++] = list[at].key;
        }
    }
    if (pass->named_count > 1) {
        qsort(pass->named, pass->named_count, sizeof *pass->named, ph_allotment_key_compare);
    }
}

/* Those that have a UID first; the others in the order of their coming, in which they get theirs. */
static int compare_coming(const void *a, const void *b)
{
    const struct ph_allotment_row *left = a;
    const struct ph_allotment_row *right = b;
    if (left->uid != 0 || right->uid != 0) {
        return left->uid == 0           ? 1
               : right->uid == 0        ? -1
               : left->uid < right->uid ? -1
                                        : left->uid > right->uid;
    }
    return ph_allot_compare_coming(left, right);
}

/* ---- Some messages, side by side ---- */

struct chunk {
    struct ph_allotment_row *rows[CHUNK];
    struct ph_plan plans[CHUNK];
    int results[CHUNK];
    size_t count;
    size_t plan_count;
};

static bool is_random(const struct pass *pass, uint64_t modseq)
{
    return modseq > pass->last_modseq + MODSEQS_AHEAD;
}

static uint64_t modseq_of(const struct pass *pass, const struct ph_allotment_row *row)
{
    uint64_t modseq = row->message.modseq;
    bool is_named = pass->named_count > 0 && bsearch(&row->message.uid, pass->named, pass->named_count,
                                                     sizeof *pass->named, ph_allotment_key_compare) != NULL;
    return modseq == 0 || is_random(pass, modseq) || is_named ? pass->new_modseq : modseq;
}

enum need { NOTHING, NO_LIST, A_LIST, A_MODSEQ, A_KEY };

/* In no datacenter. */
static bool is_gone(const struct pass *pass, const struct ph_uuid *id)
{
    struct ph_error ignored = {0}; /* what is not known stays */
    struct ph_rows *rows;
    if (ph_db_query(pass->rekey->db, &rows, &ignored, PH_STMT_IMAP_UID_GET_ANYWHERE, ph_uuid_value(id),
                    ph_uuid_value(pass->mailbox)) != PH_OK) {
        return false;
    }
    int result = ph_rows_next(rows, &ignored);
    ph_rows_end(&rows);
    return result == 0;
}

/* TRUTH: the row with that key; ANY: the first that the message has there. */
static enum need need_of(struct pass *pass, const struct ph_allotment_row *row,
                         const struct ph_message_state *truth, const struct ph_message_state *any)
{
    bool is_old = row->message.uid >= PH_OLD_KEYS_FROM;
    if (!truth->exists && is_old) {
        /* Somebody ended between the truth and the list; and somebody else may have deleted the message then. */
        return any->exists && any->row.uid < PH_OLD_KEYS_FROM            ? A_LIST
               : !any->exists && is_gone(pass, &row->message.message_id) ? NO_LIST
                                                                         : NOTHING;
    }
    if (!truth->exists) {
        return NOTHING;
    }
    if (!is_old && !is_random(pass, truth->row.modseq)) {
        return NOTHING;
    }
    pass->is_checking &= is_old;
    bool is_early = truth->row.written_us + CLOCKS_US > ph_real_us(pass->rekey->clock);
    pass->is_early |= is_early;
    return is_early ? NOTHING : is_old ? A_KEY : A_MODSEQ;
}

/* Who does the same at once gives the same messages others; one of the two applies, for each. */
static int give_uids(struct pass *pass, struct chunk *chunk, const enum need *needs, struct ph_error *err)
{
    uint64_t count = 0;
    uint64_t from;
    for (size_t i = 0; i < chunk->count; i++) {
        count += needs[i] == A_KEY && chunk->rows[i]->uid == 0 ? 1 : 0;
    }
    int result = count == 0
                     ? PH_OK
                     : ph_rekey_count_up(pass->rekey, PH_COUNTER_UID, pass->mailbox, 0, count, &from, err);
    if (result != PH_OK || count == 0) {
        return result;
    }
    if (from + count >= UINT32_MAX) {
        return ph_fail(err, PH_ELIMIT, "the mailbox has no UIDs left");
    }
    ph_buf_printf(&pass->uids, "%s%" PRIu64 ":%" PRIu64, pass->uids.len == 0 ? "" : ",", from + 1,
                  from + count);
    for (size_t i = 0; i < chunk->count; i++) {
        if (needs[i] == A_KEY && chunk->rows[i]->uid == 0) {
            chunk->rows[i]->uid = (uint32_t)++from;
        }
    }
    return PH_OK;
}

static void plan_one(const struct pass *pass, const struct ph_allotment_row *row, enum need need,
                     const struct ph_message_state *truth, const struct ph_message_state *any,
                     struct ph_plan *plan)
{
    static const struct ph_flag_change no_change = {0};
    const struct ph_value modseq = ph_i64((int64_t)modseq_of(pass, row));
    struct ph_number_slots slots[2];
    switch (need) {
    case NOTHING: break;
    case NO_LIST:
        ph_store_message_id_remove(plan, pass->mailbox, row->message.uid, &row->message.message_id);
        break;
    case A_LIST: ph_store_old_keys_list(plan, any, row->message.uid); break;
    case A_KEY: ph_store_old_keys_switch(plan, truth, row->uid, (uint64_t)modseq.i64); break;
    case A_MODSEQ:
        ph_store_message_state_set_flags(plan, truth, &no_change, ph_db_message_time_us(pass->rekey->db),
                                         slots);
        *slots[0].modseq = modseq;
        *slots[1].modseq = modseq;
        break;
    }
}

/* A pass's share of ALL, within bounds. */
static size_t share_of(struct ph_rekey *rekey, size_t all, size_t least, size_t most)
{
    const size_t share = all / atomic_load(&rekey->passes);
    return share < least ? least : share > most ? most : share;
}

/* Some of the plans from *AT on. */
static int apply_share(struct pass *pass, struct chunk *chunk, size_t *at, struct ph_error *err)
{
    struct ph_rekey *rekey = pass->rekey;
    pthread_mutex_lock(&rekey->lock);
    const size_t share = share_of(rekey, rekey->window.size, 1, chunk->plan_count - *at);
    pthread_mutex_unlock(&rekey->lock);
    const size_t end = *at + share;
    const uint64_t sent_us = ph_mono_us(rekey->clock);
    ph_db_apply_each(rekey->db, chunk->plans + *at, share, chunk->results + *at);
    uint64_t changed = 0;
    bool is_in_doubt = false;
    int result = PH_OK;
    for (; *at < end; (*at)++) {
        const int outcome = chunk->results[*at];
        if (outcome == PH_OK) {
            changed++;
        } else if (outcome == PH_ECONFLICT || outcome == PH_EUNKNOWN_OUTCOME) {
            pass->met_others = true;
            is_in_doubt |= outcome == PH_EUNKNOWN_OUTCOME;
        } else if (result == PH_OK) {
            result = outcome;
            *err = chunk->plans[*at].error;
        }
    }
    pthread_mutex_lock(&rekey->lock);
    rekey->headway.changed += changed;
    ph_window_answered(&rekey->window, sent_us, ph_mono_us(rekey->clock), result != PH_OK || is_in_doubt);
    pthread_mutex_unlock(&rekey->lock);
    return result;
}

static int apply_chunk(struct pass *pass, struct chunk *chunk, struct ph_error *err)
{
    int result = PH_OK;
    for (size_t at = 0; at < chunk->plan_count && result == PH_OK;) {
        result = apply_share(pass, chunk, &at, err);
    }
    return result;
}

static int run_chunk(struct pass *pass, struct chunk *chunk, struct ph_error *err)
{
    struct ph_uuid ids[CHUNK];
    uint64_t keys[CHUNK];
    struct ph_arena arena;
    ph_arena_init(&arena, 64U << 10);
    struct ph_message_state *truths = ph_arena_alloc(&arena, CHUNK * sizeof *truths);
    struct ph_message_state *others = ph_arena_zalloc(&arena, CHUNK * sizeof *others);
    bool is_each_there = true;
    for (size_t i = 0; i < chunk->count; i++) {
        ids[i] = chunk->rows[i]->message.message_id;
        keys[i] = chunk->rows[i]->message.uid;
    }
    struct ph_db *db = pass->rekey->db;
    int result =
        ph_store_message_state_get_exact(db, pass->mailbox, ids, keys, chunk->count, &arena, truths, err);
    for (size_t i = 0; i < chunk->count && result == PH_OK; i++) {
        is_each_there = is_each_there && truths[i].exists;
    }
    if (result == PH_OK && !is_each_there) {
        result = ph_store_message_state_get(db, pass->mailbox, ids, chunk->count, &arena, others, err);
    }
    enum need needs[CHUNK] = {NOTHING};
    for (size_t i = 0; i < chunk->count && result == PH_OK; i++) {
        needs[i] = need_of(pass, chunk->rows[i], &truths[i], &others[i]);
    }
    if (result == PH_OK && pass->is_checking) {
        (void)ph_rekey_check_up_to(pass->rekey, pass->mailbox, chunk->rows[chunk->count - 1]->uid);
    }
    result = result == PH_OK ? give_uids(pass, chunk, needs, err) : result;
    chunk->plan_count = 0;
    for (size_t i = 0; i < chunk->count && result == PH_OK; i++) {
        struct ph_plan *plan = &chunk->plans[chunk->plan_count];
        ph_plan_init(plan, &arena);
        plan_one(pass, chunk->rows[i], needs[i], &truths[i], &others[i], plan);
        chunk->plan_count += plan->count > 0 ? 1 : 0;
    }
    result = result == PH_OK ? apply_chunk(pass, chunk, err) : result;
    ph_arena_fini(&arena);
    chunk->count = 0;
    return result;
}

static int run_rows(struct pass *pass, struct ph_error *err)
{
    struct chunk *chunk = ph_alloc(sizeof *chunk);
    int result = PH_OK;
    chunk->count = 0;
    atomic_fetch_add(&pass->rekey->passes, 1);
    if (pass->rows.count > 1) {
        qsort(pass->rows.list, pass->rows.count, sizeof *pass->rows.list, compare_coming);
    }
    for (size_t i = 0; i < pass->rows.count && result == PH_OK; i++) {
        if (pass->rows.list[i].is_mark || pass->rows.list[i].message.uid <= pass->checked_uid) {
            continue;
        }
        chunk->rows[chunk->count++] = &pass->rows.list[i];
        if (chunk->count >= share_of(pass->rekey, PH_REKEY_WINDOW_MAX, CHUNK_MIN, CHUNK)) {
            result = run_chunk(pass, chunk, err);
            if (result == PH_OK && pass->due_ms != 0 && ph_mono_ms(pass->rekey->clock) >= pass->due_ms) {
                result = ph_fail(err, PH_EUNAVAILABLE,
                                 "the mailbox is being converted to another profile: try again in a moment");
            }
        }
    }
    result = result == PH_OK && chunk->count > 0 ? run_chunk(pass, chunk, err) : result;
    atomic_fetch_sub(&pass->rekey->passes, 1);
    free(chunk);
    return result;
}

/* ---- A mailbox ---- */

static int compare_messages(const void *a, const void *b)
{
    const struct ph_allotment_row *left = *(struct ph_allotment_row *const *)a;
    const struct ph_allotment_row *right = *(struct ph_allotment_row *const *)b;
    int order = ph_uuid_compare(&left->message.message_id, &right->message.message_id);
    return order != 0 ? order : left->uid < right->uid ? -1 : left->uid > right->uid;
}

/* Two servers may have put the same message there at the same instant, and nobody who gives numbers came by since: one row stays, and one
 * that has a UID. */
static int drop_doubles(struct pass *pass, struct ph_error *err)
{
    struct ph_allotment_row **list = ph_arena_alloc(&pass->arena, (pass->rows.count + 1) * sizeof(void *));
    size_t count = 0;
    int result = PH_OK;
    for (size_t i = 0; i < pass->rows.count; i++) {
        list[count] = &pass->rows.list[i];
        count += list[count]->is_mark ? 0 : 1;
    }
    qsort(list, count, sizeof(void *), compare_messages);
    for (size_t i = 0; i + 1 < count && result == PH_OK; i++) {
        const struct ph_message_viewed *one = &list[i]->message;
        const struct ph_message_viewed *next = &list[i + 1]->message;
        if (!ph_uuid_eq(&one->message_id, &next->message_id)) {
            continue;
        }
        struct ph_plan plan;
        ph_plan_init(&plan, &pass->arena);
        ph_store_imap_uid_remove_spare(&plan, &one->message_id, pass->mailbox, one->uid, pass->mailbox,
                                       next->uid);
        ph_store_message_id_remove(&plan, pass->mailbox, one->uid, &one->message_id);
        result = ph_db_apply(pass->rekey->db, &plan, err);
        result = result == PH_ECONFLICT ? PH_OK : result; /* one of them is a list's alone */
    }
    return result;
}

/* A MODSEQ for what has none, below which nobody knows what went. */
static int begin_numbers(struct pass *pass, struct ph_error *err)
{
    bool exists;
    uint64_t from = 0;
    int result = ph_store_counter_get(pass->rekey->db, PH_COUNTER_MODSEQ, pass->mailbox, &pass->last_modseq,
                                      &exists, err);
    if (result == PH_OK) {
        /* 1 is what an empty mailbox says that it has. */
        result = ph_rekey_count_up(pass->rekey, PH_COUNTER_MODSEQ, pass->mailbox, 1, 1, &from, err);
    }
    pass->new_modseq = from + 1;
    return result;
}

static int cut_log(struct pass *pass, struct ph_error *err)
{
    struct ph_plan plan;
    ph_plan_init(&plan, &pass->arena);
    ph_store_old_keys_cut_log(&plan, pass->mailbox, pass->new_modseq, ph_buf_view(&pass->uids));
    return ph_db_apply(pass->rekey->db, &plan, err);
}

static int end_mailbox(struct pass *pass, const struct ph_old_numbers *own, struct ph_error *err)
{
    struct ph_plan plan;
    ph_plan_init(&plan, &pass->arena);
    ph_store_old_keys_end(&plan, pass->mailbox, own, ph_bytes_str(pass->rekey->change));
    return ph_db_apply(pass->rekey->db, &plan, err);
}

/* Of a mailbox that had this profile before, and got no numbers under the other. The number of a change is its time. */
static uint64_t last_uid_before_change(const struct pass *pass)
{
    const int64_t change_ms = strtoll(pass->rekey->change, NULL, 10) / 1000;
    uint64_t last = 0;
    for (size_t i = 0; i < pass->rows.count; i++) {
        const struct ph_message_viewed *message = &pass->rows.list[i].message;
        if (message->uid < PH_OLD_KEYS_FROM && message->uid > last && message->save_date_ms < change_ms) {
            last = message->uid;
        }
    }
    return last;
}

/* PH_ECONFLICT: somebody else was there too; once more. PH_EUNAVAILABLE where it is early: in a minute at most. */
static int run_pass(struct pass *pass, struct ph_error *err)
{
    struct ph_old_numbers own;
    struct ph_value params[3];
    int result = ph_rekey_take_numbers(pass->rekey, pass->mailbox, &own, err);
    if (result != PH_OK || own.is_over) {
        return result;
    }
    struct ph_db_read read = ph_store_allotment_list(pass->mailbox, 1, INT64_MAX, true, params);
    read.stmt = pass->within_ms == 0 ? PH_STMT_OLD_KEYS_LIST : read.stmt;
    pass->rows = (struct ph_allot_rows){.arena = &pass->arena};
    result = ph_db_query_each(pass->rekey->db, &read, 1, NULL, take_rows, pass, err);
    if (result == PH_OK) {
        if (pass->within_ms != 0 && pass->due_ms == 0) {
            pass->due_ms = ph_mono_ms(pass->rekey->clock) + pass->within_ms;
        }
        pass->checked_uid = ph_rekey_check_up_to(pass->rekey, pass->mailbox, 0);
        pass->is_checking = true;
        find_named(pass);
        result = drop_doubles(pass, err);
    }
    if (result == PH_OK) {
        result = begin_numbers(pass, err);
    }
    if (result == PH_OK) {
        const uint64_t given = own.uid_next > 1 ? own.uid_next - 1 : last_uid_before_change(pass);
        if (given > 0) {
            ph_buf_printf(&pass->uids, "1:%" PRIu64, given);
        }
        result = run_rows(pass, err);
    }
    if (result == PH_OK) {
        result = cut_log(pass, err);
    }
    if (result == PH_OK && pass->is_early) {
        return ph_fail(err, PH_EUNAVAILABLE,
                       "messages arrived just before the profile change: try again in a minute");
    }
    if (result == PH_OK) {
        result = pass->met_others ? PH_ECONFLICT : end_mailbox(pass, &own, err);
    }
    return result;
}

int ph_rekey_mailbox(struct ph_rekey *rekey, const struct ph_uuid *mailbox, unsigned within_ms,
                     struct ph_error *err)
{
    enum ph_rekey_state state;
    int result = ph_rekey_look_up(rekey, mailbox, &state, err);
    if (result != PH_OK || state == PH_REKEY_IS_THROUGH) {
        return result;
    }
    uint64_t due_ms = 0;
    bool goes_on = true;
    for (unsigned tries = 0; tries < PASSES_MAX && goes_on;) {
        struct pass pass = {.rekey = rekey,
                            .mailbox = mailbox,
                            .within_ms = within_ms,
                            .due_ms = due_ms,
                            .uids = PH_BUF(UIDS_BYTES_MAX)};
        ph_arena_init(&pass.arena, 16U << 10);
        result = run_pass(&pass, err);
        due_ms = pass.due_ms;
        ph_buf_fini(&pass.uids);
        ph_arena_fini(&pass.arena);
        bool waits = result == PH_EUNAVAILABLE && pass.is_early && within_ms == 0;
        if (waits) {
            ph_pool_pause(1000000);
        }
        tries += waits ? 0 : 1;
        goes_on = waits || result == PH_ECONFLICT || result == PH_EUNKNOWN_OUTCOME;
    }
    if (result == PH_OK) {
        ph_rekey_note(rekey, mailbox, PH_REKEY_IS_THROUGH);
    }
    return result == PH_ECONFLICT
               ? ph_fail(
                     err, PH_EBUSY,
                     "cannot convert the messages: they keep being changed concurrently, or writes time out")
               : result;
}

int ph_rekey_message(struct ph_rekey *rekey, const struct ph_uuid *mailbox, const struct ph_uuid *id,
                     uint64_t key, struct ph_error *err)
{
    struct ph_allotment_row row = {.message = {.message_id = *id, .uid = key}};
    struct pass pass = {.rekey = rekey, .mailbox = mailbox, .uids = PH_BUF(UIDS_BYTES_MAX)};
    ph_arena_init(&pass.arena, 4096);
    pass.rows = (struct ph_allot_rows){.arena = &pass.arena, .list = &row, .count = 1};
    int result = begin_numbers(&pass, err);
    if (result == PH_OK) {
        result = run_rows(&pass, err);
    }
    if (result == PH_OK) {
        result = cut_log(&pass, err);
    }
    ph_buf_fini(&pass.uids);
    ph_arena_fini(&pass.arena);
    return result == PH_OK && (pass.met_others || pass.is_early)
               ? ph_fail(err, PH_EUNAVAILABLE, "a message is being changed by another session")
               : result;
}
