/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs Sieve scripts for one user in the environment of a delivery: the user's mailboxes, included scripts and duplicate
 * records. A run changes nothing; the caller executes the actions. Deliveries, `sieve test` and `sieve apply` all use it.
 *
 * Threads: one at a time for each filter. Blocking: reads of the store.
 */
#ifndef PH_DELIVERY_FILTER_H
#define PH_DELIVERY_FILTER_H

#include "base/spool.h"
#include "delivery/filing/folders.h"
#include "delivery/filter/edit.h"
#include "sieve/run.h"

struct ph_filter;

struct ph_filter_message {
    struct ph_spool *spool; /* the whole message, with CRLF line endings */
    uint64_t header_bytes;  /* in the spool, with the empty line */
    struct ph_bytes header; /* what the script sees instead of the spool's header; optional */
    struct ph_bytes sender;
    struct ph_bytes recipient;          /* empty: the user's address */
    struct ph_bytes auth;               /* the authenticated submitter; optional */
    struct ph_bytes helo;               /* optional */
    const struct ph_address *peer;      /* optional */
    const struct ph_spam_verdict *spam; /* NULL: what the configured spam header says */
    bool is_stored;                     /* the message is already in a mailbox */
    bool is_dry_run;                    /* no mailbox is created */
    /* Optional; see struct ph_sieve_callbacks. */
    void (*trace)(void *context, const char *script_name, unsigned line, unsigned depth, const char *text);
    void *trace_context;
    struct ph_sieve_strings other_recipients; /* that lead to the same user */
    int64_t *work_left; /* optional; if it becomes negative, the run fails with PH_EBUSY */
};

/* Valid until the filter's next run or its end. */
struct ph_filter_result {
    const struct ph_sieve_action *actions;
    size_t count;
    const char *error; /* the first runtime error, with script name and line; NULL: none */
};

/* USER is borrowed. A filter may run on any number of messages. */
struct ph_filter *ph_filter_new(struct ph_deliveries *deliveries, struct ph_id user);
void ph_filter_free(struct ph_filter **filter);

/* Runs SCRIPT alone, under NAME. With a NULL SCRIPT, runs what a delivery runs: the administrator's scripts and the user's
 * active one. A runtime error is no failure: the result then has `error` and a keep. Failures are those of the store. */
int ph_filter_run(struct ph_filter *filter, struct ph_sieve_script *script, const char *name,
                  const struct ph_filter_message *message, struct ph_filter_result *out_result,
                  struct ph_error *err) PH_MUST_USE;

/* Reports whether a script of the last run uses variables, so that its errors may quote the message. */
bool ph_filter_has_variables(const struct ph_filter *filter);

/* Finds the mailbox of a PH_SIEVE_FILEINTO action, by its id, special use or name. Unless the run was a dry run, it creates one of
 * the user's own if it is a default mailbox or the action has :create. PH_ENOTFOUND, with a text for the user: there is no such
 * mailbox, the name is invalid, or the user may not file into it. The result is in ARENA. */
int ph_filter_find_mailbox(struct ph_filter *filter, const struct ph_sieve_action *action,
                           struct ph_arena *arena, struct ph_folder_place *out_place,
                           struct ph_error *err) PH_MUST_USE;
/* For a run outside a delivery: returns PH_EDENIED if OWNER, into whose mailbox ACTION files, has changed since the script was stored. */
int ph_filter_check_owner(struct ph_filter *filter, const struct ph_sieve_action *action, struct ph_id owner,
                          struct ph_error *err) PH_MUST_USE;

/* Converts the :flags of a PH_SIEVE_KEEP or PH_SIEVE_FILEINTO action, and adds them to KEPT. Keywords are in ARENA. */
void ph_filter_add_flags(const struct ph_sieve_action *action, struct ph_arena *arena,
                         struct ph_message_kept *kept);

#endif
