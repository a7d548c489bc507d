/* SPDX-License-Identifier: Apache-2.0 */
/* The set-up of libunbound contexts, and the conversion of their results. */
#ifndef PH_DNS_UNBOUND_PRIVATE_H
#define PH_DNS_UNBOUND_PRIVATE_H

#include <unbound.h>

#include "dns/endpoint.h"
#include "dns/name_servers.h"

struct ph_trust_anchor {
    char zone[PH_HOST_NAME_MAX + 1]; /* the owner of the file's first record */
    bool is_public_root;
};

int ph_trust_anchor_read(const char *path, struct ph_trust_anchor *out_anchor,
                         struct ph_error *err) PH_MUST_USE;

/* Creates a context that forwards to SERVER, and starts its thread. It validates unless ANCHOR is NULL. */
int ph_unbound_open(const struct ph_resolver_options *options, const struct ph_name_server *server,
                    const struct ph_trust_anchor *anchor, struct ub_ctx **out_context,
                    struct ph_error *err) PH_MUST_USE;
/* *CONTEXT may be NULL. */
void ph_unbound_close(struct ub_ctx **context);

/* Converts the arguments of a callback. The answer points into RESULT and RECORDS. */
struct ph_dns_answer ph_unbound_answer(int status, const struct ub_result *result,
                                       struct ph_bytes records[PH_DNS_ANSWER_RECORDS_MAX]);

#endif
