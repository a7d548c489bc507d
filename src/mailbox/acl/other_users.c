/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/acl/other_users.h"

#include "mailbox/name.h"

static const struct ph_bytes prefix = {(const uint8_t *)PH_OTHER_USERS ".", sizeof PH_OTHER_USERS};
static const char digits[] = "0123456789ABCDEF";

static bool is_escaped(uint8_t c)
{
    return c == '_' || c == '=' || c == '%' || c == '*';
}

void ph_other_users_put(struct ph_buf *out, struct ph_bytes user, struct ph_bytes name)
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
    ph_buf_byte(out, PH_MAILBOX_DELIMITER);
    ph_buf_bytes(out, name);
}

static int digit_of(uint8_t c)
{
    const char *found = c == '\0' ? NULL : strchr(digits, c);
    return found == NULL ? -1 : (int)(found - digits);
}

/* False: nobody's name is written so. */
static bool read_user(struct ph_bytes level, uint8_t *out_text, size_t *out_len)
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
    return has_domain;
}

void ph_other_users_parse(struct ph_bytes self, struct ph_bytes name, struct ph_arena *arena,
                          struct ph_bytes *out_user, struct ph_bytes *out_name)
{
    *out_user = self;
    *out_name = name;
    if (!ph_bytes_starts(name, prefix)) {
        return;
    }
    struct ph_bytes rest = ph_bytes_from(name, prefix.len);
    struct ph_bytes level = ph_bytes_first(rest, ph_bytes_find(rest, PH_MAILBOX_DELIMITER));
    uint8_t *user = ph_arena_alloc(arena, level.len + 1);
    size_t len = 0;
    if (read_user(level, user, &len)) {
        *out_user = ph_bytes_of(user, len);
        *out_name = ph_bytes_from(rest, level.len + 1);
    }
}
