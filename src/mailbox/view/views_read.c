/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rows of a mailbox, made into the list of its view.
 *
 * The embedded store has most of them in the mailbox's index. Of the others, each few rows are another page of the disk, and a disk is quickest when it is
 * asked for many at once. So where the first rows say that the rest takes long, it is cut into parts by UID, and
 * helpers read them side by side, each on a connection of its own. The parts are of different moments: what happened since the
 * view was registered is done to the list once it is whole (views_load.c), whichever part has it.
 */
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/crew.h"
#include "base/mem.h"
#include "mailbox/local/indexer.h"
#include "mailbox/message/expunge_log.h"
#include "mailbox/view/session.h"
#include "mailbox/view/views-private.h"
#include "net/pool.h"
#include "store/mailbox/index.h"

enum { SAMPLE_ROWS = 512, PARTS_MAX = 32, WAITS_A_HELPER = 4 };

/* A client feels it, and it is far more than what helpers cost. */
static const uint64_t LONG_US = 10 * 1000;

/* What ends a part's read, and is no error. */
enum { IS_BEHIND = 1, IS_LONG };

struct reading {
    struct ph_mailboxes *mailboxes;
    struct ph_view *view;
    struct ph_view_read *read;
    uint32_t until; /* the part's last UID */

    /* Where others may help. */
    uint32_t last_uid; /* the mailbox's; 0: nobody helps */
    uint32_t first_uid;
    unsigned rows;
    uint64_t begun_us;
    unsigned long begun_waits;

    /* Where other nodes have the store too. */
    uint32_t known_uid; /* up to it nothing comes any more */
    struct ph_arena arena;
    struct ph_expunge_log log; /* read when it is asked for */
    bool has_log;
};

/* Whether all UIDs from FIRST to LAST were messages' that are gone, or nothing comes under them any more. */
static bool are_over(struct reading *reading, uint32_t first, uint32_t last)
{
    struct ph_error ignored = {0};
    if (ph_db_traits(reading->mailboxes->db)->is_shared && reading->known_uid == 0) {
        return true; /* James writes no log, and gaps are everywhere */
    }
    if (!reading->has_log) {
        reading->has_log = true;
        if (ph_expunge_log_read(reading->mailboxes, &reading->view->mailbox, 0, &reading->arena,
                                &reading->log, &ignored) != PH_OK) {
            return false; /* so they wait */
        }
    }
    first = first > reading->log.settled_uid ? first : reading->log.settled_uid + 1;
    for (size_t i = 0; first <= last && i < reading->log.count; i++) {
        const struct ph_uid_range *gone = &reading->log.ranges[i];
        first = gone->first <= first && gone->last >= first ? gone->last + 1 : first;
    }
    return first > last;
}

/* A node that was given a UID may write its row behind another's who came later. A client that was told of the later one
 * would never learn of the first: so what is new and behind a gap waits until the gap is closed or old. */
static bool must_wait(struct reading *reading, const struct ph_message_viewed *viewed)
{
    uint32_t last =
        reading->read->last_uid > reading->known_uid ? reading->read->last_uid : reading->known_uid;
    if (!reading->mailboxes->has_nodes || viewed->uid <= reading->known_uid) {
        return false;
    }
    uint64_t now_us = ph_real_us(reading->mailboxes->clock);
    uint64_t saved_us = viewed->save_date_ms <= 0 ? ph_uuid_unix_us(&viewed->message_id)
                                                  : (uint64_t)viewed->save_date_ms * 1000;
    bool is_behind_gap = viewed->uid != (uint64_t)last + 1;
    reading->read->is_holding =
        reading->read->is_holding || (is_behind_gap && now_us < saved_us + PH_VIEW_SETTLED_US &&
                                      !are_over(reading, last + 1, (uint32_t)viewed->uid - 1));
    return reading->read->is_holding;
}

static void put(struct reading *reading, const struct ph_message_viewed *viewed)
{
    struct ph_view_read *read = reading->read;
    struct ph_view_message message = {
        .id = viewed->message_id,
        .key = viewed->uid,
        .modseq = (viewed->modseq == 0 ? 1 : viewed->modseq) & PH_VIEW_MODSEQ_MAX,
        .size = ph_view_size(viewed->size),
        .internal_date_ms = viewed->internal_date_ms,
        .uid = (uint32_t)viewed->uid,
        .flags = viewed->flags & PH_VIEW_FLAGS,
    };
    if (viewed->keywords.len > 0) {
        /* Sessions of an earlier load may ask for theirs. */
        pthread_mutex_lock(&reading->view->lock);
        message.keywords = ph_view_put_keywords(reading->view, viewed->keywords);
        pthread_mutex_unlock(&reading->view->lock);
    }
    read->last_uid = message.uid;
    read->highest_modseq = message.modseq > read->highest_modseq ? message.modseq : read->highest_modseq;
    ph_view_list_put(&read->list, &message);
}

/* How often this thread has waited: for the disk, as long as it reads. */
static unsigned long count_waits(void)
{
    struct rusage usage = {0};
    (void)getrusage(RUSAGE_THREAD, &usage);
    return (unsigned long)usage.ru_nvcsw;
}

/* Whether the rest takes long, if it is as what was read so far. */
static bool is_long(struct reading *reading, uint32_t uid)
{
    if (reading->last_uid <= uid || reading->rows++ % SAMPLE_ROWS != 0) {
        return false;
    }
    uint64_t now_us = ph_mono_us(reading->mailboxes->clock);
    if (reading->rows == 1) {
        reading->first_uid = uid;
        reading->begun_us = now_us;
        reading->begun_waits = count_waits();
        return false;
    }
    uint64_t spent_us = now_us - reading->begun_us;
    return spent_us * (reading->last_uid - uid) / (uid - reading->first_uid) > LONG_US;
}

static int take_one(const struct ph_message_viewed *viewed, void *ctx, struct ph_error *err)
{
    (void)err;
    struct reading *reading = ctx;
    if (viewed->uid > reading->until) {
        return IS_BEHIND;
    }
    if (viewed->uid == 0 || viewed->uid >= UINT32_MAX || must_wait(reading, viewed)) {
        return PH_OK; /* not one that IMAP can show, or not yet */
    }
    put(reading, viewed);
    return is_long(reading, (uint32_t)viewed->uid) ? IS_LONG : PH_OK;
}

static int read_behind(struct reading *reading, uint64_t after, struct ph_error *err)
{
    struct ph_db *db = reading->mailboxes->db;
    if (reading->mailboxes->has_nodes) {
        /* Above are the tombstones of all that came under another profile. */
        return ph_store_message_view_up_to(db, &reading->view->mailbox, after, UINT32_MAX, take_one, reading,
                                           err);
    }
    struct ph_index_walk walk = {.each = take_one, .ctx = reading, .after = after};
    int result = ph_store_index_walk(db, &reading->view->mailbox, &walk, err);
    reading->read->loose += walk.loose;
    return result;
}

/* ---- Side by side ---- */

struct part {
    struct reading reading;
    struct ph_view_read read;
    uint64_t after;
    int result;
    struct ph_error err;
};

static void read_part(unsigned number, void *ctx)
{
    struct part *part = (struct part *)ctx + number;
    part->result = read_behind(&part->reading, part->after, &part->err);
}

/* Behind what READ has already. */
static void add(struct ph_view_read *read, struct ph_view_read *part)
{
    read->last_uid = part->last_uid > read->last_uid ? part->last_uid : read->last_uid;
    read->highest_modseq =
        part->highest_modseq > read->highest_modseq ? part->highest_modseq : read->highest_modseq;
    read->loose += part->loose;
    ph_view_list_append(&read->list, &part->list);
}

/* Every processor shall have something to do. A disk that is waited for every few rows can do more at once; one that is
 * waited for rarely reads far ahead, and more places at once would only disturb it. */
static unsigned count_helpers(const struct reading *begun)
{
    unsigned long waits = (count_waits() - begun->begun_waits) * SAMPLE_ROWS / begun->rows;
    long processors = sysconf(_SC_NPROCESSORS_ONLN);
    return (unsigned)(waits / WAITS_A_HELPER) + (processors > 1 ? (unsigned)processors - 1 : 0);
}

static int read_rest(const struct reading *begun, struct ph_error *err)
{
    struct ph_view_read *read = begun->read;
    const unsigned helpers = count_helpers(begun);
    const uint32_t step = (begun->last_uid - read->last_uid) / PARTS_MAX + 1;
    struct part *parts = ph_zalloc(PARTS_MAX * sizeof *parts);
    unsigned count = 0;
    for (uint64_t after = read->last_uid; after < begun->last_uid; after += step) {
        struct part *part = &parts[count++];
        bool is_last = begun->last_uid - after <= step; /* with all that has come since */
        part->after = after;
        part->read.list = ph_view_list_new();
        part->reading = (struct reading){.mailboxes = begun->mailboxes,
                                         .view = begun->view,
                                         .read = &part->read,
                                         .until = is_last ? UINT32_MAX : (uint32_t)after + step};
    }
    ph_pool_blocking_begin();
    ph_crew_run(begun->mailboxes->readers, helpers, count, read_part, parts);
    ph_pool_blocking_end();
    int result = PH_OK;
    for (unsigned i = 0; i < count; i++) {
        if (parts[i].result >= 0 && result == PH_OK) {
            add(read, &parts[i].read);
        } else if (result == PH_OK) {
            result = parts[i].result;
            *err = parts[i].err;
        }
        ph_view_list_unref(&parts[i].read.list);
    }
    free(parts);
    return result;
}

int ph_view_read(struct ph_mailboxes *mailboxes, struct ph_view *view, uint32_t known_uid, uint64_t last_uid,
                 struct ph_view_read *out_read, struct ph_error *err)
{
    *out_read = (struct ph_view_read){.list = ph_view_list_new()};
    struct reading reading = {
        .mailboxes = mailboxes,
        .view = view,
        .read = out_read,
        .until = UINT32_MAX,
        .last_uid = mailboxes->has_nodes || last_uid >= UINT32_MAX ? 0 : (uint32_t)last_uid,
        .known_uid = known_uid,
    };
    ph_arena_init(&reading.arena, 0);
    int result = read_behind(&reading, 0, err);
    if (result == IS_LONG) {
        result = read_rest(&reading, err);
    }
    ph_arena_fini(&reading.arena);
    if (result >= 0 && !mailboxes->has_nodes) {
        ph_indexer_note(mailboxes->indexer, &view->mailbox, out_read->loose);
    }
    return result < 0 ? result : PH_OK;
}
