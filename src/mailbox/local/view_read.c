/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the rows of a mailbox into the list of its view.
 *
 * Most are in the mailbox's index. Of the others, every few rows are on another disk page, and a disk is
 * fastest with many concurrent requests. If the first rows show that the rest will take long, it is split by
 * UID, and threads read the parts in parallel, each on its own connection. The parts are read at different
 * times, so all events since the view was registered are applied to the complete list
 * (mailbox/view/views_load.c).
 */
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/crew.h"
#include "base/mem.h"
#include "mailbox/local/backend.h"
#include "mailbox/local/indexer.h"
#include "mailbox/local/recent.h"
#include "mailbox/view/views-private.h"
#include "net/pool.h"
#include "store/mailbox/index.h"

enum { SAMPLE_ROWS = 512, PARTS_MAX = 32, WAITS_A_HELPER = 4 };

/* A read that takes this long is noticeable, and far outweighs the cost of more threads. */
static const uint64_t LONG_US = 10 * 1000;

/* What ends a part's read, and is no error. */
enum { IS_BEHIND = 1, IS_LONG };

struct reading {
    struct ph_mailboxes *mailboxes;
    struct ph_view *view;
    struct ph_view_read *read;
    uint32_t until; /* the part's last UID */

    /* For parallel reads. */
    uint32_t last_uid; /* of the mailbox; 0: read on one thread */
    uint32_t first_uid;
    unsigned rows;
    uint64_t begun_us;
    unsigned long begun_waits;
};

/* Count this thread's voluntary context switches. During a read they are waits for the disk. */
static unsigned long count_waits(void)
{
    struct rusage usage = {0};
    (void)getrusage(RUSAGE_THREAD, &usage);
    return (unsigned long)usage.ru_nvcsw;
}

/* Estimate from the rows read so far whether the rest takes long. */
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
    if (viewed->uid == 0 || viewed->uid >= UINT32_MAX) {
        return PH_OK; /* not one that IMAP can show */
    }
    ph_view_read_put(reading->view, reading->read, viewed);
    return is_long(reading, (uint32_t)viewed->uid) ? IS_LONG : PH_OK;
}

static int read_behind(struct reading *reading, uint64_t after, struct ph_error *err)
{
    struct ph_db *db = reading->mailboxes->db;
    struct ph_index_walk walk = {.each = take_one, .ctx = reading, .after = after};
    int result = ph_store_index_walk(db, &reading->view->mailbox, &walk, err);
    reading->read->loose += walk.loose;
    return result;
}

/* ---- Parallel reads ---- */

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

/* Append PART to READ. */
static void add(struct ph_view_read *read, struct ph_view_read *part)
{
    read->last_uid = part->last_uid > read->last_uid ? part->last_uid : read->last_uid;
    read->highest_modseq =
        part->highest_modseq > read->highest_modseq ? part->highest_modseq : read->highest_modseq;
    read->loose += part->loose;
    ph_view_list_append(&read->list, &part->list);
}

/* Use one thread for each processor, and more if the disk is waited for every few rows. Rare waits mean
 * that read-ahead works, and more concurrent reads would only disturb it. */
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
        bool is_last = begun->last_uid - after <= step; /* it also takes newer messages */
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

/* Read the rows, without the view's lock. LAST_UID is the last that was assigned. The caller always releases OUT_READ's list. */
static int read_rows(struct ph_mailboxes *mailboxes, struct ph_view *view, uint64_t last_uid,
                     struct ph_view_read *out_read, struct ph_error *err)
{
    *out_read = (struct ph_view_read){.list = ph_view_list_new()};
    struct reading reading = {
        .mailboxes = mailboxes,
        .view = view,
        .read = out_read,
        .until = UINT32_MAX,
        .last_uid = last_uid >= UINT32_MAX ? 0 : (uint32_t)last_uid,
    };
    int result = read_behind(&reading, 0, err);
    if (result == IS_LONG) {
        result = read_rest(&reading, err);
    }
    if (result >= 0) {
        ph_indexer_note(ph_local_of(mailboxes)->indexer, &view->mailbox, out_read->loose);
    }
    return result < 0 ? result : PH_OK;
}

int ph_local_view_load(struct ph_mailboxes *mailboxes, struct ph_view *view, struct ph_error *err)
{
    struct ph_view_read loaded = {.list = NULL};
    uint64_t uid = 0;
    uint64_t modseq = 0;
    uint32_t recent_uid = 0;
    view->state = PH_VIEW_LOADING;
    pthread_mutex_unlock(&view->lock);
    int result = mailboxes->uids->look(mailboxes->uids, &view->mailbox, &uid, &modseq, err);
    if (result == PH_OK) {
        result = ph_recents_get(ph_local_of(mailboxes)->recents, &view->mailbox, &recent_uid, err);
    }
    if (result == PH_OK) {
        result = read_rows(mailboxes, view, uid, &loaded, err);
    }
    pthread_mutex_lock(&view->lock);
    if (result == PH_OK) {
        ph_view_take_loaded(view, &loaded, uid, modseq);
        view->recent_uid = recent_uid < uid ? recent_uid : (uint32_t)uid;
    }
    view->state = result == PH_OK ? PH_VIEW_READY : PH_VIEW_ABSENT;
    ph_view_list_unref(&loaded.list);
    ph_view_finish_loading(view, true);
    return result;
}
