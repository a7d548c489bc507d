/* SPDX-License-Identifier: Apache-2.0 */
/* OpenSSL skips a name that it does not know in a list of suites, so each name is looked up separately. */
#include "net/tls_profile.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <strings.h>

#include "base/buf.h"
#include "base/local.h"

enum { LIST_BYTES_MAX = 4096 };

/* OpenSSL 3.0 takes each name in one spelling only. */
static const char *const curve_names[][3] = {
    {"X25519"},
    {"X448"},
    {"secp256r1", "P-256", "prime256v1"},
    {"secp384r1", "P-384"},
    {"secp521r1", "P-521"},
    {"brainpoolP256r1"},
    {"brainpoolP384r1"},
    {"brainpoolP512r1"},
};

static bool is_of_tls13(uint16_t suite)
{
    return suite >> 8U == 0x13;
}

/* Returns a context with every suite that authenticates the server by a certificate and encrypts. NULL: out of memory. */
static SSL_CTX *context_with_all_suites(void)
{
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    if (context != NULL) {
        (void)SSL_CTX_set_ciphersuites(context, "TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256:"
                                                "TLS_AES_128_GCM_SHA256:TLS_AES_128_CCM_SHA256");
        (void)SSL_CTX_set_cipher_list(context, "ALL:!aNULL:!eNULL:!PSK:!SRP");
    }
    return context;
}

/* Finds a suite by its NAME, or if that is NULL, by its NUMBER. */
static const SSL_CIPHER *find_suite(const SSL_CTX *all, const char *name, uint16_t number)
{
    const STACK_OF(SSL_CIPHER) *suites = SSL_CTX_get_ciphers(all);
    for (int i = 0; i < sk_SSL_CIPHER_num(suites); i++) {
        const SSL_CIPHER *suite = sk_SSL_CIPHER_value(suites, i);
        if (name == NULL ? SSL_CIPHER_get_protocol_id(suite) == number
                         : strcasecmp(name, SSL_CIPHER_get_name(suite)) == 0 ||
                               strcasecmp(name, SSL_CIPHER_standard_name(suite)) == 0) {
            return suite;
        }
    }
    return NULL;
}

static int add_suites(struct ph_tls_profile *profile, const struct ph_tls_wishes *wishes, const SSL_CTX *all,
                      struct ph_error *err)
{
    bool has_version[2] = {false, false};
    for (unsigned i = 0; i < wishes->suite_count; i++) {
        const SSL_CIPHER *suite = find_suite(all, wishes->suites[i], 0);
        if (suite == NULL) {
            return ph_fail(err, PH_EINVALID,
                           "%scipher_suites: \"%.80s\" is no cipher suite; list single names that "
                           "`openssl ciphers -stdname` prints",
                           wishes->prefix, wishes->suites[i]);
        }
        profile->suites[profile->suite_count++] = SSL_CIPHER_get_protocol_id(suite);
        has_version[is_of_tls13(SSL_CIPHER_get_protocol_id(suite))] = true;
    }
    profile->lacks_tls12 = profile->lacks_tls12 || (wishes->suite_count > 0 && !has_version[0]);
    profile->lacks_tls13 = profile->lacks_tls13 || (wishes->suite_count > 0 && !has_version[1]);
    return profile->lacks_tls12 && profile->lacks_tls13
               ? ph_fail(err, PH_EINVALID,
                         "%smin_version, max_version and cipher_suites leave no version of TLS",
                         wishes->prefix)
               : PH_OK;
}

static const char *spell_curve(const char *name)
{
    for (size_t i = 0; i < sizeof curve_names / sizeof curve_names[0]; i++) {
        for (size_t k = 0; k < 3 && curve_names[i][k] != NULL; k++) {
            if (strcasecmp(name, curve_names[i][k]) == 0) {
                return curve_names[i][0];
            }
        }
    }
    return name;
}

/* TLS 1.3 has the brainpool curves under other names (RFC 8734). */
static int add_curves(struct ph_tls_profile *profile, const struct ph_tls_wishes *wishes, SSL_CTX *all,
                      struct ph_error *err)
{
    bool suits_tls13 = wishes->curve_count == 0;
    for (unsigned i = 0; i < wishes->curve_count; i++) {
        char *name = profile->curves[profile->curve_count];
        bool is_repeated = false;
        const int len = snprintf(name, PH_TLS_CURVE_NAME_MAX, "%s", spell_curve(wishes->curves[i]));
        if (len >= PH_TLS_CURVE_NAME_MAX || strpbrk(name, ":/?*") != NULL ||
            SSL_CTX_set1_groups_list(all, name) != 1) {
            return ph_fail(
                err, PH_EINVALID,
                "%scurves: expected a name such as X25519, secp256r1 or brainpoolP256r1, found \"%.60s\"",
                wishes->prefix, wishes->curves[i]);
        }
        for (unsigned k = 0; k < profile->curve_count; k++) {
            is_repeated = is_repeated || strcmp(profile->curves[k], name) == 0;
        }
        suits_tls13 = suits_tls13 || strstr(name, "brainpool") == NULL || strstr(name, "tls13") != NULL;
        profile->curve_count = (uint8_t)(profile->curve_count + (is_repeated ? 0 : 1));
    }
    return suits_tls13 || profile->lacks_tls13
               ? PH_OK
               : ph_fail(err, PH_EINVALID,
                         "%scurves: TLS 1.3 can use none of them; add one, or set %smax_version: 1.2",
                         wishes->prefix, wishes->prefix);
}

int ph_tls_profile_init(struct ph_tls_profile *profile, const struct ph_tls_wishes *wishes,
                        struct ph_error *err)
{
    memset(profile, 0, sizeof *profile); /* a route hashes it, padding included */
    profile->lacks_tls12 = wishes->lacks_tls12;
    profile->lacks_tls13 = wishes->lacks_tls13;
    profile->lacks_client_cbc = wishes->lacks_client_cbc && wishes->suite_count == 0;
    if (wishes->suite_count > PH_TLS_SUITES_MAX || wishes->curve_count > PH_TLS_CURVES_MAX) {
        return ph_fail(err, PH_EINVALID, "%scipher_suites and curves: expected at most %d and %d names",
                       wishes->prefix, PH_TLS_SUITES_MAX, PH_TLS_CURVES_MAX);
    }
    const bool has_names = wishes->suite_count + wishes->curve_count > 0;
    SSL_CTX *all = has_names ? context_with_all_suites() : NULL;
    int result = has_names && all == NULL ? ph_fail(err, PH_EUNAVAILABLE, "out of memory")
                                          : add_suites(profile, wishes, all, err);
    result = result == PH_OK ? add_curves(profile, wishes, all, err) : result;
    SSL_CTX_free(all);
    ERR_clear_error();
    return result;
}

static void add_name(struct ph_buf *list, const char *name)
{
    ph_buf_printf(list, "%s%s", list->len > 0 ? ":" : "", name);
}

static bool apply_suites(const struct ph_tls_profile *profile, SSL_CTX *context)
{
    SSL_CTX *all = context_with_all_suites();
    struct ph_buf lists[2] = {PH_BUF(LIST_BYTES_MAX), PH_BUF(LIST_BYTES_MAX)};
    for (unsigned i = 0; all != NULL && i < profile->suite_count; i++) {
        add_name(&lists[is_of_tls13(profile->suites[i])],
                 SSL_CIPHER_get_name(find_suite(all, NULL, profile->suites[i])));
    }
    const bool is_applied =
        all != NULL && SSL_CTX_set_ciphersuites(context, ph_buf_cstr(&lists[1])) == 1 &&
        (lists[0].len == 0 || SSL_CTX_set_cipher_list(context, ph_buf_cstr(&lists[0])) == 1) &&
        SSL_CTX_set_dh_auto(context, 1) == 1;
    ph_buf_fini(&lists[0]);
    ph_buf_fini(&lists[1]);
    SSL_CTX_free(all);
    return is_applied;
}

bool ph_tls_profile_apply(const struct ph_tls_profile *profile, SSL_CTX *context)
{
    PH_LOCAL_BUF(curves, LIST_BYTES_MAX);
    for (unsigned i = 0; i < profile->curve_count; i++) {
        add_name(&curves, profile->curves[i]);
    }
    (void)ph_buf_cstr(&curves);
    return SSL_CTX_set_min_proto_version(context, profile->lacks_tls12 ? TLS1_3_VERSION : TLS1_2_VERSION) ==
               1 &&
           (!profile->lacks_tls13 || SSL_CTX_set_max_proto_version(context, TLS1_2_VERSION) == 1) &&
           (profile->suite_count == 0 || apply_suites(profile, context)) &&
           (curves.len == 0 || SSL_CTX_set1_groups_list(context, curves.ptr) == 1);
}
