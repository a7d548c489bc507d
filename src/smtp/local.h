/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The sendmail socket: SMTP for local programs, which the kernel identifies by their uid. Such a client may relay, is subject to the
 * sending limits as the account "uid:N", and can do nothing but submit mail.
 *
 * The EHLO reply has the line "XDOMAIN DOMAIN [HOSTNAME]". The client appends DOMAIN to bare user names, and uses it instead of
 * HOSTNAME. HOSTNAME is missing if it is a local domain itself.
 */
#ifndef PH_SMTP_LOCAL_H
#define PH_SMTP_LOCAL_H

#include "smtp/local_message.h"
#include "smtp/smtp.h"

struct ph_smtp_local {
    const char *domain; /* empty: choose one of the local domains */
    bool allows_all;
    uid_t *allowed; /* otherwise only these users */
    size_t allowed_count;
};

/* Its context must have `local`. */
extern const struct ph_service ph_sendmail_service;

/* ---- For the session; the context has `local` ---- */

/* Returns false, after writing a refusal, if the peer may not submit mail. */
bool ph_smtp_local_admit(struct ph_conn *conn);
/* Returns the XDOMAIN line of the EHLO reply, without its code; NULL if the store fails. May block. */
const char *ph_smtp_local_extension(struct ph_conn *conn, struct ph_error *err);
/* Returns the uid of a peer that was admitted. */
uid_t ph_smtp_local_uid(const struct ph_conn *conn);

/* ---- For the session and for the pickup from the spool ---- */

bool ph_smtp_local_allows(const struct ph_smtp_local *local, uid_t uid);
/* Finds the names with which bare addresses are completed. May block on the store. */
int ph_smtp_local_names(const struct ph_smtp_context *context, struct ph_arena *arena,
                        struct ph_local_names *out_names, struct ph_error *err) PH_MUST_USE;
/* Returns "uid:N". */
struct ph_id ph_smtp_local_account(uid_t uid, struct ph_arena *arena);
/* Makes TRACE that of a local submission by UID. */
void ph_smtp_local_trace(uid_t uid, struct ph_arena *arena, struct ph_trace *trace);

#endif
