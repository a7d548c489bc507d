/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the files of the mailbox layer share.
 */
#ifndef PH_MAILBOX_MAILBOX_PRIVATE_H
#define PH_MAILBOX_MAILBOX_PRIVATE_H

#include <stdatomic.h>

#include "mailbox/acl/rights.h"
#include "mailbox/backend.h"
#include "mailbox/mailbox.h"
#include "mailbox/maildrop/ahead.h"
#include "mailbox/maildrop/listing.h"
#include "mailbox/maildrop/lock.h"
#include "mailbox/maildrop/turns.h"
#include "mailbox/message/copy.h"
#include "mailbox/owner.h"
#include "mailbox/tree/path_cache.h"
#include "mailbox/uid_policy.h"
#include "mailbox/user/vacation.h"

struct ph_account_states;
struct ph_replica;
struct ph_accounts;
struct ph_change_log;
struct ph_counts;
struct ph_defaults;
struct ph_deleter;
struct ph_index_builder;
struct ph_list_cache;
struct ph_run_cache;
struct ph_scripts;
struct ph_text_index;
struct ph_transfer_observer;

struct ph_mailboxes {
    const struct ph_mailbox_backend *_Atomic backend;
    void *backend_state;
    struct ph_mailbox_caps caps;
    struct ph_db *db;
    struct ph_blob_store *blobs;
    struct ph_uuid_gen *ids;
    const struct ph_clock *clock;
    const struct ph_log *log;
    const char *spool_directory;
    struct ph_path_cache *paths;
    struct ph_shares_cache *shares;
    struct ph_uid_policy *_Atomic uids;
    struct ph_replica
        *replica; /* NULL before the first; kept, because a reader may still be in its backend */
    struct ph_maildrop_locks *maildrop_locks;
    struct ph_leases *leases;
    struct ph_name_locks *name_locks; /* NULL: the store has transactions */
    struct ph_turns *deletion_turns;
    struct ph_deleter *deleter;
    struct ph_views *views;
    struct ph_crew *readers;     /* who help to read a large mailbox */
    struct ph_run_cache *rows;   /* NULL: others have the store too */
    struct ph_list_cache *lists; /* the same */
    struct ph_feeds *feeds;
    struct ph_notifier *notifier; /* NULL: there are no other servers to notify */
    struct ph_threads *threads;   /* of JMAP: which message is in which */
    struct ph_index_builder *index_builder;
    struct ph_counts *counts;
    struct ph_quotas *quotas;
    struct ph_vacations *vacations;
    struct ph_scripts *scripts;
    struct ph_text_index *texts;                   /* NULL: there is none */
    struct ph_history *_Atomic history;            /* the same */
    struct ph_defaults *defaults;                  /* NULL: there are no default mailboxes */
    struct ph_transfer_observer *_Atomic observer; /* may be NULL */
    struct ph_account_states *own_account_states;  /* read it with ph_mailboxes_account_states */
    struct ph_accounts *accounts;                  /* set if `own_account_states` is */
    struct ph_change_log *change_log;              /* NULL: the store has none */
    struct ph_node node;
    unsigned news_interval_ms;
    bool shares_with_anyone;
    _Atomic bool has_vault;
    struct ph_removals removals;
    atomic_uint last_uid_validity;
    atomic_uint uid_validity_changes[1024]; /* by a hash of the owner: see ph_uid_validity_changes */
    unsigned vault_quota_percent;
};

/* Finds USER's mailbox NAME (canonical). An INBOX that has no row yet has its id all the same, and *OUT_EXISTS says
 * false; any other is PH_ENOTFOUND. */
int ph_mailbox_find(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes name,
                    struct ph_mailbox_row *out_row, bool *out_exists, struct ph_error *err) PH_MUST_USE;

/* The same, for who is to see what other nodes did: deletions, other names. */
int ph_mailbox_find_now(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes name,
                        struct ph_mailbox_row *out_row, bool *out_exists, struct ph_error *err) PH_MUST_USE;

/* Whether ACCESS may make, or move, a mailbox with USER's NAME (canonical): others need the right to create in the nearest
 * mailbox above it. Returns that mailbox's id. In a shared mailbox, INBOX counts as being above every other name. */
int ph_mailbox_check_parent(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                            struct ph_bytes name, struct ph_uuid *out_parent, bool *out_has_parent,
                            struct ph_error *err) PH_MUST_USE;

/* Derives the id of USER's mailbox NAME from the account's seed (ph_id_seed). */
struct ph_uuid ph_mailbox_derive_id(const struct ph_mailboxes *mailboxes, struct ph_bytes name_space,
                                    struct ph_id user, struct ph_bytes name);
/* Returns PH_EUNAVAILABLE if the account of USER is being removed, or its id is not current. Call it after the mailbox was looked up. */
int ph_mailbox_check_owner(const struct ph_mailboxes *mailboxes, struct ph_id user,
                           struct ph_error *err) PH_MUST_USE;
/* Only the second of these checks. */
int ph_mailbox_check_current(const struct ph_mailboxes *mailboxes, struct ph_id user,
                             struct ph_error *err) PH_MUST_USE;
/* Reports whether the account of USER is known to have been removed. In a keyspace shared with James, none is. */
bool ph_owner_has_ended(const struct ph_mailboxes *mailboxes, struct ph_id user);

/* The caches that ph_mailboxes_forget_user and ph_mailboxes_note_change drop. */
void ph_scripts_forget_cached(struct ph_mailboxes *mailboxes, struct ph_id user);
void ph_scripts_forget_all_cached(struct ph_mailboxes *mailboxes);
void ph_scripts_note_change(struct ph_mailboxes *mailboxes, struct ph_id user);
void ph_vacation_forget_cached(struct ph_mailboxes *mailboxes);

/* The row of a mailbox that is made now. */
void ph_mailbox_row_new(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes name,
                        struct ph_mailbox_row *out_row);

/* Another id for ROW, where that which its name gives is a mailbox's that had this name once and was renamed. */
int ph_mailbox_choose_id(struct ph_mailboxes *mailboxes, struct ph_mailbox_row *row,
                         struct ph_error *err) PH_MUST_USE;

/* Reports whether all servers derive the same UIDVALIDITY for a new mailbox of USER. */
bool ph_mailbox_has_agreed_uid_validity(const struct ph_mailboxes *mailboxes, struct ph_id user);

/* Adds to PLAN that what is written of a mailbox that goes, and of a user who does, goes too: mailbox/tree/uses.h, mailbox/tree/metadata.h. */
int ph_uses_forget_mailbox(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                           struct ph_plan *plan, struct ph_error *err) PH_MUST_USE;
void ph_metadata_forget_mailbox(const struct ph_uuid *mailbox, struct ph_plan *plan);
/* All entries, of all who have some. */
int ph_metadata_copy(struct ph_mailboxes *mailboxes, const struct ph_uuid *from, const struct ph_uuid *to,
                     struct ph_error *err) PH_MUST_USE;

/* Asks messageV3 for what ROW lacks, if it lacks something, and then the other datacenters. PH_ENOTFOUND: the message is gone. */
int ph_message_row_complete(struct ph_mailboxes *mailboxes, struct ph_message_row *row,
                            struct ph_error *err) PH_MUST_USE;

/* The row of one message, complete or not. PH_ENOTFOUND. */
int ph_message_row_get(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                       const struct ph_uuid *id, struct ph_message_row *out_row,
                       struct ph_error *err) PH_MUST_USE;

/* The round that reads the row of a message and, where that can be, its content. It stays where it is; the ids are borrowed. */
struct ph_message_asking {
    struct ph_db_asking round; /* may be given to ph_db_ask; ph_message_open_asked is owed then */
    const struct ph_uuid *mailbox;
    const struct ph_uuid *id;
    struct ph_db_read reads[2];
    struct ph_value params[2][2];
};
void ph_message_asking_init(struct ph_message_asking *asking, struct ph_mailboxes *mailboxes,
                            const struct ph_uuid *mailbox, const struct ph_uuid *id);
/* Takes that round, and opens the content. PH_ENOTFOUND. */
int ph_message_open_asked(struct ph_mailboxes *mailboxes, struct ph_message_asking *asking,
                          enum ph_message_part part, struct ph_message_reader *out_reader,
                          struct ph_error *err) PH_MUST_USE;

/* Opens the content of a message whose row was read. PH_ENOTFOUND: it was deleted since. */
int ph_message_row_open(struct ph_mailboxes *mailboxes, struct ph_message_row *row, enum ph_message_part part,
                        struct ph_message_reader *out_reader, struct ph_error *err) PH_MUST_USE;

/* The same of COUNT messages, side by side: all are open, or none is. */
enum { PH_MESSAGES_AT_ONCE = 8 };
int ph_message_rows_open(struct ph_mailboxes *mailboxes, const struct ph_message_row *const *rows,
                         unsigned count, enum ph_message_part part, struct ph_message_reader *readers,
                         struct ph_error *err) PH_MUST_USE;

/* With transactions, adds to PLAN that MAILBOX, into which it puts messages, has a name when they are there. */
void ph_append_path(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *mailbox,
                    struct ph_plan *plan);
/* ph_mailbox_create for mail that had a mailbox of that name: the name may be any, and nobody gets rights by the parent's list, who may have had none. */
int ph_mailbox_create_again(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                            struct ph_bytes name, struct ph_error *err) PH_MUST_USE;

/* Adds to PLAN what makes the message of SOURCE, which is complete, appear in MAILBOX too, with KEPT. OUT_NUMBERS as in
 * struct ph_append. The new row is later than SOURCE and than REPLACED, a row that MAILBOX has of it (or NULL), whatever the clock says. */
int ph_append_copy(struct ph_mailboxes *mailboxes, const struct ph_message_row *source,
                   const struct ph_message_row *replaced, const struct ph_message_kept *kept,
                   const struct ph_uuid *mailbox, struct ph_numbers *out_numbers, struct ph_plan *plan,
                   struct ph_error *err) PH_MUST_USE;

/* Like ph_append_copy, for a copy with a new message id. ROW has that id and names content that the plan keeps for it. */
int ph_append_duplicate(struct ph_mailboxes *mailboxes, const struct ph_message_row *row,
                        const struct ph_message_kept *kept, const struct ph_uuid *mailbox,
                        struct ph_numbers *out_numbers, struct ph_plan *plan,
                        struct ph_error *err) PH_MUST_USE;

/* What projections may still say of a message that has no row of imapUidTable in MAILBOX. */
void ph_expunge_stale(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, const struct ph_uuid *id,
                      struct ph_plan *plan);

/* Messages that go in one plan: more are a plan for each so many, one behind the other, so that neither memory nor
 * the time for which others wait grows with their number. */
enum { PH_EXPUNGE_CHUNK = 1000 };

/* Whether ACCESS may copy, or move, messages of FROM to TO; and what it may do with TO. */
int ph_message_check_transfer(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                              const struct ph_mailbox *from, const struct ph_mailbox *to, bool is_move,
                              unsigned *out_to_rights, struct ph_error *err) PH_MUST_USE;
/* As ph_message_copy and ph_message_move, with the flags that TO_RIGHTS let somebody set, without asking for others; OUT_NUMBERS
 * (as many as IDS, all 0) says what each has in TO, 0 where it is not there. */
int ph_message_transfer(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from,
                        const struct ph_uuid *ids, size_t count, const struct ph_mailbox *to,
                        unsigned to_rights, bool is_move, struct ph_numbers *out_numbers, size_t *out_count,
                        struct ph_error *err) PH_MUST_USE;

/* That it was done, for the history. */
void ph_message_tell_transfer(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                              const struct ph_mailbox *from, const struct ph_uuid *ids, size_t count,
                              const struct ph_mailbox *to, bool is_move);

/* Like ph_message_set_flags, and also count the messages whose flags changed. KEYS, unless NULL, names the exact row of each id: a
 * message that left the mailbox and came back has another key, and is not changed. */
int ph_message_change_flags(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                            const struct ph_mailbox *mailbox, const struct ph_uuid *ids, const uint64_t *keys,
                            size_t count, enum ph_flags_how how, unsigned flags, struct ph_bytes keywords,
                            size_t *out_found, size_t *out_changed, struct ph_error *err) PH_MUST_USE;

#endif
