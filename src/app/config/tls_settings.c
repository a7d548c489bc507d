/* SPDX-License-Identifier: Apache-2.0 */
#include "app/config/tls_settings.h"

#include "base/mem.h"
#include "dns/endpoint.h"
#include "http/client.h"

struct ph_tls_certificate *ph_config_certificates(const struct ph_config_tls *tls, unsigned *out_count)
{
    struct ph_tls_certificate *files = ph_zalloc(((2 * (size_t)tls->certificates_count) + 1) * sizeof *files);
    *out_count = 0;
    for (unsigned i = 0; i < tls->certificates_count; i++) {
        const struct ph_config_certificate *one = &tls->certificates[i];
        files[(*out_count)++] = (struct ph_tls_certificate){one->certificate, one->key};
        if (one->alt_certificate[0] != '\0') {
            files[(*out_count)++] =
                (struct ph_tls_certificate){one->alt_certificate, one->alt_key, .is_alternative = true};
        }
    }
    return files;
}

int ph_config_tls_profile(const struct ph_config_tls *tls, struct ph_tls_profile *out_profile,
                          struct ph_error *err)
{
    for (unsigned i = 0; i < tls->certificates_count; i++) {
        if ((tls->certificates[i].alt_certificate[0] == '\0') != (tls->certificates[i].alt_key[0] == '\0')) {
            return ph_fail(err, PH_EINVALID,
                           "tls.certificates.%u: alt_certificate and alt_key must both be set", i);
        }
    }
    const struct ph_tls_wishes wishes = {
        .prefix = "tls.",
        .lacks_tls12 = tls->min_version == PH_CONFIG_TLS_1_3,
        .lacks_tls13 = tls->max_version == PH_CONFIG_TLS_1_2,
        .lacks_client_cbc = true,
        .suites = tls->cipher_suites,
        .suite_count = tls->cipher_suites_count,
        .curves = tls->curves,
        .curve_count = tls->curves_count,
    };
    return ph_tls_profile_init(out_profile, &wishes, err);
}

int ph_config_ocsp(const char *key, enum ph_config_ocsp mode, const char *url,
                   struct ph_ocsp_options *options, struct ph_error *err)
{
    static const enum ph_ocsp_mode modes[] = {[PH_CONFIG_OCSP_OFF] = PH_OCSP_OFF,
                                              [PH_CONFIG_OCSP_SOFT_FAIL] = PH_OCSP_SOFT_FAIL,
                                              [PH_CONFIG_OCSP_HARD_FAIL] = PH_OCSP_HARD_FAIL};
    const struct ph_bytes text = ph_bytes_str(url);
    *options = (struct ph_ocsp_options){modes[mode], url, options->signers_file, ph_http_post};
    if (text.len > 0 && mode == PH_CONFIG_OCSP_OFF) {
        return ph_fail(err, PH_EINVALID, "%s: expected soft-fail or hard-fail because a URL is set", key);
    }
    return text.len == 0 || ph_bytes_istarts(text, PH_BYTES("http://")) ||
                   ph_bytes_istarts(text, PH_BYTES("https://"))
               ? PH_OK
               : ph_fail(err, PH_EINVALID, "%s_url: expected an http or https URL, found \"%.100s\"", key,
                         url);
}

bool ph_config_has_client_ocsp(const struct ph_config_root *root)
{
    for (unsigned i = 0; i < root->listeners_count; i++) {
        if (root->listeners[i].client_ocsp != PH_CONFIG_OCSP_OFF) {
            return true;
        }
    }
    return false;
}

bool ph_config_route_is_direct(const struct ph_config_route *route, uint16_t *out_port)
{
    const struct ph_bytes host = ph_bytes_str(route->relay_host);
    struct ph_endpoint endpoint = {0};
    const bool is_direct =
        ph_bytes_eq(host, PH_BYTES("direct")) ||
        (ph_bytes_istarts(host, PH_BYTES("direct:")) && ph_endpoint_parse(host, &endpoint));
    *out_port = is_direct ? endpoint.port : 0;
    return is_direct;
}
