/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Count tables in memory, for a store whose changes all pass through this process. Each table keeps the version of each
 * mailbox view that it has counted, and applies the difference to the current version.
 *
 * The least recently used tables are dropped above PH_COUNT_RESIDENT_MAX messages. Threads: any. Blocking: yes.
 */
#ifndef PH_MAILBOX_COUNTS_RESIDENT_H
#define PH_MAILBOX_COUNTS_RESIDENT_H

#include "mailbox/counts/counts.h"

enum { PH_COUNT_RESIDENT_MAX = 1 << 19 };

struct ph_count_residents;
struct ph_count_residents *ph_count_residents_new(struct ph_mailboxes *mailboxes);
void ph_count_residents_free(struct ph_count_residents **residents);

/* Implements ph_counts_read for the user READER, whose rights are checked. */
int ph_count_residents_read(struct ph_count_residents *residents, struct ph_id reader, struct ph_id owner,
                            const struct ph_mailbox *list, size_t count, const bool *is_trash,
                            struct ph_mailbox_counts *out_counts, struct ph_error *err) PH_MUST_USE;

#endif
