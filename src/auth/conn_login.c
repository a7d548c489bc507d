/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A line of an exchange is base64, or "*" to give up. What it was decoded into is wiped: it may be a password.
 */
#include "auth/conn_login.h"

#include "auth/delegated.h"
#include "net/conn_certificate.h"
#include "net/login_proxy.h"

enum { RESPONSE_MAX = 12288 }; /* RFC 4954 section 4: the longest line of an exchange */

bool ph_conn_may_plaintext(struct ph_conn *conn, const struct ph_network *networks, size_t count)
{
    const struct ph_address *peer = ph_conn_direct_peer(conn);
    if (ph_conn_must_start_tls(conn)) {
        return false;
    }
    return ph_conn_is_tls(conn) || peer->family == PH_ADDRESS_UNIX || ph_networks_have(networks, count, peer);
}

const char *ph_conn_mechanisms(struct ph_conn *conn, const struct ph_auth *auth, bool may_plaintext)
{
    const char *names = ph_conn_must_start_tls(conn) ? "" : ph_auth_mechanisms(auth, may_plaintext);
    return ph_conn_certified_addresses(conn).len > 0
               ? ph_arena_printf(ph_conn_arena(conn), "EXTERNAL %s", names)
               : names;
}

bool ph_auth_needs_tls(const struct ph_auth *auth, bool may_plaintext, struct ph_bytes mechanism)
{
    return !may_plaintext && ph_bytes_has_word(ph_bytes_str(ph_auth_mechanisms(auth, true)), mechanism) &&
           !ph_bytes_has_word(ph_bytes_str(ph_auth_mechanisms(auth, false)), mechanism);
}

void ph_conn_login_done(void *conn)
{
    ph_conn_resume(conn);
}

int ph_conn_login_begin(struct ph_conn *conn, struct ph_auth *auth, const char *protocol,
                        struct ph_bytes mechanism, struct ph_bytes initial, bool may_plaintext,
                        struct ph_login **out_login)
{
    struct ph_buf octets = PH_BUF(RESPONSE_MAX);
    int result = PH_OK;
    if (initial.ptr != NULL && !ph_bytes_eq(initial, PH_BYTES("="))) {
        result = ph_base64_decode(initial, &octets);
    }
    if (result == PH_OK) {
        *out_login = ph_login_new(auth, ph_conn_peer(conn), protocol);
        ph_login_set_certificate(*out_login, ph_conn_certified_addresses(conn),
                                 ph_conn_certified_since_s(conn));
        ph_login_sasl(*out_login, mechanism, initial.ptr != NULL, ph_buf_view(&octets), may_plaintext,
                      ph_conn_login_done, conn);
    }
    ph_buf_wipe(&octets);
    return result == PH_OK ? PH_OK : PH_EINVALID;
}

void ph_conn_login_challenge(struct ph_conn *conn, const struct ph_login *login, const char *prefix)
{
    struct ph_buf *out = ph_conn_out(conn);
    ph_buf_str(out, prefix);
    ph_base64_encode(ph_login_challenge(login), out);
    ph_buf_str(out, "\r\n");
}

enum ph_login_answer ph_conn_login_answer(struct ph_conn *conn, struct ph_login **login, struct ph_bytes line)
{
    if (ph_bytes_eq(line, PH_BYTES("*"))) {
        ph_login_free(login);
        return PH_LOGIN_ANSWER_CANCELLED;
    }
    struct ph_buf octets = PH_BUF(RESPONSE_MAX);
    bool is_base64 = ph_base64_decode(line, &octets) == PH_OK;
    if (is_base64) {
        ph_login_sasl_step(*login, ph_buf_view(&octets), ph_conn_login_done, conn);
    } else {
        ph_login_free(login);
    }
    ph_buf_wipe(&octets);
    return is_base64 ? PH_LOGIN_ANSWER_TAKEN : PH_LOGIN_ANSWER_MALFORMED;
}

const struct ph_error *ph_conn_login_admit(struct ph_conn *conn, const struct ph_login *login)
{
    static const struct ph_error too_many = {.code = PH_ELIMIT, .text = "too many connections of this user"};
    if (ph_login_may_have_renamed(login)) {
        ph_conn_set_user(conn, PH_NO_ID); /* only a later change of the name ends the session */
    }
    ph_conn_set_credential(conn, ph_login_credential(login));
    return ph_conn_admit_user(conn, ph_login_user(login)) ? NULL : &too_many;
}

void ph_conn_login_ended(struct ph_conn *conn, struct ph_log_line *line, struct ph_bytes name,
                         const struct ph_error *failure, const char *why, uint64_t began_us)
{
    const int result = failure == NULL ? PH_OK : failure->code;
    ph_conn_count(conn, ph_login_count(result), 1);
    ph_conn_log(conn, line, PH_LOG_INFO, "login");
    ph_log_bytes(line, "user", ph_bytes_first(name, PH_LOGIN_LOGGED_USER_MAX));
    ph_log_str(line, "result", why == NULL ? ph_error_name(result) : why);
    ph_log_u64(line, "duration_us", ph_mono_us(ph_conn_clock(conn)) - began_us);
    if (failure != NULL) {
        ph_log_str(line, "reason", failure->text);
        ph_conn_set_user(conn, PH_NO_ID); /* undoes ph_conn_login_admit */
    } else {
        ph_log_str(line, "credential", ph_conn_credential(conn));
    }
}
