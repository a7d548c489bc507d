/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The connection to another server that mail is fetched from or brought to: TCP, TLS with the certificate checked, lines and
 * counted octets.
 *
 * Whoever is at the other end keeps nobody for ever: he may let us wait for the timeout in all, and a second more for each
 * kilobyte that he sends or takes; ph_remote_link_begin starts that count again. Time that we take ourselves does not count.
 *
 * Threads: one. Blocking: yes. Errors: PH_EUNAVAILABLE (no connection, or none any more), PH_EDENIED (its certificate is not to
 * be trusted), PH_ELIMIT (a line that is too long).
 */
#ifndef PH_TASK_REMOTE_LINK_H
#define PH_TASK_REMOTE_LINK_H

#include "base/buf.h"

struct ph_remote_link;

struct ph_remote_link_options {
    const char *host; /* a name or an address */
    unsigned port;
    const char *authorities; /* PEM; NULL: the system's */
    unsigned timeout_ms;
};

int ph_remote_link_open(const struct ph_remote_link_options *options, struct ph_remote_link **out_link,
                        struct ph_error *err) PH_MUST_USE;
void ph_remote_link_close(struct ph_remote_link **link);

/* Once. Fails where the other side has sent something already: it could be anybody's. */
int ph_remote_link_start_tls(struct ph_remote_link *link, struct ph_error *err) PH_MUST_USE;
bool ph_remote_link_has_tls(const struct ph_remote_link *link);

/* What is waited for from now on is another thing. */
void ph_remote_link_begin(struct ph_remote_link *link);

int ph_remote_link_write(struct ph_remote_link *link, struct ph_bytes octets,
                         struct ph_error *err) PH_MUST_USE;
/* Appends a line to OUT, without its end. PH_ELIMIT where that would pass OUT's maximum. */
int ph_remote_link_line(struct ph_remote_link *link, struct ph_buf *out, struct ph_error *err) PH_MUST_USE;
/* Some of the next octets, up to MAX; they live until the next call. */
int ph_remote_link_octets(struct ph_remote_link *link, uint64_t max, struct ph_bytes *out_octets,
                          struct ph_error *err) PH_MUST_USE;

#endif
