/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Adds what a user or a domain is missing from a backup, unless it was removed or revoked since. It reads the backup's store in this process, and changes the live store
 * only through operations, so that it can belong to a running server. Threads: one. Blocking.
 */
#ifndef PH_ADMIN_RECOVERY_RESTORE_H
#define PH_ADMIN_RECOVERY_RESTORE_H

#include "admin/account/account_inventory.h"

enum ph_restore_event { PH_RESTORE_PROGRESS, PH_RESTORE_WARNING, PH_RESTORE_PROBLEM };

struct ph_restore_options {
    /* One of the two; canonical. */
    const char *user;
    const char *domain;
    const char *into;    /* with a user; may be NULL */
    const char *mailbox; /* the same */
    bool is_dry;
    bool is_forced; /* also into a domain that may have another customer */
    const char *generation;
    uint64_t as_of_us; /* when it began */
    const char *store; /* the identity of the store that it was made of; NULL: unknown */
    const char *spool_directory;
    const struct ph_admin *backup;
    struct ph_admin_peer backup_peer;
    struct ph_admin_peer live;
    void *ctx;
    void (*report)(void *ctx, enum ph_restore_event event, const char *line);
};

/* *OUT_RESULT is a new object, as `restore --json` prints it. What could not be added is in its member "problems". */
int ph_restore_run(const struct ph_restore_options *options, json_t **out_result,
                   struct ph_error *err) PH_MUST_USE;

#endif
