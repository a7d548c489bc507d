/* SPDX-License-Identifier: Apache-2.0 */
/* Walks the users. The checkpoint is the address of the last one who was finished, in the order in which the store lists them. */
#include "account/ids.h"
#include "account/listing.h"
#include "base/text/spelling.h"
#include "mailbox/tree/uses.h"
#include "task/expire-private.h"
#include "task/expire_journals.h"

enum { OUT_OF_BUDGET = 1, BUDGET_PER_MAILBOX = 20, NAME_BYTES_MAX = 4096 };

struct run {
    struct ph_expiry e;
    struct ph_by by;
    struct ph_id user;
    struct ph_expire_folders folders;
    struct ph_expire_journals journals;
    bool has_folders;
    size_t next_folder;
    uint64_t folders_read;
    uint64_t started_us;    /* a Unix time */
    struct ph_buf finished; /* the last user */
    struct ph_error damage; /* the first error that skipped a user */
};

static int tell(void *ctx, struct ph_error *err)
{
    const struct ph_expiry *e = &((struct run *)ctx)->e;
    return e->options->went_on == NULL ? PH_OK : e->options->went_on(e->counts, e->options->ctx, err);
}

/* ---- One user ---- */

static bool is_missed_trash(struct run *run, const struct ph_expire_folder *folder)
{
    struct ph_accounts *accounts = run->e.options->accounts;
    struct ph_mailbox_level as_trash = folder->level;
    as_trash.uses = PH_USE_TRASH;
    if (ph_use_of_name(folder->mailbox.name) != PH_USE_TRASH || folder->level.uses != 0) {
        return false;
    }
    return ph_retention_days(ph_retention_find(accounts, run->user, &as_trash, NULL, &run->e.arena)) !=
           ph_retention_days(ph_retention_find(accounts, run->user, &folder->level, NULL, &run->e.arena));
}

/* After a failure it continues with the mailbox that failed. */
static int expire_folders(void *ctx, struct ph_error *err)
{
    struct run *run = ctx;
    const struct ph_expire_options *options = run->e.options;
    const struct ph_rule *journal = NULL;
    int result = run->has_folders ? PH_OK
                                  : ph_expire_folders_read(options->mailboxes, run->user, &run->e.arena,
                                                           &run->folders, err);
    run->has_folders = result == PH_OK;
    /* A journal protects only from what does not name its user. */
    if (result == PH_OK && (options->follows_rules || !ph_id_is_set(options->user))) {
        result = ph_expire_journals_find(&run->journals, options->accounts, options->subaddress_separator,
                                         run->user, &journal, err);
    }
    while (result == PH_OK && run->next_folder < run->folders.list.count) {
        struct ph_expire_folder *folder = &run->folders.list.items[run->next_folder];
        folder->level.journal = journal;
        if (options->mailbox.len == 0 || ph_unicode_eq(folder->mailbox.name, options->mailbox)) {
            result = ph_expire_mailbox(&run->e, folder);
        }
        if (result == PH_OK && options->missed_trash != NULL && is_missed_trash(run, folder)) {
            options->missed_trash(&folder->mailbox, run->e.counts->missed_trash++, options->ctx);
        }
        if (result == PH_OK) {
            run->next_folder++;
            run->folders_read++;
            run->e.walk.headway++;
        }
    }
    return result;
}

static int save(struct run *run, struct ph_error *err)
{
    const struct ph_bytes position = ph_buf_view(&run->finished);
    run->e.walk.saved_ms = ph_mono_ms(run->e.walk.clock);
    return position.len == 0 ? PH_OK : ph_long_walk_write_checkpoint(&run->e.walk, &position, err);
}

static int expire_user(struct ph_id user, void *ctx)
{
    struct run *run = ctx;
    struct ph_expiry *e = &run->e;
    const struct ph_expire_options *options = e->options;
    if (options->budget > 0 &&
        e->counts->messages + (run->folders_read * BUDGET_PER_MAILBOX) >= options->budget) {
        return OUT_OF_BUDGET;
    }
    ph_arena_reset(&e->arena);
    run->user = user;
    run->has_folders = false;
    run->next_folder = 0;
    const bool is_covered = !options->follows_rules || options->change != NULL ||
                            ph_retention_covers(options->accounts, user, &e->arena);
    int result = is_covered ? ph_long_walk_retry(&e->walk, expire_folders, e->err) : PH_OK;
    if (result == PH_ECORRUPT || result == PH_EFULL || result == PH_ELIMIT) {
        if (run->damage.code == PH_OK) {
            (void)ph_fail(&run->damage, result, "%s: %s",
                          ph_arena_strdup(&e->arena, ph_user_name(options->accounts, user)), e->err->text);
        }
    } else if (result != PH_OK) {
        return result;
    }
    e->counts->users++;
    /* An address that the user got during the run is not their place in the list. */
    const struct ph_bytes address = ph_user_name(options->accounts, user);
    if (ph_address_row(ph_accounts_states(options->accounts), address).since_us < run->started_us) {
        ph_buf_clear(&run->finished);
        ph_buf_bytes(&run->finished, address);
    }
    result = ph_long_walk_wants_save(&e->walk) ? save(run, e->err) : PH_OK;
    return result == PH_OK ? ph_long_walk_pace(&e->walk, 0, e->err) : result;
}

/* ---- Many users ---- */

static int count_user(struct ph_id user, void *ctx)
{
    (void)user;
    ((struct ph_expire_counts *)ctx)->users_all++;
    return PH_OK;
}

static int expire_users_after(struct run *run, struct ph_bytes after)
{
    struct ph_expiry *e = &run->e;
    const struct ph_expire_options *options = e->options;
    int result = options->went_on == NULL ? PH_OK
                                          : ph_user_list_after(options->accounts, options->domain, after,
                                                               count_user, e->counts, e->err);
    result = result == PH_OK
                 ? ph_user_list_after(options->accounts, options->domain, after, expire_user, run, e->err)
                 : result;
    e->counts->is_partial = result == OUT_OF_BUDGET;
    if (result < 0) {
        struct ph_error ignored = {0}; /* the next run then repeats some users */
        (void)save(run, &ignored);
        return result;
    }
    return ph_long_walk_write_checkpoint(&e->walk, NULL, e->err);
}

static int expire_users(struct run *run)
{
    struct ph_task_progress checkpoint = {0};
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    int result = ph_long_walk_read_checkpoint(&run->e.walk, &arena, &checkpoint, &run->e.counts->was_resumed,
                                              run->e.err);
    result = result == PH_OK ? expire_users_after(run, checkpoint.position) : result;
    ph_arena_fini(&arena);
    return result;
}

int ph_expire_run(const struct ph_expire_options *options, struct ph_expire_counts *out_counts,
                  struct ph_error *err)
{
    static const char *const passes[] = {"users", NULL};
    *out_counts = (struct ph_expire_counts){.users_all = ph_id_is_set(options->user) ? 1 : 0};
    if (options->follows_rules && options->change == NULL &&
        !ph_rules_exist(options->accounts, PH_RULE_RETENTION)) {
        return PH_OK;
    }
    const bool has_checkpoint = options->follows_rules && !options->is_dry_run &&
                                !ph_id_is_set(options->user) && options->domain.len == 0;
    struct run run = {
        .e = {.options = options,
              .access = {.is_administrator = true, .by = options->follows_rules ? &run.by : options->by},
              .counts = out_counts,
              .err = err,
              .walk = {.clock = options->clock,
                       .rows_per_second = options->rows_per_second,
                       .tell = tell,
                       .ctx = &run,
                       .db = ph_mailboxes_db(options->mailboxes),
                       .task = "retention",
                       .passes = passes,
                       .is_dry_run = !has_checkpoint,
                       .starts_anew = options->restarts,
                       .saved_ms = ph_mono_ms(options->clock)}},
        .by = options->by == NULL ? (struct ph_by){0} : *options->by,
        .started_us = ph_account_states_now_us(ph_accounts_states(options->accounts)),
        .finished = PH_BUF(NAME_BYTES_MAX),
    };
    run.by.protocol = "retention";
    const bool was_bulk = ph_db_set_bulk(true);
    ph_long_walk_begin(&run.e.walk);
    ph_arena_init(&run.e.arena, 0);
    ph_expire_journals_init(&run.journals);
    int result = ph_id_is_set(options->user) ? expire_user(options->user, &run) : expire_users(&run);
    if (result == PH_OK && run.damage.code != PH_OK) {
        *err = run.damage;
        result = run.damage.code;
    }
    ph_expire_journals_fini(&run.journals);
    ph_arena_fini(&run.e.arena);
    ph_array_fini(&run.folders.list);
    ph_buf_fini(&run.finished);
    (void)ph_db_set_bulk(was_bulk);
    return result;
}
