/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The change journal of a SQLite store: which messages, mailboxes and tables were written, in the order of the commits.
 *
 * It exists only while a copy asks for it, and is dropped a week after the last ph_change_journal_keep. Triggers fill it, so it also
 * records offline commands and repairs. It keeps the newest 262,144 entries. An entry names what was written;
 * the reader takes the current values from the tables.
 *
 * Only for a store that is local. Threads: any. Blocking.
 */
#ifndef PH_DB_CHANGE_JOURNAL_H
#define PH_DB_CHANGE_JOURNAL_H

#include "db/db.h"

/* Creates the journal, or extends its life. It then also records the COUNT TABLES by name. Writes at most once a day. */
int ph_change_journal_keep(struct ph_db *db, const char *const *tables, size_t count,
                           struct ph_error *err) PH_MUST_USE;

/* The values are stored. */
enum ph_change_journal_kind {
    PH_WRITTEN_MESSAGE,  /* a message was added to the mailbox, changed or removed */
    PH_WRITTEN_COUNTERS, /* of the mailbox */
    PH_WRITTEN_MAILBOX, /* its ACL, import records or arrivals changed, or it got a name while it had messages */
    PH_WRITTEN_NAMES, /* the list of mailboxes */
    PH_WRITTEN_TABLE, /* for auditLog, the message is the id of the record */
};

struct ph_change_journal_entry {
    enum ph_change_journal_kind kind;
    struct ph_uuid mailbox;
    struct ph_uuid message;
    struct ph_bytes table; /* valid during the call */
};

enum { PH_CHANGE_JOURNAL_POSITION_BYTES = 32 };

struct ph_change_journal_page {
    bool exists;      /* there is a journal; otherwise all is zero */
    bool is_complete; /* the entries follow SINCE without a gap */
    bool went_back;   /* SINCE is of this journal, but of a commit that the store does not have */
    bool has_more;
    uint8_t position[PH_CHANGE_JOURNAL_POSITION_BYTES]; /* after the last entry; without entries, the end */
};

typedef void ph_change_journal_each(const struct ph_change_journal_entry *entry, void *ctx);

/* Calls EACH for up to MAX entries after the position SINCE, which may be any bytes. With a MAX of 0, it only checks SINCE. */
int ph_change_journal_read(struct ph_db *db, struct ph_bytes since, size_t max, ph_change_journal_each *each,
                           void *ctx, struct ph_change_journal_page *out_page,
                           struct ph_error *err) PH_MUST_USE;

#endif
