/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies the messages that a user no longer has from another store, usually a restored backup, into the live store. It uses the
 * export and import operations of both, so the live store can belong to a running server.
 *
 * Each live message accounts for at most one message of the backup with the same content, wherever the user has moved it.
 * Nothing is remembered between runs. Restored messages get new UIDs, because clients have seen the old ones expunged.
 *
 * Threads: one. Blocking: yes; it reads all of the user's mail in both stores.
 */
#ifndef PH_ADMIN_ACCOUNT_RESTORE_H
#define PH_ADMIN_ACCOUNT_RESTORE_H

#include "admin/account/account_inventory.h"

struct ph_account_restore_counts {
    uint64_t found;    /* readable in the backup */
    uint64_t restored; /* in a dry run: missing */
    uint64_t present;  /* still in the same mailbox */
    uint64_t moved;    /* in another mailbox */
    uint64_t failed;
};

struct ph_account_restore {
    const char *user;
    const char *backup_user; /* the address in the backup */
    const char *mailbox;     /* restores only this one; NULL: all */
    bool is_dry;
    bool is_user_missing; /* in a dry run: the live store has no such user */
    const char *spool_directory;
    struct ph_admin_peer backup;
    struct ph_admin_peer live;
    struct ph_buf *keys; /* gets the keys of the restored messages (migrate/store/baseline.h); may be NULL */
    void *ctx;
    void (*mailbox_done)(void *ctx, const char *name, const struct ph_account_restore_counts *counts);
    void (*problem)(void *ctx, const char *where, const char *text);
};

/* PH_ENOTFOUND: the user or the mailbox. */
int ph_account_restore(const struct ph_account_restore *restore, struct ph_error *err) PH_MUST_USE;

/* Adds ROW's user from the store BACKUP to the live store as restore->user, with the password and the settings, unless it exists. KEY is
 * the text of the id that it gets, or empty. SETTINGS gets those of ph_account_show, and *OUT_ANSWER the result of "import user". */
struct ph_user_row;
int ph_account_restore_login(const struct ph_account_restore *restore, const struct ph_admin *backup,
                             const struct ph_user_row *row, const char *key, json_t *settings,
                             json_t **out_answer, struct ph_error *err) PH_MUST_USE;

/* Messages of one mailbox that the caller knows to be missing. */
struct ph_account_restore_part {
    json_t *mailbox;       /* in the backup: name, shown and subscribed, as "export mailboxes" has them */
    json_t *uids;          /* ascending; at least one */
    const char *into;      /* the stored name of the live mailbox, which is created if necessary */
    struct ph_uuid origin; /* the live mailbox takes each UID of one origin only once */
    void (*stored)(void *ctx, uint64_t uid); /* now or earlier */
};

/* Copies only PART, and reads no other mail. */
int ph_account_restore_part(const struct ph_account_restore *restore,
                            const struct ph_account_restore_part *part, struct ph_error *err) PH_MUST_USE;

#endif
