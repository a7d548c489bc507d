/* SPDX-License-Identifier: Apache-2.0 */
#include "app/command/terminal.h"

#include <stdarg.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/local.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "base/write_all.h"

enum {
    KEEPS_LAYOUT = 1 << 0, /* tabs, LF and CRLF */
    HIDES_MARKS = 1 << 1,  /* they are ordinary in right-to-left names, which a script may pass back */
    AS_JSON = 1 << 2,
};

static bool is_unsafe(uint32_t code, struct ph_bytes rest, unsigned flags)
{
    if (code == '\t' || code == '\n' || (code == '\r' && ph_bytes_starts(rest, PH_BYTES("\n")))) {
        return (flags & KEEPS_LAYOUT) == 0;
    }
    if (code == 0x061C || code == 0x200E || code == 0x200F) {
        return (flags & HIDES_MARKS) != 0;
    }
    return code < 0x20 || (code >= 0x7F && code <= 0x9F) || (code >= 0x2028 && code <= 0x202E) ||
           (code >= 0x2066 && code <= 0x2069);
}

static void escape(struct ph_bytes text, unsigned flags, struct ph_buf *out)
{
    while (text.len > 0) {
        const struct ph_bytes start = text;
        uint32_t code = 0;
        const bool is_valid = ph_utf8_next(&text, &code);
        if (is_valid && !is_unsafe(code, text, flags)) {
            ph_buf_append(out, start.ptr, start.len - text.len);
        } else if (is_valid && (flags & AS_JSON) != 0) {
            ph_buf_printf(out, "\\u%04X", (unsigned)code);
        } else {
            ph_buf_byte(out, '?');
        }
    }
}

/* ---- Fields and lines ---- */

void ph_terminal_escape(struct ph_bytes text, struct ph_buf *out)
{
    escape(text, 0, out);
}

static void put(FILE *out, struct ph_bytes text, unsigned flags, const char *end)
{
    PH_LOCAL_BUF(safe, SIZE_MAX / 2);
    escape(text, flags, &safe);
    ph_buf_str(&safe, end);
    fputs(ph_buf_cstr(&safe), out);
}

void ph_terminal_put(FILE *out, struct ph_bytes text)
{
    put(out, text, 0, "");
}

void ph_terminal_put_lines(FILE *out, struct ph_bytes text)
{
    put(out, text, KEEPS_LAYOUT, "");
}

void ph_terminal_printf(FILE *out, const char *format, ...)
{
    char *text = NULL;
    va_list args;
    va_start(args, format);
    const int len = vasprintf(&text, format, args);
    va_end(args);
    if (len < 0) {
        ph_out_of_memory();
    }
    const bool ends_line = len > 0 && format[strlen(format) - 1] == '\n';
    put(out, ph_bytes_of(text, (size_t)len - (ends_line ? 1 : 0)), 0, ends_line ? "\n" : "");
    free(text);
}

/* ---- The guard ---- */

enum { UNFINISHED_MAX = 3 };

struct guard {
    int fd;
    unsigned flags;
    uint8_t held[UNFINISHED_MAX]; /* the start of a character or of CRLF, which the next write completes */
    size_t held_len;
};

static size_t unfinished_len(struct ph_bytes text)
{
    for (size_t len = 1; len <= UNFINISHED_MAX && len <= text.len; len++) {
        const uint8_t byte = text.ptr[text.len - len];
        if ((byte & 0xC0) != 0x80) {
            const size_t needed = byte >= 0xF0 ? 4 : byte >= 0xE0 ? 3 : byte >= 0xC0 || byte == '\r' ? 2 : 1;
            return len < needed ? len : 0;
        }
    }
    return 0;
}

static ssize_t write_guarded(void *cookie, const char *bytes, size_t len)
{
    struct guard *guard = cookie;
    PH_LOCAL_BUF(text, SIZE_MAX / 2);
    PH_LOCAL_BUF(safe, SIZE_MAX / 2);
    ph_buf_append(&text, guard->held, guard->held_len);
    ph_buf_append(&text, bytes, len);
    guard->held_len = unfinished_len(ph_buf_view(&text));
    if (guard->held_len > 0) {
        text.len -= guard->held_len;
        memcpy(guard->held, text.ptr + text.len, guard->held_len);
    }
    escape(ph_buf_view(&text), guard->flags, &safe);
    const bool is_written = ph_write_all(guard->fd, ph_buf_view(&safe));
    return is_written ? (ssize_t)len : 0;
}

static FILE *open_guard(struct guard *guard, int fd, bool is_json, int buffering)
{
    *guard = (struct guard){.fd = fd, .flags = KEEPS_LAYOUT | HIDES_MARKS | (is_json ? AS_JSON : 0)};
    FILE *stream = fopencookie(guard, "w", (cookie_io_functions_t){.write = write_guarded});
    if (stream == NULL || setvbuf(stream, NULL, buffering, BUFSIZ) != 0) {
        ph_out_of_memory();
    }
    return stream;
}

void ph_terminal_guard(bool is_json)
{
    static struct guard output; /* they live as long as the standard streams */
    static struct guard errors;
    if (isatty(STDOUT_FILENO) != 0) {
        stdout = open_guard(&output, STDOUT_FILENO, is_json, _IOLBF);
    }
    if (isatty(STDERR_FILENO) != 0) {
        stderr = open_guard(&errors, STDERR_FILENO, is_json, _IONBF);
    }
}

void ph_terminal_clear_line(void)
{
    if (isatty(STDERR_FILENO) != 0) {
        (void)!ph_write_all(STDERR_FILENO, PH_BYTES("\r\033[K"));
    }
}
