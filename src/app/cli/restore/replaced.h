/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The last step of a site restore on SQLite: it opens the replaced stores, reports the access that comes back, keeps their
 * revocations and their newer mail, and writes the audit record. Threads: one. Blocking.
 */
#ifndef PH_APP_CLI_RESTORE_REPLACED_H
#define PH_APP_CLI_RESTORE_REPLACED_H

#include "app/cli/cli.h"
#include "app/cli/side_store.h"

struct ph_restore_end {
    const struct ph_cli_call *call;
    const struct ph_config *config;  /* the one in use afterwards; NULL with --to */
    const struct ph_config *present; /* the one from before the restore; may be NULL */
    struct ph_master_key *key;       /* of the generation; may be NULL */
    const char *generation;
    const char *target;
    const char *previous; /* the directory of the store that this run replaces, or NULL */
    bool is_store_only;   /* the history is not restored */
    bool is_resumed;      /* an earlier run may have changed the restored store */
    json_t *report;       /* gets the members for --json */
};

/* Can be repeated after an interruption. *OUT_HAS_PROBLEMS: the store is usable, but something that was asked for is not in it. */
int ph_restore_end(const struct ph_restore_end *end, bool *out_has_problems,
                   struct ph_error *err) PH_MUST_USE;

/* Checks the space and the rights that the restore and ph_restore_end will need. END->previous is the store in the target. */
int ph_restore_check_needs(const struct ph_restore_end *end, struct ph_error *err) PH_MUST_USE;

/* Warns that no replaced store is known, and says so in REPORT. */
void ph_restore_warn_of_unknown_access(json_t *report);
/* Writes the audit record into the open STORE, unless CONFIG, which may be NULL, keeps none. */
void ph_restore_audit(const struct ph_cli_call *call, const struct ph_config *config, const char *generation,
                      bool keeps_revocations, struct ph_channel *store);

/* Waits for other restores and recoveries into DATA_DIR: each adds what it has found missing, so two would add it twice. Returns a
 * descriptor that holds the lock, or -1 for a dry run and for a directory that cannot be opened. */
int ph_restore_lock(const struct ph_cli_call *call, const char *data_dir);
void ph_restore_unlock(const int *lock);

/* Opens GENERATION of the call's backup as a temporary store in DIRECTORY. */
int ph_restore_open_generation(const struct ph_cli_call *call, const struct ph_config *config,
                               const char *generation, const char *directory, struct ph_side_store *store,
                               struct ph_error *err) PH_MUST_USE;

#endif
