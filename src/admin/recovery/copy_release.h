/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Releases a copy (migrate/store/migration.h) so that each person has one account in it.
 *
 * It first completes the renames and removals that the source had begun. If a pass has left accounts half written
 * (migrate/store/settle.h), it completes a plain rename, and locks down the accounts whose settings may be another person's.
 * Threads: one. Blocking: the store.
 */
#ifndef PH_ADMIN_RECOVERY_COPY_RELEASE_H
#define PH_ADMIN_RECOVERY_COPY_RELEASE_H

#include "admin/core/operations.h"

struct ph_copy_release {
    bool is_for_cluster;                       /* see ph_migration_release_for_cluster */
    void (*warn)(void *ctx, const char *text); /* gets each change of an account */
    void *ctx;
};

/* It can be repeated after an interruption. PH_ENOTFOUND: the store is no unreleased copy. */
int ph_copy_release(const struct ph_admin *admin, const struct ph_copy_release *options,
                    struct ph_error *err) PH_MUST_USE;

#endif
