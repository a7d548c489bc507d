/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of a store migration share. */
#ifndef PH_MIGRATE_STORE_MIGRATION_PRIVATE_H
#define PH_MIGRATE_STORE_MIGRATION_PRIVATE_H

#include "account/ids.h"
#include "mailbox/replica.h"
#include "migrate/message_sink.h"
#include "migrate/store/migration.h"
#include "migrate/store/protocol.h"
#include "store/message/state.h"

/* ---- Requests: a record of the kind, a number, bytes and keys ---- */

/* The keys are null, or a list for PH_REQUEST_TABLE and PH_REQUEST_MAILBOXES. The source may then leave out the rows of other keys. */
#define PH_REQUEST_TYPES "iibb"
enum ph_request_kind {
    PH_REQUEST_DESCRIPTION, /* one record: PH_DESCRIPTION_TYPES */
    PH_REQUEST_TABLE,       /* the bytes name the table, the number is ph_table_reading.since_ms; a list */
    PH_REQUEST_MAILBOXES,   /* a list: PH_MAILBOX_TYPES */
    PH_REQUEST_SNAPSHOT,    /* the number says "final", the bytes are a mailbox record and a known digest */
    /* 4 and 5 were used by commands that needed a server of their own release. */
    PH_REQUEST_CHANGES = 6, /* see protocol.h */
    PH_REQUEST_CONTENT,     /* the bytes are places; PH_CONTENT_TYPES and content for each */
    PH_REQUEST_DIGESTS,     /* the same without content */
    PH_REQUEST_HOLDERS, /* the bytes are message ids, and the number is a ph_standby_marker_digest or 0; a list: PH_HOLDER_TYPES */
    PH_REQUEST_SHARES, /* the bytes are mailbox ids; for each, a record with its ACL as a list */
    PH_REQUEST_CHECK,  /* continues source_check.h; a record with 1 if the check is complete */
    /* The bytes are a record of an account and the digest of its list. A record with 1 if that is the source's too; otherwise the list follows. */
    PH_REQUEST_ARRIVALS,
};

#define PH_DESCRIPTION_TYPES "biiiii"
enum { PH_IS_IDENTITY, PH_IS_SEPARATOR, PH_IS_NUMBERED, PH_IS_SHARED, PH_IS_UNFINISHED, PH_IS_UID_VALIDITY };

/* A message, a mailbox that has it, and that mailbox's owner if it is known. */
#define PH_HOLDER_TYPES "uut"

/* Id, owner, name and UIDVALIDITY. */
#define PH_MAILBOX_TYPES "utti"

/* The messages and the three tables are lists. If the digest is the known one, the other fields are null. The last one is present
 * if messages are left out because they have no UID yet. */
#define PH_SNAPSHOT_TYPES "biibbbbi"
enum {
    PH_SNAP_DIGEST,
    PH_SNAP_UID_NEXT,
    PH_SNAP_MODSEQ,
    PH_SNAP_MESSAGES,
    PH_SNAP_TABLES,
    PH_SNAP_IS_PARTIAL = 7
};

/* UID and MODSEQ are 0 if the message has none. The stored id differs from the id only for a duplicate that James made. */
#define PH_LISTED_TYPES "uiiittu"
enum {
    PH_LISTED_ID,
    PH_LISTED_UID,
    PH_LISTED_MODSEQ,
    PH_LISTED_FLAGS,
    PH_LISTED_KEYWORDS,
    PH_LISTED_UIDL,
    PH_LISTED_STORED_ID
};

static inline bool ph_listed_has_same_flags(const struct ph_value *one, const struct ph_value *other)
{
    return one[PH_LISTED_FLAGS].i64 == other[PH_LISTED_FLAGS].i64 &&
           ph_bytes_eq(one[PH_LISTED_KEYWORDS].bytes, other[PH_LISTED_KEYWORDS].bytes);
}

/* Without a digest the message is unreadable, which the error says, or was deleted. */
#define PH_CONTENT_TYPES "btiiii"
enum {
    PH_CONTENT_DIGEST,
    PH_CONTENT_ERROR,
    PH_CONTENT_SIZE,
    PH_CONTENT_HEADER_SIZE,
    PH_CONTENT_DATE,
    PH_CONTENT_SAVED
};

static inline struct ph_mailbox_row ph_mailbox_of_record(const struct ph_flat_row *record)
{
    return (struct ph_mailbox_row){record->at[0].uuid, ph_id_stored(record->at[1].bytes), record->at[2].bytes,
                                   (uint32_t)record->at[3].i64};
}

static inline void ph_mailbox_to_record(const struct ph_mailbox_row *row, struct ph_buf *out)
{
    ph_flat_row_put(out, ph_uuid_value(&row->id), ph_text(row->user.text), ph_text(row->name),
                    ph_i64(row->uid_validity));
}

/* ---- migration.c ---- */

struct ph_migration {
    const struct ph_migration_options *options;
    const struct ph_migration_store *target;
    struct ph_replica *replica;
    struct ph_account_states *states; /* the target's; may be NULL */
    struct ph_selection *selection;   /* of selection.h; NULL without one */
    struct ph_migration_counts *counts;
    bool is_final;
    bool source_has_uids;
    bool target_has_uids;
    struct ph_pass *pass;   /* pass.h */
    struct ph_plan *commit; /* while it is set, ph_migration_flush appends to it and applies nothing */
    struct ph_error *err;
};

int ph_migration_ask(struct ph_migration *m, enum ph_request_kind kind, int64_t number, struct ph_bytes bytes,
                     ph_migration_write *write, void *ctx) PH_MUST_USE;
/* Asks for a list. KEYS may be NULL or empty, to ask for all of it. */
int ph_migration_ask_list(struct ph_migration *m, enum ph_request_kind kind, int64_t number,
                          struct ph_bytes bytes, const struct ph_buf *keys, struct ph_buf *out) PH_MUST_USE;
/* Their contexts are a struct ph_buf and a struct ph_spool. */
ph_migration_write ph_migration_write_buf, ph_migration_write_spool;
/* Applies PLAN to the target unless it is empty, resets its arena, and starts it again. */
int ph_migration_flush(struct ph_migration *m, struct ph_plan *plan) PH_MUST_USE;
void ph_migration_report(struct ph_migration *m, const struct ph_mailbox_row *mailbox,
                         const struct ph_uuid *message, const char *text);

/* ---- state.c ---- */

enum ph_migration_state {
    PH_MIGRATION_NONE,
    PH_MIGRATION_COPYING,
    PH_MIGRATION_COMPLETE,
    PH_MIGRATION_SERVED
};

/* A row of taskprogress. That of the store has the identity of the source, and that of a mailbox the digest of its snapshot. */
struct ph_checkpoint {
    enum ph_migration_state state;
    uint8_t digest[PH_DIGEST_BYTES];
};
/* ID is a mailbox or a queued message. NULL means the store. */
int ph_checkpoint_get(struct ph_db *db, const struct ph_uuid *id, struct ph_checkpoint *out_checkpoint,
                      struct ph_error *err) PH_MUST_USE;
void ph_checkpoint_put(struct ph_plan *plan, const struct ph_uuid *id,
                       const struct ph_checkpoint *checkpoint);
/* The state PH_MIGRATION_NONE removes the row. Completing the store drops the baseline of its last release, and
 * serving it drops the checkpoint of the queue. */
int ph_checkpoint_set(struct ph_db *db, const struct ph_uuid *id, const struct ph_checkpoint *checkpoint,
                      struct ph_error *err) PH_MUST_USE;
/* Names the other processes that have a Cassandra keyspace open. */
int ph_migration_processes(struct ph_db *db, char *out_names, size_t size, struct ph_error *err) PH_MUST_USE;

/* ---- tables.c ---- */

struct ph_table_reading {
    const struct ph_migration_store *store;
    int64_t since_ms;              /* rows that expired before this time are left out */
    const struct ph_uuid *mailbox; /* of ph_mailbox_tables */
    struct ph_buf *out;
    struct ph_error *err;
    const struct ph_flat_row *key; /* NULL: the whole table */
};

/* What a table can be read by. */
enum ph_table_key {
    PH_KEY_NONE,
    PH_KEY_DOMAIN,
    PH_KEY_USER,        /* the text of an id */
    PH_KEY_ANNOTATIONS, /* an id, and the first and the last key of its rows */
};

struct ph_table {
    const char *name;
    const char *types;
    unsigned key_count; /* if this is all fields, a changed row is removed and added */
    /* READ replaces SCAN, PUT replaces PUT_STMT, and REMOVE replaces REMOVE_STMT. The digits list the fields that are parameters. */
    ph_stmt_id scan;
    int (*read)(const struct ph_table *table, const struct ph_table_reading *reading);
    /* For one key, READ_KEY replaces READ, and SCAN_KEY replaces SCAN. On SQLite, only annotations have one. */
    enum ph_table_key key;
    bool has_domain_rows; /* `read_key` also takes "@domain" */
    ph_stmt_id scan_key;
    int (*read_key)(const struct ph_table_reading *reading);
    ph_stmt_id put_stmt;
    const char *put_fields;
    int (*put)(struct ph_migration *m, const struct ph_uuid *mailbox, const struct ph_value *row,
               struct ph_plan *plan);
    ph_stmt_id remove_stmt;
    const char *remove_fields;
    void (*remove)(const struct ph_uuid *mailbox, const struct ph_value *row, struct ph_plan *plan);
    bool only_adds;      /* rows that only the target has stay */
    bool is_bookkeeping; /* a store without accounts may have rows */
};

enum { PH_MAILBOX_TABLE_ACL = 0, PH_MAILBOX_TABLE_COUNT = 3, PH_STORE_TABLES_MAX = 32 };
extern const struct ph_table ph_store_tables[];
extern const size_t ph_store_table_count;
extern const struct ph_table ph_mailbox_tables[PH_MAILBOX_TABLE_COUNT];
extern const struct ph_table ph_arrivals_table; /* read by key only */
/* Returns the entry of ph_store_tables, or NULL. */
const struct ph_table *ph_store_table_find(struct ph_bytes name);
bool ph_table_is_audit(const struct ph_table *table);

/* ---- table_sync.c ---- */

int ph_table_read(const struct ph_table *table, const struct ph_table_reading *reading) PH_MUST_USE;
/* Runs the table's scan. KEEP, unless NULL, may change a row, with ARENA for new texts, or return false to leave it out. */
typedef bool ph_table_keep(const void *ctx, struct ph_value *row, struct ph_arena *arena);
int ph_table_scan(const struct ph_table *table, const struct ph_table_reading *reading, ph_table_keep *keep,
                  const void *ctx) PH_MUST_USE;
/* Makes the target's table equal to the list SOURCE, and verifies that unless the writes wait in m->commit. */
int ph_table_sync(struct ph_migration *m, const struct ph_table *table, const struct ph_uuid *mailbox,
                  int64_t since_ms, struct ph_bytes source) PH_MUST_USE;
/* Does so for the rows of one key. */
int ph_table_sync_key(struct ph_migration *m, const struct ph_table *table, const struct ph_flat_row *key,
                      struct ph_bytes source) PH_MUST_USE;
/* Does so for the audit log's records since CHANGED_MS, which it reads from the source. */
int ph_audit_log_copy(struct ph_migration *m, const struct ph_table *table, int64_t changed_ms) PH_MUST_USE;

/* ---- arrivals_sync.c ---- */

int ph_arrivals_answer(const struct ph_migration_store *store, struct ph_bytes request, struct ph_buf *out,
                       struct ph_error *err) PH_MUST_USE;
/* Copies the arrivals of the accounts that own MAILBOXES. */
int ph_arrivals_sync(struct ph_migration *m, const struct ph_mailbox_row *mailboxes,
                     size_t count) PH_MUST_USE;

/* ---- shares.c ---- */

int ph_share_lists_answer(const struct ph_migration_store *store, struct ph_bytes ids, struct ph_buf *out,
                          struct ph_error *err) PH_MUST_USE;

/* ---- annotations.c ---- */

int ph_annotations_read(const struct ph_table *table, const struct ph_table_reading *reading) PH_MUST_USE;
int ph_annotations_put(struct ph_migration *m, const struct ph_uuid *mailbox, const struct ph_value *row,
                       struct ph_plan *plan) PH_MUST_USE;

/* Adds the account states among ROWS to STATES, in memory only. */
void ph_annotations_add_states(const struct ph_flat_rows *rows, struct ph_account_states *states);

/* ---- snapshot.c, content.c: they work on either store ---- */

/* FINDS_UNNAMED: also list INBOXes that have mail but no path row. */
int ph_mailboxes_read(const struct ph_migration_store *store, bool finds_unnamed, struct ph_buf *out,
                      struct ph_error *err) PH_MUST_USE;

/* The same for one user, with the hidden mailboxes, on Cassandra. */
int ph_mailboxes_read_of(const struct ph_migration_store *store, struct ph_id user, struct ph_buf *out,
                         struct ph_error *err) PH_MUST_USE;

enum ph_snapshot_kind {
    PH_SNAPSHOT_LIVE,  /* of a source; messages that have no UID yet are left to a later pass */
    PH_SNAPSHOT_FINAL, /* of a source, as all datacenters have it */
    PH_SNAPSHOT_TARGET,
};
int ph_snapshot_read(const struct ph_migration_store *store, const struct ph_mailbox_row *mailbox,
                     enum ph_snapshot_kind kind, struct ph_bytes known_digest, struct ph_buf *out,
                     struct ph_error *err) PH_MUST_USE;

/* Appends the record of PH_LISTED_TYPES for a message of a local store. */
void ph_listed_put(const struct ph_message_state *state, struct ph_bytes uidl, struct ph_arena *arena,
                   struct ph_buf *out);

enum { PH_CONTENT_BATCH_MAX = 256 };
/* A message that has left its place is read from another mailbox, except for PH_READ_BACK. */
enum ph_content_kind { PH_READ_CONTENT, PH_READ_DIGESTS, PH_READ_BACK };
/* Answers for the first messages of PLACES, and for at least one. */
int ph_content_read(const struct ph_migration_store *store, const struct ph_place *places, size_t count,
                    enum ph_content_kind kind, ph_migration_write *write, void *ctx,
                    struct ph_error *err) PH_MUST_USE;

/* ---- mailbox_sync.c, counters.c, message_copy.c, queue_move.c ---- */

int ph_mailbox_sync(struct ph_migration *m, const struct ph_mailbox_row *mailbox) PH_MUST_USE;
/* Lists a mailbox of the target into ANSWER, which the results borrow. Call ph_flat_rows_fini after an error too. */
int ph_target_list(struct ph_migration *m, const struct ph_mailbox_row *mailbox, struct ph_buf *answer,
                   struct ph_flat_row *out_snapshot, struct ph_flat_rows *out_messages) PH_MUST_USE;
int ph_counters_raise(struct ph_migration *m, const struct ph_uuid *mailbox, uint64_t uid_next,
                      uint64_t modseq) PH_MUST_USE;
/* Adds the same to PLAN, for a local target. */
void ph_counters_put(struct ph_plan *plan, const struct ph_uuid *mailbox, uint64_t uid_next, uint64_t modseq);

/* Messages of PH_LISTED_TYPES. */
struct ph_listed_messages {
    PH_ARRAY(struct ph_flat_row) list;
    PH_ARRAY(const struct ph_mailbox_row *)
    mailboxes; /* of each, if the functions below get NULL for MAILBOX */
};
void ph_listed_messages_fini(struct ph_listed_messages *messages);
int ph_messages_remove(struct ph_migration *m, const struct ph_mailbox_row *mailbox,
                       const struct ph_uuid *ids, size_t count) PH_MUST_USE;
/* Copies and verifies MESSAGES. Adds the ids of those that were deleted, are unreadable, or do not fit into a copy to the list SKIPPED. */
int ph_messages_copy(struct ph_migration *m, const struct ph_mailbox_row *mailbox,
                     const struct ph_listed_messages *messages, struct ph_buf *skipped) PH_MUST_USE;
/* Compares the content of MESSAGES in both stores, and removes the target's copies that differ. */
int ph_messages_verify(struct ph_migration *m, const struct ph_mailbox_row *mailbox,
                       const struct ph_listed_messages *messages) PH_MUST_USE;

int ph_queue_move(struct ph_migration *m) PH_MUST_USE;

/* ---- queue_copy.c ---- */

enum {
    PH_REQUEST_QUEUE = 200,   /* a list: ph_queued_list */
    PH_REQUEST_QUEUE_CONTENT, /* the bytes are ids; ph_queued_read of the first ones, and of at least one */
};
int ph_queue_answer(const struct ph_migration_store *store, int64_t kind, struct ph_bytes bytes,
                    struct ph_buf *out, struct ph_error *err) PH_MUST_USE;
/* Makes the target's queue equal to the source's, except for the time of the next attempt. */
int ph_queue_copy(struct ph_migration *m) PH_MUST_USE;
/* Returns the id of a checkpoint. It is "copying" if the target's queue is a copy, and "complete" if mail has been moved to it. */
struct ph_uuid ph_queue_checkpoint_id(void);

/* ---- release.c ---- */

/* Waits in profile lwt, where servers hide a recent message that follows a gap in the UIDs, and distrust a recent counter. A client would
 * take such a message for expunged. BEGUN_US is monotonic; the source has saved nothing since. */
void ph_migration_await_settled(const struct ph_migration_store *store, uint64_t begun_us);
/* Completes a migration whose target lacks some of the source's data. It is ph_migration_release without holding the queue. */
int ph_migration_complete_partial(const struct ph_migration_store *store, struct ph_error *err) PH_MUST_USE;

#endif
