/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whoever has the store, as an import sees it (migrate/import.h): the operations "import begin", "put", "look", "sweep" and "subscribe".
 * `posthouse import` asks them of a server; the server asks itself, as a task.
 */
#ifndef PH_ADMIN_ACCOUNT_IMPORT_H
#define PH_ADMIN_ACCOUNT_IMPORT_H

#include "admin/account/account_export.h"
#include "migrate/import.h"

struct ph_account_import {
    const char *user;
    bool is_dry;
    bool wants_verify;
    bool restores; /* see PH_ADOPT_RESTORE */
    bool is_vault; /* begin and put go to the mailbox of that name in the vault */
    /* See PH_ADOPT_AFTER_EXPORT. */
    bool is_after_export;
    ph_admin_ask_function *ask;
    void *ask_ctx;
    char separator; /* the store's; set by ph_account_import_check */
    int64_t number; /* identifies the account; likewise */
};

/* PH_ENOTFOUND: no such user, said before anything is read. */
int ph_account_import_check(struct ph_account_import *import, struct ph_error *err) PH_MUST_USE;
/* Locks the account against other imports on this machine, which would each add what both find missing. Call it after the check.
 * PH_EBUSY: another import runs. Close *OUT_FD to unlock; it is -1 after an error, or if the caller cannot open DATA_DIR. */
int ph_account_import_lock(const struct ph_account_import *import, const char *data_dir, int *out_fd,
                           struct ph_error *err) PH_MUST_USE;
/* IMPORT is borrowed for as long as the target is used. */
struct ph_import_target ph_account_import_target(struct ph_account_import *import);
/* A new reference. */
json_t *ph_account_import_counts(const struct ph_import_counts *counts);

#endif
