/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A thread that closes the connections of users whose directory entry was disabled or deleted, and stores the last logins. It is
 * apart from account_watch.h, so that a slow directory does not delay a suspension.
 */
#ifndef PH_APP_SERVER_SESSION_WATCH_H
#define PH_APP_SERVER_SESSION_WATCH_H

#include "admin/core/operations.h"

struct ph_session_watch;

/* ADMIN is borrowed. CACHE_SECONDS is ldap.cache_seconds. */
int ph_session_watch_new(const struct ph_admin *admin, unsigned cache_seconds,
                         struct ph_session_watch **out_watch, struct ph_error *err) PH_MUST_USE;
void ph_session_watch_free(struct ph_session_watch **watch);

#endif
