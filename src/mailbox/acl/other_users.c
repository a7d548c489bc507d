/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/acl/other_users.h"

#include "base/local.h"
#include "mailbox/name.h"

static const struct ph_bytes prefix = {(const uint8_t *)PH_OTHER_USERS ".", sizeof PH_OTHER_USERS};
static const char digits[] = "0123456789ABCDEF";

static bool is_escaped(uint8_t c)
{
    return c == '_' || c == '=' || c == '%' || c == '*';
}

static void put_owner(struct ph_buf *out, struct ph_bytes user)
{
    ph_buf_bytes(out, prefix);
    for (size_t i = 0; i < user.len; i++) {
        uint8_t c = user.ptr[i];
        if (c == PH_MAILBOX_DELIMITER) {
            ph_buf_byte(out, '_');
        } else if (is_escaped(c)) {
            ph_buf_byte(out, '=');
            ph_buf_byte(out, (uint8_t)digits[c >> 4]);
            ph_buf_byte(out, (uint8_t)digits[c & 15]);
        } else {
            ph_buf_byte(out, c);
        }
    }
}

void ph_other_users_put(struct ph_buf *out, struct ph_bytes address, struct ph_bytes name)
{
    put_owner(out, address);
    ph_buf_byte(out, PH_MAILBOX_DELIMITER);
    ph_buf_bytes(out, name);
}

struct ph_bytes ph_other_users_replace(struct ph_bytes name, struct ph_bytes address, struct ph_arena *arena)
{
    PH_LOCAL_BUF(text, SIZE_MAX);
    const struct ph_bytes rest = ph_bytes_from(name, prefix.len);
    put_owner(&text, address);
    ph_buf_bytes(&text, ph_bytes_from(rest, ph_bytes_find(rest, PH_MAILBOX_DELIMITER)));
    return ph_arena_bytes(arena, ph_buf_view(&text));
}

static int digit_of(uint8_t c)
{
    const char *found = c == '\0' ? NULL : strchr(digits, c);
    return found == NULL ? -1 : (int)(found - digits);
}

/* False: nobody's name is written so. */
static bool read_user(struct ph_bytes level, bool needs_domain, uint8_t *out_text, size_t *out_len)
{
    size_t len = 0;
    bool has_domain = false;
    for (size_t i = 0; i < level.len; i++) {
        uint8_t c = level.ptr[i];
        if (c == '=') {
            int high = i + 2 < level.len ? digit_of(level.ptr[i + 1]) : -1;
            int low = i + 2 < level.len ? digit_of(level.ptr[i + 2]) : -1;
            if (high < 0 || low < 0 || !is_escaped((uint8_t)(high * 16 + low))) {
                return false;
            }
            c = (uint8_t)(high * 16 + low);
            i += 2;
        } else if (c == '_') {
            c = PH_MAILBOX_DELIMITER;
        } else if (is_escaped(c)) {
            return false;
        }
        has_domain = has_domain || c == '@';
        out_text[len++] = c;
    }
    *out_len = len;
    return needs_domain ? has_domain : len > 0;
}

void ph_other_users_parse(struct ph_bytes self, struct ph_bytes name, struct ph_arena *arena,
                          struct ph_bytes *out_address, struct ph_bytes *out_name)
{
    *out_address = self;
    *out_name = name;
    if (!ph_bytes_starts(name, prefix)) {
        return;
    }
    struct ph_bytes rest = ph_bytes_from(name, prefix.len);
    struct ph_bytes level = ph_bytes_first(rest, ph_bytes_find(rest, PH_MAILBOX_DELIMITER));
    uint8_t *user = ph_arena_alloc(arena, level.len + 1);
    size_t len = 0;
    /* Users of a James without virtual hosting have no domain. */
    if (read_user(level, ph_bytes_find(self, '@') < self.len, user, &len)) {
        *out_address = ph_bytes_of(user, len);
        *out_name = ph_bytes_from(rest, level.len + 1);
    }
}

/* ---- Names in IMAP ---- */

/* Returns the second level of the stored NAME if its first is Other Users, else nothing. */
static struct ph_bytes second_level(struct ph_bytes name)
{
    struct ph_bytes rest = ph_bytes_starts(name, prefix) ? ph_bytes_from(name, prefix.len) : PH_BYTES("");
    return ph_bytes_first(rest, ph_bytes_find(rest, PH_MAILBOX_DELIMITER));
}

static bool is_user(struct ph_bytes level)
{
    struct ph_buf user = PH_BUF(SIZE_MAX);
    size_t len = 0;
    bool is_one = level.len > 0 && read_user(level, true, ph_buf_reserve(&user, level.len), &len);
    ph_buf_fini(&user);
    return is_one;
}

/* Appends the stored spelling of a user's level whose dots and underscores are written as they are. */
static void escape_user(struct ph_bytes level, struct ph_buf *out)
{
    struct ph_buf text = PH_BUF(SIZE_MAX);
    ph_mailbox_name_folder(level, &text);
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] == '_') {
            ph_buf_str(out, "=5F");
        } else {
            ph_buf_byte(out, text.ptr[i] == PH_MAILBOX_DELIMITER ? '_' : text.ptr[i]);
        }
    }
    ph_buf_fini(&text);
}

static void unescape_user(struct ph_bytes level, struct ph_buf *out)
{
    for (size_t i = 0; i < level.len; i++) {
        if (ph_bytes_starts(ph_bytes_from(level, i), PH_BYTES("=5F"))) {
            ph_buf_byte(out, '_');
            i += 2;
        } else {
            ph_buf_byte(out, level.ptr[i] == '_' ? PH_MAILBOX_DELIMITER : level.ptr[i]);
        }
    }
}

void ph_other_users_from_client(struct ph_bytes shown, char separator, struct ph_buf *out)
{
    if (separator == PH_MAILBOX_DELIMITER) {
        ph_buf_bytes(out, shown);
        return;
    }
    struct ph_buf name = PH_BUF(SIZE_MAX);
    struct ph_buf user = PH_BUF(SIZE_MAX);
    ph_mailbox_name_parse(shown, separator, &name);
    struct ph_bytes rest = ph_buf_view(&name);
    struct ph_bytes level = second_level(rest);
    escape_user(level, &user);
    if (is_user(ph_buf_view(&user))) {
        ph_buf_bytes(out, prefix);
        ph_buf_bytes(out, ph_buf_view(&user));
        rest = ph_bytes_from(rest, prefix.len + level.len);
    }
    ph_buf_bytes(out, rest);
    ph_buf_fini(&user);
    ph_buf_fini(&name);
}

void ph_other_users_to_client(struct ph_bytes stored, char separator, struct ph_buf *out)
{
    struct ph_bytes level = second_level(stored);
    if (separator == PH_MAILBOX_DELIMITER || !is_user(level)) {
        ph_mailbox_name_format(stored, separator, out);
        return;
    }
    struct ph_buf name = PH_BUF(SIZE_MAX);
    struct ph_buf user = PH_BUF(SIZE_MAX);
    unescape_user(level, &user);
    ph_buf_str(&name, PH_OTHER_USERS);
    ph_mailbox_name_append(&name, ph_buf_view(&user));
    ph_buf_bytes(&name, ph_bytes_from(stored, prefix.len + level.len));
    ph_mailbox_name_format(ph_buf_view(&name), separator, out);
    ph_buf_fini(&user);
    ph_buf_fini(&name);
}

struct ph_bytes ph_other_users_stored(struct ph_bytes shown, char separator, struct ph_arena *arena)
{
    if (separator == PH_MAILBOX_DELIMITER) {
        return shown;
    }
    struct ph_buf name = PH_BUF(SIZE_MAX);
    ph_other_users_from_client(shown, separator, &name);
    struct ph_bytes stored = ph_bytes_of(ph_arena_strdup(arena, ph_buf_view(&name)), name.len);
    ph_buf_fini(&name);
    return stored;
}
