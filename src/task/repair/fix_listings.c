/* SPDX-License-Identifier: Apache-2.0 */
#include "task/repair/fix_listings.h"

#include <stdlib.h>

#include "base/local.h"
#include "mailbox/acl/rights.h"
#include "mailbox/deferred/list_floor.h"
#include "mailbox/message/flag_words.h"
#include "store/mailbox/path.h"
#include "store/message/id.h"
#include "store/message/metadata_walk.h"
#include "store/message/view.h"
#include "task/repair/long_gone.h"
#include "task/repair/repair-private.h"

enum { BATCH = 64 };

enum pass { PASS_LISTINGS, PASS_MESSAGES, PASS_COUNT };
static const char *const pass_names[PASS_COUNT + 1] = {"listings", "messages"};

struct doubt {
    struct ph_uuid mailbox;
    struct ph_uuid message;
    uint64_t uid;
    enum ph_fix_listings_kind found; /* at the second look */
    enum ph_fix_listings_kind left;  /* at the last */
    bool is_hidden;                  /* who reads from the floor on does not come to it */
};

struct fix {
    struct ph_repair_run run;
    struct ph_db *db;
    struct doubt batch[BATCH]; /* messages whose rows in the lists are to be looked for */
    size_t batch_count;
    struct ph_long_gone gone;   /* from the mailbox at hand */
    struct ph_list_floor floor; /* of the same */
    struct ph_arena floor_arena;
};

static const struct ph_repair_kind kinds[] = {{"", "", ""}, PH_FIX_LISTINGS_KINDS(PH_REPAIR_KIND)};

static int report(struct fix *fix, const struct doubt *doubt, struct ph_error *err)
{
    const struct ph_repair_finding finding = {
        .kind = doubt->found,
        .is_repaired = doubt->left == PH_FIX_LISTINGS_NONE,
        .mailbox = doubt->mailbox,
        .message = doubt->message,
        .details = {(int64_t)doubt->uid},
    };
    return ph_repair_report(&fix->run, &finding, err);
}

static int tell_if_returned(struct fix *fix, const struct ph_uuid *mailbox,
                            const struct ph_message_viewed *message, struct ph_error *err)
{
    if (!ph_long_gone_has(&fix->gone, message->uid)) {
        return PH_OK;
    }
    const struct doubt returned = {.mailbox = *mailbox,
                                   .message = message->message_id,
                                   .uid = message->uid,
                                   .found = PH_FIX_LISTINGS_RETURNED,
                                   .left = PH_FIX_LISTINGS_RETURNED};
    return report(fix, &returned, err);
}

/* ---- What lies below the floor (store/cluster/list_floor.h) ---- */

static int find_floor(struct fix *fix, const struct ph_uuid *mailbox, struct ph_error *err)
{
    struct ph_list_reading reading = {.mailbox = mailbox};
    if (!ph_db_traits(fix->db)->is_deferred) {
        return PH_OK;
    }
    ph_arena_reset(&fix->floor_arena);
    int result = ph_list_floors_get(fix->run.options->mailboxes, &reading, 1, &fix->floor_arena, err);
    fix->floor = reading.floor;
    return result;
}

struct showing {
    struct doubt *doubts; /* of one mailbox, by UID */
    size_t count;
};

static int compare_doubts(const void *a, const void *b)
{
    const struct doubt *left = a;
    const struct doubt *right = b;
    return left->uid < right->uid ? -1 : left->uid > right->uid;
}

static int note_shown(const struct ph_allotment_row *row, void *ctx, struct ph_error *err)
{
    const struct showing *showing = ctx;
    const struct doubt shown = {.uid = row->message.uid};
    struct doubt *doubt = bsearch(&shown, showing->doubts, showing->count, sizeof shown, compare_doubts);
    (void)err;
    if (doubt != NULL) {
        doubt->is_hidden = false;
    }
    return PH_OK;
}

/* What came below it is listed where a mark names it: so the list is read as everybody reads it. */
static int find_hidden(struct fix *fix, struct doubt *doubts, size_t count, struct ph_error *err)
{
    const bool has_floor = ph_db_traits(fix->db)->is_deferred;
    struct showing showing = {doubts, count};
    for (size_t i = 0; i < count; i++) {
        doubts[i].is_hidden = has_floor;
    }
    int result = has_floor ? find_floor(fix, &doubts[0].mailbox, err) : PH_OK;
    const struct ph_list_reading reading = {.mailbox = &doubts[0].mailbox,
                                            .floor = fix->floor,
                                            .last = INT64_MAX,
                                            .each = note_shown,
                                            .ctx = &showing};
    return result == PH_OK && has_floor
               ? ph_lists_read(fix->run.options->mailboxes, &reading, 1, &fix->floor_arena, err)
               : result;
}

/* ---- A mailbox's list against the messages ---- */

struct look {
    struct fix *fix;
    const struct ph_uuid *mailbox;
    struct ph_message_viewed batch[BATCH];
    size_t count;
    struct ph_arena arena; /* the batch's */
};

/* In profile deferred, readers assign the listing's MODSEQ. */
static bool seems_wrong(struct look *look, const struct ph_message_viewed *listed,
                        const struct ph_message_state *primary)
{
    struct ph_flag_change change;
    if (!primary->exists) {
        return true;
    }
    ph_flag_change_find(&look->arena, PH_FLAGS_REPLACE, primary->kept.flags, primary->kept.keywords,
                        PH_RIGHTS_ALL, listed->flags, listed->keywords, &change);
    return !ph_flag_change_is_empty(&change) || ph_list_floor_hides(&look->fix->floor, listed->uid) ||
           (primary->has_modseq && primary->row.modseq != listed->modseq &&
            !ph_db_traits(look->fix->db)->is_deferred);
}

static int compare_batch(struct look *look, struct ph_error *err)
{
    struct ph_message_state *primaries = ph_arena_alloc(&look->arena, BATCH * sizeof *primaries);
    struct ph_uuid ids[BATCH];
    uint64_t uids[BATCH];
    const size_t count = look->count;
    for (size_t i = 0; i < count; i++) {
        ids[i] = look->batch[i].message_id;
        uids[i] = look->batch[i].uid;
    }
    look->count = 0;
    PH_TRY(count == 0 ? PH_OK
                      : ph_store_message_state_get_exact(look->fix->db, look->mailbox, ids, uids, count,
                                                         &look->arena, primaries, err));
    for (size_t i = 0; i < count; i++) {
        const struct doubt doubt = {.mailbox = *look->mailbox, .message = ids[i], .uid = uids[i]};
        PH_TRY(primaries[i].exists ? tell_if_returned(look->fix, look->mailbox, &look->batch[i], err)
                                   : PH_OK);
        PH_TRY(seems_wrong(look, &look->batch[i], &primaries[i])
                   ? ph_repair_suspect(&look->fix->run, &doubt, err)
                   : PH_OK);
    }
    ph_arena_reset(&look->arena);
    return PH_OK;
}

static int each_listed(const struct ph_message_viewed *message, void *ctx, struct ph_error *err)
{
    struct look *look = ctx;
    struct ph_message_viewed *own = &look->batch[look->count++];
    *own = *message;
    own->keywords = ph_arena_bytes(&look->arena, message->keywords);
    PH_TRY(look->count == BATCH ? compare_batch(look, err) : PH_OK);
    look->fix->run.counts->rows[PH_FIX_LISTINGS_LISTED_ROWS]++;
    return ph_long_walk_pace(&look->fix->run.walk, 1, err);
}

static int look_at(struct look *look, struct ph_error *err)
{
    ph_arena_init(&look->arena, 16U << 10);
    int result = ph_store_message_view(look->fix->db, look->mailbox, 0, each_listed, look, err);
    result = result == PH_OK ? compare_batch(look, err) : result;
    ph_arena_fini(&look->arena);
    return result;
}

/* ---- The messages against the lists ---- */

static int take_listed(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct doubt *doubts = ctx;
    struct ph_uuid id;
    int result = ph_rows_next(rows, err);
    bool is_listed = result == 1 && ph_row_uuid(rows, 0, &id) && ph_uuid_eq(&id, &doubts[index].message);
    doubts[index].left = is_listed ? PH_FIX_LISTINGS_NONE : PH_FIX_LISTINGS_MISSING;
    return result < 0 ? result : PH_OK;
}

/* Which of COUNT messages, up to BATCH, are not listed. */
static int look_for(struct fix *fix, struct doubt *doubts, size_t count, struct ph_error *err)
{
    struct ph_value params[BATCH][2];
    struct ph_db_read reads[BATCH];
    for (size_t i = 0; i < count; i++) {
        reads[i] = ph_store_message_id_read(&doubts[i].mailbox, doubts[i].uid, params[i]);
    }
    return count == 0 ? PH_OK : ph_db_query_each(fix->db, reads, count, NULL, take_listed, doubts, err);
}

static int end_messages(struct ph_repair_run *run, struct ph_error *err)
{
    struct fix *fix = (struct fix *)run;
    int result = look_for(fix, fix->batch, fix->batch_count, err);
    for (size_t i = 0; result == PH_OK && i < fix->batch_count; i++) {
        result =
            fix->batch[i].left == PH_FIX_LISTINGS_NONE ? PH_OK : ph_repair_suspect(run, &fix->batch[i], err);
    }
    fix->batch_count = 0;
    return result;
}

/* What is left of a mailbox that was deleted belongs into no list. */
static int has_mailbox(struct fix *fix, const struct ph_uuid *id, struct ph_arena *arena, bool *out_has,
                       struct ph_error *err)
{
    struct ph_value params[1];
    struct ph_rows *rows;
    struct ph_mailbox_row row;
    struct ph_error absent = {0};
    struct ph_db_read read = ph_store_mailbox_by_id_read(id, params);
    int result = ph_db_query_values(fix->db, read.stmt, read.params, read.param_count, &rows, err);
    if (result != PH_OK) {
        return result;
    }
    result = ph_store_mailbox_by_id_take(rows, arena, &row, &absent);
    ph_rows_end(&rows);
    *out_has = result == PH_OK;
    return result == PH_ENOTFOUND ? PH_OK : result == PH_OK ? PH_OK : ph_fail(err, result, "%s", absent.text);
}

/* ---- Verifying the suspects ---- */

/* Returns the first of the pass's findings among FAULTS. */
static enum ph_fix_listings_kind kind_of(const struct fix *fix, unsigned faults)
{
    static const struct {
        enum pass pass;
        unsigned fault;
        enum ph_fix_listings_kind kind;
    } findings[] = {
        {PASS_LISTINGS, PH_FAULT_STALE_LISTING, PH_FIX_LISTINGS_STALE},
        {PASS_LISTINGS, PH_FAULT_FLAGS, PH_FIX_LISTINGS_DIFFERS},
        {PASS_LISTINGS, PH_FAULT_HIDDEN_LISTING, PH_FIX_LISTINGS_HIDDEN},
        {PASS_MESSAGES, PH_FAULT_UNFINISHED_DELETION, PH_FIX_LISTINGS_UNFINISHED},
        {PASS_MESSAGES, PH_FAULT_MISSING_LISTING, PH_FIX_LISTINGS_MISSING},
    };
    for (size_t i = 0; i < sizeof findings / sizeof findings[0]; i++) {
        if (findings[i].pass == fix->run.walk.pass && (faults & findings[i].fault) != 0) {
            return findings[i].kind;
        }
    }
    return PH_FIX_LISTINGS_NONE;
}

static int reconcile(struct fix *fix, struct doubt *doubts, size_t count, struct ph_error *err)
{
    struct ph_suspect list[BATCH];
    struct ph_suspects suspects = {doubts[0].mailbox, list, count, ph_repair_reconcile_flags(&fix->run)};
    for (size_t i = 0; i < count; i++) {
        list[i] = (struct ph_suspect){doubts[i].message, doubts[i].uid, doubts[i].is_hidden};
    }
    PH_TRY(ph_reconcile(fix->run.options->mailboxes, &suspects, err));
    for (size_t i = 0; i < count; i++) {
        doubts[i].found = kind_of(fix, list[i].found);
        doubts[i].left = kind_of(fix, list[i].left);
    }
    return PH_OK;
}

/* COUNT doubts of one mailbox. Only a read of its whole listing shows which rows are hidden. */
static int verify_mailbox(struct fix *fix, struct doubt *doubts, size_t count, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    bool exists = true;
    bool was_any_hidden = false;
    PH_TRY(fix->run.walk.pass == PASS_LISTINGS ? find_hidden(fix, doubts, count, err)
                                               : has_mailbox(fix, &doubts[0].mailbox, &arena, &exists, err));
    for (size_t at = 0; exists && at < count; at += BATCH) {
        PH_TRY(reconcile(fix, doubts + at, count - at < BATCH ? count - at : BATCH, err));
    }
    for (size_t i = 0; i < count; i++) {
        was_any_hidden = was_any_hidden || doubts[i].left == PH_FIX_LISTINGS_HIDDEN;
    }
    PH_TRY(was_any_hidden ? find_hidden(fix, doubts, count, err) : PH_OK);
    for (size_t i = 0; exists && i < count; i++) {
        if (doubts[i].left == PH_FIX_LISTINGS_HIDDEN && !doubts[i].is_hidden) {
            doubts[i].left = PH_FIX_LISTINGS_NONE;
        }
        PH_TRY(doubts[i].found == PH_FIX_LISTINGS_NONE ? PH_OK : report(fix, &doubts[i], err));
    }
    return PH_OK;
}

static int verify(struct ph_repair_run *run, void *suspects, size_t total, struct ph_error *err)
{
    struct doubt *doubts = suspects;
    for (size_t at = 0, end = 0; at < total; at = end) {
        while (end < total && ph_uuid_eq(&doubts[end].mailbox, &doubts[at].mailbox)) {
            end++;
        }
        PH_TRY(verify_mailbox((struct fix *)run, doubts + at, end - at, err));
    }
    return PH_OK;
}

/* ---- The passes ---- */

static int each_mailbox(const struct ph_mailbox_row *row, int64_t token, void *ctx, struct ph_error *err)
{
    struct fix *fix = ctx;
    struct look look = {.fix = fix, .mailbox = &row->id};
    int result = ph_repair_advance(&fix->run, token, err);
    result = result == PH_OK ? ph_long_gone_find(&fix->gone, fix->db, fix->run.options->clock, &row->id, err)
                             : result;
    result = result == PH_OK ? find_floor(fix, &row->id, err) : result;
    return result == PH_OK ? look_at(&look, err) : result;
}

static int each_message(const struct ph_metadata_row *row, void *ctx, struct ph_error *err)
{
    struct fix *fix = ctx;
    int64_t token;
    memcpy(&token, row->position, sizeof token);
    int result = ph_repair_advance(&fix->run, token, err);
    if (result == PH_OK && row->row.has_uid) {
        fix->batch[fix->batch_count++] = (struct doubt){
            .mailbox = row->row.mailbox_id, .message = row->row.message_id, .uid = row->row.uid};
        result = fix->batch_count == BATCH ? end_messages(&fix->run, err) : PH_OK;
    }
    fix->run.counts->rows[PH_FIX_LISTINGS_MESSAGE_ROWS]++;
    return result == PH_OK ? ph_long_walk_pace(&fix->run.walk, 1, err) : result;
}

static int scan(struct ph_repair_run *run, struct ph_error *err)
{
    struct fix *fix = (struct fix *)run;
    const int64_t from = run->walk.position;
    fix->batch_count = 0;
    return run->walk.pass == PASS_LISTINGS
               ? ph_store_mailbox_walk(fix->db, from, each_mailbox, fix, err)
               : ph_store_metadata_walk(fix->db, PH_METADATA_TRUTH, ph_bytes_of(&from, sizeof from),
                                        each_message, fix, err);
}

static void init(struct ph_repair_run *run)
{
    struct fix *fix = (struct fix *)run;
    fix->db = run->options->db;
    ph_arena_init(&fix->floor_arena, 0);
}

static void fini(struct ph_repair_run *run)
{
    struct fix *fix = (struct fix *)run;
    ph_arena_fini(&fix->floor_arena);
    ph_long_gone_fini(&fix->gone);
}

const struct ph_repair ph_repair_listings = {
    .name = "solve-message-inconsistencies",
    .scope = PH_REPAIR_ANY_KEYSPACE,
    .kinds = kinds,
    .members = PH_REPAIR_HAS_MAILBOX | PH_REPAIR_HAS_MESSAGE,
    .detail_names = {"uid"},
    .row_names = {"listed", "messages"},
    .total_name = "messages",
    .passes = pass_names,
    .resumes_by_token = true,
    .recheck_ms = 10 * 1000,
    .suspects_max = 1024,
    .suspect_bytes = sizeof(struct doubt),
    .state_bytes = sizeof(struct fix),
    .init = init,
    .fini = fini,
    .scan = scan,
    .flush = end_messages,
    .verify = verify,
};
