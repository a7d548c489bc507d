/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The lists of mailboxes in profile `deferred`, read from their floors on (store/cluster/list_floor.h), and how those are raised.
 *
 * Below a floor nobody looks for marks (mailbox/deferred/allot.h). Who raises it says again, by a mark above it that is there first, what marks
 * below say that no batch has counted. Of messages that came after the last batch there is nothing to say: they had no UIDs, and no view has
 * them.
 *
 * Threads: any. Blocking: yes.
 */
#ifndef PH_MAILBOX_LIST_FLOOR_H
#define PH_MAILBOX_LIST_FLOOR_H

#include "mailbox/mailbox.h"
#include "store/cluster/list_floor.h"

/* One mailbox's. */
struct ph_list_reading {
    const struct ph_uuid *mailbox;
    struct ph_list_floor floor;
    uint64_t last;      /* the highest key */
    bool is_everywhere; /* from a quorum of every datacenter, however long it takes: to raise a floor */
    /* Messages and marks, each once, by key but for messages that came below the floor. As for ph_store_allotment_list_take. */
    int (*each)(const struct ph_allotment_row *row, void *ctx, struct ph_error *err);
    void *ctx;
};

/* Sets the floors of COUNT of them, side by side. */
int ph_list_floors_get(struct ph_mailboxes *mailboxes, struct ph_list_reading *list, size_t count,
                       struct ph_arena *arena, struct ph_error *err) PH_MUST_USE;

/* The same, of those alone that this process has not read for ten minutes. */
int ph_list_floors_recall(struct ph_mailboxes *mailboxes, struct ph_list_reading *list, size_t count,
                          struct ph_arena *arena, struct ph_error *err) PH_MUST_USE;

/* Reads COUNT lists side by side: one round, and another where something came below a floor. */
int ph_lists_read(struct ph_mailboxes *mailboxes, const struct ph_list_reading *list, size_t count,
                  struct ph_arena *arena, struct ph_error *err) PH_MUST_USE;

/* To the key TO, which is old enough. Nothing where the floor is there already. */
int ph_list_floor_raise(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, uint64_t to,
                        struct ph_error *err) PH_MUST_USE;

#endif
