/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Most mailboxes are small, and their cost is latency, so several are converted in parallel.
 *
 * Clients compete with the conversion for a mailbox's counters and rows. An item that fails with a temporary error is postponed, and
 * the scan continues. At the end of the pass the postponed items are retried, with growing pauses, for as long as Cassandra responds.
 * Their list is only in memory, so no checkpoint is written while it has an item, and a pass ends only when it is empty.
 */
#include "task/rekey.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/wait.h"
#include "mailbox/lwt/rekey.h"
#include "store/cluster/old_keys.h"
#include "store/message/metadata_walk.h"
#include "task/long_walk.h"

enum { THREADS = 8, GROUP = 64, FIRST_PAUSE_MS = 1000, PAUSE_MAX_MS = 30 * 1000 };

enum pass { PASS_MAILBOXES, PASS_MESSAGES, PASS_IMPORTS };
static const char *const pass_names[] = {"mailboxes", "messages", "imports", NULL};

/* What a pass converts: a mailbox, or in PASS_MESSAGES one of its messages. */
struct item {
    struct ph_uuid mailbox;
    struct ph_uuid message;
    uint64_t key;
    bool is_done;
};

struct running {
    const struct ph_rekey_options *options;
    struct ph_rekey_counts *counts;
    struct ph_rekey *rekey;
    struct ph_long_walk walk;
    struct item group[GROUP];
    size_t group_count;
    int64_t token; /* of the last row */
    PH_ARRAY(struct item) postponed;
    uint64_t probes; /* that Cassandra has answered */
};

static int tell(void *ctx, struct ph_error *err)
{
    struct running *running = ctx;
    const struct ph_rekey_headway headway = ph_rekey_headway(running->rekey);
    running->walk.headway = headway.changed + headway.checked + running->probes;
    running->counts->postponed = running->postponed.count;
    running->counts->messages = headway.changed;
    running->counts->is_second = running->walk.pass != PASS_MAILBOXES;
    running->counts->part = ph_walk_part(running->token);
    return running->options->went_on == NULL
               ? PH_OK
               : running->options->went_on(running->counts, running->options->ctx, err);
}

/* ---- Converting items in parallel ---- */

struct batch {
    const struct running *running;
    struct item *items;
    size_t count;
    atomic_size_t next;
};

struct worker {
    struct ph_thread thread;
    struct ph_wait end;
    struct batch *batch;
    const struct item *failed; /* the last one; NULL: none */
    int result;
    struct ph_error error;
};

static int convert(const struct running *running, const struct item *item, struct ph_error *err)
{
    switch (running->walk.pass) {
    case PASS_MAILBOXES: return ph_rekey_mailbox(running->rekey, &item->mailbox, 0, err);
    case PASS_MESSAGES:
        return ph_rekey_message(running->rekey, &item->mailbox, &item->message, item->key, err);
    default: /* a mailbox that was imported empty has no row, but a UIDNEXT */
        return ph_rekey_numbers(running->rekey, &item->mailbox, err);
    }
}

static bool is_fatal(int result)
{
    return result != PH_OK && !ph_long_walk_is_transient(result);
}

static void work(void *arg)
{
    struct worker *worker = arg;
    struct batch *batch = worker->batch;
    size_t at;
    while (!is_fatal(worker->result) && (at = atomic_fetch_add(&batch->next, 1)) < batch->count) {
        struct ph_error error = {0};
        const int result = convert(batch->running, &batch->items[at], &error);
        batch->items[at].is_done = result == PH_OK;
        if (result != PH_OK) {
            worker->failed = &batch->items[at];
            worker->result = result;
            worker->error = error;
        }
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

/* Fails unless Cassandra responds. That distinguishes a contended mailbox from an outage, which ends the task after a minute. */
static int probe(struct running *running, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_bytes change;
    PH_TRY(ph_store_old_keys_change(running->options->db, &arena, &change, err));
    running->probes++;
    return PH_OK;
}

/* Tries each item once, and sets its `is_done`. A temporary error of an item is no error here while Cassandra responds. */
static int convert_all(struct running *running, struct item *items, size_t item_count, struct ph_error *err)
{
    struct worker workers[THREADS];
    struct batch batch = {.running = running, .items = items, .count = item_count};
    size_t count = 0;
    int result = PH_OK;
    while (count < THREADS && count < item_count) {
        workers[count] = (struct worker){.batch = &batch};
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
    bool has_failure = false;
    for (size_t i = 0; i < count && result == PH_OK; i++) {
        if (is_fatal(workers[i].result)) {
            result = workers[i].result;
            *err = workers[i].error;
        } else if (workers[i].failed != NULL) {
            has_failure = true;
            running->counts->failed_mailbox = workers[i].failed->mailbox;
            running->counts->failure = workers[i].error;
        }
    }
    return result == PH_OK && has_failure ? probe(running, err) : result;
}

/* Counts the items that are done, and adds the others to the postponed ones. ITEMS may be the array of that list. */
static void postpone_rest(struct running *running, const struct item *items, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const struct item item = items[i];
        if (!item.is_done) {
            ph_array_push(&running->postponed, item);
        } else if (running->walk.pass == PASS_MAILBOXES) {
            running->counts->mailboxes++;
        }
    }
}

static int run_group(struct running *running, struct ph_error *err)
{
    PH_TRY(convert_all(running, running->group, running->group_count, err));
    postpone_rest(running, running->group, running->group_count);
    running->group_count = 0;
    return PH_OK;
}

static int retry_postponed(struct running *running, struct ph_error *err)
{
    uint64_t pause_ms = FIRST_PAUSE_MS;
    for (size_t count; (count = running->postponed.count) > 0;) {
        PH_TRY(ph_long_walk_wait(&running->walk, ph_mono_ms(running->walk.clock) + pause_ms, err));
        PH_TRY(convert_all(running, running->postponed.items, count, err));
        running->postponed.count = 0;
        postpone_rest(running, running->postponed.items, count);
        pause_ms = 2 * pause_ms < PAUSE_MAX_MS ? 2 * pause_ms : PAUSE_MAX_MS;
    }
    return PH_OK;
}

/* ---- Scans ---- */

/* Records that everything up to the current token is converted or postponed. */
static int advance(struct running *running, struct ph_error *err)
{
    running->walk.position = running->token;
    return running->postponed.count == 0 && ph_long_walk_wants_save(&running->walk)
               ? ph_long_walk_save(&running->walk, running->token, err)
               : PH_OK;
}

static int each_mailbox(int64_t token, const struct ph_uuid *mailbox, void *ctx, struct ph_error *err)
{
    struct running *running = ctx;
    running->group[running->group_count++] = (struct item){.mailbox = *mailbox};
    running->token = token;
    if (running->group_count == GROUP) {
        PH_TRY(run_group(running, err));
        PH_TRY(advance(running, err));
    }
    return ph_long_walk_pace(&running->walk, 1, err);
}

static int each_message(const struct ph_metadata_row *row, void *ctx, struct ph_error *err)
{
    struct running *running = ctx;
    if (row->is_first) { /* the previous partition is complete */
        PH_TRY(advance(running, err));
    }
    memcpy(&running->token, row->position, sizeof running->token);
    if (row->row.has_uid && row->row.uid >= PH_OLD_KEYS_FROM) {
        running->group[running->group_count++] = (struct item){
            .mailbox = row->row.mailbox_id, .message = row->row.message_id, .key = row->row.uid};
        PH_TRY(run_group(running, err));
    }
    return ph_long_walk_pace(&running->walk, 1, err);
}

static int run_pass(void *ctx, struct ph_error *err)
{
    struct running *running = ctx;
    struct ph_db *db = running->options->db;
    const int64_t from = running->walk.position;
    running->group_count = 0;
    running->token = from;
    if (running->walk.pass == PASS_MESSAGES) {
        PH_TRY(ph_store_metadata_walk(db, PH_METADATA_TRUTH, ph_bytes_of(&from, sizeof from), each_message,
                                      running, err));
    } else {
        PH_TRY(ph_store_old_keys_mailboxes(db, running->walk.pass == PASS_IMPORTS, from, each_mailbox,
                                           running, err));
        PH_TRY(run_group(running, err));
    }
    PH_TRY(advance(running, err));
    return retry_postponed(running, err);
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
    ph_array_fini(&running->postponed);
    ph_rekey_free(&running->rekey);
    free(running);
    return result;
}
