/* SPDX-License-Identifier: Apache-2.0 */
#include "milter/packet.h"

#include <arpa/inet.h>

void ph_milter_put_u32(struct ph_buf *out, uint32_t value)
{
    const uint32_t wire = htonl(value);
    ph_buf_append(out, &wire, sizeof wire);
}

void ph_milter_put_text(struct ph_buf *out, struct ph_bytes text)
{
    ph_buf_bytes(out, text);
    ph_buf_byte(out, '\0');
}

size_t ph_milter_packet_begin(struct ph_buf *out, char code)
{
    const size_t start = out->len;
    ph_milter_put_u32(out, 0);
    ph_buf_byte(out, (uint8_t)code);
    return start;
}

void ph_milter_packet_end(struct ph_buf *out, size_t start)
{
    if (!out->has_overflowed) {
        const uint32_t wire = htonl((uint32_t)(out->len - start - sizeof wire));
        memcpy(out->ptr + start, &wire, sizeof wire);
    }
}

bool ph_milter_take_u32(struct ph_bytes *rest, uint32_t *out_value)
{
    uint32_t wire;
    if (rest->len < sizeof wire) {
        return false;
    }
    memcpy(&wire, rest->ptr, sizeof wire);
    *out_value = ntohl(wire);
    *rest = ph_bytes_from(*rest, sizeof wire);
    return true;
}

bool ph_milter_take_text(struct ph_bytes *rest, struct ph_bytes *out_text)
{
    const size_t len = ph_bytes_find(*rest, '\0');
    if (len == rest->len) {
        return false;
    }
    *out_text = ph_bytes_first(*rest, len);
    *rest = ph_bytes_from(*rest, len + 1);
    return true;
}

const char *ph_milter_parse_reply(struct ph_bytes text, struct ph_arena *arena)
{
    uint64_t code = 0;
    if (!ph_bytes_to_u64(ph_bytes_first(text, 3), &code) || code < 400 || code > 599 ||
        (text.len > 3 && text.ptr[3] != ' ' && text.ptr[3] != '-')) {
        return NULL;
    }
    /* A milter doubles each percent sign, because Sendmail uses the reply as a format string. */
    char *reply = ph_arena_zalloc(arena, text.len + 1);
    size_t len = 0;
    for (size_t i = 0; i < text.len; i++) {
        reply[len++] = (char)text.ptr[i];
        i += ph_bytes_starts(ph_bytes_from(text, i), PH_BYTES("%%")) ? 1 : 0;
    }
    return reply;
}
