/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of admin/recovery/restore.h share. Texts are in the run's arena. */
#ifndef PH_ADMIN_RECOVERY_RESTORE_PRIVATE_H
#define PH_ADMIN_RECOVERY_RESTORE_PRIVATE_H

#include "account/ids.h"
#include "admin/account/account_restore.h"
#include "admin/recovery/restore.h"

struct ph_restore {
    const struct ph_restore_options *options;
    bool is_dry;
    const char *domain; /* canonical; NULL with --user */
    const struct ph_admin_peer *live;
    const struct ph_admin_peer *backup_peer;
    const struct ph_admin *backup;
    struct ph_arena arena;
    struct ph_error *err;
    bool is_domain_missing;
    /* The accounts whose login is in place, by their address in the backup: user and key (the live address and id), was_missing and shares. */
    json_t *accounts;
    json_t *local_domains; /* of the live store, as a set */
    json_t *tenures;       /* the answers of the live store, by domain */
    json_t *parties;       /* the cache of ph_restore_follow */
    /* For the output. */
    struct ph_account_restore_counts total;
    json_t *users;
    json_t *restored;
    json_t *skipped;
    json_t *problems;
};

/* ---- restore_report.c ---- */

json_t *ph_restore_text(const char *text);
/* Reports progress. */
void ph_restore_print(struct ph_restore *r, const char *where, const char *text);
void ph_restore_report_added(struct ph_restore *r, const char *where, const char *what);
/* REASON may be NULL. */
void ph_restore_report_skipped(struct ph_restore *r, const char *where, const char *what, const char *reason);
void ph_restore_report_problem(struct ph_restore *r, const char *where, const char *text);
/* Does nothing if TEXT is NULL. */
void ph_restore_warn(struct ph_restore *r, const char *what, const char *text);
void ph_restore_add_counts(struct ph_account_restore_counts *total,
                           const struct ph_account_restore_counts *counts);
json_t *ph_restore_counts_json(const struct ph_account_restore_counts *counts);

/* ---- restore_change.c; ARGUMENTS are taken over ---- */

/* Runs an operation that lists items, and returns them as a new array. */
int ph_restore_list(struct ph_restore *r, const struct ph_admin_peer *store, const char *operation,
                    json_t *arguments, json_t **out_items) PH_MUST_USE;

struct ph_restore_change {
    const char *where;
    const char *what;
    json_t *arguments;
    struct ph_bytes content;
};
/* Both report the outcome, also a failure, and return whether the live store has the setting now. */
bool ph_restore_apply(struct ph_restore *r, const char *operation, const struct ph_restore_change *change);
/* Uses "import setting" (admin/operations/mail/import_setting.h). */
bool ph_restore_import(struct ph_restore *r, const struct ph_restore_change *change);

/* ---- restore_parties.c: the current owners of the backup's addresses ---- */

struct ph_restore_holder {
    const char *user;      /* NULL: the account does not exist */
    const char *key;       /* the text of its id */
    const char *address;   /* of that id, whatever has it; NULL: it has ended */
    const char *due;       /* by "user": the id that the address stands for */
    struct ph_bytes entry; /* the id of its directory entry, if any */
    bool is_suspended;
    bool has_history;    /* by "user": the address has stood for another id */
    bool is_foreign;     /* by "key": an unrelated user has an id with the same text */
    uint64_t lockdown_s; /* the time of its last lockdown; 0: none */
};
/* Asks the live store for an account. BY is "key", or "user" for the present or last holder of a name. */
int ph_restore_locate(struct ph_restore *r, const char *by, const char *value,
                      struct ph_restore_holder *out_holder) PH_MUST_USE;
/* Sets *OUT_NAME to the name that the same person has in the backup, or to nothing. */
int ph_restore_find_in_backup(struct ph_restore *r, const struct ph_restore_holder *holder,
                              struct ph_bytes *out_name) PH_MUST_USE;
/* Replaces *ADDRESS by the one with the name that its domain has got since the backup. */
int ph_restore_follow_domain(struct ph_restore *r, const char **address) PH_MUST_USE;
bool ph_restore_is_in_domain(const struct ph_restore *r, const char *address);

struct ph_restore_party {
    const char *address; /* where the same people are in the live store; NULL: nowhere, or unknown */
    const char *reason;  /* why it must get no mail or rights; NULL: it may */
    bool is_unused;      /* neither store has a user or a mapping there */
};
int ph_restore_follow(struct ph_restore *r, const char *address,
                      struct ph_restore_party *out_party) PH_MUST_USE;
/* The same for a user of the backup, as the owner of forwards and scripts. PH_ENOTFOUND: it has no such user. */
int ph_restore_follow_account(struct ph_restore *r, const char *name,
                              struct ph_restore_party *out) PH_MUST_USE;
/* Compares the mappings of SOURCE in both stores. *OUT_MAPPINGS is a new array, also after an error. Each item has type and
 * target, "to" and "reason" as the target's party says, and "present". */
int ph_restore_compare_mappings(struct ph_restore *r, const char *source, struct ph_restore_party *out_source,
                                json_t **out_mappings) PH_MUST_USE;

/* ---- restore_customer.c ---- */

/* Finds the last rename from or to DOMAIN in the live store. Both results are NULL unless it followed the backup. */
int ph_restore_find_rename(struct ph_restore *r, const char *domain, const char **out_from,
                           const char **out_to) PH_MUST_USE;

/* PH_ECONFLICT, except with --force: DOMAIN has changed hands since the backup, and now has a user whom the backup does not know. */
int ph_restore_check_customer(struct ph_restore *r, const char *domain) PH_MUST_USE;
/* Sets *OUT_REASON if nothing but mail may be added to the domain of ADDRESS, because it has another customer now. --force allows it. */
int ph_restore_check_tenure(struct ph_restore *r, const char *address, const char **out_reason) PH_MUST_USE;
/* Sets *OUT_REASON if a mapping, a rule or a script of ADDRESS must not name OTHER again, because of a change of customer. */
int ph_restore_check_link(struct ph_restore *r, const char *address, const char *other,
                          const char **out_reason) PH_MUST_USE;

/* ---- Accounts, their settings, domains and rules ---- */

static inline struct ph_id ph_restore_backup_id(const struct ph_restore *r, const char *address)
{
    return ph_user_id(r->backup->accounts, ph_bytes_str(address));
}

/* Restores the account that NAME means: with --user as the user typed it, and in a domain as the backup has it. */
int ph_restore_account(struct ph_restore *r, const char *name) PH_MUST_USE;

/* BACKUP_USER is in the run's accounts. */
int ph_restore_auto_reply(struct ph_restore *r, const char *backup_user) PH_MUST_USE;
int ph_restore_special_uses(struct ph_restore *r, const char *backup_user) PH_MUST_USE;
/* Call the first before the account's mail is restored, and the second when all accounts and groups are. */
void ph_restore_survey_shares(struct ph_restore *r, const char *backup_user);
int ph_restore_shares(struct ph_restore *r, const char *backup_user) PH_MUST_USE;

int ph_restore_domain(struct ph_restore *r) PH_MUST_USE;
int ph_restore_rules(struct ph_restore *r) PH_MUST_USE;

#endif
