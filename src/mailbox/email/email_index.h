/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lists messages by date and by thread at a cost that follows the answer, not the mailbox (docs/internals/email-index.md).
 * Every entry is checked against the message's primary row, and messages marked \Deleted are skipped.
 *
 * Call ph_email_index_open before reading. Threads: any. Reading blocks; the functions that add to a plan do not.
 */
#ifndef PH_MAILBOX_EMAIL_INDEX_H
#define PH_MAILBOX_EMAIL_INDEX_H

#include "mailbox/mailbox.h"

/* ---- Keeping the index current ---- */

void ph_email_index_add(struct ph_mailboxes *mailboxes, struct ph_plan *plan,
                        const struct ph_message_row *row);
void ph_email_index_remove(struct ph_mailboxes *mailboxes, struct ph_plan *plan,
                           const struct ph_message_row *row);
void ph_email_index_remove_mailbox(struct ph_mailboxes *mailboxes, struct ph_plan *plan,
                                   const struct ph_uuid *mailbox);
/* Makes the next reader compare the index of MAILBOX with its messages, and correct it. */
void ph_email_index_invalidate(struct ph_mailboxes *mailboxes, struct ph_plan *plan,
                               const struct ph_uuid *mailbox);

/* ---- Reading ---- */

/* Checks the right to read COUNT mailboxes, and builds the index of those that lack one. *OUT_IS_USABLE is false if the index
 * does not apply to this store or could not be written: the caller must then read the rolls. */
int ph_email_index_open(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                        const struct ph_mailbox *list, size_t count, bool *out_is_usable,
                        struct ph_error *err) PH_MUST_USE;

enum { PH_INDEX_PURGE_MIN = 100 }; /* adjacent removal markers that a scan deletes */

enum ph_index_access { PH_INDEX_UNUSABLE, PH_INDEX_USABLE, PH_INDEX_PENDING };

/* The same for a caller that has a client waiting. On SQLite it builds only as much as takes a few milliseconds, and leaves the
 * rest to the background. The index is PH_INDEX_PENDING then: ph_date_scan_read_rolls replaces it, and ph_thread_members must not
 * be used. */
int ph_email_index_try_open(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                            const struct ph_mailbox *list, size_t count, enum ph_index_access *out_access,
                            struct ph_error *err) PH_MUST_USE;

/* Copies the threads that a complete index of MAILBOX has into the thread cache (threads.h). That is several times faster than
 * finding them in the messages' rows. */
int ph_email_index_load_threads(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                                struct ph_error *err) PH_MUST_USE;

/* Messages are ordered by date, then by id, both in the same direction. */
struct ph_date_order {
    bool is_descending;
    bool collapses;    /* only the first message of each thread */
    int64_t after_ms;  /* inclusive */
    int64_t before_ms; /* exclusive */
};

/* The messages of COUNT mailboxes, each once. LIST and ROWS are borrowed. The scan loads the rows of its results into ROWS. */
struct ph_date_scan;
struct ph_email_rows;
struct ph_date_scan *ph_date_scan_new(struct ph_mailboxes *mailboxes, const struct ph_mailbox *list,
                                      size_t count, const struct ph_date_order *order,
                                      struct ph_email_rows *rows);
void ph_date_scan_free(struct ph_date_scan **scan);
/* Makes a new scan take its entries from the rolls of the mailboxes, not from the index. */
int ph_date_scan_read_rolls(struct ph_date_scan *scan, const struct ph_access *access,
                            struct ph_error *err) PH_MUST_USE;
/* Clears IS_KEPT for those of COUNT messages that are no results. Their rows have been loaded. An error ends the read. */
typedef int ph_date_filter(const struct ph_uuid *ids, size_t count, bool *is_kept, void *ctx);
void ph_date_scan_filter(struct ph_date_scan *scan, ph_date_filter *filter, void *ctx);
/* Returns the date of each result so far. Valid until the next read. */
const int64_t *ph_date_scan_dates(const struct ph_date_scan *scan);
/* Returns at least the first WANTED messages, or all if there are fewer. *OUT_IDS is valid until the next call. */
int ph_date_scan_read(struct ph_date_scan *scan, size_t wanted, const struct ph_uuid **out_ids,
                      size_t *out_count, struct ph_error *err) PH_MUST_USE;

struct ph_thread_member {
    struct ph_uuid thread;
    struct ph_uuid id;
    int64_t date_ms;
};
typedef void ph_thread_member_each(const struct ph_thread_member *member, void *ctx);

/* Calls EACH for the messages of THREADS in COUNT mailboxes, in no order and once for each mailbox. THREADS is sorted by memcmp. */
int ph_thread_members(struct ph_mailboxes *mailboxes, const struct ph_mailbox *list, size_t count,
                      const struct ph_uuid *threads, size_t thread_count, ph_thread_member_each *each,
                      void *ctx, struct ph_error *err) PH_MUST_USE;

#endif
