/* SPDX-License-Identifier: Apache-2.0 */
/* The filters of `trace`. They apply to the events of a delivery, which have a trace id or a sender; not to reads, moves and deletions. */
#ifndef PH_ADMIN_OPERATIONS_TRACE_FILTER_H
#define PH_ADMIN_OPERATIONS_TRACE_FILTER_H

#include "admin/operations/mail/history_read.h"
#include "auth/grant.h"

/* Texts live as long as the operation. An empty one matches everything. */
struct ph_trace_filter {
    struct ph_bytes id;
    struct ph_bytes message_id; /* without angle brackets */
    struct ph_bytes from;       /* an address, a domain or "<>" */
    struct ph_bytes to;         /* an address or a domain */
    struct ph_bytes events;     /* their names, separated by spaces */
    struct ph_time_range range;
    struct ph_grant grant; /* has the domains of the caller, also if another server asks for it */
    unsigned limit;        /* of messages */
    bool has_only_id;      /* no other filter was given */
    const char *query;     /* the same filters as parameters of the admin API */
};

/* PH_EINVALID: a wrong value, or no filter at all. */
int ph_trace_filter_read(struct ph_operation *op, struct ph_trace_filter *out_filter) PH_MUST_USE;
bool ph_trace_filter_matches(const struct ph_trace_filter *filter, const struct ph_history_line *line);

#endif
