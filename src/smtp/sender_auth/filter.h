/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The SMTP filter that authenticates senders: DNS blocklists, SPF, DKIM and DMARC.
 *
 * It checks mail that arrives by SMTP from a client that may not relay and is not on a trusted network. It removes forged
 * Authentication-Results fields from all mail, except that from trusted networks and LMTP. List it before the milters, so that
 * it sees the message as it arrived.
 */
#ifndef PH_SMTP_SENDER_AUTH_FILTER_H
#define PH_SMTP_SENDER_AUTH_FILTER_H

#include <stdatomic.h>

#include "delivery/filter/filter.h"
#include "mailauth/dmarc_reports.h"

/* In ascending strictness; the strictest action of all results applies. */
enum ph_sender_action { PH_SENDER_MARK, PH_SENDER_JUNK, PH_SENDER_DEFER, PH_SENDER_REJECT };

/* For a temporary error, PH_SENDER_REJECT is treated as PH_SENDER_DEFER. */
struct ph_sender_actions {
    enum ph_sender_action listed;
    enum ph_sender_action spf[PH_SPF_PERMERROR + 1];
    enum ph_sender_action dkim[PH_DKIM_PERMERROR + 1];
    enum ph_sender_action dmarc[PH_DMARC_PERMERROR + 1];          /* except for `fail` */
    enum ph_sender_action dmarc_fail[PH_DMARC_POLICY_REJECT + 1]; /* by what the domain requests */
};

/* The owner fills in everything but `filter`. All pointers are borrowed while sessions run. */
struct ph_sender_auth {
    struct ph_smtp_filter filter;
    struct ph_resolver *resolver;
    struct ph_dkim_verifier *verifier; /* NULL: DKIM is not checked */
    struct ph_dmarc_reports *reports;  /* NULL: none are sent */
    bool checks_spf;
    bool checks_dmarc; /* requires SPF and DKIM */
    const char *hostname;
    const char *authserv_id;
    const char *const *_Atomic blocklists; /* ends with NULL; a reload changes it */
    const struct ph_network *trusted_networks;
    size_t trusted_network_count;
    size_t header_max_bytes;
    struct ph_sender_actions actions;
    /* Set it before stopping the resolver. Mail is then deferred, because its checks can no longer succeed. */
    atomic_bool is_stopping;
};

/* Initializes and returns AUTH's filter. */
const struct ph_smtp_filter *ph_sender_auth_filter(struct ph_sender_auth *auth);

#endif
