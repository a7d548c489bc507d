/* SPDX-License-Identifier: Apache-2.0 */
#include "outbound/route/hop.h"

#include <stdio.h>

#include "net/ports.h"

enum { SMTP_PORT = 25, LMTP_PORT = 24 };

static bool skip(struct ph_bytes *text, struct ph_bytes prefix)
{
    const bool is_found = ph_bytes_istarts(*text, prefix);
    *text = is_found ? ph_bytes_from(*text, prefix.len) : *text;
    return is_found;
}

static int parse_path(struct ph_bytes path, struct ph_hop *hop, struct ph_error *err)
{
    if (hop->kind != PH_HOP_LMTP) {
        return ph_fail(err, PH_EINVALID, "a unix socket can be used only with LMTP: write lmtp:unix:PATH");
    }
    if (!ph_bytes_starts(path, PH_BYTES("/"))) {
        return ph_fail(err, PH_EINVALID, "the path of the next hop's socket must start with /");
    }
    if (path.len >= sizeof hop->path) {
        return ph_fail(err, PH_EINVALID, "the path of the next hop's socket is longer than %d bytes",
                       PH_HOP_PATH_MAX - 1);
    }
    for (size_t i = 0; i < path.len; i++) {
        if (path.ptr[i] < ' ' || path.ptr[i] > '~') {
            return ph_fail(err, PH_EINVALID, "the path of the next hop's socket must be printable ASCII");
        }
    }
    memcpy(hop->path, path.ptr, path.len);
    return PH_OK;
}

static int parse_endpoint(struct ph_bytes text, struct ph_hop *hop, struct ph_error *err)
{
    struct ph_endpoint *endpoint = &hop->endpoint;
    if (!ph_endpoint_parse(text, endpoint)) {
        return ph_fail(err, PH_EINVALID,
                       "the next hop needs a host name or an IP address, and optionally a port from 1 to "
                       "65535, as in smtp:mail.example.org:25 or smtp:[2001:db8::1]:25");
    }
    /* Without brackets, a port would be read as the end of the address. */
    if (strchr(endpoint->host, ':') != NULL && !ph_bytes_starts(text, PH_BYTES("["))) {
        return ph_fail(err, PH_EINVALID,
                       "write the next hop's IPv6 address in brackets, as in smtp:[2001:db8::1]:25");
    }
    if (ph_bytes_has_word(PH_BYTES("0.0.0.0 ::"), ph_bytes_str(endpoint->host))) {
        return ph_fail(err, PH_EINVALID,
                       "the next hop %s is no host; for this machine, write 127.0.0.1 or [::1]",
                       endpoint->host);
    }
    if (endpoint->port == 0) {
        endpoint->port = hop->kind == PH_HOP_LMTP ? LMTP_PORT : SMTP_PORT;
    }
    return PH_OK;
}

int ph_hop_parse(struct ph_bytes text, struct ph_hop *out, struct ph_error *err)
{
    *out = (struct ph_hop){.kind = PH_HOP_DEFAULT};
    if (ph_bytes_ieq(text, PH_BYTES("default"))) {
        return PH_OK;
    }
    if (skip(&text, PH_BYTES("smtp:"))) {
        out->kind = PH_HOP_SMTP;
    } else if (skip(&text, PH_BYTES("lmtp:"))) {
        out->kind = PH_HOP_LMTP;
    } else {
        return ph_fail(err, PH_EINVALID,
                       "a next hop is smtp:HOST[:PORT], lmtp:HOST[:PORT], lmtp:unix:PATH or default");
    }
    if (skip(&text, PH_BYTES("unix:"))) {
        return parse_path(text, out, err);
    }
    (void)skip(&text, PH_BYTES("inet:"));
    const int result = parse_endpoint(text, out, err);
    /* The stored form of these names would be read as a prefix. */
    if (result == PH_OK && ph_bytes_has_word(PH_BYTES("unix inet"), ph_bytes_str(out->endpoint.host))) {
        return ph_fail(err, PH_EINVALID, "the next hop needs a path after unix: or a host after inet:");
    }
    return result;
}

const char *ph_hop_format(const struct ph_hop *hop, char out[PH_HOP_TEXT_MAX])
{
    const bool is_ipv6 = strchr(hop->endpoint.host, ':') != NULL;
    if (hop->kind == PH_HOP_DEFAULT) {
        snprintf(out, PH_HOP_TEXT_MAX, "default");
    } else if (hop->path[0] != '\0') {
        snprintf(out, PH_HOP_TEXT_MAX, "lmtp:unix:%s", hop->path);
    } else {
        snprintf(out, PH_HOP_TEXT_MAX, "%s:%s%s%s:%u", hop->kind == PH_HOP_LMTP ? "lmtp" : "smtp",
                 is_ipv6 ? "[" : "", hop->endpoint.host, is_ipv6 ? "]" : "", hop->endpoint.port);
    }
    return out;
}

int ph_hop_check_port(const struct ph_hop *hop, struct ph_error *err)
{
    struct ph_error blocked = {0};
    const bool has_port = hop->kind != PH_HOP_DEFAULT && hop->path[0] == '\0';
    return has_port && ph_port_check(hop->endpoint.port, &blocked) != PH_OK
               ? ph_fail(err, PH_EINVALID, "%s", blocked.text)
               : PH_OK;
}
