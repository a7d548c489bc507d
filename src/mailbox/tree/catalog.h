/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which mailboxes an account has, and under which names (docs/adr/0030-mailbox-catalog.md).
 *
 * On Cassandra, a mailbox's own row is the truth about its name and owner. The account's catalog lists the ids of its mailboxes
 * under its id, so two servers never overwrite each other there. mailboxPathV3 is only an index by name. Every listing
 * reads both, and corrects the index from the own rows where they disagree. If two mailboxes share a name, the one in the index
 * keeps it, and the other gets a suffix from its id.
 *
 * A deletion first closes the mailbox, which takes its name away. The mark stays until no write can be in flight any more. If the
 * mailbox has messages then, it reappears.
 *
 * In a keyspace shared with James, the index is the truth and the catalog has only these marks. SQLite needs no catalog.
 * Threads: any. Blocking: the functions that take ERR.
 */
#ifndef PH_MAILBOX_TREE_CATALOG_H
#define PH_MAILBOX_TREE_CATALOG_H

#include "mailbox/mailbox.h"
#include "store/mailbox/path.h"

/* The row lives during the call. A result other than 0 ends the listing and is returned. */
typedef int ph_catalog_visitor(const struct ph_mailbox_row *row, void *ctx);

/* ---- Reading ---- */

/* Lists all mailboxes of USER by name. */
int ph_catalog_list(struct ph_mailboxes *mailboxes, struct ph_id user, ph_catalog_visitor *each, void *ctx,
                    struct ph_error *err) PH_MUST_USE;
/* The same for an account that is being removed, or has just been. It includes the mailboxes that are closed. */
int ph_catalog_list_for_removal(struct ph_mailboxes *mailboxes, struct ph_id user, ph_catalog_visitor *each,
                                void *ctx, struct ph_error *err) PH_MUST_USE;

/* ph_catalog_list as part of a larger round of reads. ph_catalog_begin sets *OUT_COUNT of OUT_READS; pass their rows to
 * ph_catalog_take. ph_catalog_end frees the listing, and returns RESULT unless that is PH_OK. */
enum { PH_CATALOG_READS = 2 };
struct ph_catalog;
struct ph_catalog *ph_catalog_begin(struct ph_mailboxes *mailboxes, struct ph_id user, ph_stmt_id names,
                                    struct ph_db_read out_reads[PH_CATALOG_READS], size_t *out_count);
int ph_catalog_take(struct ph_catalog *catalog, struct ph_rows *rows, size_t index,
                    struct ph_error *err) PH_MUST_USE;
int ph_catalog_end(struct ph_catalog **catalog, int result, ph_catalog_visitor *each, void *ctx,
                   struct ph_error *err) PH_MUST_USE;

/* Corrects the index of USER. The own row of SUSPECT is read in any case; SUSPECT may be NULL. */
int ph_catalog_settle(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_uuid *suspect,
                      struct ph_error *err) PH_MUST_USE;
/* Checks ROW, as the index has it, against its own row. Returns 1 if they differed, and the index was settled. */
int ph_catalog_verify(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                      struct ph_error *err) PH_MUST_USE;

/* PH_EUNAVAILABLE: ROW got its name while a datacenter did not respond. That one may have created the same mailbox for other mail. */
int ph_catalog_check_replicated(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                                struct ph_error *err) PH_MUST_USE;

/* ---- Changing ---- */

struct ph_mailbox_creation {
    int if_exists;         /* 0, or the class with which the plan fails if the name is taken */
    uint32_t uid_validity; /* 0: a new one */
    bool
        is_unconditional; /* on Cassandra, not even profile lwt checks the name: every server writes the same values */
};

/* Adds to PLAN a new mailbox with the user and the name of ROW, and sets the rest of ROW. Servers that do this concurrently
 * choose the same id and the same UIDVALIDITY. */
int ph_catalog_create(struct ph_mailboxes *mailboxes, struct ph_mailbox_row *row,
                      struct ph_mailbox_creation how, struct ph_plan *plan, struct ph_error *err) PH_MUST_USE;
/* The plan fails with PH_ECONFLICT if the new name is taken. Call ph_catalog_settle afterwards. */
void ph_catalog_rename(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *old,
                       const struct ph_mailbox_row *new, struct ph_plan *plan);
/* Adds to PLAN that ROW belongs to the account of its user. The next listing names it. */
void ph_catalog_add(const struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                    struct ph_plan *plan);

/* These four are for Cassandra. Closing takes the names of COUNT mailboxes of one user away, in every datacenter. */
int ph_catalog_close(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *rows, size_t count,
                     bool ends_account, struct ph_error *err) PH_MUST_USE;
int ph_catalog_reopen(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                      struct ph_error *err) PH_MUST_USE;
/* Reports whether the catalog has ROW, and not as closed. False if that cannot be read. Blocks. */
bool ph_catalog_is_open(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row);
/* Call it when the mailboxes have been removed. It schedules the search for messages that were in flight. */
int ph_catalog_closed(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *rows, size_t count,
                      bool ends_account, struct ph_error *err) PH_MUST_USE;

/* ---- For repairs ---- */

struct ph_catalog_owner {
    bool is_removed; /* the id of the account has ended */
    bool is_listed;  /* its catalog has the mailbox */
    bool is_closed;  /* a deletion is in progress */
};

/* Finds what the account in ROW, a mailbox's own row, knows of it. */
int ph_catalog_find_owner(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                          struct ph_catalog_owner *out_owner, struct ph_error *err) PH_MUST_USE;
/* Gives the mailbox ID a name in its own account, if that still exists and is not deleting it. An empty one must be in its catalog. */
int ph_catalog_recover(struct ph_mailboxes *mailboxes, const struct ph_uuid *id,
                       struct ph_error *err) PH_MUST_USE;
/* Does that for every mailbox of the store that the index lacks. */
int ph_catalog_recover_all(struct ph_mailboxes *mailboxes, size_t *out_count,
                           struct ph_error *err) PH_MUST_USE;
/* Returns 1 if the mailbox ID was deleted with its account in the last 60 days, and has no owner now. Otherwise 0, or an error. */
int ph_catalog_was_removed(struct ph_mailboxes *mailboxes, const struct ph_uuid *id,
                           struct ph_error *err) PH_MUST_USE;
/* Returns 1 if the mailbox ID was emptied by a removal, and is the INBOX of an id that is still in use. Otherwise 0, or an error. */
int ph_catalog_is_reused_inbox(struct ph_mailboxes *mailboxes, const struct ph_uuid *id,
                               struct ph_error *err) PH_MUST_USE;
/* Deletes a mailbox of an account that was removed, with its messages. */
int ph_catalog_purge(struct ph_mailboxes *mailboxes, const struct ph_uuid *id,
                     struct ph_error *err) PH_MUST_USE;
/* Returns NAME with the suffix of the mailbox ID, shortened if need be. */
struct ph_bytes ph_catalog_spare_name(struct ph_bytes name, const struct ph_uuid *id, struct ph_arena *arena);

#endif
