/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Most mailboxes are small, and what they cost is waiting: so several are done at once.
 */
#include "task/rekey.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/wait.h"
#include "mailbox/lwt/rekey.h"
#include "store/cluster/old_keys.h"
#include "store/message/metadata_walk.h"
#include "task/long_walk.h"

enum { THREADS = 8, GROUP = 64 };

enum pass { PASS_MAILBOXES, PASS_MESSAGES, PASS_IMPORTS };
static const char *const pass_names[] = {"mailboxes", "messages", "imports", NULL};

struct running {
    const struct ph_rekey_options *options;
    struct ph_rekey_counts *counts;
    struct ph_rekey *rekey;
    struct ph_long_walk walk;
    struct ph_uuid group[GROUP];
    size_t group_count;
    int64_t token; /* of the last row */
};

static int tell(void *ctx, struct ph_error *err)
{
    struct running *running = ctx;
    const struct ph_rekey_headway headway = ph_rekey_headway(running->rekey);
    running->walk.headway = headway.changed + headway.checked;
    running->counts->messages = headway.changed;
    running->counts->is_second = running->walk.pass != PASS_MAILBOXES;
    running->counts->part = ph_walk_part(running->token);
    return running->options->went_on == NULL
               ? PH_OK
               : running->options->went_on(running->counts, running->options->ctx, err);
}

/* ---- Mailboxes ---- */

struct worker {
    struct ph_thread thread;
    struct ph_wait end;
    struct running *running;
    atomic_size_t *next;
    int result;
    struct ph_error error;
};

static void work(void *arg)
{
    struct worker *worker = arg;
    const struct running *running = worker->running;
    size_t at;
    while (worker->result == PH_OK && (at = atomic_fetch_add(worker->next, 1)) < running->group_count) {
        worker->result = ph_rekey_mailbox(running->rekey, &running->group[at], 0, &worker->error);
    }
    ph_wait_done(&worker->end, PH_OK);
}

/* A large mailbox takes hours: meanwhile it is told how far it is. */
static void join(struct running *running, struct worker *worker, int *result, struct ph_error *err)
{
    do {
        *result = *result == PH_OK ? ph_long_walk_wait(&running->walk, 0, err) : *result;
    } while (!ph_wait_until(&worker->end, ph_after_ms(1000)));
    ph_thread_join(&worker->thread);
    (void)ph_wait_end(&worker->end);
}

static int run_group(struct running *running, struct ph_error *err)
{
    struct worker workers[THREADS];
    atomic_size_t next = 0;
    size_t count = 0;
    int result = PH_OK;
    while (count < THREADS && count < running->group_count) {
        workers[count] = (struct worker){.running = running, .next = &next};
        ph_wait_init(&workers[count].end);
        result =
            ph_thread_start(&workers[count].thread, "rekey", work, &workers[count], count > 0 ? NULL : err);
        if (result != PH_OK) {
            result = count > 0 ? PH_OK : result;
            break;
        }
        count++;
    }
    for (size_t i = 0; i < count; i++) {
        join(running, &workers[i], &result, err);
    }
    /* Only now, because join() reports no progress after an error, and the other workers can run for hours. */
    for (size_t i = 0; i < count && result == PH_OK; i++) {
        if (workers[i].result != PH_OK) {
            result = workers[i].result;
            *err = workers[i].error;
        }
    }
    if (result == PH_OK) {
        running->counts->mailboxes += running->group_count;
        running->group_count = 0;
        result = ph_long_walk_wants_save(&running->walk)
                     ? ph_long_walk_save(&running->walk, running->token, err)
                     : PH_OK;
    }
    return result;
}

static int each_mailbox(int64_t token, const struct ph_uuid *mailbox, void *ctx, struct ph_error *err)
{
    struct running *running = ctx;
    running->group[running->group_count++] = *mailbox;
    running->token = token;
    int result = running->group_count == GROUP ? run_group(running, err) : PH_OK;
    return result == PH_OK ? ph_long_walk_pace(&running->walk, 1, err) : result;
}

/* ---- Messages ---- */

static int each_message(const struct ph_metadata_row *row, void *ctx, struct ph_error *err)
{
    struct running *running = ctx;
    int result = PH_OK;
    /* All before this one are settled where it is the first of its partition. */
    if (row->is_first && ph_long_walk_wants_save(&running->walk)) {
        result = ph_long_walk_save(&running->walk, running->token, err);
    }
    memcpy(&running->token, row->position, sizeof running->token);
    if (result == PH_OK && row->row.has_uid && row->row.uid >= PH_OLD_KEYS_FROM) {
        result =
            ph_rekey_message(running->rekey, &row->row.mailbox_id, &row->row.message_id, row->row.uid, err);
    }
    return result == PH_OK ? ph_long_walk_pace(&running->walk, 1, err) : result;
}

/* ---- Mailboxes that were imported empty: they have no row, and a UIDNEXT ---- */

static int each_import(int64_t token, const struct ph_uuid *mailbox, void *ctx, struct ph_error *err)
{
    struct running *running = ctx;
    running->token = token;
    int result = ph_rekey_numbers(running->rekey, mailbox, err);
    if (result == PH_OK && ph_long_walk_wants_save(&running->walk)) {
        result = ph_long_walk_save(&running->walk, token, err);
    }
    return result == PH_OK ? ph_long_walk_pace(&running->walk, 1, err) : result;
}

/* ---- All ---- */

static int run_pass(void *ctx, struct ph_error *err)
{
    struct running *running = ctx;
    const int64_t from = running->walk.position;
    running->group_count = 0;
    running->token = from;
    if (running->walk.pass == PASS_MESSAGES) {
        return ph_store_metadata_walk(running->options->db, PH_METADATA_TRUTH,
                                      ph_bytes_of(&from, sizeof from), each_message, running, err);
    }
    if (running->walk.pass == PASS_IMPORTS) {
        return ph_store_old_keys_mailboxes(running->options->db, true, from, each_import, running, err);
    }
    int result = ph_store_old_keys_mailboxes(running->options->db, false, from, each_mailbox, running, err);
    return result == PH_OK && running->group_count > 0 ? run_group(running, err) : result;
}

int ph_rekey_run(const struct ph_rekey_options *options, struct ph_rekey_counts *out_counts,
                 struct ph_error *err)
{
    struct running *running = ph_zalloc(sizeof *running);
    *out_counts = (struct ph_rekey_counts){0};
    running->options = options;
    running->counts = out_counts;
    running->rekey = ph_rekey_new(options->db, options->clock);
    running->walk = (struct ph_long_walk){
        .clock = options->clock,
        .tell = tell,
        .ctx = running,
        .db = options->db,
        .task = "rekey",
        .passes = pass_names,
    };
    int result = ph_long_walk_run(&running->walk, run_pass, err);
    out_counts->messages = ph_rekey_headway(running->rekey).changed;
    out_counts->was_resumed = running->walk.was_resumed;
    ph_rekey_free(&running->rekey);
    free(running);
    return result;
}
