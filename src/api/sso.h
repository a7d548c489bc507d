/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sign-in through the OpenID Connect provider, for both pages (console/sso.js). None of these needs a session, and only a successful
 * sign-in stores anything.
 *
 * Threads: any. Blocking: the provider and the store.
 */
#ifndef PH_API_SSO_H
#define PH_API_SSO_H

#include "api/sign_in.h"

/* Answers "enabled". */
ph_page_handler ph_page_sso;
/* Answers the provider's "url", and the "flow" that the browser keeps. */
ph_page_handler ph_page_sso_start;
/* Takes "flow", "state" and "code", and answers the "token" of a session. */
ph_page_handler ph_page_sso_finish;

#endif
