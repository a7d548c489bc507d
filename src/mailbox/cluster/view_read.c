/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the rows of a mailbox into the list of its view. Messages after a recent gap in the UIDs are held back.
 */
#include "base/local.h"
#include "mailbox/cluster/backend.h"
#include "mailbox/message/expunge_log.h"
#include "store/mailbox/counter.h"

struct reading {
    struct ph_mailboxes *mailboxes;
    struct ph_view *view;
    struct ph_view_read *read;
    uint32_t known_uid; /* no new message has a UID up to this */
    struct ph_arena arena;
    struct ph_expunge_log log; /* read on first use */
    bool has_log;
};

/* Return whether no message can appear with a UID from FIRST to LAST, because each is expunged or too old. */
static bool are_over(struct reading *reading, uint32_t first, uint32_t last)
{
    struct ph_error ignored = {0};
    if (reading->mailboxes->caps.has_unlogged_expunges && reading->known_uid == 0) {
        return true; /* James writes no log, and gaps are everywhere */
    }
    if (!reading->has_log) {
        reading->has_log = true;
        if (ph_expunge_log_read(reading->mailboxes, &reading->view->mailbox, 0, &reading->arena,
                                &reading->log, &ignored) != PH_OK) {
            return false; /* hold the messages back */
        }
    }
    first = first > reading->log.settled_uid ? first : reading->log.settled_uid + 1;
    for (size_t i = 0; first <= last && i < reading->log.count; i++) {
        const struct ph_uid_range *gone = &reading->log.ranges[i];
        first = gone->first <= first && gone->last >= first ? gone->last + 1 : first;
    }
    return first > last;
}

/* Return whether VIEWED must be held back. Nodes may write their rows out of UID order, and a client that
 * has seen the higher UID would never learn of the lower one. New messages after a gap therefore wait
 * until the gap is closed or old. */
static bool must_wait(struct reading *reading, const struct ph_message_viewed *viewed)
{
    uint32_t last =
        reading->read->last_uid > reading->known_uid ? reading->read->last_uid : reading->known_uid;
    if (viewed->uid <= reading->known_uid) {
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

static int take_one(const struct ph_message_viewed *viewed, void *ctx, struct ph_error *err)
{
    (void)err;
    struct reading *reading = ctx;
    if (viewed->uid != 0 && viewed->uid < UINT32_MAX && !must_wait(reading, viewed)) {
        ph_view_read_put(reading->view, reading->read, viewed);
    }
    return PH_OK;
}

int ph_cluster_view_pass_expunged(struct ph_mailboxes *mailboxes, struct ph_view *view, uint32_t known_uid,
                                  struct ph_view_read *read, struct ph_error *err)
{
    const uint32_t last = read->last_uid > known_uid ? read->last_uid : known_uid;
    struct reading reading = {.mailboxes = mailboxes, .view = view, .known_uid = UINT32_MAX};
    uint64_t assigned = 0;
    bool exists;
    const int result =
        ph_store_counter_get(mailboxes->db, PH_COUNTER_UID, &view->mailbox, &assigned, &exists, err);
    ph_arena_init(&reading.arena, 0);
    if (result == PH_OK && assigned > last && assigned < UINT32_MAX &&
        are_over(&reading, last + 1, (uint32_t)assigned)) {
        read->last_uid = (uint32_t)assigned;
    }
    ph_arena_fini(&reading.arena);
    return result;
}

int ph_cluster_view_read(struct ph_mailboxes *mailboxes, struct ph_view *view, uint32_t known_uid,
                         struct ph_view_read *out_read, struct ph_error *err)
{
    *out_read = (struct ph_view_read){.list = ph_view_list_new()};
    struct reading reading = {.mailboxes = mailboxes, .view = view, .read = out_read, .known_uid = known_uid};
    ph_arena_init(&reading.arena, 0);
    /* Higher keys hold the tombstones of rows that were written under another profile. */
    int result =
        ph_store_message_view_up_to(mailboxes->db, &view->mailbox, 0, UINT32_MAX, take_one, &reading, err);
    ph_arena_fini(&reading.arena);
    return result < 0 ? result : PH_OK;
}
