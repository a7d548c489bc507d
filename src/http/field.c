/* SPDX-License-Identifier: Apache-2.0 */
#include "http/field.h"

bool ph_http_has_word(const char *list, const char *word)
{
    struct ph_bytes rest = ph_bytes_str(list);
    while (rest.len > 0) {
        struct ph_bytes one = ph_bytes_first(rest, ph_bytes_find(rest, ','));
        if (ph_bytes_ieq(ph_bytes_trim(one), ph_bytes_str(word))) {
            return true;
        }
        rest = ph_bytes_from(rest, one.len + 1);
    }
    return false;
}

bool ph_http_range(const char *field, uint64_t size, uint64_t *out_first, uint64_t *out_last)
{
    struct ph_bytes text = ph_bytes_str(field);
    if (!ph_bytes_istarts(text, PH_BYTES("bytes=")) || size == 0) {
        return false;
    }
    text = ph_bytes_from(text, 6);
    size_t dash = ph_bytes_find(text, '-');
    struct ph_bytes from = ph_bytes_first(text, dash);
    struct ph_bytes to = ph_bytes_from(text, dash + 1);
    uint64_t first = 0;
    uint64_t last = size - 1;
    bool is_range = dash < text.len && (from.len > 0 || to.len > 0) &&
                    (from.len == 0 || ph_bytes_to_u64(from, &first)) &&
                    (to.len == 0 || ph_bytes_to_u64(to, &last));
    if (from.len == 0) { /* the last so many */
        first = last < size ? size - last : 0;
        last = size - 1;
    }
    *out_first = first;
    *out_last = last < size ? last : size - 1;
    return is_range && first <= *out_last;
}

bool ph_http_forwarded_for(const char *field, struct ph_address *out_peer)
{
    struct ph_network network;
    struct ph_error ignored;
    const char *comma = strrchr(field, ',');
    const char *last = comma == NULL ? field : comma + 1;
    last += strspn(last, " \t");
    if (strchr(last, '/') != NULL || ph_network_parse(last, &network, &ignored) != PH_OK) {
        return false;
    }
    *out_peer = (struct ph_address){.family = PH_ADDRESS_IP};
    memcpy(out_peer->ip, network.ip, sizeof out_peer->ip);
    return true;
}
