/* SPDX-License-Identifier: Apache-2.0 */
#include "task/repair/fix_mailboxes.h"

#include <stdlib.h>

#include "base/arena.h"
#include "base/mem.h"
#include "store/cluster/catch_up.h"
#include "store/message/id.h"
#include "store/message/pop3_metadata.h"
#include "task/long_walk.h"

enum {
    DOUBTS_MAX = 256,
    SECOND_LOOK_MS = 10 * 1000,
    MENDS_MAX = 5, /* of one mailbox; more is a change at every look */
    SHORT_ID = 8,
};

struct fix {
    const struct ph_fix_mailboxes_options *options;
    struct ph_fix_mailboxes_counts *counts;
    bool is_of_names; /* the pass: names, or mailboxes */
    struct ph_mailbox_row doubts[DOUBTS_MAX];
    size_t doubt_count;
    struct ph_arena arena; /* of the doubts */
    struct ph_long_walk walk;
};

static const struct {
    const char *name;
    const char *repair;
} kinds[] = {{"", ""},
#define KIND(upper, name, meaning, repair) {name, repair},
             PH_FIX_MAILBOXES_KINDS(KIND)
#undef KIND
};

const char *ph_fix_mailboxes_kind_name(enum ph_fix_mailboxes_kind kind)
{
    return kinds[kind].name;
}

const char *ph_fix_mailboxes_kind_repair(enum ph_fix_mailboxes_kind kind)
{
    return kinds[kind].repair;
}

static int tell(void *ctx, struct ph_error *err)
{
    struct fix *fix = ctx;
    return fix->options->went_on == NULL ? PH_OK : fix->options->went_on(fix->counts, fix->options->ctx, err);
}

/* ---- What is wrong ---- */

/* Whether ROW's name leads to its id now. */
static int is_named(struct fix *fix, const struct ph_mailbox_row *row, bool *out_is, struct ph_error *err)
{
    struct ph_mailbox_row now = {.user = row->user, .name = row->name};
    struct ph_error absent = {0};
    int result = ph_store_mailbox_get(fix->options->db, &now, &absent);
    *out_is = result == PH_OK && ph_uuid_eq(&now.id, &row->id);
    if (result != PH_OK && result != PH_ENOTFOUND) {
        *err = absent;
        return result;
    }
    return PH_OK;
}

/* PH_ENOTFOUND: there is none of that id. */
static int read_by_id(struct fix *fix, const struct ph_uuid *id, struct ph_arena *arena,
                      struct ph_mailbox_row *out_row, struct ph_error *err)
{
    *out_row = (struct ph_mailbox_row){.id = *id};
    return ph_store_mailbox_get_by_id(fix->options->db, arena, out_row, err);
}

/* ROW is a name that leads to an id. */
static int judge_name(struct fix *fix, const struct ph_mailbox_row *row, struct ph_arena *arena,
                      enum ph_fix_mailboxes_kind *out_kind, struct ph_error *err)
{
    struct ph_mailbox_row by_id;
    struct ph_error absent = {0};
    bool is_there = false;
    int result = is_named(fix, row, &is_there, err);
    if (result != PH_OK || !is_there) {
        return result; /* it went, or is another's now */
    }
    result = read_by_id(fix, &row->id, arena, &by_id, &absent);
    if (result == PH_ENOTFOUND) {
        *out_kind = PH_FIX_MAILBOXES_UNKNOWN;
        return PH_OK;
    }
    if (result != PH_OK) {
        *err = absent;
        return result;
    }
    if (ph_bytes_eq(by_id.user, row->user) && ph_bytes_eq(by_id.name, row->name)) {
        return PH_OK;
    }
    result = is_named(fix, &by_id, &is_there, err);
    *out_kind = is_there ? PH_FIX_MAILBOXES_TWO_NAMES : PH_FIX_MAILBOXES_MISNAMED;
    return result;
}

struct search {
    struct ph_uuid id;
    bool is_found;
};

static int compare_id(const struct ph_mailbox_row *row, void *ctx)
{
    struct search *search = ctx;
    search->is_found = search->is_found || ph_uuid_eq(&row->id, &search->id);
    return 0;
}

static int has_messages(struct fix *fix, const struct ph_uuid *mailbox, bool *out_has, struct ph_error *err)
{
    struct ph_uuid first;
    struct ph_pop3_entry *entries = NULL;
    size_t by_uid = 0;
    size_t in_maildrop = 0;
    int result = ph_store_message_id_first(fix->options->db, mailbox, &first, 1, &by_uid, err);
    if (result == PH_OK && by_uid == 0) {
        result = ph_store_pop3_metadata_list(fix->options->db, mailbox, 1, &entries, &in_maildrop, err);
        free(entries);
    }
    *out_has = by_uid + in_maildrop > 0;
    return result;
}

/* ROW is a mailbox as its id has it. One that another name leads to is judged by that name. */
static int judge_mailbox(struct fix *fix, const struct ph_mailbox_row *row, struct ph_arena *arena,
                         enum ph_fix_mailboxes_kind *out_kind, struct ph_error *err)
{
    struct ph_mailbox_row now;
    struct ph_error absent = {0};
    struct search search = {.id = row->id};
    bool has_any = false;
    int result = read_by_id(fix, &row->id, arena, &now, &absent);
    if (result == PH_ENOTFOUND) {
        return PH_OK;
    }
    if (result != PH_OK) {
        *err = absent;
        return result;
    }
    result = is_named(fix, &now, &search.is_found, err);
    if (result == PH_OK && !search.is_found) {
        result = ph_store_mailbox_list(fix->options->db, now.user, compare_id, &search, err);
    }
    if (result != PH_OK || search.is_found) {
        return result;
    }
    result = has_messages(fix, &row->id, &has_any, err);
    *out_kind = has_any ? PH_FIX_MAILBOXES_NAMELESS : PH_FIX_MAILBOXES_GHOST;
    return result;
}

static int judge(struct fix *fix, const struct ph_mailbox_row *row, struct ph_arena *arena,
                 enum ph_fix_mailboxes_kind *out_kind, struct ph_error *err)
{
    *out_kind = PH_FIX_MAILBOXES_NONE;
    return fix->is_of_names ? judge_name(fix, row, arena, out_kind, err)
                            : judge_mailbox(fix, row, arena, out_kind, err);
}

/* ---- What is done about it ---- */

static int give_name(struct fix *fix, const struct ph_mailbox_row *row, struct ph_plan *plan,
                     struct ph_error *err)
{
    struct ph_mailbox_row named = *row;
    ph_store_mailbox_add(plan, &named, PH_ECONFLICT);
    int result = ph_db_apply(fix->options->db, plan, err);
    if (result != PH_ECONFLICT) {
        return result;
    }
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&row->id, id);
    named.name = ph_bytes_str(ph_arena_printf(plan->arena, "%.*s-%.*s", (int)row->name.len,
                                              (const char *)row->name.ptr, SHORT_ID, id));
    ph_plan_init(plan, plan->arena);
    ph_store_mailbox_add(plan, &named, PH_ECONFLICT);
    return ph_db_apply(fix->options->db, plan, err);
}

static int mend(struct fix *fix, const struct ph_mailbox_row *row, enum ph_fix_mailboxes_kind kind,
                struct ph_arena *arena, struct ph_error *err)
{
    struct ph_plan plan;
    ph_plan_init(&plan, arena);
    switch (kind) {
    case PH_FIX_MAILBOXES_NONE: return PH_OK;
    case PH_FIX_MAILBOXES_UNKNOWN:
    case PH_FIX_MAILBOXES_MISNAMED: ph_store_mailbox_set_by_id(&plan, row); break;
    case PH_FIX_MAILBOXES_TWO_NAMES: ph_store_mailbox_remove_name(&plan, row); break;
    case PH_FIX_MAILBOXES_NAMELESS: return give_name(fix, row, &plan, err);
    case PH_FIX_MAILBOXES_GHOST: ph_store_mailbox_remove_by_id(&plan, &row->id); break;
    }
    return ph_db_apply(fix->options->db, &plan, err);
}

/* Until nothing is wrong with it: what was made or deleted at the very moment of a repair is seen by the next look. */
static int settle_one(struct fix *fix, const struct ph_mailbox_row *row, struct ph_error *err)
{
    struct ph_arena arena;
    enum ph_fix_mailboxes_kind kind = PH_FIX_MAILBOXES_NONE;
    ph_arena_init(&arena, 0);
    int result = ph_store_catch_up_mailbox(fix->options->db, &row->id, err);
    result = result == PH_OK ? ph_store_catch_up_names(fix->options->db, row->user, err) : result;
    result = result == PH_OK ? judge(fix, row, &arena, &kind, err) : result;
    const enum ph_fix_mailboxes_kind first = kind;
    for (unsigned i = 0;
         result == PH_OK && kind != PH_FIX_MAILBOXES_NONE && !fix->options->is_dry_run && i < MENDS_MAX;
         i++) {
        result = mend(fix, row, kind, &arena, err);
        result = result == PH_OK ? judge(fix, row, &arena, &kind, err) : result;
    }
    if (result == PH_OK && first != PH_FIX_MAILBOXES_NONE) {
        const struct ph_fix_mailboxes_finding finding = {first, kind == PH_FIX_MAILBOXES_NONE, row};
        fix->counts->found++;
        fix->counts->fixed += finding.is_fixed ? 1 : 0;
        result = fix->options->found == NULL ? PH_OK : fix->options->found(&finding, fix->options->ctx, err);
    }
    ph_arena_fini(&arena);
    return result;
}

static int settle(struct fix *fix, struct ph_error *err)
{
    unsigned wait_ms = fix->options->second_look_ms == 0 ? SECOND_LOOK_MS : fix->options->second_look_ms;
    uint64_t due_ms = ph_mono_ms(fix->options->clock) + wait_ms;
    int result = fix->doubt_count == 0 ? PH_OK : ph_long_walk_wait(&fix->walk, due_ms, err);
    for (size_t i = 0; result == PH_OK && i < fix->doubt_count; i++) {
        result = settle_one(fix, &fix->doubts[i], err);
    }
    fix->doubt_count = 0;
    ph_arena_reset(&fix->arena);
    return result;
}

/* ---- The passes ---- */

static int each_row(const struct ph_mailbox_row *row, int64_t token, void *ctx, struct ph_error *err)
{
    struct fix *fix = ctx;
    enum ph_fix_mailboxes_kind kind;
    struct ph_arena arena;
    fix->counts->names += fix->is_of_names ? 1 : 0;
    fix->counts->mailboxes += fix->is_of_names ? 0 : 1;
    fix->counts->part = (ph_walk_part(token) + (fix->is_of_names ? 0 : 1)) / 2;
    fix->walk.part = fix->counts->part;
    ph_arena_init(&arena, 0);
    int result = judge(fix, row, &arena, &kind, err);
    ph_arena_fini(&arena);
    if (result == PH_OK && kind != PH_FIX_MAILBOXES_NONE) {
        struct ph_mailbox_row *doubt = &fix->doubts[fix->doubt_count++];
        *doubt = *row;
        doubt->user = ph_arena_bytes(&fix->arena, row->user);
        doubt->name = ph_arena_bytes(&fix->arena, row->name);
        fix->counts->doubted++;
        result = fix->doubt_count == DOUBTS_MAX ? settle(fix, err) : PH_OK;
    }
    return result == PH_OK ? ph_long_walk_pace(&fix->walk, 1, err) : result;
}

int ph_fix_mailboxes_check(const struct ph_fix_mailboxes_options *options, struct ph_error *err)
{
    if (ph_db_traits(options->db)->is_local) {
        return ph_fail(
            err, PH_EINVALID,
            "mailboxes of the embedded store change all or nothing; `posthouse check --repair` looks "
            "at all of it");
    }
    return PH_OK;
}

int ph_fix_mailboxes_run(const struct ph_fix_mailboxes_options *options,
                         struct ph_fix_mailboxes_counts *out_counts, struct ph_error *err)
{
    *out_counts = (struct ph_fix_mailboxes_counts){0};
    int result = ph_fix_mailboxes_check(options, err);
    if (result != PH_OK) {
        return result;
    }
    struct fix *fix = ph_zalloc(sizeof *fix);
    fix->options = options;
    fix->counts = out_counts;
    fix->walk = (struct ph_long_walk){.clock = options->clock,
                                      .rows_per_second = options->rows_per_second,
                                      .within_ms = options->within_ms,
                                      .tell = tell,
                                      .ctx = fix};
    ph_long_walk_begin(&fix->walk);
    ph_arena_init(&fix->arena, 0);
    fix->is_of_names = true;
    result = ph_store_mailbox_walk_names(options->db, each_row, fix, err);
    result = result == PH_OK ? settle(fix, err) : result;
    fix->is_of_names = false;
    result = result == PH_OK ? ph_store_mailbox_walk(options->db, PH_WALK_START, each_row, fix, err) : result;
    result = result == PH_OK ? settle(fix, err) : result;
    ph_arena_fini(&fix->arena);
    free(fix);
    return result;
}
