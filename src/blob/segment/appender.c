/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Why the verified mark holds: a sync covers what was written before it began. When it begins, the mark of each
 * segment is set to be where the first reservation stands that is not written yet; those are kept in a list in the
 * order of reserving, which is the order of places over all segments. A segment behind that place keeps its mark.
 * No mark passes the last place that was written: behind it the file may end, and would be taken for one that was cut off.
 * Only when the sync has succeeded do the marks count, and the next transaction that syncs records them.
 *
 * A commit may fail behind a good sync; the marks are true all the same, and are absolute numbers that the next
 * transaction writes again.
 *
 * A sync of octets that make a file longer has to write its length and its new blocks too, which takes as long again. So where syncs
 * are frequent and small, the active segment has zeros ahead of its end, which deliveries overwrite. They are a hole like any other;
 * what is left of them in a full segment stays, for no file may become shorter under a backup.
 */
#include "blob/segment/appender.h"

#include <assert.h>
#include <pthread.h>

#include "base/mem.h"
#include "base/thread.h"
#include "blob/format/record.h"
#include "db/statement_ids.h"

/* Zeros make the disk write the mail's bytes twice, which pays only while the average sync carries at most SMALL_SYNC_BYTES. */
enum { ZEROS_BYTES = 1 << 20, ZEROS_SYNCS = 16, SMALL_SYNC_BYTES = 8 << 10 };

/* Segments, oldest first: full ones that are not sealed, the active one, and perhaps the next. */
struct ph_open_segment {
    struct ph_segment_file *file;
    uint64_t end;
    uint64_t written; /* the end of the last place that was written */
    uint64_t synced;  /* the verified mark */
    uint64_t marked;  /* what its row says of that, at least */
    uint64_t target;  /* what synced becomes if the sync that runs succeeds */
    uint64_t zeroed;  /* where the zeros end, if that is behind end */
    bool is_dirty;    /* written to since the last sync began */
    bool is_syncing;
    struct ph_open_segment *next;
};

struct ph_appender {
    struct ph_appender_options options;
    pthread_mutex_t caring; /* one at a time takes care; held over what blocks */
    pthread_mutex_t lock;
    struct ph_open_segment *segments;
    struct ph_open_segment *active;
    uint32_t next_number;
    bool is_making;  /* somebody makes a segment */
    bool is_zeroing; /* the thread that syncs writes to the active one, behind its end and its zeros */
    struct ph_cond made;
    struct ph_reservation *first; /* not written yet, in the order of places */
    struct ph_reservation *last;
    bool is_broken;
    bool checks_names;                /* before each commit */
    struct ph_segment_row committing; /* the writer's; number 0: the commit has no new content */

    /* The thread that syncs. */
    struct ph_thread thread;
    bool is_stopping;
    bool is_sync_wanted;
    bool is_sync_done;
    unsigned syncs; /* since zeros were written */
    uint64_t
        excess; /* recent bytes beyond SMALL_SYNC_BYTES for each sync; no zeros are written until it is 0 */
    int sync_result;
    struct ph_error sync_error;
    struct ph_cond sync_wanted;
    struct ph_cond sync_done;
};

/* ---- Segments ---- */

static void append_segment(struct ph_appender *a, struct ph_segment_file *file, uint64_t end)
{
    struct ph_open_segment *segment = ph_zalloc(sizeof *segment);
    segment->file = file;
    segment->end = end;
    segment->written = end;
    segment->synced = end;
    segment->marked = end;
    segment->target = end;
    struct ph_open_segment **at = &a->segments;
    while (*at != NULL) {
        at = &(*at)->next;
    }
    *at = segment;
    if (a->active == NULL) {
        a->active = segment;
    }
}

int ph_appender_adopt(struct ph_appender *appender, uint32_t number, uint64_t end, struct ph_error *err)
{
    struct ph_segment_file *file = NULL;
    int result = ph_segment_hold(appender->options.files, number, &file, err);
    if (result == PH_OK) {
        ph_segment_note_end(appender->options.files, file, end);
        append_segment(appender, file, end);
    }
    return result;
}

uint32_t ph_appender_next_number(struct ph_appender *appender)
{
    pthread_mutex_lock(&appender->lock);
    uint32_t number = appender->next_number++;
    pthread_mutex_unlock(&appender->lock);
    return number;
}

int ph_appender_make_segment(struct ph_appender *a, enum ph_segment_state state, uint32_t *out_number,
                             struct ph_error *err)
{
    uint32_t number = ph_appender_next_number(a);
    int result = ph_segment_create(a->options.files, number, ph_real_us(a->options.clock), err);
    if (result != PH_OK) {
        return result;
    }
    result = ph_segment_apply_one(a->options.db, err, PH_STMT_SEGMENT_INSERT, ph_i64(number), ph_i64(state),
                                  ph_i64(PH_SEGMENT_HEADER_BYTES));
    if (result != PH_OK && result != PH_EUNKNOWN_OUTCOME) {
        struct ph_error ignored;
        (void)!ph_segment_remove(a->options.files, number, &ignored);
    }
    *out_number = number;
    return result;
}

/* With the lock, which is released meanwhile. */
static int make_next(struct ph_appender *a, struct ph_error *err)
{
    a->is_making = true;
    pthread_mutex_unlock(&a->lock);
    uint32_t number = 0;
    struct ph_segment_file *file = NULL;
    int result = ph_appender_make_segment(a, PH_SEGMENT_ACTIVE, &number, err);
    if (result == PH_OK) {
        result = ph_segment_hold(a->options.files, number, &file, err);
    }
    if (result == PH_OK) {
        ph_segment_note_end(a->options.files, file, PH_SEGMENT_HEADER_BYTES);
    }
    pthread_mutex_lock(&a->lock);
    if (result == PH_OK) {
        append_segment(a, file, PH_SEGMENT_HEADER_BYTES);
    }
    a->is_making = false;
    ph_cond_broadcast(&a->made);
    return result;
}

/* ---- Places ---- */

static bool fits(const struct ph_appender *a, const struct ph_open_segment *segment, uint64_t length)
{
    return segment->end == PH_SEGMENT_HEADER_BYTES || segment->end + length <= a->options.segment_bytes;
}

static bool meets_zeroing(const struct ph_appender *a, uint64_t length)
{
    return a->is_zeroing && a->active->end + length > a->active->zeroed;
}

/* Takes one step towards making the next segment active. The caller holds the lock, which may be released meanwhile. */
static int advance(struct ph_appender *a, struct ph_error *err)
{
    if (!a->is_zeroing && a->active != NULL && a->active->next != NULL) {
        a->active = a->active->next;
        a->options.wants_care(a->options.ctx);
    } else if (a->is_zeroing || a->is_making) {
        ph_cond_wait(&a->made, &a->lock);
    } else {
        return make_next(a, err);
    }
    return PH_OK;
}

/* With the lock: makes active a segment that has room. */
static int find_room(struct ph_appender *a, uint64_t length, struct ph_error *err)
{
    while (!a->is_broken && (a->active == NULL || meets_zeroing(a, length) || !fits(a, a->active, length))) {
        int result = advance(a, err);
        if (result != PH_OK) {
            return result;
        }
    }
    return a->is_broken
               ? ph_fail(err, PH_EUNAVAILABLE, "cannot sync message content to disk: %s", a->sync_error.text)
               : PH_OK;
}

int ph_appender_reserve(struct ph_appender *a, uint64_t length, struct ph_uuid *out_ids, unsigned count,
                        struct ph_reservation *out_reservation, struct ph_error *err)
{
    assert(length % PH_RECORD_ALIGN == 0);
    struct ph_reservation *r = out_reservation;
    pthread_mutex_lock(&a->lock);
    int result = find_room(a, length, err);
    if (result == PH_OK) {
        uint64_t care_at = a->options.segment_bytes / 4 * 3;
        bool is_filling = a->active->end < care_at && a->active->end + length >= care_at;
        *r = (struct ph_reservation){
            .file = a->active->file,
            .offset = a->active->end,
            .length = length,
            .segment = a->active,
            .previous = a->last,
        };
        *(a->last == NULL ? &a->first : &a->last->next) = r;
        a->last = r;
        a->active->end += length;
        for (unsigned i = 0; i < count; i++) {
            out_ids[i] = ph_uuid_gen_next(a->options.ids);
        }
        if (is_filling) {
            a->options.wants_care(a->options.ctx);
        }
    }
    pthread_mutex_unlock(&a->lock);
    return result;
}

/* With the lock: gives back the places at the end of SEGMENT whose writes failed, in whichever order they did. */
static void give_back(struct ph_appender *a, struct ph_open_segment *segment)
{
    const struct ph_reservation *last = a->last;
    while (last != NULL && last->segment != segment) {
        last = last->previous;
    }
    uint64_t reserved = last == NULL ? 0 : last->offset + last->length;
    segment->end = reserved > segment->written ? reserved : segment->written;
}

void ph_appender_complete(struct ph_appender *a, struct ph_reservation *r, bool is_written)
{
    pthread_mutex_lock(&a->lock);
    *(r->previous == NULL ? &a->first : &r->previous->next) = r->next;
    *(r->next == NULL ? &a->last : &r->next->previous) = r->previous;
    struct ph_open_segment *segment = r->segment;
    if (is_written && r->offset + r->length > segment->written) {
        segment->written = r->offset + r->length;
    }
    if (r->offset < segment->written) {
        segment->is_dirty = true;
        a->excess += r->length;
    } else {
        /* Nothing to sync: on a disk that takes no writes that would fail too, and end all writing for good. */
        give_back(a, segment);
    }
    pthread_mutex_unlock(&a->lock);
}

/* ---- Beside the commit ---- */

/* With the lock: where the mark of each segment may go once all that is written now is on disk. */
static bool set_targets(struct ph_appender *a)
{
    bool is_any_dirty = false;
    bool is_behind_hole = false;
    for (struct ph_open_segment *segment = a->segments; segment != NULL; segment = segment->next) {
        bool has_hole = !is_behind_hole && a->first != NULL && a->first->segment == segment;
        uint64_t whole =
            has_hole && a->first->offset < segment->written ? a->first->offset : segment->written;
        segment->target = is_behind_hole ? segment->synced : whole;
        is_behind_hole = is_behind_hole || has_hole;
        segment->is_syncing = segment->is_dirty;
        is_any_dirty = is_any_dirty || segment->is_dirty;
        segment->is_dirty = false;
    }
    return is_any_dirty;
}

/* Needs the lock. Checks the segments up to the active one, which is usually the first. Only PH_ECONFLICT is a finding. */
static int check_names(const struct ph_appender *a, struct ph_error *err)
{
    for (const struct ph_open_segment *segment = a->checks_names ? a->segments : NULL; segment != NULL;
         segment = segment == a->active ? NULL : segment->next) {
        if (ph_segment_check_name(a->options.files, segment->file, err) == PH_ECONFLICT) {
            return PH_ECONFLICT;
        }
    }
    return PH_OK;
}

static int begin(void *ctx, struct ph_plan *plan)
{
    struct ph_appender *a = ctx;
    pthread_mutex_lock(&a->lock);
    int result = a->is_broken ? PH_EUNAVAILABLE : check_names(a, &plan->error);
    a->committing.number = 0;
    if (result == PH_OK) {
        for (struct ph_open_segment *segment = a->segments; segment != NULL; segment = segment->next) {
            if (segment->is_dirty) {
                ph_plan_add(plan, PH_STAGE_CONTENT, PH_STMT_SEGMENT_MARK, ph_i64(segment->file->number),
                            ph_i64((int64_t)segment->end), ph_i64((int64_t)segment->synced));
                a->committing = (struct ph_segment_row){
                    .number = segment->file->number, .size = segment->written, .verified = segment->synced};
            }
        }
        a->is_sync_wanted = set_targets(a);
        a->is_sync_done = !a->is_sync_wanted;
        a->sync_result = PH_OK;
        if (a->is_sync_wanted) {
            ph_cond_signal(&a->sync_wanted);
        }
    }
    pthread_mutex_unlock(&a->lock);
    return result;
}

static void log_broken(struct ph_appender *a)
{
    struct ph_log_line line;
    ph_log_begin(&line, a->options.log, PH_LOG_ERROR, "content-sync-failed");
    ph_log_error(&line, &a->sync_error);
    ph_log_str(&line, "consequence", "writes are refused until the server is restarted");
    ph_log_end(&line);
}

/* The writer passes the result of its commit as the code of ERR. */
static int finish(void *ctx, struct ph_error *err)
{
    struct ph_appender *a = ctx;
    const bool is_committed = err->code == PH_OK;
    pthread_mutex_lock(&a->lock);
    while (!a->is_sync_done) {
        ph_cond_wait(&a->sync_done, &a->lock);
    }
    int result = a->sync_result;
    bool is_new_break = result != PH_OK && !a->is_broken;
    bool is_full = false;
    if (result == PH_OK) {
        for (struct ph_open_segment *segment = a->segments; segment != NULL; segment = segment->next) {
            segment->synced = segment->target;
        }
        is_full = a->segments != NULL && a->segments != a->active;
    } else {
        a->is_broken = true;
        *err = a->sync_error;
        ph_cond_broadcast(&a->made);
    }
    pthread_mutex_unlock(&a->lock);
    if (is_committed && result == PH_OK && a->committing.number != 0 && a->options.committed != NULL) {
        a->options.committed(a->options.ctx, &a->committing);
    }
    if (is_new_break) {
        log_broken(a);
    }
    if (is_full) {
        a->options.wants_care(a->options.ctx);
    }
    return result;
}

struct ph_db_companion ph_appender_companion(struct ph_appender *appender)
{
    return (struct ph_db_companion){appender, begin, finish};
}

/* Without the lock: segments are only added behind, and those that are to be synced stay. */
static int sync_all(struct ph_appender *a, struct ph_open_segment *segments, struct ph_error *err)
{
    int result = PH_OK;
    for (struct ph_open_segment *segment = segments; segment != NULL && result == PH_OK;) {
        if (segment->is_syncing) {
            result = ph_segment_sync(a->options.files, segment->file, err);
        }
        pthread_mutex_lock(&a->lock);
        segment = segment->next;
        pthread_mutex_unlock(&a->lock);
    }
    return result;
}

/* With the lock, which is released meanwhile. Where it fails the next delivery does, and says so. */
static void write_zeros(struct ph_appender *a)
{
    struct ph_open_segment *segment = a->active;
    const uint64_t from = segment->zeroed > segment->end ? segment->zeroed : segment->end;
    const uint64_t to =
        from + ZEROS_BYTES < a->options.segment_bytes ? from + ZEROS_BYTES : a->options.segment_bytes;
    if (from >= to || from - segment->end >= ZEROS_BYTES / 4) {
        return;
    }
    a->syncs = 0;
    a->is_zeroing = true;
    pthread_mutex_unlock(&a->lock);
    struct ph_error ignored = {0};
    int result = ph_segment_write_zeros(a->options.files, segment->file, from, (size_t)(to - from), &ignored);
    pthread_mutex_lock(&a->lock);
    segment->zeroed = result == PH_OK ? to : segment->zeroed;
    a->is_zeroing = false;
    ph_cond_broadcast(&a->made);
}

static void thread_main(void *arg)
{
    struct ph_appender *a = arg;
    pthread_mutex_lock(&a->lock);
    while (!a->is_stopping) {
        if (!a->is_sync_wanted) {
            ph_cond_wait(&a->sync_wanted, &a->lock);
            continue;
        }
        a->is_sync_wanted = false;
        struct ph_open_segment *segments = a->segments;
        pthread_mutex_unlock(&a->lock);
        struct ph_error err = {0};
        int result = sync_all(a, segments, &err);
        pthread_mutex_lock(&a->lock);
        a->sync_result = result;
        a->sync_error = err;
        a->is_sync_done = true;
        ph_cond_broadcast(&a->sync_done);
        a->syncs += a->syncs < ZEROS_SYNCS ? 1 : 0;
        a->excess -= a->excess < SMALL_SYNC_BYTES ? a->excess : SMALL_SYNC_BYTES;
        a->excess = a->excess < ZEROS_BYTES ? a->excess : ZEROS_BYTES;
        if (result == PH_OK && a->options.writes_zeros && a->syncs == ZEROS_SYNCS && a->excess == 0) {
            write_zeros(a);
        }
    }
    pthread_mutex_unlock(&a->lock);
}

/* ---- Care ---- */

/* The oldest segment, if it is full and on disk. */
static bool find_full(struct ph_appender *a, uint32_t *out_number, uint64_t *out_end)
{
    pthread_mutex_lock(&a->lock);
    const struct ph_open_segment *oldest = a->segments;
    bool is_full = oldest != NULL && oldest != a->active && !oldest->is_dirty &&
                   oldest->synced == oldest->end && a->is_sync_done && !a->is_broken;
    if (is_full) {
        *out_number = oldest->file->number;
        *out_end = oldest->end;
    }
    pthread_mutex_unlock(&a->lock);
    return is_full;
}

static void drop_oldest(struct ph_appender *a)
{
    pthread_mutex_lock(&a->lock);
    /* A sync that runs may stand on it. */
    while (!a->is_sync_done) {
        ph_cond_wait(&a->sync_done, &a->lock);
    }
    struct ph_open_segment *oldest = a->segments;
    a->segments = oldest->next;
    pthread_mutex_unlock(&a->lock);
    ph_segment_release(a->options.files, &oldest->file);
    free(oldest);
}

static int prepare_next(struct ph_appender *a, struct ph_error *err)
{
    int result = PH_OK;
    pthread_mutex_lock(&a->lock);
    if (!a->is_broken && !a->is_making && a->active != NULL && a->active->next == NULL &&
        a->active->end >= a->options.segment_bytes / 4 * 3) {
        result = make_next(a, err);
    }
    pthread_mutex_unlock(&a->lock);
    return result;
}

int ph_appender_care(struct ph_appender *appender, struct ph_error *err)
{
    pthread_mutex_lock(&appender->caring);
    int result = prepare_next(appender, err);
    uint32_t number = 0;
    uint64_t end = 0;
    while (result == PH_OK && find_full(appender, &number, &end)) {
        result = ph_segment_apply_one(appender->options.db, err, PH_STMT_SEGMENT_SEAL, ph_i64(number),
                                      ph_i64((int64_t)end));
        if (result == PH_OK) {
            drop_oldest(appender);
        }
    }
    pthread_mutex_unlock(&appender->caring);
    return result;
}

void ph_appender_watch_paths(struct ph_appender *appender)
{
    pthread_mutex_lock(&appender->lock);
    appender->checks_names = true;
    pthread_mutex_unlock(&appender->lock);
}

int ph_appender_check_paths(struct ph_appender *appender, struct ph_error *err)
{
    int result = PH_OK;
    pthread_mutex_lock(&appender->caring); /* no segment leaves the list without it */
    pthread_mutex_lock(&appender->lock);
    for (const struct ph_open_segment *segment = appender->segments; segment != NULL && result == PH_OK;
         segment = segment->next) {
        pthread_mutex_unlock(&appender->lock);
        result = ph_segment_check_path(appender->options.files, segment->file, err);
        pthread_mutex_lock(&appender->lock);
    }
    pthread_mutex_unlock(&appender->lock);
    pthread_mutex_unlock(&appender->caring);
    return result;
}

int ph_appender_retire(struct ph_appender *a, uint32_t number, struct ph_error *err)
{
    int result = PH_OK;
    pthread_mutex_lock(&a->lock);
    while (result == PH_OK && !a->is_broken && a->active != NULL && a->active->file->number == number) {
        result = advance(a, err);
    }
    pthread_mutex_unlock(&a->lock);
    return result;
}

int ph_appender_mark(struct ph_appender *a, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    bool has_any = false;
    pthread_mutex_lock(&a->lock);
    for (struct ph_open_segment *segment = a->segments; segment != NULL && !a->is_broken;
         segment = segment->next) {
        if (segment->synced > segment->marked) {
            has_any = true;
            ph_plan_add(&plan, PH_STAGE_CONTENT, PH_STMT_SEGMENT_MARK, ph_i64(segment->file->number),
                        ph_i64((int64_t)segment->end), ph_i64((int64_t)segment->synced));
        }
    }
    pthread_mutex_unlock(&a->lock);
    int result = has_any ? ph_db_apply(a->options.db, &plan, err) : PH_OK;
    ph_arena_fini(&arena);
    return result;
}

/* ---- Life ---- */

int ph_appender_new(const struct ph_appender_options *options, struct ph_appender **out_appender,
                    struct ph_error *err)
{
    struct ph_appender *a = ph_zalloc(sizeof *a);
    a->options = *options;
    a->next_number = options->next_number;
    a->is_sync_done = true;
    pthread_mutex_init(&a->caring, NULL);
    pthread_mutex_init(&a->lock, NULL);
    ph_cond_init(&a->made);
    ph_cond_init(&a->sync_wanted);
    ph_cond_init(&a->sync_done);
    const int result = ph_thread_start(&a->thread, "content-sync", thread_main, a, err);
    if (result != PH_OK) {
        ph_appender_free(&a);
        return result;
    }
    *out_appender = a;
    return PH_OK;
}

void ph_appender_free(struct ph_appender **appender)
{
    if (*appender == NULL) {
        return;
    }
    struct ph_appender *a = *appender;
    if (a->thread.is_started) {
        pthread_mutex_lock(&a->lock);
        a->is_stopping = true;
        ph_cond_signal(&a->sync_wanted);
        pthread_mutex_unlock(&a->lock);
        ph_thread_join(&a->thread);
    }
    while (a->segments != NULL) {
        struct ph_open_segment *segment = a->segments;
        a->segments = segment->next;
        ph_segment_release(a->options.files, &segment->file);
        free(segment);
    }
    ph_cond_fini(&a->made);
    ph_cond_fini(&a->sync_wanted);
    ph_cond_fini(&a->sync_done);
    pthread_mutex_destroy(&a->lock);
    pthread_mutex_destroy(&a->caring);
    free(a);
    *appender = NULL;
}

uint32_t ph_appender_active(struct ph_appender *appender)
{
    pthread_mutex_lock(&appender->lock);
    uint32_t number = appender->active == NULL ? 0 : appender->active->file->number;
    pthread_mutex_unlock(&appender->lock);
    return number;
}

bool ph_appender_is_broken(struct ph_appender *appender)
{
    pthread_mutex_lock(&appender->lock);
    bool is_broken = appender->is_broken;
    pthread_mutex_unlock(&appender->lock);
    return is_broken;
}
