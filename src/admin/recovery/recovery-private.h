/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of a recovery share. */
#ifndef PH_ADMIN_RECOVERY_PRIVATE_H
#define PH_ADMIN_RECOVERY_PRIVATE_H

#include "account/ids.h"
#include "admin/recovery/recovery.h"
#include "migrate/store/baseline.h"
#include "migrate/store/source_info.h"

struct ph_recovery_run {
    const struct ph_recovery *recovery;
    struct ph_migration_store old;
    struct ph_source_info identity;
    /* Sorted keys, as they were when the run began. */
    struct ph_buf common;      /* the baseline of the live store */
    struct ph_buf baseline;    /* the same with recovery->known */
    struct ph_buf own;         /* the baseline of the old store, if it has one */
    const struct ph_buf *base; /* one of the first and the last: what the old store had before its changes */
    bool is_damaged;           /* the old store; it may then have lost any row */
    bool has_absences;         /* what the old store lacks of that, it has removed */
    struct ph_buf recovered;   /* keys that the live store has not recorded yet */
    struct ph_account_states *states; /* of the old store */
    struct ph_id chosen;              /* of recovery->user, in the old store */
    const char *restore; /* identifies the restore that replaced the old store; NULL after a promotion */
    json_t *added;       /* the ids of the users that this run has added, or would, as a set */
    json_t *mapped;      /* the same for the aliases and groups that both stores agree on */
    json_t *named;       /* the same for the users whose address the old store had lost */
    json_t *reported;    /* the changes, as a set */
    const char *advice;  /* the whole text of ERR for the queued message at hand, or NULL */
    struct ph_arena *arena;
    struct ph_error *err;
};

/* Runs a step of admin/operations/mail/recover.h, and takes the reference to ARGUMENTS. CONTENT, OUT and OUT_ANSWER may be NULL. */
int ph_recovery_ask(struct ph_recovery_run *run, json_t *arguments, const struct ph_buf *content,
                    struct ph_buf *out, json_t **out_answer) PH_MUST_USE;
/* Returns RESULT, unless it is damage. That is reported as a problem of WHERE, so that the run continues. */
int ph_recovery_skip_damage(struct ph_recovery_run *run, int result, const char *where) PH_MUST_USE;
/* Passes CHANGE to the callback, unless the run has done so. */
void ph_recovery_report(struct ph_recovery_run *run, const struct ph_recovery_change *change);
/* Moves the recovered keys to the baseline of the live store. */
int ph_recovery_note(struct ph_recovery_run *run) PH_MUST_USE;

/* ---- recovery_accounts.c; texts are in the run's arena ---- */

struct ph_recovery_account {
    const char *old_name;
    const char *user; /* the address in the live store; NULL: the person has no account there */
    struct ph_id id;  /* of USER */
    bool is_removed;  /* by the live store */
    bool is_ended;    /* the old id is not current there */
    bool is_new;      /* this run has added it, or would */
};

/* Finds the live account of the old account ID. */
int ph_recovery_locate(struct ph_recovery_run *run, struct ph_id id,
                       struct ph_recovery_account *out_account) PH_MUST_USE;
/* Gives an address to the users whose address a damaged old store has lost. It writes to that store, which is a temporary copy. */
int ph_recovery_name_users(struct ph_recovery_run *run) PH_MUST_USE;
/* Applies recovery->user and recovery->into. PH_ENOTFOUND: either user. */
int ph_recovery_choose(struct ph_recovery_run *run) PH_MUST_USE;
/* Says why ACCOUNT has no user, and what to do. */
const char *ph_recovery_advice(struct ph_recovery_run *run, const struct ph_recovery_account *account);
/* Returns a copy of a member of OBJECT, or NULL. */
const char *ph_recovery_text(struct ph_recovery_run *run, const json_t *object, const char *name);
/* Reports whether RESULT concerns only one account or message, such as an account whose domain the live store lacks. */
bool ph_recovery_is_local_error(int result);

/* ---- The parts of a run ---- */

int ph_recovery_mail(struct ph_recovery_run *run) PH_MUST_USE;
int ph_recovery_queue(struct ph_recovery_run *run) PH_MUST_USE;
/* Runs ADD_MAIL when the accounts are in place, and then adds the shares of the new mailboxes. */
int ph_recovery_settings(struct ph_recovery_run *run,
                         int (*add_mail)(struct ph_recovery_run *run)) PH_MUST_USE;

#endif
