/* SPDX-License-Identifier: Apache-2.0 */
/* RFC 1870 (SIZE), RFC 6152 (8BITMIME), RFC 6531 (SMTPUTF8), RFC 3461 and RFC 6533 (DSN). */
#include "outbound/smtp/envelope.h"

#include "base/text/idna.h"
#include "base/utf8.h"

enum { ADDRESS_MAX = 1000, ENVID_MAX = 100, ORCPT_MAX = 500 };

const char *ph_envelope_address(struct ph_arena *arena, const char *address)
{
    const struct ph_bytes whole = ph_bytes_str(address);
    for (size_t i = 0; i < whole.len; i++) {
        if (whole.ptr[i] < ' ' || whole.ptr[i] == 127 || i == ADDRESS_MAX) {
            return NULL;
        }
    }
    return (const char *)ph_idna_address(whole, arena).ptr;
}

static bool is_xchar(uint32_t c)
{
    return c > ' ' && c < 127 && c != '+' && c != '=';
}

static void put_xtext(struct ph_buf *out, struct ph_bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (is_xchar(text.ptr[i])) {
            ph_buf_byte(out, text.ptr[i]);
        } else {
            ph_buf_printf(out, "+%02X", text.ptr[i]);
        }
    }
}

/* Writes the form utf-8-addr-xtext, which is valid with and without SMTPUTF8. */
static void put_utf8_xtext(struct ph_buf *out, struct ph_bytes text)
{
    while (text.len > 0) {
        uint32_t c = 0;
        (void)ph_utf8_next(&text, &c);
        if (is_xchar(c) && c != '\\') {
            ph_buf_byte(out, (uint8_t)c);
        } else {
            ph_buf_printf(out, "\\x{%02X}", (unsigned)c);
        }
    }
}

/* Omits a value that is too long, because the server would refuse the whole command. */
static void put_envid(struct ph_buf *out, const char *id)
{
    const size_t start = out->len;
    ph_buf_str(out, " ENVID=");
    const size_t value_start = out->len;
    put_xtext(out, ph_bytes_str(id));
    if (out->len == value_start || out->len - value_start > ENVID_MAX) {
        out->len = start;
    }
}

static void put_orcpt(struct ph_buf *out, struct ph_bytes original)
{
    const size_t semicolon = ph_bytes_find(original, ';');
    const struct ph_bytes address = ph_bytes_from(original, semicolon + 1);
    const size_t start = out->len;
    if (semicolon == 0 || address.len == 0) {
        return;
    }
    ph_buf_str(out, " ORCPT=");
    if (ph_utf8_is_ascii(address)) {
        put_xtext(out, original);
    } else {
        ph_buf_str(out, "utf-8;");
        put_utf8_xtext(out, address);
    }
    if (out->len - start > ORCPT_MAX) {
        out->len = start;
    }
}

static void put_notify(struct ph_buf *out, unsigned notify)
{
    static const struct {
        enum ph_notify bit;
        const char *name;
    } conditions[] = {
        {PH_NOTIFY_SUCCESS, "SUCCESS"}, {PH_NOTIFY_FAILURE, "FAILURE"}, {PH_NOTIFY_DELAY, "DELAY"}};
    if ((notify & PH_NOTIFY_NEVER) != 0) {
        ph_buf_str(out, " NOTIFY=NEVER");
        return;
    }
    const char *separator = " NOTIFY=";
    for (size_t i = 0; i < sizeof conditions / sizeof conditions[0]; i++) {
        if ((notify & conditions[i].bit) != 0) {
            ph_buf_str(out, separator);
            ph_buf_str(out, conditions[i].name);
            separator = ",";
        }
    }
}

void ph_envelope_put_mail(struct ph_buf *out, const char *sender, const struct ph_queue_message *message,
                          uint64_t size, unsigned extensions, bool uses_utf8)
{
    ph_buf_str(out, "MAIL FROM:<");
    ph_buf_str(out, sender);
    ph_buf_byte(out, '>');
    if ((extensions & PH_REMOTE_SIZE) != 0) {
        ph_buf_str(out, " SIZE=");
        ph_buf_u64(out, size);
    }
    if ((extensions & PH_REMOTE_8BITMIME) != 0 && message->is_8bit) {
        ph_buf_str(out, " BODY=8BITMIME");
    }
    if (uses_utf8) {
        ph_buf_str(out, " SMTPUTF8");
    }
    if ((extensions & PH_REMOTE_DSN) != 0) {
        if (message->ret != PH_RETURN_DEFAULT) {
            ph_buf_str(out, message->ret == PH_RETURN_FULL ? " RET=FULL" : " RET=HDRS");
        }
        put_envid(out, message->envelope_id);
    }
    ph_buf_str(out, "\r\n");
}

void ph_envelope_put_rcpt(struct ph_buf *out, const char *address, const struct ph_queue_recipient *recipient,
                          unsigned extensions)
{
    ph_buf_str(out, "RCPT TO:<");
    ph_buf_str(out, address);
    ph_buf_byte(out, '>');
    if ((extensions & PH_REMOTE_DSN) != 0) {
        put_notify(out, recipient->notify);
        put_orcpt(out, ph_bytes_str(recipient->original));
    }
    ph_buf_str(out, "\r\n");
}
