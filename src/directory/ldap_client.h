/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Requests to a directory with several servers: connection reuse, timeouts and failover.
 *
 * An empty result or a refused bind counts only if a later probe finds a user on the same server (base/evidence.h). Otherwise that
 * server counts as down. Concurrent requests share a probe. Unknown names and wrong passwords cause at most 100 probes a second.
 *
 * Threads: any. Blocking: for each request and probe, at most the timeout in the queue and the timeout for the request. A spare
 * thread replaces a worker that waits. Errors: PH_EUNAVAILABLE if no server answered.
 */
#ifndef PH_DIRECTORY_LDAP_CLIENT_H
#define PH_DIRECTORY_LDAP_CLIENT_H

#include "directory/ldap_connection.h"

struct ph_ldap_client;

/* Checks the options and reads the bind password, but does not connect. The options are copied. */
int ph_ldap_client_new(const struct ph_ldap_options *options, struct ph_ldap_client **out_client,
                       struct ph_error *err) PH_MUST_USE;
void ph_ldap_client_free(struct ph_ldap_client **client);

/* The entries are the arena's; NULL if there are none. */
int ph_ldap_search(struct ph_ldap_client *client, const struct ph_ldap_search *search, struct ph_arena *arena,
                   struct ph_ldap_entry **out_entries, struct ph_error *err) PH_MUST_USE;
/* Returns PH_EDENIED if PASSWORD is not that of DN. */
int ph_ldap_bind(struct ph_ldap_client *client, const char *dn, struct ph_bytes password,
                 struct ph_error *err) PH_MUST_USE;

/* Returns PH_EUNAVAILABLE unless a server answers and shows a user, or need not show one. */
int ph_ldap_check_users(struct ph_ldap_client *client, struct ph_error *err) PH_MUST_USE;

struct ph_ldap_server_status {
    const char *url;
    uint64_t requests;
    uint64_t errors;
    struct ph_error error; /* of the last request; its code is PH_OK if that succeeded */
};
/* Returns false if INDEX is past the last server. Does not block. */
bool ph_ldap_server_status(struct ph_ldap_client *client, unsigned index,
                           struct ph_ldap_server_status *out_status);

#endif
