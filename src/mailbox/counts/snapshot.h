/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An account's count table as stored in Cassandra, with the position in the change log that it reflects.
 *
 * One root row holds the totals, the position and the ids of all pages. Pages are immutable: a save writes changed pages under
 * new ids, and then the root. So every root is consistent in itself, and it does not matter which of two concurrent saves
 * wins: the next reader applies the log from the winner's position. Replaced pages are deleted by a later save. The pages of a
 * save that lost or was interrupted expire.
 *
 * A snapshot stays where it was initialised. Threads: one at a time. Blocking: yes.
 */
#ifndef PH_MAILBOX_COUNTS_SNAPSHOT_H
#define PH_MAILBOX_COUNTS_SNAPSHOT_H

#include <stdatomic.h>

#include "base/buf.h"
#include "mailbox/counts/table.h"

#define PH_COUNT_DAY_US (UINT64_C(24) * 3600 * 1000 * 1000)

/* Results that are no errors. */
enum {
    PH_COUNT_NEEDS_BUILD = 1, /* there is no usable snapshot */
    PH_COUNT_NEEDS_TIME = 2,  /* the update would exceed its bound */
};

/* The fixed page ids. */
enum { PH_COUNT_PAGE_ROOT = 1, PH_COUNT_PAGE_CHECKPOINT = 2 };

struct ph_count_retired {
    uint64_t page;
    uint64_t since_us;
};

struct ph_count_snapshot {
    struct ph_mailboxes *mailboxes;
    struct ph_id user; /* borrowed */
    struct ph_uuid account;
    struct ph_count_table table;
    struct ph_buf position; /* encoded */
    uint64_t built_us;      /* the time of the full count; 0: there is no root */
    uint64_t saves;         /* since then */
    PH_ARRAY(struct ph_count_retired) retired;
    PH_ARRAY(struct ph_mailbox) list; /* the user's mailboxes, sorted by key; without names */
    size_t run_entries;               /* messages between the checkpoints of a full count */
    bool is_changed;
};

void ph_count_snapshot_init(struct ph_count_snapshot *snapshot, struct ph_mailboxes *mailboxes,
                            struct ph_id user);
void ph_count_snapshot_fini(struct ph_count_snapshot *snapshot);

/* Reads the root, and replaces the previous contents. LIST has all mailboxes of the user; they are read if COUNT is 0. */
int ph_count_snapshot_load(struct ph_count_snapshot *snapshot, const struct ph_mailbox *list, size_t count,
                           struct ph_error *err) PH_MUST_USE;
int ph_count_snapshot_list_mailboxes(struct ph_count_snapshot *snapshot, struct ph_error *err) PH_MUST_USE;
/* Writes nothing unless is_changed is set. After a failure the totals are still valid, but the snapshot cannot be saved again. */
int ph_count_snapshot_save(struct ph_count_snapshot *snapshot, struct ph_error *err) PH_MUST_USE;
/* Returns an unused page id. */
uint64_t ph_count_new_page_id(void);

/* follow.c: Applies the changes since the snapshot's position, without saving. IS_BOUNDED limits the work to what a client
 * can wait for. STOP may be NULL; when it is set, the result is PH_EUNAVAILABLE. */
int ph_count_snapshot_follow(struct ph_count_snapshot *snapshot, bool is_bounded, const atomic_bool *stop,
                             struct ph_error *err) PH_MUST_USE;
/* Reads the messages again that other datacenters changed last before the position. Call it after mailboxes were listed. */
int ph_count_snapshot_confirm(struct ph_count_snapshot *snapshot, struct ph_error *err) PH_MUST_USE;
/* Sets the position to the current end of the log. */
int ph_count_snapshot_mark(struct ph_count_snapshot *snapshot, struct ph_error *err) PH_MUST_USE;

/* build.c: Counts all messages and saves the result, which replaces the loaded root. Resumes from the checkpoint of an
 * interrupted count. */
int ph_count_snapshot_build(struct ph_count_snapshot *snapshot, const atomic_bool *stop,
                            struct ph_error *err) PH_MUST_USE;

#endif
