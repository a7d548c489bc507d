/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/name.h"

#include "base/utf8.h"

static bool has_control(struct ph_bytes name)
{
    for (size_t i = 0; i < name.len; i++) {
        bool is_c1 = name.ptr[i] == 0xC2 && i + 1 < name.len && name.ptr[i + 1] < 0xA0; /* U+0080 to U+009F */
        if (name.ptr[i] < 0x20 || name.ptr[i] == 0x7F || is_c1) {
            return true;
        }
    }
    return false;
}

static bool has_empty_level(struct ph_bytes name)
{
    for (size_t i = 0; i < name.len; i++) {
        bool is_delimiter = name.ptr[i] == PH_MAILBOX_DELIMITER;
        if (is_delimiter && (i == 0 || i + 1 == name.len || name.ptr[i + 1] == PH_MAILBOX_DELIMITER)) {
            return true;
        }
    }
    return false;
}

bool ph_mailbox_name_is_inbox(struct ph_bytes canonical)
{
    return ph_bytes_eq(canonical, PH_BYTES("INBOX"));
}

int ph_mailbox_name_canonical(struct ph_bytes name, struct ph_arena *arena, struct ph_bytes *out_name,
                              struct ph_error *err)
{
    if (name.len == 0) {
        return ph_fail(err, PH_EINVALID, "a mailbox name must not be empty");
    }
    if (name.len > PH_MAILBOX_NAME_MAX) {
        return ph_fail(err, PH_EINVALID, "a mailbox name can have at most %d bytes, but this one has %zu",
                       PH_MAILBOX_NAME_MAX, name.len);
    }
    if (!ph_utf8_is_valid(name)) {
        return ph_fail(err, PH_EINVALID, "a mailbox name must be UTF-8");
    }
    if (has_control(name)) {
        return ph_fail(err, PH_EINVALID, "a mailbox name must not contain control characters");
    }
    if (has_empty_level(name)) {
        return ph_fail(err, PH_EINVALID, "a mailbox name must not have an empty hierarchy level");
    }
    static const struct ph_bytes inbox = {(const uint8_t *)"INBOX", 5};
    bool is_level =
        name.len == inbox.len || name.ptr[inbox.len < name.len ? inbox.len : 0] == PH_MAILBOX_DELIMITER;
    char *copy = ph_arena_strdup(arena, name);
    if (is_level && ph_bytes_istarts(name, inbox)) {
        memcpy(copy, inbox.ptr, inbox.len);
    }
    *out_name = ph_bytes_of(copy, name.len);
    return PH_OK;
}

int ph_mailbox_name_check_new(struct ph_bytes canonical, struct ph_error *err)
{
    for (size_t i = 0; i + 2 < canonical.len; i++) {
        if (canonical.ptr[i] == 0xE2 && canonical.ptr[i + 1] == 0x80 &&
            (canonical.ptr[i + 2] & 0xFE) == 0xA8) {
            return ph_fail(err, PH_EINVALID, "a mailbox name must not contain a line or paragraph separator");
        }
    }
    return PH_OK;
}

/* ---- Separators inside folder names ---- */

static const struct ph_bytes escape = {(const uint8_t *)"\xE2\x90\x9B", 3}; /* U+241B */

static struct ph_bytes look_alike(char separator)
{
    return separator == '.' ? PH_BYTES("\xE2\x80\xA4") : PH_BYTES("\xE2\x88\x95");
}

/* Removes the escape characters at the start of *TEXT and returns their number. */
static size_t take_escapes(struct ph_bytes *text)
{
    size_t count = 0;
    for (; ph_bytes_starts(*text, escape); count++) {
        *text = ph_bytes_from(*text, escape.len);
    }
    return count;
}

static void put_escapes(struct ph_buf *out, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        ph_buf_bytes(out, escape);
    }
}

static void escape_level(struct ph_bytes text, char separator, struct ph_buf *out)
{
    const struct ph_bytes substitute = look_alike(separator);
    while (text.len > 0) {
        size_t escapes = take_escapes(&text);
        bool is_separator = text.len > 0 && text.ptr[0] == (uint8_t)separator;
        if (is_separator || ph_bytes_starts(text, substitute)) {
            put_escapes(out, 2 * escapes + (is_separator ? 0 : 1));
            ph_buf_bytes(out, substitute);
            text = ph_bytes_from(text, is_separator ? 1 : substitute.len);
        } else {
            put_escapes(out, escapes);
            ph_buf_bytes(out, ph_bytes_first(text, 1));
            text = ph_bytes_from(text, 1);
        }
    }
}

static void unescape_level(struct ph_bytes level, char separator, struct ph_buf *out)
{
    const struct ph_bytes substitute = look_alike(separator);
    while (level.len > 0) {
        size_t escapes = take_escapes(&level);
        if (ph_bytes_starts(level, substitute)) {
            put_escapes(out, escapes / 2);
            ph_buf_bytes(out, escapes % 2 == 0 ? ph_bytes_of(&separator, 1) : substitute);
            level = ph_bytes_from(level, substitute.len);
        } else {
            put_escapes(out, escapes);
            ph_buf_bytes(out, ph_bytes_first(level, 1));
            level = ph_bytes_from(level, 1);
        }
    }
}

void ph_mailbox_name_append(struct ph_buf *name, struct ph_bytes folder)
{
    if (name->len > 0) {
        ph_buf_byte(name, PH_MAILBOX_DELIMITER);
    }
    escape_level(folder, PH_MAILBOX_DELIMITER, name);
}

void ph_mailbox_name_folder(struct ph_bytes level, struct ph_buf *out)
{
    unescape_level(level, PH_MAILBOX_DELIMITER, out);
}

static bool has_look_alike(char separator)
{
    return separator == '.' || separator == '/';
}

static void convert_level(struct ph_bytes level, char from, char to, struct ph_buf *out)
{
    struct ph_buf text = PH_BUF(SIZE_MAX);
    if (has_look_alike(from)) {
        unescape_level(level, from, &text);
        level = ph_buf_view(&text);
    }
    if (has_look_alike(to)) {
        escape_level(level, to, out);
    } else {
        for (size_t i = 0; i < level.len; i++) {
            ph_buf_byte(out, level.ptr[i] == (uint8_t)to ? '_' : level.ptr[i]);
        }
    }
    ph_buf_fini(&text);
}

static void convert(struct ph_bytes name, char from, char to, struct ph_buf *out)
{
    if (from == to) {
        ph_buf_bytes(out, name);
        return;
    }
    for (;;) {
        size_t end = from == '\0' ? name.len : ph_bytes_find(name, (uint8_t)from);
        convert_level(ph_bytes_first(name, end), from, to, out);
        if (end == name.len) {
            return;
        }
        ph_buf_byte(out, (uint8_t)(to == '\0' ? '.' : to));
        name = ph_bytes_from(name, end + 1);
    }
}

void ph_mailbox_name_parse(struct ph_bytes path, char separator, struct ph_buf *out)
{
    convert(path, separator, PH_MAILBOX_DELIMITER, out);
}

void ph_mailbox_name_format(struct ph_bytes name, char separator, struct ph_buf *out)
{
    convert(name, PH_MAILBOX_DELIMITER, separator, out);
}
