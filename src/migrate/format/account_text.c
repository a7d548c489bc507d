/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/format/account_text.h"

#include "base/text/small_file.h"
#include "mime/charset.h"

int ph_account_text_decode(struct ph_bytes file, struct ph_buf *out_text, struct ph_error *err)
{
    ph_buf_init(out_text, PH_ACCOUNT_FILE_BYTES_MAX);
    if (ph_bytes_starts(file, PH_BYTES("PK\x03\x04")) ||
        ph_bytes_starts(file, PH_BYTES("\xD0\xCF\x11\xE0"))) {
        return ph_fail(err, PH_EINVALID, "this is a workbook or an archive: save the sheet as CSV");
    }
    struct ph_charset charset;
    /* Without a name: UTF-8 where the bytes are valid, otherwise Windows-1252. */
    (void)ph_charset_open(&charset, ph_bytes_str(ph_text_wide_charset(file)));
    ph_charset_convert(&charset, file, out_text);
    ph_charset_finish(&charset, out_text);
    ph_charset_close(&charset);
    if (out_text->has_overflowed) {
        return ph_fail(err, PH_ELIMIT, "the text is larger than 512 MiB: split the file");
    }
    if (ph_bytes_find(ph_buf_view(out_text), '\0') < out_text->len) {
        return ph_fail(err, PH_EINVALID,
                       "this is not a text file: use the uncompressed source text, not a .db file");
    }
    ph_text_normalize(out_text, PH_TEXT_LINES);
    return PH_OK;
}

struct ph_bytes ph_account_text_take(struct ph_bytes *rest, uint8_t end)
{
    const struct ph_bytes part = ph_bytes_first(*rest, ph_bytes_find(*rest, end));
    *rest = ph_bytes_from(*rest, part.len + 1);
    return part;
}

struct ph_bytes ph_account_text_trim(struct ph_bytes text)
{
    static const char *const spaces[] = {" ", "\t", "\n", "\xC2\xA0", "\xE2\x80\x8B"};
    size_t before = 0;
    while (text.len != before) {
        before = text.len;
        for (size_t i = 0; i < sizeof spaces / sizeof spaces[0]; i++) {
            const struct ph_bytes space = ph_bytes_str(spaces[i]);
            if (ph_bytes_starts(text, space)) {
                text = ph_bytes_from(text, space.len);
            }
            if (text.len >= space.len && ph_bytes_eq(ph_bytes_from(text, text.len - space.len), space)) {
                text.len -= space.len;
            }
        }
    }
    return text;
}

const char *ph_account_text_quote(struct ph_bytes text, struct ph_arena *arena)
{
    size_t len = text.len < 80 ? text.len : 80;
    while (len > 0 && len < text.len && (text.ptr[len] & 0xC0) == 0x80) {
        len--;
    }
    return ph_arena_strdup(arena, ph_bytes_first(text, len));
}
