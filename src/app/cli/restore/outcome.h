/* SPDX-License-Identifier: Apache-2.0 */
/* What a site restore keeps of the replaced stores and what it drops, as lines and as JSON members. Threads: one. */
#ifndef PH_APP_CLI_RESTORE_OUTCOME_H
#define PH_APP_CLI_RESTORE_OUTCOME_H

#include "admin/recovery/recovery.h"
#include "app/cli/restore/lineage.h"

struct ph_restore_outcome {
    const struct ph_restore_end *end;
    enum ph_recovery_scope scope;
    bool is_by_pass;    /* the present recovery only describes what a pass keeps */
    bool lists_changes; /* of the present recovery */
    size_t undone;      /* changes of access */
    json_int_t messages;
    json_int_t returned;
    json_int_t left_out;
    json_t *lists;   /* the arrays of the JSON members, by name */
    json_t *printed; /* a set of lines */
};

void ph_restore_outcome_init(struct ph_restore_outcome *outcome, const struct ph_restore_end *end);
void ph_restore_outcome_fini(struct ph_restore_outcome *outcome);

/* Runs the recovery of STORE into LIVE, and notes what it reports. KNOWN is as in struct ph_recovery. */
int ph_restore_outcome_recover(struct ph_restore_outcome *outcome, const struct ph_replaced_store *store,
                               struct ph_channel *live, struct ph_buf *known,
                               struct ph_error *err) PH_MUST_USE;
/* These note what a recovery does not keep. */
void ph_restore_outcome_moves(struct ph_restore_outcome *outcome, const char *user, size_t moves,
                              size_t folders);
void ph_restore_outcome_flags(struct ph_restore_outcome *outcome);
/* CTX is the outcome. */
void ph_restore_outcome_problem(void *ctx, const char *where, const char *text);
/* Notes mail that was deleted after the backup, and is back. */
void ph_restore_outcome_returned(struct ph_restore_outcome *outcome, const char *user, const char *mailbox,
                                 uint64_t messages);
/* The same for mail that an administrator has removed, and that stays away. */
void ph_restore_outcome_left_out(struct ph_restore_outcome *outcome, const char *user, const char *mailbox,
                                 uint64_t messages);
/* Notes something that the backup has, and that never reached the replaced mirror. */
void ph_restore_outcome_from_backup(struct ph_restore_outcome *outcome, const char *kind, const char *name,
                                    const char *text);
void ph_restore_outcome_removed(struct ph_restore_outcome *outcome, const char *user);

/* Prints the warnings, and adds the members to the report. Returns whether something that was asked for is missing. */
bool ph_restore_outcome_report(struct ph_restore_outcome *outcome, const struct ph_lineage *lineage);

#endif
