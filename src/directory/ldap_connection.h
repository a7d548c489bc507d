/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One blocking connection to one directory server, through libldap. Referrals are never followed.
 *
 * Only connecting has a timeout. To end any other call, another thread shuts down the connection's `fd`.
 * Threads: one at a time. Errors: PH_EUNAVAILABLE means that the connection is unusable.
 */
#ifndef PH_DIRECTORY_LDAP_CONNECTION_H
#define PH_DIRECTORY_LDAP_CONNECTION_H

#include "base/arena.h"
#include "directory/ldap_options.h"

struct ph_ldap_value {
    struct ph_ldap_value *next;
    struct ph_bytes attribute;
    struct ph_bytes value;
};

struct ph_ldap_entry {
    struct ph_ldap_entry *next;
    const char *dn;
    struct ph_ldap_value *values; /* in the server's order */
};

struct ph_ldap_search {
    const char *dn; /* the one entry to read; NULL: search below the base DN */
    const char *filter;
    struct ph_ldap_names attributes;
    /* Unless 0, the entries are read in pages (RFC 2696) until there are at least this many, and the rest is left out.
     * 1 uses a size limit instead, which leaves no state on the server. */
    unsigned wanted;
    bool is_expected; /* not a name that a client may have guessed, so its probe is not rate-limited */
};

struct ph_ldap_connection {
    struct ldap *handle; /* NULL: closed */
    int fd;              /* a duplicate of the socket, because libldap may close its own at any time */
};

/* Checks the URLs, filters and CA file, and initializes libldap. Call it before any connection is opened. */
int ph_ldap_options_check(const struct ph_ldap_options *options, struct ph_error *err) PH_MUST_USE;

/* Reports whether an entry without the mail attribute can have its address in proxyAddresses. */
bool ph_ldap_uses_proxy_addresses(const struct ph_ldap_options *options);

/* Opens the TCP connection. */
int ph_ldap_connect(const struct ph_ldap_options *options, const char *url,
                    struct ph_ldap_connection *out_connection, struct ph_error *err) PH_MUST_USE;
/* Starts TLS as URL and the options require, and verifies the certificate. */
int ph_ldap_secure(const struct ph_ldap_options *options, const char *url,
                   struct ph_ldap_connection *connection, struct ph_error *err) PH_MUST_USE;
void ph_ldap_close(struct ph_ldap_connection *connection);

/* Returns PH_EDENIED if the server refuses the credentials, or if DN or PASSWORD is empty. */
int ph_ldap_connection_bind(struct ph_ldap_connection *connection, const char *dn, struct ph_bytes password,
                            struct ph_error *err) PH_MUST_USE;
/* The entries are the arena's; NULL if there are none. Returns PH_ELIMIT if there are too many. */
int ph_ldap_connection_search(const struct ph_ldap_options *options, struct ph_ldap_connection *connection,
                              const struct ph_ldap_search *search, struct ph_arena *arena,
                              struct ph_ldap_entry **out_entries, struct ph_error *err) PH_MUST_USE;

#endif
