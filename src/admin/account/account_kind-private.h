/* SPDX-License-Identifier: Apache-2.0 */
/* One kind of account data. The files account_kinds_*.c define them, and account_data.c orders them. */
#ifndef PH_ADMIN_ACCOUNT_KIND_PRIVATE_H
#define PH_ADMIN_ACCOUNT_KIND_PRIVATE_H

#include "account/mapping/references.h"
#include "admin/account/account_data.h"
#include "mailbox/user/move.h"

struct ph_kind_run {
    const struct ph_admin *admin;
    const struct ph_account_kind *kind;
    enum ph_account_event event;
    struct ph_access access; /* an administrator's */
    struct ph_bytes user;
    struct ph_bytes to; /* of a rename */
    struct ph_arena *arena;
    struct ph_error *err;
    struct ph_plan plan; /* empty at the start of a step, and applied after it */
    json_t *value;       /* an empty array, which `list` fills or replaces; `restore` adds what it skipped */
    bool has_references;
    struct ph_reference *references;
};

typedef int ph_kind_step(struct ph_kind_run *run);

/* Each function may be NULL. */
struct ph_account_kind {
    const char *name;   /* its member in `user show` */
    const char *tables; /* of both engines, in lower case */
    unsigned events;    /* of enum ph_account_event */
    unsigned variant;   /* for functions that several kinds share */
    ph_kind_step *list;
    ph_kind_step *remove;
    ph_kind_step *move;
    ph_user_move_step *move_mail;                                 /* instead of `move` */
    int (*restore)(struct ph_kind_run *run, const json_t *value); /* from what `list` gave */
};

extern const struct ph_account_kind ph_kind_display_name, ph_kind_suspended, ph_kind_closed,
    ph_kind_login_limits, ph_kind_oidc_subject, ph_kind_last_login, ph_kind_tokens, ph_kind_app_passwords,
    ph_kind_web_sessions, ph_kind_forwards, ph_kind_aliases, ph_kind_groups, ph_kind_forwarded_by,
    ph_kind_directory_link, ph_kind_shared_mailbox;
extern const struct ph_account_kind ph_kind_mailboxes, ph_kind_special_uses, ph_kind_metadata, ph_kind_shares,
    ph_kind_shared_with_user, ph_kind_subscriptions, ph_kind_quota, ph_kind_vacation, ph_kind_scripts,
    ph_kind_script_redirects, ph_kind_duplicates, ph_kind_push_subscriptions, ph_kind_submissions;
extern const struct ph_account_kind ph_kind_role, ph_kind_second_factor;
extern const struct ph_account_kind ph_kind_holds;
extern const struct ph_account_kind ph_kind_retention;
extern const struct ph_account_kind ph_kind_support_grants;
extern const struct ph_account_kind ph_kind_send_as, ph_kind_delegates, ph_kind_poster_of,
    ph_kind_sender_rules, ph_kind_policy, ph_kind_may_forward_to, ph_kind_journal_of, ph_kind_route;

/* Replaces the value of RUN, and takes the reference to VALUE. Returns PH_OK. */
int ph_kind_put(struct ph_kind_run *run, json_t *value);
struct ph_bytes ph_kind_text(const json_t *value);

#endif
