/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A hook of the plan puts a job into a queue: hooks run on threads of the engine and must not block.
 */
#include "blob/leftovers.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/work/retries.h"

/* Threads mostly wait, for the farthest datacenter. */
enum { THREADS = 16, WAITING_MAX = 20000, FIRST_PAUSE_MS = 400, PAUSE_MAX_MS = 60 * 1000 };

struct ph_leftovers {
    struct ph_leftovers_options options;
    struct ph_retries *retries;
    atomic_uint_fast64_t logged_second;
    atomic_uint_fast64_t unlogged; /* blobs that were left since then */
};

struct clearing {
    struct ph_retry retry;
    struct ph_leftovers *owner;
    struct ph_leftover leftover;
};

struct awaiting {
    struct ph_plan_hook hook;
    struct ph_leftovers *owner;
    bool is_after;
    bool has_ended;
    struct ph_leftover leftover;
};

/* A line a second: with the link to a datacenter down it is all that is deleted. */
static void log_left(const struct ph_retry *retry, const struct ph_error *err)
{
    struct ph_leftovers *leftovers = ((const struct clearing *)retry)->owner;
    const struct ph_leftover *leftover = &((const struct clearing *)retry)->leftover;
    const uint64_t second = 1 + ph_mono_ms(&ph_clock_system) / 1000;
    atomic_fetch_add(&leftovers->unlogged, leftover->count);
    if (leftover->count > 0 && atomic_exchange(&leftovers->logged_second, second) != second) {
        struct ph_log_line line;
        char id[PH_BLOB_ID_TEXT_MAX + 1];
        ph_log_begin(&line, leftovers->options.log, PH_LOG_WARNING, "content-left");
        ph_log_bytes(&line, "blob", ph_blob_id_format(&leftover->blobs[0], id));
        ph_log_u64(&line, "count", atomic_exchange(&leftovers->unlogged, 0));
        ph_log_error(&line, err);
        ph_log_end(&line);
    }
}

static int attempt(struct ph_retry *retry, struct ph_error *err)
{
    const struct clearing *clearing = (struct clearing *)retry;
    return clearing->owner->options.clear(clearing->owner->options.ctx, &clearing->leftover, err);
}

struct ph_leftovers *ph_leftovers_new(const struct ph_leftovers_options *options)
{
    struct ph_leftovers *leftovers = ph_zalloc(sizeof *leftovers);
    leftovers->options = *options;
    leftovers->retries =
        ph_retries_new(&(struct ph_retries_options){.log = options->log,
                                                    .name = "content",
                                                    .threads = THREADS,
                                                    .bytes_max = WAITING_MAX * sizeof(struct clearing),
                                                    .pause_ms = FIRST_PAUSE_MS,
                                                    .pause_max_ms = PAUSE_MAX_MS,
                                                    .drop = log_left});
    return leftovers;
}

void ph_leftovers_free(struct ph_leftovers **leftovers)
{
    if (*leftovers != NULL) {
        ph_retries_free(&(*leftovers)->retries);
        free(*leftovers);
        *leftovers = NULL;
    }
}

void ph_leftovers_now(struct ph_leftovers *leftovers, const struct ph_leftover *leftover)
{
    struct clearing *clearing = ph_alloc(sizeof *clearing);
    *clearing = (struct clearing){{.attempt = attempt, .bytes = sizeof *clearing}, leftovers, *leftover};
    ph_retries_add(leftovers->retries, &clearing->retry, 0);
}

static void done(struct ph_plan *plan, struct ph_plan_hook *hook, int result)
{
    (void)plan;
    struct awaiting *awaiting = (struct awaiting *)hook;
    bool is_due = awaiting->is_after ? result == PH_OK : result != PH_OK && result != PH_EUNKNOWN_OUTCOME;
    awaiting->has_ended = true;
    if (is_due) {
        ph_leftovers_now(awaiting->owner, &awaiting->leftover);
    }
}

static void await(struct ph_leftovers *leftovers, struct ph_plan *plan, const struct ph_leftover *leftover,
                  bool is_after)
{
    struct awaiting *awaiting = ph_arena_zalloc(plan->arena, sizeof *awaiting);
    *awaiting =
        (struct awaiting){.hook.done = done, .owner = leftovers, .is_after = is_after, .leftover = *leftover};
    ph_plan_hook_add(plan, &awaiting->hook);
}

void ph_leftovers_after(struct ph_leftovers *leftovers, struct ph_plan *plan,
                        const struct ph_leftover *leftover)
{
    await(leftovers, plan, leftover, true);
}

void ph_leftovers_unless(struct ph_leftovers *leftovers, struct ph_plan *plan,
                         const struct ph_leftover *leftover)
{
    await(leftovers, plan, leftover, false);
}

void ph_leftovers_give_back(struct ph_plan *plan)
{
    for (struct ph_plan_hook *hook = plan->hooks; hook != NULL; hook = hook->next) {
        if (hook->done == done && !((const struct awaiting *)hook)->has_ended) {
            done(plan, hook, PH_EUNAVAILABLE);
        }
    }
}
