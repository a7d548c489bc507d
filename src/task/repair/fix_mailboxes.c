/* SPDX-License-Identifier: Apache-2.0 */
#include "task/repair/fix_mailboxes.h"

#include <stdlib.h>

#include "account/account_state.h"
#include "base/arena.h"
#include "mailbox/email/email_index.h"
#include "mailbox/tree/catalog.h"
#include "store/cluster/catch_up.h"
#include "store/mailbox/path.h"
#include "store/message/id.h"
#include "store/message/pop3_metadata.h"
#include "task/repair/repair-private.h"

enum {
    MENDS_MAX = 5, /* of one mailbox; more is a change at every look */
};

enum pass { PASS_NAMES, PASS_MAILBOXES, PASS_COUNT };
static const char *const pass_names[PASS_COUNT + 1] = {"names", "mailboxes"};

struct fix {
    struct ph_repair_run run;
    struct ph_arena arena; /* holds the names of the suspects */
};

static const struct ph_repair_kind kinds[] = {{"", "", ""}, PH_FIX_MAILBOXES_KINDS(PH_REPAIR_KIND)};

/* ---- What is wrong ---- */

/* Whether ROW's name leads to its id now. */
static int is_named(struct fix *fix, const struct ph_mailbox_row *row, bool *out_is, struct ph_error *err)
{
    struct ph_mailbox_row now = {.user = row->user, .name = row->name};
    struct ph_error absent = {0};
    int result = ph_store_mailbox_get(fix->run.options->db, &now, &absent);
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
    return ph_store_mailbox_get_by_id(fix->run.options->db, arena, out_row, err);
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
    if (ph_id_eq(by_id.user, row->user) && ph_bytes_eq(by_id.name, row->name)) {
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
    int result = ph_store_message_id_first(fix->run.options->db, mailbox, &first, 1, &by_uid, err);
    if (result == PH_OK && by_uid == 0) {
        result = ph_store_pop3_metadata_list(fix->run.options->db, mailbox, 1, &entries, &in_maildrop, err);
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
        result = ph_store_mailbox_list(fix->run.options->db, now.user, compare_id, &search, err);
    }
    if (result != PH_OK || search.is_found) {
        return result;
    }
    struct ph_catalog_owner owner;
    result = ph_catalog_find_owner(fix->run.options->mailboxes, &now, &owner, err);
    result = result == PH_OK ? has_messages(fix, &row->id, &has_any, err) : result;
    if (result != PH_OK || (owner.is_closed && !owner.is_removed)) {
        return result == PH_ENOTFOUND ? PH_OK
                                      : result; /* a deletion is in progress, or a listing completes it */
    }
    *out_kind = has_any && owner.is_removed                         ? PH_FIX_MAILBOXES_ORPHAN
                : has_any || (owner.is_listed && !owner.is_removed) ? PH_FIX_MAILBOXES_NAMELESS
                                                                    : PH_FIX_MAILBOXES_GHOST;
    return PH_OK;
}

static int judge(struct fix *fix, const struct ph_mailbox_row *row, struct ph_arena *arena,
                 enum ph_fix_mailboxes_kind *out_kind, struct ph_error *err)
{
    *out_kind = PH_FIX_MAILBOXES_NONE;
    return fix->run.walk.pass == PASS_NAMES ? judge_name(fix, row, arena, out_kind, err)
                                            : judge_mailbox(fix, row, arena, out_kind, err);
}

/* ---- What is done about it ---- */

static int mend(struct fix *fix, const struct ph_mailbox_row *row, enum ph_fix_mailboxes_kind kind,
                struct ph_arena *arena, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = fix->run.options->mailboxes;
    struct ph_plan plan;
    ph_plan_init(&plan, arena);
    switch (kind) {
    case PH_FIX_MAILBOXES_NONE: return PH_OK;
    case PH_FIX_MAILBOXES_UNKNOWN:
    case PH_FIX_MAILBOXES_MISNAMED: return ph_catalog_settle(mailboxes, row->user, &row->id, err);
    case PH_FIX_MAILBOXES_TWO_NAMES: ph_store_mailbox_remove_name(&plan, row); break;
    case PH_FIX_MAILBOXES_NAMELESS: return ph_catalog_recover(mailboxes, &row->id, err);
    case PH_FIX_MAILBOXES_ORPHAN: return ph_catalog_purge(mailboxes, &row->id, err);
    case PH_FIX_MAILBOXES_GHOST: ph_store_mailbox_remove_by_id(&plan, &row->id); break;
    }
    return ph_db_apply(fix->run.options->db, &plan, err);
}

/* Until nothing is wrong with it: what was made or deleted at the very moment of a repair is seen by the next look. */
static int settle_one(struct fix *fix, const struct ph_mailbox_row *row, struct ph_error *err)
{
    struct ph_arena arena;
    enum ph_fix_mailboxes_kind kind = PH_FIX_MAILBOXES_NONE;
    ph_arena_init(&arena, 0);
    int result = ph_store_catch_up_mailbox(fix->run.options->db, &row->id, err);
    result = result == PH_OK ? ph_store_catch_up_names(fix->run.options->db, row->user, err) : result;
    struct ph_account_states *states = ph_mailboxes_account_states(fix->run.options->mailboxes);
    result = result == PH_OK && states != NULL ? ph_account_states_confirm(states, err) : result;
    const bool was_everywhere = ph_db_set_everywhere(true);
    result = result == PH_OK ? judge(fix, row, &arena, &kind, err) : result;
    (void)ph_db_set_everywhere(was_everywhere);
    const enum ph_fix_mailboxes_kind first = kind;
    for (unsigned i = 0;
         result == PH_OK && kind != PH_FIX_MAILBOXES_NONE && !fix->run.options->is_dry_run && i < MENDS_MAX;
         i++) {
        result = mend(fix, row, kind, &arena, err);
        result = result == PH_OK ? judge(fix, row, &arena, &kind, err) : result;
    }
    if (result == PH_OK && first != PH_FIX_MAILBOXES_NONE) {
        const struct ph_repair_finding finding = {
            .kind = first,
            .is_repaired = kind == PH_FIX_MAILBOXES_NONE,
            .user = row->user,
            .name = row->name,
            .mailbox = row->id,
        };
        result = ph_repair_report(&fix->run, &finding, err);
    }
    ph_arena_fini(&arena);
    return result;
}

static int verify(struct ph_repair_run *run, void *suspects, size_t count, struct ph_error *err)
{
    struct fix *fix = (struct fix *)run;
    const struct ph_mailbox_row *rows = suspects;
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        result = settle_one(fix, &rows[i], err);
    }
    ph_arena_reset(&fix->arena);
    return result;
}

/* ---- The passes ---- */

/* `check --repair` leaves the email index to the next query of each mailbox. */
static int invalidate_index(const struct fix *fix, const struct ph_uuid *mailbox, struct ph_arena *arena,
                            struct ph_error *err)
{
    const struct ph_repair_options *options = fix->run.options;
    struct ph_plan plan;
    ph_plan_init(&plan, arena);
    if (fix->run.walk.pass == PASS_NAMES && options->ignores_checkpoint && !options->is_dry_run) {
        ph_email_index_invalidate(options->mailboxes, &plan, mailbox);
    }
    return plan.count == 0 ? PH_OK : ph_db_apply(options->db, &plan, err);
}

static int each_row(const struct ph_mailbox_row *row, int64_t token, void *ctx, struct ph_error *err)
{
    struct fix *fix = ctx;
    enum ph_fix_mailboxes_kind kind = PH_FIX_MAILBOXES_NONE;
    struct ph_arena arena;
    fix->run.counts->rows[fix->run.walk.pass]++;
    ph_arena_init(&arena, 0);
    int result = ph_repair_advance(&fix->run, token, err);
    result = result == PH_OK ? judge(fix, row, &arena, &kind, err) : result;
    result = result == PH_OK ? invalidate_index(fix, &row->id, &arena, err) : result;
    ph_arena_fini(&arena);
    if (result == PH_OK && kind != PH_FIX_MAILBOXES_NONE) {
        struct ph_mailbox_row suspect = *row;
        suspect.user = ph_id_copy(&fix->arena, row->user);
        suspect.name = ph_arena_bytes(&fix->arena, row->name);
        result = ph_repair_suspect(&fix->run, &suspect, err);
    }
    return result == PH_OK ? ph_long_walk_pace(&fix->run.walk, 1, err) : result;
}

static int scan(struct ph_repair_run *run, struct ph_error *err)
{
    struct ph_db *db = run->options->db;
    return run->walk.pass == PASS_NAMES ? ph_store_mailbox_walk_names(db, each_row, run, err)
                                        : ph_store_mailbox_walk(db, PH_WALK_START, each_row, run, err);
}

static void init(struct ph_repair_run *run)
{
    ph_arena_init(&((struct fix *)run)->arena, 0);
}

static void fini(struct ph_repair_run *run)
{
    ph_arena_fini(&((struct fix *)run)->arena);
}

const struct ph_repair ph_repair_mailboxes = {
    .name = "solve-mailbox-inconsistencies",
    .scope = PH_REPAIR_ANY_KEYSPACE,
    .kinds = kinds,
    .members = PH_REPAIR_HAS_NAME | PH_REPAIR_HAS_MAILBOX,
    .row_names = {[PASS_NAMES] = "names", [PASS_MAILBOXES] = "mailboxes"},
    .total_name = "mailboxes",
    .passes = pass_names,
    .recheck_ms = 10 * 1000,
    .suspects_max = 256,
    .suspect_bytes = sizeof(struct ph_mailbox_row),
    .state_bytes = sizeof(struct fix),
    .init = init,
    .fini = fini,
    .scan = scan,
    .verify = verify,
};
