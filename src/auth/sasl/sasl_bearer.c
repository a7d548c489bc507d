/* SPDX-License-Identifier: Apache-2.0 */
/*
 * OAUTHBEARER: n,a=USER,^Ahost=...^Aauth=Bearer TOKEN^A^A
 * XOAUTH2:     user=USER^Aauth=Bearer TOKEN^A^A
 */
#include "auth/sasl/sasl_bearer.h"

#include "base/split.h"

enum { SEPARATOR = 1 };

/* Unknown keys are ignored. An empty `auth` asks for the error challenge (RFC 7628 section 4.3). */
static int parse_pairs(struct ph_bytes rest, struct ph_arena *arena, struct ph_sasl_bearer *out,
                       struct ph_error *err)
{
    bool has_auth = false;
    while (rest.len > 0) {
        const struct ph_bytes pair = ph_bytes_split(&rest, SEPARATOR);
        if (ph_bytes_starts(pair, PH_BYTES("user=")) && out->user.len == 0) {
            out->user = ph_arena_bytes(arena, ph_bytes_from(pair, 5));
        } else if (ph_bytes_starts(pair, PH_BYTES("auth="))) {
            if (has_auth) {
                return ph_fail(err, PH_EINVALID, "OAuth: more than one auth value");
            }
            has_auth = true;
            if (ph_bytes_istarts(pair, PH_BYTES("auth=Bearer "))) {
                out->token = ph_bytes_trim(ph_bytes_from(pair, 12));
            }
        }
    }
    return has_auth ? PH_OK : ph_fail(err, PH_EINVALID, "OAuth: expected auth=Bearer and a token");
}

/* RFC 5801 section 4 writes a comma as =2C and an equals sign as =3D. Many clients leave the equals sign as it is. */
static struct ph_bytes unescape_name(struct ph_bytes name, struct ph_arena *arena)
{
    uint8_t *plain = ph_arena_alloc(arena, name.len + 1);
    size_t len = 0;
    while (name.len > 0) {
        const bool is_comma = ph_bytes_starts(name, PH_BYTES("=2C"));
        const bool is_escape = is_comma || ph_bytes_starts(name, PH_BYTES("=3D"));
        plain[len++] = is_comma ? ',' : name.ptr[0];
        name = ph_bytes_from(name, is_escape ? 3 : 1);
    }
    return ph_bytes_of(plain, len);
}

int ph_sasl_oauthbearer_parse(struct ph_bytes message, struct ph_arena *arena, struct ph_sasl_bearer *out,
                              struct ph_error *err)
{
    *out = (struct ph_sasl_bearer){0};
    struct ph_bytes header = ph_bytes_split(&message, SEPARATOR);
    const struct ph_bytes binding = ph_bytes_split(&header, ',');
    const struct ph_bytes name = ph_bytes_split(&header, ',');
    if (!ph_bytes_eq(binding, PH_BYTES("n")) && !ph_bytes_eq(binding, PH_BYTES("y"))) {
        return ph_fail(err, PH_EINVALID, "OAUTHBEARER: expected a GS2 header without channel binding");
    }
    /* An example in RFC 7628 has "user=", and some clients follow it. */
    if (ph_bytes_starts(name, PH_BYTES("a=")) || ph_bytes_starts(name, PH_BYTES("user="))) {
        out->user = unescape_name(ph_bytes_from(name, ph_bytes_find(name, '=') + 1), arena);
    } else if (name.len > 0) {
        return ph_fail(err, PH_EINVALID, "OAUTHBEARER: expected a= before the user name");
    }
    return parse_pairs(message, arena, out, err);
}

int ph_sasl_xoauth2_parse(struct ph_bytes message, struct ph_arena *arena, struct ph_sasl_bearer *out,
                          struct ph_error *err)
{
    *out = (struct ph_sasl_bearer){0};
    return parse_pairs(message, arena, out, err);
}
