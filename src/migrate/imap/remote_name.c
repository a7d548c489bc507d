/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/imap/remote_name.h"

#include "base/mutf7.h"
#include "base/utf8.h"
#include "mailbox/name.h"

enum { IMAP_PORT = 143, IMAPS_PORT = 993, NAME_MAX_BYTES = 4096 };

/* ---- Addresses ---- */

bool ph_remote_url_is(const char *path)
{
    return ph_bytes_istarts(ph_bytes_str(path), PH_BYTES("imap://")) ||
           ph_bytes_istarts(ph_bytes_str(path), PH_BYTES("imaps://"));
}

static int value_of(uint8_t c)
{
    char lower = ph_ascii_lower((char)c);
    return lower >= '0' && lower <= '9' ? lower - '0' : lower >= 'a' && lower <= 'f' ? lower - 'a' + 10 : -1;
}

static bool decode(struct ph_bytes text, char *out, size_t size)
{
    size_t len = 0;
    for (size_t i = 0; i < text.len; i++, len++) {
        uint8_t c = text.ptr[i];
        if (c == '%') {
            int high = i + 2 < text.len ? value_of(text.ptr[i + 1]) : -1;
            int low = high >= 0 ? value_of(text.ptr[i + 2]) : -1;
            if (low < 0) {
                return false;
            }
            c = (uint8_t)(high << 4 | low);
            i += 2;
        }
        if (c < 0x20 || c == 0x7F || len + 1 == size) {
            return false;
        }
        out[len] = (char)c;
    }
    out[len] = '\0';
    return true;
}

/* "host", "host:993", "[::1]:993" */
static bool take_host(struct ph_bytes text, struct ph_remote_url *url)
{
    bool is_bracketed = text.len > 0 && text.ptr[0] == '[';
    size_t end = is_bracketed ? ph_bytes_find(text, ']') : ph_bytes_find(text, ':');
    struct ph_bytes host =
        is_bracketed ? ph_bytes_from(ph_bytes_first(text, end), 1) : ph_bytes_first(text, end);
    struct ph_bytes rest = ph_bytes_from(text, is_bracketed ? end + 1 : end);
    uint64_t port = url->port;
    if (rest.len > 0 && (rest.ptr[0] != ':' || !ph_bytes_to_u64(ph_bytes_from(rest, 1), &port))) {
        return false;
    }
    url->port = (unsigned)port;
    return host.len > 0 && port > 0 && port <= 65535 && decode(host, url->host, sizeof url->host);
}

int ph_remote_url_parse(const char *path, struct ph_remote_url *url, struct ph_error *err)
{
    struct ph_bytes text = ph_bytes_str(path);
    *url = (struct ph_remote_url){.has_tls = ph_bytes_istarts(text, PH_BYTES("imaps://"))};
    url->port = url->has_tls ? IMAPS_PORT : IMAP_PORT;
    text = ph_bytes_from(text, url->has_tls ? 8 : 7);
    size_t end = ph_bytes_find(text, '/');
    struct ph_bytes behind = ph_bytes_from(text, end + 1);
    text = ph_bytes_first(text, end);
    /* The last: people forget to write the one in a user's name as %40. */
    size_t at = text.len;
    while (at > 0 && text.ptr[at - 1] != '@') {
        at--;
    }
    struct ph_bytes user = ph_bytes_first(text, at == 0 ? 0 : at - 1);
    bool is_right = behind.len == 0 && decode(user, url->user, sizeof url->user) &&
                    ph_bytes_find(user, ':') == user.len && take_host(ph_bytes_from(text, at), url);
    return is_right
               ? PH_OK
               : ph_fail(err, PH_EINVALID, "expected imaps://USER@HOST:PORT/ or imap://, without a password");
}

/* ---- Mailboxes ---- */

int ph_remote_name_from(const struct ph_remote_names *names, struct ph_bytes name, struct ph_buf *out,
                        struct ph_error *err)
{
    if (ph_bytes_ieq(name, PH_BYTES("INBOX"))) {
        ph_buf_str(out, "INBOX");
        return PH_OK;
    }
    if (names->prefix.len > 0 && name.len > names->prefix.len && ph_bytes_istarts(name, names->prefix)) {
        name = ph_bytes_from(name, names->prefix.len);
    }
    struct ph_buf path = PH_BUF((size_t)3 * NAME_MAX_BYTES);
    int result = name.len == 0 || name.len > NAME_MAX_BYTES
                     ? ph_fail(err, PH_EINVALID, "the mailbox name is empty or too long")
                     : ph_mutf7_decode(name, &path, err);
    if (result == PH_OK) {
        /* A delimiter outside ASCII would split UTF-8 characters. */
        const char delimiter = (char)((uint8_t)names->delimiter < 0x80 ? names->delimiter : '\0');
        ph_mailbox_name_parse(ph_buf_view(&path), delimiter, out);
    }
    ph_buf_fini(&path);
    return result == PH_OK && out->has_overflowed ? ph_fail(err, PH_EINVALID, "the mailbox name is too long")
                                                  : result;
}

void ph_remote_name_to(const struct ph_remote_names *names, struct ph_bytes name, struct ph_buf *out)
{
    if (ph_bytes_eq(name, PH_BYTES("INBOX"))) {
        ph_buf_str(out, "INBOX");
        return;
    }
    ph_buf_bytes(out, names->prefix);
    struct ph_buf path = PH_BUF((size_t)3 * NAME_MAX_BYTES);
    ph_mailbox_name_format(name, names->delimiter, &path);
    ph_mutf7_encode(ph_buf_view(&path), out);
    ph_buf_fini(&path);
}
