/* SPDX-License-Identifier: Apache-2.0 */
#include "base/text/small_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>
#include <unistr.h>

#include "base/path_error.h"

enum { FIRST_READ_BYTES = 64 * 1024, SECRET_FILE_BYTES_MAX = 1024 * 1024, REPLACEMENT = 0xFFFD };

/* ---- Text ---- */

const char *ph_text_wide_charset(struct ph_bytes start)
{
    /* Without a byte order mark, such a file is known by its first two characters, which are ASCII. */
    const bool has_nuls = start.len >= 4 && (start.ptr[0] == 0) != (start.ptr[1] == 0) &&
                          (start.ptr[0] == 0) == (start.ptr[2] == 0) &&
                          (start.ptr[1] == 0) == (start.ptr[3] == 0);
    if (ph_bytes_starts(start, PH_BYTES("\xFF\xFE")) || (has_nuls && start.ptr[1] == 0)) {
        return "utf-16le";
    }
    return ph_bytes_starts(start, PH_BYTES("\xFE\xFF")) || has_nuls ? "utf-16be" : NULL;
}

static void convert_utf16(struct ph_buf *text, bool is_big_endian)
{
    struct ph_buf out = PH_BUF(SIZE_MAX);
    const size_t count = text->len / 2;
    const size_t room = (3 * count) + 4;
    uint8_t *to = ph_buf_reserve(&out, room);
    for (size_t at = 0; at < count;) {
        uint16_t units[2] = {0};
        const size_t available = count - at < 2 ? 1 : 2;
        for (size_t i = 0; i < available; i++) {
            const uint8_t *pair = text->ptr + (2 * (at + i));
            units[i] = (uint16_t)(pair[is_big_endian ? 0 : 1] << 8 | pair[is_big_endian ? 1 : 0]);
        }
        ucs4_t code = REPLACEMENT;
        at += (size_t)u16_mbtouc(&code, units, available);
        out.len += (size_t)u8_uctomb(to + out.len, code, 4);
    }
    ph_buf_wipe(text);
    *text = out;
}

void ph_text_normalize(struct ph_buf *text, enum ph_text_form form)
{
    const struct ph_bytes mark = PH_BYTES("\xEF\xBB\xBF");
    if (form == PH_TEXT_RAW) {
        return;
    }
    const char *wide = ph_text_wide_charset(ph_buf_view(text));
    if (wide != NULL) {
        convert_utf16(text, strcmp(wide, "utf-16be") == 0);
    }
    const bool keeps_cr = form == PH_TEXT_KEEP_CRLF && ph_bytes_find(ph_buf_view(text), '\n') < text->len;
    size_t len = 0;
    for (size_t at = 0; at < text->len; at++) {
        const struct ph_bytes rest = ph_bytes_from(ph_buf_view(text), at);
        /* Concatenated files have a mark at the start of a line. */
        if ((len == 0 || (form == PH_TEXT_LINES && text->ptr[len - 1] == '\n')) &&
            ph_bytes_starts(rest, mark)) {
            at += mark.len - 1;
        } else if ((keeps_cr || !ph_bytes_starts(rest, PH_BYTES("\r\n"))) &&
                   !ph_bytes_starts(rest, PH_BYTES("\r\r\n")) && !ph_bytes_eq(rest, PH_BYTES("\x1A"))) {
            text->ptr[len++] = rest.ptr[0] == '\r' && !keeps_cr ? (uint8_t)'\n' : rest.ptr[0];
        }
    }
    text->len = len;
}

/* ---- Files ---- */

struct name {
    char text[256];
};

static struct name name_of(const struct ph_small_file *file)
{
    struct name name;
    (void)snprintf(name.text, sizeof name.text, "%s%s%.160s", file->key != NULL ? file->key : "",
                   file->key != NULL ? ": " : "", file->path);
    return name;
}

static int fail_to_read(const struct ph_small_file *file, struct ph_error *err)
{
    const int errnum = errno;
    return ph_fail_path(err, file->unreadable != 0 ? file->unreadable : ph_error_class_of_errno(errnum),
                        errnum, PH_PATH_READ, file->path, "%s", name_of(file).text);
}

/* Gives TEXT room for ROOM more bytes, and leaves no copy of it in freed memory. */
static void grow(struct ph_buf *text, size_t room)
{
    struct ph_buf larger = PH_BUF(SIZE_MAX);
    (void)ph_buf_reserve(&larger, text->len + room);
    ph_buf_bytes(&larger, ph_buf_view(text));
    ph_buf_wipe(text);
    *text = larger;
}

static int read_all(const struct ph_small_file *file, int fd, struct ph_buf *text, struct ph_error *err)
{
    struct stat info;
    if (fstat(fd, &info) != 0) {
        return fail_to_read(file, err);
    }
    if (file->secret != NULL && (info.st_mode & S_IROTH) != 0) {
        return ph_fail(err, PH_EDENIED, "%s: contains %s and is world-readable: run chmod o-r",
                       name_of(file).text, file->secret);
    }
    bool is_too_large = (uint64_t)info.st_size > file->max_bytes;
    for (ssize_t got = 1; got != 0 && !is_too_large; is_too_large = text->len > file->max_bytes) {
        if (text->len == text->cap) {
            grow(text, text->len == 0 && info.st_size > 0 ? (size_t)info.st_size + 1
                                                          : text->len + FIRST_READ_BYTES);
        }
        got = read(fd, text->ptr + text->len, text->cap - text->len);
        if (got < 0 && errno != EINTR) {
            return fail_to_read(file, err);
        }
        text->len += got > 0 ? (size_t)got : 0;
    }
    return is_too_large ? ph_fail(err, PH_EINVALID, "%s: the file is too large (more than %zu bytes)",
                                  name_of(file).text, file->max_bytes)
                        : PH_OK;
}

int ph_small_file_read(const struct ph_small_file *file, struct ph_buf *out_text, struct ph_error *err)
{
    const bool is_stdin = file->allows_stdin && strcmp(file->path, "-") == 0;
    const int fd = is_stdin ? STDIN_FILENO : open(file->path, O_RDONLY | O_CLOEXEC | O_NOCTTY);
    ph_buf_init(out_text, SIZE_MAX);
    if (fd < 0) {
        return fail_to_read(file, err);
    }
    const int result = read_all(file, fd, out_text, err);
    if (!is_stdin) {
        (void)close(fd);
    }
    ph_text_normalize(out_text, result == PH_OK ? file->form : PH_TEXT_RAW);
    return result;
}

int ph_small_file_line(const struct ph_small_file *file, char *out, size_t size, struct ph_error *err)
{
    struct ph_small_file limited = *file;
    struct ph_buf text;
    limited.max_bytes = SECRET_FILE_BYTES_MAX;
    int result = ph_small_file_read(&limited, &text, err);
    const size_t len = ph_bytes_find(ph_buf_view(&text), '\n');
    out[0] = '\0';
    if (result == PH_OK && (len == 0 || text.ptr[0] == '\0' || len >= size)) {
        result = ph_fail(err, PH_EINVALID, "%s: the first line is %s", name_of(file).text,
                         len < size ? "empty" : "too long");
    } else if (result == PH_OK) {
        memcpy(out, text.ptr, len);
        out[len] = '\0';
    }
    ph_buf_wipe(&text);
    return result;
}

int ph_secret_file_read(const char *key, const char *path, char *out, size_t size, struct ph_error *err)
{
    return ph_small_file_line(&(struct ph_small_file){.path = path, .key = key, .unreadable = PH_EINVALID},
                              out, size, err);
}
