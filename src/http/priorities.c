/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A TLS profile in the terms of GnuTLS. It selects key exchanges, ciphers and MACs separately, so it offers every combination of
 * the parts of the listed suites. All HTTP listeners are for clients.
 */
#include <gnutls/gnutls.h>

#include "base/buf.h"
#include "http/certificates-private.h"
#include "net/tls_profile.h"

enum { TEXT_BYTES_MAX = 8192 };

/* Returns false if GnuTLS lacks the suite. */
static bool add_suite(struct ph_buf *text, uint16_t wanted)
{
    unsigned char id[2];
    gnutls_kx_algorithm_t exchange = GNUTLS_KX_UNKNOWN;
    gnutls_cipher_algorithm_t cipher = GNUTLS_CIPHER_UNKNOWN;
    gnutls_mac_algorithm_t mac = GNUTLS_MAC_UNKNOWN;
    for (size_t i = 0; gnutls_cipher_suite_info(i, id, &exchange, &cipher, &mac, NULL) != NULL; i++) {
        if (((unsigned)id[0] << 8U | id[1]) == wanted) {
            ph_buf_printf(text, ":+%s:+%s", gnutls_cipher_get_name(cipher), gnutls_mac_get_name(mac));
            if (exchange != GNUTLS_KX_UNKNOWN) {
                ph_buf_printf(text, ":+%s", gnutls_kx_get_name(exchange));
            }
            return true;
        }
    }
    return false;
}

int ph_http_priorities_new(const struct ph_tls_profile *profile, gnutls_priority_t *out_priorities,
                           struct ph_error *err)
{
    struct ph_buf text = PH_BUF(TEXT_BYTES_MAX);
    bool has_suite = profile->suite_count == 0;
    bool has_curve = profile->curve_count == 0;
    ph_buf_printf(
        &text, "NORMAL:-VERS-ALL%s%s%s%s%s", profile->lacks_tls13 ? "" : ":+VERS-TLS1.3",
        profile->lacks_tls12 ? "" : ":+VERS-TLS1.2", profile->lacks_client_cbc ? ":-MAC-ALL:+AEAD" : "",
        has_suite ? "" : ":%SERVER_PRECEDENCE:-KX-ALL:-CIPHER-ALL:-MAC-ALL", has_curve ? "" : ":-GROUP-ALL");
    for (unsigned i = 0; i < profile->suite_count; i++) {
        has_suite = add_suite(&text, profile->suites[i]) || has_suite;
    }
    for (unsigned i = 0; i < profile->curve_count; i++) {
        if (gnutls_group_get_id(profile->curves[i]) != GNUTLS_GROUP_INVALID) {
            ph_buf_printf(&text, ":+GROUP-%s", profile->curves[i]);
            has_curve = true;
        }
    }
    const int code = has_suite && has_curve ? gnutls_priority_init(out_priorities, ph_buf_cstr(&text), NULL)
                                            : GNUTLS_E_NO_PRIORITIES_WERE_SET;
    ph_buf_fini(&text);
    return code == GNUTLS_E_SUCCESS
               ? PH_OK
               : ph_fail(err, PH_EINVALID, "tls.%s: the HTTP listeners can use none of them",
                         has_curve ? "cipher_suites" : "curves");
}
