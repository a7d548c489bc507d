/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The messages of each mailbox by date and by thread, for JMAP. An entry has no flags and is only a hint: the reader checks it
 * against imapUidTable (mailbox/email/email_index.h).
 *
 * On SQLite, triggers add and remove the entries of every mailbox that has a state row; a new entry's thread is unknown.
 * On Cassandra the plans that add and remove messages do. Nothing here exists in a keyspace shared with James.
 */
#ifndef PH_STORE_MESSAGE_EMAIL_INDEX_H
#define PH_STORE_MESSAGE_EMAIL_INDEX_H

#include "base/array.h"
#include "db/db.h"

struct ph_index_entry {
    struct ph_uuid mailbox;
    int64_t date_ms;
    struct ph_uuid id;
    struct ph_uuid thread; /* all zero: unknown */
    uint64_t written_us;   /* read by date on Cassandra */
    bool is_removed;       /* read by date on Cassandra: a removal marker, which expires like a tombstone */
};

static inline bool ph_index_entry_has_thread(const struct ph_index_entry *entry)
{
    return !ph_uuid_eq(&entry->thread, &(struct ph_uuid){{0}});
}

/* Returns a position before every entry with this date. */
struct ph_index_entry ph_index_position(const struct ph_uuid *mailbox, int64_t date_ms);

/* ---- Reading: each function fills PARAMS and returns a read for ph_db_query_each ---- */

/* Up to LIMIT entries of FROM's mailbox that follow FROM in the given direction. */
struct ph_db_read ph_store_email_index_page(const struct ph_index_entry *from, bool is_descending,
                                            size_t limit, struct ph_value params[4]);
/* The entries of THREADS, a ph_list of ids. */
struct ph_db_read ph_store_email_index_threads(const struct ph_uuid *mailbox, struct ph_value threads,
                                               struct ph_value params[2]);
struct ph_index_entries {
    PH_ARRAY(struct ph_index_entry) list;
};
/* Appends the rows of either read to ENTRIES. */
int ph_store_email_index_take(struct ph_rows *rows, const struct ph_uuid *mailbox,
                              struct ph_index_entries *entries, struct ph_error *err) PH_MUST_USE;

enum ph_index_state { PH_INDEX_NO_STATE, PH_INDEX_INCOMPLETE, PH_INDEX_COMPLETE };
struct ph_db_read ph_store_email_index_state(const struct ph_uuid *mailbox, struct ph_value params[1]);
int ph_store_email_index_take_state(struct ph_rows *rows, enum ph_index_state *out_state,
                                    struct ph_error *err) PH_MUST_USE;

/* ---- Writing ---- */

/* Turns on SQLite's triggers for MAILBOX. */
void ph_store_email_index_begin(struct ph_plan *plan, const struct ph_uuid *mailbox);
void ph_store_email_index_set_complete(struct ph_plan *plan, const struct ph_uuid *mailbox, bool is_complete);

void ph_store_email_index_put(struct ph_plan *plan, const struct ph_index_entry *entry);
/* Like ph_store_email_index_put, for an entry that is stored with an unknown thread. */
void ph_store_email_index_set_thread(struct ph_plan *plan, const struct ph_index_entry *entry);
void ph_store_email_index_remove(struct ph_plan *plan, const struct ph_index_entry *entry);
/* Removes an entry that was read by date, unless it has been written again since. */
void ph_store_email_index_remove_seen(struct ph_plan *plan, const struct ph_index_entry *entry);
/* Replaces the removal markers from FIRST to LAST that were written up to UNTIL_US with one range tombstone. Does nothing if a
 * quorum of some datacenter has an entry in that range, and fails if a datacenter does not answer. */
void ph_store_email_index_purge(struct ph_plan *plan, const struct ph_index_entry *first,
                                const struct ph_index_entry *last, uint64_t until_us);
void ph_store_email_index_remove_mailbox(struct ph_plan *plan, const struct ph_uuid *mailbox);

#endif
