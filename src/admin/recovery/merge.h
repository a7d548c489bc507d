/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Adds the mail of an account in another store to the live one: what migrate/merge/tally.h finds missing there. It serves every
 * restore and `mirror recover`. The live store can belong to a running server.
 *
 * An added message has a new id and a new UID, and keeps its origin. It goes to the mailbox with the id of its own, whatever that is
 * called now. A run can be repeated, also after an interruption. Threads: one. Blocking; it reads only messages that no origin pairs.
 */
#ifndef PH_ADMIN_RECOVERY_MERGE_H
#define PH_ADMIN_RECOVERY_MERGE_H

#include "admin/account/account_inventory.h"

struct ph_merge_counts {
    uint64_t found;    /* readable in the source */
    uint64_t restored; /* in a dry run: missing */
    uint64_t present;  /* still in the same mailbox */
    uint64_t moved;    /* in another mailbox */
    uint64_t failed;
    uint64_t removed; /* left out because of `keeps_removals` */
};

struct ph_merge {
    const struct ph_admin *source; /* open in this process */
    struct ph_admin_peer live;
    struct ph_id account; /* in the source */
    const char *user;     /* the address in the live store */
    const char *mailbox;  /* only this one; NULL: all */
    bool is_dry;
    bool is_user_missing; /* in a dry run: the live store has no such user */
    bool
        needs_common_mailbox; /* PH_EDENIED if the live account has mailboxes, and none is one of the source */
    bool keeps_removals; /* leaves out what an administrator has removed since (migrate/merge/removed.h) */
    const char *spool_directory;
    /* NULL: the source is older, and mail that was deleted since returns, and leaves the vault. Otherwise the source is newer, and these
     * are the sorted keys of the messages that the live store has had (migrate/store/baseline.h). None of them returns, and the
     * source's vault is merged into the live one. */
    const struct ph_buf *baseline;
    struct ph_buf
        *keys; /* gets the keys that the baseline lacks of what the live store has had; may be NULL */
    void *ctx;
    void (*mailbox_done)(void *ctx, const char *user, const char *name, const struct ph_merge_counts *counts);
    void (*problem)(void *ctx, const char *where, const char *text);
    /* Tests whether a missing message was moved to another account; may be NULL. */
    int (*has_moved)(void *ctx, const struct ph_uuid *id, bool *out_has_moved);
};

/* PH_ENOTFOUND: the user or the mailbox. */
int ph_merge_account(const struct ph_merge *merge, struct ph_error *err) PH_MUST_USE;
/* Counts the messages of the source's account that the baseline lacks. It does not use the live store. */
int ph_merge_count_new(const struct ph_merge *merge, size_t *out_count, struct ph_error *err) PH_MUST_USE;
/* Runs ph_merge_account for each account of the source whose id is current in LIVE, which is open in this process. MERGE names no account.
 * It keeps removals, and leaves out the messages that were moved to another account. */
int ph_merge_site(const struct ph_merge *merge, const struct ph_admin *live,
                  struct ph_error *err) PH_MUST_USE;

#endif
