/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mailboxes: what every protocol uses, and the one place that says who may do what.
 *
 * A mailbox belongs to a user and has a name ("INBOX" in any case, stored as INBOX). Its id is computed from the
 * two where this server makes it. A message has an id (TimeUUID) in every mailbox that holds it, and a UID only once the UID policy
 * has given one.
 * Threads: any. Blocking: reads of the store.
 */
#ifndef PH_MAILBOX_MAILBOX_H
#define PH_MAILBOX_MAILBOX_H

#include "base/id.h"
#include "blob/blob.h"
#include "mailbox/caps.h"
#include "net/address.h"
#include "store/message/row.h"

struct ph_mailboxes;

/* Where UIDs and MODSEQs come from: mailbox/uid_policy.h. */
enum ph_uids {
    PH_UIDS_OWNER,  /* counted by this process, which alone has the store */
    PH_UIDS_RANDOM, /* none; where the store is deferred they are given later: mailbox/deferred/allot.h */
    PH_UIDS_LWT,    /* compare and set */
};

/* How much mail an account may have where nothing else is set for it: mailbox/user/quota.h. */
enum { PH_QUOTA_WARNINGS_MAX = 8 };
struct ph_quota_options {
    uint64_t messages_max;                    /* 0: no limit */
    uint64_t octets_max;                      /* 0: no limit */
    unsigned warnings[PH_QUOTA_WARNINGS_MAX]; /* percent, ascending */
    unsigned warning_count;
};

struct ph_mailboxes_options {
    struct ph_db *db;
    struct ph_blob_store *blobs;
    struct ph_uuid_gen *ids;
    const struct ph_clock *clock;
    const struct ph_log *log;
    const struct ph_rand *rand;  /* NULL: the system's */
    const char *spool_directory; /* borrowed; for large messages whose content a copy duplicates */
    enum ph_uids uids;
    /* Only of a store that several nodes share and no James: store/cluster/pop3_floor.h. */
    bool keeps_floors;
    bool lists_by_uid;     /* see mailbox/caps.h; only for a keyspace shared with James, with PH_UIDS_LWT */
    unsigned floor_age_ms; /* 0: the default */
    unsigned floor_deletions; /* 0: the default */
    struct ph_quota_options quota;
    size_t row_cache_bytes; /* mailbox/view/kept_rows.h; 0: none are kept */
    /* Of a store that is local: the file of the index of texts (mailbox/fts/text_index.h); NULL: there is none. */
    const char *text_index_path;
    unsigned text_index_percent; /* of one processor; 0: all of it */
    /* Where other nodes have the store too: how long their changes may take to be seen. 0: ten seconds. */
    unsigned news_interval_ms;
    bool shares_with_anyone;      /* whoever has the mailbox may: see mailbox/acl/acl.h */
    struct ph_history *history;   /* mailbox/history.h; NULL: none is kept */
    bool has_vault;               /* mailbox/message/vault.h */
    unsigned vault_quota_percent; /* 0: a vault has no size limit */
};

int ph_mailboxes_new(const struct ph_mailboxes_options *options, struct ph_mailboxes **out_mailboxes,
                     struct ph_error *err) PH_MUST_USE;
void ph_mailboxes_free(struct ph_mailboxes **mailboxes);

struct ph_auth;
/* Where other nodes have the store too: whoever logs in has his INBOX found beside the row of the user. */
void ph_mailboxes_attend_logins(struct ph_mailboxes *mailboxes, struct ph_auth *auth);

/* Through which connection, for the history (mailbox/history.h). What it points at lives as long as the session. */
struct ph_by {
    const char *protocol;
    uint64_t session; /* as the log has it; 0: none */
    const struct ph_address *peer;
    const char *credential; /* of the user's login (auth/access.h); NULL: none */
    /* Of a message that is being delivered; each may be NULL. */
    const char *trace;      /* the id that all its copies, forwards and reports share */
    const char *message_id; /* its Message-ID field */
    const char *to;         /* the envelope recipient that the event is about */
    const char *from;       /* the address in its From field, unless that is the envelope sender */
    const char *submitter;  /* the address of the user whose device PEER is */
};

/* On whose behalf something is done. Every entry point takes one; PH_EDENIED where it may not. */
struct ph_access {
    struct ph_id user;      /* the authenticated user */
    bool is_administrator;  /* the command line, delivery */
    const struct ph_by *by; /* NULL: the server itself, or its administrator */
    bool is_copy;           /* a restore or an import, which approves nothing (account/epoch.h) */
};

struct ph_mailbox {
    struct ph_uuid id;
    struct ph_id user;    /* whose it is */
    struct ph_bytes name; /* both the arena's that it was opened with */
    uint32_t uid_validity;
};

/* PH_ENOTFOUND. INBOX of any user is found as if it existed. */
int ph_mailbox_open(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                    struct ph_bytes name, struct ph_arena *arena, struct ph_mailbox *out_mailbox,
                    struct ph_error *err) PH_MUST_USE;
/* PH_ECONFLICT where it exists, PH_EINVALID for a name that breaks the rules (empty, control characters, longer than 255 octets, not UTF-8, empty levels). */
int ph_mailbox_create(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                      struct ph_bytes name, struct ph_error *err) PH_MUST_USE;
/* With all messages in it. PH_ENOTFOUND. INBOX can only be emptied, not deleted: PH_EDENIED. Of two names that a race has left a mailbox
 * only this one goes, and no message. PH_EUNAVAILABLE also where one datacenter does not answer. */
int ph_mailbox_delete(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                      struct ph_bytes name, struct ph_error *err) PH_MUST_USE;
/* The same of one without messages; PH_ECONFLICT where it has some. */
int ph_mailbox_delete_empty(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                            struct ph_bytes name, struct ph_error *err) PH_MUST_USE;
/* Calls EACH for every mailbox of USER, INBOX first; stops with its result where that is not 0. */
int ph_mailbox_list(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                    int (*each)(const struct ph_mailbox *mailbox, void *ctx), void *ctx,
                    struct ph_error *err) PH_MUST_USE;
/* All mailboxes of a user who is removed. admin/account/account_data.h removes the other data. */
int ph_mailbox_delete_all(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                          struct ph_error *err) PH_MUST_USE;

/* ---- Messages ---- */

/* What a message is given in a mailbox. */
struct ph_numbers {
    uint64_t uid; /* 0: none yet */
    uint64_t modseq;
};

enum ph_quota_how {
    PH_QUOTA_KEEP,  /* what does not fit is refused: PH_EOVERQUOTA */
    PH_QUOTA_LAST,  /* the same, but that one message may pass the limit */
    PH_QUOTA_PASS,  /* it comes in whatever the limit is, and counts */
    PH_QUOTA_TAKEN, /* of a message to add: the caller has taken room for it (ph_quota_take) */
};

struct ph_james_properties;

/* A message to add: content already put as blobs in the same plan. */
struct ph_append {
    struct ph_uuid message_id;
    struct ph_blob_id header_blob;
    struct ph_blob_id body_blob;
    uint64_t header_bytes; /* bodyStartOctet */
    uint64_t total_bytes;  /* fullContentOctets */
    int64_t internal_date_ms;
    struct ph_bytes envelope; /* as ph_summary_finish gives them (mime/summary.h); copied into the plan */
    struct ph_bytes bodystructure;
    struct ph_bytes preview;                      /* ph_append_add_preview; ptr NULL: it was not made */
    const struct ph_james_properties *properties; /* from mailbox/message/properties.h */
    bool has_summary; /* they were made; ptr NULL then means that the column would be too large */
    bool
        has_message_row; /* what is written once for a message, and not for each mailbox, stands in this plan already */
    bool create_mailbox; /* where it does not exist; INBOX always is made */
    enum ph_quota_how quota;
    bool has_sender; /* of a delivery, for the history; may be empty */
    struct ph_bytes sender;
    const struct ph_append_origin *origin; /* NULL: a delivery */
    struct ph_numbers *out_numbers; /* NULL, or filled in by the plan before its completion is called */
};

/* What a message keeps that comes from another server (see mailbox/tree/adopt.h for the UIDs). */
struct ph_append_origin {
    struct ph_message_kept kept; /* a UIDL that another message of the mailbox has is not taken */
    int64_t save_date_ms;        /* 0: now */
    uint64_t uid;                /* 0: the next */
    uint64_t uid_limit;
};

struct ph_part;
/* Fills APPEND's preview, ARENA's, from CONTENT, which has the message's body from BODY_OFFSET on. ROOT: of ph_summary_tree; NULL: it has
 * none. */
void ph_append_add_preview(struct ph_append *append, const struct ph_part *root, struct ph_spool *content,
                           uint64_t body_offset, struct ph_arena *arena);
/* Adds to PLAN what makes the message appear in USER's mailbox NAME; PH_ENOTFOUND where that does not exist and is
 * not to be made, PH_EOVERQUOTA where the account is full: a plan that is then not submitted goes to ph_quota_give_back. Nothing is visible before the plan is done. A mailbox other than INBOX that is deleted meanwhile
 * stands again with this message in it: what was acknowledged is not lost. */
int ph_mailbox_append(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                      struct ph_bytes name, const struct ph_append *message, struct ph_plan *plan,
                      struct ph_error *err) PH_MUST_USE;

/* One message's metadata, as the rows say; absent columns are absent. */
struct ph_message {
    struct ph_uuid id;
    uint64_t uid;
    bool has_uid;
    uint64_t size; /* fullContentOctets */
    int64_t internal_date_ms;
    struct ph_blob_id header_blob;
    struct ph_blob_id body_blob;
    uint64_t header_bytes;
};

int ph_message_get(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                   const struct ph_mailbox *mailbox, const struct ph_uuid *id, struct ph_message *out_message,
                   struct ph_error *err) PH_MUST_USE;
/* Where a message that is there is missing, so that some protocol does not show it: "pop3metadata" (POP3), "messageIdTable" (IMAP), or NULL. */
int ph_message_find_gap(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                        const struct ph_uuid *id, const char **out_table, struct ph_error *err) PH_MUST_USE;
/* Every message of a mailbox in message id order. */
int ph_message_list(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                    const struct ph_mailbox *mailbox,
                    int (*each)(const struct ph_message *message, void *ctx), void *ctx,
                    struct ph_error *err) PH_MUST_USE;

/* Reading header and body as one run of octets. Every reader that was opened, or was to be, is closed. */
struct ph_message_reader {
    struct ph_blob_reader header;
    struct ph_blob_reader body;
    uint64_t size;
};
/* What will be read at least: a store that is far away fetches that much of it at once. */
enum ph_message_part { PH_MESSAGE_WHOLE, PH_MESSAGE_HEADER };
int ph_message_open(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                    const struct ph_mailbox *mailbox, const struct ph_uuid *id,
                    struct ph_message_reader *out_reader, struct ph_error *err) PH_MUST_USE;
void ph_message_close(struct ph_message_reader *reader);
/* The next read begins at OFFSET of the whole. */
void ph_message_seek(struct ph_message_reader *reader, uint64_t offset);
/* ph_blob_look, of both. */
int ph_message_look(struct ph_mailboxes *mailboxes, struct ph_message_reader *reader,
                    struct ph_error *err) PH_MUST_USE;
/* Appends up to about MAX octets to OUT; appends nothing at the end. */
int ph_message_read(struct ph_mailboxes *mailboxes, struct ph_message_reader *reader, size_t max,
                    struct ph_buf *out, struct ph_error *err) PH_MUST_USE;

/* Adds to PLAN what takes these messages out of the mailbox, with their content where no other mailbox holds it. Ids that are not (any more) there are passed over; *OUT_FOUND counts the others. */
int ph_message_expunge(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                       const struct ph_mailbox *mailbox, const struct ph_uuid *ids, size_t count,
                       struct ph_plan *plan, size_t *out_found, struct ph_error *err) PH_MUST_USE;

/* To be called every few seconds: begins what was put off for its time (mailbox/cluster/floor.h). Never blocks. */
void ph_mailboxes_tick(struct ph_mailboxes *mailboxes);
/* Waits until every floor that deletions gave reason to raise has been looked at: for tests. */
void ph_mailboxes_settle(struct ph_mailboxes *mailboxes);

/* Whether maildrops are listed from a floor on: store/cluster/pop3_floor.h. */
bool ph_mailboxes_keep_floors(const struct ph_mailboxes *mailboxes);
struct ph_db *ph_mailboxes_db(struct ph_mailboxes *mailboxes);
/* Returns NULL if there are no accounts, and in the thread that writes a replica (mailbox/replica.h). */
struct ph_account_states *ph_mailboxes_account_states(const struct ph_mailboxes *mailboxes);
/* Makes message ids. */
struct ph_uuid_gen *ph_mailboxes_ids(struct ph_mailboxes *mailboxes);

#endif
