/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Opens the data directory of a stopped SQLite store without changing it. The directory may be read-only, and as a crash left it.
 * Threads: one. Blocking.
 */
#ifndef PH_APP_CLI_OLD_STORE_H
#define PH_APP_CLI_OLD_STORE_H

#include "app/cli/side_store.h"

/* Must not move while it is open. */
struct ph_old_store {
    struct ph_side_store side;
    char *temporary;
    int lock;
};

/* CONFIG is borrowed. PH_EBUSY: a process has the store open. Call ph_old_store_close after an error too. */
int ph_old_store_open(struct ph_old_store *store, const struct ph_config *config, const char *directory,
                      struct ph_error *err) PH_MUST_USE;
/* Fails if the temporary files cannot be removed. */
int ph_old_store_close(struct ph_old_store *store, struct ph_error *err) PH_MUST_USE;

#endif
