/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/tree/james_names.h"

#include "account/accounts.h"
#include "mailbox/acl/other_users.h"
#include "mailbox/name.h"

/* A separator is written as the escape character and `for_separator`, the escape character as itself and `for_escape`. */
struct escaping {
    uint8_t separator;
    uint8_t escape;
    uint8_t for_separator;
    uint8_t for_escape;
};

static const struct escaping in_level = {PH_MAILBOX_DELIMITER, '_', '_', '-'};
static const struct escaping in_row = {':', '/', ';', '/'};

static void escape(const struct escaping *rule, struct ph_bytes user, struct ph_buf *out)
{
    for (size_t i = 0; i < user.len; i++) {
        uint8_t c = user.ptr[i];
        if (c == rule->separator || c == rule->escape) {
            ph_buf_byte(out, rule->escape);
            c = c == rule->separator ? rule->for_separator : rule->for_escape;
        }
        ph_buf_byte(out, c);
    }
}

/* Also converts to lower case, as James does with user names. */
static void unescape(const struct escaping *rule, struct ph_bytes text, struct ph_buf *out)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.ptr[i];
        const uint8_t next = i + 1 < text.len ? text.ptr[i + 1] : 0;
        if (c == rule->escape && (next == rule->for_separator || next == rule->for_escape)) {
            c = next == rule->for_separator ? rule->separator : rule->escape;
            i++;
        }
        ph_buf_byte(out, (uint8_t)ph_ascii_lower((char)c));
    }
}

static bool take(struct ph_bytes *rest, struct ph_bytes prefix)
{
    const bool is_there = ph_bytes_starts(*rest, prefix);
    *rest = ph_bytes_from(*rest, is_there ? prefix.len : 0);
    return is_there;
}

/* Moves the content of TEXT to ARENA. */
static struct ph_bytes keep(struct ph_buf *text, struct ph_arena *arena)
{
    const struct ph_bytes kept = ph_arena_bytes(arena, ph_buf_view(text));
    ph_buf_fini(text);
    return kept;
}

/* Returns "@domain", or nothing for a user without a domain. */
static struct ph_bytes domain_suffix(struct ph_bytes user)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    return ph_address_split(user, &local, &domain) ? ph_bytes_from(user, local.len) : PH_BYTES("");
}

/* Converts "USER, separator, NAME". A user without a domain gets SUFFIX. Returns FALLBACK if a part is missing. */
static struct ph_bytes parse_owned(const struct escaping *rule, struct ph_bytes self, struct ph_bytes text,
                                   struct ph_bytes suffix, struct ph_bytes fallback, struct ph_arena *arena)
{
    const struct ph_bytes written = ph_bytes_first(text, ph_bytes_find(text, rule->separator));
    struct ph_bytes name = ph_bytes_from(text, written.len + 1);
    if (written.len == 0 || name.len == 0) {
        return fallback;
    }
    struct ph_buf owner = PH_BUF(SIZE_MAX);
    unescape(rule, written, &owner);
    if (ph_bytes_find(written, '@') == written.len) {
        ph_buf_bytes(&owner, suffix);
    }
    if (!ph_bytes_eq(ph_buf_view(&owner), self)) {
        struct ph_buf other = PH_BUF(SIZE_MAX);
        ph_other_users_put(&other, ph_buf_view(&owner), name);
        name = keep(&other, arena);
    }
    ph_buf_fini(&owner);
    return name;
}

struct ph_bytes ph_james_name_parse(struct ph_bytes self, struct ph_bytes name, struct ph_arena *arena)
{
    struct ph_bytes rest = name;
    if (take(&rest, PH_BYTES(PH_JAMES_USERS "."))) {
        return parse_owned(&in_level, self, rest, domain_suffix(self), name, arena);
    }
    if (!take(&rest, PH_BYTES(PH_JAMES_PRIVATE ".")) || rest.len == 0) {
        return name;
    }
    /* A user name without a domain cannot be distinguished from a folder name. */
    struct ph_bytes inner = rest;
    const bool names_self =
        domain_suffix(self).len > 0 && take(&inner, self) && take(&inner, PH_BYTES(".")) && inner.len > 0;
    return names_self ? inner : rest;
}

struct ph_bytes ph_james_name_format(struct ph_bytes self, struct ph_bytes name, struct ph_arena *arena)
{
    struct ph_bytes owner;
    struct ph_buf text = PH_BUF(SIZE_MAX);
    ph_other_users_parse(self, name, arena, &owner, &name);
    if (ph_bytes_eq(owner, self)) {
        ph_buf_str(&text, PH_JAMES_PRIVATE);
    } else {
        const struct ph_bytes suffix = domain_suffix(owner);
        const size_t omitted = ph_bytes_eq(suffix, domain_suffix(self)) ? suffix.len : 0;
        ph_buf_str(&text, PH_JAMES_USERS ".");
        escape(&in_level, ph_bytes_first(owner, owner.len - omitted), &text);
    }
    if (name.len > 0) {
        ph_buf_byte(&text, PH_MAILBOX_DELIMITER);
        ph_buf_bytes(&text, name);
    }
    return keep(&text, arena);
}

struct ph_bytes ph_james_subscription_parse(struct ph_bytes self, struct ph_bytes row, struct ph_arena *arena)
{
    struct ph_bytes rest = row;
    return take(&rest, PH_BYTES(PH_JAMES_PRIVATE ":"))
               ? parse_owned(&in_row, self, rest, PH_BYTES(""), row, arena)
               : row;
}

struct ph_bytes ph_james_subscription_format(struct ph_bytes self, struct ph_bytes name,
                                             struct ph_arena *arena)
{
    struct ph_bytes owner;
    struct ph_bytes inner;
    ph_other_users_parse(self, name, arena, &owner, &inner);
    if (inner.len == 0) { /* the level of another user, for which James has no form */
        owner = self;
        inner = name;
    }
    struct ph_buf row = PH_BUF(SIZE_MAX);
    ph_buf_str(&row, PH_JAMES_PRIVATE ":");
    escape(&in_row, owner, &row);
    ph_buf_byte(&row, ':');
    ph_buf_bytes(&row, inner);
    return keep(&row, arena);
}
