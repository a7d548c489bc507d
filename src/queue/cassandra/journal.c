/* SPDX-License-Identifier: Apache-2.0 */
/* The life cycle and the jobs of the Cassandra journal. */
#include "base/mem.h"
#include "queue/cassandra/journal-private.h"

enum {
    TICK_MS_MAX = 1000,
    TICKS_PER_TAKEOVER_MIN = 8,
    COMPLAIN_EVERY_MS = 10000,
};

void ph_lane_complain(struct ph_lane_journal *journal, const char *step, const struct ph_error *err)
{
    const uint64_t now_ms = ph_lane_now_ms();
    pthread_mutex_lock(&journal->lock);
    const bool is_due = journal->complained_ms == 0 || now_ms - journal->complained_ms >= COMPLAIN_EVERY_MS;
    journal->complained_ms = is_due ? now_ms : journal->complained_ms;
    pthread_mutex_unlock(&journal->lock);
    if (is_due) {
        struct ph_log_line line;
        ph_log_begin(&line, journal->options->log, PH_LOG_WARNING, "queue-lane-failed");
        ph_log_str(&line, "step", step);
        ph_log_error(&line, err);
        ph_log_end(&line);
    }
}

/* ---- Maintenance ---- */

/* Replaces a fenced lane. Releasing it makes some server read its log again, which finds the messages that this process
 * added while the first takeover was running. */
static int replace_lane(struct ph_lane_journal *journal, struct ph_error *err)
{
    pthread_mutex_lock(&journal->lock);
    const enum ph_lane_state state = journal->state;
    const bool is_adding = journal->adding > 0;
    pthread_mutex_unlock(&journal->lock);
    if (state == PH_LANE_OWNED || is_adding) {
        return PH_OK;
    }
    int result = PH_OK;
    if (state == PH_LANE_FENCED) {
        ph_queue_drop_all(journal->queue);
        result = ph_lane_release(journal, err);
    }
    return result == PH_OK ? ph_lane_open(journal, err) : result;
}

/* Logs a failure of STEP, and records it in OUTCOME. */
static void check_step(struct ph_lane_journal *journal, const char *step, int result,
                       const struct ph_error *err, struct ph_error *outcome)
{
    if (result != PH_OK) {
        ph_lane_complain(journal, step, err);
        (void)ph_fail(outcome, result, "%s: %s", step, err->text);
    }
}

static int maintenance_step(void *ctx, struct ph_error *outcome)
{
    struct ph_lane_journal *journal = ctx;
    static const struct {
        const char *name;
        int (*run)(struct ph_lane_journal *journal, struct ph_error *err);
    } chores[] = {
        {"cleanup", ph_lane_collect_garbage},
        {"checkpoint", ph_lane_checkpoint},
        {"purge", ph_lane_purge},
    };
    struct ph_error err = {0};
    unsigned pause_ms = journal->tick_ms;
    check_step(journal, "open", replace_lane(journal, &err), &err, outcome);
    if (ph_lane_has_lease(journal)) {
        check_step(journal, "takeover", ph_lane_take_over(journal, &pause_ms, &err), &err, outcome);
    }
    for (size_t i = 0; i < sizeof chores / sizeof chores[0]; i++) {
        if (ph_lane_has_lease(journal)) {
            check_step(journal, chores[i].name, chores[i].run(journal, &err), &err, outcome);
        }
    }
    ph_periodic_set_next(journal->maintenance, ph_after_ms(pause_ms));
    return outcome->code;
}

/* ---- Life cycle ---- */

int ph_lane_begin(struct ph_lane_journal *journal, struct ph_error *err)
{
    int result = PH_OK;
    pthread_mutex_lock(&journal->opening);
    if (!ph_periodic_is_started(journal->heartbeat) && !ph_lane_is_owned(journal, NULL)) {
        result = ph_lane_open(journal, err);
    }
    result = result == PH_OK ? ph_periodic_start(journal->heartbeat, err) : result;
    if (!journal->options->is_brief) {
        result = result == PH_OK ? ph_periodic_start(journal->maintenance, err) : result;
        result = result == PH_OK ? ph_periodic_start(journal->requests, err) : result;
    }
    pthread_mutex_unlock(&journal->opening);
    return result;
}

static int start(struct ph_journal *base, struct ph_error *err)
{
    struct ph_lane_journal *journal = (struct ph_lane_journal *)base;
    if (journal->options->is_sending) {
        return ph_lane_begin(journal, err);
    }
    /* The server can do without: commands act on the old lane, and the next held message opens a new one. */
    struct ph_error reason = {0};
    bool has_previous = false;
    if (ph_lane_find_previous(journal, &has_previous, &reason) != PH_OK ||
        (has_previous && ph_lane_begin(journal, &reason) != PH_OK)) {
        ph_lane_complain(journal, "open", &reason);
    }
    return PH_OK;
}

static void stop(struct ph_journal *base)
{
    struct ph_lane_journal *journal = (struct ph_lane_journal *)base;
    ph_periodic_join(journal->maintenance);
    ph_periodic_join(journal->requests);
}

/* A lane is released even if some outcome was not stored: waiting would not bring that outcome back. */
static void close_journal(struct ph_journal *base, bool is_complete)
{
    (void)is_complete;
    struct ph_lane_journal *journal = (struct ph_lane_journal *)base;
    struct ph_error err = {0};
    stop(base);
    ph_periodic_join(journal->heartbeat);
    if (journal->state != PH_LANE_NONE) {
        (void)!ph_lane_collect_garbage(journal, &err); /* the lane's log still lists what is left */
        if (ph_lane_release(journal, &err) != PH_OK) {
            journal->complained_ms = 0;
            ph_lane_complain(journal, "release", &err);
        }
    }
    ph_map_fini(&journal->members, free);
    ph_map_fini(&journal->watches, free);
    ph_array_fini(&journal->lanes.all);
    ph_array_fini(&journal->garbage.all);
    ph_array_fini(&journal->declined.all);
    ph_periodic_free(&journal->heartbeat);
    ph_periodic_free(&journal->maintenance);
    ph_periodic_free(&journal->requests);
    pthread_mutex_destroy(&journal->lock);
    pthread_mutex_destroy(&journal->opening);
    free(journal);
}

static bool is_owner(struct ph_journal *base)
{
    return ph_lane_has_lease((struct ph_lane_journal *)base);
}

static const struct ph_journal_ops ops = {
    .start = start,
    .stop = stop,
    .close = close_journal,
    .put_content = ph_lane_put_content,
    .read_content = ph_lane_read_content,
    .add = ph_lane_add,
    .update = ph_lane_update,
    .remove = ph_lane_remove,
    .is_owner = is_owner,
    .list = ph_lane_list,
    .get = ph_lane_get,
    .act = ph_lane_act,
    .act_each = ph_lane_act_each,
};

static struct ph_periodic *new_job(struct ph_lane_journal *journal, const char *name,
                                   int (*step)(void *ctx, struct ph_error *err))
{
    return ph_periodic_new(&(struct ph_periodic_options){.name = name,
                                                         .interval_ms = journal->tick_ms,
                                                         .runs_at_start = true,
                                                         .run = step,
                                                         .ctx = journal,
                                                         .log = journal->options->log});
}

struct ph_journal *ph_cassandra_journal_new(struct ph_queue *queue, const struct ph_queue_options *options)
{
    const unsigned seconds = options->takeover_seconds;
    const unsigned tick_ms = seconds * 1000 / TICKS_PER_TAKEOVER_MIN;
    struct ph_lane_journal *journal = ph_alloc(sizeof *journal);
    *journal = (struct ph_lane_journal){
        .base.ops = &ops,
        .queue = queue,
        .options = options,
        .db = options->db,
        .tick_ms = tick_ms < TICK_MS_MAX ? tick_ms : TICK_MS_MAX,
        .takeover_ms = (uint64_t)seconds * 1000,
    };
    journal->heartbeat = new_job(journal, "queue-heartbeat", ph_lane_heartbeat_step);
    journal->maintenance = new_job(journal, "queue-lanes", maintenance_step);
    journal->requests = new_job(journal, "queue-requests", ph_lane_requests_step);
    pthread_mutex_init(&journal->lock, NULL);
    pthread_mutex_init(&journal->opening, NULL);
    return &journal->base;
}
