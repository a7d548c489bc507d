/* SPDX-License-Identifier: Apache-2.0 */
#include "mailauth/record.h"
#include "base/local.h"
#include "base/text/idna.h"

int ph_dkim_ascii_domain(struct ph_bytes domain, struct ph_arena *arena, const char **out_ascii,
                         struct ph_error *err)
{
    const int result = ph_idna_to_ascii(domain, arena, &domain, err);
    *out_ascii = ph_arena_strdup(arena, domain);
    return result;
}

void ph_dkim_record(enum ph_dkim_algorithm algorithm, struct ph_bytes public_key, struct ph_buf *out)
{
    ph_buf_printf(out, "v=DKIM1; k=%s; p=", ph_dkim_algorithm_name(algorithm));
    ph_dkim_base64(public_key, out);
}

static bool is_white(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

static struct ph_bytes trim(struct ph_bytes text)
{
    while (text.len > 0 && is_white(text.ptr[0])) {
        text = ph_bytes_from(text, 1);
    }
    while (text.len > 0 && is_white(text.ptr[text.len - 1])) {
        text.len--;
    }
    return text;
}

bool ph_dkim_tag(struct ph_bytes tags, struct ph_bytes name, struct ph_buf *out)
{
    while (tags.len > 0) {
        const struct ph_bytes tag = ph_bytes_first(tags, ph_bytes_find(tags, ';'));
        const size_t equals = ph_bytes_find(tag, '=');
        if (equals < tag.len && ph_bytes_eq(trim(ph_bytes_first(tag, equals)), name)) {
            for (size_t i = equals + 1; i < tag.len; i++) {
                ph_buf_append(out, tag.ptr + i, is_white(tag.ptr[i]) ? 0 : 1);
            }
            return true;
        }
        tags = ph_bytes_from(tags, tag.len + 1);
    }
    return false;
}

/* Compares the tag NAME of two records. A missing tag has the value FALLBACK. */
static bool is_same_tag(struct ph_bytes one, struct ph_bytes other, struct ph_bytes name,
                        const char *fallback)
{
    PH_LOCAL_BUF(first, PH_DKIM_RECORD_MAX);
    PH_LOCAL_BUF(second, PH_DKIM_RECORD_MAX);
    if (!ph_dkim_tag(one, name, &first)) {
        ph_buf_str(&first, fallback);
    }
    if (!ph_dkim_tag(other, name, &second)) {
        ph_buf_str(&second, fallback);
    }
    return !first.has_overflowed && ph_bytes_eq(ph_buf_view(&first), ph_buf_view(&second));
}

/* Reports whether the colon-separated list in the tag NAME is absent or has one of WORDS. */
static bool allows(struct ph_bytes record, struct ph_bytes name, struct ph_bytes words)
{
    PH_LOCAL_BUF(list, PH_DKIM_RECORD_MAX);
    bool is_allowed = !ph_dkim_tag(record, name, &list);
    for (struct ph_bytes rest = ph_buf_view(&list); rest.len > 0 && !is_allowed;) {
        const size_t end = ph_bytes_find(rest, ':');
        is_allowed = ph_bytes_has_word(words, ph_bytes_first(rest, end));
        rest = ph_bytes_from(rest, end + 1);
    }
    return is_allowed;
}

bool ph_dkim_record_matches(struct ph_bytes published, struct ph_bytes expected)
{
    return is_same_tag(published, expected, PH_BYTES("p"), "") &&
           is_same_tag(published, expected, PH_BYTES("k"), "rsa") &&
           is_same_tag(published, expected, PH_BYTES("v"), "DKIM1") &&
           allows(published, PH_BYTES("h"), PH_BYTES("sha256")) &&
           allows(published, PH_BYTES("s"), PH_BYTES("* email"));
}
