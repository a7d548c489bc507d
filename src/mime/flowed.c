/* SPDX-License-Identifier: Apache-2.0 */
#include "mime/flowed.h"

enum { SIGNATURE_DASHES = 2, DEPTH_MAX = 100 };

static void begin_line(struct ph_flowed *flowed, bool is_stuffed, struct ph_buf *out)
{
    const bool continues = flowed->is_joined && flowed->depth == flowed->joined_depth;
    if (flowed->is_joined && !continues) {
        ph_buf_str(out, "\r\n");
    }
    for (size_t i = 0; !continues && i < flowed->depth; i++) {
        ph_buf_byte(out, '>');
    }
    if (!continues && flowed->depth > 0 && is_stuffed) {
        ph_buf_byte(out, ' ');
    }
    flowed->is_in_line = true;
    flowed->signature = 0;
}

static void put_held(struct ph_flowed *flowed, struct ph_buf *out)
{
    if (flowed->has_space) {
        ph_buf_byte(out, ' ');
    }
    if (flowed->has_cr) {
        ph_buf_byte(out, '\r');
    }
    flowed->signature += flowed->has_space || flowed->has_cr ? SIGNATURE_DASHES + 1 : 0;
    flowed->has_space = flowed->has_cr = false;
}

static void end_line(struct ph_flowed *flowed, struct ph_buf *out)
{
    const bool is_soft = flowed->has_space && flowed->signature != SIGNATURE_DASHES;
    if (flowed->has_space && !(is_soft && flowed->deletes_space)) {
        ph_buf_byte(out, ' ');
    }
    if (!is_soft) {
        ph_buf_str(out, "\r\n");
    }
    *flowed = (struct ph_flowed){
        .deletes_space = flowed->deletes_space, .is_joined = is_soft, .joined_depth = flowed->depth};
}

void ph_flowed_feed(struct ph_flowed *flowed, struct ph_bytes in, struct ph_buf *out)
{
    for (size_t at = 0; at < in.len;) {
        const uint8_t c = in.ptr[at];
        size_t len = 1;
        if (!flowed->is_in_line && c == '>' && flowed->depth < DEPTH_MAX) {
            flowed->depth++;
        } else if (!flowed->is_in_line) {
            begin_line(flowed, c == ' ', out);
            len = c == ' ' ? 1 : 0;
        } else if (c == '\n') {
            end_line(flowed, out);
        } else if (c == '\r' && !flowed->has_cr) {
            flowed->has_cr = true;
        } else {
            put_held(flowed, out);
            struct ph_bytes run = ph_bytes_from(in, at);
            len = run.len = ph_bytes_find(run, '\n');
            flowed->has_cr = run.ptr[run.len - 1] == '\r';
            run.len -= flowed->has_cr;
            flowed->has_space = run.len > 0 && run.ptr[run.len - 1] == ' ';
            run.len -= flowed->has_space;
            const bool may_be_signature =
                flowed->signature <= SIGNATURE_DASHES && ph_bytes_starts(PH_BYTES("--"), run);
            flowed->signature =
                may_be_signature ? flowed->signature + (unsigned)run.len : SIGNATURE_DASHES + 1;
            ph_buf_bytes(out, run);
        }
        at += len;
    }
}

void ph_flowed_finish(struct ph_flowed *flowed, struct ph_buf *out)
{
    if (!flowed->is_in_line && flowed->depth > 0) {
        begin_line(flowed, false, out);
    }
    put_held(flowed, out);
}
