/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What tasks have in common that read whole tables while mail is served: they keep to a rate, say how far they are, and wait
 * out a Cassandra that has trouble. Those that note their place go on from there when they are run again.
 *
 * A place is a pass, and a token of Cassandra's up to which all of it is settled.
 * Threads: one at a time. Blocking: that is what it is for.
 */
#ifndef PH_TASK_LONG_WALK_H
#define PH_TASK_LONG_WALK_H

#include "base/pace.h"
#include "store/cluster/walk.h"
#include "store/task_progress.h"

struct ph_long_walk {
    /* The caller's; what is left out is 0. */
    const struct ph_clock *clock;
    unsigned rows_per_second; /* 0: as fast as it goes */
    uint64_t
        within_ms; /* it goes up to 20 times faster where it would take longer than that; 0: it takes as long as it takes */
    double part;      /* for that: how much of all is done, from 0 to 1, by who paces */
    uint64_t headway; /* grows with what is done that no place tells of */
    /* Every second or so; what it returns that is not PH_OK ends the task. */
    int (*tell)(void *ctx, struct ph_error *err);
    void *ctx;
    /* Of those that note their place. */
    struct ph_db *db;
    const char *task;          /* under which name */
    const char *const *passes; /* their names, up to a NULL */
    bool is_dry_run;           /* nothing is noted */
    bool starts_anew;          /* not where the last run stopped */
    unsigned save_ms;          /* between two notes; 0: 15,000 */

    unsigned pass;    /* which it is at */
    int64_t position; /* everything up to this token is settled */
    bool was_resumed;
    uint64_t started_us;
    double first_part; /* at that time; negative: not known yet */
    struct ph_pace pace;
    uint64_t told_ms;
    uint64_t saved_ms;
};

/* Keeps its pace from now on. */
void ph_long_walk_begin(struct ph_long_walk *walk);
/* ROWS more were read: returns when it is time for the next. */
int ph_long_walk_pace(struct ph_long_walk *walk, uint64_t rows, struct ph_error *err) PH_MUST_USE;
/* Until DUE_MS of the clock that does not jump. */
int ph_long_walk_wait(struct ph_long_walk *walk, uint64_t due_ms, struct ph_error *err) PH_MUST_USE;

/* Whether it is time to settle what is doubted, and to note the place. */
static inline bool ph_long_walk_wants_save(const struct ph_long_walk *walk)
{
    unsigned save_ms = walk->save_ms == 0 ? 15 * 1000 : walk->save_ms;
    return ph_mono_ms(walk->clock) - walk->saved_ms >= save_ms;
}
int ph_long_walk_save(struct ph_long_walk *walk, int64_t position, struct ph_error *err) PH_MUST_USE;

/* All passes from the noted place on. RUN does the one that `pass` says from behind `position`; it is called again, from where it
 * was, after a failure of the store, unless that lasts for a minute without headway. */
int ph_long_walk_run(struct ph_long_walk *walk, int (*run)(void *ctx, struct ph_error *err),
                     struct ph_error *err) PH_MUST_USE;

/* The steps of ph_long_walk_run, for a task whose position is not a token. */

/* Reads the checkpoint into ARENA. Finds none in a dry run, or after a restart, which deletes the checkpoint. */
int ph_long_walk_read_checkpoint(struct ph_long_walk *walk, struct ph_arena *arena,
                                 struct ph_task_progress *out_checkpoint, bool *out_exists,
                                 struct ph_error *err) PH_MUST_USE;
/* Saves POSITION in the current pass as the checkpoint; NULL deletes it. Does nothing in a dry run. */
int ph_long_walk_write_checkpoint(struct ph_long_walk *walk, const struct ph_bytes *position,
                                  struct ph_error *err) PH_MUST_USE;
/* Reports whether RESULT is a failure that a retry may cure. */
bool ph_long_walk_is_transient(int result);
/* Calls RUN, and again after a transient failure. Gives up after a minute without a change of `position` or `headway`. */
int ph_long_walk_retry(struct ph_long_walk *walk, int (*run)(void *ctx, struct ph_error *err),
                       struct ph_error *err) PH_MUST_USE;

#endif
