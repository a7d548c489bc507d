/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Recovers what only a former primary has, or a store that a restore has replaced: mail, queued mail, accounts and settings. Whatever is
 * not in the baseline of the live store (migrate/store/baseline.h) has changed since the two parted. What is recovered joins the
 * baseline, so a run can be repeated, and never overrides a later change.
 *
 * It reads all settings, the list of message ids of every mailbox, and the content of missing messages only. Threads: one. Blocking.
 */
#ifndef PH_ADMIN_RECOVERY_H
#define PH_ADMIN_RECOVERY_H

#include "admin/account/account_inventory.h"
#include "migrate/store/migration.h"

/* What a recovery takes from the old store. Lockdowns and the audit log are always taken. The rest is only reported. */
enum ph_recovery_scope {
    PH_RECOVER_ALL,
    PH_RECOVER_MAIL, /* with the vault, the queue, and the users and domains that the mail needs */
    PH_RECOVER_NOTHING,
};

/* Something that the old store changed after the baseline. */
struct ph_recovery_change {
    const char *kind; /* such as "forward" */
    const char *name; /* may be empty */
    const char *text; /* such as "removed" */
    bool is_kept;     /* the live store has it now, or would after a run that is not dry */
    const char *why;  /* it is not kept although the scope has it; may be NULL */
    bool is_access;   /* it ends or changes access, or is a legal hold */
    /* Both are NULL unless the change places a legal hold. */
    const char *hold_id;
    const char *hold_reason;
};

struct ph_recovery {
    const struct ph_admin *old; /* open in this process */
    struct ph_admin_peer live;
    bool lacks_settings; /* OLD has lost rows of accounts or settings to damage */
    bool is_origin; /* of a restore: OLD had all that the backup has, so its own baseline does not count */
    enum ph_recovery_scope scope;
    bool is_dry; /* the callbacks report what would be done */
    /* Both or neither: the old account USER is the live account INTO. The live store remembers that. */
    const char *user;
    const char *into;
    const char *command; /* the words with which the operator runs this recovery, for advice */
    /* For a series of replaced stores, the newest first; else NULL. Each run skips what the newer stores have
     * accounted for, and adds its own. */
    struct ph_buf *known;
    /* NULL, unless a rollback has dropped OLD: ph_recovery_list of the store that is being replaced. Nothing is then added from OLD.
     * It only ends access that the live store gives and the replaced one did not. */
    const struct ph_buf *present;
    void *ctx;
    void (*user_added)(void *ctx, const char *user, bool is_in_directory);
    void (*mailbox_done)(void *ctx, const char *user, const char *mailbox, uint64_t messages);
    void (*queued)(void *ctx, const char *id);
    void (*change)(void *ctx, const struct ph_recovery_change *change); /* once for each in a run */
    void (*problem)(void *ctx, const char *where, const char *text);
};

/* Records in RESTORED what it has now, so that the rest can be recovered from REPLACED, which may be the same store. */
int ph_recovery_prepare(const struct ph_admin *restored, const struct ph_admin *replaced,
                        struct ph_error *err) PH_MUST_USE;

/* Fills KEYS with the settings and the queued mail of STORE, as far as they can be read. */
void ph_recovery_list(const struct ph_admin *store, struct ph_buf *keys);

/* PH_EINVALID: the old store is not the former primary of the live one. */
int ph_recovery_run(const struct ph_recovery *recovery, struct ph_error *err) PH_MUST_USE;

/* Returns the layers of ADMIN that a migration uses. The spool directory is in ARENA. */
struct ph_migration_store ph_admin_migration_store(const struct ph_admin *admin, struct ph_arena *arena);

#endif
