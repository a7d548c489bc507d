/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A milter as a filter (filter.h).
 */
#ifndef PH_DELIVERY_FILTER_MILTER_H
#define PH_DELIVERY_FILTER_MILTER_H

#include "delivery/filter/filter.h"
#include "dns/resolver.h"
#include "milter/client.h"

/* What happens to mail after the milter has failed. */
enum ph_milter_action {
    PH_MILTER_ACTION_TEMPFAIL,
    PH_MILTER_ACTION_ACCEPT,
    PH_MILTER_ACTION_REJECT,
    PH_MILTER_ACTION_QUARANTINE,
};

struct ph_smtp_milter {
    struct ph_smtp_filter filter; /* first; set by ph_smtp_milter_init */
    struct ph_milter_options client;
    struct ph_resolver *resolver; /* for the client's host name; may be NULL */
    const char *hostname;
    enum ph_milter_action default_action;
    unsigned entries;    /* a bit for each enum ph_entry whose mail it sees */
    bool is_spam_filter; /* a message that it passes without a header counts as tested */
};

/* NAME is copied. MILTER must outlive the chains that have opened it. */
void ph_smtp_milter_init(struct ph_smtp_milter *milter, const char *name);
void ph_smtp_milter_fini(struct ph_smtp_milter *milter);
/* Makes MILTER see the mail of PROTOCOL, a name in milters.protocols. */
void ph_smtp_milter_add_protocol(struct ph_smtp_milter *milter, const char *protocol);

#endif
