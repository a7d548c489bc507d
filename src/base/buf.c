/* SPDX-License-Identifier: Apache-2.0 */
#include "base/buf.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/digits.h"
#include "base/mem.h"

enum { SHORT_BYTES = 256 };

void ph_buf_init(struct ph_buf *buf, size_t max)
{
    *buf = PH_BUF(max);
}

void ph_buf_fini(struct ph_buf *buf)
{
    free(buf->ptr);
    *buf = PH_BUF(buf->max);
}

void ph_buf_wipe(struct ph_buf *buf)
{
    ph_wipe(buf->ptr, buf->cap);
    ph_buf_fini(buf);
}

void ph_buf_clear(struct ph_buf *buf)
{
    buf->len = 0;
    buf->has_overflowed = false;
}

uint8_t *ph_buf_reserve(struct ph_buf *buf, size_t len)
{
    if (len > buf->max - buf->len) {
        buf->has_overflowed = true;
        return NULL;
    }
    size_t need = buf->len + len;
    if (need > buf->cap || buf->ptr == NULL) {
        size_t cap = buf->cap == 0 ? 63 : buf->cap * 2 + 1;
        if (cap < need) {
            cap = need;
        }
        if (cap > buf->max) {
            cap = buf->max;
        }
        /* And one for the NUL of ph_buf_cstr and vsnprintf. */
        buf->ptr = ph_realloc(buf->ptr, cap + 1);
        buf->cap = cap;
    }
    return buf->ptr + buf->len;
}

void ph_buf_append_growing(struct ph_buf *buf, const void *ptr, size_t len)
{
    uint8_t *at = ph_buf_reserve(buf, len);
    if (at != NULL) {
        memcpy(at, ptr, len);
        buf->len += len;
    }
}

void ph_buf_u64(struct ph_buf *buf, uint64_t value)
{
    const unsigned count = ph_digits_count(value);
    uint8_t *at = ph_buf_reserve(buf, count);
    if (at != NULL) {
        ph_digits_put((char *)at, count, value);
        buf->len += count;
    }
}

void ph_buf_printf(struct ph_buf *buf, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    va_list again;
    va_copy(again, args);
    /* Most fits here, and is then formatted once. */
    char text[SHORT_BYTES];
    int len = vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    if (len > 0 && len < SHORT_BYTES) {
        ph_buf_append(buf, text, (size_t)len);
    } else if (len > 0) {
        uint8_t *at = ph_buf_reserve(buf, (size_t)len);
        if (at != NULL) {
            vsnprintf((char *)at, (size_t)len + 1, fmt, again);
            buf->len += (size_t)len;
        }
    }
    va_end(again);
}

void ph_buf_consume(struct ph_buf *buf, size_t len)
{
    if (len >= buf->len) {
        buf->len = 0;
        return;
    }
    memmove(buf->ptr, buf->ptr + len, buf->len - len);
    buf->len -= len;
}

const char *ph_buf_cstr(struct ph_buf *buf)
{
    if (buf->ptr == NULL) {
        return "";
    }
    buf->ptr[buf->len] = '\0';
    return (const char *)buf->ptr;
}
