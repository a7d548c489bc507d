/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Releases a copy (migrate/store/migration.h). It first completes the removals that the source had begun, and the renames that a pass
 * has left half written (migrate/store/settle.h).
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
