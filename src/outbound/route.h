/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Where mail for a domain goes, and how the connection must be secured: next hops, configured routes and relays, MX
 * records, DANE, MTA-STS and mandatory TLS.
 *
 * Threads: any. No function blocks. A route is immutable and reference-counted.
 */
#ifndef PH_OUTBOUND_ROUTE_H
#define PH_OUTBOUND_ROUTE_H

#include "net/address.h"
#include "queue/message.h"

enum ph_tls_level {
    PH_TLS_LEVEL_NONE,
    PH_TLS_LEVEL_MAY,     /* STARTTLS if offered; if it fails, clear text for mail that has waited */
    PH_TLS_LEVEL_ENCRYPT, /* TLS with any certificate */
    PH_TLS_LEVEL_VERIFY,  /* a certificate for the host's name from a trusted CA */
    PH_TLS_LEVEL_DANE,    /* a certificate that matches one of the TLSA records */
};

struct ph_route_tls; /* outbound/route/tls_files.h */

/* One address to try. */
struct ph_route_host {
    const char *name;
    struct ph_address address;
    const char *unix_path; /* if not NULL, used instead of the address */
    bool is_lmtp;
    unsigned preference; /* hosts of equal preference are equivalent */
    enum ph_tls_level tls_level;
    bool is_implicit_tls;
    const struct ph_bytes *tlsa; /* the RDATA of each usable record */
    unsigned tlsa_count;
    const char *const *tls_names; /* the names that the certificate may have; the first is sent as SNI */
    unsigned tls_name_count;
    const struct ph_route_tls *tls; /* the route's own certificate and CAs; NULL for none */
    const char *user;               /* for AUTH; NULL for none */
    const char *password;           /* with token_url: the form that requests a token */
    const char *token_url;   /* the OAuth token endpoint for XOAUTH2; NULL for a login with the password */
    const char *null_sender; /* used in MAIL instead of the empty sender; NULL for none */
    bool is_unsigned;        /* the DKIM signatures that this site added are left out */
};

/* They apply to the sum of all mail that takes one configured route. */
struct ph_route_limits {
    uint64_t id;                  /* of the configured route, also after a reload; 0 if it has no limit */
    unsigned connections;         /* 0 for no limit */
    unsigned messages_per_minute; /* transactions; 0 for no limit */
};

struct ph_route {
    const char *key;                   /* equal for routes with the same hosts, TLS policy and settings */
    const struct ph_route_host *hosts; /* by preference */
    unsigned host_count;               /* at least 1 */
    bool is_relay;                     /* or a next hop: an administrator chose the host */
    struct ph_route_limits limits;
};

struct ph_route *ph_route_ref(struct ph_route *route);
void ph_route_unref(struct ph_route **route);

struct ph_router; /* created by outbound/route/router.h */

/* Calls every outstanding `done` before it returns, with PH_QUEUE_PENDING if the search was cut short. It may block. */
void ph_router_free(struct ph_router **router);

/* Gets a reference to ROUTE, or NULL and the reason: PH_QUEUE_PENDING to defer, PH_QUEUE_FAILED to bounce. FAILURE is
 * valid during the call. It must not block. */
typedef void ph_route_done(void *ctx, struct ph_route *route, const struct ph_queue_result *failure);

/* SENDER selects among the configured routes. DOMAIN is a recipient's domain, in any letter case, in UTF-8, or an address
 * literal. HOP is the value of the recipient's stored route (outbound/route/hop.h), or empty.
 * DONE is called once, on any thread, possibly before this returns. Lookups of one domain are shared and cached. */
void ph_router_find(struct ph_router *router, const char *sender, const char *domain, struct ph_bytes hop,
                    ph_route_done *done, void *ctx);
/* Returns a hash of the settings that ph_router_find would use now. Limits and passwords are left out. */
uint32_t ph_router_hash_settings(struct ph_router *router, const char *sender, const char *domain,
                                 struct ph_bytes hop);

#endif
