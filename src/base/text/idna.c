/* SPDX-License-Identifier: Apache-2.0 */
#include "base/text/idna.h"

#include <idn2.h>

#include "base/local.h"
#include "base/utf8.h"

enum { DOMAIN_BYTES_MAX = 1024 };

bool ph_idna_has_a_label(struct ph_bytes domain)
{
    for (; domain.len > 0; domain = ph_bytes_from(domain, ph_bytes_find(domain, '.') + 1)) {
        if (ph_bytes_istarts(domain, PH_BYTES("xn--"))) {
            return true;
        }
    }
    return false;
}

static int convert(struct ph_bytes domain, bool wants_unicode, struct ph_arena *arena,
                   struct ph_bytes *out_domain, struct ph_error *err)
{
    if (ph_utf8_is_ascii(domain) && !(wants_unicode && ph_idna_has_a_label(domain))) {
        *out_domain = domain;
        return PH_OK;
    }
    if (domain.len > DOMAIN_BYTES_MAX || ph_bytes_find(domain, 0) < domain.len) {
        return ph_fail(err, PH_EINVALID, "domain is too long or contains NUL");
    }
    uint8_t *ascii = NULL;
    char *unicode = NULL;
    int status = idn2_lookup_u8((const uint8_t *)ph_arena_strdup(arena, domain), &ascii,
                                IDN2_NFC_INPUT | IDN2_NONTRANSITIONAL);
    if (status == IDN2_OK && wants_unicode) {
        status = idn2_to_unicode_8z8z((const char *)ascii, &unicode, 0);
    }
    if (status == IDN2_OK) {
        *out_domain =
            ph_bytes_str(ph_arena_strdup(arena, ph_bytes_str(wants_unicode ? unicode : (const char *)ascii)));
    }
    idn2_free(ascii);
    idn2_free(unicode);
    return status == IDN2_OK ? PH_OK : ph_fail(err, PH_EINVALID, "domain: %s", idn2_strerror(status));
}

int ph_idna_to_ascii(struct ph_bytes domain, struct ph_arena *arena, struct ph_bytes *out_domain,
                     struct ph_error *err)
{
    return convert(domain, false, arena, out_domain, err);
}

int ph_idna_to_unicode(struct ph_bytes domain, struct ph_arena *arena, struct ph_bytes *out_domain,
                       struct ph_error *err)
{
    return convert(domain, true, arena, out_domain, err);
}

bool ph_idna_eq(struct ph_bytes a, struct ph_bytes b)
{
    PH_LOCAL_ARENA(arena);
    return ph_bytes_ieq(a, b) || (ph_idna_to_ascii(a, &arena, &a, NULL) == PH_OK &&
                                  ph_idna_to_ascii(b, &arena, &b, NULL) == PH_OK && ph_bytes_ieq(a, b));
}

struct ph_bytes ph_idna_address(struct ph_bytes address, struct ph_arena *arena)
{
    const size_t ascii = ph_utf8_ascii_len(address);
    const uint8_t *at = ascii == address.len ? NULL : memrchr(address.ptr, '@', address.len);
    const size_t local = at == NULL ? SIZE_MAX : (size_t)(at - address.ptr) + 1;
    struct ph_bytes domain = {0};
    if (local > ascii || ph_idna_to_ascii(ph_bytes_from(address, local), arena, &domain, NULL) != PH_OK ||
        domain.len == 0) {
        return address;
    }
    uint8_t *text = ph_arena_zalloc(arena, local + domain.len + 1);
    memcpy(text, address.ptr, local);
    memcpy(text + local, domain.ptr, domain.len);
    return ph_bytes_of(text, local + domain.len);
}

void ph_idna_put_address(struct ph_buf *out, struct ph_bytes address)
{
    if (ph_utf8_is_ascii(address)) {
        ph_buf_bytes(out, address);
        return;
    }
    PH_LOCAL_ARENA(arena);
    ph_buf_bytes(out, ph_idna_address(address, &arena));
}
