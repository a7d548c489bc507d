/* SPDX-License-Identifier: Apache-2.0 */
#include "net/front/frame.h"

enum { REASON_MAX = 512, IP_BYTES = 16 };

struct header {
    uint32_t type;
    uint32_t number;
    uint32_t len;
};
_Static_assert(sizeof(struct header) == PH_FRAME_HEADER_BYTES, "a header has no padding");

size_t ph_frame_begin(struct ph_buf *out, enum ph_frame_type type, uint32_t number)
{
    const size_t start = out->len;
    const struct header header = {type, number, 0};
    ph_buf_append(out, &header, sizeof header);
    return start;
}

void ph_frame_end(struct ph_buf *out, size_t start)
{
    const uint32_t len = (uint32_t)(out->len - start - sizeof(struct header));
    if (!out->has_overflowed) {
        memcpy(out->ptr + start + offsetof(struct header, len), &len, sizeof len);
    }
}

void ph_frame_put(struct ph_buf *out, enum ph_frame_type type, uint32_t number, struct ph_bytes payload)
{
    const size_t start = ph_frame_begin(out, type, number);
    ph_buf_bytes(out, payload);
    ph_frame_end(out, start);
}

struct ph_frame ph_frame_header(const uint8_t *input)
{
    struct header header;
    memcpy(&header, input, sizeof header);
    return (struct ph_frame){header.type, header.number, {NULL, header.len}};
}

int ph_frame_take(struct ph_bytes input, size_t max, struct ph_frame *out_frame)
{
    if (input.len < PH_FRAME_HEADER_BYTES) {
        return 0;
    }
    struct ph_frame frame = ph_frame_header(input.ptr);
    if (frame.payload.len > max || frame.payload.len > INT32_MAX - PH_FRAME_HEADER_BYTES) {
        return PH_ELIMIT;
    }
    if (input.len - PH_FRAME_HEADER_BYTES < frame.payload.len) {
        return 0;
    }
    frame.payload.ptr = input.ptr + PH_FRAME_HEADER_BYTES;
    *out_frame = frame;
    return (int)(PH_FRAME_HEADER_BYTES + frame.payload.len);
}

static const struct ph_field proxy_fields[] = {
    PH_FIELD(struct ph_front_proxy, is_valid, FLAG, 1),
    PH_FIELD(struct ph_front_proxy, is_local, FLAG, 1),
    PH_FIELD(struct ph_front_proxy, source_ip, BYTES, IP_BYTES),
    PH_FIELD(struct ph_front_proxy, destination_ip, BYTES, IP_BYTES),
    PH_FIELD(struct ph_front_proxy, source_port, NUMBER, UINT16_MAX),
    PH_FIELD(struct ph_front_proxy, destination_port, NUMBER, UINT16_MAX),
};
const struct ph_form ph_front_proxy_form = PH_FORM(struct ph_front_proxy, proxy_fields);

static const struct ph_field tls_fields[] = {
    PH_FIELD(struct ph_front_tls, failure, BYTES, REASON_MAX),
    PH_FIELD(struct ph_front_tls, version, NUMBER, UINT16_MAX),
    PH_FIELD(struct ph_front_tls, cipher, TEXT, PH_FRONT_CIPHER_MAX),
    PH_FIELD(struct ph_front_tls, chain, BYTES, PH_FRONT_CHAIN_MAX),
    PH_FIELD(struct ph_front_tls, refusal, BYTES, REASON_MAX),
    PH_FIELD(struct ph_front_tls, refused.serial, BYTES, REASON_MAX),
    PH_FIELD(struct ph_front_tls, refused.subject, BYTES, REASON_MAX),
    PH_FIELD(struct ph_front_tls, refused.issuer, BYTES, REASON_MAX),
};
const struct ph_form ph_front_tls_form = PH_FORM(struct ph_front_tls, tls_fields);
