/* SPDX-License-Identifier: Apache-2.0 */
#include "mailauth/names.h"

#include "dns/endpoint.h"
#include "mailauth/record.h"

enum { LABEL_MAX = 63, ESCAPED_NAME_MAX = 4 * (PH_DOMAIN_LEN_MAX + 2), UTF8_DOMAIN_MAX = 1024 };

const char *ph_domain_normalize(struct ph_bytes domain, struct ph_arena *arena)
{
    if (domain.len > 0 && domain.ptr[domain.len - 1] == '.') {
        domain.len--;
    }
    const char *ascii = NULL;
    struct ph_error ignored = {0};
    if (domain.len == 0 || domain.len > UTF8_DOMAIN_MAX ||
        ph_dkim_ascii_domain(domain, arena, &ascii, &ignored) != PH_OK ||
        !ph_host_name_is_valid(ph_bytes_str(ascii))) {
        return NULL;
    }
    char *lower = ph_arena_strdup(arena, ph_bytes_str(ascii));
    for (char *c = lower; *c != '\0'; c++) {
        *c = ph_ascii_lower(*c);
    }
    return lower;
}

bool ph_domain_is_within(const char *name, const char *parent)
{
    const size_t len = strlen(name);
    const size_t parent_len = strlen(parent);
    return len >= parent_len && strcmp(name + len - parent_len, parent) == 0 &&
           (len == parent_len || name[len - parent_len - 1] == '.');
}

static bool put_label(struct ph_buf *out, struct ph_bytes label)
{
    if (label.len == 0 || label.len > LABEL_MAX) {
        return false;
    }
    if (out->len > 0) {
        ph_buf_byte(out, '.');
    }
    for (size_t i = 0; i < label.len; i++) {
        const uint8_t c = label.ptr[i];
        if (c <= ' ' || c > '~' || c == '\\' || c == '.') {
            ph_buf_printf(out, "\\%03u", (unsigned)c);
        } else {
            ph_buf_byte(out, (uint8_t)ph_ascii_lower((char)c));
        }
    }
    return true;
}

static const char *finish_name(struct ph_buf *name, bool is_valid, struct ph_arena *arena)
{
    const char *copy = is_valid && name->len > 0 ? ph_arena_strdup(arena, ph_buf_view(name)) : NULL;
    ph_buf_fini(name);
    return copy;
}

const char *ph_domain_to_query(struct ph_bytes name, struct ph_arena *arena)
{
    struct ph_buf out = PH_BUF(ESCAPED_NAME_MAX);
    bool is_valid = name.len <= PH_DOMAIN_LEN_MAX && ph_bytes_find(name, '.') < name.len;
    for (size_t at = 0; is_valid && at <= name.len;) {
        const struct ph_bytes rest = ph_bytes_from(name, at);
        const size_t len = ph_bytes_find(rest, '.');
        is_valid = put_label(&out, ph_bytes_first(rest, len));
        at += len + 1;
    }
    return finish_name(&out, is_valid, arena);
}

const char *ph_domain_from_wire(struct ph_bytes wire, struct ph_arena *arena)
{
    struct ph_buf out = PH_BUF(ESCAPED_NAME_MAX);
    bool is_valid = wire.len <= PH_DOMAIN_LEN_MAX + 2;
    while (is_valid && wire.len > 1) {
        const size_t len = wire.ptr[0];
        is_valid = len < wire.len && put_label(&out, ph_bytes_of(wire.ptr + 1, len));
        wire = ph_bytes_from(wire, len + 1);
    }
    return finish_name(&out, is_valid && wire.len == 1 && wire.ptr[0] == 0, arena);
}

void ph_domain_put_reversed_ip(const struct ph_address *address, struct ph_buf *out)
{
    const bool is_ipv4 = ph_address_is_ipv4(address);
    for (size_t i = sizeof address->ip; i > (is_ipv4 ? 12U : 0U); i--) {
        const unsigned byte = address->ip[i - 1];
        if (is_ipv4) {
            ph_buf_printf(out, "%u.", byte);
        } else {
            ph_buf_printf(out, "%x.%x.", byte & 0xFU, byte >> 4U);
        }
    }
}

const char *ph_printable_copy(struct ph_bytes text, size_t max, struct ph_arena *arena)
{
    text = ph_bytes_first(text, max);
    char *copy = ph_arena_strdup(arena, text);
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] < ' ' || text.ptr[i] > '~') {
            copy[i] = '?';
        }
    }
    return copy;
}
