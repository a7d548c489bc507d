/* SPDX-License-Identifier: Apache-2.0 */
#include "task/repair/fix_listings.h"

#include <stdlib.h>

#include "db/cluster.h"
#include "mailbox/acl/rights.h"
#include "mailbox/cluster/mend.h"
#include "mailbox/deferred/list_floor.h"
#include "mailbox/message/flag_words.h"
#include "mailbox/message/unfinished.h"
#include "store/mailbox/path.h"
#include "store/message/id.h"
#include "store/message/metadata_walk.h"
#include "store/message/view.h"
#include "task/repair/long_gone.h"
#include "task/repair/repair-private.h"

enum {
    BATCH = 64,
    ROUNDS_MAX = 6, /* of mending; what is wrong after them changes all the time */
};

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

/* One look at the list of a mailbox: the first at all of it, the others at what is doubted. */
struct look {
    struct fix *fix;
    const struct ph_uuid *mailbox;
    struct doubt *doubts; /* by UID; NULL at the first look */
    size_t doubt_count;   /* of them, those that may come yet */
    bool is_over;         /* none of them does */
    bool is_mending;
    unsigned round; /* of mending */
    struct {
        struct ph_message_viewed listed;
        struct doubt *doubt;
    } batch[BATCH];
    size_t count;
    struct ph_arena arena; /* the batch's */
};

/* *OUT_CHANGE: what makes of the listed flags those that TRUTH has. */
static enum ph_fix_listings_kind judge(struct look *look, const struct ph_message_viewed *listed,
                                       const struct ph_message_state *truth,
                                       struct ph_flag_change *out_change)
{
    if (!truth->exists) {
        return PH_FIX_LISTINGS_STALE;
    }
    ph_flag_change_find(&look->arena, PH_FLAGS_REPLACE, truth->kept.flags, truth->kept.keywords,
                        PH_RIGHTS_ALL, listed->flags, listed->keywords, out_change);
    bool has_same_flags = out_change->set == 0 && out_change->cleared == 0 &&
                          out_change->added_keywords.len == 0 && out_change->removed_keywords.len == 0;
    bool has_same_modseq = !truth->has_modseq || truth->row.modseq == listed->modseq;
    return has_same_flags && has_same_modseq ? PH_FIX_LISTINGS_NONE : PH_FIX_LISTINGS_DIFFERS;
}

/* Where who looks gives the numbers, the list has its MODSEQs from him (mailbox/deferred/allot.h), and they are no concern of the truth's. */
static int read_truths(struct look *look, struct ph_message_state *truths, struct ph_error *err)
{
    struct ph_uuid ids[BATCH];
    uint64_t uids[BATCH];
    for (size_t i = 0; i < look->count; i++) {
        ids[i] = look->batch[i].listed.message_id;
        uids[i] = look->batch[i].listed.uid;
    }
    int result = (look->doubts == NULL ? ph_store_message_state_get_exact : ph_store_message_state_get_sure)(
        look->fix->db, look->mailbox, ids, uids, look->count, &look->arena, truths, err);
    for (size_t i = 0; i < look->count && result == PH_OK; i++) {
        truths[i].has_modseq = truths[i].has_modseq && !ph_db_traits(look->fix->db)->is_deferred;
    }
    return result;
}

static int doubt_batch(struct look *look, const struct ph_message_state *truths, struct ph_error *err)
{
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < look->count; i++) {
        struct ph_flag_change change;
        const struct ph_message_viewed *listed = &look->batch[i].listed;
        result = truths[i].exists ? tell_if_returned(look->fix, look->mailbox, listed, err) : PH_OK;
        if (result == PH_OK && (judge(look, listed, &truths[i], &change) != PH_FIX_LISTINGS_NONE ||
                                ph_list_floor_hides(&look->fix->floor, listed->uid))) {
            const struct doubt doubt = {
                .mailbox = *look->mailbox, .message = listed->message_id, .uid = listed->uid};
            result = ph_repair_suspect(&look->fix->run, &doubt, err);
        }
    }
    return result;
}

/* The time of the truth that is to be shown, a little later with each round: what comes from a later change of flags is written later
 * (mailbox/message/flags.c) and stays. Only what nothing else changes gets the time that it is. */
static uint64_t timestamp_for(const struct look *look, const struct ph_message_state *truth)
{
    enum { STEP_US = 1000, STEP_BITS = 3 };
    return look->round + 1 < ROUNDS_MAX
               ? truth->row.written_us + ((uint64_t)STEP_US << STEP_BITS * look->round)
               : ph_db_message_time_us(look->fix->run.options->db);
}

static int mend_batch(struct look *look, const struct ph_message_state *truths, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = look->fix->run.options->mailboxes;
    struct ph_news_item stale[BATCH];
    struct ph_news_item changed[BATCH];
    size_t stale_count = 0;
    size_t changed_count = 0;
    struct ph_plan plan;
    ph_plan_init(&plan, &look->arena);
    for (size_t i = 0; i < look->count; i++) {
        struct ph_flag_change change;
        const struct ph_message_viewed *listed = &look->batch[i].listed;
        enum ph_fix_listings_kind kind = judge(look, listed, &truths[i], &change);
        kind =
            kind == PH_FIX_LISTINGS_NONE && look->batch[i].doubt->is_hidden ? PH_FIX_LISTINGS_HIDDEN : kind;
        look->batch[i].doubt->left = kind;
        if (kind == PH_FIX_LISTINGS_STALE) {
            stale[stale_count++] = (struct ph_news_item){.id = listed->message_id, .uid = listed->uid};
        } else if (kind == PH_FIX_LISTINGS_DIFFERS) {
            ph_store_message_state_project(&plan, &truths[i], &change, timestamp_for(look, &truths[i]));
            changed[changed_count++] = (struct ph_news_item){.id = listed->message_id, .uid = listed->uid};
        } else if (kind == PH_FIX_LISTINGS_HIDDEN) {
            changed[changed_count++] = (struct ph_news_item){.id = listed->message_id, .uid = listed->uid};
        }
    }
    if (!look->is_mending) {
        return PH_OK;
    }
    int result = ph_mend_announce(mailboxes, look->mailbox, changed, changed_count, &plan, err);
    result = result != PH_OK || plan.count == 0 ? result : ph_db_apply(look->fix->db, &plan, err);
    return result == PH_OK && stale_count > 0
               ? ph_mend_unlist(mailboxes, look->mailbox, stale, stale_count, err)
               : result;
}

static int end_batch(struct look *look, struct ph_error *err)
{
    struct ph_message_state *truths = ph_arena_alloc(&look->arena, BATCH * sizeof *truths);
    int result = look->count == 0 ? PH_OK : read_truths(look, truths, err);
    if (result == PH_OK) {
        result = look->doubts == NULL ? doubt_batch(look, truths, err) : mend_batch(look, truths, err);
    }
    look->count = 0;
    ph_arena_reset(&look->arena);
    return result;
}

/* Whether a message with this UID is to be looked at; then *OUT_DOUBT is what was doubted of it. */
static bool is_wanted(struct look *look, uint64_t uid, struct doubt **out_doubt)
{
    *out_doubt = NULL;
    if (look->doubts == NULL) {
        return true;
    }
    while (look->doubt_count > 0 && look->doubts->uid < uid) {
        look->doubts++;
        look->doubt_count--;
    }
    *out_doubt = look->doubts;
    return look->doubt_count > 0 && look->doubts->uid == uid;
}

static int each_listed(const struct ph_message_viewed *message, void *ctx, struct ph_error *err)
{
    struct look *look = ctx;
    struct doubt *doubt;
    if (is_wanted(look, message->uid, &doubt)) {
        struct ph_message_viewed *own = &look->batch[look->count].listed;
        look->batch[look->count++].doubt = doubt;
        *own = *message;
        own->keywords = ph_arena_bytes(&look->arena, message->keywords);
    }
    int result = look->count == BATCH ? end_batch(look, err) : PH_OK;
    look->is_over = look->doubts != NULL && look->doubt_count == 0;
    if (result != PH_OK || look->doubts != NULL) {
        return look->is_over && result == PH_OK ? PH_ENOTFOUND : result;
    }
    look->fix->run.counts->rows[PH_FIX_LISTINGS_LISTED_ROWS]++;
    return ph_long_walk_pace(&look->fix->run.walk, 1, err);
}

static int look_at(struct look *look, uint64_t after, struct ph_error *err)
{
    ph_arena_init(&look->arena, 16U << 10);
    int result = ph_store_message_view(look->fix->db, look->mailbox, after, each_listed, look, err);
    bool is_seen = result == PH_OK || (look->is_over && result == PH_ENOTFOUND);
    result = is_seen ? end_batch(look, err) : result;
    ph_arena_fini(&look->arena);
    return result;
}

/* COUNT doubts of one mailbox: looked at and mended until nothing is wrong with them. */
static int mend_listed(struct fix *fix, struct doubt *doubts, size_t count, struct ph_error *err)
{
    bool is_right = false;
    int result = PH_OK;
    for (unsigned round = 0; result == PH_OK && !is_right && round <= ROUNDS_MAX; round++) {
        struct look look = {
            .fix = fix,
            .mailbox = &doubts[0].mailbox,
            .doubts = doubts,
            .doubt_count = count,
            .is_mending = !fix->run.options->is_dry_run && round < ROUNDS_MAX,
            .round = round,
        };
        for (size_t i = 0; i < count; i++) {
            doubts[i].left = PH_FIX_LISTINGS_NONE; /* if it is not listed any more */
        }
        /* What the second pass has listed has its mark. */
        result = fix->run.walk.pass == PASS_LISTINGS ? find_hidden(fix, doubts, count, err) : PH_OK;
        result = result == PH_OK ? look_at(&look, doubts[0].uid - 1, err) : result;
        is_right = true;
        for (size_t i = 0; i < count; i++) {
            doubts[i].found = round == 0 ? doubts[i].left : doubts[i].found;
            is_right = is_right && doubts[i].left == PH_FIX_LISTINGS_NONE;
        }
        if (!look.is_mending) {
            break;
        }
    }
    return result;
}

static int settle_listed(struct fix *fix, struct doubt *doubts, size_t count, struct ph_error *err)
{
    int result = mend_listed(fix, doubts, count, err);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        result = doubts[i].found == PH_FIX_LISTINGS_NONE ? PH_OK : report(fix, &doubts[i], err);
    }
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

static int list_message(struct fix *fix, const struct ph_message_state *truth, struct ph_arena *arena,
                        struct ph_error *err)
{
    struct ph_plan plan;
    ph_plan_init(&plan, arena);
    int result = ph_mend_list(fix->run.options->mailboxes, truth, &plan, err);
    return result == PH_OK ? ph_db_apply(fix->db, &plan, err) : result;
}

/* Reads the listing back: a tombstone with a later timestamp hides a write that succeeded. */
static int confirm_listed(struct fix *fix, struct doubt *doubt, struct ph_arena *arena, struct ph_error *err)
{
    struct doubt again = *doubt;
    struct ph_message_state truth;
    int result = look_for(fix, &again, 1, err);
    if (result != PH_OK || again.left == PH_FIX_LISTINGS_NONE) {
        return result;
    }
    result = ph_store_message_state_get_sure(fix->db, &doubt->mailbox, &doubt->message, &doubt->uid, 1, arena,
                                             &truth, err);
    doubt->left = result == PH_OK && truth.exists ? PH_FIX_LISTINGS_MISSING : doubt->left;
    return result;
}

static int settle_message(struct fix *fix, struct doubt *doubt, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_message_state truth;
    bool is_of_mailbox = false;
    ph_arena_init(&arena, 4096);
    int result = ph_store_message_state_get_sure(fix->db, &doubt->mailbox, &doubt->message, &doubt->uid, 1,
                                                 &arena, &truth, err);
    result = result == PH_OK ? has_mailbox(fix, &doubt->mailbox, &arena, &is_of_mailbox, err) : result;
    result = result == PH_OK ? look_for(fix, doubt, 1, err) : result;
    doubt->found = doubt->left;
    if (result == PH_OK && truth.exists && is_of_mailbox && doubt->found != PH_FIX_LISTINGS_NONE) {
        if (!fix->run.options->is_dry_run) {
            result = ph_unfinished_complete(fix->run.options->mailboxes, &truth, 1, err);
        }
        if (!truth.exists) {
            doubt->found = PH_FIX_LISTINGS_UNFINISHED;
            doubt->left = PH_FIX_LISTINGS_NONE;
        } else if (result == PH_OK && !fix->run.options->is_dry_run) {
            result = list_message(fix, &truth, &arena, err);
            /* Its keywords were added to those that changes of flags had left there; and it may have been deleted meanwhile. */
            result = result == PH_OK ? mend_listed(fix, doubt, 1, err) : result;
            result = result == PH_OK ? confirm_listed(fix, doubt, &arena, err) : result;
            doubt->found = PH_FIX_LISTINGS_MISSING;
        }
        if (result == PH_OK || result == PH_ECONFLICT) { /* another has its UID */
            result = report(fix, doubt, err);
        }
    }
    ph_arena_fini(&arena);
    return result;
}

/* ---- The second look ---- */

static int verify(struct ph_repair_run *run, void *suspects, size_t total, struct ph_error *err)
{
    struct fix *fix = (struct fix *)run;
    struct doubt *doubts = suspects;
    int result = PH_OK;
    for (size_t at = 0; result == PH_OK && at < total;) {
        struct doubt *first = &doubts[at];
        size_t count = 1;
        if (fix->run.walk.pass == PASS_MESSAGES) {
            result = settle_message(fix, first, err);
        } else {
            while (at + count < total && ph_uuid_eq(&first[count].mailbox, &first->mailbox)) {
                count++;
            }
            result = settle_listed(fix, first, count, err);
        }
        at += count;
    }
    return result;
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
    return result == PH_OK ? look_at(&look, 0, err) : result;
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
