/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Logging in over a connection: what SMTP (RFC 4954), POP3 (RFC 5034) and IMAP (RFC 9051 section 6.2.2) do alike. What they say to the
 * peer is theirs.
 *
 * A step of a login parks the session; the connection is resumed when its result is there (ph_login_state).
 * Threads: the session's. Never blocks.
 */
#ifndef PH_AUTH_CONN_LOGIN_H
#define PH_AUTH_CONN_LOGIN_H

#include "auth/auth.h"
#include "net/conn.h"

/* The log cuts a claimed name here, so that even a fully escaped one leaves room for the result. */
enum { PH_LOGIN_LOGGED_USER_MAX = 256 };

/* Whether a password may be shown in clear: over TLS, over a unix socket, from one of NETWORKS. Never before a required
 * client certificate. */
bool ph_conn_may_plaintext(struct ph_conn *conn, const struct ph_network *networks, size_t count);

/* Like ph_auth_mechanisms, and follows the listener's rule for client certificates. The text may be in ph_conn_arena. */
const char *ph_conn_mechanisms(struct ph_conn *conn, const struct ph_auth *auth, bool may_plaintext);

/* A mechanism that shows the password to whoever listens, where somebody may. */
bool ph_auth_needs_tls(const struct ph_auth *auth, bool may_plaintext, struct ph_bytes mechanism);

/* For ph_login_password: resumes CONN. Any thread. */
void ph_conn_login_done(void *conn);

/* Begins an exchange; INITIAL is base64, "=" for a response without octets, ptr NULL for none. To be parked after PH_OK;
 * PH_EINVALID: INITIAL is not base64, and there is no login. */
int ph_conn_login_begin(struct ph_conn *conn, struct ph_auth *auth, const char *protocol,
                        struct ph_bytes mechanism, struct ph_bytes initial, bool may_plaintext,
                        struct ph_login **out_login) PH_MUST_USE;

/* "PREFIX" and the challenge in base64, as a line. */
void ph_conn_login_challenge(struct ph_conn *conn, const struct ph_login *login, const char *prefix);

/* The peer's line: to be parked after PH_LOGIN_ANSWER_TAKEN; after the others LOGIN is gone. */
enum ph_login_answer { PH_LOGIN_ANSWER_TAKEN, PH_LOGIN_ANSWER_CANCELLED, PH_LOGIN_ANSWER_MALFORMED };
enum ph_login_answer ph_conn_login_answer(struct ph_conn *conn, struct ph_login **login,
                                          struct ph_bytes line) PH_MUST_USE;

/* Counts the connection for the user of a successful LOGIN. Returns NULL, or the failure to report if the user has too many
 * connections. */
const struct ph_error *ph_conn_login_admit(struct ph_conn *conn, const struct ph_login *login) PH_MUST_USE;

/* Counts a finished login and begins its log line, which the caller ends. NAME is ph_login_name. FAILURE is NULL after a success.
 * WHY replaces the error class as the line's result, unless it is NULL. */
void ph_conn_login_ended(struct ph_conn *conn, struct ph_log_line *line, struct ph_bytes name,
                         const struct ph_error *failure, const char *why, uint64_t began_us);

#endif
