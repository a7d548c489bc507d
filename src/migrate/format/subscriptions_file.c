/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/format/subscriptions_file.h"

static struct ph_bytes next_line(struct ph_bytes *rest)
{
    size_t end = ph_bytes_find(*rest, '\n');
    struct ph_bytes line = ph_bytes_first(*rest, end);
    *rest = ph_bytes_from(*rest, end + 1);
    return line;
}

void ph_subscriptions_begin(struct ph_subscriptions_file *file, struct ph_bytes text, bool is_courier)
{
    *file = (struct ph_subscriptions_file){text, is_courier, false};
    struct ph_bytes rest = text;
    if (!is_courier && ph_bytes_eq(next_line(&rest), PH_BYTES("V\t2"))) {
        file->has_tabs = true;
        file->rest = rest;
    }
}

/* What stands behind an \001 in a level, as Dovecot escapes it. */
static uint8_t unescape(uint8_t c)
{
    return c == '0' ? 0 : c == '1' ? 1 : c == 't' ? '\t' : c == 'r' ? '\r' : c == 'n' ? '\n' : c;
}

bool ph_subscriptions_next(struct ph_subscriptions_file *file, char separator, struct ph_buf *out)
{
    struct ph_bytes line = {NULL, 0};
    while (line.len == 0 && file->rest.len > 0) {
        line = next_line(&file->rest);
    }
    ph_buf_clear(out);
    if (file->is_courier && ph_bytes_istarts(line, PH_BYTES("INBOX."))) {
        line = ph_bytes_from(line, sizeof "INBOX." - 1);
    }
    uint8_t between = file->has_tabs ? '\t' : (uint8_t)(file->is_courier ? '.' : separator);
    for (size_t i = 0; i < line.len; i++) {
        uint8_t c = line.ptr[i];
        if (c == between) {
            c = (uint8_t)separator;
        } else if (file->has_tabs && c == 1 && i + 1 < line.len) {
            c = unescape(line.ptr[++i]);
        }
        ph_buf_byte(out, c);
    }
    return line.len > 0;
}
