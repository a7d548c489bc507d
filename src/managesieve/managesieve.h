/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The ManageSieve server: RFC 5804, including UNAUTHENTICATE.
 *
 * A listener's context is one struct ph_managesieve_context, filled before the pool runs and shared by all sessions.
 */
#ifndef PH_MANAGESIEVE_MANAGESIEVE_H
#define PH_MANAGESIEVE_MANAGESIEVE_H

#include "auth/auth.h"
#include "mailbox/mailbox.h"
#include "net/conn.h"

struct ph_deliveries;

struct ph_managesieve_context {
    struct ph_mailboxes *mailboxes;
    struct ph_auth *auth;
    /* Without TLS, plaintext passwords are accepted only from these networks and over unix sockets. */
    const struct ph_network *plaintext_networks;
    size_t plaintext_network_count;
    _Atomic unsigned max_redirects;   /* announced as MAXREDIRECTS; a reload changes it */
    unsigned errors_max;              /* malformed commands and failed logins until the session ends */
    unsigned timeout_ms;              /* idle timeout after login */
    unsigned login_timeout_ms;        /* idle timeout before login */
    struct ph_deliveries *deliveries; /* for its script threads */
};

extern const struct ph_service ph_managesieve_service;
extern const struct ph_reader ph_managesieve_reader;

#endif
