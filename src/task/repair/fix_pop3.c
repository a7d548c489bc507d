/* SPDX-License-Identifier: Apache-2.0 */
#include "task/repair/fix_pop3-private.h"

#include "base/local.h"
#include "mailbox/tree/catalog.h"
#include "store/cluster/pop3_floor.h"
#include "task/repair/repair-private.h"

enum pass { PASS_MAILDROPS, PASS_MESSAGES, PASS_COUNT };
static const char *const pass_names[PASS_COUNT + 1] = {"maildrops", "messages"};

struct fix {
    struct ph_repair_run run;
    struct ph_fix_pop3_look batch[PH_FIX_POP3_BATCH];
    size_t batch_count;
    struct ph_uuid last_mailbox;
    struct ph_uuid floor_of;
    struct ph_pop3_floor floor;
    struct ph_arena arena; /* the floor's */
};

static const struct ph_repair_kind kinds[] = {PH_FIX_POP3_KINDS(PH_REPAIR_KIND)};

/* ---- The floor of a maildrop ---- */

/* Rows of a maildrop come together, so one floor is remembered. */
static int look_at_floor(struct fix *fix, struct ph_fix_pop3_look *look, struct ph_error *err)
{
    if (!ph_mailboxes_keep_floors(fix->run.options->mailboxes)) {
        return PH_OK;
    }
    if (!ph_uuid_eq(&fix->floor_of, &look->mailbox)) {
        ph_arena_reset(&fix->arena);
        fix->floor_of = (struct ph_uuid){{0}};
        int result =
            ph_store_pop3_floor_get(fix->run.options->db, &look->mailbox, &fix->arena, &fix->floor, err);
        if (result != PH_OK) {
            return result;
        }
        fix->floor_of = look->mailbox;
    }
    look->is_hidden = ph_pop3_floor_hides(&fix->floor, &look->message);
    look->wants |= look->is_hidden ? PH_FIX_POP3_WANTS_LATE : 0;
    return PH_OK;
}

/* ---- The second look ---- */

static int report(struct fix *fix, const struct ph_uuid *mailbox, const struct ph_suspect *suspect,
                  struct ph_error *err)
{
    static const struct {
        unsigned fault;
        enum ph_fix_pop3_kind kind;
    } findings[] = {
        {PH_FAULT_UNFINISHED_DELETION, PH_FIX_POP3_UNFINISHED},
        {PH_FAULT_STALE_MAILDROP, PH_FIX_POP3_STALE},
        {PH_FAULT_HIDDEN_MAILDROP, PH_FIX_POP3_RETURNED},
        {PH_FAULT_MISSING_MAILDROP, PH_FIX_POP3_MISSING},
        {PH_FAULT_SIZE, PH_FIX_POP3_SIZE},
        {PH_FAULT_HIDDEN_MAILDROP, PH_FIX_POP3_HIDDEN},
    };
    const uint64_t age_us = ph_real_us(fix->run.options->clock) - ph_uuid_unix_us(&suspect->id);
    const bool outlasts_tombstones = age_us > PH_GRACE_US && age_us < INT64_MAX;
    for (size_t i = 0; i < sizeof findings / sizeof findings[0]; i++) {
        if ((suspect->found & findings[i].fault) != 0 &&
            (findings[i].kind != PH_FIX_POP3_RETURNED || outlasts_tombstones)) {
            const struct ph_repair_finding finding = {.kind = findings[i].kind,
                                                      .is_repaired = (suspect->left & findings[i].fault) == 0,
                                                      .mailbox = *mailbox,
                                                      .message = suspect->id};
            return ph_repair_report(&fix->run, &finding, err);
        }
    }
    return PH_OK;
}

/* Deletes the mail that was still on its way when its account was removed. */
static int purge_if_removed(struct fix *fix, const struct ph_fix_pop3_look *look, struct ph_error *err)
{
    const struct ph_repair_options *options = fix->run.options;
    const struct ph_repair_finding finding = {.kind = PH_FIX_POP3_UNFINISHED,
                                              .is_repaired = !options->is_dry_run,
                                              .mailbox = look->mailbox,
                                              .message = look->message};
    const int result =
        look->was_removed ? ph_catalog_was_removed(options->mailboxes, &look->mailbox, err) : 0;
    if (result != 1) {
        return result;
    }
    PH_TRY(options->is_dry_run ? PH_OK : ph_catalog_purge(options->mailboxes, &look->mailbox, err));
    return ph_repair_report(&fix->run, &finding, err);
}

static int verify(struct ph_repair_run *run, void *items, size_t total, struct ph_error *err)
{
    const struct ph_fix_pop3_look *looks = items;
    struct ph_suspect list[PH_FIX_POP3_BATCH];
    for (size_t at = 0; at < total;) {
        PH_TRY(purge_if_removed((struct fix *)run, &looks[at], err));
        struct ph_suspects suspects = {looks[at].mailbox, list, 0, ph_repair_reconcile_flags(run)};
        while (at < total && suspects.count < PH_FIX_POP3_BATCH &&
               ph_uuid_eq(&looks[at].mailbox, &suspects.mailbox)) {
            list[suspects.count++] = (struct ph_suspect){looks[at++].message};
        }
        PH_TRY(ph_reconcile(run->options->mailboxes, &suspects, err));
        for (size_t i = 0; i < suspects.count; i++) {
            PH_TRY(report((struct fix *)run, &suspects.mailbox, &list[i], err));
        }
    }
    return PH_OK;
}

/* ---- The first look ---- */

static int end_batch(struct ph_repair_run *run, struct ph_error *err)
{
    struct fix *fix = (struct fix *)run;
    int result = ph_fix_pop3_look_at(fix->run.options, fix->batch, fix->batch_count, err);
    for (size_t i = 0; result == PH_OK && i < fix->batch_count; i++) {
        if (fix->batch[i].was_removed || ph_fix_pop3_is_suspect(&fix->batch[i])) {
            result = ph_repair_suspect(run, &fix->batch[i], err);
        }
    }
    fix->batch_count = 0;
    return result;
}

static int each_row(const struct ph_walk_row *row, void *ctx, struct ph_error *err)
{
    struct fix *fix = ctx;
    bool is_maildrop = fix->run.walk.pass == PASS_MAILDROPS;
    int result = ph_repair_advance(&fix->run, row->token, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_fix_pop3_look *look = &fix->batch[fix->batch_count++];
    *look = (struct ph_fix_pop3_look){.mailbox = row->mailbox_id, .message = row->message_id};
    if (is_maildrop) {
        fix->run.counts->rows[PH_FIX_POP3_MAILDROP_ROWS]++;
        look->is_listed = true;
        look->listed_size = row->size;
        look->wants = PH_FIX_POP3_WANTS_TRUTH;
        if (!ph_uuid_eq(&fix->last_mailbox, &look->mailbox)) {
            result = ph_catalog_was_removed(fix->run.options->mailboxes, &look->mailbox, err);
            look->was_removed = result == 1;
            fix->last_mailbox = look->mailbox;
        }
        result = result >= 0 ? look_at_floor(fix, look, err) : result;
    } else {
        fix->run.counts->rows[PH_FIX_POP3_MESSAGE_ROWS]++;
        look->has_truth = true;
        look->has_size = row->has_size;
        look->size = row->size;
        look->wants = PH_FIX_POP3_WANTS_LISTED;
    }
    if (result == PH_OK && fix->batch_count == PH_FIX_POP3_BATCH) {
        result = end_batch(&fix->run, err);
    }
    return result == PH_OK ? ph_long_walk_pace(&fix->run.walk, 1, err) : result;
}

/* ---- The passes ---- */

static int scan(struct ph_repair_run *run, struct ph_error *err)
{
    struct fix *fix = (struct fix *)run;
    struct ph_db *db = run->options->db;
    fix->batch_count = 0;
    fix->floor_of = fix->last_mailbox = (struct ph_uuid){{0}};
    return run->walk.pass == PASS_MAILDROPS
               ? ph_store_pop3_metadata_walk(db, run->walk.position, each_row, fix, err)
               : ph_store_imap_uid_walk(db, run->walk.position, each_row, fix, err);
}

static void init(struct ph_repair_run *run)
{
    ph_arena_init(&((struct fix *)run)->arena, 0);
}

static void fini(struct ph_repair_run *run)
{
    ph_arena_fini(&((struct fix *)run)->arena);
}

const struct ph_repair ph_repair_maildrops = {
    .name = "fix-pop3-inconsistencies",
    .scope = PH_REPAIR_ANY_KEYSPACE,
    .kinds = kinds,
    .members = PH_REPAIR_HAS_MAILBOX | PH_REPAIR_HAS_MESSAGE,
    .row_names = {"maildrop_rows", "message_rows"},
    .passes = pass_names,
    .resumes_by_token = true,
    .recheck_ms = 10 * 1000,
    .suspects_max = 1024,
    .suspect_bytes = sizeof(struct ph_fix_pop3_look),
    .state_bytes = sizeof(struct fix),
    .init = init,
    .fini = fini,
    .scan = scan,
    .flush = end_batch,
    .verify = verify,
};
