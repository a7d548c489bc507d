/* SPDX-License-Identifier: Apache-2.0 */
#include "dns/rdata.h"

/* Takes one length-prefixed string off *REST, which is not empty. */
static bool take_string(struct ph_bytes *rest, struct ph_bytes *out_string)
{
    const size_t len = rest->ptr[0];
    if (len >= rest->len) {
        return false;
    }
    *out_string = ph_bytes_of(rest->ptr + 1, len);
    *rest = ph_bytes_from(*rest, len + 1);
    return true;
}

bool ph_rdata_name(struct ph_bytes rdata, char out[PH_HOST_NAME_MAX])
{
    size_t len = 0;
    struct ph_bytes label;
    while (rdata.len > 0 && take_string(&rdata, &label)) {
        if (label.len == 0) {
            out[len > 0 ? len - 1 : 0] = '\0';
            return rdata.len == 0;
        }
        if (!ph_host_name_is_valid(label) || ph_bytes_find(label, '.') < label.len ||
            len + label.len >= PH_HOST_NAME_MAX) {
            break;
        }
        for (size_t i = 0; i < label.len; i++) {
            out[len++] = ph_ascii_lower((char)label.ptr[i]);
        }
        out[len++] = '.';
    }
    out[0] = '\0';
    return false;
}

bool ph_rdata_mx(struct ph_bytes rdata, struct ph_rdata_mx *out_mx)
{
    if (rdata.len < 3) {
        return false;
    }
    out_mx->preference = (unsigned)rdata.ptr[0] << 8U | rdata.ptr[1];
    return ph_rdata_name(ph_bytes_from(rdata, 2), out_mx->host);
}

bool ph_rdata_txt(struct ph_bytes rdata, struct ph_buf *out)
{
    ph_buf_clear(out);
    struct ph_bytes string;
    while (rdata.len > 0 && take_string(&rdata, &string)) {
        ph_buf_bytes(out, string);
    }
    return rdata.len == 0 && !out->has_overflowed;
}

bool ph_rdata_tlsa(struct ph_bytes rdata, struct ph_rdata_tlsa *out_tlsa)
{
    if (rdata.len < 4) {
        return false;
    }
    *out_tlsa = (struct ph_rdata_tlsa){rdata.ptr[0], rdata.ptr[1], rdata.ptr[2], ph_bytes_from(rdata, 3)};
    return true;
}
