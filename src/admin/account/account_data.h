/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Everything that is stored for an account, as account/records.def declares it. A kind that is added there is
 * shown, removed and restored with the account.
 *
 * Every step can be repeated. Threads: any. Blocking: the store.
 */
#ifndef PH_ADMIN_ACCOUNT_DATA_H
#define PH_ADMIN_ACCOUNT_DATA_H

#include "account/ids.h"
#include "account/record_kinds.h"
#include "admin/core/operations.h"

/* A kind of record of an account, or a field of a rule that can name one. */
struct ph_account_member {
    const struct ph_record_kind *kind;
    unsigned part;    /* of a rule: an enum ph_rule_part */
    const char *name; /* in `user show` */
    unsigned events;
    enum ph_record_restore restore;
};

/* Gets the next member, in the order of the table. *AT starts at 0. Returns false at the end. */
bool ph_account_next_member(size_t *at, struct ph_account_member *out_member);

struct ph_account_job {
    const struct ph_admin *admin;
    const struct ph_by *by; /* for the history; may be NULL */
    struct ph_id user;
    struct ph_arena *arena;
    struct ph_error *err;
    bool is_dry_run;
    bool is_everywhere; /* a removal also finds what only another datacenter has yet */
};

/* Adds one member for each kind to OUT. This is also the form in which settings leave a backup. */
int ph_account_show(const struct ph_account_job *job, json_t *out) PH_MUST_USE;
/* Sets *OUT_VALUE to a new reference to the member of one KIND, which has such a member. */
int ph_account_show_kind(const struct ph_account_job *job, int kind, json_t **out_value) PH_MUST_USE;
/* Gives a user who was added again the settings in SHOWN. Credentials, rules and mappings are not restored.
 * The array OUT_SKIPPED gets a text for each setting that is no longer valid. */
int ph_account_restore_settings(const struct ph_account_job *job, const json_t *shown,
                                json_t *out_skipped) PH_MUST_USE;
/* Removes the kinds that end with EVENT. OUT, unless it is NULL, gets those that are lists and were not empty.
 * A lockdown first starts an epoch (auth/credential/valid_after.h), so its removals only tidy up. */
int ph_account_clear(const struct ph_account_job *job, enum ph_account_event event, json_t *out) PH_MUST_USE;
/* Removes one KIND, as a lockdown would. */
int ph_account_clear_kind(const struct ph_account_job *job, int kind) PH_MUST_USE;

/* Removes the whole account, with OUT as in ph_account_clear. The caller has claimed the name (admin/account/name_claim.h).
 * To complete an interrupted removal, the id may have ended. */
int ph_account_remove(const struct ph_account_job *job, json_t *out) PH_MUST_USE;
/* Reports whether the end of ID is on record, and no removal of it is in progress. Does not block. */
bool ph_account_has_ended(const struct ph_admin *admin, struct ph_id id);
/* Deletes what is left under the id of the job, for which that is true. An account that has only lost its address is set aside. */
int ph_account_purge(const struct ph_account_job *job) PH_MUST_USE;
/* Precedes giving ADDRESS to an account; the job's user is not used. If the address was given up, it waits until all servers know, and
 * tries to delete what they still stored for a removed holder. */
int ph_account_prepare_name(const struct ph_account_job *job, struct ph_bytes address) PH_MUST_USE;
/* Learns the changes of the account states that other servers made since the last poll. */
int ph_account_learn_changes(const struct ph_admin *admin, struct ph_error *err) PH_MUST_USE;
/* Waits until every running server has learned of a change of the account states at SINCE_US. */
void ph_account_await_servers(const struct ph_admin *admin, uint64_t since_us);

#endif
