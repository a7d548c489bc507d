/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A growing list of the listing rows of one mailbox, for the backends that assign UIDs to stored rows.
 */
#ifndef PH_MAILBOX_CLUSTER_ALLOT_ROWS_H
#define PH_MAILBOX_CLUSTER_ALLOT_ROWS_H

#include "store/cluster/allotment.h"

/* The rows and their strings are in the arena. */
struct ph_allot_rows {
    struct ph_arena *arena;
    struct ph_allotment_row *list; /* ordered by key after ph_allot_rows_sort */
    size_t count;
    size_t room;
    size_t new_count; /* messages without a UID */
    size_t new_max;   /* reading stops when new_count reaches this; 0: never */
};

/* Add a copy of ROW. This is a callback for ph_store_allotment_list_take. PH_ELIMIT: new_max is reached. */
int ph_allot_rows_add(const struct ph_allotment_row *row, void *rows, struct ph_error *err) PH_MUST_USE;
/* Sort by key, and drop duplicates. */
void ph_allot_rows_sort(struct ph_allot_rows *rows);
/* Return the row with KEY, or NULL. ROWS must be sorted. */
const struct ph_allotment_row *ph_allot_rows_find(const struct ph_allot_rows *rows, uint64_t key);

/* Compare two messages by their time of arrival, like strcmp. Their keys may be random. */
int ph_allot_compare_coming(const struct ph_allotment_row *left, const struct ph_allotment_row *right);

#endif
