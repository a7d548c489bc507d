/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The target's side of a pass: the steps that rounds.c combines, and what they pass to each other.
 *
 * No step removes a message that may have moved. It adds it to ph_pass.removals, which are applied last.
 */
#ifndef PH_MIGRATE_STORE_PASS_H
#define PH_MIGRATE_STORE_PASS_H

#include "account/account_state.h"
#include "mailbox/hidden.h"
#include "migrate/store/migration-private.h"
#include "migrate/store/standby.h"

/* What the target remembers between passes. */
struct ph_position {
    struct ph_buf source; /* only the source can read it */
    struct ph_buf restored;
    struct ph_buf retries;                /* an array of places */
    uint8_t fingerprint[PH_DIGEST_BYTES]; /* of the versions and the selection */
    int64_t compared_ms;                  /* when the last full comparison began; 0: one is due */
    uint64_t mailbox_count;
    int64_t serial; /* the highest PH_CHANGES_SERIAL that the source has sent */
    bool exists;
    bool is_unfinished;   /* messages may be unverified, and mailboxes may await their removal */
    struct ph_buf stored; /* the row as the target has it */
};

struct ph_pass {
    struct ph_position position;
    struct ph_arena arena;
    /* The source's mailboxes, sorted by id, if this pass has read them. */
    bool has_names;
    struct ph_buf names_list;
    PH_ARRAY(struct ph_mailbox_row) names;
    PH_ARRAY(struct ph_mailbox_row) surplus; /* the mailboxes that only the target has */
    struct ph_places removals;
    struct ph_places retries; /* for the next pass */
    struct ph_places changed; /* mailboxes */
    struct ph_value
        tables[PH_STORE_TABLES_MAX]; /* as in PH_CHANGED_TABLE_TYPES, by the index in ph_store_tables */
    struct ph_standby_stop stop;     /* as the target has it */
    struct ph_error no_space;        /* why a copy adds no more mail in this pass */
    bool verifies_all;
    bool has_gap; /* the round may have missed a message */
    uint64_t wrong_copies;
};

/* ---- position.c ---- */

int ph_position_load(struct ph_migration *m) PH_MUST_USE;
/* Adds the row to PLAN if it has changed. */
void ph_position_put(struct ph_migration *m, struct ph_plan *plan);
int ph_position_save(struct ph_migration *m) PH_MUST_USE;
/* Makes the next pass into DB compare everything, and accept only a source whose PH_RESTORED_MARKER is RESTORED. */
int ph_position_reset(struct ph_db *db, struct ph_bytes restored, struct ph_error *err) PH_MUST_USE;
void ph_position_fini(struct ph_position *position);
/* Has the next pass look at PLACE again. Returns false if it was noted already. */
bool ph_pass_retry(struct ph_migration *m, const struct ph_place *place);

/* ---- accounts.c ---- */

struct ph_accounts_request {
    const struct ph_flat_rows *deltas; /* the mailboxes that have changed; NULL: compare everything */
    bool reads_names;                  /* the step also sets it */
};
/* Copies the tables that ph_pass.tables names, except for the audit log, together with the mailboxes and ACLs that REQUEST names. */
int ph_accounts_sync(struct ph_migration *m, struct ph_accounts_request *request) PH_MUST_USE;

/* ---- shares.c ---- */

struct ph_share_list {
    struct ph_mailbox_row mailbox;
    struct ph_bytes entries; /* the pass's */
    bool is_known;
};
struct ph_share_lists {
    PH_ARRAY(struct ph_share_list) list;
};
/* Reads the ACLs that DELTAS may have changed. READS_ALL adds those that the target has, or without DELTAS all. */
int ph_share_lists_read(struct ph_migration *m, const struct ph_flat_rows *deltas, bool reads_all,
                        struct ph_share_lists *lists) PH_MUST_USE;
/* Also removes the ACLs of the surplus mailboxes. */
int ph_share_lists_write(struct ph_migration *m, const struct ph_share_lists *lists) PH_MUST_USE;

/* ---- names.c ---- */

/* These three give the target the source's mailboxes, with their owners and names. The second deletes those that were created again. */
int ph_names_read(struct ph_migration *m) PH_MUST_USE;
int ph_names_evict(struct ph_migration *m) PH_MUST_USE;
int ph_names_write(struct ph_migration *m) PH_MUST_USE;
/* Finds a mailbox that both stores have. Texts are the pass's. PH_ENOTFOUND sets no error. */
int ph_names_find(struct ph_migration *m, const struct ph_uuid *id,
                  struct ph_mailbox_row *out_row) PH_MUST_USE;
/* Returns the name of a mailbox that waits for its removal. If the copy is released first, its mail goes to the mailbox DESTINATION. */
struct ph_bytes ph_names_temporary(const struct ph_uuid *id, const struct ph_uuid *destination,
                                   struct ph_arena *arena);
bool ph_names_is_temporary(const struct ph_mailbox_row *row, struct ph_uuid *out_destination);

/* ---- delta.c ---- */

/* Applies a list of PH_DELTA_TYPES. *IS_EXACT: no mailbox is compared in place of its messages. With false, all are. */
int ph_deltas_apply(struct ph_migration *m, const struct ph_flat_rows *deltas, bool verifies_present,
                    bool *out_has_ignored, bool *is_exact) PH_MUST_USE;

/* ---- removals.c ---- */

/* Appends the messages of one of the target's mailboxes to OUT. Needs no pass. */
int ph_target_places(struct ph_migration *m, const struct ph_mailbox_row *mailbox,
                     struct ph_places *out) PH_MUST_USE;
/* These two keep a moved message from being in two mailboxes at any commit. The target is about to add messages at up to
 * PH_CONTENT_BATCH_MAX places ADDED, and has COPIES of them elsewhere. The first keeps in COPIES those that the source has moved away. It
 * sets OUT_IS_OUTDATED for each message that the source has moved back since. The second adds their removal to the plan that adds. */
int ph_removals_find_moves(struct ph_migration *m, const struct ph_place *added, size_t count,
                           struct ph_places *copies, bool *out_is_outdated) PH_MUST_USE;
int ph_removals_plan_moves(struct ph_migration *m, const struct ph_places *copies,
                           struct ph_plan *plan) PH_MUST_USE;
/* Removes messages now, because their id or UID is needed. A last copy is kept in a temporary mailbox. */
int ph_messages_evict(struct ph_migration *m, const struct ph_mailbox_row *mailbox, const struct ph_uuid *ids,
                      size_t count) PH_MUST_USE;
/* Evicts all messages of MAILBOX, and deletes it. */
int ph_mailbox_evict(struct ph_migration *m, const struct ph_mailbox_row *mailbox) PH_MUST_USE;
/* Applies the removals that the source confirms, and deletes the surplus mailboxes that this empties. */
int ph_removals_apply(struct ph_migration *m) PH_MUST_USE;

/* ---- rounds.c ---- */

/* Brings the target up to date. The queue is left to the caller, unless the target is a copy. Sets counts->current_us. */
int ph_rounds_run(struct ph_migration *m) PH_MUST_USE;

/* ---- migration.c ---- */

/* Checks that the target may follow the source, and marks it as a copy. *OUT_WAS_COPYING: it was marked before. */
int ph_migration_begin(struct ph_migration *m, const struct ph_source_changes *changes,
                       bool *out_was_copying) PH_MUST_USE;

#endif
