/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The mbox parser on any octets, in pieces of any size: whatever the pieces, it sees the same messages. The writer on the same
 * octets: whatever the pieces, it writes the same, in the room that it asks for, and no line that would begin a message.
 */
#include <stdlib.h>

#include "migrate/format/mbox.h"

/* The first octet sizes the pieces. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(bool holds)
{
    if (!holds) {
        abort();
    }
}

static size_t peek(void *ctx, uint64_t offset, uint8_t *out, size_t size)
{
    const struct ph_bytes *text = ctx;
    if (offset >= text->len) {
        return 0;
    }
    struct ph_bytes part = ph_bytes_first(ph_bytes_from(*text, (size_t)offset), size);
    memcpy(out, part.ptr, part.len);
    return part.len;
}

static void take_apart(struct ph_bytes text, size_t piece, struct ph_buf *out)
{
    struct ph_mbox mbox;
    ph_mbox_init(&mbox, (struct ph_mbox_peek){peek, &text});
    struct ph_bytes rest = ph_bytes_first(text, piece);
    size_t given = rest.len;
    for (;;) {
        struct ph_bytes bytes = {0};
        enum ph_mbox_event event = ph_mbox_next(&mbox, &rest, given == text.len, &bytes);
        if (event == PH_MBOX_OVER || event == PH_MBOX_WRONG) {
            /* Once a message has begun, all input is read. */
            check(event == PH_MBOX_OVER ? mbox.offset == text.len : mbox.begun == 0);
            break;
        }
        if (event == PH_MBOX_MORE) {
            size_t more = text.len - given < piece ? text.len - given : piece;
            given += more;
            rest = (struct ph_bytes){text.ptr + (given - more - rest.len), rest.len + more};
        } else if (event == PH_MBOX_DATA) {
            ph_buf_bytes(out, bytes);
        } else {
            ph_buf_byte(out, event == PH_MBOX_BEGIN ? 1 : 2);
        }
    }
    ph_buf_printf(out, "%u %llu %u", mbox.message.flags, (unsigned long long)mbox.message.uid,
                  mbox.message.uid_validity);
    ph_mbox_fini(&mbox);
}

static void quote(struct ph_bytes text, size_t piece, struct ph_buf *out)
{
    struct ph_mbox_quote state = {0};
    ph_buf_clear(out);
    ph_buf_byte(out, '\n');
    for (; text.len > 0; text = ph_bytes_from(text, piece)) {
        struct ph_bytes some = ph_bytes_first(text, piece);
        size_t before = out->len;
        ph_mbox_quote(&state, some, out);
        check(out->len - before <= 2 * some.len + PH_MBOX_LOOK_BYTES);
    }
    ph_mbox_quote_end(&state, out);
    check(memmem(out->ptr, out->len, "\nFrom ", 6) == NULL);
    check(memcmp(out->ptr + out->len - 2, "\n\n", 2) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    struct ph_bytes text = {data + 1, size - 1};
    struct ph_buf whole = PH_BUF(SIZE_MAX);
    struct ph_buf pieces = PH_BUF(SIZE_MAX);
    take_apart(text, text.len + 1, &whole);
    take_apart(text, (size_t)data[0] + 1, &pieces);
    check(ph_bytes_eq(ph_buf_view(&whole), ph_buf_view(&pieces)));
    quote(text, text.len + 1, &whole);
    quote(text, (size_t)data[0] + 1, &pieces);
    check(ph_bytes_eq(ph_buf_view(&whole), ph_buf_view(&pieces)));
    ph_buf_fini(&whole);
    ph_buf_fini(&pieces);
    return 0;
}
