/* SPDX-License-Identifier: Apache-2.0 */
#include "task/repair/fix_pop3-private.h"

#include <stdlib.h>

#include "base/mem.h"
#include "store/cluster/pop3_floor.h"
#include "task/long_walk.h"

enum { DOUBTS_MAX = 1024, SECOND_LOOK_MS = 10 * 1000 };

enum pass { PASS_MAILDROPS, PASS_MESSAGES, PASS_COUNT };
static const char *const pass_names[PASS_COUNT + 1] = {"maildrops", "messages"};

struct fix {
    const struct ph_fix_pop3_options *options;
    struct ph_fix_pop3_counts *counts;
    struct ph_long_walk walk;
    int64_t token; /* of the last row */
    struct ph_fix_pop3_look batch[PH_FIX_POP3_BATCH];
    size_t batch_count;
    struct ph_fix_pop3_look *doubts;
    size_t doubt_count;
    uint64_t doubted_ms; /* the last of them */
    struct ph_uuid floor_of;
    struct ph_pop3_floor floor;
    struct ph_arena arena; /* the floor's */
};

static const struct {
    const char *name;
    const char *repair;
} kinds[] = {
#define KIND(upper, name, meaning, repair) {name, repair},
    PH_FIX_POP3_KINDS(KIND)
#undef KIND
};

const char *ph_fix_pop3_kind_name(enum ph_fix_pop3_kind kind)
{
    return kinds[kind].name;
}

const char *ph_fix_pop3_kind_repair(enum ph_fix_pop3_kind kind)
{
    return kinds[kind].repair;
}

static int tell(void *ctx, struct ph_error *err)
{
    struct fix *fix = ctx;
    return fix->options->went_on == NULL ? PH_OK : fix->options->went_on(fix->counts, fix->options->ctx, err);
}

/* ---- The floor of a maildrop ---- */

/* Rows of a maildrop come together, so one floor is remembered. */
static int look_at_floor(struct fix *fix, struct ph_fix_pop3_look *look, struct ph_error *err)
{
    if (!fix->options->keeps_floors) {
        return PH_OK;
    }
    if (!ph_uuid_eq(&fix->floor_of, &look->mailbox)) {
        ph_arena_reset(&fix->arena);
        fix->floor_of = (struct ph_uuid){{0}};
        int result = ph_store_pop3_floor_get(fix->options->db, &look->mailbox, &fix->arena, &fix->floor, err);
        if (result != PH_OK) {
            return result;
        }
        fix->floor_of = look->mailbox;
    }
    look->is_hidden = ph_pop3_floor_hides(&fix->floor, &look->message);
    uint64_t age_us = ph_real_us(fix->options->clock) - ph_uuid_unix_us(&look->message);
    look->is_long_gone = look->is_hidden && age_us > PH_GRACE_US && age_us < INT64_MAX;
    look->wants |= look->is_hidden ? PH_FIX_POP3_WANTS_LATE : 0;
    return PH_OK;
}

/* ---- The second look ---- */

static int settle_one(struct fix *fix, struct ph_fix_pop3_look *look, struct ph_error *err)
{
    enum ph_fix_pop3_kind kind;
    int result = ph_fix_pop3_judge(look, &kind) ? ph_fix_pop3_make_sure(fix->options, look, err) : PH_OK;
    if (result != PH_OK || !ph_fix_pop3_judge(look, &kind)) {
        return result;
    }
    fix->counts->found++;
    struct ph_fix_pop3_finding finding = {.kind = kind, .mailbox = look->mailbox, .message = look->message};
    if (!fix->options->is_dry_run) {
        result = ph_fix_pop3_mend(fix->options, look, kind, &finding.is_fixed, err);
    }
    if (result == PH_OK) {
        fix->counts->fixed += finding.is_fixed ? 1 : 0;
        result = fix->options->found == NULL ? PH_OK : fix->options->found(&finding, fix->options->ctx, err);
    }
    return result;
}

static int settle(struct fix *fix, struct ph_error *err)
{
    unsigned second_look_ms =
        fix->options->second_look_ms == 0 ? SECOND_LOOK_MS : fix->options->second_look_ms;
    int result =
        fix->doubt_count == 0 ? PH_OK : ph_long_walk_wait(&fix->walk, fix->doubted_ms + second_look_ms, err);
    for (size_t at = 0; result == PH_OK && at < fix->doubt_count; at += PH_FIX_POP3_BATCH) {
        size_t count = fix->doubt_count - at < PH_FIX_POP3_BATCH ? fix->doubt_count - at : PH_FIX_POP3_BATCH;
        for (size_t i = 0; result == PH_OK && i < count; i++) {
            struct ph_fix_pop3_look *look = &fix->doubts[at + i];
            *look = (struct ph_fix_pop3_look){.mailbox = look->mailbox,
                                              .message = look->message,
                                              .wants = PH_FIX_POP3_WANTS_TRUTH | PH_FIX_POP3_WANTS_LISTED};
            fix->floor_of = (struct ph_uuid){{0}}; /* it may have risen */
            result = look_at_floor(fix, look, err);
        }
        if (result == PH_OK) {
            result = ph_fix_pop3_look_at(fix->options, &fix->doubts[at], count, err);
        }
        for (size_t i = 0; result == PH_OK && i < count; i++) {
            result = settle_one(fix, &fix->doubts[at + i], err);
        }
    }
    if (result == PH_OK) {
        fix->doubt_count = 0;
    }
    return result;
}

/* ---- The first look ---- */

static int end_batch(struct fix *fix, struct ph_error *err)
{
    int result = ph_fix_pop3_look_at(fix->options, fix->batch, fix->batch_count, err);
    for (size_t i = 0; result == PH_OK && i < fix->batch_count; i++) {
        enum ph_fix_pop3_kind kind;
        if (!ph_fix_pop3_judge(&fix->batch[i], &kind)) {
            continue;
        }
        if (fix->doubt_count == DOUBTS_MAX) {
            result = settle(fix, err);
        }
        if (result == PH_OK) {
            fix->doubts[fix->doubt_count++] = fix->batch[i];
            fix->doubted_ms = ph_mono_ms(fix->options->clock);
            fix->counts->doubted++;
        }
    }
    fix->batch_count = 0;
    return result;
}

static int each_row(const struct ph_walk_row *row, void *ctx, struct ph_error *err)
{
    struct fix *fix = ctx;
    bool is_maildrop = fix->walk.pass == PASS_MAILDROPS;
    int result = PH_OK;
    if (row->token != fix->token && ph_long_walk_wants_save(&fix->walk)) {
        result = end_batch(fix, err);
        result = result == PH_OK ? settle(fix, err) : result;
        result = result == PH_OK ? ph_long_walk_save(&fix->walk, fix->token, err) : result;
    }
    if (result != PH_OK) {
        return result;
    }
    fix->token = row->token;
    fix->counts->part = ((double)fix->walk.pass + ph_walk_part(row->token)) / PASS_COUNT;
    fix->walk.part = fix->counts->part;
    struct ph_fix_pop3_look *look = &fix->batch[fix->batch_count++];
    *look = (struct ph_fix_pop3_look){.mailbox = row->mailbox_id, .message = row->message_id};
    if (is_maildrop) {
        fix->counts->maildrop_rows++;
        look->is_listed = true;
        look->listed_size = row->size;
        look->wants = PH_FIX_POP3_WANTS_TRUTH;
        result = look_at_floor(fix, look, err);
    } else {
        fix->counts->message_rows++;
        look->has_truth = true;
        look->has_size = row->has_size;
        look->size = row->size;
        look->wants = PH_FIX_POP3_WANTS_LISTED;
    }
    if (result == PH_OK && fix->batch_count == PH_FIX_POP3_BATCH) {
        result = end_batch(fix, err);
    }
    return result == PH_OK ? ph_long_walk_pace(&fix->walk, 1, err) : result;
}

/* ---- The passes ---- */

static int run_pass(void *ctx, struct ph_error *err)
{
    struct fix *fix = ctx;
    struct ph_db *db = fix->options->db;
    fix->batch_count = 0;
    fix->doubt_count = 0;
    fix->floor_of = (struct ph_uuid){{0}};
    fix->token = fix->walk.position;
    int result = fix->walk.pass == PASS_MAILDROPS
                     ? ph_store_pop3_metadata_walk(db, fix->walk.position, each_row, fix, err)
                     : ph_store_imap_uid_walk(db, fix->walk.position, each_row, fix, err);
    result = result == PH_OK ? end_batch(fix, err) : result;
    return result == PH_OK ? settle(fix, err) : result;
}

int ph_fix_pop3_check(const struct ph_fix_pop3_options *options, struct ph_error *err)
{
    if (ph_db_traits(options->db)->is_local) {
        return ph_fail(err, PH_EINVALID,
                       "maildrops of the embedded store change with the mail, all or nothing; "
                       "`posthouse check --repair` looks at all of it");
    }
    return PH_OK;
}

int ph_fix_pop3_run(const struct ph_fix_pop3_options *options, struct ph_fix_pop3_counts *out_counts,
                    struct ph_error *err)
{
    *out_counts = (struct ph_fix_pop3_counts){0};
    int result = ph_fix_pop3_check(options, err);
    if (result != PH_OK) {
        return result;
    }
    struct fix *fix = ph_zalloc(sizeof *fix);
    fix->options = options;
    fix->counts = out_counts;
    ph_arena_init(&fix->arena, 0);
    fix->doubts = ph_alloc(DOUBTS_MAX * sizeof *fix->doubts);
    fix->walk = (struct ph_long_walk){
        .clock = options->clock,
        .rows_per_second = options->rows_per_second,
        .within_ms = options->within_ms,
        .tell = tell,
        .ctx = fix,
        .db = options->db,
        /* What comes round by itself and who runs it by hand each have their place. */
        .task = options->within_ms > 0 ? "scrub-fix-pop3-inconsistencies" : "fix-pop3-inconsistencies",
        .passes = pass_names,
        .is_dry_run = options->is_dry_run,
        .starts_anew = options->starts_anew,
        .save_ms = options->save_ms,
    };
    result = ph_long_walk_run(&fix->walk, run_pass, err);
    out_counts->was_resumed = fix->walk.was_resumed;
    ph_arena_fini(&fix->arena);
    free(fix->doubts);
    free(fix);
    return result;
}
