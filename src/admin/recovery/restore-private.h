/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of admin/recovery/restore.h share. The run owns all texts and JSON values that these functions return. */
#ifndef PH_ADMIN_RECOVERY_RESTORE_PRIVATE_H
#define PH_ADMIN_RECOVERY_RESTORE_PRIVATE_H

#include "admin/account/rule_types.h"
#include "admin/recovery/merge.h"
#include "admin/recovery/restore.h"
#include "base/array.h"
#include "base/json.h"
#include "base/local.h"

struct ph_restore_account {
    const char *backup_user;
    const char *user; /* in the live store */
    struct ph_id id;  /* in the backup */
    bool is_missing;
    bool is_copy;     /* only the mail goes into another person's account */
    json_t *settings; /* of the backup, as `user show` has them */
    const json_t *
        last; /* of a missing account that was removed after the backup (admin/account/last_state.h); may be NULL */
    json_t *result; /* its entry in the output */
};

struct ph_restore {
    const struct ph_restore_options *options;
    const struct ph_admin *backup;
    const char *domain;       /* NULL with --user */
    const char *returning[2]; /* as in struct ph_offer, and the last name of a renamed domain or NULL */
    struct ph_arena arena;
    struct ph_error *err;
    bool is_foreign; /* the backup is of another site */
    bool is_domain_missing;
    PH_ARRAY(struct ph_restore_account) accounts;
    PH_ARRAY(struct ph_restore_party *) parties;
    unsigned depth; /* of the aliases that are being followed */
    json_t *cache;  /* the index of each party by its address in the backup, and the answers for domains */
    json_t *owned;
    json_t *result;
};

/* A name of the backup in the live store. */
struct ph_restore_party {
    const char *address;           /* where the same people are; the backup's name if they are nowhere */
    const char *key;               /* the id that they have or will get; NULL: none */
    const char *reason;            /* why they must get no mail or rights; NULL: they may */
    const char *owner_reason;      /* why an account must not get its forwards and scripts back */
    const char *other_targets;     /* why it must get no target */
    json_t *targets;               /* the set of "TYPE TARGET" of its live mappings; NULL: not read */
    struct ph_restore_party *base; /* of a subaddress */
    bool is_gone;
    bool is_unused; /* neither store has a user or a mapping there */
    bool is_empty;  /* an alias or a group that has no target yet */
    bool gets_target;
    bool has_poster;
    bool was_missing; /* an account that this run adds */
};

/* A user, mapping, rule, share or key of the backup. */
struct ph_restore_item {
    int kind;                         /* of account/records.def */
    const char *names[PH_RULE_PARTS]; /* as in struct ph_offer, but those of the backup */
    const char *live[PH_RULE_PARTS];  /* those of the live store; NULL: the same */
    const char *command;              /* that adds it; NULL: the comparison knows it */
    const char *reason;               /* why it is not restored; NULL: it is */
};

/* ---- restore.c; ARGUMENTS are taken over ---- */

json_t *ph_restore_own(struct ph_restore *r, json_t *value);
#define ph_restore_text(r, ...) ph_arena_printf(&(r)->arena, __VA_ARGS__)
/* *OUT_ANSWER is the result of the operation, with its items in the member "items". */
int ph_restore_ask_store(struct ph_restore *r, const struct ph_admin_peer *store, const char *operation,
                         json_t *arguments, struct ph_bytes content, json_t **out_answer) PH_MUST_USE;
/* The same for the live store. */
int ph_restore_ask(struct ph_restore *r, const char *operation, json_t *arguments,
                   json_t **out_answer) PH_MUST_USE;
/* Asks "user locate" (admin/operations/mail/import_setting.h) with one argument. */
int ph_restore_locate(struct ph_restore *r, const char *by, const char *value,
                      json_t **out_answer) PH_MUST_USE;

/* A problem is also added to the result. TEXT may be NULL. */
void ph_restore_report(struct ph_restore *r, enum ph_restore_event event, const char *where,
                       const char *text);
/* REASON may be NULL. */
void ph_restore_skip(struct ph_restore *r, const char *where, const char *what, const char *reason);

/* Gives ITEM a reason if it was removed after the backup (admin/account/removals.h), unless it has one. */
int ph_restore_compare(struct ph_restore *r, struct ph_restore_item *item) PH_MUST_USE;

struct ph_restore_change {
    const char *where;
    const char *what;
    json_t *arguments;
    struct ph_bytes content;
};
/* Both report the outcome, also a failure, after which the restore continues. The first returns whether it has succeeded;
 * without an OPERATION it only reports. */
bool ph_restore_apply(struct ph_restore *r, const char *operation, struct ph_restore_change change);
/* Uses "import setting". If the setting is missing, ITEM is compared first; it may be NULL. */
void ph_restore_import(struct ph_restore *r, struct ph_restore_item *item, struct ph_restore_change change);

/* ---- restore_parties.c ---- */

/* Returns what follows the last "@" of NAME, or NAME itself. */
const char *ph_restore_domain_of(const char *name);
bool ph_restore_is_in_domain(const struct ph_restore *r, const char *name);
/* HOLDER is an answer of "user locate". */
bool ph_restore_is_user_at(const json_t *holder, const char *address);
/* Asks "user locate" for the domain of NAME. "has_changed_hands" also covers the domain's own tenure. */
int ph_restore_locate_domain(struct ph_restore *r, const char *name, json_t **out_answer) PH_MUST_USE;
/* Asks "user locate" for the backup's user NAME, whose state is the member "backup". PH_ENOTFOUND: the backup has no such user. */
int ph_restore_locate_user(struct ph_restore *r, const char *name, json_t **out_answer) PH_MUST_USE;
/* Replaces *ADDRESS by the one with the name that its domain has got since the backup. */
int ph_restore_follow_domain(struct ph_restore *r, const char **address) PH_MUST_USE;
/* Returns the party of the backup's ADDRESS. All callers get the same one. */
int ph_restore_follow(struct ph_restore *r, const char *address,
                      struct ph_restore_party **out_party) PH_MUST_USE;
/* Makes the party of an account whose login is in place. */
void ph_restore_settle(struct ph_restore *r, const struct ph_restore_account *account, const json_t *found,
                       const char *key);
/* Returns the reason of PARTY as the receiver of mail or rights. */
const char *ph_restore_objection(struct ph_restore *r, const struct ph_restore_party *party);
/* Sets the targets of PARTY, which is that of ADDRESS. */
int ph_restore_read_targets(struct ph_restore *r, const char *address,
                            struct ph_restore_party *party) PH_MUST_USE;
bool ph_restore_has_target(struct ph_restore *r, const struct ph_restore_party *source, const char *type,
                           const struct ph_restore_party *target);

/* Finds the name that the present or last holder of the live ADDRESS has in the backup, or NULL. */
int ph_restore_find_in_backup(struct ph_restore *r, const char *address, const char **out_name) PH_MUST_USE;
/* PH_ECONFLICT, except with --force: the domain of NAME has changed hands, and now has a user whom the backup does not know. */
int ph_restore_check_customer(struct ph_restore *r, const char *name) PH_MUST_USE;
/* Gives ITEM a reason, unless it has one, if a change of customer keeps its part OWNER from getting anything or from naming its part OTHER. */
int ph_restore_check_link(struct ph_restore *r, struct ph_restore_item *item, unsigned owner,
                          unsigned other) PH_MUST_USE;

/* ---- The steps, in their order ---- */

int ph_restore_domain(struct ph_restore *r) PH_MUST_USE;
/* Adds the account that NAME means to the run, and its login to the live store. With --user, NAME is as the user typed it. */
int ph_restore_login(struct ph_restore *r, const char *name) PH_MUST_USE;
/* Restores the rules of the domain, or only those that are settings of one account. */
int ph_restore_rules(struct ph_restore *r, struct ph_restore_account *only) PH_MUST_USE;
int ph_restore_settings(struct ph_restore *r, struct ph_restore_account *account) PH_MUST_USE;
int ph_restore_mail(struct ph_restore *r, struct ph_restore_account *account) PH_MUST_USE;
int ph_restore_mailbox_settings(struct ph_restore *r, struct ph_restore_account *account) PH_MUST_USE;
/* Adds COUNTS to the object TOTAL, or to a new one of the caller if that is NULL, and returns it. */
json_t *ph_restore_counts(json_t *total, const struct ph_merge_counts *counts);

#endif
