/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The last step of a site restore on SQLite: it keeps what the replaced stores know, reports that or what it drops, and writes the
 * audit record. Threads: one. Blocking.
 */
#ifndef PH_APP_CLI_RESTORE_REPLACED_H
#define PH_APP_CLI_RESTORE_REPLACED_H

#include <stdio.h>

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
    bool is_dry;
    bool is_listed; /* a dry run has printed what is dropped */
    unsigned level; /* of the backup, for a replaced store that must be converted too */
    FILE *out;      /* for the lines; may be NULL */
    json_t *report; /* gets the members for --json */
    /* Results. */
    bool has_problems;    /* the store is usable, but something that was asked for is not in it */
    bool has_present_key; /* it opens with the key of the configuration */
};

/* The longest retention period. */
enum { PH_RESTORE_AUDIT_DAYS = 3650 };

/* PH_ECONFLICT: the restore would drop people of the store in END->previous, and is no rollback. It changes nothing. */
int ph_restore_check_people(struct ph_restore_end *end, struct ph_error *err) PH_MUST_USE;

/* The target must be as it was unpacked, unless there is no replaced store. */
int ph_restore_end(struct ph_restore_end *end, struct ph_error *err) PH_MUST_USE;

/* For these two, END->previous is the store in the target. The first reports whether the target has, or has set aside, a store of
 * the backup's site. One that cannot be read counts. The second checks the space and the rights that the restore will need. */
bool ph_restore_finds_site(struct ph_restore_end *end);
int ph_restore_check_needs(const struct ph_restore_end *end, bool is_own_site,
                           struct ph_error *err) PH_MUST_USE;

/* Warns that no replaced store is known, and says so in REPORT. */
void ph_restore_warn_of_unknown_access(json_t *report);
/* Writes the audit record into the open STORE, unless CONFIG, which may be NULL, keeps none. */
void ph_restore_audit(const struct ph_cli_call *call, const struct ph_config *config, const char *generation,
                      bool keeps_revocations, bool keeps_mail, struct ph_channel *store);

/* Waits for other restores and recoveries into DATA_DIR: each adds what it has found missing, so two would add it twice. Returns a
 * descriptor that holds the lock, or -1 for a dry run and for a directory that cannot be opened. */
int ph_restore_lock(const struct ph_cli_call *call, const char *data_dir);
void ph_restore_unlock(const int *lock);

/* Opens GENERATION of the call's backup as a temporary store in DIRECTORY. */
int ph_restore_open_generation(const struct ph_cli_call *call, const struct ph_config *config,
                               const char *generation, const char *directory, struct ph_side_store *store,
                               struct ph_error *err) PH_MUST_USE;

#endif
