/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The links with which users set their own password (`user invite`).
 *
 * A link's token is a web session (auth/credential/web_sessions.h), so it ends with the first change of the password, and with every
 * command that ends the user's sessions. Its record, the state PH_ACCOUNT_LINK, has its maker and the terms on which it was made.
 * A link works only while the user has the same role and customer, and its maker could still make it. It survives a rename.
 *
 *  Results are in the job's arena. Threads: any. Blocking: the store.
 */
#ifndef PH_ADMIN_ACCOUNT_LINKS_H
#define PH_ADMIN_ACCOUNT_LINKS_H

#include "admin/account/account_data.h"
#include "auth/credential/web_sessions.h"

struct ph_link {
    struct ph_bytes name;    /* of its state */
    struct ph_bytes value;   /* likewise */
    struct ph_id user;       /* not set if that account was removed */
    struct ph_bytes address; /* the user's, or empty */
    struct ph_bytes maker;   /* an actor of the audit log, with the present name of an administrator */
    uint64_t until_ms;
    struct ph_link *next;
};

/* Returns a hash of what a link for USER opens: the role with its domains, and the customer. Does not block. */
uint64_t ph_link_terms(struct ph_accounts *accounts, struct ph_id user);

/* Makes a link for the job's user, which lasts SECONDS. REQUEST names its maker. */
int ph_link_make(const struct ph_account_job *job, const struct ph_admin_request *request, unsigned seconds,
                 struct ph_bytes *out_token) PH_MUST_USE;
/* Checks the link whose SESSION was found. Returns PH_OK, PH_EDENIED or an error of the store. Ignores the job's user. */
int ph_link_check_session(const struct ph_account_job *job, const struct ph_web_session *session) PH_MUST_USE;

enum ph_link_selection {
    PH_LINKS_ALL = 0,
    PH_LINKS_FOR_USER = 1 << 0,
    PH_LINKS_BY_USER = 1 << 1,
};

/* Lists the recorded links, whether or not they still work. Does not block. */
struct ph_link *ph_links_recorded(const struct ph_account_job *job, unsigned selection);
/* Lists those that work. */
int ph_links_list(const struct ph_account_job *job, unsigned selection,
                  struct ph_link **out_links) PH_MUST_USE;
/* Returns PH_OK if LINK works, PH_EDENIED if it does not, or an error of the store. */
int ph_link_check(const struct ph_account_job *job, const struct ph_link *link) PH_MUST_USE;
/* Ends LINK permanently. */
int ph_link_revoke(const struct ph_account_job *job, const struct ph_link *link) PH_MUST_USE;
/* Returns LINK as a new object with "user", "maker" and "until". */
json_t *ph_link_item(const struct ph_link *link);

#endif
