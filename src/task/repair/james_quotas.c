/* SPDX-License-Identifier: Apache-2.0 */
#include "task/repair/james_quotas.h"

#include "mailbox/user/james_usage.h"
#include "store/account/user.h"
#include "task/repair/repair-private.h"

enum { USER_ROWS, MESSAGE_ROWS };
enum { WRONG_USAGE };

static const char *const pass_names[] = {"users", NULL};

static const struct ph_repair_kind kinds[] = {
    [WRONG_USAGE] = {"quota-usage", "James's quota usage counters are wrong", "recompute them"},
};

struct state {
    struct ph_repair_run run;
    struct ph_arena names; /* of the suspects */
};

struct suspect {
    struct ph_id user;
    struct ph_james_usage_drift drift;
};

static int report(struct ph_repair_run *run, unsigned kind, struct ph_id user, bool is_repaired,
                  struct ph_error *err)
{
    const struct ph_repair_finding finding = {
        .kind = kind, .is_repaired = is_repaired, .user = user, .name = PH_BYTES("")};
    return ph_repair_report(run, &finding, err);
}

/* ---- Usage ---- */

/* Keeps those of *COUNT suspects whose difference is unchanged, and corrects them unless this is a dry run. */
static int recheck(struct ph_repair_run *run, struct suspect *suspects, size_t *count, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = run->options->mailboxes;
    size_t kept = 0;
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < *count; i++) {
        const struct suspect suspect = suspects[i];
        struct ph_james_usage_drift now;
        result = ph_james_usage_compare(mailboxes, suspect.user, &now, err);
        if (result == PH_OK && memcmp(now.missing, suspect.drift.missing, sizeof now.missing) == 0) {
            suspects[kept++] = suspect;
            result =
                run->options->is_dry_run ? PH_OK : ph_james_usage_correct(mailboxes, suspect.user, &now, err);
        }
    }
    *count = kept;
    return result;
}

static int verify(struct ph_repair_run *run, void *list, size_t count, struct ph_error *err)
{
    struct suspect *suspects = list;
    const bool corrects = !run->options->is_dry_run;
    int result = recheck(run, suspects, &count, err);
    if (result == PH_OK && corrects && count > 0) {
        /* Counters are written in the background, so wait before reading them back. */
        result = ph_long_walk_wait(&run->walk, ph_mono_ms(run->options->clock) + run->recheck_ms, err);
    }
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        struct ph_james_usage_drift now = suspects[i].drift;
        if (corrects) {
            result = ph_james_usage_compare(run->options->mailboxes, suspects[i].user, &now, err);
        }
        const bool is_right = !now.is_busy && !ph_james_usage_has_drift(&now);
        result = result == PH_OK ? report(run, WRONG_USAGE, suspects[i].user, is_right, err) : result;
    }
    ph_arena_reset(&((struct state *)run)->names);
    return result;
}

/* ---- The scan ---- */

static int check_user(struct state *state, struct ph_id user, struct ph_error *err)
{
    struct ph_repair_run *run = &state->run;
    struct ph_mailboxes *mailboxes = run->options->mailboxes;
    struct suspect suspect = {0};
    int result = ph_james_usage_compare(mailboxes, user, &suspect.drift, err);
    if (result == PH_OK && ph_james_usage_has_drift(&suspect.drift)) {
        suspect.user = ph_id_copy(&state->names, user);
        result = ph_repair_suspect(run, &suspect, err);
    }
    run->counts->rows[USER_ROWS]++;
    run->counts->rows[MESSAGE_ROWS] += suspect.drift.actual.messages;
    return result == PH_OK ? ph_long_walk_pace(&run->walk, 1 + suspect.drift.actual.messages, err) : result;
}

static int scan_users(struct state *state, struct ph_error *err)
{
    struct ph_store_names page = {.count = PH_STORE_PAGE_ROWS};
    struct ph_bytes after = {0};
    struct ph_arena arenas[2]; /* `after` is in the previous page's */
    int result = PH_OK;
    ph_arena_init(&arenas[0], 0);
    ph_arena_init(&arenas[1], 0);
    for (unsigned turn = 0; result == PH_OK && page.count == PH_STORE_PAGE_ROWS; turn = 1 - turn) {
        ph_arena_reset(&arenas[turn]);
        result = ph_store_user_page(state->run.options->db, (struct ph_bytes){0}, after, &arenas[turn], &page,
                                    err);
        for (size_t i = 0; result == PH_OK && i < page.count; i++) {
            after = page.list[i];
            result = check_user(state, ph_id_stored(after), err);
        }
    }
    ph_arena_fini(&arenas[0]);
    ph_arena_fini(&arenas[1]);
    return result;
}

static int scan(struct ph_repair_run *run, struct ph_error *err)
{
    return ph_james_usage_is_kept(run->options->mailboxes) ? scan_users((struct state *)run, err) : PH_OK;
}

static void init(struct ph_repair_run *run)
{
    ph_arena_init(&((struct state *)run)->names, 0);
}

static void fini(struct ph_repair_run *run)
{
    ph_arena_fini(&((struct state *)run)->names);
}

const struct ph_repair ph_repair_james_quotas = {
    .name = "james-quotas",
    .scope = PH_REPAIR_JAMES_KEYSPACE,
    .kinds = kinds,
    .members = PH_REPAIR_HAS_NAME,
    .row_names = {[USER_ROWS] = "users", [MESSAGE_ROWS] = "messages"},
    .passes = pass_names,
    .recheck_ms = 5 * 1000,
    .suspects_max = 4096,
    .suspect_bytes = sizeof(struct suspect),
    .state_bytes = sizeof(struct state),
    .init = init,
    .fini = fini,
    .scan = scan,
    .verify = verify,
};
