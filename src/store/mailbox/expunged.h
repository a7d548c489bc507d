/* SPDX-License-Identifier: Apache-2.0 */
/*
 * expunged, mailboxId / modseq -> uids, messages: which messages left a mailbox, a row for each plan that took some away. For IMAP
 * clients that ask what went since they were last there (RFC 7162), by UIDs, and for those of JMAP (RFC 8620 section 5.2), by ids.
 *
 * The log has an end: SQLite keeps the newest PH_EXPUNGED_ROWS of a mailbox, and some more; on Cassandra a row lives for
 * PH_EXPUNGED_DAYS. From the oldest row on it is whole, so that row says itself how far back one may ask.
 *
 * A row is written before the messages go. It may name some that stayed, because the plan broke there, and has those that
 * lost their \Deleted: whoever reads it passes over UIDs that a message has.
 */
#ifndef PH_STORE_EXPUNGED_H
#define PH_STORE_EXPUNGED_H

#include "db/db.h"

enum { PH_EXPUNGED_ROWS = 1000, PH_EXPUNGED_DAYS = 30 };

/* The value is for the MODSEQ, and must be set before the plan runs. UIDS in any order; they are sorted here.
 * IDS: of the messages; NULL where there were none under these UIDs. */
struct ph_value *ph_store_expunged_add(struct ph_plan *plan, const struct ph_uuid *mailbox_id, uint32_t *uids,
                                       const struct ph_uuid *ids, size_t count);
/* Records that the messages IDS lose \Deleted. None of them has changed since HIDDEN_MODSEQ. */
struct ph_value *ph_store_expunged_add_undeleted(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                                                 uint32_t *uids, const struct ph_uuid *ids, size_t count,
                                                 uint64_t hidden_modseq);
/* Of messages whose UIDs were not read. Only of a store that is local, where imapUidTable's rows go in the same plan. */
struct ph_value *ph_store_expunged_add_of(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                                          const struct ph_uuid *message_ids, size_t count);
/* Likewise. */
void ph_store_expunged_remove_mailbox(struct ph_plan *plan, const struct ph_uuid *mailbox_id);
/* Records that the log lacks the expunges up to MODSEQ, because they happened in another store. Readers stop at this row. */
void ph_store_expunged_add_start(struct ph_plan *plan, const struct ph_uuid *mailbox_id, uint64_t modseq);

struct ph_expunged {
    uint64_t modseq;
    uint64_t written_us; /* 0: not known */
    struct ph_bytes uids;
    struct ph_bytes messages; /* PH_UUID_BYTES each, for ph_uuid_from_sortable */
    bool has_messages;        /* false: the row has only UIDs */
    bool is_in_order;         /* MESSAGES are in the order of UIDS */
    uint64_t hidden_modseq;   /* of ph_store_expunged_add_undeleted; 0 in a row without that trailer */
    bool is_start;            /* the row of ph_store_expunged_add_start, which names no message */
};
/* The rows of a mailbox, the latest MODSEQ first: EACH returns false to end it. */
int ph_store_expunged_list(struct ph_db *db, const struct ph_uuid *mailbox_id,
                           bool (*each)(const struct ph_expunged *row, void *ctx), void *ctx,
                           struct ph_error *err) PH_MUST_USE;

/* Takes the next UIDs, *OUT_FIRST to *OUT_LAST, from the front of UIDS; false at its end, and where it is none. */
bool ph_expunged_next(struct ph_bytes *uids, uint32_t *out_first, uint32_t *out_last);

/* For qsort: two uint32_t. */
int ph_imap_uid_compare(const void *a, const void *b);

#endif
