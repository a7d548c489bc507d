/* SPDX-License-Identifier: Apache-2.0 */
#include "milter/address.h"

static bool skip_prefix(struct ph_bytes *text, const char *prefix)
{
    const bool has_prefix = ph_bytes_starts(*text, ph_bytes_str(prefix));
    if (has_prefix) {
        *text = ph_bytes_from(*text, strlen(prefix));
    }
    return has_prefix;
}

static bool parse_path(struct ph_bytes text, char *out_path)
{
    if (text.len == 0 || text.len >= PH_MILTER_PATH_MAX || text.ptr[0] != '/' ||
        ph_bytes_find(text, '\0') < text.len) {
        return false;
    }
    memcpy(out_path, text.ptr, text.len);
    return true;
}

static bool parse_endpoint(struct ph_bytes text, struct ph_endpoint *out_endpoint)
{
    const size_t at = ph_bytes_find(text, '@');
    if (at == text.len) {
        return ph_endpoint_parse(text, out_endpoint) && out_endpoint->port != 0;
    }
    uint64_t port = 0;
    if (!ph_bytes_to_u64(ph_bytes_first(text, at), &port) || port == 0 || port > UINT16_MAX ||
        !ph_endpoint_parse(ph_bytes_from(text, at + 1), out_endpoint) || out_endpoint->port != 0) {
        return false;
    }
    out_endpoint->port = (uint16_t)port;
    return true;
}

bool ph_milter_address_parse(struct ph_bytes text, struct ph_milter_address *out_address)
{
    struct ph_endpoint *endpoint = &out_address->endpoint;
    *out_address = (struct ph_milter_address){0};
    if (skip_prefix(&text, "unix:") || skip_prefix(&text, "local:") || ph_bytes_starts(text, PH_BYTES("/"))) {
        return parse_path(text, out_address->path);
    }
    const bool is_ipv6 = !skip_prefix(&text, "inet:") && skip_prefix(&text, "inet6:");
    if (!parse_endpoint(text, endpoint)) {
        return false;
    }
    if (strcmp(endpoint->host, "localhost") == 0) {
        endpoint->is_ip = ph_ip_parse(ph_bytes_str(is_ipv6 ? "::1" : "127.0.0.1"), &endpoint->address);
    }
    return true;
}
