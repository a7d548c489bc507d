/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A descent along the grammar of RFC 5321 section 4.1.2, with the wider atoms, quoted text and labels of RFC 6531
 * section 3.3. Every rule takes what it knows off the front of a cursor, or says no; nothing is passed over.
 * path.h lists the deviations from the grammar.
 */
#include "smtp/path.h"

#include <arpa/inet.h>
#include <netinet/in.h>

#include "base/utf8.h"

struct cursor {
    struct ph_bytes in;
    struct ph_smtp_path *out; /* where the address is put together */
};

static int peek(const struct cursor *c)
{
    return c->in.len == 0 ? -1 : c->in.ptr[0];
}

static bool take(struct cursor *c, uint8_t octet)
{
    if (peek(c) != octet) {
        return false;
    }
    c->in = ph_bytes_from(c->in, 1);
    return true;
}

static bool put(struct cursor *c, const void *ptr, size_t len)
{
    if (len > sizeof c->out->address - c->out->len) {
        return false;
    }
    if (ptr == NULL || len == 0) {
        return true;
    }
    memcpy(c->out->address + c->out->len, ptr, len);
    c->out->len += len;
    return true;
}

static bool is_alnum(int c)
{
    return (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9');
}

static bool is_atext(int c)
{
    return is_alnum(c) || c >= 0x80 || (c > 0 && strchr("!#$%&'*+-/=?^_`{|}~", c) != NULL);
}

static bool is_label_byte(int c)
{
    return is_alnum(c) || c == '-' || c == '_' || c >= 0x80;
}

/* Sub-domain: letters, digits, underscores, inner hyphens; U-labels may be any UTF-8, IDNA is checked where domains are kept. */
static bool take_label(struct cursor *c)
{
    size_t len = 0;
    while (len < c->in.len && is_label_byte(c->in.ptr[len])) {
        len++;
    }
    if (len == 0 || len > PH_SMTP_LABEL_MAX || c->in.ptr[0] == '-' || c->in.ptr[len - 1] == '-') {
        return false;
    }
    bool has_room = put(c, c->in.ptr, len);
    c->in = ph_bytes_from(c->in, len);
    return has_room;
}

static bool take_domain(struct cursor *c)
{
    size_t start = c->out->len;
    if (!take_label(c)) {
        return false;
    }
    /* A final dot marks an absolute name and is dropped. */
    while (take(c, '.') && peek(c) != '>' && peek(c) != ' ' && c->in.len > 0) {
        if (!put(c, ".", 1) || !take_label(c)) {
            return false;
        }
    }
    return c->out->len - start <= PH_SMTP_DOMAIN_MAX;
}

/* What stands between the brackets of an address literal (RFC 5321 section 4.1.3). */
static bool is_literal(struct ph_bytes text)
{
    char name[INET6_ADDRSTRLEN + 1];
    struct in6_addr address;
    if (text.len == 0) {
        return false;
    }
    struct ph_bytes ipv6 = PH_BYTES("IPv6:");
    bool is_ipv6 = ph_bytes_istarts(text, ipv6);
    struct ph_bytes number = is_ipv6 ? ph_bytes_from(text, ipv6.len) : text;
    size_t colon = ph_bytes_find(text, ':');
    if (is_ipv6 || colon == text.len) {
        if (number.len == 0 || number.len >= sizeof name) {
            return false;
        }
        memcpy(name, number.ptr, number.len);
        name[number.len] = '\0';
        return inet_pton(is_ipv6 ? AF_INET6 : AF_INET, name, &address) == 1;
    }
    /* General-address-literal: a tag, a colon and printable text. None is registered; none is local. */
    for (size_t i = 0; i < colon; i++) {
        if (!is_alnum(text.ptr[i]) && text.ptr[i] != '-') {
            return false;
        }
    }
    return colon > 0 && is_alnum(text.ptr[colon - 1]) && colon + 1 < text.len;
}

static bool take_literal(struct cursor *c)
{
    size_t close = ph_bytes_find(c->in, ']');
    struct ph_bytes text = ph_bytes_from(ph_bytes_first(c->in, close), 1);
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] < 33 || text.ptr[i] > 126 || text.ptr[i] == '[' || text.ptr[i] == '\\') {
            return false;
        }
    }
    if (close == c->in.len || close + 1 > PH_SMTP_DOMAIN_MAX || !is_literal(text) ||
        !put(c, c->in.ptr, close + 1)) {
        return false;
    }
    c->in = ph_bytes_from(c->in, close + 1);
    return true;
}

/* Reads a quoted string into OUT without its quoting. */
static bool take_quoted(struct cursor *c, uint8_t out[PH_ENVELOPE_ADDRESS_MAX], size_t *out_len)
{
    *out_len = 0;
    if (!take(c, '"')) {
        return false;
    }
    while (!take(c, '"')) {
        bool is_escaped = take(c, '\\');
        int octet = peek(c);
        if (octet < 32 || octet == 127 || (is_escaped && octet > 127)) {
            return false;
        }
        if (*out_len == PH_ENVELOPE_ADDRESS_MAX) {
            return false;
        }
        out[(*out_len)++] = (uint8_t)octet;
        c->in = ph_bytes_from(c->in, 1);
    }
    return true;
}

static size_t dot_string_len(struct ph_bytes text)
{
    size_t len = 0;
    bool wants_atom = true;
    while (len < text.len && (is_atext(text.ptr[len]) || (text.ptr[len] == '.' && !wants_atom))) {
        wants_atom = text.ptr[len] == '.';
        len++;
    }
    return wants_atom ? 0 : len;
}

static bool put_local(struct cursor *c, struct ph_bytes local)
{
    if (local.len > 0 && dot_string_len(local) == local.len) {
        return put(c, local.ptr, local.len);
    }
    bool has_room = put(c, "\"", 1);
    for (size_t i = 0; i < local.len && has_room; i++) {
        bool is_special = local.ptr[i] == '"' || local.ptr[i] == '\\';
        has_room = (!is_special || put(c, "\\", 1)) && put(c, &local.ptr[i], 1);
    }
    return has_room && put(c, "\"", 1);
}

static bool take_local(struct cursor *c)
{
    size_t len = 0;
    if (peek(c) == '"') {
        uint8_t text[PH_ENVELOPE_ADDRESS_MAX];
        return take_quoted(c, text, &len) && put_local(c, (struct ph_bytes){text, len});
    }
    while (len < c->in.len && (is_atext(c->in.ptr[len]) || c->in.ptr[len] == '.')) {
        len++;
    }
    const struct ph_bytes local = ph_bytes_first(c->in, len);
    c->in = ph_bytes_from(c->in, len);
    return len > 0 && put_local(c, local);
}

/* "@one.example,@two.example:" is read and forgotten. */
static bool take_source_route(struct cursor *c)
{
    if (peek(c) != '@') {
        return true;
    }
    do {
        if (!take(c, '@') || !take_domain(c)) {
            return false;
        }
        c->out->len = 0;
    } while (take(c, ','));
    return take(c, ':');
}

/* Takes what follows a sender's local part. The domain is only recorded, so its labels may be empty or malformed. */
static bool take_sender_domain(struct cursor *c)
{
    size_t len = 0;
    if (take(c, '@')) {
        if (peek(c) == '[') {
            return put(c, "@", 1) && take_literal(c);
        }
        for (size_t label = 0; len < c->in.len && (is_label_byte(c->in.ptr[len]) || c->in.ptr[len] == '.');
             len++) {
            label = c->in.ptr[len] == '.' ? 0 : label + 1;
            if (label > PH_SMTP_LABEL_MAX) {
                return false;
            }
        }
    }
    struct ph_bytes domain = ph_bytes_first(c->in, len);
    c->in = ph_bytes_from(c->in, len);
    /* Linux reports an unset host or domain name as "(none)". */
    const struct ph_bytes unset = PH_BYTES("(none)");
    if (ph_bytes_starts(c->in, unset)) {
        c->in = ph_bytes_from(c->in, unset.len);
    }
    while (domain.len > 0 && domain.ptr[domain.len - 1] == '.') {
        domain.len--;
    }
    if (domain.len == 0) {
        /* A quoted "@" would later be taken for the start of a domain. */
        return ph_bytes_find(ph_smtp_path_address(c->out), '@') == c->out->len;
    }
    return domain.len <= PH_SMTP_DOMAIN_MAX && put(c, "@", 1) && put(c, domain.ptr, domain.len);
}

/* Takes what follows a recipient's local part. Only the postmaster needs no domain. */
static bool take_recipient_domain(struct cursor *c)
{
    const struct ph_bytes postmaster = PH_BYTES("postmaster");
    if (take(c, '@')) {
        return put(c, "@", 1) && (peek(c) == '[' ? take_literal(c) : take_domain(c));
    }
    const bool is_postmaster = ph_bytes_ieq(ph_smtp_path_address(c->out), postmaster);
    c->out->len = 0;
    return is_postmaster && put(c, postmaster.ptr, postmaster.len);
}

static void skip_spaces(struct cursor *c)
{
    while (take(c, ' ')) {
    }
}

/* Takes a display name, which may be empty, and the bracket after it, as in "<Ann <ann@example.net>>". */
static bool take_display_name(struct cursor *c)
{
    bool is_quoted = false;
    bool is_escaped = false;
    for (size_t i = 0; i < c->in.len; i++) {
        const uint8_t byte = c->in.ptr[i];
        if (byte < 32 || byte == 127 || (!is_quoted && (byte == '>' || byte == '['))) {
            return false;
        }
        if (!is_quoted && byte == '<') {
            c->in = ph_bytes_from(c->in, i + 1);
            return true;
        }
        is_quoted = is_quoted != (byte == '"' && !is_escaped);
        is_escaped = is_quoted && byte == '\\' && !is_escaped;
    }
    return false;
}

/* Takes the opening brackets and returns their number: 0, 1 or 2. */
static unsigned take_start(struct cursor *c)
{
    unsigned brackets = 0;
    if (take(c, '<')) {
        brackets = take_display_name(c) ? 2 : 1;
    }
    skip_spaces(c);
    return brackets;
}

/* Requires the end or white space after the path, so that "<a@b.example>SIZE=1" is no path with a parameter. */
static bool take_end(struct cursor *c, unsigned brackets)
{
    for (; brackets > 0; brackets--) {
        skip_spaces(c);
        if (!take(c, '>')) {
            return false;
        }
    }
    return c->in.len == 0 || peek(c) == ' ' || peek(c) == '\t';
}

static int finish(struct cursor *c, struct ph_bytes *rest)
{
    struct ph_bytes address = ph_smtp_path_address(c->out);
    c->out->is_utf8 = !ph_utf8_is_ascii(address);
    if (c->out->is_utf8 && !ph_utf8_is_valid(address)) {
        return PH_EINVALID;
    }
    *rest = c->in;
    return PH_OK;
}

int ph_smtp_parse_reverse_path(struct ph_bytes *rest, struct ph_smtp_path *out_path)
{
    struct cursor c = {*rest, out_path};
    out_path->len = 0;
    const unsigned brackets = take_start(&c);
    const bool is_null = brackets > 0 && peek(&c) == '>';
    if (!is_null && !(take_source_route(&c) && take_local(&c) && take_sender_domain(&c))) {
        return PH_EINVALID;
    }
    /* "MAIL FROM: SIZE=1" has a parameter and no sender. */
    const struct ph_bytes address = ph_smtp_path_address(out_path);
    const bool is_parameter = brackets == 0 && ph_bytes_find(address, '@') == address.len &&
                              ph_bytes_find(address, '=') < address.len;
    return !is_parameter && take_end(&c, brackets) ? finish(&c, rest) : PH_EINVALID;
}

int ph_smtp_parse_forward_path(struct ph_bytes *rest, struct ph_smtp_path *out_path)
{
    struct cursor c = {*rest, out_path};
    out_path->len = 0;
    const unsigned brackets = take_start(&c);
    const bool is_valid =
        take_source_route(&c) && take_local(&c) && take_recipient_domain(&c) && take_end(&c, brackets);
    return is_valid ? finish(&c, rest) : PH_EINVALID;
}
