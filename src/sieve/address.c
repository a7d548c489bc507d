/* SPDX-License-Identifier: Apache-2.0 */
#include "sieve/address.h"

#include "base/split.h"
#include "base/text/spelling.h"
#include "base/utf8.h"
#include "sieve/field.h"
#include "sieve/text.h"

enum { ADDRESS_BYTES_MAX = 320, MAILBOX_BYTES_MAX = 2048 };

struct reader {
    struct ph_bytes text;
    size_t at;
    struct ph_buf word;
};

static int peek(const struct reader *r)
{
    return ph_sieve_peek(r->text, r->at);
}

static bool is_atext(int c)
{
    return c >= 0x80 || ph_sieve_is_word(c) || ph_sieve_is_in(c, "!#$%&'*+-/=?^`{|}~");
}

/* Skips white space and comments. Stops at a comment that is not closed. */
static void skip_blanks(struct reader *r)
{
    unsigned depth = 0;
    for (size_t at = r->at; at < r->text.len; at++) {
        uint8_t c = r->text.ptr[at];
        if (c == '(') {
            depth++;
        } else if (depth > 0) {
            depth -= c == ')';
            at += c == '\\';
        } else if (!ph_sieve_is_in(c, " \t\r\n")) {
            return;
        }
        r->at = depth == 0 ? at + 1 : r->at;
    }
}

static bool take(struct reader *r, int wanted)
{
    skip_blanks(r);
    bool is_next = peek(r) == wanted;
    r->at += is_next;
    return is_next;
}

static bool read_atom(struct reader *r, struct ph_buf *out)
{
    skip_blanks(r);
    size_t start = r->at;
    while (is_atext(peek(r))) {
        r->at++;
    }
    ph_buf_bytes(out, ph_sieve_slice(r->text, start, r->at));
    return r->at > start;
}

static bool read_word(struct reader *r)
{
    size_t start = r->at;
    if (!take(r, '"')) {
        return read_atom(r, &r->word);
    }
    for (; peek(r) != '"'; r->at++) {
        r->at += peek(r) == '\\';
        if (peek(r) < ' ' || peek(r) == 0x7F) {
            r->at = start;
            return false;
        }
        ph_buf_byte(&r->word, (uint8_t)peek(r));
    }
    r->at++;
    return true;
}

static bool read_domain(struct reader *r, struct ph_buf *out)
{
    if (take(r, '[')) {
        size_t start = r->at - 1;
        while (peek(r) > ' ' && peek(r) <= '~' && !ph_sieve_is_in(peek(r), "[]\\")) {
            r->at++;
        }
        ph_buf_bytes(out, ph_sieve_slice(r->text, start, r->at + 1));
        return peek(r) == ']' && r->at > start + 1 && take(r, ']');
    }
    while (read_atom(r, out)) {
        if (!take(r, '.')) {
            return true;
        }
        ph_buf_byte(out, '.');
    }
    return false;
}

/* Accepts dots anywhere in the local part, because mobile carriers have issued such addresses. The result is quoted. */
static bool read_addr_spec(struct reader *r, struct ph_buf *out)
{
    ph_buf_clear(&r->word);
    ph_buf_clear(out);
    bool has_word = read_word(r);
    while (take(r, '.')) {
        ph_buf_byte(&r->word, '.');
        has_word = read_word(r) || has_word;
    }
    ph_sieve_put_local_part(out, ph_buf_view(&r->word));
    ph_buf_byte(out, '@');
    return has_word && r->word.len > 0 && take(r, '@') && read_domain(r, out);
}

static bool read_name_addr(struct reader *r, struct ph_buf *out)
{
    r->at = 0;
    while (!take(r, '<')) {
        if (!read_word(r) && !take(r, '.')) {
            return false;
        }
    }
    return read_addr_spec(r, out) && take(r, '>');
}

bool ph_sieve_address_parse(struct ph_bytes text, struct ph_arena *arena, struct ph_bytes *out_address)
{
    if (text.len > MAILBOX_BYTES_MAX || !ph_utf8_is_valid(text)) {
        return false;
    }
    struct reader r = {text, 0, PH_BUF(MAILBOX_BYTES_MAX)};
    struct ph_buf address = PH_BUF(ADDRESS_BYTES_MAX);
    bool is_valid = read_addr_spec(&r, &address) || read_name_addr(&r, &address);
    skip_blanks(&r);
    is_valid = is_valid && r.at == text.len && !address.has_overflowed;
    if (is_valid) {
        *out_address = ph_bytes_of(ph_arena_strdup(arena, ph_buf_view(&address)), address.len);
    }
    ph_buf_fini(&r.word);
    ph_buf_fini(&address);
    return is_valid;
}

void ph_sieve_put_local_part(struct ph_buf *out, struct ph_bytes local)
{
    bool is_dot_atom = local.len > 0;
    for (size_t i = 0; i < local.len && is_dot_atom; i++) {
        is_dot_atom =
            is_atext(local.ptr[i]) || (local.ptr[i] == '.' && i > 0 && is_atext(ph_sieve_peek(local, i + 1)));
    }
    if (is_dot_atom) {
        ph_buf_bytes(out, local);
        return;
    }
    ph_buf_byte(out, '"');
    for (size_t i = 0; i < local.len; i++) {
        if (local.ptr[i] == '"' || local.ptr[i] == '\\') {
            ph_buf_byte(out, '\\');
        }
        ph_buf_byte(out, local.ptr[i]);
    }
    ph_buf_byte(out, '"');
}

static const char *percent_decode(struct ph_bytes *text, struct ph_arena *arena)
{
    uint8_t *decoded = ph_arena_alloc(arena, text->len + 1);
    size_t len = 0;
    for (size_t i = 0; i < text->len; i++) {
        int c = text->ptr[i];
        if (c == '%') {
            int high = ph_sieve_hex(ph_sieve_peek(*text, ++i));
            int low = ph_sieve_hex(ph_sieve_peek(*text, ++i));
            c = high * 16 + low;
            if (high < 0 || low < 0 || c == 0) {
                return "invalid percent-encoding";
            }
        } else if (!ph_sieve_is_word(c) && !ph_sieve_is_in(c, "-.~!$'()*+,;:@")) {
            return "it has a character that must be percent-encoded";
        }
        decoded[len++] = (uint8_t)c;
    }
    *text = ph_bytes_of(decoded, len);
    return NULL;
}

static const char *add_recipient(struct ph_sieve_mailto *mailto, struct ph_bytes text,
                                 enum ph_sieve_role role, struct ph_arena *arena)
{
    struct ph_bytes address;
    if (!ph_sieve_address_parse(text, arena, &address)) {
        return "invalid recipient";
    }
    for (size_t i = 0; i < mailto->count; i++) {
        if (ph_address_eq(mailto->recipients[i].address, address)) {
            mailto->recipients[i].role =
                role < mailto->recipients[i].role ? role : mailto->recipients[i].role;
            return NULL;
        }
    }
    if (mailto->count == PH_SIEVE_MAILTO_RECIPIENTS_MAX) {
        return "it has more than 8 recipients";
    }
    mailto->recipients[mailto->count].address = address;
    mailto->recipients[mailto->count++].role = role;
    return NULL;
}

static const char *add_recipients(struct ph_sieve_mailto *mailto, struct ph_bytes list,
                                  enum ph_sieve_role role, struct ph_arena *arena)
{
    const char *cause = percent_decode(&list, arena);
    bool is_quoted = false;
    for (size_t start = 0, at = 0; cause == NULL && list.len > 0 && at <= list.len; at++) {
        int c = ph_sieve_peek(list, at);
        if (c < 0 || (c == ',' && !is_quoted)) {
            cause = add_recipient(mailto, ph_sieve_slice(list, start, at), role, arena);
            start = at + 1;
        }
        is_quoted = is_quoted != (c == '"');
        at += c == '\\' && at + 1 < list.len;
    }
    return cause;
}

static bool is_reserved_field(struct ph_bytes name)
{
    return ph_bytes_istarts(name, PH_BYTES("resent-")) || ph_bytes_istarts(name, PH_BYTES("content-")) ||
           ph_bytes_has_word(PH_BYTES("from sender date message-id received return-path auto-submitted "
                                      "mime-version dkim-signature authentication-results"),
                             name);
}

static const char *add_field(struct ph_sieve_mailto *mailto, struct ph_bytes value, struct ph_buf *fields,
                             struct ph_arena *arena)
{
    static const char *const roles[] = {[PH_SIEVE_TO] = "to", [PH_SIEVE_CC] = "cc", [PH_SIEVE_BCC] = "bcc"};
    struct ph_bytes name = ph_bytes_split(&value, '=');
    if (percent_decode(&name, arena) != NULL || !ph_sieve_is_field_name(name)) {
        return "invalid header field name";
    }
    for (unsigned role = PH_SIEVE_TO; role <= PH_SIEVE_BCC; role++) {
        if (ph_bytes_ieq(name, ph_bytes_str(roles[role]))) {
            return add_recipients(mailto, value, (enum ph_sieve_role)role, arena);
        }
    }
    const char *cause = percent_decode(&value, arena);
    if (ph_bytes_ieq(name, PH_BYTES("subject"))) {
        mailto->subject = mailto->subject.ptr == NULL ? value : mailto->subject;
    } else if (ph_bytes_ieq(name, PH_BYTES("body"))) {
        mailto->body = mailto->body.ptr == NULL ? value : mailto->body;
    } else if (!is_reserved_field(name)) {
        size_t start = fields->len;
        ph_sieve_put_field(fields, name, value);
        if (fields->len > start) {
            fields->ptr[start] = ph_sieve_upper(fields->ptr[start]);
        }
    }
    return cause;
}

const char *ph_sieve_mailto_parse(struct ph_bytes uri, struct ph_arena *arena,
                                  struct ph_sieve_mailto *out_mailto)
{
    *out_mailto = (struct ph_sieve_mailto){0};
    if (!ph_bytes_istarts(uri, PH_BYTES("mailto:"))) {
        return "only mailto: is supported";
    }
    if (uri.len > PH_SIEVE_MAILTO_BYTES_MAX) {
        return "it is too long";
    }
    struct ph_bytes rest = ph_bytes_from(uri, sizeof "mailto:" - 1);
    const char *cause = add_recipients(out_mailto, ph_bytes_split(&rest, '?'), PH_SIEVE_TO, arena);
    struct ph_buf fields = PH_BUF(PH_SIEVE_MAILTO_BYTES_MAX);
    while (cause == NULL && rest.len > 0) {
        cause = add_field(out_mailto, ph_bytes_split(&rest, '&'), &fields, arena);
    }
    cause = fields.has_overflowed ? "it is too long" : cause;
    out_mailto->fields = ph_bytes_of(ph_arena_strdup(arena, ph_buf_view(&fields)), fields.len);
    ph_buf_fini(&fields);
    return cause;
}
