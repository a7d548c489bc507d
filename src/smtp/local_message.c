/* SPDX-License-Identifier: Apache-2.0 */
/* The rules follow the traditional sendmail interface. Resent- fields are defined in RFC 5322 section 3.6.6. */
#include "smtp/local_message.h"

#include "base/utf8.h"
#include "mime/address.h"
#include "mime/field_writer.h"
#include "mime/header.h"
#include "mime/newline.h"
#include "mime/recipients.h"
#include "smtp/local_commas.h"

/* ---- Lines ---- */

static void feed_byte(struct ph_local_lines *lines, uint8_t byte, struct ph_buf *out)
{
    if (byte == '\r') {
        lines->has_cr = true;
        return;
    }
    if (byte == '\n') {
        lines->has_ended = lines->has_dot;
        ph_buf_str(out, lines->has_ended ? "" : "\r\n");
        lines->is_in_line = lines->has_dot = lines->has_cr = false;
        return;
    }
    if (lines->has_dot) {
        ph_buf_byte(out, '.');
    }
    if (lines->has_cr) {
        ph_buf_byte(out, ' ');
    }
    lines->has_dot = lines->stops_at_dot && byte == '.' && !lines->is_in_line && !lines->has_cr;
    if (!lines->has_dot) {
        ph_buf_byte(out, byte);
    }
    lines->has_cr = false;
    lines->is_in_line = true;
}

void ph_local_lines_feed(struct ph_local_lines *lines, struct ph_bytes text, struct ph_buf *out)
{
    if (!lines->has_begun && text.len > 0) {
        lines->has_begun = true;
        lines->ends_lines_with_cr =
            ph_bytes_find(text, '\n') == text.len && memmem(text.ptr, text.len, "\r\r", 2) != NULL;
    }
    for (size_t i = 0; i < text.len && !lines->has_ended; i++) {
        feed_byte(lines, lines->ends_lines_with_cr && text.ptr[i] == '\r' ? '\n' : text.ptr[i], out);
    }
}

void ph_local_lines_finish(struct ph_local_lines *lines, struct ph_buf *out)
{
    if (lines->is_in_line) {
        feed_byte(lines, '\n', out);
    }
}

/* ---- Addresses ---- */

/* Tests whether TEXT consists of atoms (RFC 5322 section 3.2.3) with one SEPARATOR between them. */
static bool is_atoms(struct ph_bytes text, uint8_t separator)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t byte = text.ptr[i];
        bool is_atext = byte > ' ' && byte != 0x7F && strchr("()<>[]:;@\\,.\"", byte) == NULL;
        bool separates = byte == separator && i > 0 && i + 1 < text.len && text.ptr[i - 1] != separator;
        if (!is_atext && !separates) {
            return false;
        }
    }
    return true;
}

/* Appends TEXT, quoted unless it consists of atoms. Control characters become spaces. */
static void put_word(struct ph_buf *out, struct ph_bytes text, uint8_t separator)
{
    if (is_atoms(text, separator)) {
        ph_buf_bytes(out, text);
        return;
    }
    ph_buf_byte(out, '"');
    for (size_t i = 0; i < text.len; i++) {
        uint8_t byte = text.ptr[i];
        ph_buf_str(out, byte == '"' || byte == '\\' ? "\\" : "");
        ph_buf_byte(out, byte < ' ' || byte == 0x7F ? ' ' : byte);
    }
    ph_buf_byte(out, '"');
}

static void put_phrase(struct ph_buf *out, struct ph_bytes name)
{
    if (!ph_utf8_is_ascii(name) && ph_utf8_is_valid(name)) {
        ph_header_put_encoded(out, name);
    } else {
        put_word(out, name, ' ');
    }
}

static bool is_mailbox(const struct ph_mime_address *address)
{
    return address->kind == PH_MIME_ADDRESS_MAILBOX && address->mailbox.len + address->host.len > 0;
}

static bool is_this_host(struct ph_bytes host, const struct ph_local_names *names)
{
    return host.len == 0 || ph_bytes_ieq(host, ph_bytes_str(names->hostname)) ||
           ph_bytes_has_word(PH_BYTES("localhost localhost.localdomain"), host);
}

static bool needs_domain(const struct ph_mime_address *address, const struct ph_local_names *names)
{
    return is_mailbox(address) && is_this_host(address->host, names);
}

static void put_address(struct ph_buf *out, const struct ph_mime_address *address,
                        const struct ph_local_names *names)
{
    if (address->malformed.len > 0) {
        ph_buf_bytes(out, address->malformed);
        return;
    }
    put_word(out, address->mailbox, '.');
    ph_buf_byte(out, '@');
    ph_buf_bytes(out, needs_domain(address, names) ? ph_bytes_str(names->domain) : address->host);
}

void ph_local_addresses_add(struct ph_local_addresses *addresses, struct ph_bytes value,
                            struct ph_arena *arena)
{
    static const struct ph_local_names names = {"localhost", ""};
    struct ph_mime_address_reader reader = ph_mime_addresses(value);
    struct ph_mime_address address;
    struct ph_buf text = PH_BUF(SIZE_MAX);
    while (ph_mime_address_next(&reader, arena, &address)) {
        if (is_mailbox(&address)) {
            ph_buf_clear(&text);
            put_address(&text, &address, &names);
            /* A refused recipient is logged, and these may continue with any text of the message. */
            const size_t space = ph_bytes_find(ph_buf_view(&text), ' ');
            if (space < text.len && (address.malformed.len > 0 || address.host.len == 0)) {
                text.len = space;
                ph_buf_str(&text, " ...");
            }
            ph_array_push(&addresses->list,
                          (struct ph_local_address){.text = ph_arena_strdup(arena, ph_buf_view(&text))});
        }
    }
    ph_buf_fini(&text);
}

void ph_local_recipients_add(struct ph_local_addresses *addresses, struct ph_bytes value,
                             struct ph_arena *arena)
{
    const size_t count = addresses->list.count;
    const struct ph_bytes list = ph_local_commas_add(value, arena);
    ph_local_addresses_add(addresses, list, arena);
    if (!ph_mime_recipients_are_hidden(list)) {
        return;
    }
    /* In "Ann (Sales <ann@example.net>", the word before the comment is a display name. The local user ann must not get the mail. */
    struct ph_local_address *last =
        addresses->list.count > count ? &addresses->list.items[addresses->list.count - 1] : NULL;
    const char *at = last == NULL ? NULL : strrchr(last->text, '@');
    if (at != NULL && strcmp(at, "@localhost") == 0) {
        last->text = ph_arena_printf(arena, "%.*s ...", (int)(at - last->text), last->text);
    }
    /* The server refuses this recipient, so the caller gets an error, or a returned message if it was spooled. */
    ph_array_push(&addresses->list,
                  (struct ph_local_address){.text = "addresses after an unclosed comment or bracket"});
}

struct ph_local_address ph_local_address_complete(struct ph_local_address address,
                                                  const struct ph_local_names *names, struct ph_arena *arena)
{
    const char *at = strrchr(address.text, '@');
    address.is_bare = at != NULL && is_this_host(ph_bytes_str(at + 1), names);
    if (address.is_bare) {
        address.text =
            ph_arena_printf(arena, "%.*s@%s", (int)(at - address.text), address.text, names->domain);
    }
    return address;
}

size_t ph_local_candidates(const struct ph_local_address *recipient, const struct ph_local_names *names,
                           struct ph_arena *arena, const char *out_addresses[PH_LOCAL_CANDIDATES_MAX])
{
    size_t count = 0;
    out_addresses[count++] = recipient->text;
    if (recipient->is_bare && recipient->is_account) {
        const char *root = ph_arena_printf(arena, "root@%s", names->domain);
        if (strcmp(root, recipient->text) != 0) {
            out_addresses[count++] = root;
        }
        out_addresses[count++] = "postmaster";
    }
    return count;
}

/* ---- The header ---- */

/* Takes the next field like ph_header_next. A header that a script joins from files can have a byte order mark before any field. */
static bool next_field(struct ph_bytes *rest, struct ph_header_field *out_field)
{
    *rest = ph_after_byte_order_mark(*rest);
    return ph_header_next(rest, out_field);
}

struct ph_local_header ph_local_header_find(struct ph_bytes start)
{
    struct ph_header_field field;
    size_t begin = ph_message_prefix_len(start);
    size_t end = begin;
    struct ph_bytes rest = ph_bytes_from(start, begin);
    while (next_field(&rest, &field) && field.name.len > 0) {
        end = start.len - rest.len;
    }
    bool has_empty_line = ph_bytes_starts(ph_bytes_from(start, end), PH_BYTES("\r\n"));
    rest = ph_bytes_from(start, end);
    while (next_field(&rest, &field)) {
    }
    return (struct ph_local_header){ph_bytes_first(ph_bytes_from(start, begin), end - begin),
                                    ph_bytes_from(ph_bytes_first(start, start.len - rest.len), end),
                                    has_empty_line ? end + 2 : end};
}

struct ph_bytes ph_local_header_lost_field(const struct ph_local_header *header, bool reads_recipients)
{
    const struct ph_bytes names =
        reads_recipients ? PH_BYTES("To Cc Bcc Resent-To Resent-Cc Resent-Bcc") : PH_BYTES("Bcc Resent-Bcc");
    /* Plain text without a header may contain anything. */
    struct ph_bytes rest = header->fields.len > 0 || reads_recipients ? header->strays : PH_BYTES("");
    struct ph_header_field field;
    while (next_field(&rest, &field)) {
        if (field.name.len > 0 && ph_bytes_has_word(names, field.name)) {
            return field.name;
        }
    }
    return PH_BYTES("");
}

/* Returns the text from the first Resent- field to the last one of its block; empty if there is none. Other fields may come between
 * them. An older block starts after Received, at a second date or author, or with a run of Resent- fields that repeats an earlier name. */
static struct ph_bytes newest_resent_block(struct ph_bytes fields)
{
    static const char *const names[] = {"Resent-Date", "Resent-From", "Resent-To",
                                        "Resent-Cc",   "Resent-Bcc",  "Resent-Message-ID"};
    enum { DATE_AND_AUTHOR = 3 };
    struct ph_bytes block = {0};
    struct ph_bytes earlier_runs = {0};
    struct ph_header_field field;
    unsigned seen = 0; /* a bit for each of the names */
    unsigned seen_earlier = 0;
    while (next_field(&fields, &field) && !(block.len > 0 && ph_header_is(&field, PH_BYTES("Received")))) {
        if (!ph_bytes_istarts(field.name, PH_BYTES("Resent-"))) {
            earlier_runs = block;
            seen_earlier = seen;
            continue;
        }
        unsigned bit = 0;
        for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++) {
            bit |= ph_header_is(&field, ph_bytes_str(names[i])) ? 1U << i : 0;
        }
        if ((bit & seen_earlier) != 0) {
            return earlier_runs;
        }
        if ((bit & seen & DATE_AND_AUTHOR) != 0) {
            break;
        }
        seen |= bit;
        block.ptr = block.len == 0 ? field.whole.ptr : block.ptr;
        block.len = (size_t)(field.whole.ptr - block.ptr) + field.whole.len;
    }
    return block;
}

void ph_local_header_recipients(struct ph_bytes fields, struct ph_arena *arena,
                                struct ph_local_addresses *addresses)
{
    struct ph_bytes resent = newest_resent_block(fields);
    struct ph_bytes wanted =
        resent.len > 0 ? PH_BYTES("Resent-To Resent-Cc Resent-Bcc") : PH_BYTES("To Cc Bcc");
    struct ph_bytes rest = resent.len > 0 ? resent : fields;
    struct ph_header_field field;
    while (next_field(&rest, &field)) {
        if (ph_bytes_has_word(wanted, field.name)) {
            ph_local_recipients_add(addresses, field.value, arena);
        }
    }
}

static bool has_unqualified(const struct ph_header_field *field, const struct ph_local_names *names,
                            struct ph_arena *arena)
{
    struct ph_mime_address_reader reader = ph_mime_addresses(field->value);
    struct ph_mime_address address;
    if (!ph_bytes_has_word(
            PH_BYTES("From Sender Reply-To To Cc Resent-From Resent-Sender Resent-To Resent-Cc"),
            field->name)) {
        return false;
    }
    while (ph_mime_address_next(&reader, arena, &address)) {
        if (needs_domain(&address, names)) {
            return true;
        }
    }
    return false;
}

static void put_mailbox(struct ph_buf *out, const struct ph_mime_address *address,
                        const struct ph_local_names *names)
{
    if (address->name.len == 0) {
        put_address(out, address, names);
        return;
    }
    put_phrase(out, address->name);
    ph_buf_str(out, " <");
    put_address(out, address, names);
    ph_buf_byte(out, '>');
}

/* Writes the field again with qualified addresses, one on each line. */
static void put_qualified(struct ph_buf *out, const struct ph_header_field *field,
                          const struct ph_local_names *names, struct ph_arena *arena)
{
    struct ph_mime_address_reader reader = ph_mime_addresses(field->value);
    struct ph_mime_address address;
    const char *separator = ": ";
    ph_buf_bytes(out, field->name);
    while (ph_mime_address_next(&reader, arena, &address)) {
        if (address.kind == PH_MIME_ADDRESS_GROUP) {
            ph_buf_str(out, separator);
            put_phrase(out, address.mailbox);
            ph_buf_byte(out, ':');
            separator = " ";
        } else if (address.kind == PH_MIME_ADDRESS_GROUP_END) {
            ph_buf_byte(out, ';');
            separator = ",\r\n ";
        } else if (is_mailbox(&address)) {
            ph_buf_str(out, separator);
            put_mailbox(out, &address, names);
            separator = ",\r\n ";
        }
    }
    ph_buf_str(out, "\r\n");
}

void ph_local_header_write(struct ph_bytes fields, const struct ph_local_names *names, const char *full_name,
                           const char *author, struct ph_arena *arena, struct ph_buf *out)
{
    struct ph_header_field field;
    bool has_from = false;
    while (next_field(&fields, &field)) {
        has_from = has_from || ph_header_is(&field, PH_BYTES("From"));
        const size_t len = field.value.len;
        if (ph_bytes_has_word(PH_BYTES("To Cc Resent-To Resent-Cc"), field.name)) {
            field.value = ph_local_commas_add(field.value, arena);
        }
        if (field.value.len != len || has_unqualified(&field, names, arena)) {
            put_qualified(out, &field, names, arena);
        } else if (!ph_bytes_has_word(PH_BYTES("Bcc Resent-Bcc Return-Path"), field.name)) {
            ph_buf_bytes(out, field.whole);
        }
    }
    if (!has_from && full_name[0] == '\0') {
        ph_buf_printf(out, "From: %s\r\n", author);
    } else if (!has_from) {
        ph_buf_str(out, "From: ");
        put_phrase(out, ph_bytes_str(full_name));
        ph_buf_printf(out, " <%s>\r\n", author);
    }
    ph_buf_str(out, "\r\n");
}
