/* SPDX-License-Identifier: Apache-2.0 */
#include "dns/endpoint.h"

#include <arpa/inet.h>

enum { LABEL_MAX = 63 };

bool ph_ip_from_bytes(struct ph_bytes bytes, struct ph_address *out_address)
{
    if (bytes.len != 4 && bytes.len != 16) {
        return false;
    }
    *out_address = (struct ph_address){.family = PH_ADDRESS_IP, .ip = {[10] = 0xFF, [11] = 0xFF}};
    memcpy(out_address->ip + sizeof out_address->ip - bytes.len, bytes.ptr, bytes.len);
    return true;
}

bool ph_ip_parse(struct ph_bytes text, struct ph_address *out_address)
{
    char copy[INET6_ADDRSTRLEN] = "";
    uint8_t ip[16];
    if (text.len == 0 || text.len >= sizeof copy || ph_bytes_find(text, 0) < text.len) {
        return false;
    }
    memcpy(copy, text.ptr, text.len);
    if (inet_pton(AF_INET, copy, ip) == 1) {
        return ph_ip_from_bytes(ph_bytes_of(ip, 4), out_address);
    }
    return inet_pton(AF_INET6, copy, ip) == 1 && ph_ip_from_bytes(ph_bytes_of(ip, 16), out_address);
}

bool ph_host_name_is_valid(struct ph_bytes text)
{
    size_t label = 0;
    for (size_t i = 0; i < text.len; i++) {
        const char c = ph_ascii_lower((char)text.ptr[i]);
        const bool is_allowed = (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-' || c == '_';
        if (c == '.' && label > 0) {
            label = 0;
        } else if (!is_allowed || ++label > LABEL_MAX) {
            return false;
        }
    }
    return label > 0 && text.len < PH_HOST_NAME_MAX;
}

static bool parse_port(struct ph_bytes text, uint16_t *out_port)
{
    static const struct {
        const char *name;
        uint16_t port;
    } services[] = {{"smtp", 25}, {"smtps", 465}, {"submissions", 465}, {"submission", 587}};
    for (size_t i = 0; i < sizeof services / sizeof services[0]; i++) {
        if (ph_bytes_ieq(text, ph_bytes_str(services[i].name))) {
            *out_port = services[i].port;
            return true;
        }
    }
    uint64_t port = 0;
    if (!ph_bytes_to_u64(text, &port) || port == 0 || port > UINT16_MAX) {
        return false;
    }
    *out_port = (uint16_t)port;
    return true;
}

static bool parse_host(struct ph_bytes host, struct ph_endpoint *endpoint)
{
    endpoint->is_ip = ph_ip_parse(host, &endpoint->address);
    if (endpoint->is_ip) {
        ph_address_format_ip(&endpoint->address, endpoint->host);
        return true;
    }
    if (host.len > 0 && host.ptr[host.len - 1] == '.') {
        host.len--;
    }
    if (!ph_host_name_is_valid(host)) {
        return false;
    }
    for (size_t i = 0; i < host.len; i++) {
        endpoint->host[i] = ph_ascii_lower((char)host.ptr[i]);
    }
    /* Only digits and dots: a mistyped IPv4 address. */
    return strspn(endpoint->host, "0123456789.") < host.len;
}

bool ph_endpoint_parse(struct ph_bytes text, struct ph_endpoint *out_endpoint)
{
    *out_endpoint = (struct ph_endpoint){0};
    struct ph_bytes host = text;
    struct ph_bytes rest = {NULL, 0};
    if (ph_bytes_starts(text, PH_BYTES("["))) {
        const size_t end = ph_bytes_find(text, ']');
        if (end == text.len) {
            return false;
        }
        host = ph_bytes_of(text.ptr + 1, end - 1);
        host = ph_bytes_istarts(host, PH_BYTES("IPv6:")) ? ph_bytes_from(host, 5) : host;
        rest = ph_bytes_from(text, end + 1);
    } else if (!ph_ip_parse(text, &out_endpoint->address)) {
        host = ph_bytes_first(text, ph_bytes_find(text, ':'));
        rest = ph_bytes_from(text, host.len);
    }
    if (rest.len > 0 && (rest.ptr[0] != ':' || !parse_port(ph_bytes_from(rest, 1), &out_endpoint->port))) {
        return false;
    }
    return parse_host(host, out_endpoint);
}

#define V4(a, b, c, bits)                                                      \
    {                                                                          \
        {0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xFF, 0xFF, (a), (b), (c)}, 96 + (bits) \
    }

enum ph_address_scope ph_address_scope(const struct ph_address *address)
{
    static const struct ph_network documentation[] = {
        V4(192, 0, 2, 24), V4(198, 51, 100, 24), V4(203, 0, 113, 24), {{0x20, 0x01, 0x0D, 0xB8}, 32}};
    static const struct ph_network special[] = {
        V4(0, 0, 0, 8),      V4(10, 0, 0, 8),    V4(100, 64, 0, 10), V4(127, 0, 0, 8),
        V4(169, 254, 0, 16), V4(172, 16, 0, 12), V4(192, 0, 0, 24),  V4(192, 168, 0, 16),
        V4(198, 18, 0, 15),  V4(224, 0, 0, 3),   {{0x20, 0x01}, 23}, {{0x20, 0x02}, 16},
    };
    /* The rest of IPv6 is local, multicast or unassigned, or embeds an IPv4 address. */
    static const struct ph_network global_unicast = {{0x20}, 3};
    if (ph_networks_have(documentation, sizeof documentation / sizeof documentation[0], address)) {
        return PH_SCOPE_DOCUMENTATION;
    }
    const bool is_global = ph_address_is_ipv4(address) || ph_network_has(&global_unicast, address);
    return is_global && !ph_networks_have(special, sizeof special / sizeof special[0], address)
               ? PH_SCOPE_PUBLIC
               : PH_SCOPE_SPECIAL;
}
